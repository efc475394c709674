"""The gateways of a Subnet: the nodes through which its pods leave the cluster. Pure; controller and agents use it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

import msgspec

from ovnloom.sdk import VPCS as COMMON_VPCS
from ovnloom.sdk import Kind, NatRule, Node, Subnet
from ovnloom.sdk import Vpc as CommonVpc
from ovnloom.sdk import VpcSpec as CommonVpcSpec
from ovnloom.sdk.selectors import matches

# The logical port to which exits send (``rows.py``), and its MAC address. Every node has it.
EXIT_PORT = "exit@nodes"
EXIT_MAC = "0a:6f:76:6e:00:01"


class VpcSpec(CommonVpcSpec, rename="camel"):
    enable_external: bool = False


class Vpc(CommonVpc):
    """What is read here of a Vpc: whether it leaves the cluster by a network outside, through nodes that fail over, too."""

    spec: VpcSpec = msgspec.field(default_factory=VpcSpec)


VPCS: Kind[Vpc] = replace(COMMON_VPCS, struct=Vpc)  # type: ignore[assignment]  # of another struct


class ListedNode(NamedTuple):
    """An entry of ``spec.gatewayNode``. *address* is the source address outside of the cluster; empty: the node's own."""

    name: str
    address: str


class SubnetStatus(msgspec.Struct, rename="camel"):
    """The fields of a Subnet's ``status`` that controller and agents read again."""

    activate_gateway: str = ""
    nat_outgoing_policy_rules: list[NatRule] = []


class Gateway(NamedTuple):
    """A node that is a gateway of a Subnet. *addresses* are those of its port on ``join``, by family (4 and 6)."""

    node: str
    chassis: str
    addresses: Mapping[int, str]
    ready: bool


def listed(subnet: Subnet) -> list[ListedNode]:
    """The entries of ``spec.gatewayNode``, ``n1,n2:10.0.0.9``, in order."""
    entries = (entry.strip().partition(":") for entry in subnet.spec.gateway_node.split(",") if entry.strip())
    return [ListedNode(name, address) for name, _, address in entries]


def is_gateway(subnet: Subnet, node: Node) -> bool:
    """Whether *node* is a gateway of *subnet*, which has ``gatewayType: centralized``."""
    if entries := listed(subnet):
        return any(entry.name == node.metadata.name for entry in entries)
    return any(matches(selector, node.metadata.labels) for selector in subnet.spec.gateway_node_selectors)


def has_egress_gateway(subnet: Subnet, router: str) -> bool:
    """Whether nodes send traffic of *subnet* to its ``externalEgressGateway``. *router*: of the default Vpc."""
    return bool(subnet.spec.external_egress_gateway) and not subnet.spec.nat_outgoing and subnet.reached_by_nodes(router)


def uses_egress_gateway(subnet: Subnet, node: Node, router: str) -> bool:
    """Whether *node* sends traffic of *subnet* to its ``externalEgressGateway``."""
    return has_egress_gateway(subnet, router) and (subnet.spec.gateway_type != "centralized" or is_gateway(subnet, node))


def has_several(subnet: Subnet) -> bool:
    """Whether ``spec`` asks for more than one gateway, even if fewer exist."""
    entries = listed(subnet)
    return len({entry.name for entry in entries}) > 1 if entries else bool(subnet.spec.gateway_node_selectors)


def published_status(subnet: Subnet) -> SubnetStatus:
    try:
        return msgspec.json.decode(subnet.status, type=SubnetStatus)
    except msgspec.DecodeError:  # somebody else wrote it
        return SubnetStatus()


def in_failover_order(gateways: Sequence[Gateway], first: str) -> list[Gateway]:
    """*gateways* in the order in which they take over: *first*, then those listed after it, then those before it. Ready ones come first."""
    start = next((index for index, gateway in enumerate(gateways) if gateway.node == first), 0)
    return sorted([*gateways[start:], *gateways[:start]], key=lambda gateway: not gateway.ready)


def active(gateways: Sequence[Gateway], current: str) -> str:
    """The node that is the active gateway: *current* as long as it is ready, else the first one that is ready."""
    candidates = [gateway.node for gateway in gateways if gateway.ready] or [gateway.node for gateway in gateways]
    return current if current in candidates else next(iter(candidates), "")
