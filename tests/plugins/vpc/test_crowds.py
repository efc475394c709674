"""Many Vpcs with external ports: what one more costs, their broadcasts, and the limit of the gateway nodes."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from ovnloom.plugins.vpc import crowds
from ovnloom.plugins.vpc.model import VPCS
from ovnloom.sdk import IPS, NODES
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.acl.words import namespace, rendered, watched
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.vpc.objects import Manifest, gateway, manifest, message, physical


def external_vpc(number: int, **spec: object) -> Manifest:
    return manifest("Vpc", f"t{number:02}", enableExternal=True, **spec)


def tenant(number: int) -> list[Manifest]:
    """Returns a Vpc with two Subnets, SNAT, an OvnFip and a Service."""
    name = f"t{number:02}"
    return [
        external_vpc(number, staticRoutes=[{"cidr": "0.0.0.0/0", "nextHopIP": "10.5.204.1"}]),
        namespace(name),
        manifest("Subnet", f"{name}a", vpc=name, cidrBlock="10.80.0.0/24", namespaces=[name]),
        manifest("Subnet", f"{name}b", vpc=name, cidrBlock="10.80.1.0/24"),
        manifest("OvnEip", f"{name}-snat"),
        manifest("OvnEip", f"{name}-fip"),
        manifest("OvnSnatRule", name, ovnEip=f"{name}-snat", vpcSubnet=f"{name}a"),
        pod("web", name),
        manifest("OvnFip", name, ovnEip=f"{name}-fip", ipName=f"web.{name}"),
        service("web", name, clusterIP=f"10.96.1.{number + 1}"),
        piece(endpoint("10.80.0.2", "web"), namespace=name),
    ]


def with_gateways(count: int) -> FakeCluster:
    cluster = default_cluster()
    cluster.apply(*(gateway(number + 1) for number in range(count)), *physical())
    return cluster


def test_one_more_tenant_costs_the_same_among_more() -> None:
    cluster = with_gateways(10)

    def cost(number: int) -> tuple[Counter[str], int, int]:
        """Returns the renderings, the operations on rows, and the most that any one object has read."""
        with rendered(cluster) as keys, watched(cluster) as transactions:
            for obj in tenant(number):
                cluster.apply(obj)
        readers = cluster.engine.rendering.marks.readers._by_reader.values()
        most_reads = max(len(group.read_keys) + len(leases) for group, leases in readers)
        return Counter(key.resource for key in keys), sum(map(len, transactions)), most_reads

    cost(0)
    among_few = cost(1)
    cluster.apply(*(obj for number in range(2, 20) for obj in tenant(number)))
    assert cost(20) == among_few


def test_an_invalid_subnet_keeps_the_load_balancers_of_its_vpc_through_a_restart() -> None:
    cluster = with_gateways(1)
    cluster.apply(*(obj for obj in tenant(0) if obj["metadata"]["name"] != "t00b"))
    cluster.apply(manifest("Subnet", "t00a", gateway="nowhere"))
    again = cluster.restarted()
    assert again.rows("Load_Balancer_Group")["cluster-t00"]["load_balancer"]
    assert again.rows("Logical_Switch")["t00a"]["load_balancer_group"]


def test_many_routers_spread_over_the_gateway_nodes_with_one_standby_each(monkeypatch: pytest.MonkeyPatch) -> None:
    def active() -> dict[str, str]:
        rows = cluster.rows("Gateway_Chassis").values()
        return {row["external_ids"]["lrp"]: row["chassis_name"] for row in rows if row["priority"] == 100}

    cluster = with_gateways(6)
    monkeypatch.setattr(crowds, "MANY_VPCS", 40)
    cluster.apply(*map(external_vpc, range(40)))
    before = active()
    assert len(cluster.rows("Gateway_Chassis")) == 40 * 5
    shares = Counter(before.values())
    assert len(shares) == 6 and max(shares.values()) <= 13

    cluster.apply(external_vpc(40))
    assert len(cluster.rows("Gateway_Chassis")) == 41 * 2
    assert before.items() <= active().items()
    assert not cluster.restarted().units


def test_a_crowded_vlan_does_not_flood_to_routers(monkeypatch: pytest.MonkeyPatch) -> None:
    def spared() -> set[str]:
        switches = cluster.rows("Logical_Switch").items()
        return {name for name, row in switches if row.get("other_config", {}).get("broadcast-arps-to-all-routers") == "false"}

    cluster = with_gateways(1)
    monkeypatch.setattr(crowds, "MOST_FLOODED", 5)  # the default Vpc counts too
    cluster.apply(manifest("Subnet", "second", cidrBlock="10.5.205.0/24", vlan="vlan204", enableMulticastSnoop=True))
    cluster.apply(*physical("elsewhere", "10.5.206.0/24", tag=206), external_vpc(0), external_vpc(1, extraExternalSubnets=["elsewhere"]))
    cluster.apply(external_vpc(2, extraExternalSubnets=["second"]))
    assert not spared()
    cluster.apply(external_vpc(3))
    assert spared() == {"external", "second"}
    assert cluster.rows("Logical_Switch")["second"]["other_config"]["mcast_snoop"] == "true"
    assert not cluster.restarted().units
    cluster.delete(VPCS, "t03")
    assert not spared() and not cluster.failures


def test_past_the_limit_a_vpc_waits_for_a_gateway_node(monkeypatch: pytest.MonkeyPatch) -> None:
    def connected() -> list[int]:
        return [number for number in range(6) if f"t{number:02}-external" in cluster.rows("Logical_Router_Port")]

    cluster = with_gateways(2)
    monkeypatch.setattr(crowds, "MAX_ROUTERS", replace(crowds.MAX_ROUTERS, most=3))
    cluster.apply(manifest("Vpc", "t00"), *map(external_vpc, range(1, 6)))
    cluster.apply(external_vpc(0))
    assert connected() == [1, 2, 3], "an older Vpc takes nobody's place"
    assert "full, with 3 Vpcs; add 2 more with the label ovn.kubernetes.io/external-gw=true" in message(cluster, "t04")
    assert cluster.get(IPS, "t04-external") is None and not message(cluster, "t03")
    assert not cluster.restarted().units

    cluster.apply(gateway(3))
    assert connected() == [0, 1, 2, 3]
    cluster.delete(VPCS, "t01")
    assert connected() == [0, 2, 3, 4] and not message(cluster, "t04")

    cluster.delete(NODES, "n3")
    assert connected() == [0, 2, 3, 4]
    overloaded = {failure.key.name for failure in cluster.failures if failure.reason == "GatewaysOverloaded"}
    assert overloaded == {"external"}
