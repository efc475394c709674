"""Database files. One that is replaced is kept as a backup, and stays in place until its successor is complete."""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from ovnloom.central.databases.member import Member
from ovnloom.central.databases.tools import Failed, log, run, succeeds

BACKUPS = 5  # of each database
ROOM = 2 << 20  # bytes: twice what probes.py asks for


@contextmanager
def exclusive(member: Member, *, wait: bool = False) -> Iterator[None]:
    """Keeps a start and a restore from changing the file at the same time. Unless told to *wait*, raises ``Failed`` for the second."""
    with member.run_file("lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX if wait else fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Failed("waiting for the end of a restore") from None
        yield


def server_lock(file: Path) -> Path:
    """Returns the file that Open vSwitch locks while it writes *file*."""
    return file.with_name(f".{file.name}.~lock~")


def require_room(member: Member) -> None:
    """Raises ``Failed`` if the disk is full: a Raft member that has failed to write never writes again."""
    probe = member.data_folder / f".room-{member.database.short}"
    try:
        probe.write_bytes(bytes(ROOM))
    except OSError:
        raise Failed(f"waiting until {member.data_folder} has room") from None
    finally:
        probe.unlink(missing_ok=True)


def is_clustered(file: Path) -> bool:
    return succeeds("ovsdb-tool", "db-is-clustered", file)


def has_joined(file: Path) -> bool:
    """Says whether a Raft file belongs to a cluster. If not, it has no data."""
    return succeeds("ovsdb-tool", "db-cid", file)


def damage_of(file: Path, *, thorough: bool) -> str:
    """Says why no server can start with *file*; empty if one can. Unless *thorough*, it reads only the first record."""
    if not file.stat().st_size:
        return "is empty"
    try:
        name = run("ovsdb-tool", "db-name", file)
    except Failed:
        return "is not a database"
    if not thorough:
        return ""
    check = ("check-cluster", file) if is_clustered(file) else ("query", file, json.dumps([name]))
    try:
        run("ovsdb-tool", *check)
    except Failed as error:
        has_only_a_snapshot = "all logs are empty" in str(error)  # as after a compaction
        return "" if has_only_a_snapshot else "is damaged"
    return ""


def new_backup_name(file: Path) -> Path:
    return file.with_name(f"{file.name}.backup-{datetime.now(UTC):%Y%m%d%H%M%S-%f}000")


def drop_old_backups(file: Path) -> None:
    backups = sorted(file.parent.glob(f"{file.name}.backup-[0-9]*-[0-9]*"))
    for backup in backups[:-BACKUPS]:
        backup.unlink(missing_ok=True)


def archive(file: Path, reason: str) -> None:
    """Turns *file* into a backup."""
    _link_backup(file, reason)
    file.unlink()
    server_lock(file).unlink(missing_ok=True)


@contextmanager
def replacing(file: Path, reason: str) -> Iterator[Path]:
    """Yields the path at which to write the successor of *file*. If the block raises, *file* stays as it is."""
    successor = file.with_name(f"{file.name}.part")
    successor.unlink(missing_ok=True)
    try:
        yield successor
        _link_backup(file, reason)
        successor.replace(file)
    finally:
        successor.unlink(missing_ok=True)
        server_lock(successor).unlink(missing_ok=True)


def _link_backup(file: Path, reason: str) -> None:
    backup = new_backup_name(file)
    os.link(file, backup)
    log(f"{reason}: kept as {backup}")
    drop_old_backups(file)
