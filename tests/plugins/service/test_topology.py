"""Endpoints with hints: each node's pods have those that kube-proxy would choose there."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NODES
from ovnloom.core.kube.resource import Object
from ovnloom.core.reading.view import View
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.model import ENDPOINT_SLICES, SERVICES, Service
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster
from tests.plugins.service.test_explain import said
from tests.plugins.service.words import endpoint, members, piece, service, vips

A, B, C = (f"10.16.0.{n}" for n in (7, 8, 9))
VIP = "10.96.0.10:80"


def node(name: str, zone: str = "", **more: Any) -> dict[str, Any]:
    """A Node whose agent runs."""
    labels = {"topology.kubernetes.io/zone": zone} if zone else {}
    meta = {"name": name, "labels": labels, "annotations": {"ovn.kubernetes.io/chassis": f"chassis-{name}"}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": meta, **more}


@pytest.fixture
def zones(world: FakeCluster) -> FakeCluster:
    """Nodes n2 in zone a, n3 in zone b, n4 in none; n1 has no agent yet."""
    world.apply(node("n2", "a"), node("n3", "b"), node("n4"))
    return world


def met(world: FakeCluster, name: str = "default/web:tcp", vip: str = VIP) -> dict[str, str]:
    """Where pods on each node go: the addresses, by the node's last digit. One answer for all is under ``*``."""
    if vip in vips(world, name):
        return {"*": _addresses(vips(world, name)[vip])}
    family = 6 if vip.startswith("[") else 4
    row, found = world.rows("Load_Balancer")[f"{name}:ipv{family}"], {}
    assert (row["options"]["template"], row["options"]["address-family"]) == ("true", f"ipv{family}")
    assert f"{name}:ipv{family}" in members(world)
    for chassis, variables in world.rows("Chassis_Template_Var").items():
        for front, backends in row["vips"].items():
            host, _, port = front.rpartition(":")
            address = variables["variables"][host[1:]] if host.startswith("^") else host
            if vip == (f"[{address}]:{port}" if family == 6 else f"{address}:{port}"):
                found[chassis[-1]] = _addresses(variables["variables"][backends[1:]])
    return found


def _addresses(backends: str) -> str:
    return ",".join(one.rpartition(":")[0] for one in backends.split(",") if one)


def variables(world: FakeCluster) -> set[str]:
    return {name for row in world.rows("Chassis_Template_Var").values() for name in row["variables"]}


def test_each_zone_has_its_own(zones: FakeCluster) -> None:
    zones.apply(service(), piece(endpoint(A, zone="a"), endpoint(B, zone="b")))
    assert met(zones) == {"2": A, "3": B, "4": f"{A},{B}"}
    assert "default/web:tcp" not in zones.rows("Load_Balancer")


def test_a_zone_without_endpoints_has_all(zones: FakeCluster) -> None:
    zones.apply(service(), piece(endpoint(A, zone="a"), endpoint(C, zone="c")))
    assert met(zones) == {"2": A, "3": f"{A},{C}", "4": f"{A},{C}"}


def test_hints_count_only_if_all_ready_endpoints_have_them(zones: FakeCluster) -> None:
    zones.apply(service(), piece(endpoint(A, zone="a"), endpoint(B)))
    assert met(zones) == {"*": f"{A},{B}"}
    zones.apply(piece(endpoint(A, zone="a"), endpoint(B, ready=False)))
    assert met(zones) == {"*": A}
    zones.apply(piece(endpoint(A, zone="a"), endpoint(B, zone="b"), endpoint(C, ready=False)))
    assert met(zones) == {"2": A, "3": B, "4": f"{A},{B}"}


