#!/usr/bin/python3 -SB
"""Carries what ovn-controller has put into br-int from one ovs-vswitchd to the next.

    flows.py save           writes TLV map, meters, groups and flows to a file
    flows.py restore PID    waits for the new switch PID, and gives them to it. Status 1: there was nothing to restore, 2: the switch ended
    flows.py replaced       returns when ovn-controller has replaced the flows of the new switch. Status 2: the switch ended

The file holds OpenFlow 1.5 messages, ready to be sent: while a switch waits for its flows no new connection passes, and ovs-ofctl would
spend that time parsing text and connecting once for each meter.
"""

from __future__ import annotations

import os
import socket
import struct
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from events import events, has_ended

BRIDGE, SAVED = Path("/run/openvswitch/br-int.mgmt"), Path("/run/openvswitch/br-int.saved")
MAX_AGE = 600  # seconds; after that the cluster has changed too much for saved flows to be of use
SAVE_TIMEOUT = 10.0  # seconds that a switch may be silent when it is asked for its flows

HEADER = struct.Struct("!BBHI")  # version, type, length, xid
HELLO, ERROR, ECHO_REQUEST, ECHO_REPLY, EXPERIMENTER, GET_CONFIG, CONFIG_REPLY, SET_CONFIG = 0, 1, 2, 3, 4, 7, 8, 9
FLOW_REMOVED, FLOW_MOD, GROUP_MOD, MULTIPART_REQUEST, MULTIPART_REPLY, BARRIER_REQUEST, BARRIER_REPLY, METER_MOD = (
    11,
    14,
    15,
    18,
    19,
    20,
    21,
    29,
)
FLOW_DESC, GROUP_DESC, METER_DESC, PORT_DESC = 1, 7, 10, 13
NICIRA, TLV_MOD, TLV_REQUEST = 0x2320, 24, 25
ANY, ALL_GROUPS, ALL_TABLES, SEND_FLOW_REM = 0xFFFFFFFF, 0xFFFFFFFC, 0xFF, 1
MATCH_ALL = struct.pack("!HH4x", 1, 4)
# Each new switch gets this flow, in a table that no packet reaches. ovn-controller deletes it in the transaction that brings its own flows.
MARKER_TABLE, MARKER_COOKIE = 250, 0x6F766E6C6F6F6D03


def message(kind: int, body: bytes = b"") -> bytes:
    return HEADER.pack(6, kind, HEADER.size + len(body), 0) + body


def split(data: bytes, length_at: int) -> Iterator[bytes]:
    """The records in *data*, each of which has its length at the offset *length_at*. Raises ``ValueError`` if one is cut off."""
    start = 0
    while start < len(data):
        length = int.from_bytes(data[start + length_at : start + length_at + 2], "big")
        if length < 8 or start + length > len(data):
            raise ValueError("it is damaged")
        yield data[start : start + length]
        start += length


class Bridge:
    """A connection to br-int. Everything raises ``OSError`` if the switch is not there, ends, or is silent for *timeout* seconds."""

    def __init__(self, timeout: float | None = None) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(timeout)
        try:
            self.socket.connect(str(BRIDGE))
            self.socket.sendall(message(HELLO))
        except OSError:
            self.socket.close()
            raise
        self._stream = self.socket.makefile("rb")

    def close(self) -> None:
        self._stream.close()
        self.socket.close()

    def receive(self, *kinds: int) -> tuple[int, bytes]:
        """Type and body of the next message of one of these *kinds*."""
        while len(header := self._stream.read(HEADER.size)) == HEADER.size:
            _, kind, length, xid = HEADER.unpack(header)
            body = self._stream.read(length - HEADER.size)
            if kind in kinds:
                return kind, body
            if kind == ECHO_REQUEST:
                self.socket.sendall(HEADER.pack(6, ECHO_REPLY, length, xid) + body)
        raise ConnectionResetError("the switch has closed the connection")

    def dump(self, what: int, question: bytes, length_at: int = 0) -> list[bytes]:
        self.socket.sendall(message(MULTIPART_REQUEST, struct.pack("!H6x", what) + question))
        records: list[bytes] = []
        while True:
            kind, body = self.receive(MULTIPART_REPLY, ERROR)
            if kind == ERROR:
                raise OSError(f"the switch refuses the request {what} with the error {body[:4].hex()}")
            records += split(body[8:], length_at)
            if not body[3] & 1:  # no more follow
                return records

    def flows(self, table: int = ALL_TABLES) -> list[bytes]:
        return self.dump(FLOW_DESC, struct.pack("!B3xII20x", table, ANY, ANY) + MATCH_ALL)

    def ports(self) -> list[bytes]:
        return self.dump(PORT_DESC, struct.pack("!I4x", ANY), length_at=4)

    def tlv_map(self) -> bytes:
        self.socket.sendall(message(EXPERIMENTER, struct.pack("!II", NICIRA, TLV_REQUEST)))
        return self.receive(EXPERIMENTER)[1][24:]


def add_flow(table: int, priority: int, idle: int, hard: int, flags: int, importance: int, cookie: int, rest: bytes) -> bytes:
    """*rest*: match and instructions."""
    return message(FLOW_MOD, struct.pack("!Q8xBxHHHIIIHH", cookie, table, idle, hard, priority, ANY, ANY, ANY, flags, importance) + rest)


