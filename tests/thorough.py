"""How much is tried: a part of what is recorded or could fail, or all of it with ``OVNLOOM_TESTS=full`` (older: ``OVNLOOM_CHAOS``)."""

from __future__ import annotations

import os

import pytest

FULL = "full" in (os.environ.get("OVNLOOM_TESTS"), os.environ.get("OVNLOOM_CHAOS"))
on_demand = pytest.mark.on_demand  # of a test that runs only then
