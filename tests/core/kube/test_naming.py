"""Names are refused here when the API server refuses them, and with its words."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli.plan.manifests import BadManifest, parse
from ovnloom.core.kube.naming import errors

SUBDOMAIN, LABEL = "a lowercase RFC 1123 subdomain must", "a lowercase RFC 1123 label must"


def broken(api_version: str, kind: str, name: str, **meta: Any) -> str:
    return "; ".join(errors({"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **meta}}))


@pytest.mark.parametrize(
    ("api_version", "kind", "good", "bad", "rule"),
    [
        ("kubeovn.io/v1", "Subnet", "team-a.blue", "Team_A", SUBDOMAIN),
        ("v1", "Pod", "a" * 253, "a" * 254, "must be no more than 253 characters"),
        ("v1", "Namespace", "team-a", "team.a", LABEL),
        ("v1", "Namespace", "a" * 63, "a" * 64, "must be no more than 63 characters"),
        ("apps/v1", "StatefulSet", "1-db", "db.one", LABEL),
        ("v1", "Service", "3scale", "web.one", LABEL),
        ("rbac.authorization.k8s.io/v1", "ClusterRole", "system:Any thing", "a/b", "may not contain '/' or '%'"),
        ("rbac.authorization.k8s.io/v1", "ClusterRole", "...", "..", "may not be '.' or '..'"),
    ],
)
def test_each_kind_has_its_rule(api_version: str, kind: str, good: str, bad: str, rule: str) -> None:
    assert broken(api_version, kind, good) == ""
    assert broken(api_version, kind, bad).startswith("metadata.name: ") and rule in broken(api_version, kind, bad)


@pytest.mark.parametrize(
    ("meta", "message"),
    [
        ({"namespace": "a.b"}, f"metadata.namespace: 'a.b': {LABEL}"),
        ({"labels": {"a/b/c": "x"}}, f"metadata.labels: 'a/b/c': prefix part {SUBDOMAIN}"),
        ({"labels": {"/b": "x"}}, "metadata.labels: '/b': prefix part"),
        ({"labels": {"a": "x y"}}, "metadata.labels.a: 'x y': a valid label must be an empty string or consist of"),
        ({"labels": {"a": "x" * 64}}, "must be no more than 63 characters"),
        ({"annotations": {"b_": "x"}}, "metadata.annotations: 'b_': name part must consist of"),
        ({"annotations": {"b": "x" * 262144}}, "metadata.annotations: must have at most 262144 bytes"),
        ({"labels": {"example.com/A_b.c": "", "n": "A.b_c-1"}, "annotations": {"Example.COM/B": "any thing\n"}}, ""),
    ],
)
def test_labels_and_annotations(meta: dict[str, Any], message: str) -> None:
    found = broken("v1", "Pod", "a", **meta)
    assert message in found and bool(found) is bool(message)


def test_a_manifest_is_refused_with_all_of_them() -> None:
    text = "{apiVersion: v1, kind: Pod, metadata: {name: A, labels: {_: x}}}"
    with pytest.raises(
        BadManifest, match=r"^f, document 1: Pod: the API server would refuse it: metadata\.name: 'A': .*; metadata\.labels"
    ):
        list(parse(text, "f"))
