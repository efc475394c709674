"""Broadcasts on a VLAN with many Vpcs, with real packets."""

from __future__ import annotations

import asyncio
import re
import socket
from ipaddress import ip_address
from pathlib import Path

import pytest

from ovnloom.agent.flows import broadcasts
from ovnloom.plugins.vpc.crowds import MOST_FLOODED
from ovnloom.plugins.vpc.model import VPCS
from ovnloom.sdk import frames
from ovnloom.sdk.names import LOGICAL_SWITCH
from ovnloom.sdk.pipeline import Pipeline
from ovnloom.sdk.testing import pod
from tests.agent.conftest import a_node, bed
from tests.agent.node import sh, wait
from tests.functional.gateway.live import PORT
from tests.functional.nat.test_ways import FAR, Site, address, outside, site
from tests.functional.ovn.test_pipeline import bridge_flows, restart_controller
from tests.functional.probes import PATIENCE
from tests.plugins.underlay.objects import manifest
from tests.thorough import FULL

__all__ = ["a_node", "bed", "site"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
IDLE_VPCS = 170 if FULL else MOST_FLOODED  # from about 150 on, a flooded packet exceeds the switch's limit
TENANTS = {"blue": 66, "lime": 67}
MOST_LOOKUPS = 150  # for a broadcast that reaches one Pod


async def crowd(site: Site) -> None:
    """Creates the idle Vpcs, the tenants with a Pod and SNAT each, and the Pod ``wire`` in the external Subnet."""
    live = site.live
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), outside("external", 254), strict=True)]
    await live.apply(manifest("Subnet", "external", excludeIps=["10.5.204.250..10.5.204.254", "fd00:204::250..fd00:204::254"]))
    await live.apply(*(manifest("Vpc", f"idle{number}", enableExternal=True) for number in range(IDLE_VPCS)))
    for host, (name, prefix) in enumerate(TENANTS.items(), 250):
        await live.apply(
            manifest("Vpc", name, enableExternal=True, staticRoutes=routes),
            manifest("Subnet", f"{name}-pods", vpc=name, cidrBlock=f"10.{prefix}.0.0/24,fd00:{prefix}::/64"),
            address(name, "external", host),
            manifest("OvnSnatRule", name, ovnEip=name, vpcSubnet=f"{name}-pods"),
        )
        await site.start(f"{name}-pods", prefix, **{name: 5})
    sh("ip", "link", "set", "br-external", "up")  # the agent asks there for the gateway
    await live.apply(pod("wire", "d", "node1", annotations={LOGICAL_SWITCH: "external"}))
    await site.serve("wire")


def lookups_of_a_broadcast(site: Site) -> int:
    node = site.live.bed.node
    [uplink] = (port for port in node.vsctl("list-ports", "br-int").split() if "localnet.external" in port)
    trace = node.appctl(
        "ofproto/trace", "br-int", f"in_port={uplink},udp,dl_src=02:00:00:00:00:01,dl_dst=ff:ff:ff:ff:ff:ff,nw_dst=10.5.204.255"
    )
    return len(re.findall(r"^ *\d+\. ", trace, re.MULTILINE))


async def move_gateway(site: Site, mac: str) -> None:
    """Gives the physical router another MAC address, which it announces once in each family. Returns when the tenants have learned it."""
    router = Path(site.live.spaces["router"]).name
    sh("ip", "-n", router, "link", "set", "external", "address", mac)
    sender = await site.socket("router", socket.AF_PACKET, socket.SOCK_RAW)
    sender.bind(("external", 0))
    packed_mac = bytes.fromhex(mac.replace(":", ""))
    v4, v6 = (ip_address(text).packed for text in outside("external", 254))
    sender.send(frames.gratuitous_arp(packed_mac, v4))
    sender.send(frames.advertisement(packed_mac, v6))

    def has_learned() -> bool:
        return site.live.ovn.ovn.sbctl("--bare", "--columns=mac", "list", "MAC_Binding").count(mac) == 2 * len(TENANTS)

    await asyncio.to_thread(wait, has_learned, "the MAC bindings", PATIENCE)
    await site.live.settled()


async def assert_tenants_get_out(site: Site) -> None:
    for host, name in enumerate(TENANTS, 250):
        assert await site.ask(name, FAR) == [f"far {one}" for one in outside("external", host)]


async def test_broadcasts_reach_pods_and_moved_neighbours_reach_routers(site: Site) -> None:
    live = site.live
    await crowd(site)
    assert lookups_of_a_broadcast(site) < MOST_LOOKUPS
    assert all(await site.ask("wire", FAR))
    shout = await site.socket("router", socket.AF_INET)
    shout.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    shout.sendto(b"?", ("10.5.204.255", PORT))
    assert await asyncio.wait_for(asyncio.get_running_loop().sock_recv(shout, 99), PATIENCE) == b"wire 10.5.204.254"

    await assert_tenants_get_out(site)
    await live.settled()
    await move_gateway(site, "02:00:00:00:be:01")
    await assert_tenants_get_out(site)

    await restart_controller(live, "ovn-controller", lambda layout: isinstance(layout, Pipeline))
    assert lookups_of_a_broadcast(site) < MOST_LOOKUPS
    await move_gateway(site, "02:00:00:00:be:02")
    await move_gateway(site, "02:00:00:00:be:01")  # back within the pause
    await assert_tenants_get_out(site)

    for number in range(IDLE_VPCS):
        live.ovn.world.remove(VPCS, f"idle{number}")
    await live.apply()
    assert broadcasts.COOKIE not in {cookie for cookie, _, _ in bridge_flows(live)}
    await move_gateway(site, "02:00:00:00:be:03")
