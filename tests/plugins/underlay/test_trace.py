"""``kubectl ko trace`` follows packets the way they take on a VLAN."""

from __future__ import annotations

import pytest

from ovnloom.cli.trace.comparison import ComparedResult
from ovnloom.cli.trace.flows import Answer
from ovnloom.cli.trace.live import TraceResult
from ovnloom.cli.trace.walk import Verdict
from ovnloom.sdk.testing import FakeCluster, pod
from tests.cli.test_trace import traced, tracer
from tests.copies import default_cluster
from tests.plugins.underlay.objects import in_network, network, subnet, vlan


@pytest.fixture(scope="module")
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(in_network("n1", "192.0.2.1"), in_network("n2", "192.0.2.2"), network(), vlan("office", 10))
    made.apply(subnet(), subnet("both", "10.71.0.0/24", u2oInterconnection=True), subnet("routed", "10.72.0.0/24", logicalGateway=True))
    made.apply(pod("a", "wire"), pod("near", "wire"), pod("far", "wire", node="n2"), pod("b", "both"), pod("c", "routed"), pod("overlay"))
    return made


@pytest.mark.parametrize(
    ("source", "target", "entry", "end"),
    [
        ("10.70.0.99", "wire/a", "localnet.wire", "a.wire"),
        ("198.51.100.7", "wire/a", "localnet.wire", "a.wire"),
        ("node/n1", "wire/a", "localnet.wire", "a.wire"),
        ("198.51.100.7", "both/b", "localnet.both", "b.both"),
        ("10.72.0.99", "routed/c", "localnet.routed", "c.routed"),
        ("node/n1", "routed/c", "node-n1", "c.routed"),
        ("both/b", "default/overlay", "b.both", "overlay.default"),
        ("both/b", "198.51.100.7", "b.both", "localnet.both"),
    ],
)
def test_where_a_packet_enters_and_ends(cluster: FakeCluster, source: str, target: str, entry: str, end: str) -> None:
    trace = traced(cluster, source, f"{target}:80")
    assert (trace.packet.inport, trace.desired.verdict, trace.desired.port) == (entry, Verdict.ALLOWED, end)


@pytest.mark.parametrize("host", ["10.70.0.99", "198.51.100.7"])
async def test_the_node_is_asked_about_a_packet_to_a_host(cluster: FakeCluster, host: str) -> None:
    [probe] = await tracer(cluster).probes(traced(cluster, "wire/a", f"{host}:80"))
    assert probe.node == "n1"


@pytest.mark.parametrize(("target", "agrees"), [("far", True), ("near", False)])
def test_a_pod_on_another_node_is_reached_by_the_wire(cluster: FakeCluster, target: str, agrees: bool) -> None:
    flows, result = TraceResult(Verdict.ALLOWED, "localnet.wire"), ComparedResult("flows on n1", Verdict.ALLOWED, "localnet.wire")
    tracer(cluster)._compare(traced(cluster, "wire/a", f"wire/{target}:80"), Answer("n1\t\t"), flows, result)
    assert result.agrees is agrees
