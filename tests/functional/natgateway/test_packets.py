"""Every kind of rule with real packets, from the objects to the kernel: a host in the Vpc, the gateway's Pod and a host outside, each in a
network namespace. The host in the Vpc is also its router.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import ExitStack
from select import select

import pytest

from ovnloom.agent.pod_network import connections
from ovnloom.plugins.natgateway.rules import DNAT_RULES
from ovnloom.sdk.testing import FakeCluster
from tests.agent.node import need_node
from tests.agent.pod_network import apply as apply_in_pod
from tests.agent.test_pod_network import Host
from tests.plugins.natgateway.objects import dnat, eip, fip, gateway, policy, serving, snat, state
from tests.plugins.vpc.objects import Manifest

pytestmark = pytest.mark.node

INSIDE, OUTSIDE = {4: "10.0.1.", 6: "fd00:1::"}, {4: "198.51.100.", 6: "2001:db8::"}
PLAIN, FLOATING, NARROW, UNKNOWN = 5, 6, 9, 200  # hosts in the Vpc
WIDE_EIP, FLOATING_EIP, NARROW_EIP, SERVER = 7, 8, 9, 50
both_families = pytest.mark.parametrize("family", [4, 6])


def inside(number: int) -> str:
    return ",".join(f"{start}{number}" for start in INSIDE.values())


RULES = [
    *(eip(name, number) for name, number in (("wide", WIDE_EIP), ("floating", FLOATING_EIP), ("narrow", NARROW_EIP))),
    snat("wide", "wide", "10.0.1.0/25,fd00:1::/121"),
    snat("narrow", "narrow", "10.0.1.8/30,fd00:1::8/126"),
    fip("floating", "floating", inside(FLOATING)),
    dnat("tcp", "wide", 80, inside(PLAIN)),
    dnat("udp", "wide", 53, inside(PLAIN), protocol="udp"),
    dnat("on-the-fip", "floating", 53, inside(PLAIN), protocol="udp"),
    *(dnat(f"share{host}", "wide", 54, inside(host), protocol="udp", type="share") for host in (PLAIN, NARROW)),
]


class Lab:
    """*sockets* are closed after each test."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack, self.sockets = stack, ExitStack()
        self.vpc, self.outside = Host(stack), Host(stack)
        self.cluster: FakeCluster = serving(*RULES)
        routes = "ip route add default via 10.0.1.254; ip route add default via fd00:1::254"
        self.vpc.run(
            f"ip link add eth0 address 02:00:00:00:00:01 type bridge; {_up('eth0', INSIDE, 1, PLAIN, FLOATING, NARROW, UNKNOWN)}; {routes}"
        )
        self.outside.run(f"ip link add eth0 address 02:00:00:00:00:01 type bridge; {_up('eth0', OUTSIDE, 1, SERVER)}")
        self.start_pod()

    def start_pod(self, copied_connections: str = "") -> None:
        """Its MAC address in the Vpc is always the same, as OVN would see to. That outside is a new one."""
        self.pod = Host(self._stack)
        assert self.pod.inside(lambda: connections.restore(copied_connections)) == 0
        self.pod.run(
            f"ip link set lo up; ip link add eth0 address 02:00:00:00:00:02 type veth peer name pod netns {self.vpc.name}; "
            f"ip link add net1 type veth peer name pod netns {self.outside.name}; {_up('eth0', INSIDE, 254)}; {_up('net1', OUTSIDE, 2)}"
        )
        for host in (self.vpc, self.outside):
            host.run("ip link set pod master eth0 up")
        apply_in_pod(self.pod.path, state(self.cluster))

    def change(self, *objects: Manifest) -> int:
        self.cluster.apply(*objects)
        return apply_in_pod(self.pod.path, state(self.cluster))

    def socket(self, address: str, port: int = 0, kind: int = socket.SOCK_DGRAM) -> socket.socket:
        host = self.vpc if address.startswith(tuple(INSIDE.values())) else self.outside
        made = self.sockets.enter_context(host.inside(lambda: socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind)))
        made.settimeout(20)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        made.bind((address, port))
        return made


