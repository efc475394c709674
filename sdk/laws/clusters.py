"""What the laws need of a cluster, and one in memory that has it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from ovnloom.sdk.laws.manifests import Identity, Manifest, apply_patch, identity
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import FakeCluster

if TYPE_CHECKING:
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.resource import Object
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.plugin_host.plugins import Plugin

LONGEST_TOMBSTONE = 3600  # seconds


class Refused(Exception):
    """The API server does not store an object, as after a conflict of server-side apply."""


class Cluster(Protocol):
    """An API server, a northbound database and a controller. Writes do not wait for the controller; ``settle`` does."""

    @property
    def caches(self) -> Mapping[str, Cache[Object]]: ...

    @property
    def replica(self) -> Replica: ...

    def apply(self, manifest: Manifest, *, server_side: bool = False) -> Manifest:
        """Does what ``kubectl apply`` does, and returns the stored object. Raises ``Refused``."""

    def replace(self, manifest: Manifest) -> Manifest:
        """Does what ``kubectl replace`` does, and returns the stored object. Raises ``Refused``."""

    def delete(self, manifest: Manifest) -> None: ...

    def get(self, manifest: Manifest) -> Manifest | None:
        """Returns the stored object that has the kind and name of *manifest*."""

    def stop(self) -> None:
        """Stops the controller until the next ``settle``."""

    def settle(self) -> None:
        """Starts a controller if none runs, and waits until it has nothing left to do."""

    def settle_statuses(self) -> None:
        """Waits until the statuses are written too, which a controller does at intervals."""

    def expire_tombstones(self) -> None: ...


class InMemory:
    """A ``Cluster`` of a ``FakeCluster``. *plugins* returns new instances for each controller."""

    def __init__(self, fake: FakeCluster, plugins: Callable[[], Sequence[Plugin]]) -> None:
        self.fake, self._plugins = fake, plugins
        self._applied: dict[Identity, Manifest] = {}
        self._stopped = False
        self._former_uids: set[str] = set()

    @property
    def caches(self) -> Mapping[str, Cache[Object]]:
        return self.fake.caches

    @property
    def replica(self) -> Replica:
        return self.fake.database.replica

    def apply(self, manifest: Manifest, *, server_side: bool = False) -> Manifest:
        """Applies on the client's side in either case: where the server reports a conflict, the laws see a drift."""
        before = self._applied.get(identity(manifest), {}) if self.get(manifest) else {}
        self._applied[identity(manifest)] = manifest
        return _document(manifest, self.fake.put(apply_patch(before, manifest)))

    def replace(self, manifest: Manifest) -> Manifest:
        def replaced(stored: Mapping[str, Any]) -> Manifest:
            kept = {name: stored["metadata"][name] for name in ("namespace", "uid", "creationTimestamp")}
            status = {"status": stored["status"]} if "status" in stored else {}
            return {**manifest, "metadata": {**manifest["metadata"], **kept}, **status}

        self._applied[identity(manifest)] = manifest
        return _document(manifest, self.fake.put(manifest, complete=replaced))

    def delete(self, manifest: Manifest) -> None:
        _, namespace, name = identity(manifest)
        self.fake.remove(self.fake.kind_of(manifest), name, namespace)

    def get(self, manifest: Manifest) -> Manifest | None:
        obj = self.fake.merge(self.fake.kind_of(manifest), manifest)[0]
        return _document(manifest, obj) if obj else None

    def stop(self) -> None:
        self._stopped = True

    def settle(self) -> None:
        if self._stopped:
            self.fake, self._stopped = self.fake.restarted(*self._plugins()), False
        self._former_uids |= self._uids()
        self.fake.settle()
        while self._collect_garbage():
            self.fake.settle()

    def _uids(self) -> set[str]:
        uids = set[str]()
        for cache in self.caches.values():
            uids.update(obj.metadata.uid for obj in cache.all())
        return uids

    def _collect_garbage(self) -> bool:
        """Deletes the objects whose owners have all been deleted, as Kubernetes does. Returns whether there were any."""
        present = self._uids()
        deleted = self._former_uids - present
        self._former_uids |= present
        found = False
        for cache in self.caches.values():
            for meta in [obj.metadata for obj in cache.all()]:
                owners = {owner.uid for owner in meta.owner_references}
                if owners and owners <= deleted and not meta.deletion_timestamp:
                    self.fake.remove(cache.kind, meta.name, meta.namespace)
                    found = True
        return found

    def settle_statuses(self) -> None:
        self.fake.settle()

    def expire_tombstones(self) -> None:
        self.fake.elapse(LONGEST_TOMBSTONE)


def _document(manifest: Manifest, obj: Object) -> Manifest:
    return {"apiVersion": manifest["apiVersion"], "kind": manifest["kind"], **plain(obj)}
