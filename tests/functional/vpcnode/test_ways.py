"""ovn-northd compiles the port of nodes in a Vpc, and ovn-trace follows packets to it and from it."""

from __future__ import annotations

import pytest

from ovnloom.core.config import Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.plugins.vpcnode.model import PORT_MAC
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.plugins.vpcnode.test_vpcnode import DNS, vpc

pytestmark = pytest.mark.ovn

SENT = 'outport = "node@blue-1"'
CLOSED = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "NetworkPolicy",
    "metadata": {"name": "closed", "namespace": "blue"},
    "spec": {"podSelector": {}, "policyTypes": ["Ingress"]},
}


async def test_the_ways_between_a_pod_and_its_node(ovn: Ovn, connect: Open) -> None:
    recorder = Recorder(FakeCluster(*load(CONTROLLER, Config()).plugins))
    world = recorder.world
    namespace, router, subnet = vpc("blue", "10.20.0.0/24,fd00:20::/64")
    router["spec"]["staticRoutes"] = [{"cidr": "0.0.0.0/0", "nextHopIP": "198.51.100.1"}]  # in no network yet: OVN leaves the route out
    world.apply(node("n1"), DNS, namespace, router, subnet, CLOSED, pod("web", "blue"), pod("other", "blue"))
    ovn.northd()
    await recorder.write(await connect(ovn.remote("nb")))
    ovn.nbctl("--wait=sb", "sync")
    [described] = world.rows("Logical_Switch_Port")["web.blue"]["addresses"]
    mac, v4, v6 = str(described).split()
    other = str(next(iter(world.rows("Logical_Switch_Port")["other.blue"]["addresses"]))).split()[0]
    gateway = world.rows("Logical_Router_Port")["blue-blue-1"]["mac"]

    def from_pod(packet: str, *options: str) -> str:
        addresses = f"ip6.src == {v6}" if "ip6" in packet else f"ip4.src == {v4}"
        frame = f'inport == "web.blue" && eth.src == {mac} && eth.dst == {gateway}'
        return ovn.trace(*options, "blue-1", f"{frame} && ip.ttl == 64 && {addresses} && {packet}")

    for packet in ("ip4.dst == 10.96.0.10 && udp.dst == 53", "ip6.dst == fd00:10:96::a && udp.dst == 53"):
        assert SENT in from_pod(packet)
    assert SENT in from_pod("ip4.dst == 192.0.2.1 && tcp && ct_label.obs_point_id == 128", "--ct=est,rpl"), "the reply to a probe"
    for elsewhere in ("10.96.0.11", "198.51.100.1", "192.0.2.1"):
        assert SENT not in from_pod(f"ip4.dst == {elsewhere} && tcp")
    probe = f"eth.dst == {mac} && ip4.dst == {v4} && tcp && ip4.src == 192.0.2.1"
    for port, source, reached in (
        ("node@blue-1", PORT_MAC, True),
        ("other.blue", other, False),
    ):  # the policy keeps out whoever is not the node
        packet = f'inport == "{port}" && eth.src == {source} && {probe}'
        assert ('output to "web.blue"' in ovn.trace("--ct=new", "--ct=new", "blue-1", packet)) is reached
