"""``prometheus`` and ``promtool`` as the sandbox builds them."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from ovnloom.sandbox import golang, supply
from ovnloom.sandbox.paths import Cache


def program(name: str, *, build: bool = False) -> str:
    """Its path. What is missing skips the test; with *build* and in CI it is built, which takes minutes the first time."""
    if found := shutil.which(name):
        return found
    cache = Cache(Path(os.environ.get("OVNLOOM_CACHE", Path.home() / ".cache/ovnloom")).expanduser())
    module = golang.prometheus()
    if not module.path(cache).exists() and not build and os.environ.get("CI_NO_SKIP") != "1":
        pytest.skip(f"needs {name}: in PATH, or built by ./loom test e2e tests/e2e/test_monitoring.py")
    return str(supply.programs(cache, module) / name)
