"""The northbound tables: the natural key of each, columns that are not compared, and tables whose rows live in other rows.

These are the tables of OVN 25.03, except those that configure its server. Plugins declare newer ones (``Plugin.tables``). The types of
columns come from the server when a session opens (``columns.py``). Source: ovn-nb(5).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Set
from dataclasses import dataclass, field
from functools import lru_cache
from hashlib import sha256
from typing import TYPE_CHECKING, NamedTuple
from uuid import NAMESPACE_DNS, NAMESPACE_URL, UUID, uuid5

from ovnloom.core.base.renamed import also_named
from ovnloom.core.ovn.keys import RowKey, Value

if TYPE_CHECKING:
    from ovnloom.core.ovn.columns import Schema

OWNER_TAG = "ovnloom"  # the key in external_ids of a row's owner tag: <plugin>/<uid of the object>
BFD_TABLE = "BFD"
UUID_NAMESPACE = uuid5(NAMESPACE_URL, "ovnloom")  # all UUIDs that we give to rows are derived from it
FORMER_UUID_NAMESPACE = uuid5(NAMESPACE_DNS, "ovnloom.io")  # format 1: such rows stay as they are


class ParentTable(NamedTuple):
    """Where rows live that exist only as long as another row refers to them: in *column* of rows of *table*."""

    table: str
    column: str


@also_named(sticky="keep_existing")
@dataclass(frozen=True, slots=True)
class Table:
    """How rows of a table are told apart (*key*: columns, or ``external_ids:NAME``), and what of them is not compared.

    *parents*: where its rows live, if they live in other rows. *by_parent*: the natural key of the parent is part of the row's.
    *volatile* columns are written by OVN itself, and never compared; only those in *observed* are read. Those in *keep_existing* keep
    the value that they have; a new row's is derived from its natural key. *assumed* stands for an empty key column, where OVN reads it so.

    *foreign_entries*: by map column, keys that a program of OVN writes. They stay, unless the row's owner gives them a value.

    *unmarked*: Kube-OVN does not say which rows are its own. One that nobody has marked is taken over if it is desired.

    *shared*: several plugins may return the same row, and the entries of their maps are merged.
    """

    key: tuple[str, ...]
    parents: tuple[ParentTable, ...] = ()
    by_parent: bool = False
    volatile: frozenset[str] = frozenset()
    observed: frozenset[str] = frozenset()
    keep_existing: Mapping[str, Callable[[str], str]] = field(default_factory=dict)
    assumed: Mapping[str, str] = field(default_factory=dict)
    unmarked: bool = False
    foreign_entries: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    shared: bool = False
    column: str = field(init=False, compare=False)  # the one that is the whole key; empty: it is more than that

    def __post_init__(self) -> None:
        single = len(self.key) == 1 and ":" not in self.key[0] and not self.by_parent
        object.__setattr__(self, "column", self.key[0] if single else "")


def derived_mac(text: str) -> str:
    """A MAC address for what *text* names: locally administered, of one interface, the same every time."""
    first, *rest = sha256(text.encode()).digest()[:6]
    return bytes((first & 0xFC | 0x02, *rest)).hex(":")


_BY_NAME = Table(key=("name",))

TABLES: dict[str, Table] = {
    "NB_Global": Table(
        key=(),
        volatile=frozenset(
            {"nb_cfg", "nb_cfg_timestamp", "sb_cfg", "sb_cfg_timestamp", "hv_cfg", "hv_cfg_timestamp", "connections", "ssl"}
        ),
    ),
    "Logical_Switch": _BY_NAME,
    "Logical_Switch_Port": Table(
        key=("name",),
        parents=(ParentTable("Logical_Switch", "ports"),),
        volatile=frozenset({"up", "dynamic_addresses"}),
        foreign_entries={"options": ("requested-tnl-key",)},  # by ovn-ic, for ports on a transit switch
    ),
    "Logical_Router": _BY_NAME,
    "Logical_Router_Port": Table(
        key=("name",),
        parents=(ParentTable("Logical_Router", "ports"),),
        volatile=frozenset({"status", "ipv6_prefix"}),
        observed=frozenset({"status"}),
        keep_existing={"mac": derived_mac},
    ),
    "Logical_Router_Policy": Table(key=("priority", "match"), parents=(ParentTable("Logical_Router", "policies"),), by_parent=True),
    "Logical_Router_Static_Route": Table(
        key=("route_table", "policy", "ip_prefix", "nexthop"),
        parents=(ParentTable("Logical_Router", "static_routes"),),
        by_parent=True,
        assumed={"policy": "dst-ip"},
    ),
    "NAT": Table(
        key=("type", "external_ip", "external_port_range", "logical_ip"),
        parents=(ParentTable("Logical_Router", "nat"),),
        by_parent=True,
        unmarked=True,
    ),
    "Port_Group": _BY_NAME,
    "Address_Set": _BY_NAME,
    "ACL": Table(
        key=("direction", "tier", "priority", "match"),
        parents=(ParentTable("Port_Group", "acls"), ParentTable("Logical_Switch", "acls")),
        by_parent=True,
        assumed={"tier": "0", "priority": "0"},
    ),
    "QoS": Table(
        key=("direction", "priority", "match"),
        parents=(ParentTable("Logical_Switch", "qos_rules"),),
        by_parent=True,
        assumed={"priority": "0"},
    ),
    "Load_Balancer": _BY_NAME,
    "Load_Balancer_Group": Table(key=("name",), shared=True),
    "Load_Balancer_Health_Check": Table(
        key=("vip",), parents=(ParentTable("Load_Balancer", "health_check"),), by_parent=True, unmarked=True
    ),
    "Chassis_Template_Var": Table(key=("chassis",), shared=True),
    "DHCP_Options": Table(key=("external_ids:ls", "external_ids:port", "cidr")),
    "Meter": _BY_NAME,
    "Meter_Band": Table(key=("action",), parents=(ParentTable("Meter", "bands"),), by_parent=True, unmarked=True),
    "Gateway_Chassis": Table(key=("name",), parents=(ParentTable("Logical_Router_Port", "gateway_chassis"),), unmarked=True),
    "HA_Chassis_Group": _BY_NAME,
    "HA_Chassis": Table(key=("chassis_name",), parents=(ParentTable("HA_Chassis_Group", "ha_chassis"),), by_parent=True),
    BFD_TABLE: Table(key=("logical_port", "dst_ip"), volatile=frozenset({"status"}), observed=frozenset({"status"})),
    "Copp": _BY_NAME,
    "DHCP_Relay": _BY_NAME,
    "DNS": Table(key=("external_ids:name",)),
    "Forwarding_Group": Table(key=("name",), parents=(ParentTable("Logical_Switch", "forwarding_groups"),), by_parent=True),
    "Mirror": _BY_NAME,
    "Sample": Table(key=("metadata",), parents=(ParentTable("ACL", "sample_new"), ParentTable("ACL", "sample_est"))),
    "Sample_Collector": Table(key=("id",)),
    "Sampling_App": Table(key=("type",)),
    "Static_MAC_Binding": Table(key=("logical_port", "ip")),
}

# by parent table: its columns that hold rows of other tables, and which
CHILD_COLUMNS: dict[str, dict[str, str]] = {name: {} for name in TABLES}


def _register_columns(name: str, table: Table) -> None:
    for parent in table.parents:
        CHILD_COLUMNS[parent.table][parent.column] = name


for _name, _table in TABLES.items():
    _register_columns(_name, _table)


def declare(name: str, table: Table) -> None:
    """Declares a table. Raises ``ValueError`` if it is known with another definition, or if its parent table is not known."""
    if TABLES.get(name, table) != table:
        raise ValueError(f"table {name} is known already, with the natural key {', '.join(TABLES[name].key)}: leave it out")
    if unknown := [parent.table for parent in table.parents if parent.table not in TABLES]:
        raise ValueError(f"table {name} lives in {unknown[0]}, which is not declared: declare that before it")
    TABLES[name] = table
    CHILD_COLUMNS.setdefault(name, {})
    _register_columns(name, table)


def contradictions(name: str, table: Table, server: Schema) -> Iterator[str]:
    """How the schema of *server* contradicts *table*, a message for each difference."""
    database = f"{server.name} {server.version}"
    known = server.tables.get(name)
    if known is None:
        yield f"{database} of this cluster has no table {name}; upgrade OVN, or disable the plugin"
        return
    for column in sorted({*(part.partition(":")[0] for part in table.key), *table.volatile, *table.keep_existing} - known.columns.keys()):
        yield f"table {name} of {database} has no column {column}, only {', '.join(sorted(known.columns))}"
    for parent in table.parents:
        holder = server.tables[parent.table].columns.get(parent.column) if parent.table in server.tables else None
        if holder is None or holder.references != name or not holder.strong:
            yield f"no row of {name} lives in {parent.table}.{parent.column} of {database}"
    if not known.root and not table.parents:
        places = [f"{t.name}.{c.name}" for t in server.tables.values() for c in t.columns.values() if c.references == name and c.strong]
        yield f"rows of {name} live only in other rows: name the column in parents ({', '.join(places)})"


def table_of(name: str) -> Table:
    """Raises ``KeyError`` for a table that nobody declared."""
    if (table := TABLES.get(name)) is None:
        raise KeyError(f"table {name} is not declared: see Plugin.tables")
    return table


def natural_key(table: str, columns: Mapping[str, Value], parent: RowKey | None) -> str:
    """The text that identifies a row within *table*, the same for a desired row and for one in the database.

    Raises ``KeyError`` for a table that core does not know, ``ValueError`` where the parent is part of the key and missing.
    """
    known = table_of(table)
    if known.column:
        return _text(columns.get(known.column, ""))
    parts = [_part(known, columns, name) for name in known.key]
    if known.by_parent:
        if parent is None:
            raise ValueError(f"a row of {table} lives in {' or '.join('.'.join(one) for one in known.parents)}: say which one")
        # the table too, where it may be one of several
        parts.insert(0, parent.key if len(known.parents) == 1 else str(parent))
    return "|".join(parts) if parts else "."


@lru_cache(maxsize=8)  # a new row is looked for under it, and then inserted
def _uuid_of(row: RowKey, namespace: UUID) -> str:
    return str(uuid5(namespace, str(row)))


def row_uuid(row: RowKey, namespace: UUID = UUID_NAMESPACE) -> str:
    """The UUID of a row that we insert. It is derived from the natural key, so it is known before the row exists."""
    return _uuid_of(row, namespace)


def own_uuids(row: RowKey) -> tuple[str, str]:
    """The UUIDs that a row of ours can have: that of today, and that of rows which the first versions inserted."""
    return row_uuid(row), row_uuid(row, FORMER_UUID_NAMESPACE)


def key_columns(table: str) -> frozenset[str]:
    """The columns that *table*'s natural key is made of."""
    return frozenset(name.partition(":")[0] for name in TABLES[table].key)


def _part(table: Table, columns: Mapping[str, Value], name: str) -> str:
    column, _, key = name.partition(":")
    value = columns.get(column, "")
    if key:
        value = value.get(key, "") if isinstance(value, Mapping) else ""
    return _text(value) or table.assumed.get(name, "")


def _text(value: Value) -> str:
    match value:
        case str():
            return value
        case RowKey():
            return value.key
        case bool():
            return "true" if value else "false"
        case tuple() | Set():
            return ",".join(sorted(_text(element) for element in value))
        case Mapping():
            return ",".join(f"{key}={value[key]}" for key in sorted(value))
    return str(value)
