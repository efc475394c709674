"""Subnets on a VLAN: their switch, their pods, and what their authors hear."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.plugins.subnet.agent import SubnetAgent
from ovnloom.plugins.underlay.model import VLANS
from ovnloom.sdk import IPS, PODS, SUBNETS
from ovnloom.sdk.names import ANNOTATION, APPLIED_CIDR, CIDR, GATEWAY, IP_ADDRESS, LOGICAL_ROUTER, MAC_ADDRESS, TUNNEL_ADDRESSES
from ovnloom.sdk.node import Route
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import built_once, default_cluster
from tests.plugins.underlay.objects import in_network, network, subnet, vlan


def notes(cluster: FakeCluster, name: str, namespace: str = "wire") -> dict[str, str]:
    return dict(cluster.get(PODS, name, namespace).metadata.annotations)


def told(cluster: FakeCluster, name: str) -> str:
    return next((failure.message for failure in reversed(cluster.failures) if failure.key.name == name), "")


def of_subnet(cluster: FakeCluster, name: str = "wire") -> dict[str, Any]:
    """The rows of the router that speak of the Subnet."""
    found = {}
    for table in ("Logical_Router_Port", "Logical_Router_Policy", "Logical_Router_Static_Route", "Address_Set"):
        found |= {f"{table} {key}": row for key, row in cluster.rows(table).items() if name in str(row) or "10.70.0" in key}
    return found


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    """n1 is in the network, n2 is not yet."""
    made = default_cluster()
    made.apply(in_network("n1", "192.0.2.1"), node("n2", "192.0.2.2"), network(), vlan("office", 10))
    made.apply("{apiVersion: v1, kind: Namespace, metadata: {name: wire}}")
    return made


def test_its_switch_is_in_the_vlan_and_on_no_router(cluster: FakeCluster) -> None:
    cluster.apply(subnet())
    port = cluster.rows("Logical_Switch_Port")["localnet.wire"]
    assert (port["type"], port["tag"], port["addresses"], port["options"]) == ("localnet", {10}, {"unknown"}, {"network_name": "net1"})
    assert port["external_ids"]["ipv4_network"] == "10.70.0.0/24"
    assert not of_subnet(cluster) and not cluster.failures
    cluster.apply(vlan("office", 11))
    assert cluster.rows("Logical_Switch_Port")["localnet.wire"]["tag"] == {11}


def test_its_pods_use_the_gateway_outside(cluster: FakeCluster) -> None:
    cluster.apply(subnet(), pod("a", "wire"))
    found = notes(cluster, "a")
    assert (found[IP_ADDRESS], found[CIDR], found[GATEWAY]) == ("10.70.0.2", "10.70.0.0/24", "10.70.0.1")
    assert (found[ANNOTATION + "vlan_id"], found[ANNOTATION + "provider_network"]) == ("10", "net1")
    assert LOGICAL_ROUTER not in found and not cluster.failures
    assert cluster.rows("Logical_Switch_Port")["a.wire"]["addresses"] == {f"{found[MAC_ADDRESS]} 10.70.0.2"}


def test_the_router_can_be_the_gateway(cluster: FakeCluster) -> None:
    cluster.apply(subnet(logicalGateway=True), pod("a", "wire"))
    assert cluster.rows("Logical_Router_Port")["ovn-cluster-wire"]["networks"] == {"10.70.0.1/24"}
    assert "10.70.0.0/24" in cluster.rows("Address_Set")["distributed.ip4"]["addresses"]
    assert "localnet.wire" in cluster.rows("Logical_Switch_Port") and notes(cluster, "a")[LOGICAL_ROUTER] == "ovn-cluster"
    cluster.apply(subnet(logicalGateway=False))
    assert not of_subnet(cluster)


def test_a_pod_waits_for_a_node_that_is_in_the_network(cluster: FakeCluster) -> None:
    cluster.apply(subnet(), pod("a", "wire", "n2"))
    assert IP_ADDRESS not in notes(cluster, "a")
    assert "Subnet wire is in ProviderNetwork net1 (spec.vlan), and node n2 is not yet" in told(cluster, "a")
    cluster.apply(in_network("n2", "192.0.2.2"))
    assert notes(cluster, "a")[IP_ADDRESS] == "10.70.0.2"
    cluster.apply(network(excludeNodes=["n3"]), node("n3", "192.0.2.3"), pod("b", "wire", "n3"))
    assert "node n3 is not: choose another node, or add this one to the ProviderNetwork" in told(cluster, "b")
    cluster.apply(node("n1", "192.0.2.1", labels={}), pod("c"))
    assert notes(cluster, "c", "default")[IP_ADDRESS].startswith("10.16."), "others do not care"


def test_a_pod_hears_when_its_node_leaves_the_network(cluster: FakeCluster) -> None:
    cluster.apply(subnet(), pod("a", "wire"))
    assert not cluster.failures
    cluster.apply(network(excludeNodes=["n1"]))
    assert "the pod is cut off from the physical network: Subnet wire is in ProviderNetwork net1 (spec.vlan), and node n1" in told(
        cluster, "a"
    )
    assert notes(cluster, "a")[IP_ADDRESS] and "a.wire" in cluster.rows("Logical_Switch_Port"), "it has the rest, for when that is mended"


def test_addresses_from_the_wire(cluster: FakeCluster) -> None:
    """Without ``cidrBlock`` a pod has a MAC address only, and asks a DHCP server outside."""
    cluster.apply(vlan("bare", 0), subnet(cidr="", vlan="bare"), pod("a", "wire"))
    port, found = cluster.rows("Logical_Switch_Port"), notes(cluster, "a")
    assert not port["localnet.wire"]["tag"] and port["a.wire"]["addresses"] == {found[MAC_ADDRESS]}
    assert (found[IP_ADDRESS], found[CIDR], found[GATEWAY], found[ANNOTATION + "vlan_id"]) == ("", "", "", "0")
    assert cluster.get(SUBNETS, "wire").spec.protocol == "Mac"
    [message] = {failure.message for failure in cluster.failures}
    assert "Kubernetes starts no pod whose eth0 has none" in message
    again = cluster.restarted()
    assert not again.writes and not again.units
    cluster.delete(PODS, "a", "wire")
    cluster.delete(SUBNETS, "wire")
    assert cluster.get(SUBNETS, "wire") is None and "a.wire" not in cluster.rows("Logical_Switch_Port")


def test_no_pod_gets_the_address_of_a_node(cluster: FakeCluster) -> None:
    cluster.apply(in_network("n1", "10.70.0.2"), in_network("n2", "10.70.0.3"), subnet(), pod("a", "wire"))
    assert notes(cluster, "a")[IP_ADDRESS] == "10.70.0.4" and not cluster.failures


def routed_to_pods(cluster: FakeCluster) -> set[str]:
    return {route.destination for route in cluster.node_state(SubnetAgent) if isinstance(route, Route)}


@pytest.mark.parametrize(
    ("block", "spec", "message"),
    [
        ("192.0.2.0/24", {"vlan": ""}, "192.0.2.0/24 holds 192.0.2.1, the address of a node (n1)"),
        ("192.0.2.2/31", {"vlan": ""}, "holds 192.0.2.2, the address of a node (n2)"),
        ("198.51.100.0/24", {"vlan": ""}, "holds 198.51.100.3, the address of a node (n3)"),
        ("192.0.2.0/24", {"logicalGateway": True}, "or leave out spec.logicalGateway"),
        ("192.0.2.0/24", {"u2oInterconnection": True, "enableLb": False}, ""),
    ],
)
def test_nodes_keep_the_route_to_their_own_network(cluster: FakeCluster, block: str, spec: dict[str, Any], message: str) -> None:
    cluster.apply(node("n3", "192.0.2.9", annotations={TUNNEL_ADDRESSES: "198.51.100.3"}), subnet(cidr=block, **spec))
    assert routed_to_pods(cluster) == {"10.16.0.0/16"}
    assert message in told(cluster, "wire") and ("wire" in cluster.rows("Logical_Switch")) == (not message)


@pytest.mark.parametrize(
    ("before", "after"),
    [({}, {"vlan": ""}), ({}, {"logicalGateway": True}), ({"vlan": "", "vpc": "blue"}, {"vlan": "", "vpc": "ovn-cluster"})],
)
def test_no_edit_makes_nodes_route_their_own_network(cluster: FakeCluster, before: dict[str, Any], after: dict[str, Any]) -> None:
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}}, subnet(cidr="192.0.2.0/24", **before))
    assert "wire" in cluster.rows("Logical_Switch")
    cluster.apply(subnet(cidr="192.0.2.0/24", **after))
    assert "192.0.2.0/24 holds 192.0.2.1" in told(cluster, "wire")
    for each in (cluster, cluster.restarted()):
        assert routed_to_pods(each) == {"10.16.0.0/16"}


def test_a_block_in_use_does_not_grow_over_the_nodes_when_the_annotations_are_dropped(cluster: FakeCluster) -> None:
    cluster.apply(subnet(cidr="192.0.3.0/24", vlan=""), pod("a", "wire"))
    grown = subnet(cidr="192.0.2.0/23", vlan="", gateway="192.0.3.1")
    cluster.apply(grown | {"metadata": {"name": "wire", "annotations": {APPLIED_CIDR: None}}})
    assert "192.0.2.0/23 holds 192.0.2.1" in told(cluster, "wire") and "192.0.2.0/23" not in routed_to_pods(cluster)


@pytest.mark.parametrize("spec", [{"vlan": ""}, {"logicalGateway": True}])
def test_a_node_that_joins_later_takes_no_subnet_away(cluster: FakeCluster, spec: dict[str, Any]) -> None:
    cluster.apply(subnet(**spec), pod("a", "wire"))
    cluster.apply(node("n3", "10.70.0.200"))
    for each in (cluster, cluster.restarted()):
        assert "10.70.0.0/24" in routed_to_pods(each) and not each.failures


def test_a_subnet_goes_without_its_vlan(cluster: FakeCluster) -> None:
    cluster.apply(subnet(), pod("a", "wire"))
    cluster.delete(VLANS, "office")
    assert cluster.get(VLANS, "office") is not None, "the Subnet needs it"
    cluster.delete(SUBNETS, "wire")
    assert "localnet.wire" in cluster.rows("Logical_Switch_Port")
    cluster.delete(PODS, "a", "wire")
    assert cluster.get(SUBNETS, "wire") is None and cluster.get(VLANS, "office") is None
    assert "wire" not in cluster.rows("Logical_Switch") and not cluster.caches[IPS.resource].select("subnet", "wire")


def test_pods_keep_their_addresses_when_it_is_spoilt_and_the_controller_restarts(cluster: FakeCluster) -> None:
    cluster.apply(subnet(u2oInterconnection=True), pod("a", "wire"))
    cluster.apply(subnet(cidr="10.70.0.0/33", u2oInterconnection=True))
    again = cluster.restarted()
    again.apply(pod("b", "wire"))
    assert notes(again, "a")[IP_ADDRESS] == "10.70.0.3" and "a.wire" in again.rows("Logical_Switch_Port")
    assert IP_ADDRESS not in notes(again, "b")
    again.apply(subnet(u2oInterconnection=True))
    assert again.rows("Logical_Router_Port")["ovn-cluster-wire"]["networks"] == {"10.70.0.2/24"}, "nobody else got it"
    assert (notes(again, "b").get(IP_ADDRESS), notes(again, "b").get(GATEWAY)) == ("10.70.0.4", "10.70.0.1")


def test_kubectl_warns(cluster: FakeCluster) -> None:
    cluster.apply(subnet(), pod("a", "wire"), vlan("other", 11))
    assert "the Subnet's pods change the network with it" in str(cluster.review(subnet(vlan="other")).warnings)
    overlay = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "far"}, "spec": {"cidrBlock": "192.0.2.0/24"}}
    assert "192.0.2.0/24 holds 192.0.2.1, the address of a node" in str(cluster.refused(overlay))
    assert not cluster.refused(subnet("near", "192.0.2.0/24"))


@pytest.mark.parametrize(
    ("objects", "message"),
    [
        ([subnet(vlan="none")], "spec.vlan: there is no Vlan 'none'"),
        ([vlan("twin", 10), subnet(vlan="twin")], "spec.vlan: Vlan twin is not valid: spec.id: 10 of ProviderNetwork net1 is Vlan office"),
        ([vlan("lost", 5, "net2"), subnet(vlan="lost")], "there is no ProviderNetwork 'net2'"),
        (
            [pod("wire", annotations={ANNOTATION + "vlan_id": "10"})],
            f"annotation {ANNOTATION}vlan_id: has no effect, because a pod is in the VLAN of its Subnet",
        ),
        ([subnet(provider="lan.default")], "spec.vlan: has no effect, because another CNI plugin creates the interfaces"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_what_its_author_hears(cluster: FakeCluster, objects: list[dict[str, Any]], message: str) -> None:
    cluster.apply(*objects)
    assert message in told(cluster, "wire")
    assert "localnet.wire" not in cluster.rows("Logical_Switch_Port")


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"gatewayType": "centralized", "gatewayNode": "n1"}, "spec.gatewayType: has no effect with an external gateway (spec.vlan)"),
        ({"cidr": "10.70.0.0/24,fd70::/64", "enableIPv6RA": True}, "spec.enableIPv6RA: has no effect with an external gateway"),
        ({"cidr": "", "logicalGateway": True}, "spec.logicalGateway: has no effect without spec.cidrBlock"),
    ],
)
def test_what_does_nothing_on_a_vlan_is_said(cluster: FakeCluster, spec: dict[str, Any], message: str) -> None:
    cluster.apply(subnet(**spec))
    assert message in told(cluster, "wire")
    assert "localnet.wire" in cluster.rows("Logical_Switch_Port") and not cluster.rows("Logical_Router_Port").keys() & {"ovn-cluster-wire"}
