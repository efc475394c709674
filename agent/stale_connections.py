"""Deletes the tracked connections of NAT rows and UDP backends that the switch no longer has.

The datapath translates a connection for as long as it is used, so a UDP flow would stay with the former target of an address for good. OVN
deletes connections for load balancers only, and too early: until the switch has revalidated its cached flows, the next packet makes the
same connection again. The flows of the bridge tell when something is really gone, and only on the nodes that can have its connections.
Each stateful source NAT has a flow for untracked packets, as hardly anything else does, and each backend has one that detects hairpins.
"""

from __future__ import annotations

import asyncio
import re
import socket
import struct
from collections.abc import Iterator
from itertools import product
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
_REVALIDATED = (0.3, 1.0, 4.0)  # seconds after a change, on an idle, a busy and an overloaded switch
_LONGEST_PAUSE = 10.0  # seconds between two connections
_VERSION = 5  # OpenFlow 1.4, the first with flow monitors
_EXPERIMENTER, _MULTIPART_REQUEST, _MULTIPART_REPLY, _FLOW_MONITOR = 4, 18, 19, 16
_REMOVED, _MODIFIED, _PAUSED, _RESUMED = 2, 3, 5, 6  # events of a monitor; the lower ones are for flows that are there
_NICIRA, _CT_FLUSH = 0x2320, 32
_ORIGINAL, _REPLY, _MARK, _MARK_MASK = 0, 1, 3, 4  # properties of that message
_SOURCE, _DESTINATION, _SOURCE_PORT, _DESTINATION_PORT = range(4)  # of its tuples
_BALANCED = 2  # in ct_mark: OVN's bit for connections of load balancers
_BASIC, _REGISTERS = 0x8000, range(16)  # the class of OpenFlow's own fields; fields of the class 1
_IP_SOURCE, _IP_DESTINATION, _UDP_DESTINATION = (11, 26), (12, 27), (16,)
_SOURCE_NAT = re.compile(rb"\0\0\x23\x20\0\x24\0\0\0\x01\0(?:[\x01\x03](.{4})|[\x04\x0c](.{16}))", re.DOTALL)  # the action nat(src=…)


class Translation(NamedTuple):
    """Addresses in network order. *internal* is empty for a block."""

    internal: bytes
    external: bytes


class Backend(NamedTuple):
    """Addresses and ports in network order."""

    vip: bytes
    vip_port: bytes
    address: bytes
    port: bytes


class Targets:
    """What the updates of the flow monitors say. Pure."""

    def __init__(self) -> None:
        self._by_flow: dict[bytes, Translation] = {}
        self._removed: set[Translation | Backend] = set()  # since the last call of take_gone
        self._gone: set[Translation | Backend] = set()
        self._paused = False  # the switch holds back additions

    def update(self, updates: bytes) -> None:
        while updates:
            length, event = struct.unpack_from("!HH", updates)
            update, updates = updates[:length], updates[length:]
            if event in (_PAUSED, _RESUMED):
                self._paused = event == _PAUSED
            elif event <= _MODIFIED:
                end = 24 + int.from_bytes(update[26:28], "big")  # of the match
                flow, fields = update[4:5] + update[10:12] + update[24:end], list(_fields(update[28:end]))  # table, priority, match
                if before := self._by_flow.pop(flow, None):
                    self._removed.add(before)
                target: Translation | Backend | None = _hairpin_backend(fields)
                if not target and event != _REMOVED and (action := _SOURCE_NAT.search(update, end)):
                    target = self._by_flow[flow] = Translation(_exact(fields, _IP_SOURCE), action[1] or action[2])
                    self._gone.discard(target._replace(internal=b""))  # that of a block, whose address is in use again
                if target and event == _REMOVED:
                    self._removed.add(target)
                elif target:
                    self._removed.discard(target)
                    self._gone.discard(target)

    def take_gone(self) -> set[Translation | Backend]:
        """Those whose connections have to go. Those of a block cannot be told from others with the same external address."""
        if self._paused or not self._removed:
            return set()
        current = set(self._by_flow.values())
        in_use = {translation.external for translation in current}
        backends = {one for one in self._removed if isinstance(one, Backend)}
        translations = {
            one for one in self._removed - current if isinstance(one, Translation) and (one.internal or one.external not in in_use)
        }
        gone = {one for some in (backends, translations) if len(some) <= MOST_AT_ONCE for one in some}
        self._removed.clear()
        self._gone |= gone
        return gone

    def is_gone(self, target: Translation | Backend, *, forget: bool) -> bool:
        """Whether one of ``take_gone`` has not come back."""
        gone = target in self._gone
        if forget:
            self._gone.discard(target)
        return gone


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
    targets, awaits_echo, loop = Targets(), False, asyncio.get_running_loop()

    def delete(target: Translation | Backend, last: bool) -> None:
        if targets.is_gone(target, forget=last) and not writer.is_closing():
            writer.write(b"".join(_deletions(target)))

    writer.write(_message(openflow.HELLO) + _monitors())
    while True:
        _, kind, length, number = openflow.HEADER.unpack(await reader.readexactly(openflow.HEADER.size))
        body = await reader.readexactly(length - openflow.HEADER.size)
        if kind == openflow.ECHO_REQUEST:
            writer.write(_message(openflow.ECHO_REPLY, body, number))
        elif kind == openflow.ERROR:
            log.error("stale_connections.refused", error=body[:4].hex())
        elif kind == _MULTIPART_REPLY:
            targets.update(body[8:])
            if not awaits_echo:
                writer.write(_message(openflow.ECHO_REQUEST))
            awaits_echo = True
        elif kind == openflow.ECHO_REPLY:
            awaits_echo = False
            for target, delay in product(targets.take_gone(), _REVALIDATED):
                loop.call_later(delay, delete, target, delay == _REVALIDATED[-1])


