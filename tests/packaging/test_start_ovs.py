"""start-ovs.sh as it runs in ovs-ovn, with the userspace datapath and a real southbound database."""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import jeepney
import pytest

from ovnloom.plugins.underlay import uplink
from ovnloom.sdk import netlink
from ovnloom.sdk.internal import kernel
from tests.packaging.box import PATIENCE, Box, wait_for

pytestmark = [pytest.mark.ovn, pytest.mark.node]

CENTRAL = {"RUN_DIR": "/tmp/run", "DB_DIR": "/tmp/db", "POD_IP": "127.0.0.1", "NODE_IPS": "127.0.0.1"}
NODE = {"NODE_NAME": "n1", "NODE_IPS": "127.0.0.1", "POD_IPS": "192.0.2.1", "DATAPATH_TYPE": "netdev", "IFACE": "tun[0-9]+"}
NIC = """
ip link add eth0 type veth peer name eth0-peer; ip link set eth0 up; ip link set eth0-peer up; ip address add 192.0.2.1/24 dev eth0
ip route add default via 192.0.2.254
ip link add tun0 type veth peer name tun0-peer; ip link set tun0 up; ip link set tun0-peer up
ip address add 198.51.100.1/24 dev tun0; ip address add 2001:db8::1/64 dev tun0 nodad; ip route add 203.0.113.0/24 via 198.51.100.254
ip route add 2001:db8:1::/64 via 2001:db8::fe
"""
RULES = "nft add table inet ovnloom"  # as kube-ovn-cni does when it has configured the node

# Who has 198.51.100.1? Asked on the wire at the other end of tun0, until somebody answers; prints the MACs of all who do.
WHO_HAS = """
import select, socket, struct
link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0806))
link.bind(("tun0-peer", 0))
mine, asker, asked = link.getsockname()[4], socket.inet_aton("198.51.100.9"), socket.inet_aton("198.51.100.1")
head = struct.pack("!HHBB", 1, 0x0800, 6, 4)
found = set()
while not found:
    link.send(b"\\xff" * 6 + mine + b"\\x08\\x06" + head + b"\\0\\1" + mine + asker + bytes(6) + asked)
    while select.select([link], [], [], 1)[0]:
        frame = link.recv(100)
        if frame[20:22] == b"\\0\\2" and frame[28:32] == asked:
            found.add(frame[22:28].hex(":"))
print(*found)
"""


@dataclass
class Node:
    box: Box
    log: Path
    running: subprocess.Popen[bytes] | None = None

    def start(self, **env: str) -> None:
        self.running = self.box.start("start-ovs.sh", self.log, {**NODE, **env})

    def end(self) -> None:
        assert self.running
        assert self.box.end(self.running) == 0

    def kill(self) -> None:
        """As when the power fails."""
        assert self.running
        self.box.kill(self.running)

    def refuses(self, **env: str) -> str:
        """What it says before it ends."""
        self.start(**env)
        assert self.running and self.running.wait(PATIENCE) == 1
        return self.log.read_text()

    def healthy(self) -> bool:
        return self.box.succeeds("bash", "/mnt/ovs-healthcheck.sh", "ready")

    def wait_ready(self) -> None:
        wait_for(self.healthy)

    def wait_running(self) -> None:
        """Ready but for its flows, which come from the southbound database."""
        said = ("bash", "/mnt/ovs-healthcheck.sh", "ready")
        wait_for(lambda: self.healthy() or "br-int has no flows" in self.box.run(*said, check=False))

    def vsctl(self, *words: str) -> str:
        return self.box.run("ovs-vsctl", "-t", "10", *words).replace('"', "")

    def pid(self, daemon: str) -> str:
        folder = "ovn" if daemon == "ovn-controller" else "openvswitch"
        return self.box.run("cat", f"/run/{folder}/{daemon}.pid", check=False)

    def addresses(self, link: str) -> list[str]:
        lines = self.box.shell(f"ip -o address show dev {link} scope global").splitlines()
        return sorted(line.split()[3] for line in lines)


