"""A session with an OVSDB server: a replica that is kept current, and transactions.

When ``transact`` returns, the replica contains what was committed. After a lost connection everything is loaded again, listeners are called
for what differs, and so is ``on_reload``.

With a lock (ovsdb-server(7), 4.1.8-4.1.10) only one session can write, because each transaction asserts the lock. The Lease in Kubernetes
decides who leads, so a new leader steals the lock from the former one.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Sequence
from typing import Any, TypeAlias

import structlog

from ovnloom.core.ovn import committer, connection
from ovnloom.core.ovn.client import Client
from ovnloom.core.ovn.columns import Schema, TableSchema
from ovnloom.core.ovn.connection import Answer, Status
from ovnloom.core.ovn.ops import Unit
from ovnloom.core.ovn.remote import Tls, endpoints, fetch_schema
from ovnloom.core.ovn.replica import Listener, OutOfSync, Replica
from ovnloom.core.ovn.schema import TABLES

__all__ = ["Answer", "Session", "Status", "Tls"]

log = structlog.get_logger()

EXPLAIN_AFTER = 3.0  # seconds without a connection; a change of the leader takes less

Callback: TypeAlias = Callable[[], None]


class Session(connection.Listener):
    """*remote* as OVN writes it (``ssl:HOST:PORT``). *tables*: names of those to replicate; ``None``: all in ``TABLES``.

    With *lock*, nothing is written before ``take_lock``. After a reconnection the lock is taken again if it was held and *may_write*
    returns true (it is called in another thread). *probe* is the interval of keepalive probes in seconds.
    """

    def __init__(
        self,
        database: str,
        remote: str,
        lock: str | None = None,
        loop: asyncio.AbstractEventLoop | None = None,
        tls: Tls | None = None,
        tables: Collection[str] | None = None,
        *,
        may_write: Callable[[], bool] = lambda: True,
        leader_only: bool = True,
        probe: float = 10.0,
    ) -> None:
        endpoints(remote)
        self._database, self._remote, self._lock, self._tls = database, remote, lock, tls
        self._wanted = TABLES.keys() if tables is None else set(tables)
        self._loop = loop or asyncio.get_running_loop()
        self._may_write, self._options = may_write, connection.Options(tls, lock, leader_only, probe=probe)
        self._client: Client | None = None
        self._replica: Replica | None = None
        self._loaded, self._has_lock = asyncio.Event(), asyncio.Event()
        self._explaining: asyncio.Task[None] | None = None
        self._loaded_before = self._stopped = self._out_of_sync = False
        self._change_listeners: list[Listener] = []
        self._resync_callbacks: list[Callback] = []
        self._lock_callbacks: list[Callable[[bool], None]] = []

    # state

    @property
    def replica(self) -> Replica:
        if self._replica is None:
            raise RuntimeError("the session is not started")
        return self._replica

    @property
    def schema(self) -> Schema:
        return self.replica.schema

    @property
    def connected(self) -> bool:
        """Whether there is a connection and the replica is up to date."""
        return self._loaded.is_set()

    @property
    def locked(self) -> bool:
        """Whether the server says that we hold the lock."""
        return self._has_lock.is_set()

    @property
    def requests(self) -> int:
        """How many ``transact`` requests were sent."""
        return self._client.requests if self._client else 0

    def on_change(self, callback: Listener) -> None:
        """As ``Replica.listen``; what is there when the session starts is no change."""
        self._change_listeners.append(callback)

    def on_reload(self, callback: Callback) -> None:
        """*callback* is called when the replica was loaded again after a lost connection."""
        self._resync_callbacks.append(callback)

    def on_lock(self, callback: Callable[[bool], None]) -> None:
        """*callback* is called with ``True`` when this session gets the lock, with ``False`` when it loses it."""
        self._lock_callbacks.append(callback)

    # start and end

    async def start(self) -> None:
        """Returns when the replica is loaded. Waits for a server as long as necessary."""
        schema = Schema(await fetch_schema(self._remote, self._database, self._tls))
        self._replica = Replica(schema, self._tables(schema))
        self._client = Client(self._remote, self._database, self, self._options)
        await self._loaded.wait()
        for callback in self._change_listeners:
            self._replica.listen(callback)

    def _tables(self, schema: Schema) -> dict[str, TableSchema]:
        return {table.name: _replicated(table) for table in schema.known(self._wanted)}

    async def stop(self) -> None:
        """Ends the connection. A transaction that waits for its answer gets ``AGAIN``."""
        if self._stopped or self._client is None:
            return
        self._stopped = True
        self._stop_explaining()
        await self._client.stop()
        self._loaded.set()

    async def wait_until_usable(self) -> None:
        """Returns when transactions can be sent: the replica is up to date and this session has the lock, if there is one."""
        await self._loaded.wait()
        if self._lock:
            await self._has_lock.wait()

    async def take_lock(self) -> None:
        """Steals the lock, and returns when this session has it."""
        await self._do(connection.Idl.take_lock)
        await self._has_lock.wait()

    async def drop_lock(self) -> None:
        """Releases the lock, and returns when nothing is written any more."""
        await self._do(connection.Idl.drop_lock)

    # writing

    async def transact(self, operations: Sequence[dict[str, Any]]) -> Answer:
        """Sends *operations* (RFC 7047 5.2) as one transaction. Without any, nothing is sent.

        Before it returns ``AGAIN`` it waits until the replica is up to date, so that the caller can compare at once. Cancelling
        the caller does not stop a transaction that was sent.
        """
        if not operations:
            return Answer(Status.DONE)
        answer = await asyncio.shield(self._started().transact(operations))
        if answer.status is Status.AGAIN:
            await self._loaded.wait()
        return answer

    async def commit(self, units: Sequence[Unit]) -> list[committer.UnitResult]:
        """Commits *units*, in one transaction if the server accepts all; see ``committer``."""
        return await committer.commit(self, units)

    async def _do(self, work: Callable[[connection.Idl], None]) -> None:
        await asyncio.shield(self._started().call(work))

    def _started(self) -> Client:
        if self._client is None:
            raise RuntimeError("the session is not started")
        return self._client

    # called by the client

    def columns(self, schema: dict[str, Any]) -> dict[str, list[str]]:
        return {name: list(table.columns) for name, table in self._tables(Schema(schema)).items()}

    def may_write(self) -> bool:
        return self._may_write()

    def converted(self, schema: dict[str, Any]) -> None:
        if (now := Schema(schema)).version != self.schema.version:
            log.info("ovsdb.converted", database=self._database, before=self.schema.version, now=now.version)
            self.replica.convert(now, self._tables(now))

    def loaded(self, updates: Any) -> None:
        self._out_of_sync = False
        self.replica.load(updates)

    def updated(self, updates: Any) -> None:
        if self._out_of_sync:
            return
        try:
            self.replica.apply(updates)
        except OutOfSync as reason:
            log.error("replica.out_of_sync", reason=str(reason))
            self._out_of_sync = True
            self._loaded.clear()
            self._started().call(connection.Idl.reload)

    def state(self, connected: bool, locked: bool) -> None:
        if connected and not self._loaded.is_set() and not self._out_of_sync:
            self._loaded.set()
            self._stop_explaining()
            if self._loaded_before:
                log.info("replica.resynced", rows=len(self.replica))
                for callback in self._resync_callbacks:
                    callback()
            self._loaded_before = True
        elif not connected and self._loaded.is_set():
            log.warning("ovsdb.disconnected", database=self._database, remote=self._remote)
            self._loaded.clear()
            if not self._stopped:
                self._explaining = self._loop.create_task(self._explain_outage())
        if locked != self.locked:
            (self._has_lock.set if locked else self._has_lock.clear)()
            for on_lock in self._lock_callbacks:
                on_lock(locked)

    async def _explain_outage(self) -> None:
        """``ovs`` connects again without saying why that fails. Requests of our own log the reason, such as a wrong clock."""
        await asyncio.sleep(EXPLAIN_AFTER)
        await fetch_schema(self._remote, self._database, self._tls)

    def _stop_explaining(self) -> None:
        if self._explaining:
            self._explaining.cancel()
            self._explaining = None


def _replicated(table: TableSchema) -> TableSchema:
    """*table* without the volatile columns that nobody observes."""
    hidden = TABLES[table.name].volatile - TABLES[table.name].observed
    kept = {name: column for name, column in table.columns.items() if name not in hidden}
    return TableSchema(table.name, kept, table.root)
