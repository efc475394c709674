"""Which rows an object has in effect, for hooks that are called about other objects: ``view.applied_rows``.

They are what plugins contributed for it in this process and, until it has been rendered here, what an earlier process wrote for it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from ovnloom.core.desired.desired_row import Contributor
from ovnloom.core.desired.values import Row
from ovnloom.core.ovn.keys import RowKey, Value
from ovnloom.core.ovn.schema import OWNER_TAG, TABLES
from ovnloom.core.reading.readers import ROWS

if TYPE_CHECKING:
    from ovnloom.core.desired.store import Changes, Store
    from ovnloom.core.engine.failures import IncompleteObjects
    from ovnloom.core.kube.resource import Key, Object
    from ovnloom.core.ovn.replica import Owned, Replica
    from ovnloom.core.ovn.rows import ReplicaRow
    from ovnloom.core.reading.readers import ReadKey


class AppliedRows:
    """*find* returns the object of a key. *mark_readers* is told whose rows have changed.

    It costs nothing until a plugin asks.
    """

    def __init__(
        self,
        store: Store,
        incomplete: IncompleteObjects,
        find: Callable[[Key], Object | None],
        replica: Callable[[], Replica | None],
        mark_readers: Callable[[ReadKey], None],
    ) -> None:
        self._store, self._incomplete, self._find, self._replica = store, incomplete, find, replica
        self._mark_readers = mark_readers
        self._in_full_pass = self._asked = False
        self._earlier: dict[str, list[Owned]] | None = None  # by the uid of their object; looked up at the first question
        self._read_earlier: dict[str, Key] = {}  # the objects among these that somebody asked about

    def of(self, key: Key, table: str) -> list[Row]:
        """See ``View.applied_rows``."""
        if (replica := self._replica()) is None:
            return []
        if table not in replica.tables:
            raise LookupError(f"the northbound database has no table {table!r} that plugins can write")
        self._asked = True
        rows = {row.key: row for row in (*self._from_earlier_process(key, table, replica), *self._contributed(key, table))}
        return [_with_all_columns(rows[row_key], replica) for row_key in sorted(rows)]

    def _contributed(self, key: Key, table: str) -> Iterator[Row]:
        for plugin, contributions in self._store.contributions(key).items():
            for row in contributions:
                if isinstance(row, Row) and row.table == table:
                    desired, contributor = self._store.rows[row.key], Contributor(key, plugin)
                    if (owner := desired.contributor) and not desired.disputed(owner, contributor):
                        yield row

    def _from_earlier_process(self, key: Key, table: str, replica: Replica) -> Iterator[Row]:
        if self._earlier is None:
            self._earlier = self._find_earlier(replica)
        if (obj := self._find(key)) is None or obj.metadata.uid not in self._earlier:
            return
        self._read_earlier[obj.metadata.uid] = key
        for earlier in self._earlier[obj.metadata.uid]:
            row = replica.get(table, earlier.uuid) if earlier.table == table else None
            if row is not None and row.key and not self._store.contributing_object(row.key):
                yield _as_contribution(row, replica)

    def _find_earlier(self, replica: Replica) -> dict[str, list[Owned]]:
        kept = self._incomplete.owner_tags()
        by_uid = defaultdict(list)
        for row in replica.owned() if self._in_full_pass or kept else ():
            if self._in_full_pass or row.owner_tag in kept:
                by_uid[row.owner_tag.partition("/")[2]].append(row)
        return dict(by_uid)

    def contributions_changed(self, key: Key, changes: Changes) -> None:
        """A row that *key* gives up may pass to another object that has waited for it."""
        if not self._asked:
            return
        rows = [diff_target.row for diff_target in changes.diff_targets if not diff_target.column]
        for changed in {key, *filter(None, map(self._store.contributing_object, rows))} if rows else ():
            self._mark_readers((ROWS, *changed))

    # rows of an earlier process

    def begin_full_pass(self) -> None:
        self._in_full_pass, self._earlier, self._read_earlier = True, None, {}

    def end_full_pass(self) -> None:
        """Only objects that could not be rendered keep such rows."""
        self._in_full_pass = False
        if self._earlier:
            self.rendered({row.owner_tag for rows in self._earlier.values() for row in rows} - self._incomplete.owner_tags())

    def rendered(self, owner_tags: Iterable[str]) -> None:
        """It is known now which rows with these tags are wanted: they are in the store, and the others are deleted."""
        if not self._earlier:
            return
        for tag in owner_tags:
            uid = tag.partition("/")[2]
            before = self._earlier.pop(uid, [])
            if left := [row for row in before if row.owner_tag != tag]:
                self._earlier[uid] = left
            if len(left) < len(before) and (key := self._read_earlier.pop(uid, None)):
                self._mark_readers((ROWS, *key))


def _as_contribution(row: ReplicaRow, replica: Replica) -> Row:
    """*row* with a ``RowKey`` for each reference."""
    columns: dict[str, Any] = dict(row.columns)
    for name in row.columns:
        if (column := row.schema.columns[name]).references and column.is_set:
            keys = (replica.key_of(column.references, uuid) for uuid in row[name]) if column.references in replica.tables else ()
            columns[name] = frozenset(filter(None, keys))
    for place in replica.parents(row.table, row.uuid):
        if parent := replica.key_of(place.table, place.uuid):
            return Row(row.table, columns, parent.column(place.column))
    return Row(row.table, columns)


def _with_all_columns(row: Row, replica: Replica) -> Row:
    """*row* in one form, whether a plugin returned it or the database has it."""
    columns: dict[str, Value] = {}
    for name, column in replica.columns(row.table).items():
        if name in TABLES[row.table].volatile:
            continue
        value: Any = row.columns.get(name, column.default)
        if isinstance(value, Mapping):
            value = {key: text for key, text in value.items() if name != "external_ids" or key not in ("vendor", OWNER_TAG)}
        elif column.is_set:
            is_one = isinstance(value, RowKey) or not isinstance(value, tuple | set | frozenset)
            value = frozenset([value] if is_one else value)
        columns[name] = value
    return Row(row.table, columns, row.parent)
