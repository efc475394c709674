"""For a plugin that translates external addresses on a router: rows that keep inner addresses off the wire when a translation goes.

The router then forgets its connections, and takes what their pods still send for traffic that the Vpc routes without NAT. Nothing in such a
packet tells the two apart. So the external switch drops what a former target sends with its own address, for a few seconds. It goes on
for longer with sources that are not routed without NAT there.

Nodes hear of a change at different moments, so a target's node may send replies by the Vpc's routes while the gateway node translates the
requests. The router's other external ports drop these for as long as the translation exists.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from hashlib import sha256
from typing import NamedTuple

from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.values import Row, SetElement, Tombstone
from ovnloom.core.kube.kinds import VPCS
from ovnloom.core.ovn.keys import RowKey, Value
from ovnloom.core.reading.view import View
from ovnloom.sdk.internal.ovn.reserved import reserve_priority

__all__ = ["ExternalPort", "Guard", "external_ports"]

_SECONDS = 5.0  # for all nodes to hear of a change
_NOT_ROUTED_SECONDS = {"tcp": 1000.0, "udp": 60.0}  # Linux repeats a segment for 15 minutes, and an overloaded node hears late
_PRIORITY = reserve_priority("ACL", 31510, "inner addresses that NAT has missed")


class ExternalPort(NamedTuple):
    """The port *name* by which the switch of the external *subnet* reaches a router."""

    subnet: str
    name: str

    def not_routed(self, family: int) -> Row:
        """The address set of the sources that open no connections with their own addresses here. The plugin ``nat`` owns and fills it."""
        return _address_set("not_routed", self.name, family)


def external_ports(vpc: str, view: View, cluster: ClusterConfig) -> list[ExternalPort]:
    """Those of *vpc*, in each external Subnet in which its router has an address."""
    found = view.get(VPCS, vpc)
    names = dict.fromkeys((cluster.external_subnet, *found.spec.extra_external_subnets)) if found else ()
    pairs = {name: view.vpc_ports(vpc, name) for name in names}
    return [ExternalPort(name, peer) for name, (port, peer) in pairs.items() if (lease := view.lease(port)) and lease.subnet == name]


class Guard(NamedTuple):
    """For the translations that *plugin* makes in the external *subnet*. After a change their replies may stray to any of *ports*."""

    plugin: str
    subnet: str
    ports: Collection[ExternalPort]

    def after(self, front: str, targets: Collection[str], protocol: str = "", port: int = 0) -> Iterator[Tombstone]:
        """Return these while the external address or socket *front* leads to the addresses *targets*, or to their *port*."""
        match = f"{protocol}.src == {port}" if protocol else ""
        for rows, elements in self._drops(self.ports, targets, match):
            yield Tombstone(front, _SECONDS, rows, elements)
        for transport, seconds in _NOT_ROUTED_SECONDS.items():
            if protocol in ("", transport):
                for rows, elements in self._drops(self._own, targets, match or transport, not_routed=True):
                    yield Tombstone(front, seconds, rows, elements)

    def elsewhere(self, view: View, targets: Collection[str], protocol: str = "", port: int = 0) -> Iterator[Row | SetElement]:
        """Return these beside policies that send all replies of *targets*, or of their *port*, to the Subnet."""
        subnets = {other: view.applied_subnet(other.subnet) for other in self.ports if other.subnet != self.subnet}
        for other, subnet in subnets.items():
            if subnet is None or subnet.on_router:  # pods of an interconnected Subnet talk to the targets without NAT
                continue
            families = {block.version for block in subnet.blocks}  # there is a set ``not_routed`` for each
            sources = [target for target in targets if (6 if ":" in target else 4) in families]
            for rows, elements in self._drops([other], sources, f"{protocol}.src == {port}" if protocol else "", not_routed=True):
                yield from rows
                yield from elements

    def always(self, target: str) -> Iterator[Row | SetElement]:
        """For an address whose every packet is translated. NAT skips what connection tracking finds invalid, such as a late reset."""
        for rows, elements in self._drops(self._own, [target], ""):
            yield from rows
            yield from elements

    @property
    def _own(self) -> list[ExternalPort]:
        return [port for port in self.ports if port.subnet == self.subnet]

    def _drops(
        self, ports: Iterable[ExternalPort], sources: Collection[str], match: str, *, not_routed: bool = False
    ) -> Iterator[tuple[tuple[Row, Row], tuple[SetElement, ...]]]:
        """The *sources* are in an address set, so that many changes share one ACL."""
        for port in ports:
            for family in (4, 6):
                if addresses := sorted({source for source in sources if (":" in source) == (family == 6)}):
                    members = _address_set("untranslated", f"{self.plugin} {port.name} {match} {not_routed}", family)
                    sets = (members, port.not_routed(family)) if not_routed else (members,)
                    terms = (f'inport == "{port.name}"', *(f"ip{family}.src == ${one.key.key}" for one in sets), match)
                    columns: dict[str, Value] = {"direction": "from-lport", "priority": _PRIORITY, "action": "drop"}
                    columns["match"] = " && ".join(filter(None, terms))
                    acl = Row("ACL", columns, RowKey("Logical_Switch", port.subnet).column("acls"))
                    yield (members, acl), tuple(SetElement(members.key, "addresses", address) for address in addresses)


def _address_set(word: str, identity: str, family: int) -> Row:
    """OVN allows no ``-`` in the name."""
    return Row("Address_Set", {"name": f"{word}.{sha256(identity.encode()).hexdigest()[:12]}_v{family}"})
