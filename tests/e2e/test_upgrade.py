"""Everything is replaced at once, as `helm upgrade` does with another image, while pods ping and hold a TCP connection."""

from __future__ import annotations

import json
from collections.abc import Callable

from tests.e2e.cluster import SYSTEM, Cluster, Pod
from tests.e2e.test_restart import NAMESPACE, PING, PORT, PROBE, Stream, answers, pings, pods

__all__ = ["pods"]

WORKLOADS = ("deployment/ovn-central", "daemonset/ovs-ovn", "daemonset/kube-ovn-cni", "deployment/kube-ovn-controller")


def test_connections_outlive_an_upgrade(cluster: Cluster, pods: tuple[Pod, Pod], record: Callable[[str, object], None]) -> None:
    client, server = pods
    entry = cluster.kubectl_argv("-n", NAMESPACE, "exec", "-i", client.name, "--")
    ping = Stream([*entry, "sh", "-c", PING.format(server.addresses["4"])])
    tcp = Stream([*entry, "python3", "-c", PROBE, "hold", server.addresses["4"], str(PORT)])
    assert tcp.next_line() == "held\n"
    try:
        cluster.kubectl("-n", SYSTEM, "rollout", "restart", *WORKLOADS)
        for workload in WORKLOADS:
            cluster.kubectl("-n", SYSTEM, "rollout", "status", workload, "--timeout=10m", timeout=610)
        cluster.steady()
        cluster.eventually(lambda: answers(cluster, client, server.addresses["4"]), "pings after an upgrade")
    finally:
        figures, held = pings(ping.end()), json.loads(tcp.end())
    record("upgrade", {"ping4": figures, "tcp4": held})
    assert held["sent"] == held["came"] > 0
