"""``vpcPeerings``: a pair of router ports, ways that count before any way out, and a message for what cannot work."""

from __future__ import annotations

from ipaddress import ip_interface
from typing import Any

import pytest

from ovnloom.plugins.vpc.model import VPCS
from ovnloom.sdk import SUBNETS
from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once, default_cluster
from tests.plugins.vpc.objects import Manifest, manifest, message, status


def peer(name: str, remote: str, address: str, *routes: tuple[str, str], **spec: Any) -> Manifest:
    static = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in routes]
    return manifest("Vpc", name, vpcPeerings=[{"remoteVpc": remote, "localConnectIP": address}], staticRoutes=static, **spec)


def policies(cluster: FakeCluster, router: str) -> dict[str, str]:
    return {
        f"{row['priority']} {row['match']}": str(row["action"])
        for key, row in cluster.rows("Logical_Router_Policy").items()
        if key.startswith(f"{router}|")
    }


EAST = peer("east", "west", "169.254.0.1/30", ("10.63.2.0/24", "169.254.0.2"))
WEST = peer("west", "east", "169.254.0.2/30", ("10.63.1.0/24", "169.254.0.1"))


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(manifest("Vpc", "east"), manifest("Vpc", "west"))
    made.apply(manifest("Subnet", "a", vpc="east", cidrBlock="10.63.1.0/24"), manifest("Subnet", "b", vpc="west", cidrBlock="10.63.2.0/24"))
    return made


def test_two_vpcs(cluster: FakeCluster) -> None:
    cluster.apply(EAST)
    assert "Vpc west does not peer with this Vpc yet; add {remoteVpc: east, localConnectIP: '169.254.0.2/30'}" in message(cluster, "east")
    cluster.apply(WEST)
    ports = cluster.rows("Logical_Router_Port")
    assert {(name, *ports[name]["networks"], *ports[name]["peer"]) for name in ("east-west", "west-east")} == {
        ("east-west", "169.254.0.1/30", "west-east"),
        ("west-east", "169.254.0.2/30", "east-west"),
    }
    for name, other in (("east", "west"), ("west", "east")):
        assert status(cluster, name)["vpcPeerings"] == [other] and not message(cluster, name)
    assert not cluster.failures and not cluster.restarted().units
    cluster.apply(manifest("Vpc", "east", vpcPeerings=None, staticRoutes=None))
    assert "east-west" not in cluster.rows("Logical_Router_Port") and status(cluster, "east")["vpcPeerings"] == []
    assert "Vpc east does not peer with this Vpc yet" in message(cluster, "west")


def test_the_way_to_a_peer_counts_before_any_way_out(cluster: FakeCluster) -> None:
    """Of the default Vpc, whose policies send all else to nodes."""
    cluster.apply(peer("ovn-cluster", "east", "169.254.0.1/30", ("10.63.1.0/24", "169.254.0.2")))
    allowed = policies(cluster, "ovn-cluster")
    assert allowed["29600 ip4.dst == 10.63.1.0/24"] == "allow"
    assert allowed["29000 ip4.src == $distributed.ip4"] == "jump", "which is below"
    assert not any(policy.startswith("30055") for policy in allowed)


def test_a_route_for_everything_is_a_way_out(cluster: FakeCluster) -> None:
    cluster.apply(peer("east", "west", "169.254.0.1/30", ("0.0.0.0/0", "169.254.0.2")))
    assert [policy for policy in policies(cluster, "east") if policy.startswith("29600")] == ["29600 ip4.dst == 169.254.0.0/30"]


@pytest.mark.parametrize(
    ("remote", "address", "words"),
    [
        ("east", "169.254.0.1/30", "spec.vpcPeerings[0].remoteVpc: 'east' is this Vpc itself"),
        ("", "169.254.0.1/30", "spec.vpcPeerings[0].remoteVpc: is missing"),
        ("west", "", "spec.vpcPeerings[0].localConnectIP: '' is not an address with a prefix length"),
        ("west", "169.254.0.1", "'169.254.0.1' is not an address with a prefix length; write it like 169.254.0.1/30"),
        ("west", "169.254.0.1/32", "169.254.0.1/32 leaves no address for the peer"),
        ("west", "169.254.0.0/30", "169.254.0.0/30 is not a host address"),
        ("west", "169.254.0.1/30,169.254.1.1/30", "169.254.1.1/30 is a second address of its family"),
        ("west", "10.63.1.9/30", "10.63.1.9/30 is in Subnet a of this Vpc"),
    ],
)
def test_what_cannot_work_is_refused(cluster: FakeCluster, remote: str, address: str, words: str) -> None:
    before = dict(cluster.rows("Logical_Router_Port"))
    assert any(words in one for one in cluster.refused(peer("east", remote, address)))
    cluster.apply(peer("east", remote, address))
    assert words in message(cluster, "east") and cluster.rows("Logical_Router_Port") == before, "the last good state stays"


def test_each_peering_needs_its_own_network_and_vpc(cluster: FakeCluster) -> None:
    twice = [{"remoteVpc": "west", "localConnectIP": f"169.254.0.{last}/29"} for last in (1, 2)]
    first, second = cluster.refused(manifest("Vpc", "east", vpcPeerings=twice))
    assert "'west' is in spec.vpcPeerings[0], too" in first
    assert "spec.vpcPeerings[1].localConnectIP: 169.254.0.2/29 is in the network of spec.vpcPeerings[0]" in second


