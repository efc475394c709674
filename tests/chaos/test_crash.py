"""The controller ends at its k-th write to the API server or to the database: what is there in the end is as if it had not."""

from __future__ import annotations

import itertools
import time
from typing import get_args

import pytest

from tests.chaos.cluster import Cluster, Watch, until
from tests.chaos.conftest import Sides
from tests.chaos.gate import When
from tests.chaos.rounds import PATIENCE, Rounds, quiet, settle
from tests.chaos.scenario import AGAIN, CHANGE, COME, LONE, all_routed, booted
from tests.thorough import FULL

pytestmark = [pytest.mark.kube, pytest.mark.ovn]
STRIDE = 1 if FULL else 3  # odd, so that crashes before and after a write take turns


class Sweep(Rounds):
    def crash(self, number: int, when: When, *, absent: bool) -> bool:
        """One round with a crash at that write. Answers whether it came to it."""
        self.side.gate.arm(number, when, self.side.running.kill)
        self.once(absent=absent)
        return self.side.gate.fired is not None

    def every(self) -> None:
        began, rounds = time.monotonic(), 0
        fired: dict[str, int] = {}
        points = list(itertools.product(range(1, self.writes + 1), get_args(When)))
        for number, when in points[::STRIDE]:
            rounds += 1
            if self.crash(number, when, absent=number % 2 == 0):
                assert self.side.gate.fired
                fired[self.side.gate.fired.what] = fired.get(self.side.gate.fired.what, 0) + 1
        crashes = sum(fired.values())
        print(f"\n{crashes} crashes of {rounds} rounds over {self.writes} writes in {time.monotonic() - began:.0f} s: {fired}")
        assert crashes >= 0.6 * rounds  # batches are not the same each time, so the last writes may not come


def test_every_write_of_a_pods_life(cluster: Cluster, watch: Watch, side: Sides) -> None:
    sweep = Sweep(cluster, watch, side(), [LONE])
    sweep.every()


@pytest.mark.on_demand
def test_writes_of_a_days_work(cluster: Cluster, watch: Watch, side: Sides) -> None:
    """Pods, a policy and a Service come, change and go."""
    sweep = Sweep(cluster, watch, side(), [COME, CHANGE, AGAIN])
    sweep.every()


@pytest.mark.on_demand
def test_writes_of_the_first_start(cluster: Cluster, watch: Watch, side: Sides) -> None:
    """On an empty database, with pods that wait already."""
    one = side()

    def first_start(number: int, when: When) -> None:
        cluster.restore()
        COME.act(cluster)
        one.gate.arm(number, when, lambda: one.running.kill())
        one.start()
        until(lambda: not one.alive or all_booted(), PATIENCE, one.running.tail)
        if not one.alive:
            assert one.gate.fired, one.running.tail()
            one.start()
        until(all_booted, PATIENCE, one.running.tail)

    def all_booted() -> bool:
        return booted(cluster, watch) and all_routed(cluster, watch)

    first_start(0, "before")
    quiet(one)
    wanted, writes = cluster.state(), len(one.gate.log)
    one.kill()
    fired = 0
    numbers = range(1, writes + 1)
    for number, when in itertools.product(numbers, ("before", "after")):
        first_start(number, when)  # type: ignore[arg-type]  # mypy makes a str of the Literal
        settle(cluster, one, wanted)
        fired += one.gate.fired is not None
        one.kill()
    print(f"\n{fired} crashes over {writes} writes")
    assert fired > 0.8 * 2 * len(numbers)
