"""A node with real packets and rules by DNS name. The Pod ``dns`` is the resolver, and the node has all addresses that it names."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from typing import Any

import dns.message
import msgspec

from ovnloom.core.base.wait import Signal
from ovnloom.plugins.acl.fqdn.service import FqdnService, Limits, kinds
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.settings import AclConfig, FqdnConfig
from ovnloom.sandbox.internet import BLOCKS, RotatingDns
from ovnloom.sdk import ClusterConfig, Object
from ovnloom.sdk.kubernetes import Caches
from ovnloom.sdk.names import EGRESS_DOMAINS
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed
from tests.agent.node import sh
from tests.functional.gateway.live import live_cluster
from tests.functional.nat.test_ways import Site
from tests.functional.probes import PATIENCE
from tests.plugins.acl.words import namespace, network_policy
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.underlay.objects import manifest

RESOLVER = {4: "10.96.0.10", 6: "fd00:10:96::10"}
HTTPS, HTTP = 443, 80
SILENCE = 0.7  # seconds; a lost SYN is repeated after one
_SERVER_PORT = 5300
_PORTS = [{"name": name.lower(), "protocol": name, "port": 53} for name in ("UDP", "TCP")]


def policy(domains: str, name: str = "out", app: str = "web", **annotations: str) -> dict[str, Any]:
    """Returns a NetworkPolicy that allows DNS and *domains*."""
    to_dns = {"ports": [{"protocol": protocol, "port": port} for protocol in ("UDP", "TCP") for port in (53, _SERVER_PORT)]}
    selector = {"matchLabels": {"app": app}}
    return network_policy(
        name, "d", {EGRESS_DOMAINS: domains, **annotations}, podSelector=selector, policyTypes=["Egress"], egress=[to_dns]
    )


class DomainsSite:
    def __init__(self, site: Site, tasks: asyncio.TaskGroup, limits: Limits) -> None:
        self.site, self.live, self.node = site, site.live, site.live.bed.node
        self.caches = Caches(kinds("node1"))
        self.events: list[tuple[str, str]] = []
        self._tasks, self._limits = tasks, limits
        self.running: list[asyncio.Task[None]] = []

    async def start_service(self, *, backup: bool = False) -> tuple[FqdnService, asyncio.Task[None]]:
        """Returns when it could take over."""
        made = FqdnService(self.caches, self._limits, self._warn, backup=backup, folder=self.node.home, ovn_folder=self.node.home)
        self.running.append(self._tasks.create_task(made.run()))
        await eventually(lambda: not made.problems())
        return made, self.running[-1]

    def _warn(self, obj: Object, *, message: str, reason: str) -> None:
        self.events.append((obj.metadata.name, reason))

    async def apply(self, *manifests: Any) -> None:
        await self.live.apply(*manifests)
        await self.show_objects()

    async def show_objects(self) -> None:
        """Lets the service see the objects as the controller has them now."""
        for kind in kinds("node1"):
            held = msgspec.json.encode(self.live.ovn.world.caches[kind.resource].all())
            self.caches[kind].replace(msgspec.json.decode(held, type=list[kind.struct]), 0, reset=True)
        await self.live.settled()

    async def resolve(self, client: str, name: str, family: int = 4, *, server: str = "", tcp: bool = False) -> list[str]:
        """Asks once, by default the cluster's resolver in the same *family*."""
        loop = asyncio.get_running_loop()
        query = dns.message.make_query(name, "A" if family == 4 else "AAAA")
        target = (server, _SERVER_PORT) if server and server == self.live.address("dns", family) else (server or RESOLVER[family], 53)
        with await self._socket(client, target[0], socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM) as asking:
            async with asyncio.timeout(PATIENCE):
                await loop.sock_connect(asking, target)
                await loop.sock_sendall(asking, query.to_wire(prepend_length=tcp))
                wire = await loop.sock_recv(asking, 1 << 16)
                while tcp and len(wire) < 2 + int.from_bytes(wire[:2], "big"):
                    wire += await loop.sock_recv(asking, 1 << 16)
        return [record.address for record in dns.message.from_wire(wire[2:] if tcp else wire).answer[-1]]

    async def connect(self, client: str, address: str, port: int = HTTPS, seconds: float = SILENCE) -> socket.socket | None:
        """Returns ``None`` if no connection comes about in *seconds*; by default, with the first SYN."""
        connection = await self._socket(client, address, socket.SOCK_STREAM)
        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.get_running_loop().sock_connect(connection, (address, port)), seconds)
            return connection
        connection.close()
        return None

    async def reaches(self, client: str, name: str, port: int = HTTPS, family: int = 4, **how: Any) -> bool:
        """Resolves *name*, and connects to its last address at once."""
        addresses = await self.resolve(client, name, family, **how)
        connection = await self.connect(client, addresses[-1], port)
        if connection:
            connection.close()
        return connection is not None

    async def _socket(self, client: str, address: str, kind: int) -> socket.socket:
        return await self.site.socket(client, socket.AF_INET6 if ":" in address else socket.AF_INET, kind)

    async def serve_dns(self, host: str, port: int, address: str = "::") -> None:
        sockets = [await self._socket(host, address, kind) for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM)]
        for one in sockets:
            one.bind((address, port))
        self.running.append(self._tasks.create_task(self._dns.serve(*sockets)))

    _dns = RotatingDns()

    def flows(self) -> list[str]:
        """Returns the flows of rules by DNS name in the switch."""
        dump = self.node.run("ovs-ofctl", "-OOpenFlow15", "dump-flows", f"unix:{self.node.home}/br-int.mgmt")
        return [line for line in dump.splitlines() if "cookie=0x6f766e6c6f6f6d1" in line]


