"""Replies in a Vpc with two external Subnets, and flows whose rule changes under them."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, suppress
from functools import partial
from ipaddress import ip_address
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from ovnloom.core.kube.merged_kinds import as_struct
from ovnloom.plugins.loadbalancer.plugin import LoadBalancerPlugin
from ovnloom.plugins.nat.plugin import NatPlugin
from ovnloom.plugins.nat.pods import SNAT
from ovnloom.plugins.nat.rules import OVN_DNAT_RULES, OVN_FIPS, ROUTER_LB_RULES
from ovnloom.plugins.underlay.plugin import UnderlayPlugin
from ovnloom.plugins.vip.plugin import VipPlugin
from ovnloom.sdk import IPS
from ovnloom.sdk.frames import RARP
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH, report_key
from ovnloom.sdk.replies import FIRST_EGRESS_PATH
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import pod_namespace, sh, wait
from tests.functional.gateway.live import NODE, NODE_IPS, PORT, LiveCluster, ask, live_cluster
from tests.functional.probes import IN_A_ROW, PATIENCE, SILENCE, awaited_in_a_row
from tests.plugins.nat.words import eip
from tests.plugins.underlay.objects import manifest, network, vlan

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
NETWORKS = {"external": 204, "public": 205}
FAR = ("198.51.100.7", "2001:db8:100::7")
ALL_PROTOCOLS = 3  # ETH_P_ALL
SOURCE = {0x0800: slice(12, 16), 0x86DD: slice(8, 24)}  # in a packet, by its EtherType


def outside(subnet: str, host: int) -> tuple[str, str]:
    return f"10.5.{NETWORKS[subnet]}.{host}", f"fd00:{NETWORKS[subnet]}::{host}"


def address(name: str, subnet: str, host: int) -> dict[str, Any]:
    v4, v6 = outside(subnet, host)
    return eip(name, externalSubnet=subnet, v4Ip=v4, v6Ip=v6)


class Site:
    """A router outside with a leg in each external Subnet, and the host ``far`` behind it. Each Pod and ``far`` answer datagrams with their
    name and the sender's address.
    """

    def __init__(self, live: LiveCluster, stack: AsyncExitStack) -> None:
        self.live, self.stack = live, stack
        self.heard: list[str] = []  # who got a datagram
        self.servers: dict[str, socket.socket] = {}
        self.senders: dict[str, set[Any]] = {}  # that each server has heard from

    async def socket(self, name: str, family: int, kind: int = socket.SOCK_DGRAM, protocol: int = 0) -> socket.socket:
        make = partial(socket.socket, family, kind | socket.SOCK_NONBLOCK, protocol)
        if name == NODE:
            return self.stack.enter_context(make())
        with netns.opened(self.live.spaces[name]) as space:
            return self.stack.enter_context(await netns.inside(space, make))

    async def start(self, subnet: str, prefix: int, **hosts: int) -> None:
        for name, host in hosts.items():
            notes = {LOGICAL_SWITCH: subnet, IP_ADDRESS: f"10.{prefix}.0.{host},fd00:{prefix}::{host}"}
            await self.live.apply(pod(name, "d", "node1", annotations=notes))
            await self.serve(name)

    async def serve(self, name: str) -> None:
        def answer() -> None:
            _, sender = server.recvfrom(1 << 16)
            self.heard.append(name)
            self.senders[name].add(sender)
            server.sendto(f"{name} {sender[0].removeprefix('::ffff:')}".encode(), sender)

        server, loop = await self.socket(name, socket.AF_INET6), asyncio.get_running_loop()
        server.bind(("::", PORT))
        self.servers[name], self.senders[name] = server, set()
        loop.add_reader(server, answer)
        self.stack.callback(loop.remove_reader, server)

    async def flow(self, name: str, target: str, port: int = PORT) -> socket.socket:
        """It is connected, so it takes replies from the address that was asked only."""
        client = await self.socket(name, socket.AF_INET6 if ":" in target else socket.AF_INET)
        client.connect((target, port))
        return client

    async def ask(self, name: str, targets: tuple[str, ...], port: int = PORT) -> list[str]:
        """Returns what each of *targets* answers to several new flows. Fails unless all of them are answered alike."""

        async def on_a_new_flow(target: str) -> str:
            return await exchange(await self.flow(name, target, port))

        return [await awaited_in_a_row(partial(on_a_new_flow, target), target) for target in targets]

    async def sources(self, device: str) -> set[str]:
        """From now on, the sources of what arrives at *device* of the router."""

        def note() -> None:
            packet, (_, kind, direction, *_) = capture.recvfrom(1 << 16)
            if kind in SOURCE and direction != socket.PACKET_OUTGOING:
                seen.add(str(ip_address(packet[SOURCE[kind]])))

        capture, seen, loop = await self.socket("router", socket.AF_PACKET), set[str](), asyncio.get_running_loop()
        capture.bind((device, ALL_PROTOCOLS))
        loop.add_reader(capture, note)
        self.stack.callback(loop.remove_reader, capture)
        return seen


async def exchange(flow: socket.socket, seconds: float = PATIENCE) -> str:
    """Sends one datagram. Returns its answer; empty: none within *seconds*."""
    with suppress(OSError):
        while flow.recv(1 << 16):  # late answers to earlier ones
            pass
    with suppress(OSError):
        flow.send(b"?")
        answer = await asyncio.wait_for(asyncio.get_running_loop().sock_recv(flow, 1 << 16), seconds)
        return answer.decode()
    return ""


async def answer_to(flow: socket.socket) -> str:
    """Returns the answer to several datagrams of *flow*. Fails unless all of them are answered alike."""
    return await awaited_in_a_row(partial(exchange, flow))


async def are_unanswered(*flows: socket.socket, datagram: bytes = b"?") -> bool:
    """Says whether none of several datagrams of each of *flows* is answered."""
    for flow in flows:
        for _ in range(IN_A_ROW):
            with suppress(OSError):
                flow.send(datagram)
    await asyncio.sleep(SILENCE)
    for flow in flows:
        with suppress(OSError):
            flow.recv(1 << 16)
            return False
    return True


async def moves(flow: socket.socket, answer: str) -> None:
    """Demands that an open *flow* gets answers that begin with *answer*."""
    assert (await answer_to(flow)).startswith(answer)


async def resolve_next_hops(site: Site, client: str, targets: tuple[str, ...], port: int = PORT) -> None:
    """Lets OVN's routers learn their neighbours on the way to *targets* and back, by small datagrams.

    A datagram in fragments may be lost if the flow for its next hop comes while it passes.
    """
    await site.ask(client, targets, port)
    await site.live.settled()


@pytest.fixture
async def site(bed: Bed) -> AsyncIterator[Site]:
    router, far = (f"{bed.node.home.name}-{name}" for name in ("router", "far"))
    async with live_cluster(bed, UnderlayPlugin, NatPlugin, VipPlugin, LoadBalancerPlugin) as live, AsyncExitStack() as stack:
        for name, space in (("router", router), ("far", far)):
            live.spaces[name] = stack.enter_context(pod_namespace(space))
            sh("ip", "netns", "exec", space, "sysctl", "-qw", "net.ipv6.conf.default.accept_dad=0")
        commands = [
            f"-n {router} link add far up type veth peer name eth0 netns {far}",
            f"-n {far} link set eth0 up",
            *(f"-n {router} address add {one} dev far" for one in ("198.51.100.1/24", "2001:db8:100::1/64")),
            *(f"-n {far} address add {one} dev eth0" for one in (f"{FAR[0]}/24", f"{FAR[1]}/64")),
            *(f"-n {far} route add default via {one}" for one in ("198.51.100.1", "2001:db8:100::1")),
            f"netns exec {router} sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv4.conf.all.rp_filter=1",
        ]
        objects, labels = [], {"ovn.kubernetes.io/external-gw": "true"}
        for name, number in NETWORKS.items():
            v4, v6 = outside(name, 254)
            commands += [
                f"link add up{number} up type veth peer name {name} netns {router}",
                f"-n {router} link set {name} up",
                *(f"-n {router} address add {one} dev {name}" for one in (f"{v4}/24", f"{v6}/64")),
                f"netns exec {router} ethtool -K {name} tx off",  # the userspace datapath wants whole checksums
            ]
            blocks = f"10.5.{number}.0/24,fd00:{number}::/64"
            objects += [network(name, defaultInterface=f"up{number}"), vlan(name, 0, name)]
            objects += [manifest("Subnet", name, cidrBlock=blocks, gateway=f"{v4},{v6}", vlan=name)]
            labels[f"{name}.provider-network.kubernetes.io/ready"] = "true"
        for words in commands:
            sh("ip", *words.split())
        for name, number in NETWORKS.items():
            datapath = f"datapath_type={bed.node.datapath}"
            bed.node.vsctl(*f"add-br br-{name} -- set Bridge br-{name} {datapath} -- add-port br-{name} up{number}".split())
        bed.node.vsctl("set", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings=external:br-external,public:br-public")
        await live.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node1", "labels": labels}}, *objects)
        made = Site(live, stack)
        await made.serve("far")
        yield made


def forward(name: str, to: str, port: int, **spec: Any) -> dict[str, Any]:
    return manifest("OvnDnatRule", name, ovnEip=name, ipName=to, protocol="udp", externalPort=str(port), internalPort=str(PORT), **spec)


def seen(name: str, addresses: tuple[str, ...]) -> list[str]:
    return [f"{name} {one}" for one in addresses]


@pytest.mark.on_demand
async def test_replies_leave_where_the_request_came_in(site: Site) -> None:
    live, fip, shared, port = site.live, outside("public", 150), outside("external", 151), outside("public", 152)
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), outside("external", 254), strict=True)]
    await live.apply(
        manifest("Vpc", "blue", enableExternal=True, extraExternalSubnets=["public"], staticRoutes=routes),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
    )
    await site.start("inside", 66, old=5, new=6, other=7)
    await live.apply(
        *(address("fip", "public", 150), address("shared", "external", 151), address("port", "public", 152), address("vip", "public", 153)),
        manifest("OvnFip", "fip", ovnEip="fip", ipName="old.d"),
        manifest("OvnSnatRule", "shared", ovnEip="shared", vpcSubnet="inside"),
        forward("port", "other.d", 53),
        manifest("Vip", "vip", subnet="inside", type="switch_lb_vip", v4ip="10.66.0.100"),
        forward("vip", "vip", 54, ipType="vip"),
        manifest(
            "SwitchLBRule", "vip", vip="10.66.0.100", endpoints=["10.66.0.7"], ports=[{"protocol": "UDP", "port": PORT, "targetPort": PORT}]
        ),
    )
    assert not live.ovn.world.failures
    on_wire = {name: await site.sources(name) for name in NETWORKS}
    assert await site.ask("far", fip) == seen("old", FAR)
    assert await site.ask("far", port, 53) == seen("other", FAR)
    assert await site.ask("far", outside("public", 153)[:1], 54) == seen("other", FAR[:1])
    assert await site.ask("old", FAR) == seen("far", fip)
    assert await site.ask("other", FAR) == seen("far", shared)

    incoming, outgoing = [await site.flow("far", one) for one in fip], await site.flow("other", FAR[0])
    to_port, of_old = await site.flow("far", port[0], 53), await site.flow("old", FAR[0])
    assert all([await answer_to(flow) for flow in (*incoming, outgoing, to_port, of_old)])
    await live.apply(
        manifest("OvnFip", "fip", ipName="new.d"),
        address("next", "external", 154),
        forward("port", "new.d", 53),
        manifest("OvnSnatRule", "shared", ovnEip="next"),
    )
    for flow, answer in zip(incoming, seen("new", FAR), strict=True):
        await moves(flow, answer)
    await moves(to_port, f"new {FAR[0]}")
    for flow in (outgoing, of_old):
        await moves(flow, "far 10.5.204.154")
    await live.ovn.delete(OVN_FIPS, "fip")
    await live.ovn.delete(OVN_DNAT_RULES, "port")
    await live.apply()
    site.heard.clear()
    assert await are_unanswered(*incoming, to_port) and not site.heard
    for name, number in NETWORKS.items():
        assert {source.rpartition(".")[0] for source in on_wire[name]} - {"198.51.100", ""} == {f"10.5.{number}"}


@pytest.mark.on_demand
async def test_an_ovnfip_answers_a_network_behind_another_external_subnet(site: Site) -> None:
    live, fip, shared = site.live, outside("external", 150), outside("public", 151)
    ends = zip(("0.0.0.0/0", "::/0", *FAR), (*outside("external", 254), *outside("public", 254)), strict=True)
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in ends]
    await live.apply(
        manifest("Vpc", "blue", enableExternal=True, extraExternalSubnets=["public"], staticRoutes=routes),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
    )
    await site.start("inside", 66, web=5)
    await live.apply(
        *(address("fip", "external", 150), manifest("OvnFip", "fip", ovnEip="fip", ipName="web.d")),
        *(address("shared", "public", 151), manifest("OvnSnatRule", "shared", ovnEip="shared", vpcSubnet="inside")),
    )
    assert await site.ask("far", fip) == seen("web", FAR)
    await live.ovn.restart()
    await live.settled()
    assert await site.ask("far", fip) == seen("web", FAR)
    assert await site.ask("web", FAR) == seen("far", shared)


async def test_neighbours_learn_the_new_mac_of_an_ipv6_address(site: Site) -> None:
    live, fip, router = site.live, outside("external", 150)[1:], site.live.spaces["router"].rpartition("/")[2]
    sh("ip", "netns", "exec", router, "sysctl", "-qw", "net.ipv6.neigh.external.base_reachable_time_ms=3600000")  # as in hardware routers
    for number, vpc in enumerate(("blue", "green"), 66):
        await live.apply(
            manifest("Vpc", vpc, enableExternal=True),
            manifest("Subnet", f"{vpc}-pods", vpc=vpc, cidrBlock=f"10.{number}.0.0/24,fd00:{number}::/64"),
        )
        await site.start(f"{vpc}-pods", number, **{vpc: 5})
    await live.apply(address("fip", "external", 150))

    def known_mac() -> str:
        return sh("ip", "-n", router, "neighbour", "show", fip[0]).partition("lladdr ")[2].partition(" ")[0]

    for name, placement in (("blue", "centralized"), ("green", "distributed"), ("green", "centralized")):
        former = known_mac()
        await live.apply(manifest("OvnFip", "fip", ovnEip="fip", ipName=f"{name}.d", type=placement))
        if former:  # the router sends nothing, so only an announcement can correct its entry
            await asyncio.to_thread(wait, lambda former=former: known_mac() != former, "announcement")
        assert await site.ask("far", fip) == seen(name, FAR[1:])


def balancer(name: str, to: tuple[str, ...]) -> dict[str, Any]:
    ports = [{"name": protocol.lower(), "protocol": protocol, "port": 53, "targetPort": PORT} for protocol in ("UDP", "TCP")]
    return manifest("RouterLBRule", name, vpc="blue", ovnEip=name, endpoints=list(to), ports=ports)


async def test_no_inner_address_leaves_when_a_rule_goes(site: Site) -> None:
    live, loop, inner = site.live, asyncio.get_running_loop(), ("10.66.0.5", "fd00:66::5")
    balanced, port, fip = outside("external", 150), outside("external", 151), outside("external", 152)
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), outside("public", 254), strict=True)]
    await live.apply(
        manifest("Vpc", "blue", enableExternal=True, extraExternalSubnets=["public"], staticRoutes=routes),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
    )
    await site.start("inside", 66, web=5, dns=6, whole=7)
    await live.apply(
        *(address("balanced", "external", 150), address("port", "external", 151), address("fip", "external", 152)),
        *(balancer("balanced", inner), forward("port", "dns.d", 53), manifest("OvnFip", "fip", ovnEip="fip", ipName="whole.d")),
    )
    assert not live.ovn.world.failures
    on_wire = {name: await site.sources(name) for name in NETWORKS}
    assert await site.ask("far", (*balanced, *port), 53) == seen("web", FAR) + seen("dns", FAR)
    assert await site.ask("far", fip) == seen("whole", FAR)
    listener, streams = await site.socket("web", socket.AF_INET6, socket.SOCK_STREAM), list[socket.socket]()
    listener.bind(("::", PORT))
    listener.listen()
    for name, (family, target) in product(("far", "router"), zip((socket.AF_INET, socket.AF_INET6), balanced, strict=True)):
        await asyncio.wait_for(loop.sock_connect(await site.socket(name, family, socket.SOCK_STREAM), (target, 53)), 10)
        streams.append(site.stack.enter_context((await loop.sock_accept(listener))[0]))
    for kind, name in ((ROUTER_LB_RULES, "balanced"), (OVN_DNAT_RULES, "port"), (OVN_FIPS, "fip")):
        await live.ovn.delete(kind, name)
    await live.apply()
    for stream in streams:
        stream.send(b"late")
    for name in ("web", "dns", "whole"):
        for sender in site.senders[name]:
            site.servers[name].sendto(b"late", sender)
    await live.apply(address("shared", "public", 153), manifest("OvnSnatRule", "shared", ovnEip="shared", ipName="web.d"))
    live.ovn.world.elapse(10)
    await live.apply()
    for stream in streams[2:]:  # hosts in the Subnet are reached by the port that has no SNAT
        stream.send(b"later")
    await asyncio.sleep(1)
    assert not [source for sources in on_wire.values() for source in sources if source.startswith(("10.66.", "fd00:66:"))]

    inner = ("10.66.0.7", "fd00:66::7")
    router = live.spaces["router"].rpartition("/")[2]
    for one, hop in zip(inner, live.ovn.world.get(IPS, "blue-public").addresses, strict=True):
        sh("ip", "-n", router, "route", "add", one, "via", hop)
    assert await site.ask("far", inner) == seen("whole", FAR), "routed without NAT"


async def test_a_udp_flow_that_began_before_its_rule_reaches_the_target(site: Site) -> None:
    live, front = site.live, outside("external", 151)
    await live.apply(
        manifest("Vpc", "blue", enableExternal=True), manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64")
    )
    await site.start("inside", 66, client=5, dns=6)
    await live.apply(address("other", "external", 150), address("port", "external", 151), forward("other", "dns.d", 54))  # now it tracks
    flows = [await site.flow("client", one, 53) for one in front]
    assert await are_unanswered(*flows)
    await live.apply(forward("port", "dns.d", 53))
    for flow, answer in zip(flows, seen("dns", ("10.66.0.5", "fd00:66::5")), strict=True):
        await moves(flow, answer)


async def test_a_udp_flow_does_not_stay_with_the_backend_of_another_vip(site: Site) -> None:
    """OVN reuses the number of a group while a busy switch still has cached flows that lead to it."""

    def balanced(name: str, vip: int, backend: int) -> dict[str, Any]:
        ports = [{"protocol": "UDP", "port": PORT, "targetPort": PORT}]
        return manifest("SwitchLBRule", name, vip=f"10.99.0.{vip}", endpoints=[f"10.66.0.{backend}"], ports=ports)

    live = site.live
    await live.apply(manifest("Vpc", "blue"), manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"))
    await site.start("inside", 66, client=5, old=6, new=7, stranger=8)
    await live.apply(balanced("first", 100, 6))
    assert await site.ask("client", ("10.99.0.100",)) == ["old 10.66.0.5"]
    with live.busy_switch():
        await live.apply(balanced("first", 100, 7))
        await live.apply(balanced("second", 101, 8))
        flows = [await site.flow("client", "10.99.0.100") for _ in range(8)]
        assert "stranger 10.66.0.5" in [await exchange(flow) for flow in flows]
    await live.settled()
    for flow in flows:
        await moves(flow, "new 10.66.0.5")


async def test_a_udp_flow_of_a_pod_ends_with_its_ovnfip(site: Site) -> None:
    """OVN deletes the connection while a busy switch still has the cached flows that make it again."""
    live = site.live
    await live.apply(
        manifest("Vpc", "ovn-cluster", enableExternal=True), manifest("Subnet", "plain", cidrBlock="10.65.0.0/24,fd00:65::/64")
    )
    await site.start("plain", 65, web=5, client=6, other=7)
    for name, host in (("web", 150), ("other", 151)):
        await live.apply(address(name, "external", host), manifest("OvnFip", name, ovnEip=name, ipName=f"{name}.d"))
    flows = [await site.flow("client", one) for one in outside("external", 150)]
    assert all([await answer_to(flow) for flow in flows])
    with live.busy_switch():
        await live.ovn.delete(OVN_FIPS, "web")
        await live.apply()
        assert any([await exchange(flow, SILENCE) for flow in flows])
    await live.settled()
    assert await are_unanswered(*flows)


async def tcp_connection(site: Site, client: str, target: str, port: int, listener: socket.socket) -> tuple[socket.socket, socket.socket]:
    """Returns both ends of a new connection."""
    loop = asyncio.get_running_loop()
    opened = await site.socket(client, socket.AF_INET6 if ":" in target else socket.AF_INET, socket.SOCK_STREAM)
    await asyncio.wait_for(loop.sock_connect(opened, (target, port)), PATIENCE)
    accepted, _ = await asyncio.wait_for(loop.sock_accept(listener), PATIENCE)
    return opened, site.stack.enter_context(accepted)


async def receive(connection: socket.socket) -> bytes:
    return await asyncio.wait_for(asyncio.get_running_loop().sock_recv(connection, 1), PATIENCE)


@pytest.mark.parametrize("shared", [False, True], ids=["alone", "behind another address too"])
async def test_a_busy_tcp_connection_is_reset_when_its_forwarded_port_moves(site: Site, shared: bool) -> None:
    """OVN deletes the connection while cached flows still make it again. The client would hang, or stay with the former target."""

    def rule(target: str, name: str = "web") -> dict[str, Any]:
        return manifest("OvnDnatRule", name, ovnEip=name, ipName=target, protocol="tcp", externalPort="80", internalPort=str(PORT))

    async def send_on_all() -> None:
        for opened, accepted in connections:
            opened.send(b"?")
            assert await receive(accepted) == b"?"

    live = site.live
    await live.apply(
        manifest("Vpc", "blue", enableExternal=True), manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64")
    )
    await site.start("inside", 66, client=5, old=6, new=7)
    inner = manifest("SwitchLBRule", "inner", vip="10.99.0.1", endpoints=["10.66.0.6"], ports=[{"port": 80, "targetPort": PORT}])
    await live.apply(address("web", "external", 150), rule("old.d"), inner)
    listener = await site.socket("old", socket.AF_INET6, socket.SOCK_STREAM)
    listener.bind(("::", PORT))
    listener.listen()
    bystanders = [await tcp_connection(site, "client", "10.99.0.1", 80, listener)]
    if shared:
        await live.apply(address("other", "external", 151), rule("old.d", "other"))
        bystanders.append(await tcp_connection(site, "router", outside("external", 151)[0], 80, listener))
    live.bed.node.vsctl("set", "Open_vSwitch", ".", "other_config:max-idle=600000")  # an emulated machine is slow
    connections = [await tcp_connection(site, "router", one, 80, listener) for one in outside("external", 150)]
    await live.settled()
    with live.busy_switch():
        for one in outside("external", 150):  # makes the switch cache the flows for picking up a connection
            live.bed.node.appctl("dpctl/flush-conntrack", f"ct_{'ipv6' if ':' in one else 'nw'}_dst={one}")
        await send_on_all()
        await live.apply(rule("new.d"))
        await send_on_all()
    await live.settled()

    for opened, _ in connections:
        with pytest.raises(ConnectionResetError):
            opened.send(b"?")
            await receive(opened)
    for bystander, its_server in bystanders:
        its_server.send(b"!")
        assert await receive(bystander) == b"!"


async def test_a_new_forwarded_port_ends_connections_only_until_the_switch_has_revalidated(site: Site) -> None:
    """The client's connection in the zone of its SNAT looks like one that began before the port had a target."""
    live, forwarded = site.live, outside("external", 152)[0]

    def has_snat_connection(flow: socket.socket) -> bool:
        original = f"orig=(src=10.66.0.5,dst={forwarded},sport={flow.getsockname()[1]},"
        return original in live.bed.node.appctl("dpctl/dump-conntrack")

    await live.apply(
        manifest("Vpc", "blue", enableExternal=True),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
        manifest("Vpc", "ovn-cluster", enableExternal=True),
        manifest("Subnet", "plain", cidrBlock="10.65.0.0/24,fd00:65::/64"),
    )
    await site.start("inside", 66, client=5)
    await site.start("plain", 65, web=5)
    snat = manifest("OvnSnatRule", "blue", ovnEip="blue", vpcSubnet="inside")
    await live.apply(address("blue", "external", 150), snat, address("web", "external", 152))
    other_port = forward("web", "web.d", 501)
    other_port["metadata"]["name"] = "other"
    await live.apply(other_port)
    await resolve_next_hops(site, "client", (forwarded,), 501)  # else the cached flows would send every packet to ovn-controller
    with live.busy_switch():
        await live.apply(forward("web", "web.d", 500))
        early = await site.flow("client", forwarded, 500)
        assert await answer_to(early) and has_snat_connection(early)
    await live.settled()
    assert not has_snat_connection(early), "the limitation new-udp-vip-reply is gone"

    later = await site.flow("client", forwarded, 500)
    assert await answer_to(later)
    await asyncio.sleep(4)  # no signal says that nothing else comes
    assert has_snat_connection(later)


