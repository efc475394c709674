"""The state inside a pod, with real packets: a client, a pod that routes, and a server, each in a network namespace."""

from __future__ import annotations

import json
import socket
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import replace
from typing import NamedTuple, TypeVar
from uuid import uuid4

import pytest

from ovnloom.agent.pod_network import nft_script
from ovnloom.agent.pod_network.nft_script import Table
from ovnloom.agent.pods import veth
from ovnloom.agent.pods.veth import PodInterface
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.pod_values import checked
from ovnloom.sdk.node import (
    Address,
    ForEntry,
    NextHop,
    NftChain,
    NftElement,
    NftMap,
    PodNetworkState,
    PodRoute,
    PodRoutingRule,
    RateLimit,
    Sysctl,
    Translation,
)
from tests.agent.node import need_node, pod_namespace, sh, wait
from tests.agent.pod_network import apply, outcome_of

T = TypeVar("T")


class Family(NamedTuple):
    version: int
    ip: str
    inside: str  # before the last number of an address
    outside: str
    length: int
    everything: str


V4, V6 = Family(4, "ip", "10.0.0.", "198.51.100.", 24, "0.0.0.0/0"), Family(6, "ip6", "fd00::", "2001:db8::", 64, "::/0")
both_families = pytest.mark.parametrize("family", [V4, V6], ids=["IPv4", "IPv6"])


class Host:
    def __init__(self, stack: ExitStack) -> None:
        self._stack, self.name = stack, f"ovnloom-{uuid4().hex[:8]}"
        self.path = stack.enter_context(pod_namespace(self.name))

    def run(self, command: str) -> str:
        return sh("nsenter", f"--net={self.path}", "sh", "-ec", command)

    def inside(self, job: Callable[[], T]) -> T:
        with netns.opened(self.path) as namespace, ThreadPoolExecutor(1, initializer=netns._enter, initargs=(namespace,)) as thread:
            return thread.submit(job).result()

    def udp(self, address: str, port: int) -> socket.socket:
        made = self._stack.enter_context(
            self.inside(lambda: socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM))
        )
        made.settimeout(30)
        made.bind((address, port))
        return made


class Network(NamedTuple):
    """The client has the addresses 5 and 6 inside, the server 5 outside, and the pod 2 on both sides."""

    client: Host
    pod: Host
    server: Host


@pytest.fixture
def network() -> Iterator[Network]:
    need_node()
    with ExitStack() as stack:
        client, pod, server = (Host(stack) for _ in range(3))

        def configured(link: str, side: str, *numbers: int) -> str:
            texts = (f"{getattr(family, side)}{number}/{family.length}" for family in (V4, V6) for number in numbers)
            added = "".join(f"ip address add {text} dev {link} {'nodad' * (':' in text)}; " for text in texts)
            return f"echo 0 > /proc/sys/net/ipv6/conf/{link}/accept_dad; {added}ip link set {link} up; "

        pod.run(
            f"ip link add eth0 type veth peer name eth0 netns {client.name}; ip link add net1 type veth peer name eth0 netns {server.name}"
        )
        client.run(configured("eth0", "inside", 5, 6) + "ip route add default via 10.0.0.2; ip route add default via fd00::2")
        server.run(configured("eth0", "outside", 5))
        routes = "ip route add default via 10.0.0.1; ip route add default via fd00::1"
        pod.run(configured("eth0", "inside", 2) + configured("net1", "outside", 2) + routes)
        yield Network(client, pod, server)


def router(family: Family) -> list[PodNetworkState]:
    ip, address = family.ip, f"ipv{family.version}_addr"
    return [
        Sysctl("net/ipv4/ip_forward" if family is V4 else "net/ipv6/conf/all/forwarding", "1"),
        Address("net1", f"{family.outside}7"),
        NftMap("ports", f"{address} . inet_proto . inet_service : {address} . inet_service"),
        NftMap("sources", f"{address} : {address}", interval=True),
        NftChain(
            "inbound",
            (f"meta l4proto udp dnat {ip} to {ip} daddr . meta l4proto . th dport map @ports",),
            "type nat hook prerouting priority dstnat",
        ),
        NftChain("outbound", (f'oifname "net1" snat {ip} to {ip} saddr map @sources',), "type nat hook postrouting priority srcnat"),
    ]


