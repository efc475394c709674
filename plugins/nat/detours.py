"""Brings the replies of an OvnFip back to its external Subnet, for clients that the Vpc routes elsewhere or not at all.

The Pod's own connections to these networks must follow the routes, and so must its replies to hosts that ask its own address. The router
knows no connections, and a tunnel carries no mark. So the requests enter the Pod's switch by a second port of the router, by which the
switch labels their connections. It marks their replies (``sdk/replies.py``).

A marked packet must not reach the tunnel to the gateway node, and only a switch can take a mark off. So the replies make a loop through a
switch of their own, and the port by which they return tells the router where they go.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from hashlib import sha256
from typing import NamedTuple

from ovnloom.plugins.nat.decision import Translation
from ovnloom.sdk import PODS, AddressLease, Contribution, Row, RowKey, SetElement, Subnet, Value, View, net, reserve_priority
from ovnloom.sdk.ovn import derived_mac
from ovnloom.sdk.replies import marked_replies
from ovnloom.sdk.routes import unused_link

FROM_PODS = reserve_priority("Logical_Router_Policy", 32700, "drops what pods send to the side port for requests to OvnFips")
INTO_LOOP = reserve_priority("Logical_Router_Policy", 31304, "replies of an OvnFip to clients that routes lead elsewhere: through a loop")
ROUTED_CLIENTS = reserve_priority("Logical_Router_Policy", 31002, "requests to an OvnFip from clients whose replies follow the routes")
OTHER_CLIENTS = reserve_priority("Logical_Router_Policy", 31001, "requests to an OvnFip from clients that routes lead elsewhere")
BEFORE_POLICY_ROUTES = reserve_priority("Logical_Router_Policy", 29280, "replies of an OvnFip after the loop")
AFTER_POLICY_ROUTES = reserve_priority("Logical_Router_Policy", 9, "after policyRoutes: replies of an OvnFip after the loop")
# In the chain that those two jump to. OVN 25.03 matches a policy with several next hops in every chain, so these must outrank it.
BY_ROUTES = reserve_priority("Logical_Router_Policy", 32751, "only after a jump: replies of an OvnFip, where routes lead to its Subnet")
TO_GATEWAY = reserve_priority("Logical_Router_Policy", 32750, "only after a jump: replies of an OvnFip to the external gateway")
UNMARK = reserve_priority("QoS", 142, "takes the mark off the replies of an OvnFip")
CHAIN = "fip_replies"
_OWN_BIT = 0x100  # no other plugin's mark has it


class Detour(NamedTuple):
    """For the clients in *networks*, or with *inverted* for all others. Their replies go to *gateway*, by a policy of *priority*."""

    networks: Sequence[net.Network]
    inverted: bool
    gateway: str
    priority: int


def pod_at(address: str, translation: Translation, view: View) -> AddressLease | None:
    """Returns the lease of the Pod that has the target *address*, if it is in the overlay. Other targets can have no detour."""
    subnet = translation.target.subnet
    if subnet is None or subnet.spec.vlan or not subnet.routed_by_vpc:
        return None
    lease = view.holder(subnet.metadata.name, address)
    return lease if lease and lease.in_ovn and lease.owner.resource == PODS.resource else None


def contributions(detour: Detour, address: str, translation: Translation, view: View) -> Iterator[Contribution]:
    """Yields the rows for the target *address*. All but those for its requests are shared by the OvnFips between the same two Subnets."""
    subnet, pod = translation.target.subnet, pod_at(address, translation, view)
    if subnet is None or pod is None:
        return
    external = translation.external.subnet.metadata.name
    rows = _Rows(subnet, translation.vpc, external, view.vpc_ports(translation.vpc, external)[0], net.address(address).version)
    yield from rows.side_port(view)
    yield from rows.requests(detour, address, pod.mac)
    yield from rows.loop()
    yield from rows.replies(detour)


class _Rows(NamedTuple):
    """The rows of one *family* between the Pods' *subnet* and the router's *external_port*."""

    subnet: Subnet
    router: str
    external: str
    external_port: str
    family: int

    @property
    def name(self) -> str:
        """The name of the side port, and of the loop's switch. Names of Kubernetes objects have no ``@``, so nothing else has it."""
        return f"fip@{self.subnet.metadata.name}@{self.external}"

    @property
    def mark(self) -> int:
        return int.from_bytes(sha256(self.name.encode()).digest()[:4], "big") >> 1 | _OWN_BIT

    def side_port(self, view: View) -> Iterator[Row]:
        switch = self.subnet.metadata.name
        yield from self._ports(self.name, switch)
        yield self._policy(FROM_PODS, f'inport == "{self.name}"', "drop")
        yield from marked_replies(self.subnet, f'inport == "{_peer(self.name)}" && ip', self.mark, view)

    def requests(self, detour: Detour, address: str, mac: str) -> Iterator[Contribution]:
        """Yields the policies that send requests to the side port. There a next hop with the Pod's *mac* stands for the Pod."""
        link, ip = unused_link(f"{self.name} {address}", self.family), f"ip{self.family}"
        yield SetElement(RowKey("Logical_Router_Port", self.name), "networks", link.network)
        yield _binding(self.name, link.next_hop, mac)
        to_pod = f'inport == "{self.external_port}" && {ip}.dst == {address}'
        from_networks = f"{to_pod} && {ip}.src == {{{', '.join(map(str, detour.networks))}}}"
        if detour.inverted and detour.networks:
            yield self._policy(ROUTED_CLIENTS, from_networks, "allow")
        yield self._policy(OTHER_CLIENTS, to_pod if detour.inverted else from_networks, "reroute", link.next_hop)

    def loop(self) -> Iterator[Row]:
        start, end = f"{self.name}@start", f"{self.name}@end"
        next_hop = unused_link(start, self.family).next_hop
        yield Row("Logical_Switch", {"name": self.name})
        yield from self._ports(start, self.name)
        yield from self._ports(end, self.name)
        yield _binding(start, next_hop, derived_mac(end))
        unmark: dict[str, Value] = {"direction": "from-lport", "priority": UNMARK, "match": "ip", "action": {"mark": 0}}  # type: ignore[dict-item]
        yield Row("QoS", unmark, RowKey("Logical_Switch", self.name).column("qos_rules"))
        yield self._policy(INTO_LOOP, f"pkt.mark == {self.mark} && ip{self.family}", "reroute", next_hop)

    def replies(self, detour: Detour) -> Iterator[Row]:
        from_loop = f'inport == "{self.name}@end" && ip{self.family}'
        yield self._policy(detour.priority, from_loop, "jump", jump_chain=CHAIN)
        yield self._policy(BY_ROUTES, f'{from_loop} && outport == "{self.external_port}"', "allow", chain=CHAIN)
        yield self._policy(TO_GATEWAY, from_loop, "reroute", detour.gateway, chain=CHAIN)

    def _ports(self, name: str, switch: str) -> Iterator[Row]:
        """Yields the router's port *name*, and its peer in *switch*."""
        networks = frozenset(unused_link(name, block.version).network for block in self.subnet.blocks)
        columns: dict[str, Value] = {"name": name, "mac": derived_mac(name), "networks": networks, "external_ids": {"lr": self.router}}
        if table := self.subnet.spec.route_table:
            columns["options"] = {"route_table": table}
        yield Row("Logical_Router_Port", columns, RowKey("Logical_Router", self.router).column("ports"))
        peer: dict[str, Value] = {"name": _peer(name), "type": "router", "addresses": frozenset(["router"])}
        peer |= {"options": {"router-port": name}, "external_ids": {"ls": switch}}
        yield Row("Logical_Switch_Port", peer, RowKey("Logical_Switch", switch).column("ports"))

    def _policy(self, priority: int, match: str, action: str, next_hop: str = "", **chains: str) -> Row:
        columns: dict[str, Value] = {"priority": priority, "match": match, "action": action, **chains}
        if next_hop:
            columns["nexthops"] = frozenset([next_hop])
        return Row("Logical_Router_Policy", columns, RowKey("Logical_Router", self.router).column("policies"))


def _peer(router_port: str) -> str:
    return f"{router_port}@switch"


def _binding(router_port: str, address: str, mac: str) -> Row:
    return Row("Static_MAC_Binding", {"logical_port": router_port, "ip": address, "mac": mac, "override_dynamic_mac": True})
