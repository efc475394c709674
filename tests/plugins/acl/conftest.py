from __future__ import annotations

import pytest

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once
from tests.plugins.acl.words import node


@pytest.fixture
@built_once
def world() -> FakeCluster:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin)
    world.apply(node("n1", "192.168.0.2"))
    return world
