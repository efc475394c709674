"""A running Pod keeps its prefix length when its Subnet grows. For it, the ends of the former block are still no hosts' addresses."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from ovnloom.sdk import Subnet, View, net
from ovnloom.sdk.names import APPLIED_CIDR, FORMER_BLOCKS

LONGEST_WITH_BROADCAST = 30  # prefix length


def former_blocks(subnet: Subnet, view: View) -> list[net.Network]:
    """Returns the IPv4 blocks that *subnet* has outgrown since it was last empty."""
    annotations = subnet.metadata.annotations
    recorded = [*annotations.get(FORMER_BLOCKS, "").split(","), *annotations.get(APPLIED_CIDR, "").split(",")]
    if applied := view.applied_subnet(subnet.metadata.name):
        recorded += map(str, applied.blocks)
    outgrown = set()
    for block in _ipv4_blocks(recorded):
        if any(own != block and own.covers(block) for own in subnet.current_blocks):
            outgrown.add(block)
    return sorted(outgrown) if outgrown and view.addresses_in_use(subnet.metadata.name) else []


def notes(subnet: Subnet, view: View) -> Iterator[str]:
    """Yields which addresses are reserved, for the status and for ``explain``."""
    for block in former_blocks(subnet, view):
        ends = " and ".join(reserved_addresses(subnet, [block]))
        yield f"has grown from {block}, whose ends older pods cannot reach: nobody gets {ends} until the Subnet has been empty"


def _ipv4_blocks(texts: Iterable[str]) -> list[net.Network]:
    blocks = []
    for text in texts:
        try:
            block = net.network(text)
        except ValueError:
            continue
        if block.version == 4 and block.prefix <= LONGEST_WITH_BROADCAST:
            blocks.append(block)
    return blocks


def reserved_addresses(subnet: Subnet, former: Iterable[net.Network]) -> Mapping[str, str]:
    """Returns the ends of the *former* blocks, with what they are."""
    reserved = {}
    for block in former:
        for number, what in ((block.first, "network"), (block.last, "broadcast")):
            reserved[str(net.Address(4, number))] = f"the {what} address for older pods of subnet {subnet.metadata.name}, which was {block}"
    return reserved
