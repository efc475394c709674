"""Tenants who write OVN's words into names, labels, annotations and ports change nothing but their own object."""

from __future__ import annotations

import re
from typing import Any

import pytest

from ovnloom.sdk.internal.match import parse
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import acls, addresses, admin_policy, namespace, network_policy, ports, security_group

EVIL = ['"; drop', "a || ip", "$other_v4", "@other", "} || 1 || ip4.src == {0.0.0.0/0", "\\", "x\ny", "🦑"]
WORDS = re.compile(
    r"[@$][\w.]+|\^internal_ips_v[46]|flags\.loopback|"
    r"\b(ip4|ip6|tcp|udp|sctp|ip|src|dst|inport|outport|ct\.est|ct_mark\.blocked)\b|\b\d[\d.]*(/\d+)?|[\s&|=!<>(){},.]"
)


def plain(match: str) -> bool:
    """Whether *match* holds numbers, addresses, names of sets and the grammar's own words, and nothing else."""
    return not WORDS.sub("", match)


def test_plain_means_plain() -> None:
    assert plain("outport == @web.default && ip4.src == {$as.0f_v4, 10.0.0.0/8} && ((tcp.dst == {80}) || (1 <= udp.dst <= 9))")
    assert not plain('ip4.src == "x"')
    assert not plain("eth.src == 0")


@pytest.mark.parametrize("evil", EVIL)
def test_only_numbers_and_names_of_ours_get_into_a_match(world: FakeCluster, evil: str) -> None:
    world.apply(pod("victim", "other"), network_policy("good", "other", ingress=[{"from": [{"podSelector": {}}]}]))
    before = acls(world, "good.other")
    selector: dict[str, Any] = {"matchLabels": {evil: evil}, "matchExpressions": [{"key": evil, "operator": "In", "values": [evil]}]}
    rule = {
        "from": [
            {"podSelector": selector},
            {"namespaceSelector": selector},
            {"ipBlock": {"cidr": evil}},
            {"ipBlock": {"cidr": "10.0.0.0/8", "except": [evil]}},
        ],
        "ports": [{"port": evil}, {"port": 80, "protocol": evil}, {"port": 81}],
    }
    notes = {
        "ovn.kubernetes.io/enable_log": "true",
        "ovn.kubernetes.io/log_acl_actions": evil,
        "ovn.kubernetes.io/acl_log_meter_rate": evil,
        "ovn.kubernetes.io/network_policy_enforcement": evil,
    }
    ports = [{"name": evil, "containerPort": 7, "protocol": "TCP"}]
    labels = {evil: evil}
    world.put({**pod("evil", labels=labels), "spec": {"nodeName": "n1", "containers": [{"ports": ports}]}})
    world.apply(network_policy("bad", annotations=notes, podSelector=selector, ingress=[rule]))
    assert {(failure.key.name, failure.reason) for failure in world.failures} == {("bad", "Invalid")}
    assert acls(world, "good.other") == before
    for row in world.rows("ACL").values():
        match = str(row["match"])
        assert plain(match), match
        parse(str(row["match"]).replace("^internal_ips_v4", "192.168.0.2"))
    assert list(world.rows("Meter")) == ["acl-log"]
    for table in ("Address_Set", "Port_Group"):
        assert all(re.fullmatch(r"[A-Za-z_.][A-Za-z0-9_.]*", name) for name in world.rows(table))


def test_ports_that_mean_nothing_open_nothing(world: FakeCluster) -> None:
    """A list of ports is a limit, also when none of them is known."""
    world.apply(network_policy(ingress=[{"ports": [{"port": 80, "protocol": "DCCP"}]}, {"ports": [{"port": "nobody-has-it"}]}]))
    allowed = [match for _, _, _, match, action in acls(world, "web.default") if action != "drop"]
    assert allowed == ["outport == @web.default && ip4 && ip6"]


