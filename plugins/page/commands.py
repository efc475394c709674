"""The program of ``kube-ovn-page``: the files of the page, and the resources of ``page.ovnloom.io`` that it asks for."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from importlib.resources import files

import msgspec
from aiohttp import web

from ovnloom.plugins.page import addresses, items, views
from ovnloom.plugins.page.agent import GROUP
from ovnloom.plugins.page.model import IPS, KINDS, PODS, SHOWN, Cluster
from ovnloom.plugins.page.questions import Questions
from ovnloom.sdk.aggregation import AggregatedApi, Refused, Reviews, json_response
from ovnloom.sdk.commands import configure_log, run_until_signal
from ovnloom.sdk.kubernetes import NAMESPACES, Caches, Client
from ovnloom.sdk.programs import ConfigError, serving

FILES = {"index.html": "text/html", "app.js": "text/javascript", "app.css": "text/css", "icon.svg": "image/svg+xml"}
HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
}
WORKLOADS = ("deployments.apps", "statefulsets.apps")  # the page does not show them, but plans may have them
Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


class Options(msgspec.Struct):
    api_port: int
    probe_port: int
    addresses: list[str]
    kubeconfig: str
    log_level: str


class Page:
    def __init__(self, client: Client, caches: Caches, questions: Questions) -> None:
        self.api, self._caches, self._questions = AggregatedApi(client, GROUP), caches, questions
        kinds = [kind for kind in (*SHOWN, IPS) if kind not in (PODS, NAMESPACES)]
        namespaced, others = ([kind.resource for kind in kinds if kind.namespaced is wanted] for wanted in (True, False))
        others += ["security-groups.kubeovn.io", "adminnetworkpolicies.policy.networking.k8s.io"]  # traces name them
        namespaced += WORKLOADS
        self._reviews = Reviews(client, lambda: [key.name for key in caches[NAMESPACES]], namespaced, others)

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/ui/{file:.*}", _file),
            web.get("/views", self._live(lambda cluster, query: views.view(cluster, query.get("id", "")))),
            web.get("/searches", self._live(lambda cluster, query: items.search(cluster, query.get("text", "")))),
            web.get("/usages", self._live(lambda cluster, _: addresses.pools(cluster))),
            web.get("/holders", self._live(lambda cluster, query: addresses.holders(cluster, query.get("id", ""), query.get("text", "")))),
            web.get("/traces", self._trace),
            web.get("/explanations", self._explain),
            web.post("/previews", self._plan),
        ]

    async def _viewer(self, request: web.Request) -> tuple[Cluster, str]:
        if request.headers.get("Sec-Fetch-Site") in ("cross-site", "same-site"):  # `kubectl proxy` lends its rights to every page
            raise Refused("only ovnloom's own page may ask", 403)
        user = self.api.user(request)
        return Cluster(self._caches, await self._reviews.rights_of(user)), user.name

    def _live(self, compute: Callable[[Cluster, Mapping[str, str]], object]) -> Handler:
        async def handler(request: web.Request) -> web.StreamResponse:
            async def answer() -> object:
                return compute((await self._viewer(request))[0], request.query)

            return await self.api.live(request, answer, self._caches.changes)

        return handler

    async def _trace(self, request: web.Request) -> web.Response:
        return json_response(await self._questions.trace(*await self._viewer(request), request.query))

    async def _explain(self, request: web.Request) -> web.Response:
        return json_response(await self._questions.explain(*await self._viewer(request), request.query.get("id", "")))

    async def _plan(self, request: web.Request) -> web.Response:
        return json_response(await self._questions.plan(*await self._viewer(request), await request.read(), request.query))


async def _file(request: web.Request) -> web.Response:
    if (name := request.match_info["file"] or "index.html") not in FILES:
        raise Refused("the page has no such file", 404)
    content = (files("ovnloom.plugins.page") / "static" / name).read_bytes()
    return web.Response(body=content, content_type=FILES[name], charset="utf-8", headers=HEADERS)


async def serve(options: Options) -> None:
    async with Client.load(options.kubeconfig) as client, asyncio.TaskGroup() as tasks:
        caches = Caches(KINDS)
        await caches.watch(client, tasks)
        page = Page(client, caches, Questions(options.kubeconfig))
        async with serving(options.probe_port, list, ["127.0.0.1"]):
            await page.api.serve(page.routes(), options.api_port, options.addresses, tasks)


def main(given: str) -> None:
    options = msgspec.json.decode(given, type=Options)
    configure_log(options.log_level)
    try:
        run_until_signal(serve(options))
    except* (ConfigError, OSError) as errors:
        raise SystemExit(f"ovnloom: {errors.exceptions[0]}") from None
