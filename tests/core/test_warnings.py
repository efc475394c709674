"""Faults that keep nothing from being applied."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import msgspec
import pytest

from ovnloom.core.base.errors import Warn
from ovnloom.core.desired.values import Contribution
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NAMESPACES, SUBNETS, Subnet
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.core.process import admission
from ovnloom.core.reading.view import View
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster
from tests.core.switches import Switches, key, namespace, switches


class Warning(Switches):
    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [NAMESPACES, SUBNETS]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if (obj.metadata.name == "odd" or isinstance(obj, Subnet)) and not obj.metadata.labels:
            view.warn("spec.x: is odd", reason="Odd")
        return super().desired_state(obj)


def test_a_warning_is_told_and_what_was_returned_is_applied() -> None:
    world = FakeCluster(Warning)
    world.apply(namespace("odd"), namespace("even"))
    assert switches(world) == {"odd", "even"}
    assert {(failure.key, failure.reason, failure.message) for failure in world.failures} == {(key("odd"), "Odd", "spec.x: is odd")}
    assert list(world.engine.rendering.view().warnings_of(key("odd"))) == ["spec.x: is odd"] and not world.engine.errors
    world.apply(namespace("odd", mended="yes"))
    assert not world.engine.rendering.view().warnings_of(key("odd"))
    world.delete(NAMESPACES, "odd")
    assert switches(world) == {"even"}


def test_an_object_with_a_warning_gets_its_defaults_and_is_ready() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, Warning)
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "s"}, "spec": {"cidrBlock": "10.30.0.0/24"}})
    held = world.get(SUBNETS, "s")
    assert "Odd" in {failure.reason for failure in world.failures} and held.spec.gateway == "10.30.0.1"
    assert {c["type"]: c["status"] for c in msgspec.json.decode(held.status)["conditions"]} == {"Ready": "True", "Validated": "True"}


class Careful(Switches):
    """Warns of what is loud, and refuses what is bad."""

    @hookimpl
    def validate(self, obj: Object) -> Iterable[str]:
        if "loud" in obj.metadata.labels:
            yield Warn("metadata.labels: loud is loud; the switch is made all the same")
        if "bad" in obj.metadata.labels:
            yield "metadata.labels: bad is bad; leave it out"


def told(world: FakeCluster) -> list[str]:
    messages = [failure.message.partition(":")[2].split()[0] for failure in world.failures]
    world.failures.clear()
    return messages


def test_validate_warns_of_what_is_applied() -> None:
    world = FakeCluster(Careful)
    world.apply(namespace("a", loud="yes"))
    assert switches(world) == {"a"} and told(world) == ["loud"]
    assert not world.engine.errors and len(list(world.engine.rendering.view().warnings_of(key("a")))) == 1
    world.apply(namespace("b", loud="yes", bad="yes"))
    assert switches(world) == {"a"} and told(world) == ["bad", "loud"]  # its author hears both at once
    assert [str(message) for message in world.engine.errors[key("b")]] == ["metadata.labels: bad is bad; leave it out"]


@pytest.mark.parametrize("refuse", [False, True])
def test_the_api_server_is_told_of_a_warning_and_refuses_nothing_for_it(refuse: bool) -> None:
    world = FakeCluster(Careful)

    def answered(**labels: str) -> tuple[bool, list[str]]:
        request = {"uid": "u", "kind": {"group": "", "version": "v1", "kind": "Namespace"}, "object": namespace("a", **labels)}
        body = msgspec.json.encode({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request})
        answer = admission.answer(body, world.kinds.values(), world.plugins, world.engine.rendering.view(), refuse=refuse)
        response = msgspec.json.decode(answer)["response"]
        return response["allowed"], [message.split()[2] for message in response["warnings"]]

    assert answered(loud="yes") == (True, ["loud"])
    # the refusal itself says what is bad
    assert answered(loud="yes", bad="yes") == ((False, ["loud"]) if refuse else (True, ["bad", "loud"]))
