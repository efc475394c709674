"""The leases of all Subnets: which port has which addresses. Pure and synchronous.

A refused request changes nothing. An address has one holder, unless that one lends it: then both have it. The module ``subnet`` has the
leases of one Subnet, ``free`` the order in which free addresses are handed out.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from random import Random

from ovnloom.core.base import net
from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.multimap import Multimap
from ovnloom.core.base.net import Blocks
from ovnloom.core.desired.values import AddressLease, AddressPool, AddressRequest, SubnetAddresses
from ovnloom.core.ipam.addresses_on_nodes import AddressesOnNodes
from ovnloom.core.ipam.kept_ports import KeptPorts
from ovnloom.core.ipam.mac import mac_number, mac_text, random_mac
from ovnloom.core.ipam.ranges import Ranges
from ovnloom.core.ipam.space import Holding, Space
from ovnloom.core.ipam.subnet import NO_MAC, RANDOM_MAC, VERSIONS, AddressConstraints, Layout, SubnetLeases, read_layout
from ovnloom.core.kube.names import in_ovn
from ovnloom.core.kube.resource import Key


@dataclass(frozen=True, slots=True)
class AddressUsage:
    """How many addresses of a Subnet, or of a pool in it, are held (``using``) and free (``available``). ``view.usage`` returns it.

    ``v4_using_ranges``, ``v4_available_ranges`` and the same of ``v6`` say which: ``10.0.0.2-10.0.0.9,10.0.0.12``. These texts are made
    when read, from the leases as they are then. That takes as long as there are leases.
    """

    v4_using: int
    v4_available: int
    v6_using: int
    v6_available: int
    _spaces: dict[int, Space] = field(repr=False, compare=False)
    _pool: str | None = field(default=None, repr=False, compare=False)

    def status_fields(self, using: str, available: str, using_ranges: str, available_ranges: str) -> dict[str, object]:
        """For the hook ``status``: these fields, each for both families: ``using`` becomes ``v4using`` and ``v6using``."""
        return {
            f"v4{using}": self.v4_using,
            f"v4{available}": self.v4_available,
            f"v4{using_ranges}": self.v4_using_ranges,
            f"v4{available_ranges}": self.v4_available_ranges,
            f"v6{using}": self.v6_using,
            f"v6{available}": self.v6_available,
            f"v6{using_ranges}": self.v6_using_ranges,
            f"v6{available_ranges}": self.v6_available_ranges,
        }

    def _using(self, version: int) -> str:
        return self._spaces[version].held_ranges(self._pool).text(version) if version in self._spaces else ""

    def _available(self, version: int) -> str:
        return self._spaces[version].free_ranges(self._pool).text(version) if version in self._spaces else ""

    @property
    def v4_using_ranges(self) -> str:
        return self._using(4)

    @property
    def v4_available_ranges(self) -> str:
        return self._available(4)

    @property
    def v6_using_ranges(self) -> str:
        return self._using(6)

    @property
    def v6_available_ranges(self) -> str:
        return self._available(6)


class Ipam:
    """All Subnets and leases. *random* makes the MACs; tests pass a seeded one."""

    def __init__(self, random: Random | None = None) -> None:
        self._random = random or Random()
        self._subnets: dict[str, SubnetLeases] = {}
        self._blocks: dict[str, Blocks] = defaultdict(Blocks)  # by Vpc: many may have the same
        self._subnet_of_port: dict[str, SubnetLeases] = {}
        self._router_macs: set[int] = set()
        self._router_ports_by_mac: Multimap[int, str] = Multimap()
        self._mac_by_router_port: dict[str, int] = {}
        self._pod_addresses = AddressesOnNodes()
        self.kept_ports = KeptPorts()
        self.ports_of: dict[Key, tuple[str, ...]] = {}  # object -> the ports whose leases it claims; see ``AddressClaims``

    def set_subnet(self, wanted: SubnetAddresses) -> list[AddressLease]:
        """Creates a Subnet, or changes it. Returns the leases with an address that is no longer in it, as they were before. They lose that
        address, and a lease ends with its last one.

        The gateway is never handed out, whether it is excluded or not. Addresses that are excluded later stay with their holders. Entries
        of *wanted.exclude* that cannot be parsed exclude nothing.

        Raises Invalid (``InvalidCidr``, ``InvalidGateway``), and changes nothing, if *wanted* is not valid.
        """
        layout, lost = _layout_of(wanted), list[AddressLease]()
        if subnet := self._subnets.get(wanted.name):
            before = subnet.layout
            lost = [self._lease(subnet, holding) for holding in subnet.set_layout(layout)]
            self._detach(subnet, before)
        else:
            subnet = self._subnets[wanted.name] = SubnetLeases(wanted.name, layout, lambda: random_mac(self._random), self._router_macs)
        subnet.vpc, subnet.max_ports, subnet.overlapping = wanted.vpc, wanted.most, self._overlapping(wanted, layout)
        for other in subnet.overlapping:
            other.overlapping.append(subnet)
        self._blocks[wanted.vpc].add(wanted.name, layout.all_networks)
        for lease in lost:
            if lease.port not in subnet.ports:
                del self._subnet_of_port[lease.port]
                self._pod_addresses.remove(lease.port)
        return lost

    def remove_subnet(self, name: str) -> None:
        """Forgets a Subnet and the leases in it. Nothing happens if there is none."""
        subnet = self._subnets.pop(name, None)
        if subnet:
            self._detach(subnet, subnet.layout)
        for port in subnet.ports if subnet else ():
            del self._subnet_of_port[port]
            self._pod_addresses.remove(port)

    def conflicting(self, wanted: SubnetAddresses) -> list[str]:
        """Other Subnets that hand out an address of *wanted*, too. Subnets of different Vpcs may have the same addresses.

        Raises Invalid as ``set_subnet`` does.
        """
        layout = _layout_of(wanted)
        return [other.name for other in self._overlapping(wanted, layout) if layout.conflicts(other.layout)]

    def set_pool(self, pool: AddressPool) -> None:
        """Creates a pool inside a Subnet, or changes it. Nobody loses an address by that.

        Raises Invalid (``NoSubnet``, ``InvalidAddress``, ``PoolOverlap``), and changes nothing.
        """
        self._subnet(pool.subnet).set_pool(pool.name, pool.addresses, pool.only_for)

    def pool_addresses(
        self, full_name: str, count: int, before: Sequence[str], avoid: Iterable[str], in_ip_objects: Collection[str]
    ) -> list[list[str]]:
        """*count* addresses of each family for the pool *full_name*, ``SUBNET/POOL``, IPv4 first. See ``View.pool_addresses``."""
        name, _, pool = full_name.partition("/")
        subnet = self._subnets.get(name)
        numbers = subnet.pool_addresses(pool, count, before, avoid, in_ip_objects) if subnet else {}
        return [[net.text(version, number) for number in numbers[version]] for version in sorted(numbers)]

    def overlap(self, pool: AddressPool, other: str) -> bool:
        """Whether *other* (``SUBNET/POOL``) has addresses of *pool*."""
        name, _, known = other.partition("/")
        subnet = self._subnets.get(name)
        return subnet is not None and subnet.overlap(pool.addresses, known)

    def remove_pool(self, full_name: str) -> None:
        """The addresses of a pool, ``SUBNET/POOL``, are for everybody again. Nothing happens if there is none."""
        name, _, pool = full_name.partition("/")
        if subnet := self._subnets.get(name):
            subnet.remove_pool(pool)

    def given_by(self, lease: AddressLease) -> set[str]:
        """What hands out the addresses of *lease*: its Subnet, or pools in that (``SUBNET/POOL``)."""
        subnet = self._subnets.get(lease.subnet)
        if not subnet or not subnet.pools:
            return {lease.subnet}
        pools = {
            subnet.spaces[version].pool_of(number) for version, number in map(net.address, lease.addresses) if version in subnet.spaces
        }
        return {f"{lease.subnet}/{pool}" if pool else lease.subnet for pool in pools}

    def ranges(self, full_name: str) -> Mapping[int, Ranges] | None:
        """The addresses of a pool by IP version; None if there is none."""
        name, _, pool = full_name.partition("/")
        subnet = self._subnets.get(name)
        return subnet.pools.get(pool) if subnet else None

    def has(self, subnet_or_pool: str) -> bool:
        """Whether there is such a Subnet, or such a pool."""
        name, _, pool = subnet_or_pool.partition("/")
        subnet = self._subnets.get(name)
        return subnet is not None and (not pool or pool in subnet.pools)

    def _overlapping(self, wanted: SubnetAddresses, layout: Layout) -> list[SubnetLeases]:
        """Those of another Vpc do not count, if both name one."""
        vpcs = [wanted.vpc, ""] if wanted.vpc else [*self._blocks]
        names: list[str] = []
        for vpc in vpcs:
            if vpc in self._blocks:
                names += self._blocks[vpc].overlapping(layout.all_networks)
        return [self._subnets[name] for name in names if name != wanted.name]

    def _detach(self, subnet: SubnetLeases, layout: Layout) -> None:
        """Removes *subnet*, which had this *layout*, from those that others overlap with."""
        self._blocks[subnet.vpc].remove(subnet.name, layout.all_networks)
        for other in subnet.overlapping:
            other.overlapping.remove(subnet)
        subnet.overlapping = []

    def allocate(self, request: AddressRequest, subnet_or_pool: str, owner: Key, uid: str) -> AddressLease:
        """Gives *request.port* an address of each family of *subnet_or_pool* (``SUBNET`` or ``SUBNET/POOL``), the ones asked for or the
        next free ones; if the request is *recorded*, just the ones it names.

        The same object (*owner*, *uid*) asking again keeps what it has, unless it asks for something else. If the request is sticky, a new
        object with the same port inherits those addresses that still fit its request. Otherwise the port's addresses are released first.

        Raises Invalid, and changes nothing: ``NoSubnet``, ``InvalidAddress``, ``InvalidMac``, ``AddressOutOfRange``,
        ``AddressConflict``, ``MacConflict``, ``NoAvailableAddress``, ``NoRoom``.
        """
        name, _, pool = subnet_or_pool.partition("/")
        subnet = self._subnet(name)
        constraints = _constraints(request)._replace(pool=pool, namespace=owner.namespace)
        current_subnet = self._subnet_of_port.get(request.port)
        if current_subnet is None:
            return self._grant_to_new_port(subnet, request, owner, uid, constraints)
        held = current_subnet.ports[request.port]
        if (held.owner, held.uid) == (owner, uid):
            satisfied = _satisfied(held, current_subnet, constraints)
            if satisfied and self.has_from(request.port, request.subnets):
                return self._grant(current_subnet, request, owner, uid, None if held.mac >= 0 else constraints)
            if _is_from(held, current_subnet, subnet_or_pool):
                return self._grant(current_subnet, request, owner, uid, None if satisfied and held.mac >= 0 else constraints)
        elif request.sticky:
            if constraints.mac == RANDOM_MAC:
                constraints = constraints._replace(mac=subnet.own_mac(held))
            if current_subnet is subnet:
                return self._grant(subnet, request, owner, uid, constraints._replace(skip=subnet.unfit(held, constraints)))
        released = current_subnet.release(request.port)
        try:
            return self._grant(subnet, request, owner, uid, constraints)
        except Invalid:
            if released:
                current_subnet.restore(released)
            raise

    def restore(self, lease: AddressLease) -> AddressLease:
        """Enters a lease that existed before. Its addresses may be excluded ones, or the gateway.

        Raises Invalid, and changes nothing: ``NoSubnet``, ``InvalidAddress``, ``InvalidMac``, ``AddressOutOfRange`` if it
        does not fit its Subnet; ``AddressConflict``, ``MacConflict`` if another port has what it names.
        """
        subnet = self._subnet(lease.subnet)
        before = self._subnet_of_port.get(lease.port)
        held = before.ports[lease.port] if before else None
        constraints = _constraints(AddressRequest(lease.port, (lease.subnet,), lease.addresses, lease.mac, recorded=True))
        if not constraints.numbers and subnet.spaces:
            raise Invalid(f"the lease of port {lease.port} names no address", reason="InvalidAddress")
        constraints = constraints._replace(mac=NO_MAC if constraints.mac == RANDOM_MAC else constraints.mac)
        subnet.check_available(lease.port, constraints)
        if before and held:
            before.release(lease.port)
        restored = Holding(
            lease.port,
            lease.owner,
            lease.uid,
            constraints.numbers.get(4, -1),
            constraints.numbers.get(6, -1),
            constraints.mac,
            lease.provider,
        )
        subnet.restore(restored)
        self._subnet_of_port[lease.port] = subnet
        return self._lease(subnet, restored)

    def enter(self, name: str, holding: Holding) -> bool:
        """Enters *holding* in the Subnet *name* if it fits and shares nothing with another port. Returns whether it did."""
        subnet = self._subnets.get(name)
        if subnet is None or holding.port in self._subnet_of_port or not subnet.is_vacant(holding):
            return False
        subnet.restore(holding)
        self._subnet_of_port[holding.port] = subnet
        return True

    def release(self, port: str) -> AddressLease | None:
        """Ends the lease of *port*. Returns what it was; None if there was none."""
        subnet = self._subnet_of_port.pop(port, None)
        held = subnet.release(port) if subnet else None
        self._pod_addresses.remove(port)
        return self._lease(subnet, held) if subnet and held else None

    def has_from(self, port: str, subnets: Iterable[str]) -> bool:
        """Whether what *port* has could have been handed out by one of *subnets*, or of the pools among them."""
        subnet = self._subnet_of_port.get(port)
        return subnet is not None and any(_is_from(subnet.ports[port], subnet, subnet_or_pool) for subnet_or_pool in subnets)

    def fits(self, request: AddressRequest) -> bool:
        """Whether what *request.port* has is what is asked for. False if that cannot be read."""
        subnet = self._subnet_of_port.get(request.port)
        try:
            return (
                subnet is not None
                and _satisfied(subnet.ports[request.port], subnet, _constraints(request))
                and self.has_from(request.port, request.subnets)
            )
        except Invalid:
            return False

    def mark_unneeded(self, port: str) -> None:
        """The object that has the lease of *port* exists, but no longer needs it. The lease has no uid until it is released or another
        object takes it over. Nothing happens if there is none.
        """
        if subnet := self._subnet_of_port.get(port):
            subnet.ports[port].uid = ""

    def set_node(self, port: str, node: str) -> None:
        """The port is on *node*, where others that ask for it get none of its addresses."""
        self._pod_addresses.add(node, self._subnet_of_port[port].ports[port])

    def set_owner(self, port: str, owner: Key) -> None:
        """The owner of the lease of *port* was deleted, and *owner* claims it, too."""
        self._subnet_of_port[port].ports[port].owner = owner

    def __contains__(self, port: str) -> bool:
        """Whether *port* holds anything."""
        return port in self._subnet_of_port

    def lease(self, port: str) -> AddressLease | None:
        subnet = self._subnet_of_port.get(port)
        return self._lease(subnet, subnet.ports[port]) if subnet else None

    def leases(self, subnet_or_pool: str) -> Iterator[AddressLease]:
        """All leases of *subnet_or_pool*, ``SUBNET`` or ``SUBNET/POOL``; none if there is no such thing."""
        name, _, pool = subnet_or_pool.partition("/")
        subnet = self._subnets.get(name)
        held = subnet.ports.values() if subnet else ()
        return (self._lease(subnet, holding) for holding in held if subnet and (not pool or subnet.in_pool(pool, holding)))

    def subnets(self) -> Iterable[str]:
        """The names of all Subnets."""
        return self._subnets.keys()

    def count(self, subnet: str) -> int:
        """How many leases there are of *subnet*; 0 if there is none of that name."""
        leases = self._subnets.get(subnet)
        return len(leases.ports) if leases else 0

    def cidr(self, subnet_or_pool: str) -> str:
        """The CIDR blocks of a Subnet, with a comma between; empty if it has none."""
        subnet = self._subnets.get(subnet_or_pool.partition("/")[0])
        return ",".join(map(str, subnet.layout.networks)) if subnet else ""

    def retiring(self, subnet: str) -> str:
        """Returns the blocks that a Subnet is leaving, as ``SubnetAddresses.retiring`` has them."""
        return self._subnets[subnet].layout.retiring if subnet in self._subnets else ""

    def vpc(self, subnet: str) -> str:
        """The Vpc of a Subnet; empty if there is none, or nobody said."""
        return self._subnets[subnet].vpc if subnet in self._subnets else ""

    def gateway(self, subnet: str) -> str:
        """The gateway of a Subnet, ``v4``, ``v6`` or ``v4,v6``; empty if it has none."""
        gateways = self._subnets[subnet].layout.gateways if subnet in self._subnets else {}
        return ",".join(net.text(version, number) for version, number in sorted(gateways.items()))

    def holder(self, subnet: str, address: str) -> AddressLease | None:
        """Who holds *address* in *subnet*; None if nobody does, or it is no address."""
        return next(iter(self.holders(subnet, address)), None)

    def holders(self, subnet: str, address: str) -> list[AddressLease]:
        """All holders of *address*: more than one, if the first lends it."""
        leases = self._subnets.get(subnet)
        if not leases or not net.is_address(address):
            return []
        version, number = net.address(address)
        space = leases.spaces.get(version)
        return [self._lease(leases, held) for held in space.holders(number)] if space else []

    def reserved_as(self, subnet: str, address: str, namespace: str = "") -> str:
        """See ``View.reserved_as``."""
        leases = self._subnets.get(subnet)
        return leases.reserved_as(*net.address(address), namespace) if leases and net.is_address(address) else ""

    def usage(self, subnet_or_pool: str) -> AddressUsage | None:
        """The counters of *subnet_or_pool*, ``SUBNET`` or ``SUBNET/POOL``; None if there is no such thing.

        Those of a Subnet are O(1) but for the texts.
        """
        if not self.has(subnet_or_pool):
            return None
        name, _, pool = subnet_or_pool.partition("/")
        spaces = self._subnets[name].spaces
        counters = {
            version: (space.held_ranges(pool).count, space.pools[pool].free) if pool else (len(space.held), space.available())
            for version, space in spaces.items()
        }
        return AddressUsage(*counters.get(4, (0, 0)), *counters.get(6, (0, 0)), spaces, pool or None)

    def reserve_mac(self, mac: str, port: str = "") -> None:
        """Keeps a MAC from being handed out, because the router port *port* has it. That port has no other MAC any more.

        Raises Invalid (``InvalidMac``) if it is none.
        """
        number = _read_mac(mac)
        if port:
            self.free_mac(port)
            self._mac_by_router_port[port] = number
        self._router_ports_by_mac.add(number, port)
        self._router_macs.add(number)

    def free_mac(self, port: str) -> None:
        """The router port *port* is gone. Nothing happens if it had no MAC."""
        number = self._mac_by_router_port.pop(port, -1)
        self._router_ports_by_mac.discard(number, port)
        if number not in self._router_ports_by_mac:
            self._router_macs.discard(number)

    def _subnet(self, name: str) -> SubnetLeases:
        if name not in self._subnets:
            raise Invalid(f"subnet {name} does not exist or is not valid; create or correct it, or choose another", reason="NoSubnet")
        return self._subnets[name]

    def _grant_to_new_port(
        self, subnet: SubnetLeases, request: AddressRequest, owner: Key, uid: str, constraints: AddressConstraints
    ) -> AddressLease:
        """Prefers addresses that no other Pod of the node has."""
        if subnet.max_ports and not request.recorded and len(subnet.ports) >= subnet.max_ports:
            limit = "OVN has no room for more with tunnels of type vxlan"
            message = f"subnet {subnet.name} has {subnet.max_ports} ports, and {limit}; use another subnet"
            raise Invalid(message, reason="NoRoom")
        if request.node and not request.addresses:
            try:
                used_on_node = self._pod_addresses.on(request.node)
                return self._grant(subnet, request, owner, uid, constraints._replace(skip=used_on_node))
            except Invalid as invalid:
                if invalid.reason != "NoAvailableAddress":
                    raise
        return self._grant(subnet, request, owner, uid, constraints)

    def _grant(
        self, subnet: SubnetLeases, request: AddressRequest, owner: Key, uid: str, constraints: AddressConstraints | None
    ) -> AddressLease:
        """The port of *request* gets what *constraints* ask for, or keeps what it has (``None``)."""
        port = request.port
        held = subnet.allocate(port, owner, uid, constraints) if constraints else subnet.ports[port]
        if constraints:
            subnet.keep_only(held, constraints.versions)
        held.owner, held.uid, held.provider = owner, uid, request.provider
        self._subnet_of_port[port] = subnet
        return self._lease(subnet, held)

    @staticmethod
    def _lease(subnet: SubnetLeases, held: Holding) -> AddressLease:
        v4, v6, mac = _spelled(held.v4, held.v6, held.mac)
        return AddressLease(held.port, subnet.name, v4, v6, mac, held.owner, held.uid, held.provider)


def recorded_holding(request: AddressRequest, owner: Key, uid: str) -> Holding | None:
    """Returns what a *request* for recorded addresses would get. Returns None if that depends on the state of the IPAM."""
    is_shared = request.lends or request.borrowed_from or request.kept_in
    if not request.recorded or is_shared or len(request.subnets) != 1 or not request.addresses or not request.mac:
        return None
    try:
        numbers, mac = _read_addresses(request.addresses), _read_mac(request.mac)
    except Invalid:
        return None
    return Holding(request.port, owner, uid, numbers.get(4, -1), numbers.get(6, -1), mac, request.provider)


@lru_cache(maxsize=8)  # each plugin asks for the lease of the pod that is rendered
def _spelled(v4: int, v6: int, mac: int) -> tuple[str, str, str]:
    """Addresses and MAC as text. A negative number is none."""
    return net.text(4, v4) if v4 >= 0 else "", net.text(6, v6) if v6 >= 0 else "", mac_text(mac) if mac >= 0 else ""


def _layout_of(wanted: SubnetAddresses) -> Layout:
    excluded = (*wanted.exclude, *(part for part in wanted.gateway.split(",") if part))
    former_gateways = dict.fromkeys(net.gateways_by_block(wanted.retiring).values(), f"a gateway of subnet {wanted.name}")
    layout = read_layout(wanted.name, wanted.cidr, wanted.gateway, excluded, {**wanted.reserved, **former_gateways})
    for network in layout.networks:
        gateway = layout.gateways.get(network.version)
        if gateway is not None and not network.hosts[0] <= gateway <= network.hosts[1]:
            spelled = net.text(network.version, gateway)
            raise Invalid(
                f"subnet {wanted.name}: gateway {spelled} is not an address that a router may have in {network}; choose one inside it",
                reason="InvalidGateway",
            )
    return layout._replace(retiring=wanted.retiring)


def _is_from(held: Holding, subnet: SubnetLeases, subnet_or_pool: str) -> bool:
    """Whether *held* of *subnet* could have been handed out by *subnet_or_pool*."""
    name, _, pool = subnet_or_pool.partition("/")
    return name == subnet.name and (not pool or subnet.in_pool(pool, held))


def _satisfied(held: Holding, subnet: SubnetLeases, constraints: AddressConstraints) -> bool:
    """Whether *held* has what is asked for: no family less, none more, and no address of a retiring block unless it is named."""
    return (
        constraints.mac in (RANDOM_MAC, held.mac)
        and all(held.number(version) == number for version, number in constraints.numbers.items())
        and all((held.number(version) >= 0) is (version in (constraints.versions or subnet.spaces)) for version in VERSIONS)
        and not any(subnet.is_retiring(held, version) for version in VERSIONS if version not in constraints.numbers)
    )


def _read_mac(mac: str) -> int:
    try:
        number = mac_number(mac)
    except ValueError as error:
        raise Invalid(str(error), reason="InvalidMac") from None
    if number == 0 or number >> 40 & 1:
        raise Invalid(
            f"{mac} is a group or zero MAC address; choose one of a single interface, such as 02:00:00:00:00:01", reason="InvalidMac"
        )
    return number


def _read_addresses(spelled: Iterable[str]) -> dict[int, int]:
    numbers: dict[int, int] = {}
    for part in spelled:
        try:
            address = net.address(part)
        except ValueError as error:
            raise Invalid(f"{error}; write it like 10.0.0.5 or fd00::5", reason="InvalidAddress") from None
        if address.version in numbers:
            raise Invalid(f"{part} is a second IPv{address.version} address; ask for one of a family", reason="InvalidAddress")
        numbers[address.version] = address.value
    return numbers


def _constraints(request: AddressRequest) -> AddressConstraints:
    numbers = _read_addresses(request.addresses)
    versions = tuple(numbers) if request.recorded else request.families
    mac = _read_mac(request.mac) if request.mac else RANDOM_MAC if in_ovn(request.provider) else NO_MAC
    return AddressConstraints(
        numbers, versions, mac=mac, recorded=request.recorded, lends=request.lends, borrowed_from=request.borrowed_from
    )


__all__ = ["AddressUsage", "Ipam"]
