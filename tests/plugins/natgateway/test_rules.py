"""EIPs, rules and QoSPolicies: what the gateway's Pod gets, and what their authors are told."""

from __future__ import annotations

from itertools import permutations
from typing import Any

import pytest

from ovnloom.core.config import Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.plugins.natgateway.agent import NatGatewayAgent
from ovnloom.plugins.natgateway.model import EIPS, GATEWAYS, QOS_POLICIES
from ovnloom.plugins.natgateway.rules import DNAT_RULES, FIP_RULES, SNAT_RULES
from ovnloom.plugins.natgateway.settings import NatGatewayConfig
from ovnloom.plugins.speaker.plugin import SpeakerPlugin
from ovnloom.sdk import IPS, POD_CONFIGS, ClusterConfig, Kind
from ovnloom.sdk.internal import pod_configs
from ovnloom.sdk.internal.pod_values import checked_answer
from ovnloom.sdk.names import BGP
from ovnloom.sdk.node import NftElement, RateLimit
from ovnloom.sdk.testing import FakeCluster, counts
from tests.copies import built_once
from tests.plugins.natgateway.objects import (
    POD,
    SYSTEM,
    addresses,
    annotated,
    apply,
    dnat,
    eip,
    elements,
    fip,
    gateway,
    network,
    policy,
    problem,
    serving,
    snat,
    start,
    state,
)
from tests.plugins.test_linear_cost import Calls
from tests.plugins.vpc.objects import Manifest, manifest, physical

PREFIX = "ovn.kubernetes.io/"


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    return serving(eip("one", 7), eip("two", 8))


def labels(obj: Any) -> dict[str, str]:
    return {key.removeprefix(PREFIX): value for key, value in obj.metadata.labels.items()}


def limits(cluster: FakeCluster) -> set[RateLimit]:
    return {value for value in state(cluster) if isinstance(value, RateLimit)}


def test_an_eip_gets_free_addresses_of_its_gateways_subnet_and_keeps_them(cluster: FakeCluster) -> None:
    apply(cluster, eip("any"), fip("web", "any", "10.0.1.5"), dnat("ssh", "any", 22), eip("twin", v4ip="198.51.100.7"))
    made = cluster.get(EIPS, "any")
    assert (made.spec.external_subnet, made.spec.v4ip, made.spec.v6ip) == ("wire", made.status.ip, made.status.v6ip)
    assert made.status.nat == "dnat,fip" and {made.status.ip, made.status.v6ip} <= addresses(cluster)
    assert labels(made) == {"subnet": "wire", "vpc-nat-gw-name": "gw", "eip_v4_ip": made.status.ip}
    assert labels(cluster.get(DNAT_RULES, "ssh")) == {"vpc-nat-gw-name": "gw", "eip_v4_ip": made.status.ip, "vpc_dnat_eport": "22"}
    assert "198.51.100.7" in problem(cluster, EIPS, "twin") and not cluster.get(EIPS, "twin").status.ip
    assert not cluster.restarted().writes
    apply(cluster, eip("any", v4ip="198.51.100.99"))
    assert "fip_in4 198.51.100.99 -> 10.0.1.5" in elements(cluster) and made.status.ip not in addresses(cluster)


def test_rules_move_with_their_eip(cluster: FakeCluster) -> None:
    apply(cluster, fip("web", "one", "10.0.1.5"), gateway("other"), eip("one", natGwDp="missing"))
    assert "no VpcNatGateway 'missing'" in problem(cluster, EIPS, "one") and elements(cluster), "it stays where it is"
    start(cluster, "other-0", workload="vpc-nat-gw-other")
    apply(cluster, eip("one", natGwDp="other"))
    assert not elements(cluster) and "198.51.100.7" in addresses(cluster, "other-0") - addresses(cluster)
    assert elements(cluster, "other-0") == {"fip_in4 198.51.100.7 -> 10.0.1.5", "fip_out4 10.0.1.5 -> 198.51.100.7"}


