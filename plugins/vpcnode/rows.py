"""Subnet of a custom Vpc -> a ``localport``, and the policies that reroute traffic for the node to it.

The port takes no address from Pods: its next hop is the network address (10.20.0.0 of 10.20.0.0/24).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from ovnloom.plugins.vpcnode.model import PORT_MAC, node_port_name
from ovnloom.sdk import Row, RowKey, Subnet, Value, net, reserve_priority
from ovnloom.sdk.names import node_addresses

FROM_NODE = reserve_priority("ACL", 3000, "traffic between a pod and its node")
POLICIES_TIER = 2  # of ACLs: that of NetworkPolicies
TO_NODE = reserve_priority("Logical_Router_Policy", 30010, "in a custom Vpc: replies to probes, and to DNS and the API server by the node")
LABEL_PRIORITY = reserve_priority("ACL", 8, "labels connections from a node to its pods in custom Vpcs; no verdict")
MARK_PRIORITY = reserve_priority("QoS", 141, "marks the replies of pods in custom Vpcs to their node")
REPLY = 0x80  # the label of such connections, and ``pkt.mark`` of their replies. Neither kube-proxy nor portmap uses this bit


def port(subnet: Subnet) -> Row:
    """A ``localport`` exists on every node, and OVN never tunnels packets to or from it."""
    name = subnet.metadata.name
    columns: dict[str, Value] = {
        "name": node_port_name(name),
        "type": "localport",
        "addresses": frozenset([" ".join((PORT_MAC, *map(_next_hop, subnet.current_blocks)))]),
        "external_ids": {"ls": name},
    }
    return Row("Logical_Switch_Port", columns, RowKey("Logical_Switch", name).column("ports"))


def acl(subnet: Subnet) -> Row:
    """No NetworkPolicy keeps a pod from its own node."""
    name = subnet.metadata.name
    columns: dict[str, Value] = {
        "direction": "to-lport",
        "priority": FROM_NODE,
        "match": f'inport == "{node_port_name(name)}" && ip',
        "action": "allow-related",
        "tier": POLICIES_TIER,
    }
    return Row("ACL", columns, RowKey("Logical_Switch", name).column("acls"))


def marked_replies(subnet: Subnet, to_router: str) -> Iterator[Row]:
    """Marks the replies to what came through the port. Other packets for a node's address follow the Vpc's routes.

    The router knows no connections, but the switch does. Where an ACL of the Subnet turns that off, all packets for nodes are marked.
    That happens at the switch's port *to_router*: a packet meets one QoS rule in each direction, and rates are at the ports of pods.
    """
    name, switch = subnet.metadata.name, RowKey("Logical_Switch", subnet.metadata.name)
    label: dict[str, Value] = {"direction": "to-lport", "priority": LABEL_PRIORITY, "action": "pass", "label": REPLY}
    yield Row("ACL", {**label, "match": f'inport == "{node_port_name(name)}" && ip'}, switch.column("acls"))
    matches = [f"ct.rpl && ct_label.obs_point_id == {REPLY}"]
    if any(acl.action == "allow-stateless" for acl in subnet.spec.acls):
        matches += [f"!ct.trk && ip{block.version}.dst == ${node_addresses(block.version)}" for block in subnet.current_blocks]
    for match in matches:
        columns: dict[str, Any] = {"direction": "to-lport", "priority": MARK_PRIORITY, "action": {"mark": REPLY}}
        yield Row("QoS", {**columns, "match": f'outport == "{to_router}" && {match}'}, switch.column("qos_rules"))


def policies(subnet: Subnet, router_port: str, services: Iterable[str]) -> Iterator[Row]:
    """Reroutes to the pod's own node what it sends to *services*, and its replies to that node."""
    addresses = [net.address(service) for service in services]
    for block in subnet.current_blocks:
        family = f"ip{block.version}"
        targets = ", ".join(str(address) for address in addresses if address.version == block.version)
        to_services = f" || {family}.dst == {{{targets}}}" if targets else ""
        columns: dict[str, Value] = {
            "priority": TO_NODE,
            "match": f'inport == "{router_port}" && {family} && (pkt.mark == {REPLY}{to_services})',
            "action": "reroute",
            "nexthops": frozenset([_next_hop(block)]),
            "external_ids": {"subnet": subnet.metadata.name},
        }
        yield Row("Logical_Router_Policy", columns, RowKey("Logical_Router", subnet.spec.vpc).column("policies"))


def _next_hop(block: net.Network) -> str:
    return str(block).partition("/")[0]
