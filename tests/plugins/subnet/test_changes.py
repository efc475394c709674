"""What the API server refuses to do to Subnets, addresses and Vpcs that somebody uses."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.kinds import PODS, SUBNETS, VPCS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster

PREFIX = "ovn.kubernetes.io/"


def crd(kind: str, name: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def asking(name: str, address: str, namespace: str = "shop", **more: Any) -> dict[str, Any]:
    return pod(name, namespace, annotations={PREFIX + "ip_address": address}, **more)


@pytest.fixture
def world(world: FakeCluster) -> FakeCluster:
    world.apply(crd("Vpc", "blue", namespaces=["shop"]), crd("Vpc", "green"))
    world.apply(crd("Subnet", "used", cidrBlock="10.1.0.0/24", vpc="blue", namespaces=["shop"]))
    world.apply(crd("Subnet", "free", cidrBlock="10.2.0.0/24,fd02::/112", vpc="blue"))
    world.apply("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}", pod("web", "shop"))
    assert world.get(PODS, "web", "shop").metadata.annotations[PREFIX + "ip_address"] == "10.1.0.2"
    return world


REFUSED: dict[str, tuple[dict[str, Any], str]] = {
    "gateway": (crd("Subnet", "used", gateway="10.1.0.9"), "spec.gateway: pods that run send to 10.1.0.1; "),
    "vpc": (crd("Subnet", "used", vpc="green", namespaces=[]), "spec.vpc: addresses are in use in Vpc blue; "),
    "a Vpc's name": (crd("Subnet", "green", cidrBlock="10.3.0.0/24"), "metadata.name: green is the name of a Vpc; "),
    "a Subnet's name": (crd("Vpc", "free"), "metadata.name: free is the name of a Subnet; "),
    "Namespace": (crd("Subnet", "free", namespaces=["bank"]), "spec.namespaces: Vpc blue does not list 'bank', but should "),
    "address": (asking("other", "10.1.0.2"), f"annotation {PREFIX}ip_address: 10.1.0.2 is the address of pod shop/web; "),
    "IP of another family": (
        crd("IP", "mine.shop", subnet="free", v6IpAddress="10.2.0.5"),
        "spec.v6IpAddress: 10.2.0.5 is not an IPv6 address; ",
    ),
    "IP in capitals": (crd("IP", "mine.shop", subnet="free", v6IpAddress="FD02::5"), "spec.v6IpAddress: 'FD02::5' has capital letters; "),
    "changed IP": (crd("IP", "web.shop", v4IpAddress="10.1.0.7"), "spec.v4IpAddress: cannot be changed from '10.1.0.2'; "),
}


@pytest.mark.parametrize("case", REFUSED)
def test_refused(world: FakeCluster, case: str) -> None:
    manifest, message = REFUSED[case]
    [found] = world.refused(manifest)
    assert found.partition(": ")[2].startswith(message)


ALLOWED = {
    "the same": crd("Subnet", "used", gateway="10.1.0.1"),
    "a list": crd("Subnet", "used", excludeIps=["10.1.0.1", "10.1.0.50"]),
    "unused": crd("Subnet", "free", vpc="green", gateway="10.2.0.9,fd02::9"),
    "a Namespace of the Vpc": crd("Subnet", "free", namespaces=["shop"]),
    "an address that is free": asking("other", "10.1.0.3"),
    "its own address": asking("web", "10.1.0.2"),
    "labels of an IP": crd("IP", "web.shop") | {"metadata": {"name": "web.shop", "labels": {"a": "b"}}},
}


@pytest.mark.parametrize("case", ALLOWED)
def test_allowed(world: FakeCluster, case: str) -> None:
    assert world.refused(ALLOWED[case]) == []


def test_the_address_of_a_vip_is_not_free() -> None:
    cluster = default_cluster()
    cluster.apply(crd("Vip", "entry", subnet="ovn-default", namespace="shop", v4ip="10.16.0.50"))
    [message] = cluster.refused(asking("other", "10.16.0.50"))
    assert "10.16.0.50 is the address of IP object" in message


def test_an_address_that_is_about_to_be_free_may_be_asked_for(world: FakeCluster) -> None:
    going = pod("web", "shop", finalizers=["x/y"], deletionTimestamp="2026-01-01T00:00:00Z")
    world.put(going)
    assert world.refused(asking("other", "10.1.0.2")) == []


def test_what_is_used_cannot_be_deleted(world: FakeCluster) -> None:
    [message] = world.refused_deletion(SUBNETS, "used")
    assert "addresses of Subnet used are in use (1)" in message
    assert world.refused_deletion(SUBNETS, "free") == []
    [message] = world.refused_deletion(VPCS, "blue")
    assert "Vpc blue still has 2 Subnets: free, used; delete them first" in message
    assert world.refused_deletion(VPCS, "green") == []
    world.delete(PODS, "web", "shop")
    assert world.refused_deletion(SUBNETS, "used") == []
