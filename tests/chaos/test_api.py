"""An API server that refuses, loses, repeats, lags and is away: the end is as if it had not, and no address is given twice."""

from __future__ import annotations

import json
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator

import pytest

from tests.chaos.between import ApiProxy, Call, Cut, Loop, refusal
from tests.chaos.cluster import NAMESPACE, Cluster, until, watching
from tests.chaos.process import Zygote
from tests.chaos.rounds import PATIENCE, Rounds
from tests.chaos.scenario import AGAIN, CHANGE, COME, GO, IPS, PODS, all_routed, pod
from tests.chaos.side import Side

pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]


@pytest.fixture(scope="module")
def rounds(prepared: Cluster, a_zygote: Zygote, loop: Loop) -> Iterator[Rounds]:
    prepared.restore()
    side = Side("api", prepared.api, prepared.ovn, a_zygote)
    with side.open(loop), watching(prepared.api) as watch:
        yield Rounds(prepared, watch, side, [COME, CHANGE, AGAIN])


@pytest.fixture
def proxy(rounds: Rounds) -> Iterator[ApiProxy]:
    proxy = rounds.side.proxy
    rounds.watch.faults.clear()
    yield proxy
    calm = ApiProxy("", proxy._authority, proxy.gate)
    proxy.refuse, proxy.answered, proxy.event, proxy.delay = calm.refuse, calm.answered, calm.event, 0.0
    GO.act(rounds.cluster)  # of a test that failed
    if not rounds.side.alive:
        rounds.side.start()


class First:
    """True for the first *times* of each."""

    def __init__(self, times: int = 1) -> None:
        self._times, self.seen = times, Counter[str]()

    def __call__(self, what: str) -> bool:
        self.seen[what] += 1
        return self.seen[what] <= self._times


def test_conflicts(rounds: Rounds, proxy: ApiProxy) -> None:
    first = First()

    def refuse(call: Call) -> object:
        if call.write and not call.lease and first(call.method + call.path):
            return refusal(409, "Conflict", "the object has been modified; please apply your changes to the latest version")
        return None

    proxy.refuse = refuse  # type: ignore[assignment]
    rounds.once()
    assert len(first.seen) > 5


def test_too_many_requests(rounds: Rounds, proxy: ApiProxy) -> None:
    first = First()

    def refuse(call: Call) -> object:
        if not call.lease and call.query.get("watch") != "true" and first(call.method + call.path):
            return refusal(429, "TooManyRequests", "try again later", **{"Retry-After": "1"})
        return None

    proxy.refuse = refuse  # type: ignore[assignment]
    rounds.once()
    assert len(first.seen) > 5


def test_writes_whose_answers_are_lost(rounds: Rounds, proxy: ApiProxy) -> None:
    first = First()

    def answered(call: Call, body: bytes) -> bytes:
        if call.write and not call.lease and first(call.method + call.path):
            raise Cut
        return body

    proxy.answered = answered
    rounds.once()
    assert len(first.seen) > 5


EXPIRED = json.dumps(
    {"type": "ERROR", "object": {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "Expired", "code": 410}}
).encode()


def every(number: int, then: Callable[[bytes], list[bytes]]) -> Callable[[Call, bytes], list[bytes]]:
    """*then* happens to every *number*-th event of each kind, apart from Leases."""
    seen = Counter[str]()

    def event(call: Call, line: bytes) -> list[bytes]:
        seen[call.path] += 1
        return then(line) if not call.lease and seen[call.path] % number == 0 else [line]

    return event


def lose(line: bytes) -> list[bytes]:
    raise Cut


def test_watches_that_expire(rounds: Rounds, proxy: ApiProxy) -> None:
    """By an event, and when they are taken up."""
    first = First()

    def refuse(call: Call) -> object:
        if call.query.get("watch") == "true" and not call.lease and first(call.path):
            return refusal(410, "Expired", "too old resource version")
        return None

    proxy.refuse = refuse  # type: ignore[assignment]
    proxy.event = every(3, lambda line: [EXPIRED])
    proxy.break_all()
    rounds.once()


def test_events_that_are_lost_with_their_connection(rounds: Rounds, proxy: ApiProxy) -> None:
    proxy.event = every(3, lose)
    rounds.once()


def test_events_that_come_twice(rounds: Rounds, proxy: ApiProxy) -> None:
    last: dict[str, bytes] = {}

    def event(call: Call, line: bytes) -> list[bytes]:
        before = last.get(call.path, line)
        last[call.path] = line
        return [line, line, before]

    proxy.event = event
    rounds.once()


