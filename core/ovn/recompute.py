"""Makes ovn-northd recompute when a switch or a router is created.

Up to OVN 26.03.1, northd aborts if it creates one incrementally in the same run in which it deletes another. A change of the table
``Network_Function_Group`` takes it off that path. This costs next to nothing: it also recomputes for each new router port.
"""

from __future__ import annotations

from typing import Any

from ovnloom.core.ovn.columns import Schema

DATAPATHS = ("Logical_Switch", "Logical_Router")
TABLE = "Network_Function_Group"  # it came with the release that has the fault
ROW = {"name": "ovnloom-recompute", "id": 255, "mode": "inline"}  # no ACL refers to it


def operations(schema: Schema) -> list[dict[str, Any]]:
    """Returns what a transaction needs besides that inserts one of ``DATAPATHS``."""
    if TABLE not in schema.tables:
        return []
    return [{"op": "delete", "table": TABLE, "where": [["name", "==", ROW["name"]]]}, {"op": "insert", "table": TABLE, "row": ROW}]
