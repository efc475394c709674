"""The northbound database without the ports of Pods that a trace does not concern. It also tells in which Namespaces an address is."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence, Set
from typing import Any, TypeAlias

import msgspec

from ovnloom.cli.trace.mentions import addresses_in
from ovnloom.cli.trace.scan import scan
from ovnloom.core.base.net import Address
from ovnloom.core.ovn.columns import Schema
from ovnloom.core.ovn.remote import Tls, fetch_schema, transact
from ovnloom.core.ovn.replica import Replica
from ovnloom.core.ovn.schema import OWNER_TAG, TABLES
from ovnloom.sdk.internal.ovn.query import rows, select

DATABASE, PORTS = "OVN_Northbound", "Logical_Switch_Port"
Columns: TypeAlias = dict[str, Any]  # as the server sends them, without those that have their default


class Northbound:
    """Of most ports it reads only names and addresses. The methods that read raise ``ConnectionError``."""

    def __init__(self, remote: str, tls: Tls | None) -> None:
        self._remote, self._tls = remote, tls
        self.ports: dict[str, str] = {}  # names by UUID
        self._holders: dict[Address, tuple[str, ...]] = {}  # names of ports
        self._tables: dict[str, dict[str, bytes]] = {PORTS: {}}  # rows by UUID, as JSON to save memory
        self._behind: dict[Address, set[Address]] = {}  # by an address of NAT or a load balancer, those that it leads to

    async def read_ports(self) -> None:
        found = await scan(self._remote, DATABASE, select(PORTS, ["_uuid", "name", "addresses"]), self._tls)
        for port in rows({"rows": found}, several=["addresses"]):
            self.ports[port["_uuid"]] = port["name"]
            for address in addresses_in(" ".join(port["addresses"])):
                self._holders[address] = (*self.ports_with(address), port["name"])

    async def read_other_tables(self) -> None:
        self._schema = Schema(await fetch_schema(self._remote, DATABASE, self._tls))
        for table in self._schema.known(TABLES.keys() - {PORTS}):
            found = await scan(self._remote, DATABASE, self._selection(table.name), self._tls)
            self._tables[table.name] = dict(self._packed(table.name, found))
        for balancer in self._rows("Load_Balancer"):
            for front, backends in balancer.get("vips", {}).items():
                self._leads_to(front, backends)
        for translation in self._rows("NAT"):
            self._leads_to(translation.get("external_ip", ""), translation.get("logical_ip", ""))

    def _leads_to(self, outer: str, inner: str) -> None:
        for address in addresses_in(outer):
            self._behind.setdefault(address, set()).update(addresses_in(inner))

    def ports_with(self, address: Address) -> Sequence[str]:
        return self._holders.get(address, ())

    def behind(self, address: Address) -> Set[Address]:
        """Returns the addresses to which NAT or a load balancer sends packets for *address*."""
        return self._behind.get(address, frozenset())

    def tracked_ports(self, switch: str) -> Iterator[str]:
        """Yields the ports of *switch* whose port groups make it track connections."""
        stateful = {acl["_uuid"] for acl in self._rows("ACL") if acl.get("action") == "allow-related"}
        own = set(self._switch(switch).get("ports", ()))
        for group in self._rows("Port_Group"):
            if not stateful.isdisjoint(group.get("acls", ())):
                yield from (self.ports[uuid] for uuid in group.get("ports", ()) if uuid in own and uuid in self.ports)

    def balancer_owners(self, switch: str) -> Iterator[str]:
        """Yields the uids of the objects whose addresses *switch* balances."""
        row = self._switch(switch)
        own = set(row.get("load_balancer", ()))
        for group in self._rows("Load_Balancer_Group"):
            if group["_uuid"] in row.get("load_balancer_group", ()):
                own.update(group.get("load_balancer", ()))
        for balancer in self._rows("Load_Balancer"):
            if balancer["_uuid"] in own and balancer.get("vips"):
                yield balancer.get("external_ids", {}).get(OWNER_TAG, "").partition("/")[2]

    async def copy(self, ports: Collection[str]) -> Replica:
        """Returns a replica with all rows, but of the ports only those with these UUIDs."""
        missing = [self._selection(PORTS, ["_uuid", "==", ["uuid", uuid]]) for uuid in ports if uuid not in self._tables[PORTS]]
        for result in await transact(self._remote, DATABASE, missing, self._tls):
            self._tables[PORTS].update(self._packed(PORTS, result["rows"]))
        replica = Replica(self._schema, {table.name: table for table in self._schema.known(self._tables)})
        for table in self._tables:
            for uuid, columns in self._unpacked(table):
                replica.apply({table: {uuid: {"initial": self._without_unread_ports(table, columns)}}})
        return replica

    def _without_unread_ports(self, table: str, columns: Columns) -> Columns:
        if table not in ("Logical_Switch", "Port_Group") or "ports" not in columns:
            return columns
        [row] = rows({"rows": [{"ports": columns["ports"]}]}, several=["ports"])
        return columns | {"ports": ["set", [["uuid", uuid] for uuid in row["ports"] if uuid in self._tables[PORTS]]]}

    def _switch(self, name: str) -> Mapping[str, Any]:
        return next((row for row in self._rows("Logical_Switch") if row.get("name") == name), {})

    def _rows(self, table: str) -> Iterator[dict[str, Any]]:
        """Yields the rows of *table* with plain values."""
        found = ({"_uuid": uuid, **columns} for uuid, columns in self._unpacked(table))
        return rows({"rows": found}, several=["ports", "acls", "load_balancer", "load_balancer_group"])

    def _selection(self, table: str, *conditions: Sequence[object]) -> Mapping[str, object]:
        """Returns a ``select`` of the columns that the controller replicates."""
        names = self._schema.table(table).columns.keys() - (TABLES[table].volatile - TABLES[table].observed)
        return select(table, ["_uuid", *names], conditions)

    def _packed(self, table: str, found: Iterable[Columns]) -> Iterator[tuple[str, bytes]]:
        types = self._schema.table(table).columns
        for row in found:
            _, uuid = row.pop("_uuid")
            yield (
                uuid,
                msgspec.json.encode({name: value for name, value in row.items() if types[name].decode(value) != types[name].default}),
            )

    def _unpacked(self, table: str) -> Iterator[tuple[str, Columns]]:
        return ((uuid, msgspec.json.decode(text)) for uuid, text in self._tables.get(table, {}).items())
