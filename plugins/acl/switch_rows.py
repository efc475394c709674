"""Subnet -> the ACLs of its switch: ``private`` with ``allowSubnets``, and ``acls`` with ``allowEWTraffic``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import product

from ovnloom.plugins.acl.admin_rows import ADMIN_TIER
from ovnloom.plugins.acl.matches import others_within
from ovnloom.plugins.acl.rows import FROM_NODE_PRIORITY, HAIRPINNED, NAME_BYTES, logged
from ovnloom.sdk import (
    ParentColumn,
    Row,
    RowKey,
    Subnet,
    SubnetSpec,
    Value,
    View,
    dropping_match,
    match_problems,
    net,
    register_limit,
    reserve_priority,
    rows_for_missing_sets,
    shown,
)
from ovnloom.sdk.names import in_ovn, localnet_port, node_addresses, truncate_with_hash

TIER = 2
NODES_PRIORITY = reserve_priority("ACL", 1999, "nodes that a private Subnet admits, after policies")
WITHIN_SUBNET_PRIORITY = reserve_priority("ACL", 1900, "traffic within a Subnet")
ADMITTED_PRIORITY = reserve_priority("ACL", 1001, "traffic that a private Subnet admits")
KEPT_OUT_PRIORITY = ADMITTED_PRIORITY - 1
BLOCKED_PRIORITY = reserve_priority("ACL", 0, "connections that a later tier has blocked")
IGMP_PRIORITY = reserve_priority("ACL", 31801, "IGMP with a switch that snoops")
IGMP_AFTER_BALANCING_PRIORITY = reserve_priority("ACL", 31800, "IGMP with a switch that snoops, after load balancing")
DIRECTIONS = ("to-lport", "from-lport")
ACTIONS = ("allow-related", "allow-stateless", "allow", "drop", "reject", "pass")
DROPPING = ("drop", "reject")
ADDRESSES = re.compile(r"(ip[46]\.(?:src|dst)\s*==\s*)(?:\{([^{}]*)\}|([0-9a-fA-F:.]+(?:/[0-9]+)?))")  # one or several in a match
LAST_PRIORITY = 32767
ACLS = register_limit("Subnet", "spec.acls", "entries", 1_000)
ALLOWED = register_limit("Subnet", "spec.allowSubnets", "entries", 1_000)


def problems(subnet: Subnet) -> Iterator[str]:
    """What is wrong with the fields that are served here."""
    if large := [*ACLS.exceeded_by(len(subnet.spec.acls)), *ALLOWED.exceeded_by(len(subnet.spec.allow_subnets))]:
        yield from large
        return
    for index, acl in enumerate(subnet.spec.acls):
        field = f"spec.acls[{index}]"
        if acl.direction not in DIRECTIONS:
            yield f"{field}.direction: {shown(acl.direction)} is unknown; choose to-lport or from-lport"
        if acl.action not in ACTIONS:
            yield f"{field}.action: {shown(acl.action)} is unknown; choose one of {', '.join(ACTIONS)}"
        if not 0 <= acl.priority <= LAST_PRIORITY:
            yield f"{field}.priority: {acl.priority} is not possible; choose one from 0 to {LAST_PRIORITY}"
        if acl.match.strip():
            yield from match_problems(f"{field}.match", acl.match, drops=acl.action in DROPPING)
        else:
            yield f"{field}.match: is empty; write what packets are meant in OVN's words, like ip4.src == 10.0.0.0/24"


def warnings(subnet: Subnet) -> Iterator[str]:
    spec = subnet.spec
    if (spec.private or spec.acls) and not in_ovn(spec.provider):
        field = "spec.private" if spec.private else "spec.acls"
        yield f"{field}: is not enforced, because provider {shown(spec.provider)} is outside OVN; use a Subnet on a Vlan"
    if spec.allow_subnets and not spec.private:
        yield "spec.allowSubnets: keeps nobody out, because the Subnet is not private; set spec.private to true"
    for index, acl in enumerate(subnet.spec.acls if subnet.spec.enable_lb is not False else ()):
        if (acl.action, acl.direction) == ("allow-stateless", "from-lport") and ".dst" not in acl.match:
            yield (
                f"spec.acls[{index}]: Services, forwarded ports and replies through gateways need connection tracking, which "
                "allow-stateless turns off; name the destinations in the match, or use allow-related"
            )
    for index, acl in enumerate(subnet.spec.acls if subnet.spec.vlan and not subnet.spec.allow_ew_traffic else ()):
        from_pods = ".src" not in acl.match or any(block in acl.match for block in ("/0", *map(str, subnet.blocks)))
        if acl.direction == "from-lport" and acl.action in ("drop", "reject") and from_pods and "inport" not in acl.match:
            yield (
                f"spec.acls[{index}]: on a VLAN it applies again on the receiver's node, even to what a policy of the sender has allowed; "
                "set spec.allowEWTraffic, or make it to-lport"
            )


def switch_rows(
    subnet: Subnet, to_router: str, nodes: Sequence[net.Network], view: View, *, policies: bool, baseline: bool, private_egress: bool
) -> Iterator[Row]:
    """*to_router* is the switch's port to its router.

    *nodes* are the blocks of the nodes' Subnet: nodes get in. What the Subnet admits by itself is still up to *policies* if there are any,
    and to the *baseline* in the next tier. With *private_egress*, the Pods of a private Subnet may connect to anything.
    """
    spec = subnet.spec
    blocks = subnet.blocks
    name = subnet.metadata.name
    if spec.private:
        admitted = "pass" if baseline else "allow-related"
        yield from _private(name, blocks, nodes, policies=policies)
        yield from _to_anywhere(subnet, to_router, admitted) if private_egress else _only_between(subnet, admitted)
    if spec.acls:
        yield from _acls_of_spec(name, spec, blocks, view, baseline=baseline)


def hairpin_acl(subnet: str) -> Row:
    """A Pod reaches itself through a Service, whatever a policy says."""
    return switch_acl(subnet, "to-lport", FROM_NODE_PRIORITY, HAIRPINNED, "allow")


def snooping_acls(subnet: str) -> Iterator[Row]:
    """Lets IGMP pass between each Pod and its switch, as OVN does with MLD. A snooping switch forwards a group only to its members.

    No Pod reaches another by this: the switch consumes all IGMP that a Pod sends.
    """
    first_tier = {"tier": ADMIN_TIER}
    after_balancing: dict[str, Value] = {**first_tier, "options": {"apply-after-lb": "true"}}
    yield switch_acl(subnet, "to-lport", IGMP_PRIORITY, "igmp", "allow-stateless", first_tier)
    yield switch_acl(subnet, "from-lport", IGMP_PRIORITY, "igmp", "allow-stateless", first_tier)
    yield switch_acl(subnet, "from-lport", IGMP_AFTER_BALANCING_PRIORITY, "igmp", "allow-stateless", after_balancing)


def _private(name: str, blocks: tuple[net.Network, ...], nodes: Sequence[net.Network], *, policies: bool) -> Iterator[Row]:
    """Drops all but hairpins and the nodes. The switch has one direction for what its Pods get and for what leaves it."""
    nodes_priority = NODES_PRIORITY if policies else FROM_NODE_PRIORITY  # with policies, a Pod's own node has an ACL of its own
    log: Mapping[str, Value] = {**logged("drop"), "name": truncate_with_hash(name, NAME_BYTES)}
    yield switch_acl(name, "to-lport", KEPT_OUT_PRIORITY, "ip", "drop", log)
    yield switch_acl(name, "to-lport", ADMITTED_PRIORITY, HAIRPINNED, "allow-related")
    for block in blocks:
        if node_blocks := [other for other in nodes if other.version == block.version]:
            for addresses in (*node_blocks, f"${node_addresses(block.version)}"):  # a kubelet asks with the node's own address
                yield switch_acl(name, "to-lport", nodes_priority, f"ip{block.version}.src == {addresses}", "allow-related")


def _to_anywhere(subnet: Subnet, to_router: str, admitted: str) -> Iterator[Row]:
    """Admits a private Subnet and its ``allowSubnets`` for any destination, which may be behind a gateway's Pod or the node."""
    name = subnet.metadata.name
    for port in (to_router, localnet_port(name)) if subnet.spec.vlan else (to_router,):
        yield switch_acl(name, "to-lport", ADMITTED_PRIORITY, f'outport == "{port}" && ip', "allow-related")
    sources = [peer for _, peer in _pairs(subnet)]
    for source in dict.fromkeys(sources):
        yield switch_acl(name, "to-lport", ADMITTED_PRIORITY, f"ip{source.version}.src == {source}", admitted)