@pytest.mark.parametrize("wrong", [{"externalPort": "http"}, {"eip": "none"}, {"externalPort": "81"}])
def test_a_refused_change_leaves_the_previous_rule(cluster: FakeCluster, wrong: dict[str, str]) -> None:
    apply(cluster, dnat("web", "one", 80), dnat("other", "one", 81, "10.0.1.6"))
    before, made = elements(cluster), dnat("web", "one", 80)
    apply(cluster, {**made, "spec": made["spec"] | wrong})
    for controller in (cluster, cluster.restarted()):
        assert elements(controller) == before and controller.get(DNAT_RULES, "web").status.external_port == "80"
        assert problem(controller, DNAT_RULES, "web").endswith("the previous rule stays in effect, with 198.51.100.7 for 10.0.1.5")


def test_a_rule_is_ready_when_the_node_has_applied_its_latest_form(cluster: FakeCluster) -> None:
    apply(cluster, dnat("web", "one", 80))
    cluster.apply(dnat("web", "two", 81, "10.0.1.6,fd00:1::6", protocol="UDP"))
    assert "has not applied it yet" in problem(cluster, DNAT_RULES, "web")
    apply(cluster)
    assert not problem(cluster, DNAT_RULES, "web") and not cluster.get(EIPS, "one").status.nat
    assert elements(cluster) == {"ports4 198.51.100.8 udp 81 -> 10.0.1.6 8000", "ports6 2001:db8::8 udp 81 -> fd00:1::6 8000"}


@pytest.mark.parametrize(
    ("kind", "first", "second", "message"),
    [
        (FIP_RULES, fip("a", "one", "10.0.1.5"), fip("b", "one", "10.0.1.6"), "IptablesFIPRule a has 198.51.100.7 on gateway gw"),
        (SNAT_RULES, snat("a", "one", "10.0.1.0/24"), snat("b", "two", "10.0.1.1/24"), "IptablesSnatRule a has 10.0.1.0/24"),
        (DNAT_RULES, dnat("a", "one", 80), dnat("b", "one", 80, "10.0.1.6", type="share"), "give both rules the type share"),
        (DNAT_RULES, dnat("a", "one", 80, type="share"), dnat("b", "one", 80, "10.0.1.6"), "IptablesDnatRule a has port 80/tcp"),
    ],
)
def test_of_two_rules_that_conflict_the_second_waits(cluster: FakeCluster, kind: Any, first: Any, second: Any, message: str) -> None:
    apply(cluster, first, second)
    alone = elements(cluster)
    assert message in problem(cluster, kind, "b") and not problem(cluster, kind, "a") and not cluster.get(kind, "b").status.nat_gw_dp
    assert {failure.key.name for failure in cluster.failures if failure.reason == "Conflict"} == {"a", "b"}
    cluster.delete(kind, "a")
    apply(cluster)
    assert not problem(cluster, kind, "b") and elements(cluster).isdisjoint(alone)


def test_two_rules_can_swap_their_ports(cluster: FakeCluster) -> None:
    apply(cluster, dnat("a", "one", 80), dnat("b", "one", 81, "10.0.1.6"))
    apply(cluster, dnat("a", "one", 81))
    apply(cluster, dnat("b", "one", 80, "10.0.1.6"))
    assert elements(cluster) == {"ports4 198.51.100.7 tcp 81 -> 10.0.1.5 8000", "ports4 198.51.100.7 tcp 80 -> 10.0.1.6 8000"}


@pytest.mark.parametrize("order", [*permutations([(GATEWAYS, "gw"), (EIPS, "one"), (FIP_RULES, "web")])], ids=lambda order: order[0][1])
def test_any_order_of_deletion_works(order: Any) -> None:
    cluster = serving(policy("slow", "EIP"), eip("one", 7, qosPolicy="slow"), fip("web", "one", "10.0.1.5"))
    cluster.delete(QOS_POLICIES, "slow")
    assert "is used by IptablesEIP one" in problem(cluster, QOS_POLICIES, "slow")
    for kind, name in order:
        cluster.delete(kind, name)
        if (kind, name) == order[0] == (EIPS, "one"):
            assert "is used by IptablesFIPRule web" in problem(cluster, EIPS, "one") and elements(cluster)
    assert not [key for kind in (GATEWAYS, EIPS, FIP_RULES, QOS_POLICIES, POD_CONFIGS) for key in cluster.caches[kind.resource]]
    assert not cluster.get(IPS, "iptables-eip-one")


