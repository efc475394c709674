"""All objects of one kind, as the API server last sent them, and ways to look them up.

They come from lists, from a watch and from answers to writes, and these may overtake each other. So the cache ignores what is not newer
than the object it has, or, if it has none, than ``resource_version``: up to that version it has seen everything, deletions too.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, MutableMapping
from functools import cache
from itertools import repeat
from operator import attrgetter
from typing import Any, Generic, NamedTuple, TypeAlias, TypeVar

import msgspec

from ovnloom.core.base.renamed import older_name
from ovnloom.core.kube.compact import CompressedObjects, Interner
from ovnloom.core.kube.resource import Key, Kind, Metadata, Object, has_published_status, key_of
from ovnloom.core.kube.wire import version_of

T = TypeVar("T", bound=Object)

# Called with kind, key, old, new for each object that changed. Without old it was created, without new it was deleted.
# If their uids differ, it was deleted and created again, and the cache did not see the time between.
OnChange: TypeAlias = Callable[[Kind[Any], Key, Object | None, Object | None], None]

_NO_VALUES: frozenset[str] = frozenset()
SPARE_VALUES = 100


@cache
def _compared(struct: type[Object]) -> Callable[[Object], object]:
    ignored = {"resource_version"} if has_published_status(struct) else {"resource_version", "generation"}
    names = [f"metadata.{name}" for name in Metadata.__struct_fields__ if name not in ignored]
    for field in msgspec.structs.fields(struct):
        if field.name != "metadata" and not (field.name == "status" and field.type is msgspec.Raw):
            names.append(field.name)
    return attrgetter(*names)


def differs(old: Object, new: Object) -> bool:
    """Whether any field differs but ``metadata.resourceVersion`` and a raw ``status``. Costs about a microsecond.

    The first changes with every write, and a raw status is one that we write ourselves. ``metadata.generation`` counts only for a kind
    whose status we publish: its conditions have to name a new generation even if the spec decodes as before.
    """
    fields = _compared(type(old))
    return fields(old) != fields(new)


class Upsert(NamedTuple, Generic[T]):
    old: T | None
    changed: bool


class Cache(Generic[T]):
    """Everybody reads the same objects, so never change one. Lookups return them in no particular order.

    *on_change* is called for every change, wherever it comes from. It and the kind's index functions must not raise.
    """

    def __init__(self, kind: Kind[T], on_change: OnChange | None = None) -> None:
        self.kind = kind
        self.resource_version = 0  # the cache has seen everything up to this version
        self.newest = 0  # the highest version seen so far, also in answers to writes
        self.absent_at = 0  # the API server did not serve this optional kind when it was at this version
        self._on_change = on_change
        self._objects: MutableMapping[Key, T] = CompressedObjects(kind.struct) if kind.compressed else {}
        self._as_stored: dict[Key, T] = {}  # only for a kind with ``revise``
        self._interner = None if kind.compressed else Interner()
        self._to_render: dict[Key, None] | None = None if kind.render_if is None else {}
        self._namespaces: dict[str, dict[Key, None]] = {}
        self._indexes: dict[str, dict[str, dict[Key, None]]] = {name: {} for name in kind.indexes}
        self._indexed: dict[Key, tuple[frozenset[str], ...]] = {}  # the values each object is found under now, by index
        self._shared_values: dict[tuple[frozenset[str], ...], tuple[frozenset[str], ...]] = {}  # equal values are kept once

    def __len__(self) -> int:
        return len(self._objects)

    def __contains__(self, key: Key) -> bool:
        return key in self._objects

    def get(self, namespace: str, name: str) -> T | None:
        return self._objects.get(Key(self.kind.resource, namespace, name))

    def by_key(self, key: Key) -> T | None:
        return self._objects.get(key)

    def as_stored(self, key: Key) -> T | None:
        """Returns the object as the API server has it, without what ``Kind.revise`` makes of it."""
        return self._as_stored.get(key) or self._objects.get(key)

    def all(self) -> list[T]:
        return list(self._objects.values())

    def __iter__(self) -> Iterator[Key]:
        return iter(self._objects)

    def to_render(self) -> Iterator[Key]:
        """The objects that hooks are called for: see ``Kind.render_if``."""
        return iter(self._objects if self._to_render is None else self._to_render)

    def in_namespace(self, namespace: str) -> list[T]:
        return [self._objects[key] for key in self._namespaces.get(namespace, ())]

    def has_any(self, index: str, value: str) -> bool:
        """Whether ``select`` would find anything."""
        return bool(self._indexes[index].get(value))

    finds = older_name("finds", has_any)

    def select(self, index: str, value: str) -> list[T]:
        """The objects that the kind's *index* finds under *value*. Raises ``LookupError`` if there is no such index."""
        if index not in self._indexes:
            raise LookupError(f"{self.kind.resource} has no index {index!r}, only {sorted(self._indexes)}")
        return [self._objects[key] for key in self._indexes[index].get(value, ())]

    def count(self, index: str, value: str) -> int:
        """How many objects ``select`` would find."""
        return len(self._indexes[index].get(value, ()))

    def scan(self, index: str, value: str) -> Iterator[T]:
        """As ``select``, one by one. The cache must not change meanwhile."""
        return (self._objects[key] for key in self._indexes[index].get(value, ()))

    def upsert(self, obj: T) -> Upsert[T]:
        """Stores *obj*, unless the cache has a newer one or has seen that it was deleted.

        *changed* is what ``differs`` says. If it is false, *obj* is stored too, but *on_change* is not called.
        """
        key, version = key_of(self.kind, obj), version_of(obj)
        old = self._objects.get(key)
        self.newest = max(self.newest, version)
        if version and version <= (self.resource_version if old is None else version_of(old)):
            return Upsert(old, False)
        return Upsert(old, self._store(key, old, obj))

    def remove(self, key: Key, version: int = 0) -> T | None:
        """Removes the object that was deleted at *version* (0: in any case). A newer one of the same name was created since, and stays."""
        old = self._objects.get(key)
        if old is None or (version and version_of(old) > version):
            return None
        del self._objects[key]
        self._as_stored.pop(key, None)
        self._update_indexes(key, None)
        if self._on_change is not None:
            self._on_change(self.kind, key, old, None)
        return old

    def advance(self, version: int) -> None:
        """The API server has sent everything up to *version*."""
        self.resource_version = max(self.resource_version, version)
        self.newest = max(self.newest, version)

    def replace(self, objects: Iterable[T], version: int, *, reset: bool = False, keep: Collection[Key] = ()) -> None:
        """Merges a complete list as of *version*: what is not in it is gone, apart from *keep* and what is newer than the list.

        *reset*: the list counts although it is older than the cache, because the API server's store was restored.
        """
        self.finish_list({*self.merge(objects, version, reset=reset), *keep}, version, reset=reset)

    def merge(self, objects: Iterable[T], version: int = 0, *, reset: bool = False, maybe_restored: bool = False) -> list[Key]:
        """Stores a page of a list as of *version*, and returns the keys in it. ``finish_list`` then removes what was in no page.

        An object in the list replaces a cached one that is not newer than the list, even if the cached one has the higher version: after
        etcd was restored from a backup single objects have lower versions than before, though the list may have a higher one.
        *maybe_restored*: that may have happened, and the status that we wrote may be lost. Then *on_change* is called for objects with
        such a status even if nothing else differs.
        """
        listed, has_our_status = [], _has_raw_status(self.kind.struct)
        for obj in objects:
            listed.append(key := key_of(self.kind, obj))
            old = self._objects.get(key)
            went_back = old is not None and version_of(obj) < version_of(old)
            if reset or (self.resource_version <= version and _superseded(old, obj, version, maybe_restored and has_our_status)):
                self._store(key, old, obj, notify=has_our_status and (reset or maybe_restored or went_back))
            else:
                self.upsert(obj)
        return listed

    def finish_list(self, listed: Collection[Key], version: int, *, reset: bool = False) -> None:
        """The list as of *version* is complete: removes what is not *listed*, unless it is newer."""
        for key in [key for key in self._objects if key not in listed]:
            if reset or version_of(self._objects[key]) <= version:
                self.remove(key)
        if reset:
            self.resource_version = self.newest = version
        else:
            self.advance(version)

    def _store(self, key: Key, old: T | None, obj: T, *, notify: bool = False) -> bool:
        if self.kind.revise:
            self._as_stored[key] = obj
            obj = self.kind.revise(old if old and old.metadata.uid == obj.metadata.uid else None, obj)
        changed = old is None or notify or differs(old, obj)
        if self._interner is not None:
            self._interner.intern(obj, old)
        if changed:
            self._update_indexes(key, obj)
        self._objects[key] = obj
        if changed and self._on_change is not None:
            self._on_change(self.kind, key, old, obj)
        return changed

    def _update_indexes(self, key: Key, obj: T | None) -> None:
        """Updates the indexes for *obj*; ``None``: it was deleted."""
        now = tuple([frozenset(values(obj)) if obj is not None else _NO_VALUES for values in self.kind.indexes.values()])
        if self.kind.namespaced and obj is not None:
            self._namespaces.setdefault(key.namespace, {})[key] = None
        elif self.kind.namespaced:
            _move(self._namespaces, key, frozenset((key.namespace,)), _NO_VALUES)
        if self.kind.render_if is not None and self._to_render is not None:
            self._to_render.pop(key, None)
            if obj is not None and self.kind.render_if(obj):
                self._to_render[key] = None
        before = self._indexed.pop(key, ())
        for index, old_values, new_values in zip(self._indexes.values(), before or repeat(_NO_VALUES), now, strict=False):
            if old_values != new_values:
                _move(index, key, old_values, new_values)
        if any(now):
            self._indexed[key] = self._shared_values.setdefault(now, now)
            if len(self._shared_values) > 2 * len(self._indexed) + SPARE_VALUES:  # most of them are of objects that are gone
                self._shared_values = {values: values for values in self._indexed.values()}


@cache
def _has_raw_status(struct: type[Object]) -> bool:
    return any(field.name == "status" and field.type is msgspec.Raw for field in msgspec.structs.fields(struct))


def _superseded(old: Object | None, obj: Object, version: int, always: bool) -> bool:
    """Whether *obj*, from a list as of *version*, replaces *old*, although its own version may be lower."""
    if old is None:
        return True
    known = version_of(old)
    return known <= version and (always or known != version_of(obj) or differs(old, obj))


def _move(index: dict[str, dict[Key, None]], key: Key, before: frozenset[str], now: frozenset[str]) -> None:
    for value in before - now:
        del index[value][key]
        if not index[value]:
            del index[value]
    for value in now - before:
        index.setdefault(value, {})[key] = None
