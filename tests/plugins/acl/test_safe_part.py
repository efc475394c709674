"""A new policy of the administrator with faults: what it wants shut is shut, nothing is opened, and its author hears each fault."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.walk import deciding_rule, verdict_of
from ovnloom.core.kube.kinds import PODS
from ovnloom.plugins.acl.admin import ANPS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import acls, admin_policy, cluster_policy, namespace, network_policy, node, packet, ports, said

SHUT, OTHER = "198.51.100.7", "203.0.113.7"
DENY = {"action": "Deny", "to": [{"networks": ["198.51.100.0/24"]}]}
ALL = {"action": "Allow", "to": [{"networks": ["0.0.0.0/0"]}]}
BAD = {"networks": ["192.0.2.0/33"]}
BAD_V6 = {"networks": ["fd00::/129"]}


def leaves(world: FakeCluster, to: str) -> bool:
    """Whether what the pod ``p`` sends to the address *to* gets out of its switch."""
    network = LogicalNetwork(world.engine.store)
    sent = packet("10.16.0.9", to, "tcp", 80, inport="p.default")
    switch = network.switches["ovn-default"]
    verdicts = [verdict_of(deciding_rule(network, switch, sent, "from-lport", after_balancing=a)) for a in (False, True)]
    return all(verdict.passes for verdict in verdicts)


def status(world: FakeCluster, name: str = "strict") -> tuple[str, str, str]:
    [condition] = msgspec.json.decode(world.get(ANPS, name).status)["conditions"]
    return condition["status"], condition["reason"], condition["message"]


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ({"egress": [{"action": "Deny", "to": [BAD_V6, *DENY["to"]]}]}, "egress[0].to[0].networks: 'fd00::/129' is not a CIDR block"),
        ({"egress": [DENY, {"action": "Allow", "to": [BAD]}]}, "egress[1].to[0].networks"),
        ({"egress": [{"action": "Allow", "to": [BAD, *ALL["to"]]}, DENY]}, "egress[0].to[0].networks"),
        ({"egress": [{"action": "Pass", "to": [BAD, *ALL["to"]]}, DENY]}, "egress[0].to[0].networks"),
        ({"egress": [{**DENY, "action": "Drop"}]}, "egress[0].action: 'Drop' is unknown"),
        ({"egress": [{**DENY, "ports": [{"portNumber": {"port": 80000}}]}]}, "port 0: port numbers are 1 to 65535"),
        ({"egress": [{"action": "Deny", "to": [*DENY["to"], {"nodes": {"names": ["n1"]}}]}]}, "egress[0].to[1].nodes: a label selector"),
        ({"egress": [DENY], "ingress": [{"action": "Allow"}]}, "ingress[0]: names no peers"),
        ({"egress": [DENY], "priority": 100}, "spec.priority: 100 does not fit"),
        ({"egress": [{"action": "Allow", "to": [{"nodes": {}}]}] * 100 + [ALL, DENY]}, "spec.egress: has 102 rules"),
    ],
)
def test_what_a_faulty_policy_wants_shut_is_shut(world: FakeCluster, spec: dict[str, Any], words: str) -> None:
    world.apply(pod("p"), admin_policy(**spec))
    assert not leaves(world, SHUT)
    assert leaves(world, OTHER)
    assert words in said(world)
    ready, reason, message = status(world)
    assert (ready, reason) == ("False", "AppliedInPart") and words in message


@pytest.mark.parametrize("lost", [{"action": "Deny", "to": [BAD]}, {"action": "Pass", "to": [BAD]}])
def test_an_allow_behind_a_lost_peer_overrides_no_network_policy(world: FakeCluster, lost: dict[str, Any]) -> None:
    """The lost peer may be one whom the Allow means, too."""
    world.apply(pod("p"), network_policy(policyTypes=["Egress"]), admin_policy("good", egress=[ALL]))
    assert leaves(world, OTHER), "so it is with a policy that can be read"
    world.delete(ANPS, "good")
    world.apply(admin_policy(egress=[lost, ALL]))
    assert not leaves(world, OTHER)


def test_an_unreadable_pod_selector_means_all_pods_of_the_namespaces_that_are_named(world: FakeCluster) -> None:
    world.apply(namespace("one", team="a"), pod("in", "one"), pod("p"))
    strange = {"matchExpressions": [{"key": "a", "operator": "Like"}]}
    subject = {"namespaces": None, "pods": {"namespaceSelector": {"matchLabels": {"team": "a"}}, "podSelector": strange}}
    world.apply(admin_policy(subject=subject, egress=[ALL, DENY]))
    assert ports(world, "strict") == {"in.one"}
    assert {action for _, _, _, match, action in acls(world, "strict") if "ip6" not in match} == {"drop"}, "an Allow would open others"
    world.apply(
        admin_policy("wide", subject={"namespaces": None, "pods": {"namespaceSelector": {}, "podSelector": strange}}, egress=[DENY])
    )
    assert "wide" not in world.rows("Port_Group"), "one slip does not shut off the cluster"
    assert status(world, "wide")[:2] == ("False", "AppliedInPart")


def test_other_kinds(world: FakeCluster) -> None:
    bad = {"action": "Allow", "to": [BAD]}
    world.apply({**admin_policy("default", egress=[bad, DENY]), "kind": "BaselineAdminNetworkPolicy"})
    world.apply(cluster_policy(tier="Middle", egress=[{**ALL, "action": "Accept"}, DENY]))
    assert {(tier, action) for _, tier, _, match, action in acls(world, "banp_default") if "dst" in match} == {(3, "drop")}
    assert {(tier, action) for _, tier, _, match, action in acls(world, "cnp_strict") if "dst" in match} == {(1, "drop")}


def test_a_good_policy_that_is_edited_keeps_its_last_good_state_also_after_a_restart(world: FakeCluster) -> None:
    world.apply(pod("p"), admin_policy(egress=[DENY]))
    good = acls(world, "strict")
    world.apply(admin_policy(egress=[{"action": "Deny", "to": [BAD, {"networks": ["0.0.0.0/0"]}]}]))
    assert acls(world, "strict") == good and status(world)[1] == "ValidateAdminNetworkPolicyFailed"
    again = world.restarted()
    assert acls(again, "strict") == good and not again.writes and not again.units
    again.apply(admin_policy(egress=[{"action": "Deny", "to": [BAD]}]))
    assert acls(again, "strict") == good


def test_a_last_good_state_is_for_pods_that_come_after_a_restart_too(world: FakeCluster) -> None:
    peers = {"namespaces": {"matchLabels": {"team": "a"}}}
    world.apply(namespace("one", team="a"), pod("old"), pod("gone"), admin_policy(egress=[{"action": "Deny", "to": [peers]}, DENY]))
    world.apply(admin_policy(egress=[{"action": "Deny", "to": [peers]}, {"action": "Deny", "to": [BAD]}]))
    good = acls(world, "strict")
    world.remove(PODS, "gone", "default")
    again = world.restarted()
    again.apply(pod("new"), pod("peer", "one"))
    assert acls(again, "strict") == good and ports(again, "strict") == {"old.default", "new.default", "peer.one"}
    [peer] = (row["addresses"] for name, row in again.rows("Address_Set").items() if name.startswith("as.") and name.endswith("_v4"))
    assert peer == {again.engine.ipam.lease("peer.one").v4}


def test_also_if_it_is_refused_because_it_became_too_large(world: FakeCluster) -> None:
    world.apply(pod("old"), admin_policy(egress=[DENY]))
    good = acls(world, "strict")
    world.apply(admin_policy(egress=[{"action": "Allow", "to": [{"domainNames": [f"{n}.example.org" for n in range(501)]}]}]))
    again = world.restarted()
    again.apply(pod("new"))
    assert acls(again, "strict") == good and ports(again, "strict") == {"old.default", "new.default"}


def test_a_policy_that_never_was_good_follows_each_edit_also_after_a_restart(world: FakeCluster) -> None:
    world.apply(pod("p"), admin_policy(egress=[{"action": "Deny", "to": [BAD]}]))
    for to, restarts in ((SHUT, False), (OTHER, False), (SHUT, True)):
        if restarts:
            world = world.restarted()
            assert not world.writes and not world.units
        world.apply(admin_policy(egress=[{"action": "Deny", "to": [BAD_V6, {"networks": [f"{to}/32"]}]}]))
        assert not leaves(world, to) and leaves(world, {SHUT: OTHER, OTHER: SHUT}[to])
    again = world.restarted()
    again.apply(admin_policy(egress=[DENY]))
    assert status(again) == ("True", "ReconcileSucceeded", "")


def test_rows_that_were_lost_with_the_database_are_made_of_what_is_safe(world: FakeCluster) -> None:
    world.apply(pod("p"), admin_policy(egress=[DENY]), admin_policy(egress=[{"action": "Deny", "to": [BAD_V6, *DENY["to"]]}]))
    empty = FakeCluster(*world.plugins.plugins)
    for name, cache in world.caches.items():
        for obj in cache.all():
            empty.caches[name].upsert(obj)
    empty.engine.mark_all()
    empty.settle()
    assert not leaves(empty, SHUT) and leaves(empty, OTHER)


def test_nodes_come_back_under_the_same_names_when_a_policy_is_mended(world: FakeCluster) -> None:
    world.apply(node("n2", "192.168.0.3"), admin_policy(egress=[{"action": "Deny", "to": [BAD, {"nodes": {}}]}]))
    before = set(world.rows("Address_Set"))
    world.apply(admin_policy(egress=[{"action": "Deny", "to": [{"networks": ["0.0.0.0/0"]}, {"nodes": {}}]}]))
    assert set(world.rows("Address_Set")) == before
