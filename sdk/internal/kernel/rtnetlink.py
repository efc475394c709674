"""Raw rtnetlink(7) messages about links, addresses, routes and neighbours.

They stay raw so that an uplink moves all attributes, even unknown ones. Many requests go in one system call, so no Python code
runs between them. Only the standard library is used, because the switch's start script runs this too.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
import sys
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from types import TracebackType
from typing import NamedTuple

NEW_LINK, DELETE_LINK, GET_LINK = 16, 17, 18
NEW_ADDRESS, DELETE_ADDRESS, GET_ADDRESS = 20, 21, 22
NEW_ROUTE, DELETE_ROUTE, GET_ROUTE = 24, 25, 26
NEW_NEIGHBOUR, GET_NEIGHBOUR = 28, 30

_HEADER_SIZES = {NEW_LINK: 16, NEW_ADDRESS: 8, DELETE_ADDRESS: 8, NEW_ROUTE: 12, DELETE_ROUTE: 12, NEW_NEIGHBOUR: 12}  # bytes
_REQUEST, _ACK, _DUMP, REPLACE, EXCLUSIVE, CREATE = 0x1, 0x4, 0x300, 0x100, 0x200, 0x400
_NOOP, _ERROR, _DONE, _INTERRUPTED = 1, 2, 3, 0x10
_SOL_NETLINK, _CAP_ACK, _EXT_ACK = 270, 10, 11
NETFILTER, NESTED, _ERROR_TEXT = 12, 0x8000, 1  # NETLINK_NETFILTER, NLA_F_NESTED, NLMSGERR_ATTR_MSG
_GONE = (errno.ESRCH, errno.ENOENT, errno.EADDRNOTAVAIL, errno.ENODEV)
_MAX_PACKET = 1 << 17  # bytes in one system call: the socket's buffer takes no more
_TYPE_MASK = 0x3FFF  # an attribute's type without the flags NLA_F_NESTED and NLA_F_NET_BYTEORDER

IFLA_ADDRESS, IFLA_IFNAME, IFLA_MTU, IFLA_LINK, IFLA_MASTER, IFLA_LINKINFO, IFLA_IFALIAS, IFLA_GROUP = 1, 3, 4, 5, 10, 18, 20, 27
KIND, DATA = 1, 2  # in IFLA_LINKINFO
BOND_MODE, VLAN_ID = 1, 1  # in the data of these kinds


class Message(NamedTuple):
    """*header* is the fixed part behind the netlink header: ``struct rtmsg`` of a route, and so on. Attributes are (type, value)."""

    header: bytes
    attributes: tuple[tuple[int, bytes], ...] = ()

    def get(self, kind: int) -> bytes:
        return next((value for number, value in self.attributes if number == kind), b"")

    def without(self, *kinds: int) -> Message:
        return Message(self.header, tuple(pair for pair in self.attributes if pair[0] not in kinds))

    def with_attribute(self, kind: int, value: bytes) -> Message:
        return Message(self.header, (*self.without(kind).attributes, (kind, value)))


class Request(NamedTuple):
    """A *message* to send, with its type and ``NLM_F_`` flags."""

    kind: int
    message: Message
    flags: int = 0


@dataclass(frozen=True, slots=True)
class Device:
    """A network device. *kind* is that of ip-link(8): ``veth``, ``bond``, ``vlan``; empty for hardware. *master* is an index, or 0.

    *carrier* is false while the device is down. A VLAN interface has a *vlan_id*, and the index of its NIC in *parent*.
    """

    index: int
    name: str
    mac: str
    mtu: int
    up: bool
    carrier: bool = True
    loopback: bool = False
    kind: str = ""
    master: int = 0
    bond_mode: int = -1
    parent: int = 0
    vlan_id: int = 0
    alias: str = ""
    all_multicast: bool = False
    arp: bool = True
    group: int = 0


def parse(kind: int, body: bytes) -> Message:
    """Parses the *body* of a message of the type *kind*."""
    return unpack(body, _HEADER_SIZES[kind])


def pack(message: Message) -> bytes:
    return message.header + b"".join(attribute(kind, value) for kind, value in message.attributes)


def unpack(body: bytes, header_size: int) -> Message:
    return Message(body[:header_size], tuple(attributes(body[header_size:])))


def split(packet: bytes) -> Iterator[tuple[int, int, bytes]]:
    """The type, flags and body of each message."""
    offset = 0
    while offset + 16 <= len(packet):
        length, kind, flags = struct.unpack_from("=IHH", packet, offset)
        yield kind, flags, packet[offset + 16 : offset + length]
        offset += (length + 3) & ~3


def attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the type and value of each attribute in *data*."""
    while len(data) >= 4:
        length, kind = struct.unpack_from("=HH", data)
        if length < 4:
            return
        yield kind & _TYPE_MASK, data[4:length]
        data = data[(length + 3) & ~3 :]


def attribute(kind: int, value: bytes) -> bytes:
    """Packs one attribute."""
    return struct.pack("=HH", len(value) + 4, kind) + value + bytes(-len(value) % 4)


def u32(value: int) -> bytes:
    """Packs a number in the host's byte order."""
    return struct.pack("=I", value)


def number(value: bytes) -> int:
    """Unpacks a number in the host's byte order."""
    return int.from_bytes(value, sys.byteorder)


