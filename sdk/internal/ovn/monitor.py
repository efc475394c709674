"""Follows a few small tables of any OVSDB database (ovsdb-server(7), "Monitor_cond"), for programs that need no session."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from typing import Any

from ovnloom.core.base.tls_errors import CLOSED, explained
from ovnloom.core.ovn.columns import Column, Schema, TableSchema
from ovnloom.core.ovn.jsonrpc import BadMessage
from ovnloom.core.ovn.remote import TIMEOUT, Tls, connect, endpoints, messages, send

SERVER_DATABASE = "_Server"
PROBE_AFTER = 10.0  # seconds of silence

Tables = dict[str, dict[str, dict[str, Any]]]  # rows by table and UUID
Conditions = Mapping[str, Sequence[object]]  # by table. A row is followed if it meets one of them; all rows if the table has none


async def monitor(
    remote: str,
    database: str,
    columns: Mapping[str, Sequence[str]],
    tls: Tls | None,
    *,
    where: Callable[[Tables], Conditions] | None = None,
    failover: bool = True,
) -> AsyncIterator[Tables]:
    """Yields the rows of the tables in *columns*, by table and UUID: at once, and after each change. Values are as ``rows`` returns them.

    If a server fails, or is cut off from its Raft cluster, it moves on to the next one in *remote*. Raises ``ConnectionError`` after the
    last one. Without *failover* it stays with a server that is silent or cut off.

    *where* returns OVSDB conditions by table, of which a row must meet one. They may depend on the present rows.
    """
    reasons = []
    for endpoint in endpoints(remote):
        try:
            async with asyncio.timeout(TIMEOUT):
                reader, writer = await connect(endpoint, tls)
            try:
                replies = messages(reader, writer, probe_after=PROBE_AFTER if failover else None)
                async for tables in _follow(replies, writer, database, columns, where or (lambda _: {}), failover):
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


async def _follow(
    replies: AsyncIterator[dict[str, Any]],
    writer: asyncio.StreamWriter,
    database: str,
    columns: Mapping[str, Sequence[str]],
    where: Callable[[Tables], Conditions],
    failover: bool,
) -> AsyncIterator[Tables]:
    send(writer, method="get_schema", id=0, params=[database])
    if not (served := (await anext(replies)).get("result")):
        raise ConnectionError(f"it does not serve {database}")
    tables: Tables = {name: {} for name in columns}
    schema, conditions = Schema(served), where(tables)
    if failover:
        this_database = {"Database": [{"columns": ["connected"], "where": [["name", "==", database]]}]}
        send(writer, method="monitor_cond", id="raft", params=[SERVER_DATABASE, "raft", this_database])
    requests = {table: [{"columns": names, "where": conditions.get(table, [True])}] for table, names in columns.items()}
    send(writer, method="monitor_cond", id="rows", params=[database, "rows", requests])
    async for message in replies:
        if message.get("error") is not None:
            raise ConnectionError(f"it does not serve {database}: {message['error']}")
        source, update = message["params"] if message.get("method") == "update2" else (message.get("id"), message.get("result") or {})
        if source == "rows":
            tables = tables | {name: _updated(tables[name], schema.table(name), columns[name], update[name]) for name in update}
            if (wanted := where(tables)) != conditions:
                conditions, changes = wanted, {table: [{"where": clauses}] for table, clauses in wanted.items()}
                send(writer, method="monitor_cond_change", id=0, params=["rows", "rows", changes])
            yield tables
        elif any(not (row and row.get("connected")) for change in update.get("Database", {}).values() for row in change.values()):
            raise ConnectionError("it has no contact with the other members")


def _updated(before: Mapping[str, Any], table: TableSchema, names: Sequence[str], changes: Mapping[str, Any]) -> dict[str, Any]:
    """*changes* is a table of an ``update2``, which leaves out defaults and has only the differences of sets and maps."""
    after = dict(before)
    for uuid, change in changes.items():
        [(event, values)] = change.items()
        old = after.pop(uuid, {})
        if event != "delete":
            after[uuid] = {name: _value(table.column(name), old.get(name), values.get(name)) for name in names}
    return after


def _value(column: Column, old: Any, change: Any) -> Any:
    if change is None and old is not None:
        return old
    new: Any = column.default if change is None else column.decode(change)
    if column.is_map:
        return {key: value for key, value in {**(old or {}), **new}.items() if (old or {}).get(key) != new.get(key)}
    if not column.is_set:
        return new
    elements = sorted(new ^ set(old if isinstance(old, list) else [old]) if column.many and old is not None else new)
    return elements[0] if len(elements) == 1 else elements
