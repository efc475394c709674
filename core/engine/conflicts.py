"""Contributions that do not count, because those of others came first: one row of two objects or plugins, one key with two values.

The author of the other object hears it by an Event and in its ``status``, as long as it is so.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from ovnloom.core.desired.store import POOL, SUBNET, Changes, Conflict
from ovnloom.core.kube.failure import Failure
from ovnloom.core.ovn.keys import DiffTarget, RowKey
from ovnloom.core.selectors.selector_sets import SELECTOR_SETS_PLUGIN

if TYPE_CHECKING:
    from ovnloom.core.desired.desired_row import Contributor
    from ovnloom.core.desired.store import Store
    from ovnloom.core.kube.resource import Key

ROW_CONFLICT = "RowConflict"


class RefusedRow(NamedTuple):
    """A row that is not as *plugin* wants it, and why. *plugin* is empty if several want it."""

    plugin: str
    message: str


class Conflicts:
    """*is_marked*: whether an object is still to be rendered. *group_holder*: who asked core for a port group of this name.

    *preferred* returns whose addresses count, of those who contribute a Subnet. *status_due* is called when the messages of an object may
    have changed.
    """

    def __init__(
        self,
        store: Store,
        is_marked: Callable[[Key], bool],
        group_holder: Callable[[str], Key | None],
        preferred: Callable[..., Contributor],
        status_due: Callable[[Key], None],
    ) -> None:
        self._store, self._is_marked, self._group_holder = store, is_marked, group_holder
        self._preferred, self._status_due = preferred, status_due
        self._new: list[Conflict] = []
        self._lost: dict[Key, dict[DiffTarget, Contributor]] = defaultdict(dict)  # by object: what others have, or had
        self._losers: dict[RowKey, dict[Key, None]] = defaultdict(dict)  # the objects among these, by row

    def add(self, conflicts: Iterable[Conflict]) -> None:
        self._new += conflicts

    def report(self) -> Iterator[Failure]:
        """Those that are still there. Others end by themselves: a row moves to another object, and the former is rendered later."""
        conflicts, self._new = self._new, []
        for conflict in conflicts:
            if self._is_marked(conflict.first.object) or self._is_marked(conflict.second.object):
                self._new.append(conflict)
            elif self._store.still_conflicts(conflict):
                holder = self._holder(conflict.diff_target)
                loser = conflict.first if conflict.second == holder else conflict.second
                self._lost[loser.object][conflict.diff_target] = loser
                self._losers[conflict.diff_target.row][loser.object] = None
                self._status_due(loser.object)
                yield Failure(loser.object, ROW_CONFLICT, self._message(conflict, loser), plugin=loser.plugin)

    def of(self, key: Key) -> list[RefusedRow]:
        """What *key* wants, but others have."""
        refused = []
        for diff_target, loser in self._lost[key].items() if key in self._lost else ():
            holder = self._holder(diff_target)
            if holder and holder != loser and self._store.still_conflicts(conflict := Conflict(diff_target, holder, loser)):
                refused.append(RefusedRow(loser.plugin, self._message(conflict, loser)))
        return refused

    def changed(self, changes: Changes) -> None:
        """What objects lost to others may be free now."""
        if self._losers:
            rows = dict.fromkeys(target.row for target in changes.diff_targets)
            rows |= {RowKey(SUBNET, name): None for name in changes.subnets} | {RowKey(POOL, name): None for name in changes.pools}
            for row in rows:
                for loser in self._losers.get(row, ()):
                    self._status_due(loser)

    def forget(self, key: Key) -> None:
        """*key* is gone."""
        for row in {diff_target.row for diff_target in self._lost.pop(key, ())}:
            del self._losers[row][key]
            if not self._losers[row]:
                del self._losers[row]

    def _holder(self, diff_target: DiffTarget) -> Contributor | None:
        """Whose contribution counts."""
        row, column, element = diff_target
        if row.table == SUBNET:
            contributors = self._store.subnets.get(row.key)
            return self._preferred(row.key, *contributors) if contributors else None
        if row.table == POOL:
            return next(iter(self._store.pools.get(row.key, ())), None)
        if (desired := self._store.rows.get(row)) is None:
            return None
        return desired.first_for(column, element) if column else desired.contributor

    def _message(self, conflict: Conflict, loser: Contributor) -> str:
        holder = conflict.first if conflict.second == loser else conflict.second
        of_core = holder.plugin == SELECTOR_SETS_PLUGIN
        keeper = self._group_holder(conflict.diff_target.row.key) if of_core else f"{holder.plugin} for {holder.object}"
        return f"{conflict.what} is wanted by plugin {loser.plugin} too, but belongs to {keeper}, which keeps it"
