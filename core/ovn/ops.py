"""Changes of the northbound database, as values."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, TypeAlias

from ovnloom.core.kube.resource import Key

if TYPE_CHECKING:
    from ovnloom.core.ovn.keys import DiffTarget


class Ref(str):
    """A reference to a row, by its UUID. Equal to the same UUID as the replica holds it."""

    __slots__ = ()

    @property
    def uuid(self) -> str:
        return str(self)


Atom: TypeAlias = str | int | float | bool | Ref
Elements: TypeAlias = frozenset[Atom] | tuple[Atom, ...]
Entries: TypeAlias = Mapping[str, str] | tuple[tuple[str, str], ...] | frozenset[tuple[str, str]]
Value: TypeAlias = Atom | Elements | Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Insert:
    """Inserts a row with a given UUID."""

    table: str
    uuid: str
    columns: Mapping[str, Value]


@dataclass(frozen=True, slots=True)
class Update:
    """Replaces the values of columns of a row."""

    table: str
    uuid: str
    columns: Mapping[str, Value]


@dataclass(frozen=True, slots=True)
class Mutate:
    """Deletes elements of a set or map column, then inserts others.

    For a map, *insert* has the entries, and *delete* entries or only keys. To change the value of a key, delete and insert it: inserting
    alone does not change a key that exists (RFC 7047 5.1).
    """

    table: str
    uuid: str
    column: str
    insert: Elements | Entries = ()
    delete: Elements | Entries = ()


@dataclass(frozen=True, slots=True)
class Delete:
    """Deletes a row. The same transaction must remove the reference of its parent."""

    table: str
    uuid: str


Op: TypeAlias = Insert | Update | Mutate | Delete


@dataclass(frozen=True, slots=True)
class Unit:
    """The operations for one object, *key*. They are committed together. If the server refuses that, each of the *parts* is
    tried alone. A part names the *diff_targets* that it changes.

    One that *depends_on_others* is left out of the transaction, with the result ``AGAIN``, if the server refuses any other unit of it.
    """

    key: Key
    ops: tuple[Op, ...] = field(default=())
    parts: Callable[[], Sequence[Unit]] = field(default=tuple, compare=False, repr=False)
    diff_targets: Sequence[DiffTarget] = field(default=(), compare=False, repr=False)
    depends_on_others: bool = field(default=False, repr=False)
