"""Follows a database on a unix socket of this ovn-central Pod, whether its server leads or not (RFC 7047, man ovsdb-server).

Unlike ``core/ovn/monitor.py`` it follows only rows that meet conditions, and it stays with a server that is slow or has lost its cluster.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import structlog

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.ovn.jsonrpc import BadMessage
from ovnloom.core.ovn.monitor import Tables
from ovnloom.core.ovn.remote import messages, send

log = structlog.get_logger()

RETRY = 1.0  # seconds before reconnecting
_MONITOR_ID = "follow"

Conditions = Mapping[str, Sequence[object]]  # by table. A row is followed if it meets one of them; all rows if the table has none


@asynccontextmanager
async def connected(path: Path) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    """A JSON-RPC connection to the unix socket *path*. Raises ``OSError``."""
    reader, writer = await asyncio.open_unix_connection(path)
    try:
        yield reader, writer
    finally:
        writer.close()


def socket_path(remote: str) -> Path:
    """`unix:PATH` or `PATH`. Raises ``ConfigError``: it must be a server in this Pod."""
    kind, colon, rest = remote.partition(":")
    if colon and kind != "unix":
        raise ConfigError([f"{remote}: must be the local server's socket, unix:PATH"])
    return Path(rest if colon else remote)


async def follow(
    path: Path,
    database: str,
    columns: Mapping[str, Sequence[str]],
    where: Callable[[Tables], Conditions],
    changed: Callable[[Tables], Awaitable[None]],
) -> None:
    """Calls *changed* with the rows, now and after each change; with no rows while the server is down. Never returns.

    *columns* are by table, and have at most one value each. Values are as OVSDB sends them, and one that is the default may be missing.
    *where* may depend on the rows. If *changed* raises ``OSError``, it reconnects.
    """
    while True:
        try:
            await _follow_connection(path, database, columns, where, changed)
        except (OSError, BadMessage) as error:
            log.info("central.database_away", socket=path.name, reason=str(error))
        await changed({table: {} for table in columns})
        await asyncio.sleep(RETRY)


async def _follow_connection(
    path: Path,
    database: str,
    columns: Mapping[str, Sequence[str]],
    where: Callable[[Tables], Conditions],
    changed: Callable[[Tables], Awaitable[None]],
) -> None:
    tables: Tables = {table: {} for table in columns}
    conditions = where(tables)
    async with connected(path) as (reader, writer):
        requests = {table: [{"columns": names, "where": conditions.get(table, [True])}] for table, names in columns.items()}
        send(writer, method="monitor_cond", id=0, params=[database, _MONITOR_ID, requests])
        async for message in messages(reader, writer):
            update = message["params"][1] if message.get("method") == "update2" else message.get("result")
            if message.get("error") or not isinstance(update, dict):
                raise BadMessage(f"unexpected answer: {message.get('error') or message}")
            apply_update(tables, update)
            if (wanted := where(tables)) != conditions:
                conditions, changes = wanted, {table: [{"where": clauses}] for table, clauses in wanted.items()}
                send(writer, method="monitor_cond_change", id=1, params=[_MONITOR_ID, _MONITOR_ID, changes])
            await changed(tables)


def apply_update(tables: Tables, update: Mapping[str, Mapping[str, Mapping[str, Any]]]) -> None:
    """*update* is an ``update2`` (man ovsdb-server, section 4.1.14)."""
    for table, changes in update.items():
        for uuid, change in changes.items():
            if "delete" in change:
                del tables[table][uuid]
            elif "modify" in change:
                tables[table][uuid].update(change["modify"])
            else:
                tables[table][uuid] = dict(change.get("initial") or change.get("insert") or {})
