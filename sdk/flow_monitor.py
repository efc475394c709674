"""Follows the changes of those flows of the bridge that match a pattern, by OpenFlow 1.4's flow monitors."""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import NamedTuple, Protocol

import structlog

from ovnloom.core.desired.host import BRIDGE
from ovnloom.core.kube import backoff
from ovnloom.sdk import openflow
from ovnloom.sdk.openflow import Field

__all__ = ["REMOVED", "Listener", "Pattern", "Send", "Update", "follow", "stay_connected"]

log = structlog.get_logger()

INITIAL, ADDED, REMOVED, MODIFIED, _PAUSED, _RESUMED = 0, 1, 2, 3, 5, 6  # events of a monitor
_VERSION, _MULTIPART_REQUEST, _MULTIPART_REPLY, _FLOW_MONITOR = 5, 18, 19, 16
_TIMEOUTS = (0, 1)  # reasons for a removal: idle and hard
_LONGEST_PAUSE = 5.0  # seconds between two connections
Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
Send = Callable[[int, bytes], None]  # takes the type of a message, and its body


class Pattern(NamedTuple):
    """The flows that have at least *match*, in *table* or in any. With *out_port*, only those that send there."""

    match: openflow.Match
    instructions: bool = True
    table: int = 0xFF
    out_port: int = 0xFFFFFFFF


class Update(NamedTuple):
    """*flow* identifies the flow: its table, priority and match. *hard_timeout* is in seconds. *expired*: a timeout has removed it."""

    event: int
    flow: bytes
    fields: Sequence[Field]
    instructions: bytes
    cookie: int = 0
    hard_timeout: int = 0
    expired: bool = False

    @property
    def table(self) -> int:
        return self.flow[0]

    @property
    def priority(self) -> int:
        return int.from_bytes(self.flow[1:3], "big")

    def with_actions(self, actions: bytes) -> bytes:
        """The body of a ``FLOW_MOD`` that gives the flow these *actions*. It does nothing if the flow is gone or has another cookie."""
        match = self.flow[3:]
        return openflow.modification(openflow.Flow(self.cookie, self.priority, {}, actions, self.table), match + bytes(-len(match) % 8))

    def added_again(self) -> bytes:
        """Returns the body of a ``FLOW_MOD`` that adds the flow with its whole hard timeout."""
        match = self.flow[3:]
        flow = openflow.Flow(self.cookie, self.priority, {}, table=self.table)
        return openflow.addition(flow, match + bytes(-len(match) % 8), self.hard_timeout) + self.instructions

    def exact(self, *names: str) -> bytes:
        """The value of whichever of these fields the flow matches without a mask; empty if there is none."""
        wanted = [openflow.FIELDS[name][:2] for name in names]
        return next((field.value for field in self.fields if field[:2] in wanted and not field.masked), b"")


class Listener(Protocol):
    """Gets each flow that exists at the start, and then each change."""

    def update(self, update: Update) -> None: ...

    def settled(self) -> None:
        """The switch has reported a whole change, which may remove and add one flow."""


async def stay_connected(
    folder: Path, name: str, serve: Serve, wait: Callable[[], Awaitable[object]] | None = None, *, bridge: str = BRIDGE
) -> None:
    """Calls *serve* with an OpenFlow connection to *bridge*, and with a new one whenever that ends or fails. Runs until cancelled.

    *folder* has the sockets of Open vSwitch. *name* is for the log. *wait* is awaited before each connection.
    """
    path = folder / f"{bridge}.mgmt"
    loop = asyncio.get_running_loop()
    failures = 0
    while True:
        if wait:
            await wait()
        began = loop.time()
        try:
            reader, writer = await asyncio.open_unix_connection(path)
            with closing(writer):
                await serve(reader, writer)
        except (OSError, asyncio.IncompleteReadError) as error:
            log.warning("flows.interrupted", flows=name, socket=str(path), reason=str(error))
        except Exception:  # Pods come and go all the same
            log.exception("flows.failed", flows=name)
        failures = 1 if loop.time() - began > _LONGEST_PAUSE else failures + 1
        await asyncio.sleep(backoff.delay(failures, first=0.2, most=_LONGEST_PAUSE))


async def follow(
    name: str,
    patterns: Collection[Pattern],
    new_listener: Callable[[Send], Listener],
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> None:
    """Serves one connection to a bridge until it fails. *name* is for the log.

    A change is complete when the switch has answered an echo, unless it holds back additions.
    """

    def send(kind: int, body: bytes) -> None:
        if not writer.is_closing():
            writer.write(openflow.HEADER.pack(_VERSION, kind, openflow.HEADER.size + len(body), 0) + body)

    listener, awaits_echo, paused = new_listener(send), False, False
    send(openflow.HELLO, b"")
    send(_MULTIPART_REQUEST, _request(patterns))
    while True:
        kind, body = await openflow.receive(reader, writer)
        if kind == openflow.ERROR:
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
        request += struct.pack("!IIIHBB", number, pattern.out_port, anywhere, flags, pattern.table, 0) + openflow.encoded_match(
            pattern.match
        )
    return request


def _updates(data: bytes) -> Iterator[Update]:
    while data:
        length, event = struct.unpack_from("!HH", data)
        update, data = data[:length], data[length:]
        end = 24 + int.from_bytes(update[26:28], "big")  # of the match
        flow, cookie = update[4:5] + update[10:12] + update[24:end], int.from_bytes(update[16:24], "big")
        hard_timeout = int.from_bytes(update[8:10], "big")
        expired = event == REMOVED and update[5] in _TIMEOUTS
        yield Update(event, flow, list(openflow.fields(update[28:end])), update[end + -end % 8 :], cookie, hard_timeout, expired)
