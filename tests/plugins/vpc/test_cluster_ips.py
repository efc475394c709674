"""Packets for ClusterIPs that nothing has balanced stay off the egress paths, and a Vpc's own destinations come first."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.underlay.plugin import UnderlayPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import NODES, net
from ovnloom.sdk.internal.match import Names, parse
from ovnloom.sdk.testing import FakeCluster, cluster_with, node
from tests.plugins.acl.words import said
from tests.plugins.node.test_service_ranges import service_cidr
from tests.plugins.underlay.objects import manifest, network, subnet, vlan

CLUSTER_IP, NEIGHBOUR = "10.96.8.30", "10.100.0.7"  # both are in the range of Services
POD, GATEWAY = "10.20.0.5", "10.70.0.1"


def action(cluster: FakeCluster, router: str, source: str, destination: str) -> object:
    """Returns what the first matching policy of *router* does; ``None`` if there is none."""
    ip = "ip6" if ":" in source else "ip4"
    fields = {ip: 1, f"{ip}.src": net.address(source).value, f"{ip}.dst": net.address(destination).value}
    sets: dict[str, Any] = {name: row["addresses"] for name, row in cluster.rows("Address_Set").items()}
    policies = [row for key, row in cluster.rows("Logical_Router_Policy").items() if key.startswith(f"{router}|") and not row.get("chain")]
    matching = [row for row in policies if parse(str(row["match"]))(fields, Names(sets, {}))]
    return max(matching, key=lambda row: int(str(row["priority"])))["action"] if matching else None


def blue(cluster: FakeCluster | None = None, **spec: Any) -> FakeCluster:
    """Makes a Vpc with an overlay Subnet and one on a VLAN."""
    cluster = cluster or cluster_with()
    cluster.apply(manifest("Vpc", "blue", **spec), manifest("Subnet", "web", vpc="blue", cidrBlock="10.20.0.0/24,fd00:20::/64"))
    cluster.apply(network(), vlan("office", 10), subnet(vpc="blue", u2oInterconnection=True))
    return cluster


def test_a_custom_vpc_drops_them_in_each_range() -> None:
    cluster = blue()
    cluster.apply(service_cidr())
    for source, destination in ((POD, CLUSTER_IP), ("10.70.0.5", CLUSTER_IP), (POD, "10.208.9.1"), ("fd00:20::5", "fd00:208::1")):
        assert action(cluster, "blue", source, destination) == "drop"
    assert action(cluster, "blue", POD, "10.112.0.1") is None


@pytest.mark.parametrize(("router", "expected"), [("blue", "drop"), ("ovn-cluster", "jump")])
@pytest.mark.parametrize("overlay_only", [False, True])
def test_they_do_not_reach_the_gateway_of_a_vlan(router: str, expected: str, overlay_only: bool) -> None:
    cluster = cluster_with()
    on_vlan = subnet(vpc=router, u2oInterconnection=True, u2oFeatures={"overlayOnlyRouting": overlay_only})
    cluster.apply(manifest("Vpc", "blue"), network(), vlan("office", 10), on_vlan)
    assert action(cluster, router, "10.70.0.5", CLUSTER_IP) == expected
    assert action(cluster, router, "10.70.0.5", "198.51.100.1") == "reroute"


def test_strangers_get_no_way_to_kube_proxy() -> None:
    assert action(cluster_with(), "ovn-cluster", "198.51.100.1", CLUSTER_IP) is None


def test_without_load_balancers_the_default_vpc_keeps_its_paths() -> None:
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, UnderlayPlugin)
    cluster.apply(node(), network(), vlan("office", 10), subnet(u2oInterconnection=True))
    assert action(cluster, "ovn-cluster", "10.70.0.5", CLUSTER_IP) == "reroute"


@pytest.mark.parametrize(
    "spec",
    [
        {"staticRoutes": [{"cidr": "10.100.0.0/16", "nextHopIP": GATEWAY}]},
        {"staticRoutes": [{"cidr": NEIGHBOUR, "nextHopIP": GATEWAY}]},
        {"policyRoutes": [{"priority": 9, "match": "ip4.dst == {10.100.0.0/24, 10.0.0.1}", "action": "reroute", "nextHopIP": GATEWAY}]},
    ],
)
def test_a_route_within_the_range_comes_first(spec: dict[str, Any]) -> None:
    cluster = blue(**spec)
    assert action(cluster, "blue", POD, NEIGHBOUR) != "drop"
    assert action(cluster, "blue", POD, CLUSTER_IP) == "drop"
    assert "Services" not in said(cluster)


def test_so_does_a_subnet_within_the_range() -> None:
    cluster = blue()
    cluster.apply(manifest("Subnet", "db", vpc="blue", cidrBlock="10.100.0.0/24"))
    assert action(cluster, "blue", POD, NEIGHBOUR) != "drop"
    assert action(cluster, "blue", POD, CLUSTER_IP) == "drop"


def test_a_wider_route_comes_first_only_if_it_stays_in_the_overlay() -> None:
    cluster = blue(staticRoutes=[{"cidr": "10.0.0.0/8", "nextHopIP": "10.20.0.9"}])
    assert action(cluster, "blue", POD, NEIGHBOUR) is None
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[{"cidr": "10.0.0.0/8", "nextHopIP": GATEWAY}]))
    assert action(cluster, "blue", POD, NEIGHBOUR) == "drop"
    assert "spec.staticRoutes[0]: 10.0.0.0/8 contains the addresses of Services, 10.96.0.0/12" in said(cluster)


def test_a_range_with_a_node_is_exempt() -> None:
    cluster = blue()
    cluster.apply(node("n2", "10.100.0.2"))
    assert action(cluster, "blue", POD, NEIGHBOUR) is None
    assert "the node is within the addresses of Services" in said(cluster)
    assert not cluster.restarted().units
    cluster.delete(NODES, "n2")
    assert action(cluster, "blue", POD, NEIGHBOUR) == "drop"


def test_configured_blocks_are_exempt() -> None:
    nodes = NodePlugin(NodeConfig(outside_blocks=("10.100.0.0/16",)), ClusterConfig())
    cluster = blue(FakeCluster(VpcPlugin, SubnetPlugin, nodes, UnderlayPlugin))
    assert action(cluster, "blue", POD, NEIGHBOUR) is None
    assert action(cluster, "blue", POD, CLUSTER_IP) == "drop"
