"""OVN's two databases: their command line tools, their state, and backups."""

from __future__ import annotations

import hashlib
import json
import re
import subprocess
import time
from pathlib import Path
from typing import BinaryIO, NamedTuple

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.kubectl_ko.errors import CommandError, explain_kubectl

OVSDB_CLIENT = ("ovsdb-client", "--no-leader-only", "--timeout=120")


class Database(NamedTuple):
    short: str
    name: str

    @property
    def control(self) -> str:
        """The control socket of its server."""
        return f"/run/ovn/ovn{self.short}_db.ctl"

    @property
    def leader_label(self) -> str:
        return f"ovn-{self.short}-leader"


NB, SB = Database("nb", "OVN_Northbound"), Database("sb", "OVN_Southbound")


def nbctl(cluster: Cluster, words: list[str]) -> None:
    cluster.replace_process_by(cluster.leader(NB.leader_label), "ovn-nbctl", *words)


def sbctl(cluster: Cluster, words: list[str]) -> None:
    cluster.replace_process_by(cluster.leader(SB.leader_label), "ovn-sbctl", *words)


def ic_server(cluster: Cluster) -> Pod:
    """A member of ovn-ic-server, a ready one if possible. Each passes writes on to its leader."""
    return min(cluster.pods_of("ovn-ic-server"), key=lambda pod: not pod.ready)


def icnbctl(cluster: Cluster, words: list[str]) -> None:
    cluster.replace_process_by(ic_server(cluster), "ovn-ic-nbctl", "--no-leader-only", *words)


def icsbctl(cluster: Cluster, words: list[str]) -> None:
    cluster.replace_process_by(ic_server(cluster), "ovn-ic-sbctl", "--no-leader-only", *words)


def central_pods(cluster: Cluster) -> list[Pod]:
    """The members of ovn-central, in the order of NODE_IPS: the first one starts a new Raft cluster. Raises ``CommandError``."""
    pods = cluster.pods_of("ovn-central")
    order = member_addresses(pods[0])
    return sorted(pods, key=lambda pod: order.index(pod.address) if pod.address in order else len(order))


def member_addresses(pod: Pod) -> list[str]:
    """Of all members of ovn-central, as *pod*, which is one of them, was told."""
    environment = {each["name"]: each.get("value", "") for each in pod.object["spec"]["containers"][0].get("env", ())}
    return [address for address in environment.get("NODE_IPS", "").split(",") if address]


NO_CLUSTER = "is not a valid command"  # what a server whose database stands alone says to every question about its cluster


def cluster_status(cluster: Cluster, database: Database, pod: Pod) -> str:
    """Raises ``CommandError``."""
    try:
        return cluster.exec(pod, "ovs-appctl", "-t", database.control, "cluster/status", database.name).rstrip()
    except CommandError as error:
        if NO_CLUSTER not in str(error):
            raise
    size = int(cluster.exec(pod, "sh", "-c", f'stat -c %s "${{DB_DIR:-/etc/ovn}}/ovn{database.short}_db.db"'))
    return f"Name: {database.name}\nStatus: stands alone; ovn-central has one member, so there is no cluster\nSize: {size / 1024:.0f} KiB"


def storage_status(cluster: Cluster, database: Database, pod: Pod) -> str:
    """`status: ok`, or what is wrong with the file. Raises ``CommandError``."""
    return cluster.exec(pod, "ovs-appctl", "-t", database.control, "ovsdb-server/get-db-storage-status", database.name).rstrip()


def kick(cluster: Cluster, database: Database, server: str) -> str:
    """Raises ``CommandError``."""
    leader = cluster.leader(database.leader_label)
    try:
        return cluster.exec(leader, "ovs-appctl", "-t", database.control, "cluster/kick", database.name, server)
    except CommandError as error:
        if NO_CLUSTER in str(error):
            raise CommandError(f"{database.name} stands alone: there is no cluster, so nobody can be removed from it") from None
        if "unknown server" not in str(error):
            raise
        raise CommandError(
            f"{database.name} has no member {server!r}; `kubectl ko {database.short} status` lists them with their IDs"
        ) from None


def backup(cluster: Cluster, database: Database) -> Path:
    """Copies the database as it is at one moment into the current folder; its server goes on. Raises ``CommandError``."""
    pod = cluster.leader(database.leader_label)
    while (target := Path.cwd() / f"ovn{database.short}_db.{time.strftime('%m%d%H%M%S')}.backup").exists():
        time.sleep(0.1)  # another one is not overwritten
    unfinished = target.with_suffix(".unfinished")
    argv = cluster.exec_argv(pod, "ovsdb-client", "-t", "120", "backup", f"unix:{database.control[:-4]}.sock", database.name)
    try:
        unfinished.touch(mode=0o600)
        with unfinished.open("w+b") as file:
            done = subprocess.run(argv, stdout=file, stderr=subprocess.PIPE, check=False)
            if done.returncode:
                raise CommandError(explain_kubectl(done.stderr.decode(errors="replace")))
            file.seek(0)
            try:
                database_name(file)
            except CommandError as error:
                raise CommandError(f"what {pod.name} sent is no backup: {error}") from None
        unfinished.replace(target)
    except OSError as error:
        raise CommandError(f"{unfinished}: {error.strerror}") from None
    finally:
        if unfinished.exists():
            unfinished.unlink()
    return target


def database_name(file: BinaryIO) -> str:
    """Of the database in a standalone file of ovsdb(5). Checks every record; raises ``CommandError`` if one is not whole."""
    name = ""
    while header := file.readline(200):
        if header.startswith(b"OVSDB CLUSTER"):
            raise CommandError("it is the file of a Raft member; `ovsdb-tool cluster-to-standalone NEW FILE` makes a backup of it")
        record = re.fullmatch(rb"OVSDB JSON (\d{1,12}) ([0-9a-f]{40})\n", header)
        if not record:
            raise CommandError("it is damaged" if name else "it is no database of OVSDB")
        content = file.read(int(record[1]))
        if len(content) < int(record[1]) or hashlib.sha1(content).hexdigest().encode() != record[2]:
            raise CommandError("it is damaged, or its end is missing")
        name = name or str(json.loads(content).get("name", "?"))
    if not name:
        raise CommandError("it is empty")
    return name
