"""A standby prepares the Pods' leases. After a failover it has those of a controller that has just started."""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import Any

import pytest

from ovnloom.sdk import IPS, PODS, SUBNETS, AddressLease, Key, Object, Plugin, View, hookimpl
from ovnloom.sdk.names import ALLOCATED, IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import FakeCluster, cluster_with, pod
from tests.plugins.vpc.objects import manifest


class Counting(Plugin):
    """Counts how often the hook is called for each Pod, and tells Subnets whether they are in use."""

    name = "counting"

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.asked = Counter[str]()
        self.in_use: dict[str, bool] = {}

    @hookimpl
    def resource_kinds(self) -> list[Any]:
        return [PODS, SUBNETS]

    @hookimpl
    def address_request(self, obj: Object) -> None:
        self.asked[obj.metadata.name] += 1

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> None:
        if not obj.metadata.namespace:
            self.in_use[obj.metadata.name] = view.holder(obj.metadata.name, "10.16.0.2") is not None


def leader_with_pods(count: int) -> FakeCluster:
    leader = cluster_with(Counting)
    leader.apply(manifest("Vpc", "own"), manifest("Subnet", "blue", vpc="own", cidrBlock="10.30.0.0/24,fd00:30::/112"))
    leader.apply(*(pod(f"p{number}") for number in range(count)), pod("tenant", annotations={LOGICAL_SWITCH: "blue"}))
    assert not leader.failures
    return leader


def follow(standby: FakeCluster, leader: FakeCluster) -> None:
    for name, cache in leader.caches.items():
        for key in {*standby.caches[name]} - {*cache}:
            standby.caches[name].remove(key)
        for obj in filter(None, map(cache.as_stored, cache)):
            standby.caches[name].upsert(obj)


def prepare(standby: FakeCluster) -> None:
    while standby.engine.standby.busy:
        standby.engine.standby.step()


def standby_of(leader: FakeCluster) -> FakeCluster:
    standby = FakeCluster(*map(type, leader.plugins.plugins), database=leader.database)
    standby._versions = leader._versions
    follow(standby, leader)
    standby.engine.standby.begin()
    prepare(standby)
    return standby


def leases(cluster: FakeCluster) -> dict[str, AddressLease]:
    ipam = cluster.engine.ipam
    return {lease.port: lease for subnet in ipam.subnets() for lease in ipam.leases(subnet)}


def counting(cluster: FakeCluster) -> Counting:
    return next(plugin for plugin in cluster.plugins.plugins if isinstance(plugin, Counting))


def test_a_new_pod_does_not_wait_for_hooks_of_the_others() -> None:
    leader = leader_with_pods(30)
    standby = standby_of(leader)
    counting(standby).asked.clear()
    standby.put(pod("new"))
    while ALLOCATED not in standby.get(PODS, "new", "default").metadata.annotations:
        standby.step()
    assert not counting(standby).asked.keys() & {"p0", "p29", "tenant"}
    assert standby.get(PODS, "new", "default").metadata.annotations[IP_ADDRESS] == "10.16.0.32"
    assert counting(standby).in_use["ovn-default"]


@pytest.mark.parametrize("seed", range(6))
def test_a_failover_after_changes_writes_nothing(seed: int) -> None:
    chance, leader = Random(seed), leader_with_pods(6)
    standby = standby_of(leader)
    for _ in range(25):
        name = f"p{chance.randrange(8)}"
        if leader.get(PODS, name, "default"):
            leader.delete(PODS, name, "default")
        if chance.random() < 0.7:
            leader.apply(pod(name, annotations={LOGICAL_SWITCH: chance.choice(["blue", "ovn-default"])}))
        if chance.random() < 0.7:
            follow(standby, leader)
        if chance.random() < 0.7:
            prepare(standby)
    follow(standby, leader)
    standby.settle()
    assert leases(standby) == leases(leader)
    assert not standby.units and not standby.writes and not standby.failures


def test_an_edited_ip_object_outdates_the_prepared_lease() -> None:
    leader = leader_with_pods(2)
    standby = standby_of(leader)
    standby.caches[IPS.resource].remove(Key(IPS.resource, "", "p0.default"))
    assert Key(PODS.resource, "default", "p0") not in standby.engine.standby.hand_over()


def test_an_address_that_two_pods_record_has_one_holder() -> None:
    leader = leader_with_pods(2)
    standby = standby_of(leader)
    standby.put({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p1", "annotations": {IP_ADDRESS: "10.16.0.2"}}})
    standby.put(manifest("IP", "p1.default", ipAddress="10.16.0.2", v4IpAddress="10.16.0.2"))
    prepare(standby)
    standby.settle()
    assert [lease.port for lease in standby.engine.ipam.holders("ovn-default", "10.16.0.2")] == ["p0.default"]
