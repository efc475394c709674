"""A Pod of a Vpc with real packets: it leaves by next hops that BFD watches, and its node probes it by gRPC."""

from __future__ import annotations

import asyncio
import subprocess
from contextlib import AsyncExitStack, ExitStack
from pathlib import Path

import pytest

from ovnloom.sdk.testing import pod
from tests.agent.conftest import PATIENCE, a_node, bed
from tests.agent.node import pod_namespace, sh
from tests.functional.apiserver import binary
from tests.functional.gateway.live import NODE_IPS, ask_once, listening
from tests.functional.nat.test_packets import GATEWAY, Site, site
from tests.functional.probes import IN_A_ROW
from tests.functional.speaker.routers import Bird, need_routers, root
from tests.plugins.underlay.objects import manifest

__all__ = ["a_node", "bed", "site"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]

SECOND, ANYCAST = "10.5.204.99", "203.0.113.0/24"  # another next hop, and addresses that both have
INSIDE, GRPC_PORT, FLOWS = "10.66.0.0/24", 5000, 24
DATA, HEADERS, SETTINGS, END_STREAM, END_HEADERS = 0, 1, 4, 0x1, 0x4  # RFC 9113
SERVING = bytes([0, 0, 0, 0, 2, 0x08, 1])  # a HealthCheckResponse behind gRPC's length prefix


async def test_ecmp_with_bfd_and_a_grpc_probe(site: Site) -> None:
    need_routers()
    live, node = site.live, site.live.bed.node
    routes = [{"cidr": "0.0.0.0/0", "nextHopIP": hop, "ecmpMode": "ecmp", "bfdId": "watched"} for hop in (GATEWAY, SECOND)]
    await live.apply(
        manifest("Vpc", "blue", enableExternal=True, staticRoutes=routes),
        manifest("Subnet", "inside", vpc="blue", cidrBlock=INSIDE, namespaces=["d"]),
        pod("web", "d", "node1", annotations={"ovn.kubernetes.io/logical_switch": "inside"}),
    )
    [network] = live.ovn.world.rows("Logical_Router_Port")["blue-external"]["networks"]  # type: ignore[misc]
    router = str(network).partition("/")[0]

    async def flows_through(*hosts: str, seconds: float = PATIENCE) -> int:
        """Counts the new flows that *hosts* answer. Each has its own destination, because the switch does not hash UDP ports."""
        targets = [f"203.0.113.{number + 1}" for number in range(FLOWS)]
        async with AsyncExitStack() as servers:
            for host in hosts:
                await servers.enter_async_context(listening(host))
            answers = await asyncio.gather(*(ask_once(site["web"], target, seconds=seconds) for target in targets))
        return sum(map(bool, answers))

    async def wait_for_bfd(hop: str, status: str) -> None:
        row = live.ovn.ovn.nbctl("--bare", "--columns=_uuid", "find", "BFD", f"dst_ip={hop}").strip()
        await asyncio.to_thread(live.ovn.ovn.nbctl, "wait-until", "BFD", row, f"status={status}")
        await live.settled()

    with ExitStack() as stack:
        first, second = site.hosts[GATEWAY], stack.enter_context(pod_namespace(f"{node.home.name}-second"))
        sh("ip", "link", "add", "up1", "up", "type", "veth", "peer", "name", "eth0", "netns", Path(second).name)
        node.vsctl("add-port", "br-net1", "up1")
        sh("ip", "-n", Path(second).name, "address", "add", f"{SECOND}/24", "dev", "eth0")
        sh("ip", "netns", "exec", Path(second).name, "ethtool", "-K", "eth0", "tx", "off")
        birds = {}
        for host, address, multiplier in ((first, GATEWAY, 255), (second, SECOND, 30)):
            space = Path(host).name
            for words in ("link set eth0 up", "link set lo up", f"route add local {ANYCAST} dev lo", f"route add {INSIDE} via {router}"):
                sh("ip", "-n", space, *words.split())
            # With OVN's 300 ms alone, a busy machine would look like a dead next hop.
            timers = f'interface "eth0" {{ min rx interval 2 s; min tx interval 100 ms; multiplier {multiplier}; }};'
            birds[host] = Bird(space, node.home / space, root("product"), address)
            stack.callback(birds[host].stop)
            birds[host].run(f"router id {address}; protocol device {{}} protocol bfd {{ {timers} neighbor {router}; }}")
        for hop in (GATEWAY, SECOND):
            await wait_for_bfd(hop, "up")
        for _ in range(IN_A_ROW):
            assert await flows_through(first, second) == FLOWS
        for host in (first, second):  # the other one refuses its flows, or keeps silent beyond its rate of ICMP errors
            assert 0 < await flows_through(host, seconds=3) < FLOWS
        birds[second].stop()  # the host still answers ARP, so only BFD tells
        await wait_for_bfd(SECOND, "down")
        for _ in range(IN_A_ROW):
            assert await flows_through(first) == FLOWS

    agnhost = ["ip", "netns", "exec", Path(site["web"]).name, str(binary("agnhost")), "grpc-health-checking", f"--port={GRPC_PORT}"]
    with subprocess.Popen(agnhost) as server:  # noqa: ASYNC220
        try:
            assert await asyncio.wait_for(grpc_probe(live.address("web")), PATIENCE) == (NODE_IPS[0], SERVING)
        finally:
            server.kill()


async def grpc_probe(address: str) -> tuple[str, bytes]:
    """Calls ``grpc.health.v1.Health/Check`` from the node, as the kubelet does. Returns the node's address, and the answer."""

    def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
        return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload

    while True:
        try:
            reader, writer = await asyncio.open_connection(address, GRPC_PORT)
            break
        except ConnectionRefusedError:  # the server is starting
            await asyncio.sleep(0.05)
    headers = {":method": "POST", ":scheme": "http", ":path": "/grpc.health.v1.Health/Check", "content-type": "application/grpc"}
    literals = b"".join(b"\0%c%s%c%s" % (len(name), name.encode(), len(value), value.encode()) for name, value in headers.items())
    writer.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0))
    writer.write(frame(HEADERS, END_HEADERS, 1, literals) + frame(DATA, END_STREAM, 1, bytes(5)))
    while True:
        head = await reader.readexactly(9)
        payload = await reader.readexactly(int.from_bytes(head[:3]))
        if head[3] == DATA:
            writer.close()
            return writer.get_extra_info("sockname")[0], payload
