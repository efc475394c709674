"""Subnet on a VLAN -> its localnet port, and the routing between its pods and those of the Vpc's other Subnets.

With ``u2oInterconnection`` (underlay to overlay) the Vpc's router gets a port in the Subnet, next to the external gateway, and becomes the
pods' default gateway. Its policies forward all traffic that is not for pods as if the router were not there.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from ovnloom.plugins.underlay.model import Vlan
from ovnloom.sdk import AddressLease, Row, RowKey, SetElement, Subnet, Value, net, reserve_priority
from ovnloom.sdk.names import (
    GATEWAY_ID,
    NEIGHBOUR_REPLY_MARK,
    NEIGHBOUR_REQUEST_MARK,
    VPC_ID,
    distributed_blocks,
    group,
    localnet_port,
    vlan_pods,
)

TO_NEARBY_NODES_PRIORITY = reserve_priority("Logical_Router_Policy", 31100, "from pods on a VLAN to nodes on the same one")
BETWEEN_SUBNETS_PRIORITY = reserve_priority("Logical_Router_Policy", 31000, "traffic between Subnets")  # the plugin subnet has the same
WITHIN_VLAN_PRIORITY = reserve_priority("Logical_Router_Policy", 30060, "between pods of one VLAN, with overlayOnlyRouting")
ALL_TO_GATEWAY_PRIORITY = reserve_priority("Logical_Router_Policy", 30050, "from pods on a VLAN to their gateway, with overlayOnlyRouting")
TO_VLAN_PODS_PRIORITY = reserve_priority("Logical_Router_Policy", 29420, "to pods on a VLAN")
WITH_VLAN_NEIGHBOURS_PRIORITY = reserve_priority("Logical_Router_Policy", 29415, "between pods and hosts on the same VLAN")
TO_VLAN_HOSTS_PRIORITY = reserve_priority("Logical_Router_Policy", 29410, "to hosts on a VLAN, as if the router had no port there")
TO_VLAN_PRIORITY = reserve_priority("Logical_Router_Policy", 29400, "to a VLAN")
EGRESS_PRIORITY = reserve_priority("Logical_Router_Policy", 29000, "the egress path of the cluster")
UNTRACKED_PRIORITY = reserve_priority("ACL", 31480, "routed traffic to pods on a VLAN, where it passes the localnet port")
ARP_PRIORITY = reserve_priority("ACL", 31481, "ARP requests for the router's address on a VLAN")
NEIGHBOURS_PRIORITY = reserve_priority("QoS", 143, "marks a router's ARP and neighbour discovery on a VLAN")
NODE_EGRESS_CHAIN = "home"  # a chain of policies of the plugin node: each sends traffic of a node's pods to that node
U2O_IDS = {"isU2ORoutePolicy": "true"}  # Kube-OVN's external_ids on these rows


def localnet(subnet: Subnet, vlan: Vlan) -> Row:
    """The port that connects the switch of *subnet* to *vlan*, through the bridge of each node."""
    name = subnet.metadata.name
    columns: dict[str, Value] = {
        "name": localnet_port(name),
        "type": "localnet",
        "addresses": frozenset(["unknown"]),
        "options": {"network_name": vlan.network},
        "external_ids": {
            **{"ls": name, GATEWAY_ID: subnet.spec.gateway, VPC_ID: subnet.spec.vpc},
            **{f"ipv{block.version}_network": str(block) for block in subnet.current_blocks},
        },
    }
    if vlan.tag:
        columns["tag"] = vlan.tag
        columns["tag_request"] = vlan.tag  # without it, northd clears the tag from OVN 26.03.2 on
    return Row("Logical_Switch_Port", columns, RowKey("Logical_Switch", name).column("ports"))


def routed_to_pods(subnet: Subnet, router_mac: str = "") -> Iterator[Row]:
    """The address sets of the pods of *subnet*, and ACLs that leave what the router sends to them untracked at the localnet port.

    That crosses the VLAN from the sender's node, while the other direction takes a tunnel or another VLAN. The localnet port sees half of
    each connection, and would drop it as invalid. Policies are still checked at the pod's own port.

    *router_mac* tells these packets from those of an external gateway, if there is one. So does an overlay source: where several routers
    have a port in the Subnet, OVN gives a packet from another node the MAC address of any of them.
    """
    name = subnet.metadata.name
    for block in subnet.blocks:
        ip, pods, port = f"ip{block.version}", vlan_pods(name, block.version), localnet_port(name)
        yield Row("Address_Set", {"name": pods, "external_ids": {"subnet": name}})
        sent = received = f"{ip}.src != {block}"
        if router_mac:
            sent = f"eth.src == {router_mac} && {sent}"
            received = f"(({sent}) || {ip}.src == ${overlay_blocks_set_name(subnet.spec.vpc, block.version)})"
        yield _acl(name, "to-lport", UNTRACKED_PRIORITY, f'outport == "{port}" && {sent} && {ip}.dst == ${pods}', "allow-stateless")
        yield _acl(name, "from-lport", UNTRACKED_PRIORITY, f'inport == "{port}" && {received} && {ip}.dst == {block}', "allow-stateless")


def neighbour_marks(subnet: str, to_router: str) -> Iterator[Row]:
    """Marks the router's requests for MAC addresses on the VLAN, and their replies. The agents let only the node that asked learn one."""
    to_vlan = localnet_port(subnet)
    requests = f'inport == "{to_router}" && outport == "{to_vlan}" && (arp.op == 1 || nd_ns)'
    replies = f'inport == "{to_vlan}" && outport == "{to_router}" && !eth.mcast && (arp.op == 2 || nd_na)'
    for match, mark in ((requests, NEIGHBOUR_REQUEST_MARK), (replies, NEIGHBOUR_REPLY_MARK)):
        columns: dict[str, Any] = {"direction": "to-lport", "priority": NEIGHBOURS_PRIORITY, "match": match, "action": {"mark": mark}}
        yield Row("QoS", columns, RowKey("Logical_Switch", subnet).column("qos_rules"))


