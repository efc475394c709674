"""Real packets on real OVN, when the Vpc's router has a port in the gateway's external Subnet too."""

from __future__ import annotations

from socket import SOCK_DGRAM, socket

import pytest

from ovnloom.cli.trace import report
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.live import Database
from ovnloom.plugins.natgateway.rules import DNAT_RULES
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import pod
from tests.agent.node import need_node, sh
from tests.agent.pod_network import apply as apply_in_pod
from tests.functional.acl.tracing import Recorder
from tests.functional.egressgateway.test_packets import PORT, attach, attach_on_vlan, new_socket, seen_as, service, serving
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.functional.probes import PATIENCE, in_a_row
from tests.functional.vpc.site import site
from tests.plugins.egressgateway.objects import empty, tracer_of
from tests.plugins.natgateway.objects import LAN, POD, SYSTEM, WIRE, apply, dnat, eip, gateway, namespace, snat, start, state
from tests.plugins.vpc.objects import gateway as gateway_node
from tests.plugins.vpc.objects import manifest, physical

pytestmark = [pytest.mark.node, pytest.mark.ovn]

HOST, EIP, LAN_IP = ("198.51.100.254", "2001:db8::254"), ("198.51.100.7", "2001:db8::7"), ("10.0.1.254", "fd00:1::254")
OVN_FIP, LOAD_BALANCER, MOVED = "198.51.100.20", "198.51.100.21", "198.51.100.22"
PODS = {"web": 5, "own": 6, "balanced": 7, "backend": 200, "bare": 201}  # the SNAT rule has the first three


async def test_each_pod_is_seen_as_its_rule_says(ovn: Ovn, connect: Open) -> None:
    need_node()
    recorder = Recorder(empty())
    world = recorder.world
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), LAN_IP, strict=True)]
    world.apply(namespace(SYSTEM), namespace("d"), gateway_node(1), *physical("external", WIRE, tag=0, gateway=",".join(HOST)))
    world.apply(manifest("Vpc", "blue", enableExternal=True, staticRoutes=routes), manifest("Subnet", "web", vpc="blue", cidrBlock=LAN))
    world.apply(gateway(lanIp=",".join(LAN_IP), externalSubnets=["external"]))
    start(world)
    for name, number in PODS.items():
        notes = {LOGICAL_SWITCH: "web", IP_ADDRESS: f"10.0.1.{number},fd00:1::{number}"}
        world.apply(pod(name, "d", "n1", annotations=notes, labels={"app": name}))
    world.apply(manifest("Subnet", "db", vpc="blue", cidrBlock="10.0.2.0/24,fd00:2::/64"))
    world.apply(pod("far", "d", "n1", annotations={LOGICAL_SWITCH: "db", IP_ADDRESS: "10.0.2.5,fd00:2::5"}))
    balancer = {"type": "LoadBalancer", "loadBalancerClass": "ovnloom.io/ovn", "loadBalancerIP": LOAD_BALANCER}
    apply(
        world,
        eip("one", 7),
        snat("web", "one", "10.0.1.0/25,fd00:1::/121"),
        dnat("backend", "one", PORT, "10.0.1.200,fd00:1::200", to=PORT),
        dnat("flow", "one", PORT, "10.0.2.5", to=PORT, protocol="udp"),
        manifest("OvnEip", "far", v4Ip="198.51.100.23"),
        manifest("OvnSnatRule", "far", ovnEip="far", vpcSubnet="db"),
        manifest("OvnEip", "own", v4Ip=OVN_FIP),
        manifest("OvnFip", "own", ovnEip="own", ipName="own.d"),
        *service("balanced", "d", "10.96.0.20", "10.0.1.7", **balancer),
    )
    assert not world.failures
    ovn.northd()
    session = await connect(ovn.remote("nb"))
    await recorder.write(session)
    with site(ovn, f"{HOST[0]}/24", f"{HOST[1]}/64") as nodes, serving(nodes.outside):
        sh("ip", "netns", "exec", nodes.outside, "ethtool", "-K", "lan", "tx", "off")
        nodes.node(1)
        apply_in_pod(f"/run/netns/{attach_on_vlan(nodes, world, POD, SYSTEM)[0]}", state(world))
        web, own, balanced, backend, bare, far = (attach(nodes, world, name, "d") for name in (*PODS, "far"))
        nodes.settle()
        with serving(own), serving(balanced), serving(backend):
            for host, external in zip(HOST, EIP, strict=True):
                assert seen_as(web, host) == external
                assert seen_as(nodes.outside, external) == host
                assert seen_as(web, external) == seen_as(bare, external) == external
            assert seen_as(own, HOST[0]) == OVN_FIP
            assert seen_as(nodes.outside, OVN_FIP) == seen_as(nodes.outside, LOAD_BALANCER) == HOST[0]
            assert seen_as(own, EIP[0]) == OVN_FIP, "the router has now learned which port answers for the EIP"

        tracer = tracer_of(world, Database(ovn.remote("sb"), before=tuple(ovn.words()), folder=str(ovn.home)))
        for source in ("d/web", "d/own"):
            comparison = tracer.desired(TraceRequest.read(source, f"{EIP[0]}:{PORT}"))
            await tracer.ask_southbound(comparison)
            assert comparison.agree and "desired from there: allowed, reaches backend.d" in report.text(comparison), report.text(comparison)

        with new_socket(nodes.outside, MOVED, SOCK_DGRAM) as client, new_socket(far, MOVED, SOCK_DGRAM) as server:
            server.bind(("", PORT))
            assert in_a_row(lambda: replying(client, server, EIP[0])) == EIP[0]
            world.delete(DNAT_RULES, "flow")
            apply(world, manifest("OvnEip", "moved", v4Ip=MOVED), manifest("OvnFip", "moved", ovnEip="moved", ipName="far.d"))
            await recorder.write(session)
            nodes.settle()
            assert in_a_row(lambda: replying(client, server, MOVED)) == MOVED, "a UDP flow moves from the gateway to the router"


def replying(client: socket, server: socket, address: str) -> str:
    """The address from which *client* gets the reply of *server*, which it asks at *address*."""
    client.settimeout(PATIENCE)
    server.settimeout(PATIENCE)
    client.sendto(b"?", (address, PORT))
    server.sendto(*server.recvfrom(9))
    return str(client.recvfrom(9)[1][0])
