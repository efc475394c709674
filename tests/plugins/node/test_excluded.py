"""Traffic to a node that has no agent must not go to its port, which nothing binds."""

from __future__ import annotations

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.names import CHASSIS
from ovnloom.sdk.testing import FakeCluster, node


@pytest.mark.parametrize(("some_excluded", "system"), [(True, "linux"), (False, "windows")])
def test_pods_use_the_port_of_a_node_once_it_has_an_agent(some_excluded: bool, system: str) -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin(NodeConfig(some_excluded=some_excluded), ClusterConfig()))

    def rerouted() -> bool:
        return any(row["match"] == "ip4.dst == 192.0.2.9" for row in world.rows("Logical_Router_Policy").values())

    world.apply(node("n9", "192.0.2.9", labels={"kubernetes.io/os": system}))
    assert not rerouted()
    world.apply(node("n9", "192.0.2.9", labels={"kubernetes.io/os": system}, annotations={CHASSIS: "c9"}))
    assert rerouted()
