"""Which pods have the ports of a virtual machine: the one that it runs in and, during a live migration, the one that it moves to.

Whoever may create Pods can name any owner and write any label. So the decision rests on the status of KubeVirt's objects, which only
KubeVirt writes. The pods decide only for a machine that KubeVirt does not know.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from ovnloom.plugins.subnet.kubevirt import INSTANCES, MIGRATIONS, VIRTUAL_MACHINES, Instance, Migration, MigrationState
from ovnloom.sdk import IPS, PODS, AddressLease, AddressRequest, Invalid, Pod, View, older_first
from ovnloom.sdk.attachments import attachments, recorded_providers
from ovnloom.sdk.names import MAC_ADDRESS, MACHINE_PODS, MIGRATION_UID, machine_of, pod_or_vm_uid, pod_port, port_of

INDEX = "machine"  # of pods
NOT_MACHINE_POD = "NotPodOfVirtualMachine"  # reason of Events
MAC_FIELD = "spec.domain.devices.interfaces[].macAddress"


def index(pod: Pod) -> Iterable[str]:
    return [port_of(pod.metadata)] if machine_of(pod.metadata) else []


def pods_of_machine(namespace: str, name: str, view: View) -> Sequence[Pod]:
    """The pods that have the ports of the virtual machine *name*. The one that it runs in comes first."""
    claimants = (pod for pod in view.select(PODS, INDEX, pod_port(namespace, name)) if pod.spec.node_name and not pod.finished)
    if not (pods := sorted(claimants, key=older_first)):
        return ()
    if instance := view.get(INSTANCES, name, namespace):
        return _pods_of_instance(instance, [pod for pod in pods if pod_or_vm_uid(pod.metadata) == instance.metadata.uid], view)
    if (machine := view.get(VIRTUAL_MACHINES, name, namespace)) and machine.is_managed:  # it has stopped, and its pod is ending
        pods = [pod for pod in pods if _has_port(pod, view)]
    if not pods:
        return ()
    first = next((pod for pod in pods if not pod.metadata.deletion_timestamp), pods[0])
    return [pod for pod in pods if pod_or_vm_uid(pod.metadata) == pod_or_vm_uid(first.metadata)]


def _pods_of_instance(instance: Instance, pods: Sequence[Pod], view: View) -> Sequence[Pod]:
    """Of *pods*, the one in which *instance* runs, then the one to which it is migrating."""
    state = instance.status.migration_state or MigrationState()
    if state.target_node and _runs_on_target(instance, state, view):
        node, name = state.target_node, state.target_pod
    else:
        node, name = instance.status.node_name, state.source_pod
    candidates = [pod for pod in pods if node in ("", pod.spec.node_name) and name in ("", pod.metadata.name)]
    running_in = _pick_one(candidates, view)
    others = (pod for pod in pods if not running_in or pod.spec.node_name != running_in[0].spec.node_name)
    return (*running_in, *_pick_one([pod for pod in others if _is_target(pod, instance, state, view)], view))


def _runs_on_target(instance: Instance, state: MigrationState, view: View) -> bool:
    """Whether the guest runs on the target node. With masquerade, OVN sees no RARP from it, so the earliest sign counts.

    A migration can be ``Failed`` while QEMU completes it, so only the instance can say that the guest has stayed.
    """
    if state.target_node and state.target_node == instance.status.node_name:
        return True
    if state.failed:
        return False
    migration = _migration(state.migration_uid, instance, view)
    return bool(state.running_on_target_since) or state.completed or (migration is not None and migration.succeeded)


def _is_target(pod: Pod, instance: Instance, state: MigrationState, view: View) -> bool:
    """Whether a migration to *pod* is under way. One that is being cancelled may still succeed, so it counts until it has failed."""
    if not (uid := pod.metadata.labels.get(MIGRATION_UID)):
        return False
    migration = _migration(uid, instance, view)
    if migration and migration.failed:
        return False
    if uid == state.migration_uid:
        return not (state.failed or _runs_on_target(instance, state, view)) and state.target_pod in ("", pod.metadata.name)
    if migration and migration.succeeded:  # an earlier one, unless the watch of instances is behind
        view.require_fresh(INSTANCES, migration)
        return False
    return migration is not None  # the instance reports a migration only once the target pod runs, which needs its network


def _migration(uid: str, instance: Instance, view: View) -> Migration | None:
    instance_key = instance.metadata.namespace, instance.metadata.name
    return next((one for one in view.select(MIGRATIONS, "uid", uid) if (one.metadata.namespace, one.spec.vmi_name) == instance_key), None)


def _pick_one(pods: Sequence[Pod], view: View) -> Sequence[Pod]:
    """At most one of *pods*: the one that has the port already, else the oldest."""
    return pods if len(pods) < 2 else [next((pod for pod in pods if _has_port(pod, view)), pods[0])]


def _has_port(pod: Pod, view: View) -> bool:
    """Whether an IP object names *pod*. The pod's author can forge its annotations, but not an IP object."""
    ips = (view.get(IPS, port_of(pod.metadata, provider)) for provider in recorded_providers(pod.metadata.annotations))
    return any(ip and pod.metadata.uid in ip.metadata.annotations.get(MACHINE_PODS, "").split(",") for ip in ips)


