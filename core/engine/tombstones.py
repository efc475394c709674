"""Keeps the ``Tombstone`` that plugins return, and contributes their rows for a while when they no longer do."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import count
from typing import cast

from msgspec.structs import replace

from ovnloom.core.desired.packed import Packed, PackedContributions, Unpacker, pack
from ovnloom.core.desired.values import Tombstone
from ovnloom.core.kube.resource import Key

RESOURCE = "tombstones"  # of the keys that own their rows, and in the place of a uid in their owner tags; no kind has it


class Tombstones:
    """*contribute* replaces what a plugin contributes for a key."""

    def __init__(self, contribute: Callable[[Key, str, PackedContributions], object]) -> None:
        self._contribute, self._numbers = contribute, count()
        self._returned: dict[Key, dict[str, frozenset[Packed]]] = {}  # by plugin
        self._standing: dict[Key, str] = {}  # with their plugins
        self._keeping_rows: dict[tuple[str, Packed], Key] = {}  # those of them without elements, by plugin and value
        self._values: dict[Key, tuple[str, Packed]] = {}  # the reverse
        self._timers: list[tuple[float, Key]] = []

    def take_from(self, key: Key, plugin: str, contributions: PackedContributions) -> PackedContributions:
        """*plugin* now returns *contributions* for *key*. Answers those that are no tombstones."""
        now = frozenset(packed for packed, group in contributions.items() if group and type(group[0]) is Tombstone)
        by_plugin = self._returned.pop(key, {})
        before = by_plugin.pop(plugin, None)
        if by_plugin := by_plugin | ({plugin: now} if now else {}):
            self._returned[key] = by_plugin
        for packed in now:
            if returned_again := self._keeping_rows.get((plugin, packed)):
                self.expire(returned_again)
        if before and before != now:
            self._erect_dropped(before, now, plugin)
        return {packed: group for packed, group in contributions.items() if packed not in now} if now else contributions

    def plugins_of(self, key: Key) -> tuple[str, ...]:
        return tuple(self._returned.get(key, ()))

    def take_timers(self) -> list[tuple[float, Key]]:
        """After how many seconds to call ``expire`` with which key."""
        timers, self._timers = self._timers, []
        return timers

    def expire(self, key: Key) -> None:
        if plugin := self._standing.pop(key, ""):
            self._contribute(key, plugin, {})
        if value := self._values.pop(key, None):
            self._keeping_rows.pop(value, None)

    def _erect_dropped(self, before: frozenset[Packed], now: frozenset[Packed], plugin: str) -> None:
        staying = {(one.of, element) for one in _unpacked(now - before) for element in one.elements}
        dropped = sorted(before - now)
        for packed, tombstone in zip(dropped, _unpacked(dropped), strict=True):
            gone = tuple(element for element in tombstone.elements if (tombstone.of, element) not in staying)
            if gone:
                self._erect(replace(tombstone, elements=gone), plugin)
            elif not tombstone.elements:
                key = self._erect(tombstone, plugin)
                self._keeping_rows[plugin, packed] = key
                self._values[key] = (plugin, packed)

    def _erect(self, tombstone: Tombstone, plugin: str) -> Key:
        key = Key(RESOURCE, "", str(next(self._numbers)))
        self._standing[key] = plugin
        self._timers.append((tombstone.seconds, key))
        self._contribute(key, plugin, pack((*tombstone.rows, *tombstone.elements)))
        return key


def _unpacked(tombstones: Iterable[Packed]) -> Iterator[Tombstone]:
    return (cast("Tombstone", Unpacker().unpack(packed)[0]) for packed in tombstones)
