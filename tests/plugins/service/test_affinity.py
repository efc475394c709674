"""Who answers which client, when endpoints come and go."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from ovnloom.plugins.service.affinity import FEWEST, MOST, places
from ovnloom.plugins.service.memory import MAX_REMEMBERED
from ovnloom.sdk.names import CHASSIS, REMEMBERS_CLIENTS
from ovnloom.sdk.testing import FakeCluster, node
from tests.plugins.service.test_rules import LB, answering, rule
from tests.plugins.service.words import endpoint, piece, service

BACKENDS = st.lists(st.integers(1, 250), min_size=1, max_size=12, unique=True).map(lambda ends: [f"10.16.0.{end}:8080" for end in ends])


@given(BACKENDS, st.data())
def test_only_the_clients_of_who_goes_move(backends: list[str], data: st.DataObject) -> None:
    gone = data.draw(st.sampled_from(backends))
    before, after = places(backends), places([one for one in backends if one != gone])
    if len(before) == len(after):  # else places were added or taken away with those who share them
        assert [one for one in before if one != gone] == [new for old, new in zip(before, after, strict=True) if old != gone]


def test_everyone_has_a_place() -> None:
    for count in range(1, 400, 7):
        backends = [f"10.16.{n // 200}.{n % 200}:8080" for n in range(count)]
        found = places(backends)
        assert set(found) == set(backends)
        assert len(found) <= max(MOST, count)
    assert len(places(["a", "b"])) == FEWEST
    assert places(["a"]) == ["a"]
    assert not places([])


@given(BACKENDS)
def test_a_client_meets_the_same_pod_at_each_port(backends: list[str]) -> None:
    at_another_port = places([backend.replace(":8080", ":21") for backend in backends])
    assert [backend.replace(":21", ":8080") for backend in at_another_port] == list(places(backends))


def remembers(world: FakeCluster, name: str = "default/web:tcp") -> bool:
    return "affinity_timeout" in world.rows("Load_Balancer")[name]["options"]


def test_nodes_remember_only_when_all_can(world: FakeCluster) -> None:
    world.apply(service(sessionAffinity="ClientIP"), piece(endpoint("10.16.0.9")), node("joining", "192.0.2.8"))
    assert remembers(world)
    world.apply(node("old", "192.0.2.9", annotations={CHASSIS: "c"}))
    assert not remembers(world)
    assert "a new endpoint moves some clients, and no timeout does, because node old has an earlier" in world.failures[-1].message
    world.apply(node("old", "192.0.2.9", annotations={REMEMBERS_CLIENTS: "true"}))
    assert remembers(world)


def test_a_very_large_service_is_told_that_it_has_only_the_hash(world: FakeCluster) -> None:
    endpoints = [endpoint(f"10.16.{number // 200}.{number % 200}") for number in range(MAX_REMEMBERED.most + 1)]
    world.apply(service(sessionAffinity="ClientIP"), piece(*endpoints[1:]))
    assert remembers(world)
    world.apply(piece(*endpoints))
    assert not remembers(world)
    assert "it has more than 2500 endpoints" in world.failures[-1].message


def test_endpoints_that_differ_by_node_have_only_the_hash(world: FakeCluster) -> None:
    for number in (1, 2):
        world.apply(node(f"n{number}", f"192.0.2.{number}", annotations={CHASSIS: f"c{number}", REMEMBERS_CLIENTS: "true"}))
    world.apply(service(sessionAffinity="ClientIP", internalTrafficPolicy="Local"), piece(endpoint("10.16.0.9")))
    assert not remembers(world, "default/web:local:tcp:ipv4")
    assert "because nodes have different endpoints" in world.failures[-1].message


def test_a_local_node_port_of_the_own_node_has_only_the_hash(world: FakeCluster) -> None:
    spec = {"type": "NodePort", "externalTrafficPolicy": "Local", "ports": [{"port": 80, "protocol": "TCP", "nodePort": 30080}]}
    world.apply(service(sessionAffinity="ClientIP", **spec), piece(endpoint("10.16.0.9")))
    assert remembers(world)
    assert "Pods that use the NodePort of their own node" in world.failures[-1].message


def test_a_rule_remembers_only_without_health_checks(world: FakeCluster) -> None:
    checked = rule(sessionAffinity="ClientIP")
    world.apply(checked)
    world.apply(answering(world)[1])
    assert not remembers(world, LB)
    assert "fails its health check" in world.failures[-1].message
    checked["metadata"]["annotations"] = {"ovn.kubernetes.io/service_health_check": "false"}
    world.apply(checked)
    assert remembers(world, LB)
