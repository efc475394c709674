"""Vpc -> router, routes, policies."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType

from ovnloom.plugins.vpc.model import ROUTE_POLICIES, SYMMETRIC_REPLY, LearnedRoute, NetworkSet, StaticRoute, Vpc, block_of, destination
from ovnloom.sdk import ParentColumn, Row, RowKey, Subnet, Value, dropping_match
from ovnloom.sdk.bgp import LEARNED_BY
from ovnloom.sdk.net import Network, address

DEFAULT_ROUTES = {4: "0.0.0.0/0", 6: "::/0"}
# MAC bindings expire after 300 s. Broadcasts update them, but add none: every node hears a broadcast on a VLAN and would insert the same
# row. All transactions but one would fail, with the other bindings that they hold, and each of those nodes would recompute all its flows.
ROUTER_OPTIONS = {"mac_binding_age_threshold": "300", "dynamic_neigh_routers": "true", "always_learn_from_arp_request": "false"}


def router(vpc: Vpc) -> Row:
    return Row("Logical_Router", {"name": vpc.metadata.name, "options": ROUTER_OPTIONS})


def routes(
    vpc: Vpc, join: Subnet | None, tables: Iterable[str] = (), bfd_sessions: Mapping[str, RowKey] = MappingProxyType({})
) -> Iterator[Row]:
    """The rows for ``spec.staticRoutes``. The default Vpc also gets a default route to the gateway of *join*, where policies take over.

    *tables*: the route tables that Subnets of the default Vpc use; OVN does not fall back to another table. *bfd_sessions* are by
    ``nextHopIP``, for routes with a ``bfdId``.
    """
    name = vpc.metadata.name
    static = {(route.route_table, destination(route.cidr)) for route in vpc.spec.static_routes} if join else set()
    for gateway in filter(None, join.spec.gateway.split(",") if join else ()):
        default_route = DEFAULT_ROUTES[address(gateway).version]
        yield _route(name, "dst-ip", default_route, gateway)
        for table in sorted({*tables, *(table for table, _ in static)} - {""}):
            if (table, default_route) not in static:  # unless the table has its own default route
                yield _route(name, "dst-ip", default_route, gateway, table)
    for route in vpc.spec.static_routes:
        hop, options = str(address(route.next_hop_ip)), {SYMMETRIC_REPLY: "true"} if route.ecmp_mode == SYMMETRIC_REPLY else {}
        prefix = destination(route.cidr)
        # OVN would never choose a src-ip /0
        policy = "dst-ip" if prefix in DEFAULT_ROUTES.values() and not join else ROUTE_POLICIES[route.policy]
        session = bfd_sessions.get(route.next_hop_ip) if route.bfd_id else None
        yield _route(name, policy, prefix, hop, route.route_table, options, session, learned=isinstance(route, LearnedRoute))


def routes_to_gateways(vpc: Vpc, subnets: Iterable[Subnet], port_networks: Sequence[Network]) -> Iterator[Row]:
    """Yields the fallback routes of a custom Vpc to its Subnets' gateways. Without a route OVN would drop a packet before policies see it.

    As in Kube-OVN, there is one source route for each block. But OVN prefers the longer prefix, whether of source or destination, so these
    would win over a route to a larger network, such as a default route, and over a port in one (*port_networks*). In that case one default
    route replaces them, unless the Vpc has a usable one.
    """
    name = vpc.metadata.name
    routes_by_table: dict[str, list[StaticRoute]] = {}
    for route in vpc.spec.static_routes:
        routes_by_table.setdefault(route.route_table, []).append(route)
    connected = NetworkSet(port_networks)
    port_prefix_lengths = {(network.version, network.prefix) for network in port_networks}
    for (table, version), gateways in _gateways_by_table(subnets).items():
        static_routes = routes_by_table.get(table, [])
        longest_source = max(block.prefix for block, _ in gateways)
        if _shortest_destination(static_routes, port_prefix_lengths, version) >= longest_source:
            yield from _source_routes(name, table, gateways, static_routes)
        elif not _has_usable_default_route(static_routes, version, connected):
            _, first_gateway = gateways[0]
            yield _route(name, "dst-ip", DEFAULT_ROUTES[version], first_gateway, table)


def _gateways_by_table(subnets: Iterable[Subnet]) -> dict[tuple[str, int], list[tuple[Network, str]]]:
    """Returns each block with its gateway, by route table and IP version. Those whose gateway is the router come first."""
    gateways: dict[tuple[str, int], list[tuple[Network, str]]] = {}
    for subnet in sorted(subnets, key=lambda subnet: (not subnet.routed_by_vpc, subnet.metadata.name)):
        for block, gateway in subnet.gateways.items():
            if gateway:
                gateways.setdefault((subnet.spec.route_table, block.version), []).append((block, gateway))
    return gateways


def _shortest_destination(static_routes: Iterable[StaticRoute], port_prefix_lengths: Iterable[tuple[int, int]], version: int) -> int:
    """Returns the shortest prefix length of the IP *version* that a route or a port leads to; 0 if there is none."""
    lengths = {block.prefix for block in _blocks_with_policy(static_routes, "dst-ip") if block.version == version}
    lengths |= {prefix for family, prefix in port_prefix_lengths if family == version}
    return min(lengths, default=0)


def _source_routes(router: str, table: str, gateways: Iterable[tuple[Network, str]], static_routes: Iterable[StaticRoute]) -> Iterator[Row]:
    """Yields a route from each block to its gateway, unless a source route of the Vpc covers the block."""
    sources = _blocks_with_policy(static_routes, "src-ip")
    for block, gateway in gateways:
        if not any(source.covers(block) for source in sources):
            yield _route(router, "src-ip", str(block), gateway, table)


def _blocks_with_policy(static_routes: Iterable[StaticRoute], policy: str) -> set[Network]:
    return {block_of(route.cidr) for route in static_routes if ROUTE_POLICIES[route.policy] == policy}


def _has_usable_default_route(static_routes: Iterable[StaticRoute], version: int, connected: NetworkSet) -> bool:
    return any(destination(route.cidr) == DEFAULT_ROUTES[version] and route.next_hop_ip in connected for route in static_routes)


def dead_ends(router: str, tables: Iterable[tuple[str, int]], own_addresses: Sequence[str]) -> Iterator[Row]:
    """For each table and family, a default route to one of the router's *own_addresses*. It only lets policies see the packets."""
    for table, version in sorted(tables):
        if hop := next((own for own in own_addresses if own and address(own).version == version), ""):
            yield _route(router, "dst-ip", DEFAULT_ROUTES[version], hop, table)


