"""Secondary networks for the tunnels between nodes. An annotation of a Node has its address in each; ``spec.nodeNetwork`` of a Subnet names
the one that its pods use.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from ovnloom.sdk import NODES, Node, Subnet, View, net, register_limit, shown
from ovnloom.sdk.names import ANNOTATION, TUNNEL_ADDRESSES

TUNNEL_NETWORK = "ovnloom.io/tunnel-network"  # on pods whose Subnet has one of its own, so that agents are asked about no others
NODE_NETWORKS = ANNOTATION + "node_networks"  # on Nodes: {"storage": "192.0.2.7"}
MAX_NAMED = 5  # networks in a message
NETWORKS = register_limit("Node", f"annotation {NODE_NETWORKS}", "networks", 8)  # between two nodes there are tunnels from each to each


def addresses_of_node(node: Node) -> tuple[Mapping[str, str], Sequence[str]]:
    """The node's address in each network, and messages about entries of its annotation that are wrong."""
    if not (text := node.metadata.annotations.get(NODE_NETWORKS, "")):
        return {}, ()
    where = f"annotation {NODE_NETWORKS}:"
    try:
        entries = msgspec.json.decode(text, type=dict[str, str])
    except msgspec.DecodeError:
        return {}, (f'{where} {shown(text)} does not name addresses by networks; write it like {{"storage": "192.0.2.7"}}',)
    if too_many := list(NETWORKS.exceeded_by(len(entries))):
        return {}, too_many
    addresses = {name: str(net.address(text)) for name, text in entries.items() if net.is_address(text)}
    wrong = [(name, text) for name, text in entries.items() if name not in addresses]
    return addresses, [
        f"{where} {shown(text)} of network {shown(name)} is not an address; write one that the node has" for name, text in wrong
    ]


def unknown_network(subnet: Subnet, view: View) -> str:
    """A message if no node is in the network that *subnet* names; else empty."""
    if not (wanted := subnet.spec.node_network):
        return ""
    known = {name for node in view.list(NODES) for name in addresses_of_node(node)[0]}
    if wanted in known:
        return ""
    some = f"choose one of {', '.join(map(shown, sorted(known)[:MAX_NAMED]))}, or name it" if known else "name it"
    return f"spec.nodeNetwork: no node is in a network {shown(wanted)}; {some} in the annotation {NODE_NETWORKS} of Nodes"


def unreachable_pods(subnet: Subnet, name: str, view: View) -> str:
    """Why pods of *subnet* on the node *name* cannot use the network that *subnet* names, as a message; empty: they can."""
    if not (wanted := subnet.spec.node_network) or (node := view.get(NODES, name)) is None:
        return ""
    pods = f"pods of Subnet {subnet.metadata.name} are reached by the network {shown(wanted)} (spec.nodeNetwork)"
    if not (address := addresses_of_node(node)[0].get(wanted)):
        return f"{pods}, in which node {name} is not: write its address there into its annotation {NODE_NETWORKS}, or choose another node"
    if address not in node.metadata.annotations.get(TUNNEL_ADDRESSES, "").split(","):
        return f"{pods}, but no device of node {name} that is up has {address}, its address there: give it to one"
    return ""