async def test_only_the_external_port_answers_arp_on_a_shared_vlan(site: Site) -> None:
    live, fip = site.live, outside("external", 150)[0]
    await live.apply(
        manifest("Vpc", "blue", enableExternal=True, extraExternalSubnets=["more"]),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
        manifest("Subnet", "more", vlan="external", cidrBlock="10.67.0.0/24"),
        manifest("Subnet", "lab", vpc="blue", vlan="external", cidrBlock="10.68.0.0/24", u2oInterconnection=True),
    )
    await site.start("inside", 66, web=5)
    await live.apply(address("fip", "external", 150), manifest("OvnFip", "fip", ovnEip="fip", ipName="web.d"))
    capture, macs = await site.socket("router", socket.AF_PACKET), set()
    capture.bind(("external", 0x0806))
    assert all(await site.ask("router", (fip,)))
    with suppress(BlockingIOError):
        while arp := capture.recv(99):
            macs |= {arp[8:14]} if arp[14:18] == ip_address(fip).packed else set()
    assert len(macs) == 1 and "SharedVlan" in {failure.reason for failure in live.ovn.world.failures}


@pytest.mark.on_demand
async def test_pods_of_the_default_vpc_answer_hosts_nodes_and_pods(site: Site) -> None:
    live, fip, port = site.live, outside("external", 150), outside("public", 152)
    await live.apply(
        manifest("Vpc", "ovn-cluster", enableExternal=True, extraExternalSubnets=["public"]),
        manifest("Subnet", "plain", cidrBlock="10.65.0.0/24,fd00:65::/64", natOutgoing=True),
    )
    await site.start("plain", 65, web=5, client=6)
    await live.apply(
        *(address("fip", "external", 150), address("same", "external", 151), address("port", "public", 152)),
        manifest("OvnFip", "fip", ovnEip="fip", ipName="web.d"),
        manifest("OvnSnatRule", "same", ovnEip="same", ipName="web.d"),
        forward("same", "web.d", 53),
        forward("port", "client.d", 53),
    )
    assert {failure.reason for failure in live.ovn.world.failures} == {FIRST_EGRESS_PATH}
    assert await site.ask("far", fip) == await site.ask("far", outside("external", 151), 53) == seen("web", FAR)
    assert await site.ask("web", FAR) == seen("far", fip)
    assert await site.ask("far", port, 53) == seen("client", FAR)

    for words in (
        f"route replace 10.5.0.0/16 via 192.0.2.9 dev eth1 src {NODE_IPS[0]}",
        f"route replace fd00:200::/23 via 2001:db8::9 src {NODE_IPS[1]}",
    ):
        sh("ip", *words.split())
    await tell_node(live)
    assert [answer.partition(" ")[0] for answer in await site.ask(NODE, fip)] == ["web", "web"]
    assert await site.ask("client", fip) == seen("web", ("10.65.0.6", "fd00:65::6")), "policies must see the Pod, and not its node"
    assert all(await site.ask("web", fip))
    flows = [await site.flow(NODE, fip[0]), await site.flow(NODE, port[1], 53), await site.flow("client", fip[0])]
    assert [(await answer_to(flow)).partition(" ")[0] for flow in flows] == ["web", "client", "web"]
    await live.apply(manifest("OvnFip", "fip", ipName="client.d"), forward("port", "web.d", 53))
    await tell_node(live)
    for flow, name in zip(flows, ("client", "web", "client"), strict=True):
        await moves(flow, f"{name} ")


