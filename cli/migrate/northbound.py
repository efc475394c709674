"""The northbound database, through a Pod of ovn-central: a copy of it, and the changes around a takeover and a rollback."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any

from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.kubectl_ko.database import OVSDB_CLIENT
from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.migrate.objects import CENTRAL, Json, ready_pod
from ovnloom.core.kube.names import VENDOR
from ovnloom.core.ovn.encode import encode
from ovnloom.core.ovn.ops import Delete, Mutate, Op, Ref
from ovnloom.core.ovn.replica import Replica
from ovnloom.core.ovn.rows import ReplicaRow
from ovnloom.core.ovn.schema import OWNER_TAG, TABLES
from ovnloom.sdk.simulation.memory import Database, database_of

SERVER, NAME = "unix:/var/run/ovn/ovnnb_db.sock", "OVN_Northbound"
OPS_AT_ONCE = 200  # a transaction is one argument of a program
PORTS, ROUTER_PORTS, ROUTES = "Logical_Switch_Port", "Logical_Router_Port", "Logical_Router_Static_Route"

# Before 1.15 Kube-OVN left `vendor` out of these tables. Its rows there have one of these keys in external_ids.
_SET_KEYS = {"np", "sg", "node", "subnet", "anp", "banp", "ippool", "isU2ORoutePolicy"}
OWN_KEYS = {"ACL": {"parent"}, "Port_Group": _SET_KEYS, "Address_Set": _SET_KEYS, ROUTER_PORTS: {"lr"}, "Gateway_Chassis": {"lrp"}}
SHARED_BALANCER = re.compile(r"cluster-(tcp|udp|sctp)(-session)?-loadbalancer|vpc-.+-(tcp|udp|sctp)-(sess-)?load")
# Options of NB_Global that only Kube-OVN's patched OVN reads. Its controller writes them again when it starts.
PATCHED_OPTIONS = (
    "ls_dnat_mod_dl_dst",
    "ls_ct_skip_dst_lport_ips",
    "node_local_dns_ip",
    "skip_conntrack_dst_cidrs",
    "version_compatibility",
)

# On the way back, Kube-OVN's controller keeps the rows of these tables that it finds, and writes all others again.
KEPT_TABLES = {"Logical_Switch", PORTS, "Logical_Router", ROUTER_PORTS, "Gateway_Chassis", "NAT", "DHCP_Options"}
OUR_PORT_OPTIONS = ("requested-chassis", "activation-strategy")


def _ovsdb_client(cluster: Cluster, *words: str) -> Any:
    member = ready_pod(cluster, CENTRAL)
    return json.loads(cluster.exec(member, *OVSDB_CLIENT, words[0], SERVER, *words[1:]))


def _transact(cluster: Cluster, operations: Sequence[Json]) -> list[Json]:
    results: list[Json] = _ovsdb_client(cluster, "transact", json.dumps([NAME, *operations], separators=(",", ":")))
    if refused := next((result for result in results if result and "error" in result), None):
        raise CommandError(f"the northbound database refuses a transaction: {refused['error']}: {refused.get('details', '')}")
    return results


def read(cluster: Cluster) -> Database:
    tables = [table for table in _ovsdb_client(cluster, "get-schema", NAME)["tables"] if table in TABLES]
    results = _transact(cluster, [{"op": "select", "table": table, "where": []} for table in tables])
    return database_of({table: result["rows"] for table, result in zip(tables, results, strict=True)})


def has_our_schema(cluster: Cluster) -> bool:
    """Whether it has the chains of router policies, which came with OVN 25.03."""
    return "chain" in _ovsdb_client(cluster, "get-schema", NAME)["tables"]["Logical_Router_Policy"]["columns"]


def write(cluster: Cluster, database: Database, ops: Iterable[Op]) -> None:
    """Not atomic: each of these changes can be repeated."""
    operations = encode(tuple(ops), database.replica.schema)
    for start in range(0, len(operations), OPS_AT_ONCE):
        _transact(cluster, operations[start : start + OPS_AT_ONCE])


def rows(replica: Replica) -> Iterator[ReplicaRow]:
    return (row for table in replica.tables for row in replica.table(table).values())


def is_taken_over(cluster: Cluster) -> bool:
    """Whether our controller has committed its first transaction."""
    [result] = _transact(cluster, [{"op": "select", "table": "Logical_Router", "where": [], "columns": ["external_ids"]}])
    return any(OWNER_TAG in dict(row["external_ids"][1]) for row in result["rows"])


def vendor_marks(replica: Replica, dnat_rules: Collection[str], vpcs: Iterable[Json]) -> list[Op]:
    """Gives ``vendor`` to the rows of Kube-OVN that lack it: our controller leaves all rows without it alone."""
    unmarked = (row for row in rows(replica) if "external_ids" in row and "vendor" not in row["external_ids"])
    routes = {
        (vpc["metadata"]["name"], route.get("cidr"), hop)
        for vpc in vpcs
        for route in vpc.get("spec", {}).get("staticRoutes") or ()
        for hop in route.get("nextHopIP", "").split(",")
    }
    return [
        Mutate(row.table, row.uuid, "external_ids", insert={"vendor": VENDOR})
        for row in unmarked
        if _is_kube_ovns(row, replica, dnat_rules, routes)
    ]


def _is_kube_ovns(row: ReplicaRow, replica: Replica, dnat_rules: Collection[str], routes: Collection[tuple[str, str, str]]) -> bool:
    parents = [parent for place in replica.parents(row.table, row.uuid) if (parent := replica.get(place.table, place.uuid))]
    if any(parent.table in ("Logical_Switch", "Logical_Router") and parent["external_ids"].get("vendor") != VENDOR for parent in parents):
        return False
    if row["external_ids"]:
        return not OWN_KEYS.get(row.table, set()).isdisjoint(row["external_ids"])
    match row.table:
        case "Load_Balancer":
            return bool(SHARED_BALANCER.fullmatch(row["name"])) or row["name"] in dnat_rules
        case "Meter":
            return bool(row["name"].endswith("_meter"))
        case "Logical_Switch_Port":
            return row["type"] in ("router", "localnet")
        case "Logical_Router_Static_Route":  # in its Vpc's spec, by the router's own address, or for one Pod with an external address
            ports = filter(None, (replica.get(ROUTER_PORTS, uuid) for parent in parents for uuid in parent["ports"]))
            own = {network.partition("/")[0] for port in ports for network in port["networks"]}
            listed = any((parent["name"], row["ip_prefix"], row["nexthop"]) in routes for parent in parents)
            return listed or row["nexthop"] in own or (row["policy"] == {"src-ip"} and "/" not in row["ip_prefix"])
    return False


def without_patched_options(replica: Replica) -> Iterator[Op]:
    for row in replica.table("NB_Global").values():
        yield Mutate(row.table, row.uuid, "options", delete=PATCHED_OPTIONS)
        yield Mutate(row.table, row.uuid, "external_ids", delete=("kube-ovn-version",))


def for_kube_ovn(replica: Replica, dnat_rules: Collection[str]) -> Iterator[Op]:
    """Removes what only ovnloom has. Switches, routers and their ports stay, with their addresses. Routers lose their owner tags last."""
    ours = [row for row in rows(replica) if replica.is_ours(row)]
    for row in sorted(ours, key=lambda row: (row.table == "Logical_Router", not TABLES[row.table].parents)):
        if _stays(row, replica, dnat_rules):
            if row.table == PORTS and not row["type"]:
                yield Mutate(row.table, row.uuid, "options", delete=OUR_PORT_OPTIONS)
            yield Mutate(row.table, row.uuid, "external_ids", delete=(OWNER_TAG,))
        elif TABLES[row.table].parents:
            places = (place for place in replica.parents(row.table, row.uuid) if place.table != "Meter")  # it keeps a band until it goes
            yield from (Mutate(place.table, place.uuid, place.column, delete=(Ref(row.uuid),)) for place in places)
        else:
            yield from _references_to(row, replica)
            yield Delete(row.table, row.uuid)


def _stays(row: ReplicaRow, replica: Replica, dnat_rules: Collection[str]) -> bool:
    name = str(row.columns.get("name", ""))
    if row.table == "Load_Balancer":
        return name in dnat_rules
    if name.startswith("fip@"):  # the switches and router ports of OvnFips' detours
        return False
    return row.table in KEPT_TABLES and not (row.table == PORTS and "@" in name)


def _references_to(row: ReplicaRow, replica: Replica) -> Iterator[Op]:
    """Removes the strong references to a group of load balancers or of chassis, which would keep it from being deleted."""
    if row.table in ("Load_Balancer_Group", "HA_Chassis_Group"):
        for table in replica.tables:
            for column in (column for column in replica.columns(table).values() if column.references == row.table):
                holders = (holder for holder in replica.table(table).values() if row.uuid in holder[column.name])
                yield from (Mutate(table, holder.uuid, column.name, delete=(Ref(row.uuid),)) for holder in holders)
