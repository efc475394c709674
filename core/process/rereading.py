"""Asks the API server again for what a cache has too old."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING, Any

import structlog

from ovnloom.core.kube import backoff
from ovnloom.core.kube.client import ApiError

if TYPE_CHECKING:
    from ovnloom.core.kube.reflector import Reflector
    from ovnloom.core.kube.resource import Key, Kind
    from ovnloom.core.kube.writer import Writer

log = structlog.get_logger()


async def retry_until_answered(asked: str, ask: Callable[[], Awaitable[None]]) -> None:
    """Calls *ask* until it raises no ``ApiError``. *asked* names in the log what it is about."""
    failures = 0
    while True:
        try:
            return await ask()
        except ApiError as error:
            failures += 1
            log.warning("api.failed", asked=asked, reason=str(error))
            await asyncio.sleep(backoff.delay(failures, first=0.2, most=10.0))


class Rereading:
    def __init__(self, writer: Writer, reflectors: Mapping[str, Reflector[Any]]) -> None:
        self._writer, self._reflectors = writer, reflectors

    async def list(self, resource: str) -> None:
        """Lists *resource* again, and waits until the API server answers. That it does not serve an optional kind is an answer."""
        reflector = self._reflectors[resource]

        async def refresh() -> None:
            known = max(other.cache.newest for other in self._reflectors.values())
            try:
                await reflector.refresh()
            except ApiError as error:
                if not reflector.can_do_without(error):
                    raise
                reflector.cache.absent_at = known

        await retry_until_answered(resource, refresh)

    async def read(self, kind: Kind[Any], key: Key) -> None:
        """Asks for an object that is not as the cache has it, and waits until the API server answers."""

        async def read() -> None:
            try:
                await self._writer.read(kind, key)
            except ApiError as error:
                if error.status != 403:
                    raise
                await self._reflectors[key.resource].refresh()  # the role of a plugin may allow ``list`` only

        await retry_until_answered(str(key), read)
