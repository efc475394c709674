"""How much is tried: a part of what is recorded or could fail, or all of it with ``OVNLOOM_TESTS=full`` (older: ``OVNLOOM_CHAOS``)."""

from __future__ import annotations

import os
from collections.abc import Iterable

import pytest

FULL = "full" in (os.environ.get("OVNLOOM_TESTS"), os.environ.get("OVNLOOM_CHAOS"))
on_demand = pytest.mark.on_demand  # of a test that runs only then


def sample(values: Iterable[object], *always: object) -> list[object]:
    """Returns parameters for a test: those in *always*, and on demand the rest of *values*."""
    return [value if value in always else pytest.param(value, marks=on_demand) for value in values]
