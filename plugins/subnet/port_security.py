"""Port security: the source addresses that the port of a pod lets through, and which pods may send with any."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from ovnloom.sdk import NAMESPACES, PODS, Pod, Subnet, is_forwarding, net, older_first, register_limit, shown, tenants
from ovnloom.sdk.attachments import annotations_by_provider, pod_in_network
from ovnloom.sdk.names import ALLOW_ANY_SENDER, ANNOTATION, LAYER2_FORWARD, OWN_ADDRESSES_ONLY
from ovnloom.sdk.tenants import NOT_ALLOWED

if TYPE_CHECKING:
    from ovnloom.sdk import AddressLease, View

PORT_VIPS = ANNOTATION + "port_vips"
VIRTUAL_ADDRESSES = register_limit("Pod", f"annotation {PORT_VIPS}", "addresses", 100)


def port_security(pod: Pod, lease: AddressLease, subnet: Subnet, view: View, *, strict: bool) -> frozenset[str]:
    """The column ``port_security`` of the pod's port; empty: the pod may send with any address. *strict*: as ``tenants.strict``."""
    if tenants.sends_as_anybody(pod, view, strict=strict) or is_forwarding(pod, view):
        return frozenset()
    wish = pod.metadata.annotations.get(OWN_ADDRESSES_ONLY, "").strip().lower()
    if wish not in ("", "true", "false"):
        message = f'{shown(wish)} is neither "true" nor "false"; the pod sends with its own addresses only'
        view.warn(f"annotation {OWN_ADDRESSES_ONLY}: {message}", "ValidatePodNetworkFailed")
    if wish == "false":
        view.warn(
            f"annotation {OWN_ADDRESSES_ONLY}: the pod sends with its own addresses only, for its Namespace is not allowed to "
            f"switch that off; the owner of the cluster can annotate the Namespace with {ALLOW_ANY_SENDER}: 'true'",
            NOT_ALLOWED,
        )
    return frozenset([" ".join((lease.mac, *lease.addresses, *_virtual_addresses(pod, lease, subnet, view, strict=strict)))])


def receives_unknown(pod: Pod, view: View, *, strict: bool) -> bool:
    """Whether the pod's port receives frames for MAC addresses that no port has, as a pod that bridges to other machines needs."""
    value = pod.metadata.annotations.get(LAYER2_FORWARD)
    if not value or value == "false":
        return False
    if value != "true":
        view.warn(f'annotation {LAYER2_FORWARD}: {shown(value)} is neither "true" nor "false", and ignored', "ValidatePodNetworkFailed")
        return False
    if strict:
        holder = view.get(NAMESPACES, pod.metadata.namespace)
        if holder is None or holder.metadata.annotations.get(ALLOW_ANY_SENDER) != "true":
            view.warn(
                f"annotation {LAYER2_FORWARD}: the pod gets no frames of others, for its Namespace is not allowed to ask for them; "
                f"the owner of the cluster can annotate the Namespace with {ALLOW_ANY_SENDER}: 'true'",
                NOT_ALLOWED,
            )
            return False
    return True


def _virtual_addresses(pod: Pod, lease: AddressLease, subnet: Subnet, view: View, *, strict: bool) -> Iterator[str]:
    """The addresses in the pod's annotation ``port_vips``. With *strict* those that belong to others are left out, with a warning."""
    if not (listed := pod.metadata.annotations.get(PORT_VIPS)):
        return
    texts = listed.split(",")
    for message in VIRTUAL_ADDRESSES.exceeded_by(len(texts)):
        view.warn(f"{message}; until then the first ones count", "TooLarge")
    for text in texts[: VIRTUAL_ADDRESSES.most]:
        if not net.is_address(address := text.strip()):
            continue
        if strict and (reason := _why_not(address, pod, lease, subnet, view)):
            view.warn(f"annotation {PORT_VIPS}: {shown(address)} is left out: it {reason}", NOT_ALLOWED)
        else:
            yield address


def virtual_addresses(pod: Pod) -> Iterable[str]:
    """For an index of pods: the addresses in the annotations ``port_vips`` of *pod*, in normal form."""
    return [address for listed in annotations_by_provider(pod, PORT_VIPS).values() for address in _normalized(listed)]


def _normalized(listed: str) -> Iterator[str]:
    return (str(net.address(text.strip())) for text in listed.split(",") if net.is_address(text.strip()))


def _why_not(address: str, pod: Pod, lease: AddressLease, subnet: Subnet, view: View) -> str:
    """Why the pod may not send with *address*, as the end of a message; empty: it may."""
    plain = str(net.address(address))
    if not net.contains(subnet.spec.cidr_block, plain):
        return f"is not in {subnet.spec.cidr_block}, the pod's Subnet"
    if plain not in _normalized(",".join(subnet.spec.vips)) and (what := view.reserved_as(lease.subnet, plain, pod.metadata.namespace)):
        return f"is {what}"
    holder = view.holder(lease.subnet, plain)
    if holder is not None and holder.port != lease.port:
        return "is another's"
    for other in view.select(PODS, "virtual address", plain):
        if other.metadata.namespace != pod.metadata.namespace and older_first(other) < older_first(pod):
            for theirs in view.leases(other):
                listed = pod_in_network(other, theirs.provider).metadata.annotations.get(PORT_VIPS, "")
                if theirs.subnet == lease.subnet and plain in _normalized(listed):
                    return "is shared by pods of another Namespace"
    return ""