def test_pods_whose_first_event_is_never_told(rounds: Rounds, proxy: ApiProxy, cluster_of: Cluster) -> None:
    """No API server does this knowingly; the next event about the pod mends it."""
    proxy.event = lambda call, line: [] if call.path == "/api/v1/pods" and line.startswith(b'{"type":"ADDED"') else [line]
    cluster_of.make(PODS, pod("web-1"))
    time.sleep(0.3)
    cluster_of.patch(f"{PODS}/web-1", {"metadata": {"labels": {"seen": "now"}}})
    until(lambda: all_routed(cluster_of, rounds.watch), PATIENCE, rounds.side.running.tail)
    cluster_of.delete(f"{PODS}/web-1")
    until(lambda: all_routed(cluster_of, rounds.watch), PATIENCE, rounds.side.running.tail)


def test_what_is_gone_already_is_asked_for_once(rounds: Rounds, proxy: ApiProxy, cluster_of: Cluster) -> None:
    """Somebody deletes an IP object, and no event tells of it. When its pod goes, there is nothing to delete, and nobody insists."""
    cluster_of.make(PODS, pod("web-2"))
    until(lambda: all_routed(cluster_of, rounds.watch), PATIENCE, rounds.side.running.tail)
    path = f"{IPS}/web-2.{NAMESPACE}"
    proxy.event = lambda call, line: [] if call.path == IPS and b'"DELETED"' in line else [line]
    cluster_of.delete(path)
    began = len(proxy.calls)
    cluster_of.delete(f"{PODS}/web-2")

    def deletions() -> int:
        return sum(call.path == path and call.method == "DELETE" for call in proxy.calls[began:])

    until(deletions, PATIENCE, rounds.side.running.tail)
    time.sleep(0.5)
    assert deletions() == 1


@pytest.fixture
def cluster_of(rounds: Rounds) -> Cluster:
    return rounds.cluster


def test_lists_from_the_past(rounds: Rounds, proxy: ApiProxy) -> None:
    """A server that lags behind answers a list with what was there before the pods came. No port goes for that."""
    old: dict[str, bytes] = {}
    told = Counter[str]()

    def answered(call: Call, body: bytes) -> bytes:
        if not call.what.startswith("list") or call.lease:
            return body
        told[call.path] += 1
        return old.setdefault(call.path, body) if told[call.path] % 2 else body

    proxy.answered = answered
    proxy.event = every(5, lambda line: [EXPIRED])
    for path in ("/api/v1/pods", "/apis/kubeovn.io/v1/ips", "/apis/kubeovn.io/v1/subnets"):
        old[path] = rounds.cluster.api.request("GET", path)
    began = len(rounds.side.relay.transactions)
    rounds.once()
    assert any(told[path] > 1 for path in old), told
    made = [op["uuid"] for _, ops in rounds.side.relay.transactions[began:] for op in ops if op["op"] == "insert"]
    twice = [uuid for uuid, count in Counter(made).items() if count > 1]
    print(f"\nlists answered from the past: {dict(told)}; rows made twice: {len(twice)}")


def test_an_outage(rounds: Rounds, proxy: ApiProxy, loop: Loop) -> None:
    """In the middle of work; 30 s with ``OVNLOOM_TESTS=full``."""
    seconds = 30
    came_back: list[float] = []

    def outage() -> None:
        time.sleep(0.1)
        loop.call(proxy.set_down(True))
        time.sleep(seconds)
        loop.call(proxy.set_down(False))
        came_back.append(time.monotonic())

    thread = threading.Thread(target=outage)
    thread.start()
    COME.act(rounds.cluster)
    thread.join()
    until(lambda: all_routed(rounds.cluster, rounds.watch), 60, rounds.side.running.tail)
    print(f"\nafter {seconds} s without an API server all pods were routed in {time.monotonic() - came_back[0]:.1f} s")
    for step in (CHANGE, AGAIN):
        step.act(rounds.cluster)
        until(lambda step=step: step.done(rounds.cluster, rounds.watch), PATIENCE, rounds.side.running.tail)  # type: ignore[misc]
    rounds.come, come = [], rounds.come
    rounds.once()
    rounds.come = come


def test_a_slow_server(rounds: Rounds, proxy: ApiProxy) -> None:
    proxy.delay = 0.4
    rounds.once()
