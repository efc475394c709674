"""Distributed addresses, and what Pods of the default Vpc need to leave by an address outside."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.plugins.nat.model import OVN_EIPS
from ovnloom.sdk.names import report_key
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import built_once
from tests.plugins.events import complaints
from tests.plugins.nat.test_rules import E1, NAT, dnat, fip, snat, status, why
from tests.plugins.nat.words import eip, outside
from tests.plugins.underlay.objects import manifest

CONFIG = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "ovn-external-gw-config", "namespace": "kube-system"}}


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = outside(*NAT, node("n2", "192.0.2.2"))
    made.apply(pod("a", "shop"), pod("far", "shop", "n2"), eip("e1"), eip("e2"))
    return made


def rows(cluster: FakeCluster) -> dict[str, Any]:
    return {row["external_ip"]: row for row in cluster.rows("NAT").values()}


def test_the_node_of_the_pod_answers_if_it_has_the_network(cluster: FakeCluster) -> None:
    cluster.apply(fip(type="distributed"), fip("g", ovnEip="e2", ipName="far.shop", type="distributed"))
    near, far = rows(cluster)[E1], rows(cluster)["10.5.204.103"]
    mac = cluster.get(OVN_EIPS, "e1").status.mac_address
    assert (near["external_mac"], near["logical_port"], near["options"]) == ({mac}, {"a.shop"}, {"stateless": "true"})
    assert status(cluster, "f")["macAddress"] == mac and "gateway node" not in why(cluster, "f")
    assert not far["external_mac"] and far["options"] == {"stateless": "false"}
    assert "a gateway node has the address: node n2 is not in ProviderNetwork net1" in why(cluster, "g")
    cluster.apply(node("n2", "192.0.2.2", labels={"net1.provider-network.kubernetes.io/ready": "true"}))
    assert rows(cluster)["10.5.204.103"]["external_mac"] and "gateway node" not in why(cluster, "g")
    cluster.apply(node("n2", "192.0.2.2", annotations={report_key("net1", "no_carrier"): "true"}))
    assert not rows(cluster)["10.5.204.103"]["external_mac"] and "has no carrier" in why(cluster, "g")


def test_an_address_with_other_rules_is_on_the_gateway(cluster: FakeCluster) -> None:
    """Answers to what the others translate come there."""
    cluster.apply(fip(type="distributed"), dnat())
    assert not rows(cluster)[E1]["external_mac"] and "OvnEip e1 is used for dnat, too" in why(cluster, "f")


def test_the_config_map_says_what_a_rule_without_a_type_is(cluster: FakeCluster) -> None:
    cluster.apply(fip())
    assert not rows(cluster)[E1]["external_mac"]
    cluster.apply({**CONFIG, "data": {"type": "distributed"}})
    assert rows(cluster)[E1]["external_mac"]
    cluster.apply(fip(type="centralized"))
    assert not rows(cluster)[E1]["external_mac"]


def test_pods_of_the_default_vpc_leave_by_the_address(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True), pod("web"), pod("db"))
    cluster.apply(fip(ipName="web.default"), dnat(ovnEip="e2", ipName="db.default"), snat(ovnEip="e2", vpcSubnet="ovn-default"))
    assert not complaints(cluster)
    web, db = ("10.16.0.2", "10.16.0.3")
    policies = {
        (row["priority"], row["match"]): (row["action"], *row["nexthops"]) for row in cluster.rows("Logical_Router_Policy").values()
    }
    outward, beside = ("reroute", "10.5.204.254"), ' && outport == "ovn-cluster-external"'
    assert (
        policies.items()
        >= {
            (29250, f"ip4.src == {web}"): outward,
            (29050, "ip4.src == 10.16.0.0/16"): outward,
            (29260, f"ip4.src == {db} && tcp.src == 8080"): outward,
            (29255, f"ip4.src == {web}{beside}"): ("allow",),
            (29270, f"ip4.src == {db} && tcp.src == 8080{beside}"): ("allow",),
        }.items()
    )
