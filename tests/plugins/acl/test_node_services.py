"""Egress rules that name the endpoints of the API server or of DNS apply to the ClusterIPs that custom Vpcs reach through their node."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.sdk import PODS, SUBNETS
from ovnloom.sdk.testing import FakeCluster, cluster_with, pod
from tests.plugins.acl.words import admin_policy, namespace, network_policy, node, packet, passes, said
from tests.plugins.node.test_service_ranges import service_cidr
from tests.plugins.vpcnode.test_vpcnode import vpc

MASTERS = ("172.31.0.1", "172.31.0.2")
VIPS = {"api": ("10.96.0.1", "tcp", 443), "dns": ("10.96.0.10", "udp", 53), "dns6": ("fd00:10:96::a", "udp", 53)}


def service(home: str, name: str, cluster_ips: list[str], **port: Any) -> dict[str, Any]:
    spec: dict[str, Any] = {"clusterIP": cluster_ips[0], "clusterIPs": cluster_ips, "ports": [{"name": "p", **port}]}
    spec |= {"selector": {"k8s-app": name}} if name == "kube-dns" else {}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": home}, "spec": spec}


def endpoints(home: str, name: str, port: int, *addresses: str, protocol: str = "TCP", **more: Any) -> dict[str, Any]:
    family = "IPv6" if ":" in addresses[0] else "IPv4"
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": f"{name}-{family.lower()}", "namespace": home, "labels": {"kubernetes.io/service-name": name}},
        "addressType": family,
        "ports": [{"name": "p", "port": port, "protocol": protocol}],
        "endpoints": [{"addresses": [address], **more} for address in addresses],
    }


@pytest.fixture
def cluster() -> FakeCluster:
    cluster = cluster_with()
    coredns: dict[str, Any] = pod("coredns", "kube-system", labels={"k8s-app": "kube-dns"})
    coredns["spec"]["containers"] = [{"ports": [{"name": "dns", "containerPort": 5353, "protocol": "UDP"}]}]
    cluster.apply(node("m1", MASTERS[0], role="master"), node("m2", MASTERS[1], role="master"), namespace("kube-system"), coredns)
    cluster.apply(service("default", "kubernetes", ["10.96.0.1"], port=443, targetPort=6443))
    cluster.apply(endpoints("default", "kubernetes", 6443, *MASTERS))
    cluster.apply(service("kube-system", "kube-dns", ["10.96.0.10", "fd00:10:96::a"], port=53, targetPort=5353, protocol="UDP"))
    for address in ("10.16.0.2", "fd00:10:16::2"):
        cluster.apply(endpoints("kube-system", "kube-dns", 5353, address, protocol="UDP", targetRef={"kind": "Pod", "name": "coredns"}))
    cluster.apply(*vpc("blue", "10.20.0.0/24,fd00:20::/64"), pod("web", "blue"))
    return cluster


def reached(cluster: FakeCluster) -> set[str]:
    names = set()
    for name, (address, protocol, port) in VIPS.items():
        source = "fd00:20::2" if ":" in address else "10.20.0.2"
        if passes(cluster, "blue-1", packet(source, address, protocol, port, inport="web.blue")):
            names.add(name)
    return names


def to(cidr: str, *ports: dict[str, Any], but: str = "") -> dict[str, Any]:
    return {"to": [{"ipBlock": {"cidr": cidr, "except": [but] if but else []}}], "ports": list(ports)}


def egress(*rules: dict[str, Any]) -> dict[str, Any]:
    return network_policy("out", "blue", policyTypes=["Egress"], egress=list(rules))


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        ([to("172.31.0.0/24", {"port": 6443})], {"api"}),
        ([to("172.31.0.0/24")], {"api"}),
        ([to(f"{master}/32", {"port": 6443}) for master in MASTERS], {"api"}),
        ([to("0.0.0.0/0", {"port": 6000, "endPort": 7000})], {"api"}),
        ([to("0.0.0.0/0", but="10.0.0.0/8")], {"api"}),
        ([to("0.0.0.0/0", but="172.31.0.0/24")], {"dns"}),
        ([to("0.0.0.0/0", but="172.31.0.0/24"), {"ports": [{"port": 6443}]}], {"api", "dns"}),
        ([{"ports": [{"port": 6443}]}], {"api"}),
        ([to("172.31.0.0/24", {"port": 443})], set()),
        ([to("172.31.0.0/24", {"port": 6443, "protocol": "UDP"})], set()),
        ([to("10.16.0.0/16", {"port": 5353, "protocol": "UDP"})], {"dns"}),
        ([to("fd00:10:16::/64", {"port": "dns", "protocol": "UDP"})], {"dns6"}),
        ([to("10.96.0.1/32", {"port": 443})], {"api"}),
    ],
)
def test_what_a_network_policy_opens(cluster: FakeCluster, rules: list[dict[str, Any]], expected: set[str]) -> None:
    cluster.apply(egress(*rules))
    assert reached(cluster) == expected
    assert not said(cluster)


def test_it_follows_the_endpoints_and_says_which_one_is_missing(cluster: FakeCluster) -> None:
    cluster.apply(egress(to("172.31.0.0/24", but="172.31.0.2/32")))
    assert not reached(cluster)
    assert "spec.egress[0]: allows only some endpoints of Service default/kubernetes" in said(cluster) and MASTERS[1] in said(cluster)
    cluster.apply(endpoints("default", "kubernetes", 6443, MASTERS[0]))
    assert reached(cluster) == {"api"}


def test_an_address_that_a_pod_may_have_is_not_opened_in_any_range(cluster: FakeCluster) -> None:
    cluster.apply(service_cidr(), service("default", "kubernetes", ["10.208.9.1"], port=443, targetPort=6443), egress(to("172.31.0.0/24")))
    asked = packet("10.20.0.2", "10.208.9.1", "tcp", 443, inport="web.blue")
    assert passes(cluster, "blue-1", asked)
    cluster.apply(*vpc("green", "10.208.0.0/13"))
    assert not passes(cluster, "blue-1", asked)


def test_a_policy_that_is_older_than_the_first_vpc(cluster: FakeCluster) -> None:
    cluster.delete(PODS, "web", "blue")
    cluster.delete(SUBNETS, "blue-1")
    cluster.apply(egress(to("172.31.0.0/24"), {"to": [{"namespaceSelector": {}}]}))
    cluster.apply(*vpc("blue", "10.20.0.0/24,fd00:20::/64"), pod("web", "blue"))
    assert reached(cluster) == set(VIPS)
    assert not cluster.restarted().units


ALL = {"networks": ["0.0.0.0/0", "::/0"]}
DNS_PODS = {"pods": {"namespaceSelector": {}, "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}}


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        ([("Deny", {"nodes": {"matchLabels": {"role": "master"}}})], {"dns", "dns6"}),
        ([("Deny", {"networks": ["172.31.0.2/32"]})], {"dns", "dns6"}),
        ([("Deny", {"namespaces": {}})], {"api"}),
        ([("Allow", DNS_PODS), ("Deny", ALL)], {"dns", "dns6"}),
        ([("Pass", {"nodes": {}}), ("Deny", ALL)], {"api"}),
        ([("Allow", {"networks": ["172.31.0.2/32"]}), ("Deny", ALL)], set()),
    ],
)
def test_what_an_administrator_leaves_open(cluster: FakeCluster, rules: list[tuple[str, Any]], expected: set[str]) -> None:
    cluster.apply(admin_policy(egress=[{"action": action, "to": [peer]} for action, peer in rules]))
    assert reached(cluster) == expected