@pytest.fixture
def node(box: Box, tmp_path: Path) -> Iterator[Node]:
    if not box.succeeds("test", "-c", "/dev/net/tun"):
        pytest.skip("needs /dev/net/tun")
    box.shell(f"{NIC}{RULES}")
    yield Node(box, tmp_path / "log")


@pytest.fixture
def registered(node: Node, tmp_path: Path) -> Node:
    """A node whose chassis is in the southbound database."""
    node.box.start("start-db.sh", tmp_path / "central", CENTRAL)
    node.start(LOG_FILES="true")
    node.wait_ready()
    wait_for(lambda: node.box.run("ovn-sbctl", "--db=tcp:127.0.0.1:6642", "--bare", "--columns=hostname", "list", "Chassis", check=False))
    return node


def test_a_node_registers_and_its_bridge_takes_over_the_nic(registered: Node) -> None:
    check_registration(registered)
    check_addresses_and_routes(registered)
    check_who_answers_for_the_tunnels_address(registered)


def check_registration(registered: Node) -> None:
    versions = registered.vsctl("get", "Open_vSwitch", ".", "ovs_version", "db_version")
    assert re.fullmatch(r"\d+\.\d+\.\d+\s+\d+\.\d+\.\d+", versions), versions
    ids = registered.vsctl("get", "Open_vSwitch", ".", "external_ids")
    for part in ("hostname=n1", "ovn-remote=tcp:127.0.0.1:6642", "ovn-encap-ip=198.51.100.1", "ovn-bridge-datapath-type=netdev"):
        assert part in ids
    encap = registered.box.run("ovn-sbctl", "--db=tcp:127.0.0.1:6642", "--bare", "--columns=ip,type", "list", "Encap").split()
    assert encap == ["198.51.100.1", "geneve"]
    for log in ("ovn/ovn-controller", "openvswitch/ovs-vswitchd", "openvswitch/ovsdb-server"):  # where Kube-OVN's users look
        assert registered.box.run("tail", "-1", f"/var/log/{log}.log")


def check_addresses_and_routes(registered: Node) -> None:
    wait_for(lambda: registered.addresses("br-phy") == ["198.51.100.1/24", "2001:db8::1/64"])
    assert registered.addresses("tun0") == []
    assert registered.vsctl("list-ports", "br-phy") == "tun0"
    wait_for(lambda: "198.51.100.254 dev br-phy" in registered.box.shell("ip route show 203.0.113.0/24").replace("via ", ""))
    wait_for(lambda: "via 2001:db8::fe dev br-phy" in registered.box.shell("ip -6 route show 2001:db8:1::/64"))
    assert registered.addresses("eth0") == ["192.0.2.1/24"]  # the management path is left alone


def check_who_answers_for_the_tunnels_address(registered: Node) -> None:
    """The kernel would answer on the bare NIC, too, and a neighbour that believes it sends its tunnels past the switch."""
    wait_for(lambda: registered.addresses("br-phy"))
    assert registered.box.run("python3", "-c", WHO_HAS) == registered.box.run("cat", "/sys/class/net/br-phy/address")


@pytest.mark.parametrize(
    "daemon",
    [
        "ovs-vswitchd",
        pytest.param("ovsdb-server", marks=pytest.mark.on_demand),
        pytest.param("ovn-controller", marks=pytest.mark.on_demand),
    ],
)
def test_a_dead_daemon_is_started_again(registered: Node, daemon: str) -> None:
    other = "ovsdb-server" if daemon == "ovs-vswitchd" else "ovs-vswitchd"
    old, others, controller = registered.pid(daemon), registered.pid(other), registered.pid("ovn-controller")
    registered.box.run("kill", "-KILL", old)
    wait_for(lambda: registered.pid(daemon) not in ("", old) and registered.healthy())
    assert registered.pid(other) == others
    if daemon == "ovs-vswitchd":  # or it would wait out its back-off while the new switch has no flows
        wait_for(lambda: registered.pid("ovn-controller") not in ("", controller))
    wait_for(lambda: registered.addresses("br-phy") == ["198.51.100.1/24", "2001:db8::1/64"])


