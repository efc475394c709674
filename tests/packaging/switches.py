"""Two nodes whose switches the real start scripts run, with a Pod on each, and traffic between these that counts what is lost."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.roots import earlier_product_root, make_root
from tests.e2e.stream import Stream
from tests.packaging.box import PATH, PATIENCE, WITH_EARLIER_OVN, Box, wait_for
from tests.thorough import FULL

RELEASED = Path(__file__).with_name("released")
PROBE = (Path(__file__).parents[1] / "e2e/probe.py").read_text()
MASTERS = ("192.0.2.1", "192.0.2.11", "192.0.2.12")  # all on the first node
PORT, VIP = "10668", "10.96.0.1"
# The chart's, with DISABLE_MODULES_MANAGEMENT.
CAPABILITIES = "--bounding-set=-all,+net_admin,+net_broadcast,+net_raw,+dac_override,+kill,+chown"
# As a container: when its first process ends, so do all others.
CONTAINER = 'setsid "$@" & echo $! >/tmp/$POD_UID.pid; wait $!; status=$?; pkill -KILL -s $!; exit $status'
# A Pod that restarts the daemons with the stock scripts, one after the other. Kube-OVN's does that.
RESTART_BY_OVS_CTL = """set -e
mkdir -p /tmp/bin; ln -sf /bin/true /tmp/bin/modprobe
export PATH=/tmp/bin:$PATH OVS_DBDIR=/etc/openvswitch OVS_LOGDIR=/tmp
for other in ovs-vswitchd ovsdb-server; do
  /usr/share/openvswitch/scripts/ovs-ctl restart --no-$other --no-monitor --no-mlockall --system-id=random
done
ovn-controller --pidfile --overwrite-pidfile -vconsole:info unix:/run/openvswitch/db.sock &
wait
"""
WORKLOAD = """
ip netns add pod; ip link add pod type veth peer name eth0 netns pod; ip link set pod up
nsenter --net=/run/netns/pod ip -batch - <<END
link set eth0 address 0a:00:00:00:00:0$N mtu 1400 up
address add 10.16.0.$N/24 dev eth0
route add default via 10.16.0.$((3 - N))
END
nsenter --net=/run/netns/pod ethtool -K eth0 tx off
ovs-vsctl add-port br-int pod -- set Interface pod external_ids:iface-id=pod$N
"""
# A stateful policy, a Service and a rate limit: conntrack, a group and a meter.
NETWORK = f"""ovn-nbctl ls-add net \
-- lsp-add net pod1 -- lsp-set-addresses pod1 '0a:00:00:00:00:01 10.16.0.1' \
-- lsp-add net pod2 -- lsp-set-addresses pod2 '0a:00:00:00:00:02 10.16.0.2' \
-- acl-add net to-lport 1000 ip drop -- acl-add net to-lport 1001 'ip4.src == 10.16.0.2 && (icmp4 || tcp.dst == 7000)' allow-related \
-- qos-add net from-lport 1000 'inport == "pod2"' rate=100000 -- lb-add web {VIP}:80 10.16.0.1:7000 tcp -- ls-lb-add net web"""


@dataclass
class SwitchPod:
    """A Pod of ovs-ovn."""

    box: Box
    uid: str
    process: subprocess.Popen[bytes]
    log: Path

    @property
    def pid(self) -> str:
        return wait_for(lambda: (file := Path(self.box.path(f"/tmp/{self.uid}.pid"))).exists() and file.read_text().strip())

    def wait_started(self) -> None:
        """As the startup probe."""
        wait_for(lambda: self.box.succeeds("/mnt/probes.py", "switch", "started", POD_UID=self.uid))

    def wait_logged(self, text: str) -> None:
        wait_for(lambda: text in self.log.read_text())

    def runs(self, daemon: str) -> bool:
        """Whether the node's *daemon* is a process of this Pod."""
        pid = Path(self.box.path(f"/run/{'ovn' if daemon == 'ovn-controller' else 'openvswitch'}/{daemon}.pid"))
        return pid.exists() and self.box.succeeds("pgrep", "-s", self.pid, "-r", "R,S,D", "-F", f"/run/{pid.parent.name}/{pid.name}")

    def runs_all(self) -> bool:
        return all(map(self.runs, ("ovsdb-server", "ovs-vswitchd", "ovn-controller")))

    def terminate(self) -> None:
        self.box.run("kill", "-TERM", self.pid)

    def status(self) -> int:
        return self.process.wait(PATIENCE)

    def end(self) -> None:
        self.terminate()
        assert self.status() == 0

    def kill(self) -> None:
        self.box.run("pkill", "-KILL", "-s", self.pid)
        self.status()


