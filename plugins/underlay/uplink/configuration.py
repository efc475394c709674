"""The configuration of a network device: addresses, routes of all tables, neighbours. ``move`` moves it in one system call.

What the kernel derives from an address, such as its local route, is not copied: it comes with the address.
"""

from __future__ import annotations

import ipaddress
import socket
import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import TypeAlias

from ovnloom.sdk.netlink import (
    CREATE,
    DELETE_ADDRESS,
    DELETE_ROUTE,
    GET_ADDRESS,
    GET_NEIGHBOUR,
    GET_ROUTE,
    NEW_ADDRESS,
    NEW_NEIGHBOUR,
    NEW_ROUTE,
    REPLACE,
    Device,
    Message,
    Netlink,
    Request,
    number,
    parse,
    real_errors,
    u32,
)

Address: TypeAlias = ipaddress.IPv4Address | ipaddress.IPv6Address

IFA_ADDRESS, IFA_LOCAL, IFA_LABEL, IFA_CACHEINFO, IFA_FLAGS, IFA_PROTO = 1, 2, 3, 6, 8, 11
_ADVERTISED = 2  # IFA_PROTO of an address from a router advertisement
_NODAD, _NO_PREFIX_ROUTE = 0x02, 0x200
_KEPT_FLAGS = 0x100 | _NO_PREFIX_ROUTE | 0x400  # with IFA_F_MANAGETEMPADDR and IFA_F_MCAUTOJOIN
_FOREVER, _LEASE_LIFETIME = 0xFFFFFFFF, 1_000_000_000  # seconds; the second is 31 years
RTA_DST, RTA_OIF, RTA_GATEWAY, RTA_MULTIPATH, RTA_CACHEINFO, RTA_TABLE, RTA_VIA = 1, 4, 5, 9, 12, 15, 18
_RTA_PREFSRC, _RTA_EXPIRES, _RTA_NH_ID = 7, 23, 30
_ONLINK, _CLONED = 0x4, 0x200
_BY_KERNEL, _MAIN, _LOCAL = 2, 254, 255  # RTPROT_KERNEL, RT_TABLE_MAIN, RT_TABLE_LOCAL
_HOST_SCOPE, _LINK_SCOPE = 254, 253
NDA_DST, NDA_LLADDR = 1, 2
_RESOLVED_STATES = 0x02 | 0x04 | 0x08 | 0x10 | 0x80  # REACHABLE, STALE, DELAY, PROBE, PERMANENT
_STALE, _PERMANENT = 0x04, 0x80
_TICKS_PER_SECOND = 100  # the unit in which the kernel reports the lifetime of a route


@dataclass(frozen=True, slots=True)
class Configuration:
    """Netlink messages, with 0 in place of the device's index."""

    addresses: tuple[Message, ...] = ()
    routes: tuple[Message, ...] = ()
    neighbours: tuple[Message, ...] = ()

    @property
    def has_address(self) -> bool:
        """Whether there is an address other than the IPv6 link-local one."""
        return any(not _is_link_local(message) for message in self.addresses)

    @property
    def has_only_leases(self) -> bool:
        """Whether all addresses but the link-local one are from an IPv4 DHCP client."""
        return all(_is_leased(message) or _is_link_local(message) for message in self.addresses)

    @property
    def leases(self) -> tuple[Address, ...]:
        """The addresses from an IPv4 DHCP client."""
        return tuple(address_of(message) for message in self.addresses if _is_leased(message))

    @property
    def without_expiry(self) -> Configuration:
        """With routes that do not expire."""
        return replace(self, routes=tuple(route.without(_RTA_EXPIRES) for route in self.routes))

    @property
    def gateways(self) -> tuple[Address, ...]:
        """The next hops of the default routes."""
        defaults = [route for route in self.routes if not route.header[1] and _table(route) == _MAIN]
        next_hops = [_gateway(hop) for route in defaults for hop in (route, *_next_hops_on_device(route))]
        return tuple(dict.fromkeys(gateway for gateway in next_hops if gateway))

    @property
    def comparable(self) -> Configuration:
        """Without lifetimes and neighbours, and sorted: for comparisons."""
        addresses = sorted(message.without(IFA_CACHEINFO) for message in self.addresses)
        return Configuration(tuple(addresses), tuple(sorted(message.without(_RTA_EXPIRES) for message in self.routes)))

    @property
    def has_addresses_or_routes(self) -> bool:
        """Whether there is more than what the kernel gives each device."""
        return bool(self.routes) or self.has_address

    def __str__(self) -> str:
        return ", ".join(f"{address_of(message)}/{message.header[1]}" for message in self.addresses) or "no address"


