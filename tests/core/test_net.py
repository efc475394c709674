"""Address arithmetic against recorded answers (``tests/vectors/net.jsonl.gz``), and laws."""

from __future__ import annotations

import gzip
import json
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ovnloom.core.base import net

REFUSED = "refused"


def unicast(cidr: str) -> bool:
    if any(net.special(net.network(part)) for part in cidr.split(",")):
        raise ValueError(cidr)
    return True


def covers(a: str, b: str) -> bool:
    outer, inner = net.network(a), net.network(b)
    if outer.version != inner.version:
        raise ValueError("families")
    return outer.covers(inner)


def bound(cidr: str, index: int) -> str:
    block = net.network(cidr)
    return net.text(block.version, block.usable[index])


def parted(entries: list[str]) -> dict[str, list[str]]:
    v4, v6 = net.by_family(entries)
    return {"v4": v4, "v6": v6}


# What ours is called in the recording.
FUNCTIONS: dict[str, Callable[[dict[str, Any]], object]] = {
    "check_protocol": lambda q: net.family(q["address"]),
    "cidr_contains_ip": lambda q: net.contains(q["cidr"], q["ip"]),
    "cidr_contains_cidr": lambda q: covers(q["a"], q["b"]),
    "cidr_overlap": lambda q: net.overlap(q["a"], q["b"]),
    "first_ip": lambda q: bound(q["cidr"], 0),
    "last_ip": lambda q: bound(q["cidr"], 1),
    "address_count": lambda q: str(net.size(q["cidr"])),
    "default_gateway": lambda q: net.default_gateway(q["cidr"]),
    "append_gateway": lambda q: net.complete_gateway(q["gateway"], q["cidr"]),
    "split_by_protocol": lambda q: parted(q["ips"]),
    "split_dual": lambda q: list(net.split(q["ip"])),
    "ip_with_mask_cni": lambda q: {"address": net.with_prefix(q["ip"], q["cidr"]), "no_ipam": False},
    "is_valid_ip": lambda q: net.is_address(q["ip"]),
    "ip_to_int": lambda q: str(net.address(q["ip"]).value),
    "range_contains_ip": lambda q: net.address_range(q["range"]).contains(net.address(q["ip"])),
    "count_ips": lambda q: str(net.count(q["entries"])),
    "global_unicast": lambda q: unicast(q["cidr"]),
}
# Marked answers that we do not give. ``host_prefix_bounds`` is followed: a /32 or /128 has an empty, reversed range.
DEVIATIONS = {
    "crash",
    "garbage_in_dual_cidr",
    "prefix_not_checked",
    "more_than_two_parts",
    "low_ipv6_as_ipv4",
    "mapped_ipv4",
    "positional_dual",
    "unchecked_mask",
    "odd_gateway_append",
    "unknown_goes_to_v6",
    "negative_count",
    "malformed_accepted",
    "malformed_is_disjoint",
    "invalid_is_zero",
    "lenient_prefix",
}
# Unmarked lines where we refuse what the recording answers: blocks or addresses twice of one family, reversed ranges,
# a gateway for a block without usable address, an empty address (the recording then speaks of "no IPAM").
# Of one pair the recording takes both masks from the first block.
SLIP = "net-v09104"
STRICTER = {"cidr_overlap", "default_gateway", "append_gateway", "range_contains_ip", "ip_with_mask_cni"}


def vectors() -> dict[str, list[dict[str, Any]]]:
    found = defaultdict(list)
    with gzip.open(Path(__file__).parents[1] / "vectors" / "net.jsonl.gz", "rt") as lines:
        for vector in map(json.loads, lines):
            found[vector["fn"]].append(vector)
    return found


VECTORS = vectors()


def ours(vector: dict[str, Any]) -> object:
    try:
        return FUNCTIONS[vector["fn"]](vector["in"])
    except ValueError:
        return REFUSED


def differs(vector: dict[str, Any]) -> bool:
    answer, question = ours(vector), vector["in"]
    if answer == REFUSED and vector["fn"] in STRICTER:
        return False
    if vector["fn"] == "address_count" and answer == "0":  # a /32 or /128 has no address to give out
        return "/32" not in question["cidr"] and "/128" not in question["cidr"]
    if vector["fn"] == "append_gateway" and vector["out"].count(",") > question["cidr"].count(","):
        return False  # a gateway given for a pair that starts with IPv6 is named twice by the recorded program
    return bool(answer != vector.get("out", REFUSED))


