"""Pods of two Vpcs with the same block, on one node: what Kubernetes and the pods need of it works for both."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from ovnloom.sandbox.command import CommandFailed
from tests.e2e.cluster import AGNHOST, PORT, Cluster, Pod, namespace_spec, pod_spec, subnet_spec

VPCS = ("e2e-blue", "e2e-green")
PROBES = {"readinessProbe": {"httpGet": {"path": "/healthz", "port": PORT}}, "livenessProbe": {"tcpSocket": {"port": PORT}}}


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[list[Pod]]:
    """They are ready when the kubelet has reached them."""
    for name in VPCS:
        vpc = {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": name}, "spec": {"namespaces": [name]}}
        blocks = ",".join(block for block in ("10.222.0.0/24", "fd00:222::/112") if ("6" if ":" in block else "4") in cluster.families)
        cluster.create(namespace_spec(name), vpc, subnet_spec(f"{name}-pods", blocks, vpc=name, namespaces=[name]))
    specs = [pod_spec(name, "web", node="node2", image=AGNHOST) for name in VPCS]
    for spec in specs:
        spec["spec"]["containers"][0] |= PROBES
    started = [cluster.run_pods(name, spec)[0] for name, spec in zip(VPCS, specs, strict=True)]
    cluster.settle()
    yield started
    cluster.delete("namespace", *VPCS)
    cluster.delete("subnet", *(f"{name}-pods" for name in VPCS))
    cluster.delete("vpc", *VPCS, wait=False)


def test_probes_names_and_the_api_server(cluster: Cluster, pods: list[Pod]) -> None:
    assert pods[0].addresses != pods[1].addresses
    [api, *_] = cluster.get("service", "kubernetes", "default")["spec"]["clusterIPs"]
    url = f"https://{f'[{api}]' if ':' in api else api}/version"
    kind = "AAAA" if ":" in api else "A"
    for pod in pods:
        assert api in cluster.dig(pod, kind, "kubernetes.default.svc.cluster.local")
        assert json.loads(cluster.answer(pod, ("curl", "-sk", "-m", "30", url)))["gitVersion"]


def test_pods_of_the_default_vpc_do_not_get_in_by_the_node(cluster: Cluster, pods: list[Pod]) -> None:
    beside = cluster.pod("default", "a2")  # on the same node
    with pytest.raises(CommandFailed, match="with code 28"):
        cluster.inside(beside, "curl", "-s", "-m", "2", f"http://{next(iter(pods[0].addresses.values()))}:{PORT}/")


def test_the_rest_of_the_node_stays_out_of_reach(cluster: Cluster, pods: list[Pod]) -> None:
    kubelet = cluster.node_address("node2", cluster.families[0])
    with pytest.raises(CommandFailed, match="with code 28"):  # a time-out
        cluster.inside(pods[0], "curl", "-sk", "-m", "2", f"https://{f'[{kubelet}]' if ':' in kubelet else kubelet}:10250/")
