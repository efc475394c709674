"""Pauses reconciliation after etcd was restored from a backup, until all caches hold the restored data.

Each kind is listed again at its own time. In between, a Pod of the backup would seem to have no IP object, or its address to be free.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection

import structlog

log = structlog.get_logger()

MAX_PAUSE = 120.0  # seconds: a kind that cannot be listed must not stop the others for ever


class EtcdRestore:
    """*relist* returns when a kind of *resources* was listed again.

    *on_relisted* is called before reconciliation resumes, with the kinds that could not be listed in time.
    """

    def __init__(
        self,
        resources: Collection[str],
        relist: Callable[[str], Awaitable[None]],
        on_relisted: Callable[[list[str]], None],
        max_pause: float = MAX_PAUSE,
    ) -> None:
        self._resources, self._relist, self._on_relisted, self._max_pause = resources, relist, on_relisted, max_pause
        self._noticed, self._consistent = asyncio.Event(), asyncio.Event()
        self._consistent.set()

    def notice(self) -> None:
        """Starts the pause: a cache is about to take data of a restored etcd."""
        self._consistent.clear()
        self._noticed.set()

    async def wait_for_caches(self) -> None:
        """Returns at once, unless the caches are following a restore."""
        while not self._consistent.is_set():
            await self._consistent.wait()

    async def run(self) -> None:
        """Handles each restore, until cancelled."""
        while True:
            await self._noticed.wait()
            log.warning("etcd.restored")
            not_listed = await self._relist_all()
            self._on_relisted(not_listed)
            self._consistent.set()

    async def _relist_all(self) -> list[str]:
        """Lists all kinds until a round shows no further restore, or the time is up. Returns those that are still missing."""
        pending = set[str]()

        async def relist(resource: str) -> None:
            await self._relist(resource)
            pending.discard(resource)

        try:
            async with asyncio.timeout(self._max_pause):
                while self._noticed.is_set():
                    self._noticed.clear()
                    pending.update(self._resources)
                    await asyncio.gather(*map(relist, self._resources))
        except TimeoutError:
            self._noticed.clear()
            log.error("etcd.not_relisted", kinds=sorted(pending))
        else:
            log.info("etcd.relisted")
        return sorted(pending)
