"""Asks the servers of a database how they are. Each tells by its database ``_Server`` (ovsdb-server(5))."""

from __future__ import annotations

import re
from collections.abc import Iterable
from enum import Enum
from typing import NamedTuple

from ovnloom.central.databases.member import Member
from ovnloom.central.databases.tools import Failed, control, select

NO_CLUSTER = "00000000-0000-0000-0000-000000000000"
_SERVER_LINE = re.compile(r"^ +(\w+) \(\w+ at ([^)]+)\)( \(self\))?", re.MULTILINE)


class State(Enum):
    """From least to most that a server can say for the existence of a cluster."""

    SILENT = 0
    JOINING = 1  # it has no data, and does not know its cluster yet
    STANDALONE = 2
    LEADERLESS = 3
    CONNECTED = 4


class Status(NamedTuple):
    """*log_index* says how much of the Raft log the server has applied."""

    state: State
    log_index: int = 0


class RaftServer(NamedTuple):
    id: str
    address: str
    is_self: bool


def status_at(member: Member, remote: str) -> Status:
    query: dict[str, object] = {
        "table": "Database",
        "where": [["name", "==", member.database.name]],
        "columns": ["cid", "connected", "index", "model"],
    }
    try:
        rows = select(remote, "_Server", query, *member.tls_options)
    except Failed:
        return Status(State.SILENT)
    if not rows:
        return Status(State.SILENT)
    [row] = rows
    if row["model"] == "standalone":
        return Status(State.STANDALONE)
    kind, cluster_id = row["cid"]
    if kind != "uuid" or cluster_id == NO_CLUSTER:
        return Status(State.JOINING)
    index = row["index"] if isinstance(row["index"], int) else 0
    return Status(State.CONNECTED if row["connected"] else State.LEADERLESS, index)


def status_of(member: Member, address: str) -> Status:
    """Asks the member at *address*."""
    return status_at(member, member.client_remote(address))


def best_of_others(member: Member) -> State:
    """Returns the state of the other member that has come furthest."""
    best = State.SILENT
    for address in member.others:
        state = status_of(member, address).state
        if state is State.CONNECTED:
            return state
        if state.value > best.value:
            best = state
    return best


def all_are(member: Member, addresses: Iterable[str], state: State) -> bool:
    return all(status_of(member, address).state is state for address in addresses)


def raft_servers(member: Member) -> list[RaftServer]:
    """Returns the servers of the cluster, as the local one knows them. Raises ``Failed``."""
    status = control(member.run_file("ctl"), "cluster/status", member.database.name)
    return [RaftServer(server_id, address, bool(own)) for server_id, address, own in _SERVER_LINE.findall(status)]
