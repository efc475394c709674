"""Keeps the selector sets that are in use, and their members: one set for each distinct selector, however many plugins ask for it.

An object that uses a set is not rendered again when a pod comes or goes. A pod is compared only with selectors that the index finds by its
namespace (or a label of that) and its labels: the others cost it nothing. The memberships of a pod belong to the pod, and so are committed
together with its port.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence, Set
from itertools import zip_longest
from typing import TYPE_CHECKING, TypeAlias, cast

from ovnloom.core.base import net
from ovnloom.core.base.errors import Invalid, Retry
from ovnloom.core.desired.packed import Packed, PackedContributions, pack
from ovnloom.core.desired.values import AddressLease
from ovnloom.core.ipam.connected_vpcs import ConnectedVpcs
from ovnloom.core.ipam.overlapping_vpcs import OverlappingVpcs
from ovnloom.core.ipam.pod_leases import leases_of
from ovnloom.core.ipam.ports import PORT_TABLE
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.kube.resource import Key, Object, key_of
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.selectors.selector_index import SelectorIndex, port_label
from ovnloom.core.selectors.selector_set import (
    EACH_OVERLAPPING,
    WITHOUT_OVERLAP,
    Part,
    SelectorSet,
    index_blocks,
    index_places,
    memberships,
    set_name,
    set_rows,
)
from ovnloom.core.selectors.set_membership import SetIndex, SetMembership, add_to_index

if TYPE_CHECKING:
    from ovnloom.core.desired.desired_row import DesiredRow
    from ovnloom.core.ipam.allocator import Ipam
    from ovnloom.core.kube.cache import Cache

SELECTOR_SETS_PLUGIN = "sets"  # stands for a plugin: core itself contributes the sets and their members
_SET_KIND = "sets"  # stands for a kind: each set is contributed because of a key of its own

_SetsByLease: TypeAlias = "tuple[dict[SelectorSet, Part], ...]"  # of a pod: for each lease the sets that it is in, and which part
_NO_SETS: dict[SelectorSet, Part] = {}

Contribute = Callable[[Key, str, PackedContributions], object]
Exchange = Callable[[Key, str, Collection[Packed], PackedContributions], bool]


class SelectorSets:
    """*contribute* takes what is desired, *exchange* only what differs (see ``Store.exchange``). *mark_readers* marks those who read
    something for rendering.

    *rows* are those that should exist, *is_marked* says whether an object is still to be rendered.
    """

    def __init__(
        self,
        caches: Mapping[str, Cache[Object]],
        ipam: Ipam,
        contribute: Contribute,
        exchange: Exchange,
        mark_readers: Callable[[tuple[str, ...]], None],
        rows: Mapping[RowKey, DesiredRow],
        is_marked: Callable[[Key], bool],
        default_vpc: str,
    ) -> None:
        self._caches, self._ipam, self._mark_readers = caches, ipam, mark_readers
        self._contribute, self._exchange = contribute, exchange
        self._rows, self._is_marked = rows, is_marked
        self._connected_vpcs, self._overlapping_vpcs = ConnectedVpcs(default_vpc), OverlappingVpcs(default_vpc)
        self.membership = SetMembership(caches, ipam, self._overlapping_vpcs)
        self._holders: dict[str, Key] = {}  # of sets with a name of their own
        self._requested: dict[Key, tuple[SelectorSet, ...]] = {}
        self._readers: dict[SelectorSet, dict[Key, None]] = {}
        self._index: SetIndex = SelectorIndex()
        self._vpc_indexes: dict[str, SetIndex] = defaultdict(SelectorIndex)  # of sets for one overlapping Vpc
        self._member_of: dict[Key, _SetsByLease] = {}
        self._part_sizes: dict[SelectorSet, dict[Part, int]] = defaultdict(lambda: defaultdict(int))  # how many members, by part

    # who uses which sets

    def record(self, reader: Key, requested: Collection[SelectorSet]) -> None:
        """*reader* now uses exactly these sets. However many they are, each pod is looked at once."""
        before = self._requested.pop(reader, ())
        if requested:
            self._requested[reader] = tuple(requested)
        unused: set[SelectorSet] = set()
        for pod_set in before:
            if pod_set not in requested and pod_set in self._readers:
                self._readers[pod_set].pop(reader, None)
                if not self._readers[pod_set]:
                    unused.add(pod_set)
        new = [pod_set for pod_set in requested if pod_set not in self._readers]
        # delete first: a new set may reuse the name of an unused one, with another selector
        for pod_set in unused:
            self._delete(pod_set)
        for pod_set in new:
            self._create(pod_set)
        for pod_set in requested:
            self._readers[pod_set][reader] = None
            if pod_set.name:
                self._holders[pod_set.name] = reader
        leaving = {key: lost for key, joined in self._member_of.items() if (lost := _sets_in(joined) & unused)} if unused else {}
        joining = {key_of(PODS, pod): joined for pod, joined in self.membership.pods_in(new)} if new else {}
        for key in dict.fromkeys((*leaving, *joining)):
            if not self._change_memberships(key, leaving.get(key, set()), joining.get(key, {})):
                self.update_pod(key)

    def keep(self, reader: Key, requested: Collection[SelectorSet]) -> None:
        """*reader* is invalid and keeps the sets that it requested before; after a restart, those that it requests now."""
        if reader not in self._requested:
            self.record(reader, requested)

    def require_own(self, name: str, reader: Key) -> None:
        """Raises ``Invalid`` unless *reader* may have a port group of this *name*: two objects would have their rules for the pods of both.

        ``Retry`` if the other object is still to be rendered, and may want the group no more.
        """
        group = self._rows.get(RowKey("Port_Group", name))
        definer = group.contributor if group else None
        other = self.holder(name) if definer is None or definer.plugin == SELECTOR_SETS_PLUGIN else definer.object
        if other is None or other == reader:
            return
        message = f"port group {name} belongs to {other}; one of the two needs another name"
        raise Retry(message) if self._is_marked(other) else Invalid(message, reason="PortGroupConflict")

    def holder(self, name: str) -> Key | None:
        """Who asked for the port group of this *name*; ``None`` if nobody chose the name."""
        return self._holders.get(name)

    def in_use(self, pod_set: SelectorSet) -> bool:
        """Whether any object uses *pod_set* already, so that its members are known."""
        return pod_set in self._readers

    # the parts of a set

    def vpcs_in(self, pod_set: SelectorSet) -> list[str]:
        """The overlapping Vpcs of the pods in *pod_set*, which has a set in OVN for each of them."""
        if pod_set in self._readers:
            return sorted(map(str, self._part_sizes[pod_set]))
        return sorted({str(vpc) for _, joined in self.membership.pods_in([pod_set]) for vpc in joined.values()})

    def port_numbers(self, pod_set: SelectorSet, pods_by_port: Mapping[str, Sequence[Pod]]) -> list[int]:
        """The numbers that pods in *pod_set* give the named port. *pods_by_port* is that of ``SetMembership``; only a new set needs it."""
        if pod_set in self._readers:
            return sorted(number for number in self._part_sizes[pod_set] if isinstance(number, int))
        pods = pods_by_port.get(port_label(pod_set.port), ())
        numbers = {number for _, joined in self.membership.pods_in([pod_set], pods) for number in joined.values()}
        return sorted(number for number in numbers if isinstance(number, int))

    @property
    def has_overlapping_vpcs(self) -> bool:
        return bool(self._overlapping_vpcs)

    def overlapping_vpc(self, subnet: str) -> str:
        """The Vpc of *subnet*, or the group of connected ones that it is in, if its addresses overlap those of another one."""
        return self._overlapping_vpcs.of(subnet)

    # what changes members

    def subnet_changed(self, name: str) -> None:
        """A Subnet has other addresses, or none any more: Vpcs may overlap since then, or no longer."""
        self._compare_blocks([name])

    def peer_changed(self, port: str, router: str, peer: str) -> None:
        """The router port *port* of *router* has another *peer*: Vpcs may be connected since then, or no longer."""
        changed = {*self._connected_vpcs.set_peer(port, router, peer)}
        if changed:
            self._compare_blocks([name for name in self._ipam.subnets() if self._ipam.vpc(name) in changed])

    def _compare_blocks(self, subnets: Sequence[str]) -> None:
        """Compares the blocks of *subnets* with those of other Vpcs. Pods of connected Vpcs have different addresses, so these are one."""
        any_before, before = self.has_overlapping_vpcs, {name: self.overlapping_vpc(name) for name in subnets}
        changed: set[str] = set()
        for name in subnets:
            blocks = [net.network(block) for block in self._ipam.cidr(name).split(",") if block]
            blocks += net.gateways_by_block(self._ipam.retiring(name))
            changed |= self._overlapping_vpcs.set(name, self._connected_vpcs.group(self._ipam.vpc(name)), blocks)
        if self.has_overlapping_vpcs != any_before:
            self._mark_readers(("overlapping vpcs",))
        affected = [subnet for vpc in changed for subnet in self._overlapping_vpcs.subnets(vpc)]
        affected += [name for name, vpc in before.items() if self.overlapping_vpc(name) != vpc]
        for subnet in dict.fromkeys(affected):
            self._mark_readers(("overlapping vpc", subnet))
            for lease in [*self._ipam.leases(subnet)]:
                if lease.owner.resource == PODS.resource:
                    self.update_pod(lease.owner)

    def namespace_changed(self, name: str) -> None:
        """The labels of a namespace changed: its pods may belong to other sets."""
        if PODS.resource in self._caches and any(pod_set.namespaces for pod_set in self._readers):
            for pod in self._caches[PODS.resource].in_namespace(name):
                self.update_pod(Key(PODS.resource, name, pod.metadata.name))

    def update_pod(self, key: Key) -> None:
        """Contributes the memberships of the pod *key*: it came, went, changed, or its addresses did."""
        if not self._readers and key not in self._member_of:
            return
        pod, leases = self._with_leases(key)
        new_sets_by_lease = tuple(self._sets_of_lease(pod, lease) for lease in leases) if pod else ()
        old_sets_by_lease = self._member_of.get(key, ())
        if any(new_sets_by_lease):
            self._member_of[key] = new_sets_by_lease
        else:
            self._member_of.pop(key, None)
        for sets_before, sets_now in zip_longest(old_sets_by_lease, new_sets_by_lease, fillvalue=_NO_SETS):
            self._count(sets_before, -1, sets_now)
            self._count(sets_now, 1, sets_before)
        if any(new_sets_by_lease) or old_sets_by_lease:
            packed: PackedContributions = {}
            for pod_sets, lease in zip(new_sets_by_lease, leases, strict=True):
                joined = memberships(pod_sets, lease, self._port(lease))
                packed = {**packed, **joined} if packed else joined
            self._contribute(key, SELECTOR_SETS_PLUGIN, packed)

    def _sets_of_lease(self, pod: Pod, lease: AddressLease) -> dict[SelectorSet, Part]:
        """The sets that *pod* is in because of *lease*."""
        joined = self.membership.sets_of(pod, self._index, lease)
        if (vpc := self._overlapping_vpcs.of(lease.subnet)) in self._vpc_indexes:
            joined |= self.membership.sets_of(pod, self._vpc_indexes[vpc], lease)
        return joined

    def _change_memberships(self, key: Key, lost: Collection[SelectorSet], gained: Mapping[SelectorSet, Part]) -> bool:
        """The pod *key* leaves sets and joins others, which costs the same in however many others it stays.

        Returns whether that was possible. It is not if the pod has other addresses than before, nor if it has several leases.
        """
        _, leases = self._with_leases(key)
        sets_by_lease = self._member_of.get(key, ({},))
        if len(leases) != 1 or len(sets_by_lease) != 1:
            return False
        lease, member_of = leases[0], sets_by_lease[0]
        before = {pod_set: member_of[pod_set] for pod_set in lost}
        if any(pod_set in member_of and pod_set not in before for pod_set in gained):
            return False
        port = self._port(lease)
        if not self._exchange(key, SELECTOR_SETS_PLUGIN, memberships(before, lease, port).keys(), memberships(gained, lease, port)):
            return False
        for pod_set in before:
            del member_of[pod_set]
        member_of |= gained
        if member_of:
            self._member_of[key] = sets_by_lease
        else:
            self._member_of.pop(key, None)
        self._count(before, -1, gained)
        self._count(gained, 1, before)
        return True

    def _port(self, lease: AddressLease) -> DesiredRow | None:
        return self._rows.get(RowKey(PORT_TABLE, lease.port))

    def _with_leases(self, key: Key) -> tuple[Pod | None, Sequence[AddressLease]]:
        """The pod, if it exists, and its leases."""
        pod = cast("Pod | None", self._caches[key.resource].by_key(key))
        return pod, leases_of(pod, self._ipam) if pod else ()

    def _count(self, joined: Mapping[SelectorSet, Part], step: int, opposite: Mapping[SelectorSet, Part]) -> None:
        """A pod joins sets (*step* 1) or leaves them (-1). *opposite* are those that it leaves or joins at once: what is in both stays.

        A part exists as long as it has members. Readers are rendered again when one comes or goes.
        """
        for pod_set, part in joined.items():
            if not pod_set.has_parts or opposite.get(pod_set) == part or pod_set not in self._readers:
                continue
            sizes = self._part_sizes[pod_set]
            sizes[part] += step
            if sizes[part] in (0, 1) and (sizes[part] == 0) == (step < 0):
                if not sizes[part]:
                    del sizes[part]
                self._contribute_rows(pod_set, part, exist=step > 0)
                self._mark_readers(("numbers" if pod_set.port[0] else "parts", pod_set.base))

    # sets come and go

    def _create(self, pod_set: SelectorSet) -> None:
        self._readers[pod_set] = {}
        add_to_index(self._index_with(pod_set), pod_set)
        if not pod_set.has_parts:
            self._contribute_rows(pod_set, 0, exist=True)

    def _delete(self, pod_set: SelectorSet) -> None:
        del self._readers[pod_set]
        self._index_with(pod_set).discard(pod_set, index_places(pod_set), index_blocks(pod_set))
        for part in self._part_sizes.pop(pod_set, {}) if pod_set.has_parts else [0]:
            self._contribute_rows(pod_set, part, exist=False)
        if pod_set.name:
            self._holders.pop(pod_set.name, None)
            self._mark_readers(("group", pod_set.name))

    def _index_with(self, pod_set: SelectorSet) -> SetIndex:
        return self._index if pod_set.vpc in ("", WITHOUT_OVERLAP, EACH_OVERLAPPING) else self._vpc_indexes[pod_set.vpc]

    def _contribute_rows(self, pod_set: SelectorSet, part: Part, *, exist: bool) -> None:
        key = Key(_SET_KIND, pod_set.table, set_name(pod_set, part))
        self._contribute(key, SELECTOR_SETS_PLUGIN, pack(set_rows(pod_set, part)) if exist else {})


def _sets_in(sets_by_lease: _SetsByLease) -> Set[SelectorSet]:
    """The sets in which a pod is by any of its leases."""
    return sets_by_lease[0].keys() if len(sets_by_lease) == 1 else {pod_set for sets in sets_by_lease for pod_set in sets}