def _up(link: str, starts: dict[int, str], *numbers: int) -> str:
    added = (
        f"ip address add {starts[4]}{number}/24 dev {link}; ip address add {starts[6]}{number}/64 dev {link} nodad" for number in numbers
    )
    return f"echo 0 > /proc/sys/net/ipv6/conf/{link}/accept_dad; ip link set {link} up; {'; '.join(added)}"


@pytest.fixture(scope="module")
def shared_lab() -> Iterator[Lab]:
    need_node()
    with ExitStack() as stack:
        yield Lab(stack)


@pytest.fixture
def lab(shared_lab: Lab) -> Iterator[Lab]:
    with shared_lab.sockets:
        yield shared_lab


def exchange(client: socket.socket, target: tuple[str, int], *servers: socket.socket) -> tuple[str, str]:
    """Sends a datagram and its answer. Returns the address of the server that got it, and the source that it saw."""
    client.sendto(b"question", target)
    [server], _, _ = select(servers, [], [], 20)
    source = server.recvfrom(100)[1]
    server.sendto(b"answer", source)
    assert client.recvfrom(100)[1][:2] == target, "the answer comes from the address that was asked"
    return server.getsockname()[0], source[0]


def connection(lab: Lab, client: str, target: tuple[str, int], server: tuple[str, int]) -> tuple[socket.socket, socket.socket]:
    listener, caller = lab.socket(*server, socket.SOCK_STREAM), lab.socket(client, 0, socket.SOCK_STREAM)
    listener.listen()
    caller.connect(target)
    accepted = lab.sockets.enter_context(listener.accept()[0])
    accepted.settimeout(20)
    return caller, accepted


@both_families
def test_the_source_is_that_of_the_fip_or_of_the_smallest_block(lab: Lab, family: int) -> None:
    target = f"{OUTSIDE[family]}{SERVER}", 9000
    server = lab.socket(*target)
    lab.socket(f"{INSIDE[family]}{UNKNOWN}").sendto(b"without a rule", target)  # it would arrive first
    for host, number in ((PLAIN, WIDE_EIP), (NARROW, NARROW_EIP), (FLOATING, FLOATING_EIP)):
        assert exchange(lab.socket(f"{INSIDE[family]}{host}"), target, server)[1] == f"{OUTSIDE[family]}{number}"


@both_families
def test_ports_and_fips_lead_inside_and_nothing_else_does(lab: Lab, family: int) -> None:
    inner, outer = INSIDE[family], OUTSIDE[family]
    client, servers = lab.socket(f"{outer}{SERVER}"), [lab.socket(f"{inner}{host}", 8000) for host in (PLAIN, FLOATING)]
    lab.outside.run(f"ip route replace {inner}{FLOATING} via {outer}2")
    client.sendto(b"uses the gateway as a router", (f"{inner}{FLOATING}", 8000))
    for number, port, host in ((WIDE_EIP, 53, PLAIN), (FLOATING_EIP, 53, PLAIN), (FLOATING_EIP, 8000, FLOATING)):
        client = lab.socket(f"{outer}{SERVER}")
        assert exchange(client, (f"{outer}{number}", port), *servers) == (f"{inner}{host}", f"{outer}{SERVER}")
    _, accepted = connection(lab, f"{outer}{SERVER}", (f"{outer}{WIDE_EIP}", 80), (f"{inner}{PLAIN}", 8000))
    assert accepted.getpeername()[0] == f"{outer}{SERVER}"
    with pytest.raises(ConnectionRefusedError):
        lab.socket(f"{outer}{SERVER}", 0, socket.SOCK_STREAM).connect((f"{outer}{WIDE_EIP}", 81))


@both_families
def test_a_shared_port_leads_to_all_its_backends(lab: Lab, family: int) -> None:
    servers = [lab.socket(f"{INSIDE[family]}{host}", 8000) for host in (PLAIN, NARROW)]
    target, reached = (f"{OUTSIDE[family]}{WIDE_EIP}", 54), set[str]()
    for _ in range(60):
        reached.add(exchange(lab.socket(f"{OUTSIDE[family]}{SERVER}"), target, *servers)[0])
        if len(reached) == 2:
            break
    assert len(reached) == 2


