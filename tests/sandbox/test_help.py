"""The verbs of ``./loom`` that pass their arguments on to a program of the cluster say how they are used, also when no cluster is up."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest


def loom(cache: Path, *words: str) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "OVNLOOM_CACHE": str(cache), "OVNLOOM_BED": ""}
    return subprocess.run(
        [sys.executable, "-m", "ovnloom.sandbox", *words], env=environment, capture_output=True, text=True, timeout=60, check=False
    )


@pytest.mark.parametrize(("verb", "words"), [("kubectl", "Usage: loom kubectl"), ("ko", "kubectl ko status"), ("exec", "Usage: loom exec")])
def test_help_without_a_bed(tmp_path: Path, verb: str, words: str) -> None:
    done = loom(tmp_path, verb, "--help")
    assert done.returncode == 0 and words in done.stdout, done.stderr


def test_anything_else_needs_a_bed(tmp_path: Path) -> None:
    for words in (["kubectl", "get", "pods"], ["ko", "status"], ["exec", "node1", "ip", "--help"]):
        done = loom(tmp_path, *words)
        assert done.returncode and "no cluster 'loom' is up" in done.stderr
