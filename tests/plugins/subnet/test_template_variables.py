"""Plugins of other packages have returned their own rows of ``Chassis_Template_Var`` since 0.1."""

from __future__ import annotations

from collections.abc import Iterable

from ovnloom.core.ovn.ops import Delete
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import NODES, Node, Plugin, Row, hookimpl
from ovnloom.sdk.testing import FakeCluster
from tests.plugins.acl.words import node, watched


class Racks(Plugin):
    @hookimpl
    def resource_kinds(self) -> Iterable[object]:
        return [NODES]

    @hookimpl
    def desired_state(self, obj: Node) -> Iterable[Row]:
        yield Row("Chassis_Template_Var", {"chassis": f"chassis-{obj.metadata.name}", "variables": {"rack": "7"}})


def test_the_row_of_another_plugin_is_merged() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, Racks)
    world.apply(node("n1", "192.0.2.1"))
    assert not world.failures and world.rows("Chassis_Template_Var")["chassis-n1"]["variables"] == {"rack": "7"}
    assert not world.restarted().units
    with watched(world) as transactions:
        world = world.restarted(VpcPlugin, SubnetPlugin)
    assert not world.rows("Chassis_Template_Var")["chassis-n1"]["variables"]
    assert not [op for ops in transactions for op in ops if isinstance(op, Delete)], "ovn-controller would abort"
