"""``enableExternal``: a router port with an address in a Subnet outside, on nodes that are gateways."""

from __future__ import annotations

import pytest

from ovnloom.core.ovn.ops import Update
from ovnloom.plugins.vpc.model import VPCS
from ovnloom.sdk import IPS, SUBNETS
from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once, default_cluster
from tests.plugins.vpc.objects import Manifest, gateway, manifest, message, physical, status, switch_pod, unplugged

PORT = "lime-external"


def lime(**spec: object) -> Manifest:
    return manifest("Vpc", "lime", **{"enableExternal": True, **spec})


def gateways(cluster: FakeCluster, port: str = PORT) -> list[str]:
    """The chassis that can have *port*, the one that has it first."""
    rows = [row for key, row in cluster.rows("Gateway_Chassis").items() if key.startswith(f"{port}-")]
    return [str(row["chassis_name"]) for row in sorted(rows, key=lambda row: -int(row["priority"]))]  # type: ignore[call-overload]


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(*(gateway(number) for number in (1, 2, 3)), *physical(excludeIps=["10.5.204.2..10.5.204.100"]))
    return made


def test_the_router_has_a_port_outside(cluster: FakeCluster) -> None:
    cluster.apply(lime(), manifest("Subnet", "inner", vpc="lime", cidrBlock="10.66.0.0/24"))
    port, ip = cluster.rows("Logical_Router_Port")[PORT], cluster.get(IPS, PORT)
    assert port["networks"] == {"10.5.204.101/24"} and (ip.spec.ip_address, ip.spec.mac_address) == ("10.5.204.101", port["mac"])
    assert cluster.rows("Logical_Switch_Port")["external-lime"]["options"] == {"router-port": PORT, "nat-addresses": "router"}
    assert sorted(gateways(cluster)) == ["c1", "c2", "c3"] and ip.spec.node_name == "n" + gateways(cluster)[0][1]
    told = status(cluster, "lime")
    assert told["enableExternal"] and not told.get("extraExternalSubnets") and not message(cluster, "lime")
    assert not cluster.failures
    again = cluster.restarted()
    assert not again.units and not again.writes, "the address survives a restart, and no row changes"
    again.apply(lime(enableExternal=False))
    assert PORT not in again.rows("Logical_Router_Port") and again.get(IPS, PORT) is None and not gateways(again)
    assert "external-lime" not in again.rows("Logical_Switch_Port") and not status(again, "lime")["enableExternal"]


def test_a_route_leads_to_the_ipv6_gateway(cluster: FakeCluster) -> None:
    """Policies that reroute to it need one, whoever writes them."""
    policy = {"priority": 5, "match": "ip6", "action": "reroute", "nextHopIP": "fd05::1"}
    cluster.apply(*physical("six", "fd05::/64", tag=6))
    for policies in ([], [policy]):
        cluster.apply(lime(extraExternalSubnets=["six"], policyRoutes=policies))
        assert "lime||dst-ip|fd05::1/128|fd05::1" in cluster.rows("Logical_Router_Static_Route") and not cluster.failures


def test_nobody_gets_its_address_after_a_restart(cluster: FakeCluster) -> None:
    cluster.apply(lime())
    again = cluster.restarted()
    again.apply(manifest("Vpc", "a-younger-one", enableExternal=True))
    ports = again.rows("Logical_Router_Port")
    assert (ports[PORT]["networks"], ports["a-younger-one-external"]["networks"]) == ({"10.5.204.101/24"}, {"10.5.204.102/24"})


def test_several_external_subnets(cluster: FakeCluster) -> None:
    cluster.apply(*physical("extra", "10.5.205.0/24,fd05::/64", "net2", 205), lime(extraExternalSubnets=["extra"]))
    assert "lime-extra" not in cluster.rows("Logical_Router_Port")
    assert "no traffic can leave through Subnet extra: no Node with the label" in message(cluster, "lime")
    assert "is in ProviderNetwork net2" in message(cluster, "lime")
    cluster.apply(gateway(2, "net1", "net2"))
    assert gateways(cluster, "lime-extra") == ["c2"] and len(gateways(cluster)) == 3, "only nodes with the network's bridge"
    assert cluster.rows("Logical_Router_Port")["lime-extra"]["networks"] == {"10.5.205.2/24", "fd05::2/64"}
    assert status(cluster, "lime")["extraExternalSubnets"] == ["extra"] and not message(cluster, "lime")


