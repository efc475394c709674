"""Objects that ask for each other's addresses. One at a time, each would wait for the other forever."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from ovnloom.core.base import net
from ovnloom.core.desired.values import AddressLease, AddressRequest
from ovnloom.core.ipam.allocator import Ipam

MOST_SWAPPED = 16  # leases in one swap


def find_swap(
    ipam: Ipam, lease: AddressLease, request: AddressRequest, waiting_request: Callable[[AddressLease], AddressRequest | None]
) -> list[AddressLease]:
    """Returns new leases for the port of *lease* and for those that hold what it requests, if all of them get what they ask for.

    *waiting_request* returns the request for which the owner of a lease is waiting, if any. The list is empty if there is no such swap.
    """
    swapped: dict[str, AddressLease] = {}
    pending: list[tuple[AddressLease, AddressRequest | None]] = [(lease, request)]
    while pending:
        current, wanted = pending.pop()
        if current.port in swapped:
            continue
        changed = _with_requested_addresses(ipam, current, wanted) if wanted else None
        if changed is None or len(swapped) == MOST_SWAPPED:
            return []
        swapped[current.port] = changed
        for address in set(changed.addresses) - set(current.addresses):
            holder = ipam.holder(current.subnet, address)
            if holder is None:
                return []
            pending.append((holder, waiting_request(holder)))

    addresses = [address for one in swapped.values() for address in one.addresses]
    return list(swapped.values()) if len(set(addresses)) == len(addresses) else []


def _with_requested_addresses(ipam: Ipam, lease: AddressLease, request: AddressRequest) -> AddressLease | None:
    """Returns ``None`` if *request* asks for more than other addresses of the same Subnet, or if a borrower would lose its address."""
    if lease.subnet not in request.subnets or request.mac.lower() not in ("", lease.mac):
        return None
    if any(len(ipam.holders(lease.subnet, address)) > 1 for address in lease.addresses):
        return None
    for text in request.addresses:
        if not net.is_address(text):
            return None
        address = net.address(text)
        if lease.owner.namespace and ipam.reserved_as(lease.subnet, text, lease.owner.namespace):
            return None
        lease = replace(lease, v4=str(address)) if address.version == 4 else replace(lease, v6=str(address))
    return lease
