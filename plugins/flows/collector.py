"""What ``kube-ovn-flows`` does with the nodes' reports."""

from __future__ import annotations

import asyncio
import socket
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import islice

from ovnloom.plugins.flows import ipfix
from ovnloom.plugins.flows.history import History, Join
from ovnloom.plugins.flows.metrics import Metrics
from ovnloom.plugins.flows.model import Flow
from ovnloom.plugins.flows.naming import Naming
from ovnloom.plugins.flows.samples import Report
from ovnloom.sdk.aggregation import Signal

MAX_WAITING = 25_000  # samples that are not joined yet
BACKLOG = 5_000  # flows that a watch may fall behind
TICK = 0.1  # seconds, while samples wait


class Collector:
    """``flows`` are between Pods. ``connections`` are between workloads, so they are fewer and reach further back."""

    def __init__(self, naming: Naming, metrics: Metrics, size: int, export: Callable[[Sequence[Flow]], None] | None = None) -> None:
        self.naming, self._metrics, self._export = naming, metrics, export
        self.flows, self.connections = History(lambda flow: flow.between_pods, size), History(lambda flow: flow.between_workloads, size)
        self.started, self.lost, self.total, self.changes = time.time(), 0, 0, Signal()
        self.lost_at = 0.0
        self.nodes: list[str] = []  # that are connected
        self._join, self._waiting, self._latest = Join(), asyncio.Event(), deque[Flow](maxlen=BACKLOG)
        metrics.nodes.set_function(lambda: len(set(self.nodes)))

    def take(self, node: str, report: Report) -> None:
        """Raises ``OSError`` for a malformed address."""
        now, lost = round(time.time(), 3), report.lost
        for sample, count in report.samples:
            for address in filter(None, (sample.source or "?", sample.destination or "?", sample.vip)):
                socket.inet_pton(socket.AF_INET6 if ":" in sample.source else socket.AF_INET, address)
            if len(self._join) >= MAX_WAITING:
                lost += count
            elif flow := self.naming.flow(sample, count, node, now):
                self._join.add(flow)
                self._waiting.set()
        if lost:
            self.lost, self.lost_at = self.lost + lost, now
            self._metrics.lost.labels(node).inc(lost)

    def forget(self, namespace: str) -> None:
        """A new Namespace may have another owner than an earlier one of its name."""
        self.flows.forget(namespace)
        self.connections.forget(namespace)

    def after(self, total: int) -> list[Flow]:
        """The flows since ``total`` had that value, as far as the backlog has them."""
        return list(islice(reversed(self._latest), self.total - total))[::-1]

    async def run(self) -> None:
        while await self._waiting.wait():
            await asyncio.sleep(TICK)
            if flows := list(self._join.due(time.time())):
                self._publish(flows)
            if not self._join:
                self._waiting.clear()

    def _publish(self, flows: Sequence[Flow]) -> None:
        for flow in flows:
            self.flows.add(flow)
            self.connections.add(flow)
            self._metrics.count(flow)
        self._latest += flows
        self.total += len(flows)
        if self._export:
            self._export(flows)
        self.changes.changed()


def exporter(target: str) -> Callable[[Sequence[Flow]], None]:
    """Sends flows to the IPFIX collector at *target*. It never waits: the collector sees by the sequence numbers what is lost."""
    address, encoder = ipfix.target(target), ipfix.Encoder()
    sender = socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)

    def export(flows: Sequence[Flow]) -> None:
        for message in encoder.messages(flows, time.time()):
            with suppress(OSError):
                sender.sendto(message, address)

    return export
