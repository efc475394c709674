"""Pods reach no end of a tunnel, on this node or another: the rules for it on a real kernel, with real datagrams."""

from __future__ import annotations

import os
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from ovnloom.agent.firewall import nft
from ovnloom.core.desired.host import NftRule, NftSet
from ovnloom.sdk.internal.kernel import netns, nftables
from tests.agent.node import need_node, pod_namespace, sh
from tests.agent.test_node_state import a_node, default_subnet, of, state

pytestmark = pytest.mark.node

# Of the node itself, of another one (its InternalIP and where its tunnels end), and of a host that is none.
OWN, OTHER, TUNNEL, HOST = (
    ("192.0.2.2", "2001:db8::2"),
    ("192.0.2.3", "2001:db8::3"),
    ("198.51.100.3", "fd00:9::3"),
    ("203.0.113.9", "fd00:8::9"),
)
PORTS = (6081, 4789, 5000)


class Place(NamedTuple):
    """A network namespace: sockets made in it stay in it."""

    name: str

    def ip(self, *words: str) -> None:
        sh("ip", "-n", self.name, *words)

    async def socket(self, port: int = 0) -> socket.socket:
        def made() -> socket.socket:
            found = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
            found.bind(("::", port))
            found.settimeout(60)
            return found

        with netns.opened(f"/run/netns/{self.name}") as fd:
            return await netns.inside(fd, made)

    async def nft(self, text: str) -> None:
        with netns.opened(f"/run/netns/{self.name}") as fd:
            await netns.inside(fd, lambda: nftables.run("-f", "-", text=text))


class Lan(NamedTuple):
    pod: Place
    node: Place
    wire: Place


@contextmanager
def joined(one: Place, link: str, addresses: tuple[str, ...], other: Place, end: str, ends: tuple[str, ...]) -> Iterator[None]:
    one.ip("link", "add", link, "type", "veth", "peer", end, "netns", other.name)
    for place, name, held in ((one, link, addresses), (other, end, ends)):
        for address in held:
            place.ip("address", "add", address, "dev", name, *(["nodad"] if ":" in address else []))
        place.ip("link", "set", name, "up")
    yield


@pytest.fixture
async def lan() -> AsyncIterator[Lan]:
    need_node()
    with ExitStack() as stack:
        names = (f"tunnels-{os.getpid()}-{what}" for what in ("pod", "node", "wire"))
        pod, node, wire = places = [Place(Path(stack.enter_context(pod_namespace(name))).name) for name in names]
        for place in places:
            place.ip("link", "set", "lo", "up")
        stack.enter_context(joined(node, "ovn0", ("10.16.0.1/24", "fd00:16::1/64"), pod, "eth0", ("10.16.0.5/24", "fd00:16::5/64")))
        far = tuple(f"{address}/{64 if ':' in address else 24}" for address in (*OTHER, *TUNNEL, *HOST))
        near = ("192.0.2.2/24", "2001:db8::2/64", "198.51.100.2/24", "fd00:9::2/64", "203.0.113.2/24", "fd00:8::2/64")
        stack.enter_context(joined(node, "eth0", near, wire, "eth0", far))
        pod.ip("route", "add", "default", "via", "10.16.0.1")
        pod.ip("-6", "route", "add", "default", "via", "fd00:16::1")
        wire.ip("route", "add", "10.16.0.0/24", "via", "192.0.2.2")
        wire.ip("-6", "route", "add", "fd00:16::/64", "via", "2001:db8::2")
        with netns.opened(f"/run/netns/{node.name}") as fd:
            await netns.inside(fd, lambda: sh("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"))
        yield Lan(pod, node, wire)


def table(tenants: str) -> str:
    other = a_node()
    other.metadata.name, other.metadata.annotations = "n2", {"ovnloom.io/tunnel-addresses": ",".join(TUNNEL)}
    other.status.addresses = [type(other.status.addresses[0])("InternalIP", address) for address in OTHER]
    values = state(a_node(), other, default_subnet(tenants), plugins=("node",))
    return nft.render([*of(NftSet, values), *of(NftRule, values)])


@contextmanager
def one_processor() -> Iterator[None]:
    """For this thread: what it sends from another one might overtake what waits for the first."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(before)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


async def arrived(source: Place, there: Place, addresses: tuple[str, ...]) -> set[int]:
    """At which of *PORTS* of *addresses* a datagram of *source* is received. That to the last port follows the others on their way."""
    heard, sender = {port: await there.socket(port) for port in PORTS}, await source.socket()
    with ExitStack() as stack:
        stack.enter_context(one_processor())
        for each in (sender, *heard.values()):
            stack.enter_context(each)
        found = set[int]()
        for address in addresses:
            for port in PORTS:
                sender.sendto(address.encode(), (address if ":" in address else f"::ffff:{address}", port))
            assert heard[PORTS[-1]].recv(100) == address.encode()
            for port in PORTS[:-1]:
                heard[port].setblocking(False)
                try:
                    assert heard[port].recv(100) == address.encode()
                    found.add(port)
                except BlockingIOError:
                    pass
        return found


async def test_pods_do_not_reach_the_ends_of_tunnels(lan: Lan) -> None:
    places = [(lan.node, OWN), (lan.wire, OTHER), (lan.wire, TUNNEL)]
    await lan.node.nft(table("trusting"))
    assert [await arrived(lan.pod, *place) for place in places] == [{6081, 4789}] * 3
    await lan.node.nft("delete table inet ovnloom\n" + table("strict"))
    assert [await arrived(lan.pod, *place) for place in places] == [set()] * 3
    assert await arrived(lan.pod, lan.wire, HOST) == {6081, 4789}, "a tunnel of its own to a host outside"
    assert await arrived(lan.wire, lan.node, OWN) == {6081, 4789}, "tunnels between nodes"
    assert await arrived(lan.node, lan.wire, TUNNEL) == {6081, 4789}


async def test_nobody_reaches_them_through_a_service(lan: Lan) -> None:
    """Its author chooses the endpoints; what is sent on for it would come from a node."""
    proxy = "table ip proxy { chain prerouting { type nat hook prerouting priority dstnat; udp dport 6081 dnat to 192.0.2.2:6081; }; }\n"
    await lan.node.nft(proxy + table("trusting"))
    lan.node.ip("address", "add", "192.0.2.7/24", "dev", "eth0")
    assert await arrived(lan.wire, lan.node, ("192.0.2.7",)) == {6081, 4789}
    await lan.node.nft("delete table inet ovnloom\n" + table("strict"))
    assert await arrived(lan.wire, lan.node, ("192.0.2.7",)) == {4789}
