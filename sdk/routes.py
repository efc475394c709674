"""For a plugin that routes a Vpc's traffic. To read static routes, list ``ROUTED_VPCS`` in ``resource_kinds``."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from hashlib import sha256
from typing import Any, NamedTuple

import msgspec

from ovnloom.core.base import net
from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.values import Row
from ovnloom.core.kube.kinds import Subnet, Vpc, VpcSpec
from ovnloom.core.kube.names import localnet_port
from ovnloom.core.kube.resource import Fields, Kind
from ovnloom.core.ovn.keys import RowKey, Value
from ovnloom.core.reading.view import View
from ovnloom.sdk.bgp import learned_routes
from ovnloom.sdk.internal.ovn.reserved import reserve_priority

__all__ = [
    "ONLY_EXTRA",
    "ROUTED_VPCS",
    "PolicyRoute",
    "RoutedVpcSpec",
    "StaticRoute",
    "UnusedLink",
    "external_subnets",
    "static_routes",
    "untracked_at_localnet",
    "untracked_towards",
    "untranslated_note",
    "unused_link",
    "wanted_external_subnets",
]

ONLY_EXTRA = "ovnloom.io/only-extra-external-subnets"  # on Vpcs: "true": no port in the default external Subnet
# Low, and in the tier of NetworkPolicies: the source ranges of load balancers and all policies come first.
_UNTRACKED, _POLICY_TIER = reserve_priority("ACL", 900, "traffic between a physical network and a router"), 2


class StaticRoute(Fields):
    """An entry of ``spec.staticRoutes``, as its author wrote it: it may be invalid."""

    policy: str = ""
    cidr: str = ""
    next_hop_ip: str = msgspec.field(default="", name="nextHopIP")
    route_table: str = ""


class PolicyRoute(Fields):
    """An entry of ``spec.policyRoutes``, as its author wrote it: it may be invalid."""

    priority: int = 0
    match: str = ""
    action: str = ""
    next_hop_ip: str = msgspec.field(default="", name="nextHopIP")


class RoutedVpcSpec(VpcSpec, rename="camel"):
    """``spec`` of the objects of ``ROUTED_VPCS``."""

    static_routes: list[StaticRoute] = []
    policy_routes: list[PolicyRoute] = []


class RoutedVpc(Vpc):
    """A Vpc with its static routes and policies."""

    spec: RoutedVpcSpec = msgspec.field(default_factory=RoutedVpcSpec)


ROUTED_VPCS: Kind[RoutedVpc] = Kind("kubeovn.io", "v1", "vpcs", "Vpc", RoutedVpc, namespaced=False)


def static_routes(vpc: str, view: View) -> list[StaticRoute]:
    """The static routes of the Vpc *vpc*, and those that it has learned by BGP; none if it does not exist."""
    routed = view.get(ROUTED_VPCS, vpc)
    if routed is None:
        return []
    learned = (StaticRoute(cidr=str(block), next_hop_ip=str(next_hop)) for block, next_hop in learned_routes(routed, view))
    return [*routed.spec.static_routes, *learned]


def wanted_external_subnets(vpc: Any, cluster: ClusterConfig) -> list[str]:
    """Those that the Vpc *vpc*, of any struct, is in with ``enableExternal``. They may not exist."""
    extra = vpc.spec.extra_external_subnets
    default = () if extra and vpc.metadata.annotations.get(ONLY_EXTRA) == "true" else (cluster.external_subnet,)
    return list(dict.fromkeys((*default, *extra)))


def external_subnets(vpc: str, view: View, cluster: ClusterConfig) -> list[str]:
    """The external Subnets in which the router of *vpc* has a port."""
    routed = view.get(ROUTED_VPCS, vpc)
    names = wanted_external_subnets(routed, cluster) if routed else ()
    return [name for name in names if (lease := view.lease(view.vpc_ports(vpc, name)[0])) and lease.subnet == name]


class UnusedLink(NamedTuple):
    """*network* is for the column ``networks`` of a router's port, and *next_hop* is the only other address in it."""

    network: str
    next_hop: str


def unused_link(name: str, family: int) -> UnusedLink:
    """Derives two addresses from *name*, by which a policy can choose a port of the router. No packet contains them.

    They are from blocks that nobody uses: 240.0.0.0/4 (RFC 1112) and 100::/64 (RFC 6666).
    """
    number = int.from_bytes(sha256(name.encode()).digest()[:8], "big")
    own = 0xF000_0000 + 2 * (number % 0x7FF_FFFF) if family == 4 else (0x0100 << 112) + 2 * (number >> 1)
    return UnusedLink(f"{net.text(family, own)}/{net.BITS[family] - 1}", net.text(family, own + 1))


def untranslated_note(subnet: str) -> str:
    """For an SNAT rule whose Vpc has a port in the other external Subnet *subnet*."""
    return f"hosts and OvnFips in Subnet {subnet} are reached directly, without this SNAT, and may not reply; add an OvnSnatRule there"


def untracked_at_localnet(subnet: Subnet, mac: str, *, port: str = "") -> Iterator[Row]:
    """ACLs that exempt frames between the physical network of *subnet* and a router's *mac* from the switch's connection tracking.

    A switch with load balancers tracks and balances what passes its localnet port, so a request would be translated before the router
    sees it. A Subnet with ``acls`` or ``private`` gets none, because its own ACLs need the tracking.

    *port* is the router's switch port, if it is not one of OVN's: the switch would track what passes that, too.
    """
    for direction, side, end in (("from-lport", "inport", "dst"), ("to-lport", "outport", "src")):
        match = f'{side} == "{localnet_port(subnet.metadata.name)}" && eth.{end} == {mac}'
        yield from _untracked(subnet, direction, f'({match}) || {side} == "{port}"' if port else match)


def untracked_towards(subnet: Subnet, blocks: Iterable[net.Network]) -> Iterator[Row]:
    """ACLs for *blocks* that the physical gateway of *subnet* routes back to a router on its switch.

    That router reaches the Subnet's Pods directly, so the localnet port sees only their replies, and would drop them as invalid.
    """
    port = localnet_port(subnet.metadata.name)
    for block in blocks:
        yield from _untracked(subnet, "to-lport", f'outport == "{port}" && ip{block.version}.dst == {block}')


def _untracked(subnet: Subnet, direction: str, match: str) -> Iterator[Row]:
    if not subnet.spec.acls and not subnet.spec.private:
        columns: dict[str, Value] = {"direction": direction, "tier": _POLICY_TIER, "priority": _UNTRACKED, "action": "allow-stateless"}
        yield Row("ACL", {**columns, "match": match}, RowKey("Logical_Switch", subnet.metadata.name).column("acls"))
