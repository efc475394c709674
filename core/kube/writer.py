"""Writes to the API server, as long as this process leads. The cache has the answer to a write before the caller goes on.

A refused write is a ``WriteResult`` and no exception, because it concerns one object only. The caller must not write the same field of
an object twice at a time: nobody knows which write would come first.
"""

from __future__ import annotations

import asyncio
import enum
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import msgspec
import structlog

from ovnloom.core.kube import field_ownership
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import APPLY_PATCH, JSON_PATCH, MERGE_PATCH, ApiError, Client, Status
from ovnloom.core.kube.resource import Key, Kind
from ovnloom.core.kube.wire import decode

log = structlog.get_logger()

CONCURRENT = 16  # with 64 the API server began to close watches
TEST_FAILED = "the server rejected our request due to an error in our request"  # how it says that a test in a JSON patch failed
DEFAULT_RETRY = 1.0  # seconds, where the API server names none


class NotLeader(Exception):
    """The write was not sent, because the leader's Lease ran out: another process may lead now."""


class WriteStatus(enum.Enum):
    OK = "ok"
    NOT_FOUND = "not found"  # there is no such object (any more), or another one of that name
    CONFLICT = "conflict"  # it exists already, or it is not at the resource version that was named
    RETRY = "retry"  # not now; or no answer, so it may have been done
    REFUSED = "refused"  # the API server does not accept it, and would not the next time
    GONE = NOT_FOUND  # the older name


@dataclass(frozen=True, slots=True)
class WriteResult:
    """*after* is in seconds and counts for RETRY; *reason* is the API server's message if the status is not OK."""

    status: WriteStatus
    after: float = 0.0
    reason: str = ""

    @property
    def ok(self) -> bool:
        return self.status is WriteStatus.OK


_UID = re.compile(r"\bUID in (the )?precondition\b")
_OK = WriteResult(WriteStatus.OK)
_kind_of = msgspec.json.Decoder(Status)


