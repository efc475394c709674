"""Keeps a cache equal to a collection of the API server: a list in pages, then a watch from the list's version on.

When a watch ends, the next one continues where it ended. If the API server no longer has that version, everything is listed again.
Lists name no ``resourceVersion``, so they are consistent: a list is never older than what the cache knew when it was asked for.

There is one exception. When the API server's store (etcd) is restored from a backup, its versions are lower than before, and a watch from
a higher version stays silent for ever. ``EtcdCheck`` notices that, without requests in quiet times.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable
from contextlib import aclosing, suppress
from typing import Generic, TypeVar

import msgspec
import structlog

from ovnloom.core.kube import backoff
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import ApiError, Client, WatchSilent
from ovnloom.core.kube.reads import Reads
from ovnloom.core.kube.resource import Key, Object, key_of
from ovnloom.core.kube.wire import Event, Page, Unreadable, decode_event, decode_page, version_of

T = TypeVar("T", bound=Object)

log = structlog.get_logger()

PAGE_SIZE = 500
MAX_OLDER_LISTS = 4  # after so many lists in a row that are older than the cache, etcd was restored
STABLE_AFTER = 10.0  # seconds: the end of a watch that lasted so long is no failure, even without events
SERVER_DOWN, STALE = "ServerDown", "Stale"  # reasons of errors that this module raises
RESTORE_TIME = 1.5  # seconds: a restore takes the API server down for at least as long
SILENT_AFTER = 2.0  # seconds: if a watch after a broken one is silent for so long, the revision of etcd is checked


class EtcdCheck:
    """Whether the API server may have another etcd than the one that the cache was filled from.

    An etcd is never replaced under an open watch. So it is *doubtful* only after a watch broke, until an event or a small list shows that
    it is the same one.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self.settled = asyncio.Event()  # set while no check is pending
        self.confirm()

    def confirm(self) -> None:
        """It is the etcd that the cache knows."""
        self.doubtful, self._was_down, self._outages = False, False, self._client.outages
        self._broken_since = 0.0  # of time.monotonic()
        self.settled.set()

    def watch_broke(self, error: ApiError | None = None) -> None:
        self._broken_since = self._broken_since or time.monotonic()
        self.doubtful = True
        self.settled.clear()
        self._was_down = self._was_down or (error is not None and error.server_down)

    @property
    def maybe_restored(self) -> bool:
        """Whether the API server was down long enough for a restore.

        A restored etcd may have higher versions than the cache by now. Only a whole list shows what changed.
        """
        if not self.doubtful:
            return False
        was_down = self._was_down or self._client.outages != self._outages
        return was_down or time.monotonic() - self._broken_since > RESTORE_TIME


