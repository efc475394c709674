"""``u2oInterconnection``: a way between pods on a VLAN and those of other Subnets, which changes no other way."""

from __future__ import annotations

import msgspec
import pytest

from ovnloom.plugins.subnet.agent import SubnetAgent
from ovnloom.sdk import IPS, PODS, SUBNETS
from ovnloom.sdk.names import ANNOTATION, DEFAULT_GATEWAY, GATEWAY, IP_ADDRESS
from ovnloom.sdk.node import Route
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once, default_cluster
from tests.plugins.underlay.objects import in_network, manifest, network, subnet, vlan
from tests.plugins.vpc.objects import unplugged

PORT = "u2o-interconnection.ovn-cluster.wire"


def policies(cluster: FakeCluster, router: str = "ovn-cluster") -> set[str]:
    """Those of this feature: ``PRIORITY MATCH ACTION NEXTHOPS``."""
    found = set()
    for key, row in cluster.rows("Logical_Router_Policy").items():
        if key.startswith(f"{router}|") and row["external_ids"].get("isU2ORoutePolicy"):
            way = row["nexthops"] or row["jump_chain"]
            found.add(f"{row['priority']} {row['match']} {row['action']} {' '.join(way)}".strip())
    return found


def status(cluster: FakeCluster) -> dict[str, str]:
    return dict(msgspec.json.decode(cluster.get(SUBNETS, "wire").status))


def everything(cluster: FakeCluster) -> dict[str, dict[str, object]]:
    tables = ("Logical_Switch", "Logical_Switch_Port", "Logical_Router", "Logical_Router_Port", "Logical_Router_Policy", "Address_Set")
    return {table: dict(cluster.rows(table)) for table in tables}


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(in_network("n1", "192.0.2.1"), in_network("n2", "192.0.2.2"), network(), vlan("office", 10))
    made.apply("{apiVersion: v1, kind: Namespace, metadata: {name: wire}}", subnet())
    return made


def test_the_router_has_an_address_beside_the_gateway(cluster: FakeCluster) -> None:
    cluster.apply(pod("before", "wire"))
    cluster.apply(subnet(u2oInterconnection=True))
    port, ip = cluster.rows("Logical_Router_Port")["ovn-cluster-wire"], cluster.get(IPS, PORT)
    assert port["networks"] == {"10.70.0.3/24"} and (ip.spec.ip_address, ip.spec.mac_address) == ("10.70.0.3", port["mac"])
    told = status(cluster)
    assert (told["u2oInterconnectionIP"], told["u2oInterconnectionMAC"], told["u2oInterconnectionVPC"]) == (
        "10.70.0.3",
        port["mac"],
        "ovn-cluster",
    )
    cluster.apply(pod("after", "wire"))
    notes = cluster.get(PODS, "after", "wire").metadata.annotations
    assert (notes[GATEWAY], notes[DEFAULT_GATEWAY], notes[ANNOTATION + "logical_router"]) == ("10.70.0.1", "10.70.0.3", "ovn-cluster")
    [route] = cluster.pod_routes(SubnetAgent, "after", "wire")
    assert (route.destination, route.gateway) == ("0.0.0.0/0", "10.70.0.3")
    assert not cluster.pod_routes(SubnetAgent, "after", "wire", interface="net1"), "the default route leads by another interface"
    assert not cluster.failures
    again = cluster.restarted()
    assert not again.writes and not again.units


def test_its_policies(cluster: FakeCluster) -> None:
    """Those of Kube-OVN, and above them those that keep the ways to hosts that are no pods."""
    cluster.apply(subnet(u2oInterconnection=True), pod("a", "wire"))
    assert policies(cluster) == {
        "31000 ip4.dst == $wire.u2o_exclude_ip.ip4 && ip4.src == 10.70.0.0/24 reroute 10.70.0.1",
        "29420 ip4.dst == $wire.u2o_pods.ip4 allow",
        "29415 ip4.src == 10.70.0.0/24 && ip4.dst == 10.70.0.0/24 allow",
        "29410 ip4.src == 10.70.0.0/24 && ip4.dst == $ovn.cluster.u2o_underlay_cidrs.ip4 reroute 10.70.0.1",
        "29410 ip4.src == $distributed.ip4 && ip4.dst == $ovn.cluster.u2o_underlay_cidrs.ip4 jump home",
        "29400 ip4.dst == 10.70.0.0/24 allow",
        "29000 ip4.src == 10.70.0.0/24 reroute 10.70.0.1",
    }
    sets = cluster.rows("Address_Set")
    assert sets["wire.u2o_exclude_ip.ip4"]["addresses"] == {"192.0.2.1", "192.0.2.2"}
    assert sets["wire.u2o_pods.ip4"]["addresses"] == {"10.70.0.3"}
    assert sets["ovn.cluster.u2o_underlay_cidrs.ip4"]["addresses"] == {"10.70.0.0/24"}


