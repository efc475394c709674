"""The end of a full pass: what goes, what stays, and what waits for somebody's word."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, cast

import pytest

from ovnloom.core.desired.values import Contribution, Row
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NAMESPACES, PODS, Namespace
from ovnloom.core.kube.resource import Object
from ovnloom.core.ovn.keys import ParentColumn, RowKey
from ovnloom.core.ovn.ops import Insert
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.core.switches import Others, Switches, key, made, namespace, switches


def full(count: int, *classes: Any) -> FakeCluster:
    world, _ = made(*(classes or (Switches,)))
    for n in range(count):
        world.put(namespace(f"n{n}"))
    world.settle()
    return world


def bereft(world: FakeCluster, keep: int) -> FakeCluster:
    """Another process that finds only the first *keep* namespaces: the others are gone, and nobody saw them go."""
    for n in range(keep, len(world.caches["namespaces"])):
        world.remove(NAMESPACES, f"n{n}")  # this process does no step any more
    return world.restarted()


def asked(world: FakeCluster) -> str:
    [failure] = [f for f in world.failures if f.reason == "DeletionsHeld"]
    [digest] = re.findall(r"ovnloom approve ([0-9a-f]{12})$", failure.message)
    return str(digest)


def test_a_pass_that_would_delete_much_asks_first() -> None:
    again = bereft(full(100), 40)
    assert len(switches(again)) == 100
    [failure] = again.failures
    assert failure.message.startswith("60 of our 100 rows in the northbound database belong to nothing in this cluster (60 Logical_Switch)")
    digest = asked(again)
    again.apply(namespace("new"))  # the rest goes on
    again.delete(NAMESPACES, "n0")
    assert len(switches(again)) == 100 and "new" in switches(again) and "n0" not in switches(again)
    for wrong in ("", "0" * 12):
        again.engine.approve(wrong)
        again.settle()
        assert len(switches(again)) == 100
    again.engine.approve(digest)
    again.settle()
    assert switches(again) == {*(f"n{n}" for n in range(1, 40)), "new"}
    assert not again.engine.orphan_cleanup.awaiting_approval


def test_an_approval_is_of_exactly_these_rows_and_for_one_time() -> None:
    world = full(100)
    digest = asked(bereft(world, 40))
    assert asked(world.restarted()) == digest  # whoever leads next asks the same
    approved = FakeCluster(*world.plugins.plugins, database=world.database)
    approved.engine.approve(digest)  # before the pass is complete
    for n in range(40):
        approved.put(namespace(f"n{n}"))
    approved.settle()
    assert len(switches(approved)) == 40 and not approved.failures

    world = full(100)
    again = bereft(world, 30)
    again.engine.approve(digest)
    again.settle()
    assert len(switches(again)) == 100 and asked(again) != digest


def test_a_row_that_is_wanted_again_survives_its_approval() -> None:
    again = bereft(full(100), 40)
    again.apply(namespace("n99"))
    again.engine.approve(asked(again))
    again.settle()
    assert switches(again) == {*(f"n{n}" for n in range(40)), "n99"}


def test_few_rows_and_a_small_share_go_unasked() -> None:
    assert len(switches(bereft(full(60), 10))) == 10  # 50 rows
    assert len(switches(bereft(full(300), 240))) == 240  # 20 %
    assert len(switches(bereft(full(300), 239))) == 300


def test_a_disabled_plugin_is_reason_enough() -> None:
    world = full(100, Switches, Others)
    again = world.restarted(Switches)
    assert len(switches(again)) == 100 and not again.failures


def test_pods_whose_page_in_the_ledger_outlived_them_are_known_to_be_gone() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.put({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "status": {"addresses": [
        {"type": "InternalIP", "address": "192.168.0.2"}]}})  # fmt: skip
    for n in range(80):
        world.put(pod(f"p{n}"))
    world.settle()
    assert sum(".default" in name for name in world.rows("Logical_Switch_Port")) == 80
    for n in range(80):
        world.remove(PODS, f"p{n}", "default")
    again = world.restarted()
    assert not again.failures
    assert not [name for name in again.rows("Logical_Switch_Port") if ".default" in name]

    for n in range(80):
        again.put(pod(f"p{n}"))
    again.settle()
    for n in range(80):
        again.remove(PODS, f"p{n}", "default")
        again.caches["ips.kubeovn.io"].remove(key("")._replace(resource="ips.kubeovn.io", name=f"p{n}.default"))
    last = again.restarted()  # an older copy of the API server's database: no pod, and no page either
    assert sum(".default" in name for name in last.rows("Logical_Switch_Port")) == 80
    assert asked(last)


def addresses(world: FakeCluster) -> dict[str, str]:
    """Of pods' ports, by name."""
    ports = {name: row for name, row in world.rows("Logical_Switch_Port").items() if ".default" in name}
    return {name: text.split()[1] for name, row in ports.items() for text in cast("frozenset[str]", row["addresses"])}


