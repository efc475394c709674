"""Real packets on real OVN: replies go back the way the request came, whatever way out their sender has."""

from __future__ import annotations

import socket
from contextlib import ExitStack, suppress
from functools import partial
from itertools import product

import pytest

from ovnloom.plugins.egressgateway.agent import EgressGatewayAgent
from ovnloom.sdk.names import ALLOW_ANY_SENDER, ANNOTATION, IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import FakeCluster, pod
from tests.agent.node import need_node, sh
from tests.agent.pod_network import apply as apply_in_pod
from tests.functional.acl.tracing import Recorder
from tests.functional.egressgateway.test_packets import PORT, attach, attach_on_vlan, new_socket, seen_as, serving
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.functional.probes import PATIENCE, in_a_row
from tests.functional.vpc.site import Site, answers, site
from tests.plugins.egressgateway import objects as egress
from tests.plugins.egressgateway.objects import TEAM
from tests.plugins.natgateway import objects as nat
from tests.plugins.vpc.objects import gateway as gateway_node
from tests.plugins.vpc.objects import manifest, physical

pytestmark = [pytest.mark.node, pytest.mark.ovn]

ROUTER, FAR = ("198.51.100.254", "2001:db8::254"), ("203.0.113.1", "2001:db8:113::1")  # FAR is behind ROUTER
NODE, U2O_ROUTER = ("198.51.100.250", "2001:db8::250"), ("10.0.3.1", "fd00:3::1")
JOIN = "100.64.0.0/16,fd00:100:64::/112"
PODS = {"near": ("web", 1, 5), "far": ("db", 2, 5), "forwarded": ("db", 2, 6), "wired": ("u2o", 3, 5)}


def addresses(name: str) -> tuple[str, str]:
    _, block, host = PODS[name]
    return f"10.0.{block}.{host}", f"fd00:{block}::{host}"


def external(number: int) -> tuple[str, str]:
    return f"198.51.100.{number}", f"2001:db8::{number}"


def echoed(client_space: str, target: str, server_space: str, size: int) -> bool:
    """Whether a datagram to *target* is answered from there with one of *size* bytes."""
    with new_socket(client_space, target, socket.SOCK_DGRAM) as client, new_socket(server_space, target, socket.SOCK_DGRAM) as server:
        client.settimeout(PATIENCE)
        server.settimeout(PATIENCE)
        server.bind(("", PORT))
        client.connect((target, PORT))
        with suppress(OSError):
            client.send(b"?")
            server.sendto(bytes(size), server.recvfrom(9)[1])
            return len(client.recv(size)) == size
    return False


def repliers(client_space: str, targets: tuple[str, ...], server_space: str) -> list[str]:
    """Sends from one socket to each of *targets*, which all lead to one server. Returns where each reply came from."""
    sources = []
    with (
        new_socket(client_space, targets[0], socket.SOCK_DGRAM) as client,
        new_socket(server_space, targets[0], socket.SOCK_DGRAM) as server,
    ):
        client.settimeout(PATIENCE)
        server.settimeout(PATIENCE)
        server.bind(("", PORT))
        for target in targets:
            client.sendto(b"?", (target, PORT))
            server.sendto(b"!", server.recvfrom(9)[1])
            sources.append(client.recvfrom(9)[1][0])
    return sources


def forwarding_node(nodes: Site, world: FakeCluster, name: str, target: tuple[str, str]) -> None:
    """Gives the node its port on ``join`` and the addresses ``NODE``, and forwards ``PORT`` as kube-proxy and portmap do."""
    mac, v4, v6 = next(iter(world.rows("Logical_Switch_Port")[f"node-{name}"]["addresses"])).split()
    space = nodes.pod(name, f"node-{name}", mac, f"{v4}/16", "100.64.0.1")
    sh("ip", "link", "add", "host", "netns", nodes.outside, "type", "veth", "peer", "name", "eth1", "netns", space)
    sh("ip", "-n", nodes.outside, "link", "set", "host", "master", "lan", "up")
    sh("ip", "-n", space, "link", "set", "eth1", "up")
    sh("ip", "-n", space, "address", "add", f"{NODE[0]}/24", "dev", "eth1")
    for address, link in ((f"{v6}/112", "eth0"), (f"{NODE[1]}/64", "eth1")):
        sh("ip", "-n", space, "address", "add", address, "dev", link, "nodad")
    sh("ip", "-n", space, "route", "add", "default", "via", "fd00:100:64::1")
    for far, router in zip(FAR, ROUTER, strict=True):
        sh("ip", "-n", space, "route", "add", far, "via", router)
    inside = ("ip", "netns", "exec", space)
    sh(*inside, "ethtool", "-K", "eth0", "tx", "off")
    sh(*inside, "sh", "-c", "echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding")
    rules = f"ip daddr {NODE[0]} dnat ip to {target[0]}; ip6 daddr {NODE[1]} meta l4proto {{ tcp, udp }} dnat ip6 to {target[1]};"
    sh(*inside, "nft", f"table inet host {{ chain ports {{ type nat hook prerouting priority dstnat; {rules} }}; }}")


