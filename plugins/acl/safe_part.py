"""What holds of an administrator's policy with errors, when nothing better stands: its author wanted traffic shut, so that is shut. Pure.

- In a Deny rule, what cannot be read means all that it could mean: every port, all pods of the namespaces that are named beside a
  ``podSelector``, all pods, all nodes, all addresses of a family. A peer of an unknown kind means everybody.
- A Pass rule with a peer of an unknown kind denies everybody, as the API demands.
- Any other rule counts for nothing if it has an error; an unknown action is one.
- Behind a Pass rule that is lost, an Allow only passes: NetworkPolicies still decide about whom that rule meant.
- Where ``priority``, ``tier`` or the pods of the subject cannot be read, only Deny rules hold; where its namespaces cannot, none does.

Rules and peers keep their places, so that mending a policy changes no other row.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from ovnloom.plugins.acl.admin import AdminPolicy, BaselineAdminNetworkPolicy, ClusterNetworkPolicy, Peer, Pods, Rule, Subject
from ovnloom.plugins.acl.model import unreadable
from ovnloom.plugins.acl.validate import rule_problems
from ovnloom.sdk import net

NOTHING = Rule(action="Deny")  # denies nobody
ALL_IPV4, ALL_IPV6 = "0.0.0.0/0", "::/0"
ALL_SOURCES, ALL_DESTINATIONS = Peer(namespaces={}), Peer(networks=[ALL_IPV4, ALL_IPV6])  # the API's ingress peers are pods


def safe_part(policy: AdminPolicy) -> AdminPolicy:
    """*policy* without what is faulty, as far as the rest is safe. Of one without errors that is all."""
    spec = policy.spec
    subject, whole = _selected(spec.subject)
    priority = min(max(spec.priority, 0), policy.last)
    whole &= priority == spec.priority or isinstance(policy, BaselineAdminNetworkPolicy)
    whole &= not isinstance(policy, ClusterNetworkPolicy) or spec.tier in ("Admin", "Baseline")
    return replace(
        policy,
        spec=replace(
            spec,
            subject=subject,
            priority=priority,
            ingress=_rules(spec.ingress, policy, ALL_SOURCES, only_deny=not whole),
            egress=_rules(spec.egress, policy, ALL_DESTINATIONS, only_deny=not whole),
        ),
    )


def _rules(rules: Sequence[Rule], policy: AdminPolicy, everybody: Peer, *, only_deny: bool) -> list[Rule]:
    allow = "Accept" if isinstance(policy, ClusterNetworkPolicy) else "Allow"
    last = policy.step - 1 if len(rules) > policy.step else len(rules)  # of too many rules the Deny rules share the last place
    kept, lost = [], False
    for index, rule in enumerate(rules):
        action = rule.action.casefold()
        if action in ("deny", "drop", "reject") or (action == "pass" and not all(rule.peers)):
            kept.append(_denying(rule, everybody))
        elif only_deny or index >= last or any(rule_problems("", rule, policy)):
            kept.append(NOTHING)
            lost |= action not in ("allow", "accept")
        else:
            kept.append(replace(rule, action="Pass") if lost and rule.action == allow else rule)
    return kept


def _denying(rule: Rule, everybody: Peer) -> Rule:
    """Returns *rule* as a Deny of all that it could mean."""
    ports = [list(entry.ports) for entry in rule.port_entries]
    all_ports = any(not entry or any(any(port.errors()) for port in entry) for entry in ports)
    peers = [_widened(peer) if peer else everybody for peer in rule.peers] or [everybody]
    side = {"from_": peers} if rule.from_ else {"to": peers}
    changed: dict[str, Any] = {"action": "Deny", **side, **({"ports_": [], "protocols": []} if all_ports else {})}
    return replace(rule, **changed)


def _widened(peer: Peer) -> Peer:
    subject, _ = _selected(peer, both=True)
    if peer.selectors is not None and subject.selectors is None:
        subject = Subject(namespaces={})
    networks: list[str] = []
    for cidr in peer.networks:
        networks += [cidr] if _is_block(cidr) else _whole_families(cidr)
    nodes = {} if unreadable(peer.nodes) else peer.nodes
    return Peer(subject.namespaces, subject.pods, nodes, networks, peer.domain_names)


def _whole_families(text: str) -> list[str]:
    """Returns all addresses of the family that *text* looks like, or of both."""
    if ":" in text:
        return [ALL_IPV6]
    return [ALL_IPV4] if "." in text else [ALL_IPV4, ALL_IPV6]


def _selected(subject: Subject, *, both: bool = False) -> tuple[Subject, bool]:
    """Whom *subject* selects for certain or, by the namespaces alone, may select; nobody if not even those can be read.

    With it, whether it can be read as it is. *both*: a peer may name pods and namespaces, and then the pods count.
    """
    pods, namespaces = subject.pods, subject.namespaces
    if pods is not None and namespaces is not None and not both:
        return Subject(), False
    if pods is None:
        return (Subject(), False) if namespaces is None or unreadable(namespaces) else (Subject(namespaces), True)
    if pods.namespaces is not None or unreadable(pods.namespace_selector):
        return Subject(), False
    if not unreadable(pods.pod_selector):
        return Subject(pods=pods), True
    return (Subject(pods=Pods(pods.namespace_selector)) if _names_any(pods.namespace_selector) else Subject()), False


def _names_any(selector: Mapping[str, Any]) -> bool:
    return any(selector.values())


def _is_block(text: str) -> bool:
    try:
        net.sloppy_network(text)
    except ValueError:
        return False
    return True
