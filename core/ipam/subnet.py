"""The leases of one Subnet: addresses of both families, MACs, and pools. A refused request changes nothing."""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import chain
from typing import NamedTuple

from ovnloom.core.base import net
from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.multimap import Multimap
from ovnloom.core.ipam import sized_pools
from ovnloom.core.ipam.mac import mac_text
from ovnloom.core.ipam.ranges import Ranges, of_entries
from ovnloom.core.ipam.space import DEFAULT_POOL, Holding, Space
from ovnloom.core.kube.kinds import IPS
from ovnloom.core.kube.resource import Key

VERSIONS = (4, 6)
RANDOM_MAC = -2
NO_MAC = -1


class Layout(NamedTuple):
    """The networks, gateways and excluded addresses of a Subnet, parsed. Without networks it hands out MACs only.

    *reserved* says of excluded addresses that nobody may ask for what they are. *retiring* is as in ``SubnetAddresses``.
    """

    networks: tuple[net.Network, ...]
    gateways: Mapping[int, int]  # by IP version
    excluded: Mapping[int, Ranges]
    reserved: Mapping[net.Address, str] = {}
    retiring: str = ""

    @property
    def all_networks(self) -> tuple[net.Network, ...]:
        """The current networks, and the retiring ones."""
        return (*self.networks, *_retiring_networks(self.retiring))

    def may_hold(self, version: int, number: int) -> bool:
        """Returns whether a port may have this address. Where a current network is inside a retiring one, the current one decides."""
        for network in self.all_networks:
            if network.version == version and network.first <= number <= network.last:
                return network.usable[0] <= number <= network.usable[1]
        return False

    def handed_out(self, version: int) -> Ranges:
        """The addresses that are handed out to ports that ask for any."""
        usable = Ranges(network.usable for network in self.networks if network.version == version)
        return usable - self.excluded[version] if usable.count else usable

    def conflicts(self, other: Layout) -> bool:
        """Whether there is an address that both hand out, or that one of them keeps in a retiring network."""
        return any((self._claimed(version) & other._claimed(version)).count for version in VERSIONS)

    def _claimed(self, version: int) -> Ranges:
        retiring = [network.usable for network in _retiring_networks(self.retiring) if network.version == version]
        return Ranges([*self.handed_out(version), *retiring]) if retiring else self.handed_out(version)


@lru_cache(256)
def _retiring_networks(spelled: str) -> tuple[net.Network, ...]:
    return tuple(sorted(net.gateways_by_block(spelled), key=lambda network: network.prefix))


def read_layout(name: str, cidr: str, gateway: str, exclude: Sequence[str], reserved: Mapping[str, str] = {}) -> Layout:
    """Parses the fields of a Subnet. What cannot be parsed of *exclude* and *reserved* excludes nothing: ``validate`` of the plugin refuses
    it.

    Raises Invalid (``InvalidCidr``, ``InvalidGateway``) if *cidr* or *gateway* cannot be read.
    """
    try:
        networks = net.networks(cidr) if cidr else ()
    except ValueError as error:
        raise Invalid(f"subnet {name}: cidrBlock: {error}", reason="InvalidCidr") from None
    gateways = {}
    for part in gateway.split(",") if gateway else ():
        try:
            address = net.address(part)
        except ValueError as error:
            raise Invalid(f"subnet {name}: gateway: {error}", reason="InvalidGateway") from None
        gateways[address.version] = address.value
    if len(networks) == 2 and len(gateways) != 2:
        raise Invalid(f"subnet {name}: gateway {gateway!r} must name one address of each family of {cidr}", reason="InvalidGateway")
    known = {net.address(text): what for text, what in reserved.items() if net.is_address(text)}
    return Layout(networks, gateways, of_entries((*exclude, *reserved), lenient=True), known)