async def tell_node(live: LiveCluster) -> None:
    for kind in (OVN_FIPS, OVN_DNAT_RULES):
        cache = live.bed.agent.caches[kind.resource]
        for rule in live.ovn.world.caches[kind.resource].all():
            cache.upsert(as_struct(rule, cache.kind.struct))
    await live.settled()


@pytest.mark.on_demand
async def test_vpcs_reach_each_other_by_their_external_addresses(site: Site) -> None:
    live, note = site.live, {LOGICAL_SWITCH: "plain", SNAT: outside("external", 160)[0]}
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), outside("external", 254), strict=True)]
    await live.apply(
        manifest("Vpc", "ovn-cluster", enableExternal=True),
        manifest("Vpc", "blue", enableExternal=True, extraExternalSubnets=["public"], staticRoutes=routes),
        manifest("Subnet", "plain", cidrBlock="10.65.0.0/24,fd00:65::/64"),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
    )
    await site.start("inside", 66, web=5, dns=6, other=7)
    await live.apply(
        *(address("fip", "external", 150), address("balanced", "external", 151), address("port", "public", 152)),
        *(manifest("OvnFip", "fip", ovnEip="fip", ipName="web.d"), balancer("balanced", ("10.66.0.7", "fd00:66::7"))),
        *(forward("port", "dns.d", 53), address("shared", "external", 160)),
    )
    admitted = {"ovnloom.io/namespaces": "d"}
    await live.apply(
        *(
            manifest(kind, name) | {"metadata": {"name": name, "annotations": admitted}}
            for kind, name in (("Subnet", "external"), ("OvnEip", "shared"))
        ),
        pod("client", "d", "node1", annotations=note),
    )
    assert {failure.reason for failure in live.ovn.world.failures} == {FIRST_EGRESS_PATH}
    shared = outside("external", 160)
    assert await site.ask("client", outside("external", 150)) == seen("web", shared)
    assert await site.ask("client", (*outside("external", 151), *outside("public", 152)), 53) == seen("other", shared) + seen("dns", shared)


