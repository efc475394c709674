"""Policies of the administrator -> the ACLs of their port groups, and the sets that only they need."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from hashlib import sha256

from ovnloom.plugins.acl import matches, node_services, rows
from ovnloom.plugins.acl.admin import (
    ACTIONS,
    KINDS,
    RESOLVERS,
    AdminNetworkPolicy,
    AdminPolicy,
    BaselineAdminNetworkPolicy,
    DNSNameResolver,
    Peer,
    Rule,
    addresses_of,
)
from ovnloom.plugins.acl.matches import DIRECTIONS, Direction
from ovnloom.plugins.acl.model import LOG_ACTIONS, words
from ovnloom.sdk import NODES, Contribution, Key, ManagedObject, MapEntries, Row, RowKey, SetElement, View, reserve_priority, shown
from ovnloom.sdk.names import LONGEST_LABEL, LONGEST_NAME, truncate_with_hash
from ovnloom.sdk.selectors import matches as selects

ADMIN_TIER, BASELINE_TIER = 1, 3
# of the first rule of the policy with the highest precedence; the priorities of all others follow below
FIRST_ADMIN_PRIORITY = reserve_priority("ACL", 30000, "administrators' policies, this and what is below")
FIRST_BASELINE_PRIORITY = reserve_priority("ACL", 1800, "baseline policies, this and what is below")


def group_name(kind: type[AdminPolicy], name: str) -> str:
    """An AdminNetworkPolicy's is its name; other kinds' begin with a word and ``_``, which no name holds: all are different."""
    if kind is not AdminNetworkPolicy:
        word = f"{kind.word}_"
        return f"{word}{name}" if name.isalnum() else word + rows.digested(name, name)
    if name[0].isalpha() and name.isalnum():
        return name
    return rows.digested(name if name[0].isalpha() else f"{kind.word}{name}", f"{kind.word}/{name}")


def port_groups(policy: AdminPolicy, view: View) -> Mapping[str, str]:
    """Returns the groups of the subject of *policy*, as ``view.port_group_by_vpc`` does."""
    selectors = policy.spec.subject.selectors
    if selectors is None:
        return {}
    return view.port_group_by_vpc(namespaces=selectors[0], pods=selectors[1], name=group_name(type(policy), policy.metadata.name))


def tier_of(policy: AdminPolicy) -> int:
    return BASELINE_TIER if policy.baseline else ADMIN_TIER


def priority_of(policy: AdminPolicy, index: int) -> int:
    """Returns the priority of the ACLs of the rule *index*."""
    first_of_all = FIRST_BASELINE_PRIORITY if isinstance(policy, BaselineAdminNetworkPolicy) else FIRST_ADMIN_PRIORITY
    return first_of_all - policy.spec.priority * policy.step - min(index, policy.step - 1)


def policy_rows(policy: AdminPolicy, view: View, join: str) -> Iterator[Contribution]:
    """Yields the rows of a valid *policy*. *join* is the name of the nodes' Subnet."""
    for vpc, name in port_groups(policy, view).items():
        yield MapEntries(RowKey("Port_Group", name), "external_ids", {policy.word: policy.metadata.name})
        yield from _acls(policy, name, vpc, view, join)


def _acls(policy: AdminPolicy, name: str, vpc: str, view: View, join: str) -> Iterator[Contribution]:
    """The ACLs of the port group *name*, which has those of the policy's pods that are in *vpc*; see ``view.port_group_by_vpc``."""
    logged_actions = words(policy.metadata.annotations.get(LOG_ACTIONS, ""))
    tier = tier_of(policy)
    stateful = False
    for which, rules in (("ingress", policy.spec.ingress), ("egress", policy.spec.egress)):
        direction = DIRECTIONS[which]
        vips = list(node_services.decided_by_admin(rules, view, join)) if which == "egress" else []
        for index, rule in enumerate(rules):
            action = ACTIONS[rule.action]
            stateful |= action == "allow-related"
            members = matches.no_members()
            yield from _members(policy, name, f"{which}.{index}", rule, view, members, vpc)
            others = _others(rule, view, vpc) if action == "drop" else matches.no_members()
            rule_matches = list(_rule(direction, rule, (members, others), view, vpc))
            rule_matches += [(vip.family, vip.match) for deciding, vip in vips if deciding == index]
            for family, match in rule_matches:
                label = f"{policy.word}/{policy.metadata.name}/{which}/{rows.in_log(family, index)}"
                full = f"{direction.side} == @{name} && {match}"
                log = rows.logged(action) if action in logged_actions else None
                yield rows.acl(name, direction, tier, priority_of(policy, index), full, action, label, log)
    if not stateful:
        yield rows.track_connections(name, tier, priority_of(policy, 0))


def _rule(direction: Direction, rule: Rule, members: Iterable[Mapping[str, list[str]]], view: View, vpc: str) -> Iterator[tuple[str, str]]:
    """One match for each family of each of *members*."""
    ports = matches.ports(rule.ports, view, vpc, keeps_out=ACTIONS[rule.action] == "drop")
    for family, peer in (match for some in members for match in matches.any_of(direction, some)):
        if ports is None:
            yield family, peer
        elif family in ports:
            yield family, f"{peer} && ({ports[family]})"


