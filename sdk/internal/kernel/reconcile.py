"""Links, addresses, routes, rules and sysctls: reads them, and writes what differs."""

from __future__ import annotations

import struct
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cached_property
from typing import Self

from ovnloom.core.desired.host import Address, Link, Sysctl
from ovnloom.core.desired.pod_network import PodRoute
from ovnloom.sdk.internal.kernel import routes, rules, settings
from ovnloom.sdk.internal.kernel import rtnetlink as rt
from ovnloom.sdk.internal.kernel.routes import HeldRoute
from ovnloom.sdk.internal.kernel.rtnetlink import CREATE, REPLACE, Device, Message, Netlink, u32
from ovnloom.sdk.internal.kernel.rules import RoutingRule
from ovnloom.sdk.internal.kernel.values import Links, address_bytes, address_text, family_of, prefix_length

PROTOCOL, POD_NETWORK_PROTOCOL = 111, 112  # of routes and rules: those of the node and of CNI ADD; those of the hook pod_network
_ADDRESS_HEADER = struct.Struct("=BBBBI")  # struct ifaddrmsg: family, prefix length, flags, scope, index
_ADDRESS, _LOCAL, _NODAD = 1, 2, 0x02
_NEIGHBOUR_HEADER = struct.Struct("=B3xIH2x")  # struct ndmsg: family, index, state
_DESTINATION, _MAC, _STALE = 1, 2, 0x04
_UP, _NOARP = 0x1, 0x80


