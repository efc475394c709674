"""What plugins want because of a node's pods, on a real switch and a real kernel: rates, delays, mirrors."""

from __future__ import annotations

import asyncio
import errno
import json
import socket
import time
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import ExitStack, asynccontextmanager, suppress
from typing import NamedTuple

import pytest

from ovnloom.agent.main import Agent, Options
from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.hooks import AgentHooks, hookimpl
from ovnloom.core.kube.access import Access
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.kinds import NAMESPACES, Namespace, Pod
from ovnloom.core.kube.resource import Kind, Metadata, Object
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT, NoSettings, Plugin, PluginSet
from ovnloom.core.reading.view import View
from ovnloom.plugins.qos import kernel
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.node import HostState, NodeContext, NodeWorker, OvsQos, Sysctl
from tests.agent.conftest import PATIENCE, Bed, running
from tests.agent.node import Node, pod_namespace, sh
from tests.agent.test_on_a_node import PORT, eventually
from tests.functional.probes import IN_A_ROW, wait_for_revalidation

pytestmark = pytest.mark.node

OTHER = "fedcba987654_h"
MIRROR = "ovn.kubernetes.io/mirror"


TEN_MBIT = {"min-rate": "10000000", "max-rate": "10000000", "burst": "8000000"}


def rows(bed: Bed, table: str, column: str = "other_config") -> list[dict[str, str]]:
    """That column of the rows that say whose pod they are of."""
    found = json.loads(bed.node.vsctl("--format=json", f"--columns={column},external_ids", "list", table))
    return [dict(value[1]) for value, ids in found["data"] if dict(ids[1]).get("pod") == "d/p"]


def qdisc(port: str = PORT) -> str:
    return sh("tc", "qdisc", "show", "dev", port)


async def test_a_pod_is_limited_before_it_starts_and_while_it_runs(bed: Bed, netns: str) -> None:
    bed.pod(ingress_rate="300")
    assert (await bed.add(netns)).status == 200
    assert rows(bed, "Queue") == [{"min-rate": "300000000", "max-rate": "300000000", "burst": "240000000"}]
    await eventually(lambda: "qdisc htb" in qdisc(), "the switch has made the queue")
    await eventually(lambda: "rate 300Mbit" in sh("tc", "class", "show", "dev", PORT), "and its rate")
    assert " burst 30000000b" in sh("tc", "class", "show", "dev", PORT), "240 Mbit may pass at once"
    bed.pod(ingress_rate="5000")
    await eventually(lambda: "rate 5Gbit" in sh("tc", "class", "show", "dev", PORT), "changed live")
    bed.pod(ingress_rate="fast")
    await bed.settled()
    assert rows(bed, "Queue")[0]["max-rate"] == "5000000000", "the last good rate stays"
    bed.pod()
    await eventually(lambda: "htb" not in qdisc(), "no limit any more")
    await eventually(lambda: rows(bed, "QoS") == rows(bed, "Queue") == [], "no rows either")
    assert bed.agent.unready() == []


async def test_netem_is_asked_of_the_switch(bed: Bed, netns: str) -> None:
    bed.pod(latency="600", jitter="400", limit="2000", loss="10")
    assert (await bed.add(netns)).status == 200
    assert rows(bed, "QoS") == [{"latency": "600000", "jitter": "400000", "limit": "2000", "loss": "10"}]
    assert bed.node.vsctl("get", "QoS", bed.node.vsctl("get", "Port", PORT, "qos"), "type") == "linux-netem"


async def test_what_belongs_to_a_port_goes_with_it(bed: Bed, netns: str) -> None:
    bed.pod(ingress_rate="10", mirror="true")
    assert (await bed.add(netns)).status == 200
    assert bed.node.vsctl("get", "Bridge", "br-int", "mirrors") != "[]"
    bed.agent.pods.remove(next(iter(bed.agent.pods._objects)))
    await bed.settled()
    assert rows(bed, "Queue"), "a port that is still there keeps its limit"
    assert (await bed.call("del", netns)).status == 200
    await eventually(lambda: not rows(bed, "QoS") and not rows(bed, "Queue"), "no row is left")
    await eventually(lambda: bed.node.vsctl("get", "Mirror", "m0", "select_dst_port") == "[]", "no mirror is left")


