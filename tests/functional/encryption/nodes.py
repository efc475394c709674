"""Two nodes on one wire, each a network namespace with an agent, wireguard-go and a Pod, and a real API server.

They have Open vSwitch and OVN. On a kernel without Open vSwitch, a VXLAN device takes the place of the datapath ``system``: its packets
take the same way, and the switch's database has the row that ovn-controller would write.
"""

from __future__ import annotations

import json
import os
import select
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, TypeVar

from ovnloom.central import certificates
from ovnloom.plugins.encryption import programs
from ovnloom.plugins.encryption.model import TUNNEL_MODE, WIREGUARD_KEYS
from ovnloom.sandbox.ready import until
from ovnloom.sdk.internal.kernel import netns
from tests.agent.node import Node, in_namespace, pod_namespace, root_folder, sh, wait
from tests.functional.apiserver import ApiServer
from tests.functional.ovn_server import mounted
from tests.functional.ports import listens
from tests.functional.probes import IN_A_ROW, PATIENCE, SILENCE
from tests.functional.relay import present_namespace, relaying
from tests.plugins.encryption.authority import certify, make_authority

T = TypeVar("T")
MARKER = b"attack at dawn"
PORT = 4000
SCRIPTS = Path(__file__).parents[3] / "deploy/image/scripts"
MERGE = "application/merge-patch+json"
SO_RCVBUFFORCE = 33


def inside(namespace: str, job: Callable[[], T]) -> T:
    results: list[T] = []
    with netns.opened(f"/run/netns/{namespace}") as opened:
        in_namespace(opened, lambda: results.append(job()))
    return results[0]


@contextmanager
def running(job: Callable[[threading.Event], None]) -> Iterator[None]:
    """*job* ends when its event is set."""
    stop = threading.Event()
    thread = threading.Thread(target=job, args=(stop,))
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


