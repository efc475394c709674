"""How desired state names rows, their columns and the values in them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple, TypeAlias


class RowKey(NamedTuple):
    """Names a row of the northbound database by its table and [natural key](#tables).

    As the value of a column it is a reference: ``{"ports": (RowKey("Logical_Switch_Port", "web.default"),)}``. The row need not exist yet.
    Subnets and Vpcs give their names to their ``Logical_Switch`` and ``Logical_Router``. ``row.key`` is the one of a ``Row``.
    """

    table: str
    key: str

    def column(self, name: str) -> ParentColumn:
        """The column *name* of this row, for ``Row(parent=…)``."""
        return ParentColumn(self, name)

    def __str__(self) -> str:
        return f"{self.table}/{self.key}"


class ParentColumn(NamedTuple):
    """The column of a parent row that holds child rows. ``RowKey(…).column("qos_rules")`` makes one."""

    parent: RowKey
    column: str

    @property
    def row(self) -> RowKey:
        """The parent row."""
        return self.parent


Atom: TypeAlias = str | int | float | bool | RowKey
# A column's value: an atom, a set (tuple or frozenset of atoms), or a map of text to text.
Value: TypeAlias = Atom | tuple[Atom, ...] | frozenset[Atom] | Mapping[str, str]


class DiffTarget(NamedTuple):
    """What is compared with the northbound database: a whole row, or one element (or map key) of a column."""

    row: RowKey
    column: str = ""
    element: Atom = ""
