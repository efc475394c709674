"""Renews an IPv4 lease in place of a DHCP client that was stopped (RFC 2131, section 4.4.5). It never changes an address. Blocking.

It uses a packet socket: that needs no privileged port, and no firewall is in its way.
"""

from __future__ import annotations

import ctypes
import os
import select
import socket
import struct
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

TIMEOUT = 4.0  # seconds for an answer
_SERVER, _CLIENT, _IPV4, _ALL = 67, 68, 0x0800, 0x0003
_HOST_NAME, _LEASE_TIME, _TYPE, _VENDOR, _CLIENT_ID, _USER_CLASS, _FQDN, _END = 12, 51, 53, 60, 61, 77, 81, 255
_REQUEST, _ACK, _NAK = b"\3", b"\5", b"\6"
_COOKIE, _OPTIONS = bytes([99, 130, 83, 99]), 240
_SO_ATTACH_FILTER = 26
# Lets UDP from port 67 or 68 through: code, jump if true, jump if false, value (linux/filter.h).
_FILTER = (
    *((0x30, 0, 0, 9), (0x15, 0, 5, socket.IPPROTO_UDP), (0xB1, 0, 0, 0), (0x48, 0, 0, 0), (0x15, 1, 0, _SERVER), (0x15, 0, 1, _CLIENT)),
    *((0x06, 0, 0, 0xFFFF), (0x06, 0, 0, 0)),
)


class LeaseRefused(Exception):
    """The server does not let the node keep the address."""


def identity(client_id: bytes, host_name: str = "") -> bytes:
    """The options by which a server knows a client."""
    return _encoded({_TYPE: _REQUEST, _CLIENT_ID: client_id, _HOST_NAME: host_name.encode()})


def overhear_identity(nic: str, renew: Callable[[], None]) -> bytes:
    """The same from the request that the host's client sends through *nic* after *renew*; empty if it sends none. Raises ``OSError``."""
    found, transaction = b"", b""
    with _listening(nic, _ALL) as link:
        renew()
        for sent, message, options in _messages(link):
            if sent and options.get(_TYPE) == _REQUEST and message[28:34] == link.getsockname()[4]:
                kept = {code: options.get(code, b"") for code in (_TYPE, _CLIENT_ID, _HOST_NAME, _FQDN, _VENDOR, _USER_CLASS)}
                found, transaction = _encoded(kept), message[4:8]
            elif message[4:8] == transaction:  # the answer: the client is done with the NIC
                break
    return found


def renew(device: str, mac: str, address: bytes, options: bytes) -> int:
    """Returns the seconds for which *address* is leased now. Raises ``LeaseRefused``, or ``OSError`` without an answer."""
    transaction = os.urandom(4)
    request = struct.pack("!4B4s4x4s12x16s192x", 1, 1, 6, 0, transaction, address, bytes.fromhex(mac.replace(":", "")))
    request = (request + _COOKIE + options + bytes([_END])).ljust(300, b"\0")
    udp = struct.pack("!4H", _CLIENT, _SERVER, 8 + len(request), 0) + request
    header = struct.pack("!BBH4xBBH4s4s", 0x45, 0, 20 + len(udp), 64, socket.IPPROTO_UDP, 0, address, b"\xff" * 4)
    checksum = struct.pack("!H", -sum(struct.unpack("!10H", header)) % 0xFFFF)
    with _listening(device, _IPV4) as link:
        link.sendto(header[:10] + checksum + header[12:] + udp, (device, _IPV4, 0, 0, b"\xff" * 6))
        refused = False
        for _, message, answer in _messages(link):
            if message[4:8] != transaction:
                continue
            if answer.get(_TYPE) == _ACK and message[16:20] == address and len(answer.get(_LEASE_TIME, b"")) == 4:
                return int.from_bytes(answer[_LEASE_TIME])
            refused = refused or answer.get(_TYPE) == _NAK  # another server may still agree
    raise LeaseRefused if refused else TimeoutError


@contextmanager
def _listening(device: str, protocol: int) -> Iterator[socket.socket]:
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, 0) as link:
        program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in _FILTER))
        link.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(_FILTER), ctypes.addressof(program)))
        link.bind((device, protocol))
        yield link


def _messages(link: socket.socket) -> Iterator[tuple[bool, bytes, dict[int, bytes]]]:
    """For ``TIMEOUT`` seconds of waiting, each DHCP message: whether this node sent it, its bytes, and its options."""
    left = TIMEOUT
    while left > 0:
        began = time.monotonic()
        if not select.select([link], [], [], left)[0]:
            return
        left -= min(max(time.monotonic() - began, 0.001), 1.0)  # more is likely time in which this thread did not run
        packet, (_, protocol, direction, *_) = link.recvfrom(1 << 16)
        message = packet[(packet[0] & 0xF) * 4 + 8 :]
        if protocol == _IPV4 and message[_OPTIONS - 4 : _OPTIONS] == _COOKIE:
            yield direction == socket.PACKET_OUTGOING, message, _decoded(message[_OPTIONS:])


def _encoded(options: dict[int, bytes]) -> bytes:
    return b"".join(bytes([code, len(value)]) + value for code, value in options.items() if 0 < len(value) < 256)


def _decoded(data: bytes) -> dict[int, bytes]:
    options = {}
    while len(data := data.lstrip(b"\0")) >= 2 and data[0] != _END:
        options[data[0]], data = data[2 : 2 + data[1]], data[2 + data[1] :]
    return options
