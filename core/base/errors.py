"""The errors that plugins and core raise on purpose. Every other exception is a bug.

``Invalid``: the object cannot be applied as it is. It becomes an Event and a condition, and is tried again when the object changes, or what
was read for it: a Pod in a full Subnet, when an address is released. ``Retry``: something else is missing, and it is tried again after a
while.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Self

from ovnloom.core.base.renamed import parameters_also_named


def shown(text: str) -> str:
    """What an author wrote, ready for a message: in quotes, without control characters, and not too long."""
    return repr(text[:60]) + ("…" if len(text) > 60 else "")


class Level(Enum):
    """How bad a ``Problem`` is."""

    WARNING, WAITING, MISSING, ERROR = auto(), auto(), auto(), auto()


class Problem(str):
    """What is wrong with an object, how badly, and why: ``Problem("spec.subnet: there is no Subnet x", Level.MISSING, "NoSubnet")``.

    Yield it from ``validate`` or ``admission_warnings``, raise it in an ``Invalid``, or pass it to ``view.warn``, which never blocks. Core
    makes the Event, the condition ``Ready`` and the webhook's answer from it. *reason* is one word in CamelCase.

    | ``Level`` | short form | for | blocks the object | Event | a validating webhook |
    |---|---|---|---|---|---|
    | ``WARNING`` | ``Warn`` | what is probably not meant | no | yes | warns |
    | ``WAITING`` | | what is about to resolve by itself | yes | no | warns |
    | ``MISSING`` | ``NotYet`` | what another object can solve | yes | yes | warns |
    | ``ERROR`` | ``Wrong`` | what never works as it is written | yes | yes | refuses |

    A plain ``str`` is an ``ERROR``, but a ``WARNING`` in ``admission_warnings``. String operations return a plain ``str``.
    """

    level, reason, blocks = Level.ERROR, "", True

    def __new__(cls, message: object = "", level: Level | None = None, reason: str = "") -> Self:
        problem = super().__new__(cls, message)
        problem.level, problem.reason = level or cls.level, reason
        return problem

    @staticmethod
    def of(found: str | Invalid, reason: str = "", level: Level = Level.ERROR) -> Problem:
        """*found* as a ``Problem``. *reason* and *level* count where it has none of its own."""
        if isinstance(found, Invalid):
            return Problem.of(found.message, reason if found.reason == "Invalid" else found.reason, level)
        if not isinstance(found, Problem):
            return Problem(found, level, reason)
        problem = Problem(found, found.level, found.reason or reason)
        problem.blocks = found.blocks
        return problem


def non_blocking(found: str | Invalid, reason: str = "") -> Problem:
    """For ``validate``: an error that is reported and refused like any other, but after which the other hooks are still called.

    Core freezes the rows of an invalid object. A gateway must fail over even then, so its plugin renders the ``last_valid_spec``. If there
    is none and ``desired_state`` returns nothing, the error blocks after all, and whatever exists stays.
    """
    problem = Problem.of(found, reason)
    problem.blocks = False
    return problem


class Warn(Problem):
    """A ``Problem`` of the level ``WARNING``."""

    level = Level.WARNING


class NotYet(Problem):
    """A ``Problem`` of the level ``MISSING``."""

    level = Level.MISSING


class Wrong(Problem):
    """A ``Problem`` of the level ``ERROR``."""


class Invalid(Exception):
    """The object cannot be applied as it is: *message* says which field is wrong and what to write, or what is missing.

    It becomes an Event, and nothing is tried again until the object changes, or what was read for it. *message* may be a ``Problem``;
    *level* makes it one.
    """

    @parameters_also_named(sentence="message")
    def __init__(self, message: str, *, reason: str = "Invalid", level: Level | None = None) -> None:
        super().__init__(message)
        self.message, self.reason = Problem(message, level) if level else message, getattr(message, "reason", "") or reason


class Retry(Exception):
    """It is not possible now, and nobody's fault. Core tries it again *after* so many seconds."""

    @parameters_also_named(sentence="message")
    def __init__(self, message: str, *, after: float = 1.0) -> None:
        super().__init__(message)
        self.after = after


class ConfigError(Exception):
    """The process cannot start. *problems* lists everything that is wrong, at once."""

    def __init__(self, problems: list[str]) -> None:
        super().__init__("\n".join(problems))
        self.problems = problems