def _only_between(subnet: Subnet, admitted: str) -> Iterator[Row]:
    """Admits traffic within a private Subnet, and between it and its ``allowSubnets``."""
    matches = []
    for block, peer in _pairs(subnet):
        family = f"ip{block.version}"
        matches += [_between(family, block, peer), _between(family, peer, block)]
    for match in dict.fromkeys(matches):
        yield switch_acl(subnet.metadata.name, "to-lport", ADMITTED_PRIORITY, match, admitted)


def _pairs(subnet: Subnet) -> Iterator[tuple[net.Network, net.Network]]:
    """Yields each block of *subnet* with each of its own and allowed blocks of that family."""
    peers = dict.fromkeys((*subnet.blocks, *map(net.network, subnet.spec.allow_subnets)))
    return ((block, peer) for block, peer in product(subnet.blocks, peers) if block.version == peer.version)


def _acls_of_spec(name: str, spec: SubnetSpec, blocks: tuple[net.Network, ...], view: View, *, baseline: bool) -> Iterator[Row]:
    within_subnet = "pass" if baseline else "allow"
    for direction in DIRECTIONS if spec.allow_ew_traffic else ():
        for block, other in product(blocks, blocks):
            if block.version == other.version:
                yield switch_acl(name, direction, WITHIN_SUBNET_PRIORITY, _between(f"ip{block.version}", block, other), within_subnet)
    indexes = {acl: index for index, acl in enumerate(spec.acls)}  # without duplicates
    for acl, index in indexes.items():
        match = dropping_match(acl.match) if acl.action in DROPPING else acl.match
        row = switch_acl(name, acl.direction, acl.priority, match, acl.action)
        yield row
        yield from rows_for_missing_sets(row, f"spec.acls[{index}].match", "acl", view)
        if acl.action in DROPPING and (wider := _with_others(match, view.overlapping_vpc(name), view)) != match:
            yield switch_acl(name, acl.direction, acl.priority, wider, acl.action)


