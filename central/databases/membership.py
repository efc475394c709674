"""What a member does once its server runs: it joins, catches up, removes former members, and moves to TLS."""

from __future__ import annotations

import json
import os
import signal
import time
from contextlib import suppress

from ovnloom.central.databases import peers
from ovnloom.central.databases.member import Member, host_of
from ovnloom.central.databases.peers import RaftServer, State
from ovnloom.central.databases.prepare import placeholder_is_done
from ovnloom.central.databases.tools import Failed, control, is_running, log, run, succeeds


class ServerEnded(Exception):
    """The process that a step is for has ended. Its keeper starts another one, and the steps anew."""


def require_running(pid: int) -> None:
    if not is_running(pid):
        raise ServerEnded


def settle(member: Member, pid: int) -> None:
    """Returns when the server *pid* is connected, and has what the others have. Raises ``ServerEnded``."""
    _wait_until_connected(member, pid)
    if not member.is_alone:
        _catch_up(member, pid)
        _remove_former_members(member, pid)


def is_connected(member: Member, timeout: int) -> bool:
    """Waits for up to *timeout* seconds until the local server has a leader."""
    return succeeds("ovsdb-client", f"--timeout={timeout}", "wait", member.local_remote, member.database.name, "connected")


def _wait_until_connected(member: Member, pid: int) -> None:
    # From one member to several: only the restart of that one makes a cluster. So this one counts as ready, and that one is replaced next.
    waits_for_restart = member.run_file("next")
    while True:
        if peers.best_of_others(member) is State.STANDALONE:
            waits_for_restart.touch()
        else:
            waits_for_restart.unlink(missing_ok=True)
        if is_connected(member, timeout=2):
            waits_for_restart.unlink(missing_ok=True)
            return
        require_running(pid)
        if placeholder_is_done(member):
            _stop_server(member, pid)
            raise ServerEnded


def _catch_up(member: Member, pid: int) -> None:
    wanted = max(peers.status_of(member, address).log_index for address in member.others)
    if not wanted:
        return
    name = member.database.name
    reached = [["name", "==", name], ["index", ">=", wanted]]
    wait = {"op": "wait", "table": "Database", "where": reached, "columns": ["name"], "until": "==", "rows": [{"name": name}]}
    while True:
        with suppress(Failed):
            if json.loads(run("ovsdb-client", "transact", member.local_remote, json.dumps(["_Server", wait]))) == [{}]:
                return
        require_running(pid)
        time.sleep(1)


def _remove_former_members(member: Member, pid: int) -> None:
    """They would count towards the majority for ever. The leader may refuse, as during an election."""
    while True:
        try:
            for server in peers.raft_servers(member):
                if _is_former(member, server):
                    log(f"{member.database.short}: removing the former member {server.id} at {server.address}")
                    control(member.run_file("ctl"), "cluster/kick", member.database.name, server.id)
            return
        except Failed as error:
            require_running(pid)
            log(f"{member.database.short}: former members cannot be removed yet: {error}")
            time.sleep(1)


def _is_former(member: Member, server: RaftServer) -> bool:
    """Says whether *server* is this member from before it lost its file, or a dead one that was replaced."""
    if server.is_self:
        return False
    if member.is_own(server.address):
        return True
    address = host_of(server.address)
    if address in member.addresses:
        return False
    return peers.status_of(member, address).state is State.SILENT  # one that answers may have a newer list of members


def move_to_tls(member: Member, pid: int) -> None:
    """Makes the server leave and join again, if its Raft address lacks TLS. Raises ``ServerEnded`` and ``Failed``.

    The protocol is part of that address, which cannot change. The members move one after the other, once all of them have the keys.
    """
    member.leaving_marker.unlink(missing_ok=True)  # it has joined
    if member.protocol != "ssl" or member.is_alone:
        return
    if not any(server.is_self and server.address.startswith("tcp:") for server in peers.raft_servers(member)):
        return
    log(f"{member.database.short}: Raft goes on without TLS until all members have it")
    while not _is_next_for_tls(member):
        time.sleep(2)
        require_running(pid)
    member.leaving_marker.touch()
    control(member.run_file("ctl"), "cluster/leave", member.database.name)
    succeeds("ovsdb-client", "--timeout=60", "wait", member.local_remote, member.database.name, "removed")
    _stop_server(member, pid)


def _is_next_for_tls(member: Member) -> bool:
    try:
        servers = peers.raft_servers(member)
    except Failed:
        return False
    with_tls = {host_of(server.address) for server in servers if server.address.startswith("ssl:")}
    if len(servers) != len(member.addresses) or not with_tls.issuperset(member.predecessors):
        return False
    return peers.all_are(member, member.others, State.CONNECTED)


def _stop_server(member: Member, pid: int) -> None:
    try:
        control(member.run_file("ctl"), "exit", timeout=3)  # a leader hands over first
    except Failed:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
