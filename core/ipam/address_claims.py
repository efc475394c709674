"""Which objects claim the addresses of which port. They are released when no object claims them any more: there is no other clean-up."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import structlog
from msgspec.structs import replace

from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.multimap import Multimap
from ovnloom.core.base.net import address as normal
from ovnloom.core.base.net import is_address
from ovnloom.core.desired.values import AddressLease, AddressPool, AddressRequest, SubnetAddresses
from ovnloom.core.ipam.allocator import Ipam
from ovnloom.core.ipam.mac import mac_number, mac_text
from ovnloom.core.ipam.refusals import main_refusal
from ovnloom.core.ipam.space import Holding
from ovnloom.core.ipam.swaps import find_swap
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.kinds import IPS, PODS
from ovnloom.core.kube.names import pod_or_vm_uid, pod_port
from ovnloom.core.kube.resource import Key, Object

log = structlog.get_logger()

# What an object can wait for, beside a certain address or MAC. For each address that is released, one of those that wait for ANY_ADDRESS is
# tried again, and all that wait for a FITTING_ADDRESS: they have further constraints.
ANY_ADDRESS, FITTING_ADDRESS = "", "each"

OWNER_UNKNOWN = CLUSTER_KEY  # the owner of a lease whose port is in the database, until an object asks for that port


class SubnetConflict(Invalid):
    """A Subnet would hand out addresses that other *subnets* hand out. If one excludes them, their blocks may overlap."""

    def __init__(self, wanted: SubnetAddresses, others: Mapping[str, str]) -> None:
        named = ", ".join(f"{name} ({blocks})" for name, blocks in others.items())
        message = f"subnet {wanted.name} ({wanted.cidr}) has addresses that subnet {named} hands out already; choose another block"
        super().__init__(message, reason="PoolOverlap")
        self.subnets = list(others)


class SubnetNotReady(Exception):
    """None of *subnets* (``SUBNET`` or ``SUBNET/POOL``) exists yet. The object is rendered again when one does."""

    def __init__(self, subnets: Sequence[str], refused: Sequence[str] = ()) -> None:
        why = "; ".join(refused) or "look at its conditions"
        named = (
            f"pool {pool} of Subnet {subnet}" if pool else f"Subnet {subnet}" for subnet, _, pool in (s.partition("/") for s in subnets)
        )
        message = f"{' or '.join(named)} has no addresses to give yet; {why}"
        super().__init__(message[:1].upper() + message[1:])
        self.subnets, self.refused = subnets, refused


class Refused(Invalid):
    """No Subnet can meet the request. *needed*: the Subnets or pools, each with what has to become free there first."""

    def __init__(self, main_refusal: Invalid, message: str, needed: Sequence[tuple[str, str]]) -> None:
        super().__init__(message, reason=main_refusal.reason)
        self.needed = needed


class AddressClaims:
    """Who claims which addresses, and who waits for some.

    Several objects can claim the lease of one port: a pod, and its IP object, which keeps the addresses while a StatefulSet replaces the
    pod.

    *mark* marks an object for rendering, *mark_readers* all that have read something (a ``ReadKey`` of ``View``). *counters_changed* is
    called with ``SUBNET`` or ``SUBNET/POOL`` when the number of its addresses in use has changed.
    """

    def __init__(
        self,
        ipam: Ipam,
        mark: Callable[[Key], None],
        mark_readers: Callable[[tuple[str, ...]], None],
        counters_changed: Callable[[str], None],
    ) -> None:
        self.ipam, self._mark, self._mark_readers, self._counters_changed = ipam, mark, mark_readers, counters_changed
        self._subnets: set[str] = set()
        self.refused: dict[str, str] = {}  # Subnets and pools that are not accepted, with the reason
        self._claims: Multimap[str, Key] = Multimap()  # port -> who claims its lease
        # ports in the database for which no object has asked yet -> the uid in their owner tag
        self.ports_without_object: dict[str, str] = {}
        self._unclaimed: dict[str, None] = {}  # ports that no object claims; released at the end of the step
        self._waiting_for: dict[tuple[str, str], dict[Key, None]] = defaultdict(dict)  # by Subnet or pool, and what is needed of it
        self._refused_requests: dict[Key, list[tuple[AddressRequest, Sequence[tuple[str, str]]]]] = {}  # by the object that waits

    def set_subnet(self, name: str, contributors: Mapping[Any, SubnetAddresses] | None) -> Invalid | None:
        """Sets the addresses of a Subnet as the first of *contributors* wants it, or removes them if there are none.

        Returns why that is refused, if it is. Nothing has changed then.
        """
        if contributors:
            wanted = next(iter(contributors.values()))
            try:
                if common := self.ipam.conflicting(wanted):
                    raise SubnetConflict(wanted, {name: self.ipam.cidr(name) for name in common})
                for lease in self.ipam.set_subnet(wanted):
                    log.warning("lease.outside_subnet", port=lease.port, subnet=name, address=lease.text)
            except Invalid as invalid:
                log.warning("subnet.refused", subnet=name, reason=str(invalid))
                return invalid
            self._subnets.add(name)
        elif name in self._subnets:
            self._subnets.discard(name)
            self.ipam.remove_subnet(name)
        self.retry_all(name)
        self._mark_readers(("addresses", name))
        self._mark_readers(("reserved", name))
        self._counters_changed(name)
        return None

    def set_pool(self, full_name: str, wanted: AddressPool | None) -> Invalid | None:
        """Sets or removes a pool, ``SUBNET/POOL``. Returns why that is refused, if it is. Nothing has changed then."""
        if wanted is None:
            self.ipam.remove_pool(full_name)
        else:
            try:
                self.ipam.set_pool(wanted)
            except Invalid as invalid:
                return invalid
        subnet = full_name.partition("/")[0]
        self.retry_all(subnet)
        self._mark_readers(("reserved", subnet))
        self._mark_readers(("in use", full_name))
        self._counters_changed(full_name)
        return None

    def retry_all(self, subnet: str) -> None:
        """Other addresses are free in *subnet* now: objects that wait for one are rendered again."""
        self._mark_readers(("free", subnet))
        for key in self.waiting_for(subnet):
            self._retry(key)

    def assign(
        self, key: Key, obj: Object, requests: Sequence[AddressRequest], *, complete: bool = True
    ) -> Sequence[tuple[AddressRequest, Invalid | SubnetNotReady]]:
        """Gives *obj* the addresses that it requests. Returns the optional requests that are refused, and why. For any other one it raises
        ``Invalid`` or ``SubnetNotReady``. *obj* then keeps what it has.

        *complete* false: it keeps its other addresses, too.
        """
        self._stop_waiting(key)
        former_ports = self.ipam.ports_of.get(key, ())
        ports, refusals = list[str](), list[tuple[AddressRequest, Invalid | SubnetNotReady]]()
        for request in requests:
            try:
                self._assign(key, obj, request)
                self._add_missing_families(key, request)
            except (Invalid, SubnetNotReady) as refusal:
                self._wait(key, request, refusal)
                if not request.optional:
                    self._set_ports(key, former_ports, (*ports, *(port for port in former_ports if port not in ports)))
                    raise
                refusals.append((request, refusal))
                if request.port not in former_ports:
                    continue
            ports.append(request.port)
        for port in former_ports:
            if port in ports:
                continue
            if not complete:
                ports.append(port)
                continue
            self._unclaim(key, port)
            if port in self._unclaimed:
                self.ipam.mark_unneeded(port)
        self._set_ports(key, former_ports, tuple(ports))
        return refusals

    def _set_ports(self, key: Key, before: tuple[str, ...], ports: tuple[str, ...]) -> None:
        """The leases that *key* claims are those of *ports* now. Readers of ``View.leases`` are rendered again."""
        if ports == before:
            return
        if ports:
            self.ipam.ports_of[key] = ports
        else:
            del self.ipam.ports_of[key]
        self._mark_readers(("leases", key.namespace, key.name))

    def restore(self, key: Key, obj: Object, request: AddressRequest) -> None:
        """As ``assign``, for addresses that *obj* has already. It raises nothing: what is wrong is reported when *obj* is rendered."""
        if request.port in self.ipam:
            return
        try:
            self._assign(key, obj, request)
            self.ipam.ports_of[key] = (*self.ipam.ports_of.get(key, ()), request.port)
            self._mark_readers(("leases", key.namespace, key.name))
        except (Invalid, SubnetNotReady) as reason:
            log.info("lease.not_adopted", object=str(key), port=request.port, reason=str(reason))

    def restore_prepared(self, key: Key, request: AddressRequest, holding: Holding) -> bool:
        """Restores a *holding* of ``recorded_holding`` if nothing else has its port or addresses, and returns whether it did.

        It marks no readers, and reports no changed counters.
        """
        if not self.ipam.enter(request.subnets[0], holding):
            return False
        self._claims.add(request.port, key)
        if request.node:
            self.ipam.set_node(request.port, request.node)
        self.ipam.ports_of[key] = (*self.ipam.ports_of.get(key, ()), request.port)
        return True

    def hold_port_without_object(self, port: str, subnet: str, addresses: Sequence[str], mac: str = "", uid: str = "") -> None:
        """*port* is in the database, but its owner is not known yet. Nobody else gets its addresses before
        ``release_ports_without_object``.

        If the object *uid* asks for the port, it keeps them and its *mac*.
        """
        v4, v6 = (next((a for a in addresses if (":" in a) is six), "") for six in (False, True))
        for known_mac, known_uid in dict.fromkeys([(mac, uid), ("", "")]):  # without the MAC if another port has it
            try:
                self._lease_added(self.ipam.restore(AddressLease(port, subnet, v4, v6, known_mac, OWNER_UNKNOWN, "")))
            except Invalid as reason:
                log.info("port.not_held", port=port, mac=known_mac, reason=str(reason))
            else:
                self.ports_without_object[port] = known_uid
                return

    def release_ports_without_object(self, ports: Iterable[str]) -> None:
        """These ports are no longer in the database, or are about to be deleted there."""
        for port in self.ports_without_object.keys() & set(ports):
            del self.ports_without_object[port]
            if port not in self._claims:
                self._release(port)

    def drop(self, key: Key) -> None:
        """*key* is gone and claims nothing any more."""
        self._stop_waiting(key)
        for port in self.ipam.ports_of.pop(key, ()):
            self._unclaim(key, port)

    def awaited_subnets(self, key: Key) -> tuple[str, ...]:
        """The Subnets and pools that *key* waits for an address of."""
        return tuple(name for request, _ in self._refused_requests.get(key, ()) for name in request.subnets)

    def waiting_for(self, subnet: str) -> tuple[Key, ...]:
        """The objects that wait for an address of *subnet*, or of a pool in it."""
        return tuple(
            key
            for key, waits in self._refused_requests.items()
            if any(subnet_or_pool.partition("/")[0] == subnet for request, _ in waits for subnet_or_pool in request.subnets)
        )

    def release_unclaimed(self, is_marked: Callable[[Key], bool]) -> None:
        """At the end of a step: releases what no object claims, unless its IP object is still to be rendered (*is_marked*)."""
        for port in list(self._unclaimed):
            if is_marked(Key(IPS.resource, "", port)):
                continue
            del self._unclaimed[port]
            if port not in self._claims:
                self._release(port)

    def _assign(self, key: Key, obj: Object, request: AddressRequest) -> None:
        uid = pod_or_vm_uid(obj.metadata) if key.resource == PODS.resource else obj.metadata.uid
        lease = self.ipam.lease(request.port)
        if lease and obj.metadata.uid and self.ports_without_object.get(request.port) == obj.metadata.uid:
            # An earlier leader committed this port for the same object. What it published may arrive only now, so nothing may change.
            lease = self.ipam.restore(replace(lease, owner=key, uid=uid, provider=request.provider))
            self._lease_added(lease)
        elif lease and lease.uid != uid and not self._inherit(key, uid, request, lease):
            self._release(request.port)
            lease = None
        if lease is None:
            self._lease_added(self._allocate(key, uid, request))
        elif not request.recorded and lease.uid == uid and not self.ipam.fits(request):  # its author wants something else now
            self._change(key, uid, request, lease)
        self._claims.add(request.port, key)
        if request.node:
            self.ipam.set_node(request.port, request.node)
        if request.kept_in:
            self.ipam.kept_ports.add(request.port, request.kept_in)
        self._unclaimed.pop(request.port, None)
        self.ports_without_object.pop(request.port, None)

    def _inherit(self, key: Key, uid: str, request: AddressRequest, lease: AddressLease) -> bool:
        """Passes on the *lease* of another object with the same port, if *request* is sticky and fits. Returns whether the lease stays."""
        if request.port in self._claims and _names_collide(request, key, lease):
            message = f"port {request.port} belongs to {lease.owner}; one of the two needs another name"
            addresses = [(lease.subnet, address) for address in lease.addresses]
            raise Refused(Invalid(message, reason="PortNameConflict"), message, addresses)
        if not request.sticky:
            return False
        if not request.recorded:
            self._change(key, uid, request, lease)
            return True
        if not self.ipam.has_from(request.port, request.subnets) or not set(request.addresses) <= set(lease.addresses):
            return False
        if key.resource != IPS.resource or not lease.uid:  # the object that had it no longer needs it
            self.ipam.release(request.port)
            self._lease_added(self.ipam.restore(replace(lease, owner=key, uid=uid, provider=request.provider)))
        return True

    def _change(self, key: Key, uid: str, request: AddressRequest, lease: AddressLease) -> None:
        """The port has *lease*, of the same object or of one that had its name before. It keeps of that what fits *request*."""
        try:
            changed = self._allocate(key, uid, request)
        except Refused as refusal:
            if refusal.reason == "AddressConflict" and lease.uid == uid and self._swap(request, lease):
                return
            held = tuple(normal(text).version for text in lease.addresses)
            if request.families or refusal.reason != "NoAvailableAddress" or lease.uid == uid:
                raise
            # a family that the Subnet got since, and of which nothing is free for it: it starts as it did before
            changed = self._allocate(key, uid, replace(request, families=held))
        self._lease_added(changed)
        if replace(changed, owner=lease.owner, uid=lease.uid) != lease:
            self._lease_ended(lease)

    def _swap(self, request: AddressRequest, lease: AddressLease) -> bool:
        """Meets *request* together with those of the objects that hold its addresses, if they wait for others. Returns whether it did."""
        swapped = find_swap(self.ipam, lease, request, self._waiting_request)
        for changed in swapped:
            self._release(changed.port)  # which renders those that wait again
        for changed in swapped:
            self._lease_added(self.ipam.restore(changed))
        return bool(swapped)

    def _waiting_request(self, lease: AddressLease) -> AddressRequest | None:
        """Returns the refused request of the owner of *lease* for that port. Pods never change their addresses while they run."""
        if lease.owner.resource in (PODS.resource, IPS.resource):
            return None
        refused = (request for request, _ in self._refused_requests.get(lease.owner, ()))
        return next((request for request in refused if request.port == lease.port), None)

    def _add_missing_families(self, key: Key, request: AddressRequest) -> None:
        """Of a recorded request: the port keeps what it has, and gets an address of each further family that is asked for.

        ``restore`` does not do this: others may have recorded the addresses that are still free then.
        """
        lease = self.ipam.lease(request.port) if request.recorded and request.families else None
        if lease and not {*request.families} <= {normal(text).version for text in lease.addresses}:
            self._lease_added(self._allocate(key, lease.uid, replace(request, addresses=(), mac="", recorded=False)))

    def _allocate(self, key: Key, uid: str, request: AddressRequest) -> AddressLease:
        known = [name for name in request.subnets if self.ipam.has(name)]
        if not known:
            raise SubnetNotReady(request.subnets, [self.refused[name] for name in request.subnets if name in self.refused])
        refusals: dict[str, Invalid] = {}
        if len(known) > 1 and request.port in self.ipam:  # what it has comes first
            known.sort(key=lambda subnet_or_pool: not self.ipam.has_from(request.port, [subnet_or_pool]))
        for subnet_or_pool in known:
            try:
                return self.ipam.allocate(request, subnet_or_pool, key, uid)
            except Invalid as invalid:
                refusals[subnet_or_pool] = invalid
        refusal = main_refusal(refusals, request, self.ipam.cidr)
        where = f"{request.field}: " if request.field and (request.addresses or request.mac) else ""
        needed = [
            (subnet_or_pool if need == ANY_ADDRESS else subnet_or_pool.partition("/")[0], need)
            for subnet_or_pool, invalid in refusals.items()
            for need in _needed(request, invalid.reason)
        ]
        raise Refused(refusal, f"{where}{refusal}", needed)

    def _lease_added(self, lease: AddressLease | None) -> None:
        if lease:
            self._mark_lease_readers(lease)
            self._usage_changed(self.ipam.given_by(lease), lease.subnet, 1)

    def _release(self, port: str) -> None:
        if lease := self.ipam.release(port):
            self._lease_ended(lease)

    def _lease_ended(self, lease: AddressLease) -> None:
        """The addresses of *lease* are free now: objects that wait for them are rendered again."""
        self._mark_lease_readers(lease)
        given_by = self.ipam.given_by(lease)
        self._usage_changed(given_by, lease.subnet, 0)
        self._mark_readers(("free", lease.subnet))
        if not self._refused_requests:
            return
        freed = (FITTING_ADDRESS, lease.mac, *lease.addresses)
        retried = [key for need in freed for key in self._waiting_for.get((lease.subnet, need), ())]
        retried += [next(iter(waiting)) for subnet_or_pool in given_by if (waiting := self._waiting_for.get((subnet_or_pool, ANY_ADDRESS)))]
        for key in retried:
            self._retry(key)

    def _mark_lease_readers(self, lease: AddressLease) -> None:
        self._mark_readers(("lease", lease.port))
        for held in lease.addresses:
            self._mark_readers(("holder", lease.subnet, held))

    def _usage_changed(self, given_by: set[str], subnet: str, threshold: int) -> None:
        """Readers of "in use" are rendered again only for the first and the last lease of a Subnet, and for each in a pool."""
        if self.ipam.count(subnet) == threshold:
            self._mark_readers(("in use", subnet))
        self._counters_changed(subnet)
        for subnet_or_pool in given_by:
            if subnet_or_pool != subnet:
                self._mark_readers(("in use", subnet_or_pool))
                self._counters_changed(subnet_or_pool)

    def _unclaim(self, key: Key, port: str) -> None:
        self._claims.discard(port, key)
        if key.resource == IPS.resource:
            self.ipam.kept_ports.discard(port)
        if (others := self._claims.of(port)) and (lease := self.ipam.lease(port)) and lease.owner == key:
            self.ipam.set_owner(port, next(iter(others)))
        if port not in self._claims:
            self._unclaimed[port] = None

    def _retry(self, key: Key) -> None:
        self._stop_waiting(key)
        self._mark(key)

    def _wait(self, key: Key, request: AddressRequest, refusal: Invalid | SubnetNotReady) -> None:
        """*key* is rendered again when *request*, which was refused, may be met."""
        needed = refusal.needed if isinstance(refusal, Refused) else ()
        self._refused_requests.setdefault(key, []).append((request, needed))
        for need in needed:
            self._waiting_for[need][key] = None

    def _stop_waiting(self, key: Key) -> None:
        for _, needed in self._refused_requests.pop(key, ()):
            for need in needed:
                self._waiting_for[need].pop(key, None)
                if not self._waiting_for[need]:
                    del self._waiting_for[need]


def _names_collide(request: AddressRequest, key: Key, lease: AddressLease) -> bool:
    """Whether the port of *request* is named after *key* and after the owner of *lease*: two kinds of objects, a pod and a virtual machine,
    or pods in different networks. An IP object belongs to another object.
    """
    other = lease.owner
    if key.resource == other.resource == PODS.resource:
        return request.provider != lease.provider or _is_port_of_vm(request, key) != _is_port_of_vm(request, other)
    return key.resource != other.resource and IPS.resource not in (key.resource, other.resource)


def _is_port_of_vm(request: AddressRequest, pod: Key) -> bool:
    """Whether the port of *pod* has the name of a virtual machine."""
    return request.port != pod_port(pod.namespace, pod.name, request.provider)


def _needed(request: AddressRequest, reason: str) -> Iterable[str]:
    """What has to become free before a request that was refused for *reason* can be served. Nothing, if no released lease can help."""
    match reason:
        case "AddressConflict":
            return {str(normal(text)) for text in request.addresses if is_address(text)}
        case "MacConflict":
            return (mac_text(mac_number(request.mac)),)
        case "AddressOutOfRange" | "InvalidFamily" | "NoSubnet":
            return ()
        case _:  # all are held, or OVN has no room for more ports
            return (FITTING_ADDRESS if request.addresses or request.mac else ANY_ADDRESS,)
