"""Metrics of our own, documented in ``docs/metrics.md``."""

from __future__ import annotations

from collections import Counter as Tally
from collections.abc import Iterable, Iterator

from prometheus_client import REGISTRY, CollectorRegistry, Counter, Histogram, Metric, Summary
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from ovnloom.core.engine.batch import Batch
from ovnloom.core.engine.engine import Engine
from ovnloom.core.kube.failure import WAITING, Failure
from ovnloom.core.ovn.committer import UnitResult
from ovnloom.core.plugin_host.unsupported import NOT_SUPPORTED
from ovnloom.core.process.workers import Workers

BUCKETS = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)  # seconds


class ControllerMetrics:
    """Counters of the engine's work, and gauges of its state."""

    def __init__(self, engine: Engine, workers: Workers, registry: CollectorRegistry = REGISTRY) -> None:
        self.rendered = Counter("ovnloom_objects_rendered", "Objects rendered.", ["kind"], registry=registry)
        self.transactions = Counter("ovnloom_transactions", "Transactions sent to the northbound database.", registry=registry)
        self.rows = Counter("ovnloom_row_changes", "Changes of rows that were committed.", ["table", "operation"], registry=registry)
        self.failures = Counter("ovnloom_failures", "Failures of objects.", ["plugin", "reason"], registry=registry)
        self.repairs = Counter(
            "ovnloom_drift_repairs", "Rows that somebody else changed or deleted, repaired.", ["table", "plugin"], registry=registry
        )
        self.seconds = Histogram(
            "ovnloom_batch_seconds", "Time that a batch takes, by stage.", ["stage"], buckets=BUCKETS, registry=registry
        )
        self.state = _State(engine, workers)
        registry.register(self.state)

    def batch(self, batch: Batch, results: Iterable[UnitResult], failures: Iterable[Failure]) -> None:
        """Counts what a batch did."""
        for kind, number in Tally(key.resource for key in batch.rendered).items():
            self.rendered.labels(kind).inc(number)
        ops = Tally((op.table, type(op)) for result in results for unit in result.committed_units for op in unit.ops)
        for (table, sort), number in ops.items():
            self.rows.labels(table, sort.__name__.lower()).inc(number)
        for failure in failures:
            if failure.reason not in (WAITING, NOT_SUPPORTED):
                self.failures.labels(failure.plugin, failure.cause or failure.reason).inc()
        for repair in batch.repairs:
            self.repairs.labels(repair.row.table, repair.plugin).inc()


class _State(Collector):
    """Gauges that are computed when the page is read, so that they cost nothing otherwise.

    That happens in another thread (``health``), so everything that the event loop may change is copied first. ``copy`` is atomic; making a
    tuple is not, because it may run the garbage collector.
    """

    def __init__(self, engine: Engine, workers: Workers) -> None:
        self.engine, self._workers = engine, workers

    def collect(self) -> Iterator[Metric]:
        breakers, orphan_cleanup = self.engine.breakers, self.engine.orphan_cleanup
        well = dict.fromkeys(self.engine.plugins.enabled, 0)  # also plugins without failures have a value, for alerts
        failing = GaugeMetricFamily("ovnloom_objects_failing", "Objects that a plugin fails for now.", labels=["plugin"])
        tripped = GaugeMetricFamily(
            "ovnloom_plugin_tripped", "1: the plugin fails on most objects and is not asked now.", labels=["plugin", "hook", "kind"]
        )
        now = breakers.tripped.copy()
        for plugin in well.keys() - {key.plugin for key in now}:
            tripped.add_metric([plugin, "", ""], 0)
        for key in now:
            tripped.add_metric(key, 1)
        unknown = GaugeMetricFamily("ovnloom_rows_not_installed", "Rows of plugins that are not installed.", labels=["plugin"])
        down = GaugeMetricFamily("ovnloom_workers_down", "Workers that failed and wait to be started again.", labels=["plugin"])
        for gauge, by_plugin in ((failing, well | breakers.failing()), (unknown, orphan_cleanup.not_installed), (down, self._workers.down)):
            for plugin, number in by_plugin.copy().items():
                gauge.add_metric([plugin], number)
        held = GaugeMetricFamily(
            "ovnloom_deletions_held", "Rows whose deletion waits for an approval.", len(orphan_cleanup.awaiting_approval)
        )
        yield from (failing, tripped, unknown, down, held)


class KubeOvnNames(Collector):
    """The controller's metrics that Kube-OVN's dashboards use, under its names. Each kind of object counts as a queue."""

    def __init__(self, engine: Engine, metrics: ControllerMetrics, registry: CollectorRegistry = REGISTRY) -> None:
        self.engine, self._rendered = engine, metrics.rendered
        self.retries = Counter("workqueue_retries", "Objects that are tried again.", ["name"], registry=registry)
        self.waits = Summary("workqueue_queue_duration_seconds", "Time until the first object that waits is looked at.", registry=registry)
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        depth = GaugeMetricFamily("workqueue_depth", "Objects that wait to be rendered.", labels=["name"])
        for kind, number in self.engine.rendering.queue.lengths.items():
            depth.add_metric([kind], number)
        adds = CounterMetricFamily("workqueue_adds", "Objects that were rendered.", labels=["name"])
        for metric in self._rendered.collect():
            for sample in metric.samples:
                if sample.name.endswith("_total"):
                    adds.add_metric([sample.labels["kind"]], sample.value)
        yield from (depth, adds)