class Machine:
    """One node. *number* is 1 or 2."""

    def __init__(self, site: Site, number: int, stack: ExitStack) -> None:
        self.site, self.number, self.name = site, number, f"n{number}"
        self.address = f"2001:db8::{number}" if site.version == 6 else f"192.0.2.{number}"
        self.pod_address, self.pod_mac = f"10.16.0.{number}", f"0a:00:00:00:00:0{number}"
        self.chassis = certificates.chassis_of_node(self.name)
        self.namespace, self.pod = f"{site.home.name}-{self.name}", f"{site.home.name}-pod{number}"
        for name in (self.namespace, self.pod):
            stack.enter_context(pod_namespace(name))
            sh("ip", "-n", name, "link", "set", "lo", "up")
        self.home = site.home / self.name
        (self.home / "bin").mkdir(parents=True)
        entry = stack.enter_context(mounted(root_folder() or Path("/"), site.home))
        for program in ("wg", "ovs-vsctl", "ovs-ofctl"):  # the agent runs outside of their root folder
            (self.home / "bin" / program).write_text(f'#!/bin/sh\nPATH=/usr/sbin:/usr/bin exec {shlex.join(entry)} {program} "$@"\n')
            (self.home / "bin" / program).chmod(0o755)
        self.enter = ["nsenter", f"--net=/run/netns/{self.namespace}"]
        self.node = Node(self.home, [*self.enter, *entry, "env", f"OVS_RUNDIR={self.home}", f"OVN_RUNDIR={self.home}"])
        assert entry, "each node needs a /run/wireguard of its own, so the programs must come from the sandbox's root folder"
        self.node.run("mount", "-t", "tmpfs", "tmpfs", "/run")
        stack.callback(self.node.close)
        stack.callback(self.stop_wireguard)
        certify(site.home, self.home, self.chassis)
        listener = stack.enter_context(inside(self.namespace, lambda: socket.create_server(site.api.address)))
        stack.enter_context(relaying(listener, stack.enter_context(present_namespace())))
        self.node.start_database()

    @property
    def other(self) -> Machine:
        return self.site.machines[2 - self.number]

    def sh(self, command: str) -> str:
        return sh(*self.enter, "sh", "-ec", command)

    def start_switch(self) -> None:
        site, prefix = self.site, "64 nodad" if self.site.version == 6 else "24"
        ids = {"system-id": self.chassis, "hostname": self.name, "ovn-encap-ip": self.address, "ovn-encap-type": site.tunnel}
        ids |= {"ovn-bridge-datapath-type": site.datapath, "ovn-remote": f"unix:{site.home}/sb.sock"}
        commands = "set Open_vSwitch . " + " ".join(f'external_ids:{key}="{value}"' for key, value in ids.items())
        commands += f" -- add-br br-int -- set Bridge br-int datapath_type={site.datapath} fail_mode=secure"
        self.sh("ip link set eth1 up; ethtool -K eth1 tx off; echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter")
        if site.without_switch:
            commands += f' -- add-port br-int tunnel external_ids:ovn-chassis-id="{self.other.chassis}@{self.other.address}"'
            commands += f' -- set Interface tunnel type=vxlan options:remote_ip="{self.other.address}"'
            self.node.vsctl("--no-wait", *commands.split())
            self.sh(f"ip address add {self.address}/{prefix} dev eth1")
            self.sh(f"ip link add eth0 type vxlan id 1 dstport 4789 local {self.address} remote {self.other.address}")
            self.sh(f"ip link set eth0 netns {self.pod}")
        else:
            self.sh(f"ip link add pod type veth peer name eth0 netns {self.pod}; ip link set pod up")
            commands += f" -- add-port br-int pod -- set Interface pod external_ids:iface-id=pod{self.number}"
            self.node.spawn("ovs-vswitchd", "ovs-vswitchd", "--pidfile", self.node.endpoint)
            self.node.vsctl(*commands.split())
            if site.datapath == "netdev":
                self.sh("ip link set eth1 arp off; echo 1 >/proc/sys/net/ipv6/conf/eth1/disable_ipv6")
                phy = "add-br br-phy -- set Bridge br-phy datapath_type=netdev fail_mode=standalone -- add-port br-phy eth1"
                self.node.vsctl(*phy.split())
                self.sh(f"ip address add {self.address}/{prefix} dev br-phy; ip link set br-phy up; ethtool -K br-phy tx off")
            else:
                self.sh(f"ip address add {self.address}/{prefix} dev eth1")
            self.node.spawn("ovn-controller", "ovn-controller", self.node.endpoint)
        sh("ip", "-n", self.pod, "link", "set", "eth0", "address", self.pod_mac, "mtu", str(site.pod_mtu), "up")
        sh("ip", "-n", self.pod, "address", "add", f"{self.pod_address}/24", "dev", "eth0")
        sh("ip", "netns", "exec", self.pod, "ethtool", "-K", "eth0", "tx", "off")

    def start_wireguard(self) -> None:
        for name in ("start-wireguard.sh", "keeper.sh"):
            shutil.copy(SCRIPTS / name, self.home)
        self.node.spawn("wireguard", str(self.home / "start-wireguard.sh"))

    def stop_wireguard(self) -> None:
        if script := self.node.processes.pop("wireguard", None):
            script.terminate()
            assert script.wait(60) == 0

    @property
    def _environment(self) -> dict[str, str]:
        own = {"OVS_RUNDIR": str(self.home), "OVS_DBDIR": str(self.home), "NODE_NAME": self.name}
        return {**os.environ, **own, "PATH": f"{self.home}/bin:{os.environ['PATH']}"}

    def start_agent(self, **settings: object) -> None:
        """In the place of the one that runs. Returns when the plugin has been over the node once."""
        self.stop_agent()
        config = self.home / "ovnloom.yaml"
        config.write_text(json.dumps({"plugins": ["vpc", "subnet", "node", {"encryption": settings}]}))
        words = [*self.enter, str(Path(sys.executable).with_name("ovnloom")), "agent", f"--config={config}", f"--ovs={self.node.endpoint}"]
        words += [f"--kubeconfig={self.site.api.kubeconfig}", f"--cni-socket={self.home}/cni.sock", f"--conf-dir={self.home}"]
        with (self.home / "agent.log").open("wb") as log:
            self.node.processes["agent"] = subprocess.Popen(words, stdout=log, stderr=log, env=self._environment)
        self.wait(lambda: "ovnloom_encryption_peers" in self.metrics(), "the first pass")

    def stop_agent(self) -> None:
        if "agent" in self.node.processes:
            self.node.stop("agent")

    def remove(self, *arguments: str) -> None:
        """As start-agent.sh does without the plugin, or cleanup-node.py with *arguments*."""
        self.stop_agent()
        words = [sys.executable, "-m", "ovnloom.plugins.encryption.remove", f"--kubeconfig={self.site.api.kubeconfig}"]
        subprocess.run([*self.enter, *words, *arguments], env=self._environment, check=True)

    def wait(self, condition: Callable[[], object], what: str) -> None:
        def is_met() -> bool:
            time.sleep(0.3)  # conditions run programs
            return bool(condition())

        until(is_met, lambda: f"{self.name} waits in vain for {what}:\n{self.log[-3000:]}", 240)  # an emulated guest is slow

    @property
    def log(self) -> str:
        return programs.read(self.home / "agent.log")

    def metrics(self) -> str:
        with inside(self.namespace, socket.socket) as client, suppress(ConnectionError):
            client.connect(("127.0.0.1", 10665))
            client.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
            return b"".join(iter(lambda: client.recv(1 << 16), b"")).decode()
        return ""

    def wait_for_peer(self, state: str) -> None:
        self.wait(lambda: f'ovnloom_encryption_peers{{state="{state}"}} 1.0' in self.metrics(), f"a peer that is {state}")

    @property
    def metadata(self) -> Any:
        return json.loads(self.site.api.request("GET", f"/api/v1/nodes/{self.name}"))["metadata"]

    @property
    def label(self) -> str:
        return str(self.metadata.get("labels", {}).get(TUNNEL_MODE, ""))

    @property
    def public_keys(self) -> list[str]:
        announcement = json.loads(json.loads(self.metadata["annotations"][WIREGUARD_KEYS])["announcement"])
        return [key["key"] for key in announcement["keys"]]

    def annotate(self, annotations: dict[str, str]) -> None:
        self.site.api.request("PATCH", f"/api/v1/nodes/{self.name}", {"metadata": {"annotations": annotations}}, content_type=MERGE)

    def state(self) -> str:
        """All that the plugin may have left."""
        listed = self.sh("ls /proc/sys/net/ipv4/conf; ip rule; ip -6 rule; nft list tables; ip route show table all | grep 61020 || :")
        listed += self.node.vsctl("show") + self.node.vsctl("get", "Open_vSwitch", ".", "external_ids")
        if self.site.datapath == "netdev":
            listed += self.node.run("ovs-ofctl", "--no-stats", "dump-flows", "br-phy")
        return listed + json.dumps(self.metadata.get("annotations")) + self.label + " ".join(path.name for path in self.home.glob("*/"))


