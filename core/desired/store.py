"""All contributions, by object and plugin, and merged by row.

A row has one owner; any plugin may add map keys and set elements to it. If two contribute the same row, or different values for one key,
the first one counts, and the object of the other gets an Event.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Literal, NamedTuple, TypeVar, cast

from ovnloom.core.desired import pairs
from ovnloom.core.desired.desired_row import IN_SET, Contributor, DesiredRow
from ovnloom.core.desired.packed import FIELD_TYPES, Packed, PackedContributions, Unpacker
from ovnloom.core.desired.pairs import Pairs
from ovnloom.core.desired.values import (
    AddressPool,
    Annotations,
    Contribution,
    Finalizer,
    Labels,
    ManagedObject,
    MapEntries,
    Row,
    SetElement,
    SpecDefault,
    SubnetAddresses,
    Tombstone,
)
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.keys import DiffTarget, RowKey, Value
from ovnloom.core.ovn.schema import OWNER_TAG

K = TypeVar("K")
N = TypeVar("N")
V = TypeVar("V")

OWNER_TAG_ENTRY = "external_ids", OWNER_TAG  # column and key of what says whose a row is
SUBNET, POOL = "Subnet", "Pool"  # take the place of a table in the ``Conflict`` of two ``SubnetAddresses`` or ``AddressPool`` of one name


class PublishedField(NamedTuple):
    """A published field: an annotation, a label, a defaulted field of ``spec``, or a finalizer."""

    kind: Literal["annotation", "label", "default", "finalizer"]
    key: str


@dataclass(slots=True)
class DesiredFields:
    """What is published on one object: annotations, labels and defaulted fields of ``spec`` with their values, finalizers."""

    annotations: dict[str, str | None] = field(default_factory=dict)
    missing_defaults: dict[str, object] = field(default_factory=dict)  # values for fields of ``spec`` that the author left out
    finalizers: dict[str, None] = field(default_factory=dict)
    labels: dict[str, str | None] = field(default_factory=dict)

    def __contains__(self, wanted: PublishedField) -> bool:
        values: Mapping[str, Mapping[str, object]] = {
            "annotation": self.annotations,
            "label": self.labels,
            "default": self.missing_defaults,
            "finalizer": self.finalizers,
        }
        return wanted.key in values[wanted.kind]


@dataclass(frozen=True, slots=True)
class Conflict:
    """Two contributors of one row, or of one key of a map with different values."""

    diff_target: DiffTarget
    first: Contributor  # whose contribution came first since this process began: it counts
    second: Contributor

    @property
    def what(self) -> str:
        return (
            f"{self.diff_target.row}.{self.diff_target.column}:{self.diff_target.element}"
            if self.diff_target.column
            else str(self.diff_target.row)
        )


@dataclass(slots=True)
class Changes:
    """What a replacement may have changed."""

    diff_targets: dict[DiffTarget, None]
    objects: dict[Key, None]  # whose desired fields changed
    withdrawn: dict[Key, set[PublishedField]]  # fields that the plugin no longer contributes; others may
    managed_objects: dict[Key, None]
    subnets: dict[str, None]  # whose addresses changed
    conflicts: list[Conflict]
    pools: dict[str, None] = field(default_factory=dict)  # as ``SUBNET/POOL``
    maps: dict[tuple[RowKey, str], None] = field(default_factory=dict)  # rows and columns that have other entries now


NO_CHANGES = Changes({}, {}, {}, {}, {}, [])  # if a plugin contributes the same as before


def row_key(row: Row) -> RowKey:
    return row.key


class Store:
    def __init__(self) -> None:
        self._unpacker = Unpacker()
        self._contributions: dict[Key, Pairs[str, tuple[Packed, ...]]] = {}
        self.rows: dict[RowKey, DesiredRow] = {}
        self.superseded: dict[RowKey, set[Packed]] = {}  # former definitions of rows, until the database has the present one
        self.fields: dict[Key, Pairs[Contributor, Packed]] = {}
        self.managed_objects: dict[Key, Pairs[Contributor, Packed]] = {}
        self.subnets: dict[str, dict[Contributor, SubnetAddresses]] = {}
        self.pools: dict[str, dict[Contributor, AddressPool]] = {}  # by ``SUBNET/POOL``
        # by object: their rows were refused, so their fields of objects are not published
        self.unpublished_plugins: dict[Key, set[str]] = {}

    def begin_step(self) -> None:
        self._unpacker.begin_step()

    def contributions(self, obj: Key) -> Mapping[str, tuple[Contribution, ...]]:
        """What each plugin contributes because of *obj*, in no particular order."""
        return {
            plugin: tuple(contribution for packed in contributions for contribution in self._unpacker.unpack(packed))
            for plugin, contributions in pairs.items(self._contributions.get(obj, ()))
        }

    def plugins_of(self, obj: Key) -> tuple[str, ...]:
        """The plugins that contribute something because of *obj*."""
        contributions = self._contributions.get(obj)
        return tuple([plugin for plugin, _ in pairs.items(contributions)]) if contributions else ()

    def diff_targets(self, obj: Key) -> list[DiffTarget]:
        """The rows that exist because of *obj*."""
        return [
            DiffTarget(row_key(contribution))
            for contributions in self.contributions(obj).values()
            for contribution in contributions
            if isinstance(contribution, Row)
        ]

    def objects(self) -> Iterable[Key]:
        return tuple(self._contributions)

    def contributing_object(self, row: RowKey) -> Key | None:
        """The object because of which *row* exists."""
        contributor = desired.contributor if (desired := self.rows.get(row)) else None
        return contributor.object if contributor else None

    def contributing_plugin(self, obj: Key, diff_target: DiffTarget) -> str:
        """The plugin that contributes this because of *obj*; empty if none does."""
        if (desired := self.rows.get(diff_target.row)) is None:
            return ""
        if diff_target.column:
            for plugin in self.plugins_of(obj):
                if desired.has_from(Contributor(obj, plugin), diff_target.column, diff_target.element):
                    return plugin
        return desired.contributor.plugin if desired.contributor and desired.contributor.object == obj else ""

    def map_entries(self, row: RowKey, column: str) -> dict[str, str]:
        """The entries of a map column that are contributed beside the row itself."""
        desired = self.rows.get(row)
        return {str(name): value for name, value in desired.elements(column).items()} if desired else {}

    def superseded_values(self, row: RowKey, column: str) -> list[Value]:
        """What the owner of *row* wanted in *column* before, and the database may still have."""
        return [cast("Row", self._unpacker.unpack(packed)[0]).columns.get(column, ()) for packed in self.superseded.get(row, ())]

    def outermost_row(self, row: RowKey) -> RowKey:
        """The outermost row around *row* that the same contributor owns; *row* itself if its parent belongs to another."""
        while (desired := self.rows.get(row)) and (definition := desired.definition) and (parent := definition[1].parent):
            holder = self.rows.get(parent.row)
            if holder is None or holder.contributor != definition[0]:
                break
            row = parent.row
        return row

    def still_conflicts(self, conflict: Conflict) -> bool:
        """Whether both still contribute it. If a row passes from one object to another, it conflicts only until both are rendered."""
        if conflict.diff_target.row.table == SUBNET:
            return {conflict.first, conflict.second} <= self.subnets.get(conflict.diff_target.row.key, {}).keys()
        if conflict.diff_target.row.table == POOL:
            return {conflict.first, conflict.second} <= self.pools.get(conflict.diff_target.row.key, {}).keys()
        row, column, element = conflict.diff_target
        if (desired := self.rows.get(row)) is None:
            return False
        if not column:
            return desired.disputed(conflict.first, conflict.second)
        return desired.want_different_values(conflict.first, conflict.second, column, element)

    def fields_of(self, target: Key) -> DesiredFields:
        """The fields that *target* should have. If two contribute one field, the first one counts."""
        desired = DesiredFields()
        published = {
            packed: None
            for contributor, packed in pairs.items(self.fields.get(target, ()))
            if not self.unpublished_plugins or contributor.plugin not in self.unpublished_plugins.get(contributor.object, ())
        }
        for packed in published:  # many may want the same
            for contribution in self._unpacker.unpack(packed):
                match contribution:
                    case Annotations(entries=entries):
                        for name, text in entries.items():
                            desired.annotations.setdefault(name, text)
                    case Labels(entries=entries):
                        desired.labels = {**entries, **desired.labels}
                    case SpecDefault(field=name, value=value):
                        desired.missing_defaults.setdefault(name, value)
                    case Finalizer(name=name):
                        desired.finalizers[name] = None
        return desired

    def resume_publishing(self, obj: Key) -> set[Key]:
        """Returns the objects whose fields, contributed because of *obj*, are published from now on."""
        plugins, contributions = self.unpublished_plugins.pop(obj, ()), self.contributions(obj)
        return {
            contribution.target
            for plugin in plugins
            for contribution in contributions.get(plugin, ())
            if isinstance(contribution, FIELD_TYPES)
        }

    def managed_object(self, key: Key) -> ManagedObject | None:
        """The object that should exist under *key*; ``None`` if no plugin contributes one."""
        first = pairs.first(self.managed_objects.get(key, ()))
        return self._managed_object(first[1]) if first else None

    def _managed_object(self, packed: Packed) -> ManagedObject:
        return cast("ManagedObject", self._unpacker.unpack(packed)[0])

    def replace(self, obj: Key, plugin: str, contributions: PackedContributions) -> Changes:
        """*plugin* now contributes exactly *contributions* because of *obj*.

        They are stored packed; the packed bytes are the keys of *contributions*.
        """
        before = pairs.get(self._contributions.get(obj, ()), plugin) or ()
        if before == tuple(contributions):
            return NO_CHANGES
        old = _Wanted.of((packed, contributions.get(packed) or self._unpacker.unpack(packed)) for packed in before) if before else _NOTHING
        changes = self._apply(Contributor(obj, plugin), old, contributions)
        self._keep(obj, plugin, tuple(contributions))
        return changes

    def exchange(self, obj: Key, plugin: str, gone: Collection[Packed], come: PackedContributions) -> Changes | None:
        """As ``replace``, if *plugin* contributes much because of *obj* and only a little changes: that alone is looked at.

        *gone* and *come* may be about the same, but neither about anything that stays. If not all that is *gone* was contributed, nothing
        changes, and the result is ``None``.
        """
        before = pairs.get(self._contributions.get(obj, ()), plugin) or ()
        stay = tuple(packed for packed in before if packed not in gone) if gone else before
        if len(before) - len(stay) != len(gone):
            return None
        old = _Wanted.of((packed, self._unpacker.unpack(packed)) for packed in gone)
        changes = self._apply(Contributor(obj, plugin), old, come)
        self._keep(obj, plugin, (*stay, *come))
        return changes

    def _keep(self, obj: Key, plugin: str, now: tuple[Packed, ...]) -> None:
        contributions = self._contributions.get(obj, ())
        contributions = pairs.put(contributions, plugin, now) if now else pairs.remove(contributions, plugin)
        _set_or_delete(self._contributions, obj, contributions)

    def _apply(self, contributor: Contributor, old: _Wanted, now: PackedContributions) -> Changes:
        new, changes = _Wanted.of(now.items()), Changes({}, {}, {}, {}, {}, [])
        self._unpacker.remember(now)
        for row, packed in _differences(old.rows, new.rows):
            self._define(row, contributor, packed, changes)
        for place, value in _differences(old.elements, new.elements):
            self._set_element(place, contributor, value, changes)
        for key, packed in _differences(old.objects, new.objects):
            self._set_object(key, contributor, packed, changes)
        for key, packed in _differences(old.fields, new.fields):
            self._set_fields(key, contributor, packed, old.fields.get(key), changes)
        for name, addresses in _differences(old.subnets, new.subnets):
            _set_holder(self.subnets, DiffTarget(RowKey(SUBNET, name)), contributor, addresses, changes)
            changes.subnets[name] = None
        for name, pool in _differences(old.pools, new.pools):
            _set_holder(self.pools, DiffTarget(RowKey(POOL, name)), contributor, pool, changes)
            changes.pools[name] = None
        return changes

    def _define(self, key: RowKey, contributor: Contributor, packed: Packed | None, changes: Changes) -> None:
        desired = self._desired(key)
        before = desired.packed_definition
        differ = desired.define(contributor, packed)
        now = desired.packed_definition
        if before is None or now is None or before[1] != now[1]:
            changes.diff_targets[DiffTarget(key)] = None
            if before:
                self.superseded.setdefault(key, set()).add(before[1])
        elif before[0] != now[0]:  # the same row has another owner: its elements need not be compared for that
            changes.diff_targets[DiffTarget(key, *OWNER_TAG_ENTRY)] = None
        if packed is None:
            self._delete_if_empty(key)
        elif differ:
            changes.conflicts.append(Conflict(DiffTarget(key), *differ))

    def _set_element(self, place: DiffTarget, contributor: Contributor, value: str | None, changes: Changes) -> None:
        row, column, element = place
        desired = self._desired(row)
        before = IN_SET if value == IN_SET else desired.value(column, element)
        if value is None:
            desired.remove(contributor, column, element)
        elif differ := desired.add(contributor, column, element, value):
            changes.conflicts.append(Conflict(place, *differ))
        if before != IN_SET and before != desired.value(column, element):
            changes.maps[row, column] = None
        if value is None:
            self._delete_if_empty(row)
        changes.diff_targets[place] = None

    def _set_object(self, key: Key, contributor: Contributor, packed: Packed | None, changes: Changes) -> None:
        contributions = self.managed_objects.get(key, ())
        if packed is None:
            former = pairs.get(contributions, contributor)
            _set_or_delete(self.managed_objects, key, pairs.remove(contributions, contributor))
            if former and self._managed_object(former).create_only:
                return
        else:
            self.managed_objects[key] = pairs.put(contributions, contributor, packed)
        changes.managed_objects[key] = None

    def _set_fields(self, target: Key, contributor: Contributor, packed: Packed | None, former: Packed | None, changes: Changes) -> None:
        contributions = self.fields.get(target, ())
        if packed is None:
            _set_or_delete(self.fields, target, pairs.remove(contributions, contributor))
        else:
            self.fields[target] = pairs.put(contributions, contributor, packed)
        changes.objects[target] = None
        if former and (withdrawn := self._named_fields(former) - self._named_fields(packed)):
            changes.withdrawn[target] = withdrawn

    def _named_fields(self, packed: Packed | None) -> set[PublishedField]:
        return {name for contribution in self._unpacker.unpack(packed) for name in _fields(contribution)} if packed else set()

    def _desired(self, key: RowKey) -> DesiredRow:
        desired = self.rows.get(key)
        if desired is None:
            desired = self.rows[key] = DesiredRow(self._unpacker)
        return desired

    def _delete_if_empty(self, key: RowKey) -> None:
        if not self.rows[key]:
            del self.rows[key]


@dataclass(slots=True)
class _Wanted:
    """What a plugin wants because of one object, by what it is about. If it wants two things of one place, the last one counts."""

    rows: dict[RowKey, Packed] = field(default_factory=dict)
    elements: dict[DiffTarget, str] = field(default_factory=dict)
    objects: dict[Key, Packed] = field(default_factory=dict)
    fields: dict[Key, Packed] = field(default_factory=dict)
    subnets: dict[str, SubnetAddresses] = field(default_factory=dict)
    pools: dict[str, AddressPool] = field(default_factory=dict)

    @classmethod
    def of(cls, contributions: Iterable[tuple[Packed, Iterable[Contribution]]]) -> _Wanted:
        wanted = cls()
        for packed, group in contributions:
            for contribution in group:
                match contribution:
                    case Row():
                        wanted.rows[row_key(contribution)] = packed
                    case MapEntries(target, column, entries):
                        for name, value in entries.items():
                            wanted.elements[DiffTarget(target, column, name)] = value
                    case SetElement(target, column, element):
                        wanted.elements[DiffTarget(target, column, element)] = IN_SET
                    case ManagedObject(key):
                        wanted.objects[key] = packed
                    case SubnetAddresses(name):
                        wanted.subnets[name] = contribution
                    case AddressPool():
                        wanted.pools[contribution.full_name] = contribution
                    case Tombstone():  # the engine keeps these
                        pass
                    case _:  # fields: all that are for one object are packed together
                        wanted.fields[contribution.target] = packed
        return wanted


_NOTHING = _Wanted()


def _differences(old: Mapping[K, V], new: Mapping[K, V]) -> Iterable[tuple[K, V | None]]:
    """What is no longer in *new*, with ``None``; then what differs, with its value in *new*."""
    if not old:  # as for every new object
        return new.items()
    gone: list[tuple[K, V | None]] = [(name, None) for name in old if name not in new]
    return gone + [(name, value) for name, value in new.items() if old.get(name) != value] if new else gone


def _fields(contribution: Contribution) -> Iterator[PublishedField]:
    match contribution:
        case Annotations(entries=entries):
            yield from (PublishedField("annotation", name) for name in entries)
        case Labels(entries=entries):
            yield from (PublishedField("label", name) for name in entries)
        case SpecDefault(field=name):
            yield PublishedField("default", name)
        case Finalizer(name=name):
            yield PublishedField("finalizer", name)


def _set_holder(
    table: dict[str, dict[Contributor, V]], place: DiffTarget, contributor: Contributor, value: V | None, changes: Changes
) -> None:
    """*contributor* wants the Subnet or pool at *place* to have the addresses in *value*, or no longer any."""
    name = place.row.key
    holders = table.setdefault(name, {})
    if value is None:
        holders.pop(contributor, None)
        if not holders:
            del table[name]
        return
    if other := next((other for other in holders if other != contributor), None):
        changes.conflicts.append(Conflict(place, other, contributor))
    holders[contributor] = value


def _set_or_delete(table: dict[K, Pairs[N, V]], key: K, values: Pairs[N, V]) -> None:
    if values:
        table[key] = values
    else:
        table.pop(key, None)
