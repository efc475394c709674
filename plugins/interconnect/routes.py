"""Which blocks of this cluster are advertised, and which blocks of other clusters get a route."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from ovnloom.plugins.interconnect.model import VPCS, Peering, RemoteRoute, StaticRoute, Status
from ovnloom.sdk import NODES, SUBNETS, ClusterConfig, Subnet, View, net
from ovnloom.sdk.names import in_ovn
from ovnloom.sdk.service_ranges import service_ranges

# Reserved blocks (RFC 1112, RFC 6666), from which router ports get addresses that no packet has.
RESERVED = (net.network("240.0.0.0/4"), net.network("100::/64"))


class LocalBlock(NamedTuple):
    """*owner*: whose it is, for messages."""

    block: net.Network
    owner: str
    advertised: bool = False


class LocalNetworks(NamedTuple):
    """*subnets*: those that are or may be attached to the default Vpc's router. *routed*: destinations of its static routes, except
    those to other clusters. *in_use*: other addresses that no remote block may overlap. *unadvertised*: its peering networks, and the
    destinations of its static routes to other clusters.
    """

    subnets: Sequence[LocalBlock]
    routed: Sequence[LocalBlock]
    in_use: Sequence[LocalBlock]
    unadvertised: Sequence[LocalBlock]


class Decision(NamedTuple):
    """*refusal*: why *route* is not used; empty if it is used."""

    route: RemoteRoute
    block: net.Network
    refusal: str


def is_advertised(subnet: Subnet, cluster: ClusterConfig) -> bool:
    spec = subnet.spec
    reachable = subnet.on_router and in_ovn(spec.provider) and not spec.u2o_features.overlay_only_routing
    private = spec.disable_inter_connection or subnet.metadata.name == cluster.node_switch
    return reachable and spec.vpc in ("", cluster.router) and not private


def local_networks(view: View, cluster: ClusterConfig, status: Status) -> LocalNetworks:
    subnets = list(_subnet_blocks(view, cluster))
    transit = list(_transit_blocks(status))
    services = [LocalBlock(block, "the Services") for block in service_ranges(view, cluster)]
    in_use = [*transit, *services]
    for node in view.list(NODES):
        in_use += _owned_blocks(",".join(node.internal_ips), f"node {node.metadata.name}")
    vpc = view.get(VPCS, cluster.router)
    if vpc is None:
        return LocalNetworks(subnets, [], in_use, [])
    routed: list[LocalBlock] = []
    unadvertised: list[LocalBlock] = []
    advertised = [local for local in subnets if local.advertised]
    for route in vpc.spec.static_routes:
        behind_pod = _leads_into(route, advertised)
        destinations = [LocalBlock(block, f"a static route of Vpc {cluster.router}", behind_pod) for block in _destinations(route)]
        if _leads_into(route, transit):
            unadvertised += destinations
        else:
            routed += destinations
    for peering in vpc.spec.vpc_peerings:
        link = _owned_blocks(peering.local_connect_ip, f"a peering of Vpc {cluster.router}")
        unadvertised += link
        in_use += link
        in_use += _subnets_behind(peering, vpc.spec.static_routes, view)
    return LocalNetworks(subnets, routed, in_use, unadvertised)


def _subnet_blocks(view: View, cluster: ClusterConfig) -> Iterator[LocalBlock]:
    """Yields the blocks of the Subnets that are or may be attached to the default Vpc's router."""
    for written in view.list(SUBNETS):
        # One that is not applied yet counts, too, so that it is on the deny list before its router port exists.
        subnet = view.applied_subnet(written.metadata.name) or written
        if subnet.spec.vpc in ("", cluster.router) or subnet.spec.vlan:
            for block in subnet.blocks:
                yield LocalBlock(block, f"Subnet {subnet.metadata.name}", is_advertised(subnet, cluster))


def _transit_blocks(status: Status) -> Iterator[LocalBlock]:
    for switch in status.switches:
        for address in switch.addresses:
            yield LocalBlock(net.network(address), f"transit switch {switch.name}")


def _owned_blocks(text: str, owner: str) -> list[LocalBlock]:
    return [LocalBlock(block, owner) for block in _blocks(text)]


