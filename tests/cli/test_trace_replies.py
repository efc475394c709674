"""A trace follows the request and its reply through OVN, nodes, gateways and the physical network."""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

from ovnloom.cli.trace import batch, command, report
from ovnloom.cli.trace.comparison import Tracer
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.live import Database
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.question import Resolver
from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.kube.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import network_policy
from tests.plugins.egressgateway import objects as egress
from tests.plugins.natgateway import objects as gateways
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.underlay.objects import manifest
from tests.plugins.vpc.objects import gateway, physical

FAR, N1, N2 = "203.0.113.9", "192.0.2.1", "192.0.2.2"
Change = Callable[[LogicalNetwork], None]


def placed(name: str, subnet: str, address: str, node: str = "n1", host_port: int = 0) -> dict[str, Any]:
    made = pod(name, node=node, labels={"app": name}, annotations={LOGICAL_SWITCH: subnet, IP_ADDRESS: address})
    return {**made, "spec": {"nodeName": node, "containers": [{"ports": [{"containerPort": 8080, "hostPort": host_port}]}]}}


def exposed(name: str, number: int, address: str, policy: str) -> list[dict[str, Any]]:
    ports = [{"port": 80, "protocol": "TCP", "nodePort": 30000 + number}]
    made = service(name, type="NodePort", clusterIP=f"10.96.0.{number}", ports=ports, externalTrafficPolicy=policy)
    return [made, piece(endpoint(address, name.partition("-")[0]), of=name)]


@pytest.fixture(scope="module")
def world() -> FakeCluster:
    """``web`` leaves by its node, ``out`` by an egress gateway, ``central`` by n2. Vpc ``red`` has two external Subnets."""
    made = FakeCluster(*load(CONTROLLER, Config(cluster=ClusterConfig(tenants="trusting"))).plugins)
    made.apply(gateway(1), gateway(2), gateway(3), egress.controller(), egress.namespace(egress.TEAM))
    made.apply(*physical(gateway="10.5.204.254"), *physical("public", "10.6.0.0/24", tag=6))
    made.apply(*physical("office", "10.7.0.0/24", tag=7, u2oInterconnection=True))
    made.apply(manifest("Subnet", "open", cidrBlock="10.60.0.0/24,fd60::/64", natOutgoing=False))
    made.apply(manifest("Subnet", "central", cidrBlock="10.61.0.0/24", natOutgoing=True, gatewayType="centralized", gatewayNode="n2"))
    made.apply(manifest("Subnet", "leaving", cidrBlock="10.62.0.0/24"))
    route = {"cidr": "0.0.0.0/0", "nextHopIP": "10.5.204.254"}
    made.apply(manifest("Vpc", "red", enableExternal=True, extraExternalSubnets=["public"], staticRoutes=[route]))
    made.apply(manifest("Subnet", "inner", vpc="red", cidrBlock="10.80.0.0/24"))
    made.apply(placed("web", "ovn-default", "10.16.0.10", host_port=81), placed("other", "ovn-default", "10.16.0.11", "n2"))
    made.apply(placed("open", "open", "10.60.0.10,fd60::10"), placed("six", "open", "10.60.0.11,fd60::11", "n2"))
    made.apply(placed("central", "central", "10.61.0.10"), placed("out", "leaving", "10.62.0.10", host_port=82))
    made.apply(placed("desk", "office", "10.7.0.10", "n2"), placed("till", "public", "10.6.0.10", "n2"))
    made.apply(*(placed(name, "inner", f"10.80.0.{number}") for number, name in enumerate(("first", "second", "port", "plain"), 10)))
    for name, subnet, address in (("first", "external", "10.5.204.10"), ("second", "public", "10.6.0.11")):
        made.apply(manifest("OvnEip", name, externalSubnet=subnet, v4Ip=address))
        made.apply(manifest("OvnFip", name, ovnEip=name, ipName=f"{name}.default"))
    made.apply(*(manifest("OvnEip", name, v4Ip=f"10.5.204.{number}") for number, name in enumerate(("port", "all", "idle"), 12)))
    made.apply(
        manifest("OvnDnatRule", "port", ovnEip="port", ipName="port.default", externalPort="80", internalPort="8080", protocol="tcp")
    )
    made.apply(manifest("OvnSnatRule", "all", ovnEip="all", vpcSubnet="inner"))
    made.apply(manifest("Vpc", "ovn-cluster", enableExternal=True), placed("floating", "ovn-default", "10.16.0.12"))
    made.apply(manifest("OvnEip", "own", v4Ip="10.5.204.20"), manifest("OvnFip", "own", ovnEip="own", ipName="floating.default"))
    for near, far, side in (("left", "right", 1), ("right", "left", 2)):
        peering = {"remoteVpc": far, "localConnectIP": f"169.254.9.{side}/30"}
        route = {"cidr": f"10.9{3 - side}.0.0/24", "nextHopIP": f"169.254.9.{3 - side}"}
        made.apply(manifest("Vpc", near, vpcPeerings=[peering], staticRoutes=[route]))
        made.apply(
            manifest("Subnet", f"{near}-pods", vpc=near, cidrBlock=f"10.9{side}.0.0/24"), placed(near, f"{near}-pods", f"10.9{side}.0.9")
        )
    made.apply(*exposed("web", 10, "10.16.0.10", "Cluster"), *exposed("web-local", 11, "10.16.0.10", "Local"))
    made.apply(*exposed("out", 12, "10.62.0.10", "Local"))
    policies = [{"snat": True, "subnets": ["leaving"]}]
    made.apply(egress.gateway(vpc="ovn-cluster", internalSubnet="ovn-default", externalSubnet="external", policies=policies))
    egress.start(made, "replica", "n3")
    made.apply(network_policy("nobody", podSelector={"matchLabels": {"app": "nobody"}}, policyTypes=["Ingress"]))
    return made


