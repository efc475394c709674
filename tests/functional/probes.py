"""What a test with real packets demands, once a signal has said that a change has arrived: no loss, and the same result each time."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

Result = TypeVar("Result")

IN_A_ROW = 3  # probes that must agree
PATIENCE = 30.0  # seconds for an answer that must come: a busy machine delays packets, and loses none
SILENCE = 0.5  # seconds in which no answer may come, or after which a test that has no signal asks again


def in_a_row(probe: Callable[[], Result], what: str = "") -> Result:
    """Returns what *probe* says ``IN_A_ROW`` times. Fails if it says nothing, or not always the same."""
    results: list[Result] = []
    for _ in range(IN_A_ROW):
        results.append(probe())
        _check(results, what)
    return results[0]


async def awaited_in_a_row(probe: Callable[[], Awaitable[Result]], what: str = "") -> Result:
    """Does the same as ``in_a_row`` with a coroutine."""
    results: list[Result] = []
    for _ in range(IN_A_ROW):
        results.append(await probe())
        _check(results, what)
    return results[0]


def _check(results: list[Result], what: str) -> None:
    assert results[-1], f"probe {len(results)} was not answered: {what} {results}"
    assert results[-1] == results[0], f"the probes disagree: {what} {results}"


def wait_for_revalidation(appctl: Callable[[str], object]) -> None:
    """Returns when the flows that a switch has cached follow its OpenFlow tables. *appctl* gives that switch a command."""
    appctl("revalidator/wait")  # this round may have begun before the change
    appctl("revalidator/wait")
