"""What may pass between a pod and its own node, whatever a policy says.

The kubelet must reach the pods of its node. No NetworkPolicy keeps a pod from its node either, but the baseline may, so that direction only
passes the tier. The ACLs are templates, which each chassis fills with its own addresses. ACLs for each node would cost every process of OVN
nodes times Subnets.
"""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.plugins.acl.matches import DIRECTIONS
from ovnloom.plugins.acl.rows import FROM_NODE_PRIORITY, INGRESS, TIER, acl
from ovnloom.plugins.acl.switch_rows import switch_acl
from ovnloom.sdk import NODES, Contribution, MapEntries, Node, Row, RowKey, Subnet, View
from ovnloom.sdk.names import CHASSIS, localnet_port


def subnet_acls(subnet: Subnet, view: View) -> Iterator[Row]:
    name, entering = subnet.metadata.name, ""
    if subnet.spec.acls:  # they also filter what leaves the Subnet, where a pod must gain nothing by sending with its node's address
        ports = [view.subnet_ports(subnet)[1], *([localnet_port(name)] if subnet.spec.vlan else [])]
        entering = " && inport == {" + ", ".join(f'"{port}"' for port in ports) + "}"
    for block in subnet.blocks:
        family, own = f"ip{block.version}", f"{{^{_variable(block.version)}}}"
        yield switch_acl(name, "to-lport", FROM_NODE_PRIORITY, f"{family}.src == {own}{entering}", "allow-related")
        yield switch_acl(name, "from-lport", FROM_NODE_PRIORITY, f"{family}.dst == {own}", "pass", {"options": {"apply-after-lb": "true"}})


def node_rows(node: Node, view: View) -> Iterator[Contribution]:
    """The variables of its chassis. While that is unknown, or another Node claims it too, the node gets ACLs of its own."""
    chassis = node.metadata.annotations.get(CHASSIS)
    if not chassis or len([*view.select(NODES, "chassis", chassis)]) > 1:
        yield from _group_acls(node, view.node_group(node.metadata.name))
        return
    variables = RowKey("Chassis_Template_Var", chassis)
    for version in (4, 6):
        if addresses := ",".join(address for address in node.internal_ips if (":" in address) == (version == 6)):
            yield MapEntries(variables, "variables", {_variable(version): addresses})


def _variable(version: int) -> str:
    return f"internal_ips_v{version}"


def _group_acls(node: Node, group: str) -> Iterator[Row]:
    for address in node.internal_ips:
        for direction in DIRECTIONS.values():
            match = f"{direction.side} == @{group} && {direction.field('ip6' if ':' in address else 'ip4')} == {address}"
            yield acl(group, direction, TIER, FROM_NODE_PRIORITY, match, "allow-related" if direction is INGRESS else "pass")
