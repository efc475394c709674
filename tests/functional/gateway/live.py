"""A cluster of one node with real packets: OVN, the switch and the agent work together, and pods and a host outside are namespaces."""

from __future__ import annotations

import asyncio
import errno
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from functools import partial
from itertools import count
from typing import Any, cast

import msgspec

from ovnloom.core.kube.kinds import IPS, PODS, Ip
from ovnloom.core.kube.names import CHASSIS, OWNER_UID
from ovnloom.core.ovn.session import Session
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.names import POD_MTU, REMEMBERS_CLIENTS
from ovnloom.sdk.service_ranges import SERVICE_CIDRS
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import node
from tests.agent.conftest import Bed
from tests.agent.node import pod_namespace, sh
from tests.functional.probes import IN_A_ROW, PATIENCE, SILENCE, awaited_in_a_row, wait_for_revalidation
from tests.functional.qos.test_packets import Databases
from tests.functional.service.bridge import Bridge

PORT = 4000
IP_MTU_DISCOVER, IP_PMTUDISC_INTERFACE, IP_RECVERR = 10, 4, 11  # linux/in.h
IPV6_RECVERR = 25  # linux/in6.h
NARROW_LINKS = 2  # on a path, at most
NODE = ""  # where a pod's namespace may be named: the node itself
NODE_IPS = ("192.0.2.2", "2001:db8::2")
OUTSIDE = ("192.0.2.9", "2001:db8::9")
JOIN = {"cidrBlock": "100.64.0.0/16,fd00:100:64::/112"}
_versions = count(1_000_000)


class LiveCluster:
    """*outside* is the namespace of a host in the node's network, with the addresses ``OUTSIDE``."""

    def __init__(self, bed: Bed, ovn: Bridge, outside: str, stack: ExitStack) -> None:
        self.bed, self.ovn, self.outside, self._stack = bed, ovn, outside, stack
        self.spaces: dict[str, str] = {}  # of pods
        self.results: dict[str, Any] = {}  # of their ADD
        self._revalidates = True

    async def apply(self, *manifests: Any) -> None:
        """Pods start. Returns when node and switch are as the objects say."""
        await self.ovn.apply(*manifests)
        self.show_objects()
        for pod in self.ovn.world.caches[PODS.resource].all():
            if pod.metadata.name not in self.spaces:
                await self._start(pod.metadata.name, pod.metadata.uid)
        await self.settled()

    def show_objects(self) -> None:
        """Lets the agent see the objects as the controller has them now."""
        world, agent = self.ovn.world, self.bed.agent
        for ip in cast("list[Ip]", world.caches[IPS.resource].all()):
            spec, uid = ip.spec, ip.metadata.annotations[OWNER_UID]
            self.bed.pages.write(ip.metadata.name, uid, spec.v4_ip_address, spec.v6_ip_address, mac=spec.mac_address, subnet=spec.subnet)
        for cache in (agent.nodes, agent.subnets, agent.pods):
            for held in world.caches[cache.kind.resource].all():
                document = plain(held)
                document["metadata"]["resourceVersion"] = str(next(_versions))
                cache.upsert(msgspec.json.decode(msgspec.json.encode(document), type=cache.kind.struct))  # type: ignore[arg-type]
        ranges = world.caches[SERVICE_CIDRS.resource].all()
        agent.caches[SERVICE_CIDRS.resource].replace(ranges, next(_versions))

    async def settled(self) -> None:
        """Returns when the agent, ovn-controller and the datapath have followed all changes."""
        await self.bed.applied()
        for _ in range(2):  # ovn-controller may have claimed a port, whose flows come with its next pass
            await asyncio.to_thread(self.ovn.ovn.nbctl, "--wait=hv", "sync")
        if self.results:  # with a Pod, the node has a logical switch, which tells the agent OVN's layout
            watch = self.bed.agent.ovn_flows.watch
            await asyncio.wait_for(watch.changes.wait_for(lambda: watch.current), PATIENCE)
            await asyncio.wait_for(self.bed.agent.ovn_flows.affinity.written(), PATIENCE)
        if self._revalidates:
            await asyncio.to_thread(wait_for_revalidation, self.bed.node.appctl)
            await asyncio.wait_for(self.bed.agent.ovn_flows.stale_connections.deleted(), PATIENCE)

    @contextmanager
    def busy_switch(self) -> Iterator[None]:
        """Keeps the flows that the switch has cached as they are, until the block ends."""
        self.bed.node.appctl("revalidator/pause")
        self._revalidates = False
        try:
            yield
        finally:
            self._revalidates = True
            self.bed.node.appctl("revalidator/resume")

    async def _start(self, name: str, uid: str) -> None:
        path = self._stack.enter_context(pod_namespace(f"{self.bed.node.home.name}-{name}"))
        self.spaces[name] = path
        container = f"{len(self.spaces):012x}"
        answer = await self.bed.call("add", path, container=container, pod=name, uid=uid)
        assert answer.status == 200, answer.text
        self.results[name] = answer.json

    def address(self, pod: str, family: int = 4) -> str:
        return next(one for one in self.ovn.address(pod, "d").split(",") if (":" in one) == (family == 6))


@asynccontextmanager
async def live_cluster(bed: Bed, *plugins: type[Plugin] | Plugin) -> AsyncIterator[LiveCluster]:
    databases = await asyncio.to_thread(Databases, bed.node, "node1")
    session = Session("OVN_Northbound", databases.remote("nb"))
    await session.start()
    try:
        with ExitStack() as stack:
            outside = stack.enter_context(_outside(f"{bed.node.home.name}-out"))
            ovn = Bridge(databases, session, *plugins)  # type: ignore[arg-type]  # it only wants ``nbctl``
            made = LiveCluster(bed, ovn, outside, stack)
            own = node("node1", annotations={CHASSIS: "chassis-1", REMEMBERS_CLIENTS: "true", POD_MTU: "1500"})
            own["status"] = {"addresses": [{"type": "InternalIP", "address": address} for address in NODE_IPS]}
            stack.callback(asyncio.create_task(bed.agent.ovn_flows.run()).cancel)
            await made.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "join"}, "spec": JOIN}, own)
            yield made
    finally:
        await session.stop()


