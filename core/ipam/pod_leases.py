"""The leases of a pod, in each of its networks."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from ovnloom.core.kube.attachments import (
    recorded_providers,
)
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.kube.names import (
    DEFAULT_PROVIDER,
    pod_or_vm_uid,
    port_of,
)
from ovnloom.core.kube.resource import Key

if TYPE_CHECKING:
    from ovnloom.core.desired.values import AddressLease
    from ovnloom.core.ipam.allocator import Ipam


def leases_of(pod: Pod, ipam: Ipam) -> list[AddressLease]:
    """The addresses of *pod* in each of its networks, those of ``eth0`` first. Other plugins' ports are not among them."""
    meta = pod.metadata
    uid, ports = pod_or_vm_uid(meta), ipam.ports_of.get(Key(PODS.resource, meta.namespace, meta.name), ())
    return [lease for port in ports if (lease := ipam.lease(port)) and lease.uid == uid and lease.port == port_of(meta, lease.provider)]


def leases_held_for(pod: Pod, ipam: Ipam) -> list[AddressLease]:
    """As ``leases_of``. For a pod that has not been rendered since the controller started: the leases kept for its ports."""
    if leases := leases_of(pod, ipam):
        return leases
    meta = pod.metadata
    held = {provider: ipam.lease(port_of(meta, provider)) for provider in (DEFAULT_PROVIDER, *recorded_providers(meta.annotations))}
    return [replace(lease, provider=provider) for provider, lease in held.items() if lease]


def is_in(lease: AddressLease, networks: Iterable[str]) -> bool:
    """Whether *lease* is for an interface in one of *networks*: ``ovn``, or ``NAME.NAMESPACE`` of a NetworkAttachmentDefinition."""
    return any(
        lease.provider == network or (network != DEFAULT_PROVIDER and f"{lease.provider}.".startswith(f"{network}.{DEFAULT_PROVIDER}."))
        for network in networks
    )
