"""The chart as Helm renders it."""

from __future__ import annotations

import json
import os
import subprocess
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml

from ovnloom.sandbox import golang, supply
from ovnloom.sandbox.paths import default_cache
from tests.functional.apiserver import binary

CHART = Path(__file__).resolve().parents[2] / "deploy" / "chart"
Manifest = dict[str, Any]
LIST_KEYS = {"env": ("name",), "volumes": ("name",), "volumeMounts": ("mountPath",), "ports": ("containerPort", "port", "protocol")}


def helm() -> str:
    """The program. Skips the test, or fails it in CI, if it is nowhere."""
    found = binary("helm")
    if found is None:
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)("not found: helm (set OVNLOOM_BIN)")
    return str(found)


def helm3() -> Path:
    """A released Helm 3; fetched when it is first needed. The other one is Helm 4."""
    return supply.programs(default_cache(), golang.helm3()) / "helm"


def try_render(values: Manifest) -> subprocess.CompletedProcess[str]:
    words = [helm(), "template", "ovnloom", str(CHART), "-n", "kube-system", "--kube-version=1.34.0", "-f", "-"]
    return subprocess.run(words, input=json.dumps(values), capture_output=True, text=True, check=False)


def render_anew(**values: Any) -> list[Manifest]:
    done = try_render({"MASTER_NODES": "10.0.0.1", **values})
    assert done.returncode == 0, done.stderr
    manifests = parsed(done.stdout)
    assert not list(duplicates(manifests)), "Helm 4 applies server-side, which refuses these"
    return manifests


def duplicates(value: Any) -> Iterator[str]:
    """Entries anywhere in *value* that have the key of an earlier one in their list."""
    if isinstance(value, dict):
        for name, inner in value.items():
            if name in LIST_KEYS and isinstance(inner, list):
                keys = [tuple(map(entry.get, LIST_KEYS[name])) for entry in inner if isinstance(entry, dict)]
                yield from (f"{name}: {key}" for key, count in Counter(keys).items() if count > 1 and any(key))
            yield from duplicates(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from duplicates(inner)


def render(**values: Any) -> list[Manifest]:
    """A copy of what Helm made of *values*. It is asked once for the same ones."""
    return list(json.loads(_rendered(json.dumps(values, sort_keys=True))))


@cache
def _rendered(values: str) -> str:
    return json.dumps(render_anew(**json.loads(values)))


def parsed(manifests: str) -> list[Manifest]:
    """By the parser in C: the chart takes the other one half a second."""
    return [document for document in yaml.load_all(manifests, yaml.CSafeLoader) if document]


def refused(**values: Any) -> str:
    """What Helm says about *values*."""
    done = try_render({"MASTER_NODES": "10.0.0.1", **values})
    assert done.returncode != 0, "it was accepted"
    return done.stderr


def find(manifests: list[Manifest], kind: str, name: str) -> Manifest:
    found = [m for m in manifests if m["kind"] == kind and m["metadata"]["name"] == name]
    assert len(found) == 1, f"{kind} {name}: {[(m['kind'], m['metadata']['name']) for m in manifests]}"
    return found[0]


def container(manifests: list[Manifest], kind: str, name: str) -> Manifest:
    return dict(find(manifests, kind, name)["spec"]["template"]["spec"]["containers"][0])


# For a shell, before commands whose manifests an earlier one had validated: that takes Helm longer than all the rest.
UNVALIDATED_HELM = """helm() {
  case $1 in install | upgrade) command helm "$@" --disable-openapi-validation ;; *) command helm "$@" ;; esac
}
"""
