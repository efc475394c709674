"""Reservations: an IP object that a user creates keeps an address for the pod that its name says, ``<pod>.<namespace>``, or in a further
network ``<pod>.<namespace>.<provider>``.
"""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.sdk import IPS, SUBNETS, AddressRequest, Invalid, Ip, NotYet, Pod, View, net, shown
from ovnloom.sdk.names import DEFAULT_PROVIDER, IP_ADDRESS, LOGICAL_SWITCH, MAC_ADDRESS, annotation_for, in_ovn, pod_port

FIELDS = "spec.v4IpAddress, spec.v6IpAddress"
POD_TYPES = ("", "StatefulSet", "VirtualMachine")


def pod_of(ip: Ip) -> tuple[str, str]:
    """Namespace and name of the pod that *ip* is for: from ``spec`` or, if they are missing there, from its name."""
    pod, _, namespace = ip.metadata.name.rpartition(".")
    return ip.spec.namespace or namespace, ip.spec.pod_name or pod


def provider_of(ip: Ip) -> str:
    """The network for which *ip* has the address, from its name: ``<pod>.<namespace>.<provider>``."""
    return ip.metadata.name.removeprefix(pod_port(*pod_of(ip))).removeprefix(".") or DEFAULT_PROVIDER


def addresses(ip: Ip) -> tuple[str, ...]:
    return ip.addresses or tuple(text.strip() for text in ip.spec.ip_address.split(",") if text.strip())


def errors(ip: Ip, view: View) -> Iterator[str]:
    """What is wrong with a reservation."""
    spec, (namespace, pod) = ip.spec, pod_of(ip)
    if not namespace or pod_port(namespace, pod, provider_of(ip)) != ip.metadata.name:
        right = pod_port(namespace or "NAMESPACE", pod or "POD")
        yield f"metadata.name: {ip.metadata.name} is not <pod>.<namespace> of the pod that it is for; call it {right}"
    if not (spec.namespace and spec.pod_name) and in_ovn(f"{pod}.{namespace}"):  # pod.namespace.network.namespace.ovn
        yield "spec.namespace, spec.podName: are missing; a reservation in a secondary network needs them"
    if not spec.subnet:
        yield "spec.subnet: is missing; name the Subnet whose address is to be reserved"
        return
    subnet = view.get_referenced(SUBNETS, spec.subnet, ip)
    if subnet is None:
        yield NotYet(f"spec.subnet: there is no Subnet {shown(spec.subnet)}; create it or name another")
    for text in addresses(ip):
        if not net.is_address(text):
            yield f"{FIELDS}: {shown(text)} is not an address; write it like 10.0.0.5 or fd00::5"
        elif subnet and not subnet.has_address(text):
            yield f"{FIELDS}: {text} is not in {subnet.spec.cidr_block} of Subnet {spec.subnet}; choose one inside it"
    if spec.pod_type not in POD_TYPES:
        yield f"spec.podType: {shown(spec.pod_type)} is unknown; write StatefulSet or VirtualMachine, or leave it out"


def request(ip: Ip, view: View) -> AddressRequest:
    """Requests the addresses that *ip* reserves: those in its ``spec``, or free ones, which are then written there."""
    return _request(ip, FIELDS, view)


def of_pod(pod: Pod, port: str, view: View) -> AddressRequest | None:
    """Requests the addresses that are reserved for *pod*, if any. Raises ``Invalid`` if its annotations request others."""
    if not view.has_any(IPS, "reserved", port) or (ip := view.get(IPS, port)) is None:
        return None
    checked = {LOGICAL_SWITCH: ip.spec.subnet, IP_ADDRESS: ",".join(addresses(ip)), MAC_ADDRESS: ip.spec.mac_address}
    for annotation, reserved in checked.items():
        value = pod.metadata.annotations.get(annotation, "").strip().lower()
        if value and reserved and _spelled(value) != _spelled(reserved.lower()):
            written = annotation_for(provider_of(ip), annotation)
            raise Invalid(
                f"annotation {written}: is {shown(value)}, and {reserved} is reserved for this pod by the IP object {port}; "
                "leave the annotation out, or delete that object",
                reason="AddressConflict",
            )
    return _request(ip, f"IP object {port}", view)


def _spelled(text: str) -> frozenset[str]:
    """Addresses in normal form, whatever their order; a prefix length says nothing. Other text stays as it is."""
    parts = [part.strip().partition("/")[0] for part in text.split(",")]
    return frozenset(str(net.address(part)) if net.is_address(part) else part for part in parts)


def _request(ip: Ip, field: str, view: View) -> AddressRequest:
    port, spec = ip.metadata.name, ip.spec
    recorded, provider = view.lease(port) is not None, provider_of(ip)
    return AddressRequest(port, (spec.subnet,), addresses(ip), spec.mac_address, field, recorded=recorded, sticky=True, provider=provider)
