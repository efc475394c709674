"""The addresses that a pod requests in each of its networks: those that it has, those reserved for it, or others."""

from __future__ import annotations

from collections.abc import Sequence

from ovnloom.plugins.subnet import reservations, restored
from ovnloom.plugins.subnet.annotations import annotated_addresses, read_mac
from ovnloom.plugins.subnet.candidates import candidate_subnets
from ovnloom.plugins.subnet.machines import require_own_port
from ovnloom.plugins.subnet.model import reserved_addresses
from ovnloom.plugins.subnet.owners import stateful_set_of
from ovnloom.sdk import IPS, SUBNETS, VPCS, AddressRequest, Invalid, Ip, NotYet, Pod, Subnet, UnsupportedFields, View, net, shown
from ovnloom.sdk.attachments import Attachment, with_selected_addresses
from ovnloom.sdk.names import (
    ALLOCATED,
    DEFAULT_PROVIDER,
    IP_ADDRESS,
    IP_POOL,
    LOGICAL_ROUTER,
    LOGICAL_SWITCH,
    MAC_ADDRESS,
    OWNER_UID,
    annotation_for,
    in_ovn,
    machine_of,
    pod_or_vm_uid,
    port_of,
)


def pod_request(
    pod: Pod,
    view: View,
    fallback: str,
    unsupported: UnsupportedFields,
    default_vpc: str,
    attachment: Attachment = Attachment(),
) -> AddressRequest:
    """The addresses that *pod* has in one of its networks, or those that its annotations or a reservation request. Raises ``Invalid``, also
    for *unsupported* ones.

    Authors of pods can write annotations, but no IP objects. So an address in the annotations was assigned by the controller only if the IP
    object has it, too.
    """
    provider = attachment.provider
    port = port_of(pod.metadata, provider)
    require_own_port(pod, port, view)
    if request := _recorded_request(with_selected_addresses(pod, attachment), port, provider, view):
        return request
    pod = with_selected_addresses(restored.without_unavailable(pod, provider, port, view), attachment)
    if request := reservations.of_pod(pod, port, view):
        return request
    annotated = annotated_addresses(pod, unsupported)
    subnets = candidate_subnets(pod, view, fallback, attachment)
    if provider == DEFAULT_PROVIDER:
        _check_named_vpc(pod, view, default_vpc)
    addresses = _first_free((annotated.addresses,) if annotated.addresses else annotated.choices, subnets, port, view)
    field = f"annotation {annotation_for(provider, IP_POOL if annotated.choices else IP_ADDRESS if addresses else MAC_ADDRESS)}"
    return AddressRequest(
        port, subnets, addresses, annotated.mac, field, sticky=_is_sticky(pod), families=annotated.families, provider=provider
    )


def _recorded_request(pod: Pod, port: str, provider: str, view: View) -> AddressRequest | None:
    """Requests the addresses that *pod* has already: those of its lease, or after a restart those of its IP object."""
    annotations, uid, sticky = pod.metadata.annotations, pod_or_vm_uid(pod.metadata), _is_sticky(pod)
    if (lease := view.lease(port)) and lease.uid == uid:
        return AddressRequest(port, (lease.subnet,), lease.addresses, lease.mac, recorded=True, sticky=sticky, provider=provider)
    if (ip := _own_ip_object(pod, port, provider, view)) is None:
        return None
    recorded = ip.spec
    addresses = tuple(filter(None, recorded.ip_address.split(",")))
    mac = recorded.mac_address or read_mac(annotations.get(MAC_ADDRESS, ""))
    field = f"annotation {annotation_for(provider, IP_ADDRESS)}"
    return AddressRequest(port, (recorded.subnet,), addresses, mac, field, recorded=True, sticky=sticky, provider=provider)


def _own_ip_object(pod: Pod, port: str, provider: str, view: View) -> Ip | None:
    """Returns the IP object that records the addresses of *pod*.

    Outside OVN no port does. There it counts even before the annotations, which an earlier leader may still be writing.
    """
    annotations, uid = pod.metadata.annotations, pod_or_vm_uid(pod.metadata)
    is_annotated = annotations.get(ALLOCATED) == "true"
    if in_ovn(provider) and not is_annotated:
        return None
    if (ip := view.get(IPS, port)) is None:
        return None
    if not is_annotated:
        return ip if ip.metadata.annotations.get(OWNER_UID) == uid else None
    same = ip.spec.ip_address == annotations.get(IP_ADDRESS) and ip.spec.subnet == annotations.get(LOGICAL_SWITCH, ip.spec.subnet)
    return ip if same and ip.metadata.annotations.get(OWNER_UID, uid) == uid else None


def _is_sticky(pod: Pod) -> bool:
    """Whether the next pod of this name gets the same addresses."""
    return stateful_set_of(pod) is not None or machine_of(pod.metadata) is not None


