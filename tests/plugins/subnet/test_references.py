"""Which Subnet a Namespace has by its Vpc, and what happens while something that is named does not exist."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.values import AddressRequest
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.kinds import NAMESPACES, PODS, SUBNETS
from ovnloom.core.kube.resource import Key, key_of
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.model import VPCS
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod


def vpc(name: str, **spec: object) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": name}, "spec": spec}


def subnet(name: str, cidr: str, **spec: object) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": {"cidrBlock": cidr, **spec}}


def namespace(name: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def note(world: FakeCluster, name: str, space: str, annotation: str = "logical_switch") -> str | None:
    found: str | None = world.get(PODS, name, space).metadata.annotations.get(f"ovn.kubernetes.io/{annotation}")
    return found


def ready(world: FakeCluster, kind: Any, name: str) -> tuple[str, str]:
    conditions = msgspec.json.decode(world.get(kind, name).status)["conditions"]
    return next((c["status"], c["message"]) for c in conditions if c["type"] == "Ready")


TENANT = vpc("red", namespaces=["shop"], defaultSubnet="red-net")
ITS_SUBNET = subnet("red-net", "10.1.0.0/24", vpc="red")


@pytest.mark.parametrize("order", [(0, 1, 2, 3), (3, 2, 1, 0), (1, 3, 0, 2)])
def test_pods_get_the_default_subnet_of_their_vpc(world: FakeCluster, order: tuple[int, ...]) -> None:
    documents = (namespace("shop"), TENANT, ITS_SUBNET, pod("web", "shop"))
    world.apply(*(documents[index] for index in order))
    assert note(world, "web", "shop") == "red-net"
    assert note(world, "web", "shop", "logical_router") == "red"
    assert world.get(NAMESPACES, "shop").metadata.annotations["ovn.kubernetes.io/logical_switch"] == "red-net"
    assert ready(world, VPCS, "red") == ("True", "") and not world.failures


def test_the_vpcs_default_comes_before_those_that_claim_the_namespace(world: FakeCluster) -> None:
    world.apply(TENANT, ITS_SUBNET, subnet("claims", "10.2.0.0/24", vpc="red", namespaces=["shop"]), namespace("shop"), pod("web", "shop"))
    assert note(world, "web", "shop") == "red-net"
    assert world.get(NAMESPACES, "shop").metadata.annotations["ovn.kubernetes.io/logical_switch"] == "red-net,claims"


def test_a_subnet_marked_default_serves_the_namespaces_of_its_vpc(world: FakeCluster) -> None:
    world.apply(vpc("red", namespaces=["shop"]), subnet("red-net", "10.1.0.0/24", vpc="red", default=True), pod("web", "shop"))
    assert note(world, "web", "shop") == "red-net"


def test_pods_wait_for_the_default_subnet_of_their_vpc(world: FakeCluster) -> None:
    world.apply(TENANT, pod("web", "shop"))
    assert note(world, "web", "shop") is None
    assert "has no Subnet 'red-net'" in world.failures[-1].message
    assert ready(world, VPCS, "red") == ("False", "spec.defaultSubnet: there is no Subnet 'red-net'; create it or name another")
    assert "red" in world.rows("Logical_Router"), "it comes before its Subnets"
    world.apply(ITS_SUBNET)
    assert note(world, "web", "shop") == "red-net"
    assert ready(world, VPCS, "red") == ("True", "")


def test_a_subnet_without_its_vpc_waits_and_heals(world: FakeCluster) -> None:
    world.apply(subnet("lost", "10.1.0.0/24", vpc="nowhere", namespaces=["shop"]), pod("web", "shop"))
    message = "spec.vpc: there is no Vpc 'nowhere'; create it or name another"
    assert ready(world, SUBNETS, "lost") == ("False", message)
    said = {failure.key.name: failure.message for failure in world.failures}
    assert said["lost"] == message and "Vpc 'nowhere', which does not exist" in said["web"]
    assert note(world, "web", "shop") is None and "lost" not in world.rows("Logical_Switch")
    world.apply(vpc("nowhere"))
    assert ready(world, SUBNETS, "lost") == ("True", "")
    assert note(world, "web", "shop") == "lost"


def test_a_subnet_that_moves_to_a_vpc_that_does_not_exist(world: FakeCluster) -> None:
    world.apply(vpc("red"), subnet("net", "10.1.0.0/24", vpc="red", namespaces=["shop"]), pod("old", "shop"))
    before = world.rows("Logical_Router_Port")["red-net"]
    world.apply(subnet("net", "10.1.0.0/24", vpc="nowhere"), pod("new", "shop"))
    assert ready(world, SUBNETS, "net")[0] == "False"
    assert world.rows("Logical_Router_Port")["red-net"] == before, "the last good state stays"
    assert note(world, "old", "shop") == "net" and note(world, "new", "shop") is None


def test_pods_that_run_in_a_subnet_without_its_vpc_keep_what_they_have(world: FakeCluster) -> None:
    """Before Subnets waited for their Vpc they served pods without it, and such pods run when the controller is upgraded."""
    world.apply(vpc("red"), subnet("net", "10.1.0.0/24", vpc="red", namespaces=["shop"]), pod("old", "shop"))
    before = world.rows("Logical_Switch_Port")["old.shop"]
    world.caches[VPCS.resource].remove(key_of(VPCS, world.get(VPCS, "red")))
    again = world.restarted()
    assert ready(again, SUBNETS, "net") == ("False", "spec.vpc: there is no Vpc 'red'; create it or name another")
    assert again.engine.ipam.lease("old.shop") == world.engine.ipam.lease("old.shop")
    again.apply(pod("old", "shop", annotations={"ovn.kubernetes.io/port_security": "true"}), pod("new", "shop"))
    port = again.rows("Logical_Switch_Port")["old.shop"]
    assert port["addresses"] == before["addresses"] and port["port_security"], "it is rendered as others are"
    assert note(again, "new", "shop") is None
    assert any("Vpc 'red', which does not exist" in failure.message for failure in again.failures if failure.key.name == "new")
    again.apply(vpc("red"))
    assert note(again, "new", "shop") == "net" and ready(again, SUBNETS, "net") == ("True", "")


def test_with_vxlan_a_pod_that_ovn_has_no_room_for_waits_for_another_to_go() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, cluster=ClusterConfig(tunnel_type="vxlan"))
    world.apply(pod("first"))
    for number in range(2045):
        world.engine.ipam.allocate(AddressRequest(f"x{number}", ("ovn-default",)), "ovn-default", Key("pods", "x", str(number)), "")
    world.apply(pod("beyond"))
    [failure] = world.failures
    assert (
        failure.reason == "AcquireAddressFailed"
        and "has 2046 ports, and OVN has no room for more with tunnels of type vxlan" in failure.message
    )
    assert "beyond.default" not in world.engine.ipam and "first.default" in world.engine.ipam
    world.delete(PODS, "first", "default")
    assert "beyond.default" in world.engine.ipam
    assert world.engine.ipam.allocate(
        AddressRequest("old", ("ovn-default",), ("10.16.200.1",), recorded=True), "ovn-default", CLUSTER_KEY, ""
    )


def test_nothing_is_said_at_a_restart(world: FakeCluster) -> None:
    world.apply(TENANT, ITS_SUBNET, namespace("shop"), pod("web", "shop"))
    again = world.restarted()
    assert not again.failures and not again.writes and not again.units


def test_a_pod_that_names_a_vpc_that_does_not_exist(world: FakeCluster) -> None:
    world.apply(pod("web", annotations={"ovn.kubernetes.io/logical_router": "nowhere"}))
    assert "there is no Vpc 'nowhere'" in world.failures[-1].message
    world.apply(vpc("nowhere"))
    assert note(world, "web", "default") == "ovn-default"


@pytest.mark.parametrize("router", ["ovn-cluster", "another-name"])
def test_who_has_no_vpcs_asks_for_no_list_of_them(router: str) -> None:
    """Each list is a request, and pods without a Subnet of their own cause them."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, cluster=ClusterConfig(router=router))
    world.apply(pod("first"))
    before = world.refreshes
    world.apply(pod("second"))
    assert world.refreshes == before + 1