async def test_damage_to_a_rate_is_mended_and_rows_of_others_stay(bed: Bed, netns: str) -> None:
    bed.pod(ingress_rate="10")
    assert (await bed.add(netns)).status == 200
    vsctl = bed.node.vsctl
    await asyncio.to_thread(vsctl, "--", "--id=@q", "create", "QoS", "type=linux-htb", "--", "set", "Port", "ovn0", "qos=@q")
    await asyncio.to_thread(vsctl, "clear", "Port", PORT, "qos")
    await eventually(lambda: vsctl("get", "Port", PORT, "qos") != "[]", "limited again")
    await asyncio.to_thread(vsctl, "set", "Queue", vsctl("--bare", "--columns=_uuid", "find", "Queue"), "other_config:max-rate=99")
    await eventually(lambda: rows(bed, "Queue") == [TEN_MBIT], "the right rate again")
    assert vsctl("get", "Port", "ovn0", "qos") != "[]"
    await bed.settled()
    commits = bed.agent.switch.commits
    await bed.settled()
    assert bed.agent.switch.commits == commits, "it does not go on writing"


async def test_an_agent_that_starts_again_keeps_what_a_wrong_annotation_was(a_node: Node, netns: str) -> None:
    async with running(a_node) as first:
        await first.ready()
        first.pod(ingress_rate="10", mirror="true")
        assert (await first.add(netns)).status == 200
        await first.settled()
    for said in ({"ingress_rate": "10"}, {"ingress_rate": "fast"}):
        async with running(a_node) as second:
            second.pod(mirror="true", **said)
            await second.ready()
            await second.settled()
            assert second.writes == (0, 0, 0)
            assert rows(second, "Queue") == [TEN_MBIT]


async def test_an_agent_that_knows_nothing_yet_takes_nothing_away(bed: Bed, netns: str) -> None:
    bed.pod(ingress_rate="10")
    assert (await bed.add(netns)).status == 200
    bed.agent._synced = False
    bed.agent.host.ports_changed()
    await bed.settled()
    assert rows(bed, "Queue")


# packets


class Pair(NamedTuple):
    """Two pods on a bridge that only switches."""

    bed: Bed
    one: str
    two: str


@pytest.fixture
async def pair(bed: Bed, netns: str) -> AsyncIterator[Pair]:
    bed.node.run("ovs-ofctl", "add-flow", f"unix:{bed.node.home}/br-int.mgmt", "actions=normal")
    with pod_namespace(f"{bed.node.home.name}-two") as two:
        bed.pod()
        bed.pod("q", "u2", ip_address="10.16.0.6,fd00:10:16::6", mac_address="0a:00:00:00:00:06")
        assert (await bed.add(netns)).status == 200
        assert (await bed.add(two, container="fedcba9876543210", pod="q", uid="u2")).status == 200
        yield Pair(bed, netns, two)


async def test_a_pod_receives_no_faster_than_its_rate(pair: Pair) -> None:
    """6 MB, 48 Mbit, at 20 Mbit/s with a burst of 1 Mbit: 2.35 s."""
    await takes(pair, 6_000_000, 0, 1)
    pair.bed.pod(ingress_rate="20", ingress_burst="1")
    await eventually(lambda: "htb" in qdisc(), "the queue")
    await takes(pair, 6_000_000, 2, 3.5)


async def takes(pair: Pair, size: int, least: float, most: float) -> None:
    """That *size* bytes never take less than *least* seconds, and no more than *most* when the machine is not busy with something else."""
    needed: list[float] = []
    while not needed or needed[-1] > most:
        assert len(needed) < 20, needed
        needed.append(await seconds(pair, size))
        assert needed[-1] > least


