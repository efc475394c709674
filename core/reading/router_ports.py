"""The part of ``View`` that names the ports of routers.

A router's port is called ``ROUTER-OTHER``, and its peer on a switch ``OTHER-ROUTER``. Names may contain dashes, so Vpc ``a-b`` with ``c``
and Vpc ``a`` with ``b-c`` want the same ones. A port that exists keeps its name, and the newcomer's gets a suffix. If neither exists yet,
the older object gets the plain name.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, cast

from ovnloom.core.ipam.ports import PORT_TABLE, ROUTER_PORT_TABLE, router_and_peer
from ovnloom.core.kube import names
from ovnloom.core.kube.kinds import IPS, SUBNETS, VPCS
from ovnloom.core.kube.resource import Object, older_first
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.schema import OWNER_TAG
from ovnloom.core.reading.objects import ObjectReads

if TYPE_CHECKING:
    from ovnloom.core.kube.kinds import Subnet
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.ovn.rows import ReplicaRow

ROUTER_PORT_INDEX, SWITCH_PORT_INDEX = "router port", "switch port"  # of Subnets; the plugin that defines Vpcs gives them these, too


class RouterPortReads(ObjectReads):
    _replica: Replica | None

    def subnet_ports(self, subnet: Subnet) -> tuple[str, str]:
        """The names of the two ports between the switch of *subnet* and its router: the router's port, and the switch's.

        Subnet ``c`` in Vpc ``a-b`` and Subnet ``b-c`` in Vpc ``a`` would have the same names without this function.
        """
        return self._port_names(subnet, subnet.spec.vpc, subnet.metadata.name)

    def vpc_ports(self, vpc: str, other: str) -> tuple[str, str]:
        """As ``subnet_ports``, for the port of the Vpc *vpc* to *other*: a peer, or an external Subnet. A peer has no switch port."""
        owner = self.get(VPCS, vpc)
        return self._port_names(owner, vpc, other) if owner else (names.router_port(vpc, other), names.switch_port(other, vpc))

    def _port_names(self, owner: Object, router: str, other: str) -> tuple[str, str]:
        plain = names.router_port(router, other), names.switch_port(other, router)
        suffixed = names.distinct(plain[0], router, other), names.distinct(plain[1], router, other)
        rivals = list(self._rivals(owner, router, *plain))  # read in any case, so that the hook is called again when they change
        if self._has_port(owner, router, suffixed[0]):
            return suffixed
        if self._has_port(owner, router, plain[0]):
            return plain
        for rival, rival_router, rival_other in rivals:
            port = names.router_port(rival_router, rival_other)
            if self._has_port(rival, rival_router, port):
                return suffixed
            has_suffix = self._has_port(rival, rival_router, names.distinct(port, rival_router, rival_other))
            if not has_suffix and older_first(rival) < older_first(owner):
                return suffixed
        return suffixed if self._taken_in_database(router, *plain) else plain

    def _rivals(self, owner: Object, router: str, router_port: str, switch_port: str) -> Iterator[tuple[Object, str, str]]:
        """Other objects that want one of these names, each with its router and what its port leads to."""
        for index, port in ((ROUTER_PORT_INDEX, router_port), (SWITCH_PORT_INDEX, switch_port)):
            for subnet in self.select(SUBNETS, index, port):
                if subnet.on_router and subnet.metadata.uid != owner.metadata.uid:
                    yield subnet, subnet.spec.vpc, subnet.metadata.name
        if not self.watches(VPCS) or ROUTER_PORT_INDEX not in self._cache(VPCS).kind.indexes:
            return
        on_switch = {vpc.metadata.name: vpc for vpc in self.select(VPCS, SWITCH_PORT_INDEX, switch_port)}
        yield from ((vpc, name, switch_port.removesuffix(f"-{name}")) for name, vpc in on_switch.items() if name != router)
        for vpc in self.select(VPCS, ROUTER_PORT_INDEX, router_port):
            name = vpc.metadata.name
            # A Vpc has no external port in a Subnet that is attached to its router anyway.
            if vpc.metadata.uid != owner.metadata.uid and not (name == router and name in on_switch):
                yield vpc, name, router_port.removeprefix(f"{name}-")

    def _has_port(self, owner: Object, router: str, port: str) -> bool:
        """Whether *router* has *port* because of *owner*. The IP object of an external port outlasts the database."""
        uid = owner.metadata.uid
        ip = self._cache(IPS).get("", port) if self.watches(IPS) else None
        if ip and ip.metadata.annotations.get(names.OWNER_UID) == uid:
            return True
        row = self._row(ROUTER_PORT_TABLE, port)
        if row is None or self._router_of(port) != router:
            return False
        return cast("Mapping[str, str]", row["external_ids"]).get(OWNER_TAG, uid).rpartition("/")[2] == uid  # Kube-OVN's have no tag

    def _taken_in_database(self, router: str, router_port: str, switch_port: str) -> bool:
        """Whether an unrelated port has one of the names, such as one that stays while its object is invalid."""
        row = self._row(PORT_TABLE, switch_port)
        # The virtual port of a Vip gives way.
        if row is not None and row["type"] != "virtual" and cast("Mapping[str, str]", row["options"]).get("router-port") != router_port:
            return True
        return self._router_of(router_port) not in ("", router)

    def _router_of(self, port: str) -> str:
        return router_and_peer(self._replica, port, None)[0] if self._replica is not None else ""

    def _row(self, table: str, name: str) -> ReplicaRow | None:
        if self._replica is None or (uuid := self._replica.by_key(RowKey(table, name))) is None:
            return None
        return self._replica.get(table, uuid)
