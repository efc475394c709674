"""Takes over the rows that Kube-OVN left in the northbound database.

Desired ones are adopted in place (``desired/diff.py``). The others are deleted in the transaction that writes their replacements, so no
packet meets a mix of both. For that, a full pass that finds any commits nothing until it has rendered everything.

A row stays as long as nothing replaces it: its object is not applied, or another row that stays needs it.
"""

from __future__ import annotations

import collections
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, cast

from ovnloom.core.desired.diff import OrphanedRow, is_desired
from ovnloom.core.desired.node_groups import is_node_group
from ovnloom.core.engine.orphans import MAX_SHARE, MAX_UNEXPLAINED
from ovnloom.core.ipam.ports import PORT_TABLE, ROUTER_PORT_TABLE
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.failure import Failure
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.committer import CommitStatus, UnitResult
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.ops import Delete, Mutate, Op, Ref, Unit
from ovnloom.core.ovn.schema import CHILD_COLUMNS, TABLES

if TYPE_CHECKING:
    from ovnloom.core.desired.store import Store
    from ovnloom.core.engine.batch import Batch
    from ovnloom.core.engine.orphans import OrphanCleanup
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.ovn.rows import ReplicaRow

ROWS_LEFT = "RowsOfKubeOvn"  # the reason of Events about rows that stay
UNIT_KEY = Key("inherited", "", "rows")
SET_IN_MATCH = re.compile(r"[$@]([A-Za-z_.][\w.]*?)(?:_ip[46])?(?![\w.])")  # OVN derives NAME_ip4 and NAME_ip6 from a port group
MAX_NAMED = 3  # rows in a message

Needed = tuple[Key, str]  # the object that gets the Event, and why the row stays


