"""In a pod with several interfaces, a packet leaves by the one that has its source address: the port of any other would drop it.

The main table still decides, so routes that the pod adds itself keep their effect. Only where it chooses another of the pod's interfaces,
or has no route, the interface's own table takes over. The rules name the interface's block, so they also cover addresses that the pod
adds, such as Vips. They do not match what it forwards. Runs in the pod's namespace. Blocking, like ``kernel``.
"""

from __future__ import annotations

import errno
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any, NamedTuple

import structlog
from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError

from ovnloom.agent import kernel
from ovnloom.agent.request import INTERFACE
from ovnloom.core.base.net import network
from ovnloom.core.desired.host import MAIN_TABLE, Route
from ovnloom.core.desired.pod_network import block

log = structlog.get_logger()

TABLES = 111000  # plus the index of an interface: its table. The kernel empties it when the interface goes
FIRST, FURTHER = 111, 112  # the device groups (ip-link(8)) of eth0 and of the other interfaces
_TO_SIBLING, _MAIN, _OWN = 32763, 32764, 32765  # priorities: just before the main table, so after all rules of the pod and of other plugins
_UNSET = 0xFFFFFFFF


class _Rule(NamedTuple):
    """*source* is a block. ``suppress_…`` reject a route of *table*: by its device's group, and if its prefix is no longer than this."""

    priority: int
    source: str
    table: int
    destination: str = ""
    suppress_ifgroup: int = _UNSET
    suppress_prefixlen: int = _UNSET
    incoming: str | None = "lo"  # the pod's own packets


def add_first(gateways: Iterable[str]) -> None:
    """Gives ``eth0`` its table. Call it before a further interface can take the default route. *gateways* count if it has none."""
    with _netlink() as netlink:
        for index in netlink.link_lookup(ifname=INTERFACE):
            if netlink.get_links(index)[0].get("IFLA_GROUP") != FIRST:
                _fill_table(netlink, INTERFACE, FIRST, gateways, _main_routes(netlink, {index: INTERFACE})[index])


def add_further(name: str, addresses: Collection[str], gateways: Iterable[str], routes: Iterable[Route]) -> None:
    """Gives the interface *name* its table, and all interfaces their rules. *addresses* have prefix lengths.

    Another CNI plugin may be about to give it these *addresses* and *routes*. If it has not made the device yet, nothing is done.
    """
    with _netlink() as netlink:
        for index in netlink.link_lookup(ifname=name):
            own = [*(Route(str(network(address)), name) for address in addresses), *routes]
            netlink.link("set", index=index, state="up")
            _fill_table(netlink, name, FURTHER, gateways, own)
            links = [link for link in kernel.consistent(netlink.get_links)() if link.get("IFLA_GROUP") in (FIRST, FURTHER)]
            groups = {link["index"]: link.get("IFLA_GROUP") for link in links}
            sources = _sources(_addresses(netlink) | {index: list(addresses)})
            all_routes = _main_routes(netlink, {link["index"]: link.get("IFLA_IFNAME") for link in links}) | {index: own}
            _set_rules(netlink, set(_rules(groups, sources, all_routes)))


@contextmanager
def _netlink() -> Iterator[Any]:
    try:
        with IPRoute() as netlink:
            yield netlink
    except NetlinkError as error:
        if error.code not in (errno.EOPNOTSUPP, errno.EAFNOSUPPORT):
            raise OSError(error.code, f"routing rules in the pod: {error.args[1]}") from error
        log.warning("pod.no_source_routes", reason="the kernel has no policy routing")


def _fill_table(netlink: Any, name: str, group: int, gateways: Iterable[str], routes: Iterable[Route]) -> None:
    index = netlink.link_lookup(ifname=name)[0]
    defaults = (Route(kernel.DEFAULT[kernel.version(gateway)], name, gateway) for gateway in gateways)
    by_destination = {route.destination: replace(route, table=TABLES + index) for route in (*defaults, *routes)}
    for reason in kernel.ensure(sorted(by_destination.values(), key=lambda route: bool(route.gateway))):  # a gateway needs a route itself
        log.warning("pod.source_route_refused", interface=name, reason=reason)
    kernel.write_sysctl(f"net/ipv4/conf/{name}/arp_filter", "1")  # of two interfaces in one Subnet, only the address's own answers
    netlink.link("set", index=index, group=group)