def test_nodes_come_before_zones(zones: FakeCluster) -> None:
    zones.apply(service(), piece(endpoint(A, zone="b", for_node="n2"), endpoint(B, zone="b", for_node="n9")))
    assert met(zones) == {"2": A, "3": f"{A},{B}", "4": f"{A},{B}"}
    zones.apply(piece(endpoint(A, zone="a", for_node="n4"), endpoint(B, zone="b")))
    assert met(zones) == {"2": A, "3": B, "4": f"{A},{B}"}  # one has no hint for a node


def test_an_endpoint_goes_and_the_last_ones_end(zones: FakeCluster) -> None:
    zones.apply(service(), piece(endpoint(A, zone="a"), endpoint(B, zone="b")))
    zones.apply(piece(endpoint(A, zone="a")))
    assert met(zones) == {"*": A}
    assert not variables(zones)
    zones.apply(piece(endpoint(A, zone="a", ready=False, serving=True, terminating=True), endpoint(B, zone="b", ready=False)))
    assert met(zones) == {"*": A}
    zones.apply(piece(endpoint(A, zone="a", ready=False)))
    assert met(zones) == {"*": ""}


def test_both_families_ports_and_protocols(zones: FakeCluster) -> None:
    ports = [{"name": "dns", "port": 53, "protocol": "UDP"}, {"name": "web", "port": 80}, {"name": "more", "port": 81}]
    numbers = [{"name": "dns", "protocol": "UDP", "port": 5353}, {"name": "web", "port": 8080}, {"name": "more", "port": 8081}]
    six = {"a": "fd00:10:16::7", "b": "fd00:10:16::8"}
    zones.apply(
        service(clusterIPs=["10.96.0.10", "fd00:96::10"], ports=ports, externalIPs=["192.0.2.1"]),
        piece(endpoint(A, zone="a"), endpoint(B, zone="b"), ports=numbers),
        piece(*(endpoint(address, zone=zone) for zone, address in six.items()), name="six", ports=numbers),
    )
    everybody = f"[{six['a']}],[{six['b']}]"
    for name, port in (("udp", 53), ("tcp", 80), ("tcp", 81)):
        for vip in ("10.96.0.10", "192.0.2.1"):
            assert met(zones, f"default/web:{name}", f"{vip}:{port}") == {"2": A, "3": B, "4": f"{A},{B}"}
        assert met(zones, f"default/web:{name}", f"[fd00:96::10]:{port}") == {"2": f"[{six['a']}]", "3": f"[{six['b']}]", "4": everybody}
    assert zones.rows("Load_Balancer")["default/web:udp:ipv6"]["options"]["ct_flush"] == "true"


def test_affinity_holds_within_a_zone(zones: FakeCluster) -> None:
    zones.apply(service(sessionAffinity="ClientIP"), piece(endpoint(A, zone="a"), endpoint(C, zone="a"), endpoint(B, zone="b")))
    found = met(zones)
    assert (set(found["2"].split(",")), found["3"], len(found["2"].split(","))) == ({A, C}, B, 64)
    assert zones.rows("Load_Balancer")["default/web:tcp:ipv4"]["selection_fields"] == {"ip_src", "ipv6_src"}


def test_nodes_come_move_and_go(zones: FakeCluster) -> None:
    zones.apply(service(), piece(endpoint(A, zone="a"), endpoint(B, zone="b")))
    zones.apply(node("n5", "b"), node("n4", "a"))
    assert met(zones) == {"2": A, "3": B, "4": A, "5": B}
    zones.delete(NODES, "n5")
    assert set(zones.rows("Chassis_Template_Var")) == {"chassis-n2", "chassis-n3", "chassis-n4"}
    zones.delete(NODES, "n3")
    assert met(zones) == {"*": A}  # nobody is left who would go elsewhere


def test_names_that_look_alike(zones: FakeCluster) -> None:
    """``-`` may be in names, not in variables."""
    names = [("a-b", "c"), ("a", "b-c"), ("a--b", "c"), ("a", "b--c")]
    for number, (namespace, name) in enumerate(names):
        zones.apply(service(name, namespace, clusterIP=f"10.96.0.{number}"))
        zones.apply(piece(endpoint(A, zone="a"), endpoint(B, zone="b"), of=name, namespace=namespace))
    assert len(variables(zones)) == len(names)
    assert all(name.replace("_", "a").isalnum() for name in variables(zones))
    assert not zones.failures


