"""Gives objects their addresses: what they request, from the Subnets and pools that plugins contribute.

After a start the addresses that are in use come first, before any new one is given.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.desired.values import AddressRequest
from ovnloom.core.engine.address_requests import collect_requests
from ovnloom.core.engine.standby import PreparedLease, Standby
from ovnloom.core.ipam.address_claims import AddressClaims
from ovnloom.core.ipam.pools import Pools
from ovnloom.core.ipam.ports import PORT_TABLE, ROUTER_PORT_TABLE, Port, ports, previous_addresses, router_and_peer, router_mac
from ovnloom.core.ipam.space import Holding
from ovnloom.core.ipam.subnets import Subnets
from ovnloom.core.kube.kinds import IPS, NODES, PODS, SUBNETS, VPCS
from ovnloom.core.kube.names import OWNER_UID
from ovnloom.core.kube.resource import Key, Object
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.reading.objects import Stale

if TYPE_CHECKING:
    from ovnloom.core.desired.desired_row import Contributor
    from ovnloom.core.desired.publish import Publisher
    from ovnloom.core.desired.store import Changes, Store
    from ovnloom.core.engine.report import Report
    from ovnloom.core.engine.work_queue import WorkQueue
    from ovnloom.core.ipam.allocator import Ipam
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.plugin_host.plugins import PluginSet
    from ovnloom.core.reading.view import View

_CORE_RESOURCES = frozenset(kind.resource for kind in (IPS, NODES, PODS, SUBNETS, VPCS))  # their addresses are restored by other means


class _RequestsToRestore(NamedTuple):
    recorded: list[tuple[Key, Object, AddressRequest, Holding | None]]  # for addresses that their objects have, perhaps prepared
    explicit: list[tuple[Key, Object, AddressRequest]]  # for addresses that their objects only name
    uids: set[str]  # of objects that request any address, or may do so once the caches are fresh


class AddressAssignment:
    """*find* returns the object of a key, *new_view* a view for a hook. *errors*: why objects are invalid. *reads_changed* is called
    for each thing that objects may have read and that is different now, *peer_changed* with a router port, its router and its peer,
    and *all_leases_changed* when any lease may be new.
    """

    def __init__(
        self,
        plugins: PluginSet,
        caches: Mapping[str, Cache[Object]],
        ipam: Ipam,
        store: Store,
        publisher: Publisher,
        queue: WorkQueue,
        report: Report,
        errors: Mapping[Key, list[str]],
        find: Callable[[Key], Object | None],
        new_view: Callable[[], View],
        reads_changed: Callable[[tuple[str, ...]], None],
        peer_changed: Callable[[str, str, str], None],
        all_leases_changed: Callable[[], None],
    ) -> None:
        self.plugins, self.ipam, self._peer_changed = plugins, ipam, peer_changed
        self._store, self._publisher, self._queue, self._report, self._errors = store, publisher, queue, report, errors
        self._find, self._new_view, self._all_leases_changed = find, new_view, all_leases_changed
        self.claims = AddressClaims(ipam, queue.add, reads_changed, self._counters_changed)
        plugin_order = {plugin.name: place for place, plugin in enumerate(plugins.plugins)}
        self.subnets = Subnets(store.subnets, self.claims, caches, self._created_at, plugin_order, self._report_refusal)
        self._pools = Pools(store.pools, self.claims, find, self._report_refusal)
        self.standby = Standby(plugins, caches)
        self._invalid_subnets: set[str] = set()  # that were valid before this process began
        self.restored = True  # whether the addresses that are in use are known
        self.unpublished_uids: set[str] = set()  # of objects that had a port at the start, but no record of its addresses
        self.replica: Replica | None = None  # that of the current step

    def contributions_changed(self, changes: Changes, *, starting: bool) -> None:
        """Plugins contribute other Subnets, pools or router ports."""
        for diff_target in changes.diff_targets:
            if diff_target.row.table == ROUTER_PORT_TABLE:
                if diff_target.row in self._store.rows:
                    self.router_port_changed(diff_target.row)
                else:
                    self.router_port_gone(diff_target.row)
        if changes.subnets:
            self.subnets.changed(changes.subnets)
            for name in changes.subnets:
                self._pools.subnet_changed(name)
        if changes.pools:
            self._pools.changed(changes.pools, starting=starting)

    def forget_invalid_subnet(self, key: Key) -> None:
        """A Subnet that was invalid since this process began is gone: its addresses are no longer kept."""
        if key.resource == SUBNETS.resource and key.name in self._invalid_subnets:
            self._invalid_subnets.discard(key.name)
            self.subnets.changed([key.name])

    def has_row(self, row: RowKey) -> bool:
        """Whether the northbound database has *row*. Before the first step nobody knows."""
        return self.replica is None or self.replica.by_key(row) is not None

    def router_port_changed(self, row: RowKey) -> None:
        """A router port was created or deleted, or has another MAC or peer. Reserves its MAC in the IPAM."""
        if self.replica is None:
            return
        desired = self._store.rows.get(row)
        definition = desired.definition if desired else None
        mac = router_mac(self.replica, row.key, str(definition[1].columns.get("mac", "")) if definition else None)
        self.ipam.free_mac(row.key)
        if mac:
            with suppress(Invalid):  # of a row without a valid MAC: the server refuses it
                self.ipam.reserve_mac(mac, row.key)
        self._peer_changed(row.key, *router_and_peer(self.replica, row.key, definition[1] if definition else None))

    def router_port_gone(self, row: RowKey) -> None:
        """Nobody wants a router port any more."""
        self.ipam.free_mac(row.key)
        self._peer_changed(row.key, "", "")

    def restore(self) -> None:
        """Restores the leases of all addresses that are in use, before any new address is assigned.

        In this order: what objects have recorded, what an earlier leader committed for them and may still be publishing, what objects
        request explicitly, and what other ports in the database have. This runs once in a full pass, when all Subnets are known.
        """
        self.restored = True
        self._restore_invalid_subnets()
        replica = self.replica
        if replica is not None:
            self._restore_router_ports(replica)
        prepared = self.standby.hand_over()
        found = self._requests_to_restore(prepared)
        for key, obj, request, holding in found.recorded:
            if holding is None or not self.claims.restore_prepared(key, request, holding):
                self.claims.restore(key, obj, request)
        if prepared:
            self._leases_entered()
        in_database = self._unleased_ports(replica) if replica is not None else []
        self.unpublished_uids = found.uids & {port.uid for port in in_database}
        self._hold(port for port in in_database if port.uid in self.unpublished_uids)
        for key, obj, request in found.explicit:
            self.claims.restore(key, obj, request)
        self._hold(port for port in in_database if port.name not in self.ipam)

    def _leases_entered(self) -> None:
        """Tells all who may depend on them of leases that were entered without notice."""
        self._all_leases_changed()
        for subnet_or_pool in (*self.ipam.subnets(), *self._store.pools):
            self._counters_changed(subnet_or_pool)

    def _restore_router_ports(self, replica: Replica) -> None:
        for uuid in replica.table(ROUTER_PORT_TABLE):
            if row := replica.key_of(ROUTER_PORT_TABLE, uuid):
                self.router_port_changed(row)

    def _requests_to_restore(self, prepared: Mapping[Key, Sequence[PreparedLease]]) -> _RequestsToRestore:
        found = _RequestsToRestore([], [], set())
        marked = dict.fromkeys([*self._queue])
        for key in marked | {key: None for key in self._errors if key.resource not in _CORE_RESOURCES}:
            if (obj := self._find(key)) is None or (key.resource == PODS.resource and key in self.ipam.ports_of):  # after a reconnection
                continue
            if (leases := prepared.get(key)) is not None:
                if leases:
                    found.uids.add(obj.metadata.uid)
                found.recorded.extend((key, obj, *lease) for lease in leases)
                continue
            view = self._new_view()
            outcome = collect_requests(partial(self.plugins.fan_out, obj=obj, view=view))
            if outcome is None:
                continue
            if obj.metadata.uid and (outcome.requests or isinstance(outcome.error, Stale)):
                found.uids.add(obj.metadata.uid)
            for request in outcome.requests:
                if key.resource not in _CORE_RESOURCES and (recorded := _as_recorded(request, obj, view)):
                    found.recorded.append((key, obj, recorded, None))
                elif not request.addresses or key not in marked:
                    continue
                elif request.recorded:
                    found.recorded.append((key, obj, request, None))
                else:
                    found.explicit.append((key, obj, request))
        return found

    def _unleased_ports(self, replica: Replica) -> list[Port]:
        """Returns our ports in the database that have no lease. Releases what was held for ports that are gone."""
        deleted = [port for port in self.claims.ports_without_object if not replica.by_key(RowKey(PORT_TABLE, port))]
        self.claims.release_ports_without_object(deleted)
        return [port for port in ports(replica, self.ipam.__contains__) if port.ours]

    def _hold(self, unleased: Iterable[Port]) -> None:
        for port in unleased:
            self.claims.hold_port_without_object(port.name, port.switch, port.addresses, port.mac, port.uid)

    def _restore_invalid_subnets(self) -> None:
        """Keeps the addresses of Subnets that are invalid now but were valid before this process began: their pods keep their addresses."""
        for key in [key for key in self._errors if key.resource == SUBNETS.resource and not self.ipam.cidr(key.name)]:
            subnet = self._find(key)
            if self.replica and subnet and (addresses := previous_addresses(self.replica, key.name, subnet.metadata.uid)):
                self._invalid_subnets.add(key.name)
                self.subnets.restore_invalid(addresses)

    def _created_at(self, key: Key) -> str:
        obj = self._find(key)
        return (obj.metadata.creation_timestamp or "") if obj else "gone"  # after all times

    def _report_refusal(self, contributor: Contributor, reason: str, message: str) -> None:
        self._report.add(contributor.object, reason, message, plugin=contributor.plugin)
        self._publisher.status_due(contributor.object)

    def _counters_changed(self, subnet_or_pool: str) -> None:
        if "/" not in subnet_or_pool:
            self._publisher.status_due(Key(SUBNETS.resource, "", subnet_or_pool))
        for contributor in self._store.pools.get(subnet_or_pool, ()):
            self._publisher.status_due(contributor.object)


def _as_recorded(request: AddressRequest, obj: Object, view: View) -> AddressRequest | None:
    """*request* for the addresses in the IP object of *obj*, if it has one.

    It may ask for others, but keeps these if that is refused. No port in the database need tell of them.
    """
    if request.recorded:
        return request if request.addresses else None
    ip = view.get(IPS, request.port) if view.watches(IPS) and not request.borrowed_from else None
    if ip is None or not ip.addresses or ip.metadata.annotations.get(OWNER_UID) != obj.metadata.uid:
        return None
    return replace(request, subnets=(ip.spec.subnet,), addresses=ip.addresses, mac=ip.spec.mac_address, recorded=True, families=())


keep_older_names(
    __name__,
    Ask="ovnloom.core.engine.address_requests.Ask",
    CollectedRequests="ovnloom.core.engine.address_requests.CollectedRequests",
)