class InheritedRows:
    def __init__(self, store: Store, cleanup: OrphanCleanup) -> None:
        self._store, self._cleanup = store, cleanup
        self._rows: dict[str, str] | None = None  # the table of each, by UUID; None: not looked for yet
        self._unapplied: set[Key] | None = None  # as they were when the rows were last decided on
        self._held = False  # they await approval
        self._refused: dict[str, str] = {}  # rows that the server does not delete, with its message

    def begin_full_pass(self) -> None:
        self._rows, self._unapplied, self._refused = None, None, {}

    def exist(self, replica: Replica) -> bool:
        """Whether the database had any at the start of the full pass, or has some left since its end."""
        if self._rows is None:
            self._rows = {uuid: table for table in replica.tables for uuid, row in replica.table(table).items() if row.is_inherited}
        return bool(self._rows)

    @property
    def due(self) -> bool:
        """Whether a step would look at them again."""
        return bool(self._rows) and (self._unapplied is None or (self._held and not self._cleanup.awaiting_approval))

    def replace(self, replica: Replica, batch: Batch, unapplied: set[Key]) -> list[ReplicaRow]:
        """Adds their deletion to *batch*, and returns them. *unapplied* are the objects whose rows are not all desired or accepted."""
        if not self._rows or not (self.due or unapplied != self._unapplied):
            return []
        found = (replica.get(table, uuid) for uuid, table in self._rows.items())
        inherited = [row for row in found if row and row.is_inherited]
        self._rows, self._unapplied = {row.uuid: row.table for row in inherited}, unapplied
        left = {row.uuid: row for row in inherited if not self._is_adopted(row, replica)}
        needed = self._needed(left, replica, unapplied)
        batch.failures += _failures(left, needed)
        gone = [row for uuid, row in left.items() if uuid not in needed]
        if self._awaits_approval(gone, len(replica.table(PORT_TABLE)), batch):
            return []
        uuids = {row.uuid for row in gone}
        parts = [Unit(Key(UNIT_KEY.resource, "", row.uuid), ops) for row in gone if (ops := tuple(_deletion(row, replica, uuids)))]
        parts += self._detach_balancers(needed.keys(), replica)
        if parts:
            batch.units.append(Unit(UNIT_KEY, tuple(op for part in parts for op in part.ops), lambda: parts, depends_on_others=True))
        return gone

    def done(self, batch: Batch, results: Sequence[UnitResult]) -> Sequence[UnitResult]:
        """Takes the deletion out of *batch*. Returns the results of the other units."""
        if not batch.units or batch.units[-1].key != UNIT_KEY:
            return results
        batch.units = batch.units[:-1]
        whole = results[-1]
        for part, result in zip(whole.unit.parts(), whole.parts or [whole], strict=False):
            if result.status is CommitStatus.REJECTED:
                self._refused[part.key.name] = result.reason
        if whole.status is not CommitStatus.COMMITTED:
            self._unapplied = None
        return results[:-1]

    def _detach_balancers(self, staying: Collection[str], replica: Replica) -> Iterator[Unit]:
        """Those that stay for the switch of an unapplied Subnet must not overrule ours on other switches."""
        for row in replica.table("Logical_Switch").values():
            if (stale := sorted(uuid for uuid in row["load_balancer"] if uuid in staying)) and self._is_adopted(row, replica):
                yield Unit(UNIT_KEY, (Mutate(row.table, row.uuid, "load_balancer", delete=tuple(map(Ref, stale))),))

    def _is_adopted(self, row: ReplicaRow, replica: Replica) -> bool:
        """Of several rows with one natural key, only the first is."""
        return row.key is not None and is_desired(self._store, row.key) and replica.by_key(row.key) == row.uuid

    def _awaits_approval(self, gone: Sequence[ReplicaRow], all_ports: int, batch: Batch) -> bool:
        """Many ports without a Pod mean that the database belongs to another cluster, or that the API server has lost its objects."""
        ports = [OrphanedRow(row.key, row.uuid) for row in gone if row.table == PORT_TABLE and row.key]
        held_before, self._held = self._held, False
        if self._cleanup.awaiting_approval:
            self._held = True
        elif len(ports) > max(MAX_UNEXPLAINED, MAX_SHARE * all_ports) and not held_before:
            failures = self._cleanup.hold(ports, all_ports)
            batch.failures += failures
            self._held = bool(failures)
        return self._held

    def _needed(self, left: Mapping[str, ReplicaRow], replica: Replica, unapplied: Iterable[Key]) -> dict[str, Needed]:
        """Those of *left* that have to stay, by UUID."""
        by_name = {f"{key.namespace}/{key.name}".lstrip("/"): key for key in sorted(unapplied)}
        needed: dict[str, Needed] = {}
        for uuid, row in left.items():
            owner = next((by_name[name] for name in _object_names(row) if name in by_name), None)
            if owner:
                needed[uuid] = owner, "it is not applied"
            elif reason := self._reason_to_keep(uuid, left, replica):
                needed[uuid] = CLUSTER_KEY, reason
        for row in left.values():  # a Pod that is not applied stays behind the ACLs that it has
            if row.table == "Port_Group" and row["acls"] and (ports := needed.keys() & cast("set[str]", row["ports"])):
                needed.setdefault(row.uuid, needed[min(ports)])
        _add_related(needed, left, replica)
        return self._named_sets(left, replica, needed) | needed

    def _reason_to_keep(self, uuid: str, left: Mapping[str, ReplicaRow], replica: Replica) -> str:
        row = left[uuid]
        if uuid in self._refused:
            return f"the database refuses to delete them: {self._refused[uuid]}"
        if row.key in self._store.rows and replica.by_key(row.key) == uuid and not is_node_group(row.key):
            return "plugins add to them"
        if any(child.uuid not in left and not _is_unmarked(child) for child in _children(row, replica)):
            return "they contain rows of others"
        return ""

    def _named_sets(self, left: Mapping[str, ReplicaRow], replica: Replica, needed: Mapping[str, Needed]) -> dict[str, Needed]:
        """Returns those address sets and port groups of *left* that the match of a remaining row names."""
        named: dict[str, Needed] = {}
        for match in self._matches(left, replica):
            named |= dict.fromkeys(_sets(match), (CLUSTER_KEY, f"the match of a row names them: {match}"))
        for uuid, why in needed.items():
            named |= dict.fromkeys(_sets(left[uuid].columns.get("match")), why)
        sets = {uuid: str(row["name"]) for uuid, row in left.items() if row.table in ("Address_Set", "Port_Group")}
        return {uuid: named[name] for uuid, name in sets.items() if name in named}

    def _matches(self, left: Mapping[str, ReplicaRow], replica: Replica) -> Iterator[object]:
        """Those of desired rows, and of the rows of other programs."""
        tables = {table for table in replica.tables if "match" in replica.columns(table)}
        for key, desired in self._store.rows.items():
            if key.table in tables and (definition := desired.definition):
                yield definition[1].columns.get("match")
        for table in tables:
            yield from (row["match"] for uuid, row in replica.table(table).items() if uuid not in left and not replica.is_ours(row))


