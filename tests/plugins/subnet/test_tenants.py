"""Users who distrust each other: whose networks a pod may join, and as whom it may send."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.core.kube.kinds import IPS, NAMESPACES, PODS, SUBNETS
from ovnloom.core.kube.names import TENANTS
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.names import ALLOW_ANY_SENDER, ALLOWED_NAMESPACES, MAY_ROUTE
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.conftest import NODE

PREFIX = "ovn.kubernetes.io/"
MAC = "02:00:00:00:00:05"


def subnet(name: str, number: int, **spec: Any) -> dict[str, Any]:
    return {
        "apiVersion": "kubeovn.io/v1",
        "kind": "Subnet",
        "metadata": {"name": name},
        "spec": {"cidrBlock": f"10.{number}.0.0/24,fd0{number}::/112", **spec},
    }


def namespace(name: str, labels: dict[str, str] | None = None, **notes: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels or {}, "annotations": notes}}


def asking(name: str, of: str = "shop", **notes: str) -> dict[str, Any]:
    return pod(name, of, annotations={PREFIX + key: value for key, value in notes.items()})


def secured(world: FakeCluster, port: str) -> frozenset[str]:
    return frozenset(world.rows("Logical_Switch_Port")[port].get("port_security") or ())


def network(world: FakeCluster, name: str, of: str) -> str | None:
    notes = world.get(PODS, name, of).metadata.annotations
    return notes[PREFIX + "logical_switch"] if notes.get(PREFIX + "allocated") else None


@pytest.fixture
def world(world: FakeCluster) -> FakeCluster:
    """A new installation."""
    world.apply(subnet("theirs", 1, namespaces=["shop"]), namespace("shop"), namespace("evil"))
    return world


def test_a_pod_sends_with_its_own_addresses(world: FakeCluster) -> None:
    world.apply(asking("web", ip_address="10.1.0.5,fd01::5", mac_address=MAC))
    assert secured(world, "web.shop") == {f"{MAC} 10.1.0.5 fd01::5"}


def test_a_router_needs_the_right_to_it(world: FakeCluster) -> None:
    """Agents drop advertisements of others: see ``agent/flows/ra_guard.py``."""

    def may_route() -> list[str | None]:
        return [world.get(IPS, f"{name}.shop").metadata.annotations.get(MAY_ROUTE) for name in ("web", "gateway", "bridge")]

    world.apply(asking("web"), asking("gateway", port_security="false"), asking("bridge", layer2_forward="true"))
    assert may_route() == [None, "false", "false"]
    world.apply(namespace("shop", **{ALLOW_ANY_SENDER: "true"}))
    assert may_route() == [None, "true", "true"]
    world.apply(namespace("shop", **{ALLOW_ANY_SENDER: "false"}))
    assert may_route() == [None, "false", "false"]


def test_it_may_share_addresses_that_are_nobody_elses(world: FakeCluster) -> None:
    world.apply(asking("other", ip_address="10.1.0.7"))
    shared = "10.1.0.9, fd01::9,10.1.0.7,10.1.0.1,10.2.0.4,x"
    world.apply(asking("web", ip_address="10.1.0.5,fd01::5", mac_address=MAC, port_vips=shared))
    assert secured(world, "web.shop") == {f"{MAC} 10.1.0.5 fd01::5 10.1.0.9 fd01::9"}
    said = " ".join(failure.message for failure in world.failures)
    assert "'10.1.0.7' is left out: it is another's" in said
    assert (
        "'10.1.0.1' is left out: it is the gateway of subnet theirs" in said and "'10.2.0.4' is left out: it is not in 10.1.0.0/24" in said
    )
    world.apply(asking("late", ip_address="10.1.0.9"))
    assert secured(world, "web.shop") == {f"{MAC} 10.1.0.5 fd01::5 fd01::9"}, "an address goes to who is given it"


def test_an_address_that_a_tenants_pods_share_is_theirs(world: FakeCluster) -> None:
    world.apply(subnet("open", 2), *(asking(name, logical_switch="open", port_vips="10.2.0.99") for name in ("one", "two")))
    world.apply(asking("thief", "evil", logical_switch="open", port_vips="10.2.0.99,10.2.0.98"))
    assert ["10.2.0.99" in " ".join(secured(world, port)) for port in ("one.shop", "two.shop", "thief.evil")] == [True, True, False]
    assert "'10.2.0.99' is left out: it is shared by pods of another Namespace" in world.failures[-1].message
    assert "10.2.0.98" in " ".join(secured(world, "thief.evil"))


def test_who_may_forge_is_for_the_clusters_owner_to_say(world: FakeCluster) -> None:
    world.apply(asking("router", port_security="false"))
    assert secured(world, "router.shop") and ALLOW_ANY_SENDER in world.failures[-1].message
    world.apply(namespace("shop", **{ALLOW_ANY_SENDER: "true"}))
    assert not secured(world, "router.shop")


@pytest.mark.parametrize(
    ("spec", "why"),
    [
        ({"namespaces": ["shop"]}, "is for other Namespaces; its owner can add evil to its annotation ovnloom.io/namespaces"),
        ({"namespaceSelectors": [{"matchLabels": {"team": "shop"}}]}, "is for other Namespaces"),
        ({"vpc": "apart"}, "is in Vpc apart, which is for other Namespaces"),
    ],
)
def test_a_subnet_that_names_namespaces_admits_these(world: FakeCluster, spec: dict[str, Any], why: str) -> None:
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "apart"}, "spec": {"namespaces": ["shop"]}})
    world.apply(namespace("shop", {"team": "shop"}), subnet("blue", 2, **spec))
    world.apply(asking("good", logical_switch="blue"), asking("bad", "evil", logical_switch="blue"))
    assert (network(world, "good", "shop"), network(world, "bad", "evil")) == ("blue", None)
    assert f"annotation {PREFIX}logical_switch: Subnet blue {why}" in world.failures[-1].message


def test_a_subnet_may_admit_more_than_it_is_for(world: FakeCluster) -> None:
    """Those named by the annotation may ask for it, and get another's addresses by default."""
    world.apply(subnet("blue", 2, namespaces=["shop"]) | {"metadata": {"name": "blue", "annotations": {ALLOWED_NAMESPACES: "ops, evil"}}})
    world.apply(asking("guest", "evil", logical_switch="blue"), asking("plain", "evil"))
    assert (network(world, "guest", "evil"), network(world, "plain", "evil")) == ("blue", "ovn-default")


