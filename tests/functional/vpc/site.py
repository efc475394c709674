"""Several nodes with real packets: each is a network namespace with a switch and ovn-controller.

Two bridges join them: one for their tunnels, and the network of the data centre, in which a host is the gateway outside.
"""

from __future__ import annotations

import signal
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count, permutations
from pathlib import Path

from ovnloom.sdk.internal.kernel import netns
from tests.agent.node import QUICK_REVALIDATION, in_namespace, pod_namespace, sh, wait
from tests.functional.ovn_server import Ovn
from tests.functional.ports import listens
from tests.functional.probes import IN_A_ROW, PATIENCE, SILENCE, wait_for_revalidation

SCHEMA = "/usr/share/openvswitch/vswitch.ovsschema"
NETWORK = "net1"  # the physical network, by bridge ``br-net1`` on each node
_sequence_numbers = count(1)  # with 0 an echo reply is all zeros, which does not pass a stateful ACL of the userspace datapath


@dataclass
class Site:
    """*outside* is the namespace of the host in the data centre, on the interface ``lan``."""

    ovn: Ovn
    stack: ExitStack
    outside: str
    tag: str  # begins the names of the namespaces
    processes: dict[str, list[subprocess.Popen[bytes]]] = field(default_factory=dict)

    def namespace(self, name: str) -> str:
        path = self.stack.enter_context(pod_namespace(f"{self.tag}-{name}"))
        return Path(path).name

    def node(self, number: int) -> None:
        """Starts node ``nN`` with chassis ``cN``. Returns when it is registered."""
        name, home = f"n{number}", self.ovn.home
        space = self.namespace(name)
        for link, bridge in (("eth0", "tunnels"), ("eth1", "lan")):
            far = f"{link}-{number}"
            sh("ip", "link", "add", far, "netns", self.outside, "mtu", "1600", "type", "veth", "peer", "name", link, "netns", space)
            sh("ip", "-n", self.outside, "link", "set", far, "master", bridge, "up")
            sh("ip", "-n", space, "link", "set", link, "mtu", "1600", "up")
        sh("ip", "-n", space, "link", "set", "lo", "up")
        sh("ip", "-n", space, "link", "set", "eth0", "arp", "off")  # br-phy answers
        self.ovn.run("ovsdb-tool", "create", f"{home}/{name}.db", SCHEMA)
        self._start_database(name)
        ids = {
            "system-id": f"c{number}", "hostname": name, "ovn-remote": self.ovn.remote("sb"), "ovn-encap-type": "geneve",
            "ovn-encap-ip": f"192.0.2.{number}", "ovn-bridge-datapath-type": "netdev", "ovn-bridge-mappings": f"{NETWORK}:br-{NETWORK}",
        }  # fmt: skip
        self.vsctl(name, "--no-wait", "init", "--", "set", "Open_vSwitch", ".", *(f'external_ids:{key}="{ids[key]}"' for key in ids))
        self.vsctl(name, "--no-wait", "set", "Open_vSwitch", ".", QUICK_REVALIDATION)
        self._start_switch(name)
        userspace = ("datapath_type=netdev",)
        self.vsctl(name, "add-br", "br-int", "--", "set", "Bridge", "br-int", *userspace, "fail-mode=secure")
        for bridge, link in (("br-phy", "eth0"), (f"br-{NETWORK}", "eth1")):
            self.vsctl(name, "add-br", bridge, "--", "set", "Bridge", bridge, *userspace, "--", "add-port", bridge, link)
        self._start_controller(name)
        self.ovn.sbctl("--timeout=60", "wait-until", "Chassis_Private", f"c{number}", "chassis!=[]")

    def pod(self, node: str, port: str, mac: str, address: str, gateway: str) -> str:
        """The namespace of a pod on *node*, whose *port* OVN has."""
        space, link = self.namespace(port.partition(".")[0]), f"p{len(self.processes)}{port.partition('.')[0]}"[:15]
        sh("ip", "link", "add", link, "netns", f"{self.tag}-{node}", "type", "veth", "peer", "name", "eth0", "netns", space)
        sh("ip", "-n", f"{self.tag}-{node}", "link", "set", link, "up")
        sh("ip", "-n", space, "link", "set", "eth0", "address", mac, "mtu", "1400", "up")
        sh("ip", "-n", space, "address", "add", address, "dev", "eth0")
        sh("ip", "-n", space, "route", "add", "default", "via", gateway)
        self.vsctl(node, "add-port", "br-int", link, "--", "set", "Interface", link, f"external_ids:iface-id={port}")
        self.ovn.nbctl("--timeout=60", "wait-until", "Logical_Switch_Port", port, "up=true")
        return space

    def settle(self) -> None:
        """Returns when the flows of all nodes follow the northbound database. All nodes must be running."""
        for _ in range(2):  # a node may have claimed a port, whose flows come with the next pass
            self.ovn.nbctl("--timeout=60", "--wait=hv", "sync")
        for node in self.processes:
            wait_for_revalidation(partial(self.ovn.appctl, f"{node}-sw"))

    def introduce(self, *others: Site) -> None:
        """Lets all nodes, with those of *others*, resolve each other's addresses, as the traffic of Kubernetes does.

        The userspace datapath drops the packet for which it has to ask for the MAC address of a tunnel's other end.
        """
        spaces = {}
        for one in (self, *others):
            for node in one.processes:
                spaces[f"192.0.2.{node.removeprefix('n')}"] = f"{one.tag}-{node}"
        for own, other in permutations(spaces, 2):
            assert answers_once(spaces[own], other, PATIENCE)

    def crash(self, node: str) -> None:
        """The node loses its power. Only its database is left."""
        self.freeze(node)  # so that no program sees another one end
        for process in self.processes[node]:
            process.kill()
            process.wait()
        self.processes[node].clear()

    def boot(self, node: str) -> None:
        """Starts a node that has crashed."""
        self._start_database(node)
        self._start_switch(node)
        self.vsctl(node, "set", "Open_vSwitch", ".", "external_ids:booted=true")  # returns when the switch has made its bridges
        self._start_controller(node)

    def freeze(self, node: str) -> None:
        """The node is paused: nothing of it sends or receives, and it keeps its state."""
        for process in self.processes[node]:
            process.send_signal(signal.SIGSTOP)

    def thaw(self, node: str) -> None:
        for process in self.processes[node]:
            process.send_signal(signal.SIGCONT)

    def wait_for_bfd(self, node: str, peer: str, state: str) -> None:
        """Returns when the BFD session of *node* with the node *peer* is ``up`` or ``down``."""
        self.vsctl(node, "wait-until", "Interface", f"ovn-c{peer.removeprefix('n')}-0", f"bfd_status:state={state}")

    def vsctl(self, node: str, *words: str) -> None:
        self.ovn.run("ovs-vsctl", f"--db=unix:{self.ovn.home}/{node}.sock", "--timeout=60", *words)

    def _start_database(self, node: str) -> None:
        path = self.ovn.home / node
        self._spawn(node, "ovsdb-server", f"--remote=punix:{path}.sock", f"--unixctl={path}-db.ctl", f"{path}.db")
        wait(lambda: listens(Path(f"{path}.sock")), f"the database of {node}")

    def _start_switch(self, node: str) -> None:
        path = self.ovn.home / node
        self._spawn(node, "ovs-vswitchd", f"--unixctl={path}-sw.ctl", f"unix:{path}.sock")

    def _start_controller(self, node: str) -> None:
        path, space = self.ovn.home / node, f"{self.tag}-{node}"
        sh("ip", "-n", space, "address", "replace", f"192.0.2.{node.removeprefix('n')}/24", "dev", "br-phy")
        sh("ip", "-n", space, "link", "set", "br-phy", "up")
        self._spawn(node, "ovn-controller", f"--unixctl={path}-ovn.ctl", f"unix:{path}.sock")

    def _spawn(self, node: str, *words: str) -> None:
        log = (self.ovn.home / f"{node}-{words[0]}.log").open("ab")
        argv = ["nsenter", f"--net=/run/netns/{self.tag}-{node}", *self.ovn.words("env", f"OVS_RUNDIR={self.ovn.home}", *words)]
        self.processes.setdefault(node, []).append(subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def end(self) -> None:
        for process in (process for processes in self.processes.values() for process in processes):
            process.kill()
            process.wait()


@contextmanager
def site(ovn: Ovn, *addresses: str) -> Iterator[Site]:
    """*addresses* are those of the host outside."""
    with ExitStack() as stack:
        tag = ovn.home.name
        outside = Path(stack.enter_context(pod_namespace(f"{tag}-out"))).name
        for bridge in ("tunnels", "lan"):
            sh("ip", "-n", outside, "link", "add", bridge, "type", "bridge")
            sh("ip", "-n", outside, "link", "set", bridge, "up")
        for address in addresses:
            sh("ip", "-n", outside, "address", "add", address, "dev", "lan", *(["nodad"] if ":" in address else []))
        made = Site(ovn, stack, outside, tag)
        try:
            yield made
        finally:
            made.end()


def answers(space: str, address: str) -> bool:
    """Says whether *address* answers each of several pings from the namespace *space*."""
    return all(answers_once(space, address, PATIENCE) for _ in range(IN_A_ROW))


def answers_once(space: str, address: str, seconds: float = SILENCE) -> bool:
    """Says whether *address* answers one ping (RFC 792, RFC 4443) from the namespace *space* within *seconds*."""
    got = list[bool]()
    with netns.opened(f"/run/netns/{space}") as namespace:
        in_namespace(namespace, lambda: got.append(_ping(address, seconds)))
    return got == [True]


def wait_for_answers(space: str, address: str, what: str) -> None:
    """Waits for *what*, a change that has no signal, by pinging *address*. Demands that no ping is lost after that."""
    wait(lambda: answers_once(space, address), what)
    assert answers(space, address), f"a ping is lost after the {what} has worked"


@contextmanager
def without_loss(space: str, address: str) -> Iterator[None]:
    """Pings *address* from the namespace *space* as long as the block runs, and fails if one ping is lost.

    Each ping waits long for its answer, so a busy machine delays pings and loses none.
    """
    done, answered = threading.Event(), list[bool]()

    def ping() -> None:
        while not answered or (answered[-1] and not done.wait(0.01)):
            answered.append(_ping(address, PATIENCE))

    with netns.opened(f"/run/netns/{space}") as namespace:
        thread = threading.Thread(target=in_namespace, args=(namespace, ping))
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
    assert answered and all(answered), f"ping {len(answered)} to {address} was lost"


def _ping(address: str, seconds: float) -> bool:
    """Sends an echo request with an identifier of its own, which makes it a new connection."""
    number = next(_sequence_numbers) & 0xFFFF
    echo = struct.pack("!HH", number, number)
    if ":" in address:
        family, protocol, header = socket.AF_INET6, socket.IPPROTO_ICMPV6, 0
        request, reply = struct.pack("!BBH", 128, 0, 0) + echo, 129  # the kernel fills in the checksum
    else:
        family, protocol, header = socket.AF_INET, socket.IPPROTO_ICMP, 20
        total = 0x0800 + 2 * number
        request, reply = struct.pack("!BBH", 8, 0, ~(total + (total >> 16)) & 0xFFFF) + echo, 0
    deadline = time.monotonic() + seconds
    with socket.socket(family, socket.SOCK_RAW, protocol) as probe, suppress(OSError):  # no route, or no answer
        probe.sendto(request, (address, 0))
        while (left := deadline - time.monotonic()) > 0:
            probe.settimeout(left)
            packet, (source, *_) = probe.recvfrom(99)
            if source == address and packet[header] == reply and packet[header + 4 : header + 8] == echo:
                return True
    return False