def few_addresses(pods: int) -> FakeCluster:
    """A Subnet with room for 80 pods."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.put({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "status": {"addresses": [
        {"type": "InternalIP", "address": "192.168.0.2"}]}})  # fmt: skip
    spec = {"cidrBlock": "10.77.0.0/25", "gateway": "10.77.0.1", "excludeIps": ["10.77.0.82..10.77.0.126"], "namespaces": ["default"]}
    world.put({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "small"}, "spec": spec})
    world.put(namespace("default"))
    world.settle()
    for n in range(pods):
        world.put(pod(f"p{n}"))
    world.settle()
    return world


def test_addresses_of_ports_that_are_held_are_nobody_elses() -> None:
    """An older copy of the API server's database knows neither the pods nor their pages, but they run."""
    world = few_addresses(70)
    held = addresses(world)
    for n in range(70):
        world.remove(PODS, f"p{n}", "default")
        world.caches["ips.kubeovn.io"].remove(key("")._replace(resource="ips.kubeovn.io", name=f"p{n}.default"))
    for n in range(12):
        world.put(pod(f"new{n}"))
    again = world.restarted()
    assert asked(again)
    there = addresses(again)
    assert there.items() >= held.items() and len(there) == 80 == len(set(there.values()))
    assert sum("no free IPv4 address" in f.message for f in again.failures) == 2
    again.engine.approve(asked(again))
    again.settle()
    assert sorted(addresses(again)) == sorted(f"new{n}.default" for n in range(12))
    assert not again.engine.address_claims.ports_without_object


def test_addresses_of_ports_that_go_unasked_are_free_again() -> None:
    world = few_addresses(30)
    for n in range(30):
        world.remove(PODS, f"p{n}", "default")
        world.caches["ips.kubeovn.io"].remove(key("")._replace(resource="ips.kubeovn.io", name=f"p{n}.default"))
    world.put(pod("new"))
    again = world.restarted()
    assert not again.engine.address_claims.ports_without_object
    assert [lease.port for lease in again.engine.ipam.leases("small")] == ["new.default"]
    for n in range(79):
        again.put(pod(f"late{n}"))
    again.settle()
    assert len(set(addresses(again).values())) == 80
    again.remove(PODS, "new", "default")
    again.put(pod("last"))
    again.settle()
    assert sorted(addresses(again)) == sorted(["last.default", *(f"late{n}.default" for n in range(79))])


def test_foreign_rows_are_never_ours_to_delete() -> None:
    world = full(3)
    foreign = [
        {"name": "by-hand"},
        {"name": "neutron-1f6a", "external_ids": {"neutron:network_name": "net", "neutron:revision_number": "3"}},
        {"name": "like-ours", "external_ids": {"vendor": "somebody", "owner": "switches"}},
    ]
    for n, columns in enumerate(foreign):
        world.external_write(Insert("Logical_Switch", f"00000000-0000-0000-0000-0000000000f{n}", columns))
    before = {name: dict(row) for name, row in world.rows("Logical_Switch").items() if not name.startswith("n") or "-" in name}
    again = bereft(world, 1)
    assert switches(again) == {"n0", *(c["name"] for c in foreign)}  # type: ignore[misc]
    assert {name: dict(row) for name, row in again.rows("Logical_Switch").items() if name != "n0"} == before
    row = again.database.replica.by_key(RowKey("Logical_Switch", "neutron-1f6a"))
    assert row == "00000000-0000-0000-0000-0000000000f1"


class Ports(Switches):
    """A port for each Namespace, with its labels in a set and in a map."""

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        yield from super().desired_state(obj)
        if isinstance(obj, Namespace) and obj.metadata.name == "new":
            labels = dict(obj.metadata.labels)
            columns: dict[str, Any] = {"port_security": frozenset(labels), "options": labels} if labels else {}
            yield Row("Logical_Switch_Port", {"name": "port", **columns}, ParentColumn(RowKey("Logical_Switch", "new"), "ports"))


@pytest.mark.parametrize("reason", ["DeletionsHeld", "PluginNotInstalled"])
def test_an_owner_removes_its_own_elements_while_those_of_others_stay(reason: str) -> None:
    world = bereft(full(100, Ports), 40) if reason == "DeletionsHeld" else FakeCluster(Ports, database=full(1, Others).database)
    world.apply(namespace("new", a="1", b="2"))
    assert [failure.reason for failure in world.failures] == [reason]
    for removed, labels in (("b", {"a": "1"}), ("a", {})):
        world.apply(namespace("new") | {"metadata": {"name": "new", "labels": {removed: None}}})
        port = world.rows("Logical_Switch_Port")["port"]
        assert (set(port.get("port_security", ())), port.get("options", {})) == (set(labels), labels)
    assert not world.engine.store.superseded
