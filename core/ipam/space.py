"""One address family of one Subnet: who holds what, and what is free in which pool."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Container, Iterable, Mapping
from dataclasses import dataclass

from ovnloom.core.base import net
from ovnloom.core.ipam.free import FreeList
from ovnloom.core.ipam.ranges import Ranges, of_numbers
from ovnloom.core.kube.names import DEFAULT_PROVIDER
from ovnloom.core.kube.resource import Key

DEFAULT_POOL = ""


@dataclass(slots=True, eq=False)
class Holding:
    """The addresses and the MAC of one port in one Subnet, as numbers; -1 where it has none."""

    port: str
    owner: Key
    uid: str
    v4: int = -1
    v6: int = -1
    mac: int = -1
    provider: str = DEFAULT_PROVIDER

    def number(self, version: int) -> int:
        return self.v4 if version == 4 else self.v6

    def set_number(self, version: int, number: int) -> None:
        if version == 4:
            self.v4 = number
        else:
            self.v6 = number


class Space:
    """The addresses of one family. Each one that may be handed out is in exactly one pool: free there, or held.

    An address may have more than one holder, if the first lends it. The first is in *held*, the others are in *_sharers*. The address is
    free when the last one has given it back.
    """

    __slots__ = ("_pool_ranges", "_segment_pools", "_segment_starts", "_sharers", "excluded", "gateway", "held", "network", "pools")

    def __init__(self, network: net.Network, gateway: int, excluded: Ranges) -> None:
        self.network = network
        self.gateway = gateway
        self.excluded = excluded
        self.held: dict[int, Holding] = {}
        self._sharers: dict[int, list[Holding]] = {}
        self.pools: dict[str, FreeList] = {}
        self._pool_ranges: dict[str, Ranges] = {}
        self._segment_starts: list[int] = []
        self._segment_pools: list[str] = []  # the pool of each

    def same_layout(self, other: Space) -> bool:
        return (self.network, self.gateway, self.excluded) == (other.network, other.gateway, other.excluded)

    def set_pools(self, named: Mapping[str, Ranges], forget: Collection[str] = ()) -> None:
        """Sets the pools: the *named* ones, which have no address in common, and the default pool with all other addresses.

        Released addresses are still given out after those that were never used. Only pools to *forget* begin again with the lowest.
        """
        usable = Ranges([self.network.usable])
        pools = {name: usable & ranges for name, ranges in named.items()}
        pools[DEFAULT_POOL] = usable - Ranges(piece for ranges in pools.values() for piece in ranges)
        same = {name for name, ranges in pools.items() if name not in forget and self._pool_ranges.get(name) == ranges}
        released = [number for name, pool in self.pools.items() if name not in forget and name not in same for number in pool.released()]
        self._pool_ranges = pools
        self.pools = {
            name: self.pools[name] if name in same else FreeList(ranges - self.excluded, self.held.keys(), released)
            for name, ranges in pools.items()
        }
        segments = sorted((first, name) for name, pool in self.pools.items() for first, _ in pool.ranges)
        self._segment_starts = [first for first, _ in segments]
        self._segment_pools = [name for _, name in segments]

    def _list_of(self, number: int) -> FreeList | None:
        index = bisect_right(self._segment_starts, number) - 1
        free = self.pools[self._segment_pools[index]] if index >= 0 else None
        return free if free and number in free.ranges else None

    def pool_of(self, number: int) -> str:
        """The pool that an address is in, excluded ones too."""
        index = bisect_right(self._segment_starts, number) - 1
        if index >= 0 and number in self.pools[self._segment_pools[index]].ranges:
            return self._segment_pools[index]
        return next((name for name, ranges in self._pool_ranges.items() if number in ranges), DEFAULT_POOL)

    def ranges(self, pool: str) -> Ranges:
        """The addresses of *pool*, excluded ones too."""
        return self._pool_ranges[pool]

    def usable(self, number: int) -> bool:
        first, last = self.network.usable
        return first <= number <= last

    def next(self, pool: str, skip: Container[int] = ()) -> int | None:
        """The next free address of *pool*; None if there is none, or no such pool."""
        free = self.pools.get(pool)
        return free.peek(skip) if free else None

    def holders(self, number: int) -> list[Holding]:
        first = self.held.get(number)
        return [first, *self._sharers.get(number, ())] if first else []

    def take(self, number: int, holding: Holding, *, is_next: bool = False) -> None:
        """Enters *holding* as a holder of an address. *is_next*: it is the one that ``next`` returned."""
        if number in self.held:
            self._sharers.setdefault(number, []).append(holding)
        else:
            free = self._list_of(number)
            if free and is_next:
                free.take_next(number)
            elif free:
                free.take(number)
            self.held[number] = holding
        holding.set_number(self.network.version, number)

    def drop(self, holding: Holding) -> None:
        """Takes the address of this family back from *holding*. Nothing happens if it has none."""
        version = self.network.version
        number = holding.number(version)
        if number < 0:
            return
        holding.set_number(version, -1)
        sharers = self._sharers.get(number, [])
        if self.held[number] is holding:
            if sharers:
                self.held[number] = sharers.pop(0)
            else:
                del self.held[number]
                if free := self._list_of(number):
                    free.release(number)
        else:
            sharers.remove(holding)
        if not sharers:
            self._sharers.pop(number, None)

    def take_over(self, holdings: Iterable[Holding]) -> None:
        """Enters holdings that another space had, before ``set_pools``."""
        for holding in holdings:
            number = holding.number(self.network.version)
            if number in self.held:
                self._sharers.setdefault(number, []).append(holding)
            else:
                self.held[number] = holding

    def available(self) -> int:
        return sum(pool.free for pool in self.pools.values())

    def held_ranges(self, pool: str | None = None) -> Ranges:
        """The addresses that are held, of all pools or of *pool*. Excluded addresses are in the pool that names them."""
        if pool is None:
            return of_numbers(self.held)
        ranges = self._pool_ranges[pool]
        if ranges.count < len(self.held):  # most pools are small: then the size of the Subnet does not matter
            return of_numbers(number for first, last in ranges for number in range(first, last + 1) if number in self.held)
        return of_numbers(number for number in self.held if number in ranges)

    def free_ranges(self, pool: str | None = None) -> Ranges:
        pools = self.pools.values() if pool is None else (self.pools[pool],)
        return Ranges(piece for free_list in pools for piece in free_list.ranges) - self.held_ranges(pool)
