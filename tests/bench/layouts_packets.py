"""Real packets through the layouts of ADR 15, on two nodes. Each request is sent once.

./loom test node tests/bench/layouts_packets.py      # `kernel` in place of `node` takes the kernel's datapath
"""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, suppress
from itertools import chain, permutations
from pathlib import Path

import pytest

from ovnloom.sdk.internal.kernel import netns
from tests.agent.node import Node, in_namespace, need_node, pod_namespace, sh, wait
from tests.bench import layouts
from tests.bench.layouts import POD_PORT, SERVICE_PORT, Op, Pod, cluster_ip, gateway, join_address, mac, node_address, node_name
from tests.functional.ovn_server import DATABASES, Ovn, programs
from tests.functional.probes import PATIENCE, wait_for_revalidation
from tests.functional.vpc.site import answers

pytestmark = [pytest.mark.node, pytest.mark.ovn]

NODES, SUBNETS, APPS, POLICIES = (0, 1), 2, 4, 1  # app 0 admits only app 2
OUTSIDE = "172.31.255.254"
VAULT, FRIEND = Pod("vault", 0, 0, "10.16.0.2"), Pod("friend", 2, 1, "10.16.0.3")
NEIGHBOUR, WEB, STRANGER = Pod("neighbour", 2, 0, "10.16.0.4"), Pod("web", 1, 0, "10.17.0.2"), Pod("stranger", 3, 1, "10.17.0.3")
PODS = (VAULT, FRIEND, NEIGHBOUR, WEB, STRANGER)


class Site:
    def __init__(self, layout: str, stack: ExitStack) -> None:
        self.stack, self.is_zoned = stack, layout == "zone"
        self.zones = [self._start_databases() for _ in (NODES if self.is_zoned else NODES[:1])]
        sizes = (SUBNETS, APPS, POLICIES)
        self.layouts = [layouts.Zone(*sizes, own=node) for node in NODES] if self.is_zoned else [layouts.LAYOUTS[layout](*sizes)]
        self.spaces: dict[str, str] = {}
        self._add_host("outside")
        self.ip("outside", "link add wire up type bridge", f"address add {OUTSIDE}/16 dev wire")
        self.nodes = [self._start_node(node) for node in NODES]
        self.change(lambda rows: chain(rows.cluster(), *map(rows.node, NODES), *map(rows.app, range(APPS))))
        for pod in PODS:
            self.start(pod)
        self.change(lambda rows: (rows.endpoints(app, pods) for app, pods in rows.pods.items()))
        for node, other in permutations(NODES):  # as the traffic of Kubernetes does, this tells the switch the other's MAC address
            self.ip(node_name(node), "neighbour flush all")  # it learns only from replies
            assert answers(self.spaces[node_name(node)], node_address(other))

    def change(self, make: Callable[[layouts.Switched], Iterable[Op]]) -> None:
        """Commits what *make* returns for each database, and waits for the switches."""
        for ovn, rows in zip(self.zones, self.layouts, strict=True):
            transact(ovn, "nb", make(rows))
        self.settle()

    def settle(self) -> None:
        for ovn in self.zones:
            ovn.nbctl("--timeout=60", "--wait=hv", "sync")
        for node in self.nodes:
            wait_for_revalidation(node.appctl)

    def start(self, pod: Pod) -> None:
        node = self.nodes[pod.node]
        self._add_host(pod.name)
        self._connect(node_name(pod.node), pod.name, pod.name)
        self.ip(pod.name, f"link set eth0 address {mac(pod.address)} mtu 1400", f"address add {pod.address}/16 dev eth0")
        self.ip(pod.name, f"route add default via {gateway(pod.app % SUBNETS)}")
        node.vsctl("add-port", "br-int", pod.name, "--", "set", "Interface", pod.name, f"external_ids:iface-id={pod.name}")
        self.change(lambda rows: rows.add(pod))
        node.vsctl("wait-until", "Interface", pod.name, "external_ids:ovn-installed=true")
        self.settle()

    def ask(self, client: str, address: str, port: int = POD_PORT, seconds: float = PATIENCE) -> str:
        """Returns who answers, and whom it has seen. Returns nothing after *seconds* without an answer."""
        with self._socket(client) as connection:
            connection.settimeout(seconds)
            with suppress(TimeoutError):
                connection.connect((address, port))
                return connection.recv(99).decode()
        return ""

    def run(self, name: str, *words: str) -> str:
        return sh("ip", "netns", "exec", self.spaces[name], *words)

    def ip(self, name: str, *lines: str) -> None:
        for line in lines:
            sh("ip", "-n", self.spaces[name], *line.split())

    def retransmitted(self) -> dict[str, int]:
        """Returns how many SYNs each host has repeated."""
        counts = {name: self.run(name, "nstat", "-asz", "TcpExtTCPSynRetrans").split()[-2] for name in self.spaces}
        return {name: int(count) for name, count in counts.items() if count != "0"}

    def _start_databases(self) -> Ovn:
        ovn = self.stack.enter_context(programs())
        for name in DATABASES:
            ovn.create(name, name)
            ovn.serve(name)
        ovn.northd()
        return ovn

    def _start_node(self, number: int) -> Node:
        name, ovn, rows = node_name(number), self.zones[number % len(self.zones)], self.layouts[number % len(self.zones)]
        self._add_host(name)
        self._connect("outside", name, name)
        self.ip("outside", f"link set {name} master wire")
        home = ovn.home / name
        home.mkdir()
        node = Node(home, ["nsenter", f"--net=/run/netns/{self.spaces[name]}", *ovn.words("env", f"OVN_RUNDIR={home}")])
        self.stack.callback(node.close)
        if node.datapath == "system":
            sh("modprobe", "openvswitch")
        node.start_database()
        node.start_switch()
        ids = {"system-id": layouts.chassis_name(number), "hostname": name, "ovn-remote": ovn.remote("sb")}
        ids["ovn-encap-ip"] = node_address(number)
        node.vsctl("set", "Open_vSwitch", ".", *(f'external_ids:{key}="{value}"' for key, value in ids.items()), *rows.node_options)
        self._configure_node(node, number)
        node.spawn("ovn-controller", "ovn-controller", f"--unixctl={home}/controller.ctl", node.endpoint)
        wait(lambda: name in ovn.sbctl("show"), "the chassis")
        if self.is_zoned:
            transact(ovn, "sb", layouts.chassis(1 - number, remote=True))
        return node

    def _configure_node(self, node: Node, number: int) -> None:
        """Does what the agent does: ``ovn0``, the route to the Pods, and ``natOutgoing``."""
        name, hop, uplink = node_name(number), join_address(number), "eth0"
        if node.datapath == "netdev":
            uplink = "br-phy"
            node.vsctl("add-br", uplink, "--", "set", "Bridge", uplink, "datapath_type=netdev", "--", "add-port", uplink, "eth0")
            self.ip(name, "link set eth0 arp off")
        self.ip(name, f"address add {node_address(number)}/16 dev {uplink}", f"link set {uplink} up")
        settings = ("type=internal", f'mac="{mac(hop)}"', f"external_ids:iface-id=node-{name}")
        node.vsctl("add-port", "br-int", "ovn0", "--", "set", "Interface", "ovn0", *settings)
        self.ip(name, f"address add {hop}/16 dev ovn0", "link set ovn0 up mtu 1400")
        self.ip(name, f"route add 10.16.0.0/12 via {layouts.JOIN_GATEWAY} src {node_address(number)}")
        self.run(name, "sysctl", "-w", "net.ipv4.ip_forward=1")
        chain_type = "type nat hook postrouting priority 100;"
        self.run(name, "nft", f"table ip nat {{ chain out {{ {chain_type} ip saddr 10.16.0.0/12 oifname {uplink} masquerade; }}; }}")

    def _add_host(self, name: str) -> None:
        """Creates a network namespace with a server that answers with *name* and its client's address."""
        self.spaces[name] = Path(self.stack.enter_context(pod_namespace(f"{self.zones[0].home.name}-{name}"))).name
        self.ip(name, "link set lo up")
        server = self._socket(name)
        server.bind(("", POD_PORT))
        server.listen()
        self.stack.callback(server.close)
        self.stack.callback(server.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=serve, args=(server, name), daemon=True).start()

    def _connect(self, outer: str, link: str, inner: str) -> None:
        """Creates a veth pair from *link* on *outer* to ``eth0`` on *inner*. The userspace datapath completes no checksums."""
        self.ip(outer, f"link add {link} up type veth peer name eth0 netns {self.spaces[inner]}")
        self.ip(inner, "link set eth0 up")
        self.run(outer, "ethtool", "-K", link, "tx", "off")
        self.run(inner, "ethtool", "-K", "eth0", "tx", "off")

    def _socket(self, name: str) -> socket.socket:
        made = []
        with netns.opened(f"/run/netns/{self.spaces[name]}") as namespace:
            in_namespace(namespace, lambda: made.append(socket.socket()))
        return made[0]


