"""By which port the traffic of a rule leaves, whatever else the Vpc has."""

from __future__ import annotations

import re
from typing import Any

import pytest

from ovnloom.cli.plan.plan import plan_changes
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.walk import Packet, Placement, follow, framed
from ovnloom.core.base.net import address
from ovnloom.plugins.nat.agent import NatAgent
from ovnloom.plugins.nat.model import OVN_EIPS
from ovnloom.plugins.nat.rules import OVN_DNAT_RULES, OVN_FIPS, RULES
from ovnloom.plugins.service.model import SWITCH_LB_RULES
from ovnloom.sdk import Key
from ovnloom.sdk.node import NftRule
from ovnloom.sdk.simulation.dry_run import DryRun
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once
from tests.plugins.events import complaints
from tests.plugins.nat.test_balanced import HTTP, balanced, rule
from tests.plugins.nat.test_pods import X, annotated
from tests.plugins.nat.test_rules import E1, NAT, A, B, dnat, fip, snat, status, translated
from tests.plugins.nat.words import eip, outside
from tests.plugins.underlay.objects import manifest, subnet, vlan
from tests.plugins.vpc.objects import physical

FAR, PUBLIC = "198.51.100.7", "10.5.205.9"
EXTERNAL_GATEWAY, PUBLIC_GATEWAY = "10.5.204.254", "10.5.205.254"
DEFAULT = {"cidr": "0.0.0.0/0", "nextHopIP": EXTERNAL_GATEWAY}


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    """The OvnEip ``e1`` is in ``external``, and ``public`` in the Subnet of that name."""
    made = outside(*NAT, vlan("public", 205), subnet("public", "10.5.205.0/24", "public", gateway=PUBLIC_GATEWAY, namespaces=[]))
    made.apply(manifest("Vpc", "blue", extraExternalSubnets=["public"]), pod("a", "shop", labels={"app": "web"}), pod("b", "shop"))
    made.apply(eip("e1"), eip("public", externalSubnet="public", v4Ip=PUBLIC))
    assert not made.failures
    return made


def leaves(cluster: FakeCluster, target: str = FAR, source_port: int = 8080, port: str = "a.shop", source: str = A) -> str:
    network = LogicalNetwork(cluster.engine.store)
    packet = Packet(address(source), address(target), "tcp", 40000, source_port=source_port, inport=port, node="n1")
    return follow(network, framed(network, packet), placement=Placement({"node-n1": "n1"})).port.removeprefix("localnet.")


def note(cluster: FakeCluster, name: str) -> str:
    [ready] = status(cluster, name)["conditions"]
    assert ready["status"] == "True", ready
    return str(ready.get("message", ""))


WAYS_OUT: dict[str, dict[str, Any]] = {
    "none": {},
    "default route": {"staticRoutes": [DEFAULT]},
    "through a Pod": {"staticRoutes": [{**DEFAULT, "nextHopIP": B}]},
    "source route": {"staticRoutes": [{"cidr": f"{A}/32", "nextHopIP": EXTERNAL_GATEWAY, "policy": "policySrc"}]},
    "policy": {"policyRoutes": [{"priority": 100, "match": "ip4.src == 10.80.0.0/24", "action": "reroute", "nextHopIP": B}]},
}


@pytest.mark.parametrize("way_out", WAYS_OUT)
def test_replies_leave_through_the_subnet_of_the_address(cluster: FakeCluster, way_out: str) -> None:
    cluster.apply(manifest("Vpc", "blue", **WAYS_OUT[way_out]))
    for kind, way_in in (("OvnDnatRule", dnat(ovnEip="public")), ("RouterLBRule", rule(ovnEip="public")), ("OvnFip", fip(ovnEip="public"))):
        cluster.apply(way_in)
        assert [leaves(cluster, client) for client in (FAR, "10.5.204.9", "10.5.205.77")] == ["public"] * 3, kind
        cluster.delete(next(one for one in RULES if one.kind == kind), way_in["metadata"]["name"])


def test_a_gateway_does_not_take_them(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "blue", extraExternalSubnets=[], staticRoutes=[DEFAULT]), fip())
    before = set(cluster.rows("Logical_Router_Policy"))
    assert not any(A in key for key in before), "the routes are enough"
    gateway = manifest("VpcEgressGateway", "out", vpc="blue", externalSubnet="external", policies=[{"subnets": ["blue-1"]}])
    cluster.apply({**gateway, "metadata": {"name": "out", "namespace": "shop"}})
    assert f"blue|29250|ip4.src == {A}" in cluster.rows("Logical_Router_Policy")