@pytest.mark.on_demand
def test_the_next_pod_takes_over(registered: Node) -> None:
    before = registered.vsctl("get", "Open_vSwitch", ".", "external_ids:system-id")
    registered.vsctl("--", "add-port", "br-int", "ovn0", "--", "set", "Interface", "ovn0", "type=internal")
    ends = ("external_ids:ovn-encap-ip=198.51.100.1\\,198.51.100.9", "external_ids:ovn-encap-ip-default=198.51.100.1")
    registered.vsctl("set", "Open_vSwitch", ".", *ends)  # as the agent does for a secondary network
    registered.end()
    assert registered.box.shell("pgrep -x 'ovs-vswitchd|ovn-controller'", check=False) == ""
    chassis = registered.box.run("ovn-sbctl", "--db=tcp:127.0.0.1:6642", "--bare", "--columns=name", "list", "Chassis")
    assert chassis == before  # other nodes keep their tunnels to this one
    registered.box.shell("ip link del br-phy", check=False)  # what a reboot would do
    registered.start()
    registered.wait_ready()
    assert registered.vsctl("get", "Open_vSwitch", ".", "external_ids:system-id") == before
    assert registered.vsctl("list-ports", "br-int").split() == ["ovn0"]
    wait_for(lambda: registered.addresses("br-phy") == ["198.51.100.1/24", "2001:db8::1/64"])
    assert "ovn-encap-ip=198.51.100.1,198.51.100.9" in registered.vsctl("get", "Open_vSwitch", ".", "external_ids")


@pytest.mark.on_demand
def test_the_next_pod_keeps_the_address_that_the_agent_has_chosen(registered: Node) -> None:
    chosen = ('external_ids:ovn-encap-ip="2001:db8::1"', "external_ids:ovnloom-configured-encap-ip=198.51.100.77")
    registered.vsctl("set", "Open_vSwitch", ".", *chosen)
    registered.end()
    registered.start()
    registered.wait_ready()
    ids = registered.vsctl("get", "Open_vSwitch", ".", "external_ids")
    assert "ovn-encap-ip=2001:db8::1," in ids and "ovnloom-configured-encap-ip=198.51.100.1" in ids


def test_tunnels_end_at_an_address_that_stays(node: Node) -> None:
    """Linux lists the newest IPv6 address first: one of the privacy extensions, or a virtual one."""
    node.box.shell("""
ip address add 2001:db8:2::1/64 dev eth0 nodad; ip address add 2001:db8:2::9/128 dev eth0 nodad
ip address add 2001:db8:2::5/64 dev eth0 nodad valid_lft 60 preferred_lft 0""")
    found = node.box.run("bash", "-c", "source /mnt/tunnel.sh; addresses_of eth0").split()
    assert found == ["192.0.2.1/24", "2001:db8:2::1/64", "2001:db8:2::9/128"]


def test_a_database_of_an_older_version_gets_the_new_columns(node: Node) -> None:
    old = """
import json, subprocess
schema = json.load(open("/usr/share/openvswitch/vswitch.ovsschema"))
del schema["tables"]["Mirror"]["columns"]["filter"], schema["cksum"]
json.dump(schema | {"version": "8.4.0"}, open("/tmp/old.ovsschema", "w"))
subprocess.run(["ovsdb-tool", "create", "/etc/openvswitch/conf.db", "/tmp/old.ovsschema"], check=True)
row = {"op": "insert", "table": "Open_vSwitch", "row": {"external_ids": ["map", [["mine", "kept"]]]}}
subprocess.run(["ovsdb-tool", "transact", "/etc/openvswitch/conf.db", json.dumps(["Open_vSwitch", row])], check=True)
"""
    node.box.run("python3", "-c", old)
    node.start()
    ids = ("ovs-vsctl", "--no-wait", "-t", "10", "get", "Open_vSwitch", ".", "external_ids")
    wait_for(lambda: "mine=kept" in node.box.run(*ids, check=False))
    assert "filter" in node.box.run("ovsdb-client", "list-columns", "unix:/run/openvswitch/db.sock", "Open_vSwitch", "Mirror")


