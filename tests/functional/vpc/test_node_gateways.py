"""Nodes as ECMP gateways, with real packets: both carry connections, and one carries all while the other's link or agent is gone."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

import pytest

from ovnloom.agent.main import Agent, Options
from ovnloom.core.hooks import AgentHooks
from ovnloom.core.kube.access import Access
from ovnloom.core.kube.client import Client
from ovnloom.core.plugin_host.plugins import PluginSet
from ovnloom.plugins.nat.agent import NatAgent
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.testing import FakeCluster, pod
from tests.agent.node import in_namespace, need_node, sh
from tests.functional.acl.tracing import Recorder
from tests.functional.egressgateway.test_packets import attach, control_until, seen_once_as, service, serving
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.functional.probes import PATIENCE
from tests.functional.vpc.site import Site, site
from tests.plugins.egressgateway.objects import empty
from tests.plugins.vpc.objects import gateway, manifest, physical

pytestmark = [pytest.mark.node, pytest.mark.ovn]

ROUTER, FAR, SNAT = ("10.5.204.254", "fd00:5::fe"), ("198.51.100.1", "2001:db8:100::1"), ("10.5.204.150", "fd00:5::150")
MACS = {"n2": "0a:00:00:00:00:02", "n3": "0a:00:00:00:00:03"}  # of the gateways
CONNECTIONS = 24  # that all take one of two gateways happens once in eight million times


@contextmanager
def agent(nodes: Site, world: FakeCluster, node: str) -> Iterator[None]:
    """The part of the agent that keeps the node, in a thread on that node."""
    wanted, stopped = {value.key: value for value in world.node_state(NatAgent, node)}, threading.Event()

    async def run() -> None:
        options = Options(node, ovs_socket=f"unix:{nodes.ovn.home}/{node}.sock")
        part = Agent(PluginSet([], AgentHooks), Client(Access("http://127.0.0.1:1")), options)
        part.host._wanted = lambda: wanted
        part.drivers.want(wanted, is_complete=True)
        part.switch.start()
        tasks = [asyncio.create_task(part.host.run()), asyncio.create_task(part.drivers.run())]
        await asyncio.to_thread(stopped.wait)
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        await part.switch.stop()

    with netns.opened(f"/run/netns/{nodes.tag}-{node}") as namespace:
        thread = threading.Thread(target=in_namespace, args=(namespace, lambda: asyncio.run(run())))
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join()


async def test_traffic_leaves_by_the_gateways_that_live(ovn: Ovn, connect: Open) -> None:
    need_node()
    recorder = Recorder(empty())
    world = recorder.world
    world.apply(
        gateway(1),
        *(gateway(number, label="false") for number in (2, 3)),
        *physical(cidr="10.5.204.0/24,fd00:5::/64", gateway=",".join(ROUTER), tag=0),
        *(manifest("OvnEip", node, type="lsp", macAddress=mac) for node, mac in MACS.items()),
        manifest("Vpc", "blue", enableExternal=True, enableBfd=True, namespaces=["blue"]),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64", enableEcmp=True, namespaces=["blue"]),
        manifest("OvnEip", "snat", v4Ip=SNAT[0], v6Ip=SNAT[1]),
        manifest("OvnSnatRule", "snat", ovnEip="snat", vpcSubnet="inside"),
        "{apiVersion: v1, kind: Namespace, metadata: {name: blue}}",
    )
    world.apply(pod("client", "blue", "n2"))
    world.apply(*service("other", "default", FAR[0], "10.16.0.9"))  # the external switch must not balance or track the Vpc's traffic
    assert not world.failures
    ovn.northd()
    session = await connect(ovn.remote("nb"))
    await recorder.write(session)
    until = partial(control_until, recorder, session)
    addresses = (f"{ROUTER[0]}/24", f"{ROUTER[1]}/64", f"{FAR[0]}/32", f"{FAR[1]}/128")
    with site(ovn, *addresses) as nodes, serving(nodes.outside), ExitStack() as second:
        outside = partial(sh, "ip", "netns", "exec", nodes.outside)
        outside("ethtool", "-K", "lan", "tx", "off")
        outside(
            "nft",
            "add table inet seen; add set inet seen senders { type ether_addr; flags dynamic; };"
            "add chain inet seen input { type filter hook input priority 0; };"
            "add rule inet seen input meta l4proto tcp add @senders { ether saddr }",
        )
        for number in (1, 2, 3):
            nodes.node(number)
        client = attach(nodes, world, "client", "blue")

        def sessions_up() -> int:
            return sum(row["status"] == {"up"} for row in world.rows("BFD").values())

        async def is_carried_by(*gateways: str) -> None:
            """Waits for BFD. Then all connections of both families must work, and pass just these *gateways*."""
            await until(lambda: sessions_up() == len(FAR) * len(gateways), f"BFD with {gateways}")
            nodes.settle()
            for target, source in zip(FAR, SNAT, strict=True):
                outside("nft", "flush set inet seen senders")
                for _ in range(CONNECTIONS):
                    assert seen_once_as(client, target, PATIENCE) == source
                senders = outside("nft", "list set inet seen senders")
                assert tuple(node for node, mac in MACS.items() if mac in senders) == gateways

        nodes.introduce()
        with agent(nodes, world, "n2"):
            second.enter_context(agent(nodes, world, "n3"))
            await is_carried_by("n2", "n3")
            outside("ip", "link", "set", "eth1-3", "down")
            await is_carried_by("n2")
            outside("ip", "link", "set", "eth1-3", "up")
            await is_carried_by("n2", "n3")
            await asyncio.to_thread(second.close)
            await is_carried_by("n2")
            second.enter_context(agent(nodes, world, "n3"))
            await is_carried_by("n2", "n3")