@both_families
def test_the_vpc_reaches_its_own_eips(lab: Lab, family: int) -> None:
    inner, target = INSIDE[family], (f"{OUTSIDE[family]}{FLOATING_EIP}", 8000)
    assert exchange(lab.socket(f"{inner}{PLAIN}"), target, lab.socket(f"{inner}{FLOATING}", 8000)) == (f"{inner}{FLOATING}", target[0])


@both_families
def test_a_changed_rule_is_one_write_and_takes_its_flows_along(lab: Lab, family: int) -> None:
    inner, target = INSIDE[family], (f"{OUTSIDE[family]}{NARROW_EIP}", 55)
    client, servers = lab.socket(f"{OUTSIDE[family]}{SERVER}"), [lab.socket(f"{inner}{host}", 8000) for host in (PLAIN, NARROW)]
    lab.change(dnat("moves", "narrow", 55, f"{inner}{PLAIN}", protocol="udp"))
    assert exchange(client, target, *servers)[0] == f"{inner}{PLAIN}"
    assert lab.change(dnat("moves", "narrow", 55, f"{inner}{NARROW}", protocol="udp")) <= 2, "the element, and its flow"
    assert exchange(client, target, *servers)[0] == f"{inner}{NARROW}"
    lab.cluster.delete(DNAT_RULES, "moves")
    lab.change()
    client.connect(target)
    client.send(b"to nobody")
    with pytest.raises(ConnectionRefusedError):
        client.recv(100)


@both_families
def test_rates_limit_an_eip_and_the_gateway(lab: Lab, family: int) -> None:
    def counted(link: str) -> list[tuple[int, bool]]:
        """The rate of each class that packets have passed, in bit/s, and whether it has held any back."""
        classes = lab.pod.run(f"tc -s class show dev {link}").split("class htb")[1:]
        used = (text.split() for text in classes if "Sent 0 bytes" not in text and "Kbit" in text.split("ceil")[0])
        return [(int(words[words.index("rate") + 1].removesuffix("Kbit")) * 1000, "backlog 0b" not in " ".join(words)) for words in used]

    inner, outer = INSIDE[family], OUTSIDE[family]
    lab.change(
        policy("eip", "EIP", {"direction": "ingress", "rateMax": "0.016"}),
        policy("gateway", "NATGW", {"direction": "egress", "rateMax": "0.008", "matchType": "ip", "matchValue": f"dst {outer}{SERVER}"}),
        eip("floating", qosPolicy="eip"),
        gateway(qosPolicy="gateway"),
    )
    try:
        server, client = lab.socket(f"{outer}{SERVER}", 9001), lab.socket(f"{inner}{PLAIN}")
        for _ in range(100):
            server.sendto(bytes(1000), (f"{outer}{FLOATING_EIP}", 9001))
            client.sendto(bytes(1000), (f"{outer}{SERVER}", 9001))
        assert (counted("eth0"), counted("net1")) == ([(16_000, True)], [(8_000, True)])
    finally:
        lab.change(eip("floating", qosPolicy=""), gateway(qosPolicy=""))


def test_connections_of_a_fip_survive_a_new_pod_and_others_are_reset(lab: Lab) -> None:
    """The new Pod has another MAC address and knows no connection."""
    floating, hidden = (
        [connection(lab, f"{INSIDE[family]}{host}", *[(f"{OUTSIDE[family]}{SERVER}", 9000 + host)] * 2) for family in (4, 6)]
        for host in (FLOATING, PLAIN)
    )
    lab.pod.run("ip link delete net1; ip link delete eth0")
    lab.start_pod()
    for caller, accepted in floating:
        accepted.send(b"in")
        assert caller.recv(2) == b"in"
    for _, accepted in hidden:
        accepted.send(b"in")
        with pytest.raises(ConnectionResetError):
            accepted.recv(2)


