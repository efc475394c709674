"""``spec.vpcPeerings``: a pair of ports between the routers of two Vpcs that name each other."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from hashlib import sha256
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from ovnloom.plugins.vpc.model import ROUTE_POLICIES, VPCS, NetworkSet, Peering, Vpc, block_of
from ovnloom.sdk import SUBNETS, Row, RowKey, Subnet, Value, View, net, reserve_priority, shown
from ovnloom.sdk.names import APPLIED_CIDR, in_ovn

TO_PEERS = reserve_priority("Logical_Router_Policy", 29600, "to the peers of a Vpc, before any egress path")
TO_PEERS_FROM_VLANS = reserve_priority("Logical_Router_Policy", 30055, "from pods on a VLAN to the peers of a Vpc, with overlayOnlyRouting")
EXAMPLE = "169.254.0.1/30"
LINK_LOCAL = net.network("fe80::/10")


class PeeringAddress(NamedTuple):
    """An address of ``localConnectIP``, and the network that it shares with the other side."""

    address: net.Address
    network: net.Network

    def __str__(self) -> str:
        return f"{self.address}/{self.network.prefix}"

    @property
    def is_link_local(self) -> bool:
        return LINK_LOCAL.contains(self.address)


def local_addresses(peering: Peering) -> tuple[PeeringAddress, ...]:
    """Parses ``localConnectIP``: one address for each family. Raises ``ValueError`` with a message to follow the field's name."""
    by_family: dict[int, PeeringAddress] = {}
    for text in peering.local_connect_ip.split(","):
        entry = text.strip()
        try:
            side = PeeringAddress(net.address(entry.partition("/")[0]), net.network(entry))
        except ValueError:
            raise ValueError(f"{shown(entry)} is not an address with a prefix length; write it like {EXAMPLE}") from None
        first, last = side.network.hosts
        if not first <= side.address.value <= last:
            mistake = "leaves no address for the peer" if first >= last else f"is not a host address: choose one inside {side.network}"
            raise ValueError(f"{side} {mistake}; write it like {EXAMPLE}")
        if side.address.version in by_family:
            raise ValueError(f"{side} is a second address of its family; give one")
        by_family[side.address.version] = side
    return tuple(by_family.values())


def problems(vpc: Vpc) -> Iterator[str]:
    """The errors that the peerings of *vpc* have regardless of other objects."""
    remotes: dict[str, int] = {}
    taken = net.Blocks()
    for index, peering in enumerate(vpc.spec.vpc_peerings):
        where, remote = f"spec.vpcPeerings[{index}]", peering.remote_vpc
        if not remote:
            yield f"{where}.remoteVpc: is missing; name the other Vpc"
        elif remote == vpc.metadata.name:
            yield f"{where}.remoteVpc: {shown(remote)} is this Vpc itself; name another one"
        elif (first := remotes.setdefault(remote, index)) != index:
            yield f"{where}.remoteVpc: {shown(remote)} is in spec.vpcPeerings[{first}], too; keep one of them"
        try:
            local = local_addresses(peering)
        except ValueError as error:
            yield f"{where}.localConnectIP: {error}"
            continue
        for side in (side for side in local if not side.is_link_local):
            if others := taken.overlapping([side.network]):
                yield f"{where}.localConnectIP: {side} is in the network of {others[0]}; each needs its own"
            taken.add(where, [side.network])


def overlaps(vpc: Vpc, view: View) -> Iterator[str]:
    """A message for each peering whose network overlaps a Subnet of *vpc*, or whose two Vpcs have overlapping Subnets."""
    if not vpc.spec.vpc_peerings:
        return
    local, local_blocks = _routed_subnets(view.select(SUBNETS, "vpc", vpc.metadata.name), view), net.Blocks()
    for name, blocks in local.items():
        local_blocks.add(name, blocks)
    for index, peering in enumerate(vpc.spec.vpc_peerings):
        where, remote = f"spec.vpcPeerings[{index}]", peering.remote_vpc
        for side in local_addresses(peering):
            if name := min(local_blocks.overlapping([side.network]), default=""):
                yield f"{where}.localConnectIP: {side} is in Subnet {name} of this Vpc; choose an unused network, such as {EXAMPLE}"
        remote_subnets = _routed_subnets(_possible_overlaps(remote, local, view), view) if local else {}
        for remote_name, remote_block in ((name, block) for name, blocks in remote_subnets.items() for block in blocks):
            if name := min(local_blocks.overlapping([remote_block]), default=""):
                block = next(block for block in local[name] if block.overlaps(remote_block))
                yield (
                    f"{where}: Subnet {name} ({block}) overlaps {remote_name} ({remote_block}) of Vpc {remote}; "
                    "only Vpcs whose Subnets do not overlap can be peers"
                )
                break