def test_a_vip_counts_as_a_pod(cluster: FakeCluster) -> None:
    """Traffic to a host would leave by the sender's node, masqueraded."""
    cluster.apply(subnet(u2oInterconnection=True), manifest("Vip", "entry", subnet="wire", namespace="wire", v4ip="10.70.0.50"))
    cluster.apply(pod("a", "wire", annotations={ANNOTATION + "aaps": "entry"}))
    assert "10.70.0.50" in cluster.rows("Address_Set")["wire.u2o_pods.ip4"]["addresses"] and not cluster.failures


def test_a_pod_hears_that_it_has_no_dns(cluster: FakeCluster) -> None:
    cluster.apply("{apiVersion: v1, kind: Service, metadata: {name: kube-dns, namespace: kube-system}}", pod("a", "wire"))
    cluster.apply(subnet(u2oInterconnection=True))
    cluster.apply(pod("b", "wire"))
    assert {(failure.key.name, failure.reason) for failure in cluster.failures} == {("a", "NoClusterServices")}


def test_a_route_names_the_gateway_of_ipv6(cluster: FakeCluster) -> None:
    """By policies alone OVN would not find its MAC address."""
    before = set(cluster.rows("Logical_Router_Static_Route"))
    cluster.apply(subnet("two", "10.71.0.0/24,fd00:71::/64", gateway="10.71.0.1,fd00:71::1", u2oInterconnection=True))
    assert set(cluster.rows("Logical_Router_Static_Route")) - before == {"ovn-cluster||dst-ip|fd00:71::1/128|fd00:71::1"}
    cluster.apply(subnet("two", "10.71.0.0/24,fd00:71::/64", gateway="10.71.0.1,fd00:71::1", u2oInterconnection=False))
    assert set(cluster.rows("Logical_Router_Static_Route")) == before


def test_nodes_on_the_same_vlan_are_reached_directly(cluster: FakeCluster) -> None:
    cluster.apply(in_network("n2", "10.70.0.9"), subnet(u2oInterconnection=True))
    near = "31100 ip4.dst == $wire.u2o_exclude_ip.ip4 && ip4.src == 10.70.0.0/24 && ip4.dst == 10.70.0.0/24 allow"
    assert near in policies(cluster)


def test_switched_off_everything_is_as_before(cluster: FakeCluster) -> None:
    before = everything(cluster)
    cluster.apply(subnet(u2oInterconnection=True, u2oInterconnectionIP="10.70.0.200"))
    assert cluster.rows("Logical_Router_Port")["ovn-cluster-wire"]["networks"] == {"10.70.0.200/24"}
    cluster.apply(subnet(u2oInterconnection=True, u2oInterconnectionIP="10.70.0.201"))
    assert cluster.rows("Logical_Router_Port")["ovn-cluster-wire"]["networks"] == {"10.70.0.201/24"}
    cluster.apply(subnet(u2oInterconnection=False, u2oInterconnectionIP=""))
    assert everything(cluster) == before and cluster.get(IPS, PORT) is None
    assert status(cluster)["u2oInterconnectionIP"] == "" and not cluster.failures


def test_running_pods_hear_of_their_other_gateway(cluster: FakeCluster) -> None:
    """The agent changes their default routes by it."""
    cluster.apply(pod("a", "wire"))
    said = []
    for on in (True, False):
        cluster.apply(subnet(u2oInterconnection=on))
        said.append(cluster.get(PODS, "a", "wire").metadata.annotations.get(DEFAULT_GATEWAY))
    assert said == ["10.70.0.3", None]


