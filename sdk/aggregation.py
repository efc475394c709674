"""Serves an API group behind Kubernetes' API server, through its aggregation layer. Users need nothing but their kubeconfig.

The API server authenticates each caller, checks RBAC for the path, and passes the request on. ``Reviews`` tells what else the caller may
see. The chart's template ``ovnloom.aggregatedApi`` has the APIService, its Service and the server's rights.
"""

from __future__ import annotations

import asyncio
import base64
import json
import os
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from http import HTTPStatus
from urllib.parse import unquote

import msgspec
import structlog
from aiohttp import web
from aiohttp.typedefs import Handler

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.base.wait import Signal
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.process import listen
from ovnloom.sdk.internal.api_services import Registration, withdraw_while_unavailable
from ovnloom.sdk.internal.caches import Caches
from ovnloom.sdk.internal.config_maps import CONFIG_MAPS
from ovnloom.sdk.internal.front_proxy import FrontProxyTls
from ovnloom.sdk.internal.rights import Reviews, Rights, User

__all__ = ["HEARTBEAT", "AggregatedApi", "Refused", "Reviews", "Rights", "Signal", "User", "json_response", "withdraw_while_unavailable"]

log = structlog.get_logger()

HEARTBEAT = 10.0  # seconds after which a silent watch sends an empty line, which finds callers that have gone
MAX_WATCHES, MAX_WATCHES_OF_USER = 200, 30
_SETTINGS = "kube-system", "extension-apiserver-authentication"
_CONFIG_MAPS = replace(CONFIG_MAPS, namespace=_SETTINGS[0], field_selector=f"metadata.name={_SETTINGS[1]}")


class Refused(Exception):
    """Raise it in a handler. The caller gets a Kubernetes ``Status`` with *message*, which ``kubectl`` prints."""

    def __init__(self, message: str, code: int = 400) -> None:
        super().__init__(message)
        self.code = code


def json_response(content: object, code: int = 200) -> web.Response:
    """*content* is anything that msgspec encodes."""
    return web.Response(body=msgspec.json.encode(content), status=code, content_type="application/json")


