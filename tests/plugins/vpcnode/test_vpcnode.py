"""Pods of other Vpcs and their nodes."""

from __future__ import annotations

from typing import Any

from ovnloom.core.kube.kinds import PODS, SUBNETS
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.plugins.vpcnode.agent import VpcNodeAgent
from ovnloom.plugins.vpcnode.model import PORT_MAC, device_name
from ovnloom.plugins.vpcnode.plugin import VpcNodePlugin
from ovnloom.sdk.names import REACHED_THROUGH_NODE
from ovnloom.sdk.node import Link, NftSet, OvsPort, Route, Sysctl
from ovnloom.sdk.testing import FakeCluster, node, pod

DNS = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "kube-dns", "namespace": "kube-system"},
    "spec": {"clusterIPs": ["10.96.0.10", "fd00:10:96::a"]},
}


def vpc(name: str, cidr: str = "10.20.0.0/24", **spec: object) -> list[dict[str, Any]]:
    """With a Subnet and a Namespace of the same name."""
    api = {"apiVersion": "kubeovn.io/v1"}
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}},
        {**api, "kind": "Vpc", "metadata": {"name": name}, "spec": {"namespaces": [name]}},
        {
            **api,
            "kind": "Subnet",
            "metadata": {"name": f"{name}-1"},
            "spec": {"vpc": name, "cidrBlock": cidr, "namespaces": [name], **spec},
        },
    ]


def cluster_of(*vpcs: str) -> FakeCluster:
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, VpcNodePlugin)
    cluster.apply(node("n1"), node("n2"), DNS, *(obj for name in vpcs for obj in vpc(name)))
    return cluster


def test_what_is_for_the_node_goes_to_its_port() -> None:
    cluster = cluster_of("blue")
    assert cluster.rows("Logical_Switch_Port")["node@blue-1"]["addresses"] == {f"{PORT_MAC} 10.20.0.0"}
    match = 'inport == "blue-blue-1" && ip4 && (pkt.mark == 128 || ip4.dst == {10.96.0.10})'
    policy = cluster.rows("Logical_Router_Policy")[f"blue|30010|{match}"]
    assert (policy["action"], policy["nexthops"]) == ("reroute", {"10.20.0.0"})
    assert cluster.get(SUBNETS, "blue-1").metadata.annotations[REACHED_THROUGH_NODE] == "10.96.0.10,fd00:10:96::a"


def test_the_default_vpc_and_tiny_subnets_have_no_such_port() -> None:
    cluster = cluster_of()
    cluster.apply(*vpc("tiny", "10.20.0.0/31", gateway="10.20.0.0"))
    assert not [name for name in cluster.rows("Logical_Switch_Port") if name.startswith("node@")]


def test_pods_of_two_vpcs_have_different_addresses_on_one_node() -> None:
    cluster = cluster_of("blue", "green")
    cluster.apply(*(pod(f"p{number}", name, node="n1") for name in ("blue", "green") for number in range(3)))
    cluster.apply(pod("elsewhere", "green", node="n2"))

    def address(name: str, namespace: str) -> str:
        return cluster.get(PODS, name, namespace).metadata.annotations["ovn.kubernetes.io/ip_address"]

    on_n1 = [address(f"p{number}", name) for name in ("blue", "green") for number in range(3)]
    assert len(set(on_n1)) == 6
    cluster.delete(PODS, "p0", "blue")
    cluster.apply(*(pod(f"more{number}", "green", node="n1") for number in range(250)))
    assert address("p0", "green") == on_n1[3], "who has one keeps it"
    assert len({address(f"more{number}", "green") for number in range(249)}) == 249, "if there is no other one, two have the same"


def test_the_node_has_a_device_and_a_route_for_the_pod() -> None:
    cluster = cluster_of("blue")
    cluster.apply(pod("web", "blue", node="n1"), pod("plain", node="n1"))
    assert cluster.pod_state(VpcNodeAgent, "plain") == []
    values = cluster.pod_state(VpcNodeAgent, "web", "blue")
    device, own = device_name("blue-1"), cluster.get(PODS, "web", "blue").metadata.annotations["ovn.kubernetes.io/ip_address"]
    [port] = [value for value in values if isinstance(value, OvsPort)]
    assert (port.name, port.external_ids["iface-id"], port.temporary) == (device, "node@blue-1", True)
    assert [value for value in values if isinstance(value, Route)] == [Route(f"{own}/32", device, source="192.0.2.1")]
    assert NftSet("services_from_node4", 4, frozenset({"10.96.0.10"})) in values
    cluster.apply(*vpc("blue", mtu=1300))
    assert [value.mtu for value in cluster.pod_state(VpcNodeAgent, "web", "blue") if isinstance(value, Route)] == [1300]


def test_the_device_comes_up_without_duplicate_address_detection() -> None:
    cluster = cluster_of()
    cluster.apply(*vpc("blue", "fd00:20::/64"), pod("web", "blue", node="n1"))
    values, device = cluster.pod_state(VpcNodeAgent, "web", "blue"), device_name("blue-1")
    assert values.index(Sysctl(f"net/ipv6/conf/{device}/accept_dad", "0")) < values.index(Link(device, PORT_MAC))


def test_a_block_that_nodes_need_is_left_to_them() -> None:
    for cidr, what in (("10.16.9.0/24", "Subnet ovn-default"), ("10.97.0.0/24", "Services"), ("192.0.2.0/24", "address of node n1")):
        cluster = cluster_of()
        cluster.apply(*vpc("greedy", cidr))
        assert what in cluster.failures[-1].message and "choose another block" in cluster.failures[-1].message
        assert "node@greedy-1" not in cluster.rows("Logical_Switch_Port")


def test_only_addresses_of_the_subnet_lead_to_it() -> None:
    cluster = cluster_of("blue")
    cluster.apply(pod("web", "blue", annotations={"ovn.kubernetes.io/ip_address": "10.20.0.9"}))
    cluster.put(
        pod(
            "web",
            "blue",
            annotations={**cluster.get(PODS, "web", "blue").metadata.annotations, "ovn.kubernetes.io/ip_address": "10.96.0.1"},
        )
    )
    assert not [value for value in cluster.pod_state(VpcNodeAgent, "web", "blue") if isinstance(value, Route)]


def test_nodes_stop_when_they_need_the_block_themselves() -> None:
    cluster = cluster_of("blue")
    cluster.apply(node("n3", "10.20.0.200"))
    assert REACHED_THROUGH_NODE not in cluster.get(SUBNETS, "blue-1").metadata.annotations
    assert "node@blue-1" not in cluster.rows("Logical_Switch_Port")
