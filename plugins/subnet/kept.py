"""Addresses that stay while their pod is gone: those of StatefulSets' pods and of virtual machines, until the next pod, and reservations.

Anyone who can create Pods can name any owner. So a Namespace keeps only so many.
"""

from __future__ import annotations

from ovnloom.plugins.subnet import reservations
from ovnloom.plugins.subnet.kubevirt import VIRTUAL_MACHINES
from ovnloom.plugins.subnet.machines import pods_of_machine
from ovnloom.plugins.subnet.model import KEPT_FOR
from ovnloom.plugins.subnet.owners import is_in
from ovnloom.sdk import PODS, STATEFULSETS, AddressRequest, Ip, Key, StatefulSet, View, register_limit
from ovnloom.sdk.names import DEFAULT_PROVIDER, machine_of

KEPT = register_limit("Namespace", "its StatefulSets and VirtualMachines", "addresses kept for pods that are gone", 1_000)


def is_kept(ip: Ip, view: View) -> bool:
    """Whether the address of *ip* is kept for a pod that does not have it now. That ends when the pod runs on a node and has the lease."""
    return _is_waiting(ip, view) and (ip.reserved or _has_room(ip, view))


def request(ip: Ip, view: View) -> AddressRequest:
    """Requests the addresses that ``is_kept`` says are kept."""
    if ip.reserved:
        return reservations.request(ip, view)
    port, spec = ip.metadata.name, ip.spec
    provider = reservations.provider_of(ip)
    return AddressRequest(
        port, (spec.subnet,), ip.addresses, spec.mac_address, recorded=True, sticky=True, kept_in=spec.namespace, provider=provider
    )


def warn_if_not_kept(ip: Ip, view: View) -> None:
    """Tells the author of the StatefulSet or virtual machine if the address is given back because there are too many."""
    if ip.reserved or view.lease(ip.metadata.name) is None or not _is_waiting(ip, view) or _has_room(ip, view):
        return
    namespace, pod = reservations.pod_of(ip)
    is_machine = ip.spec.pod_type == "VirtualMachine"
    owner = Key(VIRTUAL_MACHINES.resource, namespace, pod) if is_machine else Key(STATEFULSETS.resource, namespace, pod.rpartition("-")[0])
    message = (
        f"Namespace {namespace} has reached its limit of {KEPT.most:,} addresses for pods that are gone, so the next pod gets a new one. "
        "Start the pods or delete their owners, or have the address reserved by an IP object"
    )
    view.warn(message, "AddressNotKept", about=owner)


def _has_room(ip: Ip, view: View) -> bool:
    kept = view.kept_ports(ip.spec.namespace)
    return len(kept) < KEPT.most or ip.metadata.name in kept


def _is_waiting(ip: Ip, view: View) -> bool:
    """Whether there may be a next pod for the address of *ip*, and none has it now."""
    if not ip.reserved and ip.spec.pod_type not in ("StatefulSet", "VirtualMachine"):
        return False
    (namespace, pod), port = reservations.pod_of(ip), ip.metadata.name
    machines = pods_of_machine(namespace, pod, view)
    existing, lease = view.get(PODS, pod, namespace), view.lease(port)
    if existing and (
        machine_of(existing.metadata) or (ip.spec.pod_type == "VirtualMachine" and view.get(VIRTUAL_MACHINES, pod, namespace))
    ):
        existing = None  # it only has the name
    if lease and existing and existing.metadata.uid == lease.uid:
        return False
    if any(held.port == port for other in machines for held in view.leases(other)):  # a pod of the same run may still wait for it
        return False
    if ip.reserved:
        return True
    provider = reservations.provider_of(ip)
    if provider != DEFAULT_PROVIDER and any(other and not is_in(other, provider, view) for other in (existing, *machines)):
        return False
    if ip.spec.pod_type == "VirtualMachine":  # without KubeVirt there is none, whatever owner a pod names
        machine = view.get(VIRTUAL_MACHINES, pod, namespace)
        return machine is not None and not machine.metadata.deletion_timestamp
    name, _, ordinal = pod.rpartition("-")
    holder: StatefulSet | None = view.get(STATEFULSETS, name, namespace)
    if holder is None or holder.metadata.deletion_timestamp or not ordinal.isdigit():
        return False
    if ip.metadata.annotations.get(KEPT_FOR, holder.metadata.uid) != holder.metadata.uid:  # another one had this name
        return False
    start = holder.spec.ordinals.start if holder.spec.ordinals else 0
    return start <= int(ordinal) < start + holder.spec.replicas