def test_an_ovn_eip_says_which_address_it_has() -> None:
    """One that Kube-OVN made, or an author who chose it."""
    cluster = default_cluster()
    known = {"externalSubnet": "external", "type": "lrp", "v4Ip": "10.5.204.150", "macAddress": "00:00:00:aa:bb:cc"}
    cluster.apply(gateway(1), *physical(), manifest("OvnEip", PORT, **known), lime())
    port = cluster.rows("Logical_Router_Port")[PORT]
    assert (port["networks"], port["mac"]) == ({"10.5.204.150/24"}, "00:00:00:aa:bb:cc")
    assert not cluster.restarted().units


def test_each_vpc_has_its_first_node(cluster: FakeCluster) -> None:
    cluster.apply(*(manifest("Vpc", f"v{number}", enableExternal=True) for number in range(12)))
    first = [gateways(cluster, f"v{number}-external")[0] for number in range(12)]
    assert {*first} == {"c1", "c2", "c3"}
    assert not cluster.restarted().units


def test_who_took_over_stays(cluster: FakeCluster) -> None:
    """OVN fails over by itself. To go back would cost connections once more."""
    cluster.apply(lime())
    first, second, third = gateways(cluster)
    uuid = cluster.rows("Logical_Router_Port")[PORT].uuid
    cluster.external_write(Update("Logical_Router_Port", uuid, {"status": {"hosting-chassis": third}}))
    cluster.settle()
    assert gateways(cluster) == [third, first, second] and cluster.get(IPS, PORT).spec.node_name == "n" + third[1]
    assert third in cluster.rows("Logical_Switch_Port")["localnet.external"]["options"].values(), "so that its flows are recomputed"
    cluster.apply(gateway(int(first[1]), ready=False), gateway(int(first[1])))
    assert gateways(cluster) == [third, first, second] and not cluster.restarted().units


def test_a_node_that_is_not_ready_is_the_last(cluster: FakeCluster) -> None:
    cluster.apply(lime())
    first, second, third = gateways(cluster)
    cluster.apply(gateway(int(first[1]), ready=False))
    assert gateways(cluster) == [second, third, first]


def test_a_node_without_carrier_is_the_last_and_does_not_take_the_port_back(cluster: FakeCluster) -> None:
    def ovn_binds(chassis: str) -> None:
        uuid = cluster.rows("Logical_Router_Port")[PORT].uuid
        cluster.external_write(Update("Logical_Router_Port", uuid, {"status": {"hosting-chassis": chassis}}))
        cluster.settle()

    cluster.apply(lime())
    first, second, third = gateways(cluster)
    ovn_binds(first)
    cluster.apply(unplugged(int(first[1])))
    assert gateways(cluster) == [second, third, first] and not message(cluster, "lime")
    ovn_binds(second)
    cluster.apply(*map(unplugged, (1, 2, 3)))
    assert gateways(cluster)[0] == second and "has no carrier" in message(cluster, "lime"), "the port and its rules stay"
    cluster.apply(*(unplugged(number, None) for number in (1, 2, 3)))
    assert gateways(cluster)[0] == second and not message(cluster, "lime")


def test_the_port_leaves_a_node_before_its_switch_restarts(cluster: FakeCluster) -> None:
    cluster.apply(lime(), *(switch_pod(f"n{number}", "old") for number in (1, 2, 3)))
    first, second, third = gateways(cluster)
    cluster.apply(switch_pod(f"n{first[1]}", "impostor", host_network=False))
    assert gateways(cluster) == [first, second, third]
    cluster.apply(switch_pod(f"n{first[1]}", "new"))
    assert gateways(cluster) == [second, third, first]


def test_senders_outside_learn_the_smallest_mtu_of_its_subnets(cluster: FakeCluster) -> None:
    for mtu, told in ((0, None), (1400, "1400"), (1500, None)):
        cluster.apply(lime(), manifest("Subnet", "inner", vpc="lime", cidrBlock="10.66.0.0/24", mtu=mtu))
        assert cluster.rows("Logical_Router_Port")[PORT].get("options", {}).get("gateway_mtu") == told
        ways = [row.get("nexthops") or None for row in cluster.rows("Logical_Router_Policy").values() if "icmp4.code == 4" in row["match"]]
        assert sorted(ways, key=bool) == ([None, {"10.5.204.1"}] if told else []), "by the routes if they lead there, else by its gateway"
        defaults = [row for row in cluster.rows("Logical_Router_Static_Route").values() if row["nexthop"] == "10.66.0.1"]
        assert ("0.0.0.0/0" in {row["ip_prefix"] for row in defaults}) == bool(told), "without a route, no policy would see them"


