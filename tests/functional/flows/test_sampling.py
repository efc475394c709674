"""Real packets through OVN become flows with names. It runs with both datapaths."""

from __future__ import annotations

import asyncio
import re
import socket
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from itertools import count
from typing import Any

import msgspec
import pytest
from prometheus_client import CollectorRegistry

from ovnloom.cli.kubectl_ko.flows import flow_line
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.security_group import GROUPS_ANNOTATION
from ovnloom.plugins.flows import naming, taps
from ovnloom.plugins.flows.collector import Collector
from ovnloom.plugins.flows.metrics import Metrics
from ovnloom.plugins.flows.rules import Rules
from ovnloom.plugins.flows.sampler import Sampler
from ovnloom.sdk.kubernetes import Caches
from ovnloom.sdk.names import LOGICAL_SWITCH
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.functional.gateway.live import NODE_IPS, OUTSIDE, PORT, live_cluster
from tests.functional.nat.test_ways import Site, answer_to
from tests.plugins.acl.words import admin_policy, namespace, network_policy, security_group
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.underlay.objects import manifest

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
PATIENCE = 60.0
UDP = [{"protocol": "UDP", "port": PORT}]
RATE = 20


class Observed:
    """A node with a sampler, whose reports go straight to a collector."""

    def __init__(self, site: Site, tasks: asyncio.TaskGroup, rate: int) -> None:
        self.site, self.live, self.node = site, site.live, site.live.bed.node
        self.caches, rules = Caches(naming.KINDS), Rules(self.live.ovn.ovn.remote("nb"), self.live.ovn.ovn.remote("sb"), None)
        self.collector = Collector(naming.Naming(self.caches, rules), Metrics(10, CollectorRegistry()), 1000)
        self.sampler = Sampler(rate, self.node.home, self.node.home)
        self.tasks = [tasks.create_task(job) for job in (self.sampler.run(), rules.run(), self.collector.run(), self._report())]

    async def _report(self) -> None:
        while True:
            self.collector.take("node1", await self.sampler.report())

    async def apply(self, *manifests: Any) -> None:
        await self.live.apply(*manifests)
        for kind in naming.KINDS:
            held = msgspec.json.encode(self.live.ovn.world.caches[kind.resource].all())
            self.caches[kind].replace(msgspec.json.decode(held, type=list[kind.struct]), 0, reset=True)

    async def expect(self, sender: str, target: str, port: int, line: str, kind: int = socket.SOCK_DGRAM, source: str = "") -> None:
        """Opens connections until `kubectl ko flows` would print *line*: a new rule is tapped a moment after it works."""
        before = self.collector.total
        for attempt in count():
            with await self.site.socket(sender, socket.AF_INET6 if ":" in target else socket.AF_INET, kind) as client, suppress(OSError):
                client.bind((source, 0))
                client.connect((target, port))
                client.send(b"?")
            await self.collector.changes.after(self.collector.changes.count, 1.0)
            seen = {
                re.sub(r"( \(\d+ times\))?\s+", " ", flow_line(msgspec.to_builtins(one))[10:] + " ") for one in self.collector.after(before)
            }
            if f"{line} " in seen:
                return
            assert attempt < 30, seen

    def ofctl(self, command: str, *words: str) -> str:
        return self.node.run("ovs-ofctl", "-OOpenFlow15", command, f"unix:{self.node.home}/br-int.mgmt", *words)


@asynccontextmanager
async def observed(bed: Bed, rate: int = RATE) -> AsyncIterator[Observed]:
    async with live_cluster(bed, AclPlugin) as live, AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
        made = Observed(Site(live, stack), tasks, rate)
        notes = {"ovn.kubernetes.io/port_security": "true"}
        await made.apply(namespace("d"), manifest("Subnet", "blue", cidrBlock="10.65.0.0/24,fd00:65::/64", namespaces=["d"]))
        await made.apply(*(pod(name, "d", "node1", labels={"app": name}, annotations=notes) for name in ("web", "db")))
        backends = piece(endpoint(live.address("db"), "db", node="node1"), of="db", namespace="d", ports=UDP)
        await made.apply(service("db", "d", ports=[{"protocol": "UDP", "port": 53}]), backends)
        await made.site.serve("db")
        await made.expect("web", live.address("db"), PORT, "allowed d/web -> d/db 4000/udp")
        yield made
        for task in made.tasks:
            task.cancel()