async def seconds(pair: Pair, size: int) -> float:
    """How long *size* bytes of TCP take from the second pod to the first."""
    with ExitStack() as stack:
        one, two = (stack.enter_context(netns.opened(path)) for path in (pair.one, pair.two))
        server = stack.enter_context(await netns.inside(one, lambda: socket.create_server(("10.16.0.5", 0))))
        port = server.getsockname()[1]
        client = stack.enter_context(await netns.inside(two, lambda: socket.create_connection(("10.16.0.5", port), PATIENCE)))
        answer = stack.enter_context(server.accept()[0])

        def receive() -> None:
            left = size
            while left:
                left -= len(answer.recv(min(left, 1 << 16)))

        began = time.monotonic()
        await asyncio.gather(asyncio.to_thread(client.sendall, bytes(size)), asyncio.to_thread(receive))
        return time.monotonic() - began


async def test_a_mirrored_pods_packets_are_seen_on_the_node(pair: Pair) -> None:
    pair.bed.pod(mirror="true")
    await eventually(lambda: "mirror0" in sh("ip", "-br", "link", "show", "up"), "the device is there")
    await eventually(lambda: pair.bed.node.vsctl("get", "Mirror", "m0", "select_dst_port") != "[]", "the pod is mirrored")
    async with captured("mirror0") as seen:
        await exchange(pair)
        await eventually(lambda: {(6, 5), (5, 6)} <= set(seen()), "request and answer")
    pair.bed.pod()
    await eventually(lambda: pair.bed.node.vsctl("get", "Mirror", "m0", "select_dst_port") == "[]", "no mirror any more")
    await switch_follows(pair)
    async with captured("mirror0") as seen:
        await exchange(pair)
        assert not seen(), "the pod is still mirrored"


async def test_every_port_can_be_mirrored(pair: Pair) -> None:
    pair.bed.agent._plugins = load(AGENT, Config(plugins=("node", "subnet", {"mirror": {"all": True, "interface": "copies"}})))
    pair.bed.subnet("more", "10.99.0.0/24")  # so that plugins are asked again
    await eventually(lambda: "copies" in sh("ip", "-br", "link", "show", "up"), "the device is there")
    await eventually(lambda: pair.bed.node.vsctl("get", "Mirror", "m0", "select_all") == "true", "all is mirrored")
    async with captured("copies") as seen:
        await exchange(pair)
        await eventually(lambda: {(6, 5), (5, 6)} <= set(seen()), "request and answer")


async def switch_follows(pair: Pair) -> None:
    """Returns when the datapath does what the switch's database says."""
    node = pair.bed.node
    await asyncio.to_thread(node.vsctl, "set", "Open_vSwitch", ".", f"external_ids:asked={time.monotonic()}")  # it waits for the switch
    await asyncio.to_thread(wait_for_revalidation, node.appctl)


async def exchange(pair: Pair) -> None:
    """Sends several datagrams from the second pod to the first, and their answers. None may be lost."""
    await switch_follows(pair)
    for _ in range(IN_A_ROW):
        await _exchange(pair)


async def _exchange(pair: Pair) -> None:
    with ExitStack() as stack:
        one, two = (stack.enter_context(netns.opened(path)) for path in (pair.one, pair.two))
        server = stack.enter_context(await netns.inside(one, lambda: datagrams("10.16.0.5")))
        client = stack.enter_context(await netns.inside(two, lambda: datagrams("10.16.0.6")))
        client.sendto(b"?", server.getsockname())
        server.sendto(b"!", (await asyncio.to_thread(server.recvfrom, 9))[1])
        assert await asyncio.to_thread(client.recv, 9) == b"!"


def datagrams(address: str) -> socket.socket:
    made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    made.bind((address, 0))
    made.settimeout(PATIENCE)
    return made


