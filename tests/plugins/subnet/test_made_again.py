"""A pod of a StatefulSet, or a virtual machine, that is made again keeps its address as far as its template allows."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.core.kube.kinds import PODS
from ovnloom.plugins.vip.model import VIPS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster

BOTH = "10.210.0.0/28,fd00:210::/112"
DB = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db", "uid": "s"}, "spec": {"replicas": 2}}
MACHINE = {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "metadata": {"name": "vm"}}


def subnet(cidr: str = BOTH, name: str = "g", **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": {"cidrBlock": cidr, **spec}}


def pool(name: str, *ips: str) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "IPPool", "metadata": {"name": name}, "spec": {"subnet": "g", "ips": list(ips)}}


def member(ordinal: int = 0, **annotations: str) -> dict[str, Any]:
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "s", "controller": True}
    named = {f"ovn.kubernetes.io/{key}": value for key, value in annotations.items()}
    return pod(f"db-{ordinal}", ownerReferences=[owner], annotations=named)


def launcher(run: str) -> dict[str, Any]:
    owner = {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "name": "vm", "uid": run, "controller": True}
    return pod(f"launcher-{run}", ownerReferences=[owner])


def cluster(*more: dict[str, Any], cidr: str = BOTH) -> FakeCluster:
    made = default_cluster()
    made.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}}, subnet(cidr, namespaces=["default"]))
    made.apply(DB, MACHINE, *more)
    return made


def held(world: FakeCluster, name: str = "db-0", key: str = "ip_address") -> str:
    return str(world.get(PODS, name, "default").metadata.annotations.get(f"ovn.kubernetes.io/{key}", ""))


def again(world: FakeCluster, made: dict[str, Any]) -> str:
    """Deletes a pod and makes it anew. Its addresses."""
    name = made["metadata"]["name"]
    world.delete(PODS, name, "default")
    world.apply(made)
    assert not world.failures
    return held(world, name)


def test_a_second_family_comes_with_the_next_start() -> None:
    world = cluster(member(), launcher("one"), cidr="10.210.0.0/28")
    before = held(world), held(world, "launcher-one")
    world.apply(subnet())
    assert (held(world), held(world, "launcher-one")) == before, "a running pod is not touched"
    assert again(world, member()) == f"{before[0]},fd00:210::2"
    world.delete(PODS, "launcher-one", "default")
    world.apply(launcher("two"))
    assert held(world, "launcher-two") == f"{before[1]},fd00:210::3"
    assert world.restarted().database.transactions == world.database.transactions and not world.failures


def test_a_vip_gets_its_second_family_at_once() -> None:
    vip = {"apiVersion": "kubeovn.io/v1", "kind": "Vip", "metadata": {"name": "v"}, "spec": {"subnet": "g", "namespace": "default"}}
    world = cluster(vip, cidr="10.210.0.0/28")
    world.apply(subnet())
    status = msgspec.json.decode(world.get(VIPS, "v").status)
    assert (status["v4ip"], status["v6ip"]) == ("10.210.0.2", "fd00:210::2") and not world.failures
    assert world.restarted().database.transactions == world.database.transactions


@pytest.mark.parametrize(
    ("first", "then", "address"),
    [
        ({"ip_family": "ipv4"}, {"ip_family": "ipv6"}, "fd00:210::2"),
        ({"ip_family": "ipv4"}, {}, "10.210.0.2,fd00:210::2"),
        ({}, {"ip_family": "ipv4"}, "10.210.0.2"),
        ({}, {"ip_address": "10.210.0.9"}, "10.210.0.9,fd00:210::2"),
        ({"ip_address": "10.210.0.9"}, {}, "10.210.0.9,fd00:210::2"),
        ({"ip_pool": "one"}, {"ip_pool": "two"}, "10.210.0.8,fd00:210::8"),
        ({"ip_pool": "one"}, {}, "10.210.0.2,fd00:210::2"),
        ({}, {"ip_pool": "one"}, "10.210.0.4,fd00:210::4"),
        ({}, {"logical_switch": "other"}, "10.211.0.2"),
    ],
)
def test_what_the_template_says_now_is_heard(first: dict[str, str], then: dict[str, str], address: str) -> None:
    pools = [pool("one", "10.210.0.4", "fd00:210::4"), pool("two", "10.210.0.8", "fd00:210::8")]
    world = cluster(*pools, subnet("10.211.0.0/28", "other"), member(**first))
    mac = held(world, key="mac_address")
    assert again(world, member(**then)) == address
    assert held(world, key="mac_address") == mac, "nothing forbids it"
    assert again(world, member(**then)) == address
    assert [lease.text for lease in world.engine.ipam.leases(held(world, key="logical_switch"))] == [address]
    assert world.restarted().database.transactions == world.database.transactions


def test_the_address_that_the_other_pool_has_as_well_stays() -> None:
    world = cluster(pool("one", "10.210.0.4", "fd00:210::4"), member(ip_pool="one"))
    world.delete(PODS, "db-0", "default")
    world.apply(pool("one", "fd00:210::4"))
    world.apply(pool("two", "10.210.0.3..10.210.0.4", "fd00:210::20"), member(ip_pool="two"))
    assert held(world) == "10.210.0.4,fd00:210::20" and not world.failures


def test_a_mac_address_of_the_template_is_heard() -> None:
    world = cluster(member())
    before = held(world)
    assert again(world, member(mac_address="02:00:00:00:00:99")) == before
    assert held(world, key="mac_address") == "02:00:00:00:00:99"


def test_a_vip_that_is_no_longer_named_stays_with_the_vip() -> None:
    vip = {"apiVersion": "kubeovn.io/v1", "kind": "Vip", "metadata": {"name": "v"}, "spec": {"subnet": "g", "namespace": "default"}}
    world = cluster(vip)
    world.apply(member(vip="v"))
    assert held(world) == "10.210.0.2,fd00:210::2"
    assert again(world, member()) == "10.210.0.3,fd00:210::3"
    mac = world.engine.ipam.lease("vip-v")
    assert mac and held(world, key="mac_address") != mac.mac


def test_one_that_cannot_have_the_new_family_starts_with_what_it_had() -> None:
    """Its pool has IPv4 addresses alone. Other pods of it have to say so; this one worked before."""
    world = cluster(pool("old", "10.210.0.4"), member(ip_pool="old"), cidr="10.210.0.0/28")
    world.apply(subnet())
    assert again(world, member(ip_pool="old")) == "10.210.0.4"


def test_one_that_is_refused_what_it_asks_for_loses_nothing() -> None:
    world = cluster(member(), pod("other"))
    before, taken = held(world), held(world, "other").partition(",")[0]
    world.delete(PODS, "db-0", "default")
    world.apply(member(ip_address=taken))
    assert f"{taken} of subnet g is held by" in world.failures[-1].message and not held(world, key="allocated")
    world.failures.clear()
    assert again(world, member()) == before