def test_rates_are_limited_where_packets_leave_the_pod(cluster: FakeCluster) -> None:
    of_eip = policy("eip", "EIP", {"direction": "ingress", "rateMax": "0.5", "burstMax": "1", "priority": 1})
    of_gateway = policy(
        "all",
        "NATGW",
        {"direction": "egress", "interface": "net1", "priority": 3},
        {"direction": "egress", "rateMax": "20", "priority": 4},
        {"direction": "ingress", "matchType": "ip", "matchValue": "src 203.0.113.9/32", "priority": 2},
        {"direction": "egress", "matchType": "ip", "matchValue": "dst 203.0.113.0/24", "priority": 2},
    )
    apply(cluster, of_eip, of_gateway, eip("one", qosPolicy="eip"), gateway(qosPolicy="all"))
    assert limits(cluster) == {
        *(RateLimit("eth0", 500_000, 2**20, 1, external=block) for block in ("198.51.100.7/32", "2001:db8::7/128")),
        RateLimit("net1", 10_000_000, priority=3),
        RateLimit("eth0", 10_000_000, priority=2, source="203.0.113.9/32"),
        RateLimit("net1", 10_000_000, priority=2, destination="203.0.113.0/24"),
    }
    assert labels(cluster.get(EIPS, "one"))["qos"] == "eip" and labels(cluster.get(GATEWAYS, "gw"))["qos"] == "all"
    apply(cluster, eip("one", qosPolicy=""), gateway(qosPolicy=""))
    assert not limits(cluster) and "qos" not in labels(cluster.get(EIPS, "one"))


def test_a_wrong_policy_leaves_the_previous_limits(cluster: FakeCluster) -> None:
    apply(cluster, policy("own", "EIP", {"direction": "egress"}, shared=False), eip("one", qosPolicy="own"), eip("two", qosPolicy="own"))
    before = limits(cluster)
    assert len(before) == 2 and "IptablesEIP one uses QoSPolicy own; set shared: true" in problem(cluster, EIPS, "two")
    apply(cluster, policy("own", "EIP", {"direction": "egress", "rateMax": "fast"}, shared=False), eip("one", qosPolicy="none"))
    assert limits(cluster) == before == limits(cluster.restarted()) and "no QoSPolicy 'none'" in problem(cluster, EIPS, "one")
    apply(cluster, policy("own", "EIP", {"direction": "egress", "rateMax": "2"}), eip("one", qosPolicy="own"))
    assert [limit.rate for limit in limits(cluster)] == [2_000_000] * 4 and not problem(cluster, EIPS, "two")


def test_a_change_of_one_of_200_rules_changes_one_element(cluster: FakeCluster) -> None:
    apply(cluster, *(dnat(f"port{port}", "one", port) for port in range(1, 201)))
    before = elements(cluster)
    cluster.writes.clear()
    cluster.units.clear()
    apply(cluster, dnat("port80", "one", 80, "10.0.1.6"))
    assert len(before) == 200 and elements(cluster) - before == {"ports4 198.51.100.7 tcp 80 -> 10.0.1.6 8000"}
    assert counts(cluster.writes) == {("status", DNAT_RULES.resource): 2, ("patch", POD_CONFIGS.resource): 1}
    assert [op.table for unit in cluster.units for op in unit.ops] == ["Address_Set"], "the new target, for its replies"


@pytest.mark.parametrize("shared", [False, True])
def test_rules_cost_in_proportion_to_their_number(shared: bool) -> None:
    costs = []
    for number in (5, 10, 15):
        cluster = serving(eip("one", 7))
        rules = [dnat(f"r{n}", "one", 80 if shared else n, to=n, type="share" if shared else "") for n in range(1, number + 1)]
        with Calls() as calls:
            apply(cluster, *rules)
        costs.append(calls.number)
        assert not problem(cluster, DNAT_RULES, f"r{number}")
    assert costs[2] - costs[1] < (costs[1] - costs[0]) * 1.03


