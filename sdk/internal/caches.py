"""Several kinds of objects, watched by a program of a plugin's own."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterable
from typing import Any, TypeVar

from ovnloom.core.base.wait import Signal
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Kind, Object

T = TypeVar("T", bound=Object)


class Caches:
    """A ``Cache`` for each of *kinds*: ``caches[NODES]``. ``changes`` is signalled when any object changes."""

    def __init__(self, kinds: Iterable[Kind[Any]]) -> None:
        self.changes = Signal()
        self._caches = {kind.resource: Cache(kind, lambda *_: self.changes.changed()) for kind in kinds}

    def __getitem__(self, kind: Kind[T]) -> Cache[T]:
        return self._caches[kind.resource]

    async def watch(self, client: Client, tasks: asyncio.TaskGroup) -> None:
        """Starts the reflectors in *tasks*, and returns when all caches are full."""
        for cache in self._caches.values():  # in turns, because a list needs more memory than its cache
            reflector = Reflector(client, cache, page=100)
            tasks.create_task(reflector.run())
            await reflector.synced()


def workload_of(pod: Object) -> str:
    """The name of the Deployment, StatefulSet, CronJob or other controller of *pod*; its own name if it has none."""
    meta = pod.metadata
    owner = next((owner for owner in meta.owner_references if owner.controller and owner.kind != "Node"), None)
    if owner is None:
        return meta.name
    if owner.kind == "Job":
        return re.sub(r"-\d{8}$", "", owner.name)  # a CronJob appends the scheduled minute
    return owner.name.removesuffix(f"-{meta.labels.get('pod-template-hash', '')}")
