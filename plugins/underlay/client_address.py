"""Lets Pods on a VLAN see the clients that their node forwards to them, as for MetalLB with ``externalTrafficPolicy: Local``.

Such a Pod sends its replies straight to the VLAN, so the node could not undo its DNAT, and would have to masquerade. Here the provider
bridge tracks the connections that the node sends to its own Pods, and hands their replies back to the node.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import partial

from ovnloom.sdk import NODES, net, openflow
from ovnloom.sdk.drivers import DriverContext, DriverValue, NodeDriver, Wanted
from ovnloom.sdk.kernel import Kernel, in_thread
from ovnloom.sdk.node import NODE_LINK, Address, HostState, NftRule, NftSet
from ovnloom.sdk.openflow import Bits, Flow, Match
from ovnloom.sdk.switch import ovs
from ovnloom.sdk.switch.flow_keeper import FlowKeeper

COOKIE = 0x6F766E6C6F6F6D0C
BEFORE_MASQUERADE = 90  # a priority of rules: the plugin subnet masquerades at 100
_ZONE = 65533  # of conntrack. OVN counts its own from 1
_TRACKED = 1  # a table of the provider bridge
_LOCAL_IN_DATABASE = 65534  # the number of a bridge's own port
_MAC_BITS = 48
_REPLY = Bits(0x28, 0x38)  # tracked, and not invalid
_UNTAGGED: Match = {"vlan_vid": 0}
_TAGGED: Match = {"vlan_vid": Bits(0x1000, 0x1000)}
_FAMILIES = {4: (0x0800, "ipv4_src", "ipv4_dst", "ip"), 6: (0x86DD, "ipv6_src", "ipv6_dst", "ip6")}


@dataclass(frozen=True, slots=True)
class RepliesThroughNode(DriverValue):
    """The Pod of this node with *address* on the physical *network* answers through the node what came through it."""

    network: str
    address: str

    @property
    def key(self) -> str:
        return f"replies of {self.address} on {self.network}"


class ClientAddressDriver(NodeDriver):
    applies = (RepliesThroughNode,)

    def __init__(self, context: DriverContext) -> None:
        super().__init__(context)
        self._addresses: Mapping[str, Collection[net.Address]] = {}  # by bridge
        self._keepers: dict[str, tuple[FlowKeeper, asyncio.Task[None]]] = {}
        context.switch.watch(self._seen, context.recheck)

    def _seen(self) -> object:
        switch = self.context.switch
        return _bridges(switch), [_host_ports(switch, bridge) for bridge in self._addresses]

    async def apply(self, wanted: Wanted) -> None:
        bridges = _bridges(self.context.switch)
        addresses = defaultdict[str, list[net.Address]](list)
        for value in wanted.of(RepliesThroughNode):
            if bridge := bridges.get(value.network):
                addresses[bridge].append(net.address(value.address))
        changed = {*self._addresses, *addresses}
        self._addresses = dict(addresses)
        for bridge in self._keepers.keys() - bridges.values():
            self._keepers.pop(bridge)[1].cancel()
        for bridge in changed & self._keepers.keys():
            self._keepers[bridge][0].write()
        for bridge in set(bridges.values()) - self._keepers.keys():  # also one without Pods: an earlier agent may have left flows there
            keeper = FlowKeeper(self.context.switch, f"replies in {bridge}", partial(self._messages, bridge), bridge=bridge)
            self._keepers[bridge] = keeper, asyncio.create_task(keeper.run())
        await self._warn_of_missing_addresses()

    async def _warn_of_missing_addresses(self) -> None:
        """Without an address of its own in a bridge, the node reaches its Pods there by another NIC, and has to masquerade."""
        held = await in_thread(_node_addresses) if self._addresses else []
        for bridge, addresses in self._addresses.items():
            links = _host_ports(self.context.switch, bridge)
            families = {6 if ":" in own.address else 4 for own in held if own.link in links}
            for family in sorted({address.version for address in addresses} - families):
                workers = self.context.workers
                node = await workers.wait_for(NODES, lambda view: view.get(NODES, self.context.workers.node))
                message = f"has no IPv{family} address on {bridge}, so its Pods there see the node instead of their clients; give it one"
                workers.warn(NODES, node, message, "ClientsHidden")

    def node_state(self) -> Iterator[HostState]:
        for number, (bridge, addresses) in enumerate(sorted(self._addresses.items())):
            yield from _no_masquerade(f"seeing{number}", addresses, _host_ports(self.context.switch, bridge))

    async def stop(self) -> None:
        """The flows stay, as the node's rules do."""
        for _, task in self._keepers.values():
            task.cancel()

    def _messages(self, bridge: str) -> bytes:
        ports = _host_ports(self.context.switch, bridge).values()
        additions = map(openflow.add, flows(self._addresses.get(bridge, ()), ports))
        return openflow.bundle([openflow.delete(COOKIE, openflow.ALL_TABLES), *additions])


