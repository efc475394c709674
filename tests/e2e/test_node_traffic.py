"""What nodes ask, and what they forward while another firewall drops by default."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ovnloom.sandbox.plan import OUTSIDE, management, management6
from tests.e2e.cluster import AGNHOST, PORT, Cluster, Json, Pod, curl, namespace_spec, pod_spec
from tests.e2e.host_firewall import firewall_that_drops

NAMESPACE = "e2e-node-traffic"
NODE_PORT = 30711
WEB = 9101


def service(pod: str) -> Json:
    ports = [{"port": 80, "targetPort": PORT, "nodePort": NODE_PORT + (pod == "away")}]
    spec = {"selector": {"pod": pod}, "ipFamilyPolicy": "PreferDualStack", "ports": ports, "type": "NodePort"}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": pod, "namespace": NAMESPACE}, "spec": spec}


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[dict[str, Pod]]:
    """`here` on node1, `away` on another node; each with a Service of its name."""
    places = {"here": "node1", "away": cluster.plan.nodes[-1]}
    cluster.create(namespace_spec(NAMESPACE), *map(service, places))
    found = cluster.run_pods(NAMESPACE, *(pod_spec(NAMESPACE, name, node=node, image=AGNHOST) for name, node in places.items()))
    cluster.settle(NAMESPACE)
    yield {pod.name: pod for pod in found}
    cluster.delete("namespace", NAMESPACE, wait=False)


@pytest.mark.parametrize("target", ["here", "away"])
def test_a_node_asks_a_service_by_its_own_address(cluster: Cluster, pods: dict[str, Pod], family: str, target: str) -> None:
    addresses = cluster.get("service", target, NAMESPACE)["spec"]["clusterIPs"]
    [address] = [a for a in addresses if (":" in a) == (family == "6")]
    assert cluster.source("node1", address, 80) == cluster.node_address("node1", family)


@pytest.fixture
def web(cluster: Cluster) -> Iterator[None]:
    """A web server outside the cluster."""
    with cluster.web_outside(WEB):
        yield


@pytest.fixture(params=["iptables-nft", "iptables-legacy"])
def dropping(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[None]:
    with firewall_that_drops(cluster, "node1", request.param):
        yield


def test_a_firewall_that_drops_by_default(cluster: Cluster, pods: dict[str, Pod], web: None, dropping: None) -> None:
    for family in cluster.families:
        own, outside = cluster.node_address("node1", family), (management if family == "4" else management6)(OUTSIDE)
        assert cluster.hostname("out", own, NODE_PORT) == "here"
        assert cluster.answer(pods["here"], curl(outside, WEB)) == own
