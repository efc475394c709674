"""A stack of undo steps: if a change fails, its steps are undone in reverse order."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from types import TracebackType

import structlog

log = structlog.get_logger()


class Undo:
    """Use it as ``async with Undo() as undo``. An error, a timeout or a cancellation in the block undoes the steps.

    ``push`` the undo step *before* the step itself. So it must also work if the step was done only partly, or not at all.
    """

    def __init__(self) -> None:
        self._steps: list[tuple[str, Callable[[], Awaitable[object]]]] = []

    def push(self, name: str, undo: Callable[[], Awaitable[object]]) -> None:
        self._steps.append((name, undo))

    async def __aenter__(self) -> Undo:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if error is None:
            return
        unwinding = asyncio.ensure_future(self._unwind())
        while not unwinding.done():
            try:  # a second cancellation (the server stops) must not leave half a pod behind
                await asyncio.shield(unwinding)
            except asyncio.CancelledError:
                continue

    async def _unwind(self) -> None:
        while self._steps:
            name, undo = self._steps.pop()
            try:
                await undo()
            except (OSError, RuntimeError, TimeoutError) as error:
                log.warning("undo.failed", step=name, error=str(error))
