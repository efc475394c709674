"""A field says what may be written into it: the API server and the controller say the same, and what is stored can be read."""

from __future__ import annotations

from typing import Annotated, Any

import msgspec
import pytest

from ovnloom.cli.crd_manifest import crd
from ovnloom.core.kube.fields import declaration
from ovnloom.sdk import Crd, Field, Fields, Kind, LabelSelector, Object, Plugin, Status, View, formats, hookimpl
from ovnloom.sdk.internal.validation import field_errors
from ovnloom.sdk.testing import FakeCluster


class Exit(Fields):
    address: Annotated[str, Field(required="name a router", format=formats.ADDRESS)] = ""


class SiteSpec(Fields):
    mode: Annotated[str, Field("How.", allowed=("", "fast", "safe"))] = ""
    size: Annotated[int, Field(minimum=2, maximum=9)] = 0
    owner: Annotated[str, Field(required="write a name", stored_anyway=True)] = "somebody"
    exits: Annotated[tuple[Exit, ...], Field(max_entries=2)] = ()
    blocks: Annotated[tuple[str, ...], Field(format=formats.CIDR)] = ()


class Site(Object):
    spec: SiteSpec = SiteSpec()
    status: Status = Status()


SITES = Kind(
    "example.com", "v1", "sites", "Site", Site, invalid_reason="Wrong", ready_reason="Right", crd=Crd(columns={"Size": ".spec.size"})
)


class Sites(Plugin):
    @hookimpl
    def resource_kinds(self) -> list[Kind[Site]]:
        return [SITES]

    @hookimpl
    def validate(self, obj: Site) -> Any:
        return field_errors(SITES, obj)

    @hookimpl
    def desired_state(self, obj: Site, view: View) -> Any:
        if obj.spec.mode == "fast":
            view.warn("spec.mode: is slow today", in_part=obj.spec.size > 5)
        return ()


def site(**spec: Any) -> dict[str, Any]:
    return {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": "a", "namespace": "default"}, "spec": spec}


@pytest.mark.parametrize(
    ("spec", "messages"),
    [
        ({"mode": "safe", "size": 2, "exits": [{"address": "fd00::1"}], "blocks": ["10.0.0.0/8"]}, []),
        ({"mode": "x"}, ["spec.mode: 'x' is unknown; choose fast or safe, or leave it out"]),
        ({"size": 10}, ["spec.size: 10 is out of range; choose 2 to 9"]),
        ({"owner": ""}, ["spec.owner: is missing; write a name"]),
        ({"exits": [{"address": "10.0.0.1"}, {}]}, ["spec.exits[1].address: is missing; name a router"]),
        ({"exits": [{"address": "x"}]}, ["spec.exits[0].address: 'x' is not an address; write it like 10.0.0.5 or fd00::5"]),
        ({"blocks": [""]}, ["spec.blocks: '' is not a CIDR block; write it like 10.0.0.0/24"]),
        ({"size": 10, "exits": [{}] * 3}, ["spec.exits: has 3 entries; give at most 2, and the rest to another Site"]),
    ],
)
def test_a_stored_object_is_read_and_its_errors_are_said(spec: dict[str, Any], messages: list[str]) -> None:
    assert list(field_errors(SITES, msgspec.convert(site(**spec), Site))) == messages


def test_the_definition_says_the_same() -> None:
    [version] = crd(SITES)["spec"]["versions"]
    spec = version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    [rule] = spec["mode"]["x-kubernetes-validations"]
    assert rule["rule"] == "self == '' || self == 'fast' || self == 'safe'"
    assert rule["messageExpression"] == """"'" + self + "' is unknown; choose fast or safe, or leave it out\""""
    assert spec["size"]["x-kubernetes-validations"] == [{"rule": "2 <= self && self <= 9", "message": "is out of range; choose 2 to 9"}]
    assert spec["exits"]["items"]["required"] == ["address"] and spec["owner"] == {"type": "string"}
    assert [(one["name"], one["type"]) for one in version["additionalPrinterColumns"]] == [("Size", "integer"), ("Ready", "string")]


@pytest.mark.parametrize(
    ("spec", "ready"),
    [
        ({}, ("True", "Right", "")),
        ({"size": 1}, ("False", "Wrong", "spec.size: 1 is out of range; choose 2 to 9")),
        ({"mode": "fast"}, ("True", "Right", "spec.mode: is slow today")),
        ({"mode": "fast", "size": 6}, ("False", "AppliedInPart", "spec.mode: is slow today")),
    ],
)
def test_core_says_whether_an_object_is_ready(spec: dict[str, Any], ready: tuple[str, str, str]) -> None:
    cluster = FakeCluster(Sites)
    cluster.apply(site(**spec))
    [condition] = cluster.get(SITES, "a", "default").status.conditions
    assert (condition["status"], condition["reason"], condition["message"]) == ready


def test_another_plugin_that_reads_the_kind_changes_nothing() -> None:
    class Plain(Object):
        spec: dict[str, Any] = {}

    class Reader(Plugin):
        @hookimpl
        def resource_kinds(self) -> list[Kind[Plain]]:
            return [Kind("example.com", "v1", "sites", "Site", Plain)]

    cluster = FakeCluster(Reader, Sites)
    cluster.apply(site(size=1))
    assert {(one.reason, one.message) for one in cluster.failures} == {("Wrong", "spec.size: 1 is out of range; choose 2 to 9")}


@pytest.mark.parametrize("selector", [LabelSelector, LabelSelector | None])
def test_a_type_with_its_own_field_takes_a_description(selector: Any) -> None:
    declared, _ = declaration(Annotated[selector, Field("Which Pods.")])
    assert declared.description == "Which Pods."
    assert "matchLabels" in declared.schema["properties"]
