"""Finds out which layout a node's bridge has, and follows it through upgrades.

Neither a version nor the southbound database says that alone. A new switch runs the flows of the former ovn-controller for a while, a new
ovn-controller may serve an older northd, and an old one keeps its flows when northd is upgraded. So the bridge itself is read: the default
flow of a switch's last ingress stage is in a table that northd has chosen, and leads to one that ovn-controller has chosen. The version
of the running ovn-controller then has to agree with that.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any

import structlog

from ovnloom.core.base.wait import Signal
from ovnloom.core.kube import backoff
from ovnloom.core.ovn.remote import control
from ovnloom.sdk import flow_monitor
from ovnloom.sdk.flow_monitor import REMOVED, Pattern, Send, Update
from ovnloom.sdk.pipeline.actions import Resubmit, decode
from ovnloom.sdk.pipeline.layout import LAST_STAGE, Pipeline, Unsupported, pipelines_of, release_of, supported_series
from ovnloom.sdk.pipeline.releases import RELEASES

log = structlog.get_logger()

_LAST_TABLES = frozenset(Pipeline(release, release).table(LAST_STAGE) for release in RELEASES)
_LONGEST_PAUSE = 5.0  # seconds between two questions to ovn-controller
MAX_SILENT = 60.0  # seconds without its first answer, after which its version counts as unknown


def is_logical(flow: Update) -> bool:
    """Says whether ovn-controller has made *flow* from a row of the southbound database. Its cookie then begins the row's UUID."""
    return 0 < flow.cookie < 2**32


class Signature:
    """Tells the layout of a bridge from the flows that a monitor with ``PATTERNS`` reports."""

    PATTERNS = tuple(Pattern({}, table=table) for table in sorted(_LAST_TABLES))

    def __init__(self) -> None:
        self._steps: dict[bytes, tuple[int, int]] = {}  # by flow: its table, and the one that it leads to

    def update(self, update: Update) -> bool:
        """Takes note of any flow. Returns whether it is one that tells the layout."""
        if update.table not in _LAST_TABLES or update.priority or not is_logical(update) or not update.exact("metadata"):
            return False
        self._steps.pop(update.flow, None)
        if update.event != REMOVED:
            match decode(update.instructions):
                case [Resubmit(table)]:
                    self._steps[update.flow] = update.table, table
        return True

    @property
    def is_empty(self) -> bool:
        """Whether the node has no logical switch."""
        return not self._steps

    def fits(self, pipeline: Pipeline) -> bool:
        """Says whether the bridge has the layout *pipeline*."""
        return (pipeline.table(LAST_STAGE), pipeline.tables.output) in self._steps.values()


class PipelineWatch:
    """Follows the layout of the bridge. The folders have the sockets of Open vSwitch and of ovn-controller.

    ``current`` is ``None`` until the node has a logical switch. While a daemon is away it stays as it was. ``changes`` signals it.
    """

    def __init__(self, switch_folder: Path = Path("/run/openvswitch"), ovn_folder: Path = Path("/run/ovn")) -> None:
        self.current: Pipeline | Unsupported | None = None
        self.changes = Signal()
        self._switch_folder, self._ovn_folder = switch_folder, ovn_folder
        self._signature = Signature()
        self._outdated = asyncio.Event()

    async def run(self) -> None:
        """Runs until cancelled."""
        follow = partial(flow_monitor.follow, "pipeline", Signature.PATTERNS, self._connected)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(flow_monitor.stay_connected(self._switch_folder, "pipeline", follow))
            tasks.create_task(self._judge())

    async def keep(self, job: Callable[[Pipeline | Unsupported], Coroutine[Any, Any, None]]) -> None:
        """Runs *job* for the current layout, and cancels it when there is another. Runs until cancelled."""
        while True:
            layout = await self.changes.wait_for(lambda: self.current)
            async with asyncio.TaskGroup() as tasks:
                running = tasks.create_task(job(layout))
                await self._wait_for_another(layout)
                running.cancel()

    async def _wait_for_another(self, layout: Pipeline | Unsupported) -> None:
        await self.changes.wait_until(lambda: self.current != layout)

    def _connected(self, send: Send) -> _Listener:
        self._signature = Signature()
        return _Listener(self._signature, self._outdated.set)

    async def _judge(self) -> None:
        while True:
            await self._outdated.wait()
            self._outdated.clear()
            version = await self._controller_version()
            layout = _layout(version, self._signature)
            if layout is not None:
                self._publish(layout)

    def _publish(self, layout: Pipeline | Unsupported) -> None:
        if layout == self.current:
            return
        if isinstance(layout, Unsupported):
            log.warning("pipeline.unsupported", reason=layout.reason)
        else:
            log.info("pipeline.found", controller=layout.controller.series, northd=layout.northd.series)
        self.current = layout
        self.changes.changed()

    async def _controller_version(self) -> str:
        """Waits until ovn-controller answers."""
        deadline = time.monotonic() + MAX_SILENT
        failures = 0
        while True:
            try:
                pid = int((self._ovn_folder / "ovn-controller.pid").read_text())
                answer = await control(f"{self._ovn_folder}/ovn-controller.{pid}.ctl", "version")
                return answer.partition("\n")[0].rpartition(" ")[2]
            except (OSError, ValueError):
                failures += 1
            if self.current is None and not self._signature.is_empty and time.monotonic() > deadline:
                self._publish(Unsupported(f"ovn-controller does not tell its version at its socket in {self._ovn_folder}"))
            await asyncio.sleep(backoff.delay(failures, first=0.2, most=_LONGEST_PAUSE))


class _Listener:
    """Calls *changed* after each whole change of the signature."""

    def __init__(self, signature: Signature, changed: Callable[[], None]) -> None:
        self._signature, self._changed = signature, changed
        self._is_changed = True

    def update(self, update: Update) -> None:
        self._is_changed |= self._signature.update(update)

    def settled(self) -> None:
        if self._is_changed:
            self._is_changed = False
            self._changed()


def _layout(version: str, signature: Signature) -> Pipeline | Unsupported | None:
    """Returns ``None`` while the bridge has no flows yet, or still those of another ovn-controller."""
    known = " and ".join(supported_series())
    controller = release_of(version)
    if controller is None:
        return Unsupported(f"ovn-controller is OVN {version}, and ovnloom supports {known}")
    for pipeline in pipelines_of(controller):
        if signature.fits(pipeline):
            return pipeline
    others = chain.from_iterable(map(pipelines_of, RELEASES))
    if signature.is_empty or any(map(signature.fits, others)):
        return None
    return Unsupported(f"ovn-northd is of another release of OVN than {known}, which ovnloom supports")
