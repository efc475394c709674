"""Names as long as Kubernetes allows. OVN's server refuses a list whose own name is longer than 63 letters, and all that came with it."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.plugins.acl.admin import RESOLVERS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import admin_policy, cluster_policy, network_policy, ports, security_group, subnet

LONG = "a" * 252
LOG = {
    "ovn.kubernetes.io/enable_log": "true",
    "ovn.kubernetes.io/log_acl_actions": "allow,drop",
    "ovn.kubernetes.io/acl_log_meter_rate": "9",
}
PEERS = {"to": [{"namespaces": {}}, {"nodes": {}}, {"domainNames": ["example.org"]}]}


def of_lists(world: FakeCluster) -> set[str]:
    return {name for row in world.rows("ACL").values() for name in row["name"]}  # type: ignore[union-attr]


def two(kind: str) -> list[dict[str, Any]]:
    """Objects whose names differ in the last letter only."""
    match kind:
        case "NetworkPolicy":
            return [network_policy(LONG + end, annotations=LOG, ingress=[{}]) for end in "xy"]
        case "AdminNetworkPolicy":
            return [admin_policy(LONG + end, priority=ord(end) % 99, egress=[{"action": "Allow", **PEERS}]) for end in "xy"]
        case "ClusterNetworkPolicy":
            return [cluster_policy(LONG + end, priority=ord(end), egress=[{"action": "Accept", **PEERS}]) for end in "xy"]
        case "SecurityGroup":
            return [security_group(LONG + end, allowSameGroupTraffic=True) for end in "xy"]
    return [subnet(LONG + end, cidrBlock=f"10.3{number}.0.0/24", private=True) for number, end in enumerate("xy")]


@pytest.mark.parametrize("kind", ["NetworkPolicy", "AdminNetworkPolicy", "ClusterNetworkPolicy", "SecurityGroup", "Subnet"])
def test_two_long_names_stay_two(world: FakeCluster, kind: str) -> None:
    first, second = two(kind)
    world.apply(pod("p"), first)
    lists, names = len(world.rows("ACL")), len(of_lists(world))
    fixed = lists - len([row for row in world.rows("ACL").values() if LONG in str(row["external_ids"])])
    world.apply(second)
    assert not world.failures
    assert (len(world.rows("ACL")), len(of_lists(world))) == (2 * lists - fixed, 2 * names)
    assert max(map(len, of_lists(world)), default=0) <= 63
    resolvers = [resolver.metadata.name for resolver in world.caches[f"{RESOLVERS.plural}.{RESOLVERS.group}"].all()]
    assert len(resolvers) == (2 if kind in ("AdminNetworkPolicy", "ClusterNetworkPolicy") else 0)
    assert all(len(name) <= 253 for name in resolvers)
    if kind == "NetworkPolicy":
        assert ports(world, f"{LONG}x.default") == ports(world, f"{LONG}y.default") == {"p.default"}


def test_a_name_that_fits_stays_as_it_is(world: FakeCluster) -> None:
    world.apply(network_policy("n" * 20, ingress=[{}]))
    assert f"np/{'n' * 20}.default/ingress/0" in of_lists(world)