async def eventually(condition: Any) -> None:
    async with asyncio.timeout(PATIENCE):
        while not condition():
            await Signal().after(0, 0.02)


async def echoes(connection: socket.socket) -> bool:
    loop = asyncio.get_running_loop()
    await loop.sock_sendall(connection, b"?")
    with suppress(TimeoutError):
        return await asyncio.wait_for(loop.sock_recv(connection, 1), 2 * SILENCE) == b"?"
    return False


async def _echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with closing(writer), suppress(OSError, asyncio.CancelledError):
        while data := await reader.read(1):
            writer.write(data)


def _resolver_manifests(addresses: list[str]) -> list[dict[str, Any]]:
    backend_ports = [{**port, "port": _SERVER_PORT} for port in _PORTS]
    slices = [
        piece(endpoint(one, "dns", node="node1"), of="dns", namespace="d", name=f"dns-{n}", ports=backend_ports)
        for n, one in enumerate(addresses)
    ]
    return [service("dns", "d", clusterIPs=list(RESOLVER.values()), ports=_PORTS), *slices]


@asynccontextmanager
async def domains_site(bed: Bed, *plugins: Any, min_ttl: float = 600, max_addresses: int = 5000) -> AsyncIterator[DomainsSite]:
    """The Pods ``web`` and ``other`` have no policy yet, and no service runs."""
    acl = AclPlugin(AclConfig(dns=False, fqdn=FqdnConfig(enabled=True, resolvers=("d/dns",))), ClusterConfig())
    async with live_cluster(bed, acl, *plugins) as live, AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
        made = DomainsSite(Site(live, stack), tasks, Limits(min_ttl, max_addresses))
        await made.apply(namespace("d"), manifest("Subnet", "blue", cidrBlock="10.65.0.0/24,fd00:65::/64", namespaces=["d"]))
        await made.apply(*(pod(name, "d", "node1", labels={"app": name}) for name in ("web", "other", "dns")))
        await made.apply(*_resolver_manifests([live.address("dns", family) for family in RESOLVER]))
        await made.serve_dns("dns", _SERVER_PORT)
        for block in BLOCKS.values():
            sh("ip", "route", "add", "local", str(block), "dev", "lo")
            stack.callback(sh, "ip", "route", "delete", "local", str(block), "dev", "lo")
        sh("sysctl", "-qw", "net.ipv6.ip_nonlocal_bind=1")
        for port in (HTTPS, HTTP):
            stack.enter_context(closing(await asyncio.start_server(_echo, port=port)))
        for family in RESOLVER:  # the first packets may wait for neighbour discovery
            assert await made.connect("other", str(BLOCKS[family][1]), seconds=PATIENCE)
            assert await made.connect("web", str(BLOCKS[family][1]), seconds=PATIENCE)
        try:
            yield made
        finally:
            for task in made.running:
                task.cancel()
