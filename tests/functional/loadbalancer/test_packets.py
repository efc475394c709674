"""Packets between hosts outside and the Pods of Services of the type LoadBalancer."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from ovnloom.plugins.loadbalancer.plugin import LoadBalancerPlugin
from ovnloom.plugins.underlay.plugin import UnderlayPlugin
from ovnloom.sdk import IPS
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.names import LOAD_BALANCER_IPS, LOGICAL_SWITCH
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import pod_namespace, sh
from tests.functional.gateway.live import PORT, LiveCluster, ask, is_unanswered, listening, live_cluster
from tests.plugins.loadbalancer.words import balanced
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.vpc.objects import manifest, physical

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
NEAR, FAR = ("10.5.204.254", "fd00:204::1"), ("198.51.100.7", "2001:db8:100::7")  # the gateway outside, and a host behind it
ADDRESSES = {"plain": ("10.5.204.150", "fd00:204::150"), "inside": ("10.5.204.151", "fd00:204::151")}  # of the Service of each Subnet
PORTS = [{"name": protocol.lower(), "protocol": protocol, "port": 80} for protocol in ("TCP", "UDP")]
NETWORK = [
    *physical(cidr="10.5.204.0/24,fd00:204::/64", tag=0, gateway=",".join(NEAR), excludeIps=["10.5.204.1..10.5.204.100"]),
    manifest("Vpc", "ovn-cluster", enableExternal=True),
    manifest("Vpc", "blue", enableExternal=True),
    manifest("Subnet", "plain", cidrBlock="10.65.0.0/24,fd00:65::/64"),
    manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
]


class Site(NamedTuple):
    """*near* and *far* are the namespaces of the hosts outside."""

    live: LiveCluster
    near: str
    far: str


@pytest.fixture
async def site(bed: Bed) -> AsyncIterator[Site]:
    near, far = (f"{bed.node.home.name}-{name}" for name in ("near", "far"))
    async with live_cluster(bed, UnderlayPlugin, LoadBalancerPlugin) as live:
        with pod_namespace(near) as near_path, pod_namespace(far) as far_path:
            for space in (near, far):
                sh("ip", "netns", "exec", space, "sysctl", "-qw", "net.ipv6.conf.default.accept_dad=0")
            for words in (
                f"link add up0 type veth peer name eth0 netns {near}",
                "link set up0 up",
                f"-n {near} link add eth1 type veth peer name eth0 netns {far}",
                *(f"-n {name} link set {device} up" for name, device in ((near, "eth0"), (near, "eth1"), (far, "eth0"))),
                *(f"-n {near} address add {address} dev eth0" for address in (f"{NEAR[0]}/24", f"{NEAR[1]}/64")),
                *(f"-n {near} address add {address} dev eth1" for address in ("198.51.100.1/24", "2001:db8:100::1/64")),
                *(f"-n {far} address add {address} dev eth0" for address in (f"{FAR[0]}/24", f"{FAR[1]}/64")),
                *(f"-n {far} route add default via {address}" for address in ("198.51.100.1", "2001:db8:100::1")),
            ):
                sh("ip", *words.split())
            sh("ip", "netns", "exec", near, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
            sh("ip", "netns", "exec", near, "ethtool", "-K", "eth0", "tx", "off")  # the userspace datapath wants whole checksums
            bridge = f"add-br br-net1 -- set Bridge br-net1 datapath_type={bed.node.datapath} -- add-port br-net1 up0".split()
            bed.node.vsctl(*bridge, "--", "set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings=net1:br-net1")
            labels = {"ovn.kubernetes.io/external-gw": "true", "net1.provider-network.kubernetes.io/ready": "true"}
            await live.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node1", "labels": labels}}, *NETWORK)
            assert not live.ovn.world.failures
            await live.apply(*(pod(name, "d", "node1", annotations={LOGICAL_SWITCH: name}) for name in ADDRESSES))
            yield Site(live, near_path, far_path)


def services(**spec: Any) -> list[dict[str, Any]]:
    return [
        balanced(name, "d", {LOAD_BALANCER_IPS: ",".join(addresses)}, clusterIPs=[f"10.96.1.{n}", f"fd00:96::{n}"], ports=PORTS, **spec)
        for n, (name, addresses) in enumerate(ADDRESSES.items(), 1)
    ]


def slices(live: LiveCluster, prefix: str = "", **conditions: bool) -> list[dict[str, Any]]:
    """The Pod of each Service has its name, after *prefix*."""
    ports = [{**port, "port": PORT} for port in PORTS]
    made = []
    for name in ADDRESSES:
        for family in (4, 6):
            only = endpoint(live.address(prefix + name, family), prefix + name, **conditions)
            made.append(piece(only, of=name, namespace="d", name=f"{name}-{family}", ports=ports))
    return made


async def stream_socket(path: str, stack: AsyncExitStack) -> socket.socket:
    with netns.opened(path) as space:
        made = stack.enter_context(await netns.inside(space, partial(socket.socket, socket.AF_INET, socket.SOCK_STREAM)))
    made.setblocking(False)
    return made


async def connection(site: Site, name: str, stack: AsyncExitStack, prefix: str = "") -> tuple[socket.socket, socket.socket]:
    """Both ends of a TCP connection from the far host to Service *name*. It comes about only if answers have the address asked."""
    loop = asyncio.get_running_loop()
    server, client = await stream_socket(site.live.spaces[prefix + name], stack), await stream_socket(site.far, stack)
    server.bind(("", PORT))
    server.listen()
    await asyncio.wait_for(loop.sock_connect(client, (ADDRESSES[name][0], 80)), 20)
    accepted, _ = await asyncio.wait_for(loop.sock_accept(server), 20)
    return client, stack.enter_context(accepted)


async def exchange(connections: list[tuple[socket.socket, socket.socket]]) -> None:
    loop = asyncio.get_running_loop()
    for client, accepted in connections:
        for sender, receiver in ((accepted, client), (client, accepted)):
            await loop.sock_sendall(sender, b"x")
            assert await asyncio.wait_for(loop.sock_recv(receiver, 1), 20) == b"x"


async def test_connections_outlive_a_change_of_the_selector(site: Site) -> None:
    live = site.live
    await live.apply(*(pod(f"new-{name}", "d", "node1", annotations={LOGICAL_SWITCH: name}) for name in ADDRESSES))
    await live.apply(*services(), *slices(live))
    async with AsyncExitStack() as stack:
        connections = [await connection(site, name, stack) for name in ADDRESSES]
        await live.apply(*slices(live, "new-"))
        await exchange(connections)
        connections += [await connection(site, name, stack, "new-") for name in ADDRESSES]

        await live.ovn.restart()
        await live.apply(*({**one, "endpoints": []} for one in slices(live)))
        await exchange(connections)


async def test_a_service_without_pods_answers_in_the_vpc_of_its_namespace(site: Site) -> None:
    live = site.live
    team = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team"}}
    await live.apply(team, manifest("Subnet", "team", vpc="blue", cidrBlock="10.67.0.0/24", namespaces=["team"]))
    await live.apply(service("db", "team", ports=PORTS))
    async with AsyncExitStack() as stack:
        client = await stream_socket(live.spaces["inside"], stack)
        with pytest.raises(ConnectionRefusedError):
            await asyncio.wait_for(asyncio.get_running_loop().sock_connect(client, ("10.96.0.10", 80)), 20)

    router = live.ovn.world.get(IPS, "blue-external").spec.v4_ip_address
    sh("ip", "-n", Path(site.near).name, "route", "add", "10.66.0.0/24", "via", router)
    await live.apply(piece(endpoint(NEAR[0]), of="db", namespace="team", ports=[{**port, "port": PORT} for port in PORTS]))
    async with listening(site.near):
        assert await ask(live.spaces["inside"], "10.96.0.10", port=80) == live.address("inside")


async def test_hosts_outside_reach_the_pods_of_both_vpcs(site: Site) -> None:
    """One test, because the node takes longer to start than all of this."""
    live, loop = site.live, asyncio.get_running_loop()
    await live.apply(*services(), *slices(live))
    async with AsyncExitStack() as stack:
        for name, addresses in ADDRESSES.items():
            await stack.enter_async_context(listening(live.spaces[name]))
            for host, own in ((site.near, NEAR), (site.far, FAR)):
                assert (name, [await ask(host, address, port=80) for address in addresses]) == (name, [*own])

        connections = [await connection(site, name, stack) for name in ADDRESSES]
        await live.apply(*slices(live, ready=False, serving=False, terminating=True))
        node = live.bed.node
        announced = node.run(
            "ovn-sbctl", f"--db=unix:{node.home}/sb.sock", "--bare", "--columns=nat_addresses", "list", "Port_Binding"
        ).split()
        routers = {"10.5.204.101", "10.5.204.102"}
        assert {word for word in announced if "." in word} - routers == {v4 for v4, _ in ADDRESSES.values()}, "by gratuitous ARP"
        for name in ADDRESSES:
            with pytest.raises(ConnectionRefusedError):
                await asyncio.wait_for(loop.sock_connect(await stream_socket(site.far, stack), (ADDRESSES[name][0], 80)), 20)
        await exchange(connections)  # Pods that shut down finish what they have begun

        await live.apply(*services(loadBalancerSourceRanges=["198.51.100.0/24", "2001:db8:100::/64"]), *slices(live))
        everything = [address for addresses in ADDRESSES.values() for address in addresses]
        assert [await ask(site.far, address, port=80) for address in everything] == [*FAR, *FAR]
        for name in ADDRESSES:  # the ACLs make the switch track connections; those that they admit must be known to it
            await asyncio.wait_for(loop.sock_connect(await stream_socket(site.far, stack), (ADDRESSES[name][0], 80)), 20)
        assert all(await asyncio.gather(*(is_unanswered(site.near, address, port=80) for address in everything)))