def transact(ovn: Ovn, name: str, operations: Iterable[Op]) -> None:
    answer = ovn.run("ovsdb-client", "transact", ovn.remote(name), json.dumps([DATABASES[name], *operations]))
    assert '"error"' not in answer, answer


def serve(server: socket.socket, name: str) -> None:
    with suppress(OSError):
        while True:
            connection, (address, _) = server.accept()
            with connection:
                connection.sendall(f"{name} {address}".encode())


@pytest.fixture(params=layouts.LAYOUTS)
def site(request: pytest.FixtureRequest) -> Iterator[Site]:
    need_node()
    with ExitStack() as stack:
        yield Site(request.param, stack)


def test_packets_arrive(site: Site) -> None:
    for client, server in permutations((FRIEND, NEIGHBOUR, WEB, STRANGER), 2):
        assert site.ask(client.name, server.address) == f"{server.name} {client.address}"
    for pod in (WEB, STRANGER):
        assert site.ask(pod.name, OUTSIDE) == f"outside {node_address(pod.node)}"
        assert answers(site.spaces[pod.name], gateway(pod.app % SUBNETS))
        for node in NODES:
            assert site.ask(node_name(node), pod.address) == f"{pod.name} {node_address(node)}"
            assert site.ask(pod.name, node_address(node)) == f"{node_name(node)} {pod.address}"

    assert site.ask("stranger", cluster_ip(WEB.app), SERVICE_PORT) == f"web {STRANGER.address}"
    assert site.ask("neighbour", cluster_ip(WEB.app), SERVICE_PORT) == f"web {NEIGHBOUR.address}"
    for friend in (FRIEND, NEIGHBOUR):
        assert site.ask(friend.name, cluster_ip(VAULT.app), SERVICE_PORT) == f"vault {friend.address}"
    assert site.ask("node1", VAULT.address) == f"vault {node_address(0)}"
    assert not site.retransmitted()

    for stranger in ("web", "stranger", "node2"):
        assert not site.ask(stranger, VAULT.address, seconds=2)
    assert site.ask("web", cluster_ip(WEB.app), SERVICE_PORT) == f"web {layouts.HAIRPIN}"

    site.change(lambda rows: rows.remove(WEB))
    site.start(WEB._replace(name="moved", node=1))
    for client in (NEIGHBOUR, STRANGER):
        assert site.ask(client.name, WEB.address) == f"moved {client.address}"
