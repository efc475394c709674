"""Limits for the size of one object. They are checked before any work is done for it, so that other objects do not wait.

Each limit is far above what people write. ``docs/limits.md`` lists them all.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

MAX_MESSAGES = 50  # about one object; further errors are reported when these are corrected
MAX_CONTRIBUTIONS = 20_000  # of one plugin for one object: rows, and keys and elements in rows of others
MAX_COMPARISONS = 100_000  # of pods with selectors, for one answer of the webhook
MAX_CHANGES_PER_STEP = 20_000  # changed rows and entries of rows in one step of the engine


@dataclass(frozen=True, slots=True)
class Limit:
    """How much one object may ask for: at most *most* of *what* in *field* of an object of *kind*."""

    kind: str
    field: str
    what: str
    most: int

    def exceeded_by(self, number: int) -> Iterator[str]:
        """Yields the message for the author if *number* is too much: ``yield from RULES.exceeded_by(len(obj.spec.rules))`` in
        ``validate``.
        """
        if number > self.most:
            yield f"{self.field}: has {number} {self.what}; give at most {self.most}, and the rest to another {self.kind}"


LIMITS: list[Limit] = []


def register_limit(kind: str, field: str, what: str, most: int) -> Limit:
    """Makes a ``Limit``: ``RULES = register_limit("Mirror", "spec.rules", "rules", 100)``."""
    limit = Limit(kind, field, what, most)
    LIMITS.append(limit)
    return limit
