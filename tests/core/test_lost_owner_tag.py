"""A row stays ours when somebody removes its owner tag. The UUID tells if we inserted it; the replica remembers one that was adopted."""

from __future__ import annotations

from uuid import uuid4

import pytest

from ovnloom.core.kube.kinds import PODS
from ovnloom.core.ovn.ops import Insert, Mutate, Ref, Update
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster

PORTS = "Logical_Switch_Port"


def with_untagged_port(external_ids: dict[str, str]) -> FakeCluster:
    """The Pod ``web`` is deleted and its port has lost the tag. The controller has seen neither."""
    cluster = default_cluster()
    cluster.apply(pod("web"))
    cluster.remove(PODS, "web", "default")
    cluster.external_write(Update(PORTS, cluster.rows(PORTS)["web.default"].uuid, {"external_ids": external_ids}))
    return cluster


@pytest.mark.parametrize("external_ids", [{}, {"vendor": "kube-ovn", "by": "hand"}])
def test_it_goes_with_its_object(external_ids: dict[str, str]) -> None:
    cluster = with_untagged_port(external_ids)
    cluster.settle()
    assert "web.default" not in cluster.rows(PORTS)


def test_it_goes_after_a_restart() -> None:
    assert "web.default" not in with_untagged_port({}).restarted().rows(PORTS)


def test_a_row_that_somebody_else_inserted_stays() -> None:
    cluster, uuid = default_cluster(), str(uuid4())
    switch = cluster.rows("Logical_Switch")["ovn-default"].uuid
    cluster.external_write(Insert(PORTS, uuid, {"name": "web.default"}), Mutate("Logical_Switch", switch, "ports", insert=(Ref(uuid),)))
    cluster.apply(pod("web"))
    cluster.delete(PODS, "web", "default")
    assert cluster.restarted().rows(PORTS)["web.default"].uuid == uuid


def with_adopted_port() -> tuple[FakeCluster, str]:
    """The port of the Pod ``web`` is one that Kube-OVN inserted. Returns its UUID, too."""
    cluster, uuid = default_cluster(), str(uuid4())
    switch = cluster.rows("Logical_Switch")["ovn-default"].uuid
    port = {"name": "web.default", "external_ids": {"vendor": "kube-ovn"}}
    cluster.external_write(Insert(PORTS, uuid, port), Mutate("Logical_Switch", switch, "ports", insert=(Ref(uuid),)))
    cluster.apply(pod("web"))
    assert "ovnloom" in cluster.rows(PORTS)["web.default"]["external_ids"]
    return cluster, uuid


@pytest.mark.parametrize("removed", [("ovnloom",), ("vendor",), ("ovnloom", "vendor")], ids="+".join)
def test_an_adopted_row_is_repaired(removed: tuple[str, ...]) -> None:
    cluster, uuid = with_adopted_port()
    before = dict(cluster.rows(PORTS)["web.default"]["external_ids"])
    cluster.external_write(Mutate(PORTS, uuid, "external_ids", delete=removed))
    cluster.settle()
    port = cluster.rows(PORTS)["web.default"]
    assert (port.uuid, port["external_ids"], cluster.failures) == (uuid, before, [])


@pytest.mark.parametrize("external_ids", [{}, {"vendor": "kube-ovn"}])
def test_an_adopted_row_goes_with_its_object(external_ids: dict[str, str]) -> None:
    cluster, uuid = with_adopted_port()
    cluster.remove(PODS, "web", "default")
    cluster.external_write(Update(PORTS, uuid, {"external_ids": external_ids}))
    cluster.settle()
    assert "web.default" not in cluster.rows(PORTS)


def test_an_adopted_row_goes_in_the_full_pass_after_a_new_connection() -> None:
    cluster, uuid = with_adopted_port()
    cluster.remove(PODS, "web", "default")
    cluster.external_write(Update(PORTS, uuid, {"external_ids": {}}))
    assert "web.default" not in cluster.restarted().rows(PORTS)  # with the same replica


def test_a_row_of_kube_ovn_that_was_never_adopted_stays() -> None:
    cluster, uuid = default_cluster(), str(uuid4())
    cluster.external_write(Insert("Address_Set", uuid, {"name": "left", "external_ids": {"vendor": "kube-ovn"}}))
    cluster.external_write(Update("Address_Set", uuid, {"external_ids": {}}))
    assert "left" in cluster.restarted().rows("Address_Set")