def forwarded_port(family: Family, port: int, host: int) -> list[PodNetworkState]:
    outside, inside = f"{family.outside}7", f"{family.inside}{host}"
    return [NftElement("ports", (outside, "udp", port), (inside, 8000)), Translation("destination", outside, inside, "udp", port, 8000)]


def hidden_behind(family: Family, host: int) -> list[PodNetworkState]:
    block, outside = f"{family.inside}0/{family.length}", f"{family.outside}{host}"
    return [Address("net1", outside), NftElement("sources", (block,), (outside,)), Translation("source", block, outside)]


def everything(family: Family) -> list[PodNetworkState]:
    hops = (NextHop("net1", f"{family.outside}5", 2), NextHop("net1", f"{family.outside}6"))
    return [
        *router(family),
        *forwarded_port(family, 80, 5),
        *hidden_behind(family, 8),
        NftMap("seen", f"ipv{family.version}_addr", timeout=60),
        NftMap("ways", "inet_service : verdict"),
        NftElement("ways", (53,), ("goto", "remember")),
        NftChain("remember", (f"counter update @seen {{ {family.ip} saddr }}",)),
        NftChain("passing", ("counter", "udp dport vmap @ways"), "type filter hook forward priority filter"),
        PodRoute(family.everything, (NextHop("net1", f"{family.outside}5"),)),
        PodRoute(family.everything, hops, table=1000),
        PodRoute(f"{family.inside}0/{family.length}", (NextHop("eth0"),), table=1000, source=f"{family.inside}2"),
        PodRoute(f"{family.inside}99", table=1000),
        PodRoute(f"{family.inside}96", (NextHop("eth0"),), mtu=1300),
        PodRoute(f"{family.inside}97", (NextHop("eth0"),), mtu=9000),
        PodRoute(f"{family.inside}98", (NextHop("net1", f"{family.inside}77".replace("0", "1"), onlink=True),), table=1000),
        PodRoutingRule(4 if family is V4 else 6, 100, 1000, source=f"{family.inside}6", incoming="eth0", mark=3),
        PodRoutingRule(4 if family is V4 else 6, 100, 1000, incoming="eth0"),
        RateLimit("net1", 100 * 10**9),
        RateLimit("eth0", 10**7, burst=50_000, external=f"{family.outside}7"),
    ]


SHOW = (
    "ip -oneline address; ip route show table all; ip rule; ip -6 rule; nft -s list ruleset;"
    "tc qdisc | cut -d' ' -f1-5; tc class show dev eth0;"
    "cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding"
)


def state(pod: Host) -> list[str]:
    return sorted(line for line in pod.run(SHOW).splitlines() if "fe80" not in line and "ff00::" not in line)  # these come with the carrier


@both_families
@pytest.mark.node
def test_translations_and_their_connections(network: Network, family: Family) -> None:
    client, pod, server = network
    five, six = (client.udp(f"{family.inside}{host}", 8000) for host in (5, 6))
    outside, entrance = server.udp(f"{family.outside}5", 9000), f"{family.outside}7"
    apply(pod.path, [*router(family), *forwarded_port(family, 81, 5), *hidden_behind(family, 8)])
    early = server.udp(f"{family.outside}5", 9001)
    early.sendto(b"too early", (entrance, 80))
    outside.sendto(b"other", (entrance, 81))
    assert five.recv(99) == b"other"

    apply(pod.path, [*router(family), *forwarded_port(family, 80, 5), *hidden_behind(family, 8)])
    early.sendto(b"first", (entrance, 80))
    text, sender = five.recvfrom(99)
    assert text == b"first", "what came before the rule does not keep it from working"
    five.sendto(b"answer", sender)
    assert early.recvfrom(99)[1][:2] == (entrance, 80)
    five.sendto(b"out", (f"{family.outside}5", 9000))
    assert outside.recvfrom(99)[1][0] == f"{family.outside}8"

    apply(pod.path, [*router(family), *forwarded_port(family, 80, 6), *hidden_behind(family, 8)], restart=True)
    early.sendto(b"second", (entrance, 80))
    assert six.recv(99) == b"second"
    outside.sendto(b"back", (f"{family.outside}8", 8000))
    assert five.recv(99) == b"back", "connections of other rules stay"

    apply(pod.path, [*router(family), *forwarded_port(family, 80, 6), *hidden_behind(family, 9)])
    five.sendto(b"out", (f"{family.outside}5", 9000))
    assert outside.recvfrom(99)[1][0] == f"{family.outside}9"


