"""Every field with what nobody can mean: its author hears a message, and nothing of the Subnet is made."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.kinds import PODS, SUBNETS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.gateway.conftest import subnet

LONG = "x" * 10_000
RULE = {"action": "nat", "match": {"srcIPs": "10.20.0.9"}}
EGRESS = {"gatewayType": "distributed", "externalEgressGateway": "192.0.2.99", "policyRoutingPriority": 1000, "policyRoutingTableID": 100}


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"gatewayNode": "n1;n2"}, "spec.gatewayNode: 'n1;n2' is not the name of a node"),
        ({"gatewayNode": 'n1" || ip4'}, "is not the name of a node"),
        ({"gatewayNode": LONG}, "is not the name of a node"),
        ({"gatewayNode": "n1,n1"}, "spec.gatewayNode: names 'n1' twice"),
        ({"gatewayNode": ",".join(f"n{n}" for n in range(101))}, "spec.gatewayNode: has 101 nodes; give at most 100"),
        ({"gatewayNode": "n1:eth0", "natOutgoing": True}, "spec.gatewayNode: 'eth0', behind node n1, is not an address"),
        ({"gatewayNode": "n1:fd00::9", "natOutgoing": True}, "spec.gatewayNode: fd00::9 is of a family that spec.cidrBlock"),
        (
            {"gatewayNodeSelectors": [{"matchExpressions": [{"key": "a", "operator": "Is"}]}]},
            "spec.gatewayNodeSelectors[0]: the operator 'Is'",
        ),
        ({"gatewayNodeSelectors": [{}] * 101}, "spec.gatewayNodeSelectors: has 101 selectors"),
        ({"gatewayNode": "n1", "natOutgoing": True, "natOutgoingPolicyRules": [RULE] * 101}, "spec.natOutgoingPolicyRules: has 101 rules"),
        (
            {"gatewayNode": "n1", "natOutgoing": True, "natOutgoingPolicyRules": [{"action": "drop"}]},
            "spec.natOutgoingPolicyRules[0].action: 'drop' is unknown",
        ),
        (
            {"gatewayNode": "n1", "natOutgoing": True, "natOutgoingPolicyRules": [{"action": "nat", "match": {"dstIPs": "all; drop"}}]},
            "spec.natOutgoingPolicyRules[0].match.dstIPs: 'all; drop' is not a list of addresses",
        ),
        ({**EGRESS, "policyRoutingPriority": 0}, "spec.policyRoutingPriority: 0 is no priority"),
        ({**EGRESS, "policyRoutingPriority": 32766}, "spec.policyRoutingPriority: 32766 is no priority"),
        ({**EGRESS, "policyRoutingTableID": 254}, "spec.policyRoutingTableID: 254 is no routing table of its own"),
        ({**EGRESS, "policyRoutingTableID": -1}, "spec.policyRoutingTableID: -1 is no routing table"),
        ({**EGRESS, "externalEgressGateway": "router.example"}, "spec.externalEgressGateway: 'router.example' is not an address"),
        ({**EGRESS, "externalEgressGateway": "fd00::1"}, "is of a family that spec.cidrBlock 10.20.0.0/24 lacks"),
        ({**EGRESS, "natOutgoing": True}, "spec.externalEgressGateway: cannot go together with spec.natOutgoing"),
    ],
    ids=lambda value: value[:60] if isinstance(value, str) else "",
)
def test_a_fault_is_told(cluster: FakeCluster, spec: dict[str, Any], message: str) -> None:
    cluster.apply(subnet(**spec))
    [failure] = [one for one in cluster.failures if message in one.message]
    assert failure.key.name == "web" and len(failure.message) < 1000
    assert "web" not in cluster.rows("Logical_Switch")


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"gatewayNode": "n9"}, "there is no Node 'n9'"),
        ({"gatewayNode": "n1:192.0.2.9"}, "192.0.2.9 does nothing without spec.natOutgoing"),
        ({"gatewayNode": "n1", "gatewayNodeSelectors": [{}]}, "spec.gatewayNodeSelectors: does nothing beside spec.gatewayNode"),
        ({"gatewayType": "distributed", "gatewayNode": "n1"}, "do nothing without spec.gatewayType centralized"),
        ({"gatewayNode": "n1", "natOutgoingPolicyRules": [RULE]}, "spec.natOutgoingPolicyRules: do nothing without spec.natOutgoing"),
        ({"gatewayNode": "n1", "policyRoutingTableID": 9}, "do nothing without spec.externalEgressGateway"),
    ],
)
def test_what_does_nothing_is_told_and_the_rest_is_made(cluster: FakeCluster, spec: dict[str, Any], message: str) -> None:
    cluster.apply(subnet(**spec))
    assert any(message in failure.message for failure in cluster.failures)
    assert "web" in cluster.rows("Logical_Switch")


def test_two_subnets_do_not_share_a_routing_table(cluster: FakeCluster) -> None:
    cluster.apply(subnet(**EGRESS))
    cluster.apply(subnet("young", **{**EGRESS, "cidrBlock": "10.30.0.0/24"}))
    assert "spec.policyRoutingTableID: 100 is already used by Subnet web" in cluster.failures[-1].message
    assert "young" not in cluster.rows("Logical_Switch") and cluster.get(SUBNETS, "web")


@pytest.mark.parametrize("change", [{"vpc": "blue"}, {"vlan": "v7"}, {"natOutgoing": True}], ids=str)
def test_a_subnet_whose_routing_table_no_node_uses_leaves_it_to_others(cluster: FakeCluster, change: dict[str, Any]) -> None:
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}, "spec": {}})
    cluster.apply(subnet(**EGRESS, **change))
    cluster.apply(subnet("young", **{**EGRESS, "cidrBlock": "10.30.0.0/24"}))
    assert "young" in cluster.rows("Logical_Switch") and not [one for one in cluster.failures if one.key.name == "young"]
    cluster.apply(subnet("third", **{**EGRESS, "cidrBlock": "10.40.0.0/24"}))
    assert "spec.policyRoutingTableID: 100 is already used by Subnet young" in cluster.failures[-1].message


@pytest.mark.parametrize("names", ["", " , "])
def test_without_a_gateway_pods_start_and_stay_inside(cluster: FakeCluster, names: str) -> None:
    """As Kube-OVN's manual has it for an ``externalEgressGateway``."""
    router = {"natOutgoing": False, "externalEgressGateway": "192.0.2.99", "policyRoutingPriority": 1500, "policyRoutingTableID": 1000}
    cluster.apply(subnet(gatewayNode=names, namespaces=["shop"], **router), pod("web", "shop"))
    assert cluster.get(PODS, "web", "shop").metadata.annotations["ovn.kubernetes.io/ip_address"].startswith("10.20.0.")
    [message] = {failure.message for failure in cluster.failures}
    assert "spec.gatewayNode: names no node" in message and "do not leave the cluster" in message
    cluster.apply(subnet(gatewayNode="n2"))
    policies = cluster.rows("Logical_Router_Policy")
    cluster.apply(subnet(gatewayNode=""))
    assert cluster.rows("Logical_Router_Policy") == policies, "whoever had a way out keeps it"
