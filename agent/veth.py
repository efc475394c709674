"""A pod's network interface: a veth pair with one end on the node's switch and the other in the pod. Blocking, like ``kernel``."""

from __future__ import annotations

import errno
import hashlib
import socket
from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError

from ovnloom.agent import kernel, source_routes
from ovnloom.agent.kernel import DEFAULT
from ovnloom.core.desired.host import MAIN_TABLE, Route

GROUP = 111  # the device group (ip-link(8)) of the node's ends, so that ours are known although they are on no switch


@dataclass(frozen=True, slots=True)
class PodInterface:
    """*host* is the name of the node's end, *name* of the pod's. *addresses* have prefix lengths. *gateways* are those of the Subnet.

    *has_default_route*: the default route leads through the gateways. *routes* are extra routes. One of them may replace the default route.
    *takes_advertisements*: the Subnet's router sends router advertisements, and the pod may learn from them. *checksum*: whether
    transmit checksums are offloaded; ``None``: as the device has it.
    """

    host: str
    name: str
    mac: str
    addresses: tuple[str, ...]
    gateways: tuple[str, ...]
    mtu: int
    checksum: bool | None = False
    routes: tuple[Route, ...] = ()
    takes_advertisements: bool = False
    has_default_route: bool = True

    @property
    def all_routes(self) -> tuple[Route, ...]:
        """The default routes through the gateways, and the extra routes: one for each destination."""
        gateways = self.gateways if self.has_default_route else ()
        defaults = {(to := DEFAULT[kernel.version(gateway)]): Route(to, self.name, gateway) for gateway in gateways}
        return tuple((defaults | {route.destination: route for route in self.routes}).values())


def host_end(container: str, interface: str) -> str:
    """The name of the node's end: Kube-OVN's, at most 15 characters.

    An interface name of more than 7 characters leaves too little of the container's id to tell pods apart: it is hashed.
    """
    if interface == "eth0":
        return f"{container[:12]}_h"
    short = interface if len(interface) <= 7 else hashlib.sha256(interface.encode()).hexdigest()[:5]
    return f"{container[: 12 - len(short)]}_{short}_h"


def create(interface: PodInterface, namespace: int) -> None:
    """Makes the pair, the pod's end at once in *namespace* (a file descriptor) under its final name, and the node's end up."""
    with IPRoute() as netlink:
        delete(interface.host)
        peer = {"ifname": interface.name, "net_ns_fd": namespace, "address": interface.mac, "mtu": interface.mtu}
        try:
            netlink.link("add", ifname=interface.host, kind="veth", mtu=interface.mtu, group=GROUP, peer=peer)
        except NetlinkError as error:
            if error.code == errno.EEXIST:
                raise OSError(errno.EEXIST, f"the pod has a device {interface.name} already") from error
            raise OSError(error.code, f"veth {interface.host}: {error.args[1]}") from error
        # The node must not speak on the pod's port: its neighbour discovery would come from a foreign MAC.
        with suppress(FileNotFoundError):
            kernel.write_sysctl(f"net/ipv6/conf/{interface.host}/disable_ipv6", "1")
        kernel.set_checksum(interface.host, bool(interface.checksum))
        netlink.link("set", index=netlink.link_lookup(ifname=interface.host)[0], state="up")


def configure(interface: PodInterface) -> None:
    """Sets the addresses and routes of the pod's end. Runs in the pod's namespace."""
    if not interface.addresses or any(kernel.version(address) == 6 for address in interface.addresses):
        for scope in ("all", "default", interface.name):
            with suppress(FileNotFoundError):
                kernel.write_sysctl(f"net/ipv6/conf/{scope}/disable_ipv6", "0")
    _ignore_redirects_and_advertisements(interface)
    if interface.checksum is not None:
        kernel.set_checksum(interface.name, interface.checksum)
    with IPRoute() as netlink:
        index = netlink.link_lookup(ifname=interface.name)[0]
        for with_prefix in interface.addresses:
            address, _, prefix = with_prefix.partition("/")
            flags = {"flags": kernel.NODAD} if kernel.version(address) == 6 else {}
            with _errors_naming(f"address {with_prefix} of {interface.name}"):
                netlink.addr("add", index=index, address=address, prefixlen=int(prefix), **flags)
        with _errors_naming(f"{interface.name} up"):
            netlink.link("set", index=index, state="up")
    kernel.ensure(interface.all_routes)


def remove_default_routes(versions: Container[int]) -> None:
    """Those of the families *versions*; runs in the pod's namespace. Other plugins add a default route, and fail if there is one."""
    with IPRoute() as netlink:
        for version, family in kernel.FAMILIES.items():
            for route in netlink.get_routes(family=family) if version in versions else ():
                if not route["dst_len"] and route.get("RTA_TABLE") == MAIN_TABLE and (link := route.get("RTA_OIF")):
                    gateway = {"gateway": router} if (router := route.get("RTA_GATEWAY")) else {}
                    netlink.route("del", family=family, dst=DEFAULT[version], oif=link, proto=route["proto"], **gateway)


