"""Loads the node drivers, and runs each in tasks of its own: one that is slow or fails affects nothing else."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from itertools import count

import structlog

from ovnloom.agent.node.driver_classes import GROUP, load_drivers
from ovnloom.core.base.wait import Signal
from ovnloom.core.desired.host import HostState, Unchanged
from ovnloom.core.kube import backoff
from ovnloom.sdk.drivers import DriverContext, DriverValue, NodeDriver, Wanted
from ovnloom.sdk.internal.host_values import checked
from ovnloom.sdk.switch import Switch

log = structlog.get_logger()

NewContext = Callable[[Callable[[], None]], DriverContext]  # its argument is ``recheck``


class _Runner:
    """Calls the methods of one driver. *state_changed* is called when its ``node_state`` differs from before."""

    def __init__(self, name: str, driver_class: type[NodeDriver], new_context: NewContext, state_changed: Callable[[], None]) -> None:
        self.name = name
        self.node_state: tuple[HostState, ...] = ()
        self.errors: dict[str, str] = {}  # by method
        self._state_changed = state_changed
        self._wanted: Wanted | None = None
        self._dirty = asyncio.Event()
        self._passes_started = self._passes_finished = 0
        self._passes = Signal()
        context = new_context(self.recheck)
        self._switch = context.switch
        self.driver = driver_class(context)

    def recheck(self) -> None:
        self._dirty.set()

    def want(self, wanted: Wanted) -> None:
        if wanted != self._wanted:
            self._wanted = wanted
            self.recheck()

    async def applied(self) -> None:
        last = self._passes_started + self._dirty.is_set()
        await self._passes.wait_until(lambda: self._passes_finished >= last)

    async def run(self) -> None:
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._keep_running())
                tasks.create_task(self._keep_applying())
        finally:
            try:
                await self.driver.stop()
            except Exception as error:
                self._failed("stop", error)

    async def _keep_running(self) -> None:
        for failures in count(1):
            try:
                return await self.driver.run()
            except Exception as error:
                self._failed("run", error)
            await asyncio.sleep(backoff.delay(failures, first=1.0, most=300.0))
            del self.errors["run"]

    async def _keep_applying(self) -> None:
        failures = 0
        while True:
            retry_after = backoff.delay(failures, first=0.2, most=10.0) if failures else None
            with suppress(TimeoutError):
                await asyncio.wait_for(self._dirty.wait(), retry_after)
            self._dirty.clear()
            self._passes_started += 1
            try:
                await self._apply()
            except Exception as error:
                failures += 1
                self._failed("apply", error)
            else:
                failures = 0
                self.errors.pop("apply", None)
            self._passes_finished = self._passes_started
            self._passes.changed()

    async def _apply(self) -> None:
        if self._wanted is None or not self._switch.connected:
            return
        await self.driver.apply(self._wanted)
        state = checked(self.driver.node_state())
        if state != self.node_state:
            self.node_state = state
            self._state_changed()

    def _failed(self, method: str, error: Exception) -> None:
        log.error("driver.failed", driver=self.name, method=method, exc_info=error)
        self.errors[method] = f"{method} of node driver {self.name} failed: {type(error).__name__}: {error}"


class Drivers:
    """All installed drivers. *state_changed* is called when ``node_state`` has changed."""

    def __init__(self, switch: Switch, new_context: NewContext, state_changed: Callable[[], None]) -> None:
        self._switch = switch
        self._was_connected = False
        self._runners: dict[str, _Runner] = {}
        self._unapplied: list[str] = []
        installed = load_drivers()
        self._load_errors = installed.errors
        for name, driver_class in installed.by_name.items():
            try:
                self._runners[name] = _Runner(name, driver_class, new_context, state_changed)
            except Exception as error:  # whatever its constructor does
                reason = f"node driver {name} cannot be created: {type(error).__name__}: {error}"
                self._load_errors[reason] = error
        for reason, cause in self._load_errors.items():
            log.error("driver.left_out", reason=reason, exc_info=cause)

    def _runner_of(self, kind: type) -> _Runner | None:
        for runner in self._runners.values():
            if issubclass(kind, runner.driver.applies):
                return runner
        return None

    def __getitem__(self, name: str) -> NodeDriver:
        return self._runners[name].driver

    @property
    def errors(self) -> list[str]:
        """Says what is not applied. Pods get their network all the same."""
        errors = [*self._load_errors, *self._unapplied]
        for runner in self._runners.values():
            errors += runner.errors.values()
        return errors

    def node_state(self) -> list[HostState]:
        """Returns what the drivers need of the agent."""
        values: list[HostState] = []
        for runner in self._runners.values():
            values += runner.node_state
        return values

    def want(self, merged: Mapping[str, HostState], is_complete: bool) -> None:
        """Hands each driver its values."""
        values = [value for value in merged.values() if isinstance(value, DriverValue)]
        unchanged_ports = frozenset(value.port for value in merged.values() if isinstance(value, Unchanged))
        for runner in self._runners.values():
            own = tuple(value for value in values if isinstance(value, runner.driver.applies))
            runner.want(Wanted(own, unchanged_ports, is_complete))
        self._unapplied = []
        kinds = {type(value) for value in values}
        for kind in kinds:
            if not self._runner_of(kind):
                self._unapplied.append(f"no node driver applies {kind.__name__}: name one in the entry point group {GROUP}")

    async def applied(self, values: Collection[HostState] | None = None) -> None:
        """Waits until the drivers have applied what is wanted now, or have failed. With *values*, only the drivers of these."""
        runners: Iterable[_Runner | None] = self._runners.values()
        if values is not None:
            runners = {self._runner_of(type(value)) for value in values}
        for runner in filter(None, runners):
            await runner.applied()

    async def run(self) -> None:
        """Runs until cancelled."""
        self._switch.changes.listen(self._switch_changed)
        self._switch_changed()
        async with asyncio.TaskGroup() as tasks:
            for runner in self._runners.values():
                tasks.create_task(runner.run())

    def _switch_changed(self) -> None:
        if self._switch.connected and not self._was_connected:
            for runner in self._runners.values():
                runner.recheck()
        self._was_connected = self._switch.connected
