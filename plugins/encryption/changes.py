"""Says when the switch's tunnels, or something of ours in the kernel, may have changed. New or deleted Pods do not count."""

from __future__ import annotations

import asyncio
import json
import socket
import struct
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from ovnloom.plugins.encryption.kernel import ROUTING_TABLE
from ovnloom.plugins.encryption.model import DEVICE_PREFIX, TUNNEL_PORTS
from ovnloom.plugins.encryption.rules import BRIDGE, TABLE
from ovnloom.plugins.encryption.switch import DATABASE, TUNNEL_BRIDGE
from ovnloom.sdk.programs import delay

_NETFILTER, _NFTABLES_GROUP = 12, 0x40  # NETLINK_NETFILTER, the bit of NFNLGRP_NFTABLES
# rtnetlink(7): RTMGRP_LINK, RTMGRP_IPV4_IFADDR, RTMGRP_IPV4_ROUTE, RTMGRP_IPV4_RULE, RTMGRP_IPV6_ROUTE, and the bit of RTNLGRP_IPV6_RULE
_ROUTE_GROUPS = 0x1 | 0x10 | 0x40 | 0x80 | 0x400 | 0x40000
_OUR_TABLE = struct.pack("=HHI", 8, 15, ROUTING_TABLE)  # RTA_TABLE, which is also FRA_TABLE


async def watch(folder: Path, changed: Callable[[], None]) -> None:
    """Calls *changed* until cancelled. *folder* has the switch's sockets."""
    devices = [name.encode() for name in (DEVICE_PREFIX, BRIDGE, TUNNEL_BRIDGE)]
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(_netlink(socket.NETLINK_ROUTE, _ROUTE_GROUPS, [*devices, _OUR_TABLE], changed))
        tasks.create_task(_netlink(_NETFILTER, _NFTABLES_GROUP, [TABLE.encode()], changed))
        tasks.create_task(_switch(folder, changed))


async def _netlink(protocol: int, groups: int, marks: list[bytes], changed: Callable[[], None]) -> None:
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as listener:
        listener.setblocking(False)
        listener.bind((0, groups))
        while True:
            try:
                message = await asyncio.get_running_loop().sock_recv(listener, 1 << 16)
            except OSError:  # ENOBUFS: messages were lost, and one of them may have been about ours
                changed()
            else:
                if any(mark in message for mark in marks):
                    changed()
            await asyncio.sleep(0)  # while messages wait, sock_recv lets no other task run


async def _switch(folder: Path, changed: Callable[[], None]) -> None:
    """ovsdb-server(7), "Monitor_cond". What it says is not parsed: the caller reads the state."""
    tunnels = [["type", "==", kind] for kind in ("patch", *TUNNEL_PORTS)]
    tables = {
        DATABASE: [{"columns": ["external_ids"]}],
        "Bridge": [{"columns": ["name"]}],
        "Interface": [{"columns": ["options"], "where": tunnels}],
    }
    request = json.dumps({"id": 0, "method": "monitor_cond", "params": [DATABASE, None, tables]}).encode()
    failures = 0
    while True:
        with suppress(OSError):
            reader, writer = await asyncio.open_unix_connection(folder / "db.sock")
            try:
                writer.write(request)
                while await reader.read(1 << 16):
                    failures = 0
                    changed()
            finally:
                writer.close()
        failures += 1
        await asyncio.sleep(delay(failures, first=0.1, most=2.0))
