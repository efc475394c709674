"""Annotations of NetworkPolicies: for which networks, how strict, and what is logged."""

from __future__ import annotations

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.settings import AclConfig
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import acls, admin_policy, network_policy, said, subnet

PREFIX = "ovn.kubernetes.io/"
RULE = {"from": [{"ipBlock": {"cidr": "192.0.2.0/24"}}]}


def annotated(**notes: str) -> dict[str, object]:
    return network_policy(annotations={PREFIX + key: value for key, value in notes.items()}, ingress=[RULE])


@pytest.mark.parametrize("networks", ["", "ovn", "ovn,default/net1", " default/net1 , ovn", "default", "default/net1,!", "a/b/c", ","])
def test_a_policy_for_the_first_network_isolates(world: FakeCluster, networks: str) -> None:
    """What cannot be read takes nothing away."""
    world.apply(pod("p"), annotated(network_policy_for=networks))
    assert ("to-lport", 2, 2000, "outport == @web.default && ip", "drop") in acls(world, "web.default")


def test_a_policy_for_attached_networks_only_leaves_the_first_alone(world: FakeCluster) -> None:
    world.apply(pod("p"), annotated(network_policy_for="default/net1,shop/net-2"))
    assert not world.rows("Port_Group")["web.default"]["ports"]
    world.apply(annotated(network_policy_for="default/net1,ovn"))
    assert world.rows("Port_Group")["web.default"]["ports"]


LAX = "outport == @web.default && (tcp || udp || sctp)"


@pytest.mark.parametrize(
    ("default", "annotation", "match"),
    [("standard", "lax", LAX), ("standard", "loose", ""), ("lax", "", LAX), ("lax", "standard", ""), ("lax", "strict", LAX)],
)
def test_enforcement(default: str, annotation: str, match: str) -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin(AclConfig.model_validate({"enforcement": default}), ClusterConfig()))
    world.apply(pod("p"), annotated(network_policy_enforcement=annotation))
    found = acls(world, "web.default")
    [dropped] = [m for _, _, _, m, action in found if action == "drop"]
    assert dropped == (match or "outport == @web.default && ip")
    assert any("udp.src == 67" in m for _, _, _, m, _ in found) == bool(match)
    assert any("udp.src == 547" in m for _, _, _, m, _ in found) == bool(match)


def logged(world: FakeCluster, group: str = "web.default") -> set[tuple[str, bool, str, str]]:
    """(action, whether it is logged, severity, meter) of the lists of *group*."""
    lists = [row for row in world.rows("ACL").values() if row["external_ids"]["parent"] == group]
    return {(str(row["action"]), bool(row["log"]), *("".join(row[c]) for c in ("severity", "meter"))) for row in lists}  # type: ignore[misc]


METER = "web.default_to-lport_meter"


@pytest.mark.parametrize(
    ("notes", "drop", "allow"),
    [
        ({}, False, False),
        ({"enable_log": "true"}, True, False),
        ({"enable_log": "yes"}, False, False),
        ({"enable_log": "true", "log_acl_actions": "allow"}, True, True),
        ({"enable_log": "true", "log_acl_actions": "drop, allow"}, True, True),
        ({"log_acl_actions": "allow"}, False, False),
    ],
)
def test_what_is_logged(world: FakeCluster, notes: dict[str, str], drop: bool, allow: bool) -> None:
    world.apply(pod("p"), annotated(**notes))
    wanted = {
        ("drop", drop, "warning" if drop else "", "acl-log" if drop else ""),
        ("allow-related", allow, "info" if allow else "", "acl-log" if allow else ""),
    }
    assert logged(world) == wanted


def test_a_rate_is_a_meter(world: FakeCluster) -> None:
    world.apply(pod("p"), annotated(enable_log="true", log_acl_actions="drop,allow", acl_log_meter_rate="7"))
    assert logged(world) == {("drop", True, "warning", METER), ("allow-related", True, "info", METER)}
    meter = world.rows("Meter")[METER]
    [band] = [band for key, band in world.rows("Meter_Band").items() if METER in key]
    assert (meter["unit"], band["rate"], band["burst_size"], band["action"]) == ("pktps", 7, 1, "drop")
    world.apply(annotated(acl_log_meter_rate="0"))
    assert METER not in world.rows("Meter")


def test_a_rate_does_not_go_beyond_the_configurations(world: FakeCluster) -> None:
    world.apply(pod("p"), annotated(enable_log="true", acl_log_meter_rate="2000000000"))
    [rate] = [band["rate"] for key, band in world.rows("Meter_Band").items() if METER in key]
    assert rate == 100
    assert "acl_log_meter_rate: 2000000000 is more than logRate of the configuration, 100, which holds" in said(world)


def test_names_in_the_log_are_kube_ovns(world: FakeCluster) -> None:
    """People filter by them: drops by ``<namespace>/<policy>``, what is let in by ``np/<policy>.<namespace>/``."""
    rules = [RULE, {"ports": [{"port": 80}]}, {}]
    world.apply(network_policy(ingress=rules), admin_policy(ingress=[{"action": "Deny", "from": [{"namespaces": {}}]}]))
    names = {name for row in world.rows("ACL").values() for name in row["name"]}  # type: ignore[union-attr]
    assert {name for name in names if "web" in name} == {
        "default/web",
        "np/web.default/ingress/IPv4/0",
        *(f"np/web.default/ingress/IPv{family}/1" for family in (4, 6)),
        "np/web.default/ingress/2",
    }
    assert {name for name in names if "strict" in name} == {f"anp/strict/ingress/IPv{family}/0" for family in (4, 6)}


def test_all_that_is_logged_goes_through_a_meter() -> None:
    """Of every policy and Subnet: one row, whose rate each list has for itself."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin(AclConfig.model_validate({"logRate": 30}), ClusterConfig()))
    actions = {PREFIX + "log_acl_actions": "allow-related,drop,pass"}
    rules = [{"action": action, "from": [{"namespaces": {}}]} for action in ("Allow", "Deny", "Pass")]
    world.apply(pod("p"), annotated(enable_log="true", log_acl_actions="drop,allow"), admin_policy(annotations=actions, ingress=rules))
    world.apply(subnet("inner", private=True))
    meters = [row["meter"] for row in world.rows("ACL").values() if row["log"]]
    # of the policy, of the administrator's rules for IPv4 and IPv6 (a Deny has two for each), of the Subnet
    assert len(meters) == 2 + 2 * (len(rules) + 1) + 1
    assert all(meter == {"acl-log"} for meter in meters)
    [meter], [band] = world.rows("Meter").values(), world.rows("Meter_Band").values()
    assert (meter["name"], meter["fair"], band["rate"]) == ("acl-log", {True}, 30)


def test_administrators_name_actions_in_ovns_words(world: FakeCluster) -> None:
    rule = {"action": "Deny", "from": [{"namespaces": {}}]}
    world.apply(admin_policy(annotations={PREFIX + "log_acl_actions": "allow-related, drop"}, ingress=[rule, {**rule, "action": "Pass"}]))
    assert logged(world, "strict") == {("drop", True, "warning", "acl-log"), ("pass", False, "", ""), ("allow-related", False, "", "")}
