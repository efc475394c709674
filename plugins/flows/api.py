"""The resources of ``flows.ovnloom.io``. Filters see a flow only as its viewer may, so they reveal no hidden name."""

from __future__ import annotations

import heapq
import time
from collections import Counter
from collections.abc import AsyncGenerator, Iterable, Iterator
from typing import Annotated, Any, Literal

import msgspec
import structlog
from aiohttp import web

from ovnloom.plugins.flows.collector import Collector
from ovnloom.plugins.flows.model import Endpoint, Flow, Verdict
from ovnloom.plugins.flows.naming import NODES, REASONS
from ovnloom.plugins.flows.rules import Rules
from ovnloom.plugins.flows.samples import GROUP, Point, Port, Report
from ovnloom.plugins.flows.suggest import suggest
from ovnloom.sdk import net
from ovnloom.sdk.aggregation import HEARTBEAT, AggregatedApi, Refused, Reviews, Rights, json_response
from ovnloom.sdk.kubernetes import NAMESPACES, Caches
from ovnloom.sdk.names import CHASSIS, CIDR

log = structlog.get_logger()

MAX_QUESTIONS = 2_500  # that a plan gets
_NODE_CLAIM = "authentication.kubernetes.io/node-name"


class Query(msgspec.Struct, forbid_unknown_fields=True):
    """*pod* is a Pod, workload or Service. *since* is in seconds. *timeout* is kubectl's. *audit* and *addresses* are for suggestions."""

    namespace: str = ""
    pod: str = ""
    verdict: Verdict | Literal[""] = ""
    port: Port = 0
    since: Annotated[float, msgspec.Meta(ge=0)] = float("inf")
    limit: Annotated[int, msgspec.Meta(ge=1, le=20_000)] = 1_000
    local: bool = True
    watch: bool = False
    timeout: str = ""
    audit: bool = False
    addresses: bool = False

    def select(self, flows: Iterable[Flow], rights: Rights, *, any_age: bool = False) -> Iterator[Flow]:
        oldest = 0 if any_age else time.time() - self.since
        for flow in flows:
            if flow.time >= oldest and self._matches(flow) and (seen := flow.seen_with(rights)) and (seen is flow or self._matches(seen)):
                yield seen

    def _matches(self, flow: Flow) -> bool:
        return (
            self.namespace in ("", flow.source.namespace, flow.destination.namespace)
            and self.verdict in ("", flow.verdict)
            and self.port in (0, flow.port, flow.service_port)
            and (self.local or not flow.local)
            and (not self.pod or any(map(self._names, (flow.source, flow.destination, flow.service))))
        )

    def _names(self, endpoint: Endpoint | None) -> bool:
        return endpoint is not None and self.namespace in ("", endpoint.namespace) and self.pod in (endpoint.name, endpoint.workload)


