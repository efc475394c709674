"""Flows as IPFIX messages (RFC 7011), with information elements of the IANA registry. Pure."""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from ovnloom.plugins.flows.model import Flow

RECORDS = 16  # in a message, which then fits any MTU
_PROTOCOLS = {"tcp": 6, "udp": 17, "sctp": 132}
# protocolIdentifier, destinationTransportPort, packetDeltaCount, deltaFlowCount, flowStartMilliseconds, flowEndMilliseconds,
# forwardingStatus
_COMMON = ((4, 1), (11, 2), (2, 8), (3, 8), (152, 8), (153, 8), (89, 1))
_TEMPLATES = {4: ((8, 4), (12, 4), *_COMMON), 6: ((27, 16), (28, 16), *_COMMON)}
_FORWARDED, _DROPPED, _DROPPED_FOR = 64, 128, {"policy": 129, "no route": 131}  # RFC 7270, 4.12


def target(text: str) -> tuple[str, int]:
    """Raises ``ValueError``."""
    with suppress(ValueError):
        parts = urlsplit(f"//{text}")
        if parts.port and parts.netloc == text:
            return str(ip_address(parts.hostname or "")), parts.port
    raise ValueError(f"{text[:60]!r} is not an address with a UDP port; write it like 192.0.2.9:4739 or [2001:db8::9]:4739")


class Encoder:
    """Each message has its template, so a collector that restarts misses nothing."""

    def __init__(self) -> None:
        self._sequence = 0

    def messages(self, flows: Sequence[Flow], now: float) -> Iterator[bytes]:
        for version, fields in _TEMPLATES.items():
            records = [
                _record(flow, version) for flow in flows if (":" in flow.source.address) == (version == 6) and flow.protocol != "arp"
            ]
            template = b"".join(struct.pack("!HH", *pair) for pair in ((256 + version, len(fields)), *fields))
            for start in range(0, len(records), RECORDS):
                some = records[start : start + RECORDS]
                body = _set(2, template) + _set(256 + version, b"".join(some))
                yield struct.pack("!HHIII", 10, 16 + len(body), int(now), self._sequence, 1) + body
                self._sequence = (self._sequence + len(some)) % 2**32


def _set(number: int, content: bytes) -> bytes:
    return struct.pack("!HH", number, 4 + len(content)) + content


def _record(flow: Flow, version: int) -> bytes:
    protocol = {**_PROTOCOLS, "icmp": 1 if version == 4 else 58}.get(flow.protocol) or int(flow.protocol)
    status = _DROPPED_FOR.get(flow.reason, _DROPPED) if flow.verdict == "dropped" else _FORWARDED
    addresses = ip_address(flow.source.address).packed + ip_address(flow.destination.address).packed
    packets, connections = (flow.count, 1) if flow.verdict == "dropped" else (0, flow.count)  # what passes is not counted in packets
    times = int(flow.first * 1000), int(flow.time * 1000)
    return addresses + struct.pack("!BHQQQQB", protocol, flow.port, packets, connections, *times, status)