class AddressConstraints(NamedTuple):
    """What a port may get. *numbers*: exactly these addresses, by IP version. *versions*: the families; empty: all that the Subnet has.
    *skip*: not these addresses. *mac* is a number, ``RANDOM_MAC`` or ``NO_MAC``. *recorded*, *lends* and *borrowed_from* are as in an
    ``AddressRequest``. *namespace* is that of who asks, whose refusals name no object outside it.
    """

    numbers: Mapping[int, int] = {}
    versions: tuple[int, ...] = ()
    pool: str = DEFAULT_POOL
    skip: Mapping[int, Collection[int]] = {}
    mac: int = RANDOM_MAC
    recorded: bool = False
    lends: bool = False
    borrowed_from: str = ""
    namespace: str = ""

    def holder(self, holding: Holding) -> str:
        """Returns who has *holding*, as far as the one who asks may know."""
        namespace = holding.owner.namespace
        if holding.owner.resource == IPS.resource:  # a reservation or a stopped machine, whose port is <name>.<namespace>
            namespace = holding.port.removesuffix(f".{holding.provider}").rpartition(".")[2]
        return str(holding.owner) if self.namespace in ("", namespace) else "an object outside this Namespace"


class SubnetLeases:
    """The addresses and leases of one Subnet. *new_mac* makes a random MAC; it is called until it returns one that no port has.

    No port gets a MAC of *router_macs*, which the caller keeps current. *overlapping* are Subnets whose block overlaps this one's: each
    hands out what the other one excludes. An address that is held there is not handed out here.
    """

    def __init__(self, name: str, layout: Layout, new_mac: Callable[[], int], router_macs: set[int] | None = None) -> None:
        self.name = name
        self.vpc = ""
        self.max_ports = 0  # 0: as many as there are addresses
        self.overlapping: list[SubnetLeases] = []
        self.layout = layout
        self.ports: dict[str, Holding] = {}
        self.macs: dict[int, Holding] = {}
        self.router_macs = router_macs if router_macs is not None else set()
        self.spaces: dict[int, Space] = {}
        self.pools: dict[str, dict[int, Ranges]] = {}
        self.only_for: dict[str, tuple[str, ...]] = {}  # by pool: the Namespaces that it is for, if it is not for all
        self._pools_for: Multimap[str, str] = Multimap()  # the same by Namespace
        self.lending_ports: set[str] = set()  # ports whose addresses another port may have as well
        self._new_mac = new_mac
        self._make_spaces()

    def _make_spaces(self) -> None:
        old = self.spaces
        self.spaces = {}
        for network in self.layout.networks:
            version = network.version
            space = Space(network, self.layout.gateways.get(version, -1), self.layout.excluded[version])
            if version in old and old[version].same_layout(space):
                self.spaces[version] = old[version]
                continue
            self.spaces[version] = space
            if version in old:
                space.take_over(holding for number in old[version].held for holding in old[version].holders(number))
            space.set_pools({name: ranges[version] for name, ranges in self.pools.items()})

    def set_layout(self, layout: Layout) -> list[Holding]:
        """Changes the layout. Ports lose addresses that are not in it; returns what these ports had before. The order of release is
        forgotten, unless nothing changed.

        Raises Invalid (``InvalidCidr``) if a subnet with addresses is to have none.
        """
        if layout == self.layout:
            return []
        if self.layout.networks and not layout.networks:
            raise Invalid(f"subnet {self.name}: cidrBlock cannot be taken away; make a new subnet instead", reason="InvalidCidr")
        lost: dict[str, Holding] = {}
        versions = {network.version for network in layout.networks}
        for version, space in self.spaces.items():
            for number in list(space.held):
                if version in versions and layout.may_hold(version, number):
                    continue
                for holding in space.holders(number):
                    lost.setdefault(holding.port, _copy(holding))
                    space.drop(holding)
        for port in lost:
            if (left := self.ports[port]).v4 < 0 and left.v6 < 0:
                self.release(port)
        self.layout = layout
        self._make_spaces()
        return list(lost.values())

    def set_pool(self, name: str, entries: Iterable[str], only_for: tuple[str, ...] | None = None) -> None:
        """Creates or changes a named pool. It takes its addresses out of the default pool. *only_for* is as of an ``AddressPool``.

        Raises Invalid (``InvalidAddress``, ``PoolOverlap``).
        """
        try:
            ranges = of_entries(entries)
        except ValueError as error:
            raise Invalid(f"pool {name} of subnet {self.name}: ips: {error}", reason="InvalidAddress") from None
        for other, theirs in self.pools.items():
            if other != name and any((ranges[version] & theirs[version]).count for version in VERSIONS):
                raise Invalid(
                    f"pool {name} of subnet {self.name} shares addresses with pool {other}; take them out of one", reason="PoolOverlap"
                )
        self._set_only_for(name, only_for)
        if self.pools.get(name) == ranges:
            return
        self.pools[name] = ranges
        self._set_pools(forget=(name, DEFAULT_POOL))

    def remove_pool(self, name: str) -> None:
        """Gives a pool's addresses back to the default pool. Nothing happens if there is no such pool."""
        self._set_only_for(name, None)
        if self.pools.pop(name, None) is not None:
            self._set_pools(forget=())

    def _set_only_for(self, pool: str, namespaces: tuple[str, ...] | None) -> None:
        for namespace in self.only_for.pop(pool, ()):
            self._pools_for.discard(namespace, pool)
        if namespaces is not None:
            self.only_for[pool] = namespaces
            for namespace in namespaces:
                self._pools_for.add(namespace, pool)

    def reserved_as(self, version: int, number: int, namespace: str = "") -> str:
        """What an address is that nobody may ask for, or no pod of *namespace*, as the end of a message; empty: it is for all."""
        if number == self.layout.gateways.get(version):
            return f"the gateway of subnet {self.name}"
        if what := self.layout.reserved.get(net.Address(version, number)):
            return what
        if not self.only_for or version not in self.spaces:  # as nearly always
            return ""
        pool = self.spaces[version].pool_of(number)
        if (only_for := self.only_for.get(pool)) == ():
            return f"kept for {pool}"
        if not namespace or namespace in (only_for or ()):
            return ""
        if only_for:
            return f"of pool {pool}, which is for other Namespaces"
        own = next(iter(self._pools_for.of(namespace)), "")
        return f"not in pool {own}, of which the pods of Namespace {namespace} get their addresses" if own else ""

    def overlap(self, entries: Iterable[str], name: str) -> bool:
        """Whether a pool has any of the addresses *entries*."""
        ranges, theirs = of_entries(entries, lenient=True), self.pools.get(name)
        return theirs is not None and any((ranges[version] & theirs[version]).count for version in VERSIONS)

    def in_pool(self, name: str, holding: Holding) -> bool:
        """Whether all addresses of *holding* are in a pool. False if there is none of that name."""
        held = [(version, number) for version in VERSIONS if (number := holding.number(version)) >= 0]
        return name in self.pools and all(number in self.pools[name][version] for version, number in held)

    def pool_addresses(
        self, pool: str, count: int, before: Sequence[str], avoid: Iterable[str], in_ip_objects: Collection[str]
    ) -> dict[int, list[int]]:
        """*count* addresses of each family for *pool*, by IP version. See ``View.pool_addresses``."""
        had, in_use, avoided = _by_version(before), _by_version(in_ip_objects), None
        chosen = {
            version: sized_pools.addresses_to_keep(space, pool, count, had[version], in_use[version])
            for version, space in self.spaces.items()
        }
        for version, space in self.spaces.items():
            if len(chosen[version]) < count:
                avoided = avoided or of_entries(avoid, lenient=True)
                elsewhere = _Unavailable((), self._overlapping_spaces(version))
                skip = sized_pools.AnyOf(chosen[version], in_use[version], avoided[version], elsewhere)
                chosen[version] += sized_pools.free_addresses(space, count - len(chosen[version]), skip)
        return chosen

    def _set_pools(self, forget: Collection[str]) -> None:
        for version, space in self.spaces.items():
            space.set_pools({name: ranges[version] for name, ranges in self.pools.items()}, forget)

    def allocate(self, port: str, owner: Key, uid: str, constraints: AddressConstraints) -> Holding:
        """Gives *port* addresses and a MAC within *constraints*. It keeps those that it has and that satisfy them.

        Raises Invalid: ``AddressOutOfRange``, ``AddressConflict``, ``NoAvailableAddress``, ``MacConflict``, ``InvalidFamily``.
        """
        if constraints.numbers and constraints.versions and set(constraints.numbers) != set(constraints.versions):
            raise Invalid(f"the addresses asked for are not of the families asked for in subnet {self.name}", reason="InvalidFamily")
        current = self.ports.get(port)
        plan = self._addresses(port, current, constraints)
        mac = self._mac(port, current, constraints)
        holding = current or Holding(port, owner, uid)
        for version, number in plan.items():
            if number != holding.number(version):
                self.spaces[version].drop(holding)
                self.spaces[version].take(number, holding, is_next=version not in constraints.numbers)
        if mac != holding.mac:
            self._drop_mac(holding)
            holding.mac = mac
            self.macs.setdefault(mac, holding)
        self.ports[port] = holding
        (self.lending_ports.add if constraints.lends else self.lending_ports.discard)(port)
        return holding

    def keep_only(self, holding: Holding, versions: Collection[int]) -> None:
        """Takes the addresses of other families back; of none if *versions* is empty."""
        for version, space in self.spaces.items():
            if versions and version not in versions:
                space.drop(holding)

    def unfit(self, holding: Holding, constraints: AddressConstraints) -> dict[int, set[int]]:
        """The addresses of *holding* that a new object under the name of its port does not get as well, by IP version: they are of another
        pool than the one asked for, lent by a port that is not asked any more, or reserved by now.
        """
        return {
            version: {number}
            for version, space in self.spaces.items()
            if (number := holding.number(version)) >= 0
            and version not in constraints.numbers
            and (space.pool_of(number) != constraints.pool or space.held[number] is not holding or self.reserved_as(version, number))
        }

    def is_retiring(self, holding: Holding, version: int) -> bool:
        """Returns whether *holding* has an address of this family in a block that the Subnet is leaving."""
        number = holding.number(version)
        return number >= 0 and not self.spaces[version].usable(number)

    def own_mac(self, holding: Holding) -> int:
        """The MAC of *holding*, of whatever Subnet, if it can have it here; else ``RANDOM_MAC``."""
        free = holding.mac >= 0 and holding.mac not in self.router_macs and self.macs.get(holding.mac, holding) is holding
        return holding.mac if free else RANDOM_MAC

    def _may_share(self, holding: Holding, port: str, constraints: AddressConstraints) -> bool:
        """Whether *port* may have what *holding* has. Of recorded leases only those that lend are found with another's addresses."""
        if holding.port in (port, constraints.borrowed_from):
            return True
        return constraints.recorded and (constraints.lends or holding.port in self.lending_ports)

    def _addresses(self, port: str, current: Holding | None, constraints: AddressConstraints) -> dict[int, int]:
        for version in constraints.versions or constraints.numbers:
            if self.spaces and version not in self.spaces:
                if version in constraints.numbers:
                    raise Invalid(f"subnet {self.name} has no IPv{version} addresses", reason="AddressOutOfRange")
                has = " and ".join(f"IPv{served}" for served in self.spaces)
                message = f"requested ip family IPv{version} does not match subnet {self.name} protocol {has}"  # as Kube-OVN says it
                raise Invalid(f"{message}; ask for another, or name another subnet", reason="InvalidFamily")
        plan = {}
        for version, number in constraints.numbers.items():
            self._check_address(port, version, number, constraints)
            plan[version] = number
        for version in constraints.versions or self.spaces:
            if version in plan or version not in self.spaces:
                continue
            held = current.number(version) if current else -1
            skip = constraints.skip.get(version, ())
            if held >= 0 and held not in skip and self.spaces[version].usable(held):
                continue
            free = self.spaces[version].next(
                constraints.pool, _Unavailable(skip, self._overlapping_spaces(version)) if self.overlapping else skip
            )
            if free is None:
                where = f"pool {constraints.pool} of subnet {self.name}" if constraints.pool else f"subnet {self.name}"
                raise Invalid(f"{where} has no free IPv{version} address; make it larger or use another", reason="NoAvailableAddress")
            plan[version] = free
        return plan

    def _check_address(self, port: str, version: int, number: int, constraints: AddressConstraints) -> None:
        space = self.spaces.get(version)
        if not space or not self.layout.may_hold(version, number):
            cidr = ",".join(map(str, self.layout.networks)) or "none"
            message = f"{net.text(version, number)} is not an address of subnet {self.name} ({cidr}); choose one inside it"
            raise Invalid(message, reason="AddressOutOfRange")
        if not constraints.recorded and (what := self.reserved_as(version, number)):
            raise Invalid(f"{net.text(version, number)} is {what}; choose another address", reason="AddressConflict")
        for holding in chain(space.holders(number), *(other.holders(number) for other in self._overlapping_spaces(version))):
            if not self._may_share(holding, port, constraints):
                holder = constraints.holder(holding)
                message = f"{net.text(version, number)} of subnet {self.name} is held by {holder}; choose another address"
                raise Invalid(message, reason="AddressConflict")

    def _overlapping_spaces(self, version: int) -> list[Space]:
        return [other.spaces[version] for other in self.overlapping if version in other.spaces]

    def _mac(self, port: str, current: Holding | None, constraints: AddressConstraints) -> int:
        mac = constraints.mac
        if mac == NO_MAC and self.spaces:
            return current.mac if current else NO_MAC
        if mac < 0:
            if (
                current
                and current.mac >= 0
                and self.macs.get(current.mac, current) is current
                and not any(current.number(version) in numbers for version, numbers in constraints.skip.items())
            ):
                return current.mac
            while (new_mac := self._new_mac()) in self.macs or new_mac in self.router_macs:
                pass
            return new_mac
        holder = self.macs.get(mac)
        if mac in self.router_macs:
            raise Invalid(
                f"MAC {mac_text(mac)} belongs to a router port, as the gateway of subnet {self.name} is one; choose another",
                reason="MacConflict",
            )
        if holder and not self._may_share(holder, port, constraints):
            message = f"MAC {mac_text(mac)} is held by {constraints.holder(holder)} in subnet {self.name}; choose another"
            raise Invalid(message, reason="MacConflict")
        return mac

    def check_available(self, port: str, constraints: AddressConstraints) -> None:
        """Raises Invalid, as ``allocate`` does, unless *port* can have exactly these addresses."""
        for version, number in constraints.numbers.items():
            self._check_address(port, version, number, constraints)
        if constraints.mac >= 0:
            self._mac(port, None, constraints)

    def is_vacant(self, holding: Holding) -> bool:
        """Returns whether the addresses of *holding* are of this Subnet alone, and nobody has them or its MAC."""
        if self.overlapping or holding.mac in self.macs or holding.mac in self.router_macs:
            return False
        for version, number in ((4, holding.v4), (6, holding.v6)):
            space = self.spaces.get(version)
            if number >= 0 and (space is None or number in space.held or not space.usable(number)):
                return False
        return True

    def restore(self, holding: Holding) -> None:
        """Enters a holding that ``release`` returned or ``check_available`` allows. The port must hold nothing."""
        for version in VERSIONS:
            if (number := holding.number(version)) >= 0:
                self.spaces[version].take(number, holding)
        if holding.mac >= 0:
            self.macs.setdefault(holding.mac, holding)
        self.ports[holding.port] = holding

    def _drop_mac(self, holding: Holding) -> None:
        if self.macs.get(holding.mac) is holding:
            del self.macs[holding.mac]
        holding.mac = NO_MAC

    def release(self, port: str) -> Holding | None:
        """Ends the lease of *port*. Returns what it had; None if there was no lease."""
        holding = self.ports.pop(port, None)
        if not holding:
            return None
        self.lending_ports.discard(port)
        before = _copy(holding)
        for space in self.spaces.values():
            space.drop(holding)
        self._drop_mac(holding)
        return before


class _Unavailable:
    """Addresses that are not handed out: *skip*, and those that are held in *spaces*."""

    def __init__(self, skip: Container[int], spaces: list[Space]) -> None:
        self._skip, self._spaces = skip, spaces

    def __contains__(self, number: object) -> bool:
        return number in self._skip or any(number in space.held for space in self._spaces)


def _by_version(addresses: Iterable[str]) -> dict[int, dict[int, None]]:
    """The numbers of *addresses*, in their order. What is none is left out."""
    numbers: dict[int, dict[int, None]] = {version: {} for version in VERSIONS}
    for address in map(net.address, filter(net.is_address, addresses)):
        numbers[address.version][address.value] = None
    return numbers


def _copy(holding: Holding) -> Holding:
    return Holding(holding.port, holding.owner, holding.uid, holding.v4, holding.v6, holding.mac, holding.provider)
