"""Finds the rules that apply to each Pod's port on this node. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ovnloom.plugins.acl.fqdn import flows
from ovnloom.plugins.acl.fqdn.model import DomainRule, FqdnRuleSet, RuleSetSpec
from ovnloom.sdk import Object, dns, selectors
from ovnloom.sdk.kubernetes import Cache
from ovnloom.sdk.names import DEFAULT_PROVIDER, PORT_NETWORK
from ovnloom.sdk.node import BRIDGE

COLUMNS = {"Bridge": ["name", "external_ids"], "Interface": ["name", "external_ids", "mtu"]}
Tables = Mapping[str, Mapping[str, Mapping[str, Any]]]


class AppliedRule(NamedTuple):
    rule: DomainRule
    audit: bool


@dataclass(frozen=True, slots=True)
class Port:
    """An interface of a Pod. *name* is that on the node, which no later Pod has. *rules* are by domain."""

    name: str
    zone: int
    mtu: int
    namespace: str
    pod: str
    rules: Mapping[str, list[AppliedRule]] = field(default_factory=dict)

    @property
    def tiers(self) -> set[int]:
        """The tiers of ACLs in which it has rules."""
        tiers = set()
        for rules in self.rules.values():
            tiers |= {applied.rule.tier for applied in rules}
        return tiers

    def marks(self, names: Iterable[str], address: str) -> set[flows.Mark]:
        """Returns the marks for an *address* of *names*, which are a name and the targets of its CNAMEs."""
        domains = set()
        for name in names:
            domains |= set(dns.domains_matching(name))
        found = set()
        for domain in domains & self.rules.keys():
            for rule, audit in self.rules[domain]:
                found |= set(flows.marks(self.zone, address, rule, audit=audit))
        return found


def local_ports(switch: Tables, pods: Cache[Object], namespaces: Cache[Any], rule_sets: Iterable[FqdnRuleSet]) -> Iterator[Port]:
    """Yields the ports of Pods in the database of the *switch*, once ovn-controller has given them a zone."""
    by_namespace: dict[str, list[RuleSetSpec]] = {}
    for rule_set in sorted(rule_sets, key=lambda rule_set: rule_set.metadata.name):
        by_namespace.setdefault(rule_set.spec.namespace, []).append(rule_set.spec)
    bridges = {bridge["name"]: bridge["external_ids"] for bridge in switch["Bridge"].values()}
    zones = bridges.get(BRIDGE, {})
    for interface in switch["Interface"].values():
        ids = interface["external_ids"]
        zone = zones.get(f"ct-zone-{ids.get('iface-id')}")
        if "pod_name" not in ids or zone is None:
            continue
        namespace, name = ids.get("pod_namespace", ""), ids["pod_name"]
        candidates = [*by_namespace.get("", ()), *by_namespace.get(namespace, ())]
        network = ids.get(PORT_NETWORK, DEFAULT_PROVIDER)
        rules = _rules_of(pods.get(namespace, name), namespaces.get("", namespace), network, candidates)
        yield Port(interface["name"], int(zone), interface["mtu"] or 0, namespace, name, rules)


def _rules_of(pod: Object | None, namespace: Object | None, network: str, specs: Iterable[RuleSetSpec]) -> dict[str, list[AppliedRule]]:
    rules: dict[str, list[AppliedRule]] = {}
    if pod is None or namespace is None:
        return rules
    for spec in specs:
        if _selects(spec, pod, namespace) and _applies_in(spec, network):
            for rule in spec.rules:
                rules.setdefault(rule.domain, []).append(AppliedRule(rule, spec.audit))
    return rules


def _selects(spec: RuleSetSpec, pod: Object, namespace: Object) -> bool:
    if not selectors.matches(spec.namespace_selector, namespace.metadata.labels):
        return False
    return selectors.matches(spec.pod_selector, pod.metadata.labels)


def _applies_in(spec: RuleSetSpec, provider: str) -> bool:
    """Says whether the rules apply to a port of *provider*, which is ``ovn`` or begins with ``NAME.NAMESPACE.ovn``."""
    attachment = f"{provider}.".rpartition(f".{DEFAULT_PROVIDER}.")[0]
    return not spec.networks or (attachment or provider) in spec.networks
