"""The few messages of OpenFlow 1.3 with which the agent and node workers keep flows of their own in a bridge.

Fields and actions are those of ovs-fields(7) and ovs-actions(7).
"""

from __future__ import annotations

import asyncio
import math
import struct
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

__all__ = [
    "CONTROLLER", "ERROR", "FLOW_MOD", "FLOW_REMOVED", "HELLO", "MULTIPART_REPLY", "PACKET_IN",
    "Bits", "Flow", "Match", "actions_of", "add", "ask_meters", "controller", "delete", "delete_meter", "hear_of_packets", "message",
    "meter_counts", "note", "packet_in", "pop", "push", "receive", "resubmit", "set_field", "set_meter",
]  # fmt: skip

HELLO, ERROR, ECHO_REQUEST, ECHO_REPLY, EXPERIMENTER, FLOW_REMOVED, PACKET_OUT = 0, 1, 2, 3, 4, 11, 13
PACKET_IN, FLOW_MOD, MULTIPART_REPLY = 10, 14, 19
CONTROLLER = 0xFFFFFFFD  # the port
ALL_TABLES = 0xFF
_SET_CONFIG, _MULTIPART_REQUEST, _SET_ASYNC, _METER_MOD = 9, 18, 28, 29
_ADD, _MODIFY, _MODIFY_STRICT, _DELETE, _DELETE_STRICT, _NOBODY = 0, 1, 2, 3, 4, 0xFFFFFFFF
_APPLY_ACTIONS, _VENDOR, _WHOLE_COOKIE = 4, 0x2320, 2**64 - 1
_TELL_REMOVAL = 1
_LEARN_IMMEDIATE, _LEARN_LOAD = 1 << 13, 1 << 11
_ONF, _BUNDLE_CONTROL, _BUNDLE_ADD = 0x4F4E4600, 2300, 2301  # the extension that OpenFlow 1.4 has built in
_OPEN, _COMMIT, _ATOMIC_AND_ORDERED = 0, 4, 3
HEADER = struct.Struct("!BBHI")  # version, type, length of the whole message, number of the request

NORMAL, LOCAL = 0xFFFFFFFA, 0xFFFFFFFE  # ports: forwarding as by a learning switch, and the bridge's own device

_BASIC, _NICIRA = 0x8000, 1
# Fields of packets: class and number in OXM, and the size in bytes. A field comes after those that it depends on.
FIELDS = {
    "in_port": (_BASIC, 0, 4),
    "metadata": (_BASIC, 2, 8),
    "eth_dst": (_BASIC, 3, 6),
    "eth_src": (_BASIC, 4, 6),
    "eth_type": (_BASIC, 5, 2),
    "vlan_vid": (_BASIC, 6, 2),
    "ip_proto": (_BASIC, 10, 1),
    "ipv4_src": (_BASIC, 11, 4),
    "ipv4_dst": (_BASIC, 12, 4),
    "tcp_src": (_BASIC, 13, 2),
    "tcp_dst": (_BASIC, 14, 2),
    "udp_src": (_BASIC, 15, 2),
    "udp_dst": (_BASIC, 16, 2),
    "sctp_dst": (_BASIC, 18, 2),
    "icmpv4_type": (_BASIC, 19, 1),
    "arp_op": (_BASIC, 21, 2),
    "arp_spa": (_BASIC, 22, 4),
    "arp_tpa": (_BASIC, 23, 4),
    "arp_sha": (_BASIC, 24, 6),
    "ipv6_src": (_BASIC, 26, 16),
    "ipv6_dst": (_BASIC, 27, 16),
    "icmpv6_type": (_BASIC, 29, 1),
    "icmpv6_code": (_BASIC, 30, 1),
    "nd_target": (_BASIC, 31, 16),
    "nd_tll": (_BASIC, 33, 6),
    "tunnel_id": (_BASIC, 38, 8),
    **{f"reg{number}": (_NICIRA, number, 4) for number in range(16)},
    "ip_frag": (_NICIRA, 26, 1),
    "pkt_mark": (_NICIRA, 33, 4),
    "tcp_flags": (_NICIRA, 34, 2),
    "ct_state": (_NICIRA, 105, 4),
    "ct_zone": (_NICIRA, 106, 2),
    "ct_mark": (_NICIRA, 107, 4),
    "ct_label": (_NICIRA, 108, 16),
    "xxreg0": (_NICIRA, 111, 16),
    "xxreg1": (_NICIRA, 112, 16),
    "ct_nw_dst": (_NICIRA, 121, 4),
    "ct_ipv6_dst": (_NICIRA, 123, 16),
    "ct_tp_dst": (_NICIRA, 125, 2),
}
_NAMES = {(group, number): name for name, (group, number, _) in FIELDS.items()}
_ACTIONS = {25: "set_field", (0xFFFF, 7): "set_field", (0xFFFF, 33): "set_field", (0xFFFF, 14): "resubmit", (0xFFFF, 37): "controller"}