def peer_overlap_errors(subnet: Subnet, view: View, router: str) -> Iterator[str]:
    """A message if a new block of *subnet* overlaps a Subnet in a peer of its Vpc."""
    was_applied = APPLIED_CIDR in subnet.metadata.annotations or view.addresses_in_use(subnet.metadata.name)
    if (was_applied and {*subnet.current_blocks} <= {*subnet.applied_blocks}) or not subnet.on_router or not in_ovn(subnet.spec.provider):
        return
    vpc = view.get(VPCS, subnet.spec.vpc or router)
    for peering in vpc.spec.vpc_peerings if vpc else ():
        if vpc and _reverse_peering(vpc, peering, view):
            for name, blocks in _routed_subnets(view.overlapping_subnets(peering.remote_vpc, subnet.current_blocks), view).items():
                if block := next((block for block in blocks if any(map(block.overlaps, subnet.current_blocks))), None):
                    yield (
                        f"spec.cidrBlock: {subnet.spec.cidr_block} overlaps {block} of Subnet {name} in Vpc {peering.remote_vpc}, "
                        f"which is a peer of Vpc {vpc.metadata.name}; choose another block"
                    )
                    return


def remote_problems(vpc: Vpc, view: View) -> Iterator[str]:
    """A message for each peering whose remote Vpc is missing, does not peer back, or has an address that does not fit."""
    name = vpc.metadata.name
    for index, peering in enumerate(vpc.spec.vpc_peerings):
        where, remote, local = f"spec.vpcPeerings[{index}]", peering.remote_vpc, local_addresses(peering)
        if view.get(VPCS, remote) is None:
            yield f"{where}.remoteVpc: there is no Vpc {shown(remote)}; create it or name another"
        elif (reverse := _reverse_peering(vpc, peering, view)) is None:
            suggested = ",".join(_suggested_remote_address(side) for side in local)
            yield (
                f"{where}: Vpc {remote} does not peer with this Vpc yet; add {{remoteVpc: {name}, localConnectIP: {suggested!r}}} "
                "to its spec.vpcPeerings"
            )
        else:
            try:
                remote_addresses = local_addresses(reverse)
            except ValueError:  # reported on the other Vpc
                continue
            if {side.network for side in local} != {side.network for side in remote_addresses}:
                yield (
                    f"{where}.localConnectIP: {_text(local)} and {_text(remote_addresses)} of Vpc {remote} are not in one network; "
                    f"write {_suggested_remote_address(local[0])} there, or change this one"
                )
            elif same := {side.address for side in local} & {side.address for side in remote_addresses}:
                yield f"{where}.localConnectIP: {min(map(str, same))} is also used by Vpc {remote}; give each side its own"


def without_link_local(vpc: Vpc, view: View) -> Vpc:
    """*vpc* with unique local addresses in place of the link-local ones of its peerings, also where those are next hops.

    Every port of a router is in fe80::/64, so OVN would send to such a next hop by any of them, and a policy cannot name a port.
    A next hop that no peer has, or several, stays as it is.
    """
    name, peerings, peers_at = vpc.metadata.name, list[Peering](), dict[net.Address, list[str]]()
    for peering in vpc.spec.vpc_peerings:
        local, remote = local_addresses(peering), peering.remote_vpc
        sides = [_unique_local(name, remote) if side.is_link_local else side for side in local]
        peerings.append(replace(peering, local_connect_ip=_text(sides)))
        if any(side.is_link_local for side in local) and (reverse := _reverse_peering(vpc, peering, view)):
            with suppress(ValueError):  # reported on the other Vpc
                for side in (side for side in local_addresses(reverse) if side.is_link_local):
                    peers_at.setdefault(side.address, []).append(remote)
    if peerings == vpc.spec.vpc_peerings:
        return vpc

    def next_hop(text: str) -> str:
        peers = peers_at.get(net.address(text), ()) if net.is_address(text) else ()
        return str(_unique_local(peers[0], name).address) if len(peers) == 1 else text

    routes = [replace(route, next_hop_ip=next_hop(route.next_hop_ip)) for route in vpc.spec.static_routes]
    policy_routes = [replace(policy, next_hop_ip=",".join(map(next_hop, policy.next_hops))) for policy in vpc.spec.policy_routes]
    return replace(vpc, spec=replace(vpc.spec, vpc_peerings=peerings, static_routes=routes, policy_routes=policy_routes))


