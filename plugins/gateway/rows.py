"""Subnet -> the router policy that sends its traffic to its gateways. Pod -> the policy that sends its traffic to another router.

With several gateways the policy leads to an *exit*: a distributed gateway port of the router, which OVN binds to the first live one of
them. Nodes monitor the gateways by BFD over their tunnels and fail over by themselves.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ovnloom.plugins.gateway.model import EXIT_MAC, EXIT_PORT, Gateway
from ovnloom.sdk import Contribution, Row, RowKey, SetElement, Subnet, Value, net
from ovnloom.sdk.routes import unused_link

STANDBY = 4  # standby gateways of an exit
EXIT = "exit"


class WaysOut(NamedTuple):
    """The priority of the policies of a Subnet.

    *to_hosts* is that for hosts in the blocks *outside*, where *router* has a port, too: if it sent to them itself, their answers would
    not return.
    """

    router: str
    priority: int
    to_hosts: int
    outside: Sequence[net.Network]


def via_gateway(subnet: Subnet, gateway: Gateway, ways: WaysOut) -> Iterator[Row]:
    """The policies of a *subnet* with one *gateway*."""
    for block in subnet.blocks:
        if hop := gateway.addresses.get(block.version):
            yield from _policies(ways, block.version, str(block), [hop], subnet, [gateway])


def via_exits(subnet: Subnet, exits: Mapping[str, Sequence[Gateway]], switch: str, ways: WaysOut) -> Iterator[Contribution]:
    """The policies of a *subnet* with several gateways, and its *exits*: by name, the gateways of each, the active one first.

    With several exits the connections are distributed among them (ECMP).
    """
    for name, gateways in exits.items():
        yield from _exit(name, gateways, ways.router, switch)
    first = [gateways[0] for gateways in exits.values()]
    for block in subnet.blocks:
        family = block.version
        if any(gateway.addresses.get(family) for gateway in first):
            hops = [unused_link(name, family).next_hop for name in exits]
            yield from _policies(ways, family, str(block), hops, subnet, first)


def exit_name(subnet: str, node: str = "") -> str:
    """The name of an exit's router port. Names of Kubernetes objects have no ``@``, so no other port has it."""
    return f"{EXIT}@{subnet}" + (f"@{node}" if node else "")


def _exit(name: str, gateways: Sequence[Gateway], router: str, switch: str) -> Iterator[Contribution]:
    links = [unused_link(name, family) for family in (4, 6)]
    ends = frozenset(link.network for link in links)
    columns: dict[str, Value] = {"name": name, "networks": ends, "external_ids": {"lr": router}}
    yield Row("Logical_Router_Port", columns, parent=RowKey("Logical_Router", router).column("ports"))
    for index, gateway in enumerate(gateways[: 1 + STANDBY]):
        server: dict[str, Value] = {"name": f"{name}-{gateway.chassis}", "chassis_name": gateway.chassis, "priority": 100 - index}
        yield Row("Gateway_Chassis", server, parent=RowKey("Logical_Router_Port", name).column("gateway_chassis"))
    peer: dict[str, Value] = {
        "name": f"{switch}-{name}",
        "type": "router",
        "addresses": frozenset(["router"]),
        "options": {"router-port": name},
        "external_ids": {"ls": switch},
    }
    yield Row("Logical_Switch_Port", peer, parent=RowKey("Logical_Switch", switch).column("ports"))
    addresses = " ".join((EXIT_MAC, *(link.next_hop for link in links)))
    yield SetElement(RowKey("Logical_Switch_Port", EXIT_PORT), "addresses", addresses)


def exit_port(switch: str) -> Row:
    """The port to which exits send. It is a ``localport``: every node has it, with the same MAC address."""
    columns: dict[str, Value] = {"name": EXIT_PORT, "type": "localport", "addresses": frozenset([EXIT_MAC]), "external_ids": {"ls": switch}}
    return Row("Logical_Switch_Port", columns, parent=RowKey("Logical_Switch", switch).column("ports"))


def via_router(match: str, hop: str, subnet: str, router: str, priority: int) -> Row:
    """The policy that sends what *match* says to *hop*; without one it is dropped."""
    columns: dict[str, Value] = {"priority": priority, "match": match, "external_ids": {"subnet": subnet}}
    way: dict[str, Value] = {"action": "reroute", "nexthops": frozenset([hop])} if hop else {"action": "drop"}
    return Row("Logical_Router_Policy", {**columns, **way}, parent=RowKey("Logical_Router", router).column("policies"))


def to_blocks(family: int, blocks: Iterable[net.Network]) -> str:
    """The match for what goes to *blocks*; empty if none is of *family*."""
    listed = ", ".join(str(block) for block in blocks if block.version == family)
    return f"ip{family}.dst == {{{listed}}}" if listed else ""


def _policies(ways: WaysOut, family: int, block: str, hops: Sequence[str], subnet: Subnet, gateways: Iterable[Gateway]) -> Iterator[Row]:
    by_node = {gateway.node: address for gateway in gateways if (address := gateway.addresses.get(family))}
    matches = {ways.priority: f"ip{family}.src == {block}"}
    if hosts := to_blocks(family, ways.outside):
        matches[ways.to_hosts] = f"ip{family}.src == {block} && {hosts}"
    for priority, match in matches.items():
        columns: dict[str, Value] = {
            "priority": priority,
            "match": match,
            "action": "reroute",
            "nexthops": frozenset(hops),
            "external_ids": {"subnet": subnet.metadata.name, **by_node},
        }
        yield Row("Logical_Router_Policy", columns, parent=RowKey("Logical_Router", ways.router).column("policies"))