class Reflector(Generic[T]):
    """Fills *cache* and keeps it current. ``run`` never returns; cancel it.

    *namespace* narrows it to one, *label_selector* to some objects. *watch_seconds* is how long the server is asked to keep a watch,
    ±20 %. A watch that brings nothing for *quiet_seconds* is opened again. *on_stale* is called with ``True`` when a list or
    watch fails, and with ``False`` when a watch is open. *on_outage* is called before the cache takes a list that follows an outage of
    the API server, and *on_restored* before it takes a page which shows that etcd was restored from a backup.
    """

    def __init__(
        self,
        client: Client,
        cache: Cache[T],
        *,
        namespace: str = "",
        label_selector: str = "",
        page: int = PAGE_SIZE,
        watch_seconds: float = 300.0,
        quiet_seconds: float = 120.0,
        pause: Callable[[int], float] = lambda failures: backoff.delay(failures, first=0.5, most=30.0),
        on_stale: Callable[[bool], None] = lambda stale: None,
        on_outage: Callable[[], None] = lambda: None,
        on_restored: Callable[[], None] = lambda: None,
    ) -> None:
        self._on_stale, self._on_outage, self._on_restored = on_stale, on_outage, on_restored
        self._client, self._cache, self._kind = client, cache, cache.kind
        self._path = cache.kind.path(namespace or cache.kind.namespace)
        self._selection = {"fieldSelector": cache.kind.field_selector} if cache.kind.field_selector else {}
        self._selection |= {"labelSelector": label_selector} if label_selector else {}
        self._page, self._watch_seconds, self._quiet_seconds, self._pause = page, watch_seconds, quiet_seconds, pause
        self._synced, self._answered = asyncio.Event(), asyncio.Event()
        self._retry_now = asyncio.Event()
        self._running_refresh: asyncio.Task[None] | None = None
        self._next_refresh: asyncio.Task[None] | None = None
        self._is_absent = False
        self._older_lists = 0  # lists in a row that were older than what is known
        self._etcd_check = EtcdCheck(client)
        self._reads = Reads(cache.kind.resource)
        client.reflected.append(self._reads)
        self._log = log.bind(kind=cache.kind.resource)

    @property
    def optional(self) -> bool:
        """Whether the cluster may lack the kind."""
        return self._kind.optional

    def can_do_without(self, error: ApiError) -> bool:
        """Returns whether *error* says that the kind is not to be had, and its readers can go on without it."""
        is_forbidden = error.status == 403 and self._kind.may_be_forbidden
        return self._kind.optional and (error.not_found or is_forbidden)

    @property
    def cache(self) -> Cache[T]:
        return self._cache

    async def synced(self) -> None:
        """Returns once the cache has a complete list, or if the kind is ``optional`` and the API server does not serve it."""
        await self._synced.wait()

    async def answered(self) -> None:
        """Returns once the cache has a complete list, or the API server says that it does not serve the kind, or not to us."""
        await self._answered.wait()

    @property
    def is_behind(self) -> bool:
        """Whether the API server had an outage, and the cache was not listed since."""
        return self._etcd_check.maybe_restored and not self._etcd_check.settled.is_set()

    async def catch_up(self) -> None:
        """Returns once the cache no longer ``is_behind``. Cuts the pause before the next retry short."""
        self._retry_now.set()
        await self._etcd_check.settled.wait()

    async def refresh(self) -> None:
        """Lists everything again, so that the cache is at least as new as this call. Raises ``ApiError``.

        Calls that come while a list is under way share the next one.
        """
        if self._next_refresh is None:
            self._next_refresh = asyncio.create_task(self._refresh_after(self._running_refresh))
            self._next_refresh.add_done_callback(lambda task: task.cancelled() or task.exception())  # maybe nobody waits any more
        await asyncio.shield(self._next_refresh)

    async def _refresh_after(self, before: asyncio.Task[None] | None) -> None:
        if before is not None:
            await asyncio.wait([before])
        self._running_refresh, self._next_refresh = self._next_refresh, None
        known, listed, continue_token, maybe_restored = self._cache.newest, set[Key](), "", self._etcd_check.maybe_restored
        began = time.monotonic()
        next_page = asyncio.create_task(self._ask(continue_token))
        try:
            while True:
                try:
                    page = await next_page
                except ApiError as error:
                    if not (continue_token and error.gone):
                        raise
                    listed, continue_token = set(), ""  # the snapshot that the pages are of was compacted away
                    next_page = asyncio.create_task(self._ask(continue_token))
                    continue
                if not continue_token:
                    self._check_version(page.version, known)
                if continue_token := page.continue_token:
                    next_page = asyncio.create_task(self._ask(continue_token))
                    await asyncio.sleep(0)  # it is sent now: the server makes the next page while this one is taken in
                self._log_unreadable(page.unreadable)
                if maybe_restored and known:
                    self._on_outage()
                if page.version < known or (maybe_restored and self._goes_back(page)):
                    self._on_restored()
                stored = self._cache.merge(page.items, page.version, reset=page.version < known, maybe_restored=maybe_restored)
                listed.update(stored, (one.key for one in page.unreadable))
                if not continue_token:
                    break
        finally:
            next_page.cancel()
        self._older_lists = 0
        self._cache.finish_list(listed, page.version, reset=page.version < known)
        self._reads.list_ended(time.monotonic() - began, len(listed))
        self._reads.version = page.version
        if self._is_absent:
            self._retry_now.set()
        self._synced.set()
        self._answered.set()  # after _synced, so that its waiters wake first

    def _check_version(self, version: int, known: int) -> None:
        """Raises ``ApiError`` if a list is older than the cache, unless too many in a row are: then etcd was restored."""
        if version >= known:
            return
        self._older_lists += 1
        if self._older_lists < MAX_OLDER_LISTS:  # a server that lags behind catches up; a restored etcd does not
            raise ApiError(0, STALE, f"a list at {version}, although {known} is known")
        self._log.warning("list.rewound", version=version, known=known)

    def _goes_back(self, page: Page[T]) -> bool:
        """Returns whether *page* has an object that the cache saw deleted or changed. Only a restored etcd brings that back."""
        for obj in page.items:
            cached = self._cache.by_key(key_of(self._kind, obj))
            if cached is None and version_of(obj) <= self._cache.resource_version <= page.version:
                return True
            if cached is not None and version_of(obj) < version_of(cached) <= page.version:  # a higher one was written after the list
                return True
        return False

    async def _ask(self, continue_token: str, limit: int = 0) -> Page[T]:
        params = {**self._selection, "limit": str(limit or self._page), **({"continue": continue_token} if continue_token else {})}
        return self._decode_page(await self._client.request("GET", self._path, params=params))

    def _decode_page(self, body: bytes) -> Page[T]:
        try:
            return decode_page(self._kind, body)
        except msgspec.DecodeError as error:
            raise ApiError(0, "Garbled", f"the answer is not a list: {error}") from error

    async def run(self) -> None:
        clock = asyncio.get_running_loop().time
        failures, was_refused, list_first = 0, False, not self._synced.is_set()
        while True:
            started_at, version_before = clock(), self._cache.resource_version
            error: ApiError | None = None
            try:
                if list_first:
                    await self.refresh()
                    list_first, version_before = False, self._cache.resource_version
                    self._etcd_check.confirm()
                self._is_absent = False
                if await self._watch():
                    failures = 0
            except ApiError as caught:
                error = caught
                list_first = list_first or error.gone or error.not_found
                self._etcd_check.watch_broke(error)
                if self.can_do_without(error):
                    self._synced.set()
                    self._etcd_check.settled.set()
                elif not error.gone:
                    self._on_stale(True)
                if error.status in (403, 404):
                    self._answered.set()
            if clock() - started_at >= STABLE_AFTER or self._cache.resource_version > version_before:
                failures = 0  # the watch was stable, or delivered events
            elif was_refused and not (error is not None and error.connection_refused):
                failures = 0  # the server listens again, so the pause starts small again
            was_refused = error is not None and error.connection_refused
            self._log_end(error)
            # Watches end now and then, and a resource version may be too old to continue from: no pause before the first retry.
            is_back = error is not None and error.reason == SERVER_DOWN  # the server has just accepted a watch
            if not is_back and (failures or not (error is None or error.gone)):
                await self._wait_before_retry(max(failures, 1), error)
            failures += 1

    async def _wait_before_retry(self, failures: int, error: ApiError | None) -> None:
        """Waits before the next try; no longer than the API server is down, or than until ``catch_up`` or a ``refresh`` asks for it."""
        seconds = self._pause(failures)
        if error is not None and error.connection_refused:
            least = min(seconds, self._pause(1))
            await asyncio.sleep(least)
            await self._client.wait_while_down(seconds - least)
        else:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._retry_now.wait(), seconds)
        self._retry_now.clear()

    def _log_end(self, error: ApiError | None) -> None:
        if error is None or error.gone:
            self._log.debug("watch.ended", reason=str(error or "time is up, or nothing happened"))
        elif not error.not_found:
            self._log.warning("watch.failed", reason=str(error))
        elif not self._is_absent:
            self._is_absent = True
            write = self._log.info if self._kind.optional else self._log.warning
            write("kind.absent", reason="the API server does not serve it (yet); asking again until it does")

    async def _watch(self) -> bool:
        """Follows one watch until it ends. Returns whether it ended because nothing came. Raises ``ApiError``."""
        opened, seconds = self._cache.resource_version, max(1, round(self._watch_seconds * random.uniform(0.8, 1.2)))
        params = {
            **self._selection,
            "allowWatchBookmarks": "true",
            "resourceVersion": str(opened),
            "timeoutSeconds": str(seconds),
        }
        clock = asyncio.get_running_loop().time
        began, doubtful = clock(), self._etcd_check.doubtful
        quiet = min(self._quiet_seconds, SILENT_AFTER * random.uniform(0.5, 1.5)) if doubtful else self._quiet_seconds
        events = 0
        try:
            async with aclosing(self._client.watch(self._path, params, quiet=quiet, accepted=self._watch_accepted)) as lines:
                async for line in lines:
                    self._handle_line(line, opened)
                    self._etcd_check.confirm()
                    events += 1
        except WatchSilent:  # no failure: nothing changed, or the connection died unnoticed
            if doubtful:
                await self._check_etcd_revision()
            return True
        finally:
            self._reads.watch_ended(clock() - began, events)
        if clock() - began < seconds - 1:
            self._etcd_check.watch_broke()
        return False

    def _watch_accepted(self) -> None:
        """The server accepted the watch. After a restore its events would not continue ours, so the cache is listed again."""
        if self._etcd_check.maybe_restored:
            raise ApiError(410, SERVER_DOWN, "the API server was down; its etcd may have been restored")
        self._on_stale(False)

    async def _check_etcd_revision(self) -> None:
        """Raises ``ApiError`` if etcd's revision is lower than the cache's resource version: it was restored."""
        page = await self._ask("", limit=1)
        if page.version < self._cache.newest:
            raise ApiError(410, "Rewound", f"the API server is at {page.version}, although {self._cache.newest} is known")
        self._etcd_check.confirm()

    def _handle_line(self, line: bytes, opened: int) -> None:
        try:
            event = decode_event(self._kind, line)
        except msgspec.DecodeError as error:
            raise ApiError(0, "Garbled", f"a line of the watch is not an event: {error}") from error
        if 0 < event.version < opened:
            raise ApiError(410, "Rewound", f"at {event.version}, although the watch began at {opened}")
        if event.type != "BOOKMARK":
            self._apply(event)
        self._cache.advance(event.version)
        self._reads.version = event.version or self._reads.version

    def _apply(self, event: Event[T]) -> None:
        if event.type == "DELETED":
            key = event.object.key if isinstance(event.object, Unreadable) else key_of(self._kind, event.object)
            self._cache.remove(key, event.version)
        elif isinstance(event.object, Unreadable):
            self._log_unreadable([event.object])
        else:
            self._cache.upsert(event.object)

    def _log_unreadable(self, unreadable: list[Unreadable]) -> None:
        for obj in unreadable:
            self._log.warning("object.unreadable", object=str(obj.key), reason=obj.message, effect="its last good state stays")