@both_families
@pytest.mark.node
def test_a_restart_writes_nothing_and_removes_what_is_no_longer_wanted(network: Network, family: Family) -> None:
    client, pod, server = network
    before = state(pod)
    assert apply(pod.path, everything(family))
    assert apply(pod.path, everything(family)) == 0
    [limited] = [line for line in state(pod) if "mtu" in line]
    assert limited.startswith(f"{family.inside}96 ") and "mtu lock 1300" in limited, "no route takes more than its link"
    listener = server.udp(f"{family.outside}5", 53)
    apply(pod.path, [value for value in everything(family) if not isinstance(value, PodRoute) or len(value.hops) < 2])
    client.udp(f"{family.inside}5", 0).sendto(b"counted and remembered", (f"{family.outside}5", 53))
    assert listener.recv(99) and f"{family.inside}5" in pod.run("nft list set inet ovnloom seen")
    apply(pod.path, everything(family))
    assert apply(pod.path, everything(family), restart=True) == 0
    apply(pod.path, [], restart=True)
    assert state(pod) == before


@both_families
@pytest.mark.node
def test_what_somebody_changes_is_repaired(network: Network, family: Family) -> None:
    pod, ip = network.pod, f"ip -{family.version}"
    apply(pod.path, everything(family))
    wanted = state(pod)
    for command in (
        f"nft delete element inet ovnloom ports '{{ {family.outside}7 . udp . 80 }}'",
        "nft insert rule inet ovnloom passing drop",
        "nft flush ruleset",
        f"{ip} address del {family.outside}7/{32 if family is V4 else 128} dev net1",
        f"{ip} route replace default via {family.inside}9; {ip} route flush table 1000; {ip} rule del priority 100",
        "tc qdisc replace dev eth0 root tbf rate 1mbit burst 5000 limit 5000",
        "tc class change dev eth0 classid $(tc class show dev eth0 | cut -d' ' -f3) htb rate 1mbit",
        "echo 0 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding",
    ):
        pod.run(command)
        assert apply(pod.path, everything(family)) and state(pod) == wanted, command
    pod.run("nft add table inet other")
    assert apply(pod.path, everything(family)) == 0


@pytest.mark.node
def test_of_two_rules_with_one_priority_the_right_one_goes(network: Network) -> None:
    narrow, wide = PodRoutingRule(4, 100, 7, source="10.0.0.5"), PodRoutingRule(4, 100, 7)
    apply(network.pod.path, [narrow, wide])
    apply(network.pod.path, [narrow])
    assert network.pod.run("ip rule show priority 100").split()[1:] == ["from", "10.0.0.5", "lookup", "7", "proto", "112"]


@pytest.mark.node
def test_a_change_of_one_among_2000_writes_one(network: Network) -> None:
    pod = network.pod
    ports = [value for port in range(1, 2000) for value in forwarded_port(V4, port, 5)]
    old, new = ([*router(V4), *ports, *forwarded_port(V4, 2000, host), *hidden_behind(V4, 7)] for host in (5, 6))
    assert nft_script.difference(Table.of(old), Table.of(new)) == (
        "delete element inet ovnloom ports { 198.51.100.7 . udp . 2000 }\n"
        "add element inet ovnloom ports {\n198.51.100.7 . udp . 2000 : 10.0.0.6 . 8000\n}\n"
    )
    apply(pod.path, old)
    handles = pod.run("nft --handle --terse list ruleset")
    assert apply(pod.path, new) == 1
    assert pod.run("nft --handle --terse list ruleset") == handles, "the table was not replaced"
    assert apply(pod.path, new, restart=True) == 0


