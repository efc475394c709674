"""Restarts BFD sessions that stay down: ovn-controller reports each change of a session once, even if that transaction fails."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from ovnloom.central.local_database import follow
from ovnloom.core.ovn.remote import transact
from ovnloom.sdk.internal.ovn.monitor import Tables

DATABASE = "OVN_Southbound"
SOURCE_PORTS = range(49152, 65536)  # RFC 5881, section 4
RESTART_AFTER = (15.0, 900.0)  # seconds that a session is down: at first, and at most


async def keep(southbound: Path) -> None:
    """Never returns."""
    async with asyncio.TaskGroup() as group:
        restarts = _Restarts(f"unix:{southbound}", group)
        await follow(southbound, DATABASE, {"BFD": ["status", "src_port"]}, lambda _: {}, restarts.changed)


class _Restarts:
    """Gives sessions that are down another source port, with exponential backoff. Of several members only the first succeeds."""

    def __init__(self, remote: str, group: asyncio.TaskGroup) -> None:
        self._remote, self._group = remote, group
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._sessions: Mapping[str, Mapping[str, Any]] = {}

    async def changed(self, tables: Tables) -> None:
        self._sessions = tables["BFD"]
        down = {uuid for uuid, session in tables["BFD"].items() if session.get("status") in ("down", "init")}
        for uuid in self._tasks.keys() - down:
            self._tasks.pop(uuid).cancel()
        for uuid in down - self._tasks.keys():
            self._tasks[uuid] = self._group.create_task(self._restart(uuid))

    async def _restart(self, uuid: str) -> None:
        delay, longest = RESTART_AFTER
        while True:
            await asyncio.sleep(delay / 2)  # in which the last restart shows up
            where = [["_uuid", "==", ["uuid", uuid]], ["src_port", "==", self._sessions[uuid]["src_port"]], ["status", "!=", "up"]]
            await asyncio.sleep(delay / 2)
            free = list({*SOURCE_PORTS} - {session["src_port"] for session in self._sessions.values()})
            update = {"op": "update", "table": "BFD", "where": where, "row": {"src_port": random.choice(free or SOURCE_PORTS)}}
            with suppress(OSError):  # the next round tries again
                await transact(self._remote, DATABASE, [update], None)
            delay = min(2 * delay, longest)
