"""Repairs the port groups that ovn-northd 26.03.0 and 26.03.1 lose.

If a group is deleted and created again within one run of northd, as when a NetworkPolicy is replaced, northd deletes its southbound rows.
The group's ACLs then match no port. So when both have happened to a group, northd is asked to recompute. It is also asked
after each time in which a database was not watched.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import structlog

from ovnloom.central.local_database import RETRY, follow
from ovnloom.core.ovn.remote import control
from ovnloom.sdk.internal.ovn.monitor import Tables
from ovnloom.sdk.pipeline.releases import LOSE_PORT_GROUPS

log = structlog.get_logger()

MEMORY = 300.0  # seconds for which an event counts: longer than any run of northd

Rows = Mapping[str, Mapping[str, Any]]


async def keep(northbound: Path, southbound: Path, northd: Path) -> None:
    """Never returns."""
    watch = _Watch()
    northbound_columns = {"NB_Global": ["options"], "Port_Group": ["name", "external_ids"]}
    southbound_columns = {"SB_Global": ["ipsec"], "Port_Group": ["name"]}
    async with asyncio.TaskGroup() as group:
        group.create_task(follow(northbound, "OVN_Northbound", northbound_columns, lambda _: {}, watch.northbound_changed))
        group.create_task(follow(southbound, "OVN_Southbound", southbound_columns, lambda _: {}, watch.southbound_changed))
        group.create_task(_recompute(northd, watch.is_suspect))


async def _recompute(northd: Path, is_due: asyncio.Event) -> None:
    while True:
        await is_due.wait()
        is_due.clear()
        try:
            await control(str(northd), "inc-engine/recompute")
        except ConnectionError:  # it may only be busy
            is_due.set()
            await asyncio.sleep(RETRY)
        else:
            log.info("northd.recomputed", reason="a port group may have been deleted and created again")


class _Recent:
    """Names, each of which is forgotten after ``MEMORY``."""

    def __init__(self) -> None:
        self._added: dict[str, float] = {}  # oldest first

    def add(self, names: Iterable[str]) -> None:
        for name in names:
            self._added.pop(name, None)
            self._added[name] = time.monotonic()

    def among(self, names: Iterable[str]) -> set[str]:
        while self._added:
            oldest, added = next(iter(self._added.items()))
            if time.monotonic() - added < MEMORY:
                break
            del self._added[oldest]
        return {name for name in names if name in self._added}


class _Watch:
    """Either database may tell first. One without its global row is not connected, and its rows are not taken for deleted."""

    def __init__(self) -> None:
        self.is_suspect = asyncio.Event()
        self._is_affected = False
        self._is_watching = False
        self._connected = {"northbound": False, "southbound": False}
        self._northbound: Rows = {}
        self._southbound: Rows = {}
        self._deleted = _Recent()
        self._created_again = _Recent()
        self._deleted_by_northd = _Recent()

    async def northbound_changed(self, tables: Tables) -> None:
        before, self._northbound = self._northbound, dict(tables["Port_Group"])
        for row in tables["NB_Global"].values():
            version = row["options"].get("northd_internal_version", "").partition("-")[0]
            self._is_affected = version in LOSE_PORT_GROUPS
        self._set_connected("northbound", bool(tables["NB_Global"]))
        if not tables["NB_Global"] or not self._is_affected:
            return
        self._deleted.add(_names_only_in(before, self._northbound))
        created_again = self._deleted.among(_names_only_in(self._northbound, before))
        self._created_again.add(created_again)
        if self._deleted_by_northd.among(created_again):
            self.is_suspect.set()

    async def southbound_changed(self, tables: Tables) -> None:
        before, self._southbound = self._southbound, dict(tables["Port_Group"])
        self._set_connected("southbound", bool(tables["SB_Global"]))
        if not tables["SB_Global"] or not self._is_affected:
            return
        groups = {name.partition("_")[2] for name in _names_only_in(before, self._southbound)}  # DATAPATH_GROUP
        self._deleted_by_northd.add(groups)
        if self._created_again.among(groups):
            self.is_suspect.set()

    def _set_connected(self, database: str, is_connected: bool) -> None:
        """Asks for a recompute when watching begins or resumes: a group may have been lost before."""
        self._connected[database] = is_connected
        was_watching = self._is_watching
        self._is_watching = self._is_affected and all(self._connected.values())
        if self._is_watching and not was_watching:
            self.is_suspect.set()


def _names_only_in(rows: Rows, others: Rows) -> set[str]:
    """Compares by identity: a group that is created again has the same UUID and columns, but the monitor has made another row."""
    return {row["name"] for uuid, row in rows.items() if others.get(uuid) is not row}
