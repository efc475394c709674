"""Node -> its port on the join switch, the sets of its pods, and the router policies that lead to it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import product

from ovnloom.plugins.node.settings import FIRST_RETURN_PORT
from ovnloom.sdk import (
    NODES,
    AddressLease,
    Annotations,
    Contribution,
    Key,
    Node,
    ParentColumn,
    Row,
    RowKey,
    SetElement,
    Subnet,
    Value,
)
from ovnloom.sdk.names import (
    ALLOCATED,
    CIDR,
    GATEWAY,
    IP_ADDRESS,
    LOGICAL_SWITCH,
    MAC_ADDRESS,
    PORT_NAME,
    distributed_blocks,
    node_addresses,
)
from ovnloom.sdk.net import Network

RETURN_CHAIN = "home"  # a chain of router policies: each sends traffic of a node's pods to that node


def port(lease: AddressLease, former: AddressLease | None) -> Row:
    addresses = " ".join((lease.mac, *lease.addresses, *(former.addresses if former else ())))
    return Row(
        "Logical_Switch_Port",
        {"name": lease.port, "addresses": frozenset([addresses]), "external_ids": {"ls": lease.subnet}},
        ParentColumn(RowKey("Logical_Switch", lease.subnet), "ports"),
    )


def group_of_pods(node: str, name: str) -> Row:
    return Row("Port_Group", {"name": name, "external_ids": {"node": node, "np": f"node/{node}"}}, pods_only=True)


def address_sets_of_pods(name: str) -> Iterator[Row]:
    return (Row("Address_Set", {"name": f"{name}_v{family}"}, pods_only=True) for family in "46")


def policies(
    node: Node, pods: str, lease: AddressLease, router: str, to_nodes: int, same_node: int, further_addresses: int, *, bound: bool
) -> Iterator[Contribution]:
    """Sends to the node's port on ``join``: traffic to the node's own addresses and, in ``RETURN_CHAIN``, traffic from its *pods* (the name
    of their address sets).

    A packet is routed on the node of the pod that sends it, so only that node has flows for these policies. The sets are for
    ``ovn-trace``, which takes every port for resident. *further_addresses* is the priority for addresses in no set, such as shared ones.

    Unless something has *bound* the port, pods reach the node like any host outside.
    """
    name = node.metadata.name
    for address in node.internal_ips:
        yield SetElement(RowKey("Address_Set", node_addresses("6" if ":" in address else "4")), "addresses", address)
    for family, join in (("4", lease.v4), ("6", lease.v6)):
        if not join:
            continue
        for address in node.internal_ips:
            if bound and (":" in address) == (family == "6"):
                yield _reroute(router, to_nodes, f"ip{family}.dst == {address}", join, {"node": name, "address-family": family})
        here = f'is_chassis_resident("{lease.port}")'
        yield _reroute(router, same_node, f"ip{family}.src == ${pods}_v{family} && {here}", join, {"node": name}, chain=RETURN_CHAIN)
        yield _reroute(router, further_addresses, f"ip{family} && {here}", join, {"node": name}, chain=RETURN_CHAIN)


def address_sets() -> Iterator[Row]:
    """For each family, a set of the addresses of all nodes, and a set of the blocks whose pods leave the cluster through their own node."""
    for family in "46":
        yield Row("Address_Set", {"name": node_addresses(family)})
        yield Row("Address_Set", {"name": distributed_blocks(family)})


def return_policies(join: Subnet, router: str, returns: int, gateways: int, node_ports: str) -> Iterator[Row]:
    """Policies that jump to ``RETURN_CHAIN``, which sends traffic through the node of the pod that it comes from.

    That is traffic that leaves the cluster; replies to other nodes that connected through the pod's node, known by their port (see
    ``agent.py``); and connections to NodePorts of other nodes, which would otherwise take the pod for one of their own.
    """
    first, last = node_ports.split("-")
    ports = " || ".join(f"{p}.dst >= {FIRST_RETURN_PORT} || {first} <= {p}.dst <= {last}" for p in ("tcp", "udp", "sctp"))
    for family in ("6" if ":" in cidr else "4" for cidr in join.spec.cidr_block.split(",")):
        for priority, match in (
            (returns, f"ip{family}.dst == ${node_addresses(family)} && ({ports})"),
            (gateways, f"ip{family}.src == ${distributed_blocks(family)}"),
        ):
            yield _policy(router, {"priority": priority, "match": match, "action": "jump", "jump_chain": RETURN_CHAIN})


def service_policies(subnet: Subnet, router: str, priority: int, ranges: Iterable[Network]) -> Iterator[Row]:
    """For a Subnet whose switch has no load balancers: kube-proxy on the pod's node gets Services, whatever egress path the pod has."""
    for block, services in product(subnet.blocks, ranges):
        if block.version == services.version:
            match = f"ip{block.version}.src == {block} && ip{block.version}.dst == {services}"
            yield _policy(router, {"priority": priority, "match": match, "action": "jump", "jump_chain": RETURN_CHAIN})


def node_annotations(node: Node, lease: AddressLease, subnet: Subnet) -> Annotations:
    target = Key(NODES.resource, "", node.metadata.name)
    values = {
        ALLOCATED: "true",
        CIDR: subnet.spec.cidr_block,
        GATEWAY: subnet.spec.gateway,
        IP_ADDRESS: lease.text,
        LOGICAL_SWITCH: lease.subnet,
        MAC_ADDRESS: lease.mac,
        PORT_NAME: lease.port,
    }
    return Annotations(target, values)


def _reroute(router: str, priority: int, match: str, next_hop: str, external_ids: dict[str, str], chain: str = "") -> Row:
    columns: dict[str, Value] = {
        "priority": priority,
        "match": match,
        "action": "reroute",
        "nexthops": frozenset([next_hop]),
        "external_ids": external_ids,
    }
    return _policy(router, columns | ({"chain": chain} if chain else {}))


def _policy(router: str, columns: dict[str, Value]) -> Row:
    return Row("Logical_Router_Policy", columns, ParentColumn(RowKey("Logical_Router", router), "policies"))
