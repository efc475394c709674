"""Changes of Subnets, IP objects and Pods that the webhook refuses, because somebody uses the addresses. A stored change cannot be
refused.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from ovnloom.plugins.subnet import kept
from ovnloom.sdk import IPS, PODS, SUBNETS, VPCS, AddressRequest, Ip, Pod, Subnet, View, Warn, net, shown

IMMUTABLE = {  # fields of an IP object that cannot be changed: the attribute of ``Ip.spec`` and the field's name
    "subnet": "subnet",
    "namespace": "namespace",
    "pod_name": "podName",
    "pod_type": "podType",
    "v4_ip_address": "v4IpAddress",
    "v6_ip_address": "v6IpAddress",
    "mac_address": "macAddress",
}


class _Usage(msgspec.Struct, rename={"v4": "v4usingIPs", "v6": "v6usingIPs", "of_router": "u2oInterconnectionIP"}):
    v4: int = 0
    v6: int = 0
    of_router: str = ""


def in_use(subnet: Subnet) -> int:
    """How many addresses of *subnet* are in use, without that of a router beside its gateway, which needs no Subnet. It is read from
    ``status``, which also replicas that do not lead know.
    """
    usage = msgspec.json.decode(subnet.status, type=_Usage)
    return max(0, max(usage.v4, usage.v6) - bool(usage.of_router))


def of_subnet(subnet: Subnet, old: Subnet | None, view: View, default_vpc: str) -> Iterator[str]:
    """Why *subnet* must not be created, or *old* not be changed to it, a message for each reason."""
    name, spec = subnet.metadata.name, subnet.spec
    vpc = spec.vpc or default_vpc
    if old is None and view.get(VPCS, name):
        yield f"metadata.name: {name} is the name of a Vpc; choose another one"
    yield from _foreign_namespaces(subnet, old, vpc, view) if vpc != default_vpc else ()
    if old is None:
        return
    if bool(spec.cidr_block) != bool(old.spec.cidr_block):
        yield "spec.cidrBlock: a Subnet has addresses from the beginning, or never; create another Subnet"
    if not in_use(old):
        return
    if spec.vlan != old.spec.vlan:
        yield Warn(
            "spec.vlan: the Subnet's pods change the network with it, and those on nodes that are not in the new one are cut off; "
            "to keep them, create another Subnet"
        )
    before = old.spec.vpc or default_vpc
    if vpc != before:
        yield f"spec.vpc: addresses are in use in Vpc {before}; delete the pods that have them first, or create another Subnet"
    former = [*_gateway(old).split(","), *old.retiring_blocks.values()]
    known = [gateway for gateway in dict.fromkeys(former) if _is_applied(gateway, old) and not _is_left_behind(gateway, subnet)]
    if not {*known} <= {*_gateway(subnet).split(",")}:  # a second address family may come
        yield f"spec.gateway: pods that run send to {','.join(known)}; delete them first, or leave it as it is"


def _foreign_namespaces(subnet: Subnet, old: Subnet | None, vpc: str, view: View) -> Iterator[str]:
    """Complains about a Namespace that the Vpc of *subnet* does not have, unless *old* was the same in this."""
    home, names = view.get(VPCS, vpc), subnet.spec.namespaces
    if home is None or (old and (old.spec.vpc, old.spec.namespaces) == (vpc, names)):
        return
    if foreign := [name for name in names if name not in home.spec.namespaces]:
        yield (
            f"spec.namespaces: Vpc {vpc} does not list {shown(foreign[0])}, but should list the Namespaces of all its Subnets; "
            "add it to spec.namespaces of the Vpc, too"
        )


def _is_applied(gateway: str, subnet: Subnet) -> bool:
    """Whether pods may send to *gateway*. One outside of the blocks that count was refused, and may be mended."""
    return net.is_address(gateway) and any(net.contains(str(block), gateway) for block in subnet.applied_blocks)


def _is_left_behind(gateway: str, subnet: Subnet) -> bool:
    """Returns whether *gateway* stays with a block that *subnet* is leaving."""
    address = net.address(gateway)
    return any(block.version == address.version and not block.contains(address) for block in subnet.current_blocks)


def _gateway(subnet: Subnet) -> str:
    """The gateway of *subnet*; if its author left it out, the one that the controller chooses."""
    try:
        return net.complete_gateway(subnet.spec.gateway, subnet.spec.cidr_block)
    except ValueError:  # it was as wrong before
        return subnet.spec.gateway


def of_ip(ip: Ip, old: Ip | None) -> Iterator[str]:
    """What is wrong with an IP object that somebody else than the controller writes. ``reservations.errors`` looks at the rest."""
    for field, version, text in (("v4IpAddress", 4, ip.spec.v4_ip_address), ("v6IpAddress", 6, ip.spec.v6_ip_address)):
        if net.is_address(text) and net.address(text).version != version:
            yield f"spec.{field}: {text} is not an IPv{version} address; write it into the other field"
        elif text != text.lower():
            yield f"spec.{field}: {shown(text)} has capital letters; write {shown(text.lower())}"
    for attribute, field in IMMUTABLE.items() if old else ():
        if (before := getattr(old.spec, attribute)) and getattr(ip.spec, attribute) != before:  # type: ignore[union-attr]
            yield f"spec.{field}: cannot be changed from {shown(before)}; delete the IP object and create it again"


def of_pod(pod: Pod, request: AddressRequest, view: View) -> Iterator[str]:
    """Complains about addresses that *pod* requests and somebody else has.

    For the pod template of a Deployment (a pod without a name) these are only warnings: the holders may be pods that it replaces.
    """
    for subnet in request.subnets:
        for address in request.addresses:
            if holder := _holder(subnet, address, request.port, pod.metadata.namespace, view):
                message = f"{request.field}: {address} is the address of {holder}; choose another, or delete that first"
                yield message if pod.metadata.name else Warn(message)


def _holder(subnet: str, address: str, port: str, asker: str, view: View) -> str:
    """Who has *address*, for the Namespace *asker*; ``""`` if nobody has, if it is *port*, or if the holder has ended or is ending."""
    if view.usage(subnet):
        lease = view.holder(subnet, address)
        ip = view.get(IPS, lease.port) if lease else None
    else:  # a replica that does not lead knows of addresses only by their IP objects
        known = view.select(IPS, "subnet", subnet)
        ip = next((ip_object for ip_object in known if address in (ip_object.spec.v4_ip_address, ip_object.spec.v6_ip_address)), None)
    if ip is None or ip.metadata.name == port:
        return ""
    namespace, name = ip.spec.namespace, ip.spec.pod_name
    existing = view.get(PODS, name, namespace) if namespace else None
    if existing:
        holds = not (existing.finished or existing.metadata.deletion_timestamp)
    else:
        holds = not namespace or ip.spec.pod_type == "Vip" or kept.is_kept(ip, view)
    if not holds:
        return ""
    if namespace != asker:
        return "an object outside this Namespace"
    return f"pod {namespace}/{name}" if existing else f"IP object {ip.metadata.name}"


def stale_sources(subnet: Subnet, view: View) -> Iterator[str]:
    """Yields a warning if an edit changes the source NAT of running Pods."""
    stored = view.get(SUBNETS, subnet.metadata.name)
    if stored is None or not view.addresses_in_use(subnet.metadata.name):
        return
    effect = "open TCP connections keep their source address; reconnect those that need the new one"
    if bool(stored.spec.nat_outgoing) != bool(subnet.spec.nat_outgoing):
        yield f"spec.natOutgoing: {effect}"
    elif stored.spec.nat_outgoing_policy_rules != subnet.spec.nat_outgoing_policy_rules:
        yield f"spec.natOutgoingPolicyRules: {effect}"
