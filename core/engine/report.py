"""Collects what fails in a step of the engine, for Events and retries."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ovnloom.core.base.errors import Level, Problem
from ovnloom.core.ipam.refusals import KUBE_OVN_REASON_TEXT, POD_REASONS
from ovnloom.core.kube.failure import WAITING, Failure
from ovnloom.core.kube.kinds import PODS

if TYPE_CHECKING:
    from ovnloom.core.kube.resource import Key
    from ovnloom.core.reading.view import View


class Report:
    def __init__(self) -> None:
        self._failures: list[Failure] = []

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
        """What plugins gave to ``view.warn`` while they looked at *key*."""
        warnings = {(key, message): reason for message, reason in view.warnings.items()} | view.warnings_elsewhere
        for (about, message), reason in warnings.items():
            if (problem := Problem.of(message, reason)).level is not Level.WAITING:
                self._failures.append(Failure(about, problem.reason, str(problem)))

    def take(self) -> list[Failure]:
        """All failures since the last call."""
        failures, self._failures = self._failures, []
        return failures
