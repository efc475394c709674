"""A Subnet gets a block without the addresses that are in use."""

from __future__ import annotations

import re
from typing import Any

import pytest

from ovnloom.plugins.subnet.renumbering import RENUMBERED
from ovnloom.plugins.vip.model import VIPS
from ovnloom.sdk import IPS, PODS, SUBNETS, Subnet
from ovnloom.sdk.laws.manifests import exported
from ovnloom.sdk.laws.state import Fact, differences, node_facts, objects_in, row_facts
from ovnloom.sdk.names import CIDR, GATEWAY, IP_ADDRESS, IP_FAMILY, MAC_ADDRESS, ROUTES, in_ovn
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import FakeCluster, pod
from tests.conventions.test_plugins import PLUGINS, installed
from tests.copies import default_cluster
from tests.plugins.underlay.objects import in_network, network, vlan
from tests.thorough import sample

OLD, NEW = "10.20.0.0/24,fd00:20::/112", "10.21.0.0/25,fd00:21::/120"
OLD_GATEWAYS, NEW_GATEWAYS = {"10.20.0.1/24", "fd00:20::1/112"}, {"10.21.0.1/25", "fd00:21::1/120"}


def manifest(kind: str, name: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def subnet(cidr: str, name: str = "web", **spec: Any) -> dict[str, Any]:
    return manifest("Subnet", name, cidrBlock=cidr, **spec)


@pytest.fixture
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(subnet(OLD, namespaces=["shop"]), pod("old", "shop"))
    return made


def told(cluster: FakeCluster, name: str) -> list[str | None]:
    annotations = cluster.get(PODS, name, "shop").metadata.annotations
    return [annotations.get(key) for key in (IP_ADDRESS, CIDR, GATEWAY)]


def gateways(cluster: FakeCluster) -> Any:
    return cluster.rows("Logical_Router_Port")["ovn-cluster-web"]["networks"]


def status(cluster: FakeCluster, name: str = "web") -> Any:
    return plain(cluster.get(SUBNETS, name))["status"]


def holders(cluster: FakeCluster) -> list[str]:
    [ready] = [condition for condition in status(cluster)["conditions"] if condition["type"] == "Ready"]
    assert ready["status"] == "True"
    return re.findall(r"\S+ \([a-z]\S+\)", ready.get("message", ""))


@pytest.mark.parametrize("interruption", ["none", "edit while stopped", "restart", "replace", "invalid edit", "rebuild"])
def test_the_former_block_stays_until_its_last_pod_is_gone(cluster: FakeCluster, interruption: str) -> None:
    cluster.apply(pod("older", "shop"))
    before = told(cluster, "old")
    review = cluster.review(subnet(NEW))
    assert not review.refused and "10.20.0.0/24 stays in use" in review.warnings[0]
    cluster.put(subnet(NEW))
    if interruption != "edit while stopped":
        cluster.settle()
    if interruption == "replace":
        bare: dict[str, Any] = {"annotations": {}, "finalizers": []}
        cluster.put(subnet(NEW), complete=lambda held: {**subnet(NEW, namespaces=["shop"]), "metadata": held["metadata"] | bare})
    elif interruption == "invalid edit":
        cluster.put(subnet("10.21.0.0/33"))
        cluster = cluster.restarted()
    elif interruption == "rebuild":
        cluster.database = type(cluster.database)()
        cluster = cluster.restarted()
    elif interruption != "none":
        cluster = cluster.restarted()
        assert interruption != "restart" or not (cluster.units or cluster.writes)
    cluster.apply(pod("new", "shop"))
    assert told(cluster, "old") == before
    assert told(cluster, "new") == ["10.21.0.2,fd00:21::2", NEW, "10.21.0.1,fd00:21::1"]
    assert gateways(cluster) == OLD_GATEWAYS | NEW_GATEWAYS
    assert bool(cluster.failures) == (interruption == "invalid edit")

    cluster.apply(subnet(NEW))
    cluster.delete(PODS, "older", "shop")
    assert holders(cluster) == ["10.20.0.2 (pods/shop/old)", "fd00:20::2 (pods/shop/old)"]
    note = "keeps 10.20.0.0/24 until its addresses in use (1) are given back: 10.20.0.2 (pods/shop/old)"
    assert note in str(cluster.ask("explain", SUBNETS, "web"))
    cluster.delete(PODS, "old", "shop")
    assert not holders(cluster) and "10.20." not in str([plain(cluster.get(SUBNETS, "web")), row_facts(cluster.database.replica)])


def test_a_pod_that_was_deleted_while_no_controller_ran_keeps_nothing(cluster: FakeCluster) -> None:
    cluster.apply(subnet(NEW))
    cluster.remove(PODS, "old", "shop")
    assert gateways(cluster.restarted()) == NEW_GATEWAYS


def test_the_edit_is_taken_back_and_then_a_third_block_is_chosen(cluster: FakeCluster) -> None:
    cluster.apply(subnet(NEW))
    cluster.apply(pod("new", "shop"))
    assert "spec.gateway: pods that run send to 10.20.0.1" in cluster.refused(subnet(OLD, gateway="10.20.0.9"))[0]
    assert not cluster.refused(subnet(OLD))
    cluster.apply(subnet(OLD))
    cluster.apply(pod("back", "shop"))
    assert told(cluster, "back")[0] == "10.20.0.3,fd00:20::3" and holders(cluster)[0] == "10.21.0.2 (pods/shop/new)"
    cluster.apply(subnet("10.22.0.0/24,fd00:20::/112"))
    assert gateways(cluster) == OLD_GATEWAYS | NEW_GATEWAYS | {"10.22.0.1/24"}
    assert told(cluster, "new")[1] == NEW and told(cluster, "old")[1] == OLD and not cluster.failures


def test_a_gateway_that_its_author_wrote_does_not_move_by_itself(cluster: FakeCluster) -> None:
    cluster.apply(subnet("10.30.0.0/24", "own", gateway="10.30.0.9"))
    assert "spec.gateway: 10.30.0.9 is not in spec.cidrBlock" in cluster.refused(subnet("10.31.0.0/24", "own"))[0]


def test_nobody_else_gets_the_former_block(cluster: FakeCluster) -> None:
    cluster.apply(subnet(NEW))
    late = subnet("10.20.0.128/25", "late")
    assert "overlaps 10.20.0.0/24, in which Subnet web still has addresses" in cluster.refused(late)[0]
    cluster.apply(late)
    cluster = cluster.restarted()
    assert "late" not in cluster.rows("Logical_Switch")
    cluster.delete(PODS, "old", "shop")
    assert "late" in cluster.rows("Logical_Switch")


def test_a_block_shrinks(cluster: FakeCluster) -> None:
    cluster.apply(pod("far", "shop", annotations={IP_ADDRESS: "10.20.0.127"}))
    assert (
        "10.20.0.127 would be an end of 10.20.0.0/25, but pods/shop/far has it" in cluster.refused(subnet("10.20.0.0/25,fd00:20::/112"))[0]
    )
    cluster.apply(subnet("10.20.0.0/26,fd00:20::/112"))
    cluster = cluster.restarted()
    assert holders(cluster) == ["10.20.0.127 (pods/shop/far)"] and told(cluster, "far")[1] == OLD
    cluster.delete(PODS, "far", "shop")
    assert gateways(cluster) == {"10.20.0.1/26", "fd00:20::1/112"} and not cluster.failures


def test_a_family_is_dropped_when_no_pod_has_it(cluster: FakeCluster) -> None:
    [message] = cluster.refused(subnet("10.21.0.0/24"))
    assert "fd00:20::2 (pod shop/old)" in message and IP_FAMILY in message
    cluster.apply(pod("new", "shop", annotations={IP_FAMILY: "ipv4"}))
    cluster.delete(PODS, "old", "shop")
    cluster.apply(subnet("10.21.0.0/24"))
    assert gateways(cluster) == {"10.20.0.1/24", "10.21.0.1/24"} and not cluster.failures


def test_the_successor_in_a_stateful_set_is_in_the_new_block(cluster: FakeCluster) -> None:
    meta = {"name": "db", "namespace": "shop", "uid": "db"}
    member: Any = pod("db-0", "shop")
    member["metadata"]["ownerReferences"] = [
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "db", "controller": True}
    ]
    cluster.apply({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": meta, "spec": {"replicas": 1}}, member)
    mac = cluster.get(PODS, "db-0", "shop").metadata.annotations[MAC_ADDRESS]
    cluster.apply(subnet("10.21.0.0/24,fd00:20::/112"))
    cluster.delete(PODS, "old", "shop")
    cluster.delete(PODS, "db-0", "shop")
    cluster = cluster.restarted()
    assert holders(cluster) == ["10.20.0.3 (ips.kubeovn.io/db-0.shop)"]
    cluster.apply(member)
    assert told(cluster, "db-0")[0] == "10.21.0.2,fd00:20::3" and not holders(cluster)
    assert cluster.get(PODS, "db-0", "shop").metadata.annotations[MAC_ADDRESS] == mac


def test_fixed_addresses_of_the_former_block_are_given_while_it_lasts(cluster: FakeCluster) -> None:
    annotations = {IP_ADDRESS: "10.20.0.9", ROUTES: '[{"dst": "192.168.0.0/16", "gw": "10.20.0.8"}]'}
    cluster.apply(subnet(NEW))
    cluster.apply(pod("fixed", "shop", annotations=annotations))
    assert told(cluster, "fixed") == ["10.20.0.9,fd00:21::2", "10.20.0.0/24,fd00:21::/120", "10.20.0.1,fd00:21::1"]
    assert "is a gateway of subnet web" in str(cluster.review(pod("thief", "shop", annotations={IP_ADDRESS: "10.20.0.1"})))
    for name in ("old", "fixed"):
        cluster.delete(PODS, name, "shop")
    cluster.apply(pod("fixed", "shop", annotations=annotations))
    assert "10.20.0.9 is not an address of subnet web" in cluster.failures[-1].message


def test_vips_and_reservations_keep_their_addresses_until_they_are_changed(cluster: FakeCluster) -> None:
    fixed, free = manifest("Vip", "fixed", subnet="web", v4ip="10.20.0.7"), manifest("Vip", "free", subnet="web")
    cluster.apply(subnet(OLD, vips=["10.20.0.9"]), fixed, free, manifest("IP", "later.shop", subnet="web", v4IpAddress="10.20.0.8"))
    cluster.apply(subnet("10.21.0.0/24,fd00:20::/112"))
    cluster.delete(PODS, "old", "shop")
    cluster = cluster.restarted()
    assert [holder.split()[0] for holder in holders(cluster)] == ["10.20.0.3", "10.20.0.7", "10.20.0.8", "10.20.0.9"]
    cluster.apply(manifest("Vip", "fixed", v4ip="10.21.0.7"), manifest("Subnet", "web", vips=["10.21.0.9"]))
    cluster.delete(VIPS, "free")
    cluster.delete(IPS, "later.shop")
    assert not holders(cluster) and not cluster.failures


@pytest.mark.parametrize("before, after", [({"ips": ["10.20.0.16/28"]}, {"ips": ["10.21.0.16/28"]}), ({"ipCount": 1}, {})])
def test_a_pool_follows(before: dict[str, Any], after: dict[str, Any]) -> None:
    cluster = default_cluster()
    cluster.apply(subnet("10.20.0.0/24", namespaces=["shop"]), manifest("IPPool", "team", subnet="web", namespaces=["shop"], **before))
    cluster.apply(pod("old", "shop"))
    cluster.apply(subnet("10.21.0.0/24"))
    assert not after or "new pods wait for addresses of 10.21.0.0/24; add some" in cluster.failures[-1].message
    cluster.failures.clear()
    cluster.apply(manifest("IPPool", "team", **after), pod("new", "shop"))
    for controller in (cluster, cluster.restarted()):
        assert [str(told(controller, name)[0])[:6] for name in ("old", "new")] == ["10.20.", "10.21."] and not controller.failures


def test_each_pod_gets_the_dhcp_options_of_its_block() -> None:
    cluster = installed("dhcp").cluster(subnet(OLD, namespaces=["shop"], enableDHCP=True), pod("old", "shop"))
    cluster.apply(subnet(NEW))
    cluster.apply(pod("new", "shop"))
    facts = row_facts(cluster.database.replica)
    for name, block, router in (("old", "10.20.0.0/24", "10.20.0.1"), ("new", "10.21.0.0/25", "10.21.0.1")):
        assert Fact(f"Logical_Switch_Port `{name}.shop`", f"dhcpv4_options=web||{block}") in facts
        assert Fact(f"DHCP_Options `web||{block}`", f"options:router={router}") in facts


def test_pods_on_a_vlan_keep_the_external_gateway_of_their_block() -> None:
    cluster = default_cluster()
    cluster.apply(in_network("n1", "192.168.0.2"), network(), vlan("office", 10))
    cluster.apply(subnet("10.20.0.0/24", gateway="10.20.0.254", vlan="office", namespaces=["shop"]))
    cluster.apply(pod("old", "shop"))
    assert not cluster.failures
    moved = subnet("10.21.0.0/24", gateway="10.21.0.254")
    [message] = cluster.refused(subnet("10.21.0.0/24", gateway="10.21.0.254", u2oInterconnection=True))
    assert "10.20.0.1 (pods/shop/old)" in message and "create a second Subnet" in message
    cluster.put(moved)
    cluster = cluster.restarted()
    cluster.apply(pod("new", "shop"))
    assert [told(cluster, name)[2] for name in ("old", "new")] == ["10.20.0.254", "10.21.0.254"]
    assert not cluster.restarted().units and cluster.refused(manifest("Subnet", "web", u2oInterconnection=True))


def test_an_external_subnet_keeps_the_public_addresses() -> None:
    plugin = installed("nat")
    cluster = plugin.cluster(*plugin.example)
    before = row_facts(cluster.database.replica)
    cluster.put(subnet("10.21.0.0/24", "external", gateway="10.21.0.254"))
    stopped = cluster.restarted()
    cluster.settle()
    for controller in (cluster, stopped):
        assert "has an external address there" in status(controller, "external")["conditions"][0]["message"]
        assert not differences(before, row_facts(controller.database.replica))


# The rows of interconnect list all blocks at once. In the examples of the other two, an author's route or one Pod's row names the block.
WITHOUT_TWINS = ("interconnect", "dhcp", "vpc")
OF_A_POD = "dhcpv4_options="  # a Pod stays in its block


@pytest.mark.parametrize("name", sample(PLUGINS, "acl", "egressgateway", "gateway", "nat", "natgateway"))
def test_every_plugin_serves_both_blocks(name: str) -> None:
    plugin = installed(name)
    for stored in plugin.cluster(*plugin.example).caches[SUBNETS.resource].all():
        assert isinstance(stored, Subnet)
        if not stored.spec.vlan and in_ovn(stored.spec.provider) and stored.metadata.name != "join":
            renumber_and_revert(name, stored)


def renumber_and_revert(plugin_name: str, original: Subnet) -> None:
    plugin, name = installed(plugin_name), original.metadata.name
    is_of_a_tenant = name.startswith("t-")
    prefix = "10.203.0" if is_of_a_tenant else "10.199.0"  # only tenants may use the blocks of their class
    agent = plugin.scenario().agent
    cluster = plugin.cluster(*plugin.example, manifest("IP", "stays.default", subnet=name))

    def facts() -> set[Fact]:
        return row_facts(cluster.database.replica) | node_facts(agent, objects_in(cluster.caches))

    def twin(text: str) -> str:
        return text.replace(old, new).replace(original.gateways[original.blocks[0]], f"{prefix}.1")

    def renumber(block: str, gateway: str) -> None:
        """Edits the Subnet, or the tenant's network for which it was made."""
        if is_of_a_tenant:
            [network] = [one for one in plugin.example if one.get("spec", {}).get("cidrBlock") == old]
            cluster.apply({**network, "spec": {**network["spec"], "cidrBlock": block}})
        else:
            cluster.apply(subnet(block, name, gateway=gateway))

    old, new = str(original.blocks[0]), f"{prefix}.0/{original.blocks[0].prefix}"
    before, cluster.failures = facts(), []
    renumber(twin(original.spec.cidr_block), twin(original.spec.gateway))
    assert not [failure for failure in cluster.failures if "is being renumbered" not in failure.message]
    of_old_block = {fact for fact in before if old in fact.place + fact.text}
    of_new_block = {Fact(twin(fact.place), twin(fact.text)) for fact in of_old_block if not fact.text.startswith(OF_A_POD)}
    assert plugin_name == "interconnect" or not of_old_block - facts()
    assert plugin_name in WITHOUT_TWINS or not of_new_block - facts()
    cluster = cluster.restarted()
    assert not cluster.units
    renumber(original.spec.cidr_block, original.spec.gateway)
    assert not differences(before, facts())


def test_a_restore_keeps_the_addresses_in_the_former_block(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vip", "front", subnet="web"))
    cluster.apply(subnet(NEW))
    empty = default_cluster()
    empty.apply(pod("shifts-the-uids"))
    for kind, name, namespace in ((SUBNETS, "web", ""), (VIPS, "front", ""), (PODS, "old", "shop")):
        stored = plain(cluster.get(kind, name, namespace))
        empty.apply(exported({"apiVersion": kind.api_version, "kind": kind.kind, **stored}))
    assert empty.get(IPS, "old.shop").addresses[0].startswith("10.21.0."), "a new Pod has no reason to keep the block alive"
    assert f"kubectl annotate subnet web {RENUMBERED}-" in str(status(empty))

    empty.apply({**subnet(NEW), "metadata": {"name": "web", "annotations": {RENUMBERED: None}}})
    cluster.delete(PODS, "old", "shop")
    assert holders(empty) == holders(cluster) != []
    empty.delete(VIPS, "front")
    assert gateways(empty) == NEW_GATEWAYS
    assert RENUMBERED not in empty.get(SUBNETS, "web").metadata.annotations


def test_the_author_hears_what_renumbering_join_ends(cluster: FakeCluster) -> None:
    assert "such as those to NodePorts" in "".join(cluster.review(subnet("100.66.0.0/16", "join")).warnings)
    assert "NodePorts" not in "".join(cluster.review(subnet(NEW)).warnings)
