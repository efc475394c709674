"""For rules that compete for addresses or ports, and that stay in effect as they were while an edit is invalid."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, TypeVar

from ovnloom.core.base.errors import Invalid, Problem, non_blocking
from ovnloom.core.kube.resource import Key, Kind, Object, older_first
from ovnloom.core.reading.view import View

__all__ = ["Conflict", "claim_holder", "or_last_valid", "problem_of", "report"]

T = TypeVar("T")
R = TypeVar("R", bound=Object)


class Conflict(Invalid):
    """The object *holder* has what a rule asks for."""

    def __init__(self, message: str, holder: Key) -> None:
        super().__init__(message, reason="Conflict")
        self.holder = holder


def or_last_valid(current: Callable[[], T], last_valid: Callable[[], T | None]) -> tuple[T | None, Invalid | None]:
    """The result of *current*. If that raises ``Invalid``: the result of *last_valid* (``None`` if it raises too), and the error."""
    try:
        return current(), None
    except Invalid as error:
        with suppress(Invalid):
            return last_valid(), error
        return None, error


def claim_holder(rule: R, rivals: Iterable[R], *, holds: Callable[[R], bool], insists: Callable[[R], bool]) -> R | None:
    """The one of *rivals* that keeps *rule* from an address or port. A rule that *holds* it now wins, otherwise the older one.

    A rival counts only if it *insists*. One that was edited to ask for something else should not, so that two rules can swap.
    """

    def rank(one: R) -> tuple[bool, Any]:
        return not holds(one), older_first(one)

    others = (other for other in rivals if _identity(other) != _identity(rule))
    return next((other for other in others if rank(other) < rank(rule) and insists(other)), None)


def _identity(rule: Object) -> tuple[type, str, str]:
    return type(rule), rule.metadata.namespace, rule.metadata.name


def problem_of(view: View, kind: Kind[Any], rule: Object, error: Invalid) -> Problem:
    """For ``validate``: *error* as a ``non_blocking`` problem. If it is a ``Conflict``, the holder gets an Event too."""
    if isinstance(error, Conflict):
        view.warn(f"{kind.kind} {rule.metadata.name} conflicts with this rule: {error}", error.reason, about=error.holder)
    return non_blocking(error, kind.invalid_reason)


def report(view: View, kind: Kind[Any], rule: Object, error: Invalid) -> None:
    """Emits the Events of ``problem_of`` from ``desired_state``. The webhook does not see them."""
    view.warn(problem_of(view, kind, rule, error))
