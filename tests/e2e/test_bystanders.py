"""Traffic that a change does not concern loses nothing by it."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator

import pytest

from ovnloom.sdk.names import LOGICAL_SWITCH
from tests.e2e.bystanders import CHANGING, IN_VPC, Bystanders, bystanders_on, subnet, vpc
from tests.e2e.cluster import Cluster, pod_spec
from tests.e2e.paths.probes import MAY_BE_LOST


@pytest.fixture(scope="module")
def bystanders(cluster: Cluster) -> Iterator[Bystanders]:
    with bystanders_on(cluster, cluster.plan.nodes) as running:
        yield running


def test_pods_come_and_go(cluster: Cluster, bystanders: Bystanders) -> None:
    with bystanders.undisturbed():
        for namespace in (CHANGING, IN_VPC):
            pods = [pod_spec(namespace, f"new-{number}", node=bystanders.node) for number in range(3)]
            started = cluster.run_pods(namespace, *pods)
            cluster.delete("pod", *(pod.name for pod in started), namespace=namespace)


def test_subnets_and_vpcs_come_change_and_go(cluster: Cluster, bystanders: Bystanders) -> None:
    subnets = {
        f"{CHANGING}-1": subnet(cluster, f"{CHANGING}-1", 1, natOutgoing=True),
        f"{CHANGING}-2": subnet(cluster, f"{CHANGING}-2", 2, vpc=IN_VPC),
        f"{CHANGING}-3": subnet(cluster, f"{CHANGING}-3", 3, vpc=CHANGING, namespace=CHANGING),
    }
    with bystanders.undisturbed():
        cluster.create(vpc(CHANGING), *subnets.values())
        cluster.run_pods(CHANGING, pod_spec(CHANGING, "new", node=bystanders.node, notes={LOGICAL_SWITCH: f"{CHANGING}-3"}))
        for name in subnets:
            cluster.api.request("PATCH", cluster.api.resource("subnet").path(name=name), {"spec": {"natOutgoing": False, "private": True}})
        cluster.settle()
        cluster.delete("pod", "new", namespace=CHANGING)
        cluster.delete("subnet", *subnets)
        cluster.delete("vpc", CHANGING)


def test_the_userspace_datapath_loses_packets_while_it_reloads_routes(cluster: Cluster, bystanders: Bystanders) -> None:
    """Shows the limitation tunnel-route-reload. tests/kernel/test_restart.py shows that the kernel's datapath does not have it."""
    if bystanders.node not in cluster.plan.containers:
        pytest.skip("the node has the kernel's datapath")
    flap = "for _ in $(seq 150); do ip route add 192.0.2.7 dev lo; ip route del 192.0.2.7; done"
    pings = [(bystanders.across[0], MAY_BE_LOST)] * 1000

    def loses_a_ping() -> bool:
        with subprocess.Popen(cluster.on_argv(bystanders.node, "sh", "-c", flap)):
            return any(outcome.failure for outcome in bystanders.probes.ask(pings))

    cluster.eventually(loses_a_ping, "a lost ping", 60)
