"""The standby takes over from a replica whose node does not reach the external network."""

from __future__ import annotations

import pytest

from ovnloom.plugins.natgateway.model import EIPS, GATEWAYS
from ovnloom.sdk.testing import FakeCluster
from tests.plugins.egressgateway.test_dead_links import report_macvlan
from tests.plugins.natgateway.objects import SYSTEM, addresses, apply, eip, gateway, network, problem, start, written
from tests.plugins.natgateway.test_gateways import active, ovn_reaches_first
from tests.plugins.vpc.objects import physical, unplugged


def set_links(cluster: FakeCluster, subnet: str, *dead: str) -> None:
    for number, name in enumerate("ab", 1):
        if subnet == "wire":
            report_macvlan(cluster, name, SYSTEM, dead=name in dead)
        else:
            cluster.apply(unplugged(number, "true" if name in dead else None))
    apply(cluster)


@pytest.mark.parametrize("subnet", ["external", "wire"])
def test_a_replica_without_carrier(subnet: str) -> None:
    cluster = network()
    cluster.apply(*physical(), gateway(replicas=2, lanIp="10.0.1.254", internalSubnets=["db"], externalSubnets=[subnet]))
    assert ("net1.provider-network.kubernetes.io/ready" in written(cluster)["template"]["spec"]["nodeSelector"]) == (subnet == "external")
    start(cluster, "a", "n1")
    start(cluster, "b", "n2")
    apply(cluster, eip("out"))
    ovn_reaches_first(cluster, "c1")
    set_links(cluster, subnet, "a")
    assert active(cluster) == "b" and addresses(cluster, "b") and not problem(cluster, GATEWAYS, "gw")
    ovn_reaches_first(cluster, "c2")
    set_links(cluster, subnet, "a", "b")
    assert "has no carrier" in problem(cluster, GATEWAYS, "gw") and problem(cluster, EIPS, "out")
    assert not addresses(cluster, "a") | addresses(cluster, "b"), "whichever comes back first announces the addresses"
    set_links(cluster, subnet, "a")
    set_links(cluster, subnet)
    assert active(cluster) == "b" and not problem(cluster, GATEWAYS, "gw") and not problem(cluster, EIPS, "out")
