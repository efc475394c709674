"""Serves /healthz, /readyz, /sync and /metrics of a process."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING, TypeAlias

from aiohttp import web
from aiohttp.typedefs import Handler, Middleware
from prometheus_client import REGISTRY, generate_latest

from ovnloom.core.process import listen, process_metrics

if TYPE_CHECKING:
    from ovnloom.core.kube.callers import Callers

PROBES = ("/healthz", "/readyz", "/sync")
REQUIRED_PATH = "/metrics"  # callers need the right to ``get`` this path, also for the others, which every service account may get

TEXT = {"Content-Type": "text/plain; version=0.0.4; charset=utf-8"}
MAX_SECONDS = 30.0  # a caller may take so long to read a page of metrics
SYNC_SECONDS = 30.0  # after which /sync gives up

Pieces: TypeAlias = Callable[[], Awaitable[Iterable[bytes]]]
Barrier: TypeAlias = Callable[[], Awaitable[None]]


@asynccontextmanager
async def serving(
    port: int,
    unready: Callable[[], list[str]],
    addresses: Sequence[str] = (),
    callers: Callers | None = None,
    more: Pieces | None = None,
    applied: Barrier | None = None,
) -> AsyncIterator[None]:
    """Listens at *port* of *addresses*; without any, of all. 0: not at all. *unready* returns what is missing, a message each.

    With *callers* it serves HTTPS, and they decide who is allowed; only probes from this machine, where the kubelet is, need no token.
    *more* returns text in pieces, which is sent after the metrics of the registry. /sync answers when *applied* has returned.

    Raises ``OSError``.
    """
    if not port:
        yield
        return
    tls = await listen.own_certificate() if callers else None
    async with listen.serving(_application(unready, callers, more, applied), port, addresses, tls):
        yield


def _application(
    unready: Callable[[], list[str]], callers: Callers | None, more: Pieces | None, applied: Barrier | None
) -> web.Application:
    async def alive(_request: web.Request) -> web.Response:
        return web.Response(text="ok\n")

    async def ready(_request: web.Request) -> web.Response:
        lacking = unready()
        return web.Response(text="\n".join(lacking or ["ok"]) + "\n", status=503 if lacking else 200)

    async def metrics(request: web.Request) -> web.StreamResponse:
        process_metrics.TASKS.set(len(asyncio.all_tasks()))
        text = await asyncio.to_thread(generate_latest, REGISTRY)  # long for the event loop
        return await _in_pieces(request, text, await more()) if more else web.Response(body=text, headers=TEXT)

    application = web.Application(middlewares=[_only(callers)] if callers else [])
    application.add_routes([web.get("/healthz", alive), web.get("/readyz", ready), web.get("/metrics", metrics)])
    if applied:
        application.add_routes([web.get("/sync", partial(_sync, applied))])
    return application


async def _sync(applied: Barrier, _request: web.Request) -> web.Response:
    try:
        async with asyncio.timeout(SYNC_SECONDS):
            await applied()
    except TimeoutError:
        return web.Response(text=f"changes are still pending after {SYNC_SECONDS:.0f} s\n", status=503)
    return web.Response(text="ok\n")


async def _in_pieces(request: web.Request, first: bytes, others: Iterable[bytes]) -> web.StreamResponse:
    response = web.StreamResponse(headers=TEXT)
    try:
        async with asyncio.timeout(MAX_SECONDS):
            await response.prepare(request)
            await response.write(first)
            for piece in others:
                await response.write(piece)
    except TimeoutError:
        if request.transport:
            request.transport.abort()  # otherwise the page would look complete
    return response


def _only(callers: Callers) -> Middleware:
    @web.middleware
    async def check(request: web.Request, handler: Handler) -> web.StreamResponse:
        if request.path in PROBES and (callers.open_probes or (request.remote and listen.is_local(request.remote))):
            return await handler(request)
        if refusal := await callers.refusal(request.headers.get("Authorization", ""), REQUIRED_PATH):
            return web.Response(text=f"{refusal.message}\n", status=refusal.status)
        return await handler(request)

    return check
