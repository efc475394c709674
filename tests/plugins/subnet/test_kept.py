"""Addresses of pods that are gone: they stay for the next pod of a StatefulSet or virtual machine that exists, and no others."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from ovnloom.core.kube.kinds import IPS, PODS, STATEFULSETS
from ovnloom.plugins.subnet import kept
from ovnloom.plugins.subnet.owners import VIRTUAL_MACHINES
from ovnloom.sdk.testing import FakeCluster, pod


def stateful_set(replicas: int = 3, uid: str = "s", **spec: Any) -> dict[str, Any]:
    metadata = {"name": "web", "namespace": "team", "uid": uid}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": {"replicas": replicas, **spec}}


def member(ordinal: int, uid: str = "s") -> dict[str, Any]:
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "uid": uid, "controller": True}
    return pod(f"web-{ordinal}", "team", ownerReferences=[owner])


def machine(name: str) -> dict[str, Any]:
    return {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "metadata": {"name": name, "namespace": "team"}}


def launcher(name: str) -> dict[str, Any]:
    owner = {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "name": name, "uid": f"run-{name}", "controller": True}
    return pod(f"launcher-{name}", "team", ownerReferences=[owner])


def kept_after(world: FakeCluster, *pods: dict[str, Any]) -> list[str]:
    """Makes *pods* and deletes them. The ports whose addresses somebody still has."""
    world.apply(*pods)
    for made in pods:
        world.delete(PODS, made["metadata"]["name"], "team")
    found = sorted(lease.port for lease in world.engine.ipam.leases("ovn-default"))
    assert found == sorted(port for port in world.rows("Logical_Switch_Port") if port.endswith(".team"))
    assert found == sorted(ip.metadata.name for ip in world.caches[IPS.resource].all() if ip.metadata.name.endswith(".team"))
    return found


def test_without_kubevirt_no_address_stays_for_a_machine(world: FakeCluster) -> None:
    assert kept_after(world, *(launcher(f"gone{n}") for n in range(5))) == []


def test_with_kubevirt_it_stays_for_machines_that_exist(world: FakeCluster) -> None:
    world.apply(machine("db"))
    assert kept_after(world, launcher("db"), launcher("gone")) == ["db.team"]
    world.delete(VIRTUAL_MACHINES, "db", "team")
    assert kept_after(world) == []


def test_a_stateful_set_keeps_what_its_own_pods_had(world: FakeCluster) -> None:
    world.apply(stateful_set(ordinals={"start": 2}))
    assert kept_after(world, *map(member, (0, 1, 2, 4, 5))) == ["web-2.team", "web-4.team"]
    world.apply(stateful_set(1, ordinals={"start": 2}))  # scaled down
    assert kept_after(world) == ["web-2.team"]


def test_another_stateful_set_of_the_name_keeps_nothing(world: FakeCluster) -> None:
    world.apply(stateful_set(uid="new"))
    assert kept_after(world, member(0, "old"), member(1, "new")) == ["web-1.team"]
    world.remove(STATEFULSETS, "web", "team")
    world.apply(stateful_set(uid="newer"))
    assert kept_after(world) == []


def test_what_an_earlier_version_wrote_counts_by_name(world: FakeCluster) -> None:
    world.apply(stateful_set(), member(0))
    del world.get(IPS, "web-0.team").metadata.annotations["ovnloom.io/kept-for"]
    world.remove(PODS, "web-0", "team")
    again = world.restarted()
    assert kept_after(again) == ["web-0.team"]


@pytest.fixture
def three(monkeypatch: pytest.MonkeyPatch) -> None:
    """The limit is 1,000: three will do."""
    monkeypatch.setattr(kept, "KEPT", replace(kept.KEPT, most=3))


@pytest.mark.usefixtures("three")
def test_a_namespace_keeps_only_so_many(world: FakeCluster) -> None:
    other = stateful_set() | {"metadata": {"name": "web", "namespace": "other", "uid": "s"}}
    world.apply(stateful_set(60_000), machine("db"), other)
    assert kept_after(world, *map(member, (7, 777, 59_999, 8)), launcher("db")) == ["web-59999.team", "web-7.team", "web-777.team"]
    told = {(failure.key.resource, failure.key.name, failure.reason) for failure in world.failures}
    assert told == {("statefulsets.apps", "web", "AddressNotKept"), ("virtualmachines.kubevirt.io", "db", "AddressNotKept")}
    assert "Namespace team has reached its limit of 3 addresses for pods that are gone" in world.failures[0].message
    again = world.restarted()
    assert not again.failures and again.database.transactions == world.database.transactions
    again.apply(member(7))  # it takes its address up, so there is room for another
    assert kept_after(again, member(8)) == ["web-59999.team", "web-7.team", "web-777.team", "web-8.team"]


@pytest.mark.usefixtures("three")
def test_reservations_are_the_owners_of_the_cluster(world: FakeCluster) -> None:
    """Nobody else may write IP objects, so they do not count."""
    for number in range(5):
        reserved = {"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": f"p{number}.team"}, "spec": {"subnet": "ovn-default"}}
        world.apply(reserved)
    assert len(list(world.engine.ipam.leases("ovn-default"))) == 5 and not world.failures