class Writer:
    """*caches* by resource; answers for other kinds are dropped. *may_write* is ``Leader.may_write``, or always true."""

    def __init__(self, client: Client, caches: Mapping[str, Cache[Any]], may_write: Callable[[], bool]) -> None:
        self._client, self._caches, self._may_write = client, caches, may_write
        self._concurrency = asyncio.Semaphore(CONCURRENT)

    async def patch(
        self,
        kind: Kind[Any],
        key: Key,
        merge_patch: Mapping[str, Any],
        *,
        subresource: str = "",
        uid: str = "",
        resource_version: str = "",
    ) -> WriteResult:
        """An RFC 7386 merge patch. *uid*: only this very object; *resource_version*: only if it was not changed since.

        Raises ``NotLeader``.
        """
        only = {name: value for name, value in (("uid", uid), ("resourceVersion", resource_version)) if value}
        if only:
            merge_patch = {**merge_patch, "metadata": {**merge_patch.get("metadata", {}), **only}}
        path = kind.path(key.namespace, key.name, subresource)
        return await self._write(kind, "PATCH", path, merge_patch, content_type=MERGE_PATCH)

    async def apply(self, kind: Kind[Any], key: Key, manifest: Mapping[str, Any], resource_version: str) -> WriteResult:
        """Server-side apply to an object that has not changed since *resource_version*. Raises ``NotLeader``."""
        path = kind.path(key.namespace, key.name)
        try:
            stored = msgspec.json.decode(await self._client.request("GET", path))
            for prepare in (field_ownership.reverting_edits, field_ownership.taking_over):
                if patch := prepare(stored["metadata"].get("managedFields", ()), manifest):
                    patch.setdefault("metadata", {})["resourceVersion"] = resource_version
                    stored = msgspec.json.decode(await self._send("PATCH", path, patch, MERGE_PATCH))
                    resource_version = stored["metadata"]["resourceVersion"]
            body = {**manifest, "metadata": {**manifest["metadata"], "resourceVersion": resource_version}}
            answer = await self._send("PATCH", path, body, APPLY_PATCH, fieldManager=field_ownership.MANAGER, force="true")
        except ApiError as error:
            return _result(error)
        self._update_cache(kind, answer)
        return _OK

    async def add_annotations(self, kind: Kind[Any], key: Key, annotations: Mapping[str, str], *, uid: str = "") -> WriteResult:
        """Adds *annotations*, if the object has none of them yet. Otherwise the status is CONFLICT. Raises ``NotLeader``."""
        cache = self._caches.get(kind.resource)
        known = cache.by_key(key) if cache else None
        changes = _additions(annotations, bool(known and known.metadata.annotations), uid)
        written = await self._write(kind, "PATCH", kind.path(key.namespace, key.name), changes, content_type=JSON_PATCH)
        if written.status is WriteStatus.REFUSED and written.reason.startswith(TEST_FAILED):
            return WriteResult(WriteStatus.CONFLICT, reason="it has some of these annotations already")
        return written

    async def create(self, kind: Kind[Any], manifest: Mapping[str, Any]) -> WriteResult:
        """*manifest* without ``apiVersion`` and ``kind``, or with the right ones. Raises ``NotLeader``."""
        manifest = {**manifest, "apiVersion": kind.api_version, "kind": kind.kind}
        return await self._write(kind, "POST", kind.path(manifest["metadata"].get("namespace", "")), manifest)

    async def delete(self, kind: Kind[Any], key: Key, uid: str) -> WriteResult:
        """Deletes this very object; NOT_FOUND if there is none or another one. Raises ``NotLeader``."""
        options = {"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": uid}, "propagationPolicy": "Background"}
        return await self._write(kind, "DELETE", kind.path(key.namespace, key.name), options)

    async def read(self, kind: Kind[Any], key: Key) -> None:
        """Brings the cache up to date on one object, unless that is gone: the watch tells of deletions. Raises ``ApiError``."""
        try:
            self._update_cache(kind, await self._client.request("GET", kind.path(key.namespace, key.name)))
        except ApiError as error:
            if not error.not_found:
                raise

    async def _write(
        self,
        kind: Kind[Any],
        method: str,
        path: str,
        body: Mapping[str, Any] | list[dict[str, Any]],
        *,
        content_type: str = "application/json",
    ) -> WriteResult:
        try:
            answer = await self._send(method, path, body, content_type)
        except ApiError as error:
            return _result(error)
        if method != "DELETE" or _kind_of.decode(answer).kind != "Status":  # as some deletions are answered
            self._update_cache(kind, answer)
        return _OK

    async def _send(self, method: str, path: str, body: object, content_type: str, **params: str) -> bytes:
        encoded = msgspec.json.encode(body)
        async with self._concurrency:
            if not self._may_write():
                raise NotLeader(f"{method} {path}: the Lease ran out")
            return await self._client.request(method, path, params=params, body=encoded, content_type=content_type, allowed=self._may_write)

    def _update_cache(self, kind: Kind[Any], answer: bytes) -> None:
        cache = self._caches.get(kind.resource)
        if cache is None:
            return
        try:
            obj = decode(cache.kind, answer)
        except msgspec.ValidationError as error:  # the watch brings it too, and complains there
            log.debug("answer.unreadable", kind=kind.resource, reason=str(error))
            return
        if not cache.kind.field_selector or cache.get(obj.metadata.namespace, obj.metadata.name) is not None:
            cache.upsert(obj)


def _additions(annotations: Mapping[str, str], has_others: bool, uid: str) -> list[dict[str, Any]]:
    """A JSON patch (RFC 6902) that adds *annotations* where they are missing. *has_others*: the object has other annotations."""
    path = "/metadata/annotations"
    # the server refuses another one than the object's
    patch: list[dict[str, Any]] = [{"op": "add", "path": "/metadata/uid", "value": uid}] if uid else []
    new = {f"{path}/{name.replace('/', '~1')}": value for name, value in annotations.items()}
    for place, value in new.items() if has_others else [(path, dict(annotations))]:
        patch += [{"op": "test", "path": place, "value": None}, {"op": "add", "path": place, "value": value}]
    return patch


def _result(error: ApiError) -> WriteResult:
    if error.not_found or _another_uid(error):
        return WriteResult(WriteStatus.NOT_FOUND, reason=error.message)
    if error.conflict:
        return WriteResult(WriteStatus.CONFLICT, reason=error.message)
    if error.unreachable or error.too_many_requests or error.status in (401, 408) or error.status >= 500:
        return WriteResult(WriteStatus.RETRY, after=error.retry_after or DEFAULT_RETRY, reason=error.message)
    return WriteResult(WriteStatus.REFUSED, reason=error.message)


def _another_uid(error: ApiError) -> bool:
    """A delete says so by a conflict, an update by the field, both only in words."""
    if error.conflict:
        return _UID.search(error.message) is not None
    return error.status == 422 and any(cause.field == "metadata.uid" for cause in error.causes)
