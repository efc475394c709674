"""UDP datagrams above the MTU on the userspace datapath, wherever OVN matches a port."""

from __future__ import annotations

import asyncio
import socket
import struct
from contextlib import AsyncExitStack, suppress

import pytest

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.replies import FIRST_EGRESS_PATH
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import wait
from tests.functional.gateway.live import PORT, live_cluster
from tests.functional.nat.test_ways import ALL_PROTOCOLS, Site, address, are_unanswered, forward, outside, resolve_next_hops, site
from tests.functional.probes import IN_A_ROW, PATIENCE
from tests.plugins.acl.words import network_policy
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.underlay.objects import manifest

__all__ = ["a_node", "bed", "site"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
DATAGRAM = bytes(range(250)) * 16  # three fragments
REASSEMBLY_TIMEOUT = 15  # seconds, in Open vSwitch


async def start(site: Site, name: str, subnet: str, prefix: int, host: int, *ports: int) -> None:
    """A Pod that sends back what arrives at *ports*."""
    notes = {LOGICAL_SWITCH: subnet, IP_ADDRESS: f"10.{prefix}.0.{host},fd00:{prefix}::{host}"}
    await site.live.apply(pod(name, "d", "node1", annotations=notes, labels={"app": name}))
    loop = asyncio.get_running_loop()

    def echo(server: socket.socket) -> None:
        with suppress(BlockingIOError):  # its checksum was wrong
            server.sendto(*server.recvfrom(1 << 16))
            site.heard.append(name)

    for port in ports:
        server = await site.socket(name, socket.AF_INET6)
        server.bind(("::", port))
        loop.add_reader(server, echo, server)
        site.stack.callback(loop.remove_reader, server)


async def echoed(site: Site, client: str, target: str, port: int) -> bool:
    """Says whether several new flows each get two datagrams back: the first of a connection, and one of a known connection."""
    loop = asyncio.get_running_loop()
    for _ in range(IN_A_ROW):
        flow = await site.flow(client, target, port)
        for _ in range(2):
            flow.send(DATAGRAM)
            try:
                assert await asyncio.wait_for(loop.sock_recv(flow, 1 << 16), PATIENCE) == DATAGRAM
            except OSError:
                return False
    return True


async def unanswered(site: Site, client: str, targets: tuple[str, ...], port: int) -> list[str]:
    return [target for target in targets if not await echoed(site, client, target, port)]


def last_fragment(identification: int, target: str, payload: bytes) -> bytes:
    """Returns an IPv4 packet for a raw socket, which fills in its length, checksum and source."""
    offset, ttl = 100, 64
    return struct.pack("!B3xHHBB6x4s", 0x45, identification, offset, ttl, socket.IPPROTO_UDP, socket.inet_aton(target)) + payload


def skips_unsnat_by_port(site: Site) -> bool:
    """Says whether northd has the flow that causes the limitation snat-port-fragments, as from OVN 25.03.2 on."""
    flows = site.live.bed.node.run("ovn-sbctl", f"--db={site.live.ovn.ovn.remote('sb')}", "lflow-list")
    return any("lr_in_unsnat" in line and "udp.dst" in line for line in flows.splitlines())


async def test_forwarded_ports(site: Site) -> None:
    live = site.live
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), outside("external", 254), strict=True)]
    await live.apply(
        manifest("Vpc", "blue", enableExternal=True, extraExternalSubnets=["public"], staticRoutes=routes),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
        manifest("Vpc", "ovn-cluster", enableExternal=True),
        manifest("Subnet", "plain", cidrBlock="10.65.0.0/24,fd00:65::/64", natOutgoing=True),
    )
    await start(site, "routed", "inside", 66, 5, PORT)
    await start(site, "rerouted", "inside", 66, 6, PORT)
    await start(site, "default", "plain", 65, 5, PORT)
    rules = {"routed": ("external", 150), "rerouted": ("public", 151), "default": ("external", 152)}
    await live.apply(
        *(address(name, *place) for name, place in rules.items()),
        *(forward(name, f"{name}.d", 500) for name in rules),
        manifest("OvnSnatRule", "routed", ovnEip="routed", vpcSubnet="inside"),
    )
    assert {failure.reason for failure in live.ovn.world.failures} == {FIRST_EGRESS_PATH}
    for place in rules.values():
        await resolve_next_hops(site, "far", outside(*place), 500)
    await resolve_next_hops(site, "rerouted", outside(*rules["routed"]), 500)
    await resolve_next_hops(site, "routed", outside(*rules["default"]), 500)
    for name in ("rerouted", "default"):
        assert not await unanswered(site, "far", outside(*rules[name]), 500), name
    assert not await unanswered(site, "routed", outside(*rules["default"]), 500)

    also_snat = outside(*rules["routed"])
    assert not await unanswered(site, "rerouted", also_snat, 500)
    if skips_unsnat_by_port(site):
        flows = [await site.flow("far", target, 500) for target in also_snat]
        assert await are_unanswered(*flows, datagram=DATAGRAM), "the limitation snat-port-fragments is gone"
    else:
        assert not await unanswered(site, "far", also_snat, 500)


