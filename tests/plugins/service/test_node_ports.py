"""NodePorts with ``externalTrafficPolicy: Local``: a pod meets all endpoints at its own node. kube-proxy would not know most Subnets."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.core.kube.kinds import NODES, SUBNETS
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.model import SERVICES
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.underlay.plugin import UnderlayPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.conftest import NODE
from tests.plugins.service.test_topology import node, variables
from tests.plugins.service.words import endpoint, members, piece, service, vips
from tests.plugins.underlay.objects import manifest

A, B, SIX = "10.16.0.7", "10.16.0.8", "fd00:10:16::7"
LOCAL = "default/web:tcp:ipv4"


def at(*addresses: str) -> dict[str, Any]:
    return {"status": {"addresses": [{"type": "InternalIP", "address": address} for address in addresses]}}


def by_node_port(**spec: Any) -> dict[str, Any]:
    ports = [{"port": 80, "protocol": "TCP", "nodePort": 30080}]
    return service(type="NodePort", externalTrafficPolicy="Local", ports=ports, **spec)


@pytest.fixture
def nodes(world: FakeCluster) -> FakeCluster:
    world.apply(node("n2", "a", **at("192.0.2.2", "2001:db8::2", "192.0.2.22")), node("n3", "b", **at("192.0.2.3")))
    return world


def own_addresses(world: FakeCluster) -> dict[str, dict[str, str]]:
    return {name[-2:]: dict(row["variables"]) for name, row in world.rows("Chassis_Template_Var").items() if row["variables"]}


def test_pods_reach_all_endpoints_by_their_own_node(nodes: FakeCluster) -> None:
    nodes.apply(by_node_port(), piece(endpoint(A), endpoint(B)))
    assert vips(nodes, LOCAL) == {"^node_ipv4:30080": f"{A}:8080,{B}:8080"} and LOCAL in members(nodes)
    assert own_addresses(nodes) == {"n2": {"node_ipv4": "192.0.2.2", "node_ipv6": "2001:db8::2"}, "n3": {"node_ipv4": "192.0.2.3"}}
    nodes.apply(node("n3", "b", **at("192.0.2.4")))
    assert own_addresses(nodes)["n3"] == {"node_ipv4": "192.0.2.4"}
    nodes.delete(NODES, "n3")
    assert set(own_addresses(nodes)) == {"n2"}
    written = nodes.database.transactions
    assert nodes.restarted().database.transactions == written
    nodes.delete(SERVICES, "web", "default")
    assert not own_addresses(nodes) and LOCAL not in nodes.rows("Load_Balancer")


def test_where_kube_proxy_does_it_itself(nodes: FakeCluster) -> None:
    nodes.apply(by_node_port(), piece(endpoint(A, ready=False)))
    assert LOCAL not in nodes.rows("Load_Balancer"), "it refuses what nobody answers"
    nodes.apply(piece(endpoint(A)), {**by_node_port(), "spec": {"externalTrafficPolicy": "Cluster"}})
    assert LOCAL not in nodes.rows("Load_Balancer") and not own_addresses(nodes)


def test_both_families_and_the_endpoints_of_a_zone(nodes: FakeCluster) -> None:
    nodes.apply(by_node_port(clusterIPs=["10.96.0.10", "fd00:96::10"]), piece(endpoint(SIX), name="six"))
    nodes.apply(piece(endpoint(A, zone="a"), endpoint(B, zone="b")))
    assert vips(nodes, "default/web:tcp:ipv6") == {"^node_ipv6:30080": f"[{SIX}]:8080"}
    assert vips(nodes, LOCAL)["^node_ipv4:30080"] == "^to_default_web_tcp_node_30080_ipv4"
    found = {name: held["to_default_web_tcp_node_30080_ipv4"] for name, held in own_addresses(nodes).items()}
    assert found == {"n2": f"{A}:8080", "n3": f"{B}:8080"}


def test_pods_of_other_vpcs_reach_no_nodes(nodes: FakeCluster) -> None:
    vpc = {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}, "spec": {}}
    spec = {"vpc": "blue", "cidrBlock": "10.50.0.0/24"}
    nodes.apply(vpc, {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "far"}, "spec": spec})
    there = by_node_port()
    there["metadata"]["annotations"] = {"ovn.kubernetes.io/logical_router": "blue"}
    nodes.apply(there, piece(endpoint("10.50.0.7")))
    assert vips(nodes) and not variables(nodes) - {"node_ipv4", "node_ipv6"} and LOCAL not in nodes.rows("Load_Balancer")


def test_a_vlan_without_a_router_port_asks_external_addresses_as_hosts_do() -> None:
    nodes = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, ServicePlugin, UnderlayPlugin, cluster=ClusterConfig(tenants="trusting"))
    nodes.apply(NODE, manifest("ProviderNetwork", "net", defaultInterface="eth1"), manifest("Vlan", "v", id=10, provider="net"))

    def on(switch: str) -> set[str]:
        groups = {row.uuid: row["load_balancer"] for row in nodes.rows("Load_Balancer_Group").values()}
        balancers = {row.uuid: row["vips"] for row in nodes.rows("Load_Balancer").values()}
        attached = nodes.rows("Logical_Switch")[switch]["load_balancer_group"]
        return {vip for group in attached for one in groups[group] for vip in balancers[one]}

    everything = {"10.96.0.10:80", "192.0.2.7:80", "^node_ipv4:30080"}
    nodes.apply(manifest("Subnet", "wire", vlan="v", cidrBlock="198.51.100.0/24", gateway="198.51.100.1"), pod("p"))
    nodes.apply(by_node_port(externalIPs=["192.0.2.7"]), piece(endpoint("10.16.0.2", "p")))
    assert (on("ovn-default"), on("wire")) == (everything, {"10.96.0.10:80"})
    nodes.apply(piece(endpoint("198.51.100.9")))
    assert on("ovn-default") == on("wire") == everything, "it reaches such endpoints"
    nodes.delete(SUBNETS, "wire")
    assert on("ovn-default") == everything and set(nodes.rows("Load_Balancer_Group")) == {"cluster-ovn-cluster"}


def test_it_is_told_that_pods_of_a_centralized_subnet_do_not_see_their_clients() -> None:
    cluster = default_cluster()
    central = manifest("Subnet", "central", cidrBlock="10.70.0.0/24", namespaces=["default"], gatewayType="centralized", gatewayNode="n1")
    cluster.apply(central, pod("web"), piece(endpoint("10.70.0.2", "web")), service(type="NodePort"))
    assert not [failure for failure in cluster.failures if failure.key.resource == SERVICES.resource]
    cluster.apply(by_node_port())
    assert "Pods in Subnet central see a node's address instead of the client's" in cluster.failures[-1].message
