"""Routes in a pod. Ours are known by their protocol number. One that was in the place of ours comes back when ours goes."""

from __future__ import annotations

import socket
import struct
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from ovnloom.agent.kernel import POD_NETWORK_PROTOCOL
from ovnloom.agent.netlink.rtnetlink import (
    CREATE,
    DELETE_ROUTE,
    GET_ROUTE,
    NEW_ROUTE,
    REPLACE,
    Message,
    attribute,
    attributes,
    number,
    pack,
    u32,
    unpack,
)
from ovnloom.agent.netlink.values import Links, address_bytes, address_text, family_of, prefix_length
from ovnloom.agent.pod_network.context import PassContext
from ovnloom.core.desired.pod_network import NextHop, PodRoute

_HEADER = struct.Struct("=8BI")  # struct rtmsg: family, lengths of destination and source, tos, table, protocol, scope, type, flags
_HOP = struct.Struct("=HBBi")  # struct rtnexthop: length, flags, weight - 1, index
_DESTINATION, _LINK, _GATEWAY, _METRIC, _SOURCE, _METRICS, _HOPS, _TABLE = 1, 4, 5, 6, 7, 8, 9, 15
_LOCK, _MTU = 1, 2  # in _METRICS
_UNICAST, _UNREACHABLE, _ONLINK, _SCOPE_LINK = 1, 7, 4, 253
_DEFAULT_METRICS = {socket.AF_INET: 0, socket.AF_INET6: 1024}


class _Present(NamedTuple):
    route: PodRoute
    ours: bool
    message: Message


def apply(context: PassContext, wanted: Collection[PodRoute]) -> None:
    present = _read(context)
    displaced = dict(context.undo_log.changes.routes)
    for route in wanted:
        displaced.setdefault(route.key, next((pack(held.message) for held in present[route.key] if not held.ours), b""))
    context.undo_log.update(routes=dict(displaced))
    for route in sorted(wanted, key=lambda route: any(hop.gateway for hop in route.hops)):  # a gateway may need a route itself
        with context.attempt(route.key):
            _ensure(context, route, present[route.key])
    for key in (present.keys() | displaced.keys()) - {route.key for route in wanted}:
        with context.attempt(key):
            _remove(context, present[key], displaced.get(key, b""))
            displaced.pop(key, None)
    context.undo_log.update(routes=displaced)


def _ensure(context: PassContext, route: PodRoute, present: Sequence[_Present]) -> None:
    if not any(route.mtu < link.mtu for hop in route.hops if (link := context.links.by_name.get(hop.link))):
        route = replace(route, mtu=0)
    if [(held.route, held.ours) for held in present] == [(route, True)]:
        return
    message = _message(route, context.links)
    for held in present[1:]:
        context.netlink.delete(DELETE_ROUTE, held.message)
    context.netlink.write(NEW_ROUTE, message, CREATE | REPLACE)


def _remove(context: PassContext, present: Sequence[_Present], displaced: bytes) -> None:
    if displaced and all(held.ours for held in present):
        with suppress(OSError):  # its interface or gateway may be gone
            context.netlink.write(NEW_ROUTE, unpack(displaced, _HEADER.size), CREATE | REPLACE)
            return
    for held in present:
        if held.ours:
            context.netlink.delete(DELETE_ROUTE, held.message)


def _read(context: PassContext) -> defaultdict[str, list[_Present]]:
    """The routes with the metric that ours have, by their keys."""
    present = defaultdict(list)
    for family, metric in _DEFAULT_METRICS.items():
        for message in context.netlink.dump(GET_ROUTE, _HEADER.pack(family, *bytes(8))):
            own_family, length, _, _, _, protocol, _, route_type, flags = _HEADER.unpack(message.header)
            if own_family != family or number(message.get(_METRIC)) != metric:
                continue
            destination = address_text(message.get(_DESTINATION)) or ("0.0.0.0" if family == socket.AF_INET else "::")
            hops = sorted(_hops(message, flags, context.links), key=lambda hop: (hop.link, hop.gateway)) if route_type == _UNICAST else ()
            mtu = number(dict(attributes(message.get(_METRICS))).get(_MTU, b""))
            route = PodRoute(f"{destination}/{length}", tuple(hops), number(message.get(_TABLE)), address_text(message.get(_SOURCE)), mtu)
            request = Message(message.header[:-4] + u32(flags & _ONLINK), message.attributes)  # other flags are states
            present[route.key].append(_Present(route, protocol == POD_NETWORK_PROTOCOL, request))
    return present


def _hops(message: Message, flags: int, links: Links) -> Iterator[NextHop]:
    if not (packed := message.get(_HOPS)):
        yield NextHop(links.names.get(number(message.get(_LINK)), ""), address_text(message.get(_GATEWAY)), 1, bool(flags & _ONLINK))
    while packed:
        length, flags, weight, index = _HOP.unpack_from(packed)
        gateway = dict(attributes(packed[_HOP.size : length])).get(_GATEWAY, b"")
        yield NextHop(links.names.get(index, ""), address_text(gateway), weight + 1, bool(flags & _ONLINK))
        packed = packed[length:]


def _message(route: PodRoute, links: Links) -> Message:
    parts, flags = [(_DESTINATION, address_bytes(route.destination)), (_TABLE, u32(route.table))], 0
    if route.source:
        parts.append((_SOURCE, address_bytes(route.source)))
    if route.mtu:  # older kernels ignore it when they forward, unless it is locked
        parts.append((_METRICS, attribute(_LOCK, u32(1 << _MTU)) + attribute(_MTU, u32(route.mtu))))
    if len(route.hops) == 1:
        [hop] = route.hops
        parts += [(_LINK, u32(links.index(hop.link))), *([(_GATEWAY, address_bytes(hop.gateway))] if hop.gateway else [])]
        flags = _ONLINK * hop.onlink
    elif route.hops:
        parts.append((_HOPS, b"".join(_packed_hop(hop, links) for hop in route.hops)))
    scope = _SCOPE_LINK if route.hops and not any(hop.gateway for hop in route.hops) else 0
    family, length = family_of(route.destination), prefix_length(route.destination)
    return Message(
        _HEADER.pack(family, length, 0, 0, 0, POD_NETWORK_PROTOCOL, scope, _UNICAST if route.hops else _UNREACHABLE, flags), tuple(parts)
    )


def _packed_hop(hop: NextHop, links: Links) -> bytes:
    gateway = attribute(_GATEWAY, address_bytes(hop.gateway)) if hop.gateway else b""
    return _HOP.pack(_HOP.size + len(gateway), _ONLINK * hop.onlink, hop.weight - 1, links.index(hop.link)) + gateway
