"""Manifests as kubectl reads and applies them."""

from __future__ import annotations

import json
from typing import Any

import msgspec
import pytest

from ovnloom.cli.plan.manifests import LAST_APPLIED, BadManifest, applied, parse, wrong_type
from ovnloom.core.kube.kinds import Subnet
from ovnloom.sdk.simulation.dry_run import merged


def subnet(spec: dict[str, Any], **meta: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "a", **meta}, "spec": spec}


def twice(first: dict[str, Any], second: dict[str, Any], *, by_others: dict[str, Any] | None = None) -> dict[str, Any]:
    held = merged(merged({}, applied(None, first)), by_others or {})
    return merged(held, applied(held, second))


def test_documents_lists_and_json() -> None:
    inner = {"apiVersion": "v1", "kind": "PodList", "items": [subnet({}, namespace="n")]}
    outer = {"apiVersion": "v1", "kind": "List", "items": [subnet({}), inner]}
    text = "kind: Namespace\napiVersion: v1\nmetadata: {name: a}\n---\n---\n" + json.dumps(outer)
    assert [(one.where, str(one)) for one in parse(text, "f.yaml")] == [
        ("f.yaml, document 1", "Namespace a"),
        ("f.yaml, document 3, item 1", "Subnet a"),
        ("f.yaml, document 3, item 2, item 1", "Subnet n/a"),
    ]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: [", "f, line 1: not YAML"),
        ("a: b: c", "f, line 1: not YAML"),
        ("hello", "f, document 1: is no object of Kubernetes"),
        ("kind: A\napiVersion: 1", "f, document 1: apiVersion: missing, or no text"),
        ("apiVersion: v1", "f, document 1: kind: missing"),
        ("{apiVersion: v1, kind: List, items: {}}", "f, document 1: items: must be a list"),
        ("{apiVersion: v1, kind: List, items: [1]}", "f, document 1, item 1: is no object"),
        ("{apiVersion: v1, kind: Pod, metadata: {generateName: a-}}", "f, document 1: metadata.name: this Pod has none"),
        ("{apiVersion: v1, kind: Pod, metadata: {name: 7}}", "f, document 1: metadata.name"),
        ("{apiVersion: v1, kind: Pod, metadata: {name: a, namespace: 1}}", "f, document 1: metadata.namespace: must be text"),
        ("{apiVersion: v1, kind: Pod, metadata: {name: a, annotations: [b]}}", "f, document 1: metadata.annotations: must be a mapping"),
        ("!!python/object/apply:os.system [ls]", "f, line 1: not YAML"),
    ],
)
def test_faults_are_named(text: str, message: str) -> None:
    with pytest.raises(BadManifest) as raised:
        list(parse(text, "f"))
    assert str(raised.value).startswith(message)


def test_what_the_file_leaves_out_goes() -> None:
    now = twice(subnet({"private": True, "vpc": "a", "u": {"x": 1, "y": 2}}), subnet({"vpc": "b", "u": {"x": 1}}))
    assert now["spec"] == {"vpc": "b", "u": {"x": 1}}


def test_what_others_wrote_stays() -> None:
    others = {"spec": {"gateway": "10.0.0.1"}, "metadata": {"annotations": {"o": "x"}, "labels": {"l": "x"}, "namespace": "n"}}
    first = subnet({"vpc": "a"}, labels={"mine": "1", "ours": "1"}, annotations={"mine": "1"}, namespace="n")
    now = twice(first, subnet({"vpc": "a"}, labels={"ours": "2"}), by_others=others)
    assert now["spec"] == {"vpc": "a", "gateway": "10.0.0.1"}
    assert now["metadata"]["labels"] == {"l": "x", "ours": "2"} and now["metadata"]["namespace"] == "n"
    assert now["metadata"]["annotations"].keys() == {"o", LAST_APPLIED}


def test_lists_are_replaced_and_null_removes() -> None:
    now = twice(subnet({"excludeIps": ["a", "b"], "vpc": "x"}), subnet({"excludeIps": ["c"], "vpc": None}))
    assert now["spec"] == {"excludeIps": ["c"]}


def test_what_only_the_api_server_writes_is_left_out() -> None:
    body = {**subnet({}, uid="7", resourceVersion="9", creationTimestamp="2020-01-01T00:00:00Z"), "status": {"a": 1}}
    patch = applied(None, body)
    assert "status" not in patch and patch["metadata"].keys() == {"name", "annotations"}


@pytest.mark.parametrize("said", ["no json", "[1]", '{"metadata": null}'])
def test_a_spoilt_note_of_the_last_time_says_nothing(said: str) -> None:
    held = subnet({"vpc": "a"}, annotations={LAST_APPLIED: said})
    assert merged(held, applied(held, subnet({"private": True})))["spec"] == {"vpc": "a", "private": True}


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"cidrBlock": 7}, "spec.cidrBlock: must be text, not a whole number"),
        ({"namespaces": "a"}, "spec.namespaces: must be a list, not text"),
        ({"namespaces": ["a", True]}, "spec.namespaces[1]: must be text, not true or false"),
        ({"enableLb": "yes"}, "spec.enableLb: must be true or false or nothing, not text"),
        ([], "spec: must be a mapping, not a list"),
    ],
)
def test_wrong_types(spec: Any, message: str) -> None:
    with pytest.raises(msgspec.ValidationError) as raised:
        msgspec.json.decode(json.dumps(subnet(spec)), type=Subnet)
    assert wrong_type(raised.value) == message