class Netlink:
    """Use it in a ``with`` block. It is bound to the network namespace of the thread that created it. ``writes`` counts changes."""

    def __init__(self, protocol: int = socket.NETLINK_ROUTE) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol)
        self._socket.setsockopt(_SOL_NETLINK, _CAP_ACK, 1)
        self._socket.setsockopt(_SOL_NETLINK, _EXT_ACK, 1)
        self._socket.bind((0, 0))
        self.writes, self._interrupted = 0, False

    def __enter__(self) -> Netlink:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self._socket.close()

    def dump(self, request_type: int, header: bytes) -> list[Message]:
        """All that the kernel has of a kind. The answers have a header of the same size as *header*."""
        while True:
            messages = list(self.stream(request_type, header))
            if not self._interrupted:
                return messages

    def stream(self, request_type: int, header: bytes) -> Iterator[Message]:
        """As ``dump``, one by one, and without a second try if something changes meanwhile. Read it to its end."""
        return self._ask(request_type, Message(header), _DUMP)

    def get(self, request_type: int, header: bytes) -> Message:
        [answer] = self._ask(request_type, Message(header), _ACK)
        return answer

    def write(self, request_type: int, message: Message, flags: int = 0) -> None:
        """Raises ``OSError``."""
        list(self._ask(request_type, message, flags | _ACK))
        self.writes += 1

    def delete(self, request_type: int, message: Message) -> None:
        """As ``write``, but what is gone already is no error."""
        try:
            self.write(request_type, message)
        except OSError as error:
            if error.errno not in _GONE:
                raise

    def _ask(self, request_type: int, message: Message, flags: int) -> Iterator[Message]:
        self._socket.send(_framed(Request(request_type, message, flags), 0))
        self._interrupted = False
        for kind, answer_flags, body in self._answers():
            self._interrupted |= bool(answer_flags & _INTERRUPTED)
            if kind not in (_ERROR, _DONE):
                yield unpack(body, len(message.header))
            elif any(body[:4]):
                raise _error(body)
            else:
                return

    def send(self, requests: Sequence[Request]) -> list[tuple[Request, OSError]]:
        """Sends all *requests*. One that the kernel refuses stops no other; the refused ones are returned."""
        refused = []
        for first, packet in _packets(requests):
            self._socket.send(packet)
            for kind, _, body in self._answers():
                if kind != _ERROR:
                    continue
                (position,) = struct.unpack_from("=I", body, 4 + 8)  # the request's header follows the error
                if position == _END:
                    break
                refused.append((requests[first + position], _error(body)))
        return refused

    def _answers(self) -> Iterator[tuple[int, int, bytes]]:
        while True:
            yield from split(self._socket.recv(1 << 18))

    def devices(self) -> list[Device]:
        return [_device(message) for message in self.dump(GET_LINK, bytes(16))]


_END = 0xFFFFFFFF  # the sequence number of the request that closes each packet


def _packets(requests: Sequence[Request]) -> Iterator[tuple[int, bytes]]:
    """Each packet with the position of its first request. A packet ends with a no-op, the only message that is acknowledged."""
    end = struct.pack("=IHHII", 16, _NOOP, _REQUEST | _ACK, _END, 0)
    first, packet = 0, b""
    for position, request in enumerate(requests):
        if packet and len(packet) + len(pack(request.message)) > _MAX_PACKET:
            yield first, packet + end
            first, packet = position, b""
        packet += _framed(request, position - first)
    if packet:
        yield first, packet + end


def _framed(request: Request, sequence: int) -> bytes:
    body = pack(request.message)
    return struct.pack("=IHHII", 16 + len(body), request.kind, _REQUEST | request.flags, sequence, 0) + body


def _error(body: bytes) -> OSError:
    code = -struct.unpack_from("=i", body)[0]
    reason = dict(attributes(body[20:])).get(_ERROR_TEXT, b"")  # the kernel's own words, behind the code and the request's header
    return OSError(code, _text(reason) or os.strerror(code))


def real_errors(refused: Iterable[tuple[Request, OSError]]) -> list[tuple[Request, OSError]]:
    """Leaves out harmless errors: what is added may already exist, and what is removed may be gone."""
    harmless = {errno.EEXIST, errno.ESRCH, errno.ENOENT, errno.EADDRNOTAVAIL}
    return [(request, error) for request, error in refused if error.errno not in harmless]


def _device(message: Message) -> Device:
    index, flags = struct.unpack_from("=iI", message.header, 4)
    link_info = dict(attributes(message.get(IFLA_LINKINFO)))
    kind = _text(link_info.get(KIND, b""))
    options = dict(attributes(link_info.get(DATA, b"")))
    return Device(
        index,
        _text(message.get(IFLA_IFNAME)),
        message.get(IFLA_ADDRESS).hex(":"),
        number(message.get(IFLA_MTU)),
        up=bool(flags & 0x1),
        carrier=bool(flags & 0x10000),
        loopback=bool(flags & 0x8),
        kind=kind,
        master=number(message.get(IFLA_MASTER)),
        bond_mode=number(options[BOND_MODE]) if kind == "bond" and BOND_MODE in options else -1,
        parent=number(message.get(IFLA_LINK)),
        vlan_id=number(options.get(VLAN_ID, b"")) if kind == "vlan" else 0,
        alias=_text(message.get(IFLA_IFALIAS)),
        all_multicast=bool(flags & 0x200),
        arp=not flags & 0x80,
        group=number(message.get(IFLA_GROUP)),
    )


def _text(value: bytes) -> str:
    return value.rstrip(b"\0").decode(errors="replace")
