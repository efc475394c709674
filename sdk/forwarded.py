"""For a plugin that forwards ports of external addresses to pods: which clients get no reply. List ``SUBNETS_BY_BALANCING`` in
``resource_kinds``.

A router recognizes a reply only by its source, so all replies from one port of a pod leave through one external Subnet. In a Vpc with
several of them, each object notes on the pod's switch port what it forwards. So objects of different plugins find each other.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from ovnloom.core import net
from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.values import MapEntries, RowKey
from ovnloom.core.kube.kinds import PODS, SUBNETS, Subnet
from ovnloom.core.names import in_ovn
from ovnloom.core.view import View
from ovnloom.sdk.translated import external_ports

__all__ = ["SUBNETS_BY_BALANCING", "Forwarded", "Rival", "notes", "rivals", "unserved_pods"]

_NOTE = "ovnloom-forwarded"  # begins the keys in ``external_ids``
_MAX_NAMED = 3  # Subnets in a message


def _vpc_without_balancing(subnet: Subnet) -> list[str]:
    return [subnet.spec.vpc] if subnet.spec.enable_lb is False and subnet.on_router and in_ovn(subnet.spec.provider) else []


SUBNETS_BY_BALANCING = replace(SUBNETS, indexes={**SUBNETS.indexes, "without balancing, in": _vpc_without_balancing})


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


def _on_ports(forwarded: Forwarded, view: View, cluster: ClusterConfig) -> Iterable[tuple[RowKey, str, int]]:
    """The sockets of pods, with their switch ports in place of their addresses."""
    found = set[tuple[RowKey, str, int]]()
    for protocol, address, port in forwarded.sockets if len(external_ports(forwarded.vpc, view, cluster)) > 1 else ():
        for subnet in view.overlapping_subnets(forwarded.vpc, [net.network(f"{address}/{128 if ':' in address else 32}")]):
            lease = view.holder(subnet.metadata.name, address)
            if lease and lease.uid and lease.in_ovn and lease.owner.resource == PODS.resource:
                found.add((RowKey("Logical_Switch_Port", lease.port), protocol, port))
    return sorted(found)
