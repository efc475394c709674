"""What ``kubectl ko trace`` finds on a router that translates addresses."""

from __future__ import annotations

import pytest

from ovnloom.cli.trace import report
from ovnloom.cli.trace.comparison import ComparedResult
from ovnloom.cli.trace.flows import Answer
from ovnloom.cli.trace.live import TraceResult, microflow
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.walk import Packet, PacketPath, Verdict, follow, framed
from ovnloom.core.base.net import address
from ovnloom.sdk.testing import FakeCluster, pod
from tests.cli.test_trace import traced, tracer
from tests.copies import built_once
from tests.plugins.nat.test_rules import E1, E2, NAT, A, B, dnat, fip, snat
from tests.plugins.nat.words import eip, outside
from tests.plugins.underlay.objects import manifest
from tests.plugins.vpc.objects import physical


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    """Pod ``b`` is reached at E1, all are seen as E2, and port 80 of that is a port of ``a``."""
    made = outside(*NAT)
    made.apply(manifest("Subnet", "blue-2", cidrBlock="10.81.0.0/24", vpc="blue"), pod("a", "shop"), pod("b", "shop"), eip("e1"), eip("e2"))
    made.apply(pod("c", "shop", annotations={"ovn.kubernetes.io/logical_switch": "blue-2"}))
    made.apply(fip(ipName="b.shop"), snat(ovnEip="e2", vpcSubnet="blue-1"), dnat(ovnEip="e2"))
    route = {"cidr": "0.0.0.0/0", "nextHopIP": "10.5.204.254", "policy": "policyDst"}
    made.apply(manifest("Vpc", "blue", staticRoutes=[route]))
    assert not made.failures
    return made


def sent(cluster: FakeCluster, source: str, target: str, port: int = 80) -> PacketPath:
    network = LogicalNetwork(cluster.engine.store)
    [own] = network.ports[f"{source}.shop"].addresses
    return follow(network, framed(network, Packet(own, address(target), "tcp", port, inport=f"{source}.shop")))


def test_hosts_outside_see_the_address_of_the_rule(cluster: FakeCluster) -> None:
    for source, seen in (("a", E2), ("b", E1)):
        for target in ("198.51.100.7", "10.5.204.9"):
            path = sent(cluster, source, target)
            assert (path.verdict, path.port) == (Verdict.ALLOWED, "localnet.external")
            assert path.last and str(path.last.src) == seen


@pytest.mark.parametrize(
    "rule",
    [fip(ipName="web.default"), snat(ovnEip="e1", vpcSubnet="ovn-default"), dnat(ovnEip="e1", ipName="web.default")],
    ids=lambda rule: rule["kind"],
)
def test_hosts_on_an_interconnected_vlan_are_reached_by_the_external_port(rule: dict[str, object]) -> None:
    """Without a rule, Pods of the default Vpc reach them through their nodes."""
    office = physical("hosts", "10.7.0.0/24", tag=7, u2oInterconnection=True)
    cluster = outside(*office, manifest("Vpc", "ovn-cluster", enableExternal=True), pod("web"), eip("e1"), rule)
    network = LogicalNetwork(cluster.engine.store)
    packet = Packet(address("10.16.0.2"), address("10.7.0.99"), "tcp", 40000, source_port=8080, inport="web.default")
    assert follow(network, framed(network, packet)).port == "localnet.external"


def test_pods_reach_each_other_as_before(cluster: FakeCluster) -> None:
    path = sent(cluster, "a", "10.81.0.2")
    assert (path.verdict, path.port) == (Verdict.ALLOWED, "c.shop") and path.last and str(path.last.src) == A


def test_pods_reach_each_other_by_addresses_outside(cluster: FakeCluster) -> None:
    path = sent(cluster, "a", E1)
    assert (path.verdict, path.port) == (Verdict.ALLOWED, "b.shop")
    assert path.last and (str(path.last.src), str(path.last.dst)) == (E2, B)
    assert sent(cluster, "b", E2).port == "a.shop", "by the port of an OvnDnatRule"
    nobody = sent(cluster, "b", E2, 81)
    assert nobody.verdict is Verdict.NOBODY and nobody.deciding and "only what hosts outside see" in nobody.deciding.note


def tunneled(cluster: FakeCluster, target: str, port: str) -> ComparedResult:
    """What is made of a node that sends the packet of ``a`` to the node of *port*."""
    result, said = ComparedResult("flows on n1", Verdict.ALLOWED, port), TraceResult(Verdict.ALLOWED, port, tunneled=True)
    tracer(cluster)._compare(traced(cluster, "shop/a", target), Answer("n1"), said, result)
    return result


def test_a_node_that_sends_it_to_the_gateway_node_agrees(cluster: FakeCluster) -> None:
    for target in ("198.51.100.7:80", f"{E1}:80", f"{E2}:81"):  # the last one ends on the gateway node
        result = tunneled(cluster, target, "cr-blue-external")
        assert (result.agrees, result.note) == (True, "sent to the gateway node of blue-external")
    assert tunneled(cluster, "shop/c:80", "cr-blue-external").agrees is False, "that port is not on its path"
    cluster.apply(manifest("Vpc", "blue", policyRoutes=[{"priority": 100, "match": f"ip4.src == {A}", "action": "drop"}]))
    assert tunneled(cluster, "198.51.100.7:80", "cr-blue-external").agrees is False, "it should not get that far"


def test_a_packet_from_outside_has_a_source_mac_for_ovn_trace(cluster: FakeCluster) -> None:
    comparison = traced(cluster, "198.51.100.7", f"{E1}:80")
    assert 'inport == "localnet.external" && eth.src == 02:00:00:00:00:01 && ' in microflow(comparison.packet)
    assert "desired: allowed, reaches b.shop" in report.text(comparison)
