"""The agent's own metrics. Those of the CNI have Kube-OVN's names."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

from aiohttp import web
from aiohttp.typedefs import Handler
from prometheus_client import Counter, Gauge, Histogram

OPERATIONS = Histogram(
    "cni_op_latency_seconds",
    "Time until a request of the container runtime is answered. The status code is 200 if it was done.",
    ["node_name", "method", "status_code"],
    buckets=[2**power / 1000 for power in range(18)],  # to 131 s: an ADD may wait for long
)
ADDRESS = Counter("cni_wait_address_seconds", "Time that pods waited for the controller to give them an address.", ["node_name"])
ROUTE = Counter("cni_wait_route_seconds", "Time that pods with an address waited for their port in OVN.", ["node_name"])
FLOWS = Counter("cni_wait_connectivity_seconds", "Time that pods waited for their flows.", ["node_name"])
OVN_UNSUPPORTED = Gauge(
    "ovnloom_ovn_unsupported", "1 if the node runs a version of OVN that is unknown to the agent, or known to lose traffic."
)


class CniMetrics:
    """Those of the agent on *node*."""

    def __init__(self, node: str) -> None:
        self._node = node
        for status_code in (400, 500, 503):  # Prometheus sees no increase in a series that begins with 1
            OPERATIONS.labels(node, "/api/v1/add", status_code)

    @contextmanager
    def waiting(self, what: Counter) -> Iterator[None]:
        began = time.monotonic()
        try:
            yield
        finally:
            what.labels(self._node).inc(time.monotonic() - began)

    @web.middleware
    async def operation(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        began = time.monotonic()
        answer = await handler(request)
        OPERATIONS.labels(self._node, request.path, answer.status).observe(time.monotonic() - began)
        return answer