class Site:
    def __init__(self, api: ApiServer, stack: ExitStack, datapath: str, tunnel: str, version: int) -> None:
        self.api, self.datapath, self.tunnel, self.version = api, datapath, tunnel, version
        self.pod_mtu = 1500 - (100 if tunnel == "geneve" else 50) - (20 if version == 6 else 0)  # of a Pod from before the plugin
        self.home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="wg-", dir="/tmp")))
        make_authority(self.home)
        self.machines = first, second = Machine(self, 1, stack), Machine(self, 2, stack)
        first.sh(f"ip link add eth1 type veth peer name eth1 netns {second.namespace}")
        if not self.without_switch:
            self._start_ovn(first.node)
        for machine in self.machines:
            notes = {"allocated": "true", "ip_address": f"100.64.0.{machine.number}", "cidr": "100.64.0.0/16", "chassis": machine.chassis}
            annotations = {f"ovn.kubernetes.io/{key}": value for key, value in notes.items()}
            api.request("POST", "/api/v1/nodes", {"metadata": {"name": machine.name, "annotations": annotations}})
            stack.callback(api.request, "DELETE", f"/api/v1/nodes?fieldSelector=metadata.name%3D{machine.name}")
            machine.start_switch()
        self.wait_for_pods("the start of both nodes")

    @property
    def without_switch(self) -> bool:
        return self.datapath == "system" and not Path("/sys/module/openvswitch").exists()

    def _start_ovn(self, node: Node) -> None:
        remotes = {name: f"unix:{self.home}/{name}.sock" for name in ("nb", "sb")}
        for name, remote in remotes.items():
            node.run("ovsdb-tool", "create", f"{self.home}/{name}.db", f"/usr/share/ovn/ovn-{name}.ovsschema")
            node.spawn(name, "ovsdb-server", f"--remote=p{remote}", f"{self.home}/{name}.db")
            wait(lambda name=name: listens(self.home / f"{name}.sock"), name)
        node.run("ovn-sbctl", f"--db={remotes['sb']}", "init")  # ovn-controller crashes if there is no SB_Global yet
        node.spawn("northd", "ovn-northd", f"--ovnnb-db={remotes['nb']}", f"--ovnsb-db={remotes['sb']}")
        words = ["ls-add", "pods"]
        for machine in self.machines:
            port = f"pod{machine.number}"
            words += ["--", "lsp-add", "pods", port, "--", "lsp-set-addresses", port, f"{machine.pod_mac} {machine.pod_address}"]
        node.run("ovn-nbctl", f"--db={remotes['nb']}", *words)

    def _sockets(self, stack: ExitStack, port: int) -> list[socket.socket]:
        made = [stack.enter_context(inside(machine.pod, lambda: socket.socket(type=socket.SOCK_DGRAM))) for machine in self.machines]
        for one in made:
            one.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 24)
            one.bind(("", port))
        return made

    def heard(self, size: int = 100, seconds: float = SILENCE) -> list[bool]:
        """Whether each Pod gets a packet of *size* bytes from the other within *seconds*."""
        with ExitStack() as stack:
            sockets = self._sockets(stack, PORT)
            for machine, one in zip(self.machines, sockets, strict=True):
                one.sendto(MARKER.ljust(size - 28), (machine.other.pod_address, PORT))
            return [bool(select.select([one], [], [], seconds)[0]) for one in sockets]

    def pods_talk(self, size: int = 100) -> bool:
        """Says whether several packets in a row arrive both ways."""
        return all(all(self.heard(size, PATIENCE)) for _ in range(IN_A_ROW))

    def wait_for_pods(self, what: str) -> None:
        """Waits for *what*, a change that has no signal, by sending packets. Demands that none is lost after that."""
        wait(lambda: all(self.heard()), what)
        assert self.pods_talk(), f"a packet is lost after {what}"

    @contextmanager
    def lossless(self) -> Iterator[None]:
        """Meanwhile each Pod sends the other 200 packets a second, and all of them must arrive."""
        with ExitStack() as stack:
            sockets, sent, received = self._sockets(stack, PORT + 1), list[bytes](), set[tuple[int, bytes]]()

            def send(stop: threading.Event) -> None:
                while not stop.wait(0.005):
                    sent.append(MARKER + datetime.now(UTC).time().isoformat().encode())
                    for machine, one in zip(self.machines, sockets, strict=True):
                        one.sendto(sent[-1], (machine.other.pod_address, PORT + 1))

            with running(send):
                yield
            while len(received) < 2 * len(sent) and (ready := select.select(sockets, [], [], PATIENCE)[0]):
                received |= {(sockets.index(one), one.recv(100)) for one in ready}
            lost = [(f"to n{end + 1}", packet.removeprefix(MARKER)) for packet in sent for end in (0, 1) if (end, packet) not in received]
            logs = "\n".join(machine.log[-2000:] for machine in self.machines)
            assert sent and not lost, f"of {len(sent)} packets each way, {len(lost)} were lost: {lost[:20]}\n{logs}"

    @contextmanager
    def wiretap(self) -> Iterator[list[bytes]]:
        """At the end, the list has the frames that have passed the wire."""
        frames: list[bytes] = []
        with inside(self.machines[0].namespace, lambda: socket.socket(socket.AF_PACKET, socket.SOCK_RAW)) as tap:
            tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 27)
            tap.bind(("eth1", 0x0003))  # ETH_P_ALL
            yield frames
            while select.select([tap], [], [], 0)[0]:
                frames.append(tap.recv(1 << 16))

    @contextmanager
    def secret(self) -> Iterator[None]:
        """Meanwhile nothing that Pods send can be read on the wire."""
        with self.wiretap() as frames:
            yield
        assert not any(MARKER in frame for frame in frames)

    def is_readable(self) -> bool:
        with self.wiretap() as frames:
            assert self.pods_talk()
        return any(MARKER in frame for frame in frames)
