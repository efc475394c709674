"""Messages about a Service: who answers at which address, and why nobody does."""

from __future__ import annotations

from typing import Any

from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.resource import Key
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.service.words import endpoint, piece, service


def said(world: FakeCluster) -> list[str]:
    facts = DryRunResult(world, known=True).of(Key("services", "default", "web")).facts
    return [message for plugin, message in facts if plugin == "service"]


def address(world: FakeCluster, name: str, namespace: str = "default") -> Any:
    return world.get(PODS, name, namespace).metadata.annotations["ovn.kubernetes.io/ip_address"]


def test_who_answers(world: FakeCluster) -> None:
    world.apply(pod("a"), pod("b"))
    a, b = address(world, "a"), address(world, "b")
    world.apply(service(), piece(endpoint(a, "a"), endpoint("192.0.2.7"), endpoint(b, "b", ready=False)))
    assert said(world) == [
        "is reached from the pods of Vpc ovn-cluster",
        f"10.96.0.10:80/tcp goes to {a}:8080 (pod default/a on n1), 192.0.2.7:8080",
    ]


def test_nobody_answers(world: FakeCluster) -> None:
    world.apply(service(selector={"app": "web"}))
    assert "10.96.0.10:80/tcp reaches nobody and is rejected: no pod is selected (app=web)" in said(world)
    world.apply(pod("a"))
    world.apply(piece(endpoint(address(world, "a"), "a", ready=False)))
    assert (
        "10.96.0.10:80/tcp reaches nobody and is rejected: none of its 1 endpoints is ready; see the readiness of its pods (app=web)"
        in (said(world))
    )


def test_nothing_is_balanced(world: FakeCluster) -> None:
    world.apply(service(clusterIP="None"))
    assert said(world) == ["is not balanced: it has no address of its own, is only a name, or a label says that another proxy serves it"]


def test_endpoints_of_another_vpc(world: FakeCluster) -> None:
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}})
    spec = {"vpc": "blue", "cidrBlock": "10.30.0.0/16", "namespaces": ["default"]}
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "blue-net"}, "spec": spec}, pod("a"))
    there = address(world, "a")
    world.apply({**service(), "metadata": {"name": "web", "annotations": {"ovn.kubernetes.io/logical_router": "ovn-cluster"}}})
    world.apply(piece(endpoint(there, "a")))
    assert any(s.startswith(f"left out, because they are in another Vpc: {there} (Vpc blue); ") for s in said(world))
    assert "10.96.0.10:80/tcp reaches nobody and is rejected: all of its 1 endpoints are in another Vpc" in said(world)


def test_no_endpoint_of_the_family(world: FakeCluster) -> None:
    world.apply(service(clusterIP="fd00:10:96::a"), piece(endpoint("192.0.2.7")))
    assert "[fd00:10:96::a]:80/tcp reaches nobody and is rejected: none of its endpoints has an IPv6 address" in said(world)
