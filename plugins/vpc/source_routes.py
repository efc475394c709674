"""Routes by source come after routes by destination, except default routes.

OVN prefers the longer prefix, whether of source or destination. So a source route that would hide a larger network becomes a router policy,
in a chain that spares all known destinations. Other source routes stay routes.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ovnloom.plugins.vpc.model import NetworkSet, block_of
from ovnloom.sdk import Row, RowKey, Subnet, Value, net, reserve_priority

CHAIN = "source_routes"
TO_CHAIN = reserve_priority("Logical_Router_Policy", 2, "policySrc routes that would hide a larger network: known destinations first")
# OVN 25.03 ignores the chain of a policy with several next hops. So this is below the jump, and there is one for all prefix lengths.
BY_SOURCE = reserve_priority("Logical_Router_Policy", 1, "policySrc routes that would hide a larger network: all other destinations")


class Route(NamedTuple):
    """The columns of a static route's *row*."""

    row: Row
    table: str
    by_source: bool
    block: net.Network
    next_hop: str

    @classmethod
    def of(cls, row: Row) -> Route:
        table, policy, prefix, next_hop = (str(row.columns[name]) for name in ("route_table", "policy", "ip_prefix", "nexthop"))
        return cls(row, table, policy == "src-ip", block_of(prefix), next_hop)


class Routing:
    """The static routes *rows* of a router with ports in *networks*. *hiding* are the source routes that have to become policies."""

    def __init__(self, rows: Iterable[Row], networks: Sequence[net.Network]) -> None:
        routes, connected = [Route.of(row) for row in rows], NetworkSet(networks)
        usable = [route for route in routes if route.next_hop in connected and net.address(route.next_hop).version == route.block.version]
        self._networks, self._by_destination = networks, [route for route in usable if not route.by_source]
        known = [*networks, *(route.block for route in self._by_destination if route.block.prefix)]
        shortest = {family: min((block.prefix for block in known if block.version == family), default=128) for family in (4, 6)}
        self.hiding = [route for route in usable if route.by_source and route.block.prefix > shortest[route.block.version]]
        hiding_rows = {id(route.row) for route in self.hiding}
        self.routes = [route.row for route in routes if id(route.row) not in hiding_rows]

    def without_default_route(self, own_families: Iterable[int]) -> set[tuple[str, int]]:
        """Each table and family that needs one: without a route, OVN drops a packet before policies see it.

        No Subnet's source route covers the router's own packets, which policies steer in *own_families*, or those from the networks behind
        its routes, such as a peer's.
        """
        defaults = {(route.table, route.block.version) for route in self._by_destination if not route.block.prefix}
        families = {*own_families, *(route.block.version for route in self._by_destination if route.block.prefix)}
        return {*((route.table, route.block.version) for route in self.hiding), *(("", family) for family in families)} - defaults

    def policies(self, router: str, subnets: Sequence[Subnet]) -> Iterator[Row]:
        """The policies for *hiding*. A policy cannot ask for the route table, so the blocks of *subnets* stand for theirs."""
        groups: dict[tuple[str, int], dict[net.Network, list[Route]]] = {}
        for route in self.hiding:
            groups.setdefault((route.table, route.block.version), {}).setdefault(route.block, []).append(route)
        for (table, family), by_block in groups.items():
            ip, blocks, all_sources = f"ip{family}", sorted(by_block), list[net.Network]()
            starts, other_tables = [block.first for block in blocks], _outside_table(table, family, subnets)
            for block, routes in by_block.items():
                within = blocks[bisect_left(starts, block.first) : bisect_right(starts, block.last)]
                if sources := list(without(block, [*(other for other in within if other.prefix > block.prefix), *other_tables])):
                    all_sources += sources
                    yield _policy(router, BY_SOURCE, f"{ip}.src == {set_literal(sources)}", {"chain": CHAIN, **_reroute(routes)})
            if all_sources:
                routed = (route.block for route in self._by_destination if route.table == table and route.block.prefix)
                known = set_literal(block for block in (*self._networks, *routed) if block.version == family)
                from_sources = f"{ip}.src == {set_literal(all_sources)}"
                yield _policy(router, TO_CHAIN, from_sources, {"action": "jump", "jump_chain": CHAIN})
                yield _policy(router, TO_CHAIN, f"{from_sources} && {ip}.dst == {known}", {"chain": CHAIN, "action": "allow"})


def _outside_table(table: str, family: int, subnets: Sequence[Subnet]) -> list[net.Network]:
    """The sources whose packets do not use *table*. The main table is that of everything but Subnets with another."""
    if table:
        users = [block for subnet in subnets if subnet.spec.route_table == table for block in subnet.blocks]
        return list(without(net.network("0.0.0.0/0" if family == 4 else "::/0"), users))
    return [block for subnet in subnets if subnet.spec.route_table for block in subnet.blocks]


def without(block: net.Network, holes: Sequence[net.Network]) -> Iterator[net.Network]:
    """The largest blocks that make up *block* without *holes*."""
    holes = [hole for hole in holes if hole.overlaps(block)]
    if not holes:
        yield block
    elif not any(hole.covers(block) for hole in holes):
        for address in (block.first, block.last):
            yield from without(net.network(f"{net.text(block.version, address)}/{block.prefix + 1}"), holes)


def _reroute(routes: Sequence[Route]) -> dict[str, Value]:
    sessions = frozenset(session for route in routes if isinstance(session := route.row.columns.get("bfd"), RowKey))
    return {"action": "reroute", "nexthops": frozenset(route.next_hop for route in routes), "bfd_sessions": sessions}


def set_literal(blocks: Iterable[net.Network]) -> str:
    return "{" + ", ".join(map(str, sorted(set(blocks)))) + "}"


def _policy(router: str, priority: int, match: str, action: Mapping[str, Value]) -> Row:
    return Row(
        "Logical_Router_Policy", {"priority": priority, "match": match, **action}, RowKey("Logical_Router", router).column("policies")
    )
