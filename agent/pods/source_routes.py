"""In a pod with several interfaces, a packet leaves by the one that has its source address: the port of any other would drop it.

The main table still decides, so routes that the pod adds itself keep their effect. Only where it chooses another of the pod's interfaces,
or has no route, the interface's own table takes over. The rules name the interface's block, so they also cover addresses that the pod
adds, such as Vips. They do not match what it forwards. Runs in the pod's namespace. Blocking, like ``kernel``.
"""

from __future__ import annotations

import errno
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace

import structlog

from ovnloom.agent.pods.request import INTERFACE
from ovnloom.core.base.net import network
from ovnloom.core.desired.host import MAIN_TABLE, Address, Link, Route
from ovnloom.core.desired.pod_network import PodRoute
from ovnloom.sdk.internal.kernel.reconcile import PROTOCOL, Kernel
from ovnloom.sdk.internal.kernel.routes import with_hops
from ovnloom.sdk.internal.kernel.rules import UNSET, RoutingRule
from ovnloom.sdk.internal.kernel.settings import write_sysctl
from ovnloom.sdk.internal.kernel.values import DEFAULT, version
from ovnloom.sdk.internal.pod_values import block

log = structlog.get_logger()

TABLES = 111000  # plus the index of an interface: its table. The kernel empties it when the interface goes
FIRST, FURTHER = 111, 112  # the device groups (ip-link(8)) of eth0 and of the other interfaces
_TO_SIBLING, _MAIN, _OWN = 32763, 32764, 32765  # priorities: just before the main table, so after all rules of the pod and of other plugins


def table_of(kernel: Kernel, name: str) -> int:
    return TABLES + kernel.links.index(name)


def add_first(gateways: Iterable[str]) -> None:
    """Gives ``eth0`` its table. Call it before a secondary interface can take the default route. *gateways* count if it has none."""
    with Kernel(PROTOCOL) as kernel:
        if INTERFACE in kernel.devices and kernel.devices[INTERFACE].group != FIRST:
            _fill_table(kernel, INTERFACE, gateways, _main_routes(kernel)[INTERFACE])
            kernel.set_link(Link(INTERFACE), group=FIRST)


def add_further(name: str, addresses: Collection[str], gateways: Iterable[str], routes: Iterable[Route]) -> None:
    """Gives the interface *name* its table, and all interfaces their rules. *addresses* have prefix lengths.

    Another CNI plugin may be about to give it these *addresses* and *routes*. If it has not made the device yet, nothing is done.
    Rules of an interface that is gone have no effect, and stay until this is called.
    """
    try:
        with Kernel(PROTOCOL) as kernel:
            if name not in kernel.devices:
                return
            own = [with_hops(route) for route in (*(Route(address, name) for address in addresses), *routes)]
            kernel.set_link(Link(name), group=FURTHER)
            _fill_table(kernel, name, gateways, own)
            groups = {link.name: link.group for link in kernel.devices.values() if link.group in (FIRST, FURTHER)} | {name: FURTHER}
            held = [*(one for one in kernel.addresses(only_global=True) if one.link != name), *(Address(name, text) for text in addresses)]
            kernel.set_rules(dict.fromkeys(_rules(kernel, groups, held, _main_routes(kernel) | {name: own}), "routing rules in the pod"))
    except OSError as error:
        if error.errno not in (errno.EOPNOTSUPP, errno.EAFNOSUPPORT):
            raise
        log.warning("pod.no_source_routes", reason="the kernel has no policy routing")


def _fill_table(kernel: Kernel, name: str, gateways: Iterable[str], routes: Iterable[PodRoute]) -> None:
    defaults = (with_hops(Route("default", name, gateway)) for gateway in gateways)
    kernel.add_routes({route.destination: replace(route, table=table_of(kernel, name)) for route in (*defaults, *routes)})
    for reason in kernel.take_errors():
        log.warning("pod.source_route_refused", interface=name, reason=reason)
    write_sysctl(f"net/ipv4/conf/{name}/arp_filter", "1")  # of two interfaces in one Subnet, only the address's own answers


def _rules(
    kernel: Kernel, groups: Mapping[str, int], addresses: Collection[Address], routes: Mapping[str, Collection[PodRoute]]
) -> Iterator[RoutingRule]:
    """A rule can reject one group only, so the routes of other secondary interfaces are listed."""
    for address in (address for address in addresses if address.link in groups):
        name, family = address.link, version(address.address)
        own = RoutingRule(family, _OWN, table_of(kernel, name), _source(address, addresses), incoming="lo")  # lo: not what it forwards
        siblings = [other for other in groups if other != name and groups[other] == groups[name]]
        taken = {route.destination for other in siblings for route in routes[other] if version(route.destination) == family}
        yield from (replace(own, priority=_TO_SIBLING, destination=to) for to in taken - {DEFAULT[family]})
        other_group, too_short = FURTHER if groups[name] == FIRST else FIRST, 0 if DEFAULT[family] in taken else UNSET
        yield replace(own, priority=_MAIN, table=MAIN_TABLE, suppress_ifgroup=other_group, suppress_prefixlen=too_short)
        yield own


def _source(own: Address, addresses: Iterable[Address]) -> str:
    """The block of *own*; just the address if another interface is in that block too."""
    is_shared = any(network(own.address).overlaps(network(other.address)) for other in addresses if other.link != own.link)
    return block(own.address.partition("/")[0] if is_shared else own.address)


def _main_routes(kernel: Kernel) -> defaultdict[str, list[PodRoute]]:
    """By interface."""
    routes = defaultdict(list)
    for route in (held.route for held in kernel.routes()):
        if route.table == MAIN_TABLE and route.destination != "fe80::/64" and len(route.hops) == 1:
            routes[route.hops[0].link].append(route)
    return routes