def why_without_ports(pod: Pod, view: View) -> str:
    """Why *pod*, which names a virtual machine as its owner, lacks that machine's ports. Empty if it has them or names none."""
    if (machine := machine_of(pod.metadata)) is None:
        return ""
    pods = pods_of_machine(pod.metadata.namespace, machine.name, view)
    if any(other.metadata.uid == pod.metadata.uid for other in pods):
        return ""
    where = f"runs in pod {pods[0].metadata.name}" if pods else "does not run in this pod"
    return (
        f"metadata.ownerReferences: virtual machine {machine.name} {where}, and no migration to this pod is under way, so the pod does "
        "not get the machine's addresses; if KubeVirt has not created the pod, remove its ownerReference"
    )


def explain(namespace: str, name: str, view: View) -> Iterator[str]:
    """Where the virtual machine *name* runs, and which addresses it has."""
    pods, instance = pods_of_machine(namespace, name, view), view.get(INSTANCES, name, namespace)
    for pod in pods:
        state = (instance.status.migration_state if instance else None) or MigrationState()
        verb = "waits for" if pod.status.phase == "Pending" else "runs in"
        if instance and _is_target(pod, instance, state, view):
            verb = "is migrating to"
        yield f"{verb} pod {pod.metadata.name} on node {pod.spec.node_name}; for its network, explain pod/{namespace}/{pod.metadata.name}"
    if not pods:
        yield "has no running pod"
    for ip in view.list(IPS):
        is_its_own = (ip.spec.namespace, ip.spec.pod_name) == (namespace, name) and (ip.reserved or ip.spec.pod_type == "VirtualMachine")
        if is_its_own and (lease := view.lease(ip.metadata.name)):
            addresses = f"address {lease.text} and MAC {lease.mac}" if lease.text else f"MAC {lease.mac}"
            yield f"{'has' if pods else 'keeps'} {addresses} in Subnet {lease.subnet}, on port {lease.port}"


def wait_for_kubevirt(pod: Pod, view: View) -> None:
    """Waits for the objects for which KubeVirt has created the new *pod*: they arrive through other watches, possibly later.

    Warns if they ask for what cannot work.
    """
    meta = pod.metadata
    if (machine := machine_of(meta)) is None or has_started_or_is_ending(pod) or recorded_providers(meta.annotations):
        return
    instance = view.get(INSTANCES, machine.name, meta.namespace)
    if instance is None or instance.metadata.uid != machine.uid:
        view.require_fresh(INSTANCES, pod)
        if instance is None and view.get(VIRTUAL_MACHINES, machine.name, meta.namespace) is None:
            view.require_fresh(VIRTUAL_MACHINES, pod)
    elif MIGRATION_UID in meta.labels and _migration(meta.labels[MIGRATION_UID], instance, view) is None:
        view.require_fresh(MIGRATIONS, pod)
    else:
        _warn_of_foreign_guest(pod, instance, view)


def has_started_or_is_ending(pod: Pod) -> bool:
    """Whether *pod* is past waiting for a network."""
    return pod.status.phase == "Running" or bool(pod.metadata.deletion_timestamp)