def test_a_full_gateway_keeps_every_rule_that_it_has(cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    apply(cluster, *(dnat(f"port{port:02}", "one", port) for port in range(1, 13)))
    before = elements(cluster)
    monkeypatch.setattr(pod_configs, "MAX_BYTES", 3600)
    apply(cluster, snat("too-large", "one", ",".join(f"10.1.{number}.0/24" for number in range(50))))
    assert elements(cluster) == before and "has not applied it" in problem(cluster, SNAT_RULES, "too-large")
    assert "snat/too-large" in cluster.get(GATEWAYS, "gw").status.conditions[0]["message"]
    apply(cluster, snat("young", "one", "10.0.1.0/24"))
    assert not problem(cluster, SNAT_RULES, "young"), "it still fits"


def test_a_deleted_eip_leaves_its_gateway_before_others_remove_their_finalizers(cluster: FakeCluster) -> None:
    held = eip("held", 9, qosPolicy="slow")
    apply(cluster, policy("slow", "EIP"), {**held, "metadata": {**held["metadata"], "finalizers": ["example.com/backup"]}})
    cluster.delete(EIPS, "held")
    assert not cluster.get(IPS, "iptables-eip-held") and "198.51.100.9" not in addresses(cluster), "another EIP may get the address"
    assert problem(cluster, EIPS, "held") == "it is being deleted"
    cluster.delete(QOS_POLICIES, "slow")
    assert not cluster.get(QOS_POLICIES, "slow")


@pytest.mark.parametrize("wrong", ["192.0.2.1", "198.51.100.8"], ids=["outside", "taken"])
def test_an_eip_keeps_its_address_and_gateway_after_a_refused_change(cluster: FakeCluster, wrong: str) -> None:
    apply(cluster, gateway("other"), eip("one", v4ip=wrong, natGwDp="other"))
    for restart in (False, True):
        cluster = cluster.restarted() if restart else cluster
        apply(cluster, eip(f"rival-{restart:d}", v4ip="198.51.100.7"))
        assert [one.metadata.name for one in cluster.caches[EIPS.resource].all() if one.status.ip == "198.51.100.7"] == ["one"]
        assert problem(cluster, EIPS, "one") and "198.51.100.7" in addresses(cluster)


def test_a_policy_stays_shared_while_several_use_it(cluster: FakeCluster) -> None:
    apply(cluster, policy("slow", "EIP", {"direction": "egress"}), eip("one", qosPolicy="slow"), eip("two", qosPolicy="slow"))
    before = limits(cluster)
    apply(cluster, policy("slow", "EIP", {"direction": "egress"}, shared=False))
    assert limits(cluster) == before and "spec.shared: IptablesEIP one and IptablesEIP two" in problem(cluster, QOS_POLICIES, "slow")
    apply(cluster, eip("two", qosPolicy=""))
    assert not problem(cluster, QOS_POLICIES, "slow")


def test_a_rule_names_its_eip_as_in_kube_ovn(cluster: FakeCluster) -> None:
    for name in ("one", "two"):
        apply(cluster, fip("web", name, "10.0.1.5"))
        assert cluster.get(FIP_RULES, "web").metadata.annotations[PREFIX + "vpc_eip"] == name


def test_a_rule_that_the_node_refuses_says_why_and_the_others_are_ready(cluster: FakeCluster) -> None:
    cluster.apply(policy("slow", "EIP", {"direction": "ingress"}), eip("two", qosPolicy="slow"), snat("out", "one", "10.0.1.0/24"))
    cluster.apply(
        fip("db", "two", "10.0.1.6"), dnat("web", "one", 80), *(dnat(f"s{n}", "one", 81, f"10.0.1.{n}", type="share") for n in (7, 8))
    )
    config = cluster.pod_config(POD, SYSTEM)
    assert config
    answer = checked_answer(NatGatewayAgent(NatGatewayConfig(), ClusterConfig()).pod_network(config.spec.entries))
    assert {entry for entries in answer.entries.values() for entry in entries} == config.spec.entries.keys()
    assert not [value for value in answer.values if isinstance(value, NftElement | RateLimit) and value.key not in answer.entries]
    cluster.report_applied(POD, SYSTEM, refused={"dnat/web": "nftables: File exists"})
    assert problem(cluster, DNAT_RULES, "web") == f"node n1 cannot apply it in Pod {POD}: nftables: File exists"
    assert not problem(cluster, SNAT_RULES, "out") and not problem(cluster, GATEWAYS, "gw")
    cluster.report_applied(POD, SYSTEM, refused={"gateway": "route 192.0.2.0/24 table 254: Nexthop has invalid gateway"})
    assert "invalid gateway" in problem(cluster, GATEWAYS, "gw") and not problem(cluster, DNAT_RULES, "web")


@pytest.mark.parametrize(
    ("kind", "rule"),
    [
        (DNAT_RULES, dnat("far", "one", 80, "10.200.0.14")),
        (FIP_RULES, fip("far", "one", "10.200.0.14")),
        (SNAT_RULES, snat("far", "one", "10.200.0.0/24")),
    ],
)
def test_a_rule_for_addresses_without_a_route_says_so_until_there_is_one(cluster: FakeCluster, kind: Kind[Any], rule: Manifest) -> None:
    def note(kind: Kind[Any], name: str) -> str:
        return str(cluster.get(kind, name).status.conditions[0]["message"])

    apply(cluster, rule, snat("all", "two", "0.0.0.0/0"), fip("db", "two", "10.0.2.5"))
    assert "is in no Subnet of Vpc blue, and gateway gw has no route to it" in note(kind, "far")
    assert {(failure.key.name, failure.reason) for failure in cluster.failures if "no route" in failure.message} == {("far", "NoRoute")}
    assert "no route" in str(cluster.ask("validate", kind, "far"))
    apply(cluster, gateway(routes=[{"cidr": "10.200.0.0/16", "nextHopIP": "gateway"}]))
    assert not note(kind, "far") and not problem(cluster, kind, "far")


def test_the_annotation_for_bgp_belongs_on_an_eip_too() -> None:
    cluster = network(FakeCluster(*load(CONTROLLER, Config()).plugins, SpeakerPlugin))
    cluster.apply(gateway())
    assert "is ignored" in str(cluster.review(annotated(gateway(), **{BGP: "true"})).warnings)
    assert "is ignored" not in str(cluster.review(annotated(eip("one", 7), **{BGP: "true"})).warnings)


def test_beside_an_external_port_replies_reach_the_only_gateway_before_any_rule() -> None:
    def for_replies() -> list[str]:
        return sorted(row["match"] for row in cluster.rows("Logical_Router_Policy").values() if "pkt.mark == 64" in row["match"])

    cluster = serving()
    assert not for_replies()
    apply(cluster, *physical("external", "203.0.113.0/24"), manifest("Vpc", "blue", enableExternal=True))
    assert for_replies() == ["pkt.mark == 64 && ip4", "pkt.mark == 64 && ip6"]
    assert any(key.startswith("Logical_Switch/db|") and "ip.ttl" in key for key in cluster.rows("ACL"))
    apply(cluster, gateway("second"))
    assert not for_replies()


@pytest.mark.parametrize(
    ("route", "table_of_db", "sources"),
    [
        ({}, "", {"10.0.0.0/16"}),
        ({}, "other", {"10.0.1.0/24"}),
        ({"routeTable": "other"}, "other", {"10.0.2.0/24"}),
        ({"policy": "policySrc", "cidr": "10.0.2.0/24"}, "", {"10.0.2.0/24"}),
    ],
)
def test_beside_an_external_port_only_who_has_the_route_leaves_by_the_gateway(
    route: dict[str, str], table_of_db: str, sources: set[str]
) -> None:
    cluster, routes = network(), [{"cidr": "0.0.0.0/0", "nextHopIP": "10.0.1.254", **route}]
    cluster.apply(*physical("external", "203.0.113.0/24"), manifest("Vpc", "blue", enableExternal=True, staticRoutes=routes))
    cluster.apply(manifest("Subnet", "db", routeTable=table_of_db), gateway(lanIp="10.0.1.254", externalSubnets=["external"]))
    start(cluster)
    apply(cluster, eip("out"), snat("all", "out", "10.0.0.0/16"))
    assert [row["addresses"] for name, row in cluster.rows("Address_Set").items() if name.endswith(".internal_v4")] == [sources]


def test_rules_stay_in_effect_when_kube_ovn_has_had_the_cluster_in_between() -> None:
    """Its CRD drops ``status.natGwDp`` of an EIP, but keeps our conditions."""
    cluster = serving(eip("out", 7), snat("all", "out", "10.0.1.0/24"))
    before = elements(cluster)
    cluster.put({**eip("out", 7), "status": {"natGwDp": None}})
    restarted = cluster.restarted()
    assert before and elements(restarted) == before
    assert not [write.key for write in restarted.writes if write.key.resource != EIPS.resource], "a gap would end the rule's connections"
