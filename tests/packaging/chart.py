"""The chart as Helm renders it."""

from __future__ import annotations

import json
import os
import subprocess
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.functional.apiserver import binary

CHART = Path(__file__).resolve().parents[2] / "deploy" / "chart"
Manifest = dict[str, Any]


def helm() -> str:
    """The program. Skips the test, or fails it in CI, if it is nowhere."""
    found = binary("helm")
    if found is None:
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)("not found: helm (set OVNLOOM_BIN)")
    return str(found)


def try_render(values: Manifest) -> subprocess.CompletedProcess[str]:
    words = [helm(), "template", "ovnloom", str(CHART), "-n", "kube-system", "--kube-version=1.34.0", "-f", "-"]
    return subprocess.run(words, input=json.dumps(values), capture_output=True, text=True, check=False)


def render_anew(**values: Any) -> list[Manifest]:
    done = try_render({"MASTER_NODES": "10.0.0.1", **values})
    assert done.returncode == 0, done.stderr
    return parsed(done.stdout)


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
