"""What Submariner's gateway node masquerades. ``tests/functional/node/test_submariner_contract.py`` sends packets."""

from __future__ import annotations

import pytest

from ovnloom.plugins.subnet.agent import SUBMARINER_GATEWAY, SubnetAgent
from ovnloom.sdk.node import NftSet
from ovnloom.sdk.testing import node
from tests.copies import default_cluster


@pytest.mark.parametrize(
    ("label", "gateways", "kept"), [("true", "n1", True), ("true", "n1:192.0.2.7", True), ("true", "n1,n2", False), ("", "n1", False)]
)
def test_clients_of_services_keep_their_addresses_if_replies_return_by_the_node(label: str, gateways: str, kept: bool) -> None:
    cluster = default_cluster()
    cluster.apply(node("n1", "192.0.2.1", labels={SUBMARINER_GATEWAY: label}))
    spec = {"gatewayType": "centralized", "gatewayNode": gateways}
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "ovn-default"}, "spec": spec})
    expected = NftSet("distributed4", 4, frozenset({"10.16.0.0/16", "100.64.0.0/16"}))
    assert (expected in list(cluster.node_state(SubnetAgent))) == kept
