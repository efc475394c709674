"""Kubernetes Events: warnings that ``kubectl describe`` shows below an object. They are best effort and never block other work.

Messages quote what users wrote, such as an invalid annotation. So they are cleaned, and their length and number are limited.
"""

from __future__ import annotations

import asyncio
import socket
import time
import unicodedata
import uuid
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Generic, NamedTuple, TypeVar

import structlog

from ovnloom.core.kube import backoff
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.kube.writer import NotLeader, Writer, WriteResult, WriteStatus

log = structlog.get_logger()

EVENTS = Kind("", "v1", "events", "Event", Object)
MESSAGE_BYTES = 1024  # more the API does not take
REPEAT = 60.0  # seconds between two updates of ``count`` of one event
BURST, REFILL = 10, 30.0  # new events of one object at once; seconds until it may have one more
ATTEMPTS = 6  # to write one event while the API server does not answer; the pauses add up to at least 15 s
MAX_KNOWN, MAX_QUEUED = 4096, 512  # events that are remembered, to count repetitions; events that wait to be written

V = TypeVar("V")


def clean(message: str, most: int = MESSAGE_BYTES) -> str:
    """*message* on one line, without invisible characters (control, direction, surrogates), at most *most* bytes of UTF-8."""
    seen = (" " if unicodedata.category(c) in ("Cc", "Cf", "Cs", "Zl", "Zp") else c for c in message[: 4 * most])
    text = " ".join("".join(seen).split())
    encoded = text.encode()
    if len(encoded) <= most:
        return text
    return encoded[: most - 3].decode(errors="ignore") + "…"


class _Id(NamedTuple):
    uid: str
    reason: str
    message: str


@dataclass(slots=True)
class _RecordedEvent:
    """An event that was written, or is about to be. *count* is how often it happened, *queued_at* when that was last queued."""

    namespace: str
    manifest: dict[str, Any]
    queued_at: float
    count: int = 1
    name: str = ""  # none: it does not exist yet


@dataclass(slots=True)
class _TokenBucket:
    at: float
    left: float = float(BURST)

    def take(self, now: float) -> bool:
        self.left = min(float(BURST), self.left + (now - self.at) / REFILL)
        self.at = now
        if self.left < 1:
            return False
        self.left -= 1
        return True


@dataclass(slots=True)
class _LruCache(Generic[V]):
    """A mapping of limited size that drops the least recently used entry."""

    entries: OrderedDict[Any, V] = field(default_factory=OrderedDict)

    def get(self, key: Any) -> V | None:
        if key in self.entries:
            self.entries.move_to_end(key)
        return self.entries.get(key)

    def put(self, key: Any, value: V) -> V:
        self.entries[key] = value
        if len(self.entries) > MAX_KNOWN:
            self.entries.popitem(last=False)
        return value


class Events:
    """``warn`` puts an event into a queue; ``run`` writes the queue through *writer*, one by one.
    *component* is the source of the events.
    """

    def __init__(self, writer: Writer, component: str, *, clock: Callable[[], float] = time.monotonic) -> None:
        self._writer, self._component, self._clock = writer, component, clock
        self._instance = socket.gethostname()[:128]
        self._known: _LruCache[_RecordedEvent] = _LruCache()
        self._tokens: _LruCache[_TokenBucket] = _LruCache()
        self._queue: OrderedDict[_Id, _RecordedEvent] = OrderedDict()
        self._wake = asyncio.Event()
        self.dropped = 0  # not written because there were too many

    def warn(self, kind: Kind[Any], obj: Object, reason: str, message: str) -> None:
        """A Warning about *obj*. *reason* is one word in CamelCase. A repeated event only increases ``count`` of the first."""
        text, now = clean(message), self._clock()
        event = _Id(obj.metadata.uid or str(Key(kind.resource, obj.metadata.namespace, obj.metadata.name)), reason, text)
        known = self._known.get(event)
        if known is not None:
            known.count += 1
            if now - known.queued_at < REPEAT:
                return
            known.queued_at = now
        elif not self._allowed(event.uid, now):
            self.dropped += 1
            return
        else:
            known = self._known.put(event, self._new(kind, obj, reason, text, now))
        if len(self._queue) >= MAX_QUEUED:
            self.dropped += 1
            return
        self._queue[event] = known
        self._wake.set()

    def _allowed(self, uid: str, now: float) -> bool:
        return (self._tokens.get(uid) or self._tokens.put(uid, _TokenBucket(now))).take(now)

    def _new(self, kind: Kind[Any], obj: Object, reason: str, message: str, now: float) -> _RecordedEvent:
        meta = obj.metadata
        namespace = meta.namespace or "default"
        manifest = {
            "involvedObject": {
                "apiVersion": kind.api_version,
                "kind": kind.kind,
                "name": meta.name,
                "namespace": meta.namespace,
                "uid": meta.uid,
                "resourceVersion": meta.resource_version,
            },
            "type": "Warning",
            "reason": clean(reason, 128),
            "message": message,
            "source": {"component": self._component, "host": self._instance},
            "reportingComponent": self._component,
            "reportingInstance": self._instance,
            "firstTimestamp": _now(),
        }
        return _RecordedEvent(namespace, manifest, now)

    async def run(self) -> None:
        """Writes the queued events. Never returns."""
        while True:
            while self._queue:
                _, known = self._queue.popitem(last=False)
                try:
                    await self._write(known)
                except NotLeader:
                    self._queue.clear()
            self._wake.clear()
            await self._wake.wait()

    async def _write(self, known: _RecordedEvent) -> None:
        """Tries again for a while, because an event often tells of a change that also interrupts the connection."""
        new_name = f"{known.manifest['involvedObject']['name'][:200].rstrip('.-')}.{uuid.uuid4().hex[:16]}"
        written = await self._send(known, new_name)
        for failures in range(1, ATTEMPTS):
            if written.status is not WriteStatus.RETRY:
                break
            await asyncio.sleep(backoff.delay(failures, first=1.0, most=16.0))
            written = await self._send(known, new_name)
        if not written.ok:
            log.info(
                "event.unwritten", object=known.manifest["involvedObject"]["name"], message=known.manifest["message"], reason=written.reason
            )

    async def _send(self, known: _RecordedEvent, new_name: str) -> WriteResult:
        """Updates the count of the event, or creates it as *new_name*."""
        counted = {"count": known.count, "lastTimestamp": _now()}
        if known.name:
            written = await self._writer.patch(EVENTS, Key(EVENTS.resource, known.namespace, known.name), counted)
            if written.status is not WriteStatus.NOT_FOUND:
                return written
            known.name = ""  # the API server forgets events after an hour
        metadata = {"name": new_name, "namespace": known.namespace}
        written = await self._writer.create(EVENTS, {**known.manifest, "metadata": metadata, **counted})
        if written.status in (WriteStatus.OK, WriteStatus.CONFLICT):  # an attempt without an answer may have created it
            known.name = new_name
            return WriteResult(WriteStatus.OK)
        return written


def _now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
