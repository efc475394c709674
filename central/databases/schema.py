"""Gives a database the schema of this image's OVN, which may also be an older one.

What cannot be converted is served as it is: OVN's programs leave out what the database does not know.
"""

from __future__ import annotations

import json
import shutil

from ovnloom.central.databases import files
from ovnloom.central.databases.member import Member
from ovnloom.central.databases.tools import Failed, log, run, select, succeeds


def image_version(member: Member) -> str:
    return str(json.loads(member.schema_file.read_bytes())["version"])


def served_version(member: Member) -> str:
    """Raises ``Failed``."""
    return run("ovsdb-client", "--timeout=10", "get-schema-version", member.local_remote, member.database.name)


def convert_file(member: Member) -> None:
    """Converts a standalone file, before its server starts."""
    file = member.file
    if not _needs_conversion(member):
        return
    old, new = run("ovsdb-tool", "db-version", file), image_version(member)
    backup = files.new_backup_name(file)
    try:
        shutil.copy2(file, backup)
    except OSError as error:
        backup.unlink(missing_ok=True)
        log(f"{file} keeps its schema {old}, although this image has {new}: there is no room for a backup: {error.strerror}")
        return
    try:
        run("ovsdb-tool", "compact", file)  # replaying its history under another schema's garbage collection could lose rows
        run("ovsdb-tool", "convert", file, member.schema_file)
    except Failed as error:
        log(f"{file} keeps its schema {old}, although this image has {new}: {error}")
    else:
        log(f"{file}: {_describe_change(old, new)}; the file before is kept as {backup}")
    files.drop_old_backups(file)


def _needs_conversion(member: Member) -> bool:
    try:
        return run("ovsdb-tool", "needs-conversion", member.file, member.schema_file) == "yes"
    except Failed:  # the server ends with such a file, which is then checked
        return False


def convert_cluster(member: Member) -> None:
    """Converts the database of a cluster while it is served, if no member that answers has another image.

    While members are replaced, those of the old image must be able to read what is written, and their northd works on.
    """
    if member.is_alone:
        return
    name, new = member.database.name, image_version(member)
    try:
        old = served_version(member)
    except Failed:
        return
    if old == new:
        return
    if other := member_with_other_image(member):
        log(f"{name} keeps its schema {old} until all members run this image, which has {new}; not yet: {other}")
        return
    backup = files.new_backup_name(member.file)
    try:
        with backup.open("wb") as output:
            run("ovsdb-client", "--timeout=60", "backup", member.local_remote, name, output=output)
        run("ovsdb-client", "--timeout=60", "convert", member.local_remote, member.schema_file)
    except (Failed, OSError) as error:
        log(f"{name} keeps its schema {old}, although this image has {new}: {error}")
    else:
        log(f"{name}: {_describe_change(old, new)}; what it was is kept as {backup}")
    files.drop_old_backups(member.file)


def member_with_other_image(member: Member) -> str:
    """Names a member that answers and whose image has another schema; empty if there is none."""
    own = image_version(member)
    for address in member.others:
        try:
            version = _image_version_at(member, address)
        except Failed:
            continue
        if version != own:
            return f"{address} has {version}" if version else address
    return ""


def _image_version_at(member: Member, address: str) -> str:
    """Returns what start-db.sh has noted in that member's local database. Older images note nothing."""
    query: dict[str, object] = {"table": "Connection", "columns": ["external_ids"]}
    for connection in select(member.client_remote(address), "Local_Config", query, *member.tls_options):
        _, pairs = connection["external_ids"]
        return str(dict(pairs).get("schema", ""))
    return ""


def awaits_conversion(member: Member) -> bool:
    """Says whether northd has to stay paused. A new one would fail at each transaction with an old schema, and keep the lock."""
    try:
        is_current = served_version(member) == image_version(member)
    except Failed:
        is_current = False
    return not is_current and bool(member_with_other_image(member))


def wait_for_change(member: Member) -> None:
    """Returns when the server converts the database, which ends all monitors, or after a minute."""
    table = f"{member.database.short.upper()}_Global"
    succeeds("ovsdb-client", "--timeout=60", "monitor", member.local_remote, member.database.name, table, "nb_cfg")


def _describe_change(old: str, new: str) -> str:
    if succeeds("ovsdb-tool", "compare-versions", old, ">", new):
        return f"a newer OVN wrote it (schema {old}), this image has {new}; what only the newer one knows is left out"
    return f"schema {old} becomes {new}"
