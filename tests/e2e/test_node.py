"""A node is destroyed, with its disk, and booted again."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from ovnloom.sandbox import cluster as sandbox
from ovnloom.sandbox import teardown
from tests.e2e.cluster import AGNHOST, Cluster, Json, pod_spec
from tests.thorough import on_demand

SAME = ("allocated", "chassis", "cidr", "gateway", "ip_address", "mac_address", "logical_switch", "port_name")


def notes(node: Json) -> dict[str, str]:
    held = node["metadata"]["annotations"]
    return {key: held[f"ovn.kubernetes.io/{key}"] for key in SAME}


def container(pod: Json) -> Json:
    return dict(pod["status"]["containerStatuses"][0])


@contextmanager
def somebody_in(space: str) -> Iterator[None]:
    """A process in a network namespace, as the kernel itself may be under load: the namespace outlives its name."""
    argv = ["ip", "netns", "exec", space, "sh", "-c", "echo; exec sleep infinity"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as late:
        assert late.stdout
        late.stdout.readline()
        try:
            yield
        finally:
            late.kill()


@on_demand
def test_node_comes_back(cluster: Cluster, namespace: str) -> None:
    """Its pods run again with their addresses and are reached; the Node keeps what the controller gave it."""
    node = cluster.plan.nodes[-1]
    before = cluster.get("node", node)
    there, here = cluster.run_pods(
        namespace, pod_spec(namespace, "there", node=node, image=AGNHOST), pod_spec(namespace, "here", node="node1", image=AGNHOST)
    )
    old = container(cluster.get("pod", "there", namespace))["containerID"]
    with somebody_in(cluster.plan.space(node)):
        teardown.down_node(cluster.plan, node)
        sandbox.boot_node(cluster.plan, node)

    def runs_again() -> bool:
        held = container(cluster.get("pod", "there", namespace))
        return bool(held["ready"]) and held.get("containerID") != old

    cluster.eventually(runs_again, "the pod of that node", 300)
    cluster.steady()
    again = cluster.get("node", node)
    assert notes(again) == notes(before)
    assert again["metadata"]["uid"] == before["metadata"]["uid"]
    back = cluster.pod(namespace, "there")
    assert (back.uid, back.addresses, back.mac) == (there.uid, there.addresses, there.mac)
    cluster.settle()
    for address in back.addresses.values():
        assert cluster.hostname(here, address) == "there"
    for family in cluster.families:
        cluster.pings(back, cluster.node_address("node1", family))
