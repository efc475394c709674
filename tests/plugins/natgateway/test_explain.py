"""``explain`` and ``trace`` name the rule and the replica that translate an address."""

from __future__ import annotations

import json
from functools import partial

import pytest

from ovnloom.cli.trace import command, report
from ovnloom.cli.trace.comparison import TraceComparison, Tracer
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.live import Database
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.question import Resolver
from ovnloom.plugins.natgateway.model import EIPS, GATEWAYS
from ovnloom.sdk import PODS
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.natgateway.objects import POD, SYSTEM, apply, dnat, eip, fip, policy, serving, snat

BY = f"VpcNatGateway gw, Pod {SYSTEM}/{POD} on n1"


@pytest.fixture(scope="module")
def cluster() -> FakeCluster:
    places = {"web": ("web", "10.0.1.5"), "floating": ("web", "10.0.1.6"), "db": ("db", "10.0.2.5")}
    pods = [pod(name, annotations={LOGICAL_SWITCH: subnet, IP_ADDRESS: address}) for name, (subnet, address) in places.items()]
    rules = snat("wide", "one", "10.0.1.0/24"), fip("own", "two", "10.0.1.6"), dnat("http", "one", 80), dnat("late", "one", 80, "10.0.1.6")
    return serving(*pods, policy("slow", "EIP", {"direction": "egress"}), eip("one", 7, qosPolicy="slow"), eip("two", 8), *rules)


def traced(cluster: FakeCluster, source: str, target: str) -> TraceComparison:
    network = LogicalNetwork(cluster.engine.store, command.snapshot(cluster.database.replica)[1])
    tracer = Tracer(network, Resolver(network, cluster.caches), Database("unix:nowhere"), {}, partial(command.hop, cluster))
    return tracer.desired(TraceRequest.read(source, target))


def test_explain_names_rules_and_replicas(cluster: FakeCluster) -> None:
    assert {
        f"traffic from 10.0.1.5 that the Vpc routes to {BY}, leaves as 198.51.100.7 (IptablesSnatRule wide); "
        "check the route with kubectl ko trace",
        f"its port 8000/tcp is reached at 198.51.100.7:80, through {BY} (IptablesDnatRule http)",
    } <= set(cluster.ask("explain", PODS, "web", "default"))
    assert "leaves as 198.51.100.8 (IptablesFIPRule own)" in str(cluster.ask("explain", PODS, "floating", "default"))
    assert "is the active Pod of VpcNatGateway gw" in cluster.ask("explain", PODS, POD, SYSTEM)
    assert f"Pod {SYSTEM}/{POD} on n1 is active" in cluster.ask("explain", GATEWAYS, "gw")
    assert {
        f"is on {BY}",
        "outgoing traffic through 198.51.100.7 is limited to 10 Mbit/s (QoSPolicy slow)",
        "IptablesDnatRule late names it, but is not in effect",
    } <= set(cluster.ask("explain", EIPS, "one"))


@pytest.mark.parametrize(
    ("source", "target", "lines"),
    [
        ("default/web", "203.0.113.9:443", [f"then: {BY}: IptablesSnatRule wide gives it the source 198.51.100.7"]),
        ("default/db", "203.0.113.9:443", [f"then dropped: {BY}: no IptablesSnatRule or IptablesFIPRule has the source 10.0.2.5"]),
        ("203.0.113.9", "198.51.100.7:80", [f"first: {BY}: IptablesDnatRule http sends it on to 10.0.1.5:8000", "reaches web.default"]),
        ("203.0.113.9", "198.51.100.7:80", ["203.0.113.9 -> 198.51.100.7:80 (tcp): 203.0.113.9 -> 10.0.1.5:8000"]),
        ("default/db", "198.51.100.8:22", ["to 10.0.1.6:22, from 198.51.100.8", "desired from there: allowed, reaches floating.default"]),
    ],
)
def test_hook_trace_follows_a_packet_through_the_gateway(cluster: FakeCluster, source: str, target: str, lines: list[str]) -> None:
    comparison = traced(cluster, source, target)
    assert all(line in report.text(comparison) for line in lines), report.text(comparison)
    assert json.loads(report.json(comparison)).keys() & {"first", "then"}


def test_a_trace_to_a_port_without_a_rule_says_so(cluster: FakeCluster) -> None:
    assert f"verdict: dropped: {BY}: no rule forwards port 81/tcp" in report.text(traced(cluster, "203.0.113.9", "198.51.100.7:81"))


def test_a_macvlan_does_not_reach_its_own_node() -> None:
    cluster = serving(pod("web", annotations={LOGICAL_SWITCH: "web"}), eip("one", 7), snat("wide", "one", "10.0.1.0/24"))
    for name, address in (("n1", "198.51.100.41"), ("n2", "198.51.100.42")):
        status = {"addresses": [{"type": "InternalIP", "address": address}]}
        apply(cluster, {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status})
    message = "and 198.51.100.41, because a macvlan does not reach its own node"
    assert message in cluster.get(GATEWAYS, "gw").status.conditions[0]["message"]
    assert message in report.text(traced(cluster, "default/web", "198.51.100.41:22"))
    assert "macvlan" not in report.text(traced(cluster, "default/web", "198.51.100.42:22"))