def read(netlink: Netlink, device: Device) -> Configuration:
    addresses = [message for message in netlink.dump(GET_ADDRESS, bytes(8)) if _index(message, 4) == device.index]
    families = [bytes([family]) + bytes(11) for family in (socket.AF_INET, socket.AF_INET6)]
    routes = [message for family in families for message in netlink.dump(GET_ROUTE, family) if device.index in _devices(message)]
    neighbours = [message for message in netlink.dump(GET_NEIGHBOUR, bytes(12)) if _index(message, 4) == device.index]
    return Configuration(
        tuple(_portable_address(message, device.name) for message in addresses if message.header[3] != _HOST_SCOPE),
        tuple(
            _with_device(_portable_route(message), device.index, 0)
            for message in sorted(filter(_is_movable, routes), key=_dependency_order)
        ),
        tuple(_portable_neighbour(message) for message in neighbours if message.get(NDA_LLADDR) and _state(message) & _RESOLVED_STATES),
    )


def missing_addresses(wanted: Configuration, present: Configuration) -> list[Address]:
    has = {address_of(message) for message in present.addresses}
    return [address_of(message) for message in wanted.addresses if address_of(message) not in has and not _is_link_local(message)]


def has_dhcpv6_lease(netlink: Netlink, device: Device) -> bool:
    """Whether *device* has a single IPv6 address (/128) with a lifetime."""
    single = [one for one in netlink.dump(GET_ADDRESS, bytes(8)) if _index(one, 4) == device.index and one.header[1] == 128]
    return any(number(address.get(IFA_CACHEINFO)[4:8]) != _FOREVER for address in single)


def additions(configuration: Configuration, target: int) -> Iterator[Request]:
    """The requests that add *configuration* to the device with the index *target*, which may have some of it already."""
    for address in configuration.addresses:
        yield Request(NEW_ADDRESS, _with_index(address, target), CREATE | REPLACE)
    for neighbour in configuration.neighbours:  # before the routes, so that no MAC has to be resolved again
        yield Request(NEW_NEIGHBOUR, _with_index(neighbour, target), CREATE | REPLACE)
    for route in configuration.routes:
        yield Request(NEW_ROUTE, _with_device(route, 0, target).without(_RTA_NH_ID), CREATE)


def removals(configuration: Configuration, source: int) -> Iterator[Request]:
    """The requests that remove *configuration* from the device with the index *source*. The link-local address stays."""
    for route in reversed(configuration.routes):
        yield Request(DELETE_ROUTE, _to_delete(_with_device(route, 0, source)))
    for address in reversed(configuration.addresses):  # deleting a primary address would delete its secondaries
        if not _is_link_local(address):
            yield Request(DELETE_ADDRESS, _with_index(address, source))


def still_to_move(nic: Configuration, bridge: Configuration) -> Configuration:
    """*nic* without the leases that may stay on it: those that *bridge* has too, and that bring no route with them.

    dhcpcd asks for its lease again whenever the address leaves the NIC, so moving it each time would never end.
    """
    on_bridge = {_interface(address) for address in bridge.addresses}

    def may_stay(address: Message) -> bool:
        return _is_leased(address) and bool(number(address.get(IFA_FLAGS)) & _NO_PREFIX_ROUTE) and _interface(address) in on_bridge

    return replace(nic, addresses=tuple(address for address in nic.addresses if not may_stay(address)))


def lease_changes(nic: Configuration, bridge: Configuration, target: int) -> Iterator[Request]:
    """The requests that replace each lease of *bridge* with the one that *nic* now has in the same block. *target* is the bridge's index.

    The DHCP client has removed the old address only from the NIC, and the server may give it to another host.
    """
    leases = {_interface(address).network: address for address in nic.addresses if _is_leased(address)}
    on_nic = {address_of(address) for address in nic.addresses}
    successors = {
        old: leases[_interface(old).network]
        for old in bridge.addresses
        if _is_leased(old) and _interface(old).network in leases and address_of(old) not in on_nic
    }
    if not successors:
        return
    sources = {address_of(old).packed: address_of(new).packed for old, new in successors.items()}
    routes = [route for route in bridge.routes if route.header[0] == socket.AF_INET]
    yield from removals(Configuration(tuple(successors), tuple(route for route in routes if route.get(_RTA_PREFSRC) in sources)), target)
    # With an address the kernel deletes its secondaries, and with the last one all routes: everything is added again.
    addresses = [successors.get(address, address) for address in bridge.addresses if address.header[0] == socket.AF_INET]
    routes = [route.with_attribute(_RTA_PREFSRC, new) if (new := sources.get(route.get(_RTA_PREFSRC))) else route for route in routes]
    yield from additions(Configuration(tuple(addresses), tuple(routes), bridge.neighbours), target)


