"""A node as its plugins want it: its addresses, its ports in OVN, its routes and its rules of nftables."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ovnloom.cli.trace.network import read_block
from ovnloom.cli.trace.nft import Action, Passing, action_of
from ovnloom.core.base import net
from ovnloom.core.base.net import Address, Network
from ovnloom.core.desired import host
from ovnloom.core.desired.host import MAIN_TABLE, HostState, NftRule, NftSet, OvsPort, Route, Rule
from ovnloom.sdk.internal import host_values
from ovnloom.sdk.internal.match import Unreadable

NIC = "NIC"  # stands for the device with the node's own address and its default route, which no plugin makes
MAIN_PRIORITY = 32766  # of the rule for the main table


class WayOut(NamedTuple):
    """*source* is what the node's own packets get."""

    link: str
    gateway: Address | None = None
    source: Address | None = None


class Host:
    """*own*: the addresses of its NIC. *ports*: by device, the logical port that it is."""

    def __init__(self, own: Sequence[Address], state: Iterable[HostState]) -> None:
        self.ports: dict[str, str] = {}
        self._addresses: dict[str, list[Address]] = defaultdict(list, {NIC: list(own)})
        self._routes: dict[int, list[tuple[Network, WayOut]]] = defaultdict(list)
        self._rules: list[tuple[int, Network | None, int]] = [(MAIN_PRIORITY, None, MAIN_TABLE)]
        self._sets: dict[str, list[Network]] = {}
        chains: dict[str, set[tuple[int, str]]] = defaultdict(set)
        for value in state:
            match value:
                case OvsPort() if "iface-id" in value.external_ids:
                    self.ports[value.name] = value.external_ids["iface-id"]
                case host.Address(link, address):
                    self._addresses[link].append(net.address(address.partition("/")[0]))
                case Route(destination, link, gateway, source, table):
                    way = WayOut(link or NIC, *(net.address(text) if text else None for text in (gateway, source)))
                    self._routes[table].append((read_block(destination), way))
                case Rule(priority, source, table):
                    self._rules.append((priority, read_block(source), table))
                case NftSet(name):
                    self._sets[name] = list({*self._sets.get(name, ()), *host_values.blocks(value)})
                case NftRule(chain, priority, text):
                    chains[chain].add((priority, text))
        self._rules.sort(key=lambda rule: rule[0])
        self._chains = {chain: [text for _, text in sorted(rules)] for chain, rules in chains.items()}
        self.local = frozenset(address for addresses in self._addresses.values() for address in addresses)

    def route(self, src: Address | None, dst: Address) -> WayOut:
        """What no plugin has a route for leaves by the NIC."""
        for _, sources, table in self._rules:
            applies = sources is None or (src and sources.contains(src))
            if applies and (routes := [(block.prefix, way) for block, way in self._routes[table] if block.contains(dst)]):
                return max(routes, key=lambda route: route[0])[1]
        return WayOut(NIC)

    def address_on(self, link: str, version: int) -> Address | None:
        """The source that the kernel chooses for *link*: its own address, else another of the node."""
        return next((address for address in (*self._addresses.get(link, ()), *self._addresses[NIC]) if address.version == version), None)

    def ask(self, chain: str, packet: Passing, unreadable: list[str]) -> tuple[Action, str] | None:
        """The first rule of *chain* that decides, with its text. Rules that are not understood are skipped, and added to *unreadable*."""
        for rule in self._chains.get(chain, ()):
            try:
                if action := action_of(rule, packet, self._sets, self.local):
                    return action, rule
            except Unreadable:
                unreadable.append(rule)
        return None
