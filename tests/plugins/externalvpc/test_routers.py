"""Routers of other programs become Vpcs, which go with them until somebody uses them."""

from __future__ import annotations

from uuid import NAMESPACE_URL, uuid5

import pytest

from ovnloom.core.ovn.ops import Delete, Insert
from ovnloom.plugins.externalvpc.plugin import ExternalVpcPlugin
from ovnloom.sdk import SUBNETS, VPCS
from ovnloom.sdk.names import UNMANAGED_ROUTER_LABEL
from ovnloom.sdk.testing import FakeCluster, cluster_with
from tests.plugins.vpc.objects import manifest, message, status

NAME = "neutron-1"


def add_router(cluster: FakeCluster, name: str = NAME, **columns: object) -> None:
    cluster.external_write(Insert("Logical_Router", str(uuid5(NAMESPACE_URL, name)), {"name": name, **columns}))
    cluster.settle()


def delete_router(cluster: FakeCluster, *, is_noticed: bool = True) -> FakeCluster:
    cluster.external_write(Delete("Logical_Router", str(uuid5(NAMESPACE_URL, NAME))))
    if not is_noticed:
        return cluster.restarted()
    cluster.settle()
    return cluster


def vpcs(cluster: FakeCluster) -> set[str]:
    return {vpc.metadata.name for vpc in cluster.caches[VPCS.resource].all()} - {"ovn-cluster"}


@pytest.fixture
def cluster() -> FakeCluster:
    made = cluster_with(ExternalVpcPlugin)
    add_router(made)
    return made


@pytest.mark.parametrize("is_noticed", [True, False], ids=["at once", "after a restart"])
def test_an_unused_vpc_comes_and_goes_with_its_router(cluster: FakeCluster, is_noticed: bool) -> None:
    assert vpcs(cluster) == {NAME} and status(cluster, NAME)["standby"]
    assert cluster.get(VPCS, NAME).metadata.labels == {UNMANAGED_ROUTER_LABEL: "true"}
    assert not vpcs(delete_router(cluster, is_noticed=is_noticed))


@pytest.mark.parametrize("is_noticed", [True, False], ids=["at once", "after a restart"])
@pytest.mark.parametrize(
    "use",
    [manifest("Vpc", NAME, namespaces=["shop"]), manifest("Subnet", "web", vpc=NAME, cidrBlock="10.20.0.0/24")],
    ids=["edit", "Subnet"],
)
def test_a_used_vpc_outlives_its_router(cluster: FakeCluster, use: dict[str, object], is_noticed: bool) -> None:
    cluster.apply(use)
    spec = cluster.get(VPCS, NAME).spec
    assert bool(spec.namespaces) == (use["kind"] == "Vpc")
    cluster = delete_router(cluster, is_noticed=is_noticed)
    assert cluster.get(VPCS, NAME).spec == spec and "does not exist" in message(cluster, NAME)
    add_router(cluster)
    assert cluster.get(VPCS, NAME).spec == spec and status(cluster, NAME)["standby"]


def test_a_subnet_adds_only_its_port_to_the_router(cluster: FakeCluster) -> None:
    before = dict(cluster.rows("Logical_Router")[NAME])
    cluster.apply(manifest("Subnet", "web", vpc=NAME, cidrBlock="10.20.0.0/24"))
    assert list(cluster.rows("Logical_Router")[NAME]["ports"]) == [cluster.rows("Logical_Router_Port")[f"{NAME}-web"].uuid]
    cluster.delete(SUBNETS, "web")
    assert dict(cluster.rows("Logical_Router")[NAME]) == before


def test_own_routers_and_those_of_kube_ovn_get_no_vpc(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "blue"))
    add_router(cluster, "inherited", external_ids={"vendor": "kube-ovn"})
    assert vpcs(cluster) == {NAME, "blue"} and not cluster.get(VPCS, "blue").metadata.labels


@pytest.mark.parametrize(("name", "cause"), [("Edge_1", "Kubernetes does not allow its name"), ("ovn-default", "a Subnet has its name")])
def test_a_router_whose_name_no_vpc_can_have(cluster: FakeCluster, name: str, cause: str) -> None:
    add_router(cluster, name)
    assert vpcs(cluster) == {NAME}
    assert cause in cluster.failures[-1].message
