"""A northbound server that loses transactions or their answers, is slow, takes no writes or dies: the end is as if it had not."""

from __future__ import annotations

import json
import signal
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.chaos import northbound
from tests.chaos.between import Loop, Relay
from tests.chaos.cluster import Cluster, until, watching
from tests.chaos.process import Zygote
from tests.chaos.rounds import PATIENCE, Rounds
from tests.chaos.scenario import AGAIN, CHANGE, COME, GO, all_routed
from tests.chaos.side import Side

pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]


@pytest.fixture(scope="module")
def rounds(prepared: Cluster, a_zygote: Zygote, loop: Loop) -> Iterator[Rounds]:
    prepared.restore()
    side = Side("ovsdb", prepared.api, prepared.ovn, a_zygote)
    with side.open(loop), watching(prepared.api) as watch:
        yield Rounds(prepared, watch, side, [COME, CHANGE, AGAIN])


@pytest.fixture
def relay(rounds: Rounds) -> Iterator[Relay]:
    relay = rounds.side.relay
    rounds.watch.faults.clear()
    yield relay
    relay.transact, relay.delay = lambda operations: "", 0.0
    GO.act(rounds.cluster)  # of a test that failed


def every(number: int, verdict: Any) -> Callable[[list[Any]], Any]:
    seen = 0

    def transact(operations: list[Any]) -> Any:
        nonlocal seen
        seen += 1
        return verdict if seen % number == 0 else ""

    return transact


@pytest.mark.parametrize("verdict", ["lose", "lose answer"])
def test_connections_that_break_in_a_transaction(rounds: Rounds, relay: Relay, verdict: str) -> None:
    relay.transact = every(3, verdict)
    rounds.once()


def test_a_slow_server(rounds: Rounds, relay: Relay) -> None:
    relay.delay = 0.5
    rounds.once()


def during(rounds: Rounds, trouble: Callable[[], None]) -> None:
    """All comes while there is *trouble*; then a whole round without."""
    thread = threading.Thread(target=trouble)
    thread.start()
    COME.act(rounds.cluster)
    thread.join()
    until(lambda: all_routed(rounds.cluster, rounds.watch), PATIENCE, rounds.side.running.tail)
    for step in (CHANGE, AGAIN):
        step.act(rounds.cluster)
        until(lambda step=step: step.done(rounds.cluster, rounds.watch), PATIENCE, rounds.side.running.tail)  # type: ignore[misc]  # a default binds it
    rounds.come, come = [], rounds.come
    rounds.once()
    rounds.come = come


def warnings(cluster: Cluster) -> list[str]:
    return [event["message"] for event in cluster.items("/api/v1/events") if event["type"] == "Warning"]


def test_a_server_that_takes_no_writes(rounds: Rounds, relay: Relay) -> None:
    """A real one, that was made another one's backup. No object is blamed for it, and it is not asked a hundred times a second."""
    ovn = rounds.cluster.ovn
    before = warnings(rounds.cluster)

    def backup() -> None:
        ovn.appctl("nb", "ovsdb-server/set-active-ovsdb-server", ovn.remote("active"))
        ovn.appctl("nb", "ovsdb-server/connect-active-ovsdb-server")
        answer = northbound.call(ovn.socket("nb"), "transact", northbound.DATABASE, {"op": "delete", "table": "Meter", "where": []})
        assert "read only" in json.dumps(answer), answer
        began = len(relay.transactions)
        time.sleep(4)
        asked.append(len(relay.transactions) - began)
        ovn.appctl("nb", "ovsdb-server/disconnect-active-ovsdb-server")

    asked: list[int] = []
    ovn.run("cp", f"{ovn.home}/nb.db", f"{ovn.home}/active.db")
    ovn.serve("active")
    try:
        during(rounds, backup)
    finally:
        ovn.end("active")
    print(f"\nin 4 s a read-only server was asked for {asked[0]} transactions")
    assert 0 < asked[0] < 12
    assert warnings(rounds.cluster) == before


@pytest.mark.parametrize("sign", [signal.SIGTERM, signal.SIGKILL])
def test_a_server_that_is_started_again(rounds: Rounds, relay: Relay, sign: int) -> None:
    ovn = rounds.cluster.ovn

    def restart() -> None:
        time.sleep(0.05)
        ovn.end("nb", sign)
        time.sleep(1)
        ovn.serve("nb")

    during(rounds, restart)
