"""Packets between Pods and hosts outside, by addresses of the network outside."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack
from typing import Any, NamedTuple

import pytest

from ovnloom.plugins.nat.plugin import NatPlugin
from ovnloom.plugins.underlay.plugin import UnderlayPlugin
from ovnloom.plugins.vpcnode.plugin import VpcNodePlugin
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import pod_namespace, sh, wait
from tests.functional.gateway.live import PORT, LiveCluster, ask, listening, live_cluster
from tests.plugins.nat.words import eip
from tests.plugins.underlay.objects import manifest, network, vlan

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
GATEWAY, FAR = "10.5.204.254", "198.51.100.7"  # hosts outside: beside the cluster's addresses, and behind that gateway
WEB, OTHERS = "10.5.204.150", "10.5.204.151"
FORMER_MAC = "0a:00:00:00:00:99"  # of whoever had the address WEB before
OUTSIDE = [
    network(),
    vlan("outside", 0),
    manifest("Subnet", "external", cidrBlock="10.5.204.0/24", gateway=GATEWAY, vlan="outside", excludeIps=["10.5.204.1..10.5.204.100"]),
    eip("web", v4Ip=WEB),
    eip("others", v4Ip=OTHERS),
]


class Site(NamedTuple):
    """*hosts* are the namespaces of the hosts outside, by address."""

    live: LiveCluster
    hosts: Mapping[str, str]

    def __getitem__(self, pod: str) -> str:
        return self.live.spaces[pod]


@pytest.fixture
async def site(bed: Bed) -> AsyncIterator[Site]:
    near, far = (f"{bed.node.home.name}-{name}" for name in ("near", "far"))
    async with live_cluster(bed, UnderlayPlugin, NatPlugin, VpcNodePlugin) as live:
        with pod_namespace(near) as near_path, pod_namespace(far) as far_path:
            for words in (
                f"link add up0 type veth peer name eth0 netns {near}",
                "link set up0 up",
                f"-n {near} address add {GATEWAY}/24 dev eth0",
                f"-n {near} link add eth1 type veth peer name eth0 netns {far}",
                f"-n {near} address add 198.51.100.1/24 dev eth1",
                f"-n {far} address add {FAR}/24 dev eth0",
                *(f"-n {name} link set {device} up" for name, device in ((near, "eth0"), (near, "eth1"), (far, "eth0"))),
                f"-n {far} route add default via 198.51.100.1",
            ):
                sh("ip", *words.split())
            sh("ip", "netns", "exec", near, "sysctl", "-qw", "net.ipv4.ip_forward=1")
            sh("ip", "netns", "exec", near, "ethtool", "-K", "eth0", "tx", "off")  # the userspace datapath wants whole checksums
            bridge = ("add-br", "br-net1", "--", "set", "Bridge", "br-net1", "datapath_type=netdev", "--", "add-port", "br-net1", "up0")
            bed.node.vsctl(*bridge, "--", "set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings=net1:br-net1")
            labels = {"ovn.kubernetes.io/external-gw": "true", "net1.provider-network.kubernetes.io/ready": "true"}
            await live.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node1", "labels": labels}}, *OUTSIDE)
            yield Site(live, {GATEWAY: near_path, FAR: far_path})


def rules(subnet: str, vpc: str, answering: str, **of_web: Any) -> list[dict[str, Any]]:
    """*answering* is the address of a Pod that a RouterLBRule leads to."""
    balanced = {"port": 54, "targetPort": PORT, "protocol": "UDP"}
    return [
        manifest("RouterLBRule", "balanced", vpc=vpc, ovnEip="others", endpoints=[answering], ports=[balanced]),
        manifest("OvnFip", "web", ovnEip="web", ipName="web.d", **of_web),
        manifest("OvnSnatRule", "others", ovnEip="others", vpcSubnet=subnet),
        manifest("OvnDnatRule", "dns", ovnEip="others", ipName="dns.d", protocol="udp", externalPort="53", internalPort=str(PORT)),
    ]


def pods(subnet: str) -> list[dict[str, Any]]:
    return [pod(name, "d", "node1", annotations={"ovn.kubernetes.io/logical_switch": subnet}) for name in ("web", "dns", "client")]


async def check(site: Site, *, default_vpc: bool = False) -> None:
    async with AsyncExitStack() as stack:
        for space in (*site.hosts.values(), site["web"], site["dns"]):
            await stack.enter_async_context(listening(space))
        for address, host in site.hosts.items():
            assert (address, await ask(site["client"], address)) == (address, OTHERS)
            assert (address, await ask(site["web"], address)) == (address, WEB)
            assert await ask(host, WEB) == address
            for port in (53, 54):
                assert (port, await ask(host, OTHERS, port=port)) == (port, address)
        assert await ask(site["client"], WEB) == (site.live.address("client") if default_vpc else OTHERS)
        assert await ask(site["client"], OTHERS, port=53) == site.live.address("client")
        assert await ask(site["web"], OTHERS, port=53) == site.live.address("web")


@pytest.mark.parametrize("type_", ["centralized", "distributed"])
async def test_pods_of_a_vpc(site: Site, type_: str) -> None:
    route = {"cidr": "0.0.0.0/0", "nextHopIP": GATEWAY, "policy": "policyDst"}
    await site.live.apply(
        manifest("Vpc", "blue", enableExternal=True, staticRoutes=[route]),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24", namespaces=["d"]),
    )
    await site.live.apply(*pods("inside"))
    neighbours = ("ip", "-n", site.hosts[GATEWAY].rpartition("/")[2], "neighbour")
    sh(*neighbours, "replace", WEB, "lladdr", FORMER_MAC, "dev", "eth0", "nud", "stale")
    await site.live.apply(*rules("inside", "blue", site.live.address("dns"), type=type_))
    # The gateway outside sends nothing, so only a gratuitous ARP can correct its entry.
    await asyncio.to_thread(wait, lambda: "lladdr" in (entry := sh(*neighbours, "show", WEB)) and FORMER_MAC not in entry, "announcement")
    await check(site)


async def test_pods_of_the_default_vpc(site: Site) -> None:
    await site.live.apply(manifest("Vpc", "ovn-cluster", enableExternal=True))
    await site.live.apply(*pods("ovn-default"))
    await site.live.apply(*rules("ovn-default", "ovn-cluster", site.live.address("dns")))
    await check(site, default_vpc=True)
    ovn = site.live.ovn
    await ovn.restart()
    await check(site, default_vpc=True)
    await ovn.restart(rebuild=True)
    await site.live.settled()
    await check(site, default_vpc=True)
