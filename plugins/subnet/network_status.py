"""Compares the addresses that Multus reports for a Pod's interfaces outside OVN with those that are recorded for it.

No port holds such an address, so a controller that takes over while the Pod starts can record another one.
"""

from __future__ import annotations

import msgspec

from ovnloom.sdk import AddressLease, Pod, Subnet, View, net

NETWORK_STATUS = "k8s.v1.cni.cncf.io/network-status"


class _Interface(msgspec.Struct):
    ips: list[str] = []


def warn_of_other_address(pod: Pod, lease: AddressLease, subnet: Subnet, view: View) -> None:
    """Emits an Event if *pod* uses addresses of *subnet*, but none of *lease*."""
    if lease.in_ovn or pod.status.phase != "Running":  # until it runs, a restored Pod has the annotation of its predecessor
        return
    used = [address for address in _reported(pod) if net.contains(subnet.spec.cidr_block, address)]
    if used and set(used).isdisjoint(lease.addresses):
        message = f"uses {used[0]} in Subnet {lease.subnet}, but {lease.text} is recorded, so another Pod may get its address; recreate it"
        view.warn(message, "AddressNotRecorded")


def _reported(pod: Pod) -> list[str]:
    try:
        interfaces = msgspec.json.decode(pod.metadata.annotations.get(NETWORK_STATUS, "[]"), type=list[_Interface])
    except msgspec.DecodeError:
        return []
    addresses: list[str] = []
    for interface in interfaces:
        addresses += (str(net.address(text)) for text in interface.ips if net.is_address(text))
    return addresses
