"""Signals changes of any link, and of the addresses and routes of the watched devices."""

from __future__ import annotations

import asyncio
import socket
import struct

from ovnloom.agent.uplink import configuration
from ovnloom.agent.uplink.rtnetlink import DELETE_ADDRESS, DELETE_ROUTE, NEW_ADDRESS, NEW_ROUTE
from ovnloom.core.base.wait import Signal

# rtnetlink(7): RTMGRP_LINK, RTMGRP_IPV4_IFADDR, RTMGRP_IPV4_ROUTE, RTMGRP_IPV6_IFADDR, RTMGRP_IPV6_ROUTE
_GROUPS = 0x1 | 0x10 | 0x40 | 0x100 | 0x400
_ADDRESSES_AND_ROUTES = (NEW_ADDRESS, DELETE_ADDRESS, NEW_ROUTE, DELETE_ROUTE)


class Watch:
    """*indexes* are those of the watched devices. The socket belongs to the network namespace in which ``start`` is called."""

    def __init__(self) -> None:
        self.changes = Signal()
        self.indexes: frozenset[int] = frozenset()
        self._socket: socket.socket | None = None

    def start(self) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE)
        self._socket.bind((0, _GROUPS))
        asyncio.get_running_loop().add_reader(self._socket, self._read, self._socket)

    def stop(self) -> None:
        if self._socket:
            asyncio.get_running_loop().remove_reader(self._socket)
            self._socket.close()
            self._socket = None

    def _read(self, sock: socket.socket) -> None:
        changed = False
        while True:
            try:
                data = sock.recv(1 << 16)
            except BlockingIOError:
                break
            except OSError:  # ENOBUFS: notifications were lost
                changed = True
                continue
            while len(data) >= 16 and not changed:
                length, kind = struct.unpack_from("=IH", data)
                changed = kind not in _ADDRESSES_AND_ROUTES or configuration.is_about_devices(data[16:length], kind, self.indexes)
                data = data[(length + 3) & ~3 :]
        if changed:
            self.changes.changed()
