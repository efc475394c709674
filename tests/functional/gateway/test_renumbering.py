"""Packets while a Subnet, or ``join``, moves to another block."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import permutations
from typing import Any

import pytest

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.gateway.plugin import GatewayPlugin
from ovnloom.plugins.vpcnode.plugin import VpcNodePlugin
from ovnloom.sdk import PODS
from ovnloom.sdk.names import JOIN_ADDRESSES
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.functional.gateway.live import NODE, OUTSIDE, PORT, LiveCluster, ask, ask_once, listening, live_cluster
from tests.functional.gateway.test_packets import CLUSTER_IPS, MASQUERADED, UDP_ENDPOINT, member, subnet
from tests.functional.probes import PATIENCE, wait_for_revalidation
from tests.plugins.service.words import endpoint, piece, service

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
NEW_JOIN = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "join"}}
NEW_JOIN["spec"] = {"cidrBlock": "100.70.0.0/16,fd00:100:70::/112"}
VPC = {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}, "spec": {"namespaces": ["d"]}}
KINDS: dict[str, dict[str, Any]] = {
    "private": {"private": True, "natOutgoing": True},
    "centralized": {"gatewayType": "centralized", "gatewayNode": "node1", "natOutgoing": True},
    "custom vpc": {"vpc": "blue"},
    "shrunk": {"natOutgoing": True},
}


@pytest.fixture
async def live(bed: Bed) -> AsyncIterator[LiveCluster]:
    async with live_cluster(bed, AclPlugin, GatewayPlugin, VpcNodePlugin) as made:
        yield made


@asynccontextmanager
async def without_loss(space: str, targets: tuple[str, ...]) -> AsyncIterator[None]:
    """Asks *targets* from the namespace *space* as long as the block runs, and demands every answer."""
    for target in targets:
        await ask(space, target)
    ended = asyncio.Event()

    async def keep_asking(target: str) -> None:
        while not ended.is_set():
            assert await ask_once(space, target, seconds=PATIENCE), f"a datagram to {target} is lost"
            await asyncio.sleep(0.005)

    tasks = [asyncio.create_task(keep_asking(target)) for target in targets]
    try:
        yield
    finally:
        ended.set()
        await asyncio.gather(*tasks)


@pytest.mark.parametrize("kind", KINDS)
async def test_old_and_new_pods_work_side_by_side(live: LiveCluster, kind: str) -> None:
    old_addresses = "10.21.0.200,fd00:21::2000"
    await live.apply(
        *([VPC] if "vpc" in KINDS[kind] else []), subnet("web", 21, **KINDS[kind]), member("old", "web", ip_address=old_addresses)
    )
    moved = subnet("web", 21, cidrBlock="10.21.0.0/26,fd00:21::/120") if kind == "shrunk" else subnet("web", 22)
    async with AsyncExitStack() as stack:
        for space in (live.outside, live.spaces["old"]):
            await stack.enter_async_context(listening(space))
        async with without_loss(NODE, tuple(old_addresses.split(","))):
            await live.apply(moved)
        await live.apply(member("new", "web"))
        await stack.enter_async_context(listening(live.spaces["new"]))
        assert live.address("new") == ("10.21.0.2" if kind == "shrunk" else "10.22.0.2")
        ends = [piece(endpoint(live.address("old", v), "old"), namespace="d", name=f"web-{v}", ports=UDP_ENDPOINT) for v in (4, 6)]
        await live.apply(service(namespace="d", clusterIPs=list(CLUSTER_IPS), ports=[{"port": PORT, "protocol": "UDP"}]), *ends)
        for family, outside, node, cluster_ip in zip((4, 6), OUTSIDE, MASQUERADED, CLUSTER_IPS, strict=True):
            assert await ask(live.spaces["new"], cluster_ip) == live.address("new", family)
            for client, server in permutations(("old", "new")):
                assert await ask(live.spaces[client], live.address(server, family)) == live.address(client, family)
                assert await ask(NODE, live.address(server, family))
                assert kind == "custom vpc" or await ask(live.spaces[client], outside) == node
        async with without_loss(NODE, (live.address("new", 4), live.address("new", 6))):
            await live.ovn.delete(PODS, "old", "d")
            await live.apply()
    assert "10.21.0.1/24" not in live.ovn.ovn.nbctl("show") and "10.21.0.0/24" not in sh("ip", "route")


async def report(live: LiveCluster) -> None:
    """Writes into the Node what its agent would."""
    annotations = {JOIN_ADDRESSES: live.bed.agent.host.join_addresses}
    await live.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node1", "annotations": annotations}})


async def test_join_moves_without_loss(live: LiveCluster) -> None:
    await live.apply(subnet("web", 21, natOutgoing=True, private=True), member("one", "web"))
    await report(live)
    one, own = live.spaces["one"], (live.address("one", 4), live.address("one", 6))
    async with listening(live.outside), listening(one), without_loss(one, OUTSIDE), without_loss(NODE, own):
        await live.ovn.apply(NEW_JOIN)  # the agent does not see it yet
        await live.settled()
        sh("ip", "neighbour", "flush", "dev", "ovn0")
        for address, former in zip(own, ("100.64.0.3", "fd00:100:64::3"), strict=True):
            assert await ask(NODE, address, source=former) == former
        await live.apply()
        await report(live)
        for address, new in zip(own, ("100.70.0.3", "fd00:100:70::3"), strict=True):
            assert await ask(NODE, address, source=new) == new
    for left in (live.ovn.ovn.nbctl("show"), sh("ip", "route"), sh("ip", "-6", "route"), sh("ip", "address")):
        assert "100.64." not in left and "fd00:100:64:" not in left


async def test_a_node_that_takes_its_new_address_before_ovn_has_the_flows_loses_nothing(live: LiveCluster) -> None:
    await live.apply(subnet("web", 21, natOutgoing=True), member("one", "web"))
    async with listening(live.outside), without_loss(live.spaces["one"], OUTSIDE):
        live.ovn.world.apply(NEW_JOIN)  # the rows are not committed
        live.show_objects()
        await live.bed.applied()
        assert live.bed.agent.host.join_addresses == "100.70.0.3,fd00:100:70::3"
        await asyncio.to_thread(wait_for_revalidation, live.bed.node.appctl)
        for outside in OUTSIDE:
            assert await ask(live.spaces["one"], outside)
