"""Plugins that read one kind with different fields."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.merged_kinds import as_struct, merge_kinds
from ovnloom.core.kube.wire import decode
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import PODS, Contribution, Kind, Object, Plugin, Pod, PodSpec, Row, View, hookimpl
from ovnloom.sdk.testing import FakeCluster, pod

FIELDS = {
    "color": "red", "size": 3, "parts": [{"name": "a", "weight": 7}, {"name": "b"}], "labels": {"x": {"y": 1}}, "mode": "",
}  # fmt: skip


class Part(msgspec.Struct):
    name: str = ""


class Spec(msgspec.Struct):
    color: str = ""
    parts: list[Part] = []


class Widget(Object):
    spec: Spec = msgspec.field(default_factory=Spec)
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def title(self) -> str:
        return f"{self.spec.color} {self.metadata.name}"


class OtherPart(msgspec.Struct):
    name: str | None = None
    weight: int = 1


class OtherSpec(msgspec.Struct):
    colour: str | None = msgspec.field(default=None, name="color")
    size: int = 0
    parts: tuple[OtherPart, ...] = ()

    @property
    def weight(self) -> int:
        return sum(part.weight for part in self.parts)


class OtherStatus(msgspec.Struct):
    phase: str = "new"


class OtherWidget(Object):
    spec: OtherSpec = msgspec.field(default_factory=OtherSpec)
    status: OtherStatus = msgspec.field(default_factory=OtherStatus)


def kind(struct: type[Object], **more: Any) -> Kind[Any]:
    return Kind("example.com", "v1", "widgets", "Widget", struct, namespaced=False, **more)


def widget(name: str, **spec: object) -> dict[str, Any]:
    return {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": name}, "spec": spec}


class First(Plugin):
    """A switch for each Widget, called after it and the red ones."""

    name = "first"
    kinds = kind(Widget, indexes={"color": lambda one: [one.spec.color]})

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [self.kinds]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Widget):
            red = [one.title for one in view.select(self.kinds, "color", "red")]
            yield Row("Logical_Switch", {"name": obj.metadata.name, "other_config": {"red": ",".join(red)}})


class Second(Plugin):
    """A router for each Widget, with what its own struct says."""

    name = "second"
    kinds = kind(OtherWidget, indexes={"weight": lambda one: [str(one.spec.weight)]})

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [self.kinds]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, OtherWidget):
            spec, heavy = obj.spec, view.select(self.kinds, "weight", "8")
            assert view.get(self.kinds, obj.metadata.name) == obj
            said = {"color": str(spec.colour), "size": str(spec.size), "phase": obj.status.phase}
            said["heavy"] = str(sum(one.spec.weight for one in heavy))
            yield Row("Logical_Router", {"name": obj.metadata.name, "options": said})


@pytest.mark.parametrize("order", [(First, Second), (Second, First)])
def test_each_plugin_sees_the_fields_of_its_own_struct(order: tuple[type[Plugin], ...]) -> None:
    cluster = FakeCluster(*order)
    cluster.apply(widget("a", **FIELDS), widget("b"))
    assert not cluster.failures, cluster.failures
    switches = {name: row["other_config"] for name, row in cluster.rows("Logical_Switch").items()}
    assert switches == {name: {"red": "red a"} for name in "ab"}
    routers = {name: row["options"] for name, row in cluster.rows("Logical_Router").items()}
    assert routers["a"] == {"color": "red", "size": "3", "phase": "new", "heavy": "8"}
    assert routers["b"] == {"color": "None", "size": "0", "phase": "new", "heavy": "8"}


def test_an_object_is_kept_once_with_the_fields_of_all() -> None:
    [one] = merge_kinds([First.kinds, Second.kinds])
    obj = decode(one, msgspec.json.encode(widget("a", **FIELDS)))
    assert isinstance(obj, Widget) and as_struct(obj, Widget) is obj
    own = as_struct(obj, OtherWidget)
    assert own is as_struct(obj, OtherWidget) and own.spec.parts == (OtherPart("a", 7), OtherPart("b"))
    assert obj.spec.parts[0].name == "a" and isinstance(obj.spec.parts[0], Part)


def test_nobody_misses_what_another_leaves_out() -> None:
    some = kind(Widget, field_selector="metadata.name=a")
    assert [one.field_selector for one in merge_kinds([some, some])] == ["metadata.name=a"]
    assert [one.field_selector for one in merge_kinds([some, kind(OtherWidget)])] == [""]


class Strict(msgspec.Struct):
    """Where it is not said, its author means something else by it than that of ``Spec``."""

    size: int = 5
    mode: str = "auto"
    labels: dict[str, Any] = {}


class Loose(msgspec.Struct):
    size: int | None = None
    mode: str = "manual"
    labels: dict[str, dict[str, int]] | None = None


class StrictWidget(Object):
    spec: Strict = msgspec.field(default_factory=Strict)


class LooseWidget(Object):
    spec: Loose = msgspec.field(default_factory=Loose)


@pytest.mark.parametrize("order", [(StrictWidget, LooseWidget), (LooseWidget, StrictWidget)])
@pytest.mark.parametrize("spec", [FIELDS, {}, {"size": 5}, {"size": 0, "mode": "auto"}, {"mode": "manual", "labels": {}}])
def test_the_default_of_whoever_asks_counts(order: tuple[type[Object], ...], spec: dict[str, object]) -> None:
    """Each struct gives just what it gives where it is the only one."""
    text = msgspec.json.encode(widget("a", **spec))
    [one] = merge_kinds(kind(struct) for struct in order)
    obj = decode(one, text)
    for struct in order:
        alone = decode(kind(struct), text)
        told = as_struct(obj, struct)
        assert told == alone or (spec.get("labels") == {} and not (told.spec.labels or alone.spec.labels)), struct


class HostSpec(PodSpec):
    hostname: str = ""


class HostPod(Pod):
    spec: HostSpec = msgspec.field(default_factory=HostSpec)


class ClassSpec(msgspec.Struct, rename="camel"):
    runtime_class_name: str = ""


class ClassPod(Object):
    spec: ClassSpec = msgspec.field(default_factory=ClassSpec)


class Hosts(Plugin):
    name = "hosts"

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [replace(PODS, struct=HostPod)]

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, HostPod):
            yield Row("Address_Set", {"name": f"host_{obj.spec.hostname}"})


class Classes(Plugin):
    name = "classes"

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [replace(PODS, struct=ClassPod)]

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, ClassPod):
            yield Row("Address_Set", {"name": f"class_{obj.spec.runtime_class_name}"})


def test_two_plugins_read_further_fields_of_pods() -> None:
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, Hosts, Classes)
    web = pod("web")
    web["spec"] = {"nodeName": "n1", "hostname": "h", "runtimeClassName": "gvisor"}
    cluster.apply(web)
    assert not cluster.failures, cluster.failures
    assert {"host_h", "class_gvisor"} <= cluster.rows("Address_Set").keys() and "web.default" in cluster.rows("Logical_Switch_Port")
    assert isinstance(cluster.get(PODS, "web", "default"), HostPod)


class OddSpec(msgspec.Struct, rename="camel"):
    host_network: str = "no"


class OddPod(Object):
    spec: OddSpec = msgspec.field(default_factory=OddSpec)


class Odd(Plugin):
    name = "odd"
    struct: type[Object] = OddPod

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [replace(PODS, struct=self.struct)]


def test_what_core_cannot_read_any_more_is_refused_at_the_start() -> None:
    with pytest.raises(ConfigError, match=r"pods: tests\S+OddPod has a field .* than ovnloom\.sdk\.Pod; make it a subclass of that"):
        FakeCluster(Odd)


def test_a_plugin_whose_kinds_cannot_be_told_is_named() -> None:
    class Broken(Odd):
        name = "broken"

        @property
        def struct(self) -> type[Object]:  # type: ignore[override]
            raise RuntimeError("no idea")

    with pytest.raises(ConfigError, match="broken: resource_kinds failed: RuntimeError: no idea"):
        FakeCluster(Broken)
