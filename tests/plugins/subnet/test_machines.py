"""Virtual machines: their port, addresses and IP object have the machine's name, whichever pod it runs in."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.kinds import IPS, PODS
from ovnloom.core.kube.names import MAC_ADDRESS
from ovnloom.plugins.subnet.owners import MIGRATION_JOB, VIRTUAL_MACHINES
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import default_cluster

OTHER_NODE = node("n2", "192.168.0.3")
MACHINE = {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "metadata": {"name": "db", "namespace": "lab"}}


def launcher(name: str, run: str = "run1", node: str = "n1", **extra: Any) -> dict[str, Any]:
    owner = {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "name": "db", "uid": run, "controller": True}
    return pod(name, "lab", node, ownerReferences=[owner], **extra)


def note(world: FakeCluster, name: str, key: str) -> str:
    found: str = world.get(PODS, name, "lab").metadata.annotations.get(f"ovn.kubernetes.io/{key}", "")
    return found


def test_all_has_the_name_of_the_machine(world: FakeCluster) -> None:
    world.apply(launcher("virt-launcher-db-x1"))
    port = world.rows("Logical_Switch_Port")["db.lab"]
    assert port["external_ids"]["pod"] == "lab/db" and port["options"] == {"requested-chassis": "n1"}
    assert min(port["addresses"]).split()[1] in world.rows("Address_Set")["node.n1_v4"]["addresses"]
    ip = world.get(IPS, "db.lab")
    assert (ip.spec.pod_name, ip.spec.pod_type, ip.spec.node_name) == ("db", "VirtualMachine", "n1")
    assert note(world, "virt-launcher-db-x1", "virtualmachine") == "db"
    assert world.restarted().database.transactions == world.database.transactions


def test_a_machine_has_its_address_again(world: FakeCluster) -> None:
    world.apply(MACHINE, launcher("old"))
    held = note(world, "old", "ip_address"), world.get(PODS, "old", "lab").metadata.annotations[MAC_ADDRESS]
    world.delete(PODS, "old", "lab")
    assert "db.lab" in world.rows("Logical_Switch_Port")
    world.apply(pod("other", "lab"))
    again = world.restarted()
    again.apply(launcher("new", "run2"))
    assert (note(again, "new", "ip_address"), again.get(PODS, "new", "lab").metadata.annotations[MAC_ADDRESS]) == held
    assert not again.failures


def test_a_machine_has_its_address_again_of_a_list_that_another_uses_too(world: FakeCluster) -> None:
    listed = {"annotations": {"ovn.kubernetes.io/ip_pool": "10.16.0.5,10.16.0.6"}}
    world.apply(MACHINE, pod("first", "lab", **listed))
    world.apply(launcher("old", **listed))
    assert note(world, "old", "ip_address") == "10.16.0.6"
    world.delete(PODS, "old", "lab")
    world.delete(PODS, "first", "lab")
    world.apply(launcher("new", "run2", **listed))
    assert note(world, "new", "ip_address") == "10.16.0.6" and not world.failures


def test_the_address_goes_with_the_machine(world: FakeCluster) -> None:
    world.apply(MACHINE, launcher("old"))
    world.delete(PODS, "old", "lab")
    assert world.get(IPS, "db.lab")
    world.delete(VIRTUAL_MACHINES, "db", "lab")
    assert world.get(IPS, "db.lab") is None and "db.lab" not in world.rows("Logical_Switch_Port")


def test_a_port_that_waits_for_its_machine_to_speak() -> None:
    world = default_cluster()
    world.apply(pod("web", annotations={"ovn.kubernetes.io/activation_strategy": "rarp"}))
    options = world.rows("Logical_Switch_Port")["web.default"]["options"]
    assert options == {"requested-chassis": "n1,n1", "activation-strategy": "rarp"} and not world.failures


def test_two_pods_have_the_port_while_a_machine_moves(world: FakeCluster) -> None:
    source = launcher("source", creationTimestamp="2026-01-01T00:00:00Z")
    world.apply(OTHER_NODE, source)
    held = note(world, "source", "ip_address")
    world.apply(launcher("target", node="n2", creationTimestamp="2026-01-02T00:00:00Z", annotations={MIGRATION_JOB: "job"}))
    assert not world.failures
    assert note(world, "target", "ip_address") == note(world, "source", "ip_address") == held
    port = world.rows("Logical_Switch_Port")["db.lab"]
    assert port["options"] == {"requested-chassis": "n1,n2", "activation-strategy": "rarp"}
    assert min(port["addresses"]).split()[1] in world.rows("Address_Set")["node.n1_v4"]["addresses"]
    assert world.restarted().database.transactions == world.database.transactions
    world.apply(source | {"status": {"phase": "Succeeded"}})  # it has moved
    moved = world.rows("Logical_Switch_Port")["db.lab"]
    assert moved.uuid == port.uuid and moved["addresses"] == port["addresses"] and moved["options"] == {"requested-chassis": "n2"}
    assert [len(world.rows("Address_Set")[f"node.{name}_v4"]["addresses"]) for name in ("n1", "n2")] == [0, 1]
    assert world.get(IPS, "db.lab").spec.node_name == "n2"
    world.delete(PODS, "source", "lab")
    lease = world.engine.ipam.lease("db.lab")
    assert lease and (lease.text, lease.owner.name) == (held, "target") and not world.failures


def test_a_move_that_fails_leaves_the_machine_where_it_is(world: FakeCluster) -> None:
    world.apply(OTHER_NODE, launcher("source", creationTimestamp="2026-01-01T00:00:00Z"))
    before = world.rows("Logical_Switch_Port")["db.lab"]
    world.apply(launcher("target", node="n2", creationTimestamp="2026-01-02T00:00:00Z", annotations={MIGRATION_JOB: "job"}))
    world.delete(PODS, "target", "lab")
    after = world.rows("Logical_Switch_Port")["db.lab"]
    assert (after.uuid, after["addresses"], after["options"]) == (before.uuid, before["addresses"], {"requested-chassis": "n1"})


def test_of_two_runs_the_first_has_the_port_until_its_pod_is_ending(world: FakeCluster) -> None:
    first = launcher("first", creationTimestamp="2026-01-01T00:00:00Z")
    world.apply(OTHER_NODE, first, launcher("second", "run2", "n2", creationTimestamp="2026-01-02T00:00:00Z"))
    held = note(world, "first", "ip_address")
    assert world.get(IPS, "db.lab").spec.node_name == "n1" and not note(world, "second", "ip_address")
    world.apply(MACHINE, launcher("first", deletionTimestamp="2026-01-03T00:00:00Z"))
    assert world.get(IPS, "db.lab").spec.node_name == "n2" and note(world, "second", "ip_address") == held


def test_a_pod_called_as_a_machine_does_not_take_its_port(world: FakeCluster) -> None:
    world.apply(launcher("virt-launcher-db-x1"))
    world.apply(pod("db", "lab"))
    assert "port db.lab belongs to pods/lab/virt-launcher-db-x1; one of the two needs another name" in world.failures[-1].message
    assert not note(world, "db", "ip_address") and note(world, "virt-launcher-db-x1", "ip_address")


@pytest.mark.parametrize("name", ['x" || 1 == 1 || inport == "y', "", "a b", "A", "x" * 10_000, "a/b", "é"])
def test_an_owner_that_no_machine_can_be_counts_for_nothing(world: FakeCluster, name: str) -> None:
    made = launcher("liar")
    made["metadata"]["ownerReferences"][0]["name"] = name
    world.apply(made)
    assert "liar.lab" in world.rows("Logical_Switch_Port") and note(world, "liar", "ip_address")
    assert not note(world, "liar", "virtualmachine") and world.get(IPS, "liar.lab").spec.pod_type == ""


@pytest.mark.parametrize("kind", ["VirtualMachine", ""])
def test_an_address_is_reserved_for_a_machine(world: FakeCluster, kind: str) -> None:
    spec = {"subnet": "ovn-default", "v4IpAddress": "10.16.0.77", "podType": kind}
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": "db.lab"}, "spec": spec})
    for name, run in (("first", "run1"), ("second", "run2")):
        world.apply(launcher(name, run, annotations={"ovn.kubernetes.io/port_security": "true"}))
        assert note(world, name, "ip_address") == "10.16.0.77" and not world.failures
        assert world.rows("Logical_Switch_Port")["db.lab"]["port_security"]
        world.delete(PODS, name, "lab")
    assert world.get(IPS, "db.lab")
