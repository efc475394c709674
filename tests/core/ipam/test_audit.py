"""Each finding of the audit, from a cluster in which just that is wrong; and none from one in which nothing is."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest

from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.cli.ipam.audit import Audit, Auditor
from ovnloom.core.ipam.ports import ports
from ovnloom.core.kube.kinds import IPS, PODS
from ovnloom.core.ovn.ops import Delete, Insert, Mutate, Update
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.names import JOIN_ADDRESSES
from ovnloom.sdk.simulation.dry_run import DryRun
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.conftest import NODE

PORT = "00000000-0000-0000-0000-00000000000"
NOTE = "ovn.kubernetes.io/"


@pytest.fixture
def world() -> FakeCluster:
    """A node and the pods a and b."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(NODE, pod("a"), pod("b"))
    return world


def auditor(world: FakeCluster) -> Auditor:
    """As the command makes it: a fresh engine over what the API server and the database have now."""
    fresh = DryRun(world.plugins, list(world.kinds.values()), world.database)
    for name, cache in world.caches.items():
        for obj in cache.all():
            fresh.caches[name].upsert(obj)
    fresh.engine.mark_all()
    found = ports(fresh.database.replica)
    return Auditor(DryRunResult(fresh, known=True).live, found, fresh.engine.ipam)


def audit(world: FakeCluster) -> Audit:
    return auditor(world).audit()


def only(world: FakeCluster) -> str:
    """The message of the only finding, with its kind."""
    findings = audit(world).findings
    assert len(findings) == 1, findings
    return f"{findings[0].kind}: {findings[0].message}"


def address(world: FakeCluster, name: str) -> str:
    found: str = world.get(PODS, name, "default").metadata.annotations[NOTE + "ip_address"]
    return found


def annotate(world: FakeCluster, name: str, notes: Mapping[str, Any]) -> None:
    world.put({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "default", "annotations": notes}})


def plug(world: FakeCluster, name: str, addresses: str, **ids: str) -> None:
    """A port on ovn-default that somebody made by hand."""
    switch = next(u for u, row in world.database.replica.table("Logical_Switch").items() if row["name"] == "ovn-default")
    columns = {"name": name, "addresses": frozenset([f"02:00:00:00:00:99 {addresses}"]), "external_ids": ids}
    uuid = PORT + "1"
    insert = Insert("Logical_Switch_Port", uuid, columns)  # type: ignore[arg-type]  # a mapping of a set is a value
    world.database.commit([insert, Mutate("Logical_Switch", switch, "ports", insert=frozenset([uuid]))])


def test_nothing_is_wrong(world: FakeCluster) -> None:
    found = audit(world)
    assert not found.findings
    a, b = address(world, "a"), address(world, "b")
    lines = {h.address: h for h in found.held}
    assert lines[a].owner == "pods/default/a"
    assert lines[a].subnet == "ovn-default"
    assert lines[a].since == world.get(IPS, "a.default").metadata.creation_timestamp
    assert {a, b, "100.64.0.2"} == lines.keys()
    assert [h.address for h in found.of("join").held] == ["100.64.0.2"]
    assert [h.owner for h in found.about(b).held] == ["pods/default/b"]


def test_a_pod_that_waits_holds_nothing(world: FakeCluster) -> None:
    world.put(pod("c"))
    assert {h.owner for h in audit(world).held} == {"pods/default/a", "pods/default/b", "nodes/n1"}


def test_a_page_whose_pod_is_gone(world: FakeCluster) -> None:
    was = address(world, "a")
    world.remove(PODS, "a", "default")
    found = [f.message for f in audit(world).findings]
    assert any(s.startswith(f"IP object a.default ({was}) has no owner any more: there is no pod default/a; ") for s in found), found
    assert any(s.startswith(f"port a.default of switch ovn-default has {was}, and no pod or node of that name") for s in found), found
    assert any("status.v4usingIPs is 2, and 1 IPv4 addresses are held" in s for s in found), found


def test_a_page_whose_pod_is_over(world: FakeCluster) -> None:
    world.put({**pod("a"), "status": {"phase": "Failed"}, "spec": {"restartPolicy": "Never"}})
    assert any("pod default/a has ended (Failed)" in f.message for f in audit(world).findings)


def test_a_page_of_another_pod_of_the_name(world: FakeCluster) -> None:
    world.put(
        {"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": "a.default", "annotations": {"ovnloom.io/owner-uid": "old"}}}
    )
    assert "leak: IP object a.default" in only(world)
    assert "names an owner that is gone (uid old); pods/default/a has the address now" in only(world)


def test_a_page_of_a_subnet_that_is_gone(world: FakeCluster) -> None:
    spec = {"subnet": "gone", "v4IpAddress": "10.9.0.2", "namespace": "default", "podName": "z"}
    world.put({"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": "z.default"}, "spec": spec})
    assert "leak: IP object z.default (10.9.0.2) is of Subnet gone, which does not exist" in only(world)


def test_a_page_that_a_finalizer_keeps(world: FakeCluster) -> None:
    world.put({"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": "b.default", "finalizers": ["example.com/keep"]}})
    world.remove(IPS, "b.default")
    assert "is being deleted since 2026-01-01T00:00:00Z and a finalizer keeps it (example.com/keep)" in only(world)


