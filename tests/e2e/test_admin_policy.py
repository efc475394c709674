"""An administrator's policy about a domain name: what the name means is found out, and followed."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from ovnloom.sandbox.plan import OUTSIDE, management
from tests.e2e.cluster import AGNHOST, Cluster, Json, crd_spec, curl, pod_spec

WEB = 9104
RESOLVERS = "dnsnameresolvers.kubeovn.io"
GROUP, KIND, PLURAL = "policy.networking.k8s.io", "AdminNetworkPolicy", "adminnetworkpolicies"


@pytest.fixture
def web(cluster: Cluster) -> Iterator[None]:
    with cluster.web_outside(WEB):
        yield


@pytest.fixture
def served(cluster: Cluster) -> Iterator[None]:
    cluster.create(crd_spec(GROUP, "v1alpha1", KIND, PLURAL, "Cluster"))
    yield
    cluster.delete("crd", f"{PLURAL}.{GROUP}")


def named(namespace: str, address: str) -> tuple[Json, Json]:
    """A Service without pods: the cluster's DNS answers its name with *address*."""
    meta = {"name": "shop", "namespace": namespace}
    port = {"name": "http", "port": WEB}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": meta, "spec": {"clusterIP": "None", "ports": [port]}}
    slice_: Json = {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "ports": [port]}
    slice_["metadata"] = meta | {"labels": {"kubernetes.io/service-name": "shop"}}
    slice_["endpoints"] = [{"addresses": [address], "conditions": {"ready": True}}]
    return service, slice_


def policy(name: str, priority: int, namespace: str, action: str, peer: Json) -> Json:
    subject = {"namespaces": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}}
    spec = {"priority": priority, "subject": subject, "egress": [{"action": action, "to": [peer]}]}
    return {"apiVersion": f"{GROUP}/v1alpha1", "kind": KIND, "metadata": {"name": name}, "spec": spec}


def test_a_domain_is_allowed_and_all_else_is_not(cluster: Cluster, namespace: str, served: None, web: None) -> None:
    address = management(OUTSIDE)
    cluster.create(*named(namespace, address))  # before anybody asks for it: the cluster's DNS would remember that there is none
    (pod,) = cluster.run_pods(namespace, pod_spec(namespace, "client", image=AGNHOST))
    cluster.settle()
    assert cluster.answer(pod, curl(address, WEB))
    cluster.create(policy("rest", 20, namespace, "Deny", {"networks": [f"{address}/32"]}))
    wait_for_status(cluster, "rest")  # the kind is new to the cluster
    cluster.settle()
    assert cluster.is_blocked(pod, curl(address, WEB, seconds=2))
    cluster.create(policy("shop", 10, namespace, "Allow", {"domainNames": [f"shop.{namespace}.svc.cluster.local"]}))
    cluster.eventually(lambda: any(address in json.dumps(each.get("status")) for each in cluster.all(RESOLVERS)), "the domain's address")
    cluster.settle()
    assert cluster.answer(pod, curl(address, WEB))
    cluster.delete(f"{PLURAL}.{GROUP}", "shop")
    cluster.settle()
    assert cluster.is_blocked(pod, curl(address, WEB, seconds=2))


def wait_for_status(cluster: Cluster, name: str) -> None:
    cluster.eventually(lambda: bool(cluster.get(f"{PLURAL}.{GROUP}", name).get("status")), f"the status of {name}")
