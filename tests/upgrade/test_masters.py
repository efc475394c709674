"""docs/recovery.md with three masters: faults of the databases' leader, and dead masters, while Pods come and go on every node.

The tests run in their order on one cluster. They print how long each client of the databases was stalled.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event
from uuid import uuid4

import pytest

from ovnloom.sandbox import build, install, teardown
from ovnloom.sandbox.cluster import boot_bare
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import Options, make_plan
from ovnloom.sandbox.progress import Board
from tests.e2e.cluster import SYSTEM, Cluster, Json, pod_spec
from tests.e2e.power import power_off
from tests.e2e.test_outages import custom

pytestmark = pytest.mark.node

FOLDER = "/etc/origin/ovn"
DATABASES = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}
CUT = """nft 'add table inet cut; add chain inet cut in { type filter hook input priority -9; }
add rule inet cut in iifname != lo tcp dport 6641-6644 drop; add rule inet cut in iifname != lo tcp sport 6641-6644 drop'"""
BEFORE_THE_PROBE = 100  # seconds. After 120 the southbound database drops a silent client by itself
KILL = "ps -o ppid= $server >/run/ovn/keeper; kill -STOP $(</run/ovn/keeper); kill -KILL $server"  # its keeper would start it again


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    plan, board = make_plan(default_cache(), f"t{uuid4().hex[:8]}", Options(nodes=4, masters=3, stack="ipv4")), Board()
    build.build_all(plan, board, install=False)
    try:
        boot_bare(plan, board)
        for node in plan.masters:
            Cluster(plan).on(node, "sh", "-c", f"mkdir -p {FOLDER} && mount -t tmpfs -o size=32m tmpfs {FOLDER}")
        install.install(plan, board)
        Cluster(plan).northbound("ls-add", "by-hand")  # the controller would not bring this one back
        yield Cluster(plan)
    finally:
        teardown.down(plan)


def members(cluster: Cluster) -> dict[str, Json]:
    return {pod["spec"]["nodeName"]: pod for pod in cluster.all("pod", SYSTEM, "-lapp=ovn-central") if pod["status"]["phase"] == "Running"}


def raft_status(cluster: Cluster, pod: Json, database: str) -> str:
    return run(cluster.exec_argv(pod, ["ovs-appctl", "-T3", f"-t/run/ovn/ovn{database}_db.ctl", "cluster/status", DATABASES[database]]))


def leader(cluster: Cluster, database: str) -> str:
    return next(node for node, pod in members(cluster).items() if "Role: leader" in raft_status(cluster, pod, database))


def new_pods(cluster: Cluster, nodes: Sequence[str]) -> float:
    """Seconds until a new Pod is ready on each of the *nodes*. The last node reaches them all."""
    began, names = time.monotonic(), {node: f"new-{uuid4().hex[:6]}" for node in nodes}
    pods = cluster.run_pods("default", *(pod_spec("default", name, node=node) for node, name in names.items()))
    seconds = time.monotonic() - began
    for pod in pods:
        cluster.on(nodes[-1], "ping", "-c1", "-i0.2", "-w120", pod.addresses["4"])
    cluster.delete("pod", *names.values(), namespace="default", wait=False)
    return round(seconds, 1)


@contextmanager
def churn(cluster: Cluster, nodes: Sequence[str]) -> Iterator[None]:
    """Fails if one of the Pods gets no network. The last ones are created before the block is left."""
    done, rounds = Event(), list[float]()

    def come_and_go() -> None:
        while not done.wait(1):
            rounds.append(new_pods(cluster, nodes))

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(come_and_go)
        try:
            yield
        finally:
            done.set()
        running.result()
    print(f"seconds until new Pods were ready: {[*rounds, new_pods(cluster, nodes)]}")


def await_clients(cluster: Cluster, database: str, faulty: str, seconds: float = BEFORE_THE_PROBE) -> None:
    """Prints the seconds from now until another member leads, and until each kind of client works again."""
    began, others = time.monotonic(), [pod for node, pod in members(cluster).items() if node != faulty]
    name = f"vpc-{uuid4().hex[:6]}"

    def sync(wait: str) -> bool:
        return not run(cluster.exec_argv(others[0], ["ovn-nbctl", "--no-leader-only", "-t2", f"--wait={wait}", "sync"]))

    def seconds_until(condition: Callable[[], bool], what: str) -> float:
        cluster.eventually(condition, what, seconds)
        return round(time.monotonic() - began, 1)

    cluster.create(custom("Vpc", name))
    conditions: dict[str, Callable[[], bool]] = {
        "leader": lambda: any("Role: leader" in raft_status(cluster, pod, database) for pod in others),
        "controller": lambda: name in run(cluster.exec_argv(others[0], ["ovn-nbctl", "--no-leader-only", "-t2", "lr-list"])),
        "ovn-northd": lambda: sync("sb"),
        "all nodes": lambda: sync("hv"),
    }
    with ThreadPoolExecutor(len(conditions)) as pool:
        print(database, json.dumps(dict(zip(conditions, pool.map(seconds_until, conditions.values(), conditions), strict=True))))
    cluster.delete("vpc", name, wait=False)


def check_healed(cluster: Cluster, count: int = 3) -> None:
    def all_know_each_other() -> bool:
        states = [raft_status(cluster, pod, database) for pod in members(cluster).values() for database in DATABASES]
        return [(state.count(" at ssl:"), "Leader: unknown" in state) for state in states] == [(count, False)] * 2 * count

    cluster.eventually(all_know_each_other, f"{count} members with a leader")
    cluster.kubectl("-n", SYSTEM, "rollout", "status", "deployment/ovn-central", "--timeout=180s")
    assert "by-hand" in cluster.northbound("ls-list")


