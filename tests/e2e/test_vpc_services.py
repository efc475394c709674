"""What a Vpc of its own offers: a Service with an address of the data centre, and a DNS server."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from ovnloom.sdk.names import EXTERNAL_SUBNET, LOAD_BALANCER_CLASS
from tests.e2e.cluster import AGNHOST, PORT, SYSTEM, Cluster, Json, Pod, namespace_spec, pod_spec, subnet_spec, yaml_stream

NAME, OUTSIDE, HOST = "e2e-offers", "e2e-offers-outside", "172.28.10.253"
SERVER = f"vpc-dns-{NAME}"
GATEWAY_LABEL = "ovn.kubernetes.io/external-gw"


def custom(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


OBJECTS = [
    custom("ProviderNetwork", "net1", defaultInterface="eth2"),
    custom("Vlan", NAME, id=10, provider="net1"),
    subnet_spec(OUTSIDE, "172.28.10.0/24", vlan=NAME, gateway="172.28.10.254", excludeIps=["172.28.10.1..172.28.10.199", HOST]),
    namespace_spec(NAME),
    custom("Vpc", NAME, namespaces=[NAME], enableExternal=True, extraExternalSubnets=[OUTSIDE]),
    subnet_spec(f"{NAME}-pods", "10.224.0.0/24", vpc=NAME, namespaces=[NAME]),
    custom("VpcDns", NAME, vpc=NAME, subnet=f"{NAME}-pods", replicas=1),
    {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": NAME, "annotations": {EXTERNAL_SUBNET: OUTSIDE}},
        "spec": {
            "type": "LoadBalancer",
            "loadBalancerClass": LOAD_BALANCER_CLASS,
            "ipFamilies": ["IPv4"],
            "selector": {"pod": "web"},
            "ports": [{"port": 80, "targetPort": PORT}],
        },
    },
]


@pytest.fixture(scope="module")
def web(cluster: Cluster) -> Iterator[Pod]:
    """The Pod of the Service. It is on another node than the gateway."""
    if "4" not in cluster.families:
        pytest.skip("needs Services of IPv4")
    cluster.kubectl("label", "node", "node3", f"{GATEWAY_LABEL}=true")
    try:
        cluster.create(*OBJECTS)
        [pod] = cluster.run_pods(NAME, pod_spec(NAME, "web", node="node2", image=AGNHOST))
        yield pod
    finally:
        cluster.delete("configmap", "vpc-dns-config", namespace=SYSTEM)
        cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=yaml_stream(OBJECTS))
        cluster.kubectl("label", "node", "node3", f"{GATEWAY_LABEL}-")


def patch(cluster: Cluster, kind: str, name: str, change: Json, namespace: str = SYSTEM) -> None:
    cluster.kubectl("-n", namespace, "patch", kind, name, "--type=merge", "-p", json.dumps(change))


def test_a_host_outside_reaches_the_service(cluster: Cluster, web: Pod) -> None:
    def ingress() -> Json:
        [entry] = cluster.get("service", "web", NAME)["status"]["loadBalancer"].get("ingress") or [{}]
        return dict(entry)

    def records() -> list[Json]:
        return [ip for ip in cluster.all("ips.kubeovn.io") if (ip["spec"].get("podType"), ip["spec"].get("namespace")) == ("Service", NAME)]

    cluster.eventually(lambda: ingress().get("ipMode") == "Proxy", "the Service's external address")
    cluster.settle(NAME)
    assert cluster.source("vlan10", ingress()["ip"], 80) == HOST
    assert len(records()) == 1
    patch(cluster, "service", "web", {"spec": {"type": "ClusterIP", "loadBalancerClass": None}}, NAME)
    cluster.eventually(lambda: not records(), "the end of its address")


def test_the_vpc_has_a_dns_server(cluster: Cluster, web: Pod) -> None:
    def answer(name: str) -> list[str]:
        return cluster.dig(web, f"@{vip}", f"{name}.svc.cluster.local.")

    cluster.wait("condition=Ready", f"vpc-dns/{NAME}")
    vip = cluster.get("vpc-dns", NAME)["status"]["vip"]
    own = cluster.get("service", "web", NAME)["spec"]["clusterIP"]
    cluster.settle(SYSTEM)
    assert answer(f"web.{NAME}") == [own]
    assert answer(f"ovn-nb.{SYSTEM}") == []

    patch(cluster, "deployment", SERVER, {"spec": {"replicas": 0}})
    cluster.wait("jsonpath={.spec.replicas}=1", f"deployment/{SERVER}", namespace=SYSTEM)

    cluster.kubectl("-n", SYSTEM, "create", "configmap", "vpc-dns-config", "--from-literal=enable-vpc-dns=false")
    cluster.wait("delete", f"deployment/{SERVER}", f"switch-lb-rule/{SERVER}", namespace=SYSTEM)
    cluster.wait("jsonpath={.status.conditions[0].reason}=Disabled", f"vpc-dns/{NAME}")