def policies(vpc: Vpc, chain_of_routes: str = "") -> Iterator[Row]:
    """The rows for ``spec.policyRoutes``. ``allow`` leaves a packet to the routes, of which some may be in *chain_of_routes*."""
    for policy in vpc.spec.policy_routes:
        match = dropping_match(policy.match) if policy.action == "drop" else policy.match
        columns: dict[str, Value] = {"priority": policy.priority, "match": match, "action": policy.action}
        if policy.action == "reroute":
            columns["nexthops"] = tuple(str(address(hop)) for hop in policy.next_hops)
        elif policy.action == "allow" and chain_of_routes:
            columns |= {"action": "jump", "jump_chain": chain_of_routes}
        yield Row("Logical_Router_Policy", columns, ParentColumn(RowKey("Logical_Router", vpc.metadata.name), "policies"))


def host_routes(router: str, next_hops: Iterable[str], except_to: Container[str] = ()) -> Iterator[Row]:
    """A route to each IPv6 next hop of a policy. Without one, OVN 25.03 sends its neighbour solicitations to the wrong multicast group."""
    hops = dict.fromkeys(str(address(hop)) for hop in next_hops if ":" in hop)
    return (_route(router, "dst-ip", f"{hop}/128", hop) for hop in hops if hop not in except_to)


def _route(
    router: str,
    policy: str,
    prefix: str,
    next_hop: str,
    table: str = "",
    options: Mapping[str, str] = MappingProxyType({}),
    bfd: RowKey | None = None,
    *,
    learned: bool = False,
) -> Row:
    columns: dict[str, Value] = {"policy": policy, "ip_prefix": prefix, "nexthop": next_hop, "route_table": table, "options": options}
    if bfd:
        columns["bfd"] = bfd
    if learned:
        columns["external_ids"] = {LEARNED_BY: "BGP"}
    return Row("Logical_Router_Static_Route", columns, ParentColumn(RowKey("Logical_Router", router), "static_routes"))
