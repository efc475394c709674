from __future__ import annotations

import pytest

from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once

NODE = """
apiVersion: v1
kind: Node
metadata: {name: n1}
status: {addresses: [{type: InternalIP, address: 192.168.0.2}]}
"""


@pytest.fixture
@built_once
def world() -> FakeCluster:
    """The defaults of A.15 of the reference: one node."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(NODE)
    return world
