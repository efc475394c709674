"""A queue without duplicates in which one lane's backlog does not hold up the others."""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Hashable, Iterable
from typing import TypeVar

T = TypeVar("T", bound=Hashable)
SHARE = 64


class FairQueue(dict[T, str]):
    """First in, first out. But a lane has at most ``SHARE`` items in line, and each of its others lines up when one of those leaves.

    It is the dict of the items' lanes, for reading only: the engine asks dozens of queues for their length at each object.
    """

    def __init__(self) -> None:
        self._line: OrderedDict[T, None] = OrderedDict()  # a dict finds its first key slowly after many deletions
        self._in_line: Counter[str] = Counter()
        self._backlogs: dict[str, OrderedDict[T, None]] = {}

    def add(self, item: T, lane: str = "") -> None:
        """An item that is there already keeps its place."""
        if item in self:
            return
        self[item] = lane
        if self._in_line[lane] < SHARE:
            self._in_line[lane] += 1
            self._line[item] = None
        else:
            self._backlogs.setdefault(lane, OrderedDict())[item] = None

    def extend(self, items: Iterable[T], lane: str = "") -> None:
        for item in items:
            self.add(item, lane)

    def take(self) -> T:
        self.discard(item := next(iter(self._line)))
        return item

    def discard(self, item: T) -> None:
        if (lane := self.pop(item, None)) is None:
            return
        if item not in self._line:
            del self._backlogs[lane][item]
            return
        del self._line[item]
        if backlog := self._backlogs.get(lane):
            self._line[backlog.popitem(last=False)[0]] = None
        elif self._in_line[lane] > 1:
            self._in_line[lane] -= 1
        else:
            del self._in_line[lane]
            self._backlogs.pop(lane, None)
