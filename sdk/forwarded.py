"""For a plugin that forwards ports of external addresses to pods: which clients get no reply. List ``SUBNETS_BY_BALANCING``,
``NODES_BY_DATAPATH`` and ``PEERED_VPCS`` in ``resource_kinds``.

A router recognizes a reply only by its source, so all replies from one port of a pod leave through one external Subnet. In a Vpc with
several of them, each object notes on the pod's switch port what it forwards. So objects of different plugins find each other.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

import msgspec

from ovnloom.core.base import net
from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.values import MapEntries
from ovnloom.core.kube.kinds import NODES, PODS, SUBNETS, VPCS, Node, Subnet, Vpc
from ovnloom.core.kube.names import in_ovn
from ovnloom.core.kube.resource import Fields, Kind
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.reading.view import View
from ovnloom.sdk.names import POD_MTU, USERSPACE_DATAPATH
from ovnloom.sdk.routes import RoutedVpcSpec
from ovnloom.sdk.services import unchecked_endpoints
from ovnloom.sdk.translated import external_ports
from ovnloom.sdk.workloads import filter_note, filtered_by

__all__ = [
    "NODES_BY_DATAPATH",
    "PEERED_VPCS",
    "SUBNETS_BY_BALANCING",
    "Forwarded",
    "Rival",
    "balancer_group",
    "filter_note",
    "filtered_by",
    "lost_in_userspace",
    "narrow_subnets",
    "notes",
    "rivals",
    "unchecked_endpoints",
    "unserved_hosts",
    "unserved_peers",
    "unserved_pods",
]

_NOTE = "ovnloom-forwarded"  # begins the keys in ``external_ids``
_MAX_NAMED = 3  # Subnets in a message


def _vpc_without_balancing(subnet: Subnet) -> list[str]:
    return [subnet.spec.vpc] if subnet.spec.enable_lb is False and subnet.on_router and in_ovn(subnet.spec.provider) else []


def _vpc_off_router(subnet: Subnet) -> list[str]:
    return [subnet.spec.vpc] if subnet.spec.enable_lb is not False and not subnet.on_router and in_ovn(subnet.spec.provider) else []


def _vpc_with_mtu(subnet: Subnet) -> list[str]:
    return [subnet.spec.vpc] if subnet.spec.mtu > 0 and subnet.on_router else []


def _datapath(node: Node) -> list[str]:
    return ["userspace"] if node.metadata.annotations.get(USERSPACE_DATAPATH) == "true" else []


NODES_BY_DATAPATH = replace(NODES, indexes={**NODES.indexes, "datapath": _datapath})
SUBNETS_BY_BALANCING = replace(
    SUBNETS,
    indexes={
        **SUBNETS.indexes,
        "without balancing, in": _vpc_without_balancing,
        "off router, in": _vpc_off_router,
        "with mtu, in": _vpc_with_mtu,
    },
)


def balancer_group(vpc: str, view: View, *, routed: bool = False) -> RowKey:
    """The group that puts a load balancer on the switches of *vpc*. The plugin ``service`` owns it.

    *routed* leaves out VLANs on which the router has no port. Their Pods and gateways have no path to a backend in the overlay, so they
    must ask an external address as other hosts do.
    """
    return RowKey("Load_Balancer_Group", f"routed-{vpc}" if routed and view.select(SUBNETS, "off router, in", vpc) else f"cluster-{vpc}")


class _Peering(Fields):
    remote_vpc: str = ""
    local_connect_ip: str = msgspec.field(default="", name="localConnectIP")


class _PeeredVpcSpec(RoutedVpcSpec, rename="camel"):
    vpc_peerings: list[_Peering] = []


class PeeredVpc(Vpc):
    """A Vpc with its static routes and peerings."""

    spec: _PeeredVpcSpec = msgspec.field(default_factory=_PeeredVpcSpec)


PEERED_VPCS: Kind[PeeredVpc] = Kind("kubeovn.io", "v1", "vpcs", "Vpc", PeeredVpc, namespaced=False)


class Forwarded(NamedTuple):
    """The object *by*, as messages name it, forwards from the external *subnet* to *sockets* in *vpc*: protocol, address and port."""

    by: str
    vpc: str
    subnet: str
    sockets: Collection[tuple[str, str, int]]


class Rival(NamedTuple):
    """The object *by* forwards from the external *subnet* to *port*, which is like ``80/tcp``."""

    by: str
    subnet: str
    port: str

    def __str__(self) -> str:
        return (
            f"{self.by} leads to port {self.port} of the same Pod from Subnet {self.subnet}, and replies leave through one Subnet only, "
            "so the clients of one of the two get none; use one Subnet, or another port of the Pod"
        )


def notes(forwarded: Forwarded, view: View, cluster: ClusterConfig) -> Iterator[MapEntries]:
    """Return these, so that ``rivals`` finds the object."""
    for switch_port, protocol, port in _on_ports(forwarded, view, cluster):
        yield MapEntries(switch_port, "external_ids", {f"{_NOTE} {port}/{protocol} {forwarded.by}": forwarded.subnet})


def rivals(forwarded: Forwarded, view: View, cluster: ClusterConfig) -> list[Rival]:
    """The objects that forward to the same sockets from another Subnet. A socket without a protocol stands for all of its address."""
    found = set[Rival]()
    for switch_port, protocol, port in _on_ports(forwarded, view, cluster):
        for key, subnet in view.map_entries(switch_port, "external_ids").items():
            if key.startswith(f"{_NOTE} {port}/{protocol} " if protocol else f"{_NOTE} ") and subnet != forwarded.subnet:
                _, its_port, by = key.split(" ", 2)
                found.add(Rival(by, subnet, its_port))
    return sorted(found)


def unserved_pods(vpc: str, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A message if Pods of *vpc* cannot use its forwarded addresses. Their own switch would have to translate these."""
    names = sorted(
        {subnet.metadata.name for subnet in view.select(SUBNETS_BY_BALANCING, "without balancing, in", vpc)} - {cluster.node_switch}
    )
    if names:
        listed = ", ".join(names[:_MAX_NAMED]) + (" and others" if len(names) > _MAX_NAMED else "")
        yield f"Pods in Subnet {listed} may get no reply at this address, because of spec.enableLb: false; set that to true"