class captured:
    """Datagrams on *device*, as pairs of the last bytes of source and destination. The block begins when the device is up."""

    def __init__(self, device: str) -> None:
        self._device = device
        self._seen: list[tuple[int, int]] = []

    async def __aenter__(self) -> Callable[[], list[tuple[int, int]]]:
        async with asyncio.timeout(PATIENCE):
            while True:
                self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
                with suppress(OSError):  # there is no such device yet
                    self._socket.bind((self._device, 0x0800))
                    if not self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):  # else it is down
                        self._socket.setblocking(False)
                        return self._read
                self._socket.close()
                await asyncio.sleep(0.02)

    async def __aexit__(self, *_: object) -> None:
        self._socket.close()

    def _read(self) -> list[tuple[int, int]]:
        while True:
            try:
                packet = self._socket.recv(2048)
            except BlockingIOError:
                return self._seen
            except OSError as error:  # it was down for a moment
                if error.errno != errno.ENETDOWN:
                    raise
                continue
            if packet[9] == socket.IPPROTO_UDP:
                self._seen.append((packet[15], packet[19]))


# hooks


async def test_hook_pod_state_is_asked_about_each_pod_apart(bed: Bed, netns: str) -> None:
    asked: list[tuple[str, str]] = []

    class Asking(Plugin):
        name = "asking"

        @hookimpl
        def pod_state(self, pod: Pod, port: str, view: View) -> Iterable[HostState]:
            asked.append((pod.metadata.name, port))
            if pod.metadata.annotations.get("ovn.kubernetes.io/example") == "broken":
                raise ZeroDivisionError("broken")
            return [Sysctl("net/ipv4/conf/lo/forwarding", "1"), OvsQos(port, "linux-htb", {"max-rate": "7"})]

    bed.agent._plugins = PluginSet([*bed.agent._plugins.plugins, Asking(NoSettings(), ClusterConfig())], AgentHooks)
    told: list[str] = []
    bed.agent.events.warn = lambda kind, obj, reason, message: told.append(f"{obj.metadata.name} {reason} {message}")  # type: ignore[method-assign]
    bed.pod()
    assert asked == [], "there is no port yet"
    assert (await bed.add(netns)).status == 200
    assert set(asked) == {("p", PORT)}
    assert bed.node.vsctl("get", "Port", PORT, "qos") != "[]"
    bed.pod(example="broken")
    await eventually(lambda: told, "its failure is told")
    await bed.settled()
    assert told == ["p PluginFailed plugin asking failed for this pod on node node1: ZeroDivisionError: broken"]
    assert bed.node.vsctl("get", "Port", PORT, "qos") != "[]", "the last good answer stays"
    assert bed.agent.unready() == [], "a pod does not keep the node from serving others"
    bed.pod("another", "u9")
    assert set(asked) == {("p", PORT)}


async def test_one_value_that_the_switch_refuses_keeps_no_other_back(bed: Bed, netns: str) -> None:
    class Wrong(Plugin):
        name = "wrong"

        @hookimpl
        def pod_state(self, port: str) -> Iterable[HostState]:
            return [OvsQos(port, "linux-htb", queues={-1: {"max-rate": "7"}})]

    bed.pod()
    assert (await bed.add(netns)).status == 200
    bed.agent._plugins = PluginSet([*bed.agent._plugins.plugins, Wrong(NoSettings(), ClusterConfig())], AgentHooks)
    bed.pod(mirror="true")
    await eventually(lambda: bed.node.vsctl("get", "Bridge", "br-int", "mirrors") != "[]", "the mirror is there all the same")
    assert bed.agent.unready() == []


class Reading(Plugin):
    """Wants something of the node for each Namespace."""

    name = "reading"

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Object]]:
        return [NAMESPACES]

    @hookimpl
    def node_state(self, view: View) -> Iterable[HostState]:
        return [Sysctl(f"net/{one.metadata.name}", "1") for one in view.list(NAMESPACES)]


