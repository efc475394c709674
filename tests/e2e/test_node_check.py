"""`install-cni` finds the containerd that runs it, and what it finds reaches the Node."""

from __future__ import annotations

import pytest

from tests.e2e.cluster import Cluster, pod_spec

NODE = "node2"
FOLDERS = "/opt/cni/bin /usr/lib/cni"


def test_plugins_that_are_deleted_come_back(cluster: Cluster, namespace: str) -> None:
    [agent] = cluster.all("pod", "kube-system", "--selector=app=kube-ovn-cni", f"--field-selector=spec.nodeName={NODE}")
    log = cluster.kubectl("-n", "kube-system", "logs", agent["metadata"]["name"], "-c", "install-cni")
    assert "the container runtime has all that it needs" in log
    cluster.on(NODE, "sh", "-c", f"for folder in {FOLDERS}; do rm -rf $folder/kube-ovn $folder/.kube-ovn-plugins; done")
    cluster.create(pod_spec(namespace, "after", node=NODE))
    cluster.pod(namespace, "after")


@pytest.mark.on_demand  # it waits for the condition's grace period
def test_a_configuration_that_sorts_first_takes_the_node_from_the_scheduler(cluster: Cluster) -> None:
    path = "/etc/cni/net.d/00-other.conf"
    cluster.on(NODE, "sh", "-c", f"""echo '{{"cniVersion": "1.0.0", "name": "other", "type": "bridge"}}' > {path}""")
    try:
        cluster.wait("condition=NetworkUnavailable=True", f"node/{NODE}")
        assert f"{path} sorts before 01-kube-ovn.conflist" in cluster.kubectl("describe", "node", NODE)
    finally:
        cluster.on(NODE, "rm", path)
    cluster.wait("condition=NetworkUnavailable=False", f"node/{NODE}")
