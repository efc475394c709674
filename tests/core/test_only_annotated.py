"""Plugins that want to know only objects with an annotation of theirs."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, ClassVar

from ovnloom.core.kube.names import ALLOCATED
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import PODS, Contribution, Plugin, Pod, Row, hookimpl
from ovnloom.sdk.testing import FakeCluster, pod

SPEED, COLOUR = "example.com/speed", "example.com/colour"


class Groups(Plugin):
    """A port group for each Pod with a speed or a colour."""

    name, only_annotated = "groups", {PODS: [SPEED, COLOUR]}
    asked: ClassVar[list[str]] = []

    @hookimpl
    def resource_kinds(self) -> Any:
        return [PODS]

    @hookimpl
    def validate(self, obj: Pod) -> Iterable[str]:
        self.asked.append(obj.metadata.name)
        if obj.metadata.annotations.get(SPEED) == "fast":
            yield f"annotation {SPEED}: no number"

    @hookimpl
    def desired_state(self, obj: Pod) -> Iterable[Contribution]:
        yield Row("Port_Group", {"name": f"fast_{obj.metadata.name}"})


def made() -> FakeCluster:
    Groups.asked.clear()
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, Groups)
    cluster.apply(pod("plain", annotations={"example.com/other": "1"}), pod("red", annotations={COLOUR: "red"}))
    return cluster


def test_others_cost_no_call() -> None:
    cluster = made()
    assert set(Groups.asked) == {"red"}
    assert cluster.rows("Port_Group", Groups).keys() == {"fast_red"}


def test_what_was_made_goes_with_the_annotation() -> None:
    cluster = made()
    cluster.apply(pod("red", annotations={COLOUR: None}))
    assert not cluster.rows("Port_Group", Groups)
    cluster.apply(pod("red", annotations={SPEED: "10"}))
    assert cluster.rows("Port_Group", Groups).keys() == {"fast_red"}


def test_it_goes_too_if_no_controller_was_there_when_the_annotation_went() -> None:
    cluster = made()
    cluster.put(pod("red", annotations={COLOUR: None}))
    assert cluster.rows("Port_Group", Groups)
    assert not cluster.restarted().rows("Port_Group", Groups)


def test_it_goes_too_if_the_annotation_was_wrong_when_the_controller_started() -> None:
    cluster = made()
    cluster.put(pod("red", annotations={COLOUR: None, SPEED: "fast", ALLOCATED: "true"}))
    cluster = cluster.restarted()
    assert cluster.rows("Port_Group", Groups).keys() == {"fast_red"}, "the last good state stays"
    cluster.apply(pod("red", annotations={SPEED: None}))
    assert not cluster.rows("Port_Group", Groups)
