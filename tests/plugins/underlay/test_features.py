"""What other pods have, pods on a VLAN have, too."""

from __future__ import annotations

import pytest

from ovnloom.cli.plan import plan
from ovnloom.cli.plan.manifests import Manifest
from ovnloom.plugins.service.model import SERVICES
from ovnloom.plugins.subnet.agent import SubnetAgent
from ovnloom.sdk import PODS, RowKey
from ovnloom.sdk.names import IP_ADDRESS, MAC_ADDRESS, annotation_for
from ovnloom.sdk.node import NftRule, NftSet
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once, default_cluster
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.underlay.objects import in_network, manifest, network, subnet, vlan

API_SERVER = """
apiVersion: v1
kind: Service
metadata: {name: kubernetes, namespace: default}
spec: {clusterIP: 10.96.0.1, clusterIPs: [10.96.0.1], ports: [{name: https, port: 443, targetPort: 6443, protocol: TCP}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: kubernetes, namespace: default, labels: {kubernetes.io/service-name: kubernetes}}
addressType: IPv4
ports: [{name: https, port: 6443, protocol: TCP}]
endpoints: [{addresses: [192.0.2.1], conditions: {ready: true}}]
"""
POLICY = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: closed, namespace: wire}
spec: {podSelector: {}, policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}
"""


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(in_network("n1", "192.0.2.1"), network(), vlan("office", 10), subnet())
    made.apply("{apiVersion: v1, kind: Namespace, metadata: {name: wire}}", pod("a", "wire", labels={"app": "web"}))
    return made


def test_services(cluster: FakeCluster) -> None:
    """Also that of the API server, which is no pod."""
    cluster.apply(API_SERVER)
    [group] = cluster.rows("Logical_Switch")["wire"]["load_balancer_group"]
    assert group in {row.uuid for row in cluster.rows("Load_Balancer_Group").values()}
    assert cluster.rows("Load_Balancer")["default/kubernetes:tcp"]["vips"] == {"10.96.0.1:443": "192.0.2.1:6443"}


def test_policies(cluster: FakeCluster) -> None:
    cluster.apply(POLICY)
    port = cluster.database.replica.by_key(RowKey("Logical_Switch_Port", "a.wire"))
    assert cluster.rows("Port_Group")["closed.wire"]["ports"] == {port}
    assert {"10.70.0.2"} in [row["addresses"] for name, row in cluster.rows("Address_Set").items() if name.endswith("_v4")]


def test_rates(cluster: FakeCluster) -> None:
    cluster.apply(pod("slow", "wire", annotations={"ovn.kubernetes.io/egress_rate": "10"}))
    [rule] = cluster.rows("QoS").values()
    assert rule["match"] == 'inport == "slow.wire"' and cluster.rows("Logical_Switch")["wire"]["qos_rules"] == {rule.uuid}


def test_a_plan_shows_another_vlan_id(cluster: FakeCluster) -> None:
    plan.apply(cluster, [Manifest("office.yaml", vlan("office", 20))])
    assert [change.row for change in plan.plan_changes(cluster).rows] == [RowKey("Logical_Switch_Port", "localnet.wire")]


def test_a_second_interface(cluster: FakeCluster) -> None:
    net = {
        "apiVersion": "k8s.cni.cncf.io/v1",
        "kind": "NetworkAttachmentDefinition",
        "metadata": {"name": "lan", "namespace": "default"},
        "spec": {"config": '{"type": "kube-ovn", "server_socket": "/run/openvswitch/kube-ovn-daemon.sock", "provider": "lan.default.ovn"}'},
    }
    cluster.apply(net, vlan("lab", 20), subnet("lab", "10.80.0.0/24", "lab", provider="lan.default.ovn", namespaces=[]))
    cluster.apply(pod("two", annotations={"k8s.v1.cni.cncf.io/networks": "default/lan"}))
    notes = cluster.get(PODS, "two", "default").metadata.annotations
    assert notes[IP_ADDRESS].startswith("10.16.") and notes[annotation_for("lan.default.ovn", IP_ADDRESS)] == "10.80.0.2"
    assert notes["lan.default.ovn.kubernetes.io/vlan_id"] == "20" and notes["lan.default.ovn.kubernetes.io/provider_network"] == "net1"
    assert not cluster.failures


def test_dhcp(cluster: FakeCluster) -> None:
    cluster.apply(subnet(enableDHCP=True))
    [row] = cluster.rows("DHCP_Options").values()
    assert (row["options"]["router"], row["options"]["mtu"]) == ("10.70.0.1", "1500")
    cluster.apply(subnet(enableDHCP=True, u2oInterconnection=True))
    [row] = cluster.rows("DHCP_Options").values()
    assert row["options"]["router"] == "10.70.0.3"


def test_own_addresses(cluster: FakeCluster) -> None:
    cluster.apply(
        manifest("IPPool", "team", subnet="wire", ips=["10.70.0.50..10.70.0.60"]),
        pod("b", "wire", annotations={"ovn.kubernetes.io/ip_pool": "team"}),
        pod("c", "wire", annotations={IP_ADDRESS: "10.70.0.77", MAC_ADDRESS: "02:00:00:aa:bb:cc"}),
    )
    found = cluster.get(PODS, "c", "wire").metadata.annotations
    assert (found[IP_ADDRESS], found[MAC_ADDRESS]) == ("10.70.0.77", "02:00:00:aa:bb:cc")
    assert cluster.get(PODS, "b", "wire").metadata.annotations[IP_ADDRESS] == "10.70.0.50"


def test_security_groups(cluster: FakeCluster) -> None:
    cluster.apply(
        manifest("SecurityGroup", "web", ingressRules=[]), pod("b", "wire", annotations={"ovn.kubernetes.io/security_groups": "web"})
    )
    assert cluster.rows("Port_Group")["ovn.sg.web"]["ports"] and not cluster.failures


def test_both_families() -> None:
    cluster = default_cluster()
    cluster.apply(in_network("n1", "192.0.2.1"), network(), vlan("office", 10))
    cluster.apply("{apiVersion: v1, kind: Namespace, metadata: {name: wire}}")
    cluster.apply(subnet(cidr="10.70.0.0/24,fd70::/64", u2oInterconnection=True), pod("a", "wire"))
    ports = cluster.rows("Logical_Router_Port")["ovn-cluster-wire"]
    assert ports["networks"] == {"10.70.0.2/24", "fd70::2/64"}
    assert "ovn-cluster|29000|ip6.src == fd70::/64" in cluster.rows("Logical_Router_Policy")
    assert cluster.get(PODS, "a", "wire").metadata.annotations["ovn.kubernetes.io/default_gateway"] == "10.70.0.2,fd70::2"
    assert not cluster.failures


def test_addresses_that_a_load_balancer_announces(cluster: FakeCluster) -> None:
    """``enableExternalLBAddress``: no pod gets them."""
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": "wire"},
        "spec": {"type": "LoadBalancer", "clusterIP": "10.96.0.9", "clusterIPs": ["10.96.0.9"], "ports": [{"port": 80, "protocol": "TCP"}]},
        "status": {"loadBalancer": {"ingress": [{"ip": "10.70.0.3"}]}},
    }
    cluster.apply(subnet(enableExternalLBAddress=True), service)
    cluster.apply(pod("b", "wire"))
    assert cluster.get(PODS, "b", "wire").metadata.annotations[IP_ADDRESS] == "10.70.0.4"
    assert cluster.get(SERVICES, "web", "wire").metadata.annotations["ovn.kubernetes.io/service_external_ip_from_subnet"] == "wire"
    assert not cluster.failures


def test_replies_of_a_vlan_pass_the_node_that_chose_the_endpoint(cluster: FakeCluster) -> None:
    """A pod would answer a client of MetalLB directly. So the node hides the client, and the Service's author is told."""
    cluster.apply(subnet(), pod("b", "wire"))
    state = cluster.node_state(SubnetAgent)
    assert NftSet("vlans4", 4, frozenset(["10.70.0.0/24"])) in state
    assert any(isinstance(rule, NftRule) and "dnat ip daddr @vlans4 masquerade" in rule.text for rule in state)
    address = cluster.get(PODS, "b", "wire").metadata.annotations[IP_ADDRESS]
    status = {"status": {"loadBalancer": {"ingress": [{"ip": "10.70.0.200"}]}}}
    cluster.apply(piece(endpoint(address, "b"), namespace="wire"), service("web", "wire", type="LoadBalancer") | status)
    assert not cluster.failures
    cluster.apply(service("web", "wire", type="LoadBalancer", externalTrafficPolicy="Local") | status)
    assert "Pods in Subnet wire see a node's address instead of the client's" in cluster.failures[-1].message
