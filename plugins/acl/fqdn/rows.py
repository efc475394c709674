"""Policies with domains -> their ACLs, and the FqdnRuleSet that tells the nodes of them.

An ACL here matches no address. It matches the id of its rule, which the node puts into a register for the addresses that the Pod was told.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from hashlib import sha256
from typing import NamedTuple

import msgspec

from ovnloom.plugins.acl import admin_rows, matches, rows
from ovnloom.plugins.acl.admin import ACTIONS, AdminPolicy
from ovnloom.plugins.acl.audit import is_audited
from ovnloom.plugins.acl.fqdn.annotation import allowed_domains, normalized
from ovnloom.plugins.acl.fqdn.model import QUERY_LABEL, RULE_SETS, DomainRule, PortRange, RuleSetSpec
from ovnloom.plugins.acl.model import LOG_ACTIONS, NetworkPolicy, Port, words
from ovnloom.plugins.acl.settings import FqdnConfig
from ovnloom.sdk import SERVICES, ClusterConfig, Contribution, Key, ManagedObject, Row, RowKey, Value, View, dns, net, reserve_priority
from ovnloom.sdk.names import EGRESS_DOMAINS
from ovnloom.sdk.pipeline.releases import OBSERVATION_POINT

QUERIES_PRIORITY = reserve_priority("ACL", 1313, "labels DNS queries of Pods with rules by DNS name; no verdict")
_EGRESS = matches.DIRECTIONS["egress"]
_RESOLVERS = "dns.resolvers"
_ALLOW = "allow-related"
_ID_BITS = 29  # below the tier, so that no tenant's rule has the id of an administrator's


class _Rule(NamedTuple):
    """*name* and *log* are for its ACL."""

    domain: str
    ports: Sequence[Port]
    action: str
    tier: int
    priority: int
    name: str
    log: dict[str, Value]


def resolver_rows(config: FqdnConfig, view: View, cluster: ClusterConfig) -> Iterator[Row]:
    """Yields the address sets of the resolvers whose responses count: those of the settings, and those that other plugins run."""
    yield from admin_rows.address_sets(_RESOLVERS, [*_resolvers(config, view), *dns.noted_resolvers(view, cluster)])


def network_policy_rows(policy: NetworkPolicy, view: View, config: FqdnConfig) -> Iterator[Contribution]:
    """Yields what the annotation of *policy* adds to its egress rules."""
    meta = policy.metadata
    if EGRESS_DOMAINS not in meta.annotations:
        return
    if problem := _why_ineffective(policy, config):
        view.warn(f"annotation {EGRESS_DOMAINS}: {problem}", "NotEnforced", in_part=True)
        return
    log = rows.logged("allow") if policy.logs("allow") else {}
    rules = []
    for domain, ports in allowed_domains(policy, view, config.max_domains):
        name = f"np/{meta.name}.{meta.namespace}/egress/dns/{domain}"
        rules.append(_Rule(domain, ports, _ALLOW, rows.TIER, rows.ALLOWED_PRIORITY, name, log))
    subject = RuleSetSpec(
        policy=f"NetworkPolicy {meta.namespace}/{meta.name}",
        namespace=meta.namespace,
        pod_selector=rows.pod_selector(policy),
        networks=tuple(policy.networks),
        audit=is_audited(policy),
    )
    yield from _render(subject, rules, rows.port_groups(policy, view).values(), view, config)


def admin_policy_rows(policy: AdminPolicy, view: View, config: FqdnConfig) -> Iterator[Contribution]:
    """Yields what the ``domainNames`` of a valid *policy* add to its rows."""
    selectors = policy.spec.subject.selectors
    if not config.enabled or selectors is None:
        return
    namespaces, pods = map(dict, selectors)
    subject = RuleSetSpec(
        policy=f"{policy.kind} {policy.metadata.name}", namespace_selector=namespaces, pod_selector=pods, audit=is_audited(policy)
    )
    yield from _render(subject, list(_admin_rules(policy)), admin_rows.port_groups(policy, view).values(), view, config)


def _why_ineffective(policy: NetworkPolicy, config: FqdnConfig) -> str:
    if "egress" not in dict(policy.directions()):
        return "the policy does not restrict egress, so its Pods still reach everything; add Egress to spec.policyTypes"
    if not config.enabled:
        return "these domains are not allowed, because rules by DNS name are off; an administrator sets fqdn.enabled of the plugin acl"
    return ""


def _admin_rules(policy: AdminPolicy) -> Iterator[_Rule]:
    logged_actions = words(policy.metadata.annotations.get(LOG_ACTIONS, ""))
    for index, rule in enumerate(policy.spec.egress):
        ports = [port for port in rule.ports if not isinstance(port.port, str) and not any(port.errors())]  # only Pods name their ports
        if rule.ports and not ports:
            continue
        action = ACTIONS[rule.action]
        name = f"{policy.word}/{policy.metadata.name}/egress/{index}"
        log = rows.logged(action) if action in logged_actions else {}
        for peer in rule.peers:
            for domain in peer.domain_names:
                yield _Rule(normalized(domain), ports, action, admin_rows.tier_of(policy), admin_rows.priority_of(policy, index), name, log)


def _render(subject: RuleSetSpec, rules: Sequence[_Rule], groups: Iterable[str], view: View, config: FqdnConfig) -> Iterator[Contribution]:
    if not rules:
        return
    if not _resolvers(config, view):
        missing = ", ".join(config.resolvers)
        view.warn(f"no resolver has an address ({missing}); an administrator sets fqdn.resolvers of the plugin acl", "NoResolver")
    by_id: dict[int, _Rule] = {}
    for rule in rules:
        by_id.setdefault(_id_of(rule, subject.policy), rule)  # of equal rules, the first decides
    for group in groups:
        yield _query_label(group)
        for rule_id, rule in by_id.items():
            yield _acl(group, rule_id, rule, view)
    yield _rule_set(subject, by_id)


def _id_of(rule: _Rule, policy: str) -> int:
    """Returns an id that stays while the rule does, so that open connections survive changes to other rules."""
    digest = sha256(msgspec.json.encode([policy, rule.domain, rule.ports, rule.action])).digest()
    low_bits = int.from_bytes(digest[:4], "big") >> (32 - _ID_BITS)
    return 1 << 31 | rule.tier << _ID_BITS | low_bits


def _acl(group: str, rule_id: int, rule: _Rule, view: View) -> Row:
    """Returns the ACL of *rule*. One that allows also labels its connections, and admits them after their address has expired."""
    marked = f"{OBSERVATION_POINT} == {rule_id}"
    columns = dict(rule.log)
    if rule.action == _ALLOW:
        marked = f"({marked} || ct_label.obs_point_id == {rule_id})"
        columns["label"] = rule_id
    match = f"inport == @{group} && ip && {marked}"
    if ports := matches.ports(rule.ports, view, ""):
        match += f" && ({ports['ip4']})"  # without named ports, both families are alike
    acl = rows.acl(group, _EGRESS, rule.tier, rule.priority, match, rule.action, rule.name, columns)
    ids = {"parent": group, "rule": rule.name, "domain": rule.domain}  # for flows and traces
    return msgspec.structs.replace(acl, columns={**acl.columns, "external_ids": ids})


def _query_label(group: str) -> Row:
    """Returns the ACL by whose label the node recognizes responses. It stands before load balancing, and so sees the ClusterIP."""
    resolvers = f"(ip4.dst == ${_RESOLVERS}_v4 || ip6.dst == ${_RESOLVERS}_v6)"
    columns: dict[str, Value] = {
        "direction": _EGRESS.ovn,
        "tier": 0,
        "priority": QUERIES_PRIORITY,
        "match": f"inport == @{group} && {resolvers} && (udp.dst == 53 || tcp.dst == 53)",
        "action": "pass",
        "label": QUERY_LABEL,
        "external_ids": {"parent": group},
    }
    return Row("ACL", columns, RowKey("Port_Group", group).column("acls"))


def _rule_set(subject: RuleSetSpec, by_id: dict[int, _Rule]) -> ManagedObject:
    rules = []
    for rule_id, rule in by_id.items():
        ports = tuple(map(_port_range, rule.ports))
        rules.append(DomainRule(domain=rule.domain, id=rule_id, tier=rule.tier, priority=rule.priority, ports=ports))
    name = sha256(subject.policy.encode()).hexdigest()[:32]
    spec = msgspec.json.decode(msgspec.json.encode(msgspec.structs.replace(subject, rules=tuple(rules))))
    manifest = {"apiVersion": RULE_SETS.api_version, "kind": RULE_SETS.kind, "metadata": {"name": name}, "spec": spec}
    return ManagedObject(Key(RULE_SETS.resource, "", name), manifest, apply=True)


def _port_range(port: Port) -> PortRange:
    first = int(port.port or 0)
    return PortRange(protocol=port.protocol, first=first, last=port.end_port or first)


def _resolvers(config: FqdnConfig, view: View) -> list[str]:
    addresses = []
    for resolver in config.resolvers:
        namespace, _, name = resolver.partition("/")
        if not name:
            addresses.append(resolver)
        elif service := view.get(SERVICES, name, namespace):
            addresses += filter(net.is_address, service.spec.cluster_ips)
    return addresses
