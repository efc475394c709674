"""Nodes remember the clients of a Service with session affinity: real packets of many clients, none of which may be lost."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Iterable
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from ovnloom.agent.flows import affinity
from ovnloom.core.kube.names import OWN_ADDRESSES_ONLY
from ovnloom.plugins.service.model import SERVICES
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.names import ALLOW_ANY_SENDER, LOAD_BALANCER_IPS, LOGICAL_SWITCH
from ovnloom.sdk.pipeline import Pipeline
from ovnloom.sdk.pipeline.releases import AFFINITY_TABLES
from ovnloom.sdk.testing import pod
from tests.agent.conftest import a_node, bed
from tests.agent.node import sh, wait
from tests.functional.gateway.live import LiveCluster
from tests.functional.loadbalancer.test_packets import Site, site
from tests.functional.ovn.test_pipeline import bridge_flows, restart_controller
from tests.functional.probes import PATIENCE
from tests.plugins.loadbalancer.words import balanced
from tests.plugins.service.words import endpoint, piece, service

__all__ = ["a_node", "bed", "site"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]

PODS = ("w", "x", "y", "z")
CLIENTS = range(20, 32)  # the last number of their addresses
CLUSTER_IPS, EXTERNAL_IPS = ["10.96.0.10", "fd00:96::10"], ["10.5.204.150", "fd00:204::150"]
TARGETS = {("TCP", 21): 2121, ("TCP", 21100): 2122, ("UDP", 69): 2121}
CONTROL, DATA, DATAGRAMS = TARGETS
Port = tuple[str, int]


class Served:
    """Service ``web``, whose Pods answer with their names. Its clients are addresses of one Pod, and of one external host."""

    def __init__(self, live: LiveCluster, stack: AsyncExitStack) -> None:
        self.live, self._stack = live, stack
        self.clients: list[tuple[str, str, str]] = []  # namespace, source and VIP

    def add_clients(self, path: str, prefixes: tuple[str, str], vips: list[str]) -> None:
        for prefix, length, vip in zip(prefixes, ("24", "64"), vips, strict=True):
            for number in CLIENTS:
                options = ["nodad", "preferred_lft", "0"] if ":" in prefix else []
                sh("ip", "-n", Path(path).name, "address", "add", f"{prefix}{number}/{length}", "dev", "eth0", *options)
                self.clients.append((path, f"{prefix}{number}", vip))

    async def listen(self, name: str) -> None:
        def greet(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writer.write(name.encode())
            writer.close()

        async def answer(server: socket.socket) -> None:
            loop = asyncio.get_running_loop()
            while True:
                _, client = await loop.sock_recvfrom(server, 1 << 16)
                await loop.sock_sendto(server, name.encode(), client)

        for (protocol, _), target in TARGETS.items():
            server = self._stack.enter_context(await _socket(self.live.spaces[name], protocol, "::", target))
            if protocol == "TCP":
                self._stack.callback((await asyncio.start_server(greet, sock=server)).close)
            else:
                self._stack.callback(asyncio.create_task(answer(server)).cancel)

    async def serve(self, names: Iterable[str], seconds: int = 10800) -> None:
        spec: dict[str, Any] = {"sessionAffinity": "ClientIP", "sessionAffinityConfig": {"clientIP": {"timeoutSeconds": seconds}}}
        ports = [{"name": str(number), "protocol": protocol, "port": number} for protocol, number in TARGETS]
        web = balanced("web", "d", {LOAD_BALANCER_IPS: ",".join(EXTERNAL_IPS)}, clusterIPs=CLUSTER_IPS, ports=ports, **spec)
        await self.live.apply(web, *self.slices("web", names, TARGETS))

    def slices(self, of: str, names: Iterable[str], targets: dict[Port, int]) -> list[dict[str, Any]]:
        ports = [{"name": str(number), "protocol": protocol, "port": target} for (protocol, number), target in targets.items()]
        made = []
        for family in (4, 6):
            endpoints = [endpoint(self.live.address(name, family), name) for name in names]
            made.append(piece(*endpoints, of=of, namespace="d", name=f"{of}-{family}", ports=ports))
        return made

    async def ask(self, port: Port, size: int = 1) -> list[str]:
        """Returns whom each client meets with a new connection."""
        return [await meet(path, source, vip, port, size) for path, source, vip in self.clients]

    def learned(self, priority: int) -> int:
        """Counts the clients that the switch remembers at a VIP: with the *priority* 2 those that have not timed out."""
        return sum(table == AFFINITY_TABLES[1] and f"priority={priority}," in text for _, table, text in bridge_flows(self.live))


async def _socket(path: str, protocol: str, address: str, port: int = 0) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with netns.opened(path) as space:
        made = await netns.inside(space, partial(socket.socket, family, socket.SOCK_STREAM if protocol == "TCP" else socket.SOCK_DGRAM))
    made.setblocking(False)
    made.bind((address, port))
    return made


async def meet(path: str, source: str, vip: str, port: Port, size: int = 1) -> str:
    """Returns who answers. A datagram is sent only once."""
    loop = asyncio.get_running_loop()
    protocol, number = port
    with await _socket(path, protocol, source) as client:
        async with asyncio.timeout(PATIENCE):
            await loop.sock_connect(client, (vip, number))
            if protocol == "UDP":
                await loop.sock_sendall(client, bytes(size))
            return (await loop.sock_recv(client, 99)).decode()


@pytest.fixture
async def served(site: Site) -> AsyncIterator[Served]:
    live = site.live
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "d", "annotations": {ALLOW_ANY_SENDER: "true"}}}
    many = pod("many", "d", "node1", annotations={LOGICAL_SWITCH: "inside", OWN_ADDRESSES_ONLY: "false"})
    await live.apply(namespace, many, *(pod(name, "d", "node1", annotations={LOGICAL_SWITCH: "inside"}) for name in PODS))
    async with AsyncExitStack() as stack:
        made = Served(live, stack)
        made.add_clients(live.spaces["many"], ("10.66.0.", "fd00:66::"), CLUSTER_IPS)
        made.add_clients(site.near, ("10.5.204.", "fd00:204::"), EXTERNAL_IPS)
        for name in PODS:
            await made.listen(name)
        yield made


def groups(met: list[str]) -> list[set[str]]:
    """Returns whom the clients of each VIP have met."""
    return [set(met[start : start + len(CLIENTS)]) for start in range(0, len(met), len(CLIENTS))]


async def test_clients_stay_at_all_ports_while_endpoints_come_and_go(served: Served) -> None:
    await served.serve("w")
    assert set(await served.ask(DATAGRAMS)) == {"w"}
    await served.serve(PODS)
    for port in TARGETS:
        assert set(await served.ask(port)) == {"w"}, port
    assert set(await served.ask(DATAGRAMS, size=3000)) == {"w"}, "in fragments"

    await served.serve("xy")
    moved = await served.ask(CONTROL)
    assert groups(moved) == [{"x", "y"}] * 4
    await served.serve(PODS)
    for port in TARGETS:
        assert await served.ask(port) == moved, port

    await served.live.ovn.delete(SERVICES, "web", "d")
    await served.live.settled()
    assert not [flow for flow in bridge_flows(served.live) if flow[1] in (AFFINITY_TABLES[0], *AFFINITY_TABLES[3:])]


async def test_after_the_timeout_clients_spread(served: Served) -> None:
    async def time_out() -> None:
        async with asyncio.timeout(PATIENCE):
            while served.learned(priority=2):  # noqa: ASYNC110  # the switch gives no signal
                await asyncio.sleep(0.2)
        await served.live.settled()

    await served.serve("w", seconds=2)
    assert set(await served.ask(CONTROL)) == {"w"}
    await served.serve(PODS, seconds=2)
    await time_out()
    second = await served.ask(CONTROL)
    assert all(len(met) > 1 and "w" not in met for met in groups(second))

    await time_out()
    await served.serve(PODS)
    third = await served.ask(CONTROL)
    assert all(before != after for before, after in zip(second, third, strict=True))
    assert await served.ask(DATA) == third


async def test_a_node_that_cannot_remember_more_clients_says_so(served: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[str] = []
    monkeypatch.setattr(served.live.bed.agent.events, "warn", lambda kind, obj, reason, message: told.append(f"{reason} {message}"))
    monkeypatch.setattr(affinity, "MOST_LEARNED", len(CLIENTS))  # half of the clients fit
    await served.serve("w")
    everybody, served.clients = served.clients, served.clients[: len(CLIENTS) // 2 - 1]
    await served.ask(CONTROL)
    await served.live.settled()
    assert not told

    served.clients = everybody[: len(CLIENTS)]
    assert set(await served.ask(CONTROL)) == {"w"}
    await served.live.settled()
    assert told and all(
        message.startswith(f"AffinityMemoryFull the node cannot remember more clients of {CLUSTER_IPS[0]},") for message in told
    )


async def test_each_connection_renews_the_timeout(served: Served) -> None:
    timeout = 6
    path, source, vip = served.clients[0]
    await served.serve(PODS, seconds=timeout)
    met = set()
    for _ in range(4 * timeout):
        met.add(await meet(path, source, vip, CONTROL))
        await asyncio.sleep(0.5)
    assert len(met) == 1


async def test_services_that_share_an_address_keep_their_own_clients(served: Served) -> None:
    live, shared = served.live, "192.0.2.77"
    allowed = {"ovnloom.io/allow-external-ips": shared, ALLOW_ANY_SENDER: "true"}
    await live.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "d", "annotations": allowed}})
    served.clients = [(path, source, shared) for path, source, vip in served.clients if vip == CLUSTER_IPS[0]]
    for number, (port, name) in enumerate(((CONTROL, "w"), (DATA, "y"))):
        ports = [{"name": str(port[1]), "port": port[1]}]
        own = service(name, "d", clusterIP=f"10.96.1.{number + 1}", externalIPs=[shared], ports=ports, sessionAffinity="ClientIP")
        await live.apply(own, *served.slices(name, name, {port: TARGETS[port]}))
        assert set(await served.ask(port)) == {name}
    await live.apply(*served.slices("w", "wx", {CONTROL: TARGETS[CONTROL]}), *served.slices("y", "yz", {DATA: TARGETS[DATA]}))
    assert [set(await served.ask(port)) for port in (CONTROL, DATA, CONTROL)] == [{"w"}, {"y"}, {"w"}]


async def test_a_pod_reaches_itself_and_a_stream_needs_no_reply(served: Served) -> None:
    live, loop = served.live, asyncio.get_running_loop()
    await served.serve("w")
    for family, vip in zip((4, 6), CLUSTER_IPS, strict=True):
        for port in (*TARGETS, *TARGETS):
            assert await meet(live.spaces["w"], live.address("w", family), vip, port) == "w"

    await served.serve(["many"])
    with await _socket(live.spaces["many"], "UDP", "::", TARGETS[DATAGRAMS]) as sink:
        for path, source, vip in ((live.spaces["x"], live.address("x"), CLUSTER_IPS[0]), served.clients[-1]):
            with await _socket(path, "UDP", source) as client:
                for _ in range(3):
                    await loop.sock_sendto(client, b"x", (vip, DATAGRAMS[1]))
                    assert await asyncio.wait_for(loop.sock_recv(sink, 9), PATIENCE) == b"x"


async def test_clients_stay_when_the_switch_is_replaced(served: Served) -> None:
    live, node = served.live, served.live.bed.node
    await served.serve("w")
    await served.ask(CONTROL)
    await served.serve(PODS)
    learned = served.learned(priority=2)

    node.stop("ovs-vswitchd")
    node.start_switch()
    await asyncio.to_thread(node.vsctl, "set", "Open_vSwitch", ".", "external_ids:replaced=true")  # returns when it has its bridges
    await asyncio.to_thread(wait, lambda: served.learned(priority=2) == learned, "the remembered clients", PATIENCE)
    await live.settled()
    assert set(await served.ask(CONTROL)) == {"w"}


async def test_the_flows_return_after_restarts(served: Served) -> None:
    """A new agent finds its flows, and what the switch has learned. A new ovn-controller deletes both, and the agent writes them again."""
    live, flows = served.live, served.live.bed.agent.ovn_flows

    def written() -> set[int]:
        return {cookie for cookie, table, _ in bridge_flows(live) if table in AFFINITY_TABLES}

    await served.serve("w")
    await served.ask(CONTROL)
    await served.serve(PODS)
    before = written()
    pipeline = flows.watch.current
    assert isinstance(pipeline, Pipeline)
    node = live.bed.node
    node.run("ovs-ofctl", "add-flow", f"unix:{node.home}/br-int.mgmt", f"table={AFFINITY_TABLES[0]},cookie=7,priority=0,actions=drop")
    successor = affinity.Affinity(live.bed.agent.switch, pytest.fail)
    running = asyncio.create_task(successor.run(pipeline))
    await asyncio.wait_for(successor._changes.wait_for(lambda: successor._writer), PATIENCE)
    await successor.written()
    running.cancel()
    assert written() == before
    assert set(await served.ask(DATA)) == {"w"}

    node.run("ovs-ofctl", "add-flow", f"unix:{node.home}/br-int.mgmt", "table=251,cookie=7,actions=drop")
    await restart_controller(live, "ovn-controller", lambda layout: isinstance(layout, Pipeline))
    assert 7 not in {cookie for cookie, _, _ in bridge_flows(live)}, "it has deleted all flows"
    assert written() == before
    assert set(await served.ask(DATAGRAMS)) == {"w"}
    await served.serve("z")
    assert set(await served.ask(DATAGRAMS)) == {"z"}
    await served.serve(PODS)
    assert set(await served.ask(CONTROL)) == {"z"}
