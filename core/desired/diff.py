"""Compares desired rows with the replica and returns the operations that make the northbound database match.

Pure. A row that we own gets exactly the desired columns, except volatile ones. From a set that others write too, only our elements are
removed. What needs a row that does not exist yet (its parent, or one that it refers to) waits until that exists.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from ovnloom.core.desired.desired_row import Contributor, DesiredRow
from ovnloom.core.desired.node_groups import is_node_group
from ovnloom.core.desired.store import OWNER_TAG_ENTRY, Store
from ovnloom.core.desired.values import Row
from ovnloom.core.kube.names import VENDOR
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.keys import Atom, DiffTarget, ParentColumn, RowKey, Value
from ovnloom.core.ovn.ops import Delete, Insert, Mutate, Op, Ref, Unit, Update
from ovnloom.core.ovn.schema import CHILD_COLUMNS, OWNER_TAG, TABLES, own_uuids, row_uuid

if TYPE_CHECKING:
    from ovnloom.core.ovn.columns import Column
    from ovnloom.core.ovn.replica import Reference, Replica
    from ovnloom.core.ovn.rows import ReplicaRow

OwnerTagOf = Callable[[Key, str], str]


class RetainedElements(Protocol):
    """Elements that stay although no plugin contributes them, because an object that may do so is not rendered yet."""

    def of(self, plugin: str, column: str, *, pods_only: bool, filled: bool) -> Container[Any]:
        """Those (or the keys of a map) in *column* of a row that *plugin* owns.

        *pods_only* is that of the row. *filled*: its owner gives the column a value.
        """


EXTERNAL_IDS = "external_ids"  # the column with a row's owner tag; rows of a table without it are known by their UUID


@dataclass(slots=True)
class Diff:
    """The *units* to commit, with the targets of each, and what becomes of all other targets.

    *unchanged* ones are as desired already. Those in *waiting_for_row* wait for a row, by that row. *foreign* ones are in a row of another
    program. *unpruned* ones keep an element that no plugin contributes (yet).
    """

    units: list[Unit] = field(default_factory=list)
    diff_targets: dict[Key, dict[DiffTarget, int]] = field(default_factory=dict)
    waiting_for_row: dict[RowKey, dict[DiffTarget, Key]] = field(default_factory=lambda: defaultdict(dict))
    unchanged: dict[DiffTarget, Key] = field(default_factory=dict)
    unpruned: dict[DiffTarget, Key] = field(default_factory=dict)
    foreign: dict[DiffTarget, Key] = field(default_factory=dict)


class _MissingRow(Exception):
    """A row that is needed does not exist."""

    def __init__(self, row: RowKey) -> None:
        self.row = row


class _ForeignRow(Exception):
    """The row exists and belongs to another program."""


def differences(
    diff_targets: Mapping[DiffTarget, Key],
    store: Store,
    replica: Replica,
    owner_tag: OwnerTagOf,
    *,
    retained_elements: RetainedElements,
    critical: Container[str] = (),
) -> Diff:
    """Returns one unit of operations for each object in *diff_targets*.

    A unit has parts, which are tried alone if the server refuses it: one for each *critical* plugin, and one for each row of other plugins,
    with its child rows.
    """
    return _Comparison(store, replica, owner_tag, retained_elements, critical).run(diff_targets)


class OrphanedRow(NamedTuple):
    """A row of ours that nobody contributes. *owner_tag* is empty if the row has none."""

    row: RowKey
    uuid: str
    owner_tag: str = ""

    @property
    def plugin(self) -> str:
        return self.owner_tag.partition("/")[0]


def orphans(store: Store, replica: Replica, owner_tags: Iterable[str]) -> Iterator[OrphanedRow]:
    """Rows with one of *owner_tags* that nobody contributes."""
    wanted = set(owner_tags)
    for table, uuid, owner_tag in replica.owned():
        if owner_tag in wanted and (key := replica.key_of(table, uuid)) and not is_desired(store, key):
            yield OrphanedRow(key, uuid, owner_tag)


def untagged_orphans(store: Store, replica: Replica) -> Iterator[OrphanedRow]:
    """As ``orphans``, for rows without an owner tag: their table has no ``external_ids``, or somebody removed the tag."""
    for table in replica.tables:
        for uuid, row in replica.table(table).items():
            if not row.has_owner_tag and (key := row.key) and not is_desired(store, key) and replica.is_ours(row):
                yield OrphanedRow(key, uuid)


def is_desired(store: Store, row: RowKey) -> bool:
    """Whether a plugin owns *row*. It is not if plugins only add elements to it."""
    return (desired := store.rows.get(row)) is not None and desired.contributor is not None


class _Comparison:
    def __init__(
        self,
        store: Store,
        replica: Replica,
        owner_tag: OwnerTagOf,
        retained_elements: RetainedElements,
        critical: Container[str],
    ) -> None:
        self._retained_elements, self._retained_some, self._critical = retained_elements, False, critical
        self._store, self._replica, self._owner_tag = store, replica, owner_tag
        self._new: dict[RowKey, str] = {}  # rows that this batch inserts
        self._deleted: set[str] = set()  # rows that this batch deletes: their columns need no update
        self._ops: dict[Key, list[Op]] = defaultdict(list)
        self._diff = Diff()

    def run(self, diff_targets: Mapping[DiffTarget, Key]) -> Diff:
        todo = dict(diff_targets)
        # whole rows first, and again as long as new rows appear that others wait for
        rows = {diff_target: key for diff_target, key in todo.items() if not diff_target.column}
        waiting: dict[DiffTarget, tuple[Key, RowKey]] = {}
        while rows:
            before = len(self._new)
            waiting = {}
            for diff_target, key in rows.items():
                self._compare(diff_target, key, waiting, todo)
            rows = {diff_target: key for diff_target, (key, _) in waiting.items()} if len(self._new) > before else {}
        for diff_target, (key, missing) in waiting.items():
            self._diff.waiting_for_row[missing][diff_target] = key
        for diff_target, key in todo.items():
            if diff_target.column:
                self._compare(diff_target, key, waiting := {}, todo)
                for _, (_, missing) in waiting.items():
                    self._diff.waiting_for_row[missing][diff_target] = key
        self._diff.units = [Unit(key, tuple(ops), partial(self._parts, key)) for key, ops in self._ops.items()]
        return self._diff

    def _parts(self, key: Key) -> list[Unit]:
        parts: dict[tuple[str, RowKey | None], tuple[list[Op], list[DiffTarget]]] = defaultdict(lambda: ([], []))
        at = 0
        for diff_target, count in self._diff.diff_targets[key].items():
            plugin = self._store.contributing_plugin(key, diff_target)
            ops, diff_targets = parts[plugin, None if plugin in self._critical else self._store.outermost_row(diff_target.row)]
            ops += self._ops[key][at : at + count]
            diff_targets.append(diff_target)
            at += count
        return [Unit(key, tuple(ops), diff_targets=diff_targets) for ops, diff_targets in parts.values()]

    def _compare(
        self, diff_target: DiffTarget, key: Key, waiting: dict[DiffTarget, tuple[Key, RowKey]], todo: dict[DiffTarget, Key]
    ) -> None:
        try:
            ops = list(self._compare_element(diff_target) if diff_target.column else self._compare_row(diff_target.row, todo))
        except _MissingRow as missing:
            waiting[diff_target] = (key, missing.row)
            return
        except _ForeignRow:
            self._diff.foreign[diff_target] = key
            return
        if self._retained_some:
            self._diff.unpruned[diff_target], self._retained_some = key, False
        if ops:
            self._ops[key] += ops
            self._diff.diff_targets.setdefault(key, {})[diff_target] = len(ops)
        else:
            self._diff.unchanged[diff_target] = key

    # whole rows

    def _compare_row(self, key: RowKey, todo: dict[DiffTarget, Key]) -> Iterator[Op]:
        desired = self._store.rows.get(key)
        uuid = self._replica.by_key(key)
        if desired is None or (definition := desired.definition) is None:
            if uuid is not None and self._is_ours(key.table, uuid):
                yield from self._removal(key.table, uuid)
            return
        contributor, row = definition
        uuid = uuid or self._under_former_name(key)
        if uuid is None:
            yield from self._insertion(key, row, contributor)
            for column, element, by in desired.contributors():
                todo.setdefault(DiffTarget(key, column, element), by.object)
        else:
            yield from self._update(key, uuid, row, contributor, desired)

    def _insertion(self, key: RowKey, row: Row, contributor: Contributor) -> Iterator[Op]:
        columns = {name: self._value(value) for name, value in self._columns(row, contributor).items()}
        parent = self._require(row.parent.row) if row.parent else None
        for column, derive in TABLES[row.table].keep_existing.items():
            columns.setdefault(column, derive(key.key))
        uuid = row_uuid(key)
        self._new[key] = uuid
        yield Insert(row.table, uuid, columns)
        if row.parent and parent:
            yield Mutate(row.parent.row.table, parent, row.parent.column, insert=(Ref(uuid),))

    def _removal(self, table: str, uuid: str) -> Iterator[Op]:
        places = self._replica.parents(table, uuid)
        self._deleted.add(uuid)
        for place in places:
            if place.uuid not in self._deleted:
                yield Mutate(place.table, place.uuid, place.column, delete=(Ref(uuid),))
        if not places:  # children go with the last reference to them
            yield Delete(table, uuid)

    def _update(self, key: RowKey, uuid: str, row: Row, contributor: Contributor, desired: DesiredRow) -> Iterator[Op]:
        current = self._replica.get(key.table, uuid)
        if current is None or not self._may_update(key, current):
            raise _ForeignRow
        wanted = self._columns(row, contributor)
        shared = desired.columns
        changed: dict[str, Any] = {}
        columns = self._replica.columns(key.table)
        unowned = (*TABLES[key.table].volatile, *CHILD_COLUMNS[key.table])
        for name in {**wanted, **current.columns, **dict.fromkeys(shared)}:  # the others have their default, as they should
            if name in unowned or (column := columns.get(name)) is None:
                continue
            retained, by_elements = self._sharing(row, contributor, column, wanted, current, is_shared=name in shared)
            if name in shared and column.is_set and not column.many:
                yield from self._only_element(key, uuid, column, current[name], desired)
            elif name in shared or by_elements:
                yield from self._update_shared(key, uuid, column, wanted.get(name, ()), current[name], desired, retained)
            elif (value := self._new_value(key.table, column, wanted, current)) is not None:
                changed[name] = value
        if changed:
            yield Update(key.table, uuid, changed)
        if row.parent:
            yield from self._set_parent(uuid, row.parent, self._replica.parents(key.table, uuid))

    def _has_more(self, current: Any, wanted: Value) -> bool:
        """Whether all that the row's owner wants is there, and more, which others may have added. If something lacks, the owner wants
        another value than before, and that replaces the whole.
        """
        return isinstance(current, AbstractSet) and current > {self._atom(atom) for atom in _atoms(wanted)}

    def _new_value(self, table: str, column: Column, wanted: Mapping[str, Value], current_row: ReplicaRow) -> Any:
        """The value that *column* should get, or ``None`` if it is as it should be."""
        value: Any = self._value(wanted[column.name]) if column.name in wanted else column.default
        current, keep_existing = current_row[column.name], TABLES[table].keep_existing
        if column.name in keep_existing and current != column.default:
            return None
        if isinstance(value, Mapping) and isinstance(current, Mapping):
            value = {**value, **{k: v for k, v in current.items() if f"{column.name}:{k}" in keep_existing}}
            if foreign := TABLES[table].foreign_entries.get(column.name):
                value = {**{k: current[k] for k in foreign if k in current}, **value}
        return value if column.plain(value) != current else None

    def _set_parent(self, uuid: str, parent_column: ParentColumn, references: Iterable[Reference]) -> Iterator[Op]:
        parent, has_parent = self._require(parent_column.row), False
        for reference in references:
            if (reference.uuid, reference.column) == (parent, parent_column.column):
                has_parent = True
            else:
                yield Mutate(reference.table, reference.uuid, reference.column, delete=(Ref(uuid),))
        if not has_parent:
            yield Mutate(parent_column.row.table, parent, parent_column.column, insert=(Ref(uuid),))

    def _sharing(
        self, row: Row, contributor: Contributor, column: Column, wanted: Mapping[str, Any], current: ReplicaRow, *, is_shared: bool
    ) -> tuple[Container[Any], bool]:
        """Returns the elements that others may have put into *column*, and whether it must therefore change element by element."""
        if not column.many:
            return (), False
        name = column.name
        filled = name in wanted and not is_shared and not (column.is_map or column.references)
        retained = self._retained_elements.of(contributor.plugin, name, pods_only=row.pods_only, filled=filled)
        if column.references:
            return retained, True
        return retained, bool(retained) and (not filled or self._has_more(current[name], wanted[name]))

    def _update_shared(
        self, key: RowKey, uuid: str, column: Column, own: Value, current: Any, desired: DesiredRow, retained: Container[Any]
    ) -> Iterator[Op]:
        """Updates a column to which others than the row's owner contribute, element by element or key by key."""
        name = column.name
        withdrawn = self._withdrawn_elements(key, name) if retained else set()

        def may_remove(element: Any) -> bool:
            """Whether one that no plugin contributes goes. Only those of unknown origin are retained."""
            stays = element in retained and element not in withdrawn
            self._retained_some |= stays
            return not stays

        new: Any
        if isinstance(current, Mapping):
            entries = dict(own) if isinstance(own, Mapping) else {}
            entries |= {str(element): value for element, value in desired.elements(name).items()}
            differing = [entry for entry, value in current.items() if entries.get(entry) != value]
            gone = tuple(entry for entry in differing if entry in entries or may_remove(entry))
            new = {entry: value for entry, value in entries.items() if current.get(entry) != value}
        else:
            elements = {self._find(element) for element in (*_atoms(own), *desired.elements(name))} - {None}
            gone = self._removable(column, sorted(current - elements), may_remove)
            new = tuple(element for element in elements if element not in current)
        if gone or new:
            yield Mutate(key.table, uuid, name, insert=new, delete=gone)

    def _withdrawn_elements(self, key: RowKey, column: str) -> set[Any]:
        """Returns the elements, or the keys of a map, that the row's owner had in *column* before."""
        withdrawn: set[Any] = set()
        for value in self._store.superseded_values(key, column):
            atoms = value if isinstance(value, Mapping) else _atoms(value)
            withdrawn.update(map(self._find, atoms))
        return withdrawn

    def _removable(self, column: Column, surplus: Iterable[Any], may_remove: Callable[[Any], bool]) -> tuple[Any, ...]:
        """References to rows of others stay."""
        if not column.references:
            return tuple(filter(may_remove, surplus))
        return tuple(Ref(uuid) for uuid in surplus if self._is_ours(column.references, uuid) and may_remove(uuid))

    def _only_element(self, key: RowKey, uuid: str, column: Column, current: Any, desired: DesiredRow | None) -> Iterator[Op]:
        """Updates a set with room for one element. The row's owner comes first, then who contributed first."""
        own: Value = desired.definition[1].columns.get(column.name, ()) if desired and desired.definition else ()
        first = next(iter((*_atoms(own), *(desired.elements(column.name) if desired else ()))), None)
        wanted = () if first is None else (self._atom(first),)
        if set(wanted) != set(current):
            yield Update(key.table, uuid, {column.name: wanted})

    # elements of columns

    def _compare_element(self, diff_target: DiffTarget) -> Iterator[Op]:
        desired = self._store.rows.get(diff_target.row)
        wanted = desired.value(diff_target.column, diff_target.element) if desired else None
        uuid = self._new.get(diff_target.row) or self._replica.by_key(diff_target.row)
        if uuid and desired and desired.contributor and diff_target[1:] == OWNER_TAG_ENTRY and self._is_ours(diff_target.row.table, uuid):
            wanted = self._owner_tag(*desired.contributor)
        if uuid is None:
            if wanted is not None and (is_desired(self._store, diff_target.row) or not is_node_group(diff_target.row)):
                raise _MissingRow(diff_target.row)
            return
        if uuid in self._deleted or diff_target.column not in self._replica.columns(diff_target.row.table):
            # an older server has not every column
            return
        row = self._replica.get(diff_target.row.table, uuid)
        column = self._replica.columns(diff_target.row.table)[diff_target.column]
        current: Any = row[diff_target.column] if row else column.default
        if column.is_set and not column.many:
            yield from self._only_element(diff_target.row, uuid, column, current, desired)
        else:
            yield from self._mutate_element(diff_target, uuid, current, wanted)

    def _mutate_element(self, diff_target: DiffTarget, uuid: str, current: Any, wanted: Any) -> Iterator[Op]:
        """Adds, changes or removes one entry of a map, or one element of a set. *wanted* is ``None`` for a removal."""
        if isinstance(current, Mapping):
            name = str(diff_target.element)
            if current.get(name) != wanted:
                new = {name: wanted} if wanted is not None else {}
                yield Mutate(diff_target.row.table, uuid, diff_target.column, insert=new, delete=(name,) if name in current else ())
            return
        if wanted is not None:
            element = self._atom(diff_target.element)
            if element not in current:
                yield Mutate(diff_target.row.table, uuid, diff_target.column, insert=(element,))
            return
        element = self._find(diff_target.element)
        if element is not None and element in current:
            yield Mutate(diff_target.row.table, uuid, diff_target.column, delete=(element,))

    # values

    def _columns(self, row: Row, contributor: Contributor) -> dict[str, Value]:
        columns = dict(row.columns)
        if EXTERNAL_IDS in self._replica.columns(row.table):
            ids: Any = columns.get(EXTERNAL_IDS, {})
            columns[EXTERNAL_IDS] = {**ids, "vendor": VENDOR, OWNER_TAG: self._owner_tag(contributor.object, contributor.plugin)}
        return columns

    def _value(self, value: Value) -> Any:
        if isinstance(value, (str, dict, Mapping)):  # the frequent ones first
            return value
        if isinstance(value, RowKey) or not isinstance(value, tuple | frozenset):
            return self._atom(value)
        return frozenset(self._atom(atom) for atom in value)

    def _atom(self, atom: Atom) -> Any:
        return Ref(self._require(atom)) if isinstance(atom, RowKey) else atom

    def _require(self, row: RowKey) -> str:
        uuid = self._new.get(row) or self._replica.by_key(row)
        if uuid is None:
            raise _MissingRow(row)
        return uuid

    def _find(self, atom: Atom) -> Any:
        """As ``_atom``; ``None`` if the row does not exist."""
        if not isinstance(atom, RowKey):
            return atom
        uuid = self._new.get(atom) or self._replica.by_key(atom)
        return Ref(uuid) if uuid else None

    def _is_ours(self, table: str, uuid: str) -> bool:
        """Or about to be: a row of Kube-OVN may be adopted in this very batch."""
        if (row := self._replica.get(table, uuid)) is None:
            return False
        return self._replica.is_ours(row) or (row.is_inherited and row.key is not None and is_desired(self._store, row.key))

    def _under_former_name(self, key: RowKey) -> str | None:
        """The row that we made for *key*, if it was renamed by hand. Its UUID tells."""
        return next((uuid for uuid in own_uuids(key) if self._replica.get(key.table, uuid)), None)

    def _may_update(self, key: RowKey, row: ReplicaRow) -> bool:
        """Ours, even if its owner tag was changed, or one that Kube-OVN left: adopted in place."""
        ids: Any = row[EXTERNAL_IDS] if EXTERNAL_IDS in row.schema.columns else {}
        unmarked = TABLES[key.table].unmarked and "vendor" not in ids
        return ids.get("vendor") == VENDOR or unmarked or self._replica.is_ours(row) or row.uuid in own_uuids(key)


def _atoms(value: Value) -> Iterable[Atom]:
    if isinstance(value, RowKey) or not isinstance(value, tuple | frozenset):
        return (value,)  # type: ignore[return-value]  # a map never gets here
    return value
