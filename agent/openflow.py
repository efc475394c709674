"""The few messages of OpenFlow 1.3 with which the agent keeps flows of its own in a bridge. Pure.

Fields and actions are those of ovs-fields(7) and ovs-actions(7).
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Mapping
from typing import NamedTuple

HELLO, ERROR, ECHO_REQUEST, ECHO_REPLY, EXPERIMENTER, FLOW_REMOVED, PACKET_OUT = 0, 1, 2, 3, 4, 11, 13
_SET_CONFIG, _FLOW_MOD, _SET_ASYNC = 9, 14, 28
_ADD, _DELETE, _NOBODY = 0, 3, 0xFFFFFFFF
_TELL_REMOVAL = 1
HEADER = struct.Struct("!BBHI")  # version, type, length of the whole message, number of the request

_BASIC, _NICIRA = 0x8000, 1
# Fields of packets: class and number in OXM, and the size in bytes. A field comes after those that it depends on.
FIELDS = {
    "in_port": (_BASIC, 0, 4),
    "metadata": (_BASIC, 2, 8),
    "eth_dst": (_BASIC, 3, 6),
    "eth_type": (_BASIC, 5, 2),
    "ip_proto": (_BASIC, 10, 1),
    "ipv4_src": (_BASIC, 11, 4),
    "ipv4_dst": (_BASIC, 12, 4),
    "udp_src": (_BASIC, 15, 2),
    "udp_dst": (_BASIC, 16, 2),
    "icmpv4_type": (_BASIC, 19, 1),
    "ipv6_src": (_BASIC, 26, 16),
    "ipv6_dst": (_BASIC, 27, 16),
    "icmpv6_type": (_BASIC, 29, 1),
    "nd_target": (_BASIC, 31, 16),
    "tunnel_id": (_BASIC, 38, 8),
    "reg0": (_NICIRA, 0, 4),
    "reg8": (_NICIRA, 8, 4),
    "reg10": (_NICIRA, 10, 4),
    "reg13": (_NICIRA, 13, 4),
    "reg14": (_NICIRA, 14, 4),
    "reg15": (_NICIRA, 15, 4),
    "ip_frag": (_NICIRA, 26, 1),
    "pkt_mark": (_NICIRA, 33, 4),
    "ct_state": (_NICIRA, 105, 4),
    "ct_zone": (_NICIRA, 106, 2),
    "ct_mark": (_NICIRA, 107, 4),
}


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


def message(kind: int, body: bytes = b"", number: int = 0) -> bytes:
    return HEADER.pack(4, kind, HEADER.size + len(body), number) + body


def hear_of_removed_flows() -> bytes:
    """Asks for a message when a flow is deleted, and for no others."""
    deleted = 1 << 2
    return message(_SET_ASYNC, struct.pack("!6I", 0, 0, 0, 0, deleted, deleted))


def match_ports_of_fragments() -> bytes:
    """The mode ``nx-match`` of the bridge. Otherwise all fragments have the port 0 in a lookup, even the first."""
    return message(_SET_CONFIG, struct.pack("!HH", 3, 128))  # with a miss_send_len of 0, no removal would be told


def add(flow: Flow) -> bytes:
    instructions = struct.pack("!HH4x", 4, 8 + len(flow.actions)) + flow.actions if flow.actions else b""
    return _flow_mod(flow, _ADD, _TELL_REMOVAL if flow.watched else 0, instructions)


def delete(cookie: int) -> bytes:
    """Deletes all flows with *cookie* from table 0."""
    return _flow_mod(Flow(cookie, 0, {}), _DELETE, 0, b"", mask=2**64 - 1)


def packet_out(actions: bytes, frame: bytes) -> bytes:
    """The body of that message."""
    controller = 0xFFFFFFFD
    return struct.pack("!IIH6x", _NOBODY, controller, len(actions)) + actions + frame


def encoded_match(match: Match) -> bytes:
    return tlv(1, b"".join(_field(name, match[name]) for name in FIELDS if name in match))


def tlv(kind: int, value: bytes) -> bytes:
    """Type, length and value, with padding."""
    return struct.pack("!HH", kind, 4 + len(value)) + value + bytes(-(4 + len(value)) % 8)


def set_field(name: str, value: int | Bits) -> bytes:
    field = _field(name, value)
    return _extension(33, field + bytes(-(10 + len(field)) % 8))  # the standard action takes no mask in this version


def push(name: str) -> bytes:
    return _stack(27, name)


def pop(name: str) -> bytes:
    return _stack(28, name)


def resubmit(table: int, *, ct: bool = False) -> bytes:
    """With *ct*, the lookup takes addresses, protocol and ports from the first packet of the connection. The packet stays as it is."""
    same_port = 0xFFF8
    return _extension(44 if ct else 14, struct.pack("!HB3x", same_port, table))


def ct(zone: int, table: int) -> bytes:
    """Looks for the packet's connection in *zone*, creates none, and goes on in *table*."""
    return _extension(35, struct.pack("!6xHB5x", zone, table))


def ct_clear() -> bytes:
    return _extension(43, bytes(6))


def learn(flow: Flow, copied: Iterable[str], register: str, bit: int, idle: int) -> bytes:
    """Adds *flow*, which also matches this packet's values of the fields *copied*, and sets *bit* of *register*.

    The flow ends after *idle* seconds without a packet. Its own match must have no masks.
    """
    immediate, load = 1 << 13, 1 << 11
    specs = b""
    for name, value in flow.match.items():
        assert isinstance(value, int)
        bits = 2 if name == "ip_frag" else 8 * FIELDS[name][2]
        specs += struct.pack("!H", immediate | bits) + value.to_bytes(2 * -(-bits // 16), "big") + _subfield(name)
    specs += b"".join(struct.pack("!H", 8 * FIELDS[name][2]) + 2 * _subfield(name) for name in copied)
    specs += struct.pack("!HH", immediate | load | 1, 1) + _subfield(register, bit)
    return _extension(16, struct.pack("!H2xHQ2xB5x", idle, flow.priority, flow.cookie, flow.table) + specs + bytes(-len(specs) % 8))


def _subfield(name: str, offset: int = 0) -> bytes:
    group, number, size = FIELDS[name]
    return struct.pack("!HBBH", group, number << 1, size, offset)


def _stack(subtype: int, name: str) -> bytes:
    group, number, size = FIELDS[name]
    return _extension(subtype, struct.pack("!2xHBBH6x", group, number << 1, size, 8 * size))


def _extension(subtype: int, body: bytes) -> bytes:
    return struct.pack("!HHIH", 0xFFFF, 10 + len(body), 0x2320, subtype) + body


def _flow_mod(flow: Flow, command: int, flags: int, instructions: bytes, *, mask: int = 0) -> bytes:
    head = struct.pack("!QQBBHHHIIIH2x", flow.cookie, mask, flow.table, command, 0, 0, flow.priority, _NOBODY, _NOBODY, _NOBODY, flags)
    return message(_FLOW_MOD, head + encoded_match(flow.match) + instructions)


def _field(name: str, value: int | Bits) -> bytes:
    group, number, size = FIELDS[name]
    masked = isinstance(value, Bits)
    body = b"".join(part.to_bytes(size, "big") for part in (value if isinstance(value, Bits) else (value,)))
    return struct.pack("!HBB", group, number << 1 | masked, len(body)) + body
