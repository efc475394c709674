"""Marks objects for rendering: those that changed, those that have read something that changed, and those that waited for a newer cache."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from ovnloom.core.engine.work_queue import WorkQueue
from ovnloom.core.kube.kinds import VPCS
from ovnloom.core.reading.readers import LACKING, ReaderIndex

if TYPE_CHECKING:
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.resource import Key, Kind, Object
    from ovnloom.core.ovn.keys import DiffTarget
    from ovnloom.core.reading.readers import ReadKey


class Marks:
    """*find* returns the object of a key. *status_due* is called for an object whose ``status`` has read what changed."""

    def __init__(
        self,
        caches: Mapping[str, Cache[Object]],
        order: Sequence[Kind[Object]],
        find: Callable[[Key], Object | None],
        status_due: Callable[[Key], None],
    ) -> None:
        self.queue = WorkQueue(order, find)
        self.readers, self.status_readers = ReaderIndex(), ReaderIndex()
        self._caches, self._status_due = caches, status_due
        self._kinds_with_pools = [resource for resource, cache in caches.items() if cache.kind.defines_pools]
        self._waiting_for_list: dict[str, dict[Key, None]] = defaultdict(dict)  # by the kind whose cache is too old
        self._to_list: set[str] = set()

    def mark_readers(self, read_key: ReadKey) -> None:
        """What *read_key* stands for has changed."""
        self.mark_statuses(read_key)
        for reader in self.readers.of(read_key):
            # Who read the parts of a port group, or the entries of a map column, returns rules that a pod which was just rendered needs.
            # So they must be in the same batch.
            if read_key[0] in ("parts", "entries"):
                self.queue.add_first(reader)
            elif read_key[0] == "addresses" and reader.resource == VPCS.resource:  # once for all its Subnets, not after each
                self.queue.add_after_subnets(reader)
            else:
                self.queue.add(reader)

    def mark_readers_of_leases(self) -> None:
        """Marks all who have read anything about who has an address."""
        for what in ("lease", "leases", "holder", "in use"):
            for reader in self.readers.of_kind(what):
                self.queue.add(reader)
            for reader in self.status_readers.of_kind(what):
                self._status_due(reader)

    def rows_may_have_come_or_gone(self, diff_targets: Iterable[DiffTarget]) -> None:
        """Marks who has asked whether one of these rows is lacking."""
        for row, column, _ in diff_targets:
            if not column:
                self.mark_readers((LACKING, *row))

    def mark_statuses(self, read_key: ReadKey) -> None:
        for reader in self.status_readers.of(read_key):
            self._status_due(reader)

    def wait_for_list(self, key: Key, resource: str) -> None:
        """*key* is marked when the objects of *resource* have been listed again, because its cache is older than *key*."""
        self._waiting_for_list[resource][key] = None
        self._to_list.add(resource)

    def wait_for_pools(self, key: Key, obj: Object, resource: str) -> None:
        """As ``wait_for_list``, and with *resource* all kinds are listed that define pools and have objects.

        *obj* would need those next. So it waits only once.
        """
        version = int(obj.metadata.resource_version or 0)
        others = ((name, self._caches[name]) for name in self._kinds_with_pools)
        for name in {resource, *(name for name, cache in others if len(cache) and cache.resource_version < version)}:
            self.wait_for_list(key, name)

    def take_kinds_to_list(self) -> set[str]:
        """The kinds that have to be listed again since the last call."""
        resources, self._to_list = self._to_list, set()
        return resources

    def listed(self, resource: str) -> None:
        """The cache of *resource* is as new as when this was asked for."""
        for key in self._waiting_for_list.pop(resource, ()):
            if not any(key in waiting for waiting in self._waiting_for_list.values()):
                self.queue.add(key)