def _with_others(match: str, vpc: str, view: View) -> str:
    """*match*, where pods that it names by their addresses are also meant by others that they may have."""

    def wider(term: re.Match[str]) -> str:
        comparison, several, single = term.groups()
        values = [value.strip() for value in (several or single).split(",")]
        try:
            whole = {value: f"{value}/{128 if ':' in value else 32}" for value in values if "/" not in value}
            blocks = [net.network(whole.get(value, value)) for value in values if not value.startswith("$")]
        except ValueError:  # OVN has the last word on what can be read
            return term[0]
        others = [name for _, name in others_within(view, blocks, vpc)]
        return f"{comparison}{{{', '.join([*values, *others])}}}" if others else term[0]

    return ADDRESSES.sub(wider, match)


def keep_blocked(subnet: Subnet, last_tier: int) -> Iterator[Row]:
    """ACLs that lead an open connection, once a rule has dropped it, through all tiers again.

    OVN 25.03 revives such a connection in the first tier that says nothing about it, so every second packet would pass. In *last_tier*
    that is right, and an ACL that matches nothing makes sure that OVN gets there.
    """
    own = {(acl.direction, TIER) for acl in subnet.spec.acls if acl.priority == BLOCKED_PRIORITY}  # a tie could go either way
    for direction, tier in product(DIRECTIONS, range(last_tier + 1)):
        match = "ct.est && ct_mark.blocked" if tier < last_tier else "ip4 && ip6"
        if (direction, tier) not in own:
            yield switch_acl(subnet.metadata.name, direction, BLOCKED_PRIORITY, match, "pass", {"tier": tier})


def _between(family: str, source: net.Network, target: net.Network) -> str:
    return f"{family}.src == {source} && {family}.dst == {target}"


def switch_acl(switch: str, direction: str, priority: int, match: str, action: str, more: Mapping[str, Value] | None = None) -> Row:
    columns: dict[str, Value] = {
        "direction": direction,
        "priority": priority,
        "match": match,
        "action": action,
        "tier": TIER,
        "external_ids": {"parent": switch, "subnet": switch},
        **(more or {}),
    }
    return Row("ACL", columns, ParentColumn(RowKey("Logical_Switch", switch), "acls"))