def test_other_nodes_see_a_booted_node_when_it_is_configured(registered: Node) -> None:
    """Or a gateway would get packets before it has rules for them."""
    tunnel = ("type=geneve", "options:remote_ip=198.51.100.2", "bfd:enable=true")  # ovn-controller leaves it alone: it is no chassis
    registered.vsctl("add-port", "br-int", "tunnel", "--", "set", "Interface", "tunnel", *tunnel)
    registered.end()
    registered.box.shell("nft delete table inet ovnloom")  # what a reboot would do
    registered.start()
    wait_for(lambda: "starts when kube-ovn-cni has configured this node" in registered.log.read_text())
    assert registered.vsctl("get", "Interface", "tunnel", "bfd") == "{}"
    assert registered.box.shell("pgrep -x ovn-controller", check=False) == ""
    # Waiting starts no process: the only new one is the test's own sleep.
    wait_for(lambda: registered.box.shell("f=/proc/sys/kernel/ns_last_pid; a=$(<$f); sleep 1; echo $(($(<$f) - a))") == "1")
    registered.box.shell(RULES)
    registered.wait_ready()


def test_what_keeps_clear_tunnels_off_the_wire_is_there_before_any_packet(registered: Node) -> None:
    flow = "priority=300,udp,tp_dst=6081 actions=drop"
    registered.vsctl("set", "Open_vSwitch", ".", "external_ids:ovnloom-awaited-table=guard")
    registered.end()
    registered.box.shell("mkdir /run/openvswitch/flows; cd /run/openvswitch/flows; echo unreadable >br-phy; touch br-that-is-gone")
    registered.start()
    wait_for(lambda: "flows/br-phy:1" in registered.log.read_text())
    assert registered.vsctl("get", "Open_vSwitch", ".", "other_config:flow-restore-wait") == "true"
    registered.box.shell(f"echo '{flow}' >/run/openvswitch/br-phy.new; mv /run/openvswitch/br-phy.new /run/openvswitch/flows/br-phy")
    wait_for(lambda: "flow-restore-wait" not in registered.vsctl("get", "Open_vSwitch", ".", "other_config"))
    assert flow in registered.box.run("ovs-ofctl", "dump-flows", "br-phy")
    assert registered.box.shell("pgrep -x ovn-controller", check=False) == ""
    registered.box.shell("nft add table inet guard")
    registered.wait_ready()


def test_beside_another_cni_plugin_nothing_is_waited_for(registered: Node) -> None:
    """The node's network is not ours, so kube-ovn-cni makes no rules."""
    registered.end()
    registered.box.shell("nft delete table inet ovnloom")
    registered.start(NON_PRIMARY_CNI="true")
    registered.wait_ready()


def test_a_lost_database_does_not_lose_the_tunnels_address(registered: Node) -> None:
    wait_for(lambda: registered.addresses("br-phy") == ["198.51.100.1/24", "2001:db8::1/64"])
    registered.end()
    registered.box.run("rm", "/etc/openvswitch/conf.db")  # the kernel keeps br-phy, and the address is nowhere else
    registered.start()
    registered.wait_ready()
    wait_for(lambda: registered.addresses("br-phy") == ["198.51.100.1/24", "2001:db8::1/64"])
    wait_for(lambda: "198.51.100.254 dev br-phy" in registered.box.shell("ip route show 203.0.113.0/24").replace("via ", ""))


@pytest.mark.parametrize(
    "change",
    [
        "ip address del 198.51.100.1/24 dev br-phy; ip address add 198.51.100.33/24 dev br-phy",
        pytest.param("ip address add 198.51.100.33/24 dev tun0", marks=pytest.mark.on_demand),
    ],
    ids=["on the bridge", "on the NIC"],
)
def test_a_changed_address_replaces_the_former_one(registered: Node, change: str) -> None:
    check_addresses_and_routes(registered)
    registered.box.shell(change)
    registered.end()
    registered.start()
    registered.wait_ready()
    assert registered.vsctl("get", "Open_vSwitch", ".", "external_ids:ovn-encap-ip") == "198.51.100.33"
    wait_for(lambda: registered.addresses("br-phy") == ["198.51.100.33/24", "2001:db8::1/64"])
    assert registered.vsctl("get", "Bridge", "br-phy", "external_ids:addresses") == "198.51.100.33/24 2001:db8::1/64"
    wait_for(lambda: "via 198.51.100.254 dev br-phy" in registered.box.shell("ip route show 203.0.113.0/24"))


