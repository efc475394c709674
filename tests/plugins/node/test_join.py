"""The Subnet ``join``, through which pods reach nodes and everything outside, when somebody edits it."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.kinds import NODES, PODS, SUBNETS
from ovnloom.sdk.names import JOIN_ADDRESSES
from ovnloom.sdk.testing import FakeCluster, node, pod

PREFIX = "ovn.kubernetes.io/"


def subnet(name: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}


def default_routes(world: FakeCluster) -> set[tuple[str, str, str]]:
    """Table, block and next hop."""
    rows = world.rows("Logical_Router_Static_Route").values()
    return {(str(row["route_table"]), str(row["ip_prefix"]), str(row["nexthop"])) for row in rows if str(row["ip_prefix"]).endswith("/0")}


def annotations(world: FakeCluster, name: str) -> dict[str, str]:
    found = world.get(NODES, name).metadata.annotations
    return {key.removeprefix(PREFIX): found[key] for key in (PREFIX + "cidr", PREFIX + "gateway", PREFIX + "ip_address")}


REFUSED = {
    "a gateway outside": {"gateway": "100.65.0.1"},
    "a letter": {"gateway": "100.64.0.l"},
    "the block of pods": {"cidrBlock": "10.16.0.0/16", "gateway": "10.16.0.1"},
    "no block": {"cidrBlock": "100.64.0.0/33"},
}


@pytest.mark.parametrize("case", REFUSED)
def test_a_refused_edit_changes_nothing(world: FakeCluster, case: str) -> None:
    before = annotations(world, "n1")
    assert before == {"cidr": "100.64.0.0/16", "gateway": "100.64.0.1", "ip_address": "100.64.0.2"}
    world.apply(subnet("join", **REFUSED[case]))
    assert world.failures[-1].message.startswith("spec.")
    for cluster in (world, world.restarted()):
        assert default_routes(cluster) == {("", "0.0.0.0/0", "100.64.0.1")}
        assert annotations(cluster, "n1") == before
        cluster.apply(node("n2", "192.168.0.3"))
        assert annotations(cluster, "n2") == before | {"ip_address": "100.64.0.3"}


def test_an_edit_while_no_controller_runs_changes_nothing_either(world: FakeCluster) -> None:
    world.put(subnet("join", gateway="100.64.0.l"))
    cluster = world.restarted()
    assert default_routes(cluster) == {("", "0.0.0.0/0", "100.64.0.1")}
    assert annotations(cluster, "n1")["gateway"] == "100.64.0.1"
    cluster.apply(subnet("join", gateway="100.64.0.9"))
    assert default_routes(cluster) == {("", "0.0.0.0/0", "100.64.0.9")}
    assert annotations(cluster, "n1")["gateway"] == "100.64.0.9"


def test_pods_keep_the_gateway_of_a_subnet_with_a_refused_edit(world: FakeCluster) -> None:
    world.apply(pod("old"), subnet("ovn-default", gateway="10.17.0.1"), pod("new"))
    assert world.get(SUBNETS, "ovn-default").spec.gateway == "10.17.0.1"
    for name in ("old", "new"):
        assert world.get(PODS, name, "default").metadata.annotations[PREFIX + "gateway"] == "10.16.0.1"


def report(world: FakeCluster, *addresses: str) -> None:
    """Does what the agent of n1 does when its port has these addresses."""
    world.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1", "annotations": {JOIN_ADDRESSES: ",".join(addresses)}}})


def port_addresses(world: FakeCluster, name: str = "n1") -> list[str]:
    [addresses] = world.rows("Logical_Switch_Port")[f"node-{name}"]["addresses"]
    return str(addresses).split()[1:]


@pytest.mark.parametrize("interruption", ["none", "edit while stopped", "restart"])
def test_a_node_has_both_addresses_until_its_agent_has_the_new_one(world: FakeCluster, interruption: str) -> None:
    report(world, "100.64.0.2")
    mac, moved = world.get(NODES, "n1").metadata.annotations[PREFIX + "mac_address"], subnet("join", cidrBlock="100.70.0.0/16")
    assert not world.refused(moved)
    world.put(moved)
    if interruption != "edit while stopped":
        world.settle()
    if interruption != "none":
        world = world.restarted()
    assert interruption != "restart" or not (world.units or world.writes)
    assert annotations(world, "n1") == {"cidr": "100.70.0.0/16", "gateway": "100.70.0.1", "ip_address": "100.70.0.2"}
    assert port_addresses(world) == ["100.70.0.2", "100.64.0.2"]
    assert world.rows("Logical_Router_Port")["ovn-cluster-join"]["networks"] == {"100.70.0.1/16", "100.64.0.1/16"}
    assert b"100.64.0.2 (nodes/n1)" in bytes(world.get(SUBNETS, "join").status)
    report(world, "100.70.0.2")
    assert world.rows("Logical_Switch_Port")["node-n1"]["addresses"] == {f"{mac} 100.70.0.2"}
    assert "100.64." not in str([world.rows(table) for table in world.database.replica.tables])
    assert not world.failures


def test_a_node_without_an_agent_does_not_keep_the_former_block(world: FakeCluster) -> None:
    world.apply(subnet("join", cidrBlock="100.70.0.0/16"))
    assert port_addresses(world) == ["100.70.0.2"]
    assert world.rows("Logical_Router_Port")["ovn-cluster-join"]["networks"] == {"100.70.0.1/16"}


def test_the_edit_is_taken_back_while_the_agent_is_down(world: FakeCluster) -> None:
    report(world, "100.64.0.2")
    world.apply(subnet("join", cidrBlock="100.70.0.0/16"))
    world.apply(subnet("join", cidrBlock="100.64.0.0/16"))
    assert port_addresses(world) == ["100.64.0.3", "100.64.0.2"]
    report(world, "100.64.0.3")
    assert port_addresses(world) == ["100.64.0.3"] and not world.failures


def test_only_the_family_that_changes_is_renumbered(world: FakeCluster) -> None:
    world.apply(subnet("join", cidrBlock="100.64.0.0/16,fd00:64::/112"))
    report(world, "100.64.0.2", "fd00:64::2")
    world.apply(subnet("join", cidrBlock="100.64.0.0/16,fd00:70::/112"))
    assert port_addresses(world) == ["100.64.0.2", "fd00:70::2", "fd00:64::2"]
    assert "(node n1); keep a block" in world.refused(subnet("join", cidrBlock="100.64.0.0/16"))[0]


def test_a_node_that_reports_the_address_of_another_does_not_get_it(world: FakeCluster) -> None:
    world.apply(node("n2", "192.168.0.3"))
    report(world, "100.64.0.3", "nonsense")
    for cluster in (world, world.restarted()):
        assert (port_addresses(cluster), port_addresses(cluster, "n2")) == (["100.64.0.2"], ["100.64.0.3"])


def test_a_larger_block_is_accepted(world: FakeCluster) -> None:
    world.apply(subnet("join", cidrBlock="100.64.0.0/15"))
    assert not world.failures
    assert annotations(world, "n1") == {"cidr": "100.64.0.0/15", "gateway": "100.64.0.1", "ip_address": "100.64.0.2"}


@pytest.mark.parametrize("runs", [True, False])
def test_nodes_get_an_address_of_a_second_family(world: FakeCluster, runs: bool) -> None:
    """*runs*: whether the controller runs while somebody edits the Subnet."""
    world.apply(node("n2", "192.168.0.3"))
    world.put(subnet("join", cidrBlock="100.64.0.0/16,fd00:100:64::/112"))
    if runs:
        world.settle()
    cluster = world if runs else world.restarted()
    cluster.apply(node("n3", "192.168.0.4"))
    assert not cluster.failures
    held = {name: annotations(cluster, name)["ip_address"].split(",") for name in ("n1", "n2", "n3")}
    assert [v4 for v4, _ in held.values()] == ["100.64.0.2", "100.64.0.3", "100.64.0.4"]
    assert {v6 for _, v6 in held.values()} == {"fd00:100:64::2", "fd00:100:64::3", "fd00:100:64::4"}
    assert annotations(cluster, "n1")["gateway"] == "100.64.0.1,fd00:100:64::1"
    [port] = cluster.rows("Logical_Switch_Port")["node-n1"]["addresses"]
    assert str(port).split()[1:] == held["n1"]
    again = cluster.restarted()
    assert {name: annotations(again, name)["ip_address"].split(",") for name in held} == held and not again.units


def test_a_node_keeps_its_address_if_there_is_none_of_the_second_family(world: FakeCluster) -> None:
    world.apply(node("n2", "192.168.0.3"), subnet("join", cidrBlock="100.64.0.0/16,fd00:100:64::/126"))
    assert "subnet join has no free IPv6 address; make it larger" in world.failures[-1].message
    assert [annotations(world, name)["ip_address"].partition(",")[0] for name in ("n1", "n2")] == ["100.64.0.2", "100.64.0.3"]
    assert {"node-n1", "node-n2"} <= world.rows("Logical_Switch_Port").keys()
    world.apply(subnet("join", cidrBlock="100.64.0.0/16,fd00:100:64::/112"))
    assert all("," in annotations(world, name)["ip_address"] for name in ("n1", "n2"))