def move(
    netlink: Netlink,
    configuration: Configuration,
    source: int,
    target: int,
    first: Iterable[Request] = (),
    then: Iterable[Request] = (),
    last: Iterable[Request] = (),
) -> list[str]:
    """Returns a message for each request that the kernel refused. Addresses and routes are on at least one device at all times.

    The requests *first*, *then* and *last* go before, between and after the additions and removals, in the same system call.
    """
    requests = [*first, *additions(configuration, target), *then, *removals(configuration, source)]
    # IPv6 multipath routes come last: the kernel would merge the next hops of both devices into one route, and refuse those that it has
    ipv6_routes = [request for request in requests if request.kind == NEW_ROUTE and request.message.header[0] == socket.AF_INET6]
    multipath = [request for request in ipv6_routes if request.message.get(RTA_MULTIPATH)]
    ordered = [request for request in requests if request not in multipath] + multipath + list(last)
    return _send(netlink, ordered)


def apply(netlink: Netlink, configuration: Configuration, target: int) -> list[str]:
    """Adds *configuration* to the device with the index *target*. Returns a message for each request that the kernel refused."""
    return _send(netlink, list(additions(configuration, target)))


def announce_prefix_routes(netlink: Netlink, device: Device) -> list[str]:
    """Deletes and adds the routes to the blocks of *device* in one system call, so that the kernel notifies other programs of them.

    Returns a message for each request that the kernel refused.
    """
    routes = [route for route in read(netlink, device).routes if route.header[5] == _BY_KERNEL and not _gateway(route)]
    singles = [Configuration(routes=(route,)) for route in routes]
    return _send(netlink, [request for one in singles for request in (*removals(one, device.index), *additions(one, device.index))])


def _send(netlink: Netlink, requests: list[Request]) -> list[str]:
    return [f"{describe(request.message, request.kind)}: {error.strerror}" for request, error in real_errors(netlink.send(requests))]


def describe(message: Message, kind: int) -> str:
    if kind in (NEW_ADDRESS, DELETE_ADDRESS):
        return f"address {address_of(message)}/{message.header[1]}"
    if kind == NEW_NEIGHBOUR:
        return f"neighbour {ipaddress.ip_address(message.get(NDA_DST))}"
    if kind not in (NEW_ROUTE, DELETE_ROUTE):
        return "the device or its tc filters"
    destination = message.get(RTA_DST)
    gateway = _gateway(message)
    prefix = f"{ipaddress.ip_address(destination)}/{message.header[1]}" if destination else "default"
    return f"route {prefix}" + (f" via {gateway}" if gateway else "")


def address_of(message: Message) -> Address:
    return ipaddress.ip_address(message.get(IFA_LOCAL) or message.get(IFA_ADDRESS))


def is_about_devices(body: bytes, kind: int, indexes: Iterable[int]) -> bool:
    """Whether a netlink notification about an address or a route concerns one of the devices with these *indexes*."""
    message = parse(kind, body)
    concerned = {_index(message, 4)} if kind in (NEW_ADDRESS, DELETE_ADDRESS) else _devices(message)
    return not concerned.isdisjoint(indexes)


def _index(message: Message, offset: int) -> int:
    return int(struct.unpack_from("=i", message.header, offset)[0])


def _with_index(message: Message, index: int) -> Message:
    """*message* for another device. Addresses and neighbours have the index at the same offset."""
    return Message(message.header[:4] + u32(index) + message.header[8:], message.attributes)


def _is_link_local(address: Message) -> bool:
    return address.header[0] == socket.AF_INET6 and address_of(address).is_link_local


def _interface(address: Message) -> ipaddress.IPv4Interface | ipaddress.IPv6Interface:
    return ipaddress.ip_interface((address_of(address), address.header[1]))


def _is_leased(address: Message) -> bool:
    """Whether it is an IPv4 address with a lifetime, as DHCP clients add them."""
    lifetimes = address.get(IFA_CACHEINFO)
    return address.header[0] == socket.AF_INET and bool(lifetimes) and number(lifetimes[4:8]) != _FOREVER


