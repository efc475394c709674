"""Several kinds of objects, watched by a program of a plugin's own."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, TypeVar

from ovnloom.core.base.wait import Signal
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.naming import SUBDOMAIN
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Key, Kind, Object

T = TypeVar("T", bound=Object)


class Caches:
    """A ``Cache`` for each of *kinds*: ``caches[NODES]``. ``changes`` is signalled when any object changes, or ``is_stale``."""

    def __init__(self, kinds: Iterable[Kind[Any]]) -> None:
        self.changes = Signal()
        self._caches = {kind.resource: Cache(kind, self._changed) for kind in kinds}
        self._on_creation: dict[str, list[Callable[[Key], None]]] = {resource: [] for resource in self._caches}
        self._stale: set[str] = set()

    def __getitem__(self, kind: Kind[T]) -> Cache[T]:
        return self._caches[kind.resource]

    @property
    def is_stale(self) -> bool:
        """Whether a watch has failed and is not open again, so that changes may be missing. Since API 1.5."""
        return bool(self._stale)

    def _set_stale(self, resource: str, stale: bool) -> None:
        if stale != (resource in self._stale):
            self._stale ^= {resource}
            self.changes.changed()

    def on_creation(self, kind: Kind[Any], listener: Callable[[Key], None]) -> None:
        """Calls *listener* for each object that is new to the cache, also if it replaces one of the same name."""
        self._on_creation[kind.resource].append(listener)

    def _changed(self, kind: Kind[Any], key: Key, old: Object | None, new: Object | None) -> None:
        if new and (old is None or old.metadata.uid != new.metadata.uid):
            for listener in self._on_creation[kind.resource]:
                listener(key)
        self.changes.changed()

    async def watch(self, client: Client, tasks: asyncio.TaskGroup) -> None:
        """Starts the reflectors in *tasks*, and returns when all caches are full."""
        for cache in self._caches.values():  # in turns, because a list needs more memory than its cache
            reflector = Reflector(client, cache, page=100, on_stale=partial(self._set_stale, cache.kind.resource))
            tasks.create_task(reflector.run())
            await reflector.synced()


def workload_of(pod: Object) -> str:
    """The name of the Deployment, StatefulSet, CronJob or other controller of *pod*; its own name if it has none.

    The API server takes any text as the name of an owner. One that no object can have does not count.
    """
    meta = pod.metadata
    owner = next((owner for owner in meta.owner_references if owner.controller and owner.kind != "Node"), None)
    if owner is None or SUBDOMAIN.broken(owner.name):
        return meta.name
    if owner.kind == "Job":
        return re.sub(r"-\d{8}$", "", owner.name)  # a CronJob appends the scheduled minute
    return owner.name.removesuffix(f"-{meta.labels.get('pod-template-hash', '')}")
