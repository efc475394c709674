"""A server that does what the real one cannot be made to do: drops watches, falls silent, answers nonsense, asks to wait."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

import msgspec
import pytest
import structlog
from aiohttp import web
from aiohttp.test_utils import TestServer

from ovnloom.core.kube.access import Access
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import ApiError, Client, RequestType
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.kube.reflector import MAX_OLDER_LISTS, Reflector
from ovnloom.core.kube.resource import Key
from ovnloom.core.kube.writer import Writer, WriteStatus

LIST, WATCH = RequestType("list", "pods"), RequestType("watch", "pods")
A = Key("pods", "ns", "a")
Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


class Pauses(list[int]):
    """Asks for *seconds* after each failure, and remembers which it was."""

    seconds = 0.0

    def __call__(self, failures: int) -> float:
        self.append(failures)
        return self.seconds


@asynccontextmanager
async def serving(handler: Handler) -> AsyncIterator[Client]:
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", handler)
    async with TestServer(app) as server, Client(Access(str(server.make_url("/")).rstrip("/"))) as client:
        yield client


@asynccontextmanager
async def running(reflector: Reflector[Pod]) -> AsyncIterator[None]:
    task = asyncio.create_task(reflector.run())
    try:
        yield
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not condition():  # noqa: ASYNC110  # a test asks the outside
            await asyncio.sleep(0.005)


def pods(version: int, *names: str) -> web.Response:
    items = [{"metadata": {"name": name, "namespace": "ns", "resourceVersion": str(version)}} for name in names]
    return web.json_response({"kind": "PodList", "metadata": {"resourceVersion": str(version)}, "items": items})


async def stream(request: web.Request, *chunks: bytes) -> web.StreamResponse:
    response = web.StreamResponse()
    await response.prepare(request)
    for chunk in chunks:
        await response.write(chunk)
    return response


def added(name: str, version: int, **metadata: object) -> bytes:
    pod = {"metadata": {"name": name, "namespace": "ns", "resourceVersion": str(version), **metadata}}
    return msgspec.json.encode({"type": "ADDED", "object": pod}) + b"\n"


async def test_a_server_that_drops_every_watch_is_asked_ever_more_rarely() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        return await stream(request) if "watch" in request.query else pods(5)

    pauses = Pauses()
    async with serving(handler) as client:
        reflector = Reflector(client, Cache(PODS), pause=pauses)
        async with running(reflector):
            await until(lambda: len(pauses) >= 5)
        assert pauses[:5] == [1, 2, 3, 4, 5]
        assert client.requests[LIST] == 1


async def test_a_watch_that_brings_something_before_it_is_dropped_is_taken_up_at_once() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" not in request.query:
            return pods(5)
        version = int(request.query["resourceVersion"]) + 1
        return await stream(request, *((added(f"p{version}", version),) if version <= 30 else ()))

    pauses = Pauses()
    pauses.seconds = 3600.0
    cache: Cache[Pod] = Cache(PODS)
    async with serving(handler) as client:
        async with running(Reflector(client, cache, pause=pauses)):
            await until(lambda: pauses)
        assert len(cache) == 25
        assert (client.requests[LIST], pauses) == (1, [1])


async def test_a_connection_that_died_in_silence_is_noticed() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" not in request.query:
            return pods(5)
        if client.requests[WATCH] > 1:
            return await stream(request, added("a", 6))
        await stream(request)
        await asyncio.sleep(3600)
        raise AssertionError

    cache: Cache[Pod] = Cache(PODS)
    async with serving(handler) as client:
        async with running(Reflector(client, cache, quiet_seconds=0.1, pause=lambda failures: 0.01)):
            await until(lambda: len(cache) == 1)
        assert client.requests[LIST] == 1


async def test_a_watch_on_which_nothing_happens_is_no_failure() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" not in request.query:
            return pods(5)
        await stream(request)
        await asyncio.sleep(3600)
        raise AssertionError

    pauses = Pauses()
    async with serving(handler) as client:
        with structlog.testing.capture_logs() as logs:
            async with running(Reflector(client, Cache(PODS), quiet_seconds=1.0, pause=pauses)):  # in that time the watch must also begin
                await until(lambda: client.requests[WATCH] >= 3)
        assert (client.requests[LIST], pauses) == (1, [])
        assert {entry["log_level"] for entry in logs} == {"debug"}


async def test_a_server_that_never_answers_a_watch_is_a_failure() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" in request.query:
            await asyncio.sleep(3600)
        return pods(5)

    async with serving(handler) as client:
        with structlog.testing.capture_logs() as logs:
            async with running(Reflector(client, Cache(PODS), quiet_seconds=0.05)):
                await until(lambda: logs)
        assert (logs[0]["event"], logs[0]["reason"][-37:]) == ("watch.failed", " does not answer in time (Unreachable)"[-37:])


async def test_in_a_pod_silence_may_be_that_of_kube_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        await asyncio.sleep(3600)
        raise AssertionError

    async with serving(handler) as client:
        for host, ending in (("10.96.0.1", "in time"), ("127.0.0.1", "in time; does kube-proxy run on this node?")):
            monkeypatch.setenv("KUBERNETES_SERVICE_HOST", host)
            with pytest.raises(ApiError) as silence:
                await client.request("GET", "/version", within=0.05)
            assert silence.value.message.endswith(ending)


class Restored:
    """Its versions begin again lower when its server ends the first watch. A watch is sent nothing at or below the version it names."""

    def __init__(self, *, grown_to: int = 12, away: int = 0) -> None:
        self.version, self.away, self.client = 500, away, Client(Access(""))
        self.grown_to = grown_to

    async def answer(self, request: web.Request) -> web.StreamResponse:
        restored = self.client.requests[WATCH] > 1
        if restored and self.away:
            self.away -= 1
            return web.Response(status=503)
        if "watch" not in request.query:
            return pods(self.grown_to, "restored") if restored else pods(500, "lost")
        if restored:
            await stream(request, *((added("new", self.grown_to + 1),) if int(request.query["resourceVersion"]) <= self.grown_to else ()))
            await asyncio.sleep(3600)
        return await stream(request)


@pytest.mark.parametrize(("grown_to", "away"), [(12, 0), (12, 2), (600, 2)], ids=["unnoticed", "away", "away and further than before"])
async def test_a_store_that_was_restored_is_found_out(grown_to: int, away: int) -> None:
    store, cache = Restored(grown_to=grown_to, away=away), Cache(PODS)
    async with serving(store.answer) as client:
        store.client = client
        async with running(Reflector(client, cache, quiet_seconds=0.1, pause=lambda failures: 0.0)):
            await until(lambda: {key.name for key in cache} == {"restored", "new"})


@pytest.mark.parametrize(
    ("versions", "list_version", "is_restored"),
    [
        ({"a": 400}, 600, False),
        ({"a": 550, "new": 560}, 600, False),
        ({}, 600, False),
        ({"a": 300}, 600, True),
        ({"a": 400, "deleted": 450}, 600, True),
        ({"a": 400}, 450, True),
    ],
    ids=["unchanged", "changed and created", "deleted", "an older version", "a deleted object is back", "an older list"],
)
async def test_a_restore_is_told_from_an_outage(versions: dict[str, int], list_version: int, is_restored: bool) -> None:
    def listed(by_name: dict[str, int], version: int) -> web.Response:
        items = [{"metadata": {"name": name, "namespace": "default", "resourceVersion": str(at)}} for name, at in by_name.items()]
        return web.json_response({"metadata": {"resourceVersion": str(version)}, "items": items})

    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" not in request.query:
            return listed(versions, list_version) if client.requests[WATCH] else listed({"a": 400}, 500)
        if client.requests[WATCH] == 1:
            return web.Response(status=503)
        response = await stream(request)
        await asyncio.sleep(3600)
        return response

    cache: Cache[Pod] = Cache(PODS)
    noticed_at: list[int] = []
    async with serving(handler) as client:
        reflector = Reflector(client, cache, pause=lambda failures: 0.0, on_restored=lambda: noticed_at.append(cache.resource_version))
        async with running(reflector):
            await until(lambda: cache.resource_version == list_version)
    assert noticed_at == ([500] if is_restored else [])


async def test_an_outage_is_reported_before_any_change_and_a_restore_on_any_page() -> None:
    def pod(name: str, version: int) -> dict[str, object]:
        return {"metadata": {"name": name, "namespace": "default", "resourceVersion": str(version)}}

    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" in request.query:
            if client.requests[WATCH] == 1:
                return web.Response(status=503)
            response = await stream(request)
            await asyncio.sleep(3600)
            return response
        if not client.requests[WATCH]:
            return web.json_response({"metadata": {"resourceVersion": "500"}, "items": [pod("a", 400), pod("z", 410)]})
        if "continue" not in request.query:
            return web.json_response({"metadata": {"resourceVersion": "600", "continue": "z"}, "items": [pod("a", 400), pod("new", 590)]})
        cache.newest = 610  # the answer to a write has overtaken the list
        return web.json_response({"metadata": {"resourceVersion": "600"}, "items": [pod("z", 300)]})

    def cached() -> set[str]:
        return {key.name for key in cache}

    cache: Cache[Pod] = Cache(PODS)
    outage_with: list[set[str]] = []
    noticed_with: list[set[str]] = []
    async with serving(handler) as client:
        reflector = Reflector(
            client,
            cache,
            pause=lambda failures: 0.0,
            on_outage=lambda: outage_with.append(cached()),
            on_restored=lambda: noticed_with.append(cached()),
        )
        async with running(reflector):
            await until(lambda: cache.resource_version == 600)
    assert outage_with[0] == {"a", "z"}
    assert len(noticed_with) == 1
    assert cached() == {"a", "new", "z"}


@pytest.mark.parametrize("status", [200, 404], ids=["served", "an optional kind that is gone"])
async def test_catching_up_does_not_wait_for_the_backoff(status: int) -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        if not client.requests[WATCH]:
            return pods(5)
        if not is_up.is_set():
            return web.Response(status=503)
        if status != 200:
            return web.Response(status=status)
        if "watch" not in request.query:
            return pods(6)
        response = await stream(request)
        await asyncio.sleep(3600)
        return response

    is_up = asyncio.Event()
    async with serving(handler) as client:
        reflector = Reflector(client, Cache(replace(PODS, optional=True)), pause=lambda failures: 3600.0)
        async with running(reflector):
            await until(lambda: reflector.is_behind)
            is_up.set()
            await asyncio.wait_for(reflector.catch_up(), 60)
            assert not reflector.is_behind
            assert reflector.cache.resource_version == (6 if status == 200 else 5)


async def test_a_watch_that_broke_costs_one_small_list_at_most() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" not in request.query:
            limits.append(request.query["limit"])
            return pods(5)
        response = await stream(request)
        if client.requests[WATCH] > 1:
            await asyncio.sleep(3600)
        return response

    limits: list[str] = []
    async with serving(handler) as client, running(Reflector(client, Cache(PODS), quiet_seconds=0.05, pause=lambda failures: 0.0)):
        await until(lambda: client.requests[WATCH] >= 5)
    assert limits == ["500", "1"]


async def test_expiry_again_and_again_is_no_hot_loop() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        return web.json_response({"kind": "Status", "reason": "Expired"}, status=410) if "watch" in request.query else pods(5)

    pauses = Pauses()
    async with serving(handler) as client, running(Reflector(client, Cache(PODS), pause=pauses)):
        await until(lambda: len(pauses) >= 4)
    assert pauses[:4] == [1, 2, 3, 4]


async def test_a_restored_store_is_listed_again_and_believed() -> None:
    """After a restore the versions are lower: seen by a bookmark from before the watch began."""

    async def handler(request: web.Request) -> web.StreamResponse:
        restored = client.requests[WATCH] > 0
        if "watch" not in request.query:
            return pods(10 if restored else 500)
        return await stream(request, b'{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"10"}}}\n')

    cache: Cache[Pod] = Cache(PODS)
    cache.upsert(Pod())
    async with serving(handler) as client, running(Reflector(client, cache, pause=lambda failures: 0.0)):
        await until(lambda: client.requests[LIST] == 1 + MAX_OLDER_LISTS and cache.resource_version == 10)


async def test_a_list_from_the_past_is_not_believed() -> None:
    """By a server that lags behind: the pod that it does not know yet stays."""
    lags = iter([pods(500, "a"), pods(10), pods(10), pods(501, "a")])
    heard: list[tuple[str, bool]] = []

    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" not in request.query:
            return next(lags)
        if client.requests[LIST] < 4:
            return web.Response(status=410)
        return await stream(request)

    cache: Cache[Pod] = Cache(PODS, lambda kind, key, old, new: heard.append((key.name, new is not None)))
    async with serving(handler) as client, running(Reflector(client, cache, pause=lambda failures: 0.0)):
        await until(lambda: client.requests[LIST] == 4 and cache.resource_version == 501)
    assert heard == [("a", True)]


async def test_lines_of_any_size_and_cut() -> None:
    huge = added("huge", 7, annotations={"x": "y" * 3_000_000})
    line = added("cut", 6)

    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" not in request.query:
            return pods(5)
        response = await stream(request, line[:10], line[10:50], line[50:] + huge[:100], huge[100:])
        await asyncio.sleep(3600)
        return response

    cache: Cache[Pod] = Cache(PODS)
    async with serving(handler) as client, running(Reflector(client, cache)):
        await until(lambda: len(cache) == 2)


async def test_nonsense_is_no_end() -> None:
    answers = iter([web.Response(text="<html>"), web.json_response([]), pods(5)])

    async def handler(request: web.Request) -> web.StreamResponse:
        if "watch" not in request.query:
            return next(answers)
        return await stream(request, b"<html>\n" if client.requests[WATCH] == 1 else added("a", 6))

    cache: Cache[Pod] = Cache(PODS)
    async with serving(handler) as client, running(Reflector(client, cache, pause=lambda failures: 0.0)):
        await until(lambda: len(cache) == 1)


async def test_all_who_ask_while_a_refresh_is_under_way_share_the_next() -> None:
    go = asyncio.Event()

    async def handler(request: web.Request) -> web.StreamResponse:
        await go.wait()
        return pods(5)

    async with serving(handler) as client:
        reflector = Reflector(client, Cache(PODS))
        asking = []
        for _ in range(5):
            asking.append(asyncio.create_task(reflector.refresh()))
            await asyncio.sleep(0.02)
        assert client.requests[LIST] == 1
        go.set()
        await asyncio.gather(*asking)
        assert client.requests[LIST] == 2


async def test_who_refreshes_hears_of_the_failure() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        return web.json_response({"kind": "Status", "message": "no"}, status=403)

    async with serving(handler) as client:
        reflector = Reflector(client, Cache(PODS))
        results = await asyncio.gather(*(reflector.refresh() for _ in range(3)), return_exceptions=True)
        assert [str(result) for result in results] == ["no (403)"] * 3
        assert client.requests[LIST] == 1


async def test_the_server_says_when_to_come_again() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        return web.json_response({"kind": "Status", "reason": "TooManyRequests"}, status=429, headers={"Retry-After": "7"})

    async with serving(handler) as client:
        written = await Writer(client, {}, lambda: True).patch(PODS, A, {})
    assert (written.status, written.after) == (WriteStatus.RETRY, 7.0)


@pytest.mark.parametrize("status", [429, 503])
async def test_the_time_that_the_server_names_is_kept_by_lists_watches_and_writes(status: int) -> None:
    asked: dict[str, list[float]] = {"list": [], "watch": [], "write": []}
    clock = asyncio.get_running_loop().time

    async def handler(request: web.Request) -> web.StreamResponse:
        what = "write" if request.method != "GET" else "watch" if "watch" in request.query else "list"
        asked[what].append(clock())
        if len(asked[what]) == 1:
            return web.json_response({"kind": "Status", "message": "busy"}, status=status, headers={"Retry-After": "1"})
        if what == "watch":
            return await stream(request, added("a", 6))
        return pods(5) if what == "list" else web.json_response({"kind": "Pod"})

    async with serving(handler) as client, running(Reflector(client, Cache(PODS), pause=lambda failures: 0.0)):
        writer = Writer(client, {}, lambda: True)
        assert (await writer.patch(PODS, A, {})).status is WriteStatus.RETRY
        assert (await writer.patch(PODS, A, {})).ok
        await until(lambda: all(len(times) > 1 for times in asked.values()))
    assert all(times[1] - times[0] >= 1 for times in asked.values())


async def test_who_cannot_wait_so_long_is_told_so_at_once() -> None:
    async def handler(request: web.Request) -> web.StreamResponse:
        return web.json_response({"kind": "Status", "message": "busy"}, status=429, headers={"Retry-After": "30"})

    async with serving(handler) as client:
        for _ in range(2):
            with pytest.raises(ApiError) as refused:
                await client.request("GET", PODS.path(), within=5)
            assert refused.value.too_many_requests and refused.value.retry_after > 25
        assert client.requests[LIST] == 1


async def test_no_more_than_sixteen_writes_at_once() -> None:
    most = now = 0
    sixteen = asyncio.Event()

    async def handler(request: web.Request) -> web.StreamResponse:
        nonlocal most, now
        now += 1
        most = max(most, now)
        if now == 16:
            sixteen.set()
        await asyncio.wait_for(sixteen.wait(), 60)
        await asyncio.sleep(0.01)
        now -= 1
        return web.json_response({"kind": "Pod"})

    async with serving(handler) as client:
        writer = Writer(client, {}, lambda: True)
        assert all(written.ok for written in await asyncio.gather(*(writer.patch(PODS, A, {}) for _ in range(100))))
    assert most == 16


async def test_a_request_says_who_sends_it_and_what() -> None:
    seen: list[tuple[str, str, str]] = []

    async def handler(request: web.Request) -> web.StreamResponse:
        seen.append((request.headers["User-Agent"].split("/")[0], request.content_type, await request.text()))
        return web.json_response({"kind": "Pod"})

    async with serving(handler) as client:
        await Writer(client, {}, lambda: True).patch(PODS, A, {"metadata": {"labels": {"a": "b"}}}, uid="u", resource_version="9")
    assert seen == [("ovnloom", "application/merge-patch+json", '{"metadata":{"labels":{"a":"b"},"uid":"u","resourceVersion":"9"}}')]


async def test_a_write_whose_right_ends_while_it_looks_for_a_connection_is_not_sent() -> None:
    """A process that is frozen there wakes when somebody else leads."""
    heard = []

    async def listen(request: web.Request) -> web.Response:
        heard.append(request.method)
        return web.json_response({})

    async with serving(listen) as client:
        right = iter([True, False])  # when the write begins, and when its first byte is to leave
        written = await Writer(client, {}, lambda: next(right)).patch(PODS, A, {"metadata": {"annotations": {"a": "b"}}})
        assert not written.ok and not heard
        assert (await Writer(client, {}, lambda: True).patch(PODS, A, {})).ok and heard == ["PATCH"]


@pytest.mark.parametrize("may_be_forbidden", [True, False])
async def test_only_a_kind_that_may_be_forbidden_is_not_waited_for_until_its_right_comes(may_be_forbidden: bool) -> None:
    granted = asyncio.Event()

    async def handler(request: web.Request) -> web.StreamResponse:
        if not granted.is_set():
            return web.json_response({"kind": "Status", "reason": "Forbidden", "code": 403}, status=403)
        return await stream(request) if "watch" in request.query else pods(5, "a")

    cache = Cache(replace(PODS, optional=True, may_be_forbidden=may_be_forbidden))
    async with serving(handler) as client:
        reflector = Reflector(client, cache, pause=lambda failures: 0.01)
        synced = asyncio.create_task(reflector.synced())
        async with running(reflector):
            await until(lambda: client.requests[LIST] > 2)
            assert synced.done() is may_be_forbidden
            granted.set()
            await until(lambda: len(cache))
            await synced
