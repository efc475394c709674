"""A row has one owner. Who wants it too is not ready, hears why, and gets it when it is free."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import pytest

from ovnloom.core.desired.values import Contribution, Row
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NAMESPACES
from ovnloom.core.kube.resource import Kind, Object, key_of
from ovnloom.core.kube.status import condition
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.ops import Insert
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.core.reading.view import View
from ovnloom.sdk import Fields, Status
from ovnloom.sdk.testing import FakeCluster
from tests.core.switches import namespace


class SetSpec(Fields):
    name: str = ""
    color: str = ""


class SetStatus(Status):
    active: int = 0


class NamedSet(Object):
    spec: SetSpec = SetSpec()
    status: SetStatus = SetStatus()


SETS: Kind[NamedSet] = Kind("example.com", "v1", "sets", "NamedSet", NamedSet)


class Sets(Plugin):
    name = "sets-by-name"

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [SETS]

    @hookimpl
    def desired_state(self, obj: NamedSet) -> Iterable[Contribution]:
        yield Row("Address_Set", {"name": obj.spec.name, "external_ids": {"color": obj.spec.color}})

    @hookimpl
    def status(self, obj: NamedSet, view: View) -> Mapping[str, object]:
        errors = list(view.errors_of(key_of(SETS, obj)))
        there = bool(view.row_uuid(RowKey("Address_Set", obj.spec.name)))
        return {"active": int(there and not errors), "conditions": [condition("Ready", not errors, "Applied", "; ".join(errors))]}


class Rival(Plugin):
    """Wants an address set for each Namespace."""

    name = "rival"

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [NAMESPACES]

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        yield Row("Address_Set", {"name": obj.metadata.name})


def named_set(name: str, row: str, color: str = "") -> dict[str, Any]:
    return {"apiVersion": "example.com/v1", "kind": "NamedSet", "metadata": {"name": name}, "spec": {"name": row, "color": color}}


def ready(cluster: FakeCluster, name: str) -> tuple[int, str, str]:
    status = cluster.get(SETS, name, "default").status
    [found] = status.conditions
    return status.active, found["reason"], found["message"]


@pytest.mark.parametrize("owner", [namespace("mine"), named_set("first", "mine", "red")], ids=["another plugin", "another object"])
def test_who_wants_a_row_that_somebody_has_is_not_ready_until_it_is_free(owner: dict[str, Any]) -> None:
    cluster = FakeCluster(Rival, Sets)
    cluster.apply(owner)
    cluster.apply(named_set("second", "mine", "blue"), named_set("third", "mine", "green"), named_set("other", "theirs"))
    for name in ("second", "third"):
        active, reason, message = ready(cluster, name)
        assert (active, reason) == (0, "RowConflict")
        assert f"for {'namespaces/mine' if owner['kind'] == 'Namespace' else 'sets.example.com/default/first'}, which keeps it" in message
    assert ready(cluster, "other") == (1, "Applied", "")
    if owner["kind"] == "Namespace":
        cluster.delete(NAMESPACES, "mine")
    else:
        cluster.delete(SETS, "first", "default")
    assert ready(cluster, "second") == (1, "Applied", "")
    assert "sets.example.com/default/second, which keeps it" in ready(cluster, "third")[2], "of two who waited one gets it"
    cluster.apply(named_set("third", "own"))
    assert ready(cluster, "third") == (1, "Applied", "")
    again = cluster.restarted()
    assert {name: ready(again, name)[0] for name in ("second", "third", "other")} == {"second": 1, "third": 1, "other": 1}


def test_a_shared_row_that_its_first_owner_changes_is_the_others_conflict() -> None:
    cluster = FakeCluster(Sets)
    cluster.apply(named_set("first", "shared", "red"), named_set("second", "shared", "red"))
    assert ready(cluster, "second") == (1, "Applied", "")
    cluster.apply(named_set("first", "shared", "blue"))
    assert ready(cluster, "second")[:2] == (0, "RowConflict") and ready(cluster, "first")[0] == 1
    cluster.apply(named_set("second", "shared", "blue"))
    assert ready(cluster, "second") == (1, "Applied", "")


def test_a_row_of_somebody_outside() -> None:
    cluster = FakeCluster(Sets)
    cluster.external_write(Insert("Address_Set", "00000000-0000-0000-0000-0000000000aa", {"name": "foreign"}))
    cluster.apply(named_set("late", "foreign"))
    active, reason, message = ready(cluster, "late")
    assert (active, reason) == (0, "RowRejected") and "belongs to somebody else" in message