def an_agent(*plugins: type[Plugin]) -> Agent:
    every = [*load(AGENT, Config()).plugins, *(plugin(NoSettings(), ClusterConfig()) for plugin in plugins)]
    return Agent(PluginSet(every, AgentHooks), Client(Access("http://127.0.0.1:1")), Options("node1"))


def test_hook_node_kinds_are_watched_and_waited_for() -> None:
    agent = an_agent(Reading)
    agent._synced = True
    agent.nodes.upsert(agent.nodes.kind.struct(metadata=Metadata(name="node1", resource_version="1")))
    assert agent._wanted() == {}
    assert any("has not told of namespaces yet" in fault for fault in agent._not_ready())
    assert not any("namespaces" in fault for fault in agent.unready()), "the node serves without"
    agent._plugin_kinds.unsynced.clear()
    agent.node_state.changed()
    assert agent._wanted() == {} and not any("namespaces" in fault for fault in agent._not_ready())
    agent.caches["namespaces"].upsert(Namespace(metadata=Metadata(name="shop", resource_version="2")))
    assert [value.key for value in agent._wanted().values()] == ["sysctl net/shop"]


@asynccontextmanager
async def working(agent: Agent) -> AsyncIterator[list[str]]:
    told: list[str] = []
    agent.events.warn = lambda kind, obj, reason, message: told.append(f"{obj.metadata.name}: {message}")  # type: ignore[method-assign]
    task = asyncio.create_task(agent.workers.run())
    try:
        yield told
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


def pod_with(name: str, **notes: str) -> Pod:
    annotations = {f"ovn.kubernetes.io/{key}": value for key, value in notes.items()}
    return Pod(metadata=Metadata(name=name, namespace="d", uid=name, resource_version=str(time.monotonic_ns()), annotations=annotations))


async def test_hook_node_workers_run_and_tell(monkeypatch: pytest.MonkeyPatch) -> None:
    met: list[str] = []

    class Working(Plugin):
        name = "working"

        @hookimpl
        def node_workers(self) -> Iterable[NodeWorker]:
            async def greet(context: NodeContext) -> None:
                met.append(await context.wait_for(NAMESPACES, lambda view: next((n.metadata.name for n in view.list(NAMESPACES)), None)))

            return [greet]

        node_kinds = Reading.node_kinds

    async def is_supported(part: str) -> bool:
        return part == "htb"

    monkeypatch.setattr(kernel, "is_supported", is_supported)
    agent = an_agent(Working)
    async with working(agent) as told:
        await asyncio.sleep(0)
        agent.pods.upsert(pod_with("plain"))
        agent.pods.upsert(pod_with("limited", ingress_rate="10"))
        agent.pods.upsert(pod_with("late", latency="10"))
        agent.caches["namespaces"].upsert(Namespace(metadata=Metadata(name="shop", resource_version="2")))
        await eventually(lambda: met == ["shop"] and told, "the worker, and what has no effect")
        words = "annotations latency, jitter, limit, loss: have no effect on node node1, whose kernel has no netem (module sch_netem)"
        assert told == [f"late: {words}"]
        agent.pods.upsert(pod_with("later", loss="1"))
        await eventually(lambda: len(told) == 2, "told of the next one")


async def test_the_kernel_is_tried_where_nobody_notices(a_node: Node) -> None:
    before = sh("tc", "qdisc", "show", "dev", "lo")
    assert await kernel.is_supported("htb")
    sh("ip", "link", "add", "try0", "type", "veth", "peer", "try1")
    there = "unknown" not in sh_errors("tc", "qdisc", "add", "dev", "try0", "root", "netem", "delay", "1ms")
    assert await kernel.is_supported("netem") == there
    assert sh("tc", "qdisc", "show", "dev", "lo") == before


def sh_errors(*words: str) -> str:
    try:
        return sh(*words)
    except AssertionError as error:
        return str(error)
