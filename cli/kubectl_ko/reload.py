"""`reload`: other pods for every part of the network."""

from __future__ import annotations

import subprocess
import time

from ovnloom.cli.kubectl_ko.cluster import WRONG_PLACE, Cluster, Pod
from ovnloom.cli.kubectl_ko.errors import CommandError, UsageError

PARTS = ("ovn-central", "ovs-ovn", "kube-ovn-controller", "kube-ovn-cni", "kube-ovn-pinger", "kube-ovn-monitor")
OPTIONAL_PARTS = ("ovn-reader", "kube-ovn-fqdn", "kube-ovn-flows", "kube-ovn-page")


def reload(cluster: Cluster, words: list[str]) -> None:
    """Part after part, each when the one before is ready, as an upgrade does it."""
    if words:
        raise UsageError("it takes no arguments")
    own = ("-n", cluster.namespace)
    present = {name.rpartition("/")[2]: name for name in cluster.kubectl(*own, "get", "deployments,daemonsets", "-o", "name").split()}
    if PARTS[0] not in present:
        raise CommandError(f"there is no ovn-central in the namespace {cluster.namespace}: {WRONG_PLACE}")
    for part in (*PARTS, *filter(present.get, OPTIONAL_PARTS)):
        if part not in present:
            print(f"{part} is not installed", flush=True)
            continue
        [workload] = cluster.objects(*own, present[part])
        if workload["spec"].get("updateStrategy", {}).get("type") == "OnDelete":
            labels = ",".join(f"{key}={value}" for key, value in workload["spec"]["selector"]["matchLabels"].items())
            for pod in cluster.pods(labels):
                print(cluster.kubectl(*own, "delete", "pod", pod.name), end="", flush=True)
                wait_for_next(cluster, labels, pod)
            continue
        print(cluster.kubectl(*own, "rollout", "restart", present[part]), end="", flush=True)
        if subprocess.run(cluster.kubectl_argv(*own, "rollout", "status", present[part], "--timeout=10m"), check=False).returncode:
            raise CommandError(f"{part} does not get ready, so the parts after it were left alone; `kubectl ko diagnose all` may tell why")


def wait_for_next(cluster: Cluster, labels: str, former: Pod) -> None:
    """Returns when another pod is Ready on the node of *former*. Raises ``CommandError`` after 5 minutes."""
    for _ in range(300):
        for pod in cluster.pods(labels, former.node):
            conditions = {each["type"]: each["status"] for each in pod.object["status"].get("conditions", ())}
            if pod.name != former.name and conditions.get("Ready") == "True":
                return
        time.sleep(1)
    raise CommandError(f"the pod after {former.name} on {former.node} does not get ready, so the others were left alone")
