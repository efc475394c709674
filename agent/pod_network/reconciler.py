"""Keeps the network namespace of one pod in its desired state: a pass after each change of that, and after each notification."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NoReturn

import structlog

from ovnloom.agent.pod_network.desired import DesiredState, DesiredStateUnknown
from ovnloom.agent.pod_network.namespace import PodNamespace
from ovnloom.core.base.wait import Signal
from ovnloom.core.kube import backoff
from ovnloom.sdk.internal.carrier import Carriers
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.kernel.rtnetlink import NETFILTER
from ovnloom.sdk.internal.kernel.subscriptions import ADDRESSES, LINKS, NETCONF, NFTABLES, ROUTES, RULES, TC, listen, subscribe

log = structlog.get_logger()

PAUSE = 0.05  # seconds between passes: a pass causes notifications itself, and another program may keep undoing its changes
MAX_NAMED = 3  # errors in a message


class Reconciler:
    """It works on the namespace at *path* from its creation until ``stop``. *undo_log* is the file for ``PodNamespace``.

    *ask* returns the desired state. If it returns ``None`` or raises ``DesiredStateUnknown``, the previous one stays.
    *done* is called after each pass with the digests of the entries that are in effect (``None``: as before), the error, if any, and
    the entries that were refused, with the reasons. Those are no error: the pod works without them.
    """

    def __init__(
        self,
        path: str,
        undo_log: Path,
        ask: Callable[[], DesiredState | None],
        done: Callable[[dict[str, str] | None, str, Mapping[str, str]], None],
    ) -> None:
        self._path, self._undo_log, self._ask, self._done = path, undo_log, ask, done
        self._wanted: DesiredState | None = None
        self._why_unknown = self.error = ""
        self._is_gone = False
        self._refused: Mapping[str, str] = {}
        self._outdated, self._notified = asyncio.Event(), asyncio.Event()
        self._carriers, self.no_carrier = Carriers(self.recheck), frozenset[str]()  # the interfaces whose link is dead
        self._passes_begun = self._passes_ended = self.writes = 0  # passes, and what they wrote
        self._passes = Signal()
        self.recompute()
        self._task = asyncio.create_task(self._run())
        self._task.add_done_callback(lambda task: self._passes.changed())

    def recompute(self) -> None:
        self._outdated.set()
        self._notified.set()

    def recheck(self) -> None:
        self._notified.set()

    async def next_pass(self) -> str:
        """Waits for a pass that begins after this call, and returns its error."""
        begun = self._passes_begun
        self.recheck()
        await self._passes.wait_until(lambda: self._passes_ended > begun or self._task.done())
        if self._is_gone:
            return "its network namespace is gone"
        return self.error or ("" if self._passes_ended > begun else "the pod has lost its port")

    async def applied(self) -> None:
        """Waits for the passes that are running or due. Unlike ``next_pass`` it causes none."""
        last = self._passes_begun + self._notified.is_set()
        await self._passes.wait_until(lambda: self._passes_ended >= last or self._task.done())

    def stop(self) -> asyncio.Task[None]:
        """Nothing is written in the pod when the task has ended."""
        self._task.cancel()
        return self._task

    async def _run(self) -> None:
        with ExitStack() as stack:
            try:
                descriptor = stack.enter_context(netns.opened(self._path))
                for sock in await netns.inside(descriptor, _subscriptions):
                    listen(sock, stack, self._notified.set)
                namespace = PodNamespace(descriptor, self._undo_log)
            except FileNotFoundError:  # as after a reboot: the kubelet makes a new sandbox, and its ADD starts another reconciler
                self._is_gone = True
                log.info("pod_network.namespace_gone", netns=self._path)
                await self._keep_reporting({})
            except (OSError, ValueError) as error:
                self.error = f"its network namespace cannot be opened: {error}"
                await self._keep_reporting(None)
            failures = 0
            while True:
                self._notified.clear()
                self._passes_begun += 1
                self._done(await self._pass(namespace), self.error, self._refused)
                self._passes_ended = self._passes_begun
                self._passes.changed()
                failures = failures + 1 if self.error or self._refused else 0
                await _wait(self._outdated, backoff.delay(failures, first=2 * PAUSE, most=2.0) if failures else PAUSE)
                await _wait(self._notified, backoff.delay(failures, first=1.0, most=300.0) if failures else None)

    async def _keep_reporting(self, in_effect: dict[str, str] | None) -> NoReturn:
        """Passes without a namespace. After a restart of the agent, the PodConfig to report in may come later than the first one."""
        while True:
            self._notified.clear()
            self._passes_ended = self._passes_begun = self._passes_begun + 1
            self._done(in_effect, self.error, {})
            self._passes.changed()
            await self._notified.wait()

    async def _pass(self, namespace: PodNamespace) -> dict[str, str] | None:
        if self._outdated.is_set():
            self._outdated.clear()
            try:
                self._wanted, self._why_unknown = self._ask() or self._wanted, ""
            except DesiredStateUnknown as error:
                self._why_unknown = str(error)
        errors, in_effect = [self._why_unknown] if self._why_unknown else [], None
        if wanted := self._wanted:
            try:
                outcome = await namespace.apply(wanted.answer, wanted.awaited)
            except Exception as error:  # one pod must not end the agent
                log.exception("pod_network.failed", netns=self._path)
                errors.append(f"{type(error).__name__}: {error}")
            else:
                self.writes += outcome.writes
                errors += outcome.errors
                self._refused = outcome.refused
                self.no_carrier = frozenset(name for name, has in outcome.carriers.items() if self._carriers.is_lost(name, has_carrier=has))
                accepted = {name: digest for name, digest in wanted.digests.items() if name not in outcome.refused}
                in_effect = None if errors else {} if outcome.missing else accepted
        self.error = "; ".join(errors[:MAX_NAMED]) + (f"; and {len(errors) - MAX_NAMED} more" if len(errors) > MAX_NAMED else "")
        return in_effect


async def _wait(event: asyncio.Event, seconds: float | None) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()


def _subscriptions() -> list[socket.socket]:
    return [subscribe(LINKS + TC + ADDRESSES + ROUTES + RULES + NETCONF), subscribe(NFTABLES, NETFILTER)]
