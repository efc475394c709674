"""What a Subnet says of its switch and of its router's port, and a pod of its own port."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.core.kube.kinds import PODS, SUBNETS
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.names import ALLOW_ANY_SENDER, POD_MTU, USERSPACE_DATAPATH
from ovnloom.sdk.testing import FakeCluster, node, pod

FORWARD = "ovn.kubernetes.io/layer2_forward"


def subnet(**spec: Any) -> dict[str, Any]:
    spec = {"cidrBlock": "10.20.0.0/24,fd00:20::/64", "namespaces": ["team"], **spec}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "blue"}, "spec": spec}


def test_multicast_goes_to_who_asked_for_it(world: FakeCluster) -> None:
    world.apply(subnet(enableMulticastSnoop=True))
    config = dict(world.rows("Logical_Switch")["blue"]["other_config"])
    told = msgspec.json.decode(world.get(SUBNETS, "blue").status)
    assert (told["mcastQuerierIP"], told["mcastQuerierMAC"]) == ("10.20.0.1,fd00:20::1", config["mcast_eth_src"])
    assert config.pop("mcast_eth_src").startswith("02:") and config.pop("mcast_ip6_src").startswith("fe80::")
    assert config == {"mcast_snoop": "true", "mcast_querier": "true", "mcast_ip4_src": "10.20.0.1"}
    world.apply(subnet(enableMulticastSnoop=False))
    assert not msgspec.json.decode(world.get(SUBNETS, "blue").status)["mcastQuerierIP"]
    assert not world.rows("Logical_Switch")["blue"]["other_config"]


def test_a_subnet_has_a_table_of_routes(world: FakeCluster) -> None:
    world.apply(subnet(routeTable="blue"))
    assert world.rows("Logical_Router_Port")["ovn-cluster-blue"]["options"] == {"route_table": "blue"}
    for wrong in ("a b", "x" * 10_000, "a\nb"):
        world.apply(subnet(routeTable=wrong))
        assert "spec.routeTable: " in world.failures[-1].message and len(world.failures[-1].message) < 300
    assert world.rows("Logical_Router_Port")["ovn-cluster-blue"]["options"] == {"route_table": "blue"}
    world.apply(subnet(routeTable=""))
    assert not world.rows("Logical_Router_Port")["ovn-cluster-blue"]["options"]


def test_senders_are_told_an_mtu_that_only_this_subnet_has(world: FakeCluster) -> None:
    world.apply(subnet(mtu=1300))
    told = {"gateway_mtu": "1300", "gateway_mtu_bypass": "tcp"}
    assert world.rows("Logical_Router_Port")["ovn-cluster-blue"]["options"] == told
    world.apply(subnet(mtu=1300, routeTable="blue"))
    assert world.rows("Logical_Router_Port")["ovn-cluster-blue"]["options"] == told | {"route_table": "blue"}
    for usual in (0, 1300):
        world.apply(subnet(mtu=usual, routeTable=""), node("n1", annotations={POD_MTU: "1300"}))
        assert not world.rows("Logical_Router_Port")["ovn-cluster-blue"]["options"]


def test_a_smaller_mtu_names_its_limit_on_the_userspace_datapath(world: FakeCluster) -> None:
    world.apply(subnet(mtu=1300), node("n1", annotations={POD_MTU: "1400"}))
    assert not world.failures
    world.apply(node("n1", annotations={USERSPACE_DATAPATH: "true"}))
    assert "may lose UDP packets above 1300 bytes" in world.failures[-1].message


def test_pods_with_a_larger_mtu_than_others_are_told_so(world: FakeCluster) -> None:
    world.apply(subnet(mtu=8900), node("n1", annotations={POD_MTU: "1400"}), node("n2", annotations={POD_MTU: "1450"}))
    options = world.rows("Logical_Router_Port")["ovn-cluster-blue"]["options"]
    assert options["gateway_mtu"] == "1400"
    assert options["gateway_mtu_bypass"].startswith("(ip4.src == $mtu.8900.ip4 && ip4.dst == $mtu.8900.ip4) || (ip6.src")
    sets = {name: row["addresses"] for name, row in world.rows("Address_Set").items() if name.startswith("mtu.")}
    assert sets == {"mtu.8900.ip4": {"10.20.0.0/24"}, "mtu.8900.ip6": {"fd00:20::/64"}}, "those like them take as much"
    world.apply(subnet(mtu=0))
    assert not [name for name in world.rows("Address_Set") if name.startswith("mtu.")]


@pytest.mark.parametrize(
    ("tenants", "allowed", "wish", "gets"),
    [
        ("trusting", False, "true", True),
        ("trusting", False, "yes", False),
        ("trusting", False, "false", False),
        ("strict", False, "true", False),
        ("strict", True, "true", True),
    ],
)
def test_who_gets_frames_to_unknown_addresses(tenants: Any, allowed: bool, wish: str, gets: bool) -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, cluster=ClusterConfig(tenants=tenants))
    notes = {ALLOW_ANY_SENDER: "true"} if allowed else {}
    world.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team", "annotations": notes}})
    world.apply(pod("bridge", "team", annotations={FORWARD: wish}))
    assert ("unknown" in world.rows("Logical_Switch_Port")["bridge.team"]["addresses"]) is gets
    assert any(FORWARD in failure.message for failure in world.failures) is (not gets and wish != "false")


def test_a_full_subnet_has_a_successor(world: FakeCluster) -> None:
    for name, third in (("first", 1), ("second", 2)):
        small = subnet(cidrBlock=f"10.21.{third}.0/30")
        world.apply(small | {"metadata": {"name": name}})
    world.apply(pod("a", "team"), pod("b", "team"), pod("c", "team"))
    held = [world.engine.ipam.lease(f"{name}.team") for name in "abc"]
    assert [lease and lease.subnet for lease in held] == ["first", "second", None]
    assert "first" in world.failures[-1].message and "second" in world.failures[-1].message


def test_addresses_are_excluded_while_pods_run(world: FakeCluster) -> None:
    world.apply(subnet(cidrBlock="10.20.0.0/24"), pod("a", "team"))
    world.apply(subnet(cidrBlock="10.20.0.0/24", excludeIps=["10.20.0.2..10.20.0.9"]), pod("b", "team"))
    assert [lease.v4 for lease in world.engine.ipam.leases("blue")] == ["10.20.0.2", "10.20.0.10"]


def test_a_subnet_that_is_being_deleted_names_what_holds_it(world: FakeCluster) -> None:
    names = [f"p{number}" for number in range(7)]
    world.apply(subnet(cidrBlock="10.20.0.0/24"), *(pod(name, "team") for name in names))

    def ready() -> dict[str, Any]:
        conditions = msgspec.json.decode(world.get(SUBNETS, "blue").status)["conditions"]
        return next(one for one in conditions if one["type"] == "Ready")

    assert ready()["status"] == "True"
    world.delete(SUBNETS, "blue")
    assert ready()["status"] == "False"
    assert "10.20.0.2 (pods/team/p0), " in ready()["message"] and ready()["message"].endswith(" and 2 more; delete what has them")
    for name in names[:-1]:
        world.delete(PODS, name, "team")
    assert "given back: 10.20.0.8 (pods/team/p6); delete what has them" in ready()["message"]
    world.delete(PODS, names[-1], "team")
    assert world.get(SUBNETS, "blue") is None and "blue" not in world.rows("Logical_Switch")