@dataclass
class SwitchNode:
    box: Box
    number: int
    datapath: str
    logs: Path
    masters: tuple[str, ...] = MASTERS[:1]
    pods: list[SwitchPod] = field(default_factory=list)

    def start(self, *, released: bool = False, earlier: bool = False, **more: str) -> SwitchPod:
        """Starts another Pod, of a newer template. *earlier* gives it the OVN of earlier releases, and *released* their scripts too."""
        generation = len(self.pods) + 1
        uid = f"n{self.number}-{generation}"
        env = {"NODE_NAME": f"n{self.number}", "NODE_IPS": ",".join(self.masters), "POD_IPS": f"192.0.2.{self.number}", "PATH": PATH}
        env |= {"DATAPATH_TYPE": self.datapath, "IFACE": "tun0", "NON_PRIMARY_CNI": "true", "DISABLE_MODULES_MANAGEMENT": "true"}
        env |= {"POD_UID": uid, "POD_GENERATION": str(generation), "PROBE_PORT": PORT, **more}
        script = "/tmp/released/start-ovs.sh" if released else "/mnt/start-ovs.sh"
        rights = ("setpriv", CAPABILITIES) if self.datapath == "system" else ()
        with (log := self.logs / uid).open("ab") as out:
            image = WITH_EARLIER_OVN if earlier or released else ()
            words = self.box.words((*image, "bash", "-c", CONTAINER, "-", *rights, "bash", script))
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=env)
        self.pods.append(SwitchPod(self.box, uid, process, log))
        return self.pods[-1]

    def start_like_kube_ovn(self) -> SwitchPod:
        Path(self.box.path("/tmp/start-ovs.sh")).write_text(RESTART_BY_OVS_CTL)
        with (log := self.logs / "kube-ovn").open("ab") as out:
            words = self.box.words(("bash", "-c", CONTAINER, "-", "bash", "/tmp/start-ovs.sh"))
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env={"PATH": PATH, "POD_UID": "kube-ovn"})
        return SwitchPod(self.box, "kube-ovn", process, log)

    @property
    def owner(self) -> SwitchPod:
        """The newest Pod that has not ended."""
        return [pod for pod in self.pods if pod.process.poll() is None][-1]

    def healthy(self) -> bool:
        return self.box.succeeds("/mnt/ovs-healthcheck.sh", "ready")

    def probe(self, path: str) -> str:
        """What the kubelet gets: the body, then the status."""
        return self.box.run("curl", "-s", "-w", "%{http_code}", f"http://127.0.0.1:{PORT}/{path}", check=False)

    def image_with(self, program: str, script: str) -> str:
        """A PATH in which *program* tells its version, and otherwise runs *script*."""
        file = Path(self.box.path(f"/tmp/broken-{program}/{program}"))
        file.parent.mkdir(exist_ok=True)
        file.write_text(f'#!/bin/bash\n[ "$1" != --version ] || PATH={PATH} exec {program} --version\n{script}\n')
        file.chmod(0o755)
        return f"/tmp/broken-{program}:{PATH}"

    def in_pod(self, *program: str) -> tuple[str, ...]:
        return ("nsenter", "--net=/run/netns/pod", *program)

    def reaches_other_pod(self) -> bool:
        return self.box.succeeds(*self.in_pod("ping", "-n", "-c", "1", "-W", "2", f"10.16.0.{3 - self.number}"))


@dataclass
class Masters:
    """The members of ovn-central."""

    box: Box
    addresses: tuple[str, ...]
    log: Path
    running: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)

    def start(self, address: str, *, earlier: bool) -> None:
        folders = {"RUN_DIR": f"/tmp/run-{address}", "DB_DIR": f"/tmp/db-{address}"}
        environment = {**folders, "POD_IP": address, "NODE_IPS": ",".join(self.addresses)}
        self.running[address] = self.box.start("start-db.sh", self.log, environment, earlier=earlier)

    def markers(self, address: str) -> list[Path]:
        return [Path(self.box.path(f"/tmp/run-{address}/ovn{database}_db.caught-up")) for database in ("nb", "sb")]

    def wait_ready(self, address: str) -> None:
        """Allows for the start of all members, since they may share one emulated processor."""
        wait_for(lambda: all(marker.exists() for marker in self.markers(address)), PATIENCE * len(self.addresses))

    def replace_all(self, *, earlier: bool) -> None:
        """As their Deployment does."""
        for address in self.addresses:
            assert self.box.end(self.running[address]) == 0
            for marker in self.markers(address):
                marker.unlink()
            self.start(address, earlier=earlier)
            self.wait_ready(address)

    def shell(self, command: str) -> str:
        """Runs *command*, in which OVN's tools find the databases."""
        northbound, southbound = (",".join(f"tcp:{address}:{port}" for address in self.addresses) for port in (6641, 6642))
        return self.box.shell(command, OVN_NB_DB=northbound, OVN_SB_DB=southbound)