def router_ports(vpc: Vpc, view: View) -> Iterator[Row]:
    """The router's port for each peering."""
    name = vpc.metadata.name
    for peering in vpc.spec.vpc_peerings:
        columns: dict[str, Value] = {
            "name": view.vpc_ports(name, peering.remote_vpc)[0],
            "networks": frozenset(map(str, local_addresses(peering))),
            "peer": view.vpc_ports(peering.remote_vpc, name)[0],
            "external_ids": {"lr": name},
        }
        yield Row("Logical_Router_Port", columns, RowKey("Logical_Router", name).column("ports"))


def policies(vpc: Vpc, subnets: Iterable[Subnet]) -> Iterator[Row]:
    """Allows traffic to peers before other policies reroute it out of the Vpc. *subnets* are those of *vpc*."""
    underlay = [
        subnet for subnet in subnets if subnet.on_router and not subnet.routed_by_vpc and subnet.spec.u2o_features.overlay_only_routing
    ]
    for block in dict.fromkeys(_peer_destinations(vpc)):
        ip = f"ip{block.version}"
        yield _allow(vpc, TO_PEERS, f"{ip}.dst == {block}")
        for source in (source for subnet in underlay for source in subnet.blocks if source.version == block.version):
            yield _allow(vpc, TO_PEERS_FROM_VLANS, f"{ip}.src == {source} && {ip}.dst == {block}")


def networks(vpc: Vpc) -> Sequence[net.Network]:
    """The networks of ``localConnectIP`` of all peerings."""
    return [side.network for peering in vpc.spec.vpc_peerings for side in local_addresses(peering)]


def _peer_destinations(vpc: Vpc) -> Iterator[net.Network]:
    """The networks that are routed to peers. A default route is left out: it must not bypass the egress policies."""
    shared = networks(vpc)
    yield from shared
    peering_networks = NetworkSet(shared)
    for route in vpc.spec.static_routes if shared else ():
        block = block_of(route.cidr)
        if block.prefix and ROUTE_POLICIES[route.policy] == "dst-ip" and route.next_hop_ip in peering_networks:
            yield block


def _allow(vpc: Vpc, priority: int, match: str) -> Row:
    columns: dict[str, Value] = {"priority": priority, "match": match, "action": "allow"}
    return Row("Logical_Router_Policy", columns, RowKey("Logical_Router", vpc.metadata.name).column("policies"))


def _routed_subnets(subnets: Iterable[Subnet], view: View) -> dict[str, tuple[net.Network, ...]]:
    """The applied blocks of those *subnets* that are attached to their router, by name."""
    attached = (subnet.metadata.name for subnet in subnets if subnet.on_router and in_ovn(subnet.spec.provider))
    return {name: applied.blocks for name in attached if (applied := view.applied_subnet(name))}


def _possible_overlaps(remote: str, local: Mapping[str, Sequence[net.Network]], view: View) -> list[Subnet]:
    """Subnets of the Vpc *remote*, by name, among them all that overlap the *local* blocks. It costs as much as the smaller side."""
    subnets = list(islice(view.scan(SUBNETS, "vpc", remote), len(local) + 1))
    if len(subnets) > len(local):
        subnets = [subnet for blocks in local.values() for subnet in view.overlapping_subnets(remote, blocks)]
    return sorted(subnets, key=lambda subnet: subnet.metadata.name)


def _reverse_peering(vpc: Vpc, peering: Peering, view: View) -> Peering | None:
    other = view.get(VPCS, peering.remote_vpc)
    return next((reverse for reverse in other.spec.vpc_peerings if reverse.remote_vpc == vpc.metadata.name), None) if other else None


def _unique_local(vpc: str, remote: str) -> PeeringAddress:
    """The address of *vpc* in a /126 of fd00::/8 that follows from the two names."""
    digest = sha256("/".join(sorted((vpc, remote))).encode()).digest()
    address = net.text(6, int.from_bytes(b"\xfd" + digest[:15]) & ~3 | (1 if vpc < remote else 2))
    return PeeringAddress(net.address(address), net.network(f"{address}/126"))


def _suggested_remote_address(side: PeeringAddress) -> str:
    """Another address in the network of *side*, as the other side could write it."""
    first, last = side.network.hosts
    value = side.address.value + 1 if side.address.value < last else first
    return f"{net.text(side.address.version, value)}/{side.network.prefix}"


def _text(addresses: Iterable[PeeringAddress]) -> str:
    return ",".join(map(str, addresses))