async def test_one_port_answers_through_a_node_and_a_nat_gateway_while_an_egress_gateway_has_the_pod(ovn: Ovn, connect: Open) -> None:
    need_node()
    recorder = Recorder(egress.empty())
    world = recorder.world
    world.apply(manifest("Subnet", "join", cidrBlock=JOIN), gateway_node(1), gateway_node(2), egress.controller())
    world.apply(nat.namespace(nat.SYSTEM), egress.namespace(TEAM, ALLOW_ANY_SENDER))
    world.apply(*physical("external", nat.WIRE, tag=0, gateway=",".join(ROUTER), excludeIps=list(NODE)))
    world.apply(
        manifest("Subnet", "web", cidrBlock=nat.LAN),
        manifest("Subnet", "db", cidrBlock="10.0.2.0/24,fd00:2::/64"),
        manifest("Subnet", "u2o", cidrBlock="10.0.3.0/24,fd00:3::/64", vlan="vlan0", u2oInterconnection=True),
    )
    world.apply(nat.gateway(vpc="ovn-cluster", lanIp="10.0.1.254,fd00:1::254", externalSubnets=["external"]))
    nat.start(world, node="n2")
    for name, (subnet, _, _) in PODS.items():
        notes = {LOGICAL_SWITCH: subnet, IP_ADDRESS: ",".join(addresses(name)), ANNOTATION + "egress_rate": "100"}
        world.apply(pod(name, TEAM, "n1", annotations=notes, labels={"way": "out"}))
    selected = {"policies": [], "selectors": [{"podSelector": {"matchLabels": {"way": "out"}}}]}
    world.apply(egress.gateway(vpc="ovn-cluster", internalSubnet="web", externalSubnet="external", **selected))
    egress.start(world, "replica", "n2")
    targets = {name: ",".join(addresses(name)) for name in PODS}
    nat.apply(
        world,
        *(nat.eip(name, 100 + number) for number, name in enumerate(PODS)),
        *(nat.fip(name, name, targets[name]) for name in ("near", "far", "wired")),
        *(nat.dnat(one, "forwarded", PORT, targets["forwarded"], to=PORT, protocol=one) for one in ("tcp", "udp")),
    )
    assert not world.failures
    ovn.northd()
    await recorder.write(await connect(ovn.remote("nb")))
    with site(ovn, f"{ROUTER[0]}/24", f"{ROUTER[1]}/64") as nodes, ExitStack() as stack:
        client = behind_the_router(nodes)
        for number in (1, 2):
            nodes.node(number)
            nodes.vsctl(f"n{number}", "set", "Open_vSwitch", ".", f'external_ids:ovn-chassis-mac-mappings="net1:02:00:00:00:00:0{number}"')
        forwarding_node(nodes, world, "n1", addresses("far"))
        apply_in_pod(f"/run/netns/{attach_on_vlan(nodes, world, nat.POD, nat.SYSTEM)[0]}", nat.state(world))
        replica, way_out = attach_on_vlan(nodes, world, "replica")
        apply_in_pod(f"/run/netns/{replica}", world.pod_network(EgressGatewayAgent, "replica", TEAM))
        spaces = {name: attach(nodes, world, name) for name in PODS}
        for router in world.rows("Logical_Router_Port")["ovn-cluster-u2o"]["networks"]:
            sh("ip", "-n", spaces["wired"], "route", "replace", "default", "via", router.partition("/")[0])
        nodes.introduce()
        nodes.settle()
        for space in (client, *spaces.values()):
            stack.enter_context(serving(space))

        ways_in = [(NODE, "far"), (addresses("wired"), "wired"), *((external(100 + number), name) for number, name in enumerate(PODS))]
        for family, (asked, name) in product((0, 1), ways_in):
            assert seen_as(client, asked[family]) == FAR[family], f"{name} at {asked[family]}"
            assert seen_as(spaces[name], FAR[family]) == way_out[family], f"the way out of {name}"
        nodes.settle()  # fragments may be lost while the flows for a next hop come
        for family, (asked, name) in product((0, 1), ways_in):
            in_a_row(partial(echoed, client, asked[family], spaces[name], 4000), f"fragments of {name} at {asked[family]}")
        assert answers(client, external(101)[0]), "a FIP answers pings"
        both = (NODE[0], external(101)[0])  # the limitation one-socket-two-ways
        assert repliers(client, both, spaces["far"]) == [NODE[0], NODE[0]]


def behind_the_router(nodes: Site) -> str:
    """The namespace of the host ``FAR``. Its router is in the external Subnet, and the gateway of the Subnet ``u2o``."""
    router, space = nodes.outside, nodes.namespace("client")
    sh("ip", "link", "add", "client", "netns", router, "type", "veth", "peer", "name", "eth0", "netns", space)
    ends = [(router, "client", "203.0.113.2", "2001:db8:113::2"), (space, "eth0", *FAR), (router, "lan", *U2O_ROUTER)]
    for inside, link, v4, v6 in ends:
        sh("ip", "-n", inside, "link", "set", link, "up")
        sh("ip", "-n", inside, "address", "add", f"{v4}/24", "dev", link)
        sh("ip", "-n", inside, "address", "add", f"{v6}/64", "dev", link, "nodad")
        sh("ip", "netns", "exec", inside, "ethtool", "-K", link, "tx", "off")
    for hop in ends[0][2:]:
        sh("ip", "-n", space, "route", "add", "default", "via", hop)
    sh("ip", "netns", "exec", router, "sh", "-c", "echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding")
    return space