def test_the_rows_for_replies_through_nodes_are_shared_with_other_plugins() -> None:
    cluster = outside(*NAT)
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True), eip("e1"), pod("web"), fip(ipName="web.default"))
    cluster.apply(manifest("Subnet", "ovn-default", gatewayType="centralized", gatewayNode="n1"))
    assert not complaints(cluster)
    cluster.delete(OVN_FIPS, "f")
    assert "ovn-cluster|31300|pkt.mark == 32" in cluster.rows("Logical_Router_Policy")


def test_what_the_author_of_the_vpc_says_of_a_destination_holds(cluster: FakeCluster) -> None:
    routes = [DEFAULT, {"cidr": "192.168.0.0/16", "nextHopIP": B}, {"cidr": "172.16.0.0/12", "nextHopIP": EXTERNAL_GATEWAY}]
    closed = {"priority": 100, "match": "ip4.dst == 203.0.113.0/24", "action": "drop"}
    cluster.apply(manifest("Vpc", "blue", staticRoutes=routes, policyRoutes=[closed]), fip(ovnEip="public"))
    assert [leaves(cluster, to) for to in (FAR, "192.168.0.1", "172.16.0.1", "203.0.113.1")] == ["public", "b.shop", "external", ""]
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[DEFAULT, {"cidr": "172.16.0.0/12", "nextHopIP": PUBLIC_GATEWAY}]))
    assert [leaves(cluster, to) for to in (FAR, "172.16.0.1")] == ["external", "public"]
    assert "no reply" not in note(cluster, "f")


def test_only_a_pod_in_the_overlay_answers_clients_that_routes_lead_elsewhere(cluster: FakeCluster) -> None:
    private = {"cidr": "172.16.0.0/12", "nextHopIP": PUBLIC_GATEWAY}
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[DEFAULT, private]), manifest("Vip", "v", subnet="blue-1"))
    before = set(cluster.rows("Logical_Router_Port"))
    cluster.apply(fip())
    assert "no reply" not in note(cluster, "f") and "fip@blue-1@external" in cluster.rows("Logical_Router_Port")
    cluster.apply(fip(ipType="vip", ipName="v"))
    assert "hosts in 172.16.0.0/12, 10.5.205.0/24 get no reply" in note(cluster, "f")
    cluster.apply(fip(ovnEip="public", ipType="vip", ipName="v"))
    assert "routes only 172.16.0.0/12 through it" in note(cluster, "f")
    assert set(cluster.rows("Logical_Router_Port")) == before and not cluster.rows("Static_MAC_Binding")


def test_of_two_addresses_the_one_with_the_default_route_gets_the_replies(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[DEFAULT]), dnat("first", ovnEip="public"))
    cluster.apply(dnat("second", ipName="", vpc="blue", v4Ip=A))
    assert not cluster.failures and [leaves(cluster, to) for to in (FAR, "10.5.204.9")] == ["external", "external"]
    assert "replies leave through Subnet external, because of OvnDnatRule second" in note(cluster, "first")
    cluster.apply(fip())
    assert "replies from port 8080/tcp leave through Subnet public, because of OvnDnatRule first" in note(cluster, "f")


def test_snat_for_a_private_network_leaves_other_traffic_of_the_default_vpc_alone(cluster: FakeCluster) -> None:
    route = {"cidr": "172.16.0.0/12", "nextHopIP": EXTERNAL_GATEWAY}
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True, staticRoutes=[route]), pod("web"), snat(vpcSubnet="ovn-default"))
    ways = [leaves(cluster, to, port="web.default", source="10.16.0.2") for to in ("172.16.0.1", "10.5.204.9", FAR)]
    assert ways == ["external", "external", "node-n1"]


def test_an_ovnfip_wins_against_snat_for_the_same_address(cluster: FakeCluster) -> None:
    cluster.apply(eip("e2"), snat(ovnEip="e2", vpc="blue", v4IpCidr=A), fip())
    assert translated(cluster) == {("dnat_and_snat", E1, A)} and f"{A} leaves with the address of OvnFip f" in note(cluster, "s")
    cluster.delete(OVN_FIPS, "f")
    assert [kind for kind, _, _ in translated(cluster)] == ["snat"] and "OvnFip f" not in note(cluster, "s")


@pytest.mark.parametrize("other", [dnat(ovnEip="e2"), rule(ovnEip="e2")], ids=lambda other: other["kind"])
def test_the_ovnfip_of_a_backend_is_on_the_gateway_node(cluster: FakeCluster, other: dict[str, Any]) -> None:
    cluster.apply(eip("e2"), fip(type="distributed"))
    assert status(cluster, "f")["macAddress"]
    cluster.apply(other)
    assert not status(cluster, "f")["macAddress"] and "leads to the same Pod" in note(cluster, "f")


