"""Pods that come and go in other than the usual way."""

from __future__ import annotations

import json

from tests.e2e.cluster import AGNHOST, Cluster, Json, pod_of, pod_spec
from tests.thorough import on_demand


def test_an_address_that_moves_to_a_new_pod_is_reached_at_once(cluster: Cluster, namespace: str) -> None:
    """By pods of the same Subnet that knew the MAC of the one before."""
    places = {"near": "node1", "far": cluster.plan.nodes[-1]}
    clients = cluster.run_pods(namespace, *(pod_spec(namespace, name, node=node, image=AGNHOST) for name, node in places.items()))
    first = clients[0].addresses
    wanted = {family: address.rpartition(":" if family == "6" else ".") for family, address in first.items()}
    fixed = ",".join("".join((*parts[:2], "7a7a" if family == "6" else "251")) for family, parts in sorted(wanted.items()))
    template = pod_spec(namespace, "server", image=AGNHOST, notes={"ovn.kubernetes.io/ip_address": fixed})
    spec: Json = {
        "replicas": 1,
        "strategy": {"type": "Recreate"},
        "selector": {"matchLabels": {"pod": "server"}},
        "template": {"metadata": {key: template["metadata"][key] for key in ("labels", "annotations")}, "spec": template["spec"]},
    }
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "server", "namespace": namespace}, "spec": spec}
    cluster.create(deployment)
    macs = set()
    for turn in range(2):
        if turn:
            cluster.kubectl("-n", namespace, "rollout", "restart", "deployment/server")
        cluster.kubectl("-n", namespace, "rollout", "status", "deployment/server", "--timeout=180s")
        [server] = [
            pod_of(pod) for pod in cluster.all("pod", namespace, "-l", "pod=server") if not pod["metadata"].get("deletionTimestamp")
        ]
        assert ",".join(server.addresses[family] for family in sorted(server.addresses)) == fixed
        macs.add(server.mac)
        cluster.settle()
        for client in clients:
            for address in server.addresses.values():
                assert cluster.hostname(client, address) == server.name
    assert len(macs) == 2


def test_a_pod_that_waits_for_its_network_can_be_deleted(cluster: Cluster, namespace: str) -> None:
    cluster.create(pod_spec(namespace, "lost", notes={"ovn.kubernetes.io/logical_switch": "nowhere"}))
    cluster.wait("condition=PodScheduled", "pod/lost", namespace=namespace)
    cluster.eventually(lambda: "nowhere" in cluster.kubectl("-n", namespace, "get", "events"), "the reason")
    cluster.kubectl("-n", namespace, "delete", "pod", "lost", "--timeout=20s", timeout=30)


@on_demand
def test_a_static_pod_has_a_network(cluster: Cluster, namespace: str) -> None:
    node = cluster.plan.nodes[-1]
    file = f"/etc/kubernetes/manifests/{namespace}.json"
    cluster.on(node, "tee", file, stdin=json.dumps(pod_spec(namespace, "static", image=AGNHOST)))
    try:
        cluster.eventually(lambda: bool(cluster.all("pod", namespace)), "the kubelet's copy in the API server")
        server = cluster.pod(namespace, f"static-{node}")
        [client] = cluster.run_pods(namespace, pod_spec(namespace, "client", node="node1", image=AGNHOST))
        cluster.settle()
        for address in server.addresses.values():
            assert cluster.hostname(client, address) == server.name
    finally:
        cluster.on(node, "rm", file)
    cluster.kubectl("-n", namespace, "wait", "--for=delete", f"pod/static-{node}", "--timeout=180s")