class Interconnection(NamedTuple):
    """A Subnet with an external gateway, and the port of its Vpc's router in it."""

    subnet: Subnet
    ports: tuple[str, str]  # the router's port, and its peer on the switch
    lease: AddressLease
    in_default_vpc: bool

    @property
    def vpc(self) -> str:
        return self.subnet.spec.vpc

    def router_port(self) -> Iterator[Row]:
        """The router's port, and its peer on the switch."""
        name, spec = self.subnet.metadata.name, self.subnet.spec
        networks = [f"{address}/{block.prefix}" for address, block in zip(self.lease.addresses, self.subnet.blocks, strict=False)]
        columns: dict[str, Value] = {
            "name": self.ports[0],
            "networks": frozenset(networks),
            "mac": self.lease.mac,
            "external_ids": {"lr": self.vpc},
            **({"options": {"route_table": spec.route_table}} if spec.route_table else {}),
        }
        yield Row("Logical_Router_Port", columns, RowKey("Logical_Router", self.vpc).column("ports"))
        peer: dict[str, Value] = {
            "name": self.ports[1],
            "type": "router",
            "addresses": frozenset(["router"]),
            "options": {"router-port": self.ports[0]},
            "external_ids": {"ls": name},
        }
        yield Row("Logical_Switch_Port", peer, RowKey("Logical_Switch", name).column("ports"))

    def one_arp_reply(self, node_port: str) -> Iterator[Row]:
        """Every node has the router's port, but only that of *node_port* answers hosts. No ACL can stop neighbour discovery."""
        name = self.subnet.metadata.name
        if self.lease.v4:
            request = f'inport == "{localnet_port(name)}" && arp.op == 1 && arp.tpa == {self.lease.v4}'
            yield _acl(name, "from-lport", ARP_PRIORITY, f'{request} && !is_chassis_resident("{node_port}")', "drop")

    def local_arp(self) -> Iterator[Row]:
        """Keeps a pod's ARP request to the router on its node. OVN floods even a unicast one, and another node would then insert the
        same MAC binding: the limitation mac-binding-race.
        """
        name = self.subnet.metadata.name
        if self.lease.v4:
            yield _acl(name, "to-lport", ARP_PRIORITY, f'outport == "{localnet_port(name)}" && arp && eth.dst == {self.lease.mac}', "drop")

    def policies(self, nodes: Sequence[str], overlay: Iterable[net.Network]) -> Iterator[Row | SetElement]:
        """*nodes*: the addresses of all nodes. *overlay*: the blocks of Subnets whose gateway is the Vpc's router."""
        name, only_overlay = self.subnet.metadata.name, self.subnet.spec.u2o_features.overlay_only_routing
        node_ips = [net.address(node) for node in nodes]
        for family in (4, 6):
            addresses = frozenset(str(node) for node in node_ips if node.version == family)
            yield _address_set(nodes_set_name(name, family), addresses, {**U2O_IDS, "subnet": name})
            blocks = frozenset(str(block) for block in overlay if block.version == family)
            yield _address_set(overlay_blocks_set_name(self.vpc, family), blocks, {"isU2OOverlayCIDRs": "true", "vpc": self.vpc})
        for block, gateway in zip(self.subnet.blocks, self.subnet.spec.gateway.split(","), strict=False):
            family, ip = block.version, f"ip{block.version}"
            if family == 6:
                yield self._gateway_route(gateway)
            source, destination, to_nodes = f"{ip}.src == {block}", f"{ip}.dst == {block}", f"{ip}.dst == ${nodes_set_name(name, family)}"
            if only_overlay:
                yield self._policy(WITHIN_VLAN_PRIORITY, f"{source} && {destination}")
                yield self._policy(ALL_TO_GATEWAY_PRIORITY, source, gateway)
                yield self._policy(TO_VLAN_PRIORITY, f"{ip}.src == ${overlay_blocks_set_name(self.vpc, family)} && {destination}")
            else:
                yield self._policy(EGRESS_PRIORITY, source, gateway)
            if not self.in_default_vpc:
                yield self._policy(BETWEEN_SUBNETS_PRIORITY, destination)
            elif not only_overlay:
                yield self._policy(TO_VLAN_PRIORITY, destination)
            if only_overlay or self.in_default_vpc:
                yield self._policy(BETWEEN_SUBNETS_PRIORITY, f"{to_nodes} && {source}", gateway)
            if self.in_default_vpc:
                if any(block.contains(node) for node in node_ips):
                    yield self._policy(TO_NEARBY_NODES_PRIORITY, f"{to_nodes} && {source} && {destination}")
                yield from self._host_policies(block, gateway)

    def _host_policies(self, block: net.Network, gateway: str) -> Iterator[Row | SetElement]:
        """Keeps the path to hosts on the VLAN as it is without the router's port: they do not know it, and would reply elsewhere."""
        name, family, ip = self.subnet.metadata.name, block.version, f"ip{block.version}"
        to_vlans = f"{ip}.dst == ${underlay_blocks_set_name(self.vpc, family)}"
        yield self._policy(TO_VLAN_PODS_PRIORITY, f"{ip}.dst == ${vlan_pods(name, family)}")
        yield Row("Address_Set", {"name": underlay_blocks_set_name(self.vpc, family), "external_ids": {"vpc": self.vpc}})
        yield SetElement(RowKey("Address_Set", underlay_blocks_set_name(self.vpc, family)), "addresses", str(block))
        yield self._policy(WITH_VLAN_NEIGHBOURS_PRIORITY, f"{ip}.src == {block} && {ip}.dst == {block}")
        yield self._policy(TO_VLAN_HOSTS_PRIORITY, f"{ip}.src == {block} && {to_vlans}", gateway)
        action: dict[str, Value] = {"action": "jump", "jump_chain": NODE_EGRESS_CHAIN}
        yield self._policy_row(TO_VLAN_HOSTS_PRIORITY, f"{ip}.src == ${distributed_blocks(str(family))} && {to_vlans}", action, {})

    def _gateway_route(self, gateway: str) -> Row:
        """A host route to an IPv6 gateway. Without it, OVN 25.03 sends its neighbour solicitations to the wrong multicast group."""
        columns: dict[str, Value] = {"ip_prefix": f"{gateway}/128", "nexthop": gateway, "policy": "dst-ip", "external_ids": U2O_IDS}
        return Row("Logical_Router_Static_Route", columns, RowKey("Logical_Router", self.vpc).column("static_routes"))

    def _policy(self, priority: int, match: str, gateway: str = "") -> Row:
        """Reroutes matching traffic to *gateway*. Without one, it is routed normally."""
        action: dict[str, Value] = {"action": "reroute", "nexthops": frozenset([gateway])} if gateway else {"action": "allow"}
        return self._policy_row(priority, match, action, {"subnet": self.subnet.metadata.name})

    def _policy_row(self, priority: int, match: str, action: dict[str, Value], external_ids: dict[str, str]) -> Row:
        columns: dict[str, Value] = {"priority": priority, "match": match, "external_ids": {**U2O_IDS, **external_ids}}
        return Row("Logical_Router_Policy", {**columns, **action}, RowKey("Logical_Router", self.vpc).column("policies"))


