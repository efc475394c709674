"""Elects the one process of a node that delivers DNS responses. The others stand by, and take over as soon as it ends."""

from __future__ import annotations

import asyncio
import fcntl
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, closing, suppress
from pathlib import Path
from typing import IO

from ovnloom.sdk.drivers import Signal

_HIGHEST_RANK = 3
_HEAD_START = 0.02  # seconds that a process leaves to each higher rank
_NOT_LISTENING_YET = 0.005  # seconds between taking the lock and opening the socket


class Election:
    """The active process holds a lock in *folder*. The others stay connected to its socket there, send their ranks, and learn of its end.

    A process with current rules outranks one with stale rules. Otherwise a primary outranks a *backup*.
    """

    def __init__(self, folder: Path, *, backup: bool) -> None:
        self._folder, self._backup = folder, backup
        self._socket = folder / "active.sock"
        self._stale = False
        self._standbys: dict[asyncio.StreamWriter, int] = {}  # their ranks
        self._changes = Signal()

    @property
    def stale(self) -> bool:
        """Whether this process may have missed changes of the rules."""
        return self._stale

    @stale.setter
    def stale(self, stale: bool) -> None:
        self._stale = stale
        self._changes.changed()

    @property
    def _rank(self) -> int:
        return _HIGHEST_RANK - 2 * self._stale - self._backup

    @asynccontextmanager
    async def active(self) -> AsyncIterator[None]:
        """Waits until this process is the active one."""
        self._folder.mkdir(mode=0o700, exist_ok=True)
        with ExitStack() as connections, (self._folder / "lock").open("wb") as lock:  # the lock is free before the others are told
            await self._acquire(lock)

            async def greet(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
                connections.callback(writer.close)
                with suppress(OSError):
                    while ranks := await reader.read(64):
                        self._standbys[writer] = ranks[-1]
                        self._changes.changed()
                self._standbys.pop(writer, None)

            with closing(await asyncio.start_unix_server(greet, self._socket)):
                yield

    async def outranked(self) -> None:
        """Returns when the active process should step down."""
        await self._changes.wait_until(lambda: any(rank > self._rank for rank in self._standbys.values()))

    async def _acquire(self, lock: IO[bytes]) -> None:
        while True:
            await asyncio.sleep(_HEAD_START * (_HIGHEST_RANK - self._rank))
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
            sending = asyncio.create_task(self._send_ranks(writer))
            try:
                await reader.read()
            finally:
                sending.cancel()

    async def _send_ranks(self, writer: asyncio.StreamWriter) -> None:
        sent = -1

        def has_changed() -> bool:
            return self._rank != sent

        while True:
            await self._changes.wait_until(has_changed)
            sent = self._rank
            writer.write(bytes([sent]))