def test_overlay_only(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Subnet", "over", cidrBlock="10.73.1.0/24"))
    cluster.apply(subnet(u2oInterconnection=True, u2oFeatures={"overlayOnlyRouting": True}))
    assert policies(cluster) >= {
        "31000 ip4.dst == $wire.u2o_exclude_ip.ip4 && ip4.src == 10.70.0.0/24 reroute 10.70.0.1",
        "30060 ip4.src == 10.70.0.0/24 && ip4.dst == 10.70.0.0/24 allow",
        "30050 ip4.src == 10.70.0.0/24 reroute 10.70.0.1",
        "29400 ip4.src == $ovn.cluster.u2o_overlay_cidrs.ip4 && ip4.dst == 10.70.0.0/24 allow",
    }
    overlay = cluster.rows("Address_Set")["ovn.cluster.u2o_overlay_cidrs.ip4"]
    assert overlay["addresses"] == {"10.16.0.0/16", "10.73.1.0/24", "100.64.0.0/16"}
    cluster.delete(SUBNETS, "over")
    assert cluster.rows("Address_Set")["ovn.cluster.u2o_overlay_cidrs.ip4"]["addresses"] == {"10.16.0.0/16", "100.64.0.0/16"}


def test_services_by_nodes(cluster: FakeCluster) -> None:
    """With ``enableLb: false`` kube-proxy balances them, on the pod's node."""
    cluster.apply(subnet(u2oInterconnection=True, enableLb=False))
    jumps = {row["match"]: row["jump_chain"] for row in cluster.rows("Logical_Router_Policy").values() if row["priority"] == 30120}
    assert jumps == {"ip4.src == 10.70.0.0/24 && ip4.dst == 10.96.0.0/12": {"home"}}
    assert not cluster.rows("Logical_Switch")["wire"]["load_balancer_group"]
    cluster.apply(pod("printer", "wire", annotations={IP_ADDRESS: "10.70.0.9"}))
    state = [*cluster.node_state(SubnetAgent), *cluster.pod_state(SubnetAgent, "printer", "wire")]
    routed = {value.destination for value in state if isinstance(value, Route)}
    assert routed == {"10.16.0.0/16", "10.70.0.9/32"}, "hosts of the VLAN are reached as before"
    cluster.apply(subnet(u2oInterconnection=True, enableLb=True))
    assert cluster.rows("Logical_Switch")["wire"]["load_balancer_group"]
    assert not cluster.pod_state(SubnetAgent, "printer", "wire")


def test_in_another_vpc(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "blue", namespaces=["wire"]), subnet("other", "10.71.0.0/24", vpc="blue", u2oInterconnection=True))
    assert policies(cluster, "blue") == {"31000 ip4.dst == 10.71.0.0/24 allow", "29000 ip4.src == 10.71.0.0/24 reroute 10.71.0.1"}
    assert cluster.rows("Logical_Router_Port")["blue-other"]["networks"] == {"10.71.0.2/24"}
    assert not policies(cluster) and not cluster.failures


def test_an_address_that_somebody_has(cluster: FakeCluster) -> None:
    cluster.apply(pod("a", "wire"))
    cluster.apply(subnet(u2oInterconnection=True, u2oInterconnectionIP="10.70.0.2"))
    assert any("spec.u2oInterconnectionIP: " in failure.message and "10.70.0.2" in failure.message for failure in cluster.failures)
    assert "ovn-cluster-wire" not in cluster.rows("Logical_Router_Port") and "a.wire" in cluster.rows("Logical_Switch_Port")


def test_the_router_keeps_no_subnet_from_going(cluster: FakeCluster) -> None:
    cluster.apply(subnet(u2oInterconnection=True), pod("a", "wire"))
    assert cluster.refused_deletion(SUBNETS, "wire")
    cluster.delete(SUBNETS, "wire")
    assert "ovn-cluster-wire" in cluster.rows("Logical_Router_Port"), "the pod needs it"
    cluster.delete(PODS, "a", "wire")
    assert cluster.get(SUBNETS, "wire") is None and cluster.get(IPS, PORT) is None
    cluster.apply(subnet(u2oInterconnection=True))
    assert not cluster.refused_deletion(SUBNETS, "wire")


def test_pods_keep_their_addresses_when_the_controller_starts_again(cluster: FakeCluster) -> None:
    """The router requests its address in a Subnet before others are known, and a pod has come meanwhile."""
    cluster.apply(subnet(u2oInterconnection=True), "{apiVersion: v1, kind: Namespace, metadata: {name: zoo}}")
    cluster.apply(subnet("zoo", "10.80.0.0/24", u2oInterconnection=True), pod("old", "zoo"))
    held = cluster.get(PODS, "old", "zoo").metadata.annotations[IP_ADDRESS]
    cluster.put(pod("new", "zoo"))
    again = cluster.restarted()
    addresses = [again.get(PODS, name, "zoo").metadata.annotations[IP_ADDRESS] for name in ("old", "new")]
    assert addresses[0] == held != addresses[1]
    assert not again.failures


def test_the_router_gets_an_address_of_a_family_that_comes_later(cluster: FakeCluster) -> None:
    cluster.apply(subnet(u2oInterconnection=True))
    had = status(cluster)["u2oInterconnectionIP"]
    cluster.apply(subnet(cidr="10.70.0.0/24,fd70::/64", u2oInterconnection=True))
    assert status(cluster)["u2oInterconnectionIP"].split(",")[0] == had
    networks = cluster.rows("Logical_Router_Port")["ovn-cluster-wire"]["networks"]
    assert sorted(":" in network for network in networks) == [False, True]


def test_one_node_with_a_link_answers_arp_for_the_router(cluster: FakeCluster) -> None:
    def dropped() -> str:
        [match] = (acl["match"] for acl in cluster.rows("ACL").values() if "arp.tpa" in acl["match"] and acl["action"] == "drop")
        return str(match)

    cluster.apply(subnet(u2oInterconnection=True))
    assert dropped().endswith('!is_chassis_resident("node-n1")')
    cluster.apply(unplugged(1))
    assert dropped().endswith('!is_chassis_resident("node-n2")')
