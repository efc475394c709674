"""Packets of pods to whoever is not in their Subnet, and back."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from typing import Any

import pytest

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.settings import AclConfig
from ovnloom.plugins.vip.plugin import VipPlugin
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.functional.gateway.live import NODE, NODE_IPS, OUTSIDE, PORT, LiveCluster, ask, is_unanswered, listening, live_cluster
from tests.plugins.service.words import endpoint, piece, service

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
P = "ovn.kubernetes.io/"
CLUSTER_IPS = ("10.96.0.10", "fd00:96::10")
UDP_ENDPOINT = [{"name": "", "protocol": "UDP", "port": PORT}]
MASQUERADED = ("192.0.2.1", "2001:db8::1")


def subnet(name: str, number: int, **spec: Any) -> dict[str, Any]:
    block = f"10.{number}.0.0/24,fd00:{number}::/112"
    return {
        "apiVersion": "kubeovn.io/v1",
        "kind": "Subnet",
        "metadata": {"name": name},
        "spec": {"cidrBlock": block, "namespaces": ["d"], **spec},
    }


def member(name: str, subnet: str, **notes: str) -> dict[str, Any]:
    return pod(name, "d", "node1", annotations={P + "logical_switch": subnet, **{P + key: value for key, value in notes.items()}})


@pytest.fixture
async def live(bed: Bed) -> AsyncIterator[LiveCluster]:
    async with live_cluster(bed, AclPlugin, VipPlugin) as made:
        yield made


async def test_a_private_subnet_asks_and_is_not_asked(live: LiveCluster) -> None:
    shut, open_ = subnet("shut", 21, private=True, natOutgoing=True), subnet("open", 22)
    await live.apply(shut, open_, member("inner", "shut"), member("other", "open"))
    inner, other = live.spaces["inner"], live.spaces["other"]
    async with AsyncExitStack() as stack:
        for space in (live.outside, inner, other):
            await stack.enter_async_context(listening(space))
        for family, outside, node in zip((4, 6), OUTSIDE, MASQUERADED, strict=True):
            assert await ask(inner, outside) == node
            assert await ask(inner, live.address("other", family)) == live.address("inner", family)
            assert await is_unanswered(other, live.address("inner", family))
        # and Services, as that of DNS is one
        ends = [piece(endpoint(live.address("other", family)), name=f"web-{family}", ports=UDP_ENDPOINT) for family in (4, 6)]
        await live.apply(service(clusterIPs=list(CLUSTER_IPS), ports=[{"port": 53, "protocol": "UDP"}]), *ends)
        for family, address in zip((4, 6), CLUSTER_IPS, strict=True):
            assert await ask(inner, address, port=53) == live.address("inner", family)


async def test_without_private_egress_it_asks_only_the_allowed_subnets(bed: Bed) -> None:
    """Nodes and the allowed Subnets still get their replies."""
    plugin = AclPlugin(AclConfig(private_egress=False), ClusterConfig())
    async with live_cluster(bed, plugin) as live, AsyncExitStack() as stack:
        friends = subnet("friends", 23)
        around_itself = ["10.20.0.0/15", "fd00:20::/31"]  # must not admit its Pods for other destinations
        shut = subnet("shut", 21, private=True, natOutgoing=True, allowSubnets=[*friends["spec"]["cidrBlock"].split(","), *around_itself])
        homes = {"inner": "shut", "neighbour": "shut", "friend": "friends", "other": "open"}
        await live.apply(shut, friends, subnet("open", 22), *(member(name, home) for name, home in homes.items()))
        inner = live.spaces["inner"]
        for space in (live.outside, *map(live.spaces.__getitem__, homes)):
            await stack.enter_async_context(listening(space))
        for family, outside in zip((4, 6), OUTSIDE, strict=True):
            own = live.address("inner", family)
            for name in ("neighbour", "friend"):
                assert await ask(inner, live.address(name, family)) == own
                assert await ask(live.spaces[name], own) == live.address(name, family)
            assert await ask(NODE, own)
            assert await is_unanswered(inner, live.address("other", family))
            assert await is_unanswered(inner, outside)


async def test_an_open_udp_flow_follows_nat_outgoing(live: LiveCluster) -> None:
    await live.apply(subnet("web", 23), member("one", "web"))
    own = (live.address("one", 4), live.address("one", 6))
    for address, node in zip(own, MASQUERADED, strict=True):
        sh("nsenter", f"--net={live.outside}", "ip", "route", "add", address, "via", node)
    off, on = {"natOutgoing": False}, {"natOutgoing": True}
    forward = {"natOutgoingPolicyRules": [{"action": "forward", "match": {"dstIPs": OUTSIDE[0]}}]}
    async with listening(live.outside):
        for spec, sources in ((off, own), (on, MASQUERADED), (on | forward, (own[0], MASQUERADED[1])), (off, own)):
            await live.apply(subnet("web", 23, **spec))
            assert tuple([await ask(live.spaces["one"], host, own_port=5000) for host in OUTSIDE]) == sources, spec


async def test_a_shared_address_is_answered_from_outside(live: LiveCluster) -> None:
    shared = ("10.23.0.100", "fd00:23::100")
    vip = {
        "apiVersion": "kubeovn.io/v1", "kind": "Vip", "metadata": {"name": "front"},
        "spec": {"subnet": "web", "namespace": "d", "v4ip": shared[0], "v6ip": shared[1]},
    }  # fmt: skip
    await live.apply(subnet("web", 23, natOutgoing=True), vip, member("one", "web", aaps="front"))
    one = live.spaces["one"]
    for address in shared:
        sh("ip", "-n", one.rpartition("/")[2], "address", "add", address, "dev", "eth0", *(["nodad"] if ":" in address else []))
    async with listening(live.outside):
        for address, outside, node in zip(shared, OUTSIDE, MASQUERADED, strict=True):
            assert await ask(one, outside) == node
            assert await ask(one, outside, source=address) == node


async def test_who_sends_too_large_datagrams_learns_the_size_or_they_arrive_in_parts(live: LiveCluster) -> None:
    """The first ones may be lost."""
    await live.apply(subnet("small", 24, mtu=1300), subnet("web", 25), subnet("large", 26, mtu=8900, natOutgoing=True))
    await live.apply(member("narrow", "small"), member("wide", "web"), member("widest", "large"))
    async with listening(live.spaces["narrow"]), listening(live.spaces["wide"]), listening(live.outside):
        for family in (4, 6):
            narrow = live.address("narrow", family)
            for space in (live.spaces["wide"], NODE):
                for size in (1200, 1300, 1400, 3000, 9000):
                    assert await ask(space, narrow, size=size), f"{size} bytes from {space or 'the node'} by IPv{family}"
        for family, outside in zip((4, 6), OUTSIDE, strict=True):
            for target in (live.address("wide", family), outside):
                assert await ask(live.spaces["widest"], target, size=4000), f"4000 bytes to {target}"
        # from outside by the node, which takes apart what its sender lets it
        name = live.outside.rpartition("/")[2]
        for block, router in (("10.24.0.0/24", "192.0.2.1"), ("fd00:24::/112", "2001:db8::1")):
            sh("ip", "-n", name, "route", "add", block, "via", router)
        assert await ask(live.outside, live.address("narrow"), size=1400, heeds_icmp=False)
        assert await ask(live.outside, live.address("narrow", 6), size=1400)


async def test_local_policy_is_for_clients_outside(live: LiveCluster) -> None:
    """There is no kube-proxy here, which would answer pods of one Subnet only."""
    ports = [{"port": 80, "protocol": "UDP", "nodePort": 30080}]
    web = service(type="LoadBalancer", externalTrafficPolicy="Local", clusterIPs=list(CLUSTER_IPS), ports=ports)
    announced = ("192.0.2.50", "2001:db8::50")
    await live.apply(subnet("one", 27), subnet("two", 28), member("server", "one"), member("client", "two"))
    slices = [piece(endpoint(live.address("server", family)), name=f"web-{family}", ports=UDP_ENDPOINT) for family in (4, 6)]
    await live.apply({**web, "status": {"loadBalancer": {"ingress": [{"ip": ip} for ip in announced]}}}, *slices)
    async with listening(live.spaces["server"]):
        for family, node, balancer in zip((4, 6), NODE_IPS, announced, strict=True):
            for target, port in ((balancer, 80), (node, 30080)):
                assert await ask(live.spaces["client"], target, port=port) == live.address("client", family)