def _leads_into(route: StaticRoute, networks: Iterable[LocalBlock]) -> bool:
    """Returns whether a next hop of *route* is in one of *networks*."""
    hops = _blocks(route.next_hop_ip)
    return any(any(map(network.block.covers, hops)) for network in networks)


def _destinations(route: StaticRoute) -> list[net.Network]:
    """Returns the blocks that ovn-ic would advertise for *route*."""
    if route.policy == "policySrc":
        return []
    return [block for block in _blocks(route.cidr) if block.prefix]  # ovn-ic advertises no default route


def _subnets_behind(peering: Peering, static_routes: Iterable[StaticRoute], view: View) -> Iterator[LocalBlock]:
    """The Subnets of the peered Vpc to which one of *static_routes* leads. Its other Subnets may overlap anything."""
    link = _blocks(peering.local_connect_ip)
    destinations = [
        block
        for route in static_routes
        if route.policy != "policySrc" and any(block.covers(hop) for block in link for hop in _blocks(route.next_hop_ip))
        for block in _blocks(route.cidr)
    ]
    for subnet in view.list(SUBNETS):
        for block in subnet.blocks if subnet.spec.vpc == peering.remote_vpc else ():
            if any(block.overlaps(destination) for destination in destinations):
                yield LocalBlock(block, f"Subnet {subnet.metadata.name} of Vpc {peering.remote_vpc}")


def deny_list(local: LocalNetworks) -> tuple[list[str], list[str]]:
    """The blocks that ovn-ic must not advertise, and a message for each that cannot be listed: an entry hides all blocks inside it."""
    advertised = net.Blocks()
    candidates = [*local.subnets, *local.routed, *local.unadvertised]
    for one in candidates:
        if one.advertised:
            advertised.add(str(one.block), [one.block])
    denied, messages = set(RESERVED), []
    for one in candidates:
        if one.advertised:
            continue
        inside = sorted(name for name in advertised.overlapping([one.block]) if one.block.covers(net.network(name)))
        if not inside:
            denied.add(one.block)
        elif one in local.routed:
            messages.append(f"{one.block} of {one.owner} is advertised to other clusters, because it contains {inside[0]}; narrow it")
    return [str(block) for block in sorted(denied)], messages


def decide(routes: Iterable[RemoteRoute], local: LocalNetworks, remote_blocks: Sequence[str]) -> Iterator[Decision]:
    """A block of this cluster always wins. Of two other clusters, the one that was seen first does. *remote_blocks*: the setting."""
    allowed = [net.network(block) for block in remote_blocks]
    taken, accepted = net.Blocks(), net.Blocks()
    for one in (*local.subnets, *local.in_use):
        taken.add(f"{one.block} of {one.owner}", [one.block])
    for route in routes:
        block, refusal = net.network(route.block), ""
        shadowed = [f"{one.block} of {one.owner}" for one in local.routed if block.covers(one.block)]
        if here := sorted(taken.overlapping([block])) or shadowed:
            refusal = f"it overlaps {here[0]} in this cluster; set disableInterConnection on that cluster's Subnet, or use other addresses"
        elif allowed and not any(outer.covers(block) for outer in allowed):
            refusal = "it is outside the setting remoteBlocks of the plugin interconnect; add it there if that cluster may have it"
        elif special := net.special(block):
            refusal = f"it overlaps {special}"
        elif elsewhere := sorted(name for name in accepted.overlapping([block]) if not name.endswith(f" of cluster {route.zone}")):
            refusal = f"it overlaps {elsewhere[0]}, which was there first; set disableInterConnection on one of the two Subnets"
        else:
            accepted.add(f"{block} of cluster {route.zone}", [block])
        yield Decision(route, block, refusal)


def _blocks(text: str) -> list[net.Network]:
    """The blocks and addresses in *text*. What cannot be read is left out: its own plugin tells the author."""
    blocks = []
    for part in text.split(","):
        with suppress(ValueError):
            address, _, length = part.strip().partition("/")
            if "." in length:  # a netmask
                length = str(net.address(length).value.bit_count())
            blocks.append(net.network(f"{address}/{length or net.BITS[net.address(address).version]}"))
    return blocks
