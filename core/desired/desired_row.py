"""What is desired of one row, by everybody who contributes to it.

A contribution costs the same however many others there are: ten thousand pods may be members of one port group.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import NamedTuple, cast

from ovnloom.core.desired import pairs
from ovnloom.core.desired.packed import Packed, Unpacker
from ovnloom.core.desired.pairs import Pairs
from ovnloom.core.desired.values import Row
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.keys import Atom
from ovnloom.core.ovn.schema import TABLES

IN_SET = "\0"  # the value of an element of a set, which has none; OVSDB has no such text


class Contributor(NamedTuple):
    """A plugin, and the object because of which it contributes."""

    object: Key
    plugin: str


_NO_ELEMENTS: dict[tuple[str, Atom], Pairs[Contributor, str]] = {}


class DesiredRow:
    """The row itself, and elements of its columns: those of sets, and the keys of maps, which have a value."""

    __slots__ = ("_definitions", "_elements", "_unpacker")

    def __init__(self, unpacker: Unpacker) -> None:
        self._unpacker = unpacker
        self._definitions: Pairs[Contributor, Packed] = ()
        self._elements = _NO_ELEMENTS  # by column; most rows have none, so the first one replaces this

    def __bool__(self) -> bool:
        return bool(self._definitions or self._elements)

    # the row itself

    @property
    def packed_definition(self) -> tuple[Contributor, Packed] | None:
        """Who contributes the row itself, and the row: the first one counts. ``None`` if only elements are contributed."""
        return pairs.first(self._definitions)

    @property
    def definition(self) -> tuple[Contributor, Row] | None:
        """As ``packed_definition``, unpacked."""
        if (first := self.packed_definition) is None:
            return None
        contributor, packed = first
        return contributor, cast("Row", self._unpacker.unpack(packed)[0])

    @property
    def contributor(self) -> Contributor | None:
        """Whose row it is."""
        first = self.packed_definition
        return first[0] if first else None

    def define(self, contributor: Contributor, packed: Packed | None) -> tuple[Contributor, Contributor] | None:
        """*contributor* wants the row in *packed*, or no longer any (``None``).

        If others want the row to be different, returns two contributors that differ. That of the first counts.
        """
        if packed is None:
            self._definitions = pairs.remove(self._definitions, contributor)
            return None
        self._definitions = pairs.put(self._definitions, contributor, packed)
        if len(self._definitions) == 1:
            return None
        first, second = (name for name, _ in islice(pairs.items(self._definitions), 2))  # as in ``add``
        other = second if first == contributor else contributor
        return (first, other) if self.disputed(first, other) else None

    def disputed(self, contributor: Contributor, other: Contributor) -> bool:
        """Whether both contribute the row differently. A plugin may contribute one row because of two objects: the two pods of a
        virtual machine that migrates. Two plugins may share only a row that lives in another, such as an ACL or a router policy,
        or one of a shared table.
        """
        wanted, others = pairs.get(self._definitions, contributor), pairs.get(self._definitions, other)
        if wanted is None or others is None:
            return False
        if wanted != others or contributor.plugin == other.plugin:
            return wanted != others
        row = cast("Row", self._unpacker.unpack(wanted)[0])
        return row.parent is None and not TABLES[row.table].shared

    # elements of its columns

    @property
    def columns(self) -> set[str]:
        """Those with elements that are contributed."""
        return {column for column, _ in self._elements}

    def elements(self, column: str) -> dict[Atom, str]:
        """The elements of *column* that are contributed. Of several values of a key the first one counts."""
        return {element: _first(values)[1] for (name, element), values in self._elements.items() if name == column}

    def value(self, column: str, element: Atom) -> str | None:
        """The value that the key *element* should have, or ``IN_SET``; ``None`` if nobody contributes the element."""
        values = self._elements.get((column, element))
        return _first(values)[1] if values else None

    def contributors(self) -> Iterator[tuple[str, Atom, Contributor]]:
        """Column, element, and whose contribution counts."""
        return ((column, element, _first(values)[0]) for (column, element), values in self._elements.items())

    def first_for(self, column: str, element: Atom) -> Contributor | None:
        """Whose contribution of *element* counts."""
        values = self._elements.get((column, element))
        return _first(values)[0] if values else None

    def has_from(self, contributor: Contributor, column: str, element: Atom) -> bool:
        """Whether *contributor* wants *element*."""
        return pairs.get(self._elements.get((column, element), ()), contributor) is not None

    def add(self, contributor: Contributor, column: str, element: Atom, value: str) -> tuple[Contributor, Contributor] | None:
        """*contributor* wants *element*, with *value*.

        If others want another value, returns two contributors that differ. That of the first counts.
        """
        if self._elements is _NO_ELEMENTS:
            self._elements = {}
        place = column, element
        values = self._elements[place] = pairs.put(self._elements.get(place, ()), contributor, value)
        if len(values) == 1:
            return None
        # the others were compared with the first one when they came
        first, second = islice(pairs.items(values), 2)
        other = second if first[0] == contributor else (contributor, value)
        return (first[0], other[0]) if first[1] != other[1] else None

    def remove(self, contributor: Contributor, column: str, element: Atom) -> None:
        place = column, element
        if left := pairs.remove(self._elements.get(place, ()), contributor):
            self._elements[place] = left
        else:
            self._elements.pop(place, None)

    def want_different_values(self, contributor: Contributor, other: Contributor, column: str, element: Atom) -> bool:
        values = self._elements.get((column, element), ())
        wanted, others = pairs.get(values, contributor), pairs.get(values, other)
        return wanted is not None and others is not None and wanted != others


def _first(values: Pairs[Contributor, str]) -> tuple[Contributor, str]:
    return next(iter(pairs.items(values)))
