"""Netlink requests, one at a time, with the kernel's own words for a refusal. Raw, because a pod may have thousands of addresses."""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Iterator

from ovnloom.agent.uplink.rtnetlink import Device, Message, attribute, attributes
from ovnloom.agent.uplink.rtnetlink import Netlink as LinkReader
from ovnloom.core.base import net

NETFILTER = 12  # NETLINK_NETFILTER
NESTED = 0x8000  # NLA_F_NESTED

_REQUEST, _ACK, _DUMP = 0x1, 0x4, 0x300
_ERROR, _DONE, _INTERRUPTED = 2, 3, 0x10
_SOL_NETLINK, _CAP_ACK, _EXT_ACK = 270, 10, 11
_ERROR_TEXT = 1  # NLMSGERR_ATTR_MSG
_GONE = (errno.ESRCH, errno.ENOENT, errno.EADDRNOTAVAIL, errno.ENODEV)


class Netlink:
    """A socket in the network namespace of the calling thread. ``writes`` counts the changes that it has made."""

    def __init__(self, protocol: int = socket.NETLINK_ROUTE) -> None:
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol)
        self._socket.setsockopt(_SOL_NETLINK, _CAP_ACK, 1)
        self._socket.setsockopt(_SOL_NETLINK, _EXT_ACK, 1)
        self.writes = 0
        self._interrupted = False

    def close(self) -> None:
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
        request, size = pack(message), len(message.header)
        self._socket.send(struct.pack("=IHHII", 16 + len(request), request_type, _REQUEST | flags, 0, 0) + request)
        self._interrupted = False
        while True:
            packet, offset = self._socket.recv(1 << 16), 0
            while offset < len(packet):
                length, answer_type, answer_flags = struct.unpack_from("=IHH", packet, offset)
                body, offset = packet[offset + 16 : offset + length], offset + ((length + 3) & ~3)
                self._interrupted |= bool(answer_flags & _INTERRUPTED)
                if answer_type not in (_ERROR, _DONE):
                    yield unpack(body, size)
                    continue
                if code := -struct.unpack_from("=i", body)[0]:
                    reason = dict(attributes(body[20:])).get(_ERROR_TEXT, b"")  # behind the code and the request's header
                    raise OSError(code, reason.rstrip(b"\0").decode(errors="replace") or os.strerror(code))
                return


class Links:
    """The pod's interfaces as they are now."""

    def __init__(self) -> None:
        with LinkReader() as reader:
            self.by_name: dict[str, Device] = {device.name: device for device in reader.devices()}
        self.names = {device.index: name for name, device in self.by_name.items()}

    def index(self, name: str) -> int:
        """Raises ``OSError``."""
        if name not in self.by_name:
            raise OSError(errno.ENODEV, f"the pod has no interface {name}")
        return self.by_name[name].index


def pack(message: Message) -> bytes:
    return message.header + b"".join(attribute(kind, value) for kind, value in message.attributes)


def unpack(body: bytes, header_size: int) -> Message:
    return Message(body[:header_size], tuple(attributes(body[header_size:])))


def family_of(text: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in text else socket.AF_INET


def address_bytes(text: str) -> bytes:
    """Of an address, or of the first one of a block."""
    return socket.inet_pton(family_of(text), text.partition("/")[0])


def address_text(packed: bytes) -> str:
    """In the normal form of ``core.net``; empty if *packed* is."""
    return str(net.Address(4 if len(packed) == 4 else 6, int.from_bytes(packed, "big"))) if packed else ""


def prefix_length(block: str) -> int:
    return int(block.partition("/")[2] or 0)