@pytest.mark.parametrize("function", FUNCTIONS)
def test_recorded(function: str) -> None:
    lines = [v for v in VECTORS[function] if v.get("quirk") not in DEVIATIONS and v["id"] != SLIP]
    bounds = function in ("default_gateway", "append_gateway")  # there an empty range is refused
    wrong = [v["id"] for v in lines if differs(v) and not (bounds and v.get("quirk") == "host_prefix_bounds")]
    assert wrong == []
    assert sum(ours(v) != REFUSED for v in lines) > len(lines) // 2


@given(st.sampled_from((4, 6)), st.data())
def test_text_is_read_back(version: int, data: st.DataObject) -> None:
    value = data.draw(st.integers(0, 2 ** net.BITS[version] - 1))
    assert net.literal(net.text(version, value)) == (version, value)


@given(st.sampled_from((4, 6)), st.data())
def test_a_block_is_read_back(version: int, data: st.DataObject) -> None:
    value = data.draw(st.integers(0, 2 ** net.BITS[version] - 1))
    prefix = data.draw(st.integers(0, net.BITS[version]))
    block = net.network(f"{net.text(version, value)}/{prefix}")
    assert net.network(str(block)) == block
    assert block.contains(net.Address(version, value))
    assert block.last - block.first + 1 == 2 ** (net.BITS[version] - prefix)


# What ParseIPSloppy and ParseCIDRSloppy of k8s.io/utils/net answer.
SLOPPY = {
    "010.0.00.010": "10.0.0.10",
    "000010.0.0.1": "10.0.0.1",
    "08.09.1.1": "8.9.1.1",
    "::ffff:10.0.0.1": "10.0.0.1",
    "::00FFFF:a00:1": "10.0.0.1",
    "FE80:0000:0::0001": "fe80::1",
    "64:ff9b::1.2.3.04": "64:ff9b::102:304",
    "010.0.0.0/8": "10.0.0.0/8",
    "10.0.0.7/0024": "10.0.0.0/24",
    "::ffff:10.0.0.0/104": "10.0.0.0/8",
    "::ffff:0:0/96": "0.0.0.0/0",
    "::ffff:10.0.0.0/95": "::fffe:0:0/95",
    "2001:DB8::7/32": "2001:db8::/32",
}
NEITHER = [
    "",
    "10.0.0",
    "256.0.0.1",
    "0x10.0.0.1",
    "10.0.0.1 ",
    "fe80::1%eth0",
    "12345::",
    "1::2::3",
    "10.0.0.0/33",
    "10.0.0.0/",
    "10.0.0.0/+8",
]


@pytest.mark.parametrize(("spelled", "meant"), SLOPPY.items())
def test_old_spellings_mean_what_they_mean_to_kubernetes(spelled: str, meant: str) -> None:
    assert str((net.sloppy_network if "/" in spelled else net.sloppy_address)(spelled)) == meant


@pytest.mark.parametrize("spelled", NEITHER)
def test_what_kubernetes_cannot_read_is_refused(spelled: str) -> None:
    with pytest.raises(ValueError, match="is not"):
        net.sloppy_address(spelled)
    with pytest.raises(ValueError, match=r"is not|has a prefix"):
        net.sloppy_network(spelled)


@pytest.mark.parametrize(
    ("spelled", "right"),
    [("010.0.0.1", "10.0.0.1"), ("::ffff:10.0.0.1", "10.0.0.1"), ("10.0.0.0/08", "10.0.0.0/8"), ("::ffff:10.0.0.0/104", "10.0.0.0/8")],
)
def test_authors_of_our_own_kinds_are_told_the_right_spelling(spelled: str, right: str) -> None:
    with pytest.raises(ValueError, match=f"is not an? .*; write {right}$"):
        (net.network if "/" in spelled else net.address)(spelled)
    assert not net.is_address(spelled)


@pytest.mark.parametrize("spelled", ["", "10.0.0.01", "10.0.0.1 ", "fe80::1%eth0", "٣.0.0.1", "1.2.3.4\n", "10.0.0.1\0", "0x0a000001", "1"])
def test_text_that_is_no_address_is_refused(spelled: str) -> None:
    with pytest.raises(ValueError, match="is not an IP address"):
        net.address(spelled)


@pytest.mark.parametrize(
    ("gateway", "cidr", "complete"),
    [
        ("", "10.0.0.0/24,fd00::/64", "10.0.0.1,fd00::1"),
        ("fd00::9", "10.0.0.0/24,fd00::/64", "10.0.0.1,fd00::9"),
        ("10.0.0.9", "10.0.0.0/24", "10.0.0.9"),
    ],
)
def test_a_gateway_is_completed(gateway: str, cidr: str, complete: str) -> None:
    assert net.complete_gateway(gateway, cidr) == complete
