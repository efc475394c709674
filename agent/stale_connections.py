"""Deletes the tracked connections that keep a flow from following a change of a NAT row or of a load balancer for UDP.

The datapath keeps the translation of a connection, or the lack of one, for as long as it is used. So a UDP flow would stay with the former
target of an address for good, or never reach the first one. OVN deletes connections only for backends that go, and too early: until the
switch has revalidated its cached flows, the next packet makes the same connection again.

The flows of the bridge tell of a change, and only on the nodes that can have such connections. Each stateful source NAT has a flow for
untracked packets, as hardly anything else does, and each backend has one that detects hairpins.
"""

from __future__ import annotations

import asyncio
import re
import socket
import struct
from collections import Counter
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

# Each deletion walks the datapath's whole table. If more changes at once, a gateway port has moved or the node has joined a Vpc.
MOST_AT_ONCE = 100
_REVALIDATED = (0.3, 1.0, 4.0)  # seconds after a change, on an idle, a busy and an overloaded switch
_LONGEST_PAUSE = 10.0  # seconds between two connections
_VERSION = 5  # OpenFlow 1.4, the first with flow monitors
_EXPERIMENTER, _MULTIPART_REQUEST, _MULTIPART_REPLY, _FLOW_MONITOR = 4, 18, 19, 16
_ADDED, _REMOVED, _MODIFIED, _PAUSED, _RESUMED = 1, 2, 3, 5, 6  # events of a monitor; 0 is for flows that are there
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

    @property
    def unbalanced(self) -> Backend:
        """Where connections lead that began before the VIP had a backend."""
        return self._replace(address=self.vip, port=self.vip_port)


Target = Translation | Backend


class Targets:
    """What the updates of the flow monitors say. Pure."""

    def __init__(self) -> None:
        self._by_flow: dict[bytes, Target] = {}
        self._flows: Counter[Target] = Counter()  # of each target
        self._users: Counter[Target] = Counter()  # of each VIP and external address
        self._candidates: set[Target] = set()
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
                    self._count(before, -1)
                    self._candidates.add(before)
                if event != _REMOVED and (target := _target(update[28:end], update[end:])):
                    if event == _ADDED and isinstance(target, Backend) and not self._users[target.unbalanced]:
                        self._candidates.add(target.unbalanced)
                    self._by_flow[flow] = target
                    self._count(target, 1)

    def take_stale(self) -> list[Target]:
        """Those whose connections have become stale since the last call."""
        if self._paused:
            return []
        stale, self._candidates = [target for target in self._candidates if self.is_stale(target)], set()
        kinds = ([target for target in stale if isinstance(target, kind)] for kind in (Translation, Backend))
        return [target for some in kinds if len(some) <= MOST_AT_ONCE for target in some]

    def is_stale(self, target: Target) -> bool:
        """The connections of a block cannot be told from others with the same external address."""
        is_block = isinstance(target, Translation) and not target.internal
        return not (self._users if is_block else self._flows)[target]

    def _count(self, target: Target, step: int) -> None:
        shared = target.unbalanced if isinstance(target, Backend) else target._replace(internal=b"")
        for counter, key in ((self._flows, target), (self._users, shared)):
            counter[key] += step
            if not counter[key]:
                del counter[key]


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

    def delete(target: Target) -> None:
        if targets.is_stale(target) and not writer.is_closing():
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
            for target, delay in product(targets.take_stale(), _REVALIDATED):
                loop.call_later(delay, delete, target)


def _monitors() -> bytes:
    """Asks for all flows that match ``ct_state=-trk``, with their instructions, and for those of balanced UDP, and for each change."""
    everything, without_instructions, anywhere, all_tables = 0x1F, 0x07, 0xFFFFFFFF, 0xFF
    untracked, balanced = (
        struct.pack("!HBBII", 1, 105 << 1 | 1, 8, 0, 0x20),
        struct.pack("!HBBII", 1, 107 << 1 | 1, 8, _BALANCED, _BALANCED),
    )
    udp = (struct.pack("!HBBHHBBB", _BASIC, 5 << 1, 2, ethertype, _BASIC, 10 << 1, 1, socket.IPPROTO_UDP) for ethertype in (0x0800, 0x86DD))
    request = struct.pack("!HH4x", _FLOW_MONITOR, 0)
    for number, (flags, match) in enumerate([(everything, untracked), *((without_instructions, each + balanced) for each in udp)], 1):
        request += struct.pack("!IIIHBB", number, anywhere, anywhere, flags, all_tables, 0) + _property(1, match)
    return _message(_MULTIPART_REQUEST, request)


def _deletions(gone: Target) -> Iterator[bytes]:
    """Of a translation: for connections that went out with the external address, and for those that came in by it."""
    if isinstance(gone, Backend):
        original = _address(_DESTINATION, gone.vip) + _property(_DESTINATION_PORT, gone.vip_port)
        reply = _address(_SOURCE, gone.address) + _property(_SOURCE_PORT, gone.port)
        yield _deletion({_ORIGINAL: original, _REPLY: reply}, socket.IPPROTO_UDP, balanced_too=True)
        return
    internal, external = _address(_SOURCE, gone.internal), _address(_DESTINATION, gone.external)
    yield _deletion({_ORIGINAL: internal, _REPLY: external})
    if gone.internal:
        yield _deletion({_REPLY: internal, _ORIGINAL: external})


def _deletion(tuples: dict[int, bytes], protocol: int = 0, *, balanced_too: bool = False) -> bytes:
    properties = b"".join(_property(direction, bytes(4) + ends) for direction, ends in tuples.items() if ends)
    if not balanced_too:
        properties += _property(_MARK, struct.pack("!I", 0)) + _property(_MARK_MASK, struct.pack("!I", _BALANCED))
    return _message(_EXPERIMENTER, struct.pack("!IIB7x", _NICIRA, _CT_FLUSH, protocol) + properties)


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


def _target(match: bytes, instructions: bytes) -> Target | None:
    fields, action = list(_fields(match)), _SOURCE_NAT.search(instructions)
    return Translation(_exact(fields, _IP_SOURCE), action[1] or action[2]) if action else _hairpin_backend(fields)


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
