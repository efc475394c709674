"""Ethernet frames that tell neighbours where an address is, and IP fragments."""

from __future__ import annotations

import ipaddress
import random
import struct
from collections.abc import Iterator

__all__ = ["ETHERTYPE_IPV6", "advertisement", "fragments", "gratuitous_arp", "location"]

ARP, RARP, ETHERTYPE_IPV6 = 0x0806, 0x8035, 0x86DD
_ICMPV6, _IPV6_FRAGMENT = 58, 44
_ETHERNET_HEADER, _IPV6_HEADER, _FRAGMENT_HEADER = 14, 40, 8
_MORE_FRAGMENTS = 0x2000
_BROADCAST, _ALL_NODES = b"\xff" * 6, bytes.fromhex("333300000001")
_ADVERTISEMENT, _OVERRIDE, _TARGET_LINK_LAYER = 136, 0x20000000, 2


def gratuitous_arp(mac: bytes, address: bytes) -> bytes:
    """Returns an ARP announcement (RFC 5227)."""
    return _BROADCAST + mac + struct.pack("!HHHBBH", ARP, 1, 0x0800, 6, 4, 1) + mac + address + bytes(6) + address


def location(mac: bytes) -> bytes:
    """Returns a RARP request, as hypervisors send after a migration. Switches learn where *mac* is, and hosts ignore it."""
    return _BROADCAST + mac + struct.pack("!HHHBBH", RARP, 1, 0x0800, 6, 4, 3) + 2 * (mac + bytes(4))


def advertisement(mac: bytes, address: bytes, source: bytes = b"") -> bytes:
    """Returns an unsolicited neighbour advertisement, by default from the link-local address of *mac*."""
    source = source or b"\xfe\x80" + bytes(6) + bytes([mac[0] ^ 2]) + mac[1:3] + b"\xff\xfe" + mac[3:]  # RFC 4291, appendix A
    rest = struct.pack("!I", _OVERRIDE) + address + bytes([_TARGET_LINK_LAYER, 1]) + mac
    packet = icmpv6(_ADVERTISEMENT, source, ipaddress.IPv6Address("ff02::1").packed, rest)
    return _ALL_NODES + mac + struct.pack("!H", ETHERTYPE_IPV6) + packet


def icmpv6(kind: int, source: bytes, target: bytes, rest: bytes) -> bytes:
    """An IPv6 packet of neighbour discovery (RFC 4861): type *kind*, code 0, and *rest* behind the checksum."""
    length = 4 + len(rest)
    sum_of = source + target + struct.pack("!II", length, _ICMPV6) + struct.pack("!BBH", kind, 0, 0) + rest
    message = struct.pack("!BBH", kind, 0, _checksum(sum_of)) + rest
    return struct.pack("!IHBB", 6 << 28, length, _ICMPV6, 255) + source + target + message


def fragments(frame: bytes, mtu: int) -> list[bytes]:
    """Returns the IP packet in an untagged *frame* as fragments of at most *mtu* bytes; the frame itself if it fits, or *mtu* is 0."""
    ethernet, packet = frame[:_ETHERNET_HEADER], frame[_ETHERNET_HEADER:]
    if not mtu or len(packet) <= mtu:
        return [frame]
    split = _ipv6_fragments if packet[0] >> 4 == 6 else _ipv4_fragments
    return [ethernet + fragment for fragment in split(packet, mtu)]


def _ipv4_fragments(packet: bytes, mtu: int) -> Iterator[bytes]:
    header = bytearray(packet[: 4 * (packet[0] & 0x0F)])
    for offset, piece, has_more in _pieces(packet[len(header) :], mtu - len(header)):
        struct.pack_into("!H", header, 2, len(header) + len(piece))
        struct.pack_into("!H", header, 6, offset // 8 | (_MORE_FRAGMENTS if has_more else 0))
        struct.pack_into("!H", header, 10, 0)
        struct.pack_into("!H", header, 10, _checksum(bytes(header)))
        yield bytes(header) + piece


def _ipv6_fragments(packet: bytes, mtu: int) -> Iterator[bytes]:
    header, protocol = bytearray(packet[:_IPV6_HEADER]), packet[6]
    identification = random.getrandbits(32)
    for offset, piece, has_more in _pieces(packet[_IPV6_HEADER:], mtu - _IPV6_HEADER - _FRAGMENT_HEADER):
        struct.pack_into("!HB", header, 4, _FRAGMENT_HEADER + len(piece), _IPV6_FRAGMENT)
        yield bytes(header) + struct.pack("!BxHI", protocol, offset | has_more, identification) + piece


def _pieces(payload: bytes, room: int) -> Iterator[tuple[int, bytes, bool]]:
    """Yields each piece with its offset, and whether more follow."""
    size = room - room % 8
    for offset in range(0, len(payload), size):
        yield offset, payload[offset : offset + size], offset + size < len(payload)


def _checksum(data: bytes) -> int:
    """RFC 1071, of an even number of bytes."""
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF
