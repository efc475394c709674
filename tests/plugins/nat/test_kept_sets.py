"""The address sets ``not_routed`` outlive a router's external port, because the ACLs of former rules name them."""

from __future__ import annotations

from copy import deepcopy
from typing import Any

from ovnloom.plugins.nat.leaks import OUTLIVES_GUARDS
from ovnloom.sdk.testing import FakeCluster
from tests.copies import default_cluster
from tests.plugins.underlay.objects import manifest, network, vlan


def kept_sets(cluster: FakeCluster) -> dict[str, Any]:
    return {name: deepcopy(row) for name, row in cluster.rows("Address_Set").items() if name.startswith("not_routed.")}


def test_they_stay_for_a_while_and_return_to_their_vpc() -> None:
    """Otherwise ``rebuild`` would find differences after a restore."""
    cluster = default_cluster()
    cluster.apply(network("net1"), vlan("v10", 10, "net1"), manifest("Subnet", "external", cidrBlock="192.0.2.0/24", vlan="v10"))
    cluster.apply(manifest("Vpc", "blue", enableExternal=True))
    before = kept_sets(cluster)
    assert before

    cluster.apply(manifest("Vpc", "blue", enableExternal=False))
    assert kept_sets(cluster).keys() == before.keys()
    cluster.apply(manifest("Vpc", "blue", enableExternal=True))
    assert kept_sets(cluster) == before

    cluster.apply(manifest("Vpc", "blue", enableExternal=False))
    cluster.elapse(OUTLIVES_GUARDS)
    assert not kept_sets(cluster)
