"""Traffic between two Pods of a node stays in the kernel, in few lookups. `tests/bench/datapath.py` has the times."""

from __future__ import annotations

import asyncio
import re
import socket
from collections.abc import Callable

import pytest

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.functional.gateway.live import LiveCluster, live_cluster
from tests.functional.probes import PATIENCE
from tests.plugins.acl.words import network_policy
from tests.plugins.service.words import endpoint, piece, service

__all__ = ["a_node", "bed"]
pytestmark = pytest.mark.kernel

ROUND_TRIPS, CONNECTIONS = 200, 100
LOOKUPS = 3  # the packet itself, and once more after the connection tracking of each Pod
SERVICE, POD_PORT = ("10.96.0.10", 80), 8080


async def in_pod(live: LiveCluster, name: str, make: Callable[[], list[socket.socket]]) -> list[socket.socket]:
    with netns.opened(live.spaces[name]) as space:
        return await netns.inside(space, make)


def counted(live: LiveCluster, work: Callable[[], None]) -> tuple[int, int]:
    """Returns the lookups and the upcalls of the datapath during *work*."""

    def counters() -> tuple[int, int]:
        [(hit, missed)] = re.findall(r"hit:(\d+) missed:(\d+)", live.bed.node.appctl("dpctl/show"))
        return int(hit) + int(missed), int(missed)

    before = counters()
    work()
    after = counters()
    return after[0] - before[0], after[1] - before[1]


def talk(client: socket.socket, listener: socket.socket, round_trips: int) -> None:
    client.settimeout(PATIENCE)
    client.connect(SERVICE)
    with client, listener.accept()[0] as server:
        for _ in range(round_trips):
            client.send(b"?")
            server.send(server.recv(1))
            client.recv(1)


async def test_lookups_and_upcalls_through_a_service_and_a_policy(bed: Bed) -> None:
    async with live_cluster(bed, AclPlugin) as live:
        await live.apply(pod("client", "d", "node1"), pod("web", "d", "node1"))
        policy = network_policy("http", "d", ingress=[{"from": [{"podSelector": {}}], "ports": [{"port": POD_PORT}]}])
        await live.apply(policy, service("web", "d"), piece(endpoint(live.address("web")), namespace="d"))
        [listener] = await in_pod(live, "web", lambda: [socket.create_server(("", POD_PORT))])
        first, second, *others = await in_pod(live, "client", lambda: [socket.socket() for _ in range(2 + CONNECTIONS)])

        def connect_all() -> None:
            for client in others:
                talk(client, listener, 1)

        with listener:
            await asyncio.to_thread(talk, first, listener, 1)
            lookups, _ = await asyncio.to_thread(counted, live, lambda: talk(second, listener, ROUND_TRIPS))
            _, upcalls = await asyncio.to_thread(counted, live, connect_all)
        assert round(lookups / (2 * ROUND_TRIPS)) == LOOKUPS
        assert upcalls < CONNECTIONS / 2, "new connections leave the kernel"