def test_a_private_subnet_without_namespaces_admits_nobody() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin)
    world.apply(NODE, namespace("shop"), subnet("inner", 2, private=True), asking("web", logical_switch="inner"))
    assert network(world, "web", "shop") is None
    assert "is private and names no Namespaces" in world.failures[-1].message


def test_a_subnet_that_names_nobody_is_everybodys(world: FakeCluster) -> None:
    world.apply(subnet("open", 2), asking("web", logical_switch="open"), asking("mail", logical_switch="ovn-default"))
    assert (network(world, "web", "shop"), network(world, "mail", "shop")) == ("open", "ovn-default")


def test_no_pod_joins_the_nodes_network(world: FakeCluster) -> None:
    world.apply(asking("web", logical_switch="join"))
    assert network(world, "web", "shop") is None
    assert "Subnet join is for the nodes' own ports" in world.failures[-1].message


DEFAULT = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "ovn-default", "annotations": {TENANTS: None}}}


def without_answer() -> FakeCluster:
    """An installation that is older than the question."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(DEFAULT, NODE, namespace("kube-system"), subnet("theirs", 1, namespaces=["shop"]), namespace("evil"))
    return world


def test_an_installation_from_before_stays_as_it_was() -> None:
    """Until its owner decides; pods that run are told of, and stay."""
    world = without_answer()
    world.apply(asking("in", "evil", logical_switch="theirs"))
    assert network(world, "in", "evil") == "theirs" and not secured(world, "in.evil")
    again = world.restarted()
    assert not again.writes and not again.units
    again.apply(namespace("kube-system", **{TENANTS: "strict"}))
    assert network(again, "in", "evil") == "theirs" and secured(again, "in.evil")
    assert "The pod runs on; one that takes its place may not join it" in again.failures[-1].message


@pytest.mark.parametrize("answer", ["strict", "trusting"])
def test_who_makes_the_default_subnet_anew_changes_nothing(answer: str) -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(NODE, namespace("kube-system", **{TENANTS: answer}))
    world.delete(SUBNETS, "ovn-default")
    made = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "ovn-default"}, "spec": {"cidrBlock": "10.16.0.0/16"}}
    world.apply(made, pod("web"))
    assert bool(secured(world, "web.default")) == (answer == "strict")
    assert world.get(SUBNETS, "ovn-default").metadata.annotations[TENANTS] == answer


def test_the_configuration_decides_where_it_says_anything() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, cluster=ClusterConfig(tenants="trusting"))
    world.apply(NODE, subnet("theirs", 1, namespaces=["shop"]), asking("in", "evil", logical_switch="theirs"))
    assert network(world, "in", "evil") == "theirs" and not secured(world, "in.evil")
    world.apply(asking("careful", "evil", port_security="true"))
    assert secured(world, "careful.evil")


def test_the_api_server_is_told_by_an_annotation(world: FakeCluster) -> None:
    """The chart's admission policy reads it."""
    world.apply(namespace("kube-system"))
    assert world.get(NAMESPACES, "kube-system").metadata.annotations[TENANTS] == "strict"
    world = without_answer()
    assert world.get(NAMESPACES, "kube-system").metadata.annotations[TENANTS] == "trusting"
