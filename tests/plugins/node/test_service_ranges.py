"""Further ServiceCIDRs count wherever the configured range does."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.plugins.node.agent import NodeAgent
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.sdk import View
from ovnloom.sdk.node import NftRule, NftSet
from ovnloom.sdk.service_ranges import SERVICE_CIDRS, service_ranges
from ovnloom.sdk.testing import cluster_with, node
from tests.plugins.acl.words import said, subnet
from tests.plugins.vpcnode.test_vpcnode import vpc

SECOND = ("10.208.9.0/24", "fd00:208::/112")


def service_cidr(name: str = "second", cidrs: tuple[str, ...] = SECOND) -> dict[str, Any]:
    return {"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": name}, "spec": {"cidrs": list(cidrs)}}


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ({}, ["10.96.0.0/12", "fd00:10:96::/112"]),
        ({"second": SECOND}, ["10.96.0.0/12", "10.208.9.0/24", "fd00:10:96::/112", "fd00:208::/112"]),
        ({"within": ("10.96.0.0/24",), "around": ("fd00:10:96::/108",)}, ["10.96.0.0/12", "fd00:10:96::/108"]),
        ({"kubernetes": ("10.96.0.0/16",)}, ["10.96.0.0/16", "fd00:10:96::/112"]),
        ({"odd": ("nowhere", "010.208.9.7/24")}, ["10.96.0.0/12", "10.208.9.0/24", "fd00:10:96::/112"]),
    ],
)
def test_the_ranges(objects: dict[str, tuple[str, ...]], expected: list[str]) -> None:
    cluster = cluster_with()
    cluster.apply(*(service_cidr(name, cidrs) for name, cidrs in objects.items()))
    configured = ClusterConfig(service_cidr="10.96.0.0/12,fd00:10:96::/112")
    assert [str(block) for block in service_ranges(View(cluster.caches), configured)] == expected


def test_kube_proxy_gets_each_range_from_a_subnet_without_load_balancers() -> None:
    cluster = cluster_with()
    cluster.apply(subnet(cidrBlock="10.30.0.0/24,fd30::/64", enableLb=False))

    def to_the_node() -> set[object]:
        return {row["match"] for row in cluster.rows("Logical_Router_Policy").values() if row["priority"] == 30120}

    before = to_the_node()
    cluster.apply(service_cidr())
    assert to_the_node() - before == {
        "ip4.src == 10.30.0.0/24 && ip4.dst == 10.208.9.0/24",
        "ip6.src == fd30::/64 && ip6.dst == fd00:208::/112",
    }
    cluster.delete(SERVICE_CIDRS, "second")
    assert to_the_node() == before


def test_a_node_with_ipvs_keeps_its_address_towards_each_range() -> None:
    cluster = cluster_with()
    cluster.apply(service_cidr())
    rules = [value.text for value in cluster.node_state(NodeAgent) if isinstance(value, NftRule)]
    assert any("ip saddr 10.208.9.0/24" in rule and "snat ip to 192.0.2.1" in rule for rule in rules)


def test_nodes_do_not_route_a_range_into_a_vpc() -> None:
    cluster = cluster_with()
    cluster.apply(*vpc("blue", "10.208.9.0/25"))
    assert "node@blue-1" in cluster.rows("Logical_Switch_Port")
    cluster.apply(service_cidr())
    assert "node@blue-1" not in cluster.rows("Logical_Switch_Port")
    assert "overlaps the addresses of Services" in said(cluster)


def test_a_node_forwards_to_subnets_and_configured_blocks_within_a_range() -> None:
    cluster = cluster_with()
    cluster.apply(service_cidr(), subnet(cidrBlock="10.100.0.0/24"))
    agent = NodeAgent(NodeConfig(outside_blocks=("10.101.0.0/16",)), ClusterConfig())

    def sets() -> dict[str, frozenset[str]]:
        return {value.name: value.networks for value in cluster.node_state(agent) if isinstance(value, NftSet)}

    assert sets()["services4"] == {"10.96.0.0/12", "10.208.9.0/24"}
    assert sets()["not_services4"] == {"10.100.0.0/24", "10.101.0.0/16"}
    cluster.apply(node("n2", "10.102.0.2"))
    assert sets()["services4"] == {"10.208.9.0/24"}
