"""The setting ``localDns``."""

from __future__ import annotations

import pytest

from ovnloom.plugins.node.agent import NodeAgent
from ovnloom.plugins.node.local_dns import ANSWERS_TABLE
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.node import Route, Rule
from tests.copies import default_cluster
from tests.plugins.underlay.objects import network, subnet, vlan


@pytest.mark.parametrize("address", ["dns", "169.254.20.10/32", "1.1.1.1 || 1", "127.0.0.53", "fe80::a", "fd00::a%eth0", "0.0.0.0"])
def test_an_address_that_pods_cannot_reach_is_refused(address: str) -> None:
    with pytest.raises(ValueError, match="address"):
        NodeConfig(local_dns=(address,))


@pytest.mark.parametrize("connected", [True, False])
def test_answers_to_a_vlan_go_back_the_way_that_the_query_came(connected: bool) -> None:
    cluster = default_cluster()
    cluster.apply(network(), vlan("office", 10), subnet(u2oInterconnection=connected))
    state = cluster.node_state(NodeAgent(NodeConfig(local_dns=("169.254.20.10",)), ClusterConfig()))
    assert (Rule(1, "169.254.20.10/32", ANSWERS_TABLE) in state) == connected
    routes = [(route.destination, route.gateway) for route in state if isinstance(route, Route) and route.table == ANSWERS_TABLE]
    assert routes == ([("10.70.0.0/24", "100.64.0.1")] if connected else [])
