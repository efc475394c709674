"""The port group of a node exists while a row uses it."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import uuid4

import pytest

from ovnloom.core.ovn.ops import Insert, Mutate, Ref
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import NODES, ClusterConfig, Node, Plugin, Row, RowKey, View, hookimpl, testing
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import network_policy, node, ports, subnet, watched

PLUGINS = (VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin)
DROP = {"direction": "to-lport", "priority": 1200, "action": "drop"}


def groups(world: FakeCluster) -> dict[str, set[str]]:
    return {name: ports(world, name) for name in world.rows("Port_Group") if name.startswith("node.")}


@pytest.mark.parametrize("match", ["outport == @node.n.1", "ip4.src == {$node.n.1_ip4, 10.9.9.9}"])
def test_a_match_brings_the_group_in_its_transaction(match: str) -> None:
    world = FakeCluster(*PLUGINS)
    world.apply(node("n-1", "192.0.2.1"), node("n2", "192.0.2.2"), subnet(), pod("a", node="n-1"), pod("b", node="n2"))
    assert not groups(world)
    with watched(world) as transactions:
        world.apply(subnet(acls=[{**DROP, "match": match}]))
    assert len(list(filter(None, transactions))) == 1 and groups(world) == {"node.n.1": {"a.default"}}
    assert not world.restarted().units
    world.apply(subnet(acls=[]))
    assert not groups(world) and not world.failures


def test_a_plugin_puts_an_acl_into_the_group() -> None:
    class NoTelnet(Plugin):
        @hookimpl
        def resource_kinds(self) -> Iterable[object]:
            return [NODES]

        @hookimpl
        def desired_state(self, obj: Node, view: View) -> Iterable[Row]:
            yield Row("ACL", {**DROP, "match": "tcp.dst == 23"}, RowKey("Port_Group", view.node_group(obj.metadata.name)).column("acls"))

    world = FakeCluster(*PLUGINS, NoTelnet)
    world.apply(node("n1", "192.0.2.1"), pod("a"))
    assert groups(world) == {"node.n1": {"a.default"}} and len(world.rows("Port_Group")["node.n1"]["acls"]) == 1
    world.apply(node("n2", "192.0.2.2"))  # nothing else renders this one a second time
    assert "node.n2" in groups(world) and not world.restarted().units


@pytest.mark.parametrize(
    ("table", "parent", "match"), [("Port_Group", "node.n1", "tcp"), ("Logical_Switch", "ovn-default", "outport == @node.n1")]
)
def test_an_upgrade_keeps_a_group_that_an_administrator_uses(table: str, parent: str, match: str) -> None:
    world, acl = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin(NodeConfig(port_groups=True), ClusterConfig())), str(uuid4())
    world.apply(node("n1", "192.0.2.1"), node("n2", "192.0.2.2"), pod("a"))
    assert set(groups(world)) == {"node.n1", "node.n2"}
    world.external_write(Insert("ACL", acl, {**DROP, "match": match}), Mutate(table, world.rows(table)[parent].uuid, "acls", (Ref(acl),)))
    world = world.restarted(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(pod("b"))
    assert groups(world) == {"node.n1": {"a.default", "b.default"}}


def test_an_upgrade_removes_the_groups_of_many_nodes_last_and_without_approval() -> None:
    """Nodes without a chassis have the groups and ACLs that all had in 0.2.0."""
    world, numbers = FakeCluster(*PLUGINS), range(1, 61)
    world.apply(*(testing.node(f"n{n}", f"192.0.2.{n}") for n in numbers), pod("a"), network_policy())
    assert len(groups(world)) == len(numbers)
    for n in numbers:
        world.put(node(f"n{n}", f"192.0.2.{n}"))
    with watched(world) as transactions:
        world = world.restarted()
    assert not world.failures and not groups(world) and len(world.rows("Chassis_Template_Var")) == len(numbers)
    *earlier, _ = filter(None, transactions)
    assert not [op for ops in earlier for op in ops if op.table == "Port_Group"]
