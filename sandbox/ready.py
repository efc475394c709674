"""Waiting for what has no event to wait for: a socket that answers, a program that is up."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

from ovnloom.sandbox.plan import host_slowness

SHORTEST, LONGEST = 0.05, 0.5  # seconds between two questions: each may start processes, so the longer it takes, the fewer are asked
Answer = TypeVar("Answer")


class TooLate(Exception):
    """Something did not become ready in time."""


def until(probe: Callable[[], Answer], what: str | Callable[[], str], seconds: float) -> Answer:
    """Asks *probe* until it says yes, and returns what it said. Raises ``TooLate`` with *what* after *seconds*."""
    began = time.monotonic()
    while not (answer := probe()):
        passed = time.monotonic() - began
        if passed > seconds:
            raise TooLate(f"{what if isinstance(what, str) else what()}: not within {seconds:.0f} s")
        time.sleep(min(SHORTEST + passed / 10, LONGEST * host_slowness()))
    return answer
