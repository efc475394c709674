"""Addresses that stay while their pod is gone: those of StatefulSets' pods and of virtual machines, until the next pod, and reservations.

Anyone who can create Pods can name any owner. So a Namespace keeps only so many.
"""

from __future__ import annotations

from collections.abc import Sequence

from ovnloom.plugins.subnet import reservations
from ovnloom.plugins.subnet.kubevirt import VIRTUAL_MACHINES
from ovnloom.plugins.subnet.machines import pods_of_machine
from ovnloom.plugins.subnet.model import KEPT_FOR
from ovnloom.plugins.subnet.owners import is_in
from ovnloom.sdk import PODS, STATEFULSETS, AddressRequest, Ip, Key, Pod, StatefulSet, View, register_limit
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
    """Returns whether there may be a next pod for the address of *ip*, and none has it now."""
    if not ip.reserved and ip.spec.pod_type not in ("StatefulSet", "VirtualMachine"):
        return False
    namespace, name = reservations.pod_of(ip)
    machine_pods = pods_of_machine(namespace, name, view)
    pod = _own_pod(ip, namespace, name, view)
    if _is_held(ip.metadata.name, pod, machine_pods, view):
        return False
    if ip.reserved:
        return True
    if _has_left_network(reservations.provider_of(ip), (pod, *machine_pods), view):
        return False
    if ip.spec.pod_type == "VirtualMachine":  # without KubeVirt there is none, whatever owner a pod names
        machine = view.get(VIRTUAL_MACHINES, name, namespace)
        return machine is not None and not machine.metadata.deletion_timestamp
    return _statefulset_wants_pod(ip, namespace, name, view)


def _own_pod(ip: Ip, namespace: str, name: str, view: View) -> Pod | None:
    """Returns the pod that *ip* names, unless it only has the name: it runs a virtual machine, or *ip* is that of one."""
    pod = view.get(PODS, name, namespace)
    if pod is None or machine_of(pod.metadata):
        return None
    if ip.spec.pod_type == "VirtualMachine" and view.get(VIRTUAL_MACHINES, name, namespace):
        return None
    return pod


def _is_held(port: str, pod: Pod | None, machine_pods: Sequence[Pod], view: View) -> bool:
    """Returns whether *pod* or one of *machine_pods* has the lease of *port*."""
    lease = view.lease(port)
    if lease and pod and pod.metadata.uid == lease.uid:
        return True
    for machine_pod in machine_pods:  # a pod of the same run may still wait for it
        held_ports = [held.port for held in view.leases(machine_pod)]
        if port in held_ports:
            return True
    return False


def _has_left_network(provider: str, pods: Sequence[Pod | None], view: View) -> bool:
    """Returns whether one of *pods* no longer asks for the secondary network of *provider*."""
    return provider != DEFAULT_PROVIDER and any(pod and not is_in(pod, provider, view) for pod in pods)


def _statefulset_wants_pod(ip: Ip, namespace: str, pod_name: str, view: View) -> bool:
    name, _, ordinal = pod_name.rpartition("-")
    owner: StatefulSet | None = view.get(STATEFULSETS, name, namespace)
    if owner is None or owner.metadata.deletion_timestamp or not ordinal.isdigit():
        return False
    if ip.metadata.annotations.get(KEPT_FOR, owner.metadata.uid) != owner.metadata.uid:  # another one had this name
        return False
    start = owner.spec.ordinals.start if owner.spec.ordinals else 0
    return start <= int(ordinal) < start + owner.spec.replicas
