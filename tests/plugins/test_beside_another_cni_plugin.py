"""Vpcs with their gateways and balancers in a cluster where another CNI plugin makes ``eth0`` of Pods."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.plugins.egressgateway import rows as egress_rows
from ovnloom.plugins.natgateway.model import GATEWAYS
from ovnloom.plugins.service.model import SERVICES, VPC
from ovnloom.plugins.vpcdns.attachment import ROUTED_BLOCKS
from ovnloom.sdk import PODS
from ovnloom.sdk.names import ALLOW_ANY_SENDER, DEFAULT_NETWORK, LOAD_BALANCER_CLASS, LOGICAL_ROUTER, NETWORKS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.egressgateway import objects as egress
from tests.plugins.loadbalancer.words import ingress
from tests.plugins.natgateway.objects import POD, SYSTEM, addresses, apply, eip, elements, fip, gateway, network, problem, start
from tests.plugins.vpc.objects import Manifest, manifest, physical
from tests.plugins.vpc.objects import gateway as gateway_node
from tests.plugins.vpcdns import test_vpcdns as dns

PROVIDER = "tenant.shop.ovn"
DEFINITION = {
    "apiVersion": "k8s.cni.cncf.io/v1",
    "kind": "NetworkAttachmentDefinition",
    "metadata": {"name": "tenant", "namespace": "shop"},
    "spec": {"config": json.dumps({"cniVersion": "1.0.0", "type": "kube-ovn", "provider": PROVIDER})},
}


def tenant(*, non_primary: bool = True) -> FakeCluster:
    plugins = (type(plugin) for plugin in default_cluster().plugins.plugins)
    cluster = network(FakeCluster(*plugins, cluster=ClusterConfig(non_primary_cni=non_primary)))
    cluster.apply(manifest("Subnet", "tenant", vpc="blue", cidrBlock="10.0.3.0/24", provider=PROVIDER))
    return cluster


@pytest.mark.parametrize("non_primary", [True, False])
def test_a_nat_gateway_has_eth0_in_the_network_of_its_subnet(non_primary: bool) -> None:
    cluster = tenant(non_primary=non_primary)
    cluster.apply(gateway(subnet="tenant", lanIp="10.0.3.254"))
    assert "NetworkAttachmentDefinition shop/tenant, which does not exist" in problem(cluster, GATEWAYS, "gw")
    cluster.apply(DEFINITION)
    start(cluster)
    apply(cluster, eip("one", v4ip="198.51.100.7"), fip("one", "one", "10.0.3.5"))
    assert cluster.get(PODS, POD, SYSTEM).metadata.annotations[DEFAULT_NETWORK] == "shop/tenant"
    port = cluster.rows("Logical_Switch_Port")[f"{POD}.{SYSTEM}.{PROVIDER}"]
    assert any(entry.endswith(" 10.0.3.254") for entry in port["addresses"]) and not port["port_security"]
    assert not problem(cluster, GATEWAYS, "gw") and "198.51.100.7" in addresses(cluster)
    assert "fip_in4 198.51.100.7 -> 10.0.3.5" in elements(cluster)


def test_a_nat_gateway_at_the_subnets_gateway_address_gets_its_traffic() -> None:
    cluster = tenant()
    cluster.apply(DEFINITION, manifest("Vpc", "blue", staticRoutes=[]), gateway(subnet="tenant", lanIp="10.0.3.1"))
    start(cluster)
    assert not problem(cluster, GATEWAYS, "gw") and cluster.get(GATEWAYS, "gw").spec.lan_ip == "10.0.3.1"
    assert cluster.rows("Logical_Router_Port")["blue-tenant"]["networks"] == {"10.0.3.1/24"}
    rerouted = [row for row in cluster.rows("Logical_Router_Policy").values() if row["nexthops"] == {"10.0.3.2"}]
    assert any("ip4.src == {10.0.3.0/24}" in row["match"] or "ip4.src == 10.0.3.0/24" in row["match"] for row in rerouted), rerouted


def test_a_nat_gateway_says_that_there_is_no_default_network() -> None:
    cluster = tenant()
    cluster.apply(gateway())
    assert "name a Subnet with the provider of a NetworkAttachmentDefinition" in problem(cluster, GATEWAYS, "gw")


@pytest.mark.parametrize("non_primary", [True, False])
def test_a_subnet_says_that_nodes_do_not_translate_for_it(non_primary: bool) -> None:
    cluster = tenant(non_primary=non_primary)
    cluster.apply(manifest("Subnet", "out", cidrBlock="10.8.0.0/24", provider="out.shop.ovn", natOutgoing=True))
    warned = {failure.key.name for failure in cluster.failures if "spec.natOutgoing: has no effect" in failure.message}
    assert warned == ({"out"} if non_primary else set())


def endpoints(service: str, *pods: str) -> Manifest:
    """With the addresses that the other plugin has given *pods*."""
    listed = [{"addresses": [f"10.244.0.{n}"], "targetRef": {"kind": "Pod", "name": name}} for n, name in enumerate(pods, 1)]
    meta = {"name": service, "namespace": "shop", "labels": {"kubernetes.io/service-name": service}}
    fields = {"addressType": "IPv4", "ports": [{"name": "http", "port": 8080}], "endpoints": listed}
    return {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": meta, **fields}


PORTS = [{"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}]


def service(name: str = "web", annotations: dict[str, str] | None = None, **spec: Any) -> Manifest:
    meta = {"name": name, "namespace": "shop", "annotations": annotations or {}}
    fields = {"clusterIPs": ["10.96.0.9"], "selector": {"app": name}, "ports": PORTS, **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": meta, "spec": fields}


def vips(cluster: FakeCluster) -> dict[str, str]:
    return {vip: backends for row in cluster.rows("Load_Balancer").values() for vip, backends in row["vips"].items()}


@pytest.fixture
def pods() -> FakeCluster:
    """Pod ``web`` has the secondary address 10.0.3.5, and Pod ``plain`` has none."""
    cluster, networks = tenant(), json.dumps([{"name": "tenant", "ips": ["10.0.3.5"]}])
    cluster.apply(DEFINITION, pod("web", "shop", "n1", annotations={NETWORKS: networks}), pod("plain", "shop", "n1"))
    return cluster


def test_a_rule_balances_to_secondary_interfaces(pods: FakeCluster) -> None:
    pods.apply(manifest("SwitchLBRule", "front", vip="10.9.0.1", namespace="shop", selector=["app:web"], ports=PORTS))
    pods.apply(endpoints("slr-front", "web", "plain"))
    assert vips(pods) == {"10.9.0.1:80": "10.0.3.5:8080"}


def test_a_service_is_balanced_while_an_endpoint_has_a_secondary_interface(pods: FakeCluster) -> None:
    pods.apply(service(type="NodePort"), endpoints("web", "plain"))
    assert not vips(pods)
    pods.apply(endpoints("web", "web", "plain"))
    assert vips(pods) == {"10.96.0.9:80": "10.0.3.5:8080"}
    assert pods.get(SERVICES, "web", "shop").metadata.annotations[VPC] == "blue"
    pods.apply(endpoints("web"))
    assert vips(pods) == {"10.96.0.9:80": ""}, "it refuses connections"
    pods.apply(endpoints("web", "plain"))
    assert not vips(pods) and not pods.failures


def test_a_service_without_a_selector_leads_to_listed_addresses_in_ovn(pods: FakeCluster) -> None:
    listed = [{"addresses": [address]} for address in ("10.0.3.5", "192.0.2.77")]
    pods.apply(service(annotations={LOGICAL_ROUTER: "blue"}, selector={}), {**endpoints("web"), "endpoints": listed})
    assert vips(pods) == {"10.96.0.9:80": "10.0.3.5:8080"}


def test_the_annotation_chooses_among_the_interfaces_of_a_pod(pods: FakeCluster) -> None:
    second = {**DEFINITION, "metadata": {"name": "second", "namespace": "shop"}}
    second["spec"] = {"config": json.dumps({"cniVersion": "1.0.0", "type": "kube-ovn", "provider": "second.shop.ovn"})}
    pods.apply(
        second, manifest("Vpc", "green"), manifest("Subnet", "two", vpc="green", cidrBlock="10.7.0.0/24", provider="second.shop.ovn")
    )
    pods.apply(pod("both", "shop", "n1", annotations={NETWORKS: "tenant,second"}), endpoints("web", "both"))
    for vpc, backend in (("green", "10.7.0.2:8080"), ("blue", "10.0.3.2:8080")):
        pods.apply(service(annotations={LOGICAL_ROUTER: vpc}))
        assert vips(pods) == {"10.96.0.9:80": backend}


def test_a_load_balancer_leads_to_secondary_interfaces(pods: FakeCluster) -> None:
    pods.apply(gateway_node(1), *physical(), manifest("Vpc", "blue", enableExternal=True))
    pods.apply(service(type="LoadBalancer", loadBalancerClass=LOAD_BALANCER_CLASS), endpoints("web", "web", "plain"))
    [address] = ingress(pods, "web", "shop")
    assert vips(pods)[f"{address}:80"] == "10.0.3.5:8080"
    assert pods.rows("Load_Balancer")["shop/web:outside:tcp"].uuid in pods.rows("Logical_Router")["blue"]["load_balancer"]


def test_a_dns_server_keeps_eth0_and_has_routes_to_its_clients(pods: FakeCluster) -> None:
    pods.apply(manifest("VpcDns", "one", vpc="blue", subnet="web"))
    assert "name a Subnet with the provider of a NetworkAttachmentDefinition" in dns.state(pods)[2]
    pods.apply(manifest("Subnet", "more", vpc="blue", cidrBlock="10.0.4.0/24", provider="more.shop.ovn"))
    pods.apply(manifest("VpcDns", "one", vpc="blue", subnet="tenant"))
    template = dns.template(pods)
    assert template["spec"]["dnsPolicy"] == "ClusterFirst"
    assert json.loads(template["metadata"]["annotations"][f"{PROVIDER}.kubernetes.io/routes"]) == [{"dst": "10.0.4.0/24", "gw": "10.0.3.1"}]

    pods.apply(pod("coredns", SYSTEM, "n1", **template["metadata"]))
    listed = endpoints("slr-vpc-dns-one", "coredns")
    listed["metadata"]["namespace"], listed["ports"] = SYSTEM, [{"name": "dns", "port": 53, "protocol": "UDP"}]
    pods.apply(listed)
    assert any(row["vips"].get("10.96.0.3:53") == "10.0.3.2:53" for row in pods.rows("Load_Balancer").values())


@pytest.mark.parametrize("non_primary", [True, False])
def test_an_egress_gateway_has_eth0_in_the_network_of_its_subnet(non_primary: bool) -> None:
    cluster = tenant(non_primary=non_primary)
    cluster.apply(egress.controller(), egress.namespace(egress.TEAM, ALLOW_ANY_SENDER))
    chosen = [{"podSelector": {"matchLabels": {"app": "web"}}}]
    cluster.apply(egress.gateway(internalSubnet="tenant", internalIPs=["10.0.3.41"], policies=[], selectors=chosen))
    assert "NetworkAttachmentDefinition shop/tenant, which does not exist" in egress.message(cluster)
    cluster.apply(DEFINITION)
    egress.start(cluster, "replica", "n1")
    assert cluster.get(PODS, "replica", egress.TEAM).metadata.annotations[DEFAULT_NETWORK] == "shop/tenant"
    assert egress.status(cluster)["ready"] and {"10.0.3.41"} in egress.hops(cluster, egress_rows.BY_LABELS.any_replica)

    networks = json.dumps([{"name": "tenant", "namespace": "shop", "ips": ["10.0.3.5"]}])
    cluster.apply(pod("web", egress.TEAM, "n1", labels={"app": "web"}, annotations={NETWORKS: networks}))
    assert any("10.0.3.5" in row["addresses"] for row in cluster.rows("Address_Set").values())


def test_a_dns_server_says_which_clients_it_has_no_route_to(pods: FakeCluster) -> None:
    for number in range(ROUTED_BLOCKS.most + 1):
        pods.apply(manifest("Subnet", f"s{number:03}", vpc="blue", cidrBlock=f"10.50.{number}.0/24", provider=f"s{number}.shop.ovn"))
    pods.apply(manifest("VpcDns", "one", vpc="blue", subnet="tenant"))
    assert any(f"clients in 10.50.{ROUTED_BLOCKS.most}.0/24 and later" in failure.message for failure in pods.failures)
