"""By which addresses a port may send. Who names a pod by its addresses, and wants to keep it out, has to mean them all."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, cast

from ovnloom.core.base import net

if TYPE_CHECKING:
    from ovnloom.core.desired.desired_row import DesiredRow
    from ovnloom.core.desired.values import AddressLease

COLUMN = "port_security"


def other_addresses(lease: AddressLease, port: DesiredRow | None) -> tuple[str, ...]:
    """The addresses and blocks that the port of *lease* may send with besides those of the lease: its link-local one, and what the port
    security in its row *port* lets through, whoever added it. If that is off, it may send with any, and only the first is known.
    """
    others = dict.fromkeys([lease.link_local] if lease.link_local else [])
    for element in _let_through(port) if port else ():
        for part in element.split()[1:]:  # after the MAC
            try:
                others[str(net.address(part) if net.is_address(part) else net.network(part))] = None
            except ValueError:
                continue
    return tuple(address for address in others if address not in lease.addresses)


def _let_through(port: DesiredRow) -> Iterator[str]:
    if definition := port.definition:
        yield from cast("frozenset[str]", definition[1].columns.get(COLUMN, frozenset()))
    yield from map(str, port.elements(COLUMN))
