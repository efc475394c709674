"""What is wrong with an object by itself: a message for each error, with the field and the fix. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ovnloom.plugins.acl.admin import (
    AdminPolicy,
    BaselineAdminNetworkPolicy,
    ClusterNetworkPolicy,
    Peer,
    Rule,
    Subject,
)
from ovnloom.plugins.acl.model import TYPES, NetworkPolicy, unreadable
from ovnloom.plugins.acl.model import Rule as PolicyRule
from ovnloom.sdk import net, shown


def policy_problems(policy: NetworkPolicy) -> Iterator[str]:
    """What of *policy* cannot be read. The API server refuses such things now, but keeps what older ones let in.

    The policy holds all the same: its pods are isolated, and what cannot be read lets nobody in.
    """
    spec = policy.spec
    if error := unreadable(spec.pod_selector):
        yield f"spec.podSelector: {error}; until then all pods of the namespace are isolated"
    for word in spec.policy_types or ():
        if word not in TYPES:
            yield f"spec.policyTypes: {shown(word)} is unknown; choose {' and '.join(TYPES)}; until then both are isolated"
    sides: tuple[tuple[str, str, Sequence[PolicyRule]], ...] = (
        ("ingress", "from", spec.ingress or ()),
        ("egress", "to", spec.egress or ()),
    )
    for which, side, rules in sides:
        for index, rule in enumerate(rules):
            field = f"spec.{which}[{index}]"
            for number, peer in enumerate(rule.peers):
                for name, error in peer.errors().items():
                    yield f"{field}.{side}[{number}]{name and '.'}{name}: {error}; until then this peer is nobody"
            for number, port in enumerate(rule.ports):
                yield from (f"{field}.ports[{number}]: {error}; until then it lets nothing through" for error in port.errors())


def admin_problems(policy: AdminPolicy) -> Iterator[str]:
    """All errors of *policy* that show without looking at others."""
    spec = policy.spec
    if not isinstance(policy, BaselineAdminNetworkPolicy) and not 0 <= spec.priority <= policy.last:
        yield f"spec.priority: {spec.priority} does not fit into OVN's priorities; choose one from 0 to {policy.last}"
    if isinstance(policy, ClusterNetworkPolicy) and spec.tier not in ("Admin", "Baseline"):
        yield f"spec.tier: {shown(spec.tier)} is unknown; choose Admin or Baseline"
    if (spec.subject.namespaces is None) == (spec.subject.pods is None):
        yield "spec.subject: says neither or both of namespaces and pods; say one of them"
    yield from _selectors("spec.subject", spec.subject)
    for field, rules in (("spec.ingress", spec.ingress), ("spec.egress", spec.egress)):
        if len(rules) > policy.step:
            yield f"{field}: has {len(rules)} rules; give at most {policy.step}"
        for index, rule in enumerate(rules):
            yield from rule_problems(f"{field}[{index}]", rule, policy)


def rule_problems(field: str, rule: Rule, policy: AdminPolicy) -> Iterator[str]:
    """All errors of *rule*, which stands in *field* of *policy*."""
    allow = "Accept" if isinstance(policy, ClusterNetworkPolicy) else "Allow"
    if rule.action not in (allow, "Deny", "Pass"):
        yield f"{field}.action: {shown(rule.action)} is unknown; choose {allow}, Deny or Pass"
    if not rule.peers:
        yield f"{field}: names no peers; for everybody in the cluster write namespaces: {{}}"
    for index, peer in enumerate(rule.peers):
        denies = rule.action == "Deny" or (rule.action == "Pass" and not peer)
        for message in _peer(f"{field}.{'from' if rule.from_ else 'to'}[{index}]", peer):
            yield f"{message}; a policy that was never valid denies all that this could mean" if denies else message
    for index, entry in enumerate(rule.port_entries):
        ports = list(entry.ports)
        if not ports:
            yield f"{field}: port {index} says nothing that is known; give a number, a range or a name"
        for port in ports:
            yield from (f"{field}: port {index}: {error}" for error in port.errors())


def _selectors(field: str, subject: Subject) -> Iterator[str]:
    """Older versions of the API wrote selectors a level deeper. Read as today's they would mean everybody."""
    selectors = {"namespaces": subject.namespaces}
    if pods := subject.pods:
        selectors |= {"pods.namespaceSelector": pods.namespace_selector, "pods.podSelector": pods.pod_selector}
        if pods.namespaces is not None:
            yield f"{field}.pods.namespaces: is of an older version of the API; write namespaceSelector"
    for name, selector in selectors.items():
        if error := unreadable(selector):
            yield f"{field}.{name}: {error}"


def _peer(field: str, peer: Peer) -> Iterator[str]:
    yield from _selectors(field, peer)
    if error := unreadable(peer.nodes):
        yield f"{field}.nodes: {error}"
    if not peer:
        yield f"{field}: names nobody in a way that is known; use namespaces, pods, nodes, networks or domainNames"
    for cidr in peer.networks:
        try:
            net.sloppy_network(cidr)
        except ValueError:
            yield f"{field}.networks: {shown(cidr)} is not a CIDR block; write it like 192.0.2.0/24"
