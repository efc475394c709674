"""Which Vpcs share addresses with another one: what a search over all pairs finds, whatever came and went before."""

from __future__ import annotations

import sys
from itertools import combinations
from types import FrameType

from hypothesis import given
from hypothesis import strategies as st

from ovnloom.core.base.net import Blocks, Network, network
from ovnloom.core.desired.values import SubnetAddresses
from ovnloom.core.ipam.allocator import Ipam
from ovnloom.core.ipam.overlapping_vpcs import OverlappingVpcs

BLOCKS = st.sampled_from(["10.0.0.0/8", "10.1.0.0/16", "10.1.2.0/24", "10.2.0.0/16", "192.0.2.0/24", ""])
CHANGES = st.lists(st.tuples(st.sampled_from("abcde"), st.sampled_from(["main", "red", "blue"]), BLOCKS), max_size=20)


@given(CHANGES)
def test_overlapping_vpcs_are_those_that_a_search_finds(changes: list[tuple[str, str, str]]) -> None:
    shared, subnets, before = OverlappingVpcs("main"), dict[str, tuple[str, Network]](), set[str]()
    for subnet, vpc, block in changes:
        told = shared.set(subnet, vpc, [network(block)] if block else [])
        subnets.pop(subnet, None)
        if block:
            subnets[subnet] = vpc, network(block)
        pairs = [pair for pair in combinations(subnets.values(), 2) if pair[0][0] != pair[1][0] and pair[0][1].overlaps(pair[1][1])]
        now = {vpc for pair in pairs for vpc, _ in pair} - {"main"}
        assert {vpc for vpc in ("main", "red", "blue") if shared.overlaps(vpc)} == now
        assert told == before ^ now and bool(shared) == bool(pairs)
        assert all(shared.of(name) == (vpc if vpc in now else "") for name, (vpc, _) in subnets.items())
        before = now


def looked_at(vpcs: int) -> int:
    """How many blocks are found, while so many Vpcs with the same one come and go."""
    found, shared, ipam, names = 0, OverlappingVpcs("main"), Ipam(), [f"v{number}" for number in range(vpcs)]

    def count(frame: FrameType, event: str, result: object) -> None:
        nonlocal found
        if event == "return" and frame.f_code is Blocks.overlapping.__code__:
            found += len(result)  # type: ignore[arg-type]

    before = sys.getprofile()
    sys.setprofile(count)
    try:
        for name in names:
            shared.set(name, name, [network("10.0.0.0/24")])
            ipam.set_subnet(SubnetAddresses(name, "10.0.0.0/24", "10.0.0.1", vpc=name))
        for name in names:
            shared.set(name, "", [])
            ipam.remove_subnet(name)
    finally:
        sys.setprofile(before)
    return found


def test_another_vpc_with_the_same_block_costs_no_more_than_the_last() -> None:
    assert looked_at(40) <= 2 * looked_at(20)


def test_a_block_around_those_of_many_vpcs() -> None:
    shared, names = OverlappingVpcs("main"), [f"v{number}" for number in range(9)]
    for number, name in enumerate(names):
        assert shared.set(name, name, [network(f"10.0.{number}.0/24")]) == set()
    assert shared.set("all", "around", [network("10.0.0.0/16")]) == {"around", *names}
    assert shared.set("v0", "v0", []) == {"v0"}
    assert shared.set("all", "around", []) == {"around", *names[1:]}