def test_what_is_wrong_is_named(node: Node) -> None:
    assert "needs IFACE: a NIC of its own" in node.refuses(IFACE="")
    assert "no NIC matches IFACE=wlan0; there are: " in node.refuses(IFACE="wlan0")
    assert "the default route leaves by eth0" in node.refuses(IFACE="eth0")
    assert "DATAPATH_TYPE is dpdk; valid are system, netdev" in node.refuses(DATAPATH_TYPE="dpdk")
    node.box.shell("ln -sf /var/lib/openvswitch/conf.db /etc/openvswitch/")
    assert "conf.db in OPENVSWITCH_DIR is a link to /var/lib/openvswitch/conf.db" in node.refuses()
    node.box.shell("test -L /etc/openvswitch/conf.db && rm /etc/openvswitch/conf.db; ip address flush dev tun0")
    assert "tun0 has no address for the tunnels" in node.refuses()
    if not Path("/sys/module/openvswitch").exists():
        assert "this kernel has no openvswitch module (modprobe: " in node.refuses(DATAPATH_TYPE="system")
        assert "(DISABLE_MODULES_MANAGEMENT is true, " in node.refuses(DATAPATH_TYPE="system", DISABLE_MODULES_MANAGEMENT="true")


def test_flows_are_kept_from_a_newer_northd_once_there_are_some(registered: Node) -> None:
    """ovn-match-northd-version, which would leave a switch that has just started without any."""

    def asked_for() -> bool:
        return registered.vsctl("get", "Open_vSwitch", ".", "external_ids:ovn-match-northd-version") == "true"

    def northd(words: str) -> None:
        registered.box.run("ovs-appctl", "-t", "/tmp/run/ovn-northd.ctl", words)

    controller, own_northd = (registered.box.run(program, "--version").split()[1] for program in ("ovn-controller", "ovn-northd"))
    can_agree = controller == own_northd  # otherwise it is never asked for
    wait_for(lambda: asked_for() == can_agree)
    northd("pause")
    sbctl = ("ovn-sbctl", "--db=tcp:127.0.0.1:6642")
    registered.box.run(*sbctl, "set", "SB_Global", ".", "options:northd_internal_version=other")
    registered.end()
    registered.start()
    registered.wait_ready()
    registered.vsctl("add-port", "br-int", "p", "--", "set", "Interface", "p", "type=internal", "external_ids:iface-id=nothing")
    wait_for(lambda: registered.box.run("ovs-ofctl", "-O", "OpenFlow15", "dump-flows", "br-int").count("table=") > 10)
    assert not asked_for()
    northd("resume")
    wait_for(lambda: asked_for() == can_agree)


# What kube-ovn-cni does when eth0 is to lead to the network office, but for the way there (tests/agent/test_uplinks.py).
TAKE = """
from pathlib import Path
from ovnloom.plugins.underlay.uplink import configuration, device
from ovnloom.plugins.underlay.uplink.note import TakeoverNote, TakeoverNotes
from ovnloom.sdk.internal.kernel.rtnetlink import Netlink
with Netlink() as netlink:
    nic, bridge = (device.by_name(netlink.devices(), name) for name in ("eth0", "br-office"))
    had = configuration.read(netlink, nic)
    note = TakeoverNote("office", "eth0", nic.index, "br-office", "eth0", 1500, had, verified=True)
    TakeoverNotes(Path("/run/openvswitch/uplinks")).write(note)
    device.set_link_up(netlink, bridge.index)
    assert not configuration.move(netlink, had, nic.index, bridge.index)
"""
SOURCES = {"PYTHONPATH": "/tmp/src"}


