"""An OvnFip answers clients that its Vpc routes through another external Subnet, or not at all. Its Pod is not on the gateway node."""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial
from itertools import product

import pytest

from ovnloom.sdk import IPS
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import pod
from tests.agent.node import need_node, sh
from tests.functional.acl.tracing import Recorder
from tests.functional.egressgateway.test_packets import attach, seen_as, serving
from tests.functional.gateway.test_replies import echoed
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.functional.probes import in_a_row
from tests.functional.vpc.site import Site, answers, answers_once, site
from tests.plugins.egressgateway.objects import empty
from tests.plugins.vpc.objects import gateway, manifest

pytestmark = [pytest.mark.node, pytest.mark.ovn]
EXTERNAL, SECOND, INTERNET, PRIVATE, PODS = range(1, 6)  # the numbers of networks


def at(network: int, host: int) -> tuple[str, str]:
    return f"10.{network}.0.{host}", f"fd00:{network}::{host}"


def blocks(network: int) -> tuple[str, str]:
    return f"10.{network}.0.0/24", f"fd00:{network}::/64"


def add_addresses(space: str, link: str, addresses: tuple[str, str]) -> None:
    sh("ip", "-n", space, "link", "set", link, "up")
    sh("ip", "-n", space, "address", "add", f"{addresses[0]}/24", "dev", link)
    sh("ip", "-n", space, "address", "add", f"{addresses[1]}/64", "dev", link, "nodad")
    sh("ip", "netns", "exec", space, "ethtool", "-K", link, "tx", "off")


def host_in(nodes: Site, network: int) -> str:
    """Return the namespace of the host 9 in *network*, whose gateway is the router outside."""
    space, link = nodes.namespace(f"host{network}"), f"host{network}"
    sh("ip", "link", "add", link, "netns", nodes.outside, "type", "veth", "peer", "name", "eth0", "netns", space)
    if network == SECOND:
        sh("ip", "-n", nodes.outside, "link", "set", link, "master", "lan2", "up")
    else:
        add_addresses(nodes.outside, link, at(network, 254))
    add_addresses(space, "eth0", at(network, 9))
    for hop in at(network, 254):
        sh("ip", "-n", space, "route", "add", "default", "via", hop)
    return space


def add_second_network(nodes: Site) -> None:
    sh("ip", "-n", nodes.outside, "link", "add", "lan2", "type", "bridge")
    add_addresses(nodes.outside, "lan2", at(SECOND, 254))
    for node in nodes.processes:
        space = f"{nodes.tag}-{node}"
        sh("ip", "link", "add", f"eth2-{node}", "netns", nodes.outside, "type", "veth", "peer", "name", "eth2", "netns", space)
        sh("ip", "-n", nodes.outside, "link", "set", f"eth2-{node}", "master", "lan2", "up")
        sh("ip", "-n", space, "link", "set", "eth2", "up")
        nodes.vsctl(
            node, "add-br", "br-net2", "--", "set", "Bridge", "br-net2", "datapath_type=netdev", "--", "add-port", "br-net2", "eth2"
        )
        nodes.vsctl(node, "set", "Open_vSwitch", ".", 'external_ids:ovn-bridge-mappings="net1:br-net1,net2:br-net2"')
    settings = ("net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.rp_filter=1")
    sh("ip", "netns", "exec", nodes.outside, "sysctl", "-qw", *settings)