async def eventually(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(PATIENCE):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.1)


async def test_each_verdict_names_its_cause(bed: Bed) -> None:
    async with observed(bed) as seen:
        db, db6 = seen.live.address("db"), seen.live.address("db", 6)
        await seen.expect("web", db6, 81, "allowed d/web -> d/db 81/tcp6", socket.SOCK_STREAM)
        await seen.expect("web", OUTSIDE[0], 82, "allowed d/web -> 192.0.2.9 82/udp")
        await seen.expect("db", "10.96.0.10", 53, "allowed d/db -> d/db 4000/udp via svc/d/db:53")

        name = "only-the-front-end-may-talk-to-the-database-of-the-shop"  # too long for the name of an ACL
        await seen.apply(
            network_policy(name, "d", podSelector={"matchLabels": {"app": "db"}}, ingress=[{"ports": [{"port": 1}]}, {"ports": UDP}]),
            network_policy("out", "d", policyTypes=["Egress"], egress=[{"to": [{"podSelector": {}}]}]),
            admin_policy(
                ingress=[{"action": "Deny", "from": [{"namespaces": {}}], "ports": [{"portNumber": {"protocol": "UDP", "port": 23}}]}]
            ),
            service("empty", "d", clusterIP="10.96.0.11"),
        )
        rules = f"NetworkPolicy d/out spec.egress[0], NetworkPolicy d/{name} spec.ingress[1]"
        await seen.expect("web", "10.96.0.10", 53, f"allowed d/web -> d/db 4000/udp via svc/d/db:53 {rules}")
        assert await answer_to(await seen.site.flow("web", "10.96.0.10", 53))
        await seen.expect("web", db6, 83, f"dropped d/web -> d/db 83/udp6 NetworkPolicy d/{name}: no ingress rule allows it")
        await seen.expect("web", OUTSIDE[0], 84, "dropped d/web -> 192.0.2.9 84/udp NetworkPolicy d/out: no egress rule allows it")
        await seen.expect("web", db, 23, "dropped d/web -> d/db 23/udp AdminNetworkPolicy strict spec.ingress[0]")
        await seen.expect("web", "10.96.0.11", 80, "dropped d/web -> svc/d/empty 80/tcp no endpoints", socket.SOCK_STREAM)
        await seen.apply(service("sql", "d", clusterIP="10.96.0.12"), piece(endpoint(db, "db", node="node1"), of="sql", namespace="d"))
        routed = f"dropped d/web -> d/db 8080/tcp via svc/d/sql:80 NetworkPolicy d/{name}: no ingress rule allows it"
        await seen.expect("web", "10.96.0.12", 80, routed, socket.SOCK_STREAM)  # reaching the router is no arrival

        sh("nsenter", f"--net={seen.live.spaces['web']}", "ip", "address", "add", f"{db}/32", "dev", "lo")
        await seen.expect("web", OUTSIDE[0], 85, "dropped d/web -> 192.0.2.9 85/udp port security", source=db)
        assert {flow.verdict for flow in seen.collector.flows if flow.port in (83, 84, 85, 23, 8080)} == {"dropped"}
        assert not seen.collector.lost


