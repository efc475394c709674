"""A cluster of two nodes, as far as the controller sees them: two addresses that answer or not, and their chassis in a real database."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any, TypeAlias

import pytest

from ovnloom.core.reading.view import View
from ovnloom.plugins.gateway import dead_gateways
from ovnloom.sdk.testing import FakeCluster, cluster_with
from tests.functional.ovn_server import Ovn
from tests.functional.ports import free_port
from tests.plugins.gateway.conftest import node, subnet

pytestmark = pytest.mark.ovn


Between: TypeAlias = Callable[[int], Awaitable[None]]


async def nothing(rounds: int) -> None:
    pass


class Rounds:
    """A worker's context that lets it look so many times. After each, *between* is awaited, with how many are left."""

    def __init__(self, cluster: FakeCluster, rounds: int, between: Between) -> None:
        self._cluster, self._left, self._between = cluster, rounds, between

    async def wait_for(self, kind: Any, predicate: Callable[[View], Any]) -> Any:
        if (found := predicate(View(self._cluster.caches))) is None:
            raise asyncio.CancelledError
        return found

    async def sleep(self, seconds: float) -> None:
        self._left -= 1
        if not self._left:
            raise asyncio.CancelledError
        await self._between(self._left)


@asynccontextmanager
async def program(address: str, port: int, answer: bytes) -> AsyncIterator[None]:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(answer)
        await reader.read()  # until who asked goes
        writer.close()

    async with await asyncio.start_server(serve, address, port):
        yield


@pytest.fixture
def ports(monkeypatch: pytest.MonkeyPatch) -> tuple[int, int]:
    monkeypatch.setattr(dead_gateways, "AGENT", free_port())
    monkeypatch.setattr(dead_gateways, "KUBELET", free_port())
    monkeypatch.setattr(dead_gateways, "PATIENCE", 60.0)  # who lives answers, and where nobody listens that is known at once
    return dead_gateways.AGENT, dead_gateways.KUBELET


def pair(*further: dict[str, Any]) -> FakeCluster:
    cluster = cluster_with()
    first, second = node(1), node(2)
    for one, address in ((first, "127.0.0.1"), (second, "127.0.0.2")):
        one["status"]["addresses"] = [{"type": "InternalIP", "address": address}]
    cluster.apply(first, second, subnet(gatewayNode="n1,n2"), *further)
    return cluster


async def left(ovn: Ovn, cluster: FakeCluster, rounds: int, between: Between = nothing) -> set[str]:
    """The chassis that are there after so many *rounds*."""
    with pytest.raises(asyncio.CancelledError):
        await dead_gateways.DeadChassisRemover(ovn.remote("sb"), None).run(Rounds(cluster, rounds, between))  # type: ignore[arg-type]
    return set(ovn.sbctl("--bare", "--columns=name", "list", "Chassis").split())


async def test_the_chassis_of_the_dead_one_goes(ovn: Ovn, ports: tuple[int, int], monkeypatch: pytest.MonkeyPatch) -> None:
    for number in (1, 2):
        ovn.sbctl("chassis-add", f"c{number}", "geneve", f"127.0.0.{number}")
    agent, kubelet = ports
    async with program("127.0.0.1", agent, b"HTTP/1.0 200 OK\r\n"):
        async with program("127.0.0.2", kubelet, b"HTTP/1.0 400 Bad Request\r\n"):
            assert await left(ovn, pair(), 4) == {"c1", "c2"}, "only its agent is away"
        monkeypatch.setattr(dead_gateways, "PATIENCE", 1.0)
        async with program("127.0.0.2", agent, b""):  # it is frozen: the kernel takes connections, and nobody answers
            assert await left(ovn, pair(node(3)), 4) == {"c1", "c2"}, "with a third node OVN knows by itself"
            assert await left(ovn, pair(), 1) == {"c1", "c2"}, "one silence is none"
            assert await left(ovn, pair(), 2) == {"c1"}


async def test_who_hears_nobody_says_nothing(ovn: Ovn, ports: tuple[int, int]) -> None:
    ovn.sbctl("chassis-add", "c1", "geneve", "127.0.0.1")
    assert await left(ovn, pair(), 4) == {"c1"}


async def test_the_dead_one_goes_also_if_nobody_answered_before(ovn: Ovn, ports: tuple[int, int]) -> None:
    for number in (1, 2):
        ovn.sbctl("chassis-add", f"c{number}", "geneve", f"127.0.0.{number}")
    async with AsyncExitStack() as running:

        async def wake(rounds: int) -> None:
            if rounds == 3:
                await running.enter_async_context(program("127.0.0.1", ports[0], b"HTTP/1.0 200 OK\r\n"))

        assert await left(ovn, pair(), 6, wake) == {"c1"}


async def test_vpcs_that_leave_by_nodes_need_it_too(ovn: Ovn, ports: tuple[int, int]) -> None:
    for number in (1, 2):
        ovn.sbctl("chassis-add", f"c{number}", "geneve", f"127.0.0.{number}")
    cluster = pair()
    cluster.apply(subnet(gatewayNode="n1"))
    assert await left(ovn, cluster, 4) == {"c1", "c2"}, "nobody would take over"
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "lime"}, "spec": {"enableExternal": True}})
    async with program("127.0.0.1", ports[0], b"HTTP/1.0 200 OK\r\n"):
        assert await left(ovn, cluster, 4) == {"c1"}