def flow_mod(flow: bytes) -> bytes:
    """ofp_flow_desc is a head of 24 bytes, match, statistics and instructions."""

    def after(start: int) -> int:
        return start + (int.from_bytes(flow[start + 2 : start + 4], "big") + 7) // 8 * 8

    table, priority, idle, hard, flags, importance, cookie = struct.unpack_from("!4xBxHHHHHQ", flow)
    statistics = after(24)
    return add_flow(table, priority, idle, hard, flags, importance, cookie, flow[24:statistics] + flow[after(statistics) :])


def group_mod(group: bytes) -> bytes:
    return message(GROUP_MOD, bytes(2) + group[2:12] + struct.pack("!I", ANY) + group[16:])


def meter_mod(meter: bytes) -> bytes:
    return message(METER_MOD, bytes(2) + meter[2:])


def save() -> None:
    """The file begins with the ports, as echo replies, which a switch ignores. A barrier ends it."""
    bridge = Bridge(SAVE_TIMEOUT)
    if bridge.flows(MARKER_TABLE) and not any(flow[4] not in (0, MARKER_TABLE) for flow in bridge.flows()):
        return  # neither ovn-controller nor a restore has given it flows
    messages = [
        *(message(ECHO_REPLY, port[:4] + port[16:32]) for port in bridge.ports()),
        message(EXPERIMENTER, struct.pack("!II8x", NICIRA, TLV_MOD) + bridge.tlv_map()),
        *map(meter_mod, bridge.dump(METER_DESC, struct.pack("!I4x", ANY))),
        *map(group_mod, bridge.dump(GROUP_DESC, struct.pack("!I4x", ALL_GROUPS))),
        *map(flow_mod, bridge.flows()),
        message(BARRIER_REQUEST),
    ]
    (new := Path(f"{SAVED}.new")).write_bytes(b"".join(messages))
    new.replace(SAVED)


def read_saved() -> tuple[dict[bytes, bytes], bytes]:
    """Names of ports by number, and the messages. Raises ``OSError`` and ``ValueError``."""
    if time.time() - SAVED.stat().st_mtime > MAX_AGE:
        raise ValueError(f"it is older than {MAX_AGE // 60} minutes")
    data = SAVED.read_bytes()
    messages = list(split(data, length_at=2))
    if messages[-1:] != [message(BARRIER_REQUEST)]:
        raise ValueError("it is damaged")
    return {each[8:12]: each[12:] for each in messages if each[1] == ECHO_REPLY}, data


def connect_when_there(pid: str) -> Bridge:
    for _ in events([str(BRIDGE.parent), pid]):
        while True:
            try:
                return Bridge()
            except ConnectionRefusedError:  # between its bind() and listen()
                time.sleep(0.05)
                if has_ended(pid):
                    break
            except FileNotFoundError:
                break
    raise ProcessLookupError("the switch has ended")


def restore(pid: str) -> bool:
    ports, messages, problem = dict[bytes, bytes](), b"", ""
    try:
        ports, messages = read_saved()
    except FileNotFoundError:
        pass
    except (OSError, ValueError) as error:
        problem = str(error)
    bridge = connect_when_there(pid)
    if any(ports.get(port[:4], port[16:32]) != port[16:32] for port in bridge.ports()):
        messages, problem = b"", "the ports of br-int have other numbers now"
    if messages or problem:
        SAVED.unlink()  # first: should they crash the switch, the next one starts without them
    if problem:
        print(f"{SAVED} is not restored: {problem}", file=sys.stderr)
    bridge.socket.sendall(add_flow(MARKER_TABLE, 0, 0, 0, SEND_FLOW_REM, 0, MARKER_COOKIE, MATCH_ALL))
    # The switch stops reading while its errors are not read, so another process writes.
    if (writer := os.fork()) == 0:
        try:
            bridge.socket.sendall(messages or message(BARRIER_REQUEST))
        finally:
            os._exit(0)
    refused = 0
    while bridge.receive(ERROR, BARRIER_REPLY)[0] == ERROR:
        refused += 1
    os.waitpid(writer, 0)
    if refused:
        print(f"the switch has refused {refused} of the saved flows, groups and meters", file=sys.stderr)
    return bool(messages) and not refused


def await_replaced() -> None:
    bridge = Bridge()
    bridge.socket.sendall(message(GET_CONFIG))
    flags = bridge.receive(CONFIG_REPLY)[1][:2]  # the agent says in them how the bridge treats fragments
    bridge.socket.sendall(message(SET_CONFIG, flags + struct.pack("!H", 128)))  # with a miss_send_len it is told of removed flows
    if bridge.flows(MARKER_TABLE):
        while bridge.receive(FLOW_REMOVED)[1][8:16] != struct.pack("!Q", MARKER_COOKIE):
            pass


def main(command: str, pid: str = "") -> int:
    try:
        if command == "restore":
            return 0 if restore(pid) else 1
        if command == "save":
            save()
        else:
            await_replaced()
    except OSError as error:
        if command == "save":
            print(f"the flows of br-int are not saved: {error}", file=sys.stderr)
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
