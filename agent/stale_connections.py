"""Deletes the tracked connections of a NAT row that the switch no longer has.

The datapath translates a connection for as long as it is used, so a UDP flow would stay with the former target of an address for good. OVN
deletes connections for load balancers only. The flows of the bridge tell when a row is really gone, and only on the node that has its
connections: each stateful source NAT has a flow for untracked packets, as hardly anything else does.
"""

from __future__ import annotations

import asyncio
import re
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import structlog

from ovnloom.agent import openflow
from ovnloom.agent.ovs import Switch
from ovnloom.core.desired.host import BRIDGE
from ovnloom.core.kube import backoff

log = structlog.get_logger()

# Each deletion walks the datapath's whole table. If more rows go at once, a gateway port has moved away, and its connections expire.
MOST_AT_ONCE = 100
_LONGEST_PAUSE = 10.0  # seconds between two connections
_VERSION = 5  # OpenFlow 1.4, the first with flow monitors
_EXPERIMENTER, _MULTIPART_REQUEST, _MULTIPART_REPLY, _FLOW_MONITOR = 4, 18, 19, 16
_REMOVED, _MODIFIED, _PAUSED, _RESUMED = 2, 3, 5, 6  # events of a monitor; the lower ones are for flows that are there
_NICIRA, _CT_FLUSH = 0x2320, 32
_ORIGINAL, _REPLY, _MARK, _MARK_MASK, _SOURCE, _DESTINATION = 0, 1, 3, 4, 0, 1  # properties of that message
_BALANCED = 2  # in ct_mark: OVN's bit for connections of load balancers
_SOURCE_FIELDS = {(0x8000, 11), (0x8000, 26)}  # ipv4_src and ipv6_src
_SOURCE_NAT = re.compile(rb"\0\0\x23\x20\0\x24\0\0\0\x01\0(?:[\x01\x03](.{4})|[\x04\x0c](.{16}))", re.DOTALL)  # the action nat(src=…)


class Translation(NamedTuple):
    """Addresses in network order. *internal* is empty for a block."""

    internal: bytes
    external: bytes


class Translations:
    """What the updates of a flow monitor say. Pure."""

    def __init__(self) -> None:
        self._by_flow: dict[bytes, Translation] = {}
        self._gone: set[Translation] = set()
        self._paused = False  # the switch holds back additions

    def update(self, updates: bytes) -> None:
        while updates:
            length, event = struct.unpack_from("!HH", updates)
            update, updates = updates[:length], updates[length:]
            if event in (_PAUSED, _RESUMED):
                self._paused = event == _PAUSED
            elif event <= _MODIFIED:
                end = 24 + int.from_bytes(update[26:28], "big")  # of the match
                flow = update[4:5] + update[10:12] + update[24:end]  # table, priority, match
                if before := self._by_flow.pop(flow, None):
                    self._gone.add(before)
                if event != _REMOVED and (action := _SOURCE_NAT.search(update, end)):
                    self._by_flow[flow] = Translation(_single_source(update[28:end]), action[1] or action[2])

    def next_gone(self) -> Translation | None:
        """One whose connections have to go. Those of a block cannot be told from others with the same external address."""
        if self._paused or not self._gone:
            return None
        current = set(self._by_flow.values())
        in_use = {translation.external for translation in current}
        self._gone = {one for one in self._gone - current if one.internal or one.external not in in_use}
        if len(self._gone) > MOST_AT_ONCE:
            self._gone.clear()
        return self._gone.pop() if self._gone else None


