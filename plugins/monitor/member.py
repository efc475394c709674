"""How this member of ovn-central is: what its databases and daemons answer at their sockets."""

from __future__ import annotations

import asyncio
import contextlib
import re
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ovnloom.plugins.monitor import raft
from ovnloom.sdk.ovn import control, rows, select, transact

NORTHBOUND, SOUTHBOUND = "OVN_Northbound", "OVN_Southbound"
FILES = {NORTHBOUND: "ovnnb_db", SOUTHBOUND: "ovnsb_db"}
"""Database -> what its socket and its file are called."""
LOGS = {"ovsdb-server-northbound": "ovsdb-server-nb.log", "ovsdb-server-southbound": "ovsdb-server-sb.log", "ovn-northd": "ovn-northd.log"}
"""Part of ovn-central -> its log."""
DISK_BLOCK = 4096  # bytes; a file on a full disk can grow until its last block is full


@dataclass(frozen=True, slots=True)
class Database:
    """*fault* is a message: why it is of no use to anybody; empty: it serves. *raft* only where there are several members."""

    fault: str = ""
    answers: bool = True
    leads: bool = False
    storage_works: bool = False
    raft: raft.Raft | None = None


@dataclass(frozen=True, slots=True)
class Daemon:
    """A program without a database. *status* is its own word, such as ``active``."""

    fault: str = ""
    status: str = ""


@dataclass(frozen=True, slots=True)
class Member:
    """*relay* passes the southbound database on to nodes; there is one where there is TLS. *sizes* are those of the files, in bytes, and
    *log_sizes* those of logs, by part and path.
    """

    databases: Mapping[str, Database]
    northd: Daemon
    relay: Daemon | None
    sizes: Mapping[str, int]
    log_sizes: Mapping[tuple[str, str], int]


class Sockets:
    """Those of ovn-central, in the folder *run*. Its databases' files are in *data*, its logs in *logs*."""

    def __init__(self, run: Path, data: Path, logs: Path) -> None:
        self._run, self._data, self._logs = run, data, logs
        self.failures = 0
        """How many questions were not answered."""

    async def member(self) -> Member:
        """All daemons are asked at once: one that hangs takes no time from the others."""
        northbound, southbound, northd, relay = await asyncio.gather(
            self._database(NORTHBOUND), self._database(SOUTHBOUND), self._daemon("ovn-northd", "status"), self._relay()
        )
        return Member({NORTHBOUND: northbound, SOUTHBOUND: southbound}, northd, relay, self._sizes(), self._log_sizes())

    async def query(self, server: str, operations: Sequence[Mapping[str, Any]], database: str = "") -> list[dict[str, Any]]:
        """The results of one transaction: in the database *server*, or in another one there. Raises ``ConnectionError``."""
        try:
            return await transact(f"unix:{self._run}/{FILES[server]}.sock", database or server, operations, None)
        except ConnectionError:
            self.failures += 1
            raise

    async def _control(self, daemon: str, command: str, *arguments: str) -> str:
        try:
            return await control(f"{self._run}/{daemon}.ctl", command, *arguments)
        except ConnectionError:
            self.failures += 1
            raise

    async def _database(self, name: str) -> Database:
        question = select("Database", ["model", "connected", "leader"], [["name", "==", name]])
        try:
            storage = await self._control(FILES[name], "ovsdb-server/get-db-storage-status", name)
            [answer] = await self.query(name, [question], "_Server")
            [row] = rows(answer)
            cluster = raft.parse(await self._control(FILES[name], "cluster/status", name)) if row["model"] == "clustered" else None
        except ConnectionError as error:
            return Database(str(error), answers=False)
        unwritten = await self._why_not_written(name) if storage == "status: ok" else storage
        fault = unwritten or ("" if row["connected"] else "it is not connected to a majority of the members")
        return Database(fault, leads=row["connected"] and row["leader"], storage_works=not unwritten, raft=cluster)

    async def _why_not_written(self, name: str) -> str:
        """What keeps the server of *name* from writing to its disk; empty: nothing. It writes to a database that is there for this."""
        row = {"op": "insert", "table": "Probe", "row": {"written": int(time.time())}}
        padding = {"op": "comment", "comment": "." * DISK_BLOCK}  # the server drops it when it compacts the file
        operations: list[dict[str, Any]] = [{"op": "delete", "table": "Probe", "where": []}, row, padding]
        try:
            await transact(f"unix:{self._run}/{FILES[name]}.sock", "Probe", operations, None)
        except ConnectionError as error:  # older images have no such database
            reason = re.search(r"'io-error': '([^']+)", str(error))
            return f"it cannot write its file: {reason[1]}" if reason else ""
        return ""

    async def _daemon(self, name: str, command: str) -> Daemon:
        try:
            return Daemon(status=(await self._control(name, command)).removeprefix("Status: "))
        except ConnectionError as error:
            return Daemon(fault=str(error))

    async def _relay(self) -> Daemon | None:
        """Its sign of life is that it tells its version: it has no state of its own."""
        answers = await asyncio.gather(*(self._daemon(file.stem, "version") for file in self._run.glob("nodes*.json")))
        return next((answer for answer in answers if answer.fault), Daemon(status="relay")) if answers else None

    def _sizes(self) -> dict[str, int]:
        sizes = {}
        for name, file in FILES.items():
            with contextlib.suppress(OSError):
                sizes[name] = (self._data / f"{file}.db").stat().st_size
        return sizes

    def _log_sizes(self) -> dict[tuple[str, str], int]:
        sizes = {}
        for part, file in LOGS.items():
            with contextlib.suppress(OSError):
                sizes[part, str(self._logs / file)] = (self._logs / file).stat().st_size
        return sizes