def change_gateways(name: str, changed: Mapping[str, str]) -> None:
    """Default routes of the interface *name* by a gateway in *changed* lead by the one that it maps to. Others stay: somebody in the pod
    has made them. Runs in the pod's namespace. Raises ``OSError``.
    """
    with IPRoute() as netlink:
        links = netlink.link_lookup(ifname=name)
        tables = (MAIN_TABLE, *(source_routes.TABLES + index for index in links))
        for version, family in kernel.FAMILIES.items():
            for route in netlink.get_routes(family=family):
                gateway, table = changed.get(route.get("RTA_GATEWAY")), route.get("RTA_TABLE")
                if gateway is None or table not in tables or route["dst_len"] or route.get("RTA_OIF") not in links:
                    continue
                same = {"oif": route.get("RTA_OIF"), "proto": route["proto"], "priority": route.get("RTA_PRIORITY") or 0}
                with _errors_naming(f"default route by {gateway}"):
                    netlink.route("replace", family=family, dst=DEFAULT[version], gateway=gateway, table=table, **same)


def _ignore_redirects_and_advertisements(interface: PodInterface) -> None:
    """Any pod of the Subnet can pose as the router, even to IPv4-only pods: their kernel would accept an IPv6 address from it."""
    name = interface.name
    settings = [f"ipv4/conf/{scope}/accept_redirects" for scope in ("all", name)] + [f"ipv6/conf/{name}/accept_redirects"]
    for setting in settings if interface.takes_advertisements else [*settings, f"ipv6/conf/{name}/accept_ra"]:
        with suppress(FileNotFoundError):  # a kernel without IPv6
            kernel.write_sysctl(f"net/{setting}", "0")


@contextmanager
def _errors_naming(what: str) -> Iterator[None]:
    """Adds *what* to the kernel's errors, which are only numbers."""
    try:
        yield
    except NetlinkError as error:
        raise OSError(error.code, f"{what} in the pod: {error.args[1]}") from error


def delete(host: str) -> bool:
    """Deletes the pair. Returns whether there was one."""
    with IPRoute() as netlink:
        indexes = netlink.link_lookup(ifname=host)
        if not indexes:
            return False
        try:
            netlink.link("del", index=indexes[0])
        except NetlinkError as error:
            if error.code != errno.ENODEV:  # the pod's namespace went, and the pair with it, a moment ago
                raise OSError(error.code, f"veth {host}: {error.args[1]}") from error
        return True


def exists(host: str) -> bool:
    try:
        socket.if_nametoindex(host)
    except OSError:
        return False
    return True


@kernel.consistent
def ends() -> list[str]:
    """The names of all node's ends, also of those that are not on the switch."""
    with IPRoute() as netlink:
        return [link.get("IFLA_IFNAME") for link in netlink.get_links() if link.get("IFLA_GROUP") == GROUP]


@kernel.consistent
def differences(interface: PodInterface) -> list[str]:
    """How the pod's end differs from *interface*, a message each. Call it in the pod's namespace. An *mtu* of 0 is not compared."""
    with IPRoute() as netlink:
        indexes = netlink.link_lookup(ifname=interface.name)
        if not indexes:
            return [f"the pod has no device {interface.name}"]
        link = netlink.get_links(indexes[0])[0]
        return list(_differences(interface, link, netlink, indexes[0]))


def _differences(interface: PodInterface, link: Any, netlink: Any, index: int) -> Iterable[str]:
    if not link["flags"] & 1:
        yield f"{interface.name} is down"
    if interface.mac and link.get("IFLA_ADDRESS") != interface.mac:
        yield f"{interface.name} has MAC {link.get('IFLA_ADDRESS')}, not {interface.mac}"
    if interface.mtu and link.get("IFLA_MTU") != interface.mtu:
        yield f"{interface.name} has MTU {link.get('IFLA_MTU')}, not {interface.mtu}"
    held = {f"{m.get('IFA_LOCAL') or m.get('IFA_ADDRESS')}/{m['prefixlen']}" for m in netlink.get_addr(index=index)}
    yield from (f"{interface.name} has lost the address {address}" for address in interface.addresses if address not in held)
    names = {link["index"]: link.get("IFLA_IFNAME") for link in netlink.get_links()}
    routes = [state.route for family in kernel.FAMILIES.values() for state in kernel.routes_of(netlink, family, names, {*names})]
    routes = [route for route in routes if route.table == MAIN_TABLE]
    held_routes = {(route.destination, route.gateway) for route in routes if route.link == interface.name}
    # of several interfaces that are to have the default route, the last one has it
    held_by_others = {route.destination for route in routes if route.link != interface.name and route.destination in DEFAULT.values()}
    for version, family in kernel.FAMILIES.items():  # a plugin's route may have taken the place of one
        for message in netlink.get_routes(family=family, table=MAIN_TABLE, proto=kernel.POD_NETWORK_PROTOCOL):
            held_by_others.add(f"{message.get('RTA_DST')}/{message['dst_len']}" if message["dst_len"] else DEFAULT[version])
    for route in interface.all_routes:
        if (route.destination, route.gateway) not in held_routes and route.destination not in held_by_others:
            yield f"{interface.name} has lost the route to {route.destination}" + (f" via {route.gateway}" if route.gateway else "")
