"""Users who distrust each other: a Service catches nobody else's traffic."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.names import LOGICAL_ROUTER
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.model import SERVICES, VPC
from ovnloom.plugins.service.permitted import EXTERNAL_IPS
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once
from tests.plugins.conftest import NODE
from tests.plugins.service.words import endpoint, members, piece, service, vips


@pytest.fixture
@built_once
def world() -> FakeCluster:
    """A new installation."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, ServicePlugin, AclPlugin)
    world.apply(NODE, namespace("shop"), namespace("evil"))
    return world


def namespace(name: str, **notes: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "annotations": notes}}


def network(vpc: dict[str, Any], subnet: dict[str, Any]) -> list[dict[str, Any]]:
    """A Vpc ``blue`` with a Subnet."""
    spec = {"vpc": "blue", "cidrBlock": "10.5.0.0/24", **subnet}
    return [
        {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}, "spec": vpc},
        {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "team"}, "spec": spec},
    ]


def asking(of: str, annotation: str, vpc: str = "blue") -> dict[str, Any]:
    found = service(namespace=of)
    found["metadata"]["annotations"] = {annotation: vpc}
    return found


SHOP: dict[str, Any] = {"namespaces": ["shop"]}


@pytest.mark.parametrize("annotation", [LOGICAL_ROUTER, VPC])
@pytest.mark.parametrize(
    ("vpc", "subnet", "admitted"),
    [(SHOP, {}, ["shop"]), ({}, SHOP, ["shop"]), ({}, {"private": True}, []), ({}, {}, ["shop", "evil"])],
)
def test_a_service_is_for_a_vpc_that_its_namespace_may_use(
    world: FakeCluster, annotation: str, vpc: dict[str, Any], subnet: dict[str, Any], admitted: list[str]
) -> None:
    """Vpcs and Subnets that name nobody are for everybody, as manifests of Kube-OVN have them."""
    world.apply(*network(vpc, subnet), asking("shop", annotation), asking("evil", annotation))
    names = {"shop", "evil"}
    assert members(world, "blue") == {f"{name}/web:tcp" for name in admitted}
    assert members(world) == {f"{name}/web:tcp" for name in names - {*admitted}}, "it works where its own pods are"
    said = {failure.key.namespace: failure.message for failure in world.failures}
    assert said.keys() == (names - {*admitted} if annotation == LOGICAL_ROUTER else set())
    for name, message in said.items():
        assert "Vpc blue is for other Namespaces" in message and f"can add {name} to the Vpc's spec.namespaces" in message


def test_it_moves_when_the_vpc_admits_its_namespace(world: FakeCluster) -> None:
    world.apply(*network(SHOP, {}), asking("evil", LOGICAL_ROUTER))
    assert members(world, "blue") == set()
    world.apply(*network({"namespaces": ["shop", "evil"]}, {}))
    assert members(world, "blue") == {"evil/web:tcp"}
    assert world.get(SERVICES, "web", "evil").metadata.annotations[VPC] == "blue"


def test_the_vpc_of_its_own_pods_needs_no_permission(world: FakeCluster) -> None:
    world.apply(*network(SHOP, {"namespaces": ["shop"]}), pod("p", "shop"))
    address = world.get(PODS, "p", "shop").metadata.annotations["ovn.kubernetes.io/ip_address"]
    world.apply(service(namespace="shop"), piece(endpoint(address, "p"), namespace="shop"))
    assert members(world, "blue") == {"shop/web:tcp"} and not world.failures


def test_external_addresses_are_for_the_clusters_owner_to_allow(world: FakeCluster) -> None:
    world.apply(service(namespace="shop", externalIPs=["192.0.2.7", "2001:db8::7", "198.51.100.1"]))
    assert set(vips(world, "shop/web:tcp")) == {"10.96.0.10:80"}
    assert "spec.externalIPs: 192.0.2.7 is none that Services of Namespace shop may have" in world.failures[0].message
    world.apply(namespace("shop", **{EXTERNAL_IPS: "192.0.2.0/28, 2001:db8::7,everything"}))
    assert set(vips(world, "shop/web:tcp")) == {"10.96.0.10:80", "192.0.2.7:80"}
    assert any("'everything' is no address or block" in failure.message for failure in world.failures)
    world.apply(namespace("kube-system", **{EXTERNAL_IPS: "198.51.100.0/24"}))
    assert set(vips(world, "shop/web:tcp")) == {"10.96.0.10:80", "192.0.2.7:80", "198.51.100.1:80"}


def test_who_may_not_have_an_address_does_not_keep_it_from_others(world: FakeCluster) -> None:
    world.apply({**service(namespace="evil", externalIPs=["192.0.2.7"]), "status": {}})
    world.apply(
        namespace("shop", **{EXTERNAL_IPS: "192.0.2.7"}), service(namespace="shop", clusterIP="10.96.0.11", externalIPs=["192.0.2.7"])
    )
    assert set(vips(world, "shop/web:tcp")) == {"10.96.0.11:80", "192.0.2.7:80"}
    assert set(vips(world, "evil/web:tcp")) == {"10.96.0.10:80"}


def test_what_controllers_announce_is_theirs_to_say(world: FakeCluster) -> None:
    world.apply(service(namespace="shop", type="LoadBalancer") | {"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.9"}]}}})
    assert set(vips(world, "shop/web:tcp")) == {"10.96.0.10:80", "192.0.2.9:80"} and not world.failures