def unserved_peers(vpc: str, view: View) -> Iterator[str]:
    """A message if peers leave through *vpc*. Its router forwards a port only for what arrives on the gateway node."""
    hub = view.get(PEERED_VPCS, vpc)
    for peering in hub.spec.vpc_peerings if hub else ():
        own = {address.partition("/")[0].strip() for address in peering.local_connect_ip.split(",")}
        peer = view.get(PEERED_VPCS, peering.remote_vpc)
        routes = peer.spec.static_routes if peer and not peer.spec.enable_external else ()
        if any(route.next_hop_ip in own and (route.cidr.endswith("/0") or route.policy == "policySrc") for route in routes):
            yield f"peers that leave through this Vpc, such as {peering.remote_vpc}, get no reply; use the target's address or an OvnFip"
            return


def narrow_subnets(vpc: str, view: View) -> list[Subnet]:
    """The Subnets with an ``mtu`` behind the external addresses of *vpc*: its own, and those of peers that have no external port."""
    hub = view.get(PEERED_VPCS, vpc)
    peers = (view.get(PEERED_VPCS, peering.remote_vpc) for peering in (hub.spec.vpc_peerings if hub else ()))
    names = [vpc, *(peer.metadata.name for peer in peers if peer and not peer.spec.enable_external)]
    return [subnet for name in names for subnet in view.select(SUBNETS_BY_BALANCING, "with mtu, in", name)]


def unserved_hosts(vpc: str, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A message if the router of the custom *vpc* has a port in a VLAN of Pods. It answers hosts there by that port, without NAT."""
    if vpc != cluster.router and (blocks := view.interconnected_blocks(vpc)):
        listed = ", ".join(map(str, blocks[:_MAX_NAMED])) + (" and others" if len(blocks) > _MAX_NAMED else "")
        yield f"hosts in {listed} get no reply, because of u2oInterconnection; let them ask the target, by a route to the router's address"


def lost_in_userspace(vpc: str, view: View, *, balanced: bool, udp: bool) -> Iterator[str]:
    """Messages about what Pods lose at an external address of *vpc*, if nodes have that datapath. *balanced*: it forwards single ports."""
    if (node := next(view.scan(NODES_BY_DATAPATH, "datapath", "userspace"), None)) is None:
        return
    # The router's external port has the smallest MTU of the Vpc, and that datapath fails to translate the ICMPv6 error which names it.
    sizes = [subnet.spec.mtu for subnet in narrow_subnets(vpc, view)] if udp else []
    usual = node.metadata.annotations.get(POD_MTU, "")
    if sizes and usual.isdecimal() and min(sizes) < int(usual[:6]):
        yield (
            f"on the userspace datapath and with IPv6, Pods may lose UDP packets above {min(sizes)} bytes at this address, "
            "the smallest mtu in this Vpc"
        )
    # It recirculates a packet at most eight times, which is too few for the NAT of two routers and a load balancer.
    if balanced and any(other.spec.enable_external for other in view.list(VPCS) if other.metadata.name != vpc):
        yield "on the userspace datapath, Pods behind the NAT of another Vpc with the same gateway node may get no reply; use an OvnFip"


def _on_ports(forwarded: Forwarded, view: View, cluster: ClusterConfig) -> Iterable[tuple[RowKey, str, int]]:
    """The sockets of pods, with their switch ports in place of their addresses."""
    found = set[tuple[RowKey, str, int]]()
    for protocol, address, port in forwarded.sockets if len(external_ports(forwarded.vpc, view, cluster)) > 1 else ():
        for subnet in view.overlapping_subnets(forwarded.vpc, [net.network(f"{address}/{128 if ':' in address else 32}")]):
            lease = view.holder(subnet.metadata.name, address)
            if lease and lease.uid and lease.in_ovn and lease.owner.resource == PODS.resource:
                found.add((RowKey("Logical_Switch_Port", lease.port), protocol, port))
    return sorted(found)
