"""Runs the workers of plugins: coroutines that may wait and ask servers.

Those of the controller run while it leads, those of a node as long as its agent. One that fails is started again with back-off, and nothing
else is affected.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING

import structlog

from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.kube import backoff
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.failure import Failure
from ovnloom.core.kube.writer import NotLeader
from ovnloom.core.reading.contexts import Worker, WorkerContext

if TYPE_CHECKING:
    from ovnloom.core.plugin_host.plugins import PluginSet

log = structlog.get_logger()


STABLE_AFTER = 60.0  # seconds that a worker must have lasted for its end not to count as one more failure


class Workers:
    """Those that *plugins* return from *hook*. *report* is called for failures.

    *down* counts, by plugin, the workers that failed and are not running again yet.
    """

    def __init__(
        self,
        plugins: PluginSet,
        context: WorkerContext,
        report: Callable[[Failure], None],
        pause: Callable[[int], float] = lambda failures: backoff.delay(failures, first=1.0, most=300.0),
        hook: str = "workers",
    ) -> None:
        self.context, self._report, self._pause = context, report, pause
        self._results = list(plugins.fan_out(hook))
        self.down = {outcome.plugin.name: 0 for outcome in self._results}

    async def run(self) -> None:
        """Until cancelled, or until every worker has come to its end."""
        async with asyncio.TaskGroup() as running:
            for outcome in self._results:
                if outcome.error:
                    self._failed(outcome.plugin.name, "workers", outcome.error, None)
                for worker in outcome.result or ():
                    running.create_task(self._supervise(outcome.plugin.name, worker))

    async def _supervise(self, plugin: str, worker: Worker) -> None:
        clock, failures = asyncio.get_running_loop().time, 0
        while True:
            began = clock()
            try:
                return await worker(self.context)
            except Exception as raised:  # whatever a plugin raises
                error = _first(raised)
                if isinstance(error, NotLeader):
                    return  # the next leader starts it
                failures = 1 if clock() - began >= STABLE_AFTER else failures + 1
                pause = self._pause(failures)
                self._failed(plugin, getattr(worker, "__name__", str(worker)), error, pause)
            self.down[plugin] += 1
            try:
                await asyncio.sleep(pause)
            finally:
                self.down[plugin] -= 1

    def _failed(self, plugin: str, what: str, error: Exception, pause: float | None) -> None:
        log.error("worker.failed", plugin=plugin, worker=what, exc_info=error)
        again = "" if pause is None else f"; it is started again in {pause:.0f} s"
        message = f"{what} of plugin {plugin} failed: {type(error).__name__}: {error}{again}"
        self._report(Failure(CLUSTER_KEY, "WorkerFailed", message, plugin=plugin))


def _first(error: Exception) -> Exception:
    """The first exception in an exception group."""
    while isinstance(error, ExceptionGroup):
        error = error.exceptions[0]
    return error


keep_older_names(__name__, **{name: f"ovnloom.sdk.node.{name}" for name in ("NodeContext", "NodeWorker")})
