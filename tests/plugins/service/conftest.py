from __future__ import annotations

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once
from tests.plugins.conftest import NODE


@pytest.fixture
@built_once
def world() -> FakeCluster:
    """The defaults and Services: one node. Its users trust each other: any Service may have ``externalIPs``."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, ServicePlugin, cluster=ClusterConfig(tenants="trusting"))
    world.apply(NODE)
    return world