def test_the_only_node_that_is_ready_is_the_only_gateway(cluster: FakeCluster) -> None:
    """OVN would wait for a sign of life of another one."""
    cluster.apply(lime(), gateway(1, ready=False), gateway(2, ready=False))
    assert gateways(cluster) == ["c3"]


def test_without_gateways_it_says_so() -> None:
    cluster = default_cluster()
    cluster.apply(*physical(), gateway(1, label="false"), lime())
    assert "no Node has the label ovn.kubernetes.io/external-gw=true" in message(cluster, "lime")
    assert PORT not in cluster.rows("Logical_Router_Port"), "every node would answer for the address"
    cluster.apply(gateway(1))
    assert gateways(cluster) == ["c1"] and not message(cluster, "lime")


@pytest.mark.parametrize(
    ("subnet", "words"),
    [
        (manifest("Subnet", "outer", cidrBlock="10.9.0.0/24"), "Subnet outer is not an external Subnet"),
        (physical("outer", "10.9.0.0/24", logicalGateway=True)[-1], "is the router of Vpc ovn-cluster (spec.logicalGateway)"),
        (manifest("Subnet", "other", cidrBlock="10.9.0.0/24"), "there is no Subnet 'outer'; create one with a Vlan"),
        (physical("outer", "10.66.0.0/16")[-1], "10.66.0.0/16 of Subnet outer overlaps Subnet inner of this Vpc"),
    ],
)
def test_subnets_that_lead_nowhere(cluster: FakeCluster, subnet: Manifest, words: str) -> None:
    cluster.apply(subnet, lime(extraExternalSubnets=["outer"]), manifest("Subnet", "inner", vpc="lime", cidrBlock="10.66.0.0/24"))
    assert words in message(cluster, "lime") and message(cluster, "lime").startswith("spec.extraExternalSubnets: ")
    assert PORT in cluster.rows("Logical_Router_Port"), "the other one works"


def test_an_external_subnet_stays_as_long_as_a_vpc_is_in_it(cluster: FakeCluster) -> None:
    cluster.apply(lime())
    assert cluster.refused_deletion(SUBNETS, "external")
    cluster.delete(SUBNETS, "external")
    assert cluster.get(SUBNETS, "external") is not None and PORT in cluster.rows("Logical_Router_Port")
    cluster.apply(lime(enableExternal=False))
    assert cluster.get(SUBNETS, "external") is None and "external" not in cluster.rows("Logical_Switch")


def test_a_full_subnet_or_a_taken_address_is_said() -> None:
    cluster = default_cluster()
    cluster.apply(gateway(1), *physical(cidr="10.5.204.0/30", gateway="10.5.204.1"), lime())
    assert not message(cluster, "lime")
    cluster.apply(manifest("Vpc", "late", enableExternal=True))
    assert "there is no address for the router in Subnet external" in message(cluster, "late")
    assert any(failure.key.name == "late" and "external has no free IPv4 address" in failure.message for failure in cluster.failures)
    cluster.delete(VPCS, "lime")
    assert cluster.rows("Logical_Router_Port")["late-external"]["networks"] == {"10.5.204.2/30"} and not message(cluster, "late")


@pytest.mark.parametrize(("spec", "directions"), [({}, ["from-lport", "to-lport"]), ({"private": True}, [])])
def test_the_external_switch_leaves_the_routers_frames_untracked(cluster: FakeCluster, spec: Manifest, directions: list[str]) -> None:
    """Its load balancers would translate requests before the router does."""
    cluster.apply(*physical(**spec), lime())
    mac = str(cluster.rows("Logical_Router_Port")[PORT]["mac"])
    acls = [acl for acl in cluster.rows("ACL").values() if acl["action"] == "allow-stateless" and mac in str(acl["match"])]
    assert sorted(str(acl["direction"]) for acl in acls) == directions
