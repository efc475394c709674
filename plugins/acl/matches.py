"""Peers and ports as OVN match text. Only parsed numbers and addresses, and names of our own sets, ever get into it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ovnloom.plugins.acl.join import nodes_named_by
from ovnloom.plugins.acl.model import PROTOCOLS, Peer, Port
from ovnloom.sdk import View
from ovnloom.sdk.net import LINK_LOCAL, Network

FAMILIES = (("ip4", "_v4", 4), ("ip6", "_v6", 6))


@dataclass(frozen=True, slots=True)
class Direction:
    """*side* of the policy's pods in a match, and the field of an address header in which the peer stands."""

    name: str
    ovn: str  # ACL.direction
    side: str
    peer: str

    def field(self, family: str) -> str:
        return f"{family}.{self.peer}"


DIRECTIONS = {
    "ingress": Direction("ingress", "to-lport", "outport", "src"),
    "egress": Direction("egress", "from-lport", "inport", "dst"),
}


def peers(
    direction: Direction, namespace: str, rule_peers: Iterable[Peer], view: View, vpc: str, networks: Sequence[str], join: str
) -> Iterator[tuple[str, str]]:
    """(family, match) for the peers of a rule: one for the sets and whole blocks of each family, one for each block with exceptions.

    *vpc* is that of the policy's pods, see ``view.port_group_by_vpc``; *networks* are those that the policy is for. A peer that cannot be
    read is left out (``validate.py`` tells the author). *join* is the name of the nodes' Subnet.
    """
    members = no_members()
    for peer in rule_peers:
        if peer.ip_block:
            try:
                network, exceptions = peer.ip_block.read()
            except ValueError:
                continue
            family = f"ip{network.version}"
            if any(exception.covers(network) for exception in exceptions):
                continue
            if direction.name == "ingress" and not vpc:  # an overlapping Vpc may have that block itself
                members[family] += nodes_named_by(network, exceptions, join, view)
            if exceptions and network.prefix < LINK_LOCAL.prefix and network.covers(LINK_LOCAL):
                exceptions.append(LINK_LOCAL)  # else an excepted pod could get in with its link-local address
            if exceptions:
                field = direction.field(family)
                yield family, f"{field} == {network} && {field} != {{{', '.join(map(str, exceptions))}}}"
            else:
                members[family].append(str(network))
        elif not peer.errors():
            selectors = {"namespaces": peer.namespace_selector, "pods": peer.pod_selector}
            name = view.address_set(namespace=namespace, **selectors, vpc=vpc, networks=networks)
            add_set(members, name)
    yield from any_of(direction, members)


def no_members() -> dict[str, list[str]]:
    return {family: [] for family, _, _ in FAMILIES}


def add_set(members: dict[str, list[str]], name: str) -> None:
    """*name* is that of an address set of ours, without the family."""
    for family, suffix, _ in FAMILIES:
        members[family].append(f"${name}{suffix}")


def add_others(members: dict[str, list[str]], view: View, namespaces: Mapping[str, Any], pods: Mapping[str, Any], vpc: str) -> None:
    """Adds the addresses that some pods may send with besides their own, for rules that keep them out."""
    add_set(members, view.other_address_set(namespaces=namespaces, pods=pods, vpc=vpc))
    if not any(namespaces.values()) and not any(pods.values()):
        members["ip6"].append(str(LINK_LOCAL))  # neighbour discovery passes: OVN asks no list about it


def others_within(view: View, blocks: Iterable[Network], vpc: str) -> Iterator[tuple[str, str]]:
    """(family, set) with such addresses of the pods in *blocks*, unless these hold all."""
    by_version: dict[int, list[Network]] = {}
    for block in blocks:
        by_version.setdefault(block.version, []).append(block)
    for version, own in by_version.items():
        if all(block.prefix for block in own):
            yield f"ip{version}", f"${view.other_address_set(namespaces={}, blocks=own, vpc=vpc)}_v{version}"


def any_of(direction: Direction, members: Mapping[str, list[str]]) -> Iterator[tuple[str, str]]:
    """(family, match) where the peer is one of *members*: names of sets, addresses, blocks."""
    for family, elements in members.items():
        if elements:
            yield family, f"{direction.field(family)} == {{{', '.join(dict.fromkeys(elements))}}}"


def ports(asked: Iterable[Port], view: View, vpc: str, networks: Sequence[str] = (), *, keeps_out: bool = False) -> dict[str, str] | None:
    """The match of the ports for each family; ``None`` if every port will do. A family without a match means: none of its packets.

    A named port is the destination pod's own: it is a number together with the pods that give it that number. If the rule *keeps_out*, at
    all addresses that these may have.
    """
    plain: dict[str, None] = {}
    named: dict[str, dict[str, None]] = {"ip4": {}, "ip6": {}}
    numbers: dict[str, set[int]] = {}
    any_port = True
    for port in asked:
        any_port = False
        if any(port.errors()):
            continue
        protocol = PROTOCOLS[port.protocol]
        if port.port is None:
            plain[protocol] = None
        elif isinstance(port.port, int) and port.end_port:
            plain[f"{port.port} <= {protocol}.dst <= {port.end_port}"] = None
        elif isinstance(port.port, int):
            numbers.setdefault(protocol, set()).add(port.port)
        else:
            named_port = (port.port, port.protocol)
            for others in (False, True) if keeps_out else (False,):
                sets = view.named_port_sets("Address_Set", named_port, namespaces={}, vpc=vpc, networks=networks, others=others)
                for number, name in sets.items():
                    for family, suffix, _ in FAMILIES:
                        named[family][f"({family}.dst == ${name}{suffix} && {protocol}.dst == {number})"] = None
    if any_port:
        return None
    for protocol, values in numbers.items():
        plain[f"{protocol}.dst == {{{', '.join(map(str, sorted(values)))}}}"] = None
    terms = {family: [*(_grouped(term) for term in plain), *named[family]] for family, _, _ in FAMILIES}
    return {family: " || ".join(alternatives) for family, alternatives in terms.items() if alternatives}


def _grouped(term: str) -> str:
    return f"({term})" if " " in term else term