def _rules(groups: Mapping[int, int], sources: Mapping[int, Collection[str]], routes: Mapping[int, Collection[Route]]) -> Iterator[_Rule]:
    """All by the index of the interface. A rule can reject one group only, so the routes of other further interfaces are listed."""
    for index, group in groups.items():
        siblings = [other for other in groups if other != index and groups[other] == group]
        for source in sources.get(index, ()):
            version = kernel.version(source)
            taken = {route.destination for other in siblings for route in routes[other] if kernel.version(route.destination) == version}
            yield from (_Rule(_TO_SIBLING, source, TABLES + index, to) for to in taken - {kernel.DEFAULT[version]})
            too_short = 0 if kernel.DEFAULT[version] in taken else _UNSET
            yield _Rule(_MAIN, source, MAIN_TABLE, "", FURTHER if group == FIRST else FIRST, too_short)
            yield _Rule(_OWN, source, TABLES + index)


def _sources(addresses: Mapping[int, Collection[str]]) -> dict[int, list[str]]:
    """By interface, the block of each address; just the address if another interface is in that block too."""

    def source(index: int, address: str) -> str:
        others = (network(other) for link, held in addresses.items() if link != index for other in held)
        return block(address.partition("/")[0]) if any(map(network(address).overlaps, others)) else str(network(address))

    return {index: [source(index, address) for address in held] for index, held in addresses.items()}


@kernel.consistent
def _addresses(netlink: Any) -> dict[int, list[str]]:
    addresses = defaultdict(list)
    for message in netlink.get_addr():
        if message["scope"] == 0:
            addresses[message["index"]].append(f"{message.get('IFA_LOCAL') or message.get('IFA_ADDRESS')}/{message['prefixlen']}")
    return addresses


@kernel.consistent
def _main_routes(netlink: Any, names: Mapping[int, str]) -> dict[int, list[Route]]:
    routes = [state.route for family in kernel.FAMILIES.values() for state in kernel.routes_of(netlink, family, names, {*names})]
    routes = [route for route in routes if route.table == MAIN_TABLE and route.destination != "fe80::/64"]
    return {index: [route for route in routes if route.link == name] for index, name in names.items()}


def _set_rules(netlink: Any, wanted: set[_Rule]) -> None:
    """Rules of an interface that is gone have no effect, and stay until this is called."""
    present = {
        _Rule(
            message.get("FRA_PRIORITY"),
            f"{message.get('FRA_SRC')}/{message['src_len']}",
            message.get("FRA_TABLE"),
            f"{message.get('FRA_DST')}/{message['dst_len']}" if message["dst_len"] else "",
            message.get("FRA_SUPPRESS_IFGROUP", _UNSET),
            message.get("FRA_SUPPRESS_PREFIXLEN", _UNSET),
            message.get("FRA_IIFNAME"),
        )
        for version in {kernel.version(rule.source) for rule in wanted}
        for message in netlink.get_rules(family=kernel.FAMILIES[version])
        if message.get("FRA_PROTOCOL") == kernel.PROTOCOL
    }
    for command, rules in (("del", present - wanted), ("add", wanted - present)):
        for rule in sorted(rules):
            netlink.rule(command, **_attributes(rule))


def _attributes(rule: _Rule) -> dict[str, Any]:
    version = kernel.version(rule.source)
    attributes: dict[str, Any] = {"family": kernel.FAMILIES[version], "priority": rule.priority, "protocol": kernel.PROTOCOL}
    source, _, length = rule.source.partition("/")
    attributes |= {"table": rule.table, "src": source, "src_len": int(length)} | ({"iifname": rule.incoming} if rule.incoming else {})
    if rule.destination:
        destination, _, length = rule.destination.partition("/")
        attributes |= {"dst": destination, "dst_len": int(length)}
    return attributes | {name: value for name, value in rule._asdict().items() if name.startswith("suppress_") and value != _UNSET}
