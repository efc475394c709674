"""The annotations latency, jitter and loss, with the kernel's netem and real packets."""

from __future__ import annotations

import asyncio
import re

import pytest

from tests.agent.conftest import a_node, bed, netns
from tests.agent.node import sh
from tests.agent.test_on_a_node import eventually
from tests.agent.test_pod_state import Pair, pair, qdisc

__all__ = ["a_node", "bed", "netns", "pair"]
pytestmark = pytest.mark.kernel


async def round_trips(pair: Pair, count: int) -> list[float]:
    """Milliseconds, of the pings from the second Pod to the first that were answered."""
    words = ("nsenter", f"--net={pair.two}", "ping", "-n", "-c", str(count), "-i", "0.01", "-W", "2", "10.16.0.5")
    return [float(time) for time in re.findall(r"time=([\d.]+) ms", await asyncio.to_thread(sh, *words, check=False))]


async def test_packets_are_delayed_and_lost_until_the_annotations_go(pair: Pair) -> None:
    assert len(await round_trips(pair, 5)) == 5
    pair.bed.pod(latency="300", jitter="100")
    await eventually(lambda: re.search(r"delay 300ms +100ms", qdisc()), "the delay")
    delayed = await round_trips(pair, 20)
    assert len(delayed) == 20 and min(delayed) >= 200
    pair.bed.pod(loss="50")
    await eventually(lambda: "loss 50%" in qdisc() and "delay" not in qdisc(), "the loss")
    assert 15 < len(await round_trips(pair, 100)) < 85
    pair.bed.pod()
    await eventually(lambda: "netem" not in qdisc(), "the end of netem")
    assert len(await round_trips(pair, 20)) == 20