def tracer(cluster: FakeCluster, change: Change = lambda network: None) -> Tracer:
    network = LogicalNetwork(cluster.engine.store, command.snapshot(cluster.database.replica)[1])
    change(network)
    resolver = Resolver(network, cluster.caches, view=cluster.engine.rendering.view())
    return Tracer(network, resolver, Database("unix:nowhere"), {}, partial(command.hop, cluster))


def answer(cluster: FakeCluster, question: str, change: Change = lambda network: None) -> Any:
    [line] = batch.answers(tracer(cluster, change), [question])
    return json.loads(line)


@pytest.mark.parametrize(
    ("question", "reaches", "seen"),
    [
        ("default/other default/web:8080", "pod/default/web", "10.16.0.11"),
        ("default/open default/six icmp 6", "pod/default/six", "fd60::10"),
        ("default/web 10.16.0.1", "router/ovn-cluster", "10.16.0.10"),
        ("default/web node/n2:10250", "node/n2", "10.16.0.10"),
        ("node/n2 default/web:53 udp", "pod/default/web", N2),
        ("node/n1 default/plain:8080", "pod/default/plain", N1),
        ("default/other 10.96.0.10:80", "pod/default/web", "10.16.0.11"),
        ("default/web svc/default/web", "pod/default/web", "169.254.42.1"),
        ("node/n2 svc/default/web", "pod/default/web", N2),
        (f"{FAR} node/n2:30010", "pod/default/web", "100.64.0.3"),
        (f"{FAR} node/n1:30011", "pod/default/web", FAR),
        ("node/n2 node/n1:30011", "pod/default/web", N2),
        (f"{FAR} node/n1:81", "pod/default/web", FAR),
        (f"{FAR} node/n1:82", "pod/default/out", FAR),
        (f"{FAR} node/n1:30012", "pod/default/out", FAR),
        ("default/desk default/web:8080", "pod/default/web", "10.7.0.10"),
        ("default/web default/desk:8080", "pod/default/desk", "10.16.0.10"),
        ("default/till default/desk", "pod/default/desk", "10.6.0.10"),
        ("10.7.0.99 default/desk:8080", "pod/default/desk", "10.7.0.99"),
        (f"{FAR} 10.5.204.10", "pod/default/first", FAR),
        ("10.6.0.99 10.5.204.10:8080", "pod/default/first", "10.6.0.99"),
        (f"{FAR} 10.5.204.12:80", "pod/default/port", FAR),
        ("10.6.0.99 10.6.0.11:8080", "pod/default/second", "10.6.0.99"),
        ("default/plain 10.5.204.10:8080", "pod/default/first", "10.5.204.13"),
        ("default/other 10.5.204.20:8080", "pod/default/floating", "10.16.0.11"),
        ("node/n2 10.5.204.20:8080", "pod/default/floating", N2),
        ("default/floating node/n1:30011", "pod/default/web", "10.16.0.12"),
        ("default/left default/right:8080", "pod/default/right", "10.91.0.9"),
        (f"default/web {FAR}:443", "host", N1),
        (f"default/central {FAR}:443", "host", N2),
        (f"default/first {FAR}", "host", "10.5.204.10"),
        (f"default/plain {FAR}:53 udp", "host", "10.5.204.13"),
    ],
)
def test_request_and_reply_arrive(world: FakeCluster, question: str, reaches: str, seen: str) -> None:
    said = answer(world, question)
    assert (said["verdict"], said["reaches"], said["seenSource"], said["needsRoute"]) == ("allowed", reaches, seen, None), said
    assert not [sentence for sentence in said["assumed"] if "cannot read" in sentence]


@pytest.mark.parametrize(
    ("question", "verdict", "reason"),
    [
        (f"{FAR} node/n2:30011", "dropped", "has no endpoint on this node"),
        ("node/n1 10.96.0.10:81", "dropped", "has no such port"),
        (f"{FAR} 10.5.204.14:80", "nobody has the address", "idle"),
        (f"{FAR} 10.5.204.13:80", "nobody has the address", "only what hosts outside see"),
        ("default/web default/plain", "dropped", "node n1 drops it"),
        (f"{FAR} default/left", "no route", "No gateway routes to it in Vpc left"),
        ("default/till default/web", "no route", "not expected to have a route to 10.16.0.10"),
    ],
)
def test_a_request_that_does_not_arrive(world: FakeCluster, question: str, verdict: str, reason: str) -> None:
    said = answer(world, question)
    assert said["verdict"] == verdict and reason in said["reason"] and said["seenSource"] is None, said