async def run(switch: Switch) -> None:
    """Runs until cancelled."""
    path, failures = Path(switch.endpoint.removeprefix("unix:")).with_name(f"{BRIDGE}.mgmt"), 0
    loop = asyncio.get_running_loop()
    while True:
        await switch.changes.wait_until(lambda: switch.connected and BRIDGE in switch.bridges)
        began = loop.time()
        try:
            reader, writer = await asyncio.open_unix_connection(path)
            try:
                await _follow(reader, writer)
            finally:
                writer.close()
        except (OSError, asyncio.IncompleteReadError) as error:
            log.warning("stale_connections.interrupted", socket=str(path), reason=str(error))
        except Exception:  # pods come and go all the same
            log.exception("stale_connections.failed")
        failures = 1 if loop.time() - began > _LONGEST_PAUSE else failures + 1
        await asyncio.sleep(backoff.delay(failures, first=0.2, most=_LONGEST_PAUSE))


async def _follow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """It starts without a memory: a new switch has no flows yet, but its connections are valid.

    Nothing is deleted before the switch has answered an echo. By then it has told a whole change, which may remove and add one flow.
    """
    translations, awaits_echo = Translations(), False
    writer.write(_message(openflow.HELLO) + _monitor_untracked())
    while True:
        _, kind, length, number = openflow.HEADER.unpack(await reader.readexactly(openflow.HEADER.size))
        body = await reader.readexactly(length - openflow.HEADER.size)
        if kind == openflow.ECHO_REQUEST:
            writer.write(_message(openflow.ECHO_REPLY, body, number))
        elif kind == openflow.ERROR:
            log.error("stale_connections.refused", error=body[:4].hex())
        elif kind == _MULTIPART_REPLY:
            translations.update(body[8:])
            if not awaits_echo:
                writer.write(_message(openflow.ECHO_REQUEST))
            awaits_echo = True
        elif kind == openflow.ECHO_REPLY:
            gone = translations.next_gone()
            if gone:
                writer.write(b"".join(_deletions(gone)) + _message(openflow.ECHO_REQUEST))
            awaits_echo = gone is not None


def _monitor_untracked() -> bytes:
    """Asks for all flows that match ``ct_state=-trk``, with their instructions, and for each change of them."""
    everything, anywhere, all_tables = 0x1F, 0xFFFFFFFF, 0xFF
    request = struct.pack("!HH4xIIIHBB", _FLOW_MONITOR, 0, 1, anywhere, anywhere, everything, all_tables, 0)
    untracked = struct.pack("!HBBII", 1, 105 << 1 | 1, 8, 0, 0x20)
    return _message(_MULTIPART_REQUEST, request + struct.pack("!HH", 1, 4 + len(untracked)) + untracked)


def _deletions(gone: Translation) -> Iterator[bytes]:
    """For connections that went out with the external address, and for those that came in by it."""
    internal, external = _address(_SOURCE, gone.internal), _address(_DESTINATION, gone.external)
    directions = [(_ORIGINAL, _REPLY), (_REPLY, _ORIGINAL)] if gone.internal else [(_ORIGINAL, _REPLY)]
    not_balanced = _property(_MARK, struct.pack("!I", 0)) + _property(_MARK_MASK, struct.pack("!I", _BALANCED))
    for inside, outside in directions:
        tuples = (_property(inside, bytes(4) + internal) if internal else b"") + _property(outside, bytes(4) + external)
        yield _message(_EXPERIMENTER, struct.pack("!II8x", _NICIRA, _CT_FLUSH) + tuples + not_balanced)


def _single_source(fields: bytes) -> bytes:
    """The source address in the fields of a match; empty if it has a mask."""
    while fields:
        group, field, size = struct.unpack_from("!HBB", fields)
        if (group, field >> 1) in _SOURCE_FIELDS and not field & 1:
            return fields[4 : 4 + size]
        fields = fields[4 + size :]
    return b""


def _address(kind: int, address: bytes) -> bytes:
    return _property(kind, bytes(10) + b"\xff\xff" + address if len(address) == 4 else address) if address else b""


def _property(kind: int, value: bytes) -> bytes:
    return struct.pack("!HH", kind, 4 + len(value)) + value + bytes(-(4 + len(value)) % 8)


def _message(kind: int, body: bytes = b"", number: int = 0) -> bytes:
    return openflow.HEADER.pack(_VERSION, kind, openflow.HEADER.size + len(body), number) + body