class AggregatedApi:
    """The version ``v1`` of *group*. Run a single replica: it makes its own certificate, and keeps it in the APIService.

    If the variable ``OVNLOOM_API_SERVICE`` has the APIService as JSON, the server creates it whenever it is missing. It is then owned by
    the ClusterRole in ``OVNLOOM_API_OWNER``. The chart's template sets both with ``withdrawn: true``.
    """

    def __init__(self, client: Client, group: str) -> None:
        self._client, self._group = client, group
        self._caches = Caches([_CONFIG_MAPS])
        manifest = json.loads(os.environ.get("OVNLOOM_API_SERVICE", "{}"))
        self._registration = Registration(client, group, manifest, os.environ.get("OVNLOOM_API_OWNER", ""))
        self._watches = Counter[str]()

    async def serve(self, routes: Iterable[web.RouteDef], port: int, addresses: Sequence[str], tasks: asyncio.TaskGroup) -> None:
        """Runs until cancelled. The paths of *routes* are below ``/apis/GROUP/v1``. Raises ``ConfigError`` and ``OSError``."""
        await self._caches.watch(self._client, tasks)
        if not self._setting("client-ca-file"):
            raise ConfigError([f"{self._group}: the API server has no aggregation layer; start it with --requestheader-client-ca-file"])
        await self._registration.watch(tasks)
        service = await self._registration.service()
        identity = await asyncio.to_thread(listen.self_signed, f"{service.name}.{service.namespace}.svc")
        tls = FrontProxyTls(identity)
        self._caches.changes.listen(lambda: tls.trust(self._setting("client-ca-file")))
        tls.trust(self._setting("client-ca-file"))
        async with listen.serving(self._application(list(routes), tls), port, addresses, lambda: tls.context):
            log.info("api.serving", group=self._group, port=port)
            await self._registration.keep(base64.b64encode(identity.certificate).decode())

    def user(self, request: web.Request) -> User:
        """Who asks. The headers count only if the API server has sent them. Raises ``Refused``."""

        def values(setting: str) -> list[str]:
            return [value for header in self._listed(setting) for value in request.headers.getall(header, ())]

        subject = dict(pair for part in (request.get_extra_info("peercert") or {}).get("subject", ()) for pair in part)
        proxies, names = self._listed("allowed-names"), values("username-headers")
        if not names or (proxies and subject.get("commonName") not in proxies):
            raise Refused(f"{self._group} is served only through the API server", 401)
        extra = [
            (unquote(header[len(prefix) :]).lower(), value)
            for prefix in self._listed("extra-headers-prefix")
            for header, value in request.headers.items()
            if header.lower().startswith(prefix.lower())
        ]
        return User(names[0], tuple(values("group-headers")), tuple(sorted(extra)))

    async def stream(self, request: web.Request, lines: AsyncGenerator[bytes, None]) -> web.StreamResponse:
        """Answers a watch with *lines*, until the caller has gone. Yield an empty one every 10 s to notice that."""
        user = self.user(request).name
        if self._watches[user] >= MAX_WATCHES_OF_USER or self._watches.total() >= MAX_WATCHES:
            raise Refused(f"too many watches: at most {MAX_WATCHES_OF_USER} for each user and {MAX_WATCHES} in all; close some", 429)
        self._watches[user] += 1
        try:
            async with aclosing(lines):
                line, response = await anext(lines), web.StreamResponse(headers={"Content-Type": "application/json"})
                with suppress(ConnectionError, StopAsyncIteration, Refused, ApiError):  # the caller's next request learns why
                    await response.prepare(request)
                    while True:
                        await response.write(line + b"\n")
                        line = await anext(lines)
            return response
        finally:
            self._watches -= Counter([user])

    async def live(self, request: web.Request, answer: Callable[[], Awaitable[object]], changes: Signal) -> web.StreamResponse:
        """*answer* as JSON. With ``?watch=true`` another line follows whenever it differs after *changes*, at most once a second."""
        if request.query.get("watch") != "true":
            return json_response(await answer())
        return await self.stream(request, _answers(answer, changes))

    def _setting(self, name: str) -> str:
        settings = self._caches[_CONFIG_MAPS].get(*_SETTINGS)
        return settings.data.get(f"requestheader-{name}", "") if settings else ""

    def _listed(self, name: str) -> list[str]:
        return json.loads(self._setting(name) or "[]") or []

    def _application(self, routes: Sequence[web.RouteDef], tls: FrontProxyTls) -> web.Application:
        @web.middleware
        async def checked(request: web.Request, handler: Handler) -> web.StreamResponse:
            if request.get_extra_info("sslcontext") is not tls.context:
                refusal = _status("an authority of the front proxy was withdrawn since this connection began; try again", 503)
                refusal.force_close()
                return refusal
            try:
                self.user(request)
                return await handler(request)
            except Refused as refused:
                return _status(str(refused), refused.code)
            except ApiError as error:
                return _status(error.refusal, 503)

        async def discovery(_: web.Request) -> web.Response:
            """Without the verb ``list``, so that garbage collectors and backups leave these resources alone."""
            names = sorted({route.path.split("/")[1] for route in routes})
            resources = [{"name": name, "singularName": "", "namespaced": False, "kind": name.title(), "verbs": ["get"]} for name in names]
            return json_response(
                {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": f"{self._group}/v1", "resources": resources}
            )

        application, root = web.Application(middlewares=[checked], client_max_size=4 << 20), f"/apis/{self._group}/v1"
        application.add_routes([web.get(root, discovery), *(web.route(route.method, root + route.path, route.handler) for route in routes)])
        return application


def _status(message: str, code: int) -> web.Response:
    reason = HTTPStatus(code).phrase.replace(" ", "")
    return json_response(
        {"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message, "reason": reason, "code": code}, code
    )


async def _answers(answer: Callable[[], Awaitable[object]], changes: Signal) -> AsyncGenerator[bytes, None]:
    clock, sent = asyncio.get_running_loop().time, 0
    while True:
        began, count = clock(), changes.count
        line = msgspec.json.encode(await answer())
        pause = min(HEARTBEAT, max(1.0, 10 * (clock() - began)))  # a large answer takes a tenth of the time
        yield line if hash(line) != sent else b""
        sent = hash(line)
        await asyncio.sleep(pause)
        await changes.after(count, HEARTBEAT)
