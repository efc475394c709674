"""Fields that a newer Kube-OVN has and our CRDs lack."""

from __future__ import annotations

import pytest

from ovnloom.cli.migrate.fields import dropped_fields
from ovnloom.cli.migrate.objects import Json


def section(**fields: Json) -> Json:
    return {"type": "object", "properties": fields}


def crd(**fields: Json) -> Json:
    return {"spec": {"versions": [{"storage": True, "schema": {"openAPIV3Schema": section(spec=section(**fields))}}]}}


TEXT, SWITCH = {"type": "string"}, {"type": "boolean"}
OURS = crd(
    vpc=TEXT,
    rules={"type": "array", "items": section(match=TEXT)},
    resources={"type": "object", "x-kubernetes-preserve-unknown-fields": True},
    labels={"type": "object", "additionalProperties": TEXT},
)
THEIRS = crd(
    vpc=TEXT,
    rules={"type": "array", "items": section(match=TEXT, log=SWITCH)},
    resources=section(limits=section(cpu=TEXT)),
    labels={"type": "object", "additionalProperties": TEXT},
    routed=SWITCH,
    mode=TEXT | {"default": "Attachment"},
    probe=section(enabled=SWITCH | {"default": True}, path=TEXT),
)


@pytest.mark.parametrize(
    ("spec", "dropped"),
    [
        ({"vpc": "a", "resources": {"limits": {"cpu": "1"}}, "labels": {"team": "a"}}, []),
        ({"routed": False, "mode": "Attachment", "probe": {"enabled": True, "path": ""}}, []),
        ({"routed": True, "mode": "PrimaryCNI"}, ["spec.routed", "spec.mode"]),
        ({"probe": {"enabled": False}}, ["spec.probe"]),
        ({"rules": [{"match": "ip"}, {"match": "ip", "log": True}]}, ["spec.rules[1].log"]),
    ],
)
def test_only_what_a_user_has_chosen_is_named(spec: Json, dropped: list[str]) -> None:
    assert dropped_fields({"spec": spec}, THEIRS, OURS) == dropped


def test_an_object_may_have_no_spec() -> None:
    assert dropped_fields({}, THEIRS, OURS) == []
