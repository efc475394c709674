"""A pod that was deleted by force lives on at a lost node. With the real ovn-controller of that node."""

from __future__ import annotations

import pytest

from ovnloom.core.kube.kinds import PODS
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.functional.acl.chassis import Chassis
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn

pytestmark = pytest.mark.ovn

DB = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db", "uid": "s"}, "spec": {"replicas": 1}}
OWNER = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "s", "controller": True}
PORT = "db-0.default"


async def test_a_lost_node_leaves_the_port_to_the_next_pod(ovn: Ovn, connect: Open) -> None:
    recorder = Recorder(FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin))
    world = recorder.world
    world.apply(node("n1", "192.0.2.1"), node("n2", "192.0.2.2"), DB, pod("db-0", node="n1", ownerReferences=[OWNER]))
    ovn.northd()
    session = await connect(ovn.remote("nb"))
    await recorder.write(session)
    lost = Chassis(ovn)

    def bound() -> str:
        ovn.nbctl("--wait=hv", "sync")
        chassis = ovn.sbctl("--bare", "--columns=chassis", "find", "Port_Binding", f"logical_port={PORT}").strip()
        return ovn.sbctl("get", "Chassis", chassis, "name").strip() if chassis else ""

    ovn.nbctl("clear", "Logical_Switch_Port", PORT, "options")  # as an earlier version made it
    lost.plug(PORT)
    before = bound()
    ovn.nbctl("set", "Logical_Switch_Port", PORT, "options:requested-chassis=n1")
    assert bound() == before == "n1", "an upgrade takes it from nobody"

    world.delete(PODS, "db-0", "default")
    await recorder.write(session)
    assert ovn.nbctl("lsp-get-enabled", PORT).strip() == "disabled"
    world.apply(pod("db-0", node="n2", ownerReferences=[OWNER]))
    await recorder.write(session)
    assert bound() == "" and ovn.nbctl("lsp-get-enabled", PORT).strip() == "enabled"
    lost.vsctl("del-port", "p0", "--", "add-port", "br-int", "p0", "--", "set", "Interface", "p0", f"external_ids:iface-id={PORT}")
    assert bound() == "", "nor when the node is back"
