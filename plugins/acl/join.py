"""A rule that admits the address of a node on ``join`` admits the node.

With Kube-OVN and other networks a node that asks a ClusterIP, as the API server does for a webhook, arrives with its address in the Pods'
network. Here it keeps its InternalIP.
"""

from __future__ import annotations

from collections.abc import Sequence

from ovnloom.sdk import NODES, View, net
from ovnloom.sdk.names import node_addresses


def nodes_named_by(block: net.Network, exceptions: Sequence[net.Network], join: str, view: View) -> list[str]:
    """Returns the InternalIPs, or their set, of the nodes whose address in the Subnet *join* is in *block* and in none of *exceptions*.

    Of those that are in *block* themselves, only its exceptions decide.
    """
    subnet = view.applied_subnet(join) if block.prefix else None
    join_blocks = [one for one in subnet.blocks if one.overlaps(block)] if subnet else []
    if not join_blocks:
        return []
    if not exceptions and all(map(block.covers, join_blocks)):
        return [f"${node_addresses(block.version)}"]
    named: list[str] = []
    for node in view.list(NODES):
        lease = view.lease(view.node_port(node))
        on_join = [address for address in map(net.address, lease.addresses if lease else ()) if block.contains(address)]
        if not on_join or any(exception.contains(on_join[0]) for exception in exceptions):
            continue
        own = map(net.address, node.internal_ips)
        named += [str(address) for address in own if address.version == block.version and not block.contains(address)]
    return named
