"""How many examples Hypothesis generates: a few, the same in each run, or many new ones with ``OVNLOOM_TESTS=full``."""

from __future__ import annotations

from typing import Any

from hypothesis import HealthCheck, settings

from tests.thorough import FULL


def examples(usual: int, *, full: int, **more: Any) -> settings:
    """Returns settings for *usual* examples, or for *full* ones in the full tier. None has a deadline: the machine may be busy."""
    return settings(max_examples=full if FULL else usual, derandomize=not FULL, deadline=None, **more)


def load_profile() -> None:
    """Sets what holds for the tests that have no settings of their own."""
    settings.register_profile("patient", examples(30, full=100, suppress_health_check=[HealthCheck.too_slow]))
    settings.load_profile("patient")
