"""TCP segments of a pod in a Subnet with ``natOutgoing``, on a node that does not know their connection."""

from __future__ import annotations

import asyncio
import socket
import struct
from contextlib import suppress
from functools import partial

import pytest

from ovnloom.agent.firewall import nft
from ovnloom.sdk.internal.kernel import netns, nftables
from tests.agent.conftest import Bed, a_node, bed
from tests.functional.gateway.live import OUTSIDE, live_cluster
from tests.functional.gateway.test_packets import MASQUERADED, member, subnet
from tests.functional.probes import IN_A_ROW, PATIENCE, SILENCE

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
FIN, SYN, RST, ACK = 0x01, 0x02, 0x04, 0x10


async def raw_tcp(path: str) -> socket.socket:
    with netns.opened(path) as space:
        raw = await netns.inside(space, partial(socket.socket, socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_TCP))
    raw.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_CHECKSUM, 16)
    return raw


async def test_only_replies_to_a_routed_host_keep_the_pods_address(bed: Bed) -> None:
    async with live_cluster(bed) as live:
        await live.apply(subnet("web", 23, natOutgoing=True), member("one", "web"))
        table, own = nftables.run("list", "table", "inet", nft.TABLE), live.address("one", 6)
        with await raw_tcp(live.spaces["one"]) as pod, await raw_tcp(live.outside) as host:

            async def seen_as(port: int, flags: int, seconds: float = PATIENCE) -> str:
                pod.sendto(struct.pack("!HHIIBBH4x", port, port, 1, 1, 5 << 4, flags, 1000), (OUTSIDE[1], 0))
                with suppress(TimeoutError):
                    while True:
                        segment, sender = await asyncio.wait_for(asyncio.get_running_loop().sock_recvfrom(host, 99), seconds)
                        if struct.unpack_from("!2xH9xB", segment) == (port, flags):
                            return str(sender[0])
                return ""

            for number in range(IN_A_ROW):
                assert await seen_as(100 + number, ACK) == MASQUERADED[1], "so that the host resets it"
                assert [await seen_as(200 + number, flags) for flags in (SYN | ACK, FIN | ACK, ACK)] == [own] * 3
            assert [await seen_as(300, flags, SILENCE) for flags in (FIN | ACK, RST)] == ["", ""]
        assert not nftables.NftTables(f"inet {nft.TABLE}").apply(table), "the agent would write it again"