def _object_names(row: ReplicaRow) -> Iterator[str]:
    """``NAME`` or ``NAMESPACE/NAME`` of the objects that *row* may be there for. Kube-OVN has them in its name or its ``external_ids``."""
    for text in (row.columns.get("name", ""), *(value for key, value in row["external_ids"].items() if key != "vendor")):
        yield "/".join(str(text).split("/")[:2])


def _sets(match: object) -> Iterator[str]:
    for found in SET_IN_MATCH.finditer(str(match or "")):
        yield from (found[1], found[0][1:])


def _is_unmarked(row: ReplicaRow) -> bool:
    return TABLES[row.table].unmarked and not row["external_ids"].get("vendor")


def _children(row: ReplicaRow, replica: Replica) -> Iterator[ReplicaRow]:
    for column, table in CHILD_COLUMNS[row.table].items():
        yield from filter(None, (replica.get(table, uuid) for uuid in cast("set[str]", row.columns.get(column, ()))))


def _add_related(needed: dict[str, Needed], left: Mapping[str, ReplicaRow], replica: Replica) -> None:
    """A row stays in its parent. That of an unapplied object also keeps its children, load balancers and router port."""
    todo = [uuid for uuid, (key, _) in needed.items() if key != CLUSTER_KEY]
    while todo:
        row = left[todo.pop()]
        referenced = (row.columns[name] for name in row.columns if row.schema.columns[name].references and row.table != "Port_Group")
        related = {uuid for uuids in referenced for uuid in cast("set[str]", uuids)} | {child.uuid for child in _children(row, replica)}
        if row.table == PORT_TABLE and (peer := replica.by_key(RowKey(ROUTER_PORT_TABLE, row["options"].get("router-port", "")))):
            related.add(peer)
        new = sorted((related & left.keys()) - needed.keys())
        needed |= dict.fromkeys(new, needed[row.uuid])
        todo += new
    for uuid, why in [*needed.items()]:
        for parent in replica.parents(left[uuid].table, uuid):
            if parent.uuid in left:
                needed.setdefault(parent.uuid, why)


def _deletion(row: ReplicaRow, replica: Replica, gone: set[str]) -> Iterator[Op]:
    """A row that lives in another goes with the last reference to it."""
    if not TABLES[row.table].parents:
        yield Delete(row.table, row.uuid)
    for parent in replica.parents(row.table, row.uuid):
        if parent.uuid not in gone:
            yield Mutate(parent.table, parent.uuid, parent.column, delete=(Ref(row.uuid),))


def _failures(left: Mapping[str, ReplicaRow], needed: Mapping[str, Needed]) -> Iterator[Failure]:
    by_reason: dict[Needed, list[str]] = collections.defaultdict(list)
    for uuid, why in needed.items():
        by_reason[why].append(str(left[uuid].key))
    for (key, reason), rows in by_reason.items():
        named = ", ".join(sorted(rows)[:MAX_NAMED]) + (f" and {len(rows) - MAX_NAMED} more" if len(rows) > MAX_NAMED else "")
        yield Failure(key, ROWS_LEFT, f"rows of Kube-OVN stay in effect and are not updated, because {reason}: {named}")
