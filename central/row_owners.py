"""Lets the node that runs a BFD session or a load balancer's health check report its status.

OVN's role lets a node change a southbound ``BFD`` or ``Service_Monitor`` row only if ``chassis_name`` names it, and a refused report makes
the node's whole transaction fail. ovn-northd 25.03 does not keep that column current:

- For a BFD session it stays empty for ports that move between gateway nodes, and for ports that are bound after the row was made.
- For a health check it still names the previous node if the backend's port moves without going down.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import structlog

from ovnloom.central.bfd_restarts import DATABASE, SOURCE_PORTS
from ovnloom.central.local_database import follow
from ovnloom.core.ovn.remote import transact
from ovnloom.sdk.internal.ovn.monitor import Conditions, Tables
from ovnloom.sdk.internal.ovn.query import rows, select

log = structlog.get_logger()

REDIRECT_PREFIX = "cr-"  # cr-NAME is the part of router port NAME that is bound to its active gateway node
BOUND_ROUTER_PORTS = [["type", "==", "l3gateway"], ["type", "==", "chassisredirect"]]

Rows = Sequence[Mapping[str, Any]]


async def keep(southbound: Path) -> None:
    """Keeps ``chassis_name`` of all sessions and health checks up to date, through the socket *southbound*. Never returns."""
    remote = f"unix:{southbound}"
    sessions = {"BFD": ["logical_port", "chassis_name"], "Port_Binding": ["chassis"]}
    checks = {"Service_Monitor": ["logical_port", "chassis_name"], "Port_Binding": ["logical_port", "chassis"], "Chassis": ["name"]}
    async with asyncio.TaskGroup() as group:
        group.create_task(follow(southbound, DATABASE, sessions, _router_ports, partial(_correct_sessions, remote)))
        group.create_task(follow(southbound, DATABASE, checks, _checked_ports, partial(_correct_checks, remote)))


def _router_ports(tables: Tables) -> Conditions:
    return {"Port_Binding": BOUND_ROUTER_PORTS}


def _checked_ports(tables: Tables) -> Conditions:
    """Only these are followed, so other Pods cost nothing."""
    ports = sorted({check.get("logical_port", "") for check in tables["Service_Monitor"].values()})
    return {"Port_Binding": [False, *(["logical_port", "==", port] for port in ports)]}  # an empty list would match all


async def _correct_checks(remote: str, tables: Tables) -> None:
    names = {uuid: chassis["name"] for uuid, chassis in tables["Chassis"].items()}
    owners = {binding["logical_port"]: names.get(binding["chassis"] or "") for binding in tables["Port_Binding"].values()}
    updates = [
        _update_if_unchanged("Service_Monitor", uuid, check.get("chassis_name", ""), {"chassis_name": owner})
        for uuid, check in tables["Service_Monitor"].items()
        if (owner := owners.get(check.get("logical_port"))) and owner != check.get("chassis_name")
    ]
    if updates:
        await transact(remote, DATABASE, updates, None)
        log.info("health_checks.owners_corrected", checks=len(updates))


async def _correct_sessions(remote: str, tables: Tables) -> None:
    if not tables["BFD"]:
        return
    [listed] = await transact(remote, DATABASE, [select("BFD", ["_uuid", "logical_port", "chassis_name", "src_port", "status"])], None)
    if not (sessions := list(rows(listed))):
        return
    ports = {prefix + session["logical_port"] for session in sessions for prefix in ("", REDIRECT_PREFIX)}
    queries = [select("Port_Binding", ["logical_port", "chassis", "options"], [["logical_port", "==", port]]) for port in ports]
    chassis, *bindings = await transact(remote, DATABASE, [select("Chassis", ["_uuid", "name"]), *queries], None)
    owners = _session_owners([binding for result in bindings for binding in rows(result, ["chassis"])], list(rows(chassis)))
    if updates := list(_session_updates(sessions, owners)):
        await transact(remote, DATABASE, updates, None)
        log.info("bfd.owners_corrected", sessions=len(updates))


def _session_owners(bindings: Rows, chassis: Rows) -> dict[str, str]:
    """The name of the chassis that runs the sessions of each router port."""
    names = {row["_uuid"]: row["name"] for row in chassis}
    owners = {}
    for binding in bindings:
        options = binding["options"]
        if pinned_to := options.get("l3gateway-chassis"):  # known before the node has claimed the port
            owners[binding["logical_port"]] = pinned_to
        elif "distributed-port" in options and binding["chassis"]:
            owners[options["distributed-port"]] = names[binding["chassis"][0]]
    return owners


def _session_updates(sessions: Rows, owners: Mapping[str, str]) -> Iterator[dict[str, Any]]:
    """A node does not repeat a report that was refused. So a session that is not up gets another source port, which starts it again."""
    taken = {session["src_port"] for session in sessions}
    free_ports = (port for port in SOURCE_PORTS if port not in taken)
    for session in sessions:
        owner = owners.get(session["logical_port"])
        if owner and owner != session["chassis_name"]:
            source_port = session["src_port"] if session["status"] == "up" else next(free_ports, session["src_port"])
            yield _update_if_unchanged("BFD", session["_uuid"], session["chassis_name"], {"chassis_name": owner, "src_port": source_port})


def _update_if_unchanged(table: str, uuid: str, previous_owner: str, columns: Mapping[str, object]) -> dict[str, Any]:
    """Each member of ovn-central sends this; only the first update still matches the row."""
    where = [["_uuid", "==", ["uuid", uuid]], ["chassis_name", "==", previous_owner]]
    return {"op": "update", "table": table, "where": where, "row": columns}
