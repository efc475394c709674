"""A node's addresses on ``join``. When that is renumbered, a node has the former ones too, until its agent has taken the new ones."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.sdk import AddressLease, AddressRequest, Node, Subnet, View, net
from ovnloom.sdk.names import ALLOCATED, IP_ADDRESS, JOIN_ADDRESSES, MAC_ADDRESS, NO_ATTACHMENT, port_without_pod


def requests(node: Node, switch: str, view: View) -> Iterator[AddressRequest]:
    port, join = view.node_port(node), view.applied_subnet(switch)
    lease = view.address_of(node)
    if join and lease and any(map(join.retiring_block_of, lease.addresses)):
        yield AddressRequest(port, (switch,))
    else:
        yield _recorded_request(node, port, switch, join)
    if join and lease and (former := _still_in_effect(node, lease, join, view)):
        yield AddressRequest(former_port(port), (switch,), former, recorded=True, provider=NO_ATTACHMENT, optional=True)


def former_port(port: str) -> str:
    """Returns the name of the lease with the former addresses of the node's *port*."""
    return port_without_pod("former", port)


def _recorded_request(node: Node, port: str, switch: str, join: Subnet | None) -> AddressRequest:
    annotations = node.metadata.annotations
    if annotations.get(ALLOCATED) != "true" or not annotations.get(IP_ADDRESS):
        return AddressRequest(port, (switch,))
    held = tuple(annotations[IP_ADDRESS].split(","))
    families = tuple(block.version for block in join.current_blocks) if join else ()  # the Subnet may have got a second one since
    return AddressRequest(port, (switch,), held, annotations.get(MAC_ADDRESS, ""), recorded=True, families=families)


def _still_in_effect(node: Node, lease: AddressLease, join: Subnet, view: View) -> tuple[str, ...]:
    """Returns the addresses that the agent reports, as far as the node is to give them up."""
    by_family = {}
    for address in filter(join.has_address, node.metadata.annotations.get(JOIN_ADDRESSES, "").split(",")):
        if address in lease.addresses and not join.retiring_block_of(address):
            continue
        holder = view.holder(lease.subnet, address)
        if holder is None or holder.owner == lease.owner:
            by_family[net.address(address).version] = address
    return tuple(by_family.values())
