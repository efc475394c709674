"""OVN ignores a rule whose match names a missing address set or port group."""

from __future__ import annotations

from ovnloom.plugins.ippool.model import IP_POOLS
from ovnloom.sdk.testing import FakeCluster, cluster_with
from tests.plugins.acl.words import said
from tests.plugins.underlay.objects import manifest

ONLY_FRIENDS = "ip4.src != $friends"
POOL = manifest("IPPool", "friends", subnet="shop", ips=["10.9.0.8/29"], enableAddressSet=True)


def guarded(match: str, action: str = "drop") -> dict[str, object]:
    acl = {"direction": "to-lport", "priority": 1234, "match": match, "action": action}
    return manifest("Subnet", "shop", cidrBlock="10.9.0.0/24", acls=[acl])


def matches(cluster: FakeCluster, table: str = "ACL") -> set[str]:
    return {row["match"] for row in cluster.rows(table).values() if row["priority"] == 1234}


def test_a_missing_set_is_empty_until_it_exists() -> None:
    cluster = cluster_with()
    cluster.apply(guarded(ONLY_FRIENDS))
    closed = {ONLY_FRIENDS, "ip4.src != $ovnloom.empty.acl"}
    assert matches(cluster) == closed
    assert "spec.acls[0].match: there is no address set 'friends', so it counts as empty" in said(cluster)
    cluster.apply(POOL)
    assert matches(cluster) == {ONLY_FRIENDS}
    cluster.delete(IP_POOLS, "friends")
    assert matches(cluster) == closed


def test_a_set_that_comes_with_its_rule_is_not_reported() -> None:
    cluster = cluster_with()
    cluster.apply(guarded(ONLY_FRIENDS), POOL)
    assert not said(cluster)


def test_the_group_of_a_node_is_not_missing(world: FakeCluster) -> None:
    match = 'ip4.src == $node.n1_ip4 && outport == "a@b"'
    world.apply(guarded(match))
    assert matches(world) == {match}
    assert not said(world)


def test_a_rule_that_allows_stays_without_effect(world: FakeCluster) -> None:
    world.apply(guarded("outport == @nobody", "allow"))
    assert matches(world) == {"outport == @nobody"}
    assert "there is no port group 'nobody', so the rule has no effect" in said(world)


def test_a_policy_route_drops_too(world: FakeCluster) -> None:
    world.apply(manifest("Vpc", "blue", policyRoutes=[{"priority": 1234, "match": ONLY_FRIENDS, "action": "drop"}]))
    assert matches(world, "Logical_Router_Policy") == {ONLY_FRIENDS, "ip4.src != $ovnloom.empty.vpc"}