def test_a_host_is_routed_to_the_external_port_of_a_custom_vpc(world: FakeCluster) -> None:
    said = answer(world, f"{FAR} default/plain:8080")
    assert (said["verdict"], said["seenSource"], said["needsRoute"]) == ("allowed", FAR, "10.80.0.13"), said
    assert answer(world, f"{FAR} default/first:53 udp")["verdict"] == "reply from another address"


def test_an_egress_gateway_translates_and_translates_back(world: FakeCluster) -> None:
    said = answer(world, f"default/out {FAR}:443")
    assert (said["verdict"], said["replySource"]) == ("allowed", FAR) and said["seenSource"].startswith("10.5.204."), said


def test_a_source_that_nobody_translates_needs_a_route(world: FakeCluster) -> None:
    text = report.text(tracer(world).desired(TraceRequest.read("default/open", f"{FAR}:443")))
    assert "verdict: allowed, if the physical network has a route to 10.60.0.10" in text


def test_a_node_sends_to_an_external_address_by_its_own_nic(world: FakeCluster) -> None:
    comparison = tracer(world).desired(TraceRequest.read("node/n2", "10.5.204.10:8080"))
    assert (comparison.packet.inport, comparison.desired.port) == ("localnet.external", "first.default")
    assert "first: node n2 sends it by its own NIC" in report.text(comparison)


def without_exemptions(network: LogicalNetwork) -> None:
    for switch in network.switches.values():
        switch.rules = [rule for rule in switch.rules if rule.action != "allow-stateless"]


def without_marks(network: LogicalNetwork) -> None:
    for switch in network.switches.values():
        switch.markings = []


def by_routes_alone(network: LogicalNetwork) -> None:
    network.routers["red"].rules = []


@pytest.mark.parametrize(
    ("change", "question", "verdict", "reason"),
    [
        (
            without_exemptions,
            "default/desk default/web:8080",
            "reply lost",
            "to localnet.office: dropped (connection tracking of this port on n1",
        ),
        (without_exemptions, "default/desk default/web", "reply lost", "has not seen the request"),
        (without_exemptions, "default/desk default/web:53 udp", "allowed", ""),
        (without_exemptions, "default/desk default/other:8080", "allowed", ""),
        (by_routes_alone, f"{FAR} 10.6.0.11", "reply lost", "dropped by ovn-fips.kubeovn.io/second"),
        (by_routes_alone, f"{FAR} 10.6.0.11:53 udp", "reply from another address", "arrives from 10.5.204.13:53"),
        (without_marks, f"{FAR} node/n1:30012", "reply lost", "replica"),
        (without_marks, f"{FAR} node/n1:82", "reply lost", "replica"),
    ],
)
def test_rows_that_break_the_reply(world: FakeCluster, change: Change, question: str, verdict: str, reason: str) -> None:
    said = answer(world, question, change)
    assert said["verdict"] == verdict and reason in said["reason"], said
    comparison = tracer(world, change).desired(TraceRequest.of_line(question))
    assert f"\ndesired: {verdict}" in report.text(comparison)
    document = json.loads(report.json(comparison))
    assert document["verdict"] == document["desired"]["verdict"] == verdict and document["reply"]["steps"]


def test_a_port_that_sees_only_requests_gets_a_warning(world: FakeCluster) -> None:
    said = answer(world, "default/web default/desk:8080", without_exemptions)
    assert said["verdict"] == "allowed" and "localnet.office on n1 sees no reply" in said["warnings"][0]


@pytest.mark.parametrize(
    ("question", "reaches", "seen"),
    [
        (f"default/web {FAR}:443", "host", "198.51.100.7"),
        (f"{FAR} 198.51.100.7:80", "pod/default/web", FAR),
        (f"{FAR} 198.51.100.8", "pod/default/db", FAR),
        ("default/web 198.51.100.8:22", "pod/default/db", "198.51.100.8"),
        (f"{FAR} 198.51.100.7", None, FAR),
    ],
)
def test_through_a_nat_gateway(question: str, reaches: str | None, seen: str) -> None:
    rules = gateways.snat("wide", "one", "10.0.1.0/24"), gateways.fip("own", "two", "10.0.2.5"), gateways.dnat("http", "one", 80)
    pods = placed("web", "web", "10.0.1.5"), placed("db", "db", "10.0.2.5")
    said = answer(gateways.serving(*pods, gateways.eip("one", 7), gateways.eip("two", 8), *rules), question)
    assert (said["verdict"], said["reaches"], said["seenSource"]) == ("allowed", reaches or said["reaches"], seen), said


def test_each_line_gets_an_answer(world: FakeCluster) -> None:
    lines = ["default/web default/other\n", "\n", "default/web\n", "default/web default/gone:80 tcp 4\n"]
    good, short, gone = map(json.loads, batch.answers(tracer(world), lines))
    assert (good["question"], good["replySource"]) == ("default/web default/other", "10.16.0.11")
    assert "write it as SRC DST" in short["error"] and "there is no such pod" in gone["error"]
