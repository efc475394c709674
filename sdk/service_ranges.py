"""The blocks from which Services get their ClusterIPs. List ``SERVICE_CIDRS`` in ``resource_kinds``, or on a node in ``node_kinds``."""

from __future__ import annotations

from contextlib import suppress

import msgspec

from ovnloom.core.base import net
from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.values import MapEntries
from ovnloom.core.kube.resource import Fields, Kind, Object
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.reading.view import View

__all__ = ["SERVICE_CIDRS", "outside_blocks", "outside_note", "service_ranges"]

_OF_API_SERVER = "kubernetes"  # the ServiceCIDR with its ``--service-cluster-ip-range``
_OUTSIDE = "ovnloom-outside:"  # begins keys in ``external_ids`` of the nodes' switch


class ServiceCidrSpec(Fields):
    cidrs: tuple[str, ...] = ()


class ServiceCidr(Object):
    spec: ServiceCidrSpec = msgspec.field(default_factory=ServiceCidrSpec)


SERVICE_CIDRS: Kind[ServiceCidr] = Kind(
    "networking.k8s.io",
    "v1",
    "servicecidrs",
    "ServiceCIDR",
    ServiceCidr,
    namespaced=False,
    optional=True,
    may_be_forbidden=True,
    render_if=lambda _: False,
)


def service_ranges(view: View, cluster: ClusterConfig) -> list[net.Network]:
    """Returns the blocks of all ServiceCIDRs in order, without those that another one covers.

    ``serviceCidr`` of the configuration stands in for the API server's own ServiceCIDR, which Kubernetes has from 1.33 on.
    """
    blocks: set[net.Network] = set()
    stated_families: set[int] = set()
    for service_cidr in view.list(SERVICE_CIDRS) if view.watches(SERVICE_CIDRS) else ():
        listed = _blocks(",".join(service_cidr.spec.cidrs))
        blocks.update(listed)
        if service_cidr.metadata.name == _OF_API_SERVER:
            stated_families = {block.version for block in listed}
    blocks.update(block for block in _blocks(cluster.service_cidr) if block.version not in stated_families)
    widest: list[net.Network] = []
    for block in sorted(blocks, key=lambda block: (block.version, block.first, block.prefix)):
        if not widest or not widest[-1].covers(block):
            widest.append(block)
    return widest


def outside_note(block: net.Network, cluster: ClusterConfig) -> MapEntries:
    """Notes that hosts outside have addresses in *block*, although it overlaps a range. Packets for it may leave the cluster."""
    return MapEntries(RowKey("Logical_Switch", cluster.node_switch), "external_ids", {f"{_OUTSIDE}{block}": "true"})


def outside_blocks(view: View, cluster: ClusterConfig) -> list[net.Network]:
    """Returns the blocks that have an ``outside_note``. Only for the controller."""
    keys = view.map_entries(RowKey("Logical_Switch", cluster.node_switch), "external_ids")
    return [net.network(key.removeprefix(_OUTSIDE)) for key in keys if key.startswith(_OUTSIDE)]


def _blocks(text: str) -> list[net.Network]:
    """Reads blocks with commas between them as Kubernetes does, and skips what is none."""
    blocks = []
    for cidr in text.split(","):
        with suppress(ValueError):
            blocks.append(net.sloppy_network(cidr.strip()))
    return blocks
