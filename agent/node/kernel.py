"""What is special about the node's own network namespace: its tunnel device, and values that wait for their link. Blocking."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from ovnloom.core.desired.host import MAIN_TABLE, Address, HostState, Link, Route, Rule, Sysctl
from ovnloom.core.desired.pod_network import PodRoute
from ovnloom.sdk.internal.kernel.reconcile import PROTOCOL, Kernel
from ovnloom.sdk.internal.kernel.routes import HeldRoute, with_hops
from ovnloom.sdk.internal.kernel.rtnetlink import Device
from ovnloom.sdk.internal.kernel.rules import RoutingRule
from ovnloom.sdk.internal.kernel.values import DEFAULT, version
from ovnloom.sdk.node import NODE_LINK

ETHERNET_MTU = 1500  # where there is no route to tell


class Tunnels(NamedTuple):
    """*link* has the tunnels' address. *mtus* are those of the devices that they leave by. *further* tunnel addresses are on the node."""

    link: str
    mtus: Collection[int]
    further: frozenset[str]


class Outcome(NamedTuple):
    """Keys of values. Those that are *blocked* wait for something to exist; the messages say why."""

    written: Sequence[str]
    blocked: dict[str, str]
    refused: dict[str, str]


def read_tunnels(address: str, further: Collection[str] = ()) -> Tunnels:
    with Kernel(PROTOCOL) as kernel:
        # kube-proxy gives a Service's externalIPs, which may be the node's, to kube-ipvs0; that is never up
        held = sorted(kernel.addresses(), key=lambda one: kernel.devices[one.link].up)
        devices = {one.address.partition("/")[0]: kernel.devices[one.link] for one in held}
        present = frozenset(text for text in further if text in devices and devices[text].up)
        if device := devices.get(address):
            return Tunnels(device.name, _mtus_behind(kernel, device, address), present)
        return Tunnels("", [0], present)


def _mtus_behind(kernel: Kernel, device: Device, address: str) -> set[int]:
    """Where a routing daemon announces the node, its *address* is on ``lo`` or a dummy. Then the devices of routes with that source count,
    or those of all routes.
    """
    if not device.loopback and device.kind != "dummy":
        return {device.mtu}
    mtus: dict[bool, set[int]] = {True: set(), False: set()}
    for held in kernel.routes():
        route = held.route
        if held.protocol != PROTOCOL and held.has_gateway and (route.table, version(route.destination)) == (MAIN_TABLE, version(address)):
            mtus[route.source == address] |= {kernel.devices[hop.link].mtu for hop in route.hops if hop.link}
    return mtus[True] or mtus[False] or {ETHERNET_MTU}


def reconcile(wanted: Collection[HostState], mtu: int, *, userspace: bool = False) -> Outcome:
    """Writes what differs from *wanted*. *mtu* is that of the pods; 0 if it is not known yet."""
    with Kernel(PROTOCOL) as kernel:
        blocked = {}
        for value in wanted:
            if reason := _why_blocked(value, kernel, mtu):
                blocked[value.key] = reason
        values = [value for value in wanted if value.key not in blocked]

        _set_links_and_sysctls(kernel, values, mtu, userspace=userspace)
        _set_addresses(kernel, [value for value in values if isinstance(value, Address)])
        _set_routes(kernel, [_without_needless_mtu(value, mtu) for value in values if isinstance(value, Route)])
        kernel.set_rules({_routing_rule(value): value.key for value in values if isinstance(value, Rule)})

        refused: dict[str, str] = {}
        for message, keys in kernel.take_errors().items():
            refused |= dict.fromkeys(keys, message)
        return Outcome(kernel.written, blocked, refused)


def _set_links_and_sysctls(kernel: Kernel, values: Iterable[HostState], mtu: int, *, userspace: bool) -> None:
    for value in values:
        if isinstance(value, Link):
            checksum = False if value.checksum is None and userspace else value.checksum
            kernel.set_link(replace(value, mtu=value.mtu or mtu, checksum=checksum))
        elif isinstance(value, Sysctl):
            kernel.set_sysctl(value)


def _set_addresses(kernel: Kernel, addresses: list[Address]) -> None:
    """Removes other addresses only from links for which a plugin returns one."""
    managed_links = {address.link for address in addresses}
    present = [address for address in kernel.addresses(only_global=True) if address.link in managed_links]
    kernel.set_addresses(addresses, present)


def _without_needless_mtu(route: Route, mtu: int) -> Route:
    return route if route.mtu < mtu else replace(route, mtu=0)


def _why_blocked(value: HostState, kernel: Kernel, mtu: int) -> str:
    match value:
        case Link(name=link) | Address(link=link) | Route(link=link) if link and link not in kernel.devices:
            return f"there is no device {link} yet"
        case Link(mtu=0) if not mtu:
            return "no device has the tunnels' address (external_ids:ovn-encap-ip) yet, so the MTU is not known"
        case Sysctl(path) if not Path("/proc/sys", path).exists():
            return f"the kernel has no setting {path} yet"
    return ""


def _routing_rule(rule: Rule) -> RoutingRule:
    return RoutingRule(version(rule.source), rule.priority, rule.table, "" if rule.source in DEFAULT.values() else rule.source)


def _set_routes(kernel: Kernel, routes: Iterable[Route]) -> None:
    """Somebody else's route will do, such as the kernel's for an address. Of two routes to one destination, the one that is there stays."""
    held, candidates = defaultdict[str, list[HeldRoute]](list), defaultdict[str, dict[str, PodRoute]](dict)
    for one in kernel.routes():
        held[one.route.key].append(one)
    for route in sorted(routes, key=lambda route: (bool(route.gateway), route.key)):
        with kernel.attempt(route.key):
            candidates[with_hops(route).key][route.key] = with_hops(route)
    missing: dict[str, PodRoute] = {}
    new_gateways: dict[str, str] = {}
    for place, ways in candidates.items():
        others = [one for one in held[place] if not any(_satisfies(way, one.route) for way in ways.values())]
        if others == held[place]:
            key, wanted = next(iter(ways.items()))
            missing[key] = wanted
            new_gateways |= _changed_join_gateways(wanted, others)
        held[place] = others
    for known, new in new_gateways.items():  # it is the same router port, and OVN may not answer for its new address yet
        with suppress(OSError):
            kernel.copy_neighbour(NODE_LINK, known, new)
    kernel.set_routes(missing, [one for others in held.values() for one in others if one.protocol == PROTOCOL])


def _changed_join_gateways(wanted: PodRoute, held: Iterable[HeldRoute]) -> dict[str, str]:
    """Returns the gateway of *wanted* by those that it replaces on the node's port."""
    [new] = wanted.hops
    changed: dict[str, str] = {}
    for one in held if new.link == NODE_LINK and new.gateway else ():
        changed |= {hop.gateway: new.gateway for hop in one.route.hops if hop.link == NODE_LINK and hop.gateway not in ("", new.gateway)}
    return changed


def _satisfies(wanted: PodRoute, held: PodRoute) -> bool:
    [hop] = wanted.hops
    same_hop = [hop.gateway] == [other.gateway for other in held.hops] and hop.link in ("", held.hops[0].link)
    return same_hop and wanted.mtu == held.mtu and wanted.source in ("", held.source)
