"""A pod keeps the addresses that an earlier leader committed for it, also while what that one published is still on its way."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from ovnloom.core.kube.kinds import IPS, PODS
from ovnloom.core.kube.names import IP_ADDRESS, IP_POOL, LOGICAL_SWITCH
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.ops import Update
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster

NAMES = [f"p{number}" for number in range(6)]


def rows(cluster: FakeCluster) -> dict[str, set[str]]:
    """The MAC and IP addresses of each pod's port."""
    return {name: set(row["addresses"]) for name, row in cluster.rows("Logical_Switch_Port").items() if name.startswith("p")}


def unpublish(cluster: FakeCluster) -> None:
    """Takes IP objects and annotations away, as a new leader sees the cluster before the writes of its predecessor arrive."""
    for name in NAMES:
        as_created(cluster, name, {})


def as_created(cluster: FakeCluster, name: str, annotations: dict[str, str], version: str = "") -> None:
    held = cluster.get(PODS, name, "default")
    cluster.caches[PODS.resource].upsert(replace(held, metadata=replace(held.metadata, annotations=annotations, resource_version=version)))
    cluster.caches[IPS.resource].remove(Key(IPS.resource, "", f"{name}.default"))


def test_addresses_stay_from_one_leader_to_the_next() -> None:
    cluster = default_cluster()
    cluster.apply(*map(pod, NAMES))
    before = rows(cluster)
    unpublish(cluster)
    cluster = cluster.restarted()
    assert rows(cluster) == before and len(before) == len(NAMES)
    for name, addresses in before.items():
        spec = cluster.get(IPS, name).spec
        assert addresses == {f"{spec.mac_address} {spec.v4_ip_address}"}
    cluster.apply(pod("next"))
    assert cluster.get(IPS, "next.default").spec.v4_ip_address not in str(before)


@pytest.mark.parametrize("annotations", [{IP_ADDRESS: "10.16.0.51"}, {IP_POOL: "10.16.0.50,10.16.0.51"}], ids=["fixed", "list"])
def test_a_pod_that_names_its_address_keeps_it_and_its_mac(annotations: dict[str, str]) -> None:
    """The first address of the list is free again when the next leader starts."""
    cluster = default_cluster()
    cluster.apply(pod("former", annotations={IP_ADDRESS: "10.16.0.50"}))
    cluster.apply(pod("p0", annotations=annotations))
    cluster.delete(PODS, "former", "default")
    before = rows(cluster)
    as_created(cluster, "p0", annotations)
    assert rows(cluster.restarted()) == before


@pytest.mark.parametrize("is_newest", [False, True], ids=["holder rendered at once", "holder waits for a fresh list of Subnets"])
def test_a_pod_that_waits_for_a_committed_address_does_not_take_it(is_newest: bool) -> None:
    cluster = default_cluster()
    cluster.apply(pod("p0"))
    held = cluster.get(IPS, "p0.default").spec
    cluster.apply(pod("p1", annotations={IP_ADDRESS: held.v4_ip_address, LOGICAL_SWITCH: held.subnet}))
    before = rows(cluster)
    as_created(cluster, "p0", {}, str(next(cluster._versions)) if is_newest else "")
    assert rows(cluster.restarted()) == before


def test_a_port_that_gets_frames_to_unknown_addresses_keeps_its_own() -> None:
    """OVN has a word for that among the port's addresses."""
    cluster = default_cluster()
    cluster.apply(*map(pod, NAMES))
    before = rows(cluster)
    for name, addresses in before.items():
        row = cluster.rows("Logical_Switch_Port")[name]
        cluster.external_write(Update("Logical_Switch_Port", row.uuid, {"addresses": addresses | {"unknown"}}))
    unpublish(cluster)
    cluster = cluster.restarted()
    assert rows(cluster) == before


def test_another_pod_of_the_same_name_is_another_pod() -> None:
    cluster = default_cluster()
    cluster.apply(*map(pod, NAMES))
    before = rows(cluster)
    unpublish(cluster)
    held = cluster.get(PODS, "p0", "default")
    cluster.caches[PODS.resource].upsert(replace(held, metadata=replace(held.metadata, uid="another", resource_version="")))
    cluster = cluster.restarted()
    assert {name for name, addresses in rows(cluster).items() if addresses != before[name]} == {"p0.default"}