def pod_addresses(lease: AddressLease) -> Iterator[SetElement]:
    """Adds a pod's addresses to the address set of its Subnet's pods."""
    for address in lease.addresses:
        yield SetElement(RowKey("Address_Set", vlan_pods(lease.subnet, 6 if ":" in address else 4)), "addresses", address)


def nodes_set_name(subnet: str, family: int) -> str:
    """The address set of the nodes. Traffic from *subnet* to them bypasses the interconnection."""
    return _set_name(subnet, "u2o_exclude_ip", family)


def overlay_blocks_set_name(vpc: str, family: int) -> str:
    """The address set of the blocks of *vpc* that are on no VLAN."""
    return _set_name(vpc, "u2o_overlay_cidrs", family)


def underlay_blocks_set_name(vpc: str, family: int) -> str:
    """The address set of the blocks of *vpc* that have ``u2oInterconnection``."""
    return _set_name(vpc, "u2o_underlay_cidrs", family)


def _set_name(owner: str, what: str, family: int) -> str:
    """Kube-OVN's name, with ``_`` before a leading digit, which OVN could not parse in a match."""
    name = group(owner, what, f"ip{family}")
    return f"_{name}" if name[0].isdigit() else name


def _acl(switch: str, direction: str, priority: int, match: str, action: str) -> Row:
    columns: dict[str, Value] = {"direction": direction, "priority": priority, "match": match, "action": action}
    return Row("ACL", columns, RowKey("Logical_Switch", switch).column("acls"))


def _address_set(name: str, addresses: frozenset[str], external_ids: dict[str, str]) -> Row:
    return Row("Address_Set", {"name": name, "addresses": addresses, "external_ids": external_ids})
