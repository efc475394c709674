"""What the plugin flows costs two Pods of one node, under a policy. It measures with and without the sampler, in turns.

./loom test node tests/bench/flows_cost.py -s      # `kernel` in place of `node` takes the kernel's datapath
"""

from __future__ import annotations

import asyncio
import re
import sys
from statistics import median, quantiles

import pytest

from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.conftest import IN_GUEST
from tests.functional.flows.test_sampling import Observed, observed
from tests.plugins.acl.words import network_policy

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
ROUNDS, SECONDS = 12, 2
RATE = 1 if IN_GUEST else 20  # an emulated guest opens too few connections to get far beyond the default
SERVER = """
import socket, threading
short, long = (socket.create_server(("", port), backlog=4096) for port in (80, 81))
def drain(client):
    while client.recv(1 << 20): pass
def streams():
    while True: threading.Thread(target=drain, args=long.accept()[:1]).start()
threading.Thread(target=streams).start()
print(flush=True)
while True: short.accept()[0].close()
"""
# The first 250 connections use up the burst of the meters.
CLIENT = """
import socket, sys, time
def ask():
    with socket.create_connection((sys.argv[1], 80), 20) as client: client.recv(1)
def rate(step, most=10**9, seconds=float(sys.argv[2])):
    began, count = time.monotonic(), 0
    while count < most and time.monotonic() < began + seconds:
        step(); count += 1
    return count / (time.monotonic() - began)
first, later = rate(ask, 250, 30), rate(ask)
stream, block = socket.create_connection((sys.argv[1], 81), 20), bytes(125_000)
print(first, later, rate(lambda: stream.sendall(block)))
"""
FIGURES = ("connections a second while each is sampled", "connections a second beyond the rate", "Mbit/s")


async def start(seen: Observed, name: str, *words: str) -> asyncio.subprocess.Process:
    return await asyncio.create_subprocess_exec("nsenter", f"--net={seen.live.spaces[name]}", sys.executable, "-Sc", *words, stdout=-1)


def recomputes(seen: Observed) -> int:
    stats = seen.node.run("ovn-appctl", "-t", str(next(seen.node.home.glob("ovn-northd.*.ctl"))), "inc-engine/show-stats")
    return sum(map(int, re.findall(r"Node: (?:northd|lflow)\n- recompute: +(\d+)", stats)))


def misses(seen: Observed) -> int:
    """Packets for which the datapath had no flow."""
    return int(re.findall(r"missed:(\d+)", seen.node.run("ovs-appctl", "-t", seen.node.control_socket, "dpctl/show"))[0])


async def test_cost(bed: Bed) -> None:
    async with observed(bed, RATE) as seen:
        await seen.apply(network_policy("http", "d", ingress=[{"from": [{"podSelector": {}}], "ports": [{"port": 80}, {"port": 81}]}]))
        before = recomputes(seen)
        await seen.apply(pod("another", "d", "node1"))
        assert before and recomputes(seen) == before, "a new Pod has cost ovn-northd a recompute"

        server, results = await start(seen, "db", SERVER), {True: list[list[float]](), False: []}
        try:
            assert server.stdout and await server.stdout.readline()
            for sampling in (True, False, False, True) * (ROUNDS // 2):
                seen.tasks[0].cancel()
                await asyncio.wait([seen.tasks[0]])
                if sampling:
                    seen.tasks[0] = asyncio.create_task(seen.sampler.run())
                seen.node.run("ovs-appctl", "-t", seen.node.control_socket, "dpctl/flush-conntrack")
                await asyncio.sleep(1)  # not measured: the switch revalidates its cache
                total, missed = seen.collector.total, misses(seen)
                output, _ = await (await start(seen, "web", CLIENT, seen.live.address("db"), str(SECONDS))).communicate()
                assert output and (seen.collector.total > total or not sampling)
                results[sampling].append([*map(float, output.split()), misses(seen) - missed])
        finally:
            server.kill()
        for number, figure in enumerate(FIGURES):
            on, off = ([result[number] for result in results[sampling]] for sampling in (True, False))
            low, middle, high = quantiles(one / other - 1 for one, other in zip(on, off, strict=True))
            print(f"COST {figure}: {median(off):.0f} without; with flows {middle:+.1%} (quartiles {low:+.1%}, {high:+.1%})")
        with_flows, without = (median(result[-1] for result in results[sampling]) for sampling in (True, False))
        print(f"COST datapath misses in a round: {without:.0f} without; with flows {with_flows:.0f}")
