"""Records an object's addresses in an annotation of the object itself, so that they are in every backup of it.

An IP object cannot do that: it names its owner by uid, which a restore changes, and it may be restored after its owner.
"""

from __future__ import annotations

from hashlib import sha256
from typing import TYPE_CHECKING

import msgspec
from msgspec.structs import replace

from ovnloom.core.base import net
from ovnloom.core.desired.values import AddressLease, AddressRequest, Annotations
from ovnloom.core.kube.names import ADDRESS_RECORD, NO_ATTACHMENT

if TYPE_CHECKING:
    from ovnloom.core.kube.resource import Object
    from ovnloom.core.reading.view import View


class _Record(msgspec.Struct, omit_defaults=True):
    port: str
    subnet: str
    addresses: tuple[str, ...]
    uid: str
    mac: str = ""


def _key(port: str) -> str:
    """Returns an annotation for each port. So a copy under another name does not ask for the addresses of the original."""
    return ADDRESS_RECORD + sha256(port.encode()).hexdigest()[:8]


def address_record(lease: AddressLease) -> Annotations:
    """Returns the annotation by which the owner of *lease* gets the same addresses when it is restored from a backup.

    Return it from ``desired_state`` beside ``ip_object``. ``with_recorded_addresses`` and ``with_restored_addresses`` read it.
    """
    mac = "" if lease.provider == NO_ATTACHMENT else lease.mac
    record = _Record(lease.port, lease.subnet, lease.addresses, lease.uid, mac)
    return Annotations(lease.owner, {_key(lease.port): msgspec.json.encode(record).decode()})


def with_restored_addresses(request: AddressRequest, obj: Object, view: View) -> AddressRequest:
    """Returns *request*, which has one Subnet, for the addresses in the ``address_record`` of *obj*, unless its author names others.

    A restored object insists on them, and waits with an Event while somebody else has one: outsiders know these addresses.
    """
    [subnet_name] = request.subnets
    record, subnet = _record_of(obj, request.port), view.applied_subnet(subnet_name)
    if record is None or subnet is None or record.subnet != subnet_name:
        return request
    open_families = set(request.families or (4, 6)) - {6 if ":" in address else 4 for address in request.addresses}
    blocks = [block for block in subnet.blocks if block.version in open_families]
    addresses = []
    for address in record.addresses:
        if any(block.contains(net.address(address)) for block in blocks):
            addresses.append(address)
    if record.uid == obj.metadata.uid and _is_taken(addresses, record, view):  # not restored: it gave them back while no controller ran
        return request
    field = f"annotation {_key(request.port)} (its address before the restore; remove it for a free one)" if addresses else request.field
    return replace(request, addresses=(*request.addresses, *addresses), mac=request.mac or record.mac, field=field)


def _record_of(obj: Object, port: str) -> _Record | None:
    """Returns ``None`` also for one that cannot be read. It is overwritten when the object has its addresses."""
    try:
        record = msgspec.json.decode(obj.metadata.annotations.get(_key(port), ""), type=_Record)
    except msgspec.DecodeError:
        return None
    families = {":" in address for address in record.addresses}
    is_valid = all(map(net.is_address, record.addresses)) and len(families) == len(record.addresses)
    return record if is_valid and (not record.mac or net.mac(record.mac)) else None


def _is_taken(addresses: list[str], record: _Record, view: View) -> bool:
    holders = [view.holder(record.subnet, address, track=False) for address in addresses]
    return any(holder and holder.port != record.port for holder in holders)
