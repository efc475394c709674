"""A burst of Pods is served in order, and does not hold up another Namespace."""

from __future__ import annotations

import random

from ovnloom.core.base.fair_queue import SHARE, FairQueue
from ovnloom.sdk.testing import cluster_with, pod
from tests.plugins.acl.words import namespace, rendered, subnet

BURST = 600


def test_each_lane_keeps_its_order_and_loses_nothing() -> None:
    chance, queue, lanes = random.Random(1), FairQueue[int](), {lane: list[int]() for lane in range(3)}
    for step in range(20_000):
        item, dice = chance.randrange(1500), chance.random()
        if dice < (0.2 if step // 2000 % 2 else 0.8):
            queue.add(item, str(item % 3))
            lanes[item % 3] += [] if item in lanes[item % 3] else [item]
        elif dice > 0.9:
            queue.discard(item)
            lanes[item % 3] = [other for other in lanes[item % 3] if other != item]
        elif queue:
            first = queue.take()
            assert first == lanes[first % 3].pop(0)
        assert len(queue) == sum(map(len, lanes.values()))


def test_a_single_pod_is_rendered_and_published_before_most_of_a_burst() -> None:
    world, burst = cluster_with(), [f"p{number}" for number in range(BURST)]
    world.apply(namespace("busy"), namespace("calm"), subnet(cidrBlock="10.30.0.0/16", namespaces=["busy", "calm"]))
    for name in burst:
        world.put(pod(name, "busy"))
    with rendered(world) as keys:
        world.apply(pod("single", "calm"))
    published = [write.key.name for write in world.writes if write.key.resource == "pods"]
    assert [key.name for key in keys if key.resource == "pods"].index("single") == SHARE
    assert published.index("single") == SHARE // 2  # a Pod takes two writes
    assert [name for name in published if name != "single"] == burst
