"""The part of ``View`` that reads objects: from the caches, which the API server's events keep current."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, TypeVar

from ovnloom.core.base.renamed import older_name, parameters_also_named
from ovnloom.core.kube import names, status
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.core.reading.readers import READY_CONDITION

if TYPE_CHECKING:
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.reading.readers import ReadKey

T = TypeVar("T", bound=Object)


class Stale(Exception):
    """Not everything about *resource* is known yet. Core reads it again, then repeats the hook."""

    @parameters_also_named(kind="resource")
    def __init__(self, resource: str) -> None:
        super().__init__(f"the cache of {resource} may be older than the object that asks")
        self.resource = self.kind = resource  # *kind* is the older name


class NotWatched(KeyError):
    """A plugin asks for objects of a kind that no plugin has named."""

    def __str__(self) -> str:
        return f"nobody watches {self.args[0]}: list the kind in the hook `resource_kinds`, of a node's side in `node_kinds`"


class ObjectReads:
    """Finds objects by name or index. *reads* is what was read."""

    _caches: Mapping[str, Cache[Object]]
    reads: dict[ReadKey, None]

    def watches(self, kind: Kind[T]) -> bool:
        """Whether objects of *kind* are known here. An agent knows Nodes, Subnets and the pods of its node."""
        return kind.resource in self._caches

    def get(self, kind: Kind[T], name: str, namespace: str = "") -> T | None:
        """The object, or ``None`` if there is none."""
        self.reads["object", kind.resource, namespace, name] = None
        return self._cache(kind).get(namespace, name)

    def get_referenced(self, kind: Kind[T], name: str, by: Object, namespace: str = "") -> T | None:
        """The object of *kind* that *by* names, or ``None`` if there is none.

        Unlike ``get`` it concludes nothing from an event that has not come yet: see ``require_fresh``.
        """
        obj = self.get(kind, name[: names.LONGEST_NAME], namespace)
        if obj is None:
            self.require_fresh(kind, by)
        return obj

    def select(self, kind: Kind[T], index: str, value: str) -> Iterable[T]:
        """Objects that are found by *value* in an index of *kind*, ordered by name: ``view.select(SUBNETS, "vpc", "blue")``."""
        self.reads["index", kind.resource, index, value] = None
        objects = self._cache(kind).select(index, value)
        return objects if len(objects) < 2 else sorted(objects, key=lambda o: (o.metadata.namespace, o.metadata.name))

    def scan(self, kind: Kind[T], index: str, value: str) -> Iterator[T]:
        """As ``select``, in no particular order. Only the objects that you take cost time: use it to look for one among many."""
        self.reads["index", kind.resource, index, value] = None
        return self._cache(kind).scan(index, value)

    def count(self, kind: Kind[T], index: str, value: str) -> int:
        """Returns how many objects ``select`` would find, in constant time. Since API 1.5."""
        self.reads["index", kind.resource, index, value] = None
        return self._cache(kind).count(index, value)

    def list(self, kind: Kind[T]) -> Iterable[T]:
        """All objects of *kind*, ordered by name. The hook is called again when any of them changes, so prefer ``select`` if there may be
        many.
        """
        self.reads["kind", kind.resource] = None
        return sorted(self._cache(kind).all(), key=lambda o: (o.metadata.namespace, o.metadata.name))

    def exists(self, kind: Kind[T]) -> bool:
        """Whether there is any object of *kind*. The hook is called again when the first one comes and when the last one goes."""
        self.reads["exists", kind.resource] = None
        return len(self._cache(kind)) > 0

    def exists_in(self, kind: Kind[T], index: str, value: str) -> bool:
        """Returns whether ``select`` would find anything. Of many such objects, only one has the hook called again. Since API 1.5."""
        witness = next(self._cache(kind).scan(index, value), None)
        if witness is None:
            self.reads["index", kind.resource, index, value] = None
        else:
            self.reads["object", kind.resource, witness.metadata.namespace, witness.metadata.name] = None
        return witness is not None

    def ready_condition(self, kind: Kind[T], name: str, namespace: str = "") -> tuple[bool, str] | None:
        """Returns whether the condition ``Ready`` of another object is true, and its message; ``None`` until that is about its present
        ``spec``. Only for ``status``, which is called again when the controller has written the other status. Since API 1.5.
        """
        self.reads[READY_CONDITION, kind.resource, namespace, name] = None
        obj = self.get(kind, name, namespace)
        return status.current_ready(obj) if obj else None

    def knows_all(self, kind: Kind[T]) -> bool:
        """Whether the cluster has *kind*, and all its objects are known. One that is ``optional`` may be missing."""
        self.reads["exists", kind.resource] = None
        return self._cache(kind).resource_version > 0 or len(self._cache(kind)) > 0

    def require_fresh(self, kind: Kind[T], obj: Object) -> None:
        """Raises ``Stale`` unless all objects of *kind* with a lower resource version than *obj* are known: etcd has one counter for
        all kinds.

        Call it before you conclude something from the absence of an object, or read that one with ``get_referenced``. Kubernetes sends
        events of different kinds in no common order: a pod may be seen before the Subnet that was made for it.
        """
        cache = self._cache(kind)
        if max(int(cache.resource_version or 0), cache.absent_at) < int(obj.metadata.resource_version or 0):
            raise Stale(kind.resource)

    def has_any(self, kind: Kind[T], index: str, value: str) -> bool:
        """Whether ``select`` would find anything. It is not remembered: use it only to decide whether ``require_fresh`` is needed."""
        return self._cache(kind).has_any(index, value)

    def _cache(self, kind: Kind[T]) -> Cache[T]:
        try:
            return self._caches[kind.resource]  # type: ignore[return-value]  # a cache per kind, of that kind's struct
        except KeyError:
            raise NotWatched(kind.resource) from None

    fresh = older_name("fresh", require_fresh)
    finds = older_name("finds", has_any)
