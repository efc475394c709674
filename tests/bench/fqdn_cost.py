"""How long rules by DNS name delay a response, and how long it would take if each address went through an address set of OVN.

./loom test node tests/bench/fqdn_cost.py -s      # `kernel` in place of `node` takes the kernel's datapath
"""

from __future__ import annotations

import asyncio
import re
import sys
import time
from statistics import quantiles

import pytest

from ovnloom.sandbox.internet import BLOCKS
from ovnloom.sdk import flow_monitor, ovn
from ovnloom.sdk.flow_monitor import Pattern, Update
from tests.agent.conftest import Bed, a_node, bed
from tests.functional.acl.domains_site import RESOLVER, DomainsSite, domains_site, policy

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
QUERIES = 300
# Each query has a new socket, as with the C library. It prints the milliseconds of each.
CLIENT = """
import socket, sys, time
query = bytes.fromhex("000001000001000000000000") + bytes([len(sys.argv[2])]) + sys.argv[2].encode() + b"\\4test\\0\\0\\1\\0\\1"
for _ in range(int(sys.argv[3])):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(20)
        began = time.perf_counter()
        client.sendto(query, (sys.argv[1], 53))
        client.recv(512)
        print(1000 * (time.perf_counter() - began))
    time.sleep(0.02)
"""


async def lookups(site: DomainsSite, client: str, label: str) -> list[float]:
    argv = ["nsenter", f"--net={site.live.spaces[client]}", sys.executable, "-Sc", CLIENT, RESOLVER[4], label, str(QUERIES)]
    output, _ = await (await asyncio.create_subprocess_exec(*argv, stdout=asyncio.subprocess.PIPE)).communicate()
    return [float(line) for line in output.split()]


class NewFlows:
    def __init__(self) -> None:
        self.added = asyncio.Event()

    def update(self, update: Update) -> None:
        if update.event == flow_monitor.ADDED and update.exact("ipv4_dst"):
            self.added.set()

    def settled(self) -> None:
        """Needs no whole change."""


async def through_an_address_set(site: DomainsSite) -> list[float]:
    """Returns the milliseconds from a write to the northbound database to the flow in the switch. No API server is in the way."""
    databases, flows = site.live.ovn.ovn, NewFlows()
    databases.nbctl("create", "Address_Set", "name=central", "addresses=192.0.2.1")
    databases.nbctl("--wait=hv", "acl-add", "blue", "from-lport", "1", "ip4.dst == $central", "allow-related")

    async def follow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await flow_monitor.follow("bench", [Pattern({"eth_type": 0x0800})], lambda _: flows, reader, writer)

    site.running.append(asyncio.create_task(flow_monitor.stay_connected(site.node.home, "bench", follow)))
    times = []
    for host in range(QUERIES):
        await asyncio.sleep(0.05)
        flows.added.clear()
        mutation = ["addresses", "insert", str(BLOCKS[4][60_000 + host])]
        operation = {"op": "mutate", "table": "Address_Set", "where": [["name", "==", "central"]], "mutations": [mutation]}
        began = time.perf_counter()
        await ovn.transact(databases.remote("nb"), "OVN_Northbound", [operation], None)
        await flows.added.wait()
        times.append(1000 * (time.perf_counter() - began))
    return times


def northd_runs(site: DomainsSite) -> int:
    stats = site.node.run("ovn-appctl", "-t", str(next(site.node.home.glob("ovn-northd.*.ctl"))), "inc-engine/show-stats")
    return sum(map(int, re.findall(r"Node: (?:northd|lflow|sync_to_sb_addr_set)\n- recompute: +(\d+)\n", stats)))


def report(what: str, times: list[float]) -> None:
    percentiles = quantiles(times, n=100)
    print(f"COST {what}: median {percentiles[49]:.2f} ms, p90 {percentiles[89]:.2f} ms, p99 {percentiles[98]:.2f} ms")


async def test_cost(bed: Bed) -> None:
    async with domains_site(bed) as site:
        await site.start_service()
        await site.apply(policy("*.test:443"))
        before = northd_runs(site)
        report("a lookup without such a policy", await lookups(site, "other", "fixed"))
        report("a lookup with a known address", await lookups(site, "web", "fixed"))
        report("a lookup with a new address", await lookups(site, "web", "new"))
        assert sum("table=237" in flow for flow in site.flows()) == QUERIES + 1
        assert before and northd_runs(site) == before
        report("an address through an address set", await through_an_address_set(site))
