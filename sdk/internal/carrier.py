"""Damps the carrier of links: a loss counts at once, a return only when it has lasted. So a link that flaps stays out of service."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

HOLD_DOWN = 5.0  # seconds


class Carriers:
    """*recheck* is called when a link has had its carrier for long enough; call ``is_lost`` again then."""

    def __init__(self, recheck: Callable[[], None]) -> None:
        self._recheck = recheck
        self._lost: dict[str, asyncio.TimerHandle | None] = {}  # by link, with the timer that runs while it has a carrier again

    def is_lost(self, link: str, *, has_carrier: bool) -> bool:
        """Whether *link* counts as dead, now that it was seen with or without a carrier."""
        if not has_carrier:
            self.forget(link)
            self._lost[link] = None
        elif link in self._lost and self._lost[link] is None:
            self._lost[link] = asyncio.get_running_loop().call_later(HOLD_DOWN, self._returned, link)
        return link in self._lost

    def forget(self, link: str) -> None:
        if timer := self._lost.pop(link, None):
            timer.cancel()

    def _returned(self, link: str) -> None:
        del self._lost[link]
        self._recheck()