class FlowsApi:
    def __init__(self, api: AggregatedApi, reviews: Reviews, collector: Collector, caches: Caches, rules: Rules) -> None:
        self._api, self._reviews, self._collector, self._caches, self._rules = api, reviews, collector, caches, rules

    def routes(self) -> list[web.RouteDef]:
        resources = (self.flows, self.updates, self.connections, self.totals, self.questions, self.suggestions)
        return [*(web.get(f"/{handler.__name__}", handler) for handler in resources), web.get("/reports/{node}/attach", self.reports)]

    async def flows(self, request: web.Request) -> web.StreamResponse:
        return await self._api.live(request, lambda: self._list(request, self._collector.flows), self._collector.changes)

    async def connections(self, request: web.Request) -> web.StreamResponse:
        return await self._api.live(request, lambda: self._list(request, self._collector.connections), self._collector.changes)

    async def updates(self, request: web.Request) -> web.StreamResponse:
        """As ``flows``, and then lines with the new ones."""
        collector = self._collector

        async def lines() -> AsyncGenerator[bytes, None]:
            answer = await self._list(request, collector.flows)
            while True:
                total, count = collector.total, collector.changes.count
                yield msgspec.json.encode(answer) if answer else b""
                await collector.changes.after(count, HEARTBEAT)
                query, rights = await self._asked(request)
                new = collector.after(total)
                items, skipped = list(query.select(new, rights, any_age=True)), collector.total - total - len(new)
                behind = [f"you read too slowly: up to {skipped} flows were skipped"] if skipped else []
                answer = {"items": items, "warnings": [*self._warnings(rights), *behind]} if items or skipped or not new else {}

        return await self._api.stream(request, lines())

    async def totals(self, request: web.Request) -> web.StreamResponse:
        """Between Namespaces. An end outside of them is named by its kind. ``audited`` is the part of ``count`` that would be dropped."""

        async def answer() -> object:
            query, rights = await self._asked(request)
            counts = Counter[tuple[str, str, bool]]()
            audited = Counter[tuple[str, str, bool]]()
            for flow in query.select(self._collector.connections, rights):
                source, destination = (end.namespace or end.kind for end in (flow.source, flow.destination))
                key = source, destination, flow.verdict == "dropped"
                counts[key] += flow.count
                audited[key] += flow.count if flow.verdict == "audited" else 0
            largest = heapq.nlargest(query.limit, counts, key=lambda key: (key[2], audited[key], counts[key]))
            items = [
                {"source": key[0], "destination": key[1], "dropped": key[2], "count": counts[key], "audited": audited[key]}
                for key in largest
            ]
            return {"items": items, "omitted": len(counts) - len(items), "warnings": self._warnings(rights)}

        return await self._api.live(request, answer, self._collector.changes)

    async def questions(self, request: web.Request) -> web.Response:
        """The connections as a document for ``ovnloom plan``, between Pods that run now. Those of the Namespaces ``first`` are kept."""
        rights, first = await self._reviews.rights_of(self._api.user(request)), set(request.query.getall("first", ()))
        flows = [flow for flow in Query().select(self._collector.connections, rights) if flow.port or flow.protocol == "icmp"]
        flows = [flow for flow in flows if flow.reason != REASONS[Point.INVALID]]  # stray packets, mostly replies
        kept = heapq.nlargest(
            MAX_QUESTIONS, flows, key=lambda flow: (not first.isdisjoint((flow.source.namespace, flow.destination.namespace)), flow.time)
        )
        connections = {}
        for flow in kept:
            domain = {"domain": flow.destination.domain} if flow.destination.domain else {}
            for name, question in self._questions(flow):
                connections[name, question] = {"name": name, "question": question, **domain}
        head = {"apiVersion": f"{GROUP}/v1", "kind": "SeenConnections", "metadata": {"name": "flows"}}
        seen = {"connections": list(connections.values()), "omitted": len(flows) - len(kept), "warnings": self._gaps(rights)}
        return json_response({**head, **seen})

    async def suggestions(self, request: web.Request) -> web.Response:
        query, rights = await self._asked(request)
        if not query.namespace:
            raise Refused("namespace: say which one the policies are for")
        if not (flows := list(query.select(self._collector.connections, rights))):
            raise Refused(f"no connection of Namespace {query.namespace} was seen; let its workloads run for a while", 404)
        labels_in = self._collector.naming.labels_in
        suggestion = suggest(query.namespace, flows, labels_in, self._join_blocks(), audit=query.audit, addresses=query.addresses)
        suggestion.warnings += self._gaps(rights)
        return json_response(suggestion)

    async def reports(self, request: web.Request) -> web.WebSocketResponse:
        node = request.match_info["node"]
        if dict(self._api.user(request).extra).get(_NODE_CLAIM, node) != node:
            raise Refused("an agent reports only for its own node", 403)
        socket = web.WebSocketResponse(heartbeat=30.0, max_msg_size=2 << 20, compress=False)
        await socket.prepare(request)
        self._collector.nodes.append(node)
        try:
            async for message in socket:
                if message.type is web.WSMsgType.BINARY:
                    self._collector.take(node, msgspec.msgpack.decode(message.data, type=Report))
        except (ValueError, OSError) as error:
            log.warning("report.refused", node=node, reason=str(error))
        finally:
            self._collector.nodes.remove(node)
        return socket

    async def _asked(self, request: web.Request) -> tuple[Query, Rights]:
        try:
            query = msgspec.convert(dict(request.query), Query, strict=False)
        except msgspec.ValidationError as error:
            raise Refused(f"the query is invalid: {error}") from None
        user = self._api.user(request)
        rights = await self._reviews.rights_of(user)
        if not (rights.sees(query.namespace) if query.namespace else any(resource == "pods" for resource, _ in rights.granted)):
            where = f"Namespace {query.namespace}" if query.namespace else "any Namespace"
            raise Refused(f"{user.name} may not list the Pods of {where}, and so may not see their flows", 403)
        if query.namespace and not self._caches[NAMESPACES].get("", query.namespace):
            raise Refused(f"there is no Namespace {query.namespace}", 404)
        return query, rights

    async def _list(self, request: web.Request, flows: Iterable[Flow]) -> dict[str, Any]:
        query, rights = await self._asked(request)
        found = sorted(query.select(flows, rights), key=lambda flow: flow.time)
        warnings, namespaces = (
            self._warnings(rights),
            [query.namespace] if query.namespace else (key.name for key in self._caches[NAMESPACES]),
        )
        if query.pod and not found and not any(self._collector.naming.knows(name, query.pod, rights) for name in namespaces):
            warnings.append(f"no running Pod, workload or Service is named {query.pod}; Pods in the host's network count as their node")
        return {"items": found[-query.limit :], "omitted": max(0, len(found) - query.limit), "warnings": warnings}

    def _join_blocks(self) -> list[str]:
        annotated = (node.metadata.annotations.get(CIDR, "") for node in self._caches[NODES].all())
        return next(filter(net.family, annotated), "").split(",")

    def _has_lost_lately(self) -> bool:
        return self._collector.lost_at > time.time() - 300

    def _warnings(self, rights: Rights) -> list[str]:
        """Why flows may be missing now."""
        collector, warnings = self._collector, list(self._rules.problems.values())
        nodes = {node.metadata.name for node in self._caches[NODES].all() if CHASSIS in node.metadata.annotations}
        if silent := sorted(nodes.difference(collector.nodes)):
            which = f": {', '.join(silent[:5])}; if that lasts, see the log of kube-ovn-cni there" if rights.may_list("nodes") else ""
            warnings.append(f"{len(silent)} of {len(nodes)} nodes do not report flows{which}")
        if self._has_lost_lately():
            warnings.append(
                "in the last 5 minutes some Pods had more new connections than are sampled, so counts are too low and rare flows may be "
                "missing; the setting `rate` of the plugin flows raises that limit"
            )
        return warnings

    def _gaps(self, rights: Rights) -> list[str]:
        """Why the record may be incomplete."""
        collector = self._collector
        started = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(collector.started))
        gaps = [f"the record begins at {started}; connections that were opened before are not in it"]
        if collector.lost and not self._has_lost_lately():  # else a warning says it
            gaps.append(
                f"{collector.lost} samples of the cluster were beyond the limits; the setting `rate` of the plugin flows raises them"
            )
        if collector.connections.evicted:
            gaps.append(
                f"{collector.connections.evicted} old connections were evicted; the setting `maxFlows` of the plugin flows keeps more"
            )
        return gaps + self._warnings(rights)

    def _questions(self, flow: Flow) -> Iterator[tuple[str, str]]:
        """For its destination and for its Service, each with the name of the connection."""

        def end(endpoint: Endpoint, other: str = "") -> str:
            if endpoint.kind != "Pod" or endpoint.shared or not endpoint.name:
                return f"[{endpoint.address}]" if other and ":" in endpoint.address else endpoint.address
            network = f"@{endpoint.network}" if endpoint.network else ""
            names = [pod.metadata.name for pod in self._collector.naming.pods_of(endpoint)] or [endpoint.name]
            pods = [f"pod/{endpoint.namespace}/{name}{network}" for name in sorted(names, key=lambda name: name != endpoint.name)[:2]]
            return pods[-1] if pods[0] == other else pods[0]

        source, port = end(flow.source), f":{flow.port}" if flow.port else ""
        name = f"{flow.source} -> {flow.destination} {f'{flow.port}/' if flow.port else ''}{flow.protocol}"
        kind = f"{flow.protocol} {6 if ':' in flow.source.address else 4}"
        yield name, f"{source} {end(flow.destination, source)}{port} {kind}"
        if flow.service:
            yield name, f"{source} {end(flow.service, source)}:{flow.service_port} {kind}"
