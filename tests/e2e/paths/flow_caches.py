"""Keeps the test's own load from filling the flow caches of userspace switches: the limitation uncached-fragments.

A request leaves flows in the caches, for ten seconds. Thousands of requests at full speed would fill them.
"""

from __future__ import annotations

import re

from tests.e2e.cluster import SYSTEM, Cluster

REQUESTS_PER_BATCH = 200
CACHED_FLOWS = re.compile(r"\(current (\d+)\)")
MOST_FLOWS = 3000  # before a batch. The current limit is no guide: a switch divides it by the seconds that a revalidation took


def make_room(cluster: Cluster) -> None:
    """Empties each cache that has no room for a batch, instead of waiting until its flows expire."""
    for switch in cluster.all("pod", SYSTEM, "--selector=app=ovs"):
        if switch["spec"]["nodeName"] not in cluster.plan.containers:
            continue
        [flows] = CACHED_FLOWS.findall(cluster.in_container(switch, "ovs-appctl", "upcall/show"))
        if int(flows) > MOST_FLOWS:
            cluster.in_container(switch, "ovs-appctl", "revalidator/purge")
