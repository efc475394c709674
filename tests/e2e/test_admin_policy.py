"""An administrator's policy about a domain name: what the name means is found out, and followed."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ovnloom.sandbox.command import CommandFailed
from ovnloom.sandbox.plan import OUTSIDE, management
from tests.e2e.cluster import AGNHOST, Cluster, Json, Pod, crd_spec, curl, pod_spec

WEB = 9104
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
    assert reaches(cluster, pod, address)
    cluster.create(policy("rest", 20, namespace, "Deny", {"networks": [f"{address}/32"]}))
    cluster.eventually(lambda: not reaches(cluster, pod, address), "a policy of a kind that is new to the cluster")
    cluster.create(policy("shop", 10, namespace, "Allow", {"domainNames": [f"shop.{namespace}.svc.cluster.local"]}))
    cluster.eventually(lambda: reaches(cluster, pod, address), "the address of the domain")
    cluster.delete(f"{PLURAL}.{GROUP}", "shop")
    cluster.eventually(lambda: not reaches(cluster, pod, address), "the end of the policy")


def reaches(cluster: Cluster, pod: Pod, address: str) -> bool:
    try:
        return bool(cluster.inside(pod, *curl(address, WEB, seconds=5)))
    except CommandFailed:
        return False