@pytest.mark.node
def test_chains_and_maps_come_and_go_in_place(network: Network) -> None:
    pod = network.pod
    apply(pod.path, router(V4))
    table = pod.run("nft --handle list tables; nft --handle list chain inet ovnloom inbound")
    for values in (everything(V4), [*router(V4), *hidden_behind(V4, 9)], router(V4)):
        apply(pod.path, values)
        assert pod.run("nft --handle list tables; nft --handle list chain inet ovnloom inbound") == table
        pod.run("nft add table inet other; nft delete table inet other")  # so that the next pass compares
        assert apply(pod.path, values) == 0


@pytest.mark.node
def test_what_is_refused_is_named_and_the_last_good_state_stays(network: Network) -> None:
    pod = network.pod
    good = [*router(V4), *hidden_behind(V4, 8)]
    apply(pod.path, good)
    before = state(pod)
    [error] = outcome_of(pod.path, [*good, Address("net1", "198.51.100.9"), NftChain("wrong", ("ip saddr @none drop",))]).errors
    assert "@none" in error and state(pod) == before
    unusable = [PodRoute("192.0.2.0/24", (NextHop("net1", "203.0.113.1"),)), Address("net7", "192.0.2.1")]
    assert outcome_of(pod.path, [*good, *unusable]).errors == [
        "address net7 192.0.2.1/32: there is no interface net7",
        "route 192.0.2.0/24 table 254: Nexthop has invalid gateway",
    ]
    assert apply(pod.path, good) == 0


@pytest.mark.node
def test_a_refused_value_costs_only_its_entry(network: Network) -> None:
    pod = network.pod
    entries = {"old": hidden_behind(V4, 8)}

    def wanted() -> list[PodNetworkState | ForEntry]:
        return [*router(V4), *(ForEntry(name, value) for name, values in entries.items() for value in values)]

    apply(pod.path, wanted())
    entries |= {f"new{port}": forwarded_port(V4, port, 5) for port in range(80, 84)}
    entries["clash"] = [NftElement("sources", ("10.0.0.0/25",), ("198.51.100.9",)), Address("net1", "198.51.100.9")]
    entries["route"] = [PodRoute("192.0.2.0/24", (NextHop("net1", "203.0.113.1"),))]
    entries["limit"], entries["slow"] = [RateLimit("net7", 10**6)], [RateLimit("net1", 1), *forwarded_port(V4, 90, 5)]
    outcome = outcome_of(pod.path, wanted())
    reasons = {"clash": "nftables: ", "route": "invalid gateway", "limit": "no interface net7", "slow": "rate 1 is not between"}
    assert not outcome.errors and outcome.refused.keys() == reasons.keys()
    assert all(reason in outcome.refused[name] for name, reason in reasons.items())
    applied = "\n".join(state(pod))
    assert all(f"udp . {port} " in applied for port in range(80, 84)) and "10.0.0.0/24 : 198.51.100.8" in applied
    assert "198.51.100.9" not in applied and "udp . 90" not in applied
    assert outcome_of(pod.path, wanted()).writes == 0
    del entries["old"]
    assert "clash" not in outcome_of(pod.path, wanted()).refused


@pytest.mark.node
def test_what_the_pod_had_before_stays(network: Network) -> None:
    pod = network.pod
    pod.run("ip route replace default via 10.0.0.1 proto 111; ip route replace 192.0.2.0/24 via 10.0.0.1 proto 111")  # as ADD does
    pod.run("ip route add 192.0.2.0/24 via 10.0.0.9 table 7 proto bgp; ip rule add priority 5 table 7")
    before = state(pod)
    apply(pod.path, [Address("eth0", "10.0.0.2/24"), PodRoute("0.0.0.0/0", (NextHop("eth0", "10.0.0.9"),)), PodRoute("::/0", table=7)])
    added = PodInterface("", "eth0", "", ("10.0.0.2/24",), ("10.0.0.1",), mtu=0)
    assert not pod.inside(lambda: veth.differences(added)), "CHECK"
    apply(pod.path, [])
    assert state(pod) == before


