"""Subnets whose addresses overlap: which ones they are, and which of two is applied."""

from __future__ import annotations

from ovnloom.plugins.subnet.model import vpc_of
from ovnloom.sdk import SUBNETS, Subnet, View, net, older_first
from ovnloom.sdk.net import overlap


def blocks_overlap(subnet: Subnet, other: Subnet) -> bool:
    try:
        return overlap(subnet.spec.cidr_block, other.spec.cidr_block)
    except ValueError:  # the other's is malformed, and that is the other's fault
        return False


def _enclosing_blocks(vpc: str, block: net.Network) -> list[str]:
    return [f"{vpc} {enclosing}" for enclosing in net.enclosing_blocks(block)]


# indexes that find the Subnets which may overlap with a given one, without a look at all others
BLOCK_INDEXES = {
    "block": lambda subnet: [_enclosing_blocks(vpc_of(subnet), block)[-1] for block in subnet.current_blocks],
    "in block": lambda subnet: [name for block in subnet.current_blocks for name in _enclosing_blocks(vpc_of(subnet), block)],
}


def overlapping_subnets(subnet: Subnet, default_vpc: str, view: View) -> list[Subnet]:
    """The other Subnets of its Vpc that have an address in common with *subnet*, by name. New ones without ``spec.vpc`` are in
    *default_vpc*.
    """
    vpc, near = vpc_of(subnet) or default_vpc, dict[str, Subnet]()
    for block in subnet.current_blocks:
        for spelled in (vpc, "") if vpc == default_vpc else (vpc,):
            *larger, smallest = _enclosing_blocks(spelled, block)
            inside = view.select(SUBNETS, "in block", smallest)
            around = (other for name in larger for other in view.select(SUBNETS, "block", name))
            near |= {other.metadata.name: other for other in (*inside, *around)}
    return [near[name] for name in sorted(near) if name != subnet.metadata.name and blocks_overlap(subnet, near[name])]


def precedence(subnet: Subnet, view: View) -> tuple[bool, str, str, str]:
    """For sorting. Of two Subnets that overlap, the first one is applied: one with pods, then the older one.

    ``core/ipam/subnets.py`` decides in the same way.
    """
    return not view.addresses_in_use(subnet.metadata.name, subnet.spec.cidr_block), *older_first(subnet)
