from __future__ import annotations

from itertools import permutations

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st
from prometheus_client import CollectorRegistry

from ovnloom.plugins.flows import samples
from ovnloom.plugins.flows.history import MAX_ADDRESSES, History, Join
from ovnloom.plugins.flows.metrics import IDLE, Metrics
from ovnloom.plugins.flows.model import Endpoint, Flow, Rule
from ovnloom.plugins.flows.settings import FlowsConfig
from tests.plugins.flows.words import flow


def joined(*flows: Flow) -> list[Flow]:
    join, due = Join(), []
    for one in flows:
        due += join.due(one.time)
        join.add(one)
    return [*due, *join.due(flows[-1].time + 3)]


def test_both_nodes_make_one_flow_with_the_last_verdict() -> None:
    service = Endpoint("Service", "10.96.0.9", "shop", "db")
    for order in permutations([flow(verdict="sent", service=service), flow(verdict="dropped")]):
        assert joined(*order) == [flow(verdict="dropped", service=service)]
    assert [one.verdict for one in joined(flow(verdict="sent"), flow(verdict="dropped", at=101.5))] == ["dropped"]


def test_what_does_not_arrive_at_a_pod_is_not_called_allowed() -> None:
    assert [one.verdict for one in joined(flow(), flow(verdict="sent", at=105))] == ["allowed", "sent"]
    assert [one.verdict for one in joined(flow(destination="192.0.2.9", verdict="sent"))] == ["allowed"]


def test_a_port_scan_evicts_only_its_own_flows() -> None:
    history = History(lambda one: one.between_pods, 100)
    for one in (flow(verdict="sent"), flow(), flow(at=101), *(flow("guest/scan", port=port, at=102) for port in range(1000))):
        history.add(one)
    assert len(list(history)) == 1001 - history.evicted <= 100
    assert [(one.first, one.time, one.count) for one in history if one.source.namespace == "shop"] == [(100, 101, 2)]


def test_series_are_bounded_and_idle_ones_make_room() -> None:
    metrics = Metrics(2, registry := CollectorRegistry())
    for name, at in (("a", 0), ("b", 0), ("c", 0), ("d", 0), ("a", IDLE), ("e", IDLE + 1)):
        metrics.count(flow(f"shop/{name}", at=at))
    series = [one for family in registry.collect() for one in family.samples if one.name == "ovnloom_flows_total"]
    assert {one.labels["source_workload"]: one.value for one in series} == {"a": 2, "e": 1, "other": 2}


@seed(1)
@given(st.sampled_from(samples.Point), st.sampled_from([b"\x08\x00", b"\x86\xdd", b"\x08\x06", b"\x81\x00"]), st.binary(max_size=80))
def test_any_frame_is_read_or_ignored(point: samples.Point, kind: bytes, packet: bytes) -> None:
    sample = samples.read({"reg9": point}, bytes(12) + kind + packet + bytes(len(packet)))
    assert sample is None or (":" in sample.source) == (":" in sample.destination)


@pytest.mark.parametrize("text", ["192.0.2.9", "collector:4739", "2001:db8::9:4739", "192.0.2.9:70000", "udp://192.0.2.9:4739"])
def test_a_wrong_collector_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="write it like 192"):
        FlowsConfig(ipfix=text)


def test_what_a_rule_would_drop_is_one_audited_flow() -> None:
    allowing = Rule("NetworkPolicy", "ingress", "allow", "shop", "db")
    would_drop = Rule("NetworkPolicy", "egress", "drop", "shop", "out", isolation=True, audited=True)
    departure = flow(verdict="sent", rules=(would_drop,))
    assert joined(departure, flow(rules=(allowing,))) == [flow(verdict="audited", reason="policy", rules=(would_drop,))]
    assert joined(departure, flow(verdict="dropped")) == [flow(verdict="dropped")]


def test_a_policy_that_takes_over_a_drop_has_its_own_count() -> None:
    history = History(lambda one: one.between_workloads, 100)
    for name in ("old", "old", "new"):
        history.add(flow(verdict="dropped", reason="policy", rules=(Rule("NetworkPolicy", "ingress", "drop", "shop", name),)))
    assert [(one.rules[0].name, one.count) for one in history] == [("old", 2), ("new", 1)]


def test_the_addresses_of_a_domain_are_one_flow() -> None:
    for history in (History(lambda one: one.between_pods, 100), History(lambda one: one.between_workloads, 100)):
        for number in range(200):
            history.add(flow(destination=f"api.example.com=192.0.2.{number}"))
        [only] = history
        assert (only.count, len(only.addresses), only.addresses[-1]) == (200, MAX_ADDRESSES, "192.0.2.199")
