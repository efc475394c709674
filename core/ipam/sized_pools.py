"""Chooses the addresses of a pool whose author gives only their number. Pure."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Iterator
from itertools import chain, islice

from ovnloom.core.ipam.ranges import Ranges
from ovnloom.core.ipam.space import DEFAULT_POOL, Space


class AnyOf:
    """The numbers that any of *containers* has."""

    def __init__(self, *containers: Container[int]) -> None:
        self._containers = containers

    def __contains__(self, number: object) -> bool:
        return any(number in container for container in self._containers)


def addresses_to_keep(space: Space, pool: str, count: int, before: Collection[int], in_ip_objects: Container[int]) -> list[int]:
    """What *pool* keeps of the addresses that it has: all that are in use, and the first of the others, up to *count*.

    *before*: what it had, in the order in which it got them. *in_ip_objects*: addresses in use that *space* may not know yet.
    """
    used = AnyOf(space.held, in_ip_objects)
    had: Iterable[int] = before
    if pool in space.pools:
        members = space.ranges(pool)
        had = chain((number for number in before if number in members), _numbers(space.held_ranges(pool)))
        had = chain(had, islice(_numbers(space.free_ranges(pool)), count))
    candidates = dict.fromkeys(number for number in had if space.usable(number) and (number in used or number not in space.excluded))
    room = count - sum(number in used for number in candidates)
    unused = set(islice((number for number in candidates if number not in used), max(room, 0)))
    return [number for number in candidates if number in used or number in unused]


def free_addresses(space: Space, count: int, skip: Container[int]) -> Iterable[int]:
    """The next *count* addresses that are free and in no pool, without those in *skip*. Fewer, if there are no more."""
    numbers: dict[int, None] = {}
    while len(numbers) < count and (number := space.next(DEFAULT_POOL, AnyOf(skip, numbers))) is not None:
        numbers[number] = None
    return numbers


def _numbers(ranges: Ranges) -> Iterator[int]:
    return chain.from_iterable(range(first, last + 1) for first, last in ranges)
