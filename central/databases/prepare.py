"""Decides which file a server starts with: its own, a new cluster's, or one that joins the others.

The northbound database is rendered again from the API, and the southbound one from that. So a file that no server can read is put aside,
never repaired. The one thing to avoid is a second, empty cluster beside one that has data.
"""

from __future__ import annotations

from pathlib import Path

from ovnloom.central.databases import files, peers, schema
from ovnloom.central.databases.member import Member
from ovnloom.central.databases.peers import State
from ovnloom.central.databases.tools import Failed, log, run

NOBODY_HAS_DATA = (State.SILENT, State.JOINING)


def prepare(member: Member, *, after_crash: bool = False) -> None:
    """Leaves a file with which the server can start. Raises ``Failed`` or ``OSError`` if it has to wait.

    *after_crash*: the last server ended at once, so the file may be damaged further inside.
    """
    with files.exclusive(member):
        if not member.is_alone:
            files.require_room(member)
        member.run_file("placeholder").unlink(missing_ok=True)
        if member.file.exists():
            _archive_if_damaged(member.file, thorough=after_crash)
        if member.is_alone:
            _prepare_standalone(member)
        else:
            _prepare_clustered(member)


def _archive_if_damaged(file: Path, *, thorough: bool) -> None:
    damage = files.damage_of(file, thorough=thorough)
    if damage:
        files.archive(file, f"{file} {damage}")


def _prepare_standalone(member: Member) -> None:
    if member.file.exists() and files.is_clustered(member.file):
        _make_standalone(member.file, "one member is left, its file becomes a standalone one")
    if member.file.exists():
        schema.convert_file(member)
    else:
        files.require_room(member)  # else each try would leave an empty file, whose backups would displace the others
        run("ovsdb-tool", "create", member.file, member.schema_file)


def _make_standalone(file: Path, reason: str) -> None:
    """Keeps the data of a Raft file. Leaves no file if there is none to keep."""
    if not files.has_joined(file):
        file.unlink()
        return
    try:
        with files.replacing(file, reason) as standalone:
            run("ovsdb-tool", "cluster-to-standalone", standalone, file)
    except Failed:
        _archive_if_damaged(file, thorough=True)
        if file.exists():  # the disk may be full
            raise


def _prepare_clustered(member: Member) -> None:
    file = member.file
    is_rejoining = member.leaving_marker.exists()
    if is_rejoining and file.exists():
        files.archive(file, "this member joins again, with TLS")

    if file.exists() and files.is_clustered(file):
        address = run("ovsdb-tool", "db-local-address", file)
        can_speak_it = member.protocol == "ssl" or address.startswith("tcp:")
        if member.is_own(address) and can_speak_it:
            return
        _make_standalone(file, f"its member had the address {address}, this one has {member.raft_address(member.address)}")

    may_create_cluster = file.exists() or not member.predecessors
    if may_create_cluster:
        elsewhere = peers.best_of_others(member)
        if elsewhere in NOBODY_HAS_DATA:
            _begin_cluster(member)
            return
        if elsewhere is State.LEADERLESS:
            raise Failed("the other members have a cluster without a leader; waiting, for a second cluster beside it would lose theirs")

    if file.exists():
        files.archive(file, "another member has the database, this one joins it")
    _join(member, is_rejoining=is_rejoining)


def _begin_cluster(member: Member) -> None:
    """A member that does not answer may have the data, so those that could are awaited."""
    if member.file.exists():
        if not peers.all_are(member, member.predecessors, State.JOINING):
            raise Failed(f"waiting for {' '.join(member.predecessors)}, which may have a cluster")
        reason = f"there are {len(member.addresses)} members now, the standalone file becomes a Raft one"
        with files.replacing(member.file, reason) as clustered:
            _create_cluster(member, clustered, contents=member.file)
    elif peers.all_are(member, member.others, State.JOINING):
        _create_cluster(member, member.file, contents=member.schema_file)
    else:
        _create_placeholder(member)


def _create_cluster(member: Member, file: Path, contents: Path) -> None:
    log(f"{member.database.short}: no other member has a cluster: creating it")
    run("ovsdb-tool", f"--election-timer={member.election_timer}", "create-cluster", file, contents, member.raft_address(member.address))


def _create_placeholder(member: Member) -> None:
    """Creates a database that joins nobody, which tells the others that this member has no data.

    It must not speak Raft yet: they would remember its server ID, and ignore the one that it gets when it creates the cluster.
    """
    others = " ".join(member.others)
    log(f"{member.database.short}: waiting for all of {others}: an empty cluster is created only if none of them has data")
    own, nobody = member.run_file("placeholder"), member.run_folder / "nobody"
    run("ovsdb-tool", "join-cluster", member.file, member.database.name, f"unix:{own}", f"unix:{nobody}")


def placeholder_is_done(member: Member) -> bool:
    """Says whether the server of a placeholder has to restart, to create the cluster or to join one."""
    if not member.run_file("placeholder").is_socket():
        return False
    return peers.all_are(member, member.others, State.JOINING) or peers.best_of_others(member) not in NOBODY_HAS_DATA


def _join(member: Member, *, is_rejoining: bool) -> None:
    remotes = [member.raft_address(address) for address in member.others]
    if is_rejoining:  # the others may still have their Raft addresses without TLS
        remotes += [member.raft_address(address, "tcp") for address in member.others]
    log(f"{member.database.short}: joining by {' '.join(remotes)}")
    run("ovsdb-tool", "join-cluster", member.file, member.database.name, member.raft_address(member.address), *remotes)
