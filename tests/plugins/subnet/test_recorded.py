"""What pods ask for and which Subnets overlap, against recorded answers of Kube-OVN (``tests/vectors/validate.jsonl.gz``).

Other kinds of questions in that file are those of ``test_validate.py`` (Subnets) and of the plugins whose objects they are about.
"""

from __future__ import annotations

import gzip
import json
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import msgspec
import pytest

from ovnloom.core.kube.kinds import Pod, Subnet
from ovnloom.core.kube.names import CIDR, IP_ADDRESS, IP_FAMILY, IP_POOL, MAC_ADDRESS
from ovnloom.core.kube.resource import Metadata
from ovnloom.plugins.subnet.annotations import annotated_addresses
from ovnloom.plugins.subnet.overlap import blocks_overlap
from ovnloom.sdk import Invalid

VECTORS = Path(__file__).parents[2] / "vectors/validate.jsonl.gz"
Notes = Mapping[str, str]

# Where we answer otherwise, on purpose.
STRICTER: dict[str, Callable[[Notes], bool]] = {
    "a port has one address of a family": lambda notes: (
        len(parts := notes.get(IP_ADDRESS, "").split(",")) == 2 and len({":" in p for p in parts}) == 1
    ),
    "OVN reads MAC addresses with colons only": lambda notes: bool(
        re.search(r"[-.]|^[0-9a-fA-F]{12}$|(..:){6}", notes.get(MAC_ADDRESS, ""))
    ),
    "a misspelt address is no IPPool's name": lambda notes: bool(re.fullmatch(r"[0-9a-f]*[.:][0-9a-f.:]+", notes.get(IP_POOL, ""))),
}
MILDER: dict[str, Callable[[Notes], bool]] = {
    "this annotation is written by us, and not believed": lambda notes: CIDR in notes,
    "blanks and separators too many mean nothing": lambda notes: any(
        re.search(r" |[,;]$|^[,;]", notes.get(key, "")) for key in (IP_ADDRESS, IP_POOL)
    ),
    "families may have capitals, and both may be asked for": lambda notes: notes.get(IP_FAMILY, "ipv4") not in ("ipv4", "ipv6"),
    "the other family is refused when the address is given": lambda notes: IP_FAMILY in notes and IP_ADDRESS in notes,
    "a list beside an address counts for nothing": lambda notes: bool(notes.get(IP_ADDRESS) and notes.get(IP_POOL)),
}


def recorded(function: str) -> list[dict[str, Any]]:
    with gzip.open(VECTORS, "rt") as lines:
        return [vector for vector in map(json.loads, lines) if vector["fn"] == function]


def refused(notes: Notes) -> bool:
    try:
        annotated_addresses(Pod(metadata=Metadata(name="p", namespace="d", annotations=dict(notes))))
    except Invalid:
        return True
    return False


def test_pods_are_refused_as_by_kube_ovn() -> None:
    ours = {IP_ADDRESS, MAC_ADDRESS, IP_POOL, IP_FAMILY, CIDR}
    vectors = [v for v in recorded("validate_pod_network") if v["in"]["annotations"].keys() <= ours and "quirk" not in v]
    wrong, shown = [], set()
    for vector in vectors:
        notes = vector["in"]["annotations"]
        answer = refused(notes)
        if answer == ("err" in vector):
            continue
        reasons = {why for why, holds in (STRICTER if answer else MILDER).items() if holds(notes)}
        shown |= reasons
        if not reasons:
            wrong.append(vector)
    assert not wrong
    assert shown == {*STRICTER, *MILDER} and len(vectors) > 500


@pytest.mark.parametrize("overlaps", [True, False])
def test_subnets_overlap_as_for_kube_ovn(overlaps: bool) -> None:
    """But for Subnets of a physical network, which do not share a router."""
    compared = 0
    for vector in recorded("validate_cidr_conflict"):
        new, *others = (msgspec.convert(one, Subnet) for one in (vector["in"]["object"], *vector["in"]["objects"]))
        if any(one.spec.vlan for one in (new, *others)) or vector.get("err", {"kind": ""})["kind"] != ("overlap" if overlaps else ""):
            continue
        alike = [one for one in others if one.metadata.name != new.metadata.name and one.spec.vpc == new.spec.vpc]
        assert any(blocks_overlap(new, one) for one in alike) is overlaps, vector["id"]
        compared += 1
    assert compared > 50
