"""What a plugin returns may be anything. It is that plugin's fault, about that object, and the controller goes on."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address
from typing import Any

import pytest

from ovnloom.core.desired.values import (
    Annotations,
    Contribution,
    Finalizer,
    ManagedObject,
    MapEntries,
    Row,
    SetElement,
    SpecDefault,
    SubnetAddresses,
)
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NAMESPACES, PODS, Namespace, Pod
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.ovn.keys import ParentColumn, RowKey
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.core.switches import namespace

GOOD, BAD = RowKey("Address_Set", "good"), Key("namespaces", "", "bad")
ADDRESS: Any = ip_address("10.0.0.1")


class Text(str):
    __slots__ = ()


MALFORMED: dict[str, Any] = {
    "an address as a value": Row("Address_Set", {"name": "x", "addresses": ADDRESS}),
    "a set that changes": Row("Address_Set", {"name": "x", "addresses": {"10.0.0.1"}}),  # type: ignore[dict-item]
    "a list": Row("Address_Set", {"name": "x", "addresses": ["10.0.0.1"]}),  # type: ignore[dict-item]
    "a text": "hello",
    "nothing": None,
    "no such table": Row("Nope", {"name": "x"}),
    "a row that lives nowhere": Row("ACL", {"match": "ip"}),
    "an element of no table": SetElement(RowKey("Nope", "x"), "ports", "a"),
    "a list as an element": SetElement(GOOD, "addresses", ["a"]),  # type: ignore[arg-type]
    "a list in a reference as an element": SetElement(GOOD, "addresses", RowKey("Port_Group", ["a"])),  # type: ignore[arg-type]
    "a list in a reference": Row("Address_Set", {"name": "x", "addresses": RowKey("Port_Group", ["a"])}),  # type: ignore[arg-type]
    "a number in a reference in a set": Row("Address_Set", {"name": "x", "addresses": (RowKey("Port_Group", 5),)}),  # type: ignore[arg-type]
    "an address in a map": MapEntries(GOOD, "external_ids", {"a": ADDRESS}),
    "a number as an annotation": Annotations(BAD, {"a": 1}),  # type: ignore[dict-item]
    "an address in a field": SpecDefault(BAD, "gateway", ADDRESS),
    "a child without a name": ManagedObject(Key("namespaces", "", "z"), {}),
    "a child of a kind that nobody reads": ManagedObject(Key("nopes", "", "z"), {"metadata": {"name": "z"}}),
    "a child that is no JSON": ManagedObject(Key("namespaces", "", "z"), {"metadata": {"name": "z"}, "spec": ADDRESS}),
    "an address as a column": Row("Address_Set", {"name": "x", ADDRESS: "y"}),
    "an element of no column": SetElement(GOOD, ADDRESS, "a"),
    "a row in a text": Row("ACL", {"match": "ip"}, "nowhere"),  # type: ignore[arg-type]
    "a row in a pair that is no slot": Row("ACL", {"match": "ip"}, (GOOD, "acls")),  # type: ignore[arg-type]
    "a row in an address": Row("ACL", {"match": "ip"}, ParentColumn(RowKey("Port_Group", ADDRESS), "acls")),
    "annotations of a text": Annotations("x", {"a": "b"}),  # type: ignore[arg-type]
    "annotations of an address": Annotations(Key("namespaces", "", ADDRESS), {"a": "b"}),
    "a finalizer without a name": Finalizer(BAD, ADDRESS),
    "a text of its own sort": SubnetAddresses(Text("p"), "10.0.0.0/24", "10.0.0.1"),
    "a pool of numbers": SubnetAddresses("p", 5, "10.0.0.1"),  # type: ignore[arg-type]
}


class Stranger(Plugin):
    name = "stranger"
    says: Any = ()

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [NAMESPACES]

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, Namespace):
            yield Row("Address_Set", {"name": obj.metadata.name})
            if obj.metadata.name == "bad":
                yield from self.says


def after(said: Any) -> FakeCluster:
    """A namespace about which *said* is said, then another one."""
    world = FakeCluster(Stranger)
    world.apply(namespace("bad"))
    next(iter(world.plugins.plugins)).says = (said,)  # type: ignore[attr-defined]
    world.apply(namespace("bad", color="blue"), namespace("good"))
    return world


@pytest.mark.parametrize("said", MALFORMED.values(), ids=MALFORMED)
def test_a_malformed_answer_is_a_failure_of_its_plugin(said: Any) -> None:
    world = after(said)
    assert set(world.rows("Address_Set")) == {"bad", "good"}  # the last good words stay
    [failure] = world.failures
    assert (failure.key, failure.plugin, failure.reason) == (BAD, "stranger", "PluginFailed")


def test_a_column_that_the_server_has_not_is_refused_for_its_object_alone() -> None:
    world = after(Row("Port_Group", {"name": "x", "colour": "red"}))
    assert set(world.rows("Address_Set")) == {"bad", "good"} and not world.rows("Port_Group")
    [failure] = world.failures
    assert (failure.key, failure.reason) == (BAD, "RowRejected") and "no column 'colour'" in failure.message


def test_an_element_of_a_column_that_the_server_has_not_is_left_out() -> None:
    world = after(SetElement(GOOD, "colours", "red"))
    assert set(world.rows("Address_Set")) == {"bad", "good"} and not world.failures


NODE = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}}


class Bad(Plugin):
    """Wants for each pod a row that the server does not take, one that lives in it, and a good one."""

    name = "bad"
    colour: dict[str, Any] = {"colour": "red"}  # replaced, not changed

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [PODS]

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, Pod):
            name = obj.metadata.name
            yield Row("Port_Group", {"name": f"bad.{name}", **self.colour})
            yield Row("ACL", {"match": "ip", "action": "allow"}, ParentColumn(RowKey("Port_Group", f"bad.{name}"), "acls"))
            yield SetElement(RowKey("Port_Group", f"bad.{name}"), "ports", RowKey("Logical_Switch_Port", f"{name}.default"))
            yield Row("Address_Set", {"name": f"good.{name}"})
            yield Annotations(Key("pods", "default", name), {"bad.example/done": "yes"})


class BadAndCritical(Bad):
    critical = True


class BadToo(Plugin):
    name = "too"

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, Pod):
            yield Row("Port_Group", {"name": "too", "colour": "red"})


def test_what_the_server_refuses_of_a_plugin_is_left_out_alone() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, Bad)
    world.apply(NODE, pod("web"))
    notes = world.get(PODS, "web", "default").metadata.annotations
    assert notes["ovn.kubernetes.io/routed"] == "true" and "bad.example/done" not in notes
    assert "web.default" in world.rows("Logical_Switch_Port") and "good.web" in world.rows("Address_Set")
    [failure] = world.failures
    assert (failure.key, failure.plugin, failure.reason) == (Key("pods", "default", "web"), "bad", "RowRejected")
    for words in ("plugin bad", "Port_Group/bad.web", "no column 'colour'"):
        assert words in failure.message
    before = world.database.transactions
    world.elapse(10.0)
    assert len(world.failures) == 6 and world.database.transactions == before  # less and less often
    world.plugins.plugins[-1].colour = {}  # type: ignore[attr-defined]
    world.apply(pod("web", labels={"a": "b"}))
    assert {"bad.web"} <= world.rows("Port_Group").keys() and world.rows("ACL")
    assert world.get(PODS, "web", "default").metadata.annotations["bad.example/done"] == "yes"
    assert (
        not world.engine.pending_rows._left_out
        and not world.engine.pending_rows._refused_rows
        and not world.engine.pending_rows._uncommitted
    )


def test_without_the_rows_of_a_critical_plugin_a_pod_is_not_published() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, BadToo, BadAndCritical)
    world.apply(NODE, pod("web"))
    assert "ovn.kubernetes.io/routed" not in world.get(PODS, "web", "default").metadata.annotations
    assert "good.web" not in world.rows("Address_Set")
    [_, failure] = world.failures
    assert failure.plugin == "bad" and "Port_Group/bad.web" in failure.message