def flows(addresses: Collection[net.Address], host_ports: Collection[int]) -> Iterator[Flow]:
    """Yields those of one bridge. A connection remembers the node's port in its mark, and that port's MAC address in its label."""
    if not addresses:
        return
    normal = openflow.output(openflow.NORMAL)
    for address in addresses:
        ethertype, source, destination, _ = _FAMILIES[address.version]
        yield Flow(COOKIE, 100, {"eth_type": ethertype, source: address.value}, openflow.ct(_ZONE, _TRACKED))
        for port in host_ports:
            remember = openflow.set_field("ct_mark", port) + openflow.move("eth_src", "ct_label", _MAC_BITS)
            request = {"in_port": port, "eth_type": ethertype, destination: address.value, **_UNTAGGED}
            yield Flow(COOKIE, 200, request, openflow.ct_commit(_ZONE, remember) + normal)
            # If the node only routed the request, the reply that it passes on still has the Pod's address, and must not come back to it.
            yield Flow(COOKIE, 150, {"in_port": port, "eth_type": ethertype, source: address.value}, normal)
    for port in host_ports:
        reply: Match = {"ct_state": _REPLY, "ct_mark": port}
        to_node = openflow.move("ct_label", "eth_dst", _MAC_BITS) + openflow.output(port)
        yield Flow(COOKIE, 100, {**reply, **_UNTAGGED}, to_node, _TRACKED)
        yield Flow(COOKIE, 100, {**reply, **_TAGGED}, openflow.pop_vlan() + to_node, _TRACKED)
    yield Flow(COOKIE, 0, {}, normal, _TRACKED)


def _no_masquerade(name: str, addresses: Collection[net.Address], links: Collection[str]) -> Iterator[HostState]:
    """Yields the rules for what the bridge brings back. Replies to a Pod of this node do not pass the bridge."""
    if not links:
        return
    through_bridge = ", ".join(f'"{link}"' for link in sorted(links))
    for version in sorted({address.version for address in addresses}):
        pods, word = f"{name}_{version}", _FAMILIES[version][3]
        length = 32 if version == 4 else 128
        yield NftSet(pods, version, frozenset(f"{address}/{length}" for address in addresses if address.version == version))
        from_outside = f'iifname != "{NODE_LINK}" fib saddr type != local {word} saddr != @{pods}'
        yield NftRule(
            "postrouting", BEFORE_MASQUERADE, f"ct status dnat {word} daddr @{pods} oifname {{ {through_bridge} }} {from_outside} accept"
        )


def _node_addresses() -> list[Address]:
    with Kernel(protocol=0) as kernel:
        return kernel.addresses(only_global=True)


def _bridges(switch: ovs.Switch) -> dict[str, str]:
    """Returns the bridge of each physical network."""
    pairs = (entry.partition(":") for entry in switch.external_ids.get(ovs.BRIDGE_MAPPINGS, "").split(","))
    return {network: bridge for network, _, bridge in pairs if bridge in switch.bridges}


def _host_ports(switch: ovs.Switch, bridge: str) -> dict[str, int]:
    """Returns the node's own devices in *bridge*, with their numbers in OpenFlow."""
    ports = {}
    for name, interface in switch.interfaces.items():
        if interface.type == "internal" and interface.number > 0 and switch.bridge_of(name) == bridge:
            ports[name] = openflow.LOCAL if interface.number == _LOCAL_IN_DATABASE else interface.number
    return ports
