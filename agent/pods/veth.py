"""A pod's network interface: a veth pair with one end on the node's switch and the other in the pod. Blocking, like ``kernel``."""

from __future__ import annotations

import errno
import hashlib
import socket
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError

from ovnloom.agent.pods import source_routes
from ovnloom.core.desired.host import MAIN_TABLE, Address, Link, Route
from ovnloom.sdk.internal.kernel.reconcile import POD_NETWORK_PROTOCOL, PROTOCOL, Kernel
from ovnloom.sdk.internal.kernel.routes import GATEWAY, with_hops
from ovnloom.sdk.internal.kernel.rtnetlink import CREATE, DELETE_ROUTE, NEW_ROUTE, REPLACE
from ovnloom.sdk.internal.kernel.settings import set_checksum, write_sysctl
from ovnloom.sdk.internal.kernel.values import DEFAULT, Links, address_bytes, version

GROUP = 111  # the device group (ip-link(8)) of the node's ends, so that ours are known although they are on no switch


@dataclass(frozen=True, slots=True)
class PodInterface:
    """*host* is the name of the node's end, *name* of the pod's. *addresses* have prefix lengths. *gateways* are those of the Subnet.

    *has_default_route*: the default route leads through the gateways. *routes* are extra routes. One of them may replace the default route.
    *takes_advertisements*: the Subnet's router sends router advertisements, and the pod may learn from them. *checksum*: whether
    transmit checksums are offloaded; ``None``: as the device has it. *route_mtu*: the largest packet that the pod may send, if that is
    less than the *mtu* that it receives.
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
    route_mtu: int = 0

    @property
    def all_routes(self) -> tuple[Route, ...]:
        """The default routes through the gateways, and the extra routes: one for each destination."""
        gateways = self.gateways if self.has_default_route else ()
        defaults = {(to := DEFAULT[version(gateway)]): Route(to, self.name, gateway) for gateway in gateways}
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
            write_sysctl(f"net/ipv6/conf/{interface.host}/disable_ipv6", "1")
        set_checksum(interface.host, bool(interface.checksum))
        netlink.link("set", index=socket.if_nametoindex(interface.host), state="up")


def configure(interface: PodInterface) -> None:
    """Sets the addresses and routes of the pod's end. Runs in the pod's namespace."""
    if not interface.addresses or any(version(address) == 6 for address in interface.addresses):
        for scope in ("all", "default", interface.name):
            with suppress(FileNotFoundError):
                write_sysctl(f"net/ipv6/conf/{scope}/disable_ipv6", "0")
    _ignore_redirects_and_advertisements(interface)
    with Kernel(PROTOCOL) as kernel:
        kernel.set_addresses([Address(interface.name, address) for address in interface.addresses])
        kernel.set_link(Link(interface.name, checksum=interface.checksum))
        kernel.add_routes({route.key: with_hops(route) for route in interface.all_routes if route.table == MAIN_TABLE})
    with suppress(OSError), Kernel(PROTOCOL) as kernel:  # the pod starts without these
        kernel.add_routes({route.key: with_hops(route) for route in interface.all_routes if route.table != MAIN_TABLE})


def limit_routes(interface: PodInterface) -> None:
    """Gives all routes of *interface* its *route_mtu*, also those of its addresses. Runs in the pod's namespace."""
    with Kernel(PROTOCOL) as kernel:
        for held in kernel.routes():
            if [hop.link for hop in held.route.hops] == [interface.name] and held.route.destination != "fe80::/64":
                with kernel.attempt(f"route to {held.route.destination} in the pod"):
                    kernel.netlink.write(NEW_ROUTE, held.with_mtu(interface.route_mtu), CREATE | REPLACE)


def remove_default_routes(versions: Iterable[int]) -> None:
    """Those of the families *versions*; runs in the pod's namespace. Other plugins add a default route, and fail if there is one."""
    defaults = {DEFAULT[number] for number in versions}
    with Kernel(PROTOCOL) as kernel:
        for route, _, _, message in kernel.routes():
            if route.destination in defaults and route.table == MAIN_TABLE and len(route.hops) == 1:
                kernel.netlink.delete(DELETE_ROUTE, message)