def in_pod(command: str) -> Callable[[Cluster, str, str], object]:
    script = f"server=$(</run/ovn/ovn$0_db.pid); {command}"
    return lambda cluster, node, database: run(cluster.exec_argv(members(cluster)[node], ["bash", "-c", script, database]))


def on_node(command: str) -> Callable[[Cluster, str, str], object]:
    return lambda cluster, node, database: cluster.on(node, "sh", "-c", command)


FAULTS = {
    "killed": (in_pod(KILL), in_pod("kill -CONT $(</run/ovn/keeper)")),
    "frozen": (in_pod("kill -STOP $server"), in_pod("kill -CONT $server")),
    "cut off": (on_node(CUT), on_node("nft delete table inet cut")),
    "full disk": (on_node(f"cat /dev/zero >{FOLDER}/filler; true"), on_node(f"rm {FOLDER}/filler")),
}


@pytest.mark.parametrize("database", DATABASES)
@pytest.mark.parametrize("fault", FAULTS)
def test_the_leader_fails(cluster: Cluster, fault: str, database: str) -> None:
    (cause, repair), node = FAULTS[fault], leader(cluster, database)
    try:
        with churn(cluster, cluster.plan.nodes):
            cause(cluster, node, database)
            await_clients(cluster, database, node)
    finally:
        repair(cluster, node, database)
    check_healed(cluster)


def northd(cluster: Cluster, node: str, command: str) -> str:
    return run(cluster.exec_argv(members(cluster)[node], ["ovs-appctl", "-t/run/ovn/ovn-northd.ctl", command]))


def line_up_northds(cluster: Cluster, *nodes: str) -> None:
    """Makes them ask for the southbound lock in this order, so that the first is active."""
    for node in nodes:
        northd(cluster, node, "pause")
    for node in nodes:
        northd(cluster, node, "resume")
        northd(cluster, node, "status")  # by this answer it has sent its request
    cluster.eventually(lambda: "active" in northd(cluster, nodes[0], "status"), f"an active ovn-northd on {nodes[0]}")


def test_the_northd_that_is_next_in_line_is_cut_off(cluster: Cluster) -> None:
    """It gets the lock only when the leader has known for a while that its node is silent."""
    first = leader(cluster, "sb")
    silent, last = sorted(members(cluster).keys() - {first})
    line_up_northds(cluster, first, silent, last)

    def has_long_been_silent() -> bool:
        silences = re.findall(r"last msg (\d+) ms", raft_status(cluster, members(cluster)[first], "sb"))
        return max(map(int, silences)) > 20_000

    try:
        cluster.on(silent, "sh", "-c", CUT)
        cluster.eventually(has_long_been_silent, "several readiness probes of the leader")
        northd(cluster, first, "exit")
        await_clients(cluster, "sb", silent, seconds=BEFORE_THE_PROBE - 30)
    finally:
        cluster.on(silent, "nft", "delete table inet cut")
    check_healed(cluster)


def test_the_active_northd_is_cut_off(cluster: Cluster) -> None:
    """It holds a lock on the southbound leader, which is on another node."""
    first = leader(cluster, "sb")
    node, other = sorted(members(cluster).keys() - {first})
    line_up_northds(cluster, node, other, first)
    try:
        cluster.on(node, "sh", "-c", CUT)
        await_clients(cluster, "sb", node)
    finally:
        cluster.on(node, "nft", "delete table inet cut")
    check_healed(cluster)


def test_the_leading_controller_is_cut_off(cluster: Cluster) -> None:
    """It still reaches the API server, so it could keep its Lease."""
    node = cluster.pod(SYSTEM, cluster.get("lease", "kube-ovn-controller", SYSTEM)["spec"]["holderIdentity"]).node
    try:
        cluster.on(node, "sh", "-c", CUT)
        print(f"seconds until new Pods were ready: {new_pods(cluster, cluster.plan.nodes)}")
    finally:
        cluster.on(node, "nft", "delete table inet cut")
    check_healed(cluster)


def upgrade_without(cluster: Cluster, *dead: str) -> None:
    cluster.delete("node", *dead)
    install.run_helm(cluster.plan, "upgrade", install.RELEASE, str(install.CHART), "--reset-then-reuse-values", install.UNCHECKED)


def test_a_dead_master_is_replaced(cluster: Cluster) -> None:
    with churn(cluster, ["node1", "node2", "node4"]):
        power_off(cluster.plan, "node3")
        cluster.kubectl("label", "node", "node4", "kube-ovn/role=master")
        upgrade_without(cluster, "node3")
        cluster.eventually(lambda: set(members(cluster)) == {"node1", "node2", "node4"}, "a member on node4")
        check_healed(cluster)
        cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/ovs-ovn", "--timeout=300s")


def test_the_majority_is_lost(cluster: Cluster) -> None:
    dead = sorted(members(cluster).keys() - {"node1"})
    for node in dead:
        power_off(cluster.plan, node)
    with churn(cluster, ["node1"]):
        upgrade_without(cluster, *dead)
        cluster.kubectl("-n", SYSTEM, "rollout", "status", "deployment/ovn-central", "--timeout=300s")
    assert "by-hand" in run(cluster.exec_argv(members(cluster)["node1"], ["ovn-nbctl", "ls-list"]))
