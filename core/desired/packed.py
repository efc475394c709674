"""Encodes contributions as MessagePack, which saves memory: there are many, and each is rarely read. They never leave the process."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias

import msgspec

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
from ovnloom.core.ovn.keys import ParentColumn, RowKey, Value

Packed: TypeAlias = bytes  # one contribution, or several of one plugin that are only looked up together
PackedContributions: TypeAlias = Mapping[Packed, Sequence[Contribution]]

FIELD_TYPES = (Annotations, Labels, SpecDefault, Finalizer)


class _Codec(NamedTuple):
    """Converts contributions of *type* to values that MessagePack can encode, and back."""

    type: type[Any]
    to_plain: Callable[[Any], tuple[Any, ...]]
    from_plain: Callable[..., Contribution]


_CODECS = (
    _Codec(
        Row,
        lambda row: (row.table, {name: _plain(value) for name, value in row.columns.items()}, row.parent, row.pods_only),
        lambda table, columns, parent, pods_only: Row(
            table, {name: _value(value) for name, value in columns.items()}, parent and _parent_column(*parent), pods_only
        ),
    ),
    _Codec(
        MapEntries,
        lambda added: (added.target, added.column, added.entries),
        lambda target, column, entries: MapEntries(RowKey(*target), column, entries),
    ),
    _Codec(
        SetElement,
        lambda added: (added.target, added.column, _plain(added.element)),
        lambda target, column, element: SetElement(RowKey(*target), column, _value(element)),
    ),
    _Codec(Annotations, msgspec.structs.astuple, lambda target, entries: Annotations(Key(*target), entries)),
    _Codec(Labels, msgspec.structs.astuple, lambda target, entries: Labels(Key(*target), entries)),
    _Codec(SpecDefault, msgspec.structs.astuple, lambda target, field, value: SpecDefault(Key(*target), field, value)),
    _Codec(Finalizer, msgspec.structs.astuple, lambda target, name: Finalizer(Key(*target), name)),
    _Codec(ManagedObject, msgspec.structs.astuple, lambda key, *rest: ManagedObject(Key(*key), *rest)),
    _Codec(
        SubnetAddresses,
        msgspec.structs.astuple,
        lambda name, cidr, gateway, exclude, *rest: SubnetAddresses(name, cidr, gateway, tuple(exclude), *rest),
    ),
    _Codec(
        AddressPool,
        msgspec.structs.astuple,
        lambda name, subnet, addresses, only_for: AddressPool(name, subnet, tuple(addresses), only_for and tuple(only_for)),
    ),
    _Codec(
        Tombstone,
        lambda tombstone: (tombstone.of, tombstone.seconds, _encode(tombstone.rows), _encode(tombstone.elements)),
        lambda of, seconds, rows, elements: Tombstone(of, seconds, tuple(_decode(rows)), tuple(_decode(elements))),
    ),
)
_TO_PLAIN = {codec.type: (number, codec.to_plain) for number, codec in enumerate(_CODECS)}
# MessagePack has one type of sequence. So these are encoded as a sequence that begins with their position here.
_SEQUENCES: tuple[Callable[[Any], Any], ...] = (lambda parts: RowKey(*parts), tuple, frozenset)

_ENCODER = msgspec.msgpack.Encoder(enc_hook=dict)  # of read-only maps


def pack(contributions: Iterable[Contribution]) -> PackedContributions:
    """*contributions*, packed. If two packed ones are equal, their contributions are; the reverse need not hold.

    Raises ``TypeError`` or ``ValueError`` for a value that cannot be packed.
    """
    return {_encode(group): group for group in _groups(contributions)}


class Unpacker:
    """Unpacks contributions. Those that were packed in the current step are kept, because they are compared in the same step."""

    def __init__(self) -> None:
        self._recent: dict[Packed, Sequence[Contribution]] = {}

    def begin_step(self) -> None:
        self._recent.clear()

    def remember(self, contributions: PackedContributions) -> None:
        self._recent.update(contributions)

    def unpack(self, packed: Packed) -> Sequence[Contribution]:
        if (recent := self._recent.get(packed)) is not None:
            return recent
        return _decode(packed)


def _decode(packed: Packed) -> list[Any]:
    return [_CODECS[number].from_plain(*fields) for number, fields in msgspec.msgpack.decode(packed)]


def _encode(contributions: Sequence[Contribution]) -> Packed:
    return _ENCODER.encode([((codec := _TO_PLAIN[type(contribution)])[0], codec[1](contribution)) for contribution in contributions])


def _groups(contributions: Iterable[Contribution]) -> Iterator[list[Contribution]]:
    """Contributions that are packed together: rows, objects and tombstones alone, fields of objects by target, and all others."""
    fields: dict[Key, list[Contribution]] = {}
    rest: list[Contribution] = []
    for contribution in contributions:
        if isinstance(contribution, FIELD_TYPES):
            fields.setdefault(contribution.target, []).append(contribution)
        elif isinstance(contribution, (Row, ManagedObject, Tombstone)):
            yield [contribution]
        else:
            rest.append(contribution)
    yield from fields.values()
    if rest:
        yield rest


def _plain(value: Value) -> object:
    if not isinstance(value, (tuple, frozenset)):
        return value
    if isinstance(value, RowKey):
        return (0, *value)
    return (1 if isinstance(value, tuple) else 2, *map(_plain, value))


def _value(plain: Any) -> Any:
    if not isinstance(plain, list):
        return plain
    sequence, *parts = plain
    return _SEQUENCES[sequence](map(_value, parts))


def _parent_column(parent: tuple[str, str], column: str) -> ParentColumn:
    return ParentColumn(RowKey(*parent), column)
