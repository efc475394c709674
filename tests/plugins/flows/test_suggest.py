"""What is suggested is judged by `ovnloom verify`."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest

from ovnloom.cli.verify.command import verify
from ovnloom.plugins.flows.suggest import Suggestion, suggest
from ovnloom.sdk.aggregation import Rights
from tests.plugins.flows.words import flow

ENDS = ("shop/web", "shop/db", "shop/cache", "bank/web", "198.51.100.7")
LABELS = [(name, {"app": name, "pod-template-hash": "5d4f", "zone": zone}) for name in ("web", "db", "cache") for zone in "ab"]


def holds(suggestion: Suggestion, folder: Path, *more: str) -> bool:
    (folder / "policies.yaml").write_text(suggestion.policies)
    (folder / "expected.txt").write_text("\n".join([suggestion.expectations, *more]))
    return verify(folder / "expected.txt", [str(folder / "policies.yaml")], "default", None, None, "text")


@pytest.mark.parametrize("seed", range(3))
def test_exactly_what_was_allowed_is_allowed(seed: int, tmp_path: Path) -> None:
    possible = [(one, other, port) for one in ENDS for other in ENDS for port in (80, 443) if one != other and "shop" in one + other]
    seen = Random(seed).sample(possible, 8)
    flows = [flow(*one, verdict="allowed" if one in seen else "dropped") for one in possible]
    suggestion = suggest("shop", [*flows, *(flow(*one, verdict="sent") for one in possible), flow("shop/db")], lambda _: LABELS)
    lines = [f"{one[0]} may {'' if one in seen else 'not '}reach {one[1]}:{one[2]}".replace("/", "/app=") for one in possible]
    assert holds(suggestion, tmp_path, *lines)


def test_what_cannot_be_said_exactly_is_told(tmp_path: Path) -> None:
    labels = [*LABELS, ("bare", {}), ("canary", {"app": "web", "track": "canary"})]
    flows = [flow("shop/bare"), flow("shop/gone"), flow(port=0, protocol="icmp"), flow(destination="bank/dns", port=53, protocol="udp")]
    rights = Rights(frozenset([("pods", "shop")]))
    suggestion = suggest("shop", filter(None, (one.seen_with(rights) for one in flows)), lambda _: labels)
    for text in ("bare has no stable labels", "gone has no running Pod", "cannot allow icmp", "you may not see", "also select canary"):
        assert text in "\n".join(suggestion.warnings)
    assert "bank" not in str(suggestion)
    assert holds(suggestion, tmp_path, "shop/app=web may reach bank/app=dns:53/udp")
