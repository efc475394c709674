"""What is desired and what ovn-trace makes of the rows that ovn-northd compiled: the same verdict, by the same row."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli.trace import command, report
from ovnloom.cli.trace.comparison import TraceComparison, Tracer
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.live import Database
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.question import Resolver
from ovnloom.cli.trace.walk import Stage, Verdict
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.names import NETWORKS, OWN_ADDRESSES_ONLY
from ovnloom.core.ovn.session import Session
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.loadbalancer.plugin import LoadBalancerPlugin
from ovnloom.plugins.nat.plugin import NatPlugin
from ovnloom.plugins.underlay.plugin import UnderlayPlugin
from ovnloom.sdk.names import ALLOW_ANY_SENDER, ALLOWED_NAMESPACES, HAIRPIN_IPS
from ovnloom.sdk.testing import pod
from tests.functional.ovn_server import Ovn
from tests.functional.service.bridge import Bridge
from tests.functional.trace.whole import with_whole_southbound
from tests.plugins.acl.words import network_policy, security_group, subnet
from tests.plugins.loadbalancer.words import BLUE, CHOSEN, EXTERNAL, balanced
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.subnet.test_attachments import network
from tests.plugins.subnet.test_attachments import subnet as attached_subnet
from tests.plugins.vpc.objects import gateway, manifest

pytestmark = pytest.mark.ovn

A, D, R = Verdict.ALLOWED, Verdict.DROPPED, Verdict.REJECTED


async def trace(bridge: Bridge, source: str, target: str, protocol: str = "", family: int = 0) -> TraceComparison:
    rows, macs = command.snapshot(bridge.world.database.replica)
    network = LogicalNetwork(bridge.world.engine.store, macs)
    database = Database(bridge.ovn.remote("sb"), before=tuple(bridge.ovn.words()), folder=str(bridge.ovn.home))
    tracer = Tracer(network, Resolver(network, bridge.world.caches), database, command.causes(network, rows))
    asked = TraceRequest.read(source, target, protocol, family)
    comparison = tracer.desired(asked)
    await tracer.ask_southbound(comparison)
    assert report.json(comparison) == report.json(await with_whole_southbound(tracer, asked))
    return comparison


async def agreed(bridge: Bridge, source: str, target: str, verdict: Verdict, by: str = "", protocol: str = "") -> TraceComparison:
    """Both say *verdict*; where a packet is stopped, because of the object *by*."""
    comparison = await trace(bridge, source, target, protocol)
    said = report.text(comparison)
    assert comparison.desired.verdict is verdict, said
    assert comparison.agree is True, said
    if by:
        assert comparison.desired.deciding and comparison.desired.deciding.cause, said
        assert str(comparison.desired.deciding.cause.object) == by, said
        [result] = comparison.results
        assert result.cause and result.cause.object == comparison.desired.deciding.cause.object, said
        assert result.cause.key == comparison.desired.deciding.cause.key, said
    return comparison


async def test_further_interfaces(bridge: Bridge) -> None:
    """Within their Subnet, and through the router of the Vpc."""
    annotations = {NETWORKS: "blue"}
    await bridge.apply(network("blue"), attached_subnet("blue", "10.91.0.0/24"))
    await bridge.apply(pod("a", annotations=annotations), pod("b", labels={"app": "b"}, annotations=annotations), pod("c"))
    assert (await agreed(bridge, "default/a@net1", "default/b@net1:80", A)).desired.port == "b.default.blue.default.ovn"
    assert (await agreed(bridge, "default/c", "default/b@net1:80", A)).desired.places == ["ovn-default", "ovn-cluster", "blue"]
    await bridge.apply(network_policy("shut", podSelector={"matchLabels": {"app": "b"}}, policyTypes=["Ingress"]))
    await agreed(bridge, "default/a@net1", "default/b@net1:80", D, "networkpolicies.networking.k8s.io/default/shut")


async def test_policies(bridge: Bridge) -> None:
    """A policy for what comes in, one for what goes out, and what neither is about."""
    labels = {"a": "web", "b": "db", "c": "web"}
    await bridge.apply(*(pod(name, labels={"app": app}) for name, app in labels.items()))
    front = {"podSelector": {"matchLabels": {"app": "web"}}}
    await bridge.apply(
        network_policy("db", podSelector={"matchLabels": {"app": "db"}}, ingress=[{"from": [front], "ports": [{"port": 5432}]}]),
        network_policy("out", podSelector={"matchLabels": {"app": "db"}}, policyTypes=["Egress"]),
    )
    db, out = (f"networkpolicies.networking.k8s.io/default/{name}" for name in ("db", "out"))
    comparison = await agreed(bridge, "default/a", "default/b:5432", A)
    step = comparison.desired.at(Stage.INGRESS)
    assert step and step.cause
    assert (step.cause.name, str(step.cause.object), step.cause.plugin) == ("np/db.default/ingress/IPv4/0", db, "acl")
    await agreed(bridge, "default/a", "default/b:80", D, db)
    await agreed(bridge, "default/a", "default/b:5432", D, db, "udp")
    await agreed(bridge, "default/a", "default/b", D, db)
    await agreed(bridge, "default/b", "default/a:80", D, out)
    await agreed(bridge, "default/a", "default/c:80", A)
    await agreed(bridge, "default/a", "default/c", A)
    both = await trace(bridge, "default/b", "default/b:1")
    assert both.desired.at(Stage.EGRESS) and both.desired.verdict is D


async def test_a_service_and_its_endpoints(bridge: Bridge) -> None:
    """Balanced to the first endpoint, to itself, to nobody; and what becomes of it when another endpoint is chosen is told."""
    await bridge.apply(pod("a"), pod("b", labels={"app": "b"}), pod("c"))
    a, b, c = (bridge.address(name) for name in "abc")
    await bridge.apply(service(), piece(endpoint(b, "b")))
    comparison = await agreed(bridge, "default/a", "svc/default/web:80", A)
    assert comparison.desired.port == "b.default" and comparison.packet.port == 80
    await agreed(bridge, "default/a", "10.96.0.10:80", A)
    await bridge.apply(network_policy("shut", podSelector={"matchLabels": {"app": "b"}}, policyTypes=["Ingress"]))
    await agreed(bridge, "default/a", "svc/default/web", D, "networkpolicies.networking.k8s.io/default/shut")
    await bridge.apply(piece(endpoint(b, "b"), endpoint(c, "c")))
    comparison = await agreed(bridge, "default/a", "svc/default/web", D)
    assert [verdict for _, verdict in comparison.others] == [A]
    assert f"balanced to {c}:8080 instead: allowed" in report.text(comparison)
    await bridge.apply(piece(endpoint(a, "a")))
    assert (await agreed(bridge, "default/a", "svc/default/web", A)).desired.port == "a.default"
    await bridge.apply(piece())
    await agreed(bridge, "default/a", "svc/default/web", R, "services/default/web")
    await agreed(bridge, "default/a", "10.96.0.10:81", A)  # not the Service's: by the node, which knows better


async def test_ones_own_service_past_ones_own_policies(bridge: Bridge) -> None:
    """OVN sends it back before rules that come after balancing are asked; those at the receiving end let it in."""
    await bridge.apply(pod("a", labels={"app": "a"}))
    await bridge.apply(service(), piece(endpoint(bridge.address("a"), "a")))
    await bridge.apply(network_policy("out", podSelector={"matchLabels": {"app": "a"}}, policyTypes=["Egress"]))
    await agreed(bridge, "default/a", "svc/default/web", A)
    await bridge.apply(network_policy("in", podSelector={"matchLabels": {"app": "a"}}, policyTypes=["Ingress"]))
    comparison = await trace(bridge, "default/a", "svc/default/web")
    assert comparison.desired.verdict is A
    assert comparison.agree is None


async def test_ones_own_service_asks_by_its_address(bridge: Bridge) -> None:
    """The subnet's own list sees another source; ovn-trace alone does not, and its word is not taken for that."""
    deny = {"direction": "to-lport", "priority": 1500, "match": f"ip4.src == {HAIRPIN_IPS['ip4']}", "action": "drop"}
    blue = {"ovn.kubernetes.io/logical_switch": "blue"}
    await bridge.apply(subnet("blue", acls=[deny]), pod("a", annotations=blue))
    await bridge.apply(service(), piece(endpoint(bridge.address("a"), "a")))
    comparison = await trace(bridge, "default/a", "svc/default/web")
    assert comparison.desired.verdict is D
    assert comparison.agree is None
    assert f"it comes from {HAIRPIN_IPS['ip4']}" in report.text(comparison)