class Kernel:
    """One pass over the network namespace of the calling thread, as a ``with`` block. Blocking.

    It owns the routes and rules with *protocol* (ip-route(8); the agent has 111 and 112), or all of the routing *table* if there is one.
    A change that the kernel refuses stops no other. The block then raises ``OSError`` at its end, unless it has called ``take_errors``.
    ``written`` names what was changed.
    """

    def __init__(self, protocol: int, table: int = 0) -> None:
        self._protocol, self._table = protocol, table
        self._errors: dict[OSError, Collection[str]] = {}
        self.netlink, self.written = Netlink(), list[str]()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *details: object) -> None:
        self.netlink.__exit__(None, None, None)
        if self._errors and kind is None:
            raise next(iter(self._errors))

    @cached_property
    def links(self) -> Links:
        return Links()

    @property
    def devices(self) -> Mapping[str, Device]:
        """By name, as the pass found them."""
        return self.links.by_name

    @contextmanager
    def attempt(self, subject: str, keys: Collection[str] = ()) -> Iterator[None]:
        """Records the writes and the error of a block under *subject*. That is the key of a value, unless there are *keys*."""
        before = self.netlink.writes
        try:
            yield
        except (OSError, ValueError, struct.error) as error:
            reason = getattr(error, "strerror", "") or error
            self._errors[OSError(getattr(error, "errno", 0) or 0, f"{subject}: {reason}")] = keys or (subject,)
        if self.netlink.writes > before:
            self.written.append(subject)

    def take_errors(self) -> dict[str, Collection[str]]:
        """The message of each refused change, with the keys of its values."""
        errors, self._errors = self._errors, {}
        return {str(error.strerror): keys for error, keys in errors.items()}

    def add_link(self, name: str, kind: str) -> None:
        """Raises ``OSError`` at once, for instance if the kernel has no devices of this *kind*."""
        parts = (rt.IFLA_IFNAME, name.encode() + b"\0"), (rt.IFLA_LINKINFO, rt.attribute(rt.KIND, kind.encode()))
        self.netlink.write(rt.NEW_LINK, Message(bytes(16), parts), CREATE)
        self.written.append(f"link {name}")
        self.links = Links()

    def delete_link(self, name: str) -> None:
        """One that does not exist is no error."""
        with self.attempt(f"link {name}"):
            self.netlink.delete(rt.DELETE_LINK, Message(bytes(16), ((rt.IFLA_IFNAME, name.encode() + b"\0"),)))

    def set_link(self, link: Link, *, group: int = 0, no_arp: bool = False) -> None:
        """Empty fields of *link* stay as they are."""
        with self.attempt(link.key):
            index, held = self.links.index(link.name), self.devices[link.name]
            numbers = (rt.IFLA_MTU, link.mtu, held.mtu), (rt.IFLA_GROUP, group, held.group)
            parts = [(kind, u32(wanted)) for kind, wanted, present in numbers if wanted not in (0, present)]
            if link.mac.lower() not in ("", held.mac):
                parts.append((rt.IFLA_ADDRESS, bytes.fromhex(link.mac.replace(":", ""))))
            if parts or link.up != held.up or (no_arp and held.arp):
                header = struct.pack("=4x3I", index, _UP * link.up | _NOARP * no_arp, _UP | _NOARP * no_arp)
                self.netlink.write(rt.NEW_LINK, Message(header, tuple(parts)))
            if link.checksum is not None and settings.checksum(link.name) not in (None, link.checksum):
                settings.set_checksum(link.name, link.checksum)
                self.netlink.writes += 1

    def set_sysctl(self, sysctl: Sysctl) -> None:
        """Where forwarding is turned on, routes from router advertisements stay."""
        with self.attempt(sysctl.key):
            if settings.read_sysctl(sysctl.path) != " ".join(sysctl.value.split()):
                settings.write_sysctl(sysctl.path, sysctl.value)
                self.netlink.writes += 1

    def addresses(self, *, only_global: bool = False) -> list[Address]:
        """Those of all devices."""
        held = []
        for message in self.netlink.dump(rt.GET_ADDRESS, bytes(_ADDRESS_HEADER.size)):
            _, length, _, scope, index = _ADDRESS_HEADER.unpack(message.header)
            if index in self.links.names and not (only_global and scope):
                held.append(Address(self.links.names[index], f"{address_text(message.get(_LOCAL) or message.get(_ADDRESS))}/{length}"))
        return held

    def set_addresses(self, wanted: Collection[Address], owned: Collection[Address] = (), *, scope: int = 0) -> list[Address]:
        """Removes those of *owned* that are not wanted. Returns those that it has added."""
        held = before = set(self.addresses())
        if obsolete := held.intersection(owned).difference(wanted):
            for address in set(wanted) - held:  # first, because a device loses its routes with its last address
                with self.attempt(address.key), suppress(OSError):
                    self.netlink.write(rt.NEW_ADDRESS, self._address(address, scope), CREATE)
            for address in obsolete:
                with self.attempt(address.key):
                    self.netlink.delete(rt.DELETE_ADDRESS, self._address(address, scope))
            held = set(self.addresses())  # the kernel removes other addresses of a block with the first one
        added = [address for address in wanted if address in held and address not in before]
        for address in (address for address in wanted if address not in held):
            with self.attempt(address.key):
                self.netlink.write(rt.NEW_ADDRESS, self._address(address, scope), CREATE)
                added.append(address)
        return added

    def copy_neighbour(self, link: str, known: str, new: str) -> None:
        """Enters the MAC of the neighbour *known* for the address *new*, which the kernel uses at once and verifies after some seconds.

        Nothing happens if it knows no MAC of the first, or has an entry for the second.
        """
        header = _NEIGHBOUR_HEADER.pack(family_of(new), self.links.index(link), _STALE)
        for message in self.netlink.dump(rt.GET_NEIGHBOUR, _NEIGHBOUR_HEADER.pack(family_of(known), 0, 0)):
            _, index, _ = _NEIGHBOUR_HEADER.unpack(message.header)
            if index == self.links.index(link) and message.get(_DESTINATION) == address_bytes(known) and message.get(_MAC):
                entry = Message(header, ((_DESTINATION, address_bytes(new)), (_MAC, message.get(_MAC))))
                with suppress(FileExistsError):
                    self.netlink.write(rt.NEW_NEIGHBOUR, entry, CREATE | rt.EXCLUSIVE)

    def routes(self) -> list[HeldRoute]:
        """Those of all owners and tables, except the kernel's local table."""
        return list(routes.read(self.netlink, self.links))

    def add_routes(self, wanted: Mapping[str, PodRoute]) -> None:
        """Each replaces the route to its destination. Errors are named by the keys of *wanted*."""
        # a gateway may need a route itself
        for key, route in sorted(wanted.items(), key=lambda item: any(hop.gateway for hop in item[1].hops)):
            with self.attempt(key):
                message = routes.encode(route, self.links, self._protocol, lock_mtu=self._protocol == POD_NETWORK_PROTOCOL)
                self.netlink.write(rt.NEW_ROUTE, message, CREATE | REPLACE)

    def set_routes(self, wanted: Mapping[str, PodRoute], held: Collection[HeldRoute]) -> None:
        """As ``add_routes`` for those that differ from *held*, the result of ``routes``. Removes the owner's others."""
        by_key = defaultdict(list)
        for one in held:
            by_key[one.route.key if one.default_metric else ""].append(one)
        differing = {}
        for key, route in wanted.items():
            rivals = by_key.pop(route.key, [])
            if [(one.route, self._owns(one.route, one.protocol)) for one in rivals] != [(route, True)]:
                differing[key] = route
                with self.attempt(key):
                    for one in rivals[1:]:
                        self.netlink.delete(rt.DELETE_ROUTE, one.message)
        self.add_routes(differing)
        for one in (one for others in by_key.values() for one in others if self._owns(one.route, one.protocol)):
            with self.attempt(one.route.key):
                self.netlink.delete(rt.DELETE_ROUTE, one.message)

    def set_rules(self, wanted: Mapping[RoutingRule, str]) -> None:
        """Removes the owner's other rules. Errors are named by the values of *wanted*."""
        held, before = self._rules(), None
        # The kernel deletes the first rule that has all that the request names. That may be one with more matches, which is added again.
        while (obsolete := held.keys() - wanted.keys()) and held != before:
            for rule in obsolete:
                with self.attempt(rule.key):
                    self.netlink.delete(rules.DELETE_RULE, held[rule])
            before, held = held, self._rules()
        for rule in sorted(wanted.keys() - held.keys(), key=lambda rule: rule.key):
            with self.attempt(wanted[rule]):
                self.netlink.write(rules.NEW_RULE, rules.encode(rule, self._protocol), CREATE)

    def _rules(self) -> dict[RoutingRule, Message]:
        return {rule: message for rule, protocol, message in rules.read(self.netlink) if self._owns(rule, protocol)}

    def _owns(self, value: PodRoute | RoutingRule, protocol: int) -> bool:
        return value.table == self._table if self._table else protocol == self._protocol

    def _address(self, address: Address, scope: int) -> Message:
        text = address.address
        header = _ADDRESS_HEADER.pack(family_of(text), prefix_length(text), _NODAD * (":" in text), scope, self.links.index(address.link))
        return Message(header, ((_LOCAL, address_bytes(text)), (_ADDRESS, address_bytes(text))))
