"""Waits for a condition without polling: code that changes the state calls ``changed``, which wakes the waiters whose condition is true."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar

T = TypeVar("T")


class Signal:
    """Wakes tasks of one event loop when something has ``changed``. ``count`` says how often it has."""

    def __init__(self) -> None:
        self.count = 0
        self._waiters: dict[asyncio.Future[Any], Callable[[], Any]] = {}
        self._listeners: list[Callable[[], None]] = []

    def listen(self, listener: Callable[[], None]) -> None:
        """Calls *listener* at every change."""
        self._listeners.append(listener)

    def changed(self) -> None:
        self.count += 1
        for listener in self._listeners:
            listener()
        for future, predicate in list(self._waiters.items()):
            if future.done():
                continue
            try:
                answer = predicate()
            except Exception as error:  # it can never become true: raised where it is waited for, not where the state changed
                future.set_exception(error)
                continue
            if answer is not None:
                future.set_result(answer)

    async def after(self, count: int, seconds: float) -> None:
        """Waits for a change after the one with this *count*, but at most *seconds*."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self.wait_until(lambda: self.count != count)

    async def wait_until(self, predicate: Callable[[], bool]) -> None:
        """Waits until *predicate* returns ``True``. Its exceptions are raised here."""
        await self.wait_for(lambda: predicate() or None)

    async def wait_for(self, predicate: Callable[[], T | None]) -> T:
        """Waits until *predicate* returns something else than ``None``, and returns that. ``False`` counts, too: see ``wait_until``."""
        if (answer := predicate()) is not None:
            return answer
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._waiters[future] = predicate
        try:
            return await future
        finally:
            del self._waiters[future]

    until, until_true = wait_for, wait_until  # the older names
