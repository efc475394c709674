"""The thread that talks to the database: ovsdbapp's connection, with an ``ovs`` session that keeps no rows of its own.

``client.py`` is its side in the event loop. ``ovs`` and ``ovsdbapp`` are untyped; only this module and ``jsonrpc.py`` use them.
"""

from __future__ import annotations

import select
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any, ClassVar, TypeAlias

import ovs.db.idl
import ovs.jsonrpc
import ovs.poller
from ovsdbapp.backend.ovs_idl import Backend
from ovsdbapp.backend.ovs_idl import connection as ovsdbapp_connection
from ovsdbapp.backend.ovs_idl.command import BaseCommand
from ovsdbapp.backend.ovs_idl.transaction import Transaction

from ovnloom.core.ovn import jsonrpc
from ovnloom.core.ovn.jsonrpc import Tls

Conditions: TypeAlias = Mapping[str, Sequence[object]]  # by table. A row must meet one of them; no entry: all rows

# may work the next time; the last one: a read-only server
_TEMPORARY_ERRORS = (
    "cluster error",
    "I/O error",
    "timed out",
    "aborted",
    "not allowed",
)
_NO_TRANSACTION = "00000000-0000-0000-0000-000000000000"
_PRIVATE = (
    "__parse_update", "__clear", "__send_monitor_request",
    "__send_lock_request", "__send_unlock_request", "__do_send_lock_request", "__parse_lock_notify", "__check_server_db",
)  # fmt: skip
if missing := [name for name in _PRIVATE if not hasattr(ovs.db.idl.Idl, f"_Idl{name}")]:
    raise ImportError(f"this version of ovs is built otherwise: Idl has no {', '.join(missing)}; ovs 3.5 to 4.0 are known to work")


class Status(Enum):
    """The result of a transaction. ``AGAIN``: it is unknown, because the connection broke, or the database cluster could not commit now."""

    DONE = "done"
    AGAIN = "again"
    NOT_LOCKED = "not locked"
    ERROR = "error"


@dataclass(frozen=True, slots=True)
class Answer:
    """*error* is the server's message. *index* is that of the failed operation; ``None`` if the commit as a whole failed."""

    status: Status
    results: Sequence[Any] = ()
    error: str = ""
    index: int | None = None


@dataclass(frozen=True, slots=True)
class Options:
    """How to connect. Times are in seconds."""

    tls: Tls | None = None
    lock: str | None = None
    leader_only: bool = False
    failover: bool = True  # leave a server that is cut off from its Raft cluster
    probe: float = 10.0  # the interval of keepalive probes; 0: none
    backoff: tuple[float, float] = (1.0, 2.0)  # the shortest and the longest pause between two attempts


class Listener:
    """Receives what the server sends, in the server's order. ``columns`` and ``may_write`` are called in the connection's thread."""

    def columns(self, schema: dict[str, Any]) -> Mapping[str, Sequence[str]]:
        """The columns to monitor, by table."""
        return {}

    def may_write(self) -> bool:
        return True

    def converted(self, schema: dict[str, Any]) -> None:
        """The server has this schema, not the last one. ``loaded`` follows."""

    def loaded(self, updates: Any) -> None:
        """All rows, as an ``update2``."""

    def updated(self, updates: Any) -> None:
        """One ``update2``."""

    def state(self, connected: bool, locked: bool) -> None:
        """*connected*: everything that the server has was passed on."""

    def failed(self, reason: str) -> None:
        """A connection has ended, or repeated attempts have failed. The client keeps trying."""


