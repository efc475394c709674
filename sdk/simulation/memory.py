"""A northbound database in memory: applies transactions to a replica as a server would."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from importlib.resources import files
from typing import Any, cast

from ovnloom.core.ovn.columns import Column, Schema
from ovnloom.core.ovn.ops import Delete, Insert, Mutate, Op, Update
from ovnloom.core.ovn.replica import Replica
from ovnloom.core.ovn.rows import FormerRow, ReplicaRow
from ovnloom.core.ovn.schema import CHILD_COLUMNS, TABLES


class Database:
    """A northbound database in memory, with its *replica*. ``FakeCluster.database`` is one."""

    def __init__(self, replica: Replica | None = None) -> None:
        self.replica = empty() if replica is None else replica
        self.transactions = 0
        self._unreferenced: dict[tuple[str, str], None] = {}  # table and UUID of rows that may have no parent any more
        self.replica.listen(self._note_unreferenced)

    def commit(self, ops: Iterable[Op]) -> None:
        self.transactions += 1
        for op in sorted(ops, key=lambda op: not isinstance(op, Insert)):
            # as in OVSDB, a change has no effect if the transaction deleted the row before
            if isinstance(op, Insert) or self.replica.get(op.table, op.uuid):
                self.replica.apply({op.table: {op.uuid: self._update(op)}})
        while gone := list(self._orphans()):
            for table, uuid in gone:
                self._forget(table, uuid)
                self.replica.apply({table: {uuid: {"delete": None}}})

    def _update(self, op: Op) -> Mapping[str, Any]:
        columns = self.replica.columns(op.table)
        match op:
            case Insert():
                given = {name: value for name, value in op.columns.items() if columns[name].plain(value) != columns[name].default}
                return {"insert": {name: columns[name].encode(value) for name, value in given.items()}}
            case Delete():
                self._forget(op.table, op.uuid)
                return {"delete": None}
            case Update():
                return {"modify": {name: self._difference(op, columns[name], value) for name, value in op.columns.items()}}
            case Mutate():
                return {"modify": {op.column: self._mutation(op, columns[op.column])}}

    def _mutation(self, op: Mutate, column: Column) -> Any:
        """What the mutation changes. That costs as much as *op* is long, however many elements the column has."""
        held: Any = self._row(op)[op.column]
        insert: Any = op.insert
        removed: set[Any] = {element for element in op.delete if element in held}
        new = {element for element in insert if element in removed or element not in held}
        if column.is_map:
            same = {key for key in new & removed if insert[key] == held[key]}
            return column.encode({key: insert[key] if key in new else held[key] for key in (removed | new) - same})
        return column.encode(frozenset(removed ^ new if column.many else (held - removed) | new))

    def _difference(self, op: Op, column: Column, now: Any) -> Any:
        held = self._row(op)[column.name]
        if column.is_map:
            before = dict(cast("Mapping[str, str]", held))
            changed = {k: now.get(k, before.get(k)) for k in {*before, *now} if before.get(k) != now.get(k)}
            return column.encode(changed)
        if column.is_set and column.many:
            return column.encode(frozenset(set(cast("set[Any]", held)) ^ set(cast("set[Any]", column.plain(now)))))
        return column.encode(now)

    def _row(self, op: Op) -> ReplicaRow:
        row = self.replica.get(op.table, op.uuid)
        assert row is not None, f"{op} speaks of a row that does not exist"
        return row

    def _note_unreferenced(self, table: str, uuid: str, old: ReplicaRow | None, _new: ReplicaRow | None) -> None:
        if old is None:
            self._unreferenced[table, uuid] = None
            return
        for column, child in CHILD_COLUMNS[table].items():
            changed = old.changed_elements(column) if isinstance(old, FormerRow) else cast("set[str]", old.columns.get(column, ()))
            self._unreferenced |= {(child, str(child_uuid)): None for child_uuid in changed}

    def _orphans(self) -> Iterator[tuple[str, str]]:
        """Rows that live in others, and in none any more."""
        candidates, self._unreferenced = self._unreferenced, {}
        for name, uuid in candidates:
            if TABLES[name].parents and uuid in self.replica.table(name) and not self.replica.parents(name, uuid):
                yield name, uuid

    def _forget(self, table: str, uuid: str) -> None:
        """Removes weak references to a row that is deleted."""
        for name in self.replica.tables:
            for column in self.replica.columns(name).values():
                if column.references == table and column.is_set:
                    for holder in [
                        u for u, row in self.replica.table(name).items() if uuid in cast("set[str]", row.columns.get(column.name, ()))
                    ]:
                        self.replica.apply({name: {holder: {"modify": {column.name: ["set", [["uuid", uuid]]]}}}})


def database_of(tables: Mapping[str, Iterable[Mapping[str, Any]]]) -> Database:
    """*tables* has rows as a server returns them. Columns that OVN 25.03 does not have are left out."""
    database = Database()

    def without_defaults(table: str, row: Mapping[str, Any]) -> dict[str, Any]:
        columns = database.replica.columns(table)
        return {name: value for name, value in row.items() if name in columns and columns[name].decode(value) != columns[name].default}

    database.replica.load(
        {table: {row["_uuid"][1]: {"initial": without_defaults(table, row)} for row in rows} for table, rows in tables.items()}
    )
    return database


@cache
def _schema() -> Schema:
    """That of OVN 25.03."""
    return Schema(json.loads(files("ovnloom.sdk.simulation").joinpath("ovn-nb.ovsschema").read_text()))


def empty() -> Replica:
    """A replica of an empty database."""
    schema = _schema()
    return Replica(schema, {table.name: table for table in schema.known(tuple(TABLES))})
