"""Writes to the API server what the engine publishes, and tries again what was not written."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import structlog

from ovnloom.core.kube.writer import DEFAULT_RETRY, NotLeader, Writer, WriteResult, WriteStatus

if TYPE_CHECKING:
    from ovnloom.core.desired.publish import Write
    from ovnloom.core.engine.engine import Engine
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.failure import Failure
    from ovnloom.core.kube.resource import Key, Object
    from ovnloom.core.process.rereading import Rereading

log = structlog.get_logger()

STATUS_PAUSE = 1.0  # seconds between two writes of the status of one object
# Seconds after which a refused write is tried again, because a role or a webhook may be corrected. Later only
# after a change of the object.
AFTER_REFUSALS = (10.0, 60.0, 600.0)


class Publishing:
    """*engine* is replaced when another term begins. *warn* writes an Event, *report* reports failures. *wake* is called when the engine
    has something to do, *spawn* runs a job until this process stops leading.
    """

    def __init__(
        self,
        engine: Engine,
        caches: Mapping[str, Cache[Object]],
        writer: Writer,
        rereading: Rereading,
        *,
        warn: Callable[[Key, str, str], object],
        report: Callable[[Iterable[Failure]], None],
        wake: Callable[[], None],
        spawn: Callable[[Coroutine[Any, Any, None]], None],
    ) -> None:
        self.engine, self._caches, self._writer, self._rereading = engine, caches, writer, rereading
        self._warn, self._report, self._wake, self._spawn = warn, report, wake, spawn
        self._status_work = asyncio.Event()
        self._refusals: dict[tuple[Key, bool], int] = {}  # refused writes in a row, separately for the ``status`` of an object

    def publish(self, writes: Iterable[Write]) -> None:
        """Writes objects and annotations, all at the same time."""
        for write in writes:
            self._spawn(self._write(write))

    async def _write(self, write: Write) -> None:
        kind = self._caches[write.key.resource].kind
        try:
            if write.verb == "create":
                written = await self._writer.create(kind, write.body)
            elif write.verb == "delete":
                written = await self._writer.delete(kind, write.key, write.uid)
            elif write.applied:
                written = await self._writer.apply(kind, write.key, write.applied, write.body["metadata"]["resourceVersion"])
            elif write.new_annotations:
                written = await self._writer.add_annotations(kind, write.key, write.new_annotations, uid=write.uid)
            else:
                written = await self._writer.patch(kind, write.key, write.body, uid=write.uid)
        except NotLeader:  # who leads next writes what is missing
            return
        if written.ok:
            self._refusals.pop((write.key, False), None)
        else:
            await self._not_written(write, written)
        refused = written.status is WriteStatus.REFUSED
        gone = written.status is WriteStatus.NOT_FOUND and write.verb != "create"  # the watch is about to say so
        self.engine.publisher.answered(write, again=not (written.ok or refused or gone), refused=refused)
        self.publish(self.engine.publisher.take_writes())
        if self.engine.busy:  # a takeover waits for these answers
            self._wake()

    async def _not_written(self, write: Write, written: WriteResult) -> None:
        log.warning("write.failed", object=str(write.key), verb=write.verb, status=written.status.value, reason=written.reason)
        if written.status is WriteStatus.CONFLICT:
            cache = self._caches[write.key.resource]
            await self._rereading.read(cache.kind, write.key)
            obj = cache.by_key(write.key)
            if obj is None or obj.metadata.resource_version == write.body.get("metadata", {}).get("resourceVersion"):
                await asyncio.sleep(DEFAULT_RETRY)  # nothing new was read, so the next write would fail like this one
        elif written.status is WriteStatus.RETRY:
            await asyncio.sleep(written.after)
        elif written.status is WriteStatus.NOT_FOUND and write.verb == "create":  # its Namespace does not exist (yet)
            await asyncio.sleep(DEFAULT_RETRY)
        elif written.status is WriteStatus.REFUSED:
            self._refused(write, written.reason)

    def _refused(self, write: Write, reason: str) -> None:
        """Tells the author. The write is tried again a few times, and whenever the object changes."""
        self._warn(write.key, "NotPublished", f"the API server refuses the controller's update of it: {reason}")
        what = write.key, write.verb == "status"
        before = self._refusals.get(what, 0)
        if before < len(AFTER_REFUSALS):
            self._refusals[what] = before + 1
            asyncio.get_running_loop().call_later(AFTER_REFUSALS[before], self._write_again, write)

    def _write_again(self, write: Write) -> None:
        if write.verb != "create" and self._caches[write.key.resource].by_key(write.key) is None:
            self._refusals.pop((write.key, write.verb == "status"), None)
        elif write.verb == "status":
            self.engine.publisher.status_due(write.key)
            self._status_work.set()
        else:
            self.engine.publisher.compare_again(write)
            self._wake()

    # the status of objects

    def wake_for_statuses(self) -> None:
        """Called after each batch."""
        if self.engine.publisher.statuses_due:
            self._status_work.set()

    async def publish_statuses(self) -> None:
        """Runs while this process leads."""
        while True:
            await self._status_work.wait()
            self._status_work.clear()
            now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
            writes, failures = self.engine.statuses(now, asyncio.get_running_loop().time())
            self._report(failures)
            for write in writes:
                try:
                    await self._write_status(write)
                except NotLeader:
                    return
            await asyncio.sleep(STATUS_PAUSE)

    async def _write_status(self, write: Write) -> None:
        kind = self._caches[write.key.resource].kind
        written = await self._writer.patch(kind, write.key, write.body, subresource="status", uid=write.uid)
        if written.ok:
            self._refusals.pop((write.key, True), None)
            self.engine.status_written(write.key)
            self.wake_for_statuses()
        elif written.status in (WriteStatus.RETRY, WriteStatus.REFUSED):
            log.warning("write.failed", object=str(write.key), verb=write.verb, status=written.status.value, reason=written.reason)
        if written.status is WriteStatus.CONFLICT:
            await self._rereading.read(kind, write.key)
        if written.status is WriteStatus.REFUSED:
            self._refused(write, written.reason)
        elif written.status in (WriteStatus.RETRY, WriteStatus.CONFLICT):
            self.engine.publisher.status_due(write.key)
            self._status_work.set()