def test_rules_for_the_vip_of_a_switchlbrule_lead_to_its_backends(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vip", "v", subnet="blue-1", type="switch_lb_vip", v4ip="10.80.0.100"))
    cluster.apply(dnat(ipType="vip", ipName="v", externalPort="81", internalPort="80"), fip(ovnEip="public", ipType="vip", ipName="v"))
    assert "no SwitchLBRule serves port 80/tcp of Vip v" in status(cluster, "d")["conditions"][0]["message"]
    for backend in (A, B):
        cluster.apply(manifest("SwitchLBRule", "web", vip="10.80.0.100", endpoints=[backend], ports=[HTTP]))
        vips = {vip: backends for one in balanced(cluster).values() for vip, backends in one.items()}
        assert vips == {f"{E1}:81": f"{backend}:8080", f"{PUBLIC}:80": f"{backend}:8080"} and not translated(cluster)
    cluster.delete(SWITCH_LB_RULES, "web")
    assert not balanced(cluster) and not status(cluster, "f")["ready"]


def test_a_routerlbrule_without_an_ovneip_is_switched_off(cluster: FakeCluster) -> None:
    cluster.apply(rule(selector=[], endpoints=[A]))
    assert cluster.rows("Load_Balancer")["switch-lb-rule:rlr-web:tcp"]["options"]["ct_flush"] == "true"
    cluster.apply(rule(selector=[], endpoints=[A], ovnEip=""))
    assert not balanced(cluster) and not cluster.failures
    cluster.apply(rule(selector=[], endpoints=[A], ovnEip="nowhere"))
    assert not balanced(cluster), "a mistake does not switch it on again"


def test_a_target_may_be_behind_a_pod(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[DEFAULT]), dnat(ipName="", vpc="blue", v4Ip="192.168.0.1"))
    assert not status(cluster, "d")["ready"]
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[DEFAULT, {"cidr": "192.168.0.0/16", "nextHopIP": B}]))
    assert status(cluster, "d")["ready"] and balanced(cluster) == {"d": {f"{E1}:80": "192.168.0.1:8080"}}


def test_scripts_can_select_by_the_address(cluster: FakeCluster) -> None:
    cluster.apply(fip())
    for obj in (cluster.get(OVN_FIPS, "f"), cluster.get(OVN_EIPS, "e1")):
        assert obj.metadata.labels["ovn.kubernetes.io/eip_v4_ip"] == E1


def test_a_rule_that_is_seen_before_its_generated_ovneip_causes_no_event(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True), annotated("web", eip=X))
    cluster.caches[OVN_EIPS.resource].remove(Key(OVN_EIPS.resource, "", f"pods-{X}"))
    cluster.settle()
    assert not complaints(cluster)


def test_nodes_translate_for_the_default_vpc_only(cluster: FakeCluster) -> None:
    cluster.apply(fip())
    assert not cluster.node_state(NatAgent)
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True), pod("web"), fip(ipName="web.default"))
    [only] = [value for value in cluster.node_state(NatAgent) if isinstance(value, NftRule)]
    assert only.chain == "output", "what a node forwards must not get its access to Pods"
    assert only.text.endswith(f"ip daddr {E1} dnat ip to 10.16.0.2")


def test_a_former_target_is_kept_off_the_wire_for_a_while(cluster: FakeCluster) -> None:
    def dropped() -> list[str]:
        sets = (row for name, row in cluster.rows("Address_Set").items() if name.startswith("untranslated."))
        return [address for row in sets for address in row["addresses"]]

    cluster.apply(manifest("Vpc", "blue", extraExternalSubnets=[]), rule(selector=[], endpoints=[A]))
    cluster.apply(rule(selector=[], endpoints=[A, B]))
    assert not dropped()
    cluster.apply(rule(selector=[], endpoints=[B]))
    assert dropped() == [A, A]
    cluster.elapse(10)
    assert dropped() == [A], "TCP goes on repeating"
    dry_run = DryRun(cluster.plugins, cluster.plugins.kinds, cluster.database)
    dry_run.follow(cluster)
    dry_run.engine.mark_all()
    assert not plan_changes(dry_run).rows, "verify sees no drift"
    assert not any(name.startswith("untranslated.") for name in cluster.restarted().rows("Address_Set"))


def test_a_port_that_is_forwarded_from_two_subnets_is_named_by_both(cluster: FakeCluster) -> None:
    cluster.apply(rule(selector=[], endpoints=[A]), dnat(ovnEip="public"), eip("e2", externalSubnet="public"), fip(ovnEip="e2"))
    assert "RouterLBRule web leads to port 8080/tcp of the same Pod from Subnet external" in note(cluster, "d")
    assert "OvnDnatRule d leads to port 8080/tcp of the same Pod from Subnet public" in note(cluster, "web")
    assert "replies from port 8080/tcp leave through Subnet external, because of RouterLBRule web" in note(cluster, "f")
    cluster.apply(rule(selector=[], endpoints=[B]))
    assert not any("repl" in note(cluster, name) for name in ("d", "web", "f")) and not cluster.failures


