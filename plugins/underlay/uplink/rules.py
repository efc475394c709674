"""Keeps the node's policy routing rules in effect while a bridge has the NIC. Blocking.

Rules belong to no device, so they do not move. But some name the NIC, and NetworkManager and systemd-networkd delete those of a NIC that
they stop managing. Such rules get a copy beforehand. It has the protocol ``kernel``: systemd-networkd deletes foreign rules of any other.
"""

from __future__ import annotations

import socket
from collections.abc import Iterable
from dataclasses import replace

from ovnloom.plugins.underlay.uplink.note import TakeoverNote
from ovnloom.sdk.netlink import CREATE, EXCLUSIVE, Message, Netlink, Request, number, real_errors, u32

_NEW, _DELETE, _GET = 32, 33, 34
_INCOMING, _PRIORITY, _OUTGOING, _PROTOCOL = 3, 6, 17, 21
_INVERT = 0x2  # the only flag that is not state
_KERNEL, _OF_SERVICES = 2, (0, 4, 16)  # protocols; the others are unspec, static and dhcp


def noted(note: TakeoverNote, *, of_services: bool = False) -> TakeoverNote:
    """*note* with the rules that name its devices and, if asked, with all that a network service may have added."""
    wanted = [rule for rule in _read() if _renamed(rule, note) != rule or (of_services and number(rule.get(_PROTOCOL)) in _OF_SERVICES)]
    return replace(note, rules=tuple(dict.fromkeys([*note.rules, *(rule for rule in wanted if _copy(rule, note) != rule)])))


def add_copies(note: TakeoverNote) -> None:
    """Raises ``OSError``."""
    _send(Request(_NEW, _copy(rule, note), CREATE | EXCLUSIVE) for rule in note.rules)


def remove_needless_copies(note: TakeoverNote) -> TakeoverNote:
    """Call it when the services have let go: a rule that is still there was not theirs. Raises ``OSError``."""
    present = _read()
    needless = [rule for rule in note.rules if rule in present and _renamed(rule, note) == rule]
    _send(Request(_DELETE, _copy(rule, note)) for rule in needless)
    return replace(note, rules=tuple(rule for rule in note.rules if rule not in needless))


def restore(note: TakeoverNote) -> None:
    """Replaces the copies with the rules that the services deleted. Raises ``OSError``."""
    present = _read()
    copied = [rule for rule in note.rules if _copy(rule, note) in present]
    originals = [Request(_NEW, rule, CREATE | EXCLUSIVE) for rule in copied if note.has_service and rule not in present]
    _send([*originals, *(Request(_DELETE, _copy(rule, note)) for rule in copied)])


def _read() -> list[Message]:
    with Netlink() as netlink:
        dumped = [rule for family in (socket.AF_INET, socket.AF_INET6) for rule in netlink.dump(_GET, bytes([family]) + bytes(11))]
    return [
        _sorted(
            Message(rule.header[:8] + u32(number(rule.header[8:]) & _INVERT), rule.attributes), _PRIORITY, rule.get(_PRIORITY) or u32(0)
        )
        for rule in dumped
        if rule.header[0] in (socket.AF_INET, socket.AF_INET6)  # a kernel without IPv6 answers with all families
    ]


def _sorted(rule: Message, kind: int, value: bytes) -> Message:
    """*rule* with this attribute, in a form that can be compared."""
    return Message(rule.header, tuple(sorted(rule.with_attribute(kind, value).attributes)))


def _renamed(rule: Message, note: TakeoverNote) -> Message:
    names = {one.nic.encode() + b"\0": one.bridge.encode() + b"\0" for one in (note, *note.vlan_notes)}
    return Message(
        rule.header, tuple((k, names.get(value, value) if k in (_INCOMING, _OUTGOING) else value) for k, value in rule.attributes)
    )


def _copy(rule: Message, note: TakeoverNote) -> Message:
    return _sorted(_renamed(rule, note), _PROTOCOL, bytes([_KERNEL]))


def _send(requests: Iterable[Request]) -> None:
    with Netlink() as netlink:
        for _, error in real_errors(netlink.send(list(requests))):
            raise OSError(error.errno, f"a routing rule cannot be changed: {error.strerror}")
