"""The port group of a node's pods exists only while a row uses it.

These groups are expensive: ovn-northd recomputes all logical flows whenever one gains or loses a switch. Pods always contribute their
membership, so a group is complete in the transaction that inserts it.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Iterator
from typing import TYPE_CHECKING

from ovnloom.core.desired.values import Contribution, MapEntries, Row, Tombstone
from ovnloom.core.ovn.keys import RowKey

if TYPE_CHECKING:
    from ovnloom.core.ovn.replica import Replica

TABLE, PREFIX, IN_USE = "Port_Group", "node.", "ovnloom-in-use"
IN_MATCH = re.compile(r"@(node\.[\w.]+)|\$(node\.[\w.]+)_ip[46](?![\w.])")  # OVN derives NAME_ip4 and NAME_ip6 from a port group


def is_node_group(row: RowKey) -> bool:
    return row.table == TABLE and row.key.startswith(PREFIX)


def uses(contributions: Iterable[Contribution]) -> Iterator[MapEntries]:
    """An entry in ``external_ids`` of each node group that the rows among *contributions* live in or match. Its owner reads these."""
    for name in dict.fromkeys(_used(contributions)):
        yield MapEntries(RowKey(TABLE, name), "external_ids", {IN_USE: "true"})


def used_in(replica: Replica, deleted: Container[str]) -> set[RowKey]:
    """The port groups that rows of the database use, such as an administrator's. Rows with a UUID in *deleted* do not count."""
    tables = (replica.table(table) for table in replica.tables if "match" in replica.columns(table))
    names = {name for rows in tables for uuid, row in rows.items() if uuid not in deleted for name in _matched(row["match"])}
    names |= {group["name"] for group in replica.table(TABLE).values() if any(uuid not in deleted for uuid in group["acls"])}
    return {RowKey(TABLE, name) for name in names}


def _matched(match: object) -> Iterator[str]:
    return (ports or addresses for ports, addresses in IN_MATCH.findall(str(match)))


def _used(contributions: Iterable[Contribution]) -> Iterator[str]:
    for row in contributions:
        if type(row) is Tombstone:
            yield from _used(row.rows)
        elif type(row) is Row and (match := row.columns.get("match")):
            yield from _matched(match)
            if row.parent and is_node_group(row.parent.row):
                yield row.parent.row.key
