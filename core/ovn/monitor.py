"""Follows a few small tables of any OVSDB database (RFC 7047, 4.1.5), for programs that need no session."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any

from ovnloom.core.base.tls_errors import CLOSED, explained
from ovnloom.core.ovn.jsonrpc import BadMessage
from ovnloom.core.ovn.query import rows
from ovnloom.core.ovn.remote import TIMEOUT, Tls, connect, endpoints, messages, send

SERVER_DATABASE = "_Server"
PROBE_AFTER = 10.0  # seconds of silence

Tables = dict[str, dict[str, dict[str, Any]]]  # rows by table and UUID


async def monitor(remote: str, database: str, columns: Mapping[str, Sequence[str]], tls: Tls | None) -> AsyncIterator[Tables]:
    """Yields the rows of the tables in *columns*, by table and UUID: at once, and after each change. Values are as ``rows`` returns them.

    If a server fails, or is cut off from its Raft cluster, it moves on to the next one in *remote*. Raises ``ConnectionError`` after the
    last one.
    """
    reasons = []
    for endpoint in endpoints(remote):
        try:
            async with asyncio.timeout(TIMEOUT):
                reader, writer = await connect(endpoint, tls)
            try:
                tables: Tables = {name: {} for name in columns}
                async for update in _updates(reader, writer, database, columns):
                    tables = {name: _updated(current, update.get(name, {})) for name, current in tables.items()}
                    yield tables
            finally:
                writer.transport.abort()
        except ssl.SSLError as error:
            reasons.append(f"{endpoint}: {explained(error)}")
        except (BrokenPipeError, ConnectionResetError):
            reasons.append(f"{endpoint}: {CLOSED if endpoint.startswith('ssl:') else 'the server closed the connection'}")
        except (OSError, BadMessage) as error:
            reasons.append(f"{endpoint}: {str(error) or 'no answer'}")
    raise ConnectionError("; ".join(reasons))


def _updated(current: Mapping[str, dict[str, Any]], changes: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    kept = {uuid: row for uuid, row in current.items() if uuid not in changes}
    return kept | {uuid: next(rows({"rows": [change["new"]]})) for uuid, change in changes.items() if "new" in change}


async def _updates(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, database: str, columns: Mapping[str, Sequence[str]]
) -> AsyncIterator[Mapping[str, Any]]:
    for name, tables in ((SERVER_DATABASE, {"Database": ["name", "connected"]}), (database, columns)):
        requests = {table: {"columns": names} for table, names in tables.items()}
        send(writer, method="monitor", id=name, params=[name, name, requests])
    cut_off = {"name": database, "connected": False}
    async for message in messages(reader, writer, probe_after=PROBE_AFTER):
        if message.get("error") is not None:
            raise ConnectionError(f"it does not serve {database}")
        source, update = message["params"] if message.get("method") == "update" else (message.get("id"), message.get("result") or {})
        if source == database:
            yield update
        elif source == SERVER_DATABASE and any(row.get("new") == cut_off for row in update.get("Database", {}).values()):
            raise ConnectionError("it has no contact with the other members")
