"""Signals changes of any link, and of the addresses and routes of the watched devices."""

from __future__ import annotations

from contextlib import ExitStack

from ovnloom.plugins.underlay.uplink import configuration
from ovnloom.sdk.drivers import Signal
from ovnloom.sdk.kernel import ADDRESSES, LINKS, ROUTES, listen, subscribe
from ovnloom.sdk.netlink import DELETE_ADDRESS, DELETE_ROUTE, NEW_ADDRESS, NEW_ROUTE, split

_ADDRESSES_AND_ROUTES = (NEW_ADDRESS, DELETE_ADDRESS, NEW_ROUTE, DELETE_ROUTE)


class Watch:
    """*indexes* are those of the watched devices. The socket belongs to the network namespace in which ``start`` is called."""

    def __init__(self) -> None:
        self.changes = Signal()
        self.indexes: frozenset[int] = frozenset()
        self._stack = ExitStack()

    def start(self) -> None:
        listen(subscribe(LINKS + ADDRESSES + ROUTES), self._stack, self.changes.changed, self._concerns)

    def stop(self) -> None:
        self._stack.close()

    def _concerns(self, packet: bytes) -> bool:
        return any(
            kind not in _ADDRESSES_AND_ROUTES or configuration.is_about_devices(body, kind, self.indexes) for kind, _, body in split(packet)
        )
