"""What a node reports: samples, read from the packets that its switch copies to the agent."""

from __future__ import annotations

import re
import socket
import struct
from collections.abc import Mapping
from enum import IntEnum
from typing import Annotated, NamedTuple

import msgspec

from ovnloom.sdk.pipeline import releases as ovn

GROUP = "flows.ovnloom.io"
MAX_SAMPLES = 5_000  # different ones in a report
PROTOCOLS = {1: "icmp", 6: "tcp", 17: "udp", 58: "icmp", 132: "sctp"}
ARP = 0  # in place of an IP protocol
_WITH_PORTS, _TCP, _IPV6_FRAGMENT = (6, 17, 132), 6, 44
_DHCP_CLIENTS = ((17, 68), (17, 546))  # protocol and port
_FIN_OR_RST = 0b101
_ICMPV6, _DISCOVERY = 58, range(133, 138)
_REPLY, _INVALID, _DNAT = 1 << 3, 1 << 4, 1 << 7  # of ct_state
_UDP_HEADER = 8  # bytes
_LABEL = r"[a-z0-9_]([-a-z0-9_]{0,61}[a-z0-9])?"
_DOMAIN = re.compile(rf"({_LABEL}\.)+(?![0-9]+$){_LABEL}")  # no wildcard, and no address

Port = Annotated[int, msgspec.Meta(ge=0, le=65535)]
Text = Annotated[str, msgspec.Meta(max_length=320)]


class Point(IntEnum):
    """Where in OVN's pipeline a packet was sampled."""

    DEPARTURE = 1
    ARRIVAL = 2
    EGRESS_ACL = 3
    INGRESS_ACL = 4
    SENDER_SECURITY = 5
    RECEIVER_SECURITY = 6
    NO_ENDPOINTS = 7
    NO_ROUTE = 8
    ROUTER_POLICY = 9
    UNKNOWN_MAC = 10
    INVALID = 11
    NEXT_HOP = 12  # a router has to resolve it


class Sample(msgspec.Struct, frozen=True, array_like=True):
    """*cookie* begins the UUID of the logical flow that decided. *vip* is what the sender asked for, if a load balancer has replaced it.

    *ofport* and *sender* (``NAMESPACE/POD``) are set where port security has found that the source address cannot be trusted.
    *audited*: the packet passed, but audited policies would drop it, by the logical flow *audit_cookie*.
    *domain* is the name of the destination in a DNS answer that the sender's port received for the address *asker*.

    New fields go last: a collector of an earlier release skips them.
    """

    point: Point
    datapath: int
    source: Text
    destination: Text
    protocol: Annotated[int, msgspec.Meta(ge=0, le=255)]
    port: Port = 0
    cookie: int = 0
    vip: Text = ""
    vip_port: Port = 0
    mac: Text = ""  # to which an arriving frame is sent
    ofport: int = 0
    sender: Text = ""
    audited: bool = False
    audit_cookie: int = 0
    domain: Text = ""
    asker: Text = ""


class PodPort(NamedTuple):
    """A logical port. OVN may give its number to a later Pod, which then has another *mac*."""

    datapath: int
    number: int
    mac: bytes


class DnsReply(NamedTuple):
    port: PodPort
    asker: str
    message: bytes


class Report(msgspec.Struct, array_like=True):
    """Samples with their counts, and how many were *lost* to the node's limits since the last report."""

    samples: Annotated[list[tuple[Sample, Annotated[int, msgspec.Meta(ge=1, le=2**32)]]], msgspec.Meta(max_length=MAX_SAMPLES)]
    lost: Annotated[int, msgspec.Meta(ge=0)] = 0


def read(metadata: Mapping[str, int], frame: bytes) -> Sample | None:
    """Returns ``None`` for what says nothing about who asked whom: replies, the ends of connections, and frames that are cut off."""
    sampled_at = Point(metadata[ovn.SCRATCH])
    state = metadata.get("ct_state", 0)
    try:
        source, destination, protocol, payload = _headers(frame)
        port = struct.unpack_from("!2xH", payload)[0] if protocol in _WITH_PORTS else 0
        if _is_ignored(sampled_at, state, protocol, payload):
            return None
    except (struct.error, IndexError):
        return None
    version = 4 if len(source) == 4 else 6
    point = _reported_point(sampled_at, state, metadata, version)
    if point is None:
        return None
    if point is Point.ARRIVAL and metadata.get(ovn.FLAGS, 0) & ovn.LOOPBACK:
        if (protocol, port) in _DHCP_CLIENTS:  # OVN's own reply
            return None
        source = destination  # a Pod has asked itself through a Service
    vip, vip_port = "", 0
    if state & _DNAT and point in (Point.DEPARTURE, Point.EGRESS_ACL):
        vip, vip_port = _original_destination(metadata, version)
    audited = point in (Point.DEPARTURE, Point.ARRIVAL) and bool(metadata.get(ovn.STAGE_BITS, 0) & ovn.AUDIT_PASS)
    return Sample(
        point=point,
        datapath=metadata.get(ovn.DATAPATH, 0),
        source=_text(source),
        destination=_text(destination),
        protocol=protocol,
        port=port,
        cookie=metadata.get(ovn.OBSERVATION_POINT, 0),
        vip=vip,
        vip_port=vip_port,
        mac=frame[:6].hex(":") if point in (Point.ARRIVAL, Point.INGRESS_ACL) else "",
        ofport=metadata.get("in_port", 0) if point is Point.SENDER_SECURITY else 0,
        audited=audited,
        audit_cookie=metadata.get(ovn.AUDIT_RULE, 0) if audited else 0,
    )


