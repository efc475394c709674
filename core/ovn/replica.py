"""A copy of the northbound database in memory, with indexes by natural key and by parent.

The session applies each update of ``monitor_cond_since`` (ovsdb-server(7)). The cost depends on the size of the update, not on that of the
table or set that it changes. Rows have only columns that differ from their default.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from sys import intern
from types import MappingProxyType
from typing import Any, NamedTuple, TypeAlias, cast

from ovnloom.core.base.multimap import Multimap
from ovnloom.core.ovn.columns import Atom, Column, Schema, TableSchema, Value
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.keys import Value as DesiredValue
from ovnloom.core.ovn.rows import Delta, FormerRow, ReplicaRow, apply_difference, difference
from ovnloom.core.ovn.schema import CHILD_COLUMNS, OWNER_TAG, TABLES, key_columns, natural_key, own_uuids

Updates: TypeAlias = Mapping[str, Mapping[str, Mapping[str, Any]]]
Listener: TypeAlias = Callable[[str, str, ReplicaRow | None, ReplicaRow | None], None]


class OutOfSync(RuntimeError):
    """An update does not fit the rows in the replica, so everything must be loaded again."""


class Reference(NamedTuple):
    """The place of a reference: *column* of the row *uuid* of *table*."""

    table: str
    uuid: str
    column: str


class Owned(NamedTuple):
    """A row of ours. *owner_tag* is ``PLUGIN/UID``, as its ``external_ids`` have it under the key ``ovnloom``."""

    table: str
    uuid: str
    owner_tag: str


class _Change(NamedTuple):
    table: str
    uuid: str
    old: ReplicaRow | None
    new: ReplicaRow | None


def _parents_first(tables: Iterable[str]) -> tuple[str, ...]:
    wanted, order = set(tables), dict[str, None]()
    while len(order) < len(wanted):
        order |= {
            name: None for name in wanted if all(parent.table in order or parent.table not in wanted for parent in TABLES[name].parents)
        }
    return tuple(order)


class Replica:
    def __init__(self, schema: Schema, tables: Mapping[str, TableSchema]) -> None:
        self.schema = schema
        self._set_tables(tables)
        self._rows: dict[str, dict[str, ReplicaRow]] = {name: {} for name in tables}
        self._by_key: dict[RowKey, str] = {}
        self._duplicates: dict[RowKey, list[str]] = {}
        self._parents: Multimap[str, Reference] = Multimap()
        self._changed_keys: dict[str, dict[str, None]] = {}  # rows whose natural key may have changed
        self._lost_owner_tag: set[str] = set()  # UUIDs of rows from which somebody removed it
        self._listeners: list[Listener] = []

    def _set_tables(self, tables: Mapping[str, TableSchema]) -> None:
        """By table: its columns with their types, those that hold rows of another table, those that its natural key is made of."""
        self._types, self._order = tables, _parents_first(tables)
        self._children = {name: {column: child for column, child in CHILD_COLUMNS[name].items() if child in tables} for name in tables}
        self._key_columns = {name: key_columns(name) for name in tables}

    # reading

    @property
    def tables(self) -> Iterable[str]:
        """Those that are replicated."""
        return self._types.keys()

    def table(self, name: str) -> Mapping[str, ReplicaRow]:
        """The rows of a table by UUID. Raises ``KeyError`` if it is not replicated."""
        return MappingProxyType(self._rows[name])

    def get(self, table: str, uuid: str) -> ReplicaRow | None:
        return self._rows[table].get(uuid)

    def by_key(self, key: RowKey) -> str | None:
        """The UUID of the row with that natural key; the oldest here, if there are several."""
        return self._by_key.get(key)

    def all_by_key(self, key: RowKey) -> tuple[str, ...]:
        """All rows with that natural key. There may be several: the schema allows two switches with one name."""
        first = self._by_key.get(key)
        return () if first is None else (first, *self._duplicates.get(key, ()))

    def key_of(self, table: str, uuid: str) -> RowKey | None:
        """``None`` if there is no such row, or if its parent is unknown and part of the key."""
        row = self._rows[table].get(uuid)
        return row.key if row else None

    def parents(self, table: str, uuid: str) -> tuple[Reference, ...]:
        """The references of parents to the row; empty for a row of a root table."""
        holders = {parent.table for parent in TABLES[table].parents}
        return tuple(place for place in self._parents.of(uuid) if place.table in holders)

    def children(self, parent: RowKey, table: str) -> Iterator[ReplicaRow]:
        """Yields the rows of *table* that live in the row *parent*."""
        holder = self._rows[parent.table].get(self._by_key.get(parent, ""))
        for column, child_table in self._children[parent.table].items():
            if holder and child_table == table:
                yield from (self._rows[table][uuid] for uuid in sorted(holder[column]))

    def contains(self, table: str, uuid: str, column: str, element: object) -> bool:
        """Whether *element* is in the set (or a key of the map, or the value) in *column*. False if there is no such row."""
        row = self._rows[table].get(uuid)
        if row is None:
            return False
        value = row[column]
        return element in value if isinstance(value, set | frozenset | dict) else element == value

    def columns(self, table: str) -> Mapping[str, Column]:
        """The columns that are replicated, with their types."""
        return self._types[table].columns

    def owned(self, owner_tag: str | None = None) -> Iterator[Owned]:
        """The rows with this *owner_tag*, or with any. Takes as long as the database has rows."""
        for name, rows in self._rows.items():
            for uuid, row in list(rows.items()):
                ids = row.columns.get("external_ids")
                tag = ids.get(OWNER_TAG) if isinstance(ids, dict) else None
                if tag and owner_tag in (None, tag):
                    yield Owned(name, uuid, str(tag))

    def is_ours(self, row: ReplicaRow) -> bool:
        """Whether *row* has an owner tag, was seen to lose it, or has a UUID that we derive. An adopted row keeps Kube-OVN's UUID."""
        return row.has_owner_tag or row.uuid in self._lost_owner_tag or (row.key is not None and row.uuid in own_uuids(row.key))

    def is_foreign(self, row: ReplicaRow) -> bool:
        """Returns whether *row* is neither ours nor marked as Kube-OVN's."""
        return not self.is_ours(row) and not row.is_inherited

    def __len__(self) -> int:
        return sum(len(rows) for rows in self._rows.values())

    def listen(self, listener: Listener) -> None:
        """Called with table, UUID, old and new row (``None``: none) after an update is applied as a whole.

        *old* of a changed row is a view that is valid during the call only.
        """
        self._listeners.append(listener)

    # writing

    def convert(self, schema: Schema, tables: Mapping[str, TableSchema]) -> None:
        """The server has another schema now; ``load`` follows. Listeners are called for rows that lose a column or their table."""
        changes: list[_Change] = []
        for name, rows in self._rows.items():
            kept = tables[name].columns if name in tables else {}
            for row in list(rows.values()):
                if name not in tables:
                    changes.append(self._delete(name, row.uuid))
                elif row.columns.keys() - kept.keys():
                    columns = {column: value for column, value in row.columns.items() if column in kept}
                    delta = difference(row, columns)
                    row.columns = columns
                    changes.append(self._changed(row, delta))
        self._finish(changes)
        self.schema = schema
        self._set_tables(tables)
        self._rows = {name: self._rows.get(name, {}) for name in tables}
        for name, rows in self._rows.items():
            for row in rows.values():
                row.schema = tables[name]

    def load(self, updates: Updates) -> None:
        """Replaces all rows. Listeners are called for those that differ."""
        changes: list[_Change] = []
        for name, rows in self._rows.items():
            fresh = updates.get(name, {})
            changes += [self._delete(name, uuid) for uuid in rows.keys() - fresh.keys()]
            for uuid, update in fresh.items():
                known = rows.get(uuid)
                changes += [self._insert(name, uuid, update)] if known is None else self._replace(known, update)
        self._finish(changes)

    def apply(self, updates: Updates) -> None:
        """Applies one update notification. Raises ``OutOfSync``; after that only ``load`` helps."""
        self._finish([self._apply_row(name, uuid, update) for name, rows in updates.items() for uuid, update in rows.items()])

    def _apply_row(self, name: str, uuid: str, update: Mapping[str, Any]) -> _Change:
        row = self._rows[name].get(uuid)
        if "insert" in update or "initial" in update:
            if row is not None:
                raise OutOfSync(f"{name} {uuid} is new to the server, not here")
            return self._insert(name, uuid, update)
        if row is None:
            raise OutOfSync(f"{name} {uuid} is known to the server, not here")
        return self._modify(row, update["modify"]) if "modify" in update else self._delete(name, uuid)

    def _insert(self, name: str, uuid: str, update: Mapping[str, Any]) -> _Change:
        types, uuid = self._types[name], intern(uuid)
        row = self._rows[name][uuid] = ReplicaRow(types, uuid, _decode(types, update))
        for column in self._children[name]:
            for child in cast("set[str]", row.columns.get(column, ())):
                self._add_parent(row, column, child)
        self._key_changed(name, uuid)
        return _Change(name, uuid, None, row)

    def _modify(self, row: ReplicaRow, update: Mapping[str, Any]) -> _Change:
        return self._changed(row, {name: apply_difference(row.columns, row.schema.columns[name], json) for name, json in update.items()})

    def _replace(self, row: ReplicaRow, update: Mapping[str, Any]) -> list[_Change]:
        columns = _decode(row.schema, update)
        delta = difference(row, columns)
        if not delta:
            return []
        row.columns = columns
        return [self._changed(row, delta)]

    def _changed(self, row: ReplicaRow, delta: Delta) -> _Change:
        name = row.table
        for column in self._children[name].keys() & delta.keys():
            now = cast("set[str]", row.columns.get(column, ()))
            for child in cast("frozenset[str]", delta[column]):
                (self._add_parent if child in now else self._remove_parent)(row, column, child)
        if self._key_columns[name] & delta.keys():
            self._key_changed(name, row.uuid)
        if OWNER_TAG in delta.get("external_ids", ()):
            (self._lost_owner_tag.discard if row.has_owner_tag else self._lost_owner_tag.add)(row.uuid)
        return _Change(name, row.uuid, FormerRow(row, delta), row)

    def _delete(self, name: str, uuid: str) -> _Change:
        row = self._rows[name].pop(uuid)
        for column in self._children[name]:
            for child in cast("set[str]", row.columns.get(column, ())):
                self._remove_parent(row, column, child)
        self._unindex(row)
        self._lost_owner_tag.discard(uuid)
        return _Change(name, uuid, row, None)

    def _finish(self, changes: list[_Change]) -> None:
        self._index_keys()
        for change in changes:
            for listener in self._listeners:
                listener(*change)

    # indexes

    def _add_parent(self, row: ReplicaRow, column: str, child: str) -> None:
        self._parents.add(child, Reference(row.table, row.uuid, column))
        self._key_changed(self._children[row.table][column], child)

    def _remove_parent(self, row: ReplicaRow, column: str, child: str) -> None:
        self._parents.discard(child, Reference(row.table, row.uuid, column))
        self._key_changed(self._children[row.table][column], child)

    def _key_changed(self, name: str, uuid: str) -> None:
        self._changed_keys.setdefault(name, {})[uuid] = None

    def _index_keys(self) -> None:
        for name in self._order:  # a parent's key is part of its children's
            if name not in self._changed_keys:
                continue
            for uuid in self._changed_keys.pop(name):
                if (row := self._rows.get(name, {}).get(uuid)) is None or (key := self._key(row)) == row.key:
                    continue
                self._unindex(row)
                self._index(row, key)
                for column, child in self._children[name].items():
                    if TABLES[child].by_parent:
                        for held in cast("set[str]", row.columns.get(column, ())):
                            self._key_changed(child, held)

    def _key(self, row: ReplicaRow) -> RowKey | None:
        parent = None
        if TABLES[row.table].by_parent:
            place = next(iter(self.parents(row.table, row.uuid)), None)
            parent = self.key_of(place.table, place.uuid) if place else None
            if parent is None:
                return None
        return RowKey(row.table, natural_key(row.table, cast("Mapping[str, DesiredValue]", row.columns), parent))

    def _index(self, row: ReplicaRow, key: RowKey | None) -> None:
        row.key = key
        if key is not None and self._by_key.setdefault(key, row.uuid) != row.uuid:
            self._duplicates.setdefault(key, []).append(row.uuid)

    def _unindex(self, row: ReplicaRow) -> None:
        """Removes the row from the index. It keeps its last key for the listeners."""
        if (key := row.key) is None:
            return
        twins = self._duplicates.get(key, [])
        if self._by_key.get(key) != row.uuid:
            twins.remove(row.uuid)
        elif twins:
            self._by_key[key] = twins.pop(0)
        else:
            del self._by_key[key]
        if not twins:
            self._duplicates.pop(key, None)


def _decode(types: TableSchema, update: Mapping[str, Any]) -> dict[str, Value | Atom]:
    columns = types.columns
    content = update["initial"] if "initial" in update else update["insert"]
    return {(column := columns[name]).name: column.decode(json) for name, json in content.items()}