async def test_subnets_nodes_and_strangers(bridge: Bridge) -> None:
    blue = {"ovn.kubernetes.io/logical_switch": "blue"}
    private = subnet("blue", private=True, allowSubnets=["192.0.2.0/24"])
    private["metadata"]["annotations"] = {ALLOWED_NAMESPACES: "default"}
    await bridge.apply(private, pod("a"), pod("b", annotations=blue), pod("c", annotations=blue))
    await agreed(bridge, "default/b", "default/c:80", A)
    await agreed(bridge, "default/a", "default/b:80", D, "subnets.kubeovn.io/blue")
    await agreed(bridge, "default/b", "default/a:80", A)
    await agreed(bridge, "node/n1", "default/a:80", A)
    await agreed(bridge, "default/a", "node/n1:10250", A)
    await agreed(bridge, "default/a", "198.51.100.7:443", A)  # leaves by its node
    await agreed(bridge, "198.51.100.7", "default/a:80", A)
    await agreed(bridge, "default/a", "10.16.0.1", A)  # the router answers
    await agreed(bridge, "default/a", "10.16.0.1:80", R)
    await agreed(bridge, "default/a", "10.30.0.77:80", Verdict.NOBODY)  # in a network of the router, and nobody's
    comparison = await trace(bridge, "default/a", "10.16.0.200:80")
    assert comparison.desired.verdict is Verdict.NOBODY and not comparison.results


