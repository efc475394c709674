"""Pauses reconciliation after an outage of the API server, until all caches hold data of the same etcd.

The outage may have been a restore from a backup, and each kind is listed again at its own time. In between, a Pod of the backup would
seem to have no IP object, or a Vip's address to be free. If the restore bumped the revision, it shows only in the lists of some kinds.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Protocol

import structlog

log = structlog.get_logger()

MAX_PAUSE = 120.0  # seconds: a kind that cannot be listed must not stop the others for ever


class Follower(Protocol):
    """What is needed of a ``Reflector``."""

    @property
    def is_behind(self) -> bool: ...

    async def catch_up(self) -> None: ...


class EtcdRestore:
    """*reflectors* are by resource. *relist* returns when one of them has listed again.

    Before reconciliation resumes, *on_restored* is called if etcd was restored, and *on_timeout* with the kinds that were not listed.
    """

    def __init__(
        self,
        reflectors: Mapping[str, Follower],
        relist: Callable[[str], Awaitable[None]],
        on_restored: Callable[[], None],
        on_timeout: Callable[[list[str]], None],
        max_pause: float = MAX_PAUSE,
    ) -> None:
        self._reflectors, self._relist, self._max_pause = reflectors, relist, max_pause
        self._on_restored, self._on_timeout = on_restored, on_timeout
        self._paused, self._consistent = asyncio.Event(), asyncio.Event()
        self._consistent.set()
        self._is_restored = False
        self._must_relist = False
        self._pending = set[str]()

    def pause(self) -> None:
        """Starts the pause: a cache is about to take a list that follows an outage."""
        self._consistent.clear()
        self._paused.set()

    def notice(self) -> None:
        """Starts or prolongs the pause: a cache is about to take data of a restored etcd."""
        if not self._is_restored:
            log.warning("etcd.restored")
        self._is_restored = self._must_relist = True
        self.pause()

    async def wait_for_caches(self) -> None:
        """Returns at once, unless the caches are recovering from an outage."""
        while not self._consistent.is_set():
            await self._consistent.wait()

    async def run(self) -> None:
        """Ends each pause, until cancelled."""
        while True:
            await self._paused.wait()
            try:
                async with asyncio.timeout(self._max_pause):
                    await self._update_caches()
            except TimeoutError:
                log.error("etcd.not_relisted", kinds=sorted(self._pending))
                self._on_timeout(sorted(self._pending))
            else:
                log.info("etcd.relisted")
            self._resume()

    async def _update_caches(self) -> None:
        """Returns when no cache is behind, and all kinds were listed after the last sign of a restore."""
        while True:
            behind = {resource for resource, reflector in self._reflectors.items() if reflector.is_behind}
            if behind:
                await self._for_each(behind, lambda resource: self._reflectors[resource].catch_up())
            elif self._must_relist:
                self._must_relist = False
                await self._for_each(set(self._reflectors), self._relist)
            else:
                return

    async def _for_each(self, resources: set[str], action: Callable[[str], Awaitable[None]]) -> None:
        async def run(resource: str) -> None:
            await action(resource)
            self._pending.discard(resource)

        self._pending = resources
        await asyncio.gather(*map(run, sorted(resources)))

    def _resume(self) -> None:
        if self._is_restored:
            self._on_restored()
        self._is_restored = self._must_relist = False
        self._paused.clear()
        self._consistent.set()
