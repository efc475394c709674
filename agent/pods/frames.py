"""Parts of the frames that the agent writes itself."""

from __future__ import annotations

import struct

ARP, RARP, ETHERTYPE_IPV6 = 0x0806, 0x8035, 0x86DD
_ICMPV6 = 58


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