def test_a_pod_without_a_page(world: FakeCluster) -> None:
    was = address(world, "a")
    world.remove(IPS, "a.default")
    message = only(world)
    assert message.startswith(f"unrecorded: the annotation of pod default/a says {was}, and there is no IP object a.default")


def test_a_foreign_port_with_an_address_that_may_be_given(world: FakeCluster) -> None:
    plug(world, "router-vm", "10.16.0.77")
    assert only(world).startswith("unrecorded: port router-vm of switch ovn-default, which is not ours, has 10.16.0.77")
    world.put(
        {
            "apiVersion": "kubeovn.io/v1",
            "kind": "Subnet",
            "metadata": {"name": "ovn-default"},
            "spec": {"excludeIps": ["10.16.0.70..10.16.0.80"]},
        }
    )
    assert not audit(world).findings


def test_a_port_of_ours_for_nobody(world: FakeCluster) -> None:
    plug(world, "left.default", "10.16.0.77", vendor="kube-ovn")
    assert "leak: port left.default of switch ovn-default has 10.16.0.77, and no pod or node of that name has an address" in only(world)


def test_a_port_with_another_address_than_its_pod(world: FakeCluster) -> None:
    uuid = next(u for u, row in world.database.replica.table("Logical_Switch_Port").items() if row["name"] == "a.default")
    world.database.commit([Update("Logical_Switch_Port", uuid, {"addresses": frozenset(["02:00:00:00:00:01 10.16.0.200"])})])
    assert f"leak: port a.default has 10.16.0.200 in OVN, and pods/default/a has {address(world, 'a')}" in only(world)


def test_a_foreign_port_with_a_pods_address(world: FakeCluster) -> None:
    was = address(world, "a")
    plug(world, "thief", was)
    found = [f for f in audit(world).findings if f.kind == "duplicate"]
    assert len(found) == 1
    assert (
        f"{was} of Subnet ovn-default is held twice, by the annotation of pod default/a, IP object a.default, port a.default in OVN and by "
        in (found[0].message)
    )
    assert found[0].message.endswith("port thief in OVN; it belongs to pods/default/a: delete the other and create it with another address")


def test_two_pods_of_one_address(world: FakeCluster) -> None:
    a, b = address(world, "a"), address(world, "b")
    annotate(world, "b", {NOTE + "ip_address": a})
    found = {f.kind: f for f in audit(world).findings if f.address == a}
    assert "by the annotation of pod default/a" in found["duplicate"].message
    assert "the annotation of pod default/b" in found["duplicate"].message
    assert f"the annotation of pod default/b says {a}, and IP object b.default says {b}" in found["unrecorded"].message


def test_a_gateway_that_a_pod_holds(world: FakeCluster) -> None:
    a = address(world, "a")
    world.put({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "ovn-default"}, "spec": {"gateway": a}})
    found = [f.message for f in audit(world).findings if f.kind == "duplicate"]
    assert len(found) == 1
    assert "the gateway of Subnet ovn-default" in found[0]


def test_one_address_in_two_vpcs_is_none(world: FakeCluster) -> None:
    vpc = {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}}
    subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "blue-net"}}
    spec = {"vpc": "blue", "cidrBlock": "10.16.0.0/16", "namespaces": ["blue"]}
    world.apply(vpc, {**subnet, "spec": spec}, pod("c", "blue"), pod("d", "blue"))
    assert world.get(PODS, "c", "blue").metadata.annotations[NOTE + "ip_address"] == address(world, "a")
    assert not audit(world).findings


def test_a_kept_address(world: FakeCluster) -> None:
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db", "uid": "u"}, "spec": {"replicas": 1}}
    reference = {"kind": "StatefulSet", "name": "db", "uid": "u", "controller": True}
    world.apply(owner, pod("db-0", ownerReferences=[reference]))
    world.delete(PODS, "db-0", "default")
    found = audit(world)
    assert not found.findings
    assert "pod default/db-0 (kept for the next pod of this name)" in {h.owner for h in found.held}


def test_an_address_that_nobody_holds(world: FakeCluster) -> None:
    asked = auditor(world)
    assert asked.why_not_held("10.16.0.1") == "10.16.0.1 is the gateway of Subnet ovn-default"
    assert asked.why_not_held("10.16.9.9") == "10.16.9.9 of Subnet ovn-default is free"
    assert asked.why_not_held("192.0.2.1") == "192.0.2.1 is in no Subnet"


def test_a_port_that_is_gone_is_not_a_leak(world: FakeCluster) -> None:
    """What lacks in OVN is drift: the controller repairs it, ``explain`` says it."""
    uuid = next(u for u, row in world.database.replica.table("Logical_Switch_Port").items() if row["name"] == "a.default")
    world.database.commit([Delete("Logical_Switch_Port", uuid)])
    assert not audit(world).findings


def test_a_renumbering_is_no_finding(world: FakeCluster) -> None:
    world.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1", "annotations": {JOIN_ADDRESSES: "100.64.0.2"}}})
    for name, block in (("join", "100.70.0.0/16"), ("ovn-default", "10.17.0.0/16")):
        world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": {"cidrBlock": block}})
    assert not audit(world).findings and len(audit(world).of("join").held) == 2
