"""The process kube-ovn-controller: the I/O around the engine.

Reflectors fill the caches and mark changed objects. While this process leads, a loop takes batches from the engine, commits them to the
northbound database and writes the results to the API server. A standby keeps caches, replica and the Pods' leases up to date,
and writes nothing.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import socket
from collections.abc import Coroutine, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Any

import structlog
from prometheus_client import REGISTRY, CollectorRegistry

from ovnloom.core.base.limits import MAX_COMPARISONS
from ovnloom.core.base.wait import Signal
from ovnloom.core.config import Config
from ovnloom.core.engine.batch import Batch
from ovnloom.core.engine.engine import Engine
from ovnloom.core.ipam.allocator import Ipam
from ovnloom.core.kube import crds
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.callers import Callers
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.events import Events
from ovnloom.core.kube.failure import WAITING, Failure
from ovnloom.core.kube.leader import LEASES, Lease
from ovnloom.core.kube.leader_thread import LeaderThread
from ovnloom.core.kube.names import CONTROLLER
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.kube.writer import Writer
from ovnloom.core.ovn import committer
from ovnloom.core.ovn.remote import Tls
from ovnloom.core.ovn.rows import ReplicaRow, changed_keys
from ovnloom.core.ovn.session import Session
from ovnloom.core.plugin_host.plugins import PluginSet
from ovnloom.core.process import admission, health, process_metrics
from ovnloom.core.process.admission import Listener
from ovnloom.core.process.approvals import Approvals
from ovnloom.core.process.etcd_restore import EtcdRestore
from ovnloom.core.process.metrics import ControllerMetrics, KubeOvnNames
from ovnloom.core.process.plugin_metrics import PluginMetrics
from ovnloom.core.process.publishing import Publishing
from ovnloom.core.process.rereading import Rereading, retry_until_answered
from ovnloom.core.process.workers import Workers
from ovnloom.core.reading.contexts import WorkerContext
from ovnloom.core.reading.view import View

log = structlog.get_logger()

LOCK = "ovnloom"
BATCH_WINDOW = 0.005  # seconds: under load, how long changes are collected for one batch
STANDBY_WINDOW = 0.5  # seconds in which a standby collects changes: a new Pod changes several times
STANDBY_STEP = 100  # Pods between two turns of the event loop, which also answers the webhook
FREEZE_AFTER = 10.0  # seconds after the start, when the first full pass, for which pods wait, is over


@dataclass(frozen=True, slots=True)
class Options:
    """*nb* is the northbound database: ``unix:PATH`` or ``ssl:HOST:PORT,…``. *port* is that of /healthz, /readyz and /metrics; 0: none.

    *addresses*: where it listens; empty: everywhere. *secure*: by HTTPS, and only for callers that the API server authorizes. *webhook*:
    where the admission webhook listens.
    """

    nb: str
    kubeconfig: str = ""
    tls: Tls | None = None
    port: int = 0
    addresses: tuple[str, ...] = ()
    secure: bool = False
    identity: str = ""
    registry: CollectorRegistry = REGISTRY
    webhook: Listener | None = None


class Controller:
    def __init__(self, config: Config, plugins: PluginSet, options: Options) -> None:
        self.config, self.options = config, options
        self.kinds = plugins.kinds
        self.client = Client.load(options.kubeconfig)
        process_metrics.observe(self.client)
        self.caches: dict[str, Cache[Object]] = {kind.resource: Cache(kind, self._changed) for kind in self.kinds}
        self.engine = self._new_engine(plugins)
        self.reflectors: dict[str, Reflector[Object]] = {}
        self._restore = EtcdRestore(self.reflectors, lambda name: self.rereading.list(name), self._caches_restored, self._relist_failed)
        for name, cache in self.caches.items():
            self.reflectors[name] = Reflector(self.client, cache, on_outage=self._restore.pause, on_restored=self._restore.notice)
        identity = options.identity or os.environ.get("POD_NAME") or socket.gethostname()
        self.leader = LeaderThread(
            self.client,
            config.cluster.namespace,
            CONTROLLER,
            identity,
            started=self._lead,
            stopped=self._stop_leading,
            seen=self._leader_lease_changed,
            healthy=lambda: not self.unready(),
        )
        self.writer = Writer(self.client, self.caches, self.leader.may_write)
        self.events = Events(self.writer, CONTROLLER)
        self.rereading = Rereading(self.writer, self.reflectors)
        self.publishing = Publishing(
            self.engine,
            self.caches,
            self.writer,
            self.rereading,
            warn=self._warn,
            report=self._report,
            wake=self._wake,
            spawn=self._spawn,
        )
        self.approvals = Approvals(self.engine, self.writer, self._spawn)
        context = WorkerContext(self.caches, self.writer, lambda failure: self._report([failure]))
        self.workers = Workers(plugins, context, lambda failure: self._report([failure]))
        self.metrics = ControllerMetrics(self.engine, self.workers, options.registry)
        self.kube_ovn_metrics = KubeOvnNames(self.engine, self.metrics, options.registry)
        self.plugin_metrics = PluginMetrics(plugins, lambda: self.engine.rendering.view(), options.registry)
        self._session: Session | None = None
        self._synced = False
        self._work = asyncio.Event()
        self._standby_work = asyncio.Event()
        self._woken_at = 0.0
        self._reconciling = False
        self._progress = Signal()
        self._leading: list[asyncio.Task[None]] = []
        self._tasks: set[asyncio.Task[Any]] = set()
        self._own_changes: set[str] = set()

    def _new_engine(self, plugins: PluginSet) -> Engine:
        return Engine(plugins, self.caches, Ipam(), order=self.kinds)

    async def run(self) -> None:
        """Until cancelled. Raises ``ConfigError`` if the cluster lacks a kind, or its database a table of a plugin."""
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(self.client.close)
            callers = Callers(self.client) if self.options.secure else None
            await stack.enter_async_context(
                health.serving(self.options.port, self.unready, self.options.addresses, callers, self.plugin_metrics.text, self.applied)
            )
            await retry_until_answered("the kinds", lambda: crds.check(self.client, self.kinds))
            probe = 4.0 if "," in self.options.nb else 10.0  # a Raft leader that is silent for twice as long has been replaced
            session = self._session = Session(
                "OVN_Northbound", self.options.nb, LOCK, tls=self.options.tls, may_write=self.leader.may_write, probe=probe
            )
            session.on_change(self._row_changed)
            session.on_reload(self._replica_reloaded)
            jobs = [reflector.run() for reflector in self.reflectors.values()]
            jobs.append(self._restore.run())
            for job in jobs:
                task = asyncio.create_task(job)
                task.add_done_callback(_end_process_on_bug)
                stack.callback(task.cancel)
            await asyncio.gather(session.start(), *(reflector.synced() for reflector in self.reflectors.values()))
            stack.push_async_callback(session.stop)
            self.engine.plugins.check_tables(session.schema)
            self._synced = True
            await stack.enter_async_context(
                admission.serving(self.options.webhook, self._answer_webhook, partial(self._answer_webhook, refuse=True))
            )
            stack.callback(asyncio.get_running_loop().call_later(FREEZE_AFTER, _freeze_heap).cancel)
            log.info("caches.full", objects={name: len(cache) for name, cache in self.caches.items()})
            preparing = asyncio.create_task(self._prepare_to_lead())
            preparing.add_done_callback(_end_process_on_bug)
            stack.callback(preparing.cancel)
            self._stand_by()
            await self.leader.run()

    @property
    def session(self) -> Session:
        assert self._session is not None
        return self._session

    def unready(self) -> list[str]:
        """What this process lacks to lead, or to take over at once, as messages."""
        lacking = [] if self._synced else ["the caches or the copy of the northbound database are not synced yet"]
        if self._session is None or not self._session.connected:
            lacking.append(f"no connection to the northbound database at {self.options.nb}")
        return lacking

    async def applied(self) -> None:
        """Waits until this process leads, and has committed and published all changes that it has received. Statuses may follow later."""
        await self._progress.wait_until(lambda: bool(self._leading) and not self._work.is_set() and not self._reconciling)
        if self._tasks:
            await asyncio.wait(set(self._tasks))

    def _answer_webhook(self, body: bytes, *, refuse: bool = False) -> bytes:
        view = View(
            self.caches, self.engine.ipam, self.engine.errors, self.engine.sets, comparisons=MAX_COMPARISONS, store=self.engine.store
        )
        return admission.answer(body, self.kinds, self.engine.plugins, view, refuse=refuse)

    # standing by

    def _stand_by(self) -> None:
        self.engine.standby.begin()
        self._standby_work.set()

    async def _prepare_to_lead(self) -> None:
        while True:
            await self._standby_work.wait()
            await asyncio.sleep(STANDBY_WINDOW)
            self._standby_work.clear()
            while self.engine.standby.busy and not self._leading:
                self.engine.standby.step(STANDBY_STEP)
                await asyncio.sleep(0)

    # leading

    def _lead(self) -> None:
        self._leader_lease_changed(self.leader.lease)
        self.engine.mark_all()
        jobs = (self._render_and_commit(), self.publishing.publish_statuses(), self.events.run(), self.workers.run())
        self._leading = [asyncio.create_task(job) for job in jobs]
        for task in self._leading:
            task.add_done_callback(_end_process_on_bug)
        self._wake()

    async def _stop_leading(self) -> None:
        for task in (*self._leading, *self._tasks):
            task.cancel()
        await asyncio.gather(*self._leading, *self._tasks, return_exceptions=True)
        self._leading = []
        # What this process remembers is no longer true when it leads again: another one has worked meanwhile.
        former, self.engine = self.engine, self._new_engine(self.engine.plugins)
        self.engine.publisher.take_over(former.publisher)
        self.metrics.state.engine = self.kube_ovn_metrics.engine = self.engine
        self.publishing.engine = self.approvals.engine = self.engine
        self._stand_by()
        gc.unfreeze()
        asyncio.get_running_loop().call_later(FREEZE_AFTER, _freeze_heap)
        await self.session.drop_lock()

    async def _render_and_commit(self) -> None:
        await self.session.take_lock()
        committed_at = 0.0
        clock = asyncio.get_running_loop().time
        while True:
            await self._work.wait()
            if clock() - committed_at < BATCH_WINDOW:
                await asyncio.sleep(BATCH_WINDOW)  # under load: what comes meanwhile is part of the next transaction
            self._work.clear()
            self._reconciling = True
            self.kube_ovn_metrics.waits.observe(clock() - self._woken_at)
            while self.engine.busy:
                await self._restore.wait_for_caches()
                started_at = clock()
                batch = self.engine.step(self.session.replica, now=started_at)
                self._refresh_stale_caches(batch)
                self._own_changes = {op.uuid for unit in batch.units for op in unit.ops}
                self.metrics.seconds.labels("render").observe(clock() - started_at)
                results = await self._commit(batch) if batch.units else []
                committed_at = clock() if batch.units else committed_at
                writes, failures = self.engine.done(batch, results)
                self._report(failures)
                for seconds, key in batch.timers:
                    asyncio.get_running_loop().call_later(seconds, self._retry, key)
                self._report_repairs(batch)
                self.metrics.batch(batch, results, failures)
                self.publishing.publish(writes)
                if any(r.status in (committer.CommitStatus.AGAIN, committer.CommitStatus.NOT_LOCKED) for r in results):
                    await self.session.wait_until_usable()
                await asyncio.sleep(0)
            self.approvals.ask(self.leader.lease)
            self.publishing.wake_for_statuses()
            self._reconciling = False
            self._progress.changed()

    async def _commit(self, batch: Batch) -> list[committer.UnitResult]:
        before = self.session.requests
        with self.metrics.seconds.labels("commit").time(), process_metrics.transaction("OVN_Northbound"):
            results = await self.session.commit(batch.units)
        self._own_changes.clear()
        self.metrics.transactions.inc(self.session.requests - before)
        return results

    def _refresh_stale_caches(self, batch: Batch) -> None:
        for resource in batch.refresh:
            self._spawn(self._refresh_cache(resource))

    async def _refresh_cache(self, resource: str) -> None:
        await self.rereading.list(resource)
        self.engine.refreshed(resource)
        self._wake()

    def _report(self, failures: Iterable[Failure]) -> None:
        for failure in failures:
            if failure.retry is not None:
                self.kube_ovn_metrics.retries.labels(failure.key.resource).inc()
                asyncio.get_running_loop().call_later(failure.retry, self._retry, failure.key)
            if failure.reason != WAITING and self._warn(failure.key, failure.reason, failure.message):
                log.warning("object.failed", object=str(failure.key), reason=failure.reason, message=failure.message)

    def _report_repairs(self, batch: Batch) -> None:
        for repair in batch.repairs:
            message = f"{repair.row} was changed or deleted in the northbound database by somebody else; it is as it should be again"
            self._warn(repair.key, "DriftRepaired", message)
            log.warning("row.repaired", row=str(repair.row), plugin=repair.plugin, object=str(repair.key))

    def _warn(self, key: Key, reason: str, message: str) -> bool:
        """Writes an Event for the object, if it exists. What concerns no object becomes an Event of the controller's Lease."""
        cache = self.caches.get(key.resource)
        kind: Kind[Any] = cache.kind if cache else LEASES
        obj = cache.by_key(key) if cache else self.leader.lease
        if obj:
            self.events.warn(kind, obj, reason, message)
        return obj is not None

    def _retry(self, key: Key) -> None:
        self.engine.retry(key)
        self._wake()

    # called when something changed

    def _leader_lease_changed(self, lease: Lease | None) -> None:
        if self.approvals.read(lease):
            self._wake()

    def _changed(self, kind: Kind[Any], key: Any, old: Object | None, new: Object | None) -> None:
        if self._leading:
            self.engine.changed(kind, key, old, new)
            self.workers.context.changed(key.resource)
            self._wake()
        else:  # a new leader renders everything
            self.engine.standby.changed(kind, key, old, new)
            self._standby_work.set()

    def _row_changed(self, table: str, uuid: str, old: ReplicaRow | None, new: ReplicaRow | None) -> None:
        if uuid in self._own_changes:  # our own commit comes back, once
            self._own_changes.discard(uuid)
        elif self._leading:
            for row in changed_keys(old, new):
                self.engine.row_changed(row)
            self._wake()

    def _replica_reloaded(self) -> None:
        if self._leading:
            self.engine.mark_all()
            self._wake()

    def _caches_restored(self) -> None:
        if self._leading:
            self.engine.caches_restored()
            self._wake()

    def _relist_failed(self, resources: list[str]) -> None:
        message = (
            f"After an outage, the API server did not list {', '.join(resources)} in time. Reconciliation resumes with their state "
            "before the outage. Check the API server and the controller's permissions"
        )
        if self._leading and self.leader.lease:
            self.events.warn(LEASES, self.leader.lease, "RelistFailed", message)

    def _wake(self) -> None:
        if self._leading and not self._work.is_set():
            self._woken_at = asyncio.get_running_loop().time()
            self._work.set()

    def _spawn(self, job: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(job)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(_end_process_on_bug)


def _end_process_on_bug(task: asyncio.Task[None]) -> None:
    """If a task ends by a bug, the process ends: otherwise it would look healthy and do nothing."""
    if not task.cancelled() and (error := task.exception()):
        log.critical("task.failed", exc_info=error)
        os._exit(70)


def _freeze_heap() -> None:
    """Excludes all objects of today from garbage collection: most of them stay as long as the process."""
    gc.collect()
    gc.freeze()
