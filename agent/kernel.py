"""Reads and writes links, addresses, routes, rules and sysctls of the kernel, in the network namespace of the calling thread. Blocking.

Only this module, ``veth.py``, ``macvlan.py`` and ``source_routes.py`` use pyroute2.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import re
import socket
import struct
from collections.abc import Callable, Collection, Container, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import wraps
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkDumpInterrupted, NetlinkError

from ovnloom.core.desired.host import MAIN_TABLE, Address, Link, Route, Rule, Sysctl

P = ParamSpec("P")
T = TypeVar("T")

PROTOCOL = 111  # marks the routes and rules that are ours (rtm_protocol; the kernel and the routing daemons have other numbers)
POD_NETWORK_PROTOCOL = 112  # in a pod: marks those of the hook pod_network. The routes of ADD have PROTOCOL
NODAD = 0x02
ETHERNET_MTU = 1500  # where there is no route to tell
FAMILIES = {4: socket.AF_INET, 6: socket.AF_INET6}
DEFAULT = {4: "0.0.0.0/0", 6: "::/0"}

_FORWARDING = re.compile(r"net/ipv6/conf/([^/]+)/forwarding")
_SIOCETHTOOL, _GTXCSUM, _STXCSUM = 0x8946, 0x16, 0x17


@dataclass(frozen=True, slots=True)
class LinkState:
    index: int
    mac: str
    mtu: int
    up: bool
    checksum: bool | None = None


@dataclass(frozen=True, slots=True)
class RouteState:
    route: Route
    ours: bool


@dataclass(frozen=True, slots=True)
class Kernel:
    """The present state of what ``read_state`` was asked for. Links and settings that do not exist are missing."""

    links: Mapping[str, LinkState] = field(default_factory=dict)
    addresses: frozenset[Address] = frozenset()
    routes: frozenset[RouteState] = frozenset()
    rules: frozenset[Rule] = frozenset()  # ours
    sysctls: Mapping[str, str] = field(default_factory=dict)
    tunnel: str = ""  # the device that has the tunnels' address
    mtu: int = 0  # of that device, or of those behind it (see _mtus_behind); 0: there is none yet
    largest_mtu: int = 0  # of those behind it
    tunnel_addresses: frozenset[str] = frozenset()  # the further tunnel addresses that a device has


def version(spelled: str) -> int:
    return 6 if ":" in spelled else 4


def consistent(read: Callable[P, T]) -> Callable[P, T]:
    """Calls *read* again if the kernel reports that something changed during a dump, as on a busy node. Only
    for functions that write nothing.
    """

    @wraps(read)
    def again(*args: P.args, **kwargs: P.kwargs) -> T:
        while True:
            try:
                return read(*args, **kwargs)
            except NetlinkDumpInterrupted:
                continue

    return again


@consistent
def read_state(links: Iterable[str], sysctls: Iterable[str], tunnel_address: str, further: Collection[str] = ()) -> Kernel:
    """Reads the *links* with their addresses and routes, all our routes and rules, the *sysctls*, and the device of the tunnels.

    *further* are more tunnel addresses, of which those that exist are returned.
    """
    with IPRoute() as netlink:
        by_name = {message.get("IFLA_IFNAME"): message for message in netlink.get_links()}
        names = {message["index"]: name for name, message in by_name.items()}
        states = {name: _link_state(by_name[name]) for name in links if name in by_name}
        wanted = {state.index for state in states.values()}
        addresses, tunnel_addresses, tunnel = set(), set[str](), ""
        for message in netlink.get_addr():
            local = message.get("IFA_LOCAL") or message.get("IFA_ADDRESS")
            # kube-proxy gives a Service's externalIPs, which may be the node's, to kube-ipvs0; that is never up
            if local == tunnel_address and (not tunnel or by_name[names[message["index"]]]["flags"] & 1):
                tunnel = names[message["index"]]
            if local in further and by_name[names[message["index"]]]["flags"] & 1:
                tunnel_addresses.add(local)
            if message["index"] in wanted and message["scope"] == 0:
                addresses.add(Address(names[message["index"]], f"{local}/{message['prefixlen']}"))
        mtus = _mtus_behind(netlink, by_name[tunnel], tunnel_address, names, by_name) if tunnel else [0]
        routes = {state for family in FAMILIES.values() for state in routes_of(netlink, family, names, wanted)}
        rules = frozenset(rule for family in FAMILIES.values() for rule in _rules(netlink, family))
    return Kernel(
        states,
        frozenset(addresses),
        frozenset(routes),
        rules,
        _sysctls(sysctls),
        tunnel,
        min(mtus),
        max(mtus),
        frozenset(tunnel_addresses),
    )


def _mtus_behind(netlink: Any, link: Any, address: str, names: Mapping[int, str], by_name: Mapping[str, Any]) -> list[int]:
    """The MTU of *link*, which has the tunnels' *address*. If no packet leaves the node by it, those of the devices to routers.

    So it is where a routing daemon announces the node: its address is on ``lo``, or on a device of kind ``dummy``. Routes with this
    source address count, or if there are none, all.
    """
    loopback, link_info = 0x8, link.get("IFLA_LINKINFO")
    if not link["flags"] & loopback and (link_info is None or link_info.get("IFLA_INFO_KIND") != "dummy"):
        return [int(link.get("IFLA_MTU"))]
    mtus: dict[bool, set[int]] = {True: set(), False: set()}
    for message in netlink.get_routes(family=FAMILIES[version(address)], table=MAIN_TABLE):
        hops = message.get("RTA_MULTIPATH") or ()
        devices = {hop["oif"] for hop in hops} if hops else {message.get("RTA_OIF")}
        if message["proto"] != PROTOCOL and (hops or message.get("RTA_GATEWAY") or message.get("RTA_VIA")):
            mtus[message.get("RTA_PREFSRC") == address] |= {int(by_name[names[index]].get("IFLA_MTU")) for index in devices & names.keys()}
    return sorted(mtus[True] or mtus[False]) or [ETHERNET_MTU]


def _link_state(message: Any) -> LinkState:
    name = message.get("IFLA_IFNAME")
    return LinkState(
        message["index"], message.get("IFLA_ADDRESS") or "", message.get("IFLA_MTU"), bool(message["flags"] & 1), checksum(name)
    )


def routes_of(netlink: Any, family: int, names: Mapping[int, str], wanted: set[int]) -> Iterable[RouteState]:
    """Our own routes in all tables, and all routes of the links *wanted* in the main table. *names* has the names of links by index."""
    for message in netlink.get_routes(family=family):
        index, table, ours = message.get("RTA_OIF"), message.get("RTA_TABLE"), message["proto"] == PROTOCOL
        if index not in names or not (ours or (table == MAIN_TABLE and index in wanted)):
            continue
        anything = "0.0.0.0" if family == socket.AF_INET else "::"
        destination = f"{message.get('RTA_DST') or anything}/{message['dst_len']}"
        metrics = message.get("RTA_METRICS")
        mtu = (metrics.get("RTAX_MTU") if metrics else 0) or 0
        route = Route(destination, names[index], message.get("RTA_GATEWAY") or "", message.get("RTA_PREFSRC") or "", table, mtu)
        yield RouteState(route, ours)


def _rules(netlink: Any, family: int) -> Iterable[Rule]:
    for message in netlink.get_rules(family=family):
        if message.get("FRA_PROTOCOL") == PROTOCOL:
            source = f"{message.get('FRA_SRC')}/{message['src_len']}"
            yield Rule(message.get("FRA_PRIORITY") or 0, source, message.get("FRA_TABLE") or message["table"])


def _sysctls(paths: Iterable[str]) -> Mapping[str, str]:
    values = {}
    for path in paths:
        try:
            values[path] = (Path("/proc/sys") / path).read_text().strip()
        except FileNotFoundError:
            continue
    return values


def write_sysctl(path: str, value: str) -> None:
    if (forwarding := _FORWARDING.fullmatch(path)) and value != "0":
        _keep_routers(forwarding[1])
    (Path("/proc/sys") / path).write_text(value)


def _keep_routers(link: str) -> None:
    """Keeps default routes from router advertisements: a link that forwards ignores these unless ``accept_ra``
    is 2 (the kernel's ip-sysctl).

    *link*: its name, or ``all``.
    """
    for setting in Path("/proc/sys/net/ipv6/conf").glob("*/accept_ra"):
        if link in ("all", setting.parent.name) and setting.parent.name not in ("all", "default"):
            with suppress(FileNotFoundError):  # it has just gone
                if setting.read_text().strip() == "1":
                    setting.write_text("2")


def ensure(values: Iterable[Link | Address | Route | Rule | Sysctl], optional: Container[str] = ()) -> list[str]:
    """Applies the values in order. Raises ``OSError`` that names a value which fails.

    Values with *optional* keys, and routes outside of the main table, may fail: their errors are returned.
    """
    refused = []
    with IPRoute() as netlink:
        for value in values:
            try:
                _ensure(netlink, value)
            except (NetlinkError, OSError, ValueError) as error:
                named = _named(value.key, error)
                if value.key not in optional and (not isinstance(value, Route) or value.table == MAIN_TABLE):
                    raise named from error
                refused.append(str(named.strerror))
    return refused


def remove(values: Iterable[Address | Route | Rule]) -> None:
    """Removes addresses, routes and rules. Those that do not exist are no error."""
    with IPRoute() as netlink:
        for value in values:
            try:
                if isinstance(value, Address):
                    address, _, prefix = value.address.partition("/")
                    netlink.addr("del", index=_index(netlink, value.link), address=address, prefixlen=int(prefix))
                elif isinstance(value, Rule):
                    netlink.rule("del", **_rule_attributes(value))
                else:
                    netlink.route("del", **_route_attributes(netlink, value))
            except (NetlinkError, OSError) as error:
                if _number(error) not in (errno.ESRCH, errno.EADDRNOTAVAIL, errno.ENODEV, errno.ENOENT):
                    raise _named(value.key, error) from error


def _ensure(netlink: Any, value: Link | Address | Route | Rule | Sysctl) -> None:
    match value:
        case Sysctl(path, text):
            write_sysctl(path, text)
        case Link(name, mac, mtu, up, offload):
            attributes: dict[str, Any] = {"index": _index(netlink, name), "state": "up" if up else "down"}
            attributes |= {"address": mac} if mac else {}
            attributes |= {"mtu": mtu} if mtu else {}
            netlink.link("set", **attributes)
            if offload is not None:
                set_checksum(name, offload)
        case Address(link, text):
            address, _, prefix = text.partition("/")
            flags = {"flags": NODAD} if version(address) == 6 else {}
            netlink.addr("replace", index=_index(netlink, link), address=address, prefixlen=int(prefix), **flags)
        case Route():
            netlink.route("replace", **_route_attributes(netlink, value))
        case Rule():
            netlink.rule("add", **_rule_attributes(value))


def _route_attributes(netlink: Any, route: Route) -> dict[str, Any]:
    attributes: dict[str, Any] = {
        "family": FAMILIES[version(route.destination)],
        "dst": route.destination,
        "table": route.table,
        "proto": PROTOCOL,
    }
    if route.link:
        attributes["oif"] = _index(netlink, route.link)
    if route.gateway:
        attributes["gateway"] = route.gateway
    elif version(route.destination) == 4:
        attributes["scope"] = 253  # link
    if route.source:
        attributes["prefsrc"] = route.source
    if route.mtu:
        attributes["metrics"] = {"mtu": route.mtu}
    return attributes


def _rule_attributes(rule: Rule) -> dict[str, Any]:
    source, _, length = rule.source.partition("/")
    attributes = {"family": FAMILIES[version(source)], "priority": rule.priority, "table": rule.table, "protocol": PROTOCOL}
    return attributes | {"src": source, "src_len": int(length)}


def _index(netlink: Any, name: str) -> int:
    indexes = netlink.link_lookup(ifname=name)
    if not indexes:
        raise OSError(errno.ENODEV, f"there is no device {name}")
    return int(indexes[0])


def _number(error: Exception) -> int:
    return int(getattr(error, "code", 0) or getattr(error, "errno", 0) or 0)


def _named(key: str, error: Exception) -> OSError:
    text = error.args[1] if len(error.args) > 1 else str(error)
    return OSError(_number(error), f"{key}: {text}")


def checksum(name: str) -> bool | None:
    """Whether the device computes transmit checksums; ``None`` if it does not tell."""
    try:
        return bool(_ethtool(name, _GTXCSUM, 0))
    except OSError:
        return None


def set_checksum(name: str, on: bool) -> None:
    _ethtool(name, _STXCSUM, int(on))


def _ethtool(name: str, command: int, argument: int) -> int:
    """``ethtool_value`` by ioctl, see ethtool(8) ``-K tx``: a hundred times cheaper than the process."""
    value = ctypes.create_string_buffer(struct.pack("II", command, argument))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as sock:
        fcntl.ioctl(sock.fileno(), _SIOCETHTOOL, struct.pack("16sP", name.encode(), ctypes.addressof(value)))
    return int(struct.unpack("II", value.raw[:8])[1])
