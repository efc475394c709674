"""Which pods are in which selector sets. Nothing is remembered here: each answer is computed from the caches and the addresses of pods."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import TYPE_CHECKING, TypeAlias, cast

from ovnloom.core.base import net
from ovnloom.core.ipam.pod_leases import is_in, leases_held_for
from ovnloom.core.kube.kinds import NAMESPACES, PODS, Namespace, Pod
from ovnloom.core.kube.selectors import matches
from ovnloom.core.selectors.selector_index import SelectorIndex, port_label
from ovnloom.core.selectors.selector_set import (
    EACH_OVERLAPPING,
    WITHOUT_OVERLAP,
    Part,
    SelectorSet,
    comparison_cost,
    decoded,
    index_blocks,
    index_places,
    overlap,
)

if TYPE_CHECKING:
    from ovnloom.core.desired.values import AddressLease
    from ovnloom.core.ipam.allocator import Ipam
    from ovnloom.core.ipam.overlapping_vpcs import OverlappingVpcs
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.resource import Object

SetIndex: TypeAlias = SelectorIndex[SelectorSet]


def add_to_index(index: SetIndex, pod_set: SelectorSet) -> None:
    index.add(pod_set, index_places(pod_set), index_blocks(pod_set))


class SetMembership:
    """Compares pods with selectors."""

    def __init__(self, caches: Mapping[str, Cache[Object]], ipam: Ipam, overlapping_vpcs: OverlappingVpcs) -> None:
        self._caches, self._ipam, self._overlapping_vpcs = caches, ipam, overlapping_vpcs

    def sets_of(self, pod: Pod, index: SetIndex, lease: AddressLease | None) -> dict[SelectorSet, Part]:
        """The sets in *index* that *pod* is in, and in which part of each.

        *lease* has the addresses of one of its attachments; only blocks, Vpcs and networks need it.
        """
        joined: dict[SelectorSet, Part] = {}
        vpc = self._overlapping_vpcs.of(lease.subnet) if lease else ""
        meta, namespace_labels, numbers = pod.metadata, self._labels_of_namespace(pod.metadata.namespace), _port_numbers(pod)
        vpcs = ("", vpc, EACH_OVERLAPPING) if vpc else ("", WITHOUT_OVERLAP)
        candidates = index.of(meta.namespace, namespace_labels, meta.labels, numbers)
        if index.has_blocks and lease:
            candidates = chain(candidates, *(index.with_address(net.address(address)) for address in lease.addresses))
        has_port = lease is None or lease.in_ovn
        for pod_set in candidates:
            if pod_set.vpc not in vpcs or (pod_set.table == "Port_Group" and not has_port):
                continue
            if pod_set.networks and lease and not is_in(lease, pod_set.networks.split(",")):
                continue
            if pod_set.namespaces:
                if not matches(decoded(pod_set.namespaces), namespace_labels):
                    continue
            elif pod_set.namespace != meta.namespace:
                continue
            if matches(decoded(pod_set.pods), meta.labels):
                joined[pod_set] = numbers[port_label(pod_set.port)] if pod_set.port[0] else vpc if pod_set.vpc == EACH_OVERLAPPING else 0
        return joined

    def pods_in(
        self, pod_sets: Collection[SelectorSet], among: Iterable[Pod] | None = None
    ) -> Iterator[tuple[Pod, Mapping[SelectorSet, Part]]]:
        """Pods (of all, or *among* some) in one of *pod_sets*, and in which.

        Each pod is looked at once, whether it has an address or not.
        """
        index: SetIndex = SelectorIndex()
        for pod_set in pod_sets:
            add_to_index(index, pod_set)
        by_address = index.has_blocks or any(pod_set.vpc or pod_set.networks for pod_set in pod_sets)
        for pod in self._candidates(pod_sets) if among is None else among:
            leases: Sequence[AddressLease | None] = leases_held_for(pod, self._ipam) if by_address else ()
            joined = self.sets_of(pod, index, leases[0] if leases else None)
            for lease in leases[1:]:
                joined |= self.sets_of(pod, index, lease)
            if joined:
                yield pod, joined

    def members(
        self, pod_sets: Collection[SelectorSet], most: int | None = None
    ) -> tuple[Mapping[tuple[SelectorSet, Part], Sequence[Pod]], bool]:
        """The pods in each part of *pod_sets*, with or without an address; and whether those are all.

        Looks at every pod, once: for those who explain, not for those who render. With *most*, at as many as so many comparisons allow.
        """
        pods = self._candidates(pod_sets)
        compared = pods if most is None else pods[: most // max(1, overlap(pod_sets, comparison_cost))]
        members: dict[tuple[SelectorSet, Part], list[Pod]] = defaultdict(list)
        for pod, joined in self.pods_in(pod_sets, compared):
            for set_and_part in joined.items():
                members[set_and_part].append(pod)
        return members, len(compared) == len(pods)

    def pods_by_port(self) -> Mapping[str, Sequence[Pod]]:
        """Pods by the ports that they name. Looks at every pod."""
        by_port: dict[str, list[Pod]] = defaultdict(list)
        cache = self._caches.get(PODS.resource)
        for pod in cast("Iterable[Pod]", cache.all() if cache else ()):
            for label in _port_numbers(pod):
                by_port[label].append(pod)
        return by_port

    def _candidates(self, pod_sets: Collection[SelectorSet]) -> Sequence[Pod]:
        """The pods that may be in one of *pod_sets*: all, or those of some namespaces."""
        cache = self._caches.get(PODS.resource)
        if cache is None:
            return []
        if any(pod_set.namespaces for pod_set in pod_sets):
            return cast("list[Pod]", cache.all())
        namespaces = dict.fromkeys(pod_set.namespace for pod_set in pod_sets)
        return [cast("Pod", pod) for namespace in namespaces for pod in cache.in_namespace(namespace)]

    def _labels_of_namespace(self, name: str) -> Mapping[str, str]:
        cache = self._caches.get(NAMESPACES.resource)
        namespace = cast("Namespace | None", cache.get("", name)) if cache else None
        return namespace.metadata.labels if namespace else {}


def _port_numbers(pod: Pod) -> Mapping[str, int]:
    """The numbers of its named ports, by ``port_label``. Of two of one name the first counts."""
    numbers: dict[str, int] = {}
    for port in pod.ports:
        if port.name:
            numbers.setdefault(port_label((port.name, port.protocol or "TCP")), port.container_port)
    return numbers
