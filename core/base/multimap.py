"""A mapping from keys to sets of values, in insertion order. It needs little memory for the many keys that have a single value."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Generic, TypeVar

K = TypeVar("K")
V = TypeVar("V")


class Multimap(Generic[K, V]):
    """Values must not be dicts."""

    __slots__ = ("_values",)

    def __init__(self) -> None:
        self._values: dict[K, V | dict[V, None]] = {}

    def __contains__(self, key: K) -> bool:
        return key in self._values

    def __iter__(self) -> Iterator[K]:
        return iter(self._values)

    def of(self, key: K) -> Collection[V]:
        """The values of *key*, the oldest first. Valid until the next change."""
        held = self._values.get(key)
        if held is None:
            return ()
        return held.keys() if isinstance(held, dict) else (held,)

    def add(self, key: K, value: V) -> None:
        """Nothing happens if it is there already."""
        held = self._values.setdefault(key, value)
        if isinstance(held, dict):
            held[value] = None
        elif held != value:
            self._values[key] = {held: None, value: None}

    def discard(self, key: K, value: V) -> None:
        """Nothing happens if it is not there."""
        held = self._values.get(key)
        if isinstance(held, dict):
            held.pop(value, None)
            if len(held) == 1:
                self._values[key] = next(iter(held))
        elif held is not None and held == value:
            del self._values[key]