@both_families
@pytest.mark.node
def test_an_address_is_announced_when_it_arrives(network: Network, family: Family) -> None:
    _, pod, server = network
    address = f"{family.outside}7"
    server.run(f"ip neighbour add {address} lladdr 02:00:00:00:00:99 dev eth0 nud stale")
    server.run("echo 0 > /proc/sys/net/ipv4/neigh/eth0/locktime")
    apply(pod.path, [Address("net1", address)])
    mac = json.loads(pod.run("ip -json link show net1"))[0]["address"]
    wait(lambda: mac in server.run(f"ip neighbour show {address}"), "announcement")


@both_families
@pytest.mark.node
def test_packets_count_for_the_first_limit_that_they_match(network: Network, family: Family) -> None:
    client, pod, server = network
    inbound = RateLimit("eth0", 8_000, external=f"{family.outside}7")
    limits = [
        inbound,
        replace(inbound, link="net1", rate=10**6, priority=1),
        RateLimit("net1", 2 * 10**6, priority=2, source=f"{family.outside}8", destination=f"{family.outside}0/{family.length}"),
        RateLimit("net1", 3 * 10**6, priority=3, external=f"{family.outside}8"),
    ]
    apply(pod.path, [*router(family), *forwarded_port(family, 80, 5), *hidden_behind(family, 8), *limits])
    inside, outside = client.udp(f"{family.inside}5", 8000), server.udp(f"{family.outside}5", 9000)
    outside.sendto(b"in", (f"{family.outside}7", 80))
    inside.sendto(b"answer", inside.recvfrom(99)[1])
    outside.recv(99)
    other = client.udp(f"{family.inside}6", 8000)
    for _ in range(2):
        other.sendto(b"out", (f"{family.outside}5", 9000))
        outside.recv(99)
    classes = (block.split() for block in pod.run("tc -s class show dev net1").split("class htb")[1:])
    assert {words[words.index("rate") + 1]: words[words.index("pkt") - 1] for words in classes} == {
        "1Mbit": "1",
        "2Mbit": "2",
        "3Mbit": "0",
    }

    for _ in range(100):  # 100 seconds' worth
        outside.sendto(bytes(1000), (f"{family.outside}7", 80))
    inside.setblocking(False)
    received = 0
    with suppress(BlockingIOError):
        while inside.recv(2000):
            received += 1
    assert 0 < received < 50


@pytest.mark.parametrize(
    "value",
    [
        NftElement("m", ("10.0.0.1 }; flush ruleset",), ("10.0.0.2",)),
        NftElement("m", ("example.com",), ("10.0.0.2",)),
        NftElement("m", ("10.0.0.1",), ("goto", "x; flush ruleset")),
        NftElement("m", ("10.0.0.1",)),
        NftElement("other", ("10.0.0.1",), ("10.0.0.2",)),
        NftChain("c", ("accept; flush ruleset",)),
        NftChain("c", ("accept\nflush ruleset",)),
        NftChain("c", ("accept }",)),
        NftChain("c", ('comment "open',)),
        NftChain("c d"),
        NftMap("m", "ipv6_addr : ipv6_addr"),
        Sysctl("kernel/panic", "1"),
        Sysctl("net/../kernel/panic", "1"),
        PodRoute("10.0.0.0/8", (NextHop("eth0", "fd00::1"),)),
        PodRoutingRule(4, 0, 100),
        RateLimit("eth0", 0),
        RateLimit('eth0" drop', 10**6),
        Address("eth0", "10.0.0.300"),
    ],
    ids=str,
)
def test_a_value_that_no_node_could_apply(value: PodNetworkState) -> None:
    with pytest.raises(ValueError, match=r"\w"):
        checked([NftMap("m", "ipv4_addr : ipv4_addr"), value])
