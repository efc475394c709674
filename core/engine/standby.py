"""Prepares the Pods' leases while another replica leads, so that a failover does not ask the plugins about every Pod.

It only remembers what the hook ``address_request`` answers. Whether an address is still free is decided at the failover.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from ovnloom.core.base.fair_queue import FairQueue
from ovnloom.core.desired.values import AddressRequest
from ovnloom.core.engine.address_requests import collect_requests
from ovnloom.core.ipam.allocator import Ipam, recorded_holding
from ovnloom.core.ipam.space import Holding
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.names import pod_or_vm_uid
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.reading.readers import ReaderIndex, changed_reads
from ovnloom.core.reading.view import View

if TYPE_CHECKING:
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.plugin_host.plugins import PluginSet

READS_OF_CACHES = frozenset({"object", "index", "kind", "exists"})  # all else is known only to a leader


class PreparedLease(NamedTuple):
    request: AddressRequest
    holding: Holding


class Standby:
    """Call ``begin`` when the caches are full, ``changed`` for every change of them, and ``step`` while it is ``busy``."""

    def __init__(self, plugins: PluginSet, caches: Mapping[str, Cache[Object]]) -> None:
        self._plugins, self._caches = plugins, caches
        self._no_leases = Ipam()
        self._is_active = False
        self._due = FairQueue[Key]()
        self._readers = ReaderIndex()
        self._prepared: dict[Key, tuple[PreparedLease, ...]] = {}

    def begin(self) -> None:
        self._is_active = PODS.resource in self._caches
        self._due.extend(self._caches.get(PODS.resource, ()))

    @property
    def busy(self) -> bool:
        return bool(self._due)

    def changed(self, kind: Kind[Object], key: Key, old: Object | None, new: Object | None) -> None:
        """Forgets the answers that depend on this object."""
        if not self._is_active:
            return
        outdated = [key] if key.resource == PODS.resource else []
        for read_key in changed_reads(kind, old, new):
            outdated += self._readers.of(read_key)
        if len(self._caches[key.resource]) == (1 if old is None else 0):
            outdated += self._readers.of(("exists", key.resource))
        for pod in outdated:
            self._prepared.pop(pod, None)
            self._readers.forget(pod)
            self._due.add(pod)

    def step(self, limit: int = 500) -> None:
        """Prepares up to *limit* Pods."""
        for _ in range(min(limit, len(self._due))):
            key = self._due.take()
            if pod := self._caches[PODS.resource].by_key(key):
                self._prepare(key, pod)

    def hand_over(self) -> Mapping[Key, tuple[PreparedLease, ...]]:
        """Returns the leases of the Pods that are prepared, and stops following changes."""
        prepared, self._prepared = self._prepared, {}
        self._is_active, self._due, self._readers = False, FairQueue(), ReaderIndex()
        return prepared

    def _prepare(self, key: Key, pod: Object) -> None:
        view = View(self._caches, self._no_leases)
        answer = collect_requests(partial(self._plugins.fan_out, obj=pod, view=view))
        of_caches = [read_key for read_key in view.reads if read_key[0] in READS_OF_CACHES]
        self._readers.record(key, of_caches)
        if answer is None or answer.error or answer.failed or answer.refused:
            return
        own_leases = {("lease", request.port) for request in answer.requests}  # a new leader has none either
        if view.reads.keys() - own_leases - set(of_caches):
            return
        leases = []
        for request in answer.requests:
            holding = recorded_holding(request, key, pod_or_vm_uid(pod.metadata))
            if holding is None:
                return
            leases.append(PreparedLease(request, holding))
        self._prepared[key] = tuple(leases)
