"""What many Vlans cost, in function calls."""

from __future__ import annotations

from tests.copies import default_cluster
from tests.plugins.test_linear_cost import Calls
from tests.plugins.underlay.objects import network, vlan


def cost_of_vlans(count: int) -> int:
    cluster = default_cluster()
    cluster.apply(network())
    with Calls() as calls:
        for tag in range(1, count + 1):
            cluster.put(vlan(f"v{tag}", tag))
        cluster.settle()
    assert not cluster.failures
    return calls.number


def test_the_cost_of_a_network_is_linear_in_its_vlans() -> None:
    cost_of_vlans(1)  # fills caches
    once, twice, thrice = map(cost_of_vlans, (10, 20, 30))
    assert thrice - twice <= twice - once + 100, (once, twice, thrice)  # one call for each pair of Vlans would add 200
