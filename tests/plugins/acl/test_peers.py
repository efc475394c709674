"""Policies between pods of two connected Vpcs, while a third one with the same addresses comes and goes."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.kinds import PODS, SUBNETS
from ovnloom.plugins.acl.security_group import GROUPS_ANNOTATION
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.acl.test_vectors import Judge
from tests.plugins.acl.words import admin_policy, namespace, network_policy, packet, security_group, subnet

EAST = {"namespaces": {"matchLabels": {"team": "east"}}}
WEST = {"namespaces": {"matchLabels": {"team": "west"}}}
ALL = {"ipVersion": "ipv4", "protocol": "all", "remoteAddress": "0.0.0.0/0", "remoteType": "address", "policy": "allow", "priority": 9}
GROUP = {**ALL, "remoteType": "securityGroup", "remoteSecurityGroup": "east", "priority": 1}
LEAVING = security_group("east", egressRules=[ALL])

# by name: what is applied, whether east reaches west, and whether others in the Vpc of west do
RULES: dict[str, tuple[list[dict[str, Any]], bool, bool]] = {
    "Deny from pods": ([admin_policy(subject=WEST, ingress=[{"action": "Deny", "from": [EAST]}])], False, True),
    "Deny to pods": ([admin_policy(subject=EAST, egress=[{"action": "Deny", "to": [WEST]}])], False, True),
    "a NetworkPolicy for who comes": (
        [network_policy("p", "west", ingress=[{"from": [{"namespaceSelector": {"matchLabels": {"team": "east"}}}]}])],
        True,
        False,
    ),
    "a SecurityGroup that lets in": (
        [security_group("west", ingressRules=[GROUP]), LEAVING],
        True,
        False,
    ),
    "a SecurityGroup that drops": (
        [security_group("west", ingressRules=[{**GROUP, "policy": "drop"}, ALL]), LEAVING],
        False,
        True,
    ),
}


def vpc(name: str, peer: str = "", local: int = 0) -> dict[str, Any]:
    routes = [{"cidr": f"10.6{3 - local}.0.0/24", "nextHopIP": f"169.254.0.{3 - local}"}]
    peering = {"vpcPeerings": [{"remoteVpc": peer, "localConnectIP": f"169.254.0.{local}/30"}], "staticRoutes": routes}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": name}, "spec": peering if peer else {}}


def third(like: str) -> list[dict[str, Any]]:
    block = {"east": "10.61.0.0/24", "west": "10.62.0.0/24"}[like]
    return [vpc("third"), subnet("third-net", cidrBlock=block, vpc="third", namespaces=["third"]), namespace("third", team="third")]


def reaches(world: FakeCluster, source: str) -> bool:
    judge, ports = Judge(world), world.rows("Logical_Switch_Port")
    src, dst = (str(*ports[f"p.{name}"]["addresses"]).split()[1] for name in (source, "west"))  # type: ignore[misc]
    asked, dropped = packet(src, dst, "tcp", 80, f"p.{source}", "p.west"), False
    for switch, direction in (("east-net" if source == "east" else "west-net", "from-lport"), ("west-net", "to-lport")):
        judge.switch = judge.network.switches[switch]
        dropped |= judge.dropped(direction, asked)
    return not dropped


def made(rules: list[dict[str, Any]]) -> FakeCluster:
    world = default_cluster()
    world.apply(*(namespace(name, team=name) for name in ("east", "west", "near")), vpc("red", "blue", 1), vpc("blue", "red", 2), *rules)
    world.apply(subnet("east-net", cidrBlock="10.61.0.0/24", vpc="red", namespaces=["east"]))
    world.apply(subnet("west-net", cidrBlock="10.62.0.0/24", vpc="blue", namespaces=["west", "near"]))
    grouped = any(rule["kind"] == "SecurityGroup" for rule in rules)
    for name in ("east", "west", "near"):
        world.apply(pod("p", name, annotations={GROUPS_ANNOTATION: name} if grouped and name != "near" else {}))
    assert not world.failures
    return world


@pytest.mark.parametrize("like", ["east", "west"])
@pytest.mark.parametrize("rule", RULES)
def test_a_third_vpc_with_the_same_addresses_changes_nothing(rule: str, like: str) -> None:
    rules, of_peer, of_others = RULES[rule]
    world = made(rules)
    assert (reaches(world, "east"), reaches(world, "near")) == (of_peer, of_others)
    world.apply(*third(like), pod("p", "third"))
    assert (reaches(world, "east"), reaches(world, "near")) == (of_peer, of_others)
    assert not (again := world.restarted()).units, again.units
    assert (reaches(again, "east"), reaches(again, "near")) == (of_peer, of_others)
    world.delete(PODS, "p", "third")
    world.delete(SUBNETS, "third-net")
    assert (reaches(world, "east"), reaches(world, "near")) == (of_peer, of_others)
    assert not world.failures


def test_a_peer_of_the_default_vpc() -> None:
    """Its pods are known to the policies of the default Vpc's pods, too."""
    world = default_cluster()
    world.apply(*(namespace(name, team=name) for name in ("east", "west")), *third("east"))
    world.apply(vpc("red", "ovn-cluster", 1), vpc("ovn-cluster", "red", 2))
    world.apply(subnet("east-net", cidrBlock="10.61.0.0/24", vpc="red", namespaces=["east"]))
    world.apply(*(pod("p", name) for name in ("east", "west", "third")), *RULES["a NetworkPolicy for who comes"][0])
    sets = [row["addresses"] for name, row in world.rows("Address_Set").items() if name.startswith("as.") and row["addresses"]]
    assert sets == [{str(*world.rows("Logical_Switch_Port")["p.east"]["addresses"]).split()[1]}]  # type: ignore[misc]


def test_vpcs_that_part_have_sets_of_their_own_again() -> None:
    world = made(RULES["a NetworkPolicy for who comes"][0])
    world.apply(*third("east"))
    assert reaches(world, "east")
    world.apply(vpc("blue") | {"spec": {"vpcPeerings": None, "staticRoutes": None}})
    assert not reaches(world, "east"), "nobody in red can ask: whoever has this address is of the third"


def test_an_invalid_vpc_stays_connected() -> None:
    """Its last good state counts, after a restart, too."""
    world = made(RULES["Deny from pods"][0])
    world.apply(*third("east"))
    for name in ("red", "blue"):
        world.apply(vpc(name) | {"spec": {"vpcPeerings": None, "staticRoutes": [{"cidr": "x", "nextHopIP": "x"}]}})
    assert not reaches(world, "east")
    assert "red-blue" in world.rows("Logical_Router_Port")
    assert not reaches(world.restarted(), "east")
