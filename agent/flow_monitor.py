"""Follows the changes of those flows of the bridge that match a pattern, by OpenFlow 1.4's flow monitors."""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Callable, Collection, Iterator, Sequence
from functools import partial
from typing import NamedTuple, Protocol

import structlog

from ovnloom.agent import openflow
from ovnloom.agent.flow_keeper import stay_connected
from ovnloom.agent.ovs import Switch

log = structlog.get_logger()

INITIAL, ADDED, REMOVED, MODIFIED, _PAUSED, _RESUMED = 0, 1, 2, 3, 5, 6  # events of a monitor
_VERSION, _MULTIPART_REQUEST, _MULTIPART_REPLY, _FLOW_MONITOR = 5, 18, 19, 16
Send = Callable[[int, bytes], None]  # takes the type of a message, and its body


class Pattern(NamedTuple):
    """The flows that have at least *match*, in *table* or in any."""

    match: openflow.Match
    instructions: bool = True
    table: int = 0xFF


class Field(NamedTuple):
    group: int
    number: int
    value: bytes
    masked: bool


class Update(NamedTuple):
    """*flow* identifies the flow: its table, priority and match."""

    event: int
    flow: bytes
    fields: Sequence[Field]
    instructions: bytes

    def exact(self, *names: str) -> bytes:
        """The value of whichever of these fields the flow matches without a mask; empty if there is none."""
        wanted = [openflow.FIELDS[name][:2] for name in names]
        return next((field.value for field in self.fields if field[:2] in wanted and not field.masked), b"")


class Listener(Protocol):
    def update(self, update: Update) -> None: ...

    def settled(self) -> None:
        """The switch has reported a whole change, which may remove and add one flow."""


async def run(switch: Switch, name: str, patterns: Collection[Pattern], listener: Callable[[Send], Listener]) -> None:
    """Runs until cancelled. Each connection gets a new *listener*. *name* is for the log."""
    await stay_connected(switch, name, partial(_follow, name, patterns, listener))


async def _follow(
    name: str,
    patterns: Collection[Pattern],
    new_listener: Callable[[Send], Listener],
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> None:
    """A change is complete when the switch has answered an echo, unless it holds back additions."""

    def send(kind: int, body: bytes, number: int = 0) -> None:
        if not writer.is_closing():
            writer.write(openflow.HEADER.pack(_VERSION, kind, openflow.HEADER.size + len(body), number) + body)

    listener, awaits_echo, paused = new_listener(send), False, False
    send(openflow.HELLO, b"")
    send(_MULTIPART_REQUEST, _request(patterns))
    while True:
        _, kind, length, number = openflow.HEADER.unpack(await reader.readexactly(openflow.HEADER.size))
        body = await reader.readexactly(length - openflow.HEADER.size)
        if kind == openflow.ECHO_REQUEST:
            send(openflow.ECHO_REPLY, body, number)
        elif kind == openflow.ERROR:
            log.error("flow_monitor.refused", monitor=name, error=body[:4].hex())
        elif kind == _MULTIPART_REPLY:
            for update in _updates(body[8:]):
                if update.event in (_PAUSED, _RESUMED):
                    paused = update.event == _PAUSED
                elif update.event <= MODIFIED:
                    listener.update(update)
            if not awaits_echo:
                send(openflow.ECHO_REQUEST, b"")
            awaits_echo = True
        elif kind == openflow.ECHO_REPLY:
            awaits_echo = False
            if not paused:
                listener.settled()


def _request(patterns: Collection[Pattern]) -> bytes:
    everything, without_instructions, anywhere = 0x1F, 0x07, 0xFFFFFFFF
    request = struct.pack("!HH4x", _FLOW_MONITOR, 0)
    for number, pattern in enumerate(patterns, 1):
        flags = everything if pattern.instructions else without_instructions
        request += struct.pack("!IIIHBB", number, anywhere, anywhere, flags, pattern.table, 0) + openflow.encoded_match(pattern.match)
    return request


def _updates(data: bytes) -> Iterator[Update]:
    while data:
        length, event = struct.unpack_from("!HH", data)
        update, data = data[:length], data[length:]
        end = 24 + int.from_bytes(update[26:28], "big")  # of the match
        yield Update(event, update[4:5] + update[10:12] + update[24:end], list(_fields(update[28:end])), update[end:])


def _fields(match: bytes) -> Iterator[Field]:
    while match:
        group, field, size = struct.unpack_from("!HBB", match)
        yield Field(group, field >> 1, match[4 : 4 + (size >> (field & 1))], bool(field & 1))
        match = match[4 + size :]
