"""Finds the DNS messages in the packets that go to a Pod: in datagrams, in their fragments, and in TCP streams. Pure."""

from __future__ import annotations

import socket
import struct
from collections import OrderedDict
from dataclasses import dataclass
from typing import NamedTuple

MAX_STREAMS = 32  # TCP connections and fragmented datagrams of one Pod that are followed at once
_ETHERNET, _UDP_HEADER, _IPV6_HEADER = 14, 8, 40
_IPV6, _IPV6_FRAGMENT = b"\x86\xdd", 44
_SYN = 0x02
_SEQUENCES = 2**32


class OutOfOrderError(Exception):
    """An earlier segment is missing. The Pod must not get this one yet, or it could complete a response that we have not read."""


class _Packet(NamedTuple):
    """*offset* and *has_more* are those of a fragment, which belongs to the datagram *identification*."""

    source: bytes
    protocol: int
    payload: bytes
    identification: int = 0
    offset: int = 0
    has_more: bool = False


@dataclass(slots=True)
class _Stream:
    """*position* is that of the next byte: a sequence number, or an offset in a datagram."""

    position: int
    unread: bytes = b""


class Reassembler:
    """Follows the packets for one Pod."""

    def __init__(self) -> None:
        self._streams: OrderedDict[tuple[bytes, int, int], _Stream] = OrderedDict()

    def messages(self, frame: bytes) -> list[bytes]:
        """Returns the messages that *frame* completes. Raises ``OutOfOrderError``."""
        try:
            packet = _ipv6(frame[_ETHERNET:]) if frame[12:_ETHERNET] == _IPV6 else _ipv4(frame[_ETHERNET:])
            if packet.protocol == socket.IPPROTO_TCP:
                return [] if packet.offset else self._from_segment(packet)
        except (struct.error, IndexError):
            return []
        if packet.offset or packet.has_more:
            return self._from_fragment(packet)
        return [packet.payload[_UDP_HEADER:]]

    def _from_fragment(self, packet: _Packet) -> list[bytes]:
        """Only the userspace datapath hands on fragments, and it has sorted them."""
        key = (packet.source, packet.protocol, packet.identification)
        datagram = self._stream(key, 0)
        if packet.offset != datagram.position:
            return []
        datagram.unread += packet.payload
        datagram.position += len(packet.payload)
        if packet.has_more:
            return []
        del self._streams[key]
        return [datagram.unread[_UDP_HEADER:]]

    def _from_segment(self, packet: _Packet) -> list[bytes]:
        client_port, sequence, header_words, flags = struct.unpack_from("!2xHI4xBB", packet.payload)
        data = packet.payload[4 * (header_words >> 4) :]
        key = (packet.source, packet.protocol, client_port)
        if flags & _SYN:
            self._streams.pop(key, None)
            sequence += 1
        elif not data:
            return []
        stream = self._stream(key, sequence)
        repeated = (stream.position - sequence) % _SEQUENCES
        if repeated >= _SEQUENCES // 2:
            raise OutOfOrderError
        stream.unread += data[repeated:]
        stream.position += len(data[repeated:])
        return _take_messages(stream)

    def _stream(self, key: tuple[bytes, int, int], position: int) -> _Stream:
        """Returns the stream *key*. One that is not known begins at *position*."""
        stream = self._streams.setdefault(key, _Stream(position))
        self._streams.move_to_end(key)
        if len(self._streams) > MAX_STREAMS:
            self._streams.popitem(last=False)
        return stream


def _take_messages(stream: _Stream) -> list[bytes]:
    """Over TCP, each message follows two bytes with its length."""
    messages = []
    while len(stream.unread) >= (end := 2 + int.from_bytes(stream.unread[:2], "big")):
        messages.append(stream.unread[2:end])
        stream.unread = stream.unread[end:]
    return messages


def _ipv4(packet: bytes) -> _Packet:
    length, identification, fragment, protocol, source = struct.unpack_from("!2xHHHxB2x4s", packet)
    payload = packet[4 * (packet[0] & 0x0F) : length]
    return _Packet(source, protocol, payload, identification, offset=8 * (fragment & 0x1FFF), has_more=bool(fragment & 0x2000))


def _ipv6(packet: bytes) -> _Packet:
    length, protocol, source = struct.unpack_from("!4xHBx16s", packet)
    payload = packet[_IPV6_HEADER : _IPV6_HEADER + length]
    if protocol != _IPV6_FRAGMENT:
        return _Packet(source, protocol, payload)
    protocol, fragment, identification = struct.unpack_from("!BxHI", payload)
    return _Packet(source, protocol, payload[8:], identification, offset=fragment & 0xFFF8, has_more=bool(fragment & 1))
