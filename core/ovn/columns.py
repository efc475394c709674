"""Types of tables and columns as the server's schema has them, and the conversion of values from and to its JSON (RFC 7047 5.1).

Here a value is an atom, a ``set`` (also for optional values), or a ``dict``. A reference is the UUID as text.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Set
from dataclasses import dataclass
from math import inf
from sys import intern
from types import UnionType
from typing import Any, TypeAlias, cast

from ovnloom.core.ovn import ops

Atom: TypeAlias = str | int | float | bool
Value: TypeAlias = Atom | Set[Atom] | Mapping[Atom, Atom]

_DEFAULTS: Mapping[str, Atom] = {
    "string": "",
    "integer": 0,
    "real": 0.0,
    "boolean": False,
    "uuid": "00000000-0000-0000-0000-000000000000",
}
_TYPES: Mapping[str, type | UnionType] = {"string": str, "integer": int, "real": int | float, "boolean": bool, "uuid": str}
_EMPTY_SET: frozenset[Atom] = frozenset()
_EMPTY_MAP: Mapping[Atom, Atom] = {}


class BadValue(ValueError):
    """A value or column that does not fit this server's schema."""


@dataclass(frozen=True, slots=True)
class Range:
    """The values that an atom may have: one of *words*, or *least* to *most* (for texts their length). RFC 7047 3.2, "<base-type>"."""

    type: str
    words: frozenset[Atom] = frozenset()
    least: float = -inf
    most: float = inf

    def fault(self, value: object) -> str:
        """Why the server refuses *value*; empty if it takes it."""
        if not isinstance(value, _TYPES[self.type]) or (isinstance(value, bool) and self.type != "boolean"):
            return f"{value!r} is not of type {self.type}"
        if self.words and value not in self.words:
            return f"{value!r} is not one of {', '.join(sorted(map(str, self.words)))}"
        size = len(value) if isinstance(value, str) else value
        if not isinstance(size, int | float) or self.least <= size <= self.most:
            return ""
        return f"{value!r} is not in the range {self.least:.0f} to {self.most:.0f}"


@dataclass(frozen=True, slots=True)
class Column:
    """*kind* is ``atom``, ``set`` or ``map``. *references*: the table that elements refer to. *many*: it may have more than one element.

    *required*: a set that is never empty. A new row has the ``initial_element`` in it.
    """

    name: str
    kind: str
    key: str
    many: bool
    references: str = ""
    strong: bool = False
    required: bool = False
    keys: Range | None = None  # of the elements, or of a map's keys
    values: Range | None = None  # of a map

    def fault(self, value: object) -> str:
        """Why the server refuses *value*, a whole column or the operand of a mutation; empty if it takes it."""
        if self.is_map:
            value = dict(value)  # type: ignore[call-overload]  # a mapping, or pairs
            parts = [*((self.keys, key) for key in value), *((self.values, each) for each in value.values())]
        else:
            parts = [(self.keys, each) for each in (value if isinstance(value, tuple | frozenset | set) else (value,))]
        faults = (each.fault(part) for each, part in parts if each and each.type != "uuid")
        return next((f"column {self.name}: {why}" for why in faults if why), "")

    @property
    def is_set(self) -> bool:
        return self.kind == "set"

    @property
    def is_map(self) -> bool:
        return self.kind == "map"

    @property
    def default(self) -> Value:
        if self.kind == "atom":
            return _DEFAULTS[self.key]
        return _EMPTY_SET if self.kind == "set" else _EMPTY_MAP

    @property
    def initial_element(self) -> Atom:
        """The element that the server puts into a *required* column of a new row without a value. It may be a dangling reference."""
        return _DEFAULTS[self.key]

    def decode(self, json: Any) -> Value:
        """Decodes a value from the server's JSON. UUIDs and keys of maps are interned, because they occur many times."""
        if self.kind == "atom":
            return cast("Atom", json[1]) if self.key == "uuid" else cast("Atom", json)
        if self.kind == "map":
            return {intern(key): value for key, value in json[1]} if self.key == "string" else dict(json[1])
        elements: Iterable[Any] = json[1] if isinstance(json, list) and json[0] == "set" else (json,)
        return {intern(element[1]) for element in elements} if self.key == "uuid" else set(elements)

    def encode(self, value: ops.Value) -> Any:
        """Encodes *value* as the server's JSON. A set may be given as a single element. Raises ``BadValue``."""
        if self.kind == "map":
            return self._entries(value)
        if self.kind == "set":
            return self._elements(value)
        if type(value) is not str and isinstance(value, Mapping | tuple | frozenset | set):
            raise BadValue(f"column {self.name} holds exactly one value, not {value!r}")
        return self._atom(value)

    def encode_change(self, value: ops.Elements | ops.Entries) -> Any:
        """Encodes the operand of a mutation. For a map that is pairs or, to delete entries whatever their value, keys."""
        if self.kind == "map":
            return self._entries(value)
        if self.kind != "set":
            raise BadValue(f"column {self.name} holds one value: it is updated, not mutated")
        return self._elements(value)

    def _elements(self, value: object) -> Any:
        if isinstance(value, (tuple, frozenset, set)):
            return ["set", [self._atom(element) for element in value]]
        if isinstance(value, Mapping):
            raise BadValue(f"column {self.name} is no map: {dict(value)!r}")
        return ["set", [self._atom(value)]]

    def _entries(self, value: object) -> Any:
        if isinstance(value, Mapping):
            return ["map", [[key, value[key]] for key in value]]
        if not isinstance(value, tuple | frozenset | set | list):
            raise BadValue(f"column {self.name} is a map, {value!r} is none")
        if all(isinstance(entry, tuple) and len(entry) == 2 for entry in value):
            return ["map", [list(entry) for entry in value]]
        return ["set", list(value)]

    def plain(self, value: ops.Value) -> Value:
        """*value* in the form in which the replica has it, for comparison."""
        if self.kind == "set" and not isinstance(value, tuple | frozenset | set):
            return {value} if not isinstance(value, Mapping) else set(value)
        return set(value) if isinstance(value, tuple) else cast("Value", value)

    def _atom(self, value: object) -> Any:
        return ["uuid", str(value)] if self.key == "uuid" else value


