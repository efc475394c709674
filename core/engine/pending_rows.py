"""Compares changed rows with the northbound database, and keeps those that are not committed: rows that
wait for others, and refused ones.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import TYPE_CHECKING

from ovnloom.core.base.multimap import Multimap
from ovnloom.core.desired.diff import OwnerTagOf, RetainedElements, differences
from ovnloom.core.desired.store import Changes, Store
from ovnloom.core.engine.batch import Batch, Repair
from ovnloom.core.engine.conflicts import RefusedRow
from ovnloom.core.engine.failures import Retries
from ovnloom.core.ipam.ports import PORT_TABLE
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.failure import Failure
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.committer import CommitStatus, UnitResult
from ovnloom.core.ovn.keys import DiffTarget, RowKey

if TYPE_CHECKING:
    from ovnloom.core.desired.publish import Publisher
    from ovnloom.core.ovn.replica import Replica

MAX_NAMED = 3  # rows in a message


class PendingRows:
    """*owner_tag* returns that of rows for an object and a plugin.

    The rows that exist because of one object are committed together. If the server refuses that, only the rows at fault are left out. The
    object is then published without them, unless they are of a *critical* plugin.
    """

    def __init__(self, store: Store, publisher: Publisher, owner_tag: OwnerTagOf, critical: Collection[str]) -> None:
        self._store, self._publisher, self._owner_tag, self._critical = store, publisher, owner_tag, critical
        self.retries = Retries()  # of rows that the server refused; rendering their object without an error does not end these
        self.to_compare: dict[DiffTarget, Key] = {}  # what may differ from the database, and the object whose unit changes it
        self._waiting_for_row: dict[RowKey, dict[DiffTarget, Key]] = defaultdict(dict)  # by a row that does not exist yet
        # by object: it is not published before these are committed
        self._uncommitted: dict[Key, dict[DiffTarget, None]] = defaultdict(dict)
        self._waiters: Multimap[DiffTarget, Key] = Multimap()  # the same, by target
        self._done_for_others: list[DiffTarget] = []  # done in this step in the unit of one object, while another waits for them
        self._left_out: dict[Key, dict[DiffTarget, None]] = defaultdict(dict)  # refused, but their objects are published without them
        self._refused_rows: set[RowKey] = set()  # the rows among these
        self._in_flight: Collection[Key] = ()  # objects with rows in the batch that is being committed
        self._unpruned: dict[DiffTarget, Key] = {}  # columns with elements that nobody contributes, or not yet
        self.refused: dict[Key, RefusedRow] = {}  # by object: a row that the database, or core, refuses
        self._changed_by_others: dict[DiffTarget, None] = {}

    def mark_all(self) -> None:
        self.to_compare |= {DiffTarget(row): key for row in self._store.rows if (key := self._store.contributing_object(row))}
        for row in [row for row, desired in self._store.rows.items() if desired.contributor is None]:
            self.row_changed(row)
        self._changed_by_others.clear()

    def changed(self, key: Key, changes: Changes) -> None:
        """The contributions of *key* changed."""
        for diff_target in changes.diff_targets:
            self.to_compare[diff_target] = self._store.contributing_object(diff_target.row) or key if not diff_target.column else key
            self._changed_by_others.pop(diff_target, None)
        if key in self._left_out:  # what was wrong may be right now
            self.to_compare |= dict.fromkeys(self._left_out[key], key)

    def row_changed(self, row: RowKey) -> None:
        """A row was changed, but not by us. It is compared if we contribute anything to it."""
        self.to_compare |= self._waiting_for_row.pop(row, {})  # another program may make it, as ovn-ic makes transit switches
        if (desired := self._store.rows.get(row)) is None:
            return
        if (contributor := desired.contributor) is None:  # another program's row, to which plugins add elements
            for column, element, by in desired.contributors():
                self.to_compare.setdefault(DiffTarget(row, column, element), by.object)
            return
        for diff_target in (
            DiffTarget(row),
            *(DiffTarget(row, column, element) for column, element, _ in desired.contributors()),
        ):
            if diff_target not in self.to_compare:
                self.to_compare[diff_target] = contributor.object
                self._changed_by_others[diff_target] = None

    def retry(self, key: Key) -> None:
        for targets in (self._uncommitted, self._left_out):
            self.to_compare.update(dict.fromkeys(targets.get(key, ()), key))

    def rows_committed(self, key: Key) -> bool:
        """Whether all rows that exist because of *key* are committed."""
        return key not in self._in_flight and not self._uncommitted.get(key)

    def compare_unpruned(self) -> None:
        """More objects were rendered: elements that nobody contributes may now be removed from columns."""
        self.to_compare |= self._unpruned
        self._unpruned = {}

    def compare(self, replica: Replica, batch: Batch, retained_elements: RetainedElements, orphans: Iterable[RowKey]) -> None:
        """Compares everything that may differ, and the *orphans*, and fills *batch*. *retained_elements*: see ``differences``."""
        diff_targets, self.to_compare = self.to_compare, {}
        rows = {diff_target.row for diff_target in diff_targets if not diff_target.column}
        for row in [row for row in self._waiting_for_row if row in rows or replica.by_key(row)]:
            diff_targets |= self._waiting_for_row.pop(row)
        diff_targets |= {DiffTarget(row): CLUSTER_KEY for row in orphans}  # no object has them: they go with the cluster's unit
        diff = differences(
            diff_targets, self._store, replica, self._owner_tag, retained_elements=retained_elements, critical=self._critical
        )
        self._unpruned |= diff.unpruned
        batch.units, batch.diff_targets = diff.units, diff.diff_targets
        self._in_flight = diff.diff_targets.keys()
        self._find_repairs(diff_targets, batch)
        for parent, targets in diff.waiting_for_row.items():
            self._waiting_for_row[parent].update(targets)
            for diff_target, key in targets.items():
                if parent in self._refused_rows and self._store.contributing_plugin(key, diff_target) not in self._critical:
                    self._leave_out(key, (diff_target,))
                else:
                    self._wait_for(key, (diff_target,))
        for diff_target, key in diff.unchanged.items():
            self._mark_done(key, (diff_target,))
        for diff_target, key in diff.foreign.items():  # compared again when that row changes
            self._wait_for(key, (diff_target,))
            message = f"{diff_target.row} exists and belongs to somebody else; remove it or choose another name"
            self._set_refusal(key, self._store.contributing_plugin(key, diff_target), message)
            batch.failures.append(Failure(key, "ForeignRow", message))

    def done(self, batch: Batch, results: Sequence[UnitResult], *, members_complete: bool) -> list[Failure]:
        """Takes the results of *batch*. *members_complete*: all objects are rendered that can put a pod into a port group or
        address set.
        """
        failures, self._in_flight = list(batch.failures), ()
        committed, refused = set(), set()
        for unit, whole in zip(batch.units, results, strict=True):
            key = unit.key
            if whole.status is not CommitStatus.COMMITTED:
                self._wait_for(key, batch.diff_targets[key])
            for result in whole.parts or (whole,):
                diff_targets = result.unit.diff_targets or tuple(batch.diff_targets[key])
                if result.status is CommitStatus.COMMITTED:
                    committed.add(key)
                    self._mark_done(key, diff_targets)
                elif result.status is CommitStatus.REJECTED:
                    refused.add(key)
                    failures.append(self._rejected(key, diff_targets, result.reason))
                else:
                    self.to_compare.update(dict.fromkeys(diff_targets, key))
        self._release_other_waiters()
        for key in committed - refused - self._left_out.keys():
            self.retries.forget(key)
        batch.repairs = [repair for repair in batch.repairs if repair.key in committed]
        for key in (*batch.rendered, *(self._publisher.stop_holding_pods() if members_complete else ())):
            if not self._uncommitted.get(key):
                self._publisher.publish_committed(key)
        return failures

    def _rejected(self, key: Key, diff_targets: Sequence[DiffTarget], reason: str) -> Failure:
        """The server refused *diff_targets* with the message *reason*."""
        for diff_target in diff_targets:
            self.to_compare.pop(diff_target, None)
        plugins = {self._store.contributing_plugin(key, diff_target) for diff_target in diff_targets}
        plugin = plugins.pop() if len(plugins) == 1 else ""
        if plugin and plugin not in self._critical:
            self._store.unpublished_plugins.setdefault(key, set()).add(plugin)
            self._leave_out(key, diff_targets)
        rows = list(dict.fromkeys(diff_target.row for diff_target in diff_targets))
        named = ", ".join(map(str, rows[:MAX_NAMED])) + (f" and {len(rows) - MAX_NAMED} more" if len(rows) > MAX_NAMED else "")
        whose = f"plugin {plugin}, " if plugin else ""
        message = f"{whose}{named}: the northbound database refused it: {reason}"
        self._set_refusal(key, plugin, message)
        port = key.resource == PODS.resource and any(row.table == PORT_TABLE for row in rows)
        return Failure(key, "CreateOVNPortFailed" if port else "RowRejected", message, self.retries.next(key), plugin, "RowRejected")

    def _leave_out(self, key: Key, diff_targets: Iterable[DiffTarget]) -> None:
        """*diff_targets* are tried again, but their object no longer waits for them."""
        self._left_out[key].update(dict.fromkeys(diff_targets))
        self._refused_rows.update(diff_target.row for diff_target in diff_targets if not diff_target.column)
        self._stop_waiting(key, diff_targets)

    def _find_repairs(self, diff_targets: Iterable[DiffTarget], batch: Batch) -> None:
        """Adds the rows to *batch* that differ although plugins contribute the same as before: others changed them."""
        changed_by_others, self._changed_by_others = self._changed_by_others, {}
        if not changed_by_others or not any(
            diff_target in changed_by_others for targets in batch.diff_targets.values() for diff_target in targets
        ):
            return
        new = {diff_target.row for diff_target in diff_targets if diff_target not in changed_by_others} | {
            diff_target.row for targets in self._uncommitted.values() for diff_target in targets
        }
        changed_rows: dict[RowKey, None] = {}
        for targets in batch.diff_targets.values():
            changed_rows |= {
                diff_target.row: None for diff_target in targets if diff_target in changed_by_others and diff_target.row not in new
            }
        for row in changed_rows:
            if (desired := self._store.rows.get(row)) and (contributor := desired.contributor):
                batch.repairs.append(Repair(contributor.object, contributor.plugin, row))

    def _mark_done(self, key: Key, diff_targets: Collection[DiffTarget]) -> None:
        """The database has *diff_targets* as desired."""
        for row, column, _ in diff_targets if self._store.superseded else ():
            if not column:
                self._store.superseded.pop(row, None)
        if left := self._left_out.get(key):
            for diff_target in diff_targets:
                left.pop(diff_target, None)
                self._refused_rows.discard(diff_target.row)
            if not left:
                del self._left_out[key]
                for target in self._store.resume_publishing(key):
                    self._publisher.compare_later(target)
                if key not in self._uncommitted:
                    self._clear_refusal(key)
        self._stop_waiting(key, diff_targets)
        if self._uncommitted:
            self._done_for_others += [diff_target for diff_target in diff_targets if diff_target in self._waiters]

    def _release_other_waiters(self) -> None:
        """A target that failed for one object may be done for another, which has taken the row over, or deleted as an orphan."""
        done, self._done_for_others = self._done_for_others, []
        for diff_target in done:
            for key in tuple(self._waiters.of(diff_target)):
                self._stop_waiting(key, (diff_target,))

    def _wait_for(self, key: Key, diff_targets: Iterable[DiffTarget]) -> None:
        """*key* is not published before these are committed."""
        for diff_target in diff_targets:
            self._uncommitted[key][diff_target] = None
            self._waiters.add(diff_target, key)

    def _stop_waiting(self, key: Key, diff_targets: Iterable[DiffTarget]) -> None:
        """*key* no longer waits for these. When it waits for nothing, it is published."""
        waiting = self._uncommitted.get(key)
        if waiting is None:
            return
        for diff_target in diff_targets:
            waiting.pop(diff_target, None)
            self._waiters.discard(diff_target, key)
        if not waiting:
            del self._uncommitted[key]
            if key not in self._left_out:
                self._clear_refusal(key)
            self._publisher.publish_committed(key)

    def _set_refusal(self, key: Key, plugin: str, message: str) -> None:
        self.refused[key] = RefusedRow(plugin, message)
        self._publisher.status_due(key)

    def _clear_refusal(self, key: Key) -> None:
        self.refused.pop(key, None)
        self._publisher.status_due(key)