def take_nic(node: Node) -> None:
    """``eth0`` is in the bridge of a physical network, which has its address."""
    for package in (uplink, kernel, jeepney):
        shutil.copytree(package.__path__[0], node.box.path(f"/tmp/src/{package.__name__.replace('.', '/')}"))
    shutil.copy(netlink.__file__, node.box.path("/tmp/src/ovnloom/sdk"))
    ids = ("datapath_type=netdev", "external_ids:ovnloom-network=office", "external_ids:vendor=kube-ovn")
    node.vsctl("add-br", "br-office", "--", "set", "Bridge", "br-office", *ids, "--", "add-port", "br-office", "eth0")
    node.box.run("python3", "-c", TAKE, **SOURCES)
    assert node.addresses("br-office") == ["192.0.2.1/24"] and not node.addresses("eth0")


def test_the_nic_of_a_physical_network_serves_the_node_after_a_boot(node: Node) -> None:
    node.start(**SOURCES)
    node.wait_running()
    take_nic(node)
    old, pid = node.running, node.pid("ovs-vswitchd")
    node.start(**SOURCES)  # only the pod is new
    wait_for(lambda: node.pid("ovs-vswitchd") not in ("", pid))
    node.wait_running()
    assert old and node.box.end(old) == 0
    assert node.addresses("br-office") == ["192.0.2.1/24"] and "br-office" in node.vsctl("list-br").split()
    node.kill()
    node.box.shell("ip link delete br-office; rm -r /run/openvswitch/uplinks; ip address add 192.0.2.1/24 dev eth0")  # the node has booted
    node.start(**SOURCES)
    node.wait_running()
    assert "br-office" not in node.vsctl("list-br").split() and node.addresses("eth0") == ["192.0.2.1/24"]


def test_the_nic_of_a_physical_network_serves_the_node_when_no_pod_follows(node: Node) -> None:
    """There is no kube-ovn-cni here that could give it back."""
    node.start(**SOURCES)
    node.wait_running()
    take_nic(node)
    node.end()
    assert node.addresses("eth0") == ["192.0.2.1/24"] and "default via 192.0.2.254 dev eth0" in node.box.shell("ip route")


def test_the_nic_of_a_physical_network_serves_the_node_if_the_configuration_is_lost(node: Node) -> None:
    node.start(**SOURCES)
    node.wait_running()
    take_nic(node)
    node.kill()
    node.box.shell("rm /etc/openvswitch/conf.db")
    node.start(**SOURCES)
    node.wait_running()
    assert node.addresses("eth0") == ["192.0.2.1/24"] and "default via 192.0.2.254 dev eth0" in node.box.shell("ip route")


SERVE_NEW_CLUSTER = """set -e
[ ! -e /tmp/sb.pid ] || /mnt/events.py end "$(cat /tmp/sb.pid)"
rm -f /tmp/sb.db
ovsdb-tool create-cluster /tmp/sb.db /usr/share/ovn/ovn-sb.ovsschema unix:/tmp/raft.sock
ovsdb-server --detach --pidfile=/tmp/sb.pid --unixctl=/tmp/sb.ctl --remote=ptcp:6642:127.0.0.1 /tmp/sb.db
for change in $(seq $CHANGES); do ovn-sbctl --db=tcp:127.0.0.1:6642 set SB_Global . external_ids:change=$change; done
"""


def test_a_node_joins_a_raft_cluster_that_was_created_anew(node: Node) -> None:
    """Its log is shorter than the former one's. That happens in a recovery, and in a rollback to Kube-OVN with one master."""

    def is_registered() -> bool:
        node.box.succeeds("curl", "-s", "http://127.0.0.1:10668/ready")  # as the kubelet does
        return "n1" in node.box.run("ovn-sbctl", "--db=tcp:127.0.0.1:6642", "--bare", "--columns=hostname", "list", "Chassis")

    node.box.shell(SERVE_NEW_CLUSTER, CHANGES="20")
    node.start(PROBE_PORT="10668", NON_PRIMARY_CNI="true")
    wait_for(is_registered)
    node.box.shell(SERVE_NEW_CLUSTER, CHANGES="1")
    wait_for(is_registered)
    assert "has stale data" in node.log.read_text()
