"""The wires: namespace `lan` with two switches and the gateway, namespace `out` for a host of the outside, three NICs per node.

eth0 is management: node address, default route, kubelet, API. eth1 carries the tunnels. eth2 has no address and leads to the switch of
the data centre (``datacentre.py``). All have Ethernet's usual MTU, so Pods get less than the hosts outside.
Nothing is made in the host's own namespace. Transmit checksums are off on every wire: a userspace datapath sends what it gets.
"""

from __future__ import annotations

from ovnloom.sandbox.command import run, succeeds
from ovnloom.sandbox.plan import ALL_VLANS, GATEWAY, OUTSIDE, ROUTER, Plan, number_of, tunnel, tunnel6

NIC = {"mgmt": "eth0", "tun": "eth1"}
LENGTH, LENGTH6 = 24, 64


def ip(space: str, *lines: str) -> None:
    """Runs *lines* of iproute2 in the namespace *space*, as one batch. Raises ``CommandFailed`` at the first that fails."""
    run(["ip", "-n", space, "-batch", "-"], stdin="\n".join(lines) + "\n")


def checksum_off(space: str, *devices: str) -> None:
    for device in devices:
        run(["ip", "netns", "exec", space, "ethtool", "-K", device, "tx", "off"])


def make_space(space: str, *settings: str) -> None:
    """A network namespace with *settings* of sysctl."""
    run(["ip", "netns", "add", space])
    if settings:
        run(["ip", "netns", "exec", space, "sysctl", "-qw", *settings])
    ip(space, "link set lo up")


def forwarding(plan: Plan) -> list[str]:
    """The settings of a router."""
    return [{"4": "net.ipv4.ip_forward=1", "6": "net.ipv6.conf.all.forwarding=1"}[version] for version in plan.versions]


def address_lines(plan: Plan, device: str, v4: str, v6: str) -> list[str]:
    """Gives *device* the addresses that the cluster has. Nobody else can have them: no DAD."""
    lines = {"4": f"addr add {v4}/{LENGTH} dev {device}", "6": f"addr add {v6}/{LENGTH6} dev {device} nodad"}
    return [lines[version] for version in plan.versions]


def route_lines(plan: Plan, v4: str, v6: str, to: tuple[str, str] = ("default", "default")) -> list[str]:
    """The ways *to* somewhere by the gateways *v4* and *v6*."""
    ways = {"4": f"route add {to[0]} via {v4}", "6": f"route add {to[1]} via {v6}"}
    return [ways[version] for version in plan.versions]


def make_lan(plan: Plan) -> None:
    lan, out = plan.space("lan"), plan.space("out")
    for space in (lan, out):
        make_space(space)
    make_space(plan.space("switch"), "net.ipv6.conf.default.disable_ipv6=1")  # its ports are no hosts
    for switch in NIC:
        ip(lan, f"link add {switch} type bridge mcast_snooping 0", f"link set {switch} up")
    ip(lan, *address_lines(plan, "mgmt", *plan.management(GATEWAY)))
    ip(lan, f"link add out type veth peer name eth0 netns {out}", "link set out master mgmt up")
    ip(out, "link set eth0 up", *address_lines(plan, "eth0", *plan.management(OUTSIDE)))
    checksum_off(lan, *NIC, "out")
    checksum_off(out, "eth0")
    if plan.options.beside:
        wire_beside(plan)


def wire_beside(plan: Plan) -> None:
    """Joins both switches to those of the other cluster. The wires go with this cluster's namespace."""
    lan, other = plan.space("lan"), f"{plan.options.beside}-lan"
    for switch in NIC:
        wire = f"beside-{switch}"
        ip(lan, f"link add {wire} type veth peer name {wire} netns {other}")
        for space in (lan, other):
            ip(space, f"link set {wire} master {switch} up")
            checksum_off(space, wire)


def tunnel_address(plan: Plan, node: str) -> str:
    """The address of eth1, with its prefix length."""
    host = plan.host(number_of(node))
    return plan.first(f"{tunnel(host)}/{LENGTH}", f"{tunnel6(host)}/{LENGTH6}")


def make_nics(plan: Plan, node: str) -> None:
    """The node's namespace and its three NICs."""
    space, lan, number = plan.space(node), plan.space("lan"), number_of(node)
    make_space(space, *forwarding(plan))
    for switch, nic in NIC.items():
        peer = f"{node}-{switch}"
        ip(space, f"link add {nic} type veth peer name {peer} netns {lan}")
        ip(lan, f"link set {peer} master {switch} up")
        checksum_off(lan, peer)
        checksum_off(space, nic)
    end = tunnel_address(plan, node) + plan.first("", " nodad")
    ip(space, "link set eth0 up", "link set eth1 up", f"addr add {end} dev eth1")
    ip(space, *address_lines(plan, "eth0", *plan.management(number)))
    to_vlans = route_lines(plan, *plan.management(ROUTER), ALL_VLANS)
    ip(space, *route_lines(plan, *plan.management(GATEWAY)), *to_vlans)
    plug(plan, node, node, "eth2")


def plug(plan: Plan, port: str, host: str, nic: str) -> None:
    """A wire from *port* of the data centre's switch to *nic* of a node or another host. The switch takes it when it runs."""
    ip(plan.space("switch"), f"link add {port} up type veth peer name {nic} netns {plan.space(host)}")
    checksum_off(plan.space(host), nic)


def remove_nics(plan: Plan, node: str) -> None:
    """The node's NICs and its namespace. Of a namespace alone the kernel would take the wires out later, when nobody is in it."""
    for switch in NIC:
        succeeds(["ip", "-n", plan.space("lan"), "link", "del", f"{node}-{switch}"])
    succeeds(["ip", "-n", plan.space("switch"), "link", "del", node])
    succeeds(["ip", "netns", "del", plan.space(node)])