@pytest.mark.on_demand
async def test_a_full_flow_cache_loses_fragments_to_a_service(bed: Bed) -> None:
    """Shows the limitation uncached-fragments."""
    async with live_cluster(bed) as live, AsyncExitStack() as stack:
        site, server, vip = Site(live, stack), "10.65.0.5", "10.96.0.50"
        await live.apply(manifest("Subnet", "pods", cidrBlock="10.65.0.0/24,fd00:65::/64"))
        await start(site, "client", "pods", 65, 4)
        await start(site, "server", "pods", 65, 5, PORT)
        ports = [{"name": "echo", "protocol": "UDP", "port": PORT}]
        await live.apply(
            service("echo", "d", clusterIP=vip, clusterIPs=[vip], ports=ports),
            piece(endpoint(server), of="echo", namespace="d", ports=ports),
        )
        assert await echoed(site, "client", vip, PORT)

        bed.node.vsctl("set", "Open_vSwitch", ".", "other_config:flow-limit=0")
        stack.callback(bed.node.vsctl, "remove", "Open_vSwitch", ".", "other_config", "flow-limit")
        wait(lambda: "(limit 0)" in bed.node.appctl("upcall/show"), "the limit")
        bed.node.appctl("revalidator/purge")
        assert await echoed(site, "client", server, PORT)
        assert await are_unanswered(await site.flow("client", vip, PORT), datagram=DATAGRAM)
        assert not await are_unanswered(await site.flow("client", vip, PORT))


async def test_expired_fragments_reach_no_other_pod(bed: Bed) -> None:
    """Open vSwitch 3.5.0 sends them on with the next packets that it tracks, wherever those go."""
    async with live_cluster(bed) as live, AsyncExitStack() as stack:
        site, vip, payload = Site(live, stack), "10.96.0.50", b"for the receiver only"
        await live.apply(*(manifest("Subnet", f"s{n}", cidrBlock=f"10.{n}.0.0/24,fd00:{n}::/64") for n in (64, 65)))
        await site.start("s64", 64, sender=4, receiver=5)
        await site.start("s65", 65, client=4, bystander=5)
        ports = [{"name": "echo", "protocol": "UDP", "port": PORT}]
        await live.apply(
            service("echo", "d", clusterIP=vip, clusterIPs=[vip], ports=ports),
            piece(endpoint("10.65.0.5"), of="echo", namespace="d", ports=ports),
        )
        capture = await site.socket("bystander", socket.AF_PACKET)
        capture.bind(("eth0", ALL_PROTOCOLS))

        sender = await site.socket("sender", socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
        for identification in range(1, 21):
            sender.sendto(last_fragment(identification, "10.64.0.5", payload), ("10.64.0.5", 0))
        await asyncio.sleep(REASSEMBLY_TIMEOUT + 2)
        assert await site.ask("client", (vip,)) == ["bystander 10.65.0.4"]

        assert "v4 frags expired: 0" not in bed.node.appctl("dpctl/ipf-get-status")
        with suppress(BlockingIOError):
            while packet := capture.recv(1 << 16):
                assert payload not in packet


async def test_services_and_policies(bed: Bed) -> None:
    async with live_cluster(bed, AclPlugin) as live, AsyncExitStack() as stack:
        site, server, vips, closed = Site(live, stack), ("10.65.0.5", "fd00:65::5"), ("10.96.0.50", "fd00:96::50"), PORT + 1
        await live.apply(*(manifest("Subnet", f"s{n}", cidrBlock=f"10.{n}.0.0/24,fd00:{n}::/64") for n in (64, 65)))
        await start(site, "client", "s64", 64, 5)
        await start(site, "server", "s65", 65, 5, PORT, closed)
        ports = {"open": (53, PORT), "closed": (54, closed)}
        fronts = [{"name": name, "protocol": "UDP", "port": port} for name, (port, _) in ports.items()]
        backs = [{"name": name, "protocol": "UDP", "port": port} for name, (_, port) in ports.items()]
        await live.apply(
            service("echo", "d", clusterIP=vips[0], clusterIPs=list(vips), ports=fronts),
            *(piece(endpoint(one), of="echo", namespace="d", name=f"echo-{n}", ports=backs) for n, one in enumerate(server)),
        )
        assert not await unanswered(site, "client", vips, 54)
        assert not await unanswered(site, "server", vips, 53), "hairpin"
        stateless = {"direction": "to-lport", "priority": 1000, "match": f"udp.dst == {closed}", "action": "allow-stateless"}
        await live.apply(
            manifest("Subnet", "s65", acls=[stateless, {**stateless, "direction": "from-lport", "match": f"udp.src == {closed}"}])
        )
        assert not await unanswered(site, "client", server, closed)
        await live.apply(manifest("Subnet", "s65", acls=[]))

        for name, direction in (("server", "ingress"), ("client", "egress")):
            rules = {direction: [{"ports": [{"protocol": "UDP", "port": PORT}]}], "policyTypes": [direction.title()]}
            await live.apply(network_policy("one", "d", podSelector={"matchLabels": {"app": name}}, **rules))
            assert not await unanswered(site, "client", server, PORT), direction
            assert not await unanswered(site, "client", vips, 53), direction
            assert not await unanswered(site, "server", vips, 53), direction
            site.heard.clear()
            refused = [await site.flow("client", one, closed) for one in server]
            refused += [await site.flow("client", one, 54) for one in vips]
            assert await are_unanswered(*refused, datagram=DATAGRAM) and not site.heard, direction
