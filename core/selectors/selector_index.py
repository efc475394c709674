"""Finds the selectors that may match a pod, without trying all.

Each is indexed by labels of which every pod that it matches has one, or by blocks of which one holds an address of the pod.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Generic, TypeVar

from ovnloom.core.base.net import BITS, Address, Network

T = TypeVar("T")

EVERYWHERE = "*"
ANY = ""  # the label of selectors that name none

Place = tuple[str, str]
"""A namespace, a label of one (``key=value``) or ``EVERYWHERE``; and there a label of the pod, a port that it names, or ``ANY``."""


class SelectorIndex(Generic[T]):
    """A look-up costs at most as much as there are selectors, however many labels a pod or namespace has."""

    def __init__(self) -> None:
        self._entries: dict[str, dict[str, dict[T, None]]] = {}
        self._blocks: dict[tuple[int, int], dict[int, dict[T, None]]] = {}  # by family and length of the prefix, and the first address

    def __bool__(self) -> bool:
        return bool(self._entries or self._blocks)

    def add(self, selector: T, places: Iterable[Place], blocks: Iterable[Network] = ()) -> None:
        for scope, label in places:
            self._entries.setdefault(scope, {}).setdefault(label, {})[selector] = None
        for block in blocks:
            self._blocks.setdefault((block.version, block.prefix), {}).setdefault(block.first, {})[selector] = None

    def discard(self, selector: T, places: Iterable[Place], blocks: Iterable[Network] = ()) -> None:
        for block in blocks:
            by_first = self._blocks[block.version, block.prefix]
            by_first[block.first].pop(selector, None)
            if not by_first[block.first]:
                del by_first[block.first]
            if not by_first:
                del self._blocks[block.version, block.prefix]
        for scope, label in places:
            if (labels := self._entries.get(scope)) is None or (selectors := labels.get(label)) is None:
                continue
            selectors.pop(selector, None)
            if not selectors:
                del labels[label]
            if not labels:
                del self._entries[scope]

    def of(self, namespace: str, namespace_labels: Mapping[str, str], labels: Mapping[str, str], ports: Iterable[str]) -> Iterator[T]:
        """Selectors that may match a pod with *labels* and *ports* in *namespace*, each once."""
        scopes = [by_label for scope in (namespace, EVERYWHERE) if (by_label := self._entries.get(scope))]
        scopes += _matching(self._entries, namespace_labels)
        if not scopes:
            return
        names = [ANY, *ports]
        for by_label in scopes:
            for name in names:
                yield from by_label.get(name, ())
            for selectors in _matching(by_label, labels):
                yield from selectors

    def with_address(self, address: Address) -> Iterator[T]:
        """Selectors with a block that holds *address*, maybe several times. One look-up for each length of a prefix."""
        for (version, prefix), by_first in self._blocks.items():
            if version == address.version:
                rest = BITS[version] - prefix
                yield from by_first.get(address.value >> rest << rest, ())

    @property
    def has_blocks(self) -> bool:
        return bool(self._blocks)


def port_label(port: tuple[str, str]) -> str:
    """The index entry of selectors for pods that name *port* (name, protocol). No label looks like it."""
    return f"{port[0]}/{port[1]}:"


V = TypeVar("V")


def _matching(entries: Mapping[str, V], labels: Mapping[str, str]) -> Iterator[V]:
    """The entries for *labels*. It loops over the shorter of the two."""
    if len(labels) <= len(entries):
        for key, value in labels.items():
            if (entry := entries.get(f"{key}={value}")) is not None:
                yield entry
        return
    for name, entry in entries.items():
        key, equals, value = name.partition("=")
        if equals and labels.get(key) == value:
            yield entry