async def test_the_routes_and_policies_of_a_vpc(bridge: Bridge) -> None:
    vpc: dict[str, Any] = {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "red"}}
    policy = {"priority": 20, "match": "ip4.dst == 203.0.113.0/24 && tcp.dst != 80", "action": "drop"}
    await bridge.apply(
        {**vpc, "spec": {"staticRoutes": [{"cidr": "203.0.113.0/24", "nextHopIP": "10.70.0.9"}], "policyRoutes": [policy]}},
        subnet("red-net", vpc="red", cidrBlock="10.70.0.0/24", natOutgoing=False),
        *(pod(name, annotations={"ovn.kubernetes.io/logical_switch": "red-net"}) for name in ("x", "gateway")),
    )
    network = LogicalNetwork(bridge.world.engine.store)
    for row in network.routers["red"].routes:
        assert row.cause.object and row.cause.object.resource == "vpcs.kubeovn.io"
    await agreed(bridge, "default/x", "203.0.113.5:81", D, "vpcs.kubeovn.io/red")
    await agreed(bridge, "default/x", "203.0.113.5:80", Verdict.NOBODY)  # nobody is 10.70.0.9
    detour = [{"cidr": cidr, "nextHopIP": "10.70.0.3"} for cidr in ("203.0.113.0/25", "10.71.0.0/24")]
    await bridge.apply({**vpc, "spec": {"staticRoutes": detour, "policyRoutes": []}})
    await agreed(bridge, "default/x", "203.0.113.5:80", D)  # it is sent what is for its own address only
    await bridge.apply(
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "annotations": {ALLOW_ANY_SENDER: "true"}}}
    )
    await bridge.apply(pod("gateway", annotations={"ovn.kubernetes.io/logical_switch": "red-net", OWN_ADDRESSES_ONLY: "false"}))
    assert (await agreed(bridge, "default/x", "203.0.113.5:80", A)).desired.port == "gateway.default"
    # a network of the router's own comes before a route to the same one
    await bridge.apply(
        subnet("red-two", vpc="red", cidrBlock="10.71.0.0/24"), pod("y", annotations={"ovn.kubernetes.io/logical_switch": "red-two"})
    )
    assert (await agreed(bridge, "default/x", "default/y:80", A)).desired.port == "y.default"


async def test_security_groups_are_asked_before_balancing(bridge: Bridge) -> None:
    web = {"ipVersion": "ipv4", "protocol": "tcp", "priority": 1, "policy": "allow", "portRangeMin": 80, "portRangeMax": 80}
    await bridge.apply(security_group("front", egressRules=[{**web, "remoteType": "address", "remoteAddress": "10.96.0.10"}]))
    await bridge.apply(pod("f", annotations={"ovn.kubernetes.io/security_groups": "front"}), pod("b"), pod("c"))
    await bridge.apply(service(), piece(endpoint(bridge.address("b"), "b")))
    await agreed(bridge, "default/f", "svc/default/web", A)
    await agreed(bridge, "default/f", "default/b:8080", D, "cluster/cluster")


