"""What many addresses cost."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from ovnloom.core.ovn.committer import UnitResult
from ovnloom.core.ovn.ops import Unit
from ovnloom.plugins.nat.rules import OVN_DNAT_RULES, OVN_SNAT_RULES, ROUTER_LB_RULES
from ovnloom.sdk import PODS, Key
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.nat.test_pods import X, annotated
from tests.plugins.nat.test_rules import NAT, dnat, fip, snat, status
from tests.plugins.nat.words import eip, outside
from tests.plugins.test_linear_cost import Calls
from tests.plugins.underlay.objects import manifest, subnet
from tests.thorough import FULL

MANY, PODS_BEHIND = (500, 200) if FULL else (100, 40)


def served() -> tuple[FakeCluster, int]:
    """A cluster with so many OvnEips, an OvnFip for each, and the number of transactions for them."""
    cluster, transactions = outside(subnet("external", "10.5.200.0/21", gateway="10.5.200.1", namespaces=[]), *NAT), 0
    cluster.apply(*(pod(f"p{number}", "shop") for number in range(PODS_BEHIND)))
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[{"cidr": "0.0.0.0/0", "nextHopIP": "10.5.200.1"}]))
    commit = cluster.commit

    def counted(units: Sequence[Unit]) -> list[UnitResult]:
        nonlocal transactions
        transactions += bool(units)
        return commit(units)

    cluster.commit = counted  # type: ignore[method-assign]
    for number in range(MANY):
        cluster.put(eip(f"e{number}"))
        cluster.put(fip(f"f{number}", ovnEip=f"e{number}", ipName=f"p{number % PODS_BEHIND}.shop"))
    cluster.settle(2000)
    return cluster, transactions


def test_many_addresses_are_served_in_few_transactions() -> None:
    cluster, transactions = served()
    assert len(cluster.rows("NAT")) == MANY and not cluster.failures
    assert transactions <= 20
    cluster.units.clear()
    cluster.apply(fip("f7", ovnEip="e7", ipName="p1.shop"))
    assert len([op for unit in cluster.units for op in unit.ops]) < 20, "a rule writes its own rows only"
    assert status(cluster, "f7")["ready"]
    for rule, tables in (
        (snat(ovnEip="e1", vpcSubnet="blue-1"), {"NAT", "Logical_Router", "Address_Set"}),
        (dnat(ovnEip="e2", ipName="p2.shop"), {"Load_Balancer", "Load_Balancer_Group", "Logical_Router"}),
    ):
        cluster.units.clear()
        cluster.apply(rule)
        assert sorted(op.table for unit in cluster.units for op in unit.ops) == sorted(tables)


def costs_of_sharing(annotation: str, pods: int) -> list[int]:
    """Function calls for one more Pod with the same address, for deleting it, and for deleting the first Pod."""
    cluster, costs = outside(manifest("Vpc", "ovn-cluster", enableExternal=True)), []
    cluster.apply(*(annotated(f"p{number}", **{annotation: X}) for number in range(pods)))
    for change in (
        lambda: cluster.apply(annotated("last", **{annotation: X})),
        lambda: cluster.delete(PODS, "last", "default"),
        lambda: cluster.delete(PODS, "p0", "default"),
    ):
        with Calls() as calls:
            change()
        costs.append(calls.number)
    assert len(cluster.rows("NAT")) == (pods - 1 if annotation == "snat" else 1)
    return costs


@pytest.mark.parametrize("annotation", ["snat", "eip"])
def test_a_pod_costs_the_same_however_many_name_its_address(annotation: str) -> None:
    costs_of_sharing(annotation, 30)  # fills the caches of parsed addresses
    few, more, many = (costs_of_sharing(annotation, pods) for pods in (10, 20, 30))
    constant = 3 if annotation == "snat" else 2  # when the Pod with the `eip` goes, each waiting Pod learns who has it now
    assert all(many[step] < few[step] + 40 for step in range(constant)), (few, many)
    assert many[2] - more[2] <= 1.05 * (more[2] - few[2]) + 40, (few, more, many)


def test_a_rule_costs_the_same_however_many_subnets_its_vpc_has() -> None:
    cluster = outside(*NAT)
    cluster.apply(pod("a", "shop"), eip("e1"))
    ports = [{"port": 81, "targetPort": 8080}]
    rules = (
        snat(vpc="blue", v4IpCidr="10.80.0.0/24"),
        dnat(ipName="", vpc="blue", v4Ip="10.80.0.2"),
        manifest("RouterLBRule", "r", vpc="blue", ovnEip="e1", endpoints=["10.80.0.2"], ports=ports),
    )
    cluster.apply(*rules)
    assert status(cluster, "s")["ready"] and status(cluster, "d")["ready"] and not cluster.failures

    def cost() -> int:
        with Calls() as calls:
            for kind, name in ((OVN_SNAT_RULES, "s"), (OVN_DNAT_RULES, "d"), (ROUTER_LB_RULES, "r")):
                cluster.engine.mark(Key(kind.resource, "", name))
            cluster.settle()
        return calls.number

    before = cost()
    cluster.apply(*(manifest("Subnet", f"more-{n}", vpc="blue", cidrBlock=f"10.81.{n}.0/24") for n in range(30)))
    assert cost() < before + 30
