"""A node resolves its IPv6 router through ovn-controller, which a busy node may keep waiting."""

from __future__ import annotations

import pytest

from tests.e2e.cluster import AGNHOST, PORT, Cluster, curl, pod_spec

# Runs its arguments while ovn-controller stands still for a second, and the node does not know its router.
DURING_A_STALL = """
controller=$(pidof ovn-controller)
kill -STOP $controller
(sleep 1; kill -CONT $controller) &
ip neigh flush dev ovn0
"$@"
status=$?
wait
exit $status
"""


@pytest.mark.alone
@pytest.mark.on_demand
def test_a_node_reaches_a_pod_although_ovn_controller_answers_late(cluster: Cluster, namespace: str, family: str) -> None:
    [web] = cluster.run_pods(namespace, pod_spec(namespace, "web", node="node2", image=AGNHOST))
    cluster.settle()
    request = curl(web.addresses[family], PORT, "hostname")
    assert cluster.on("node2", "sh", "-c", DURING_A_STALL, "sh", *request) == "web"
