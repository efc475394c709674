"""All routes that this speaker announces, kept current object by object: a change costs what the object costs, not the cluster.

There may be more than the configuration allows. Then those that came first are announced, and one that goes makes room for the next.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

from ovnloom.sdk.kubernetes import Key

VIA = " via "  # stands between a block and its next hop, if that is not this node


class Routes:
    """Blocks as text. One that several objects ask for goes when the last of them does. *most* are announced of each IP version."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._blocks: dict[Key, frozenset[str]] = {}
        self._references: Counter[str] = Counter()  # in the order in which they came

    def put(self, key: Key, blocks: Iterable[str]) -> bool:
        """*key* asks for *blocks* and nothing else. Answers whether any route came or went."""
        wanted, before = frozenset(blocks), self._blocks.pop(key, frozenset())
        if wanted:
            self._blocks[key] = wanted
        changed = False
        for block in wanted - before:
            self._references[block] += 1
            changed |= self._references[block] == 1
        for block in before - wanted:
            self._references[block] -= 1
            if not self._references[block]:
                del self._references[block]
                changed = True
        return changed

    def order(self, since: Mapping[Key, str]) -> None:
        """As if the objects had come in the order of *since*."""
        references, self._references = self._references, Counter()
        for key in sorted(self._blocks, key=lambda key: since.get(key, "")):
            for block in sorted(self._blocks[key]):
                self._references[block] = references[block]

    def family(self, version: int) -> list[str]:
        """The blocks of IPv4 or IPv6 that are announced. Any thread may ask."""
        return self._all(version)[: self._most]

    def left_out(self, version: int) -> int:
        """How many more there are."""
        return max(0, len(self._all(version)) - self._most)

    def _all(self, version: int) -> list[str]:
        return [block for block in dict(self._references) if (":" in block) == (version == 6)]
