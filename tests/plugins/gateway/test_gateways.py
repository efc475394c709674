"""Which nodes the pods of a Subnet leave by, as rows of OVN, while nodes come, go and fall silent."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ovnloom.core.kube.kinds import NODES, PODS, SUBNETS
from ovnloom.core.kube.names import ALLOCATED
from ovnloom.plugins.gateway.north_gateway import ROUTERS
from ovnloom.plugins.gateway.plugin import MAX_ECMP, GatewayPlugin
from ovnloom.plugins.gateway.settings import GatewayConfig
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.gateway.conftest import node, subnet

OUT = "ovn-cluster|29000|ip4.src == 10.20.0.0/24"
NORTH = "ovn.kubernetes.io/north_gateway"


def order(cluster: FakeCluster, group: str = "exit@web") -> list[str]:
    """The chassis behind an exit, the one that serves first."""
    rows = [row for key, row in cluster.rows("Gateway_Chassis").items() if key.startswith(f"{group}-")]
    return [row["chassis_name"] for row in sorted(rows, key=lambda row: -row["priority"])]


def status(cluster: FakeCluster, name: str = "web") -> dict[str, Any]:
    found: dict[str, Any] = json.loads(bytes(cluster.get(SUBNETS, name).status))
    return found


def join(cluster: FakeCluster, name: str) -> str:
    return str(cluster.get(NODES, name).metadata.annotations["ovn.kubernetes.io/ip_address"])


def test_one_gateway_is_the_next_hop(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNode="n2"))
    row = cluster.rows("Logical_Router_Policy")[OUT]
    assert (row["action"], row["nexthops"]) == ("reroute", {join(cluster, "n2")})
    assert row["external_ids"].items() >= {"subnet": "web", "n2": join(cluster, "n2")}.items()
    assert not cluster.rows("Gateway_Chassis") and status(cluster)["activateGateway"] == "n2"
    cluster.apply(subnet(gatewayNode="n3"))
    assert cluster.rows("Logical_Router_Policy")[OUT]["nexthops"] == {join(cluster, "n3")}


def test_rules_of_a_subnet_whose_addresses_stay_are_not_in_force(cluster: FakeCluster) -> None:
    rules = [{"action": "nat", "match": {"dstIPs": "198.51.100.0/24"}}]
    cluster.apply(subnet(gatewayNode="n2", natOutgoing=True, natOutgoingPolicyRules=rules))
    [told] = status(cluster)["natOutgoingPolicyRules"]
    assert told["ruleID"] and told["match"]["dstIPs"] == "198.51.100.0/24"
    cluster.apply(subnet(gatewayNode="n2", natOutgoing=False, natOutgoingPolicyRules=rules))
    assert not status(cluster)["natOutgoingPolicyRules"]


def test_of_several_the_first_ready_one_serves_and_keeps_it(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNode="n2, n3"))
    assert (order(cluster), status(cluster)["activateGateway"]) == (["c2", "c3"], "n2")
    before = cluster.rows("Logical_Router_Policy")[OUT]["nexthops"]
    cluster.apply(node(2, ready="Unknown"))
    assert (order(cluster), status(cluster)["activateGateway"]) == (["c3", "c2"], "n3")
    cluster.apply(node(2))
    assert (order(cluster), status(cluster)["activateGateway"]) == (["c3", "c2"], "n3")
    assert cluster.rows("Logical_Router_Policy")[OUT]["nexthops"] == before
    restarted = cluster.restarted()
    restarted.settle()
    assert order(restarted) == ["c3", "c2"]


def test_a_kubelet_that_is_silent_while_all_are_changes_nothing(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNode="n2,n3"))
    cluster.apply(*(node(number, ready="Unknown") for number in (1, 2, 3)))
    assert order(cluster) == ["c2", "c3"]


def test_the_last_node_of_a_cluster_serves_alone(cluster: FakeCluster) -> None:
    """OVN lets one of several serve only if another node agrees."""
    cluster.apply(subnet(gatewayNode="n2,n3"), node(1, ready="Unknown"), node(2, ready="Unknown"))
    assert order(cluster) == ["c3"]
    cluster.apply(node(1))
    assert order(cluster) == ["c3", "c2"]


def test_with_ecmp_each_has_its_share_and_the_next_one_stands_by(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNode="n1,n2,n3", enableEcmp=True))
    assert [order(cluster, f"exit@web@n{n}") for n in (1, 2, 3)] == [["c1", "c2", "c3"], ["c2", "c3", "c1"], ["c3", "c1", "c2"]]
    hops = cluster.rows("Logical_Router_Policy")[OUT]["nexthops"]
    assert len(hops) == 3 and not status(cluster).get("activateGateway")
    cluster.apply(node(2, ready="Unknown"))
    assert order(cluster, "exit@web@n2") == ["c3", "c1", "c2"]
    assert cluster.rows("Logical_Router_Policy")[OUT]["nexthops"] == hops, "connections by the others must stay where they are"


def test_the_setting_ecmp_counts_for_every_centralized_subnet() -> None:
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, GatewayPlugin(GatewayConfig(ecmp=True), ClusterConfig()))
    cluster.apply(node(1), node(2), subnet(gatewayNode="n1,n2", enableEcmp=False))
    assert len(cluster.rows("Logical_Router_Policy")[OUT]["nexthops"]) == 2 and not status(cluster).get("activateGateway")


def test_a_gateway_that_is_misspelt_leaves_the_way_out_as_it_was(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNode="n2"))
    before = cluster.rows("Logical_Router_Policy")[OUT]
    cluster.apply(subnet(gatewayNode="n9"))
    assert "there is no Node 'n9'" in cluster.failures[-1].message
    assert cluster.rows("Logical_Router_Policy")[OUT] == before
    assert cluster.restarted().rows("Logical_Router_Policy")[OUT] == before
    ready = {one["type"]: (one["status"], one["message"]) for one in status(cluster)["conditions"]}["Ready"]
    assert ready[0] == "False" and "there is no Node 'n9'" in ready[1]
    cluster.apply(subnet("late", cidrBlock="10.21.0.0/24", namespaces=["late"], gatewayNode="n9"), pod("waits", "late"))
    assert cluster.get(PODS, "waits", "late").metadata.annotations[ALLOCATED] == "true", "pods of a new Subnet have a network nevertheless"


def test_nodes_are_chosen_by_labels(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNodeSelectors=[{"matchLabels": {"edge": "yes"}}]))
    assert "match no Node" in cluster.failures[-1].message
    cluster.apply(node(3, edge="yes"), node(1, edge="yes"))
    assert order(cluster) == ["c1", "c3"]
    cluster.replace(node(1))
    cluster.settle()
    assert order(cluster) == ["c3"]


def test_rows_do_not_grow_with_the_nodes_that_a_subnet_may_use(cluster: FakeCluster) -> None:
    def number() -> int:
        return sum(len(cluster.rows(table, GatewayPlugin)) for table in ("Gateway_Chassis", "Logical_Router_Port"))

    cluster.apply(subnet(gatewayNodeSelectors=[{}], enableEcmp=True))
    cluster.apply(*(node(n) for n in range(4, MAX_ECMP + 1)))
    full = number()
    cluster.apply(*(node(n) for n in range(MAX_ECMP + 1, MAX_ECMP + 10)))
    assert number() == full


def test_nothing_is_left_when_it_goes(cluster: FakeCluster) -> None:
    def everything() -> dict[str, set[str]]:
        tables = ("Logical_Router_Policy", "Gateway_Chassis", "Logical_Router_Port", "Logical_Switch_Port")
        return {table: set(cluster.rows(table)) for table in tables}

    cluster.apply(subnet(gatewayType="distributed"))
    before = everything()
    for one in (subnet(gatewayNode="n1,n2"), subnet(gatewayNode="n1,n2", enableEcmp=True), subnet(gatewayNode="n1")):
        cluster.apply(one)
        assert everything() != before
        cluster.apply(subnet(gatewayType="distributed", gatewayNode="", enableEcmp=False))
        assert everything() == before
    assert not status(cluster).get("activateGateway")


def test_a_subnet_keeps_its_gateways_while_its_author_errs(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNode="n2,n3"))
    cluster.apply(subnet(gatewayNode="n2 || 1"))
    assert "'n2 || 1' is not the name of a node" in cluster.failures[-1].message
    cluster.apply(subnet(gatewayNode="n2", gatewayType="central"))
    assert order(cluster) == ["c2", "c3"] and status(cluster)["activateGateway"] == "n2"
    assert "exit@nodes" in cluster.rows("Logical_Switch_Port")


def test_another_vpcs_subnets_are_left_alone(cluster: FakeCluster) -> None:
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}, "spec": {}})
    cluster.apply(subnet(vpc="blue", gatewayNode="n2"))
    assert not [key for key in cluster.rows("Logical_Router_Policy") if "|29000|ip4.src == 10.20" in key]


# a pod's own way


def router(address: str, namespace: str = "default", subnet: str = "ovn-default") -> dict[str, Any]:
    notes = {"ovn.kubernetes.io/ip_address": address, "ovn.kubernetes.io/logical_switch": subnet}
    return pod(f"router-{namespace}", namespace, annotations=notes)


def own_way(cluster: FakeCluster) -> list[tuple[str, set[str]]]:
    """What becomes of what pods with a router of their own send out of the cluster."""
    rows = [row for key, row in cluster.rows("Logical_Router_Policy").items() if "|29250|" in key]
    return [(row["action"], set(row["nexthops"])) for row in rows]


def test_a_pod_goes_by_the_router_that_it_names(cluster: FakeCluster) -> None:
    cluster.apply(router("10.16.0.99"), pod("web", annotations={NORTH: "10.16.0.99"}))
    own = cluster.get(PODS, "web", "default").metadata.annotations["ovn.kubernetes.io/ip_address"]
    row = cluster.rows("Logical_Router_Policy")[f"ovn-cluster|29250|ip4.src == {own}"]
    assert (row["action"], row["nexthops"]) == ("reroute", {"10.16.0.99"})
    cluster.apply(pod("web", annotations={NORTH: ""}))
    assert not [key for key in cluster.rows("Logical_Router_Policy") if "|29250|" in key]


@pytest.mark.parametrize(
    ("said", "message"),
    [
        ("router", "'router' is not an address"),
        ("10.16.0.9 || 1", "'10.16.0.9 || 1' is not an address"),
        ("10.16.0.9,10.16.0.10", "has two addresses of one family"),
        ("fd00::9", "fd00::9 is of a family that the pod has no address of"),
        ("10.99.0.9", "no Subnet of Vpc ovn-cluster has 10.99.0.9"),
        ("x" * 10_000, "is not an address"),
    ],
)
def test_a_router_that_cannot_be(cluster: FakeCluster, said: str, message: str) -> None:
    cluster.apply(pod("web", annotations={NORTH: said}))
    assert message in cluster.failures[-1].message and len(cluster.failures[-1].message) < 400
    assert not [key for key in cluster.rows("Logical_Router_Policy") if "|29250|" in key]
    assert not routed(cluster), "it would leave by a node, as which it may not be known outside"
    cluster.apply(router("10.16.0.99"), pod("web", annotations={NORTH: "10.16.0.99"}))
    assert routed(cluster)


def test_a_pod_waits_for_the_network_of_its_router_and_keeps_its_way(cluster: FakeCluster) -> None:
    cluster.apply(pod("web", annotations={NORTH: "10.20.0.9"}))
    assert not routed(cluster)
    cluster.apply(subnet(gatewayNode="n1", namespaces=["default"]))
    assert not routed(cluster) and "no pod has 10.20.0.9; start the router first" in cluster.failures[-1].message
    cluster.apply(router("10.20.0.9", subnet="web"))
    assert routed(cluster)
    cluster.apply(pod("web", annotations={NORTH: "10.99.0.9"}))
    assert own_way(cluster) == [("reroute", {"10.20.0.9"})] and routed(cluster)


def routed(cluster: FakeCluster) -> bool:
    return "ovn.kubernetes.io/routed" in cluster.get(PODS, "web", "default").metadata.annotations


def test_a_pod_may_not_choose_a_node_or_another_tenants_network(cluster: FakeCluster) -> None:
    """That would be another tenant's address outside. A new cluster is one of tenants."""
    cluster.apply(subnet("theirs", gatewayNode="n1", namespaces=["bank"]))
    for said, why in ((join(cluster, "n2"), "is for the nodes' own ports"), ("10.20.0.9", "is for other Namespaces")):
        cluster.apply(pod("web", annotations={NORTH: said}))
        assert why in cluster.failures[-1].message and cluster.failures[-1].reason == "NotAllowed"
    assert not [key for key in cluster.rows("Logical_Router_Policy") if "|29250|" in key]


