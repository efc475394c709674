"""Decodes those actions of a flow by which OVN's flows can be told apart (ovs-actions(7))."""

from __future__ import annotations

import math
import struct
from collections.abc import Callable, Iterator
from typing import NamedTuple, TypeAlias, TypeVar

from ovnloom.sdk import openflow

_INSTRUCTION_HEADER, _APPLY_ACTIONS = 8, 4
_GROUP, _SET_FIELD, _EXPERIMENTER = 22, 25, 0xFFFF
_LOAD, _RESUBMIT, _LEARN, _MASKED_LOAD, _CONNTRACK, _NAT, _CONTROLLER = 7, 14, 16, 33, 35, 36, 37  # subtypes of Open vSwitch's extensions
_CLONE = 42
_EXTENSION_HEADER = 10  # type, length, vendor and subtype
_NAT_SOURCE, _NAT_IPV4, _NAT_IPV6 = 1, 1, 4  # a flag, and two bits for the first address of a range
_LEARN_IMMEDIATE, _LEARN_LOAD, _LEARN_OUTPUT, _LEARN_BITS = 1 << 13, 1 << 11, 1 << 12, 0x3FF  # in the header of what learn sets
_SUBFIELD = 6  # bytes that name a part of a field
_USERDATA = 3  # a property of the action controller
_FIELD_NAMES = {(group, number): name for name, (group, number, _) in openflow.FIELDS.items()}


class SetField(NamedTuple):
    """``set_field`` or ``load``. Only the bits in *mask* change."""

    field: str
    value: int
    mask: int


class Resubmit(NamedTuple):
    table: int


class Group(NamedTuple):
    number: int


class SourceNat(NamedTuple):
    """``ct(nat(src=…))``. The first address of its range, in network order."""

    address: bytes


class Learn(NamedTuple):
    """Adds a flow to *table*. *matched* and *loaded* are the constants in that flow, in their order. *idle_timeout* is in seconds."""

    table: int
    idle_timeout: int
    matched: tuple[int, ...]
    loaded: tuple[int, ...]


class ToController(NamedTuple):
    """Asks ovn-controller for its action number *opcode*. *actions* are what it applies to a packet that it makes."""

    opcode: int
    userdata: bytes

    @property
    def actions(self) -> list[Action]:
        """Only for opcodes that make a packet, such as ``nd_na``."""
        return list(_actions(self.userdata))


class Clone(NamedTuple):
    """Applies *actions* to a copy of the packet, as on the way from a switch to a router."""

    actions: tuple[Action, ...]


class Other(NamedTuple):
    """Any other action or instruction."""

    encoded: bytes


Action: TypeAlias = SetField | Resubmit | Group | SourceNat | Learn | ToController | Clone | Other
Wanted = TypeVar("Wanted", bound=Action)


def decode(instructions: bytes) -> list[Action]:
    """Returns the actions in the *instructions* of a flow."""
    actions: list[Action] = []
    for kind, instruction in _elements(instructions):
        if kind == _APPLY_ACTIONS:
            actions += _actions(instruction[_INSTRUCTION_HEADER:])
        else:
            actions.append(Other(instruction))
    return actions


def first(kind: type[Wanted], actions: list[Action]) -> Wanted | None:
    """Returns the first of *actions* that is of *kind*."""
    return next((action for action in actions if isinstance(action, kind)), None)


def _elements(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the type and all bytes of each instruction, action or property. They are padded to eight bytes."""
    while len(data) >= 4:
        kind, length = struct.unpack_from("!HH", data)
        if length < 4:
            return
        yield kind, data[:length]
        data = data[length + -length % 8 :]


def _actions(data: bytes) -> Iterator[Action]:
    for kind, encoded in _elements(data):
        yield _action(kind, encoded) or Other(encoded)


def _action(kind: int, encoded: bytes) -> Action | None:
    if kind == _GROUP:
        return Group(int.from_bytes(encoded[4:8], "big"))
    if kind == _SET_FIELD:
        return _set_field(encoded[4:])
    if kind == _EXPERIMENTER:
        subtype = int.from_bytes(encoded[8:_EXTENSION_HEADER], "big")
        decoder = _EXTENSIONS.get(subtype)
        return decoder(encoded[_EXTENSION_HEADER:]) if decoder else None
    return None


def _set_field(body: bytes) -> SetField | None:
    group, number_and_masked, size = struct.unpack_from("!HBB", body)
    name = _FIELD_NAMES.get((group, number_and_masked >> 1))
    if name is None:
        return None
    payload = body[4 : 4 + size]
    if number_and_masked & 1:
        value, mask = payload[: size // 2], payload[size // 2 :]
    else:
        value, mask = payload, b"\xff" * size
    return SetField(name, int.from_bytes(value, "big"), int.from_bytes(mask, "big"))


def _load(body: bytes) -> SetField | None:
    place, group, number_and_masked, value = struct.unpack_from("!HHBxQ", body)
    name = _FIELD_NAMES.get((group, number_and_masked >> 1))
    if name is None:
        return None
    offset = place >> 6
    bits = (place & 0x3F) + 1
    return SetField(name, value << offset, (2**bits - 1) << offset)


def _resubmit(body: bytes) -> Resubmit:
    return Resubmit(body[2])


def _conntrack(body: bytes) -> SourceNat | None:
    nested = list(_actions(body[14:]))
    return first(SourceNat, nested)


def _nat(body: bytes) -> SourceNat | None:
    flags, present = struct.unpack_from("!2xHH", body)
    if not flags & _NAT_SOURCE or not present & (_NAT_IPV4 | _NAT_IPV6):
        return None
    size = 4 if present & _NAT_IPV4 else 16
    return SourceNat(body[6 : 6 + size])


def _learn(body: bytes) -> Learn:
    idle_timeout, table = struct.unpack_from("!H14xB", body)
    matched: list[int] = []
    loaded: list[int] = []
    rest = body[22:]
    while header := int.from_bytes(rest[:2], "big"):
        size = _SUBFIELD
        if header & _LEARN_IMMEDIATE:
            size = 2 * math.ceil((header & _LEARN_BITS) / 16)
            constants = loaded if header & _LEARN_LOAD else matched
            constants.append(int.from_bytes(rest[2 : 2 + size], "big"))
        destination_size = 0 if header & _LEARN_OUTPUT else _SUBFIELD
        rest = rest[2 + size + destination_size :]
    return Learn(table, idle_timeout, tuple(matched), tuple(loaded))


def _controller(body: bytes) -> ToController | None:
    for kind, encoded in _elements(body[6:]):
        if kind == _USERDATA:
            userdata = encoded[4:]
            return ToController(int.from_bytes(userdata[:4], "big"), userdata[8:])
    return None


def _clone(body: bytes) -> Clone:
    return Clone(tuple(_actions(body[6:])))


_EXTENSIONS: dict[int, Callable[[bytes], Action | None]] = {
    _CLONE: _clone,
    _LOAD: _load,
    _RESUBMIT: _resubmit,
    _LEARN: _learn,
    _MASKED_LOAD: _set_field,
    _CONNTRACK: _conntrack,
    _NAT: _nat,
    _CONTROLLER: _controller,
}
