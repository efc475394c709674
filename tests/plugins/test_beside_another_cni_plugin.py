"""Vpcs with their gateways and balancers in a cluster where another CNI plugin makes ``eth0`` of Pods."""

from __future__ import annotations

import json

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.plugins.natgateway.model import GATEWAYS
from ovnloom.sdk import PODS
from ovnloom.sdk.names import DEFAULT_NETWORK, LOGICAL_ROUTER, NETWORKS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.core.test_admission import asked
from tests.plugins.natgateway.objects import POD, SYSTEM, addresses, apply, eip, elements, fip, gateway, network, problem, start
from tests.plugins.vpc.objects import Manifest, manifest

PROVIDER = "tenant.shop.ovn"
DEFINITION = {
    "apiVersion": "k8s.cni.cncf.io/v1",
    "kind": "NetworkAttachmentDefinition",
    "metadata": {"name": "tenant", "namespace": "shop"},
    "spec": {"config": json.dumps({"cniVersion": "1.0.0", "type": "kube-ovn", "provider": PROVIDER})},
}


def tenant(*, non_primary: bool = True) -> FakeCluster:
    plugins = (type(plugin) for plugin in default_cluster().plugins.plugins)
    cluster = network(FakeCluster(*plugins, cluster=ClusterConfig(non_primary_cni=non_primary)))
    cluster.apply(manifest("Subnet", "tenant", vpc="blue", cidrBlock="10.0.3.0/24", provider=PROVIDER))
    return cluster


@pytest.mark.parametrize("non_primary", [True, False])
def test_a_nat_gateway_has_eth0_in_the_network_of_its_subnet(non_primary: bool) -> None:
    cluster = tenant(non_primary=non_primary)
    cluster.apply(gateway(subnet="tenant", lanIp="10.0.3.254"))
    assert "NetworkAttachmentDefinition shop/tenant, which does not exist" in problem(cluster, GATEWAYS, "gw")
    cluster.apply(DEFINITION)
    start(cluster)
    apply(cluster, eip("one", v4ip="198.51.100.7"), fip("one", "one", "10.0.3.5"))
    assert cluster.get(PODS, POD, SYSTEM).metadata.annotations[DEFAULT_NETWORK] == "shop/tenant"
    port = cluster.rows("Logical_Switch_Port")[f"{POD}.{SYSTEM}.{PROVIDER}"]
    assert any(entry.endswith(" 10.0.3.254") for entry in port["addresses"]) and not port["port_security"]
    assert not problem(cluster, GATEWAYS, "gw") and "198.51.100.7" in addresses(cluster)
    assert "fip_in4 198.51.100.7 -> 10.0.3.5" in elements(cluster)


def test_a_nat_gateway_says_that_there_is_no_default_network() -> None:
    cluster = tenant()
    cluster.apply(gateway())
    assert "name a Subnet with the provider of a NetworkAttachmentDefinition" in problem(cluster, GATEWAYS, "gw")


def endpoints(service: str, *pods: str) -> Manifest:
    """With the addresses that the other plugin has given *pods*."""
    listed = [{"addresses": [f"10.244.0.{n}"], "targetRef": {"kind": "Pod", "name": name}} for n, name in enumerate(pods, 1)]
    meta = {"name": service, "namespace": "shop", "labels": {"kubernetes.io/service-name": service}}
    fields = {"addressType": "IPv4", "ports": [{"name": "http", "port": 8080}], "endpoints": listed}
    return {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": meta, **fields}


def test_a_rule_balances_to_further_interfaces_and_services_are_left_alone() -> None:
    cluster, ports = tenant(), [{"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}]
    networks = json.dumps([{"name": "tenant", "ips": ["10.0.3.5"]}])
    cluster.apply(DEFINITION, pod("web", "shop", "n1", annotations={NETWORKS: networks}), pod("plain", "shop", "n1"))
    cluster.apply(manifest("SwitchLBRule", "front", vip="10.9.0.1", namespace="shop", selector=["app:web"], ports=ports))
    meta = {"name": "web", "namespace": "shop", "annotations": {LOGICAL_ROUTER: "blue"}}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": meta, "spec": {"clusterIPs": ["10.96.0.9"], "ports": ports}}
    cluster.apply(service, endpoints("slr-front", "web", "plain"), endpoints("web", "web"))
    assert [dict(row["vips"]) for row in cluster.rows("Load_Balancer").values()] == [{"10.9.0.1:80": "10.0.3.5:8080"}]
    assert any("for a Vpc, create a SwitchLBRule" in failure.message for failure in cluster.failures)


def test_kubectl_says_why_a_plugin_is_off() -> None:
    plugins = (type(plugin) for plugin in default_cluster().plugins.plugins if plugin.name != "egressgateway")
    cluster = FakeCluster(*plugins, cluster=ClusterConfig(non_primary_cni=True))
    [warning] = asked(cluster, "kubeovn.io", "VpcEgressGateway", {"metadata": {"name": "out"}})["warnings"]
    assert "NON_PRIMARY_CNI" in warning