def test_a_pod_sends_by_no_pod_of_another_namespace(cluster: FakeCluster) -> None:
    """Else that would get packets that are not for it."""
    cluster.apply(router("10.16.0.99", "bank"), pod("web", annotations={NORTH: "10.16.0.99"}))
    assert "10.16.0.99 is not an address of Namespace default" in cluster.failures[-1].message
    assert (cluster.failures[-1].reason, own_way(cluster), routed(cluster)) == ("NotAllowed", [], False)
    listed = subnet("ovn-default", cidrBlock="10.16.0.0/16", gatewayType="distributed")
    listed["metadata"]["annotations"] = {ROUTERS: "10.16.0.99, router"}
    cluster.apply(listed)
    assert own_way(cluster) == [("reroute", {"10.16.0.99"})] and routed(cluster)
    assert any(f"annotation {ROUTERS}: 'router' is no address of the Subnet" in one.message for one in cluster.failures)


def test_a_running_pod_does_not_follow_its_routers_address_to_another_namespace(cluster: FakeCluster) -> None:
    cluster.apply(router("10.16.0.99"), pod("web", annotations={NORTH: "10.16.0.99"}))
    cluster.delete(PODS, "router-default", "default")
    assert own_way(cluster) == [("reroute", {"10.16.0.99"})], "nobody gets it"
    cluster.apply(router("10.16.0.99", "bank"))
    assert own_way(cluster) == [("drop", set())]
    assert "Until then nothing that the pod sends leaves the cluster" in cluster.failures[-1].message
    again = cluster.restarted()
    assert own_way(again) == [("drop", set())] and not again.units
    again.delete(PODS, "router-bank", "bank")
    again.apply(router("10.16.0.99"))
    assert own_way(again) == [("reroute", {"10.16.0.99"})]
    assert not again.restarted().units


def test_a_router_may_be_an_address_that_pods_of_the_namespace_share(cluster: FakeCluster) -> None:
    spec = {"subnet": "ovn-default", "namespace": "default", "v4ip": "10.16.0.99"}
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vip", "metadata": {"name": "routers"}, "spec": spec})
    cluster.apply(pod("web", annotations={NORTH: "10.16.0.99"}))
    assert own_way(cluster) == [("reroute", {"10.16.0.99"})]
    cluster.apply(pod("other", "bank", annotations={NORTH: "10.16.0.99"}))
    assert cluster.failures[-1].reason == "NotAllowed"
