"""Three nodes with real switches: OVN notices that the node of the active Pod is dead, and the Vpc's traffic goes to the other Pod."""

from __future__ import annotations

import pytest

from ovnloom.core.config import Config
from ovnloom.core.ovn.ops import Update
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.plugins.natgateway.model import GATEWAYS
from ovnloom.plugins.natgateway.replicas import monitor_name
from ovnloom.sdk import PODS
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH, MAC_ADDRESS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.agent.node import need_node, sh, wait
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.functional.vpc.site import answers, site, wait_for_answers
from tests.plugins.natgateway.objects import SYSTEM, gateway, network, start

pytestmark = [pytest.mark.node, pytest.mark.ovn]

MONITOR = monitor_name("gw")
BEHIND = {"a": "203.0.113.1", "b": "203.0.113.2"}  # an address that only this Pod answers for


async def test_the_router_follows_the_active_pod_when_its_node_dies(ovn: Ovn, connect: Open) -> None:
    need_node()
    recorder = Recorder(FakeCluster(*load(CONTROLLER, Config()).plugins))
    world = network(recorder.world)
    world.apply(gateway(replicas=2, lanIp="10.0.1.254"), pod("client", node="n3", annotations={LOGICAL_SWITCH: "db"}))
    start(world, "a", "n1")
    start(world, "b", "n2")
    ovn.northd()
    ovn.nbctl("set", "NB_Global", ".", "options:bfd-min-rx=400", "options:bfd-mult=4")  # as start-db.sh does
    session = await connect(ovn.remote("nb"))
    await recorder.write(session)

    def hosting_chassis() -> str:
        return ovn.nbctl("--if-exists", "get", "Logical_Router_Port", MONITOR, "status:hosting-chassis").strip().strip('"')

    with site(ovn) as nodes:
        spaces = {}
        for number, (name, namespace, router) in enumerate((("a", SYSTEM, 1), ("b", SYSTEM, 1), ("client", "default", 2)), start=1):
            nodes.node(number)
            annotations = world.get(PODS, name, namespace).metadata.annotations
            address = annotations[IP_ADDRESS].split(",")[0]
            spaces[name] = nodes.pod(f"n{number}", f"{name}.{namespace}", annotations[MAC_ADDRESS], f"{address}/24", f"10.0.{router}.1")
        for name, address in BEHIND.items():
            sh("ip", "-n", spaces[name], "address", "add", address, "dev", "eth0")
        nodes.introduce()
        for node, peer in (("n1", "n2"), ("n2", "n1")):
            nodes.wait_for_bfd(node, peer, "up")
        wait(lambda: hosting_chassis() == "c1", "first node in the port's status")
        nodes.settle()
        assert answers(spaces["client"], BEHIND["a"]), "the way through the first Pod"
        nodes.freeze("n1")
        wait(lambda: hosting_chassis() == "c2", "other node in the port's status")
        uuid = world.rows("Logical_Router_Port")[MONITOR].uuid
        world.external_write(Update("Logical_Router_Port", uuid, {"status": {"hosting-chassis": "c2"}}))
        recorder.transactions.clear()
        world.settle()
        await recorder.write(session)
        assert world.get(GATEWAYS, "gw").status.active_pod == "b"
        wait_for_answers(spaces["client"], BEHIND["b"], "way through the second Pod")