@pytest.mark.on_demand
@pytest.mark.parametrize("mtu", [1600, 1400])
async def test_datagrams_pass_an_external_network_with_another_mtu_than_the_pods(site: Site, mtu: int) -> None:
    live, fip, port = site.live, outside("external", 150), outside("external", 152)
    router, far = (Path(live.spaces[name]).name for name in ("router", "far"))
    for link in (f"-n {router} link set far", f"-n {router} link set external", f"-n {far} link set eth0", "link set up204"):
        sh("ip", *link.split(), "mtu", str(mtu))
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), outside("external", 254), strict=True)]
    await live.apply(
        {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node1", "labels": {report_key("external", "mtu"): str(mtu)}}},
        manifest("Vpc", "blue", enableExternal=True, staticRoutes=routes),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
    )
    await site.start("inside", 66, web=5, dns=6)
    await live.apply(
        *(address("fip", "external", 150), manifest("OvnFip", "fip", ovnEip="fip", ipName="web.d")),
        *(address("port", "external", 152), forward("port", "dns.d", PORT)),
    )
    await resolve_next_hops(site, "far", (*fip, *port))
    size = max(mtu, 1500) - 60  # one packet for the larger side
    assert [await ask(live.spaces["far"], target, size=size) for target in (*fip, *port)] == [*seen("web", FAR), *seen("dns", FAR)]
    assert [await ask(live.spaces["web"], target, size=size) for target in FAR] == seen("far", fip)


@pytest.mark.parametrize("patch_port", ["prompt", "late"])
async def test_switches_hear_where_a_gateway_port_is(site: Site, bed: Bed, patch_port: str) -> None:
    """A busy node makes the patch port to the physical network seconds after the claim."""
    mappings = bed.node.vsctl("get", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings")
    if patch_port == "late":
        bed.node.vsctl("remove", "Open_vSwitch", ".", "external_ids", "ovn-bridge-mappings")
    capture, loop = await site.socket("router", socket.AF_PACKET), asyncio.get_running_loop()
    capture.bind(("external", RARP))
    await site.live.apply(manifest("Vpc", "blue", enableExternal=True), manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24"))
    if patch_port == "late":
        await asyncio.sleep(2)  # longer than the announcements of the claim
        bed.node.vsctl("set", "Open_vSwitch", ".", f"external_ids:ovn-bridge-mappings={mappings}")
    request = await asyncio.wait_for(loop.sock_recv(capture, 99), 30)
    assert request[8:14].hex(":") == site.live.ovn.world.rows("Logical_Router_Port")["blue-external"]["mac"]


async def add_dead_peer(bed: Bed) -> None:
    """Adds a BFD session that stands for the tunnel to another node. It is down while the link ``there`` is."""
    sh("ip", "link", "add", "here", "up", "type", "veth", "peer", "name", "there")
    bed.node.vsctl("add-br", "br-bfd", "--", "set", "Bridge", "br-bfd", f"datapath_type={bed.node.datapath}", "fail-mode=secure")
    for end in ("here", "there"):
        bed.node.vsctl("add-port", "br-bfd", end, "--", "set", "Interface", end, "bfd:enable=true")
    await asyncio.to_thread(bed.node.vsctl, "wait-until", "Interface", "here", "bfd_status:state=down")


async def test_only_a_claim_after_a_failure_is_a_failover(site: Site, bed: Bed, monkeypatch: pytest.MonkeyPatch) -> None:
    told = asyncio.Queue[str]()
    monkeypatch.setattr(bed.agent.events, "warn", lambda kind, obj, reason, message: told.put_nowait(reason))
    await site.live.apply(manifest("Vpc", "blue", enableExternal=True), manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24"))
    await asyncio.sleep(2)
    await add_dead_peer(bed)
    await asyncio.sleep(2)
    assert told.empty()
    await site.live.apply(manifest("Vpc", "lime", enableExternal=True), manifest("Subnet", "other", vpc="lime", cidrBlock="10.67.0.0/24"))
    assert await asyncio.wait_for(told.get(), 30) == "GatewayFailover"


async def test_switches_hear_it_again_when_a_node_returns(site: Site, bed: Bed) -> None:
    """A node that was frozen has sent frames with the port's MAC address."""
    capture, loop = await site.socket("router", socket.AF_PACKET), asyncio.get_running_loop()
    capture.bind(("external", RARP))
    await site.live.apply(manifest("Vpc", "blue", enableExternal=True), manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24"))
    await asyncio.wait_for(loop.sock_recv(capture, 99), 30)
    await add_dead_peer(bed)
    with suppress(TimeoutError):
        while await asyncio.wait_for(loop.sock_recv(capture, 99), 2):  # the other announcements of the claim
            pass
    sh("ip", "link", "set", "there", "up")
    request = await asyncio.wait_for(loop.sock_recv(capture, 99), 30)
    assert request[8:14].hex(":") == site.live.ovn.world.rows("Logical_Router_Port")["blue-external"]["mac"]
