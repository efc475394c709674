from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.functional.apiserver import apiserver
from tests.functional.ovn_server import root_folder
from tests.packaging.box import Box

__all__ = ["apiserver"]


def product_root() -> Path:
    root = root_folder()
    if os.geteuid() or str(root) == "/":  # scripts want folders of their own, which a host's OVN would not like
        reason = "needs root, and the Debian root folder of the sandbox (./loom build)"
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)(reason)
    return root


@pytest.fixture
def box() -> Iterator[Box]:
    made = Box(product_root())
    try:
        yield made
    finally:
        made.close()