async def test_a_row_that_was_changed_by_hand(bridge: Bridge) -> None:
    await bridge.apply(pod("a"), pod("b", labels={"app": "b"}))
    await bridge.apply(network_policy("shut", podSelector={"matchLabels": {"app": "b"}}, policyTypes=["Ingress"]))
    await agreed(bridge, "default/a", "default/b:80", D)
    bridge.ovn.nbctl("acl-del", "shut.default", "to-lport", "2000", "outport == @shut.default && ip")
    bridge.ovn.nbctl("--wait=sb", "sync")
    comparison = await trace(bridge, "default/a", "default/b:80")
    assert comparison.agree is False
    assert "ovn-trace: allowed, reaches b.default   <- DISAGREES" in report.text(comparison)
    assert "verdict: allowed according to ovn-trace; desired: dropped" in report.text(comparison)
    assert command.exit_code(comparison) == command.DISAGREED


async def test_what_cannot_be_read_is_not_guessed(bridge: Bridge) -> None:
    odd = {"direction": "to-lport", "priority": 1500, "match": "reg0[3] == 1", "action": "drop"}
    blue = {"ovn.kubernetes.io/logical_switch": "blue"}
    await bridge.apply(subnet("blue", acls=[odd]), pod("a", annotations=blue), pod("b", annotations=blue))
    comparison = await trace(bridge, "default/a", "default/b:80")
    assert comparison.agree is None
    assert "reg0[3] is not known here" in report.text(comparison)
    assert "desired: unknown" in report.text(comparison)


async def test_both_families(bridge: Bridge) -> None:
    dual = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "dual"}}
    await bridge.apply({**dual, "spec": {"cidrBlock": "10.60.0.0/24,fd60::/64", "namespaces": ["default"]}}, pod("a"), pod("b"))
    six = bridge.address("b").split(",")[1]
    await bridge.apply(service(clusterIP="fd00:96::10"), piece(endpoint(six, "b")))
    await agreed(bridge, "default/a", "svc/default/web", A)
    await agreed(bridge, "default/a", f"[{six}]:80", A)
    await agreed(bridge, "default/a", six, A)
    comparison = await trace(bridge, "default/a", "default/b:80", family=6)
    assert comparison.agree is True and comparison.packet.dst.version == 6
    assert bridge.world.get(PODS, "a", "default")


async def test_from_an_external_subnet(ovn: Ovn) -> None:
    """To an OvnFip, and to a load balancer with two endpoints."""
    ovn.northd()
    session = Session("OVN_Northbound", ovn.remote("nb"))
    await session.start()
    try:
        bridge = Bridge(ovn, session, AclPlugin, UnderlayPlugin, NatPlugin, LoadBalancerPlugin)
        await bridge.apply(gateway(1), *EXTERNAL, *BLUE, pod("a", "blue"), pod("b", "blue"))
        await bridge.apply(
            manifest("OvnEip", "a", externalSubnet="external", v4Ip="10.5.204.160"),
            manifest("OvnFip", "a", ovnEip="a", ipName="a.blue"),
            piece(endpoint("10.66.0.2", "a"), endpoint("10.66.0.3", "b"), namespace="blue"),
            balanced("web", "blue", loadBalancerIP=CHOSEN, loadBalancerSourceRanges=["198.51.100.0/24"]),
        )
        await agreed(bridge, "198.51.100.7", "10.5.204.160:80", A)
        await agreed(bridge, "198.51.100.7", f"{CHOSEN}:80", A)
        await agreed(bridge, "203.0.113.7", f"{CHOSEN}:80", D)
    finally:
        await session.stop()


async def test_session_affinity_is_no_drop(bridge: Bridge) -> None:
    await bridge.apply(pod("a"), pod("b"))
    await bridge.apply(service(sessionAffinity="ClientIP"), piece(endpoint(bridge.address("b"), "b")))
    comparison = await trace(bridge, "default/a", "10.96.0.10:80")
    assert comparison.desired.verdict is A
    [result] = comparison.results
    assert result.agrees is None and "session affinity" in result.note
