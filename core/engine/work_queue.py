"""The objects that are marked for rendering, and the order in which they are rendered."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from ovnloom.core.base.fair_queue import FairQueue
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.kinds import IPS, NODES, PODS, VPCS
from ovnloom.core.kube.names import ALLOCATED
from ovnloom.core.kube.resource import Key, Kind, Object

FIRST, NEW_PODS = "first", ""  # ranks in the queue that are no kind


class WorkQueue:
    """*find* returns the object of a key. Objects of kinds that are not in *order* are left out."""

    def __init__(self, order: Sequence[Kind[Object]], find: Callable[[Key], Object | None]) -> None:
        self._find = find
        defining_pools = {kind.resource for kind in order if kind.defines_pools}
        kinds = sorted((kind.resource for kind in order), key=lambda name: name not in defining_pools)
        ranks, self._new_pods_rank, self._old_pods_rank = _ranks(kinds)
        self._rank = {name: rank for rank, name in enumerate(ranks)}
        self._marked = [FairQueue[Key]() for _ in self._rank]  # by rank

    def add(self, key: Key) -> None:
        if (rank := self._rank.get(key.resource)) is None:
            return
        if not_allocated(key, self._find(key)):
            self._marked[self._new_pods_rank].add(key, lane=key.namespace)
        else:
            self._marked[rank].add(key)

    def add_first(self, key: Key) -> None:
        """*key* comes before all others, and in the batch that is under way."""
        self._marked[0].add(key)

    def add_after_subnets(self, key: Key) -> None:
        """The Vpc *key* is rendered after all marked Subnets, although its kind comes before them."""
        self._marked[self._rank[CLUSTER_KEY.resource]].add(key)

    def discard(self, key: Key) -> None:
        for rank in self._ranks_of(key):
            self._marked[rank].discard(key)

    def pop(self) -> Key | None:
        keys = next(filter(None, self._marked), None)
        return keys.take() if keys else None

    def __contains__(self, key: Key) -> bool:
        return any(key in self._marked[rank] for rank in self._ranks_of(key))

    def __bool__(self) -> bool:
        return any(self._marked)

    def __iter__(self) -> Iterator[Key]:
        return (key for keys in self._marked for key in keys)

    def _ranks_of(self, key: Key) -> tuple[int, ...]:
        """Those that *key* may be marked with; none if it is of a kind that is left out, as the sets of core are."""
        if key.resource == VPCS.resource and key.resource in self._rank:
            return self._rank[key.resource], self._rank[CLUSTER_KEY.resource], 0
        return (self._rank[key.resource], self._new_pods_rank, 0) if key.resource in self._rank else ()

    @property
    def has_first(self) -> bool:
        """Whether anything is marked that has to be in the batch that is under way."""
        return bool(self._marked[0])

    @property
    def has_new_pods(self) -> bool:
        """Whether pods wait for their network."""
        return bool(self._marked[self._new_pods_rank])

    @property
    def is_at_pods(self) -> bool:
        """Whether all is rendered that comes before pods, and something is left."""
        return bool(self) and not any(self._marked[: self._new_pods_rank])

    @property
    def has_memberships(self) -> bool:
        """Whether anything is marked that can make a pod a member of a port group or address set.

        That is all but pods that had a network before, and IP objects.
        """
        return any(self._marked[: self._old_pods_rank])

    @property
    def lengths(self) -> dict[str, int]:
        """How many objects of each kind are marked. Pods without a network, which cannot start yet, are counted as ``awaited``."""
        by_kind = {kind: len(self._marked[rank]) for kind, rank in self._rank.items() if kind != FIRST}
        return by_kind | {"awaited": len(self._marked[self._new_pods_rank])}


def not_allocated(key: Key, obj: Object | None) -> bool:
    """Whether it is a pod on which the controller has never published an address."""
    return key.resource == PODS.resource and obj is not None and ALLOCATED not in obj.metadata.annotations


def _ranks(kinds: list[str]) -> tuple[list[str], int, int]:
    """The order in which kinds are rendered: as plugins list them, but pods are rendered in two groups.

    Pods without an address come before all kinds that are listed after pods, because they cannot start without one. The others come last,
    with IP objects. Nodes are never before them, whoever lists them first. The ``Cluster`` comes after Subnets: it reads all of them. Also
    returns the ranks of the two groups.
    """
    pods, ip_objects = PODS.resource, IPS.resource
    listed, after = (kinds[: kinds.index(pods)], (ip_objects, NODES.resource)) if pods in kinds else (kinds, (ip_objects,))
    before = [kind for kind in listed if kind not in after]
    late = [kind for kind in (pods, ip_objects) if kind in kinds]
    ranks = [FIRST, *before, CLUSTER_KEY.resource, NEW_PODS, *(kind for kind in kinds if kind not in (*before, *late))]
    return [*ranks, *late], ranks.index(NEW_PODS), len(ranks)