def test_what_is_no_part_of_a_block_is_no_exception(world: FakeCluster) -> None:
    """It would make a match that OVN refuses, and with it the whole policy."""
    block = {"cidr": "10.0.0.0/8", "except": ["fd00::/8", "192.0.2.0/24", "10.1.0.0/16"]}
    world.apply(network_policy(ingress=[{"from": [{"ipBlock": block}]}]))
    [match] = [match for _, _, _, match, action in acls(world, "web.default") if action != "drop"]
    assert match == "outport == @web.default && ip4.src == 10.0.0.0/8 && ip4.src != {10.1.0.0/16}"


def test_a_port_that_is_named_by_an_enemy_is_a_number(world: FakeCluster) -> None:
    ports = [{"name": "a || ip", "containerPort": 7, "protocol": "TCP"}]
    world.put({**pod("evil"), "spec": {"nodeName": "n1", "containers": [{"ports": ports}]}})
    world.apply(network_policy(ingress=[{"ports": [{"port": "a || ip"}]}]))
    [match] = [match for _, _, priority, match, _ in acls(world, "web.default") if priority == 2001 and "ip4" in match]
    assert re.fullmatch(r"outport == @web\.default && ip4 && \(\(ip4\.dst == \$as\.[0-9a-f]{20}\.7_v4 && tcp\.dst == 7\)\)", match)


def test_policies_of_like_names_do_not_meet(world: FakeCluster) -> None:
    names = [("a-b", "c"), ("a", "b-c"), ("a.b", "c"), ("1", "c"), ("np1", "c")]
    world.apply(*(network_policy(name, space) for name, space in names))
    assert not world.failures
    owners = [row["external_ids"]["np"] for row in world.rows("Port_Group").values() if "np" in row["external_ids"]]  # type: ignore[index, call-overload, operator]
    assert sorted(o for o in owners if not o.startswith("node/")) == sorted(f"{space}/{name}" for name, space in names)


def test_a_pod_gets_into_a_set_only_by_its_lease(world: FakeCluster) -> None:
    """Annotations are written by tenants: an address that core did not hand out is nobody's."""
    selector = {"podSelector": {"matchLabels": {"app": "front"}}}
    world.apply(network_policy(ingress=[{"from": [selector]}]))
    notes = {"ovn.kubernetes.io/ip_address": "8.8.8.8", "ovn.kubernetes.io/allocated": "true"}
    world.apply(pod("liar", labels={"app": "front"}, annotations=notes))
    [name] = [name for name in world.rows("Address_Set") if name.startswith("as.") and name.endswith("_v4")]
    assert "8.8.8.8" not in addresses(world, name)


def test_labels_and_expressions_of_a_selector_both_count(world: FakeCluster) -> None:
    selector = {"matchLabels": {"app": "a"}, "matchExpressions": [{"key": "tier", "operator": "NotIn", "values": ["b"]}]}
    world.apply(pod("in", labels={"app": "a"}), pod("out", labels={"app": "a", "tier": "b"}), network_policy(podSelector=selector))
    assert ports(world, "web.default") == {"in.default"}
    world.apply(namespace("one", app="a"), namespace("two", app="a", tier="b"), pod("in", "one"), pod("out", "two"))
    world.apply(admin_policy(subject={"namespaces": selector}, ingress=[{"action": "Deny", "from": [{"namespaces": {}}]}]))
    assert ports(world, "strict") == {"in.one"}


@pytest.mark.parametrize(
    ("text", "written"), [("2001:DB8:0::1", "2001:db8::1"), ("2001:DB8::7/32", "2001:db8::/32"), ("::1 || ip", ""), ("::1}", "")]
)
def test_addresses_of_security_groups_are_written_anew(world: FakeCluster, text: str, written: str) -> None:
    rule = {"ipVersion": "ipv6", "protocol": "all", "priority": 1, "policy": "allow", "remoteType": "address", "remoteAddress": text}
    world.apply(security_group("sg", ingressRules=[rule]))
    found = [match for _, _, priority, match, _ in acls(world, "ovn.sg.sg") if priority == 18483]
    assert found == ([f"outport == @ovn.sg.sg && ip6 && ip6.src == {written}"] if written else [])
    assert bool(world.failures) != bool(written)
