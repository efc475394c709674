"""The errors that plugins and core raise on purpose. Every other exception is a bug.

``Invalid``: the object cannot be applied as it is. It becomes an Event and a condition, and is tried again when the object changes, or what
was read for it: a Pod in a full Subnet, when an address is released. ``Retry``: something else is missing, and it is tried again after a
while.
"""

from __future__ import annotations

from ovnloom.core.base.renamed import parameters_also_named


def shown(text: str) -> str:
    """What an author wrote, ready for a message: in quotes, without control characters, and not too long."""
    return repr(text[:60]) + ("…" if len(text) > 60 else "")


class Warn(str):
    """A message of ``validate`` that stops nothing: the object is applied, and its author gets an Event. A plain ``str`` stops it."""

    __slots__ = ()


class NotYet(str):
    """A message about what is missing and may still come, such as a Subnet that does not exist yet. The API server stores the object
    all the same, and it is applied when that is there.

    ``validate`` yields it, or a hook raises ``Invalid(NotYet("…"))``.
    """

    __slots__ = ()


class Wrong(str):
    """A message of ``admission_warnings`` about what never works as it is written. Where the API server refuses wrong objects, it refuses
    this one; after a plain ``str`` it stores it.
    """

    __slots__ = ()


class Invalid(Exception):
    """The object cannot be applied as it is: *message* says which field is wrong and what to write, or what is missing.

    It becomes an Event, and nothing is tried again until the object changes, or what was read for it. If *message* is a ``NotYet``, the API
    server never refuses the object.
    """

    @parameters_also_named(sentence="message")
    def __init__(self, message: str, *, reason: str = "Invalid") -> None:
        super().__init__(message)
        self.message, self.reason = message, reason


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