def change_gateways(name: str, changed: Mapping[str, str]) -> None:
    """Default routes of the interface *name* by a gateway in *changed* lead by the one that it maps to. Others stay: somebody in the pod
    has made them. Runs in the pod's namespace. Raises ``OSError``.
    """
    with Kernel(PROTOCOL) as kernel:
        for held in kernel.routes():
            route = held.route
            if route.destination not in DEFAULT.values() or [hop.link for hop in route.hops] != [name]:
                continue
            if (gateway := changed.get(route.hops[0].gateway)) and route.table in (MAIN_TABLE, source_routes.table_of(kernel, name)):
                with kernel.attempt(f"default route by {gateway} in the pod"):
                    kernel.netlink.write(NEW_ROUTE, held.message.with_attribute(GATEWAY, address_bytes(gateway)), CREATE | REPLACE)


def _ignore_redirects_and_advertisements(interface: PodInterface) -> None:
    """Any pod of the Subnet can pose as the router, even to IPv4-only pods: their kernel would accept an IPv6 address from it."""
    name = interface.name
    settings = [f"ipv4/conf/{scope}/accept_redirects" for scope in ("all", name)] + [f"ipv6/conf/{name}/accept_redirects"]
    for setting in settings if interface.takes_advertisements else [*settings, f"ipv6/conf/{name}/accept_ra"]:
        with suppress(FileNotFoundError):  # a kernel without IPv6
            write_sysctl(f"net/{setting}", "0")


def delete(host: str) -> bool:
    """Deletes the pair. Returns whether there was one."""
    with Kernel(PROTOCOL) as kernel:
        if existed := exists(host):
            kernel.delete_link(host)
    return existed


def exists(host: str) -> bool:
    try:
        socket.if_nametoindex(host)
    except OSError:
        return False
    return True


def ends() -> list[str]:
    """The names of all node's ends, also of those that are not on the switch."""
    return [name for name, device in Links().by_name.items() if device.group == GROUP]


def differences(interface: PodInterface) -> list[str]:
    """How the pod's end differs from *interface*, a message each. Call it in the pod's namespace. An *mtu* of 0 is not compared."""
    with Kernel(PROTOCOL) as kernel:
        return list(_differences(interface, kernel)) if interface.name in kernel.devices else [f"the pod has no device {interface.name}"]


def _differences(interface: PodInterface, kernel: Kernel) -> Iterable[str]:
    name = interface.name
    link = kernel.devices[name]
    addresses = kernel.addresses()
    if not link.up:
        yield f"{name} is down"
    if interface.mac and link.mac != interface.mac:
        yield f"{name} has MAC {link.mac}, not {interface.mac}"
    if interface.mtu and link.mtu != interface.mtu:
        yield f"{name} has MTU {link.mtu}, not {interface.mtu}"
    for address in interface.addresses:
        if Address(name, address) not in addresses:
            yield f"{name} has lost the address {address}"
    yield from _lost_routes(interface, kernel)


def _lost_routes(interface: PodInterface, kernel: Kernel) -> Iterable[str]:
    present = set()  # destinations and gateways
    replaced = set()  # destinations
    for held in kernel.routes():
        if held.route.table != MAIN_TABLE:
            continue
        destination = held.route.destination
        if held.protocol == POD_NETWORK_PROTOCOL:  # a plugin's route may have replaced any
            replaced.add(destination)
        for hop in held.route.hops:
            if hop.link == interface.name:
                present.add((destination, hop.gateway))
            elif destination in DEFAULT.values():  # of several interfaces that are to have the default route, the last one has it
                replaced.add(destination)

    for route in interface.all_routes:
        if (route.destination, route.gateway) not in present and route.destination not in replaced:
            via = f" via {route.gateway}" if route.gateway else ""
            yield f"{interface.name} has lost the route to {route.destination}{via}"