class Bits(NamedTuple):
    """A value of which only the bits in *mask* count."""

    value: int
    mask: int


Match = Mapping[str, int | Bits]


class Flow(NamedTuple):
    """Without *actions*, packets that *match* are dropped. The switch tells when a flow that is *watched* is deleted."""

    cookie: int
    priority: int
    match: Match
    actions: bytes = b""
    table: int = 0
    watched: bool = False


class Field(NamedTuple):
    group: int
    number: int
    value: bytes
    masked: bool


async def receive(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> tuple[int, bytes]:
    """Type and body of the next message. It answers echo requests. Raises ``OSError`` and ``asyncio.IncompleteReadError``."""
    while True:
        version, kind, length, number = HEADER.unpack(await reader.readexactly(HEADER.size))
        body = await reader.readexactly(length - HEADER.size)
        if kind != ECHO_REQUEST:
            return kind, body
        writer.write(HEADER.pack(version, ECHO_REPLY, length, number) + body)


def message(kind: int, body: bytes = b"", number: int = 0) -> bytes:
    """*body* behind its header."""
    return HEADER.pack(4, kind, HEADER.size + len(body), number) + body


def hear_of_removed_flows() -> bytes:
    """Asks for a message when a flow is deleted, and for no others."""
    deleted = 1 << 2
    return message(_SET_ASYNC, struct.pack("!6I", 0, 0, 0, 0, deleted, deleted))


def hear_of_packets(controller_id: int) -> bytes:
    """Asks for what the action ``controller`` sends to this id, and for a message when a flow is deleted. ``ovn-controller`` has id 0."""
    by_action, deleted = 1 << 1, 1 << 2
    reasons = struct.pack("!6I", by_action, by_action, 0, 0, deleted, deleted)
    return message(EXPERIMENTER, struct.pack("!II6xH", _VENDOR, 20, controller_id)) + message(_SET_ASYNC, reasons)


def match_ports_of_fragments() -> bytes:
    """The mode ``nx-match`` of the bridge. Otherwise all fragments have the port 0 in a lookup, even the first."""
    return message(_SET_CONFIG, struct.pack("!HH", 3, 128))  # with a miss_send_len of 0, no removal would be told


def add(flow: Flow) -> bytes:
    """Adds *flow*, or replaces the one with its table, priority and match."""
    return message(FLOW_MOD, _flow_mod(flow, _ADD, encoded_match(flow.match)))


def delete(cookie: int, table: int = 0) -> bytes:
    """Deletes all flows with *cookie* from *table*."""
    return message(FLOW_MOD, _flow_mod(Flow(cookie, 0, {}, table=table), _DELETE, encoded_match({})))


def delete_flow(flow: Flow) -> bytes:
    """Deletes the one flow with the cookie, table, priority and match of *flow*."""
    return message(FLOW_MOD, _flow_mod(flow._replace(actions=b""), _DELETE_STRICT, encoded_match(flow.match)))


def bundle(changes: Iterable[bytes]) -> bytes:
    """Applies the messages *changes* in their order, as one transaction."""

    def part(kind: int, step: int, body: bytes = b"") -> bytes:
        return message(EXPERIMENTER, struct.pack("!IIIHH", _ONF, kind, 0, step, _ATOMIC_AND_ORDERED) + body)

    added = b"".join(part(_BUNDLE_ADD, 0, change) for change in changes)
    return part(_BUNDLE_CONTROL, _OPEN) + added + part(_BUNDLE_CONTROL, _COMMIT)


def addition(flow: Flow, match: bytes, hard_timeout: int) -> bytes:
    """Returns the body of a ``FLOW_MOD`` that adds *flow* with an encoded *match*, for *hard_timeout* seconds."""
    return _flow_mod(flow, _ADD, match, hard_timeout)


def modification(flow: Flow, match: bytes) -> bytes:
    return _flow_mod(flow, _MODIFY_STRICT, match)


def set_meter(meter: int, rate: int, burst: int) -> bytes:
    """*rate* is in packets a second. If the meter exists, the switch changes it and also answers with the error ``METER_EXISTS``."""
    flags, band = 0b1110, struct.pack("!HHII4x", 1, 16, rate, burst)
    return b"".join(message(_METER_MOD, struct.pack("!HHI", command, flags, meter) + band) for command in (_ADD, _MODIFY))


def delete_meter(meter: int) -> bytes:
    """Delete the flows that use it first."""
    return message(_METER_MOD, struct.pack("!HHI", 2, 0, meter))


def ask_meters() -> bytes:
    """Asks for the statistics of all meters."""
    return message(_MULTIPART_REQUEST, struct.pack("!H6xI4x", 9, _NOBODY))


def meter_counts(reply: bytes) -> Iterator[tuple[int, int, int]]:
    """Each meter in a ``MULTIPART_REPLY`` to ``ask_meters``, with all its packets and those that exceeded its first band."""
    start = 8
    while start < len(reply):
        meter, length, packets = struct.unpack_from("!IH10xQ", reply, start)
        yield meter, packets, int.from_bytes(reply[start : start + length][40:48], "big")
        start += length


def packet_in(body: bytes) -> tuple[dict[str, int], bytes]:
    """The metadata fields of a ``PACKET_IN`` that are not zero, and its frame."""
    end = 16 + int.from_bytes(body[18:20], "big")
    known = {_NAMES[field[:2]]: int.from_bytes(field.value, "big") for field in fields(body[20:end]) if field[:2] in _NAMES}
    return known, body[end + -end % 8 + 2 :]


def fields(match: bytes) -> Iterator[Field]:
    while match:
        group, field, size = struct.unpack_from("!HBB", match)
        yield Field(group, field >> 1, match[4 : 4 + (size >> (field & 1))], bool(field & 1))
        match = match[4 + size :]


def actions_of(instructions: bytes) -> Iterator[tuple[str, bytes]]:
    """The actions of a flow, each with its name: ``set_field``, ``resubmit``, ``controller``, or ``other`` for anything else."""
    if instructions and struct.unpack_from("!HH", instructions) != (_APPLY_ACTIONS, len(instructions)):
        yield "other", instructions
        return
    rest = instructions[8:]
    while rest:
        kind, length = struct.unpack_from("!HH", rest)
        yield _ACTIONS.get(kind) or _ACTIONS.get((kind, int.from_bytes(rest[8:10], "big")), "other"), rest[:length]
        rest = rest[length:]


def packet_out(actions: bytes, frame: bytes) -> bytes:
    """The body of that message."""
    return struct.pack("!IIH6x", _NOBODY, CONTROLLER, len(actions)) + actions + frame


def encoded_match(match: Match) -> bytes:
    return tlv(1, b"".join(_field(name, match[name]) for name in FIELDS if name in match))


def tlv(kind: int, value: bytes) -> bytes:
    """Type, length and value, with padding."""
    return struct.pack("!HH", kind, 4 + len(value)) + value + bytes(-(4 + len(value)) % 8)


def set_field(name: str, value: int | Bits) -> bytes:
    """Sets a field, or some of its bits."""
    field = _field(name, value)
    return _extension(33, field + bytes(-(10 + len(field)) % 8))  # the standard action takes no mask in this version


def push(name: str) -> bytes:
    """Saves a field on the stack."""
    return _stack(27, name)


def pop(name: str) -> bytes:
    """Restores a field from the stack."""
    return _stack(28, name)


def resubmit(table: int, *, ct: bool = False) -> bytes:
    """With *ct*, the lookup takes addresses, protocol and ports from the first packet of the connection. The packet stays as it is."""
    same_port = 0xFFF8
    return _extension(44 if ct else 14, struct.pack("!HB3x", same_port, table))


def controller(controller_id: int, meter: int, length: int) -> bytes:
    """Sends the first *length* bytes of a copy of the packet, as far as *meter* allows. The packet itself goes on."""
    return _extension(
        37, bytes(6) + tlv(0, length.to_bytes(2, "big")) + tlv(1, controller_id.to_bytes(2, "big")) + tlv(5, meter.to_bytes(4, "big"))
    )


def clone(actions: bytes) -> bytes:
    """Applies *actions* to a copy of the packet, with its own registers and stack."""
    return _extension(42, bytes(6) + actions)


def note(text: bytes) -> bytes:
    """An action that does nothing."""
    return _extension(8, text + bytes(-(10 + len(text)) % 8))


def ct(zone: int, table: int) -> bytes:
    """Looks for the packet's connection in *zone*, creates none, and goes on in *table*."""
    return _extension(35, struct.pack("!6xHB5x", zone, table))


def ct_commit(zone: int, actions: bytes = b"") -> bytes:
    """Creates the packet's connection in *zone*. *actions* may set its ``ct_mark`` and ``ct_label``."""
    commit, no_table = 1, 0xFF
    return _extension(35, struct.pack("!H4xHB5x", commit, zone, no_table) + actions)


def move(source: str, target: str, bits: int) -> bytes:
    """Copies the lowest *bits* of the field *source* into the field *target*."""
    return _extension(6, struct.pack("!H4x", bits) + _subfield(source)[:4] + _subfield(target)[:4])


def output(port: int) -> bytes:
    """Sends the packet to *port*, which may be ``NORMAL`` or ``LOCAL``."""
    return struct.pack("!HHI8x", 0, 16, port)


def pop_vlan() -> bytes:
    """Removes the VLAN tag. The flow's match has to require one."""
    return struct.pack("!HH4x", 18, 8)


def ct_clear() -> bytes:
    return _extension(43, bytes(6))


def learn(flow: Flow, copied: Iterable[str], register: str, bit: int, idle: int) -> bytes:
    """Adds *flow*, which also matches this packet's values of the fields *copied*, and sets *bit* of *register*.

    The flow ends after *idle* seconds without a packet. Its own match must have no masks.
    """
    specs = b""
    for name, value in flow.match.items():
        assert isinstance(value, int)
        bits = 2 if name == "ip_frag" else 8 * FIELDS[name][2]
        specs += struct.pack("!H", _LEARN_IMMEDIATE | bits) + value.to_bytes(2 * -(-bits // 16), "big") + _subfield(name)
    specs += b"".join(struct.pack("!H", 8 * FIELDS[name][2]) + 2 * _subfield(name) for name in copied)
    specs += struct.pack("!HH", _LEARN_IMMEDIATE | _LEARN_LOAD | 1, 1) + _subfield(register, bit)
    return _extension(16, struct.pack("!H2xHQ2xB5x", idle, flow.priority, flow.cookie, flow.table) + specs + bytes(-len(specs) % 8))


def learn_fields(flow: Flow, *, copied: Iterable[str], loads: Match, seconds: int, limit: int) -> bytes:
    """Adds *flow*, which also matches this packet's values of the fields *copied*, and sets the fields *loads*. Masks must have no gaps.

    The flow ends *seconds* after it was last learned. It is not added if its table has *limit* flows with its cookie.
    """
    specs = b"".join(_learned_constant(name, flow.match[name], 0) for name in FIELDS if name in flow.match)
    specs += b"".join(struct.pack("!H", 8 * FIELDS[name][2]) + 2 * _subfield(name) for name in copied)
    specs += b"".join(_learned_constant(name, value, _LEARN_LOAD) for name, value in loads.items())
    head = struct.pack("!2xHHQ2xB5xI4x", seconds, flow.priority, flow.cookie, flow.table, limit)
    return _extension(45, head + specs + bytes(-len(specs) % 8))


def hash_source(choices: int, register: str) -> bytes:
    """Sets the lower half of *register* to a number below *choices* that depends only on the source address."""
    source_address, modulo, lower_half = 4, 0, 15
    group, number, size = FIELDS[register]
    return _extension(10, struct.pack("!H4xHH6xHHBB", source_address, modulo, choices - 1, lower_half, group, number << 1, size))


def _learned_constant(name: str, constant: int | Bits, use: int) -> bytes:
    value, mask = constant if isinstance(constant, Bits) else (constant, 2 ** (8 * FIELDS[name][2]) - 1)
    offset = (mask & -mask).bit_length() - 1
    bits = mask.bit_count()
    size = 2 * math.ceil(bits / 16)
    return struct.pack("!H", _LEARN_IMMEDIATE | use | bits) + (value >> offset).to_bytes(size, "big") + _subfield(name, offset)


def _subfield(name: str, offset: int = 0) -> bytes:
    group, number, size = FIELDS[name]
    return struct.pack("!HBBH", group, number << 1, size, offset)


def _stack(subtype: int, name: str) -> bytes:
    group, number, size = FIELDS[name]
    return _extension(subtype, struct.pack("!2xHBBH6x", group, number << 1, size, 8 * size))


def _extension(subtype: int, body: bytes) -> bytes:
    return struct.pack("!HHIH", 0xFFFF, 10 + len(body), _VENDOR, subtype) + body


def _flow_mod(flow: Flow, command: int, match: bytes, hard_timeout: int = 0) -> bytes:
    mask, flags = 0 if command == _ADD else _WHOLE_COOKIE, _TELL_REMOVAL if flow.watched else 0
    head = struct.pack(
        "!QQBBHHHIIIH2x", flow.cookie, mask, flow.table, command, 0, hard_timeout, flow.priority, _NOBODY, _NOBODY, _NOBODY, flags
    )
    return head + match + (struct.pack("!HH4x", _APPLY_ACTIONS, 8 + len(flow.actions)) + flow.actions if flow.actions else b"")


def _field(name: str, value: int | Bits) -> bytes:
    group, number, size = FIELDS[name]
    masked = isinstance(value, Bits)
    body = b"".join(part.to_bytes(size, "big") for part in (value if isinstance(value, Bits) else (value,)))
    return struct.pack("!HBB", group, number << 1 | masked, len(body)) + body
