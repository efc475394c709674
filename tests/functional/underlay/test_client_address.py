"""A node translates an announced address to its own Pod on a VLAN, as kube-proxy does for MetalLB, and the Pod sees the client."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from ovnloom.core.desired.host_uplink import UplinkReport
from ovnloom.plugins.underlay.plugin import UnderlayPlugin
from ovnloom.plugins.underlay.settings import UnderlayConfig
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.internal.kernel import nftables
from ovnloom.sdk.internal.kernel.settings import set_checksum
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import pod_namespace, sh
from tests.functional.gateway.live import LiveCluster, ask, listening, live_cluster
from tests.plugins.underlay.objects import manifest, network, vlan

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]

ROUTER, NODE, POD, ANNOUNCED, FAR = (
    ("10.5.204.254", "fd00:204::fe"),
    ("10.5.204.2", "fd00:204::2"),
    ("10.5.204.120", "fd00:204::120"),
    ("10.5.204.200", "fd00:204::200"),
    ("198.51.100.7", "fd00:51::7"),
)
WIRE = {"vlan": "office", "cidrBlock": "10.5.204.0/24,fd00:204::/64", "gateway": ",".join(ROUTER), "enableExternalLBAddress": True}
KUBE_PROXY = f"""
table inet kube-proxy {{
  chain services {{
    type nat hook prerouting priority dstnat
    ip daddr {ANNOUNCED[0]} dnat ip to {POD[0]}
    ip6 daddr {ANNOUNCED[1]} dnat ip6 to {POD[1]}
  }}
}}
"""


def add_addresses(link: str, addresses: tuple[str, str], *entry: str) -> None:
    sh("ip", *entry, "address", "add", f"{addresses[0]}/24", "dev", link)
    sh("ip", *entry, "address", "add", f"{addresses[1]}/64", "dev", link, "nodad")
    sh("ip", *entry, "link", "set", link, "up")


def connect_router(bed: Bed, router: str, tag: int) -> None:
    """Makes the provider bridge as a takeover leaves it. With a *tag*, the node's address is on an access port."""
    sh("ip", "link", "add", "up0", "up", "type", "veth", "peer", "name", "eth0", "netns", router)
    add_addresses("eth0", ROUTER, "-n", router)
    add_addresses("lo", FAR, "-n", router)
    sh("ip", "netns", "exec", router, "ethtool", "-K", "eth0", "tx", "off")
    vsctl, link = bed.node.vsctl, "up0.10" if tag else "br-net1"
    vsctl("add-br", "br-net1", "--", "set", "Bridge", "br-net1", f"datapath_type={bed.node.datapath}", "--", "add-port", "br-net1", "up0")
    if tag:
        vsctl(
            "set",
            "Port",
            "up0",
            f"tag={tag}",
            "--",
            "add-port",
            "br-net1",
            link,
            f"tag={tag}",
            "--",
            "set",
            "Interface",
            link,
            "type=internal",
        )
    vsctl("set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings=net1:br-net1")
    sh("ip", "link", "set", "br-net1", "up")
    add_addresses(link, NODE)
    set_checksum(link, False)
    for announced, node, router_address, far in zip(ANNOUNCED, NODE, ROUTER, FAR, strict=True):
        sh("ip", "-n", router, "route", "add", announced, "via", node)  # MetalLB answers for it with the node's MAC address
        sh("ip", "route", "add", far, "via", router_address)
    nftables.run("-f", "-", text=KUBE_PROXY)
    bed.agent.context.uplinks = {"net1": UplinkReport("up0", 1500)}


@pytest.fixture(params=[0, 10], ids=["untagged", "tagged"])
async def site(bed: Bed, request: pytest.FixtureRequest) -> AsyncIterator[tuple[LiveCluster, str]]:
    """The cluster, and the network namespace of a router that also has the addresses ``FAR``."""
    with ExitStack() as stack:
        router = stack.enter_context(pod_namespace(f"{bed.node.home.name}-router"))
        async with live_cluster(bed, UnderlayPlugin(UnderlayConfig(keepClientAddress=True), ClusterConfig())) as live:
            connect_router(bed, Path(router).name, request.param)
            labels = {"net1.provider-network.kubernetes.io/ready": "true"}
            await live.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node1", "labels": labels}})
            await live.apply(network(), vlan("office", request.param), manifest("Subnet", "wire", **WIRE))
            await live.apply(pod("web", "d", "node1", annotations={LOGICAL_SWITCH: "wire", IP_ADDRESS: ",".join(POD)}))
            yield live, router


async def test_a_node_without_an_address_on_the_vlan_says_so(site: tuple[LiveCluster, str], monkeypatch: pytest.MonkeyPatch) -> None:
    live, told = site[0], list[str]()
    monkeypatch.setattr(live.bed.agent.events, "warn", lambda kind, obj, reason, message: told.append(message))
    sh("ip", "-6", "address", "flush", "to", f"{NODE[1]}/128")
    await live.apply(pod("second", "d", "node1", annotations={LOGICAL_SWITCH: "wire"}))
    assert told and all(message.startswith("has no IPv6 address on br-net1") for message in told)


async def test_the_pod_sees_the_client_while_its_subnet_says_so(site: tuple[LiveCluster, str]) -> None:
    live, router = site
    async with listening(live.spaces["web"]), listening(router):
        for family in (0, 1):
            for client in (ROUTER[family], FAR[family]):
                assert await ask(router, ANNOUNCED[family], source=client) == client
                assert await ask(router, POD[family], source=client) == client, "its own address answers directly"
            assert await ask(router, ANNOUNCED[family], source=FAR[family], size=3000) == FAR[family]
            assert await ask(live.spaces["web"], ROUTER[family]) == POD[family]

        await live.apply(manifest("Subnet", "wire", **WIRE | {"enableExternalLBAddress": False}))
        for family in (0, 1):
            assert await ask(router, ANNOUNCED[family], source=FAR[family]) == NODE[family]
    assert "cookie=0x6f" not in live.bed.node.run("ovs-ofctl", "dump-flows", f"unix:{live.bed.node.home}/br-net1.mgmt")


async def test_the_node_passes_on_replies_that_it_did_not_translate(site: tuple[LiveCluster, str]) -> None:
    """OVN translates the announced address for a Pod on the VLAN, and leaves the frame addressed to the node that announces it."""
    live, router = site
    async with listening(live.spaces["web"]):
        for family in (0, 1):
            sh("ip", "-n", Path(router).name, "route", "add", POD[family], "via", NODE[family])
            assert await ask(router, POD[family], source=ROUTER[family]) == ROUTER[family]
