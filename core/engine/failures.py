"""What failed: when it is tried again, which plugins have not rendered an object yet, and which are paused because they fail on most.

Pure: the time comes from outside, in seconds of any clock that never goes back.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

import structlog

from ovnloom.core.kube.resource import Key

log = structlog.get_logger()

FIRST_RETRY, LAST_RETRY = 0.2, 60.0  # seconds
TRIPPED_FOR = 60.0  # seconds
MIN_CALLED = 20  # objects: a plugin that was called for fewer is not paused


class NotAsked(Exception):
    """The plugin is not asked now: it fails on most objects of this kind, or this object could not be validated for it."""


class Retries:
    """Each failure in a row makes an object wait twice as long."""

    def __init__(self) -> None:
        self._attempts: dict[Key, int] = {}

    def next(self, key: Key) -> float:
        """Seconds until *key*, which failed once more, is tried again."""
        attempts = self._attempts[key] = self._attempts.get(key, 0) + 1
        return float(min(LAST_RETRY, FIRST_RETRY * 2 ** (attempts - 1)))

    def forget(self, key: Key) -> None:
        self._attempts.pop(key, None)


class IncompleteObjects:
    """Objects for which some plugin has not returned yet what it wants since this process began: they wait, are
    invalid, or the plugin fails. Their rows in the database stay.

    Only objects of the first full pass are here, for only they may have rows from an earlier process; and no pods that never got
    a port.
    """

    def __init__(self) -> None:
        self._waiting: dict[Key, tuple[str, frozenset[str]]] = {}

    def add(self, key: Key, uid: str, contributors: frozenset[str]) -> None:
        self._waiting[key] = uid, contributors

    def mark_rendered(self, key: Key, failed: Container[str]) -> list[str]:
        """All contributors but those that *failed* rendered *key*, or are not asked about it any more.

        Returns the owner tags of their rows: it is known now which of these are wanted.
        """
        uid, waiting = self._waiting.pop(key, ("", frozenset[str]()))
        if left := frozenset(contributor for contributor in waiting if contributor in failed):
            self._waiting[key] = uid, left
        return [owner_tag(contributor, uid) for contributor in waiting - left]

    def forget(self, key: Key) -> list[str]:
        """As ``mark_rendered``, but *key* is gone, so none of its rows is wanted."""
        uid, waiting = self._waiting.pop(key, ("", frozenset[str]()))
        return [owner_tag(contributor, uid) for contributor in waiting]

    def of(self, resource: str, contributor: str = "") -> list[tuple[Key, str]]:
        """The objects of *resource* that *contributor*, or any, has yet to render, with their uids."""
        return [
            (key, uid)
            for key, (uid, contributors) in self._waiting.items()
            if key.resource == resource and (not contributor or contributor in contributors)
        ]

    def owner_tags(self) -> set[str]:
        """Those of rows that may be wanted."""
        return {owner_tag(contributor, uid) for uid, contributors in self._waiting.values() for contributor in contributors}

    def keys(self) -> set[Key]:
        return set(self._waiting)

    def uids(self) -> set[str]:
        return {uid for uid, _ in self._waiting.values()}

    def __bool__(self) -> bool:
        return bool(self._waiting)


def owner_tag(plugin: str, uid: str) -> str:
    """Whose a row is, as its ``external_ids`` say: the plugin, and the uid of the object."""
    return f"{plugin}/{uid}"


class BreakerKey(NamedTuple):
    """A hook of a plugin, and a kind: calls for all objects of that kind are paused together."""

    plugin: str
    hook: str
    resource: str


@dataclass(slots=True)
class _CircuitBreaker:
    failing: dict[Key, None] = field(default_factory=dict)
    successes: int = 0  # calls that succeeded; no more count than there are objects
    paused_until: float | None = None  # tripped, when this is set
    waiting: dict[Key, None] = field(default_factory=dict)


class BreakerKeys(dict[tuple[str, str, str], BreakerKey]):
    """The ``BreakerKey`` of plugin, hook and kind. It is needed for each answer of a plugin, and made once."""

    def __missing__(self, key: tuple[str, str, str]) -> BreakerKey:
        made = self[key] = BreakerKey(*key)
        return made


class CircuitBreakers:
    """*population*: how many objects of a kind there are. Calls for *tripped* keys are not made now.

    A breaker trips when, of at least ``MIN_CALLED`` objects, more than half fail. For ``TRIPPED_FOR`` seconds nothing is
    asked. The first object after that is a probe: if it succeeds, all that waited are asked.
    """

    def __init__(self, population: Callable[[str], int]) -> None:
        self._population = population
        self._breakers: dict[BreakerKey, _CircuitBreaker] = {}
        self.tripped: dict[BreakerKey, None] = {}
        self.affected: set[Key] = set()  # objects that may be failing or waiting

    def refuses(self, breaker_key: BreakerKey, key: Key, now: float) -> bool:
        """Whether the plugin is not to be asked about *key* now."""
        breaker = self._breakers.get(breaker_key)
        if breaker is None or breaker.paused_until is None or now >= breaker.paused_until:
            return False
        breaker.waiting[key] = None
        self.affected.add(key)
        return True

    def failed(self, breaker_key: BreakerKey, key: Key, now: float) -> str:
        """A call raised. Returns ``"tripped"`` if the plugin is paused now, ``"again"`` if this was the probe, else ``""``."""
        breaker = self._breakers.setdefault(breaker_key, _CircuitBreaker())
        breaker.failing[key] = None
        self.affected.add(key)
        if breaker.paused_until is not None:
            breaker.paused_until = now + TRIPPED_FOR
            breaker.waiting[key] = None
            return "again"
        successes = min(breaker.successes, max(0, self._population(breaker_key.resource) - len(breaker.failing)))
        if len(breaker.failing) + successes < MIN_CALLED or len(breaker.failing) <= successes:
            return ""
        breaker.paused_until, breaker.waiting, self.tripped[breaker_key] = now + TRIPPED_FOR, dict(breaker.failing), None
        log.error("plugin.tripped", **breaker_key._asdict(), seconds=TRIPPED_FOR)
        return "tripped"

    def succeeded(self, breaker_key: BreakerKey, key: Key) -> Iterable[Key]:
        """A call did not raise. If that ends a pause, it returns the objects that were not rendered meanwhile."""
        if (breaker := self._breakers.get(breaker_key)) is None:
            breaker = self._breakers[breaker_key] = _CircuitBreaker()
        if breaker.failing:
            breaker.failing.pop(key, None)
        breaker.successes += 1
        if breaker.paused_until is None:
            return ()
        self._breakers[breaker_key] = _CircuitBreaker(successes=1)
        del self.tripped[breaker_key]
        log.warning("plugin.asked_again", **breaker_key._asdict())
        return [waiting for waiting in breaker.waiting if waiting != key]

    def due(self, now: float) -> list[Key]:
        """A probe for each breaker whose time is over: one that was never asked, if there is one."""
        breakers = [self._breakers[breaker_key] for breaker_key in self.tripped]
        over = [b for b in breakers if b.paused_until is not None and now >= b.paused_until and b.waiting]
        return [next((key for key in b.waiting if key not in b.failing), next(iter(b.waiting))) for b in over]

    def forget(self, key: Key) -> None:
        """*key* is gone."""
        self.forget_uncalled(key, lambda _: False)

    def forget_uncalled(self, key: Key, still_called: Callable[[BreakerKey], bool]) -> None:
        """*key* counts only for the hooks that are *still_called* for it. A pause ends with the last object that failed or waited."""
        self.affected.discard(key)
        for breaker_key, breaker in self._breakers.items():
            if key not in breaker.failing and key not in breaker.waiting:
                continue
            if still_called(breaker_key):
                self.affected.add(key)
                continue
            breaker.failing.pop(key, None)
            breaker.waiting.pop(key, None)
            if not breaker.failing and not breaker.waiting and breaker.paused_until is not None:
                breaker.paused_until = None
                del self.tripped[breaker_key]
                log.warning("plugin.asked_again", **breaker_key._asdict())

    def counts(self, breaker_key: BreakerKey) -> tuple[int, int]:
        """For how many objects the calls fail, and for how many they were made."""
        failing = len(self._breakers[breaker_key].failing)
        return failing, failing + min(self._breakers[breaker_key].successes, max(0, self._population(breaker_key.resource) - failing))

    def failing(self) -> dict[str, int]:
        """By plugin, how many objects it fails for. May be asked in another thread."""
        by_plugin: dict[str, dict[Key, None]] = {}
        for breaker_key, breaker in self._breakers.copy().items():
            by_plugin.setdefault(breaker_key.plugin, {}).update(breaker.failing.copy())
        return {plugin: len(keys) for plugin, keys in by_plugin.items()}