def _monitors() -> bytes:
    """Asks for all flows that match ``ct_state=-trk``, with their instructions, and for changes of those for balanced UDP."""
    everything, additions_and_removals, anywhere, all_tables = 0x1F, 0x06, 0xFFFFFFFF, 0xFF
    untracked, balanced = (
        struct.pack("!HBBII", 1, 105 << 1 | 1, 8, 0, 0x20),
        struct.pack("!HBBII", 1, 107 << 1 | 1, 8, _BALANCED, _BALANCED),
    )
    udp = (struct.pack("!HBBHHBBB", _BASIC, 5 << 1, 2, ethertype, _BASIC, 10 << 1, 1, socket.IPPROTO_UDP) for ethertype in (0x0800, 0x86DD))
    request = struct.pack("!HH4x", _FLOW_MONITOR, 0)
    for number, (flags, match) in enumerate([(everything, untracked), *((additions_and_removals, each + balanced) for each in udp)], 1):
        request += struct.pack("!IIIHBB", number, anywhere, anywhere, flags, all_tables, 0) + _property(1, match)
    return _message(_MULTIPART_REQUEST, request)


def _deletions(gone: Translation | Backend) -> Iterator[bytes]:
    """Of a translation: for connections that went out with the external address, and for those that came in by it."""
    if isinstance(gone, Backend):
        original = _address(_DESTINATION, gone.vip) + _property(_DESTINATION_PORT, gone.vip_port)
        reply = _address(_SOURCE, gone.address) + _property(_SOURCE_PORT, gone.port)
        yield _deletion({_ORIGINAL: original, _REPLY: reply}, socket.IPPROTO_UDP, _BALANCED)
        return
    internal, external = _address(_SOURCE, gone.internal), _address(_DESTINATION, gone.external)
    yield _deletion({_ORIGINAL: internal, _REPLY: external})
    if gone.internal:
        yield _deletion({_REPLY: internal, _ORIGINAL: external})


def _deletion(tuples: dict[int, bytes], protocol: int = 0, mark: int = 0) -> bytes:
    properties = b"".join(_property(direction, bytes(4) + ends) for direction, ends in tuples.items() if ends)
    marked = _property(_MARK, struct.pack("!I", mark)) + _property(_MARK_MASK, struct.pack("!I", _BALANCED))
    return _message(_EXPERIMENTER, struct.pack("!IIB7x", _NICIRA, _CT_FLUSH, protocol) + properties + marked)


class _Field(NamedTuple):
    group: int
    number: int
    value: bytes
    masked: bool


def _fields(match: bytes) -> Iterator[_Field]:
    while match:
        group, field, size = struct.unpack_from("!HBB", match)
        yield _Field(group, field >> 1, match[4 : 4 + (size >> (field & 1))], bool(field & 1))
        match = match[4 + size :]


def _exact(fields: list[_Field], numbers: tuple[int, ...]) -> bytes:
    """Empty if the field has a mask."""
    return next((field.value for field in fields if field.group == _BASIC and field.number in numbers and not field.masked), b"")


def _hairpin_backend(fields: list[_Field]) -> Backend | None:
    """Such a flow matches packets from a backend to itself. Whole registers hold the VIP, and half of one holds its port."""
    address, port = _exact(fields, _IP_DESTINATION), _exact(fields, _UDP_DESTINATION)
    registers = [field for field in fields if field.group == 1 and field.number in _REGISTERS]
    vip, vip_port = (b"".join(field.value for field in registers if field.masked == masked) for masked in (False, True))
    is_hairpin = port and address and address == _exact(fields, _IP_SOURCE) and len(vip) == len(address) and len(vip_port) == 4
    return Backend(vip, vip_port[2:], address, port) if is_hairpin else None


def _address(kind: int, address: bytes) -> bytes:
    return _property(kind, bytes(10) + b"\xff\xff" + address if len(address) == 4 else address) if address else b""


def _property(kind: int, value: bytes) -> bytes:
    return struct.pack("!HH", kind, 4 + len(value)) + value + bytes(-(4 + len(value)) % 8)


def _message(kind: int, body: bytes = b"", number: int = 0) -> bytes:
    return openflow.HEADER.pack(_VERSION, kind, openflow.HEADER.size + len(body), number) + body
