"""Deadlines that a starved node does not miss: they count short waits, so the time in which the agent does not run is not counted."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from typing import TypeVar

T = TypeVar("T")

TICK = 0.25  # seconds


async def within(seconds: float, job: Awaitable[T], between: Callable[[], Awaitable[object]] | None = None) -> T:
    """Awaits *job*, or cancels it and raises ``TimeoutError``. *between* is awaited after each wait, and its time does not count."""
    task = asyncio.ensure_future(job)
    try:
        for _ in range(math.ceil(seconds / TICK)):
            await asyncio.wait([task], timeout=TICK)
            if between and not task.done():
                await between()
            if task.done():
                return task.result()
        raise TimeoutError
    finally:
        task.cancel()
