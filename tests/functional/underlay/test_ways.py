"""ovn-northd compiles the policies of ``u2oInterconnection``, and ovn-trace follows packets: it adds a way, and changes no other."""

from __future__ import annotations

import pytest

from ovnloom.core.config import Config
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.sdk.testing import FakeCluster, pod
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.plugins.underlay.objects import in_network, manifest, network, subnet, vlan
from tests.plugins.underlay.test_features import API_SERVER

pytestmark = pytest.mark.ovn


async def test_the_ways_of_a_packet(ovn: Ovn, connect: Open) -> None:
    recorder = Recorder(FakeCluster(*load(CONTROLLER, Config()).plugins))
    world = recorder.world
    chassis = {"annotations": {"ovn.kubernetes.io/chassis": "c1"}}
    n1 = in_network("n1", "192.0.2.1")
    n1["metadata"] |= chassis
    world.apply(n1, network(), vlan("office", 10), "{apiVersion: v1, kind: Namespace, metadata: {name: wire}}", API_SERVER)
    world.apply(subnet(u2oInterconnection=True), pod("under", "wire"), pod("over"))
    world.apply(
        manifest("Subnet", "central", cidrBlock="10.71.0.0/24", gatewayType="centralized", gatewayNode="n1", namespaces=["central"])
    )
    world.apply(pod("by-gateway", "central"), pod("router"))
    [router] = world.get(PODS, "router", "default").metadata.annotations["ovn.kubernetes.io/ip_address"].split(",")
    world.apply(pod("by-router", annotations={"ovn.kubernetes.io/north_gateway": router}))
    ovn.northd()
    ovn.sbctl("chassis-add", "c1", "geneve", "127.0.0.1")
    await recorder.write(await connect(ovn.remote("nb")))
    ovn.nbctl("--wait=sb", "sync")
    ports = world.rows("Logical_Switch_Port")

    def sent(name: str, switch: str, to: str, more: str = "tcp.dst == 80", *options: str) -> str:
        [described] = ports[name]["addresses"]
        mac, address = str(described).split()
        router = world.rows("Logical_Router_Port")[f"ovn-cluster-{switch}"]["mac"]
        packet = f"eth.src == {mac} && eth.dst == {router} && ip.ttl == 64 && ip4.src == {address} && ip4.dst == {to} && {more}"
        return ovn.trace(*options, switch, f'inport == "{name}" && {packet}')

    under, over = (str(next(iter(ports[name]["addresses"]))).split()[1] for name in ("under.wire", "over.default"))
    assert 'output to "under.wire"' in sent("over.default", "ovn-default", under)
    assert 'output to "over.default"' in sent("under.wire", "wire", over)
    # a host that is no pod would not find back to the overlay: by the node, as before
    assert 'output to "node-n1"' in sent("over.default", "ovn-default", "10.70.0.99")
    assert 'output to "node-n1"' in sent("by-gateway.central", "central", "10.70.0.99")
    assert 'outport = "router.default"' in sent("by-router.default", "ovn-default", "10.70.0.99")
    for pod_elsewhere, switch in (("by-gateway.central", "central"), ("by-router.default", "ovn-default")):
        assert 'output to "under.wire"' in sent(pod_elsewhere, switch, under)
    for to in ("198.51.100.1", "192.0.2.1"):  # outside, and a node
        assert asked_for(sent("under.wire", "wire", to)) == "10.70.0.1", "by the gateway outside, as before"
    assert "ct_lb_mark(backends=192.0.2.1:6443)" in sent("under.wire", "wire", "10.96.0.1", "tcp.dst == 443", "--ct=new")
    assert asked_for(sent("under.wire", "wire", "10.96.0.1", "tcp.dst == 443", "--ct=new", "--lb-dst=192.0.2.1:6443")) == "10.70.0.1"
    [mac, _] = str(next(iter(ports["under.wire"]["addresses"]))).split()
    router_port = world.rows("Logical_Router_Port")["ovn-cluster-wire"]
    [router_address] = (str(address).partition("/")[0] for address in router_port["networks"])
    request = f"eth.src == {mac} && arp.op == 1 && arp.sha == {mac} && arp.spa == {under} && arp.tpa == {router_address}"
    refresh = ovn.trace("wire", f'inport == "under.wire" && eth.dst == {router_port["mac"]} && {request}')
    assert 'output to "under.wire"' in refresh and 'output to "localnet.wire"' not in refresh, "only its own node learns from it"
    world.apply(subnet(u2oInterconnection=True, private=True))
    await recorder.write(await connect(ovn.remote("nb")))
    ovn.nbctl("--wait=sb", "sync")
    outward = f"eth.src == {mac} && eth.dst == 02:00:00:00:00:99 && ip.ttl == 64 && ip4.src == {under} && ip4.dst == 198.51.100.1 && tcp"
    assert 'output to "localnet.wire"' in ovn.trace("wire", f'inport == "under.wire" && {outward}'), "private: its pods get out"
    assert 'output to "under.wire"' not in sent("by-gateway.central", "central", under)


def asked_for(trace: str) -> str:
    """The next hop whose MAC address the router asks for on the wire, because it does not know it yet."""
    assert 'output to "localnet.wire"' in trace, trace
    return trace.partition("arp {")[0].rpartition("reg0 = ")[2].partition(";")[0]
