"""Who reaches whom: pods, nodes, Services, the API server, a host outside; each family of the bed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import pytest

from ovnloom.sandbox.plan import OUTSIDE, bracketed, management, management6
from tests.e2e.cluster import AGNHOST, PORT, Cluster, Json, Pod, curl, namespace_spec, pod_spec

NAMESPACE = "e2e-reach"
NODE_PORT = 30701
WEB = 9100


@dataclass(frozen=True, slots=True)
class Scene:
    """Pods `here` and `beside` on node1, `away` on node2; a Service of the name of each but `here`, addresses by family."""

    pods: Mapping[str, Pod]
    services: Mapping[str, Mapping[str, str]]


@pytest.fixture(scope="module")
def scene(cluster: Cluster) -> Iterator[Scene]:
    cluster.create(namespace_spec(NAMESPACE), service("beside"), service("away", NODE_PORT))
    places = {"here": "node1", "beside": "node1", "away": cluster.plan.nodes[-1]}
    pods = cluster.run_pods(NAMESPACE, *(pod_spec(NAMESPACE, name, node=node, image=AGNHOST) for name, node in places.items()))
    found = {s["metadata"]["name"]: s["spec"]["clusterIPs"] for s in cluster.all("service", NAMESPACE)}
    services = {name: {"6" if ":" in address else "4": address for address in addresses} for name, addresses in found.items()}
    cluster.settle(NAMESPACE)
    yield Scene({pod.name: pod for pod in pods}, services)
    cluster.delete("namespace", NAMESPACE, wait=False)


def service(pod: str, node_port: int = 0) -> Json:
    port: Json = {"port": 80, "targetPort": PORT} | ({"nodePort": node_port} if node_port else {})
    spec = {
        "selector": {"pod": pod},
        "ipFamilyPolicy": "PreferDualStack",
        "ports": [port],
        "type": "NodePort" if node_port else "ClusterIP",
    }
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": pod, "namespace": NAMESPACE}, "spec": spec}


@pytest.fixture(scope="module")
def web(cluster: Cluster) -> Iterator[None]:
    """A web server outside the cluster."""
    with cluster.web_outside(WEB):
        yield


@pytest.mark.parametrize("target", ["beside", "away"])
def test_pod_to_pod(cluster: Cluster, scene: Scene, family: str, target: str) -> None:
    here, there = scene.pods["here"], scene.pods[target]
    address = there.addresses[family]
    cluster.pings(here, address)
    assert cluster.hostname(here, address) == target
    assert cluster.source(here, address) == here.addresses[family]


@pytest.mark.parametrize("target", ["beside", "away"])
def test_pod_to_pod_with_the_largest_packet_unfragmented(cluster: Cluster, scene: Scene, family: str, target: str) -> None:
    headers, mtu = 28 if family == "4" else 48, 1400 if "4" in cluster.families else 1380
    address = scene.pods[target].addresses[family]
    cluster.pings(scene.pods["here"], address, "-M", "do", "-s", str(mtu - headers))


@pytest.mark.parametrize("target", ["here", "away"])
def test_node_to_pod(cluster: Cluster, scene: Scene, family: str, target: str) -> None:
    """From node1: to a pod of its own, and to one on another node."""
    address = scene.pods[target].addresses[family]
    cluster.pings("node1", address)
    assert cluster.hostname("node1", address) == target


@pytest.mark.parametrize("own", [True, False])
def test_pod_to_node(cluster: Cluster, scene: Scene, family: str, own: bool) -> None:
    here = scene.pods["here"]
    address = cluster.node_address(here.node if own else cluster.plan.nodes[-1], family)
    cluster.pings(here, address)
    cluster.answers(here, ("nc", "-z", "-w", "20", address, "10250"))  # the kubelet's port


def test_pod_to_api_server_by_cluster_ip(cluster: Cluster, scene: Scene) -> None:
    address = cluster.get("service", "kubernetes", "default")["spec"]["clusterIP"]
    for name in ("here", "away"):
        assert "gitVersion" in cluster.answer(scene.pods[name], ("curl", "-sSk", "-m", "20", f"https://{bracketed(address)}/version"))


@pytest.mark.parametrize("target", ["beside", "away"])
@pytest.mark.parametrize("client", ["pod", "node"])
def test_cluster_ip(cluster: Cluster, scene: Scene, family: str, client: str, target: str) -> None:
    """Clients on node1; the Service's one pod is on the same node or on another."""
    asker = scene.pods["here"] if client == "pod" else "node1"
    assert cluster.hostname(asker, scene.services[target][family], 80) == target


def test_node_port_from_outside(cluster: Cluster, scene: Scene, family: str) -> None:
    """By each node, though the pod is on one of them."""
    for node in cluster.plan.nodes:
        assert cluster.hostname("out", cluster.node_address(node, family), NODE_PORT) == "away"


@pytest.mark.parametrize("name", ["here", "away"])
def test_pod_to_outside_with_the_address_of_its_node(cluster: Cluster, scene: Scene, web: None, family: str, name: str) -> None:
    pod, outside = scene.pods[name], (management if family == "4" else management6)(OUTSIDE)
    assert cluster.answer(pod, curl(outside, WEB)) == cluster.node_address(pod.node, family)


def test_dns(cluster: Cluster, scene: Scene, family: str) -> None:
    kind, name = {"4": "A", "6": "AAAA"}[family], f"away.{NAMESPACE}.svc.cluster.local"
    address = scene.services["away"][family]
    for client in ("here", "away"):
        assert cluster.dig(scene.pods[client], name, kind) == [address]
    assert cluster.dig(scene.pods["here"], "+tcp", "-x", address) == [f"{name}."]


def test_dns_by_search_name(cluster: Cluster, scene: Scene) -> None:
    assert cluster.hostname(scene.pods["here"], "away", 80) == "away"
