"""Real packets meet the ACLs of a cluster without the audited policies, the audit those of one that enforces them."""

from __future__ import annotations

import copy
from typing import Any

import pytest

from ovnloom.plugins.acl.admin import ANPS
from ovnloom.plugins.acl.model import ENABLE_LOG, LOG_ACTIONS, NETWORK_POLICIES
from ovnloom.plugins.flows.plugin import FlowsPlugin
from ovnloom.sdk.names import AUDIT
from ovnloom.sdk.pipeline.releases import IN_AUDIT_PASS, OUTSIDE_AUDIT_PASS
from ovnloom.sdk.testing import FakeCluster, cluster_with, pod
from tests.plugins.acl.words import admin_policy, cluster_policy, namespace, network_policy, packet, passes, rendered, said, subnet, watched

DENY = [{"action": "Deny", "from": [{"namespaces": {}}]}]
LOGGED = {ENABLE_LOG: "true", LOG_ACTIONS: "allow,drop"}
BASELINE = {**admin_policy("default"), "kind": "BaselineAdminNetworkPolicy", "spec": {"subject": {"namespaces": {}}, "ingress": DENY}}
POLICIES = {
    "isolating": network_policy("closed", policyTypes=["Ingress", "Egress"]),
    "allowing": network_policy("open", annotations=LOGGED, ingress=[{}], egress=[{"ports": [{"port": 80}]}]),
    "admin": admin_policy(ingress=[{"action": "Pass", "from": [{"namespaces": {}}]}]),
    "baseline": BASELINE,
    "cluster": cluster_policy(tier="Baseline", ingress=DENY),
}
SURROUNDINGS = [
    namespace("default"),
    subnet("inner", private=True, allowEWTraffic=True, acls=[{"direction": "to-lport", "priority": 9, "match": "udp", "action": "drop"}]),
    pod("web"),
]


def audited(manifest: dict[str, Any], value: str | None = "true") -> dict[str, Any]:
    marked = copy.deepcopy(manifest)
    marked["metadata"].setdefault("annotations", {})[AUDIT] = value
    return marked


def met(world: FakeCluster, guard: str) -> set[tuple[object, ...]]:
    """Returns the ACLs that can match a packet for which *guard* is true. The audit logs nothing, so there ``log`` must be false."""
    found: set[tuple[object, ...]] = set()
    for row in world.rows("ACL").values():
        match = str(row["match"]).removesuffix(f" && {guard}")
        if not match.endswith((IN_AUDIT_PASS, OUTSIDE_AUDIT_PASS, "ip4 && ip6")):
            action = str(row["action"]).removesuffix("-related")
            found.add((row["external_ids"]["parent"], row["direction"], row["tier"], row["priority"], match, action, bool(row["log"])))  # type: ignore[call-overload, index]
    return found


@pytest.mark.parametrize("name", POLICIES)
@pytest.mark.parametrize("beside", [[], [network_policy("other", annotations=LOGGED, ingress=[{"ports": [{"port": 1}]}])]])
def test_packets_meet_no_audited_policy_and_the_audit_meets_all(world: FakeCluster, name: str, beside: list[dict[str, Any]]) -> None:
    world.apply(*SURROUNDINGS, *beside)
    without = met(world, OUTSIDE_AUDIT_PASS)
    world.apply(audited(POLICIES[name]))
    real, audit = met(world, OUTSIDE_AUDIT_PASS), met(world, IN_AUDIT_PASS)
    with watched(world) as transactions:
        world.apply(audited(POLICIES[name], None))
    assert real == without
    assert audit == {(*acl[:-1], False) for acl in met(world, IN_AUDIT_PASS)}
    assert len(transactions) == 1
    assert not [row for row in world.rows("ACL").values() if "reg0" in str(row["match"])]
    assert not said(world)


def test_traces_ignore_an_audited_policy(world: FakeCluster) -> None:
    world.apply(namespace("default"), pod("web"), audited(POLICIES["isolating"]))
    sent = packet("10.16.0.99", "10.16.0.2", "tcp", 80, outport="web.default")
    assert passes(world, "ovn-default", sent)
    world.apply(audited(POLICIES["allowing"]), network_policy("logs", annotations=LOGGED))
    assert not passes(world, "ovn-default", sent)


@pytest.mark.parametrize("value", ["True", "yes", ""])
def test_any_other_value_enforces(world: FakeCluster, value: str) -> None:
    world.apply(namespace("default"), pod("web"), audited(POLICIES["isolating"], value))
    assert not passes(world, "ovn-default", packet("10.16.0.99", "10.16.0.2", "tcp", 80, outport="web.default"))
    assert "so the policy is enforced" in said(world)


def test_an_invalid_change_to_audit_leaves_the_nodes_their_way_in(world: FakeCluster) -> None:
    world.apply(namespace("default"), pod("web"), admin_policy(ingress=DENY))
    before = met(world, OUTSIDE_AUDIT_PASS)
    world.apply(audited(admin_policy(ingress=DENY, priority=100)))
    assert met(world, OUTSIDE_AUDIT_PASS) == before


def test_one_of_many_policies_does_not_render_subnets_and_nodes(world: FakeCluster) -> None:
    world.apply(namespace("default"), network_policy("first"), audited(network_policy("second")))
    with rendered(world) as keys:
        world.apply(network_policy("third"), audited(network_policy("fourth")))
    assert {key.resource for key in keys} == {NETWORK_POLICIES.resource}


def test_an_audited_policy_says_so_and_whether_anything_shows_it() -> None:
    for world, text in ((cluster_with(FlowsPlugin), "--verdict audited"), (cluster_with(), "flows is off")):
        world.apply(namespace("default"), pod("web"), audited(POLICIES["isolating"]), audited(POLICIES["admin"]))
        assert text in world.ask("explain", NETWORK_POLICIES, "closed", "default")[0]
        assert text in "\n".join(world.review(audited(POLICIES["allowing"])).warnings)
        status = bytes(world.get(ANPS, "strict").status).decode()
        assert text in status and "Audited" in status
