"""What OVN learns from packets must not cost the first one of a connection."""

from __future__ import annotations

import asyncio
import socket
import struct
from ipaddress import ip_address

import pytest

from ovnloom.sdk.frames import advertisement
from ovnloom.sdk.names import HAIRPIN_IPS, IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.pipeline.releases import RELEASES
from ovnloom.sdk.testing import pod
from tests.agent.conftest import a_node, bed
from tests.agent.node import sh, wait
from tests.functional.gateway.live import PORT
from tests.functional.nat.test_ways import FAR, Site, address, exchange, outside, seen, site
from tests.functional.probes import PATIENCE, SILENCE
from tests.plugins.underlay.objects import manifest

__all__ = ["a_node", "bed", "site"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
VIPS, WEB = ("10.77.0.1", "fd00:77::1"), ("10.66.0.5", "fd00:66::5")
NEW_MAC = "02:00:00:00:00:99"


@pytest.fixture
async def blue(site: Site) -> Site:
    await site.live.apply(
        manifest("Vpc", "blue", enableExternal=True),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
    )
    await site.start("inside", 66, web=5)
    return site


def bindings(site: Site, port: str = "blue-external") -> dict[str, str]:
    listing = ("--bare", "--columns=ip,mac", "find", "MAC_Binding", f"logical_port={port}")
    words = site.live.bed.node.run("ovn-sbctl", f"--db={site.live.ovn.ovn.remote('sb')}", *listing).split()
    return dict(zip(words[::2], words[1::2], strict=True))


async def test_announcements_update_mac_bindings_and_add_none(blue: Site) -> None:
    """Every node hears them, and would insert the same row."""
    fip, gateway, stranger = (outside("external", host) for host in (150, 254, 99))
    await blue.live.apply(address("fip", "external", 150), manifest("OvnFip", "fip", ovnEip="fip", ipName="web.d"))
    assert await blue.ask("router", fip) == seen("web", gateway)

    wire, mac = await blue.socket("router", socket.AF_PACKET, socket.SOCK_RAW), bytes.fromhex(NEW_MAC.replace(":", ""))
    for _, ipv6 in (stranger, gateway):
        wire.sendto(advertisement(mac, ip_address(ipv6).packed), ("external", 0))
    router = blue.live.spaces["router"].rpartition("/")[2]
    sh("ip", "netns", "exec", router, "sysctl", "-qw", "net.ipv4.conf.external.arp_notify=1")
    sh("ip", "-n", router, "address", "add", f"{stranger[0]}/24", "dev", "external")
    sh("ip", "-n", router, "link", "set", "external", "address", NEW_MAC)

    await asyncio.to_thread(wait, lambda: {bindings(blue)[one] for one in gateway} == {NEW_MAC}, "the gateway's new MAC")
    await blue.live.settled()
    assert set(bindings(blue)) == set(gateway)


def replies_to(router_mac: bytes, addresses: tuple[str, str]) -> list[bytes]:
    """Returns the frames by which a host with *addresses* answers a router."""
    mac = bytes.fromhex(NEW_MAC.replace(":", ""))
    ipv4, ipv6 = (ip_address(one).packed for one in addresses)
    arp = struct.pack("!6s6sHHHBBH6s4s6s4x", router_mac, mac, 0x0806, 1, 0x0800, 6, 4, 2, mac, ipv4, router_mac)
    ethernet = struct.pack("!6s6sH", router_mac, mac, 0x86DD)
    ip = struct.pack("!IHBB16s16s", 6 << 28, 32, socket.IPPROTO_ICMPV6, 255, ipv6, ip_address("fe80::1").packed)
    solicited = struct.pack("!B3xB3x16sBB6s", 136, 0x60, ipv6, 2, 1, mac)
    return [arp, ethernet + ip + solicited]


async def test_only_the_node_that_asked_learns_a_neighbour_on_a_vlan(site: Site) -> None:
    """Physical switches flood the replies to a distributed router port, and every node would insert the same row."""
    live, port = site.live, "ovn-cluster-public"
    sh("ip", "link", "set", "br-public", "up")
    await live.apply(manifest("Subnet", "public", u2oInterconnection=True))
    addresses = outside("public", 50)
    await live.apply(pod("wired", "d", "node1", annotations={LOGICAL_SWITCH: "public", IP_ADDRESS: ",".join(addresses)}))
    router_mac = live.ovn.ovn.nbctl("--bare", "--columns=mac", "list", "Logical_Router_Port", port).strip()
    stranger = outside("public", 99)
    wire = await site.socket("router", socket.AF_PACKET, socket.SOCK_RAW)
    with live.busy_switch():  # the cached drops must not hit the gateway's replies
        for frame in replies_to(bytes.fromhex(router_mac.replace(":", "")), stranger):
            wire.sendto(frame, ("public", 0))
        for target, answer in zip(FAR, seen("far", addresses), strict=True):
            assert await exchange(await site.flow("wired", target)) == answer
    await live.settled()
    learned = bindings(site, port).keys()
    assert learned >= set(outside("public", 254))
    assert not learned & set(stranger)


async def first_reply(site: Site, vip: str, seconds: float) -> str:
    """Returns the reply to a hairpin request of which OVN has learned nothing yet, while the switch has a cached flow for replies."""
    node = site.live.bed.node
    site.senders["web"].clear()
    await exchange(await site.flow("web", vip, 53), seconds)
    for protocol in ("udp", "udp6"):
        node.run("ovs-ofctl", "del-flows", f"unix:{node.home}/br-int.mgmt", f"table={RELEASES[-1].tables.lb_hairpin_reply},{protocol}")
    await site.live.settled()
    with site.live.busy_switch():
        for sender in site.senders["web"]:
            site.servers["web"].sendto(b"another reply", sender)
        await asyncio.sleep(SILENCE)
        return await exchange(await site.flow("web", vip, 53), seconds)


async def test_a_pod_gets_its_first_reply_from_itself(blue: Site) -> None:
    """With a VIP as the source, it shows the limitation first-hairpin-reply."""
    ports = [{"protocol": "UDP", "port": 53, "targetPort": PORT}]
    await blue.live.apply(manifest("SwitchLBRule", "web", vip=",".join(VIPS), endpoints=list(WEB), ports=ports))

    for vip, source in zip(VIPS, HAIRPIN_IPS.values(), strict=True):
        assert await first_reply(blue, vip, PATIENCE) == f"web {source}"

    nbctl = blue.live.ovn.ovn.nbctl
    for balancer in nbctl("--bare", "--columns=_uuid", "list", "Load_Balancer").split():
        nbctl("remove", "Load_Balancer", balancer, "options", "hairpin_snat_ip")  # as with hairpinFromVip
    await blue.live.settled()
    assert not await first_reply(blue, VIPS[0], SILENCE)
    await blue.live.settled()
    assert await blue.ask("web", VIPS[:1], 53) == seen("web", VIPS[:1])