def sending_port(metadata: Mapping[str, int], frame: bytes) -> PodPort:
    return PodPort(metadata.get(ovn.DATAPATH, 0), metadata.get(ovn.INPORT, 0), frame[6:12])


def is_dns_reply(metadata: Mapping[str, int]) -> bool:
    """Says whether a copy is that of a DNS reply. No other reply that passes is copied."""
    return metadata.get(ovn.SCRATCH) == Point.ARRIVAL and bool(metadata.get("ct_state", 0) & _REPLY)


def read_dns_reply(metadata: Mapping[str, int], frame: bytes) -> DnsReply | None:
    """Returns ``None`` if the headers are cut off."""
    try:
        _, destination, _, datagram = _headers(frame)
    except (struct.error, IndexError):
        return None
    port = PodPort(metadata.get(ovn.DATAPATH, 0), metadata.get(ovn.OUTPORT, 0), frame[:6])
    return DnsReply(port, _text(destination), datagram[_UDP_HEADER:])


def is_domain(name: str) -> bool:
    """Says whether *name* is safe to print, and means only itself in a policy."""
    return len(name) <= 253 and bool(_DOMAIN.fullmatch(name))


def _is_ignored(point: Point, state: int, protocol: int, payload: bytes) -> bool:
    """Returns whether the packet is a reply, the end of a connection, or neighbour discovery. Raises ``IndexError`` if it is cut off."""
    if state & _REPLY:
        return True
    if protocol == _TCP:
        return bool(payload[13] & _FIN_OR_RST)
    is_discovery = protocol == _ICMPV6 and payload[0] in _DISCOVERY
    return is_discovery and point is not Point.SENDER_SECURITY  # OVN floods it to ports that drop it


def _reported_point(sampled_at: Point, state: int, metadata: Mapping[str, int], version: int) -> Point | None:
    """Returns the point that says what became of the packet; ``None`` if a router only resolves its next hop."""
    if sampled_at is Point.NEXT_HOP:  # the last route of a Vpc leads to the router itself, so that its policies see all packets
        return Point.NO_ROUTE if _is_own_next_hop(metadata, version) else None
    if state & _INVALID and sampled_at in (Point.EGRESS_ACL, Point.INGRESS_ACL):
        return Point.INVALID
    return sampled_at


def _original_destination(metadata: Mapping[str, int], version: int) -> tuple[str, int]:
    """Returns the address and port that the connection had before DNAT."""
    field = "ct_nw_dst" if version == 4 else "ct_ipv6_dst"
    length = 4 if version == 4 else 16
    address = metadata.get(field, 0).to_bytes(length, "big")
    return _text(address), metadata.get("ct_tp_dst", 0)


def _is_own_next_hop(metadata: Mapping[str, int], version: int) -> bool:
    next_hop = [metadata.get(register) for register in ovn.NEXT_HOP[version]]
    own_address = [metadata.get(register) for register in ovn.OWN_ADDRESS[version]]
    return bool(next_hop[0]) and next_hop == own_address


def _headers(frame: bytes) -> tuple[bytes, bytes, int, bytes]:
    start = 18 if frame[12:14] == b"\x81\x00" else 14
    kind, packet = frame[start - 2 : start], frame[start:]
    if kind == b"\x08\x06":
        source, destination = struct.unpack_from("!14x4s6x4s", packet)
        return source, destination, ARP, b""
    if kind == b"\x08\x00":
        protocol, source, destination = struct.unpack_from("!9xB2x4s4s", packet)
        return source, destination, protocol, packet[4 * (packet[0] & 15) :]
    protocol, source, destination = struct.unpack_from("!6xBx16s16s", packet)
    payload = packet[40:]
    while protocol in (0, 43, _IPV6_FRAGMENT, 60):  # extension headers
        protocol, payload = payload[0], payload[8 if protocol == _IPV6_FRAGMENT else 8 * (payload[1] + 1) :]
    return source, destination, protocol, payload


def _text(address: bytes) -> str:
    return socket.inet_ntop(socket.AF_INET if len(address) == 4 else socket.AF_INET6, address)
