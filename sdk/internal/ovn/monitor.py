"""Follows a few small tables of any OVSDB database, with plain values instead of a replica."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping, Sequence
from contextlib import aclosing, closing
from functools import partial
from typing import Any

from ovnloom.core.ovn.client import Client
from ovnloom.core.ovn.columns import BadValue, Column, Schema
from ovnloom.core.ovn.connection import Conditions, Idl, Listener, Options
from ovnloom.core.ovn.jsonrpc import BadMessage
from ovnloom.core.ovn.remote import Tls, endpoints, served_schema

__all__ = ["Conditions", "Mirror", "Tables", "monitor"]

PROBE_AFTER = 10.0  # seconds of silence

Tables = dict[str, dict[str, dict[str, Any]]]  # rows by table and UUID


class Mirror(Listener):
    """Keeps those of *columns* that the server has in ``tables``. Values are as ``rows`` returns them; a row is replaced, never changed.

    *changed* is called with the table and UUID of the rows that came, went or changed, and without any when the connection is lost.
    """

    def __init__(self, columns: Mapping[str, Sequence[str]], changed: Callable[[Sequence[tuple[str, str]]], None]) -> None:
        self.tables: Tables = {table: {} for table in columns}
        self.connected = False
        self._columns, self._changed = columns, changed
        self._types: dict[str, list[Column]] = {}
        self._dirty: dict[tuple[str, str], None] = {}

    def columns(self, schema: dict[str, Any]) -> dict[str, list[str]]:
        served = {table: definition["columns"] for table, definition in schema["tables"].items()}
        return {table: [name for name in names if name in served[table]] for table, names in self._columns.items() if table in served}

    def converted(self, schema: dict[str, Any]) -> None:
        tables = Schema(schema).tables
        self._types = {table: [tables[table].column(name) for name in names] for table, names in self.columns(schema).items()}

    def loaded(self, updates: Any) -> None:
        self._dirty |= {(table, uuid): None for table, rows in self.tables.items() for uuid in rows}
        self.tables = {table: {} for table in self.tables}
        self.updated(updates)

    def updated(self, updates: Any) -> None:
        """An ``update2`` leaves out defaults, and has only the differences of sets and maps."""
        for table, changes in updates.items():
            rows, types = self.tables[table], self._types[table]
            for uuid, change in changes.items():
                [(event, values)] = change.items()
                old, self._dirty[table, uuid] = rows.pop(uuid, {}), None
                if event != "delete":
                    rows[uuid] = {column.name: _value(column, old.get(column.name), values.get(column.name)) for column in types}
        if self.connected and self._dirty:
            self.state(True, False)

    def state(self, connected: bool, locked: bool) -> None:
        self.connected, dirty, self._dirty = connected, list(self._dirty), {}
        self._changed(dirty)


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
        options = Options(tls, failover=failover, probe=PROBE_AFTER if failover else 0)
        try:
            schema = Schema(await served_schema(endpoint, database, tls))  # unlike the client, this says why a server is not reached
            for table, names in columns.items():
                for name in names:
                    schema.table(table).column(name)
            async with aclosing(_Follower(columns).follow(endpoint, database, options, where or (lambda _: {}))) as updates:
                async for tables in updates:
                    yield tables
        except (OSError, BadMessage, BadValue) as error:
            reasons.append(f"{endpoint}: {str(error) or 'no answer'}")
    raise ConnectionError("; ".join(reasons))


class _Follower(Mirror):
    """Follows one server until its connection fails. A reader that is slower than the server gets the latest rows only."""

    def __init__(self, columns: Mapping[str, Sequence[str]]) -> None:
        self._news, self._failure = asyncio.Event(), ""
        super().__init__(columns, lambda _: self._news.set())

    def failed(self, reason: str) -> None:
        self._failure = self._failure or reason
        self._news.set()

    async def follow(
        self, endpoint: str, database: str, options: Options, where: Callable[[Tables], Conditions]
    ) -> AsyncGenerator[Tables, None]:
        conditions = where(self.tables)
        with closing(Client(endpoint, database, self, options, conditions)) as client:
            while await self._news.wait() and self.connected and not self._failure:
                self._news.clear()
                tables = {table: dict(rows) for table, rows in self.tables.items()}
                if (wanted := where(tables)) != conditions:
                    client.call(partial(Idl.select, conditions=(conditions := wanted)))
                yield tables
        raise ConnectionError(self._failure or f"it has stopped serving {database}")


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
