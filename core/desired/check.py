"""Checks contributions before they are stored, so that an invalid value is an error of its plugin alone."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Iterator, Mapping
from difflib import get_close_matches
from typing import Any

from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.limits import MAX_CONTRIBUTIONS
from ovnloom.core.desired import node_groups
from ovnloom.core.desired.packed import PackedContributions, pack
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
from ovnloom.core.ovn.keys import Atom, ParentColumn, RowKey
from ovnloom.core.ovn.schema import TABLES

_NAMES = ", ".join(sorted(type_.__name__ for type_ in Contribution.__args__))
_TYPES = frozenset(Contribution.__args__)
_ATOMS = frozenset(Atom.__args__)
_TEXT, _TEXT_OR_NUMBER = frozenset((str,)), frozenset((str, int))
_TEXT_OR_NONE = frozenset[type]((str, type(None)))


def check_and_pack(contributions: Iterable[Any], kinds: Container[str]) -> PackedContributions:
    """*contributions*, packed. Raises ``TypeError`` or ``ValueError`` for the first one that is not valid.

    Raises ``Invalid`` if there are too many.

    *kinds* are those that core can write. Only types are checked here; the database may still refuse a value. This runs for every pod, so
    types are compared as sets, and values one by one only to find the wrong one.
    """
    if type(contributions) in _TYPES:
        raise TypeError(f"the hook returned one {type(contributions).__name__}: yield it, or return a list")
    contributions = tuple(contributions)
    if len(contributions) > MAX_CONTRIBUTIONS:
        raise Invalid(
            f"it would become more than {MAX_CONTRIBUTIONS} rows and entries of rows, which is the limit; split it into several objects",
            reason="TooLarge",
        )
    for contribution in contributions:
        type_ = type(contribution)
        if type_ is Row:
            _row(contribution)
        elif type_ is SetElement or type_ is MapEntries:
            _addition(contribution)
        else:
            _other(contribution, kinds)
    return pack((*_split_shared(contributions), *node_groups.uses(contributions)))  # raises TypeError for nested values of a wrong type


def _addition(contribution: SetElement | MapEntries) -> None:
    _named(contribution, contribution.target, RowKey, contribution.column)
    _table(contribution, contribution.target.table)
    if isinstance(contribution, MapEntries):
        _map(contribution, contribution.column, contribution.entries)
    elif not _atoms((contribution.element,)):
        raise TypeError(f"{contribution}: the element must be a str, int, bool or RowKey")


def _other(contribution: Any, kinds: Container[str]) -> None:
    """Checks what is not for the database."""
    type_ = type(contribution)
    if type_ is Annotations or type_ is Labels:
        _named(contribution, contribution.target, Key)
        if not _all(contribution.entries, _TEXT) or not _all(contribution.entries.values(), _TEXT_OR_NONE):
            raise TypeError(f"{contribution}: names and values of {type_.__name__.lower()} are text")
    elif type_ is ManagedObject:
        _managed_object(contribution, kinds)
    elif type_ is SpecDefault:
        _named(contribution, contribution.target, Key, contribution.field)
    elif type_ is Finalizer:
        _named(contribution, contribution.target, Key, contribution.name)
    elif type_ is SubnetAddresses:
        texts = (contribution.name, contribution.cidr, contribution.gateway, contribution.vpc, contribution.retiring, *contribution.exclude)
        _named(contribution, (*texts, *contribution.reserved, *contribution.reserved.values()), tuple)
    elif type_ is AddressPool:
        texts = (contribution.name, contribution.subnet, *contribution.addresses)
        _named(contribution, (*texts, *(contribution.only_for or ())), tuple)
    elif type_ is Tombstone:
        _tombstone(contribution, kinds)
    else:
        raise TypeError(f"{contribution!r} is none of {_NAMES}")


def _managed_object(managed: ManagedObject, kinds: Container[str]) -> None:
    _named(managed, managed.key, Key)
    metadata = managed.manifest.get("metadata")
    has_its_name = isinstance(metadata, Mapping) and metadata.get("name") == managed.key.name
    if managed.key.resource not in kinds or not has_its_name:
        raise ValueError(f"{managed}: the manifest must be of {managed.key}, and some plugin must read that kind")


def _tombstone(tombstone: Tombstone, kinds: Container[str]) -> None:
    if not _all(tombstone.rows, frozenset((Row,))) or not _all(tombstone.elements, frozenset((SetElement,))):
        raise TypeError(f"{tombstone}: its rows must be of the type Row, and its elements of the type SetElement")
    _named(tombstone, (tombstone.of,), tuple)
    if type(tombstone.seconds) not in (int, float):
        raise TypeError(f"{tombstone}: seconds must be a number")
    check_and_pack((*tombstone.rows, *tombstone.elements), kinds)


def _split_shared(contributions: Iterable[Contribution]) -> Iterator[Contribution]:
    """Takes the maps out of shared rows, so that the rest is the same for all plugins."""
    for row in contributions:
        if type(row) is Row and TABLES[row.table].shared:
            maps = {column: value for column, value in row.columns.items() if isinstance(value, Mapping)}
            yield Row(row.table, {column: value for column, value in row.columns.items() if column not in maps}, row.parent)
            yield from (MapEntries(row.key, column, entries) for column, entries in maps.items())
        else:
            yield row


def _row(row: Row) -> None:
    table = _table(row, row.table)
    if row.parent is not None:
        if type(row.parent) is not ParentColumn:
            raise TypeError(f"{row}: *parent* must be a column of a row: RowKey(…).column(…)")
        _named(row, row.parent.row, RowKey, row.parent.column)
    elif TABLES[table].by_parent:
        raise ValueError(f"{row}: a row of {table} lives in another row: name it in *parent*")
    if not _all(row.columns, _TEXT):
        raise TypeError(f"{row}: names of columns are text")
    if _atoms(row.columns.values()):
        return
    for column, value in row.columns.items():
        if type(value) is str:
            continue
        if isinstance(value, (dict, Mapping)):
            _map(row, column, value)
        elif not _atoms(value if isinstance(value, tuple | frozenset) and type(value) is not RowKey else (value,)):
            raise TypeError(f"{row}: column {column} must be a str, int, bool or RowKey, a tuple or frozenset of these, or a dict")


def _table(contribution: object, name: str) -> str:
    if name not in TABLES:
        close = get_close_matches(name, TABLES, 1)
        fix = f"did you mean {close[0]}?" if close else "the plugin that has its rows declares it in `tables`"
        raise ValueError(f"{contribution}: there is no table {name}; {fix}")
    return name


def _map(contribution: object, column: str, entries: Mapping[str, object]) -> None:
    if not _all(entries, _TEXT) or not _all(entries.values(), _TEXT_OR_NUMBER):
        raise TypeError(f"{contribution}: column {column} maps text to text or numbers")


def _named(contribution: object, name: tuple[Any, ...], type_: type, *texts: object) -> None:
    """*name* is a *type_* of texts, and so are *texts*."""
    if type(name) is not type_ or not _all((*name, *texts), _TEXT):
        raise TypeError(f"{contribution!r} has a field of the wrong type")


def _atoms(values: Collection[object]) -> bool:
    """Whether all *values* are atoms. The parts of a ``RowKey`` must be texts, because it is used as a key."""
    return _all(values, _ATOMS) and all(_all(value, _TEXT) for value in values if type(value) is RowKey)


def _all(values: Iterable[object], types: frozenset[type]) -> bool:
    return types.issuperset(map(type, values))
