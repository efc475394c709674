"""Collects what fails in a step of the engine, for Events and retries."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ovnloom.core.base.errors import Level, Problem
from ovnloom.core.ipam.refusals import KUBE_OVN_REASON_TEXT, POD_REASONS
from ovnloom.core.kube.failure import WAITING, Failure
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.reading.readers import LACKING

if TYPE_CHECKING:
    from ovnloom.core.kube.resource import Key
    from ovnloom.core.reading.view import View


class Report:
    def __init__(self) -> None:
        self._failures: list[Failure] = []
        self._provisional: dict[Key, range] = {}  # by object, the indexes of those that may be replaced
        self._superseded: set[int] = set()

    def add(self, key: Key, reason: str, message: str, *, retry: float | None = None, plugin: str = "") -> None:
        """See ``Failure``."""
        self._failures.append(Failure(key, reason, message, retry, plugin))

    def add_invalid(self, key: Key, reason: str, message: str) -> None:
        """*key* is not applied as its author wrote it. Events of pods have Kube-OVN's reason, if there is one. Ours is then part of the
        message.
        """
        problem = Problem.of(message, reason)
        if problem.level is Level.WAITING:
            return
        reason, message = problem.reason, str(problem)
        if key.resource == PODS.resource and (kube_ovn_reason := POD_REASONS.get(reason)):
            suffix = "" if reason == "Invalid" else f" ({KUBE_OVN_REASON_TEXT.get(reason, reason)})"
            self._failures.append(Failure(key, kube_ovn_reason, message + suffix, cause=reason))
        else:
            self._failures.append(Failure(key, reason, message))

    def add_waiting(self, key: Key, message: str, retry: float) -> None:
        """*key* is rendered again after *retry* seconds. Its author gets no Event."""
        self._failures.append(Failure(key, WAITING, message, retry))

    def add_warnings(self, key: Key, view: View) -> None:
        """What plugins gave to ``view.warn`` while they looked at *key*.

        A row that it lacks may come later in this step. Then the warnings of its next rendering replace these.
        """
        self._superseded.update(self._provisional.pop(key, ()))
        first = len(self._failures)
        warnings = {(key, message): reason for message, reason in view.warnings.items()} | view.warnings_elsewhere
        for (about, message), reason in warnings.items():
            if (problem := Problem.of(message, reason)).level is not Level.WAITING:
                self._failures.append(Failure(about, problem.reason, str(problem)))
        if warnings and any(read[0] == LACKING for read in view.reads):
            self._provisional[key] = range(first, len(self._failures))

    def take(self) -> list[Failure]:
        """All failures since the last call."""
        failures = [failure for index, failure in enumerate(self._failures) if index not in self._superseded]
        self._failures.clear()
        self._provisional.clear()
        self._superseded.clear()
        return failures
