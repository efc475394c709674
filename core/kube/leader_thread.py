"""Leader election in a thread of its own, so that the Lease is renewed also while a long step of the engine blocks the main event loop.

Only the deadline of the Lease decides whether this process may write (``Leader.may_write``).
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from threading import Thread

import structlog

from ovnloom.core.kube.client import Client
from ovnloom.core.kube.leader import ElectionTimes, Leader, Lease

log = structlog.get_logger()

HUNG = 30  # seconds without an answer of the main event loop, after which the process ends


def _end_process() -> None:
    """Ends the process without writing anything. A standby takes the Lease when it expires."""
    log.critical("engine.hung", reason=f"it did not answer for {HUNG} s; the process ends and another one leads")
    os._exit(70)


class LeaderThread:
    """A ``Leader`` with the same arguments, in a thread. *started*, *stopped* and *seen* are called in the event loop that awaits ``run``.

    If that loop does not answer for *timeout* seconds, it counts as hung, and *hung* is called in the thread.
    """

    def __init__(
        self,
        client: Client,
        namespace: str,
        name: str,
        identity: str,
        *,
        started: Callable[[], None],
        stopped: Callable[[], Awaitable[None]],
        seen: Callable[[Lease | None], None] = lambda lease: None,
        times: ElectionTimes | None = None,
        timeout: int = HUNG,
        hung: Callable[[], None] = _end_process,
        healthy: Callable[[], bool] = lambda: True,
    ) -> None:
        self._client = client.another()
        self._leader = Leader(
            self._client,
            namespace,
            name,
            identity,
            started=self._leadership_started,
            stopped=self._leadership_ended,
            seen=self._lease_seen,
            times=times,
            healthy=healthy,
        )
        self._started, self._stopped, self._seen = started, stopped, seen
        self._timeout, self._hung = timeout, hung
        self._main_loop: asyncio.AbstractEventLoop | None = None
        self._ended = asyncio.Event()
        self._error: BaseException | None = None
        self._watchdog: asyncio.Task[None] | None = None
        self.lease: Lease | None = None
        """As last seen."""

    def may_write(self) -> bool:
        return self._leader.may_write()

    async def run(self) -> None:
        """Never returns. Cancel it to give the Lease back."""
        main_loop = self._main_loop = asyncio.get_running_loop()
        loop, ended = asyncio.new_event_loop(), asyncio.Event()
        task = loop.create_task(self._lead())

        def run_thread() -> None:
            try:
                loop.run_until_complete(task)
            except asyncio.CancelledError:
                pass
            except BaseException as error:  # ``run`` raises it
                self._error = error
            finally:
                loop.close()
                with suppress(RuntimeError):  # the process ends, and nobody waits
                    main_loop.call_soon_threadsafe(ended.set)
                    main_loop.call_soon_threadsafe(self._ended.set)

        Thread(target=run_thread, name="lease", daemon=True).start()
        try:
            await self._ended.wait()
        finally:
            with suppress(RuntimeError):  # it ended by itself
                loop.call_soon_threadsafe(task.cancel)
            await ended.wait()  # until *stopped* has run in this loop and the Lease is given back
        if self._error:
            raise self._error

    # in the thread

    async def _lead(self) -> None:
        async with self._client:
            await self._leader.run()

    def _leadership_started(self) -> None:
        self._call_in_main_loop(self._start)
        self._watchdog = asyncio.create_task(self._watch_main_loop())

    async def _leadership_ended(self) -> None:
        """The watchdog runs until the work has stopped: if that hangs, the Lease would never be given back."""
        assert self._main_loop is not None
        await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(self._stop(), self._main_loop))
        if self._watchdog:
            self._watchdog.cancel()

    def _lease_seen(self, lease: Lease | None) -> None:
        self._call_in_main_loop(lambda: self._store_lease(lease))

    def _call_in_main_loop(self, call: Callable[[], object]) -> None:
        assert self._main_loop is not None
        self._main_loop.call_soon_threadsafe(call)

    async def _watch_main_loop(self) -> None:
        """Checks that the main event loop answers. It waits second by second, because a process that was frozen as a whole is not hung."""
        here = asyncio.get_running_loop()
        while True:
            answered = asyncio.Event()
            self._call_in_main_loop(partial(here.call_soon_threadsafe, answered.set))
            for _ in range(self._timeout):
                with suppress(TimeoutError):
                    async with asyncio.timeout(1.0):
                        await answered.wait()
                        break
            else:
                self._hung()
                return
            await asyncio.sleep(1.0)

    # in the main event loop

    def _start(self) -> None:
        try:
            self._started()
        except Exception as error:
            self._error = error
            self._ended.set()

    async def _stop(self) -> None:
        await self._stopped()

    def _store_lease(self, lease: Lease | None) -> None:
        self.lease = lease
        self._seen(lease)
