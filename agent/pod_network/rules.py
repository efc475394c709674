"""Policy routing rules in a pod. Ours are known by their protocol number."""

from __future__ import annotations

import socket
import struct
from collections.abc import Collection

from ovnloom.agent.kernel import FAMILIES, POD_NETWORK_PROTOCOL
from ovnloom.agent.netlink.rtnetlink import CREATE, Message, number, u32
from ovnloom.agent.netlink.values import address_bytes, address_text, prefix_length
from ovnloom.agent.pod_network.context import PassContext
from ovnloom.core.desired.pod_network import PodRoutingRule

_NEW, _DELETE, _GET = 32, 33, 34
_HEADER = struct.Struct("=8BI")  # struct fib_rule_hdr: family, lengths of destination and source, tos, table, 2 unused, action, flags
_DESTINATION, _SOURCE, _INCOMING, _PRIORITY, _MARK, _TABLE, _PROTOCOL = 1, 2, 3, 6, 10, 15, 21
_TO_TABLE = 1


def apply(context: PassContext, wanted: Collection[PodRoutingRule]) -> None:
    wanted, present, before = set(wanted), _read(context), None
    # The kernel deletes the first rule that has all that the request names. That may be one with more matches, which is then added again.
    while (obsolete := present - wanted) and present != before:
        for rule in obsolete:
            with context.attempt(rule.key):
                context.netlink.delete(_DELETE, _message(rule))
        before, present = present, _read(context)
    for rule in sorted(wanted - present, key=lambda rule: rule.key):
        with context.attempt(rule.key):
            context.netlink.write(_NEW, _message(rule), CREATE)


def _read(context: PassContext) -> set[PodRoutingRule]:
    return {
        _rule(message)
        for message in context.netlink.dump(_GET, bytes(_HEADER.size))
        if number(message.get(_PROTOCOL)) == POD_NETWORK_PROTOCOL
    }


def _rule(message: Message) -> PodRoutingRule:
    family, destination_length, source_length = message.header[:3]
    return PodRoutingRule(
        6 if family == socket.AF_INET6 else 4,
        number(message.get(_PRIORITY)),
        number(message.get(_TABLE)),
        f"{address_text(message.get(_SOURCE))}/{source_length}" if source_length else "",
        f"{address_text(message.get(_DESTINATION))}/{destination_length}" if destination_length else "",
        message.get(_INCOMING).rstrip(b"\0").decode(errors="replace"),
        number(message.get(_MARK)),
    )


def _message(rule: PodRoutingRule) -> Message:
    parts = {
        _PRIORITY: u32(rule.priority),
        _TABLE: u32(rule.table),
        _PROTOCOL: bytes([POD_NETWORK_PROTOCOL]),
        _SOURCE: address_bytes(rule.source) if rule.source else b"",
        _DESTINATION: address_bytes(rule.destination) if rule.destination else b"",
        _INCOMING: rule.incoming.encode() + b"\0" if rule.incoming else b"",
        _MARK: u32(rule.mark) if rule.mark else b"",
    }
    header = _HEADER.pack(FAMILIES[rule.family], prefix_length(rule.destination), prefix_length(rule.source), 0, 0, 0, 0, _TO_TABLE, 0)
    return Message(header, tuple((kind, value) for kind, value in parts.items() if value))
