"""Policy routing rules as netlink messages."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from dataclasses import dataclass

from ovnloom.core.desired.pod_network import PodRoutingRule
from ovnloom.sdk.internal.kernel.rtnetlink import Message, Netlink, number, u32
from ovnloom.sdk.internal.kernel.values import FAMILIES, address_bytes, address_text, prefix_length

NEW_RULE, DELETE_RULE, _GET = 32, 33, 34
UNSET = 0xFFFFFFFF
_HEADER = struct.Struct("=8BI")  # struct fib_rule_hdr: family, lengths of destination and source, tos, table, 2 unused, action, flags
_DESTINATION, _SOURCE, _INCOMING, _PRIORITY, _MARK, _TABLE, _PROTOCOL = 1, 2, 3, 6, 10, 15, 21
_SUPPRESS_GROUP, _SUPPRESS_LENGTH, _IP_PROTOCOL, _PORTS = 13, 14, 22, 24
_TO_TABLE = 1


@dataclass(frozen=True, slots=True)
class RoutingRule(PodRoutingRule):
    """A ``PodRoutingRule`` that may also match a destination *udp_port*, and suppress routes as in ip-rule(8)."""

    udp_port: int = 0
    suppress_ifgroup: int = UNSET
    suppress_prefixlen: int = UNSET


def read(netlink: Netlink) -> Iterator[tuple[RoutingRule, int, Message]]:
    """Each with its protocol, and the message that deletes it."""
    for message in netlink.dump(_GET, bytes(_HEADER.size)):
        family, destination_length, source_length = message.header[:3]
        rule = RoutingRule(
            6 if family == socket.AF_INET6 else 4,
            number(message.get(_PRIORITY)),
            number(message.get(_TABLE)),
            f"{address_text(message.get(_SOURCE))}/{source_length}" if source_length else "",
            f"{address_text(message.get(_DESTINATION))}/{destination_length}" if destination_length else "",
            message.get(_INCOMING).rstrip(b"\0").decode(errors="replace"),
            number(message.get(_MARK)),
            number(message.get(_PORTS)[:2]),
            *(number(message.get(kind) or u32(UNSET)) for kind in (_SUPPRESS_GROUP, _SUPPRESS_LENGTH)),
        )
        yield rule, number(message.get(_PROTOCOL)), message


def encode(rule: RoutingRule, protocol: int) -> Message:
    parts = {
        _PRIORITY: u32(rule.priority),
        _TABLE: u32(rule.table),
        _PROTOCOL: bytes([protocol]),
        _SOURCE: address_bytes(rule.source) if rule.source else b"",
        _DESTINATION: address_bytes(rule.destination) if rule.destination else b"",
        _INCOMING: rule.incoming.encode() + b"\0" if rule.incoming else b"",
        _MARK: u32(rule.mark) if rule.mark else b"",
        _SUPPRESS_GROUP: u32(rule.suppress_ifgroup),
        _SUPPRESS_LENGTH: u32(rule.suppress_prefixlen),
    }
    if rule.udp_port:
        parts |= {_IP_PROTOCOL: bytes([socket.IPPROTO_UDP]), _PORTS: 2 * struct.pack("=H", rule.udp_port)}
    header = _HEADER.pack(FAMILIES[rule.family], prefix_length(rule.destination), prefix_length(rule.source), 0, 0, 0, 0, _TO_TABLE, 0)
    return Message(header, tuple((kind, value) for kind, value in parts.items() if value))
