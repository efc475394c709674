"""Keeps Subnets off the network of the nodes: their route to such a block would cut them off from each other and from the API server.

Only blocks that the nodes do not route yet are checked. One that they route stays, whichever nodes join later.
"""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.sdk import NODES, ClusterConfig, Subnet, View, net, readable
from ovnloom.sdk.names import APPLIED_CIDR, TUNNEL_ADDRESSES

ROUTED_BY_NODES = "ovnloom.io/routed-by-nodes"  # on Subnets: "false" if the last good spec gives nodes no route to its pods


def errors(subnet: Subnet, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A message for each block that the nodes would have to route from now on, and that holds the address of one of them."""
    name = subnet.metadata.name
    for block in _unrouted_blocks(subnet, subnet.current_blocks) if subnet.reached_by_nodes(cluster.router) else ():
        if (holder := _first_node_in(block, view)) and not _was_in_use(block, subnet, view):
            node, address = holder
            alternative = ", or leave out spec.logicalGateway" if subnet.spec.vlan else ", or name a Vlan in spec.vlan"
            yield (
                f"spec.cidrBlock: {block} holds {address}, the address of a node ({node}), which nobody could reach any more; "
                f"choose another block (kubectl edit subnet {name}){'' if name == cluster.node_switch else alternative}"
            )


def routable_blocks(subnet: Subnet, view: View) -> tuple[net.Network, ...]:
    """For an agent, which sees an edit before the controller has refused it: the applied blocks that are safe to route."""
    to_check = _unrouted_blocks(subnet, subnet.applied_blocks)
    return tuple(block for block in subnet.applied_blocks if block not in to_check or not _first_node_in(block, view))


def _unrouted_blocks(subnet: Subnet, blocks: tuple[net.Network, ...]) -> list[net.Network]:
    """Those of *blocks* for which the annotations do not say that the nodes route them."""
    annotations = subnet.metadata.annotations
    routed = subnet.applied_blocks if APPLIED_CIDR in annotations and annotations.get(ROUTED_BY_NODES) != "false" else ()
    return [block for block in blocks if block not in routed]


def _was_in_use(block: net.Network, subnet: Subnet, view: View) -> bool:
    """For a Subnet without our annotations: Kube-OVN made it, or ``kubectl replace`` has removed them."""
    if APPLIED_CIDR in subnet.metadata.annotations or not view.addresses_in_use(subnet.metadata.name):
        return False
    applied = view.applied_subnet(subnet.metadata.name)
    return applied is None or block in applied.blocks


def _first_node_in(block: net.Network, view: View) -> tuple[str, str] | None:
    """A node that is reached at an address in *block*, also by tunnels, and that address."""
    for node in view.list(NODES):
        tunnels = map(readable, node.metadata.annotations.get(TUNNEL_ADDRESSES, "").split(","))
        for address in (*node.internal_ips, *tunnels):
            if address and block.contains(net.address(address)):
                return node.metadata.name, address
    return None