def _members(
    policy: AdminPolicy, group: str, place: str, rule: Rule, view: View, members: dict[str, list[str]], vpc: str
) -> Iterator[Contribution]:
    """Puts the peers of *rule* into *members*; yields what must exist for that."""
    for number, peer in enumerate(rule.peers):
        if selectors := peer.selectors:
            matches.add_set(members, view.address_set(namespaces=selectors[0], pods=selectors[1], vpc=vpc))
        for block in peer.blocks:
            members[f"ip{block.version}"].append(str(block))
        if peer.nodes is not None:
            name = f"{group}.{place}.{number}.nodes"
            matches.add_set(members, name)
            yield from address_sets(name, _node_addresses(peer, view, on_join=rule.action == "Deny" and not vpc))
        for domain in peer.domain_names:
            resolver = _resolver_name(policy, domain)
            name = _domain_set(type(policy), policy.metadata.name, resolver)
            matches.add_set(members, name)
            yield _resolver(policy, resolver, domain)
            ids = {"domain": domain.lower().removesuffix(".")}  # for traces
            for _, suffix, _ in matches.FAMILIES:  # what a name no longer is must not stay after a restart
                yield Row("Address_Set", {"name": name + suffix, "external_ids": ids}, pods_only=True)


def _resolver_name(policy: AdminPolicy, domain: str) -> str:
    digest = sha256(domain.encode()).hexdigest()[:8]
    return truncate_with_hash(f"{policy.word}-{policy.metadata.name}-{digest}", LONGEST_NAME)


def unenforced_domains(policy: AdminPolicy, view: View) -> Iterator[str]:
    """Yields a message for each domain of a Deny or Pass rule that has no known address. Such a rule fails open, unlike one that allows."""
    for index, rule in enumerate(policy.spec.egress):
        if rule.action not in ("Deny", "Pass"):
            continue
        domains = [domain for peer in rule.peers for domain in peer.domain_names]
        for domain in domains:
            name = _resolver_name(policy, domain)
            resolver = view.get(RESOLVERS, name)
            if resolver and (resolver.addresses(4) or resolver.addresses(6)):
                continue
            fix = "name its hosts, or set fqdn.enabled of the plugin acl" if domain.startswith("*.") else f"see DNSNameResolver {name}"
            yield f"spec.egress[{index}]: no address of {shown(domain)} is known, so the rule does not apply to it; {fix}"


def _domain_set(kind: type[AdminPolicy], policy: str, resolver: str) -> str:
    """The set with the addresses that *resolver* has seen, for a policy."""
    return f"{group_name(kind, policy)}.dns.{resolver[-8:]}"


def resolver_rows(resolver: DNSNameResolver) -> Iterator[SetElement]:
    """The addresses of a domain. They come from here, so that an answer of DNS costs no look at the whole policy."""
    kinds = {kind.kind: kind for kind in KINDS}
    for owner in resolver.metadata.owner_references:
        if kind := kinds.get(owner.kind):
            name = _domain_set(kind, owner.name, resolver.metadata.name)
            for _, suffix, version in matches.FAMILIES:
                for address in sorted(resolver.addresses(version)):
                    yield SetElement(RowKey("Address_Set", name + suffix), "addresses", address)


def _others(rule: Rule, view: View, vpc: str) -> Mapping[str, list[str]]:
    """The addresses that the peers may have besides their own: by these they would pass the rule."""
    members = matches.no_members()
    for peer in rule.peers:
        if selectors := peer.selectors:
            matches.add_others(members, view, *selectors, vpc)
    for family, name in matches.others_within(view, [block for peer in rule.peers for block in peer.blocks], vpc):
        members[family].append(name)
    return members


def _node_addresses(peer: Peer, view: View, *, on_join: bool) -> list[str]:
    """Returns the addresses of the nodes of *peer*. *on_join*: those of their ports too, at which Pods reach the same programs."""
    addresses: list[str] = []
    for node in view.list(NODES):
        if selects(peer.nodes or {}, node.metadata.labels):
            lease = view.lease(view.node_port(node)) if on_join else None
            addresses += [*addresses_of(node), *(lease.addresses if lease else ())]
    return addresses


def address_sets(name: str, addresses: list[str]) -> Iterator[Row]:
    """Yields a set for each family."""
    for _, suffix, version in matches.FAMILIES:
        yield Row("Address_Set", {"name": name + suffix, "addresses": frozenset(a for a in addresses if (":" in a) == (version == 6))})


def _resolver(policy: AdminPolicy, name: str, domain: str) -> ManagedObject:
    meta = policy.metadata
    owner = {"apiVersion": policy.api_version, "kind": policy.kind, "name": meta.name, "uid": meta.uid}
    manifest = {
        "apiVersion": RESOLVERS.api_version,
        "kind": RESOLVERS.kind,
        "metadata": {
            "name": name,
            "labels": {policy.word: meta.name} if len(meta.name) <= LONGEST_LABEL else {},
            "ownerReferences": [owner],
        },
        "spec": {"name": domain.lower().rstrip(".") + "."},
    }
    return ManagedObject(Key(RESOLVERS.resource, "", name), manifest)
