"""A long run, which only starts by name: ./loom test e2e tests/soak/test_second_day.py"""

from __future__ import annotations

from tests.e2e.conftest import cluster

__all__ = ["cluster"]
collect_ignore_glob = ["test_*.py"]
