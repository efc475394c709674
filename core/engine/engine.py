"""The engine, without I/O: ``changed(key)`` marks objects, ``step()`` renders them and returns what to commit, ``done()`` what to publish.

One object goes through: validate -> addresses -> ``desired_state`` of each plugin, in isolation -> the store. What
may differ from the northbound database becomes one batch. Only what the batch carried successfully is published.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

import structlog

from ovnloom.core.desired.publish import Publisher, Write
from ovnloom.core.desired.store import Changes, Store
from ovnloom.core.engine.batch import Batch
from ovnloom.core.engine.failures import owner_tag
from ovnloom.core.engine.inherited import InheritedRows
from ovnloom.core.engine.pending_rows import PendingRows
from ovnloom.core.engine.render import Rendering
from ovnloom.core.engine.restart import Restart
from ovnloom.core.engine.statuses import Statuses
from ovnloom.core.engine.tombstones import RESOURCE as TOMBSTONES
from ovnloom.core.ipam.ports import PORT_TABLE, ROUTER_PORT_TABLE
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.failure import Failure
from ovnloom.core.kube.kinds import NAMESPACES
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.ovn.committer import UnitResult
from ovnloom.core.ovn.keys import DiffTarget, RowKey
from ovnloom.core.reading.readers import FOREIGN, OBSERVED, READY_CONDITION, ROW_UUID, changed_reads

if TYPE_CHECKING:
    from ovnloom.core.ipam.allocator import Ipam
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.plugin_host.plugins import PluginSet

log = structlog.get_logger()


class Engine:
    def __init__(self, plugins: PluginSet, caches: Mapping[str, Cache[Object]], ipam: Ipam, *, order: Sequence[Kind[Object]]) -> None:
        self.plugins, self.caches, self.ipam = plugins, caches, ipam
        self.kinds = {kind.resource: kind for kind in order}
        self.store = Store()
        self.publisher = Publisher(self.store, self.caches, self.kinds, lambda key: self.rendering.up_to_date(key))
        self.rendering = Rendering(plugins, caches, ipam, order, self.store, self.publisher, self._contributions_changed)
        self.marks, self.readers, self.breakers = self.rendering.marks, self.rendering.marks.readers, self.rendering.hook_calls.breakers
        self.errors = self.rendering.errors
        self.address_claims, self.sets = self.rendering.address_claims, self.rendering.sets
        self.standby = self.rendering.addresses.standby
        self.pending_rows = PendingRows(
            self.store, self.publisher, self._owner_tag, {plugin.name for plugin in plugins.plugins if plugin.critical}
        )
        self.rendering.refused = self.pending_rows.refused
        self._statuses = Statuses(self.store, self.publisher, self.rendering, self.pending_rows)
        self.restart = Restart(self.store, plugins, caches, self.publisher, self.rendering, self.pending_rows, self._owner_tag)
        self.orphan_cleanup = self.restart.orphan_cleanup
        self.inherited = InheritedRows(self.store, self.orphan_cleanup)
        self._deferred: list[Key] | None = None  # while a takeover renders everything: the objects so far

    # called when something changed

    def mark_all(self) -> None:
        """Marks everything for rendering: at the start, and when the northbound database was loaded again."""
        self.restart.begin()
        self.inherited.begin_full_pass()
        self.rendering.mark_all()
        self.pending_rows.mark_all()
        self.publisher.hold_pods()
        self.publisher.mark_all()

    def caches_restored(self) -> None:
        """Starts again from the caches, which hold a restored etcd now. As at the start, recorded addresses come before new ones."""
        lost = [key for key in self.ipam.ports_of if self.rendering.object(key) is None]
        for key in lost:
            self.rendering.withdraw(key)
        self.address_claims.release_unclaimed(lambda key: False)
        self.mark_all()

    def changed(self, kind: Kind[Object], key: Key, old: Object | None, new: Object | None) -> None:
        """An object was created (no *old*), deleted (no *new*) or changed."""
        self.standby.changed(kind, key, old, new)
        if old and new and self.publisher.is_own_echo(key, old, new):
            return
        # An object that appears while we create it is ours. If it is not, our write fails, and it is compared then.
        if old or not self.publisher.has_write_in_flight(key):
            self.publisher.compare_later(key)
        self.rendering.retries.forget(key)
        self.pending_rows.retries.forget(key)
        if kind.render_if is None or any(kind.render_if(obj) for obj in (old, new) if obj):
            self.rendering.ignored_fields.changed(key, old, new)
            self.mark(key)
        if new and (old is None or old.metadata.uid != new.metadata.uid) and self.store.plugins_of(key):
            # it was created again under the same name: what was contributed for the former one must not be published on it
            self.rendering.withdraw(key)
        if key.resource == NAMESPACES.resource:
            self.sets.namespace_changed(key.name)
        for read_key in changed_reads(kind, old, new):
            self.marks.mark_readers(read_key)
        if len(self.caches[key.resource]) == (1 if old is None else 0):
            self.marks.mark_readers(("exists", key.resource))

    def mark(self, key: Key) -> None:
        """Marks *key* for rendering."""
        self.marks.queue.add(key)

    def row_changed(self, row: RowKey) -> None:
        """A row of the northbound database was changed, but not by us. It is compared if we contribute to it."""
        self.pending_rows.row_changed(row)
        self.marks.mark_statuses((ROW_UUID, *row))
        self.marks.mark_readers((OBSERVED, *row))
        self.marks.mark_readers((FOREIGN, row.table))
        self.marks.rows_may_have_come_or_gone([DiffTarget(row)])
        if row.table == ROUTER_PORT_TABLE:
            self.rendering.addresses.router_port_changed(row)
        if row.table == PORT_TABLE and not self.rendering.addresses.has_row(row):
            self.address_claims.release_ports_without_object([row.key])

    def refreshed(self, resource: str) -> None:
        """The cache of *resource* is as new as when the refresh was asked for."""
        self.marks.listed(resource)

    def retry(self, key: Key) -> None:
        """``Failure.retry`` seconds have passed: renders *key* again and compares its rows. It also ends a timer of a ``Batch``."""
        self.rendering.tombstones.expire(key)
        self.mark(key)
        self.pending_rows.retry(key)

    def approve(self, digest: str) -> None:
        """A user approves the deletion of the rows that *digest* names; see ``OrphanCleanup``."""
        if rows := self.orphan_cleanup.approve(digest):
            self.address_claims.release_ports_without_object(row.key for row in rows if row.table == PORT_TABLE)
            self.pending_rows.to_compare |= {DiffTarget(row): CLUSTER_KEY for row in rows}
            self.publisher.delete_orphans(self.rendering.incomplete.uids())

    @property
    def full_pass_done(self) -> bool:
        """Whether everything has been rendered since the start."""
        return self.restart.full_pass_done

    @property
    def busy(self) -> bool:
        """Whether a step would do anything."""
        if self.rendering.queue or self.publisher.can_write:
            return True
        if self._deferred is not None:
            return self.rendering.has_work or not self.publisher.has_writes_in_flight
        return bool(self.pending_rows.to_compare) or self.rendering.in_full_pass or self.inherited.due

    # one step

    def step(self, replica: Replica, limit: int = 500, *, now: float = 0.0) -> Batch:
        """Renders up to *limit* objects and returns what has to change for them. *now*: seconds, of a monotonic clock."""
        batch = Batch(now=now)
        self.store.begin_step()
        self.rendering.render_batch(limit, batch, replica)
        if self.rendering.in_full_pass and self.inherited.exist(replica) and self._defer(batch):
            return batch
        orphans = self.restart.after_rendering(replica, batch)
        for row in orphans:
            if row.table == ROUTER_PORT_TABLE:
                self.rendering.addresses.router_port_gone(row)
        self.pending_rows.compare(replica, batch, self.restart.retained_elements, orphans)
        self.address_claims.release_ports_without_object(self._deleted_ports(batch))
        if self.inherited.exist(replica):
            unapplied = self.rendering.incomplete.keys() | self.pending_rows.refused.keys()
            for gone in self.inherited.replace(replica, batch, unapplied):
                if gone.table == ROUTER_PORT_TABLE and gone.key:
                    self.rendering.addresses.router_port_gone(gone.key)
                elif gone.table == PORT_TABLE and gone.key:
                    self.address_claims.release_ports_without_object([gone.key.key])
        return batch

    def _defer(self, batch: Batch) -> bool:
        """Whether a takeover needs more steps before its one transaction. Objects that plugins create may have rows too, so they are
        created first.
        """
        rendered, batch.rendered = [*(self._deferred or ()), *batch.rendered], []
        if self.rendering.has_work or self.publisher.create_early() or self.publisher.has_writes_in_flight:
            self._deferred = rendered
        else:
            self._deferred, batch.rendered = None, rendered
        return self._deferred is not None

    def done(self, batch: Batch, results: Sequence[UnitResult]) -> tuple[list[Write], list[Failure]]:
        """Takes the results of *batch*. Returns what may be published now, and what failed."""
        results = self.inherited.done(batch, results)
        failures = self.pending_rows.done(batch, results, members_complete=self.restart.members_complete)
        for diff_targets in batch.diff_targets.values():
            self.marks.rows_may_have_come_or_gone(diff_targets)
        return self.publisher.take_writes(), failures

    def status_written(self, key: Key) -> None:
        """The cache has the status that was written for *key*."""
        self.marks.mark_statuses((READY_CONDITION, *key))

    def statuses(self, timestamp: str, now: float = 0.0) -> tuple[list[Write], list[Failure]]:
        """Status that differs from what the API server holds, and what failed. *timestamp* as in RFC 3339, *now* as of ``step``."""
        return [] if self._deferred is not None else self._statuses.to_write(timestamp, now), self.rendering.report.take()

    def _deleted_ports(self, batch: Batch) -> Iterator[str]:
        """The ports that *batch* deletes. The row of one may have outlived its pod, if the connection broke when it was to be deleted."""
        for diff_targets in batch.diff_targets.values() if self.address_claims.ports_without_object else ():
            for row, column, _ in diff_targets:
                if row.table == PORT_TABLE and not column and row not in self.store.rows:
                    yield row.key

    def _contributions_changed(self, key: Key, changes: Changes) -> None:
        self.pending_rows.changed(key, changes)

    def _owner_tag(self, key: Key, plugin: str) -> str:
        obj = self.rendering.object(key)
        return owner_tag(plugin, obj.metadata.uid if obj else TOMBSTONES if key.resource == TOMBSTONES else "")
