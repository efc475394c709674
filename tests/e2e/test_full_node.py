"""A rollout of ovs-ovn on a node whose requests are full."""

from __future__ import annotations

import msgspec
import pytest

from ovnloom.central.late_requests import REQUESTS
from ovnloom.central.room import Amount, Pod, requested_by
from tests.e2e.cluster import SYSTEM, Cluster, Json, pod_spec
from tests.thorough import on_demand


def pods_on(cluster: Cluster, node: str) -> list[Json]:
    selector = f"--field-selector=spec.nodeName={node},status.phase!=Succeeded,status.phase!=Failed"
    return list(msgspec.json.decode(cluster.kubectl("get", "pods", "-A", selector, "-o", "json"))["items"])


def switches(cluster: Cluster, node: str) -> list[Json]:
    return cluster.all("pod", SYSTEM, "--selector=app=ovs", f"--field-selector=spec.nodeName={node}")


def has_its_requests(cluster: Cluster, node: str) -> bool:
    """As the kubelet reports them of the running container."""
    pod, *further = switches(cluster, node)
    wanted = Amount.of(msgspec.json.decode(pod["metadata"]["annotations"][REQUESTS]))
    [status] = pod["status"].get("containerStatuses") or [{}]
    return not further and Amount.of(status.get("resources", {}).get("requests", {})).cpu == wanted.cpu


def asking(namespace: str, name: str, node: str, millicores: int) -> Json:
    pod = pod_spec(namespace, name)
    pod["spec"]["nodeSelector"] = {"kubernetes.io/hostname": node}
    pod["spec"]["containers"][0]["resources"] = {"requests": {"cpu": f"{millicores}m"}}
    return pod


@on_demand
def test_a_rollout_evicts_nobody_from_a_full_node(cluster: Cluster, namespace: str) -> None:
    cluster.alone()  # Pods of other tests would free room
    node = cluster.all("node")[-1]
    name = node["metadata"]["name"]
    [old] = switches(cluster, name)
    if REQUESTS not in old["metadata"].get("annotations", {}):
        pytest.skip("needs Kubernetes 1.34")
    cluster.eventually(lambda: has_its_requests(cluster, name), "the requests of ovs-ovn")
    taken = sum(requested_by(msgspec.convert(pod, Pod)).cpu for pod in pods_on(cluster, name))
    cluster.run_pods(namespace, asking(namespace, "large", name, Amount.of(node["status"]["allocatable"]).cpu - taken))
    others = {pod["metadata"]["uid"] for pod in pods_on(cluster, name)} - {old["metadata"]["uid"]}

    cluster.kubectl("-n", SYSTEM, "rollout", "restart", "daemonset/ovs-ovn")
    cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/ovs-ovn", "--timeout=10m", timeout=660)
    cluster.eventually(lambda: has_its_requests(cluster, name), "the requests of the new ovs-ovn")
    [new] = switches(cluster, name)
    assert new["metadata"]["uid"] != old["metadata"]["uid"]
    staying = {pod["metadata"]["uid"] for pod in pods_on(cluster, name) if "deletionTimestamp" not in pod["metadata"]}
    assert staying == others | {new["metadata"]["uid"]}, "somebody was evicted"
    cluster.steady()