def test_subnets_without_load_balancers_are_named(cluster: FakeCluster) -> None:
    cluster.apply(dnat(), manifest("Subnet", "blue-1", enableLb=False))
    assert "Pods in Subnet blue-1 may get no reply" in note(cluster, "d")
    cluster.apply(manifest("Subnet", "blue-1", enableLb=True))
    assert not note(cluster, "d")


def test_other_external_subnets_drop_untranslated_replies_while_the_rule_exists(cluster: FakeCluster) -> None:
    def guarded() -> list[str]:
        return [row["match"].split('"')[1] for row in cluster.rows("ACL").values() if "tcp.src == 8080" in row["match"]]

    cluster.apply(dnat(ovnEip="public"))
    assert guarded() == ["external-blue"]
    assert leaves(cluster) == "public"


def test_an_ovnfip_does_not_answer_with_the_inner_address_where_a_route_leads_to_other_snat(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[DEFAULT, {"cidr": "172.16.0.0/12", "nextHopIP": PUBLIC_GATEWAY}]), fip())
    assert leaves(cluster, "172.16.0.1") == "public", "routed without NAT"
    cluster.apply(snat(ovnEip="public", vpc="blue", v4IpCidr="10.80.0.0/24"))
    [guard] = (row["match"] for row in cluster.rows("ACL").values() if row["match"].startswith('inport == "public-blue"'))
    sets = [cluster.rows("Address_Set")[word[1:]]["addresses"] for word in guard.split() if word[0] == "$"]
    assert sets == [{A}, {"10.80.0.0/24"}]


def test_a_restart_deletes_many_tombstones_without_approval(cluster: FakeCluster) -> None:
    for port in range(8000, 8060):
        cluster.apply(dnat(internalPort=str(port)))
    cluster.delete(OVN_DNAT_RULES, "d")
    assert len(cluster.rows("Address_Set")) > 60
    assert not any(name.startswith("untranslated.") for name in cluster.restarted().rows("Address_Set"))


def test_udp_stays_off_the_wire_while_an_overloaded_node_catches_up(cluster: FakeCluster) -> None:
    def guards() -> int:
        return sum("udp.src == 8080" in row["match"] for row in cluster.rows("ACL").values())

    cluster.apply(manifest("Vpc", "blue", extraExternalSubnets=[]), dnat(protocol="udp"))
    cluster.delete(OVN_DNAT_RULES, "d")
    cluster.elapse(30)
    assert guards() == 1
    cluster.elapse(31)
    assert guards() == 0


def test_a_router_lb_rule_is_not_balanced_on_a_vlan_without_a_router_port(cluster: FakeCluster) -> None:
    cluster.apply(*physical("lab", "10.7.0.0/24", tag=7, vpc="blue"), rule(selector=[], endpoints=[A]))
    groups = cluster.rows("Load_Balancer_Group")
    assert groups["routed-blue"]["load_balancer"] and not groups["cluster-blue"]["load_balancer"]
    assert cluster.rows("Logical_Switch")["lab"]["load_balancer_group"] == {groups["cluster-blue"].uuid}


def unknown_sets(cluster: FakeCluster) -> set[str]:
    """Return the address sets of guards that an ACL names, and that are not there."""
    matches = " ".join(row["match"] for row in cluster.rows("ACL").values())
    return set(re.findall(r"\$((?:not_routed|untranslated)\S+)", matches)) - cluster.rows("Address_Set").keys()


def test_the_guards_of_former_rules_name_no_set_that_has_gone_with_the_external_port(cluster: FakeCluster) -> None:
    cluster.apply(fip())
    cluster.delete(OVN_FIPS, "f")
    cluster.apply(manifest("Vpc", "blue", enableExternal=False))
    for _ in range(12):
        assert not unknown_sets(cluster)
        cluster.elapse(100)
    assert not any(name.startswith(("not_routed.", "untranslated.")) for name in cluster.rows("Address_Set"))


def test_no_guard_is_for_a_family_that_its_external_subnet_lacks(cluster: FakeCluster) -> None:
    both = subnet("both", "10.5.206.0/24,fd00:206::/64", "both", gateway="10.5.206.254,fd00:206::254", namespaces=[])
    cluster.apply(vlan("both", 206), both, manifest("Vpc", "blue", extraExternalSubnets=["both"]), eip("both", externalSubnet="both"))
    cluster.apply(manifest("Subnet", "blue-6", vpc="blue", cidrBlock="fd00:80::/64"))
    cluster.apply(dnat(ovnEip="both", ipName="", vpc="blue", v6Ip="fd00:80::9"))
    assert not cluster.failures and not unknown_sets(cluster)
