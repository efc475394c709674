"""``ovnloom explain`` of a Vpc tells the way in and out."""

from __future__ import annotations

from ovnloom.plugins.vpc.model import VPCS
from tests.copies import default_cluster
from tests.plugins.vpc.objects import gateway, manifest, physical


def test_the_ways_of_a_vpc() -> None:
    cluster = default_cluster()
    cluster.apply(gateway(1), gateway(2), *physical(gateway="10.5.204.254"))
    peering = [{"remoteVpc": "west", "localConnectIP": "169.254.0.1/30"}]
    cluster.apply(manifest("Vpc", "lime", enableExternal=True, vpcPeerings=peering))
    cluster.apply(manifest("Subnet", "inner", vpc="lime", cidrBlock="10.66.0.0/24"))
    cluster.apply(manifest("Vpc", "west", vpcPeerings=[{"remoteVpc": "lime", "localConnectIP": "169.254.0.2/30"}]))
    held, peer, port, out = cluster.ask("explain", VPCS, "lime")
    assert held == "holds 1 Subnets: inner (10.66.0.0/24)"
    assert peer == "is a peer of Vpc west, as 169.254.0.1/30: no static route leads there: add one for each of its Subnets"
    assert port.startswith("is in the external Subnet external as 10.5.204.1, on node n") and port.endswith("takes over")
    assert out == "has no default route: there is no static route for 0.0.0.0/0; add one to spec.staticRoutes, with nextHopIP: 10.5.204.254"
    routes = [{"cidr": "0.0.0.0/0", "nextHopIP": "10.5.204.254"}, {"cidr": "10.9.0.0/24", "nextHopIP": "169.254.0.2"}]
    cluster.apply(manifest("Vpc", "lime", staticRoutes=routes))
    _, peer, _, out = cluster.ask("explain", VPCS, "lime")
    assert peer.endswith("reaches 10.9.0.0/24 there") and out == "has a default route to 10.5.204.254"
    assert "through nodes and the Subnet join" in cluster.ask("explain", VPCS, "ovn-cluster")[-1]


def test_a_peering_that_does_not_work_is_not_called_one() -> None:
    cluster = default_cluster()
    for vpc in ("lime", "red"):
        cluster.apply(manifest("Vpc", vpc), manifest("Subnet", f"{vpc}-net", vpc=vpc, cidrBlock="10.66.0.0/24"))
    peerings = [{"remoteVpc": "red", "localConnectIP": "169.254.0.1/30"}, {"remoteVpc": "west", "localConnectIP": "169.254.0.5/30"}]
    cluster.apply(manifest("Vpc", "lime", vpcPeerings=peerings))
    _, refused, missing, _ = cluster.ask("explain", VPCS, "lime")
    assert refused.startswith("is not a peer of Vpc red: spec.vpcPeerings[0]: Subnet lime-net (10.66.0.0/24) overlaps red-net")
    assert missing.startswith("is not a peer of Vpc west: spec.vpcPeerings[1].remoteVpc: there is no Vpc 'west'")