def test_link_local_next_hops_lead_to_their_peers(cluster: FakeCluster) -> None:
    """OVN finds the port by the next hop, so that must be in the network of one port only."""
    links = [{"remoteVpc": name, "localConnectIP": "fe80::1/10"} for name in ("east", "west")]
    policy = {"priority": 5, "match": "ip6.dst == fd00:2::/64", "action": "reroute", "nextHopIP": "fe80::3"}
    hub = manifest("Vpc", "hub", vpcPeerings=links, staticRoutes=[{"cidr": "fd00:1::/64", "nextHopIP": "fe80::2"}], policyRoutes=[policy])
    cluster.apply(hub, manifest("Subnet", "c", vpc="hub", cidrBlock="fd00:3::/64"))
    cluster.apply(peer("east", "hub", "fe80::2/10"), peer("west", "hub", "fe80::3/10"))
    assert not message(cluster, "hub")
    ports = {name: ip_interface(*row["networks"]) for name, row in cluster.rows("Logical_Router_Port").items() if row["peer"]}
    assert ports["hub-east"].network == ports["east-hub"].network != ports["hub-west"].network == ports["west-hub"].network
    assert len({port.ip for port in ports.values() if not port.is_link_local}) == 4
    assert f"hub||dst-ip|fd00:1::/64|{ports['east-hub'].ip}" in cluster.rows("Logical_Router_Static_Route")
    assert cluster.rows("Logical_Router_Policy")[f"hub|5|{policy['match']}"]["nexthops"] == {str(ports["west-hub"].ip)}
    cluster.apply(peer("west", "hub", "fe80::2/10"))
    assert "nextHopIP: fe80::2 is link-local, and not the localConnectIP of exactly one peer" in message(cluster, "hub")


def test_vpcs_with_the_same_blocks_are_no_peers(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "south"), manifest("Subnet", "c", vpc="south", cidrBlock="10.63.0.0/16"))
    cluster.apply(peer("south", "east", "169.254.0.1/30"))
    assert "Subnet c (10.63.0.0/16) overlaps a (10.63.1.0/24) of Vpc east" in message(cluster, "south")
    assert "south-east" not in cluster.rows("Logical_Router_Port")


def test_a_subnet_that_a_peer_has_already_is_refused_and_the_peering_stays(cluster: FakeCluster) -> None:
    cluster.apply(EAST, WEST)
    late = manifest("Subnet", "late", vpc="west", cidrBlock="10.63.1.0/25")
    words = "10.63.1.0/25 overlaps 10.63.1.0/24 of Subnet a in Vpc east, which is a peer of Vpc west"
    assert any(words in one for one in cluster.refused(late))
    cluster.apply(late)
    assert words in bytes(cluster.get(SUBNETS, "late").status).decode()
    assert not message(cluster, "east") and not message(cluster, "west")
    again = cluster.restarted()
    assert not again.units and not message(again, "east") and "late" not in again.rows("Logical_Switch")
    again.apply(manifest("Subnet", "late", cidrBlock="10.63.3.0/24"))
    assert "late" in again.rows("Logical_Switch")


@pytest.mark.parametrize(
    ("address", "words"),
    [
        ("169.254.0.5/30", "169.254.0.1/30 and 169.254.0.5/30 of Vpc west are not in one network; write 169.254.0.2/30 there"),
        ("169.254.0.2/29", "169.254.0.1/30 and 169.254.0.2/29 of Vpc west are not in one network"),
        ("169.254.0.1/30", "169.254.0.1 is also used by Vpc west; give each side its own"),
    ],
)
def test_sides_that_do_not_fit(cluster: FakeCluster, address: str, words: str) -> None:
    cluster.apply(EAST, peer("west", "east", address))
    assert words in message(cluster, "east")


def test_ports_that_would_have_one_name(cluster: FakeCluster) -> None:
    """Vpc ``east`` to ``a-b``, and ``east-a`` to ``b``."""
    cluster.apply(*(manifest("Vpc", name) for name in ("a-b", "east-a", "b")))
    cluster.apply(peer("east", "a-b", "169.254.0.1/30"), peer("a-b", "east", "169.254.0.2/30"))
    cluster.apply(peer("east-a", "b", "169.254.0.1/30"), peer("b", "east-a", "169.254.0.2/30"))
    ports = cluster.rows("Logical_Router_Port")
    for name in ("east", "east-a"):
        [own] = [port for port in ports.values() if port["peer"] and port["external_ids"]["lr"] == name]
        [other] = own["peer"]
        assert ports[other]["peer"] == {own["name"]}
    assert not cluster.failures


def test_deletion_says_what_holds_it(cluster: FakeCluster) -> None:
    words = "Vpc east still has Subnet a; delete that first"
    assert cluster.refused_deletion(VPCS, "east") == [f"vpc: {words}"]
    cluster.delete(VPCS, "east")
    assert words in message(cluster, "east")
    cluster.delete(SUBNETS, "a")
    assert cluster.get(VPCS, "east") is None and "east" not in cluster.rows("Logical_Router")
