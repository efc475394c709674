"""Restored Pods have the annotations that the controller once gave them. These are a preference; those of their author are a demand."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress

from msgspec.structs import replace

from ovnloom.sdk import IPS, PODS, SUBNETS, AddressLease, Annotations, Pod, View, key_of, net, shown
from ovnloom.sdk.attachments import recorded_providers
from ovnloom.sdk.names import ALLOCATED, IP_ADDRESS, LOGICAL_ROUTER, LOGICAL_SWITCH, MAC_ADDRESS, OWNER_UID, annotation_for

CREATED_WITH = "ovnloom.io/created-with"  # on Pods: their Namespace, then those of the following annotations that their author wrote
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
OF_ADDRESS, OF_NETWORK = (IP_ADDRESS, MAC_ADDRESS), (LOGICAL_SWITCH, LOGICAL_ROUTER)


def record(pod: Pod, leases: Iterable[AddressLease]) -> Iterator[Annotations]:
    """Notes what the author of *pod* wrote, before the controller adds to it. Of a Pod from an earlier release, nobody knows any more."""
    annotations = pod.metadata.annotations
    published = recorded_providers(annotations)
    if published and CREATED_WITH not in annotations:
        return
    authored = set(annotations.get(CREATED_WITH, "").split()[1:])
    for lease in leases:
        if lease.provider not in published:
            authored |= annotations.keys() & _keys(lease.provider, (*OF_ADDRESS, *OF_NETWORK))
    yield Annotations(key_of(PODS, pod), {CREATED_WITH: " ".join((pod.metadata.namespace, *sorted(authored)))})


def was_assigned(pod: Pod, key: str) -> bool:
    """Returns whether the annotation *key* of *pod* is the controller's. Of a Pod from an earlier release, kubectl's note tells."""
    annotations = pod.metadata.annotations
    if key not in annotations:
        return False
    if CREATED_WITH in annotations:
        return key not in annotations[CREATED_WITH].split()[1:]
    return bool(recorded_providers(annotations)) and f'"{key}"' not in annotations.get(LAST_APPLIED, "")


def is_unpublished(pod: Pod, lease: AddressLease, view: View) -> bool:
    """Returns whether *pod* may not have been told of *lease* yet. Its IP object can be written before its annotations."""
    if pod.status.phase == "Pending":
        return True
    ip = view.get(IPS, lease.port)
    return ip is None or ip.metadata.annotations.get(OWNER_UID, lease.uid) != lease.uid


def without_unavailable(pod: Pod, provider: str, port: str, view: View) -> Pod:
    """Returns *pod*, which has no lease in the network of *provider*, without the controller's annotations that it cannot have again."""
    annotations = pod.metadata.annotations
    has_started = pod.status.phase not in ("", "Pending")  # then its interface has that address, whatever the annotation says
    if has_started or annotations.get(annotation_for(provider, ALLOCATED)) != "true":
        return pod
    address_key = annotation_for(provider, IP_ADDRESS)
    is_recorded = CREATED_WITH in annotations
    if is_recorded and annotations[CREATED_WITH].partition(" ")[0] != pod.metadata.namespace:
        return _without_assigned(pod, _keys(provider, (*OF_ADDRESS, *OF_NETWORK)))
    subnet = annotations.get(annotation_for(provider, LOGICAL_SWITCH), "")
    if not was_assigned(pod, address_key) or _is_available(annotations[address_key], subnet, port, view):
        return pod
    if not is_recorded and _is_excluded(annotations[address_key], subnet, view):  # the controller never chooses such an address
        return pod
    message = f"annotation {address_key}: {shown(annotations[address_key])} is no longer available, so the pod gets another address"
    if not is_recorded:
        message += ". If its author had asked for that one, free it and create the pod again"
    view.warn(message, "AddressChanged")
    return _without_assigned(pod, _keys(provider, OF_ADDRESS))


def _keys(provider: str, keys: Iterable[str]) -> set[str]:
    return {annotation_for(provider, key) for key in keys}


def _without_assigned(pod: Pod, keys: Collection[str]) -> Pod:
    kept = {key: value for key, value in pod.metadata.annotations.items() if key not in keys or not was_assigned(pod, key)}
    return replace(pod, metadata=replace(pod.metadata, annotations=kept))


def _is_excluded(addresses: str, subnet_name: str, view: View) -> bool:
    subnet = view.get(SUBNETS, subnet_name)
    held = [net.address(text) for text in addresses.split(",") if net.is_address(text)]
    for entry in subnet.spec.exclude_ips if subnet else ():
        with suppress(ValueError):
            if any(map(net.span(entry).contains, held)):
                return True
    return False


def _is_available(addresses: str, subnet_name: str, port: str, view: View) -> bool:
    """Returns true also while there is no such Subnet: it may be restored later."""
    subnet = view.applied_subnet(subnet_name)
    if subnet is None:
        return True
    for address in addresses.split(","):
        if not net.is_address(address) or not net.contains(subnet.spec.cidr_block, address) or view.reserved_as(subnet_name, address):
            return False
        holder = view.holder(subnet_name, address)
        if holder and holder.port != port:
            return False
    return True
