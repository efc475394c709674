"""A Service with ``trafficDistribution`` in a cluster of two zones: the endpoint of one's own answers, and sees the pod that asks."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.e2e.cluster import AGNHOST, PORT, Cluster, Json, curl, pod_spec

ZONE = "topology.kubernetes.io/zone"


@pytest.fixture
def zones(cluster: Cluster) -> Iterator[tuple[str, ...]]:
    """Two nodes, each in a zone of its name; the others are in none."""
    nodes = cluster.plan.nodes[:2]
    if len(nodes) < 2:
        pytest.skip("needs a bed of two nodes: ./loom up --nodes 2")
    for node in nodes:
        cluster.kubectl("label", "node", node, f"{ZONE}={node}")
    yield tuple(nodes)
    for node in nodes:
        cluster.kubectl("label", "node", node, f"{ZONE}-")


def test_each_zone_answers_its_own_pods(cluster: Cluster, namespace: str, zones: tuple[str, ...]) -> None:
    if not cluster.plan.options.has_kubernetes(31):
        pytest.skip("before Kubernetes 1.31, trafficDistribution needs a feature gate")
    servers = [pod_spec(namespace, f"web-{node}", node=node, image=AGNHOST) for node in zones]
    for server in servers:
        server["metadata"]["labels"]["app"] = "web"
    clients = cluster.run_pods(namespace, *servers, *(pod_spec(namespace, f"client-{node}", node=node, image=AGNHOST) for node in zones))[
        2:
    ]
    spec: Json = {"selector": {"app": "web"}, "ipFamilyPolicy": "PreferDualStack", "ports": [{"port": 80, "targetPort": PORT}]}
    spec["trafficDistribution"] = "PreferClose"
    cluster.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web", "namespace": namespace}, "spec": spec})

    def hinted() -> bool:
        slices = cluster.all("endpointslices", namespace)
        return len(slices) == len(cluster.families) and all(len([e for e in s["endpoints"] or () if e.get("hints")]) == 2 for s in slices)

    cluster.eventually(hinted, "hints of the EndpointSlices")
    cluster.settle(namespace)
    for client in clients:
        for address in cluster.get("service", "web", namespace)["spec"]["clusterIPs"]:
            assert set(cluster.answers(client, curl(address, 80, "hostname"), times=8)) == {f"web-{client.node}"}
            assert cluster.source(client, address, 80) == client.addresses["6" if ":" in address else "4"]
