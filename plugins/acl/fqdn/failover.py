"""Elects the one process of a node that delivers DNS responses. The others stand by, and take over as soon as it ends."""

from __future__ import annotations

import asyncio
import fcntl
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, closing, suppress
from pathlib import Path
from typing import IO

_STEP_DOWN = b"!"
_HEAD_START = 0.02  # seconds that a backup leaves to a primary
_NOT_LISTENING_YET = 0.005  # seconds between taking the lock and opening the socket


class Election:
    """The active process holds a lock in *folder*. The others stay connected to its socket there, and so learn of its end.

    A *backup* serves only while no other process can.
    """

    def __init__(self, folder: Path, *, backup: bool) -> None:
        self._folder, self._backup = folder, backup
        self._socket = folder / "active.sock"

    @asynccontextmanager
    async def active(self) -> AsyncIterator[asyncio.Event]:
        """Waits until this process is the active one. The event tells a backup to leave the block."""
        self._folder.mkdir(mode=0o700, exist_ok=True)
        with ExitStack() as connections, (self._folder / "lock").open("wb") as lock:  # the lock is free before the others are told
            await self._acquire(lock)
            step_down = asyncio.Event()

            async def greet(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
                connections.callback(writer.close)
                with suppress(OSError):
                    if await reader.read(1) == _STEP_DOWN and self._backup:
                        step_down.set()

            with closing(await asyncio.start_unix_server(greet, self._socket)):
                yield step_down

    async def _acquire(self, lock: IO[bytes]) -> None:
        while True:
            if self._backup:
                await asyncio.sleep(_HEAD_START)
            with suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            try:
                await self._wait_for_end()
            except OSError:
                await asyncio.sleep(_NOT_LISTENING_YET)

    async def _wait_for_end(self) -> None:
        reader, writer = await asyncio.open_unix_connection(self._socket)
        with closing(writer):
            if not self._backup:
                writer.write(_STEP_DOWN)
            await reader.read()
