"""Keeps one Namespace from using up the process that delivers the DNS responses of all."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager

SHARE = 0.3  # of one core, for each Namespace
BURST = 1.0  # seconds of CPU time


class CpuShares:
    """A token bucket for each Namespace. The switch can limit only packets, and a large response costs a hundred times a small one."""

    def __init__(self, clock: Callable[[], float] = time.monotonic, cpu_clock: Callable[[], float] = time.thread_time) -> None:
        self._clock, self._cpu_clock = clock, cpu_clock
        self._full_at: dict[str, float] = {}  # by Namespace, when its bucket is full again

    def is_used_up(self, namespace: str) -> bool:
        return self._full_at.get(namespace, 0.0) - self._clock() > BURST / SHARE

    @contextmanager
    def charged_to(self, namespace: str) -> Iterator[None]:
        began = self._cpu_clock()
        yield
        spent = self._cpu_clock() - began
        self._full_at[namespace] = max(self._full_at.get(namespace, 0.0), self._clock()) + spent / SHARE

    def keep(self, namespaces: Collection[str]) -> None:
        """Forgets all other Namespaces."""
        self._full_at = {namespace: at for namespace, at in self._full_at.items() if namespace in namespaces}
