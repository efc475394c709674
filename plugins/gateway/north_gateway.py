"""The annotation ``ovn.kubernetes.io/north_gateway`` of a pod: the next hop of what it sends out of the cluster."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.sdk import IPS, SUBNETS, AddressLease, ClusterConfig, Invalid, Pod, Subnet, View, net, shown, tenants
from ovnloom.sdk.names import ANNOTATION

ROUTERS = "ovnloom.io/routers"  # on Subnets: addresses of routers by which pods of all Namespaces may leave, with commas between
NORTH_GATEWAY = ANNOTATION + "north_gateway"


def annotated_next_hops(pod: Pod) -> dict[int, str]:
    """The next hops that the annotation names, by family. Raises ``Invalid``."""
    text = pod.metadata.annotations.get(NORTH_GATEWAY, "")
    found: dict[int, str] = {}
    for part in text[:200].split(",") if text.strip() else ():
        if not net.is_address(part.strip()):
            raise _wrong(f"{shown(part)} is not an address; write it like 10.16.0.9")
        address = net.address(part.strip())
        if address.version in found:
            raise _wrong("has two addresses of one family; give one")
        found[address.version] = str(address)
    return found


def next_hops(pod: Pod, lease: AddressLease, view: View, cluster: ClusterConfig, vpc: str) -> dict[int, str]:
    """The next hops of *pod*, by family. Raises ``Invalid``, also if the pod's Namespace may not use the Subnet of one.

    Where users distrust each other, each is an address of the pod's own Namespace, or one that the owner of the Subnet calls a router.
    Nobody else is to get the pod's packets.
    """
    found = annotated_next_hops(pod)
    own = {4: lease.v4, 6: lease.v6}
    for family, hop in found.items():
        if not own[family]:
            raise _wrong(f"{hop} is of a family that the pod has no address of; leave it out")
        if hop == own[family]:
            raise _wrong(f"{hop} is the pod itself; name another router")
        subnet = _subnet_of(hop, vpc, view)
        if subnet is None:
            raise _wrong(f"no Subnet of Vpc {vpc} has {hop}; name an address that one has")
        if why := tenants.why_not_use(subnet.metadata.name, pod.metadata.namespace, view, cluster):
            raise Invalid(f"annotation {NORTH_GATEWAY}: {hop} is in Subnet {subnet.metadata.name}, which {why}", reason=tenants.NOT_ALLOWED)
        if tenants.strict(cluster, view) and hop not in _routers(subnet):
            _check_holder(hop, subnet.metadata.name, pod.metadata.namespace, view)
    return found


class TakenByOthers(Invalid):
    """Another Namespace has the address of the next hop."""


def _check_holder(hop: str, subnet: str, namespace: str, view: View) -> None:
    """Raises ``Invalid`` if nobody has the address *hop*, ``TakenByOthers`` if somebody outside of *namespace* does."""
    listed = f"the owner of Subnet {subnet} can list it in the annotation {ROUTERS}"
    if (holder := view.holder(subnet, hop)) is None:
        raise Invalid(
            f"annotation {NORTH_GATEWAY}: no pod has {hop}; start the router first, or if it is no pod, {listed}", reason="InvalidGateway"
        )
    ip = None if holder.owner.namespace else view.get(IPS, holder.port)  # Vips and kept addresses say there whose they are
    if namespace != (ip.spec.namespace if ip else holder.owner.namespace):
        raise TakenByOthers(
            f"annotation {NORTH_GATEWAY}: {hop} is not an address of Namespace {namespace}; name a router of its own, or {listed}",
            reason=tenants.NOT_ALLOWED,
        )


def _routers(subnet: Subnet) -> frozenset[str]:
    texts = (text.strip() for text in subnet.metadata.annotations.get(ROUTERS, "").split(","))
    return frozenset(str(net.address(text)) for text in texts if net.is_address(text))


def unreadable_routers(subnet: Subnet) -> Iterator[str]:
    """A message for each entry of the Subnet's list of routers that is none of its addresses."""
    for text in filter(None, map(str.strip, subnet.metadata.annotations.get(ROUTERS, "").split(","))):
        if not subnet.has_address(text):
            yield f"annotation {ROUTERS}: {shown(text)} is no address of the Subnet, and left out; write it like 10.16.0.9,10.16.0.10"


def _subnet_of(address: str, vpc: str, view: View) -> Subnet | None:
    return next((subnet for subnet in view.select(SUBNETS, "vpc", vpc) if subnet.has_address(address)), None)


def _wrong(message: str) -> Invalid:
    return Invalid(f"annotation {NORTH_GATEWAY}: {message}", reason="InvalidGateway")