@contextmanager
def two_nodes(root: Path, datapath: str, logs: Path) -> Iterator[SwitchNode]:
    """Gives the second node. The first has the databases, and its Pod echoes."""
    with small_cluster(root, datapath, logs) as (_, _, second):
        yield second


@contextmanager
def small_cluster(
    root: Path, datapath: str, logs: Path, members: int = 1, *, earlier: bool = False
) -> Iterator[tuple[Masters, SwitchNode, SwitchNode]]:
    """With *earlier*, all parts begin with the OVN of earlier releases, which only the full tier builds."""
    earlier_root = make_earlier_root(logs / "build") if FULL else None
    with ExitStack() as stack:
        boxes = [stack.enter_context(closing(Box(root, earlier_root))) for _ in range(2)]
        masters = Masters(boxes[0], MASTERS[:members], logs / "central")
        one, two = nodes = [SwitchNode(box, number, datapath, logs, masters.addresses) for number, box in enumerate(boxes, start=1)]
        for link in ("eth0", "tun0"):
            wire = ["ip", "link", "add", link, "netns", one.box.pid, "type", "veth", "peer", "name", link, "netns", two.box.pid]
            subprocess.run(wire, check=True)
        for node in nodes:
            for link, block in (("eth0", "192.0.2"), ("tun0", "198.51.100")):
                node.box.shell(f"ip address add {block}.{node.number}/24 dev {link}; ip link set {link} up")
        stack.callback(print_logs, logs)
        shutil.copytree(RELEASED, two.box.path("/tmp/released"))
        for address in masters.addresses:
            one.box.shell(f"ip address replace {address}/24 dev eth0")
            masters.start(address, earlier=earlier)
        for address in masters.addresses:
            masters.wait_ready(address)
        for pod in [node.start(earlier=earlier) for node in nodes]:
            pod.wait_started()
        masters.shell(NETWORK)
        for node in nodes:
            node.box.shell(f"set -e; {WORKLOAD}", N=str(node.number))
        stack.callback(subprocess.Popen(one.box.words(one.in_pod("python3", "-c", PROBE, "serve", "7000")), env={"PATH": PATH}).kill)
        wait_for(two.reaches_other_pod)
        wait_for(lambda: connects(two))
        yield masters, one, two


def make_earlier_root(log: Path) -> Path:
    cache, root = default_cache(), earlier_product_root()
    make_root(cache, root, log)
    return root.path(cache)


def print_logs(logs: Path) -> None:
    """For the report of a test that fails."""
    for log in sorted(logs.iterdir(), key=lambda file: file.stat().st_mtime)[-3:]:
        print(log.name, *log.read_text().splitlines()[-25:], sep="\n")


def connects(node: SwitchNode) -> bool:
    return node.box.succeeds(*node.in_pod("nc", "-z", "-w", "2", VIP, "80"))


@dataclass
class Losses:
    pings: int = -1


@contextmanager
def traffic(node: SwitchNode) -> Iterator[Losses]:
    """A ping every 10 ms, and a TCP connection through the Service, which must not break. The result is known after the block."""
    losses, log = Losses(), Path(node.box.path("/tmp/pings"))

    def answered() -> list[int]:
        return [int(number) for number in re.findall(r"bytes from .* icmp_seq=(\d+) ", log.read_text())]

    def wait_for_more() -> None:
        before = len(answered())
        wait_for(lambda: len(answered()) > before + 20)

    log.write_text("")
    tcp = Stream(node.box.words(node.in_pod("python3", "-c", PROBE, "hold", VIP, "80")))
    assert tcp.next_line() == "held\n"
    ping = Stream(node.box.words(node.in_pod("sh", "-c", "ping -n -i 0.01 10.16.0.1 >/tmp/pings & read end; kill $!")))
    try:
        wait_for_more()
        first = max(answered())
        yield losses
        wait_for(lambda: connects(node))
        last = max(answered())
        wait_for_more()
    finally:
        ping.end()
        held = tcp.end()
        print_logs(node.logs)
    counts, lost = json.loads(held), sorted(set(range(first, last)) - set(answered()))
    print(f"TCP: {counts}; of the pings {first} to {last}, {len(lost)} were lost: {lost[:1] + lost[-1:]}")
    assert counts["sent"] == counts["came"] > 0
    losses.pings = len(lost)