@contextmanager
def _outside(name: str) -> Any:
    with pod_namespace(name) as path:
        sh("ip", "link", "set", "wire", "netns", name)
        for address in OUTSIDE:
            prefix = "/64" if ":" in address else "/24"
            sh("ip", "-n", name, "address", "add", address + prefix, "dev", "wire", *(["nodad"] if ":" in address else []))
        sh("ip", "-n", name, "link", "set", "wire", "up")
        sh("ip", "address", "replace", "192.0.2.2/32", "dev", "lo")
        sh("ip", "address", "delete", "192.0.2.2/24", "dev", "lo")  # by which the whole network is the node itself
        sh("ip", "address", "add", "2001:db8::1/64", "dev", "eth1", "nodad")
        sh("ip", "address", "add", "2001:db8::2/128", "dev", "lo", "nodad")
        yield path


@asynccontextmanager
async def listening(path: str, port: int = PORT, addresses: tuple[str, str] = ("", "")) -> AsyncIterator[None]:
    """A program in the namespace *path* that answers each datagram with the address that it came from."""
    sockets = [partial(_datagrams, family, port, address) for family, address in zip((4, 6), addresses, strict=True)]
    if path == NODE:
        servers = [make() for make in sockets]
    else:
        with netns.opened(path) as space:
            servers = [await netns.inside(space, make) for make in sockets]
    tasks = [asyncio.create_task(_answer(server)) for server in servers]
    try:
        yield
    finally:
        for task, server in zip(tasks, servers, strict=True):
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task
            server.close()


async def _answer(server: Any) -> None:
    loop = asyncio.get_running_loop()
    while True:
        _, who = await loop.sock_recvfrom(server, 1 << 16)
        await loop.sock_sendto(server, who[0].encode(), who)


async def ask(
    path: str,
    target: str,
    *,
    port: int = PORT,
    source: str = "",
    own_port: int = 0,
    size: int = 1,
    tries: int = 0,
    heeds_icmp: bool = True,
) -> str:
    """Sends datagrams of *size* bytes from the namespace *path* to *target*, each from a new socket. Returns the address that *target* saw.

    Fails unless all are answered alike. Only the first ones may be lost, if ICMP says that they are too large. Without *heeds_icmp* they
    leave in one piece each, which others may take apart (ip(7), ``IP_PMTUDISC_INTERFACE``).

    *tries* is for a change that has no signal: up to so many probes wait for it, and the result is empty if one is lost after that.
    """
    narrow_links = NARROW_LINKS

    async def probe() -> str:
        nonlocal narrow_links
        with await _client(path, target, own_port, source) as client:
            if not heeds_icmp:
                client.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_INTERFACE)
            try:
                seen = await _exchange(client, bytes(size), (target, port), PATIENCE)
            except OSError as error:
                if error.errno != errno.EMSGSIZE or not narrow_links:
                    raise
            else:
                narrow_links = 0
                return seen
        narrow_links -= 1
        return await probe()

    if not tries:
        return await awaited_in_a_row(probe, f"{size} bytes to {target} port {port}")
    for _ in range(tries):
        if await ask_once(path, target, port=port):
            with suppress(AssertionError, OSError):
                return await awaited_in_a_row(probe, target)
            break
    return ""


async def ask_once(path: str, target: str, *, port: int = PORT, seconds: float = SILENCE) -> str:
    """Sends one datagram from the namespace *path*. Returns the address that *target* saw; empty: no answer within *seconds*."""
    with await _client(path, target) as client, suppress(OSError):
        return await _exchange(client, b"?", (target, port), seconds)
    return ""


async def is_unanswered(path: str, target: str, *, port: int = PORT) -> bool:
    """Says whether *target* answers none of several datagrams from the namespace *path*."""
    return not any(await asyncio.gather(*(ask_once(path, target, port=port) for _ in range(IN_A_ROW))))


async def _exchange(client: socket.socket, datagram: bytes, target: tuple[str, int], seconds: float) -> str:
    """Returns the answer; empty: none within *seconds*. Raises ``OSError`` for an ICMP error."""
    loop = asyncio.get_running_loop()
    await loop.sock_sendto(client, datagram, target)
    with suppress(TimeoutError):
        seen, _ = await asyncio.wait_for(loop.sock_recvfrom(client, 99), seconds)
        return seen.decode()
    return ""


async def _client(path: str, target: str, port: int = 0, address: str = "") -> socket.socket:
    """Makes a socket in the namespace *path* that hears of ICMP errors."""
    family = 6 if ":" in target else 4
    if path == NODE:
        client = _datagrams(family, port, address)
    else:
        with netns.opened(path) as space:
            client = await netns.inside(space, lambda: _datagrams(family, port, address))
    if family == 6:
        client.setsockopt(socket.IPPROTO_IPV6, IPV6_RECVERR, 1)
    else:
        client.setsockopt(socket.IPPROTO_IP, IP_RECVERR, 1)
    return client


def _datagrams(family: int, port: int, address: str = "") -> socket.socket:
    made = socket.socket(socket.AF_INET6 if family == 6 else socket.AF_INET, socket.SOCK_DGRAM)
    if family == 6:
        made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    made.bind((address, port))
    made.setblocking(False)
    return made
