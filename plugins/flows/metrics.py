"""Counts of flows by workload, in a bounded number of series."""

from __future__ import annotations

from collections import OrderedDict

from prometheus_client import CollectorRegistry, Counter, Gauge

from ovnloom.plugins.flows.model import Endpoint, Flow

IDLE = 3600.0  # seconds after which a series makes room for a new one
_LABELS = ("source_namespace", "source_workload", "destination_namespace", "destination_workload", "verdict", "reason")


class Metrics:
    def __init__(self, max_series: int, registry: CollectorRegistry) -> None:
        self._max_series, self._used = max_series, OrderedDict[tuple[str, ...], float]()
        self._flows = Counter("ovnloom_flows_total", "Sampled new connections and dropped packets.", _LABELS, registry=registry)
        self.lost = Counter("ovnloom_flows_lost_samples_total", "Samples beyond the limits.", ["node"], registry=registry)
        self.nodes = Gauge("ovnloom_flows_reporting_nodes", "Nodes that are connected to kube-ovn-flows.", registry=registry)

    def count(self, flow: Flow) -> None:
        labels = (*_labels(flow.source), *_labels(flow.destination), flow.verdict, flow.reason)
        if self._used.pop(labels, None) is not None or self._make_room(flow.time):
            self._used[labels] = flow.time
        else:
            labels = ("", "other", "", "other", flow.verdict, flow.reason)
        self._flows.labels(*labels).inc(flow.count)

    def _make_room(self, now: float) -> bool:
        if len(self._used) >= self._max_series and next(iter(self._used.values()), now) < now - IDLE:
            self._flows.remove(*self._used.popitem(last=False)[0])
        return len(self._used) < self._max_series


def _labels(endpoint: Endpoint) -> tuple[str, str]:
    return endpoint.namespace, (endpoint.workload or endpoint.name) if endpoint.namespace else "node" if endpoint.name else "outside"
