"""For a plugin whose addresses a Vpc's router serves and BGP announces. The plugin ``speaker`` defines these kinds.

A *routed pool* is a Subnet whose addresses are on no VLAN. The physical network routes each of them to the port that a Vpc has in an
external Subnet, so a failover of that port changes no route.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple

from ovnloom.core.desired.values import AddressLease, ManagedObject
from ovnloom.core.kube.fields import Field
from ovnloom.core.kube.kinds import IPS, Subnet
from ovnloom.core.kube.names import LONGEST_NAME, OWNER_UID, truncate_with_hash
from ovnloom.core.kube.resource import Fields, Key, Kind, Object
from ovnloom.core.kube.schema import Crd
from ovnloom.core.ovn.keys import RowKey
from ovnloom.sdk import net

if TYPE_CHECKING:
    from ovnloom.core.reading.view import View

__all__ = [
    "BGP_ROUTES",
    "BGP_SPEAKERS",
    "LEARNED_BY",
    "LEARN_ROUTES",
    "NO_GATEWAY",
    "POOL_PROVIDER",
    "ROUTED_THROUGH",
    "BgpRoute",
    "BgpSpeaker",
    "LearnedRoute",
    "announce",
    "describe_route",
    "external_subnet_of",
    "is_routed_pool",
    "learned_routes",
    "route_name",
    "why_pool_is_unusable",
]

POOL_PROVIDER = "routed.ovnloom"  # ``spec.provider`` of a routed pool
ROUTED_THROUGH = "ovnloom.io/routed-through"  # on routed pools and Vpcs: the external Subnet that has the next hops
LEARN_ROUTES = "ovnloom.io/learn-routes"  # on Vpcs: the blocks within which it takes routes from BGP
LEARNED_BY = "ovnloom-learned-by"  # in ``external_ids`` of a learned route: the protocol
NO_GATEWAY = "ovnloom-no-gateway"  # in ``external_ids`` of an external port while none of its gateway nodes works


class BgpRouteSpec(Fields):
    prefixes: Annotated[str, Field("CIDR blocks, separated by commas.")] = ""
    next_hops: Annotated[str, Field("The addresses of the Vpc's external port, one of each family.")] = ""
    vpc: Annotated[str, Field("The Vpc that the routes lead to.")] = ""
    subnet: Annotated[str, Field("The external Subnet of the next hops.")] = ""


class BgpRoute(Object):
    """Routes that every speaker announces. The controller writes it, and deletes it while they do not work."""

    spec: BgpRouteSpec = BgpRouteSpec()

    @property
    def routes(self) -> dict[net.Network, net.Address]:
        """The next hop of each prefix. What cannot be read is left out."""
        hops = {address.version: address for address in map(net.literal, self.spec.next_hops.split(",")) if address}
        return {block: hops[block.version] for block in _blocks(self.spec.prefixes) if block.version in hops}


class BgpSpeakerStatus(Fields):
    learned_routes: Annotated[tuple[str, ...], Field("Each as PREFIX via NEXT-HOP.")] = ()


class BgpSpeaker(Object):
    """What the speaker on the Node of this name has learned."""

    status: BgpSpeakerStatus = BgpSpeakerStatus()


_WRITTEN = ("create", "patch", "delete")
BGP_ROUTES = Kind(
    "ovnloom.io",
    "v1",
    "bgp-routes",
    "BgpRoute",
    BgpRoute,
    namespaced=False,
    optional=True,
    render_if=lambda route: False,
    crd=Crd(columns={"Prefixes": ".spec.prefixes", "NextHops": ".spec.nextHops", "Vpc": ".spec.vpc"}, verbs=_WRITTEN),
)
BGP_SPEAKERS = Kind(
    "ovnloom.io",
    "v1",
    "bgp-speakers",
    "BgpSpeaker",
    BgpSpeaker,
    namespaced=False,
    optional=True,
    render_if=lambda speaker: False,
    crd=Crd(verbs=_WRITTEN),
)


class LearnedRoute(NamedTuple):
    block: net.Network
    next_hop: net.Address


def is_routed_pool(subnet: Subnet) -> bool:
    """Returns whether *subnet* is a routed pool."""
    return subnet.spec.provider == POOL_PROVIDER


def external_subnet_of(subnet: str, view: View) -> str:
    """Returns the Subnet in which a router serves the addresses of *subnet*: itself, unless it is a routed pool."""
    pool = view.applied_subnet(subnet)
    return pool.metadata.annotations.get(ROUTED_THROUGH, "").strip() if pool and is_routed_pool(pool) else subnet


def why_pool_is_unusable(pool: Subnet, view: View) -> str:
    """Says why no router can serve the addresses of the routed *pool*; empty if one can."""
    name = pool.metadata.name
    if not view.watches(BGP_ROUTES):
        return f"Subnet {name} is a routed pool, and nothing announces its addresses; enable the plugin speaker"
    if view.applied_subnet(external_subnet_of(name, view)) is None:
        return f"the routed pool {name} has no external Subnet; name one in its annotation {ROUTED_THROUGH}"
    return ""


def route_name(owner: Key) -> str:
    """Returns the name of the BgpRoute of *owner*, such as ``ovn-eips.web``."""
    parts = (owner.resource.partition(".")[0], owner.name, owner.namespace)
    return truncate_with_hash(".".join(filter(None, parts)), LONGEST_NAME)


def announce(owner: Key, addresses: Iterable[str], vpc: str, subnet: str, view: View) -> Iterator[ManagedObject]:
    """Yields the BgpRoute to *addresses* or blocks through the port of *vpc* in the external *subnet*, while that has a gateway node.

    Return it from ``desired_state`` of *owner*, and only while the router serves them.
    """
    port = _working_port(vpc, subnet, view)
    if port is None or not view.watches(BGP_ROUTES):
        return
    families = {net.address(address).version for address in port.addresses}
    blocks = [str(block) for block in map(net.block_of, addresses) if block.version in families]
    if not blocks:
        return
    name = route_name(owner)
    spec = {"prefixes": ",".join(blocks), "nextHops": port.text, "vpc": vpc, "subnet": subnet}
    metadata = {"name": name, "annotations": {OWNER_UID: view.rendered_uid}}
    manifest = {"apiVersion": BGP_ROUTES.api_version, "kind": BGP_ROUTES.kind, "metadata": metadata, "spec": spec}
    yield ManagedObject(Key(BGP_ROUTES.resource, "", name), manifest)


def describe_route(owner: Key, view: View) -> str:
    """Says how the addresses of *owner* are announced, for ``explain``; empty if they are not."""
    route = view.get(BGP_ROUTES, route_name(owner)) if view.watches(BGP_ROUTES) else None
    if route is None:
        return ""
    listed = ", ".join(f"{block} via {next_hop}" for block, next_hop in route.routes.items())
    return f"BGP announces {listed}, the router of Vpc {route.spec.vpc} in Subnet {route.spec.subnet} (BgpRoute {route.metadata.name})"


def learned_routes(vpc: Any, view: View) -> list[LearnedRoute]:
    """Returns the routes that *vpc*, of any struct, takes from the speakers. Its own Subnets and static routes come first.

    A next hop outside its external Subnet, such as a router's address in the nodes' network, stands for the gateway of that Subnet.
    """
    annotations, name = vpc.metadata.annotations, vpc.metadata.name
    wanted = _blocks(annotations.get(LEARN_ROUTES, ""))
    external = view.applied_subnet(annotations.get(ROUTED_THROUGH, "").strip()) if wanted and view.watches(BGP_SPEAKERS) else None
    if external is None or _port(name, external.metadata.name, view) is None:
        return []
    static = _blocks(",".join(route.cidr for route in vpc.spec.static_routes if route.policy != "policySrc" and not route.route_table))
    routes = set()
    for block, next_hop in _heard(view):
        if not any(one.covers(block) for one in wanted) or block in static or _is_inside(block, name, external, view):
            continue
        if hop := _next_hop_in(external, next_hop, block.version):
            routes.add(LearnedRoute(block, hop))
    return sorted(routes)


def _heard(view: View) -> set[LearnedRoute]:
    texts = {text for speaker in view.list(BGP_SPEAKERS) for text in speaker.status.learned_routes}
    routes = set()
    for text in texts:
        prefix, _, next_hop = text.partition(" via ")
        with suppress(ValueError):
            routes.add(LearnedRoute(net.network(prefix), net.address(next_hop)))
    return routes


def _is_inside(block: net.Network, vpc: str, external: Subnet, view: View) -> bool:
    """Returns whether *block* would take traffic from a network in which the router has a port."""
    connected = (external, *view.overlapping_subnets(vpc, [block]))
    return any(own.covers(block) for subnet in connected for own in subnet.blocks)


def _next_hop_in(external: Subnet, heard: net.Address, family: int) -> net.Address | None:
    for block, gateway in external.gateways.items():
        if block.version == family:
            return heard if block.contains(heard) else net.literal(gateway)
    return None


def _port(vpc: str, subnet: str, view: View) -> AddressLease | None:
    """Returns the addresses of the port that *vpc* has in *subnet*, if a node hosts it."""
    name = view.vpc_ports(vpc, subnet)[0]
    lease, ip = view.lease(name), view.get(IPS, name)
    return lease if lease and lease.subnet == subnet and ip and ip.spec.node_name else None


def _working_port(vpc: str, subnet: str, view: View) -> AddressLease | None:
    lease = _port(vpc, subnet, view)
    if lease is None or NO_GATEWAY in view.map_entries(RowKey("Logical_Router_Port", lease.port), "external_ids"):
        return None
    return lease


def _blocks(text: str) -> list[net.Network]:
    blocks = []
    for part in text.split(","):
        with suppress(ValueError):  # the plugin speaker tells the author
            blocks.append(net.block_of(part.strip()))
    return blocks
