"""Ethernet frames that tell neighbours where an address is."""

from __future__ import annotations

import ipaddress
import struct

__all__ = ["ETHERTYPE_IPV6", "advertisement", "gratuitous_arp", "location"]

ARP, RARP, ETHERTYPE_IPV6 = 0x0806, 0x8035, 0x86DD
_ICMPV6 = 58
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


def _checksum(data: bytes) -> int:
    """RFC 1071, of an even number of bytes."""
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF
