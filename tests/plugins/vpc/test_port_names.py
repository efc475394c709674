"""Vpc ``a-b`` with ``c``, and Vpc ``a`` with ``b-c``, both want a port ``a-b-c``. A port that exists is never renamed."""

from __future__ import annotations

from collections.abc import Callable
from itertools import permutations

import pytest

from ovnloom.plugins.nat.model import OVN_EIPS
from ovnloom.sdk import IPS, SUBNETS
from ovnloom.sdk.simulation.memory import Database
from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once, default_cluster
from tests.plugins.vpc.objects import Manifest, gateway, manifest, message, physical

Connect = Callable[[str, str, int], list[Manifest]]  # the objects that give a Vpc a port to a Subnet or Vpc of this name


def subnet(vpc: str, name: str, number: int) -> list[Manifest]:
    return [manifest("Subnet", name, vpc=vpc, cidrBlock=f"10.70.{number}.0/24")]


def external(vpc: str, name: str, number: int) -> list[Manifest]:
    network = physical(name, f"10.5.{number}.0/24", tag=200 + number)
    return [*network, manifest("Vpc", vpc, enableExternal=True, extraExternalSubnets=[name])]


def peering(vpc: str, name: str, number: int) -> list[Manifest]:
    return [
        manifest("Vpc", local, vpcPeerings=[{"remoteVpc": remote, "localConnectIP": f"169.254.{number}.{host}/30"}])
        for local, remote, host in ((vpc, name, 1), (name, vpc, 2))
    ]


def ports(cluster: FakeCluster) -> set[tuple[str, str, str]]:
    """The ports of routers and their peers on switches, each with what it is attached to."""
    of_routers = {(name, str(row["networks"]), str(row["peer"])) for name, row in cluster.rows("Logical_Router_Port").items()}
    of_switches = cluster.rows("Logical_Switch_Port").items()
    return of_routers | {(name, str(row["external_ids"]), str(row["options"])) for name, row in of_switches if row["type"] == "router"}


def rebuilt(cluster: FakeCluster) -> FakeCluster:
    """A new controller with an empty northbound database."""
    cluster.database = Database()
    return cluster.restarted()


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(gateway(1), *(manifest("Vpc", name) for name in ("a", "a-b", "b-c", "c")))
    return made


@pytest.mark.parametrize(("first", "second"), [*permutations((subnet, external, peering), 2), (external, external), (peering, peering)])
def test_the_first_port_keeps_its_name(cluster: FakeCluster, first: Connect, second: Connect) -> None:
    """Also if the second one belongs to the older Vpc."""
    cluster.apply(*first("a-b", "c", 1))
    before, routers = ports(cluster), len(cluster.rows("Logical_Router_Port"))
    cluster.apply(*second("a", "b-c", 2))
    assert before < ports(cluster) and len(cluster.rows("Logical_Router_Port")) == routers + (2 if second is peering else 1)
    assert not cluster.failures and not message(cluster, "a") and not message(cluster, "a-b")
    assert not cluster.restarted().units


def test_the_port_on_the_external_switch_keeps_its_name(cluster: FakeCluster) -> None:
    """It is ``x-a-b``, as that of Subnet ``x-a`` in Vpc ``b``."""
    cluster.apply(*external("a-b", "x", 1))
    before = ports(cluster)
    cluster.apply(manifest("Vpc", "b"), *subnet("b", "x-a", 2))
    assert before < ports(cluster) and not cluster.failures and not cluster.restarted().units


def test_the_second_port_keeps_its_name_when_the_first_is_deleted(cluster: FakeCluster) -> None:
    cluster.apply(*subnet("a-b", "c", 1))
    before = ports(cluster)
    cluster.apply(*external("a", "b-c", 2))
    second = ports(cluster) - before
    cluster.delete(SUBNETS, "c")
    assert second < ports(cluster) and second < ports(rebuilt(cluster))


def test_an_external_port_keeps_its_name_and_address_in_a_rebuild(cluster: FakeCluster) -> None:
    cluster.apply(*external("a-b", "c", 1))
    cluster.apply(*peering("a", "b-c", 2))
    before, record = ports(cluster), cluster.get(IPS, "a-b-c")
    again = rebuilt(cluster)
    assert ports(again) == before and again.get(IPS, "a-b-c") == record


def test_nat_rules_work_on_a_port_with_a_suffix(cluster: FakeCluster) -> None:
    cluster.apply(*subnet("a-b", "c", 1), *subnet("a", "inside", 3))
    cluster.apply(*external("a", "b-c", 2))
    [router_eip] = cluster.caches[OVN_EIPS.resource].all()
    cluster.apply(manifest("OvnSnatRule", "all", ovnEip=router_eip.metadata.name, vpcSubnet="inside"))
    assert [row["logical_ip"] for row in cluster.rows("NAT").values()] == ["10.70.3.0/24"] and not cluster.failures