def require_own_port(pod: Pod, port: str, view: View) -> None:
    """Raises ``Invalid`` if *port* belongs to a virtual machine, stopped or not, and *pod* merely has the same name."""
    lease = view.lease(port)
    if lease is None or lease.uid == pod_or_vm_uid(pod.metadata) or (ip := view.get(IPS, port)) is None:
        return
    holder, own = (ip.spec.namespace, ip.spec.pod_name), machine_of(pod.metadata)
    if ip.spec.pod_type != "VirtualMachine" or (own and holder == (pod.metadata.namespace, own.name)):
        return
    if view.get(VIRTUAL_MACHINES, ip.spec.pod_name, ip.spec.namespace):
        raise Invalid(f"port {port} belongs to VirtualMachine {'/'.join(holder)}; rename the pod", reason="PortNameConflict")


def with_mac_of_guest(request: AddressRequest, pod: Pod, view: View) -> AddressRequest:
    """Adds the MAC address from the machine's spec to the *request* for ``eth0``. KubeVirt itself passes on only those of secondary
    interfaces.
    """
    if request.recorded or request.mac or not (mac := _mac_of_guest(pod, view)):
        return request
    return replace(request, mac=mac, field=request.field if request.addresses else f"{MAC_FIELD} of the virtual machine")


def with_running_mac(request: AddressRequest, pod: Pod, interface: str, view: View) -> AddressRequest:
    """Adds the guest's MAC address to the *request* for a further *interface* of a migration's target. KubeVirt applies a changed
    ``networkName`` by a migration, so the port is new, but the guest keeps its address.
    """
    if request.recorded or request.mac or MIGRATION_UID not in pod.metadata.labels or (instance := _instance_of(pod, view)) is None:
        return request
    if not (mac := instance.running_mac(interface) or _mac_in_source(pod, interface, instance, view)):
        return request
    return replace(request, mac=mac, field=request.field if request.addresses else "status.interfaces[].mac of the virtual machine")


def _mac_in_source(pod: Pod, interface: str, instance: Instance, view: View) -> str:
    """The MAC address of the port behind *interface* of the pod that the guest leaves for *pod*."""
    for source in pods_of_machine(pod.metadata.namespace, instance.metadata.name, view)[:1]:
        for network in attachments(source, view).networks if source.metadata.uid != pod.metadata.uid else ():
            if interface and network.selection and network.selection.interface == interface:
                lease = view.lease(port_of(source.metadata, network.provider))
                return lease.mac if lease else ""
    return ""


def _warn_of_foreign_guest(pod: Pod, instance: Instance, view: View) -> None:
    """Ports belong to a machine of one Namespace, so a guest from elsewhere finds other addresses than those that it has."""
    if not instance.bridged or not (uid := pod.metadata.labels.get(MIGRATION_UID)):
        return
    migration = _migration(uid, instance, view)
    if instance.status.phase == "WaitingForSync" or (migration and migration.spec.receive is not None):
        view.warn(
            f"virtual machine {instance.metadata.name} migrates from another Namespace or cluster and gets new ports, but its guest keeps "
            f"the old addresses on {', '.join(sorted(instance.bridged))}, so nothing reaches it; restart it after the migration, or use "
            f"masquerade. In the same Subnet, {MAC_FIELD} keeps the migration from starting",
            "AddressesDoNotMigrate",
        )


def mac_mismatch(pod: Pod, lease: AddressLease, view: View) -> str:
    """A message if the guest's MAC address differs from that in *lease*, the lease of ``eth0``; else empty."""
    if (mac := _mac_of_guest(pod, view)) in ("", lease.mac) or not lease.in_ovn:
        return ""
    return (
        f"{MAC_FIELD} of the virtual machine is {mac}, but its port has {lease.mac}, so nothing reaches the guest; remove that field, or "
        f"write the same address in the annotation {MAC_ADDRESS} and in a reservation, and restart the machine"
    )


def _mac_of_guest(pod: Pod, view: View) -> str:
    return instance.primary_mac if (instance := _instance_of(pod, view)) else ""


def _instance_of(pod: Pod, view: View) -> Instance | None:
    return view.get(INSTANCES, machine.name, pod.metadata.namespace) if (machine := machine_of(pod.metadata)) else None
