"""Two controllers: how long nobody leads, what the next one has to ask for, and that the one before keeps silent."""

from __future__ import annotations

import signal
import time

import pytest

from tests.chaos.between import Loop
from tests.chaos.cluster import Cluster, Watch, until
from tests.chaos.conftest import Sides
from tests.chaos.scenario import LONE, PODS, all_routed, booted, pod
from tests.chaos.side import Side

pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]

PATIENCE = 120.0  # seconds, on a busy machine; the promises are 5 s and 1 s, and the figures are printed


def two(cluster: Cluster, watch: Watch, side: Sides) -> tuple[Side, Side]:
    """The first leads and has worked, the second is warm."""
    first, second = side("first"), side("second")
    first.start()
    until(lambda: booted(cluster, watch), PATIENCE, first.running.tail)
    second.warm()
    LONE.act(cluster)
    until(lambda: all_routed(cluster, watch), PATIENCE, first.running.tail)
    assert first.leading and not second.leading and not second.gate.log
    return first, second


def next_pod(cluster: Cluster, watch: Watch, name: str, began: float, second: Side) -> float:
    """Makes a pod that only the next leader can serve. Returns the seconds from *began* to its annotations."""
    uid = cluster.make(PODS, pod(name, 1))["metadata"]["uid"]
    until(lambda: uid in watch.routed, PATIENCE, second.running.tail)
    return watch.routed[uid] - began


def lists(side: Side, since: float) -> list[str]:
    """What *side* has listed since then, apart from the Lease and from kinds that do not exist (it asks for them again and again).

    A list of Subnets belongs to the new pod: that no Subnet claims its namespace says only a cache that is as new as the pod.
    """
    found = [call.what for call in side.proxy.calls if call.at > since and call.what.startswith(("list", "get")) and not call.lease]
    absent = (".policy.networking.k8s.io", ".kubevirt.io", ".k8s.cni.cncf.io", ".metallb.io")
    return [what for what in found if not what.endswith(absent) and what != "list subnets.kubeovn.io"]


def served(side: Side, name: str) -> bool:
    return any(call.path == f"{PODS}/{name}" for call in side.proxy.calls)


def test_a_killed_leader_is_followed(cluster: Cluster, watch: Watch, side: Sides) -> None:
    first, second = two(cluster, watch, side)
    began = time.monotonic()
    first.kill()
    gap = next_pod(cluster, watch, "late", began, second)
    print(f"\nSIGKILL: the next leader's first pod was routed after {gap:.2f} s")
    assert served(second, "late")
    assert lists(second, began) == [], "a warm follower has nothing to ask"


def test_a_leader_without_the_database_hands_over(cluster: Cluster, watch: Watch, side: Sides, loop: Loop) -> None:
    first, second = two(cluster, watch, side)
    loop.call(second.reach_database(False))
    loop.call(first.reach_database(False))
    time.sleep(7)  # longer than an offer and a request take; that nothing happens has no event
    assert not first.said("a standby is"), "the standby could do no better"
    loop.call(second.reach_database(True))
    next_pod(cluster, watch, "late", time.monotonic(), second)
    assert served(second, "late") and first.alive


def test_a_rolling_update_hands_over(cluster: Cluster, watch: Watch, side: Sides) -> None:
    first, second = two(cluster, watch, side)
    began = time.monotonic()
    first.running.signal(signal.SIGTERM)
    gap = next_pod(cluster, watch, "late", began, second)
    print(f"\nSIGTERM: the next leader's first pod was routed after {gap:.2f} s")
    assert first.said("lease.released") and served(second, "late"), "nobody waits for the end of the Lease"
    assert lists(second, began) == [], "a warm follower has nothing to ask"
    first.running.wait()


@pytest.mark.parametrize("busy", [False, True], ids=["idle", "busy"])
def test_a_frozen_leader_wakes_and_writes_nothing(cluster: Cluster, watch: Watch, side: Sides, busy: bool) -> None:
    """*busy*: it is frozen in the middle of its work, with pods to publish."""
    first, second = two(cluster, watch, side)
    for number in range(12 if busy else 0):
        cluster.make(PODS, pod(f"many-{number}", number % 2))
    first.running.signal(signal.SIGSTOP)
    frozen = time.monotonic()
    gap = next_pod(cluster, watch, "late", frozen, second)
    until(lambda: all_routed(cluster, watch), PATIENCE, second.running.tail)
    for number in range(3):  # what the sleeper will hear of when it wakes
        cluster.make(PODS, pod(f"later-{number}", number % 2))
    calls, transactions, commits = len(first.proxy.calls), len(first.relay.transactions), len(first.gate.log)
    first.running.signal(signal.SIGCONT)
    until(lambda: first.said("lease.left"), PATIENCE, first.running.tail)
    time.sleep(2.0)
    writes = [call for call in first.proxy.calls[calls:] if call.write and call.status < 300]  # the server refuses what was being sent
    print(f"\nSIGSTOP: followed after {gap:.2f} s; after SIGCONT the first one sent {len(writes)} writes")
    assert not writes, writes
    assert len(first.relay.transactions) == transactions
    assert len(first.gate.log) == commits
    assert second.leading and first.alive
    until(lambda: all_routed(cluster, watch), PATIENCE, second.running.tail)


def test_a_write_that_arrives_after_the_next_leaders_replaces_nothing(cluster: Cluster, watch: Watch, side: Sides, loop: Loop) -> None:
    first, second = two(cluster, watch, side)
    loop.call(pause(first, True))
    uid = cluster.make(PODS, pod("slow", 0))["metadata"]["uid"]
    until(lambda: served(first, "slow"), PATIENCE, first.running.tail)
    first.running.signal(signal.SIGSTOP)
    until(lambda: uid in watch.routed, PATIENCE, second.running.tail)
    late = next(call for call in first.proxy.calls if call.path == f"{PODS}/slow")
    loop.call(pause(first, False))
    until(lambda: late.status, PATIENCE)
    first.running.signal(signal.SIGCONT)
    assert late.status in (409, 422)


async def pause(side: Side, on: bool) -> None:
    """Whether the writes of *side* wait on their way to the API server."""
    (side.proxy.writes_pass.clear if on else side.proxy.writes_pass.set)()
