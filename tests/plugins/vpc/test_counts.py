"""What many Vpcs and Subnets cost, in function calls."""

from __future__ import annotations

from types import FrameType

import pytest

from ovnloom.sdk import PODS, VPCS, Key
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.test_linear_cost import SORTING, Calls
from tests.plugins.vpc.objects import manifest, message, status
from tests.thorough import FULL

OTHER_VPCS = 200 if FULL else SORTING + 20  # one call for each is more than SORTING


def cost_of_peers(east: str, subnets: int) -> int:
    """Two peered Vpcs get that many Subnets each, with a route table and a route to the peer for each Subnet."""
    cluster, sides = default_cluster(), ((east, "west", 1, 2), ("west", east, 2, 1))
    with Calls() as calls:
        for name, peer, local, remote in sides:
            routes = [{"cidr": f"10.6{remote}.{n}.0/24", "nextHopIP": f"169.254.0.{remote}", "routeTable": f"t{n}"} for n in range(subnets)]
            routes += [{"cidr": f"172.20.{n}.0/24", "nextHopIP": f"10.6{local}.{n}.9"} for n in range(subnets)]
            peerings = [{"remoteVpc": peer, "localConnectIP": f"169.254.0.{local}/30"}]
            cluster.put(manifest("Vpc", name, vpcPeerings=peerings, staticRoutes=routes))
        for name, _, local, _ in sides:
            for n in range(subnets):
                cluster.put(manifest("Subnet", f"{name}-{n}", vpc=name, cidrBlock=f"10.6{local}.{n}.0/24", routeTable=f"t{n}"))
        cluster.settle()
    assert not cluster.failures and all(status(cluster, name)["conditions"][0]["status"] == "True" for name in (east, "west"))
    return calls.number


@pytest.mark.parametrize("east", ["east", "ovn-cluster"])
def test_the_cost_of_peered_vpcs_is_linear_in_their_subnets(east: str) -> None:
    cost_of_peers(east, 15)  # fills the caches of parsed addresses
    once, twice, thrice = (cost_of_peers(east, subnets) for subnets in (5, 10, 15))
    assert thrice - twice <= twice - once + 25, (once, twice, thrice)  # one call for each pair of Subnets would add 50


class CallsWithoutCasts(Calls):
    """The database in memory calls ``typing.cast`` for each switch when a port is deleted."""

    def _count(self, frame: FrameType, event: str, argument: object) -> None:
        if frame.f_code.co_name != "cast":
            super()._count(frame, event, argument)


def cost_of_a_pod(cluster: FakeCluster, name: str) -> int:
    with CallsWithoutCasts() as calls:
        cluster.apply(pod(name))
        cluster.delete(PODS, name, "default")
    return calls.number


def test_other_vpcs_cost_pods_of_the_default_vpc_nothing() -> None:
    cluster = default_cluster()
    cluster.apply(pod("running"), manifest("Vpc", "first"), manifest("Subnet", "first-1", vpc="first", cidrBlock="10.70.0.0/24"))
    before = max(cost_of_a_pod(cluster, name) for name in ("a", "b"))
    for number in range(OTHER_VPCS):
        cluster.put(manifest("Vpc", f"v{number}"))
        cluster.put(manifest("Subnet", f"s{number}", vpc=f"v{number}", cidrBlock="10.70.0.0/24"))
    rendered = []
    while cluster.engine.busy:
        rendered += cluster.step().rendered
    cluster.settle()
    assert len(cluster.rows("Logical_Router")) == OTHER_VPCS + 2 and not [key for key in rendered if key.resource == PODS.resource]
    assert cost_of_a_pod(cluster, "c") <= before + SORTING


def test_a_small_vpc_costs_the_same_however_many_subnets_its_peer_has() -> None:
    cluster = default_cluster()
    for name, peer, number in (("spoke", "hub", 1), ("hub", "spoke", 2)):
        cluster.apply(manifest("Vpc", name, vpcPeerings=[{"remoteVpc": peer, "localConnectIP": f"169.254.0.{number}/30"}]))
    cluster.apply(manifest("Subnet", "spoke-1", vpc="spoke", cidrBlock="10.60.0.0/24"))

    def cost_with(subnets: int) -> int:
        cluster.apply(*(manifest("Subnet", f"hub-{n}", vpc="hub", cidrBlock=f"10.61.{n}.0/24") for n in range(subnets)))
        with Calls() as calls:
            cluster.engine.mark(Key(VPCS.resource, "", "spoke"))
            cluster.settle()
        return calls.number

    few = cost_with(3)
    assert cost_with(33) < few + 30 and not message(cluster, "spoke")
    cluster.apply(manifest("Vpc", "late"), manifest("Subnet", "late-1", vpc="late", cidrBlock="10.61.7.128/25"))
    cluster.apply(manifest("Vpc", "late", vpcPeerings=[{"remoteVpc": "hub", "localConnectIP": "169.254.1.1/30"}]))
    assert "Subnet late-1 (10.61.7.128/25) overlaps hub-7 (10.61.7.0/24)" in message(cluster, "late")
