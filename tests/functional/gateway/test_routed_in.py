"""A host whose route to a Subnet with ``natOutgoing`` leads through another node than the pod's. Each node sees one direction."""

from __future__ import annotations

import asyncio
import socket
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from ovnloom.agent.firewall import nft
from ovnloom.sdk.internal.kernel import netns, nftables
from ovnloom.sdk.testing import node
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import pod_namespace, sh
from tests.functional.gateway.live import OUTSIDE, PORT, LiveCluster, live_cluster
from tests.functional.gateway.test_packets import member, subnet
from tests.functional.probes import PATIENCE

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
ONE_WAY_TIMEOUT = 1  # seconds, instead of 300


async def route_through_another_node(live: LiveCluster, space: str) -> None:
    """Makes the namespace *space* the node ``node2``, and the next hop of the host outside for the Subnet 23."""
    await live.apply(node("node2"))
    mac, v4, v6 = next(iter(live.ovn.world.rows("Logical_Switch_Port")["node-node2"]["addresses"])).split()
    host = Path(live.outside).name
    for words in (
        f"netns exec {space} sysctl -qw net.ipv6.conf.default.accept_dad=0 net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1",
        f"netns exec {host} sysctl -qw net.ipv6.conf.default.accept_dad=0 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.wire.rp_filter=0",
        f"link add node2 up type veth peer name ovn0 address {mac} netns {space}",
        f"-n {host} link add node2 up type veth peer name eth0 netns {space}",
        *(f"-n {space} link set {link} up" for link in ("ovn0", "eth0")),
        *(f"-n {space} address add {address} dev ovn0" for address in (f"{v4}/16", f"{v6}/112")),
        *(f"-n {space} address add {address} dev eth0" for address in ("192.0.2.3/24", "2001:db8::3/64")),
        *(f"-n {host} route add {address} dev node2" for address in ("192.0.2.3", "2001:db8::3")),
        f"-n {space} route add 10.23.0.0/24 via 100.64.0.1",
        f"-n {space} route add fd00:23::/112 via fd00:100:64::1",
        f"-n {host} route add 10.23.0.0/24 via 192.0.2.3 dev node2 src {OUTSIDE[0]}",
        f"-n {host} route add fd00:23::/112 via 2001:db8::3 dev node2 src {OUTSIDE[1]}",
        f"-n {host} address add fe80::9/64 dev node2",
        f"netns exec {space} ethtool -K ovn0 tx off",  # the userspace datapath wants whole checksums
        f"netns exec {host} sysctl -qw net.ipv6.conf.node2.disable_ipv6=0",
        f"-n {host} address add {OUTSIDE[1]}/128 dev node2",
    ):
        sh("ip", *words.split())
    live.bed.node.vsctl("add-port", "br-int", "node2", "--", "set", "Interface", "node2", "external_ids:iface-id=node-node2")
    await asyncio.to_thread(live.ovn.ovn.nbctl, "--timeout=60", "wait-until", "Logical_Switch_Port", "node-node2", "up=true")
    await live.settled()


async def stream(stack: ExitStack, path: str, family: int) -> socket.socket:
    with netns.opened(path) as space:
        return stack.enter_context(await netns.inside(space, partial(socket.socket, family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)))


async def received(end: socket.socket) -> bytes:
    return await asyncio.wait_for(asyncio.get_running_loop().sock_recv(end, 99), PATIENCE)


async def test_a_connection_outlives_idle_times_and_changes_of_the_firewall(bed: Bed) -> None:
    loop = asyncio.get_running_loop()
    async with live_cluster(bed) as live:
        await live.apply(subnet("web", 23, natOutgoing=True), member("one", "web"))
        sh("sysctl", "-qw", f"net.netfilter.nf_conntrack_tcp_timeout_unacknowledged={ONE_WAY_TIMEOUT}")
        with ExitStack() as stack:
            await route_through_another_node(live, Path(stack.enter_context(pod_namespace(f"{bed.node.home.name}-node2"))).name)
            listener, connections = await stream(stack, live.spaces["one"], socket.AF_INET6), []
            listener.bind(("::", PORT))
            listener.listen()
            for family, version in ((socket.AF_INET, 4), (socket.AF_INET6, 6)):
                host = await stream(stack, live.outside, family)
                await asyncio.wait_for(loop.sock_connect(host, (live.address("one", version), PORT)), PATIENCE)
                pod, _ = await asyncio.wait_for(loop.sock_accept(listener), PATIENCE)
                connections.append((stack.enter_context(pod), host))

            async def stay_idle(*changes: object) -> None:
                await live.apply(*changes)
                await asyncio.sleep(2 * ONE_WAY_TIMEOUT)

            for step, changes in enumerate([(), (), (subnet("other", 24, natOutgoing=True),)]):
                await stay_idle(*changes)
                for pod, host in connections:
                    pod.send(b"from the pod")
                    assert await received(host) == b"from the pod", step
                    host.send(b"from the host")
                    assert await received(pod) == b"from the host", step
            await stay_idle(subnet("third", 25))
            for pod, host in connections:
                pod.close()
                assert await received(host) == b""
        assert "expires 4d23h" in nftables.run("list", "set", "inet", nft.TABLE, "routed_in4")