async def test_every_client_is_answered_and_the_pods_own_connections_follow_the_routes(ovn: Ovn, connect: Open) -> None:
    need_node()
    recorder = Recorder(empty())
    world = recorder.world
    world.apply(gateway(1, "net1", "net2", label="false"), gateway(2, "net1", "net2"))
    for name, number in (("external", EXTERNAL), ("second", SECOND)):
        world.apply(
            manifest("ProviderNetwork", f"net{number}", defaultInterface=f"eth{number}"),
            manifest("Vlan", name, id=0, provider=f"net{number}"),
            manifest("Subnet", name, vlan=name, cidrBlock=",".join(blocks(number)), gateway=",".join(at(number, 254))),
        )
    ends = zip(("0.0.0.0/0", "::/0", *blocks(PRIVATE)), (*at(EXTERNAL, 254), *at(SECOND, 254)), strict=True)
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in ends]
    world.apply(manifest("Vpc", "blue", enableExternal=True, extraExternalSubnets=["second"], staticRoutes=routes))
    world.apply(manifest("Subnet", "pods", vpc="blue", cidrBlock=",".join(blocks(PODS))))
    hosts_of_pods = {"public": 5, "private": 6, "both": 7, "spread": 8}
    for name, host in hosts_of_pods.items():
        world.apply(pod(name, "d", "n1", annotations={LOGICAL_SWITCH: "pods", IP_ADDRESS: ",".join(at(PODS, host))}))
    fips = [("public", EXTERNAL), ("private", SECOND), ("both", EXTERNAL), ("both", SECOND), ("spread", EXTERNAL)]
    for name, number in fips:
        v4, v6 = at(number, 100 + hosts_of_pods[name])
        subnet, placement = "external" if number == EXTERNAL else "second", "distributed" if name == "spread" else "centralized"
        world.apply(manifest("OvnEip", f"{name}-{number}", externalSubnet=subnet, v4Ip=v4, v6Ip=v6))
        world.apply(manifest("OvnFip", f"{name}-{number}", ovnEip=f"{name}-{number}", ipName=f"{name}.d", type=placement))
    assert not world.failures
    ovn.northd()
    await recorder.write(await connect(ovn.remote("nb")))
    with site(ovn, f"{at(EXTERNAL, 254)[0]}/24", f"{at(EXTERNAL, 254)[1]}/64") as nodes, ExitStack() as stack:
        for number in (1, 2):
            nodes.node(number)
        add_second_network(nodes)
        sh("ip", "netns", "exec", nodes.outside, "ethtool", "-K", "lan", "tx", "off")
        for block, hop in zip(blocks(PODS), world.get(IPS, "blue-second").addresses, strict=True):
            sh("ip", "-n", nodes.outside, "route", "add", block, "via", hop)
        hosts = {network: host_in(nodes, network) for network in (SECOND, INTERNET, PRIVATE)}
        spaces = {name: attach(nodes, world, name, "d") for name in hosts_of_pods}
        nodes.introduce()
        nodes.settle()
        for space in (*hosts.values(), *spaces.values()):
            stack.enter_context(serving(space))

        for family, (name, number), network in product((0, 1), fips, hosts):
            fip = at(number, 100 + hosts_of_pods[name])[family]
            assert seen_as(hosts[network], fip) == at(network, 9)[family], f"{name} at {fip}"
            assert answers(hosts[network], fip)
        for family in (0, 1):
            own, private = at(PODS, 5)[family], at(PRIVATE, 9)[family]
            assert seen_as(spaces["public"], private) == own, "routed without NAT"
            assert seen_as(hosts[PRIVATE], own) == private, "at its own address"
            assert seen_as(spaces["public"], at(INTERNET, 9)[family]) == at(EXTERNAL, 105)[family]
            assert seen_as(spaces["both"], private) == at(SECOND, 107)[family]
        nodes.settle()  # fragments may be lost while the flows for a next hop come
        for fip in at(EXTERNAL, 105):
            in_a_row(partial(echoed, hosts[PRIVATE], fip, spaces["public"], 4000), f"fragments at {fip}")

        side_port = world.rows("Logical_Router_Port")["fip@pods@external"]["mac"]
        sh("ip", "-n", spaces["public"], "neighbour", "replace", at(PODS, 1)[0], "lladdr", side_port, "dev", "eth0")
        assert not answers_once(spaces["public"], at(INTERNET, 9)[0]), "a Pod could avoid the policies for its Subnet's port"