@pytest.mark.parametrize(("family", "kilobytes"), [(4, 500), (6, 5)])
def test_a_connection_of_a_fip_survives_a_failover_and_the_failback(lab: Lab, family: int, kilobytes: int) -> None:
    """The first Pod still tracks the connection, with sequence numbers that are long past."""
    ends = connection(lab, f"{OUTSIDE[family]}{SERVER}", (f"{OUTSIDE[family]}{FLOATING_EIP}", 9100), (f"{INSIDE[family]}{FLOATING}", 9100))

    def talk(rounds: int) -> None:
        for sender, receiver in [ends, ends[::-1]] * rounds:
            sender.sendall(bytes(1000))
            assert len(receiver.recv(1000)) == 1000

    first = lab.pod
    talk(1)
    for host in (lab.vpc, lab.outside):
        host.run("ip link set pod nomaster down; ip link set pod name first")
    lab.start_pod()
    talk(kilobytes)
    lab.pod.run("ip link delete net1; ip link delete eth0")
    lab.pod = first
    for host in (lab.vpc, lab.outside):
        host.run("ip link set first name pod; ip link set pod master eth0 up; ip neighbour flush all")
    talk(2)


@both_families
def test_copied_connections_keep_their_translations(lab: Lab, family: int) -> None:
    """Kube-OVN chooses external ports at random, and a shared port may lead to any of its targets."""
    server, client, ip = f"{OUTSIDE[family]}{SERVER}", f"{INSIDE[family]}{PLAIN}", "ip6" if family == 6 else "ip"
    external, target = (f"[{address}]" if family == 6 else address for address in (f"{OUTSIDE[family]}{WIDE_EIP}", client))
    lab.pod.run(
        f"nft 'table {ip} former {{ chain out {{ type nat hook postrouting priority 50; tcp dport 9200 snat to {external}:7777; }}; "
        f"chain in {{ type nat hook prerouting priority -170; tcp dport 9201 dnat to {target}:9202; }}; }}'"
    )
    outgoing = connection(lab, client, (server, 9200), (server, 9200))
    incoming = connection(lab, server, (f"{OUTSIDE[family]}{WIDE_EIP}", 9201), (client, 9202))
    copied = lab.pod.inside(connections.dump)
    lab.pod.run("ip link delete net1; ip link delete eth0")
    lab.start_pod(copied)
    lab.outside.run("ip neighbour flush all")
    for sender, receiver in (outgoing[::-1], outgoing, incoming[::-1], incoming):
        sender.sendall(b"!")
        assert receiver.recv(1) == b"!"


@both_families
def test_a_successor_without_rules_does_not_reset_copied_connections(lab: Lab, family: int) -> None:
    """An egress gateway translates to the address of its own interface, which it has before its rules."""
    server = (f"{OUTSIDE[family]}{SERVER}", 9210)
    client_end, server_end = connection(lab, f"{INSIDE[family]}{PLAIN}", server, server)
    copied = lab.pod.inside(connections.dump)
    lab.pod.run("ip link delete net1; ip link delete eth0")

    starting = Host(lab.sockets)
    starting.inside(lambda: connections.restore(copied))
    starting.run(f"ip link add net1 type veth peer name pod netns {lab.outside.name}; {_up('net1', OUTSIDE, WIDE_EIP)}")
    lab.outside.run("ip link set pod master eth0 up; ip neighbour flush all")
    own = (f"{OUTSIDE[family]}{WIDE_EIP}", 9211)
    with starting.inside(lambda: socket.create_server(own, family=server_end.family)):  # proves that the link works
        lab.outside.inside(lambda: socket.create_connection(own, 20)).close()
    server_end.sendall(b"!")
    was_reset = bool(select([server_end], [], [], 0.3)[0])
    starting.run("ip link delete net1")

    lab.start_pod(copied)
    lab.outside.run("ip neighbour flush all")
    assert not was_reset
    client_end.settimeout(60)  # for the retransmission
    assert client_end.recv(1) == b"!"