@dataclass(frozen=True, slots=True)
class TableSchema:
    """A table of the server. *columns* are all that it has, also those that are not replicated."""

    name: str
    columns: Mapping[str, Column]
    root: bool

    def column(self, name: str) -> Column:
        if (column := self.columns.get(name)) is None:
            raise BadValue(f"table {self.name} of this server has no column {name!r}")
        return column


class Schema:
    """The tables of one database of a server."""

    def __init__(self, json: Mapping[str, Any]) -> None:
        self.name: str = json["name"]
        self.version: str = json.get("version", "")
        self.tables: dict[str, TableSchema] = {
            name: TableSchema(name, {c: _column(c, spec["type"]) for c, spec in table["columns"].items()}, table.get("isRoot", False))
            for name, table in json["tables"].items()
        }

    def table(self, name: str) -> TableSchema:
        """Raises ``BadValue`` if this server has no such table."""
        if (table := self.tables.get(name)) is None:
            raise BadValue(f"database {self.name} {self.version} of this server has no table {name!r}")
        return table

    def known(self, tables: Collection[str]) -> list[TableSchema]:
        """Those of *tables* that this server has."""
        return [self.tables[name] for name in tables if name in self.tables]


def _column(name: str, spec: Any) -> Column:
    if isinstance(spec, str):
        return Column(name, "atom", spec, many=False, keys=Range(spec))
    key = spec["key"] if isinstance(spec["key"], dict) else {"type": spec["key"]}
    most = spec.get("max", 1)
    kind = "map" if "value" in spec else "atom" if spec.get("min", 1) == 1 and most == 1 else "set"
    table = key.get("refTable", "")
    strong = bool(table) and key.get("refType", "strong") == "strong"
    required = kind == "set" and spec.get("min", 1) > 0
    ranges = _range(key), _range(spec["value"]) if "value" in spec else None
    return Column(name, kind, key["type"], most != 1, table, strong, required, *ranges)


def _range(spec: Any) -> Range:
    if isinstance(spec, str):
        return Range(spec)
    words = spec.get("enum", ())
    texts = words[1] if isinstance(words, list) and words[:1] == ["set"] else [words] if words else ()
    ends = [next((spec[end + of] for of in ("Integer", "Real", "Length") if end + of in spec), None) for end in ("min", "max")]
    least, most = (other if end is None else end for end, other in zip(ends, (-inf, inf), strict=True))
    return Range(spec["type"], frozenset(texts), least, most)
