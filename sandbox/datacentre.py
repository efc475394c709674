"""The network of a data centre: a switch with VLANs that eth2 of each node leads to, a host in each VLAN, and a router between them and
the network of the nodes.

The kernel of this machine may know neither VLANs nor Open vSwitch, so the switch is an ovs-vswitchd that forwards in userspace. It has a
port for each node before there is a wire, and takes the wire when the node boots.
"""

from __future__ import annotations

from pathlib import Path

from ovnloom.sandbox import network
from ovnloom.sandbox.command import run, succeeds
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, ROUTER, VLANS, Plan, in_vlan, in_vlan6
from ovnloom.sandbox.roots import node_root, product_root

BRIDGE = "vlans"
# `ip netns exec` gives each program a mount namespace of its own, so the shared root folder stays as it is.
ENTER = """
root=$1 run=$2; shift 2
mount -o bind,ro "$root" "$root"
mount --rbind /dev "$root/dev"; mount --rbind /proc "$root/proc"; mount -t tmpfs tmpfs "$root/tmp"; mount --bind "$run" "$root/run"
OVS_RUNDIR=/run exec chroot "$root" "$@"
"""
START = """
ovsdb-tool create /run/conf.db /usr/share/openvswitch/vswitch.ovsschema
ovsdb-server --detach --pidfile --log-file=/run/ovsdb-server.log --remote=punix:/run/db.sock /run/conf.db
ovs-vsctl --no-wait "$@"
LD_PRELOAD=libjemalloc.so.2 exec ovs-vswitchd --detach --pidfile --log-file=/run/ovs-vswitchd.log
"""


def make(plan: Plan) -> None:
    """The hosts, the router, and the switch between them."""
    for host in ("switch", "router", *VLANS):
        run_folder(plan, host).mkdir(parents=True)
    network.make_space(plan.space("router"), *network.forwarding(plan))
    for host, vlan in VLANS.items():
        network.make_space(plan.space(host))
        connect(plan, host, host, "eth0", vlan, OUTSIDE)
        connect(plan, router_port(vlan), "router", host, vlan, GATEWAY)
        network.ip(plan.space(host), *network.route_lines(plan, in_vlan(vlan, GATEWAY), in_vlan6(vlan, GATEWAY)))
    network.ip(plan.space("lan"), f"link add router up master mgmt type veth peer name nodes netns {plan.space('router')}")
    network.checksum_off(plan.space("router"), "nodes")
    own = network.address_lines(plan, "nodes", *plan.management(ROUTER))
    network.ip(plan.space("router"), "link set nodes up", *own)
    start_switch(plan)


def addresses(plan: Plan, vlan: int, number: int) -> str:
    """ "v4,v6", or the one that the cluster has."""
    return plan.families(in_vlan(vlan, number), in_vlan6(vlan, number))


def router_port(vlan: int) -> str:
    return f"router{vlan}"


def connect(plan: Plan, port: str, host: str, nic: str, vlan: int, number: int) -> None:
    network.plug(plan, port, host, nic)
    network.ip(plan.space(host), f"link set {nic} up", *network.address_lines(plan, nic, in_vlan(vlan, number), in_vlan6(vlan, number)))


def start_switch(plan: Plan) -> None:
    """Returns when it forwards. Ports of nodes carry all VLANs, with their tags; those of hosts and of the router one, without."""
    words = ["add-br", BRIDGE, "--", "set", "Bridge", BRIDGE, "datapath_type=netdev"]
    for node in plan.nodes:
        words += ["--", "add-port", BRIDGE, node]
    for host, vlan in VLANS.items():
        for port in (host, router_port(vlan)):
            words += ["--", "add-port", BRIDGE, port, f"tag={vlan}"]
    run(on_host(plan, "switch", "sh", "-euc", START, "sh", *words))


def unplug(plan: Plan, node: str) -> None:
    """After the wire has gone: the switch would not take another one at the same port, so it gets a new port."""
    for verb in ("del-port", "add-port"):
        succeeds(on_host(plan, "switch", "ovs-vsctl", "--timeout=10", verb, BRIDGE, node))


def run_folder(plan: Plan, host: str) -> Path:
    return plan.folder / "datacentre" / host


def on_host(plan: Plan, host: str, *words: str) -> list[str]:
    """The command line that runs *words* on a host, on the router or on the switch. Router and switch have the programs of the product's
    image, such as BIRD and Open vSwitch; the hosts have those of nodes.
    """
    root = product_root() if host in ("switch", "router") else node_root()
    enter = ["sh", "-euc", ENTER, "sh", str(root.path(plan.cache)), str(run_folder(plan, host))]
    return ["ip", "netns", "exec", plan.space(host), *enter, *words]