def test_a_service_writes_its_own_variables_only(zones: FakeCluster) -> None:
    for number, name in enumerate(("web", "api")):
        zones.apply(service(name, clusterIP=f"10.96.0.{number}"), piece(endpoint(A, zone="a"), endpoint(B, zone="b"), of=name))
    transactions: list[list[Any]] = []
    commit = zones.database.commit

    def watched(ops: Iterable[Any]) -> None:
        transactions.append(list(ops))
        commit(transactions[-1])

    zones.database.commit = watched  # type: ignore[method-assign]  # an observer in between, the database is the same
    zones.apply(piece(endpoint(C, zone="a"), endpoint(B, zone="b")))
    [ops] = transactions
    assert [(op.table, op.column, op.delete) for op in ops] == [("Chassis_Template_Var", "variables", ("to_default_web_tcp_80_ipv4",))] * 2
    zones.delete(SERVICES, "web", "default")
    zones.delete(ENDPOINT_SLICES, "web-1", "default")
    assert variables(zones) == {"to_default_api_tcp_80_ipv4"}
    written = zones.database.transactions
    assert zones.restarted().database.transactions == written
    zones.delete(ENDPOINT_SLICES, "api-1", "default")
    assert not variables(zones)


class Counted(ServicePlugin):
    """Notes which Services it is asked about."""

    asked: list[str] = []

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Any:
        if isinstance(obj, Service):
            self.asked.append(obj.metadata.name)
        return super().desired_state(obj, view)


def test_who_is_asked_again_when_a_node_changes() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, Counted)
    world.apply(node("n2", "a"), node("n3", "b"), service(), service("plain", clusterIP="10.96.0.11"))
    world.apply(piece(endpoint(A, zone="a"), endpoint(B, zone="b")), piece(endpoint(A), of="plain"))
    for minute in range(2):
        Counted.asked.clear()
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": f"2026-01-01T00:0{minute}:00Z"}
        world.apply(node("n2", "a", status={"conditions": [ready]}))
    assert not Counted.asked, "a heartbeat changes nothing"
    world.apply(node("n2", "b"))
    assert set(Counted.asked) == {"web"}


def test_it_is_explained(zones: FakeCluster) -> None:
    zones.apply(service(), piece(endpoint(A, zone="a"), endpoint(B, zone="b")))
    assert said(zones)[1:] == [
        f"{VIP.replace(':80', ':80/tcp')} from zone a goes to {A}:8080",
        f"{VIP.replace(':80', ':80/tcp')} from zone b goes to {B}:8080",
        f"{VIP.replace(':80', ':80/tcp')} from elsewhere goes to {A}:8080, {B}:8080",
    ]


def test_internal_traffic_policy_local_gives_each_node_its_own_endpoints(zones: FakeCluster) -> None:
    ending = endpoint(C, node="n3", ready=False, serving=True, terminating=True)
    zones.apply(service(internalTrafficPolicy="Local", externalIPs=["192.0.2.7"]), piece(endpoint(A, node="n2", zone="b"), ending))
    assert met(zones, "default/web:local:tcp") == {"2": A, "3": C, "4": ""}
    assert vips(zones) == {"192.0.2.7:80": f"{A}:8080"}, "the policy is about the ClusterIP"
    assert f"{VIP}/tcp from node n4 goes to nobody, because of spec.internalTrafficPolicy: Local" in said(zones)
    zones.apply(service(internalTrafficPolicy="Cluster", externalIPs=[]), piece(endpoint(A, node="n2")))
    assert met(zones) == {"*": A} and not variables(zones)