def _portable_address(message: Message, device: str) -> Message:
    """An address in the form in which it is added to another device.

    It does not expire there, because the DHCP client may stop renewing it, and a node without its address is lost. Only addresses from
    router advertisements keep their lifetime: the advertisements arrive on the other device too. A lease gets a lifetime of decades, by
    which it is still known as a lease.
    """
    flags = number(message.get(IFA_FLAGS)) & _KEPT_FLAGS | (_NODAD if message.header[0] == socket.AF_INET6 else 0)
    kept = message if message.get(IFA_PROTO) == bytes([_ADVERTISED]) else message.without(IFA_CACHEINFO)
    if _is_leased(message):
        kept = kept.with_attribute(IFA_CACHEINFO, struct.pack("=4I", _LEASE_LIFETIME, _LEASE_LIFETIME, 0, 0))
    if message.get(IFA_LABEL).rstrip(b"\0").decode() == device:
        kept = kept.without(IFA_LABEL)  # the kernel then labels it with the new device's name
    family, length, _, scope = message.header[:4]
    return Message(bytes([family, length, flags & 0xFF, scope]) + bytes(4), kept.attributes).with_attribute(IFA_FLAGS, u32(flags))


def _portable_neighbour(message: Message) -> Message:
    state = _PERMANENT if _state(message) & _PERMANENT else _STALE
    header = message.header[:4] + bytes(4) + struct.pack("=H", state) + message.header[10:]
    return Message(header, tuple(pair for pair in message.attributes if pair[0] in (NDA_DST, NDA_LLADDR)))


def _state(message: Message) -> int:
    return number(message.header[8:10])


def _table(route: Message) -> int:
    return number(route.get(RTA_TABLE)) or route.header[4]


def _gateway(route: Message) -> Address | None:
    if gateway := route.get(RTA_GATEWAY):
        return ipaddress.ip_address(gateway)
    if via := route.get(RTA_VIA):  # an IPv4 route by an IPv6 router
        return ipaddress.ip_address(via[2:])
    return None


def _next_hops_on_device(route: Message) -> Iterator[Message]:
    """The next hops of a multipath route that are on the device of its ``Configuration``, each with its attributes."""
    return (parse(NEW_ROUTE, route.header + rest) for _, index, rest in _next_hops(route.get(RTA_MULTIPATH)) if index == 0)


def _devices(route: Message) -> set[int]:
    indexes = {index for _, index, _ in _next_hops(route.get(RTA_MULTIPATH))}
    return indexes | {number(route.get(RTA_OIF))} - {0}


def _next_hops(multipath: bytes) -> Iterator[tuple[bytes, int, bytes]]:
    """For each ``struct rtnexthop``: the bytes before the device's index, the index, and the bytes after it."""
    while len(multipath) >= 8:
        length, flags, hops, index = struct.unpack_from("=HBBi", multipath)
        if length < 8:
            return
        yield struct.pack("=HBB", length, flags & _ONLINK, hops), index, multipath[8 : (length + 3) & ~3]
        multipath = multipath[(length + 3) & ~3 :]


def _with_device(route: Message, old: int, new: int) -> Message:
    """The route with the device *new* where it had *old*."""

    def changed(kind: int, value: bytes) -> bytes:
        if kind == RTA_OIF and number(value) == old:
            return u32(new)
        if kind == RTA_MULTIPATH:
            return b"".join(head + u32(new if index == old else index) + rest for head, index, rest in _next_hops(value))
        return value

    return Message(route.header, tuple((kind, changed(kind, value)) for kind, value in route.attributes))


def _is_movable(route: Message) -> bool:
    """Whether *route* has to be moved: it is no cached, local or link-local route, which the kernel creates by itself."""
    family, length, _, _, _, protocol, _, _ = route.header[:8]
    if number(route.header[8:12]) & _CLONED or (protocol == _BY_KERNEL and _table(route) == _LOCAL):
        return False
    destination = route.get(RTA_DST)
    return not (family == socket.AF_INET6 and length and protocol == _BY_KERNEL and ipaddress.IPv6Address(destination).is_link_local)


def _dependency_order(route: Message) -> tuple[bool, int]:
    """A sort key. Routes without a gateway come first, because the kernel needs them to resolve the gateways of the others."""
    return bool(_gateway(route) or route.get(RTA_MULTIPATH)), -route.header[6]


def _portable_route(message: Message) -> Message:
    """A route in the form in which it can be added: without the flags and the state that the kernel reports."""
    header = message.header[:8] + u32(number(message.header[8:12]) & _ONLINK)
    state = message.get(RTA_CACHEINFO)
    route = Message(header, message.without(RTA_CACHEINFO).attributes)
    expires = int(struct.unpack_from("=i", state, 8)[0]) // _TICKS_PER_SECOND if len(state) >= 12 else 0
    return route.with_attribute(_RTA_EXPIRES, u32(expires)) if expires > 0 and message.header[0] == socket.AF_INET6 else route


def _to_delete(route: Message) -> Message:
    """A route with a next hop object (ip-nexthop(8)) must be deleted by that object alone."""
    return route.without(RTA_OIF, RTA_GATEWAY, RTA_VIA, RTA_MULTIPATH) if route.get(_RTA_NH_ID) else route
