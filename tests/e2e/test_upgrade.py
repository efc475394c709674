"""Everything is replaced at once, as `helm upgrade` does with another image, while pods ping and hold a TCP connection."""

from __future__ import annotations

import json
from collections.abc import Callable

import pytest

from tests.e2e.cluster import SYSTEM, Cluster, Json, Pod, pod_spec
from tests.e2e.interfaces import Neighbours
from tests.e2e.test_restart import NAMESPACE, PING, PORT, PROBE, Stream, interfaces, pings, pods

__all__ = ["interfaces", "pods"]

WORKLOADS = ("deployment/ovn-central", "daemonset/ovs-ovn", "daemonset/kube-ovn-cni", "deployment/kube-ovn-controller")


@pytest.mark.on_demand
def test_connections_outlive_an_upgrade(
    cluster: Cluster, pods: tuple[Pod, Pod], interfaces: Neighbours, record: Callable[[str, object], None]
) -> None:
    client, server = pods
    entry = cluster.inside_argv(client)
    ping = Stream([*entry, "sh", "-c", PING.format(server.addresses["4"])])
    tcp = Stream([*entry, "python3", "-c", PROBE, "hold", server.addresses["4"], str(PORT)])
    assert tcp.next_line() == "held\n"
    try:
        cluster.kubectl("-n", SYSTEM, "rollout", "restart", *WORKLOADS)
        for workload in WORKLOADS:
            cluster.kubectl("-n", SYSTEM, "rollout", "status", workload, "--timeout=10m", timeout=610)
        cluster.steady()
        cluster.settle()
        cluster.pings(client, server.addresses["4"])
    finally:
        figures, held = pings(ping.end()), json.loads(tcp.end())
    record("upgrade", {"ping4": figures, "tcp4": held})
    assert held["sent"] == held["came"] > 0
    interfaces.talk()


BROKEN = """mkdir /broken; printf '#!/bin/sh\\n[ "$1" = --version ]\\n' >/broken/ovn-controller; chmod +x /broken/ovn-controller
PATH=/broken:$PATH exec /kube-ovn/start-ovs.sh"""


@pytest.mark.on_demand
def test_a_broken_switch_stops_at_the_first_node_and_leaves_it_working(cluster: Cluster, pods: tuple[Pod, Pod]) -> None:
    def switches() -> dict[str, Json]:
        return {pod["metadata"]["name"]: pod for pod in cluster.all("pod", SYSTEM, "-l", "app=ovs")}

    def failed() -> list[Json]:
        new = [pod for name, pod in switches().items() if name not in old]
        return [pod for pod in new if any(each["restartCount"] for each in pod["status"].get("containerStatuses", ()))]

    cluster.eventually(lambda: len(switches()) == len(cluster.plan.nodes), "one Pod on each node")
    old = set(switches())
    command = [{"op": "replace", "path": "/spec/template/spec/containers/0/command", "value": ["bash", "-c", BROKEN]}]
    cluster.kubectl("-n", SYSTEM, "patch", "daemonset/ovs-ovn", "--type=json", "-p", json.dumps(command))
    try:
        cluster.eventually(failed, "a new Pod that has given up")
        assert len(switches().keys() - old) == 1 and old <= switches().keys()
        node = failed()[0]["spec"]["nodeName"]
    finally:
        cluster.kubectl("-n", SYSTEM, "rollout", "undo", "daemonset/ovs-ovn")
    cluster.eventually(lambda: set(switches()) == old, "only the old Pods")
    late = cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "after-broken", node=node))[0]
    cluster.settle()
    cluster.pings(pods[0], late.addresses["4"])
