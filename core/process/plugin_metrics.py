"""The metrics of plugins (the hook ``metrics``), which are collected when /metrics is read."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterable, Iterator, Sequence

import structlog
from prometheus_client import REGISTRY, CollectorRegistry, Metric, generate_latest
from prometheus_client.registry import Collector

from ovnloom.core.plugin_host.plugins import PluginSet
from ovnloom.core.reading.view import View

log = structlog.get_logger()


class _Metrics(Collector):
    """A collector of given *metrics*. If *reserved*, it has no values and only keeps their names from being used by others."""

    def __init__(self, metrics: Sequence[Metric], *, reserved: bool = False) -> None:
        self._metrics, self._reserved = metrics, reserved

    def describe(self) -> Iterable[Metric]:
        return self._metrics

    def collect(self) -> Iterable[Metric]:
        return () if self._reserved else self._metrics


class PluginMetrics:
    """*view* makes a view for each reading. A metric with an error is left out, and the error is logged once."""

    def __init__(self, plugins: PluginSet, view: Callable[[], View], registry: CollectorRegistry = REGISTRY) -> None:
        self._plugins, self._view, self._registry = plugins, view, registry
        self._reasons: dict[tuple[str, str], str] = {}  # plugin and metric -> why it is left out; empty: it is not

    async def text(self) -> Iterable[bytes]:
        """All metrics in Prometheus' text format, a piece for each plugin."""
        collected = list(self._collect())  # here, in the event loop: what the plugins look at does not change meanwhile
        return await asyncio.to_thread(lambda: [self._encoded(plugin, metrics) for plugin, metrics in collected])

    def _collect(self) -> Iterator[tuple[str, list[Metric]]]:
        for plugin, metrics, error in self._plugins.fan_out("metrics", view=self._view()):
            if error:
                self._leave_out(plugin.name, "", f"it failed: {type(error).__name__}: {error}")
            yield plugin.name, [metric for metric in metrics or () if not self._why_left_out(plugin.name, metric)]

    def _why_left_out(self, plugin: str, metric: Metric) -> str:
        """Why *metric* is left out."""
        if not isinstance(metric, Metric):
            return self._leave_out(plugin, str(metric), "it is no Metric, such as GaugeMetricFamily")
        if (known := self._reasons.get((plugin, metric.name))) is not None:
            return known
        prefix = re.sub(r"\W", "_", plugin) + "_"
        if not metric.name.removeprefix("ovnloom_").startswith(prefix):
            return self._leave_out(plugin, metric.name, f"its name must begin with ovnloom_{prefix}")
        try:
            self._registry.register(_Metrics([metric], reserved=True))
        except ValueError:
            return self._leave_out(plugin, metric.name, "somebody else has a metric of that name")
        return self._reasons.setdefault((plugin, metric.name), "")

    def _encoded(self, plugin: str, metrics: Sequence[Metric]) -> bytes:
        try:
            return generate_latest(_Metrics(metrics))
        except Exception as error:  # a label that is no text, a value that is no number
            self._leave_out(plugin, "", f"they cannot be written: {type(error).__name__}: {error}")
            return b""

    def _leave_out(self, plugin: str, metric: str, reason: str) -> str:
        if self._reasons.get((plugin, metric)) != reason:
            log.error("metrics.left_out", plugin=plugin, metric=metric, reason=reason)
            self._reasons[plugin, metric] = reason
        return reason