def _first_free(choices: tuple[tuple[str, ...], ...], subnets: tuple[str, ...], port: str, view: View) -> tuple[str, ...]:
    """That of the *choices* that *port* has from before, as that of a virtual machine, or the first that *subnets* can give and nobody has.

    Raises ``Invalid`` if there are several and all are held. The pod is rendered again when a holder gives its addresses back.
    """
    if (own := view.lease(port)) and (kept := [choice for choice in choices if set(choice) <= set(own.addresses)]):
        return kept[0]
    holders = []
    for choice in [choice for choice in choices if not why_never_given(choice, subnets, view)] or choices:
        held = [lease.port for name in subnets for address in choice if (lease := view.holder(name, address, track=False))]
        if not held:
            return choice
        holders += held
    for holder in holders:
        view.lease(holder)  # core notes what is read, and renders the pod again when it changes
    if len(choices) > 1:
        raise Invalid(
            NotYet(
                f"annotation {IP_POOL}: all {len(choices)} addresses are held; add one more than there are pods, "
                "or let a Deployment end an old pod before it makes a new one (maxSurge: 0)"
            ),
            reason="AddressConflict",
        )
    return choices[0] if choices else ()


def _check_named_vpc(pod: Pod, view: View, default_vpc: str) -> None:
    """Raises ``Invalid`` if *pod* names a Vpc that does not exist. Which one it is in follows from its Subnet."""
    asked = pod.metadata.annotations.get(LOGICAL_ROUTER, "").strip()
    if asked and asked != default_vpc and view.get_referenced(VPCS, asked, pod) is None:
        raise Invalid(
            NotYet(f"annotation {LOGICAL_ROUTER}: there is no Vpc {shown(asked)}; leave it out: the Subnet decides"),
            reason="SubnetNotFound",
        )


def why_never_given(asked: Sequence[str], names: Sequence[str], view: View) -> str:
    """Why none of the Subnets *names* can give a pod all addresses that are *asked* for; empty if one could, whoever has them now.

    The words are those of the Event that the pod gets when it is started.
    """
    subnets = [subnet for name in names if (subnet := view.get(SUBNETS, name)) and subnet.blocks]
    outside = [next(filter(None, (_why_outside(address, subnet) for address in asked)), "") for subnet in subnets]
    if len(subnets) > 1 and all(outside):
        named = ", ".join(f"{subnet.metadata.name} ({','.join(map(str, subnet.blocks))})" for subnet in subnets)
        return f"{' with '.join(asked)} is not an address of any of the subnets {named}; choose one inside them"
    refusals = [why or _why_reserved(asked, subnet, view) for why, subnet in zip(outside, subnets, strict=True)]
    if not refusals or not all(refusals):
        return ""
    return next((refusal for refusal, why in zip(refusals, outside, strict=True) if not why), refusals[0])


def why_no_family(versions: Sequence[int], names: Sequence[str], view: View) -> str:
    """Why none of the Subnets *names* can give a pod addresses of these IP *versions*, in the words of the Event; empty if one can."""
    refusals = []
    for subnet in filter(None, (view.get(SUBNETS, name) for name in names)):
        served = [block.version for block in subnet.current_blocks]
        missing = next((version for version in versions if served and version not in served), 0)
        if not missing:
            return ""
        has = " and ".join(f"IPv{version}" for version in served)
        message = f"requested ip family IPv{missing} does not match subnet {subnet.metadata.name} protocol {has}"
        refusals.append(f"{message}; ask for another, or name another subnet")
    return refusals[0] if refusals else ""


def _why_outside(address: str, subnet: Subnet) -> str:
    version, number = net.address(address)
    ranges = [block.usable for block in subnet.blocks if block.version == version]
    if not ranges:
        return f"subnet {subnet.metadata.name} has no IPv{version} addresses"
    if any(first <= number <= last for first, last in ranges):
        return ""
    cidr = ",".join(map(str, subnet.current_blocks))
    return f"{address} is not an address of subnet {subnet.metadata.name} ({cidr}); choose one inside it"


def _why_reserved(asked: Sequence[str], subnet: Subnet, view: View) -> str:
    name = subnet.metadata.name
    if view.usage(name):
        reserved = {address: what for address in asked if (what := view.reserved_as(name, address))}
    else:  # a replica that does not lead has no addresses
        gateways = (str(net.address(part)) for part in subnet.spec.gateway.split(",") if net.is_address(part))
        reserved = {**reserved_addresses(subnet, view), **dict.fromkeys(gateways, f"the gateway of subnet {name}")}
    taken = next((address for address in asked if address in reserved), "")
    return f"{taken} is {reserved[taken]}; choose another address" if taken else ""
