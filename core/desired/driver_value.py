"""The base of values that a node driver applies."""

from __future__ import annotations


class DriverValue:
    """Base of values for ``node_state`` and ``pod_state`` that a ``NodeDriver`` applies.

    A subclass is a frozen dataclass with a ``key``.
    """

    __slots__ = ()

    @property
    def key(self) -> str:
        """Names what the value is about. Two different values with one key are a conflict."""
        raise NotImplementedError(f"{type(self).__name__} needs the property key")
