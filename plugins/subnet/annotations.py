"""What annotations of a pod say about its addresses."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.plugins.subnet.owners import stateful_set_of
from ovnloom.sdk import AddressLease, Invalid, Pod, UnsupportedFields, net, shown
from ovnloom.sdk.names import ALLOCATED, ANNOTATION, IP_ADDRESS, IP_FAMILY, IP_POOL, LOGICAL_SWITCH, MAC_ADDRESS, annotation_for, named_pool

_MAC = re.compile(r"[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}")


class AnnotatedAddresses(NamedTuple):
    """What the annotations of a pod request: *addresses*, or the first of the *choices* that is free."""

    addresses: tuple[str, ...] = ()
    choices: tuple[tuple[str, ...], ...] = ()
    mac: str = ""
    families: tuple[int, ...] = ()


def annotated_addresses(pod: Pod, unsupported: UnsupportedFields = UnsupportedFields()) -> AnnotatedAddresses:
    """Reads the annotations of *pod*, and looks at no other object. Raises ``Invalid``."""
    annotations = pod.metadata.annotations
    if not any(key.startswith(ANNOTATION) for key in annotations):  # as most pods
        return AnnotatedAddresses()
    for message in unsupported.refused(pod):
        raise Invalid(message)
    asked, mac_address = read_addresses(annotations.get(IP_ADDRESS, "")), read_mac(annotations.get(MAC_ADDRESS, ""))
    choices = () if asked else read_address_list(annotations.get(IP_POOL, ""))
    if choices and stateful_set_of(pod) is not None:
        ordinal = pod.metadata.name.rpartition("-")[2]
        if not ordinal.isdecimal() or int(ordinal) >= len(choices):
            raise Invalid(
                f"annotation {IP_POOL}: has {len(choices)} entries, and none for pod {pod.metadata.name}; give one for each ordinal from 0",
                reason="NoAvailableAddress",
            )
        choices = (choices[int(ordinal)],)
    return AnnotatedAddresses(asked, choices, mac_address, read_families(annotations.get(IP_FAMILY, "")))


def read_address_list(text: str) -> tuple[tuple[str, ...], ...]:
    """The entries of a list of addresses, each as ``read_addresses`` gives it: ``a,b,c``, or ``v4,v6;v4,v6``.

    None if *text* names an IPPool, which another plugin serves. Raises ``Invalid``.
    """
    if named_pool(text):
        return ()
    parts = [part.strip() for part in text.split("," if ";" not in text else ";") if part.strip()]
    if len(parts) == 2 and ";" not in text and len({":" in part for part in parts}) == 2:
        parts = [",".join(parts)]
    return tuple(read_addresses(part, IP_POOL) for part in parts)


def read_addresses(text: str, annotation: str = IP_ADDRESS) -> tuple[str, ...]:
    """``v4``, ``v6`` or ``v4,v6`` of *annotation*, in normal form. Raises ``Invalid``."""
    if not text.strip():
        return ()
    parts = [part.strip() for part in text.split(",")]
    try:
        for block in (part for part in parts if "/" in part):  # whose prefix says nothing: the Subnet's counts
            net.network(block)
        parsed = [net.address(part.partition("/")[0]) for part in parts]
    except ValueError:
        raise Invalid(
            f"annotation {annotation}: {shown(text)} is not an address; write one address, or an IPv4 and an IPv6 one with a comma between",
            reason="InvalidAddress",
        ) from None
    if len({address.version for address in parsed}) != len(parsed):
        raise Invalid(f"annotation {annotation}: {shown(text)} has two addresses of one family; keep one of each", reason="InvalidAddress")
    return tuple(str(address) for address in sorted(parsed, key=lambda address: address.version))


def read_mac(text: str) -> str:
    if text and not _MAC.fullmatch(text):
        raise Invalid(f"annotation {MAC_ADDRESS}: {shown(text)} is not a MAC address; write it as 02:00:00:aa:bb:cc", reason="InvalidMac")
    if text and (int(text[:2], 16) & 1 or not text.strip("0:")):
        raise Invalid(
            f"annotation {MAC_ADDRESS}: {text} is a group or zero MAC address; choose one of a single interface, such as 02:00:00:00:00:01",
            reason="InvalidMac",
        )
    return text.lower()


def read_families(text: str) -> tuple[int, ...]:
    """IP versions; none: all that the Subnet has. Raises ``Invalid``."""
    known = {"": (), "ipv4": (4,), "ipv6": (6,), "dual": ()}
    if (versions := known.get(text.strip().lower())) is None:
        raise Invalid(f"annotation {IP_FAMILY}: {shown(text)} is no address family; write ipv4 or ipv6, or leave it out")
    return versions


def ignored_changes(pod: Pod, lease: AddressLease) -> Iterator[str]:
    """Warns about annotations of a running pod that somebody changed: the pod keeps its addresses as long as it lives. *pod* is as
    ``pod_in_network`` returns it.
    """
    annotations = pod.metadata.annotations
    if annotations.get(ALLOCATED) != "true":
        return
    for key, held in ((IP_ADDRESS, lease.text), (MAC_ADDRESS, lease.mac), (LOGICAL_SWITCH, lease.subnet)):
        if (asked := annotations.get(key, held)).lower() != held:
            written = annotation_for(lease.provider, key)
            yield f"annotation {written}: the pod keeps {held} as long as it lives; to have {shown(asked)}, recreate it"