class Idl(ovs.db.idl.Idl):  # type: ignore[misc]  # ovs is untyped
    """Connects, monitors and locks as its base class does, but passes updates to *listener* through *post* instead of building rows.

    It overrides private methods of the base class (``_Idl__…``), which offers no other way to do that.
    """

    _session: Any
    _db: Any

    def __init__(self, remote: str, database: str, listener: Listener, post: Callable[..., None], options: Options) -> None:
        unknown = _monitored({"name": database, "version": "0.0.0", "tables": {}}, {})  # each connection asks for the schema
        super().__init__(remote, unknown, probe_interval=int(options.probe * 1000), leader_only=options.leader_only)
        self._session = jsonrpc.Session.instead_of(self._session, options.tls)
        self._session.reconnect.set_backoff(*(int(seconds * 1000) for seconds in options.backoff))
        self._listener, self._post, self._failover = listener, post, options.failover
        self._conditions: Conditions = {}
        self._loading = self._usable = True
        self._schema_request: tuple[Any, tuple[Any, ...]] = (None, ())
        self._reported = (False, False)
        self._attempts = 0
        self._cluster = ""
        self.wants_lock = False
        self.requests = 0
        self.lock_name = options.lock  # not by set_lock(), which would request it and wait in the queue

    def run(self) -> bool:
        was_connected = self._session.is_connected()
        changed = bool(super().run())
        attempts = self._session.reconnect.n_attempted_connections
        if was_connected and not self._session.is_connected():
            self._post(self._listener.failed, "the connection has ended" if self._usable else "it has no contact with the other members")
        elif attempts != self._attempts and attempts > 2 and not self._session.is_connected():
            self._post(self._listener.failed, "no answer")  # the first attempt has only a second for its handshakes
        self._attempts = attempts
        self._report_state()
        return changed

    def select(self, conditions: Conditions) -> None:
        """Monitors only the rows that meet *conditions*."""
        self._conditions = conditions
        for table in self.tables:
            self.cond_change(table, list(conditions.get(table, [True])))

    def _report_state(self) -> None:
        now = (self.up_to_date, bool(self.has_lock))
        if now != self._reported:
            self._reported = now
            self._post(self._listener.state, *now)

    @property
    def up_to_date(self) -> bool:
        """Whether it is connected, and has passed on everything that the server has."""
        return bool(self._session.is_connected()) and self.state == self.IDL_S_MONITORING and self._session.get_seqno() == self._last_seqno

    def take_lock(self) -> None:
        """Takes the lock from whoever holds it, now or as soon as there is a connection."""
        self.wants_lock = True
        known = self._session.is_connected() and self._session.get_seqno() == self._last_seqno  # else run() asks as soon as it is
        if known and not self.has_lock and self._lock_request_id is None:  # the server refuses a second request
            self._Idl__send_lock_request()

    def drop_lock(self) -> None:
        self.wants_lock = False
        if self.has_lock or self._lock_request_id is not None:
            self._Idl__send_unlock_request()
            self._report_state()

    def try_next_server(self) -> None:
        """Connects to the next server, if there is one, after a pause: ``force_reconnect`` of the base would not wait."""
        self._session.force_reconnect()
        self.run()

    def reload(self) -> None:
        """Connects again and loads everything, whatever the server could tell from its history."""
        self.last_id = _NO_TRANSACTION
        self.force_reconnect()

    def _Idl__check_server_db(self) -> bool:
        """A new database cluster starts its log index at 0, so the minimal index of the former one must be forgotten."""
        table = self.server_tables.get(self._server_db_table)
        for row in table.rows.values() if table else ():
            if row.name == self._db.name and row.cid and str(row.cid[0]) != self._cluster:
                self._cluster, self._min_index = str(row.cid[0]), 0
        self._usable = not self._failover or bool(super()._Idl__check_server_db())
        return self._usable

    def _Idl__send_monitor_request(self, *version: Any) -> None:
        """Requests the schema first: the server may have been upgraded, or the database converted."""
        request = ovs.jsonrpc.Message.create_request("get_schema", [self._db.name])
        self._schema_request = (request.id, version)
        self.send_request(request)

    def handle_monitor_cancel_reply(self, msg: Any) -> bool:
        """Takes the answer to our ``get_schema``. The base class calls this for every message that it does not know."""
        identifier, version = self._schema_request
        if identifier is None or msg.id != identifier or msg.type not in (msg.T_REPLY, msg.T_ERROR):
            return bool(super().handle_monitor_cancel_reply(msg))
        self._schema_request = (None, ())
        if msg.type == msg.T_ERROR:
            self.force_reconnect()
            return True
        if msg.result.get("version") != self._db.version:
            self._post(self._listener.converted, msg.result)
            self._db = _monitored(msg.result, self._listener.columns(msg.result)).get_idl_schema()
            self.tables = ovs.db.idl.IdlTable.schema_tables(self, self._db)
            self.last_id = _NO_TRANSACTION
            self.select(self._conditions)
            self.sync_conditions()
        super()._Idl__send_monitor_request(*version)
        return True

    def _Idl__clear(self) -> None:
        self._loading = True

    def _Idl__parse_update(self, update: Any, version: str, tables: Any = None) -> None:
        if tables:
            super()._Idl__parse_update(update, version, tables)
        elif self._loading:
            self._loading = False
            self._post(self._listener.loaded, update)
        else:
            self._post(self._listener.updated, update)

    def _Idl__send_lock_request(self) -> None:
        if self.wants_lock and self._listener.may_write():
            self._lock_request_id = self._Idl__do_send_lock_request("steal")
        else:
            self.has_lock, self._lock_request_id = False, None

    def _Idl__parse_lock_notify(self, params: Any, new_has_lock: bool) -> None:
        super()._Idl__parse_lock_notify(params, new_has_lock)
        if not new_has_lock and params and params[0] == self.lock_name:
            self.wants_lock = False
            self._Idl__send_unlock_request()  # else the server gives the lock back to this session when the new holder is gone


