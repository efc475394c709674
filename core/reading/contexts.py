"""What the workers of plugins read and write with."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, TypeAlias, TypeVar, cast

from ovnloom.core.base.errors import Retry
from ovnloom.core.base.renamed import parameters_also_named
from ovnloom.core.base.wait import Signal
from ovnloom.core.desired.host_uplink import UplinkReport
from ovnloom.core.kube.failure import Failure
from ovnloom.core.kube.kinds import NODES
from ovnloom.core.kube.resource import Key, Kind, Object, key_of
from ovnloom.core.kube.status import patch as status_patch
from ovnloom.core.kube.status import status_json
from ovnloom.core.kube.writer import WriteStatus
from ovnloom.core.reading.view import OwnStructs, View

if TYPE_CHECKING:
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.events import Events
    from ovnloom.core.kube.writer import Writer

T = TypeVar("T")
READS_OF_OBJECTS = ("object", "index", "kind", "exists")  # keys of ``View.reads`` that begin like this name a resource next


class WorkerContext:
    """What a worker works with. It reads objects, writes their ``status`` and tells their authors; rows come from ``desired_state``."""

    def __init__(self, caches: Mapping[str, Cache[Object]], writer: Writer, report: Callable[[Failure], None] = print) -> None:
        self._caches, self._writer, self._report = caches, writer, report
        self._waits: dict[Signal, set[str]] = {}  # with the resources that wake them

    @parameters_also_named(kind="resource")
    def changed(self, resource: str) -> None:
        """For core: an object of *resource* came, went or changed."""
        for signal, resources in self._waits.items():
            if resource in resources:
                signal.changed()

    async def wait_for(self, kind: Kind[Any], predicate: Callable[[View], T | None]) -> T:
        """Calls *predicate* with a ``View`` now and whenever an object changes that is of *kind*, or of another kind that it has read.
        Returns its first answer that is not ``None``.
        """
        signal, resources = Signal(), {kind.resource}

        def ask() -> T | None:
            view = self._view()
            answer = predicate(view)
            resources.update(read_key[1] for read_key in view.reads if read_key[0] in READS_OF_OBJECTS)
            return answer

        self._waits[signal] = resources
        try:
            return await signal.wait_for(ask)
        finally:
            del self._waits[signal]

    def _view(self) -> View:
        return cast("View", OwnStructs(View(self._caches), self._caches))  # whatever class a worker names for a kind

    async def patch_status(self, kind: Kind[Any], obj: Object, status: Mapping[str, object]) -> None:
        """Writes these fields of the ``status`` of *obj*; the others stay. Conditions that ``condition`` made get their times, and those of
        others stay. Raises ``Retry`` if the API server does not take them now.

        It is a merge patch: a list is replaced, but a map keeps the keys that you leave out. Give a key the value ``None`` to remove it.
        """
        if not (status := self._with_times(kind, obj, status)):
            return
        written = await self._writer.patch(kind, key_of(kind, obj), {"status": status}, subresource="status", uid=obj.metadata.uid)
        if not written.ok and written.status is not WriteStatus.NOT_FOUND:
            raise Retry(f"status of {key_of(kind, obj)} was not written: {written.reason}", after=written.after)

    def _with_times(self, kind: Kind[Any], obj: Object, status: Mapping[str, object]) -> Mapping[str, object]:
        """*status* with whole conditions, and those of others. Without any, if they say what the object has already."""
        if "conditions" not in status:
            return status
        now, generation = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"), obj.metadata.generation
        held = self._caches[kind.resource].by_key(key_of(kind, obj)) if kind.resource in self._caches else None
        conditions = {"conditions": status["conditions"]}
        changed = status_patch(status_json(held or obj) or b"", conditions, now=now, generation=generation) or {"status": {}}
        return {**{name: value for name, value in status.items() if name != "conditions"}, **changed["status"]}

    @parameters_also_named(sentence="message")
    def warn(self, kind: Kind[Any], obj: Object, message: str, reason: str = "Invalid") -> None:
        """Tells the author of *obj* something, by an Event. *reason* is one word in CamelCase. Said again, it is only counted."""
        self._report(Failure(key_of(kind, obj), reason, message))

    async def sleep(self, seconds: float) -> None:
        """Waits. Use it instead of ``asyncio.sleep``: in a test ``run_workers`` does not wait, but ends here."""
        await asyncio.sleep(seconds)

    # Older names, for plugins that were written for them.
    say = patch_status

    async def until(self, kind: Kind[Any], wish: Callable[[View], T | None]) -> T:
        return await self.wait_for(kind, wish)


class NodeContext(WorkerContext):
    """What a worker on a node works with: a ``WorkerContext``, with ``wait_for`` and ``sleep``. It knows Nodes, Subnets, the Pods of the
    node called *node*, and what ``node_kinds`` names.

    ``uplinks`` says, by network, what became of each ``Uplink`` on this node. ``routers`` has, by port, the error of each
    ``OneArmedRouter``; empty if it runs. It is ``None`` until the agent knows. ``wait_for`` looks again when these change, too.
    """

    def __init__(self, caches: Mapping[str, Cache[Any]], writer: Writer, events: Events, node: str) -> None:
        super().__init__(caches, writer)
        self._events, self.node = events, node
        self.uplinks: Mapping[str, UplinkReport] = {}
        self.routers: Mapping[str, str] | None = None

    def uplinks_changed(self) -> None:
        """For core and drivers: ``uplinks`` or ``routers`` has changed."""
        for signal in self._waits:
            signal.changed()

    async def mark_node(self, *, labels: Mapping[str, str | None], annotations: Mapping[str, str | None]) -> None:
        """Sets labels and annotations of the worker's own Node; ``None`` removes one.

        Raises ``Retry`` if the API server does not take them now.
        """
        patch = {"metadata": {"labels": labels, "annotations": annotations}}
        written = await self._writer.patch(NODES, Key(NODES.resource, "", self.node), patch)
        if not written.ok:
            raise Retry(f"labels of node {self.node} were not written: {written.reason}", after=written.after)

    @parameters_also_named(sentence="message")
    def warn(self, kind: Kind[Any], obj: Object, message: str, reason: str = "Invalid") -> None:
        self._events.warn(kind, obj, reason, message)


Worker: TypeAlias = Callable[[WorkerContext], Awaitable[None]]
NodeWorker: TypeAlias = Callable[[NodeContext], Awaitable[None]]
