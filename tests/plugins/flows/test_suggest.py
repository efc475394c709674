"""What is suggested is judged by `ovnloom verify`."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest
import yaml
from msgspec.structs import replace

from ovnloom.cli.verify.command import verify
from ovnloom.core.kube.resource import Metadata, Object, OwnerReference
from ovnloom.plugins.flows.model import Endpoint, Flow
from ovnloom.plugins.flows.suggest import NEEDS_FQDN, Suggestion, suggest
from ovnloom.sdk.aggregation import Rights
from ovnloom.sdk.kubernetes import workload_of
from ovnloom.sdk.names import EGRESS_DOMAINS
from tests.plugins.flows.words import flow

ENDS = ("shop/web", "shop/db", "shop/cache", "bank/web", "198.51.100.7")
LABELS = [(name, {"app": name, "pod-template-hash": "5d4f", "zone": zone}) for name in ("web", "db", "cache") for zone in "ab"]


def holds(suggestion: Suggestion, folder: Path, *more: str, enforce: bool = False) -> bool:
    (folder / "policies.yaml").write_text(suggestion.policies)
    (folder / "expected.txt").write_text("\n".join([suggestion.expectations, *more]))
    return verify(folder / "expected.txt", [str(folder / "policies.yaml")], "default", None, None, "text", enforce=enforce)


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


def test_the_policies_outlast_a_move_another_node_port_and_a_large_dns_answer(tmp_path: Path) -> None:
    node_port = replace(flow(destination="shop/web"), source=Endpoint("Node", "100.64.0.2", name="n1"))
    host_network = replace(flow(destination="shop/db"), source=Endpoint("Node", "192.0.2.1", name="n1"), local=True)
    flows = [node_port, host_network, flow(destination="shop/cache", port=53, protocol="udp")]
    suggestion = suggest("shop", flows, lambda _: LABELS, ["100.64.0.0/16", "fd00:100:64::/112"])
    allowed = ("100.64.0.3 may reach shop/app=web:80", "192.0.2.1 may reach shop/app=db:80", "shop/app=web may reach shop/app=cache:53/tcp")
    assert holds(suggestion, tmp_path, *allowed, "192.0.2.2 may not reach shop/app=db:80")


@pytest.mark.parametrize("name", ["x\x1b[31mRED\nFAKE LINE", "a" * 254, ""])
def test_a_workload_has_no_name_that_no_object_can_have(name: str) -> None:
    owner = OwnerReference("ReplicaSet", name, controller=True)
    assert workload_of(Object(Metadata(name="web-1", owner_references=[owner]))) == "web-1"


def to_domains() -> list[Flow]:
    rotating = flow(destination="api.example.com=198.51.100.2", port=443, addresses=("198.51.100.1", "198.51.100.2"), verdict="audited")
    return [rotating, flow("shop/db", "time.example.org=203.0.113.5", 123, protocol="udp"), flow()]


def test_a_destination_with_a_name_is_allowed_by_it(tmp_path: Path) -> None:
    suggestion = suggest("shop", to_domains(), lambda _: LABELS)
    annotations = [policy["metadata"].get("annotations") for policy in yaml.safe_load_all(suggestion.policies)]
    assert annotations == [{EGRESS_DOMAINS: "time.example.org:123/udp"}, {EGRESS_DOMAINS: "api.example.com:443"}, None]
    assert "ipBlock" not in suggestion.policies and NEEDS_FQDN in suggestion.warnings
    assert "shop/app=web may reach api.example.com:443/tcp" in suggestion.expectations
    closed = ("api.example.com:80", "www.example.com:443", "time.example.org:123/udp", "198.51.100.2:443")
    assert holds(suggestion, tmp_path, *(f"shop/app=web may not reach {target}" for target in closed))


def test_or_by_all_its_addresses(tmp_path: Path) -> None:
    suggestion = suggest("shop", to_domains(), lambda _: LABELS, addresses=True)
    assert EGRESS_DOMAINS not in suggestion.policies
    assert "api.example.com had 2 addresses" in "\n".join(suggestion.warnings)
    assert holds(suggestion, tmp_path, "shop/app=web may reach 198.51.100.1:443", "shop/app=web may reach 198.51.100.2:443")


def test_audited_suggestions_hold_when_enforced(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    suggestion = suggest("shop", to_domains(), lambda _: LABELS, audit=True)
    assert holds(suggestion, tmp_path, enforce=True)
    assert holds(replace(suggestion, expectations=""), tmp_path, "shop/app=cache may reach anybody:9", "anybody may reach shop/app=db:9")
    assert "add --enforce" in capsys.readouterr().err