class _TransactionWithReply(ovs.db.idl.Transaction):  # type: ignore[misc]  # ovs is untyped
    """Keeps the whole reply. The base class keeps only the first error."""

    reply: Any = None

    def _process_reply(self, msg: Any) -> None:
        super()._process_reply(msg)
        self.reply = msg

    def answer(self, status: str, *, locked: bool) -> Answer:
        if status in (self.SUCCESS, self.UNCHANGED):
            return Answer(Status.DONE, self.reply.result[1 if locked else 0 :] if self.reply else ())
        if status == self.NOT_LOCKED:
            return Answer(Status.NOT_LOCKED)
        if status != self.ERROR:
            return Answer(Status.AGAIN)
        if not isinstance(results := self.reply.result, list):
            again = self.reply.error == "canceled"  # the server is losing the database
            return Answer(Status.AGAIN) if again else Answer(Status.ERROR, error=_error_text(self.reply.error))
        first = 1 if locked else 0
        for index, result in enumerate(results[first:]):
            if isinstance(result, dict) and "error" in result:
                if result["error"] in _TEMPORARY_ERRORS:
                    return Answer(Status.AGAIN, error=_error_text(result))
                return Answer(Status.ERROR, error=_error_text(result), index=None if index == len(self._operations) else index)
        return Answer(Status.ERROR, error=_error_text(results))


def _error_text(error: Any) -> str:
    if isinstance(error, dict):
        return ": ".join(str(error[name]) for name in ("error", "details") if error.get(name))
    return str(error)


class Apply(BaseCommand):  # type: ignore[misc]  # ovsdbapp is untyped
    """A command of prepared operations."""

    def __init__(self, api: Any, operations: Iterable[Mapping[str, Any]]) -> None:
        super().__init__(api)
        self.operations = operations

    def run_idl(self, txn: Any) -> None:
        for operation in self.operations:
            txn.add_op(operation)


class ResultCallback:
    """Replaces ovsdbapp's result queue: calls *deliver* with a job's result, so that no thread has to wait for it."""

    def __init__(self, deliver: Callable[[Any], None]) -> None:
        self.put = deliver


class Job:
    """A function that runs in the connection's thread, between transactions."""

    results: ResultCallback

    def __init__(self, work: Callable[[], None]) -> None:
        self.do_commit = work


class SingleTryTransaction(Transaction):  # type: ignore[misc]  # ovsdbapp is untyped
    """A transaction that is sent only once. If it has to be repeated, the caller compares again first."""

    def do_commit(self) -> Answer:
        idl = self.api.idl
        txn = _TransactionWithReply(idl)
        try:
            for command in self.commands:
                command.run_idl(txn)
            status = txn.commit()
        finally:
            if idl.txn is txn:
                txn.abort()
        idl.requests += status == txn.INCOMPLETE
        while status == txn.INCOMPLETE:
            idl.run()
            if (status := txn.commit()) == txn.INCOMPLETE:
                if not idl.up_to_date or not self.ovsdb_connection.is_running:
                    return Answer(Status.AGAIN)
                self.ovsdb_connection.wait_for_news()
        answer = txn.answer(status, locked=bool(idl.lock_name))
        if answer.status is Status.AGAIN and answer.error:
            idl.try_next_server()
        return answer


class Api(Backend):  # type: ignore[misc]  # ovsdbapp is untyped
    """An API with a connection of its own. In the base class all objects of a class share one."""

    ovsdb_connection: Any = None
    lookup_table: ClassVar[dict[str, Any]] = {}

    def __init__(self, connection: Connection) -> None:
        super().__init__(connection, start=False, auto_index=False)

    def create_transaction(self, check_error: bool = True, log_errors: bool = False, **_: Any) -> SingleTryTransaction:
        return SingleTryTransaction(self, self.ovsdb_connection, check_error=check_error, log_errors=log_errors)


class Connection(ovsdbapp_connection.Connection):  # type: ignore[misc]  # ovsdbapp is untyped
    """ovsdbapp's thread, started without waiting for a server. At most one job may be submitted at a time."""

    def __init__(self, idl: Idl, name: str) -> None:
        super().__init__(idl, timeout=0)
        self._name = name

    def start(self) -> bool:
        self.poller = ovs.poller.Poller()
        self.is_running = True
        self.thread = threading.Thread(target=self.run, name=self._name, daemon=True)
        self.thread.start()
        return True

    def submit(self, job: Job | SingleTryTransaction) -> None:
        """Never blocks: the queue is empty, because the last job has been answered."""
        self.txns.put(job)

    def close(self) -> None:
        """As ``stop``, but does not wait for the thread."""
        self.is_running = False
        self.txns.alert_notify()

    def wait_for_news(self) -> None:
        """Blocks until the server sends something or ``stop`` is called."""
        poller = ovs.poller.Poller()
        self.idl.wait(poller)
        poller.fd_wait(self.txns.alert_fileno, select.POLLIN)
        poller.block()


def _monitored(schema: dict[str, Any], columns: Mapping[str, Sequence[str]]) -> Any:
    helper = ovs.db.idl.SchemaHelper(None, schema)
    for table, names in columns.items():
        helper.register_columns(table, list(names))
    return helper