async def test_a_late_reply_to_the_own_node_counts_as_a_probe(bed: Bed) -> None:
    async with observed(bed) as seen:
        await seen.apply(network_policy("closed", "d"))
        syn_ack = struct.pack("!HHIIBBHI", 80, 49000, 1, 1, 0x50, 0x12, 1000, 0)
        with await seen.site.socket("db", socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:

            def only_one_is_a_probe() -> bool:
                for target in (NODE_IPS[0], seen.live.address("web")):
                    raw.sendto(syn_ack, (target, 0))
                invalid = [flow for flow in seen.collector.flows if flow.reason == "invalid connection state"]
                return {(flow.destination.name, flow.local) for flow in invalid} == {("node1", True), ("web", False)}

            await eventually(only_one_is_a_probe)


@pytest.mark.on_demand
async def test_in_another_vpc_with_the_same_addresses(bed: Bed) -> None:
    async with observed(bed) as seen:
        route = {"cidr": "198.51.100.0/24", "nextHopIP": "10.65.0.200", "policy": "policyDst"}
        await seen.apply(
            manifest("Vpc", "red", staticRoutes=[route], policyRoutes=[{"priority": 10, "match": "tcp.dst == 25", "action": "drop"}]),
            manifest("Subnet", "red-net", vpc="red", cidrBlock="10.65.0.0/24,fd00:65::/64"),
        )
        await seen.apply(*(pod(name, "d", "node1", annotations={LOGICAL_SWITCH: "red-net"}) for name in ("a", "b")))
        await seen.expect("a", b := seen.live.address("b"), 80, "allowed d/a -> d/b 80/tcp", socket.SOCK_STREAM)
        await seen.expect("a", "203.0.113.1", 80, "dropped d/a -> 203.0.113.1 80/udp no route")
        await seen.expect("a", "2001:db8:9::1", 80, "dropped d/a -> 2001:db8:9::1 80/udp6 no route")
        await seen.expect("a", "198.51.100.1", 25, "dropped d/a -> 198.51.100.1 25/tcp Vpc red spec.policyRoutes", socket.SOCK_STREAM)

        rule = {"ipVersion": "ipv4", "protocol": "udp", "priority": 1, "remoteType": "address", "remoteAddress": "0.0.0.0/0"}
        rule |= {"portRangeMin": 7, "portRangeMax": 7, "policy": "allow"}
        await seen.apply(
            security_group("few", ingressRules=[rule]),
            pod("b", "d", "node1", annotations={GROUPS_ANNOTATION: "few"}),
            manifest("Subnet", "red-net", acls=[{"direction": "from-lport", "priority": 5, "match": "udp.dst == 9", "action": "reject"}]),
        )
        await seen.expect("a", b, 7, "allowed d/a -> d/b 7/udp SecurityGroup few spec.ingressRules[0]")
        await seen.expect("a", b, 8, "dropped d/a -> d/b 8/udp SecurityGroup: no ingress rule allows it")
        await seen.expect("a", b, 9, "dropped d/a -> d/b 9/udp Subnet red-net")


async def test_beyond_the_rate_samples_are_counted_and_packets_pass(bed: Bed) -> None:
    async with observed(bed) as seen:
        server, sent = await seen.site.socket("db", socket.AF_INET), 4 * taps.BURST
        server.bind(("", 99))
        client = await seen.site.flow("web", seen.live.address("db"), 99)
        for _ in range(sent):  # without a reply, each is a first packet
            client.send(b"?")
            await asyncio.wait_for(asyncio.get_running_loop().sock_recv(server, 1), PATIENCE)
        await eventually(lambda: seen.collector.lost > 0)
        assert seen.collector.lost <= 2 * (sent - taps.BURST // 2)  # each is sampled as it leaves and as it arrives
        await eventually(lambda: 0 < sum(flow.count for flow in seen.collector.flows if flow.port == 99) < sent)


async def test_taps_come_back_after_ovn_controller_and_go_with_the_sampler(bed: Bed) -> None:
    async with observed(bed) as seen:
        seen.node.stop("ovn-controller")
        seen.live.ovn.ovn.start_controller()
        await seen.apply(network_policy("few", "d", ingress=[{"ports": UDP}]))
        await seen.expect("web", seen.live.address("db"), 5, "dropped d/web -> d/db 5/udp NetworkPolicy d/few: no ingress rule allows it")

        seen.tasks[0].cancel()
        await eventually(lambda: f"id={taps.CONTROLLER_ID}" not in seen.ofctl("dump-flows"))
        await eventually(lambda: str(taps.METERS[0]) not in seen.ofctl("dump-meters"))
        assert await answer_to(await seen.site.flow("web", seen.live.address("db")))
