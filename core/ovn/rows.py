"""A row of the replica, and its former version for listeners."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, TypeAlias, cast

from ovnloom.core.kube.names import VENDOR
from ovnloom.core.ovn.columns import Atom, Column, TableSchema, Value
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.schema import OWNER_TAG

# Per changed column: of a set the elements that came or went, of a map the former value of each changed key
# (None: it was not there), else the former value.
Delta: TypeAlias = Mapping[str, Any]


class ReplicaRow(Mapping[str, Any]):
    """*columns* are those that differ from their default; ``row["name"]`` knows the defaults too.

    As a mapping it has all columns that are replicated.
    """

    __slots__ = ("columns", "key", "schema", "uuid")

    def __init__(self, table: TableSchema, uuid: str, columns: dict[str, Value]) -> None:
        self.schema, self.uuid = table, uuid
        self.columns = columns
        self.key: RowKey | None = None

    @property
    def table(self) -> str:
        return self.schema.name

    @property
    def has_owner_tag(self) -> bool:
        return OWNER_TAG in cast("Mapping[str, str]", self.columns.get("external_ids", ()))

    @property
    def is_inherited(self) -> bool:
        """Whether Kube-OVN wrote it, and it is not adopted."""
        ids = self.columns.get("external_ids")
        return isinstance(ids, dict) and OWNER_TAG not in ids and ids.get("vendor") == VENDOR

    def __getitem__(self, column: str) -> Any:
        """Raises ``KeyError`` if this server's table has no such column, or it is not replicated."""
        value = self.columns.get(column)
        return self.schema.columns[column].default if value is None else value

    def __contains__(self, column: object) -> bool:
        return column in self.schema.columns

    def __iter__(self) -> Iterator[str]:
        return iter(self.schema.columns)

    def __len__(self) -> int:
        return len(self.schema.columns)

    def __repr__(self) -> str:
        return f"<{self.table} {self.uuid} {self.columns}>"


class FormerRow(ReplicaRow):
    """A row as it was before the last change, valid only while the listener runs. *changed* names the columns that differ.

    Former values are computed when they are read. So a change of one port does not copy a set of 10,000.
    """

    __slots__ = ("_delta", "_now", "changed")

    def __init__(self, now: ReplicaRow, delta: Delta) -> None:
        self.schema, self.uuid, self.key = now.schema, now.uuid, now.key
        self._now, self._delta = now, delta
        self.changed = frozenset(delta)

    def __getattr__(self, name: str) -> Any:
        if name != "columns":
            raise AttributeError(name)
        former = {column: self[column] for column in self._now.columns.keys() | self.changed}
        self.columns = {column: value for column, value in former.items() if value != self.schema.columns[column].default}
        return self.columns

    def __getitem__(self, column: str) -> Any:
        now = self._now[column]
        if column not in self.changed:
            return now
        delta = self._delta[column]
        if isinstance(now, set | frozenset):
            return now ^ cast("frozenset[Atom]", delta)
        if isinstance(now, Mapping):
            former = {**now, **delta}
            return {key: value for key, value in former.items() if value is not None}
        return delta

    def changed_elements(self, column: str) -> frozenset[Atom]:
        """Elements (or keys of a map) in *column* that came, went or changed. Empty for a single value."""
        delta = self._delta.get(column)
        return frozenset(delta) if isinstance(delta, frozenset | Mapping) else frozenset()


def changed_keys(old: ReplicaRow | None, new: ReplicaRow | None) -> set[RowKey]:
    """The natural keys that a changed row had and has."""
    return {row.key for row in (old, new) if row is not None and row.key is not None}


def apply_difference(columns: dict[str, Value], column: Column, json: Any) -> Any:
    """Applies the change of one column in an ``update3`` notification to *columns*, and returns the delta.

    For a column with several elements the server sends the symmetric difference (ovsdb-server(7), 4.1.14), otherwise the new value.
    """
    name, change = column.name, column.decode(json)
    if column.kind == "atom":
        former = columns.get(name, column.default)
        _store(columns, column, change)
        return former
    if column.kind == "set":
        now = cast("set[Atom]", columns.get(name, set()))
        flipped = frozenset(cast("set[Atom]", change)) if column.many else frozenset(now ^ cast("set[Atom]", change))
        now ^= flipped
        _store(columns, column, now)
        return flipped
    entries = cast("dict[Atom, Atom]", columns.get(name, {}))
    changed = cast("dict[Atom, Atom]", change)
    if not column.many:
        _store(columns, column, changed)
        return _map_difference(entries, changed)
    was = {key: entries.get(key) for key in changed}
    for key, value in changed.items():
        if entries.get(key) == value:
            del entries[key]
        else:
            entries[key] = value
    _store(columns, column, entries)
    return was


def difference(row: ReplicaRow, columns: Mapping[str, Value]) -> Delta:
    """How *row* differs from one with *columns*."""
    delta: dict[str, Any] = {}
    for name in row.columns.keys() | columns.keys():
        former, now = row.columns.get(name), columns.get(name)
        if former == now:
            continue
        column = row.schema.columns[name]
        if column.kind == "set":
            delta[name] = frozenset(cast("set[Atom]", former or set()) ^ cast("set[Atom]", now or set()))
        elif column.kind == "map":
            delta[name] = _map_difference(cast("dict[Atom, Atom]", former or {}), cast("dict[Atom, Atom]", now or {}))
        else:
            delta[name] = column.default if former is None else former
    return delta


def _map_difference(former: Mapping[Atom, Atom], now: Mapping[Atom, Atom]) -> dict[Atom, Atom | None]:
    return {key: former.get(key) for key in former.keys() | now.keys() if former.get(key) != now.get(key)}


def _store(columns: dict[str, Value], column: Column, value: Value) -> None:
    if value == column.default:
        columns.pop(column.name, None)
    else:
        columns[column.name] = value
