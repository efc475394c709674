"""Routes as netlink messages."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.core.desired.host import Route
from ovnloom.core.desired.pod_network import LOCAL_TABLE, NextHop, PodRoute
from ovnloom.sdk.internal.kernel.rtnetlink import (
    GET_ROUTE,
    Message,
    Netlink,
    attribute,
    attributes,
    number,
    u32,
)
from ovnloom.sdk.internal.kernel.values import DEFAULT, Links, address_bytes, address_text, family_of, prefix_length, version
from ovnloom.sdk.internal.pod_values import block

_HEADER = struct.Struct("=8BI")  # struct rtmsg: family, lengths of destination and source, tos, table, protocol, scope, type, flags
_HOP = struct.Struct("=HBBi")  # struct rtnexthop: length, flags, weight - 1, index
_DESTINATION, _LINK, GATEWAY, _METRIC, _SOURCE, _METRICS, _HOPS, _TABLE, _VIA = 1, 4, 5, 6, 7, 8, 9, 15, 18
_LOCK, _MTU = 1, 2  # in _METRICS
_UNICAST, _UNREACHABLE, _ONLINK, _SCOPE_LINK = 1, 7, 4, 253
_CLONED = 0x200  # a cached path MTU or redirect
_DEFAULT_METRICS = {socket.AF_INET: 0, socket.AF_INET6: 1024}


class HeldRoute(NamedTuple):
    """A route in the kernel. *default_metric*: a new route to its destination replaces it. *message* deletes it, or adds it again."""

    route: PodRoute
    protocol: int
    default_metric: bool
    message: Message

    @property
    def has_gateway(self) -> bool:
        return any(map(self.message.get, (GATEWAY, _VIA, _HOPS)))

    def with_mtu(self, mtu: int) -> Message:
        return self.message.with_attribute(_METRICS, attribute(_MTU, u32(mtu)))


def read(netlink: Netlink, links: Links) -> Iterator[HeldRoute]:
    for family, metric in _DEFAULT_METRICS.items():
        for message in netlink.dump(GET_ROUTE, _HEADER.pack(family, *bytes(8))):
            own_family, length, _, _, _, protocol, _, route_type, flags = _HEADER.unpack(message.header)
            if own_family != family or flags & _CLONED or (table := number(message.get(_TABLE))) == LOCAL_TABLE:
                continue
            destination = address_text(message.get(_DESTINATION)) or ("0.0.0.0" if family == socket.AF_INET else "::")
            hops = sorted(_hops(message, flags, links), key=lambda hop: (hop.link, hop.gateway)) if route_type == _UNICAST else ()
            mtu = number(dict(attributes(message.get(_METRICS))).get(_MTU, b""))
            route = PodRoute(f"{destination}/{length}", tuple(hops), table, address_text(message.get(_SOURCE)), mtu)
            request = Message(message.header[:-4] + u32(flags & _ONLINK), message.attributes)  # other flags are states
            yield HeldRoute(route, protocol, number(message.get(_METRIC)) == metric, request)


def with_hops(route: Route) -> PodRoute:
    """Raises ``ValueError``."""
    destination = DEFAULT[version(route.gateway)] if route.destination == "default" else block(route.destination)
    return PodRoute(destination, (NextHop(route.link, route.gateway),), route.table, route.source, route.mtu)


def _hops(message: Message, flags: int, links: Links) -> Iterator[NextHop]:
    if not (packed := message.get(_HOPS)):
        yield NextHop(links.names.get(number(message.get(_LINK)), ""), address_text(message.get(GATEWAY)), 1, bool(flags & _ONLINK))
    while packed:
        length, flags, weight, index = _HOP.unpack_from(packed)
        gateway = dict(attributes(packed[_HOP.size : length])).get(GATEWAY, b"")
        yield NextHop(links.names.get(index, ""), address_text(gateway), weight + 1, bool(flags & _ONLINK))
        packed = packed[length:]


def encode(route: PodRoute, links: Links, protocol: int, *, lock_mtu: bool) -> Message:
    parts, flags = [(_DESTINATION, address_bytes(route.destination)), (_TABLE, u32(route.table))], 0
    if route.source:
        parts.append((_SOURCE, address_bytes(route.source)))
    if route.mtu:  # older kernels ignore it when they forward, unless it is locked
        parts.append((_METRICS, attribute(_LOCK, u32(lock_mtu << _MTU)) + attribute(_MTU, u32(route.mtu))))
    if len(route.hops) == 1:
        [hop] = route.hops
        parts += [(_LINK, u32(links.index(hop.link) if hop.link else 0)), *([(GATEWAY, address_bytes(hop.gateway))] if hop.gateway else [])]
        flags = _ONLINK * hop.onlink
    elif route.hops:
        parts.append((_HOPS, b"".join(_packed_hop(hop, links) for hop in route.hops)))
    scope = _SCOPE_LINK if route.hops and not any(hop.gateway for hop in route.hops) else 0
    family, length = family_of(route.destination), prefix_length(route.destination)
    return Message(_HEADER.pack(family, length, 0, 0, 0, protocol, scope, _UNICAST if route.hops else _UNREACHABLE, flags), tuple(parts))


def _packed_hop(hop: NextHop, links: Links) -> bytes:
    gateway = attribute(GATEWAY, address_bytes(hop.gateway)) if hop.gateway else b""
    return _HOP.pack(_HOP.size + len(gateway), _ONLINK * hop.onlink, hop.weight - 1, links.index(hop.link)) + gateway
