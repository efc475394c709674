"""`nb restore`: another northbound database for all members of ovn-central, while pods keep their network."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod, output
from ovnloom.cli.kubectl_ko.controller import ovnloom_argv
from ovnloom.cli.kubectl_ko.database import NB, backup, central_pods, database_name, member_addresses
from ovnloom.cli.kubectl_ko.errors import CommandError

MEMBER_MODULE = "ovnloom.central.databases"  # its restore.py describes the steps
SEND_FILE = 'cd "${DB_DIR:-/etc/ovn}" && cat "$1"'
RECEIVE_FILE = 'umask 077; cd "${DB_DIR:-/etc/ovn}" && cat >"$1"'


class Member:
    """A member of ovn-central which runs the steps of a restore until the block ends, or this process."""

    def __init__(self, cluster: Cluster, pod: Pod, stamp: str) -> None:
        self.pod, self._calls = pod, 0
        argv = cluster.exec_argv(pod, "python3", "-m", MEMBER_MODULE, "restore", "nb", stamp, stdin=True)
        self._process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)

    def __enter__(self) -> Member:
        return self

    def __exit__(self, *_: object) -> None:
        with suppress(OSError):
            self._process.communicate()

    def call(self, function: str) -> None:
        """Begins a step; ``result`` waits for it."""
        assert self._process.stdin
        self._calls += 1
        with suppress(OSError):  # then there is no result either
            self._process.stdin.write(f"{self._calls} {function}\n".encode())
            self._process.stdin.flush()

    def result(self) -> str:
        """What the last call printed. Raises ``CommandError`` if it failed."""
        assert self._process.stdout
        for line in self._process.stdout:
            number, _, rest = line.decode(errors="replace").strip().partition(" ")
            if number == str(self._calls):  # an older one may be on its way since Ctrl-C
                result, _, printed = rest.partition(" ")
                if result != "ok":
                    raise CommandError(f"{self.pod.name} on {self.pod.node}: {printed or 'it failed'}")
                return printed.strip()
        raise CommandError(f"the connection to {self.pod.name} on {self.pod.node} ended")


def call_all(members: Sequence[Member], function: str) -> list[str]:
    """At the same time. Raises ``CommandError``."""
    for member in members:
        member.call(function)
    return [member.result() for member in members]


def restore(cluster: Cluster, file: Path | None) -> None:
    """Makes *file* the northbound database of all members; without it, what the member with the longest log has.

    ovn-northd pauses until the controller has added what is newer, so nodes and pods do not notice. Raises ``CommandError``.
    """
    pods = central_pods(cluster)
    if missing := sorted(set(member_addresses(pods[0])) - {pod.address for pod in pods}):
        raise CommandError(
            f"the member of ovn-central on {', '.join(missing)} does not run, and its old file could bring the old database back later: "
            "start it, or take it out of MASTER_NODES, and try again; nothing was changed"
        )
    for pod in pods:
        check_member(cluster, pod)
    stamp = time.strftime("%Y%m%d%H%M%S")
    new_file = f"ovnnb_db.db.new-{stamp}"  # as the members call it
    way_back = None
    if file:
        check_backup(file)
        if not cluster.pods("app=kube-ovn-controller"):
            raise CommandError(
                "no pod of kube-ovn-controller runs, so pods that are newer than the backup would lose their network: "
                "start it and try again; nothing was changed"
            )
        way_back = copy_before(cluster)
    with ExitStack() as stack:
        members = [stack.enter_context(Member(cluster, pod, stamp)) for pod in pods]
        if file:
            output(cluster.exec_argv(pods[0], "sh", "-c", RECEIVE_FILE, "sh", new_file, stdin=True), file.read_bytes())
            call_all(members[:1], "check")
        call_all(members, "pause")
        indexes = [int(printed) for printed in call_all(members, "index")]
        call_all(members, "stop")
        newest = members[indexes.index(max(indexes))]
        if not file:
            call_all([newest], "copy")
            call_all([newest], "check")
            if newest is not members[0]:
                content = output(cluster.exec_argv(newest.pod, "sh", "-c", SEND_FILE, "sh", new_file))
                output(cluster.exec_argv(pods[0], "sh", "-c", RECEIVE_FILE, "sh", new_file, stdin=True), content)
        kept = call_all(members, "exchange")
        try:
            call_all(members, "start")
            call_all(members, "await")
        except BaseException:
            call_all(members, "stop")
            print("The new database is not served, so the one before is put back.", file=sys.stderr)
            raise
        for pod, printed in zip(pods, kept):
            if printed:
                print(f"{pod.node}: the database before is kept as {path_on_node(pod)}/ovnnb_db.db.before-{stamp}", flush=True)
        complete = add_newer(cluster)
    try:
        cluster.exec(cluster.leader(NB.leader_label), "ovn-nbctl", "--timeout=90", "--wait=hv", "sync")
    except CommandError as error:
        raise CommandError(
            f"the database is restored, but not all nodes follow it yet: {error}; `kubectl ko diagnose all` tells what is wrong"
        ) from None
    newer = ", with what the cluster needs today" if complete else ""
    print(f"The northbound database is {file or f'the copy on {newest.pod.node}'}{newer}; all nodes follow it.")
    if way_back:
        print(f"To go back: kubectl ko nb restore {way_back.name}")


def check_member(cluster: Cluster, pod: Pod) -> None:
    """Raises ``CommandError`` unless *pod* can take part in a restore."""
    try:
        cluster.exec(pod, "true")
    except CommandError as error:
        raise CommandError(
            f"{pod.name} on {pod.node} does not answer: {error}; nothing was changed. If the node is gone for good, "
            "delete it with `kubectl delete node`, and upgrade the chart: then the other members go on without it"
        ) from None
    try:
        cluster.exec(pod, "python3", "-c", f"import {MEMBER_MODULE}")
    except CommandError:
        raise CommandError(
            f"{pod.name} on {pod.node} runs ovnloom 0.3.0 or older: use the kubectl-ko of that release; nothing was changed"
        ) from None


def check_backup(file: Path) -> None:
    """Raises ``CommandError`` if it is no northbound database."""
    try:
        with file.open("rb") as content:
            name = database_name(content)
        if name != NB.name:
            raise CommandError(f"it is a backup of {name}, not of {NB.name}")
    except (OSError, CommandError) as error:
        raise CommandError(f"{file}: {error.strerror if isinstance(error, OSError) else error}; nothing was changed") from None


def copy_before(cluster: Cluster) -> Path | None:
    """A backup of what is to be replaced; a database that is not served cannot be copied."""
    try:
        return backup(cluster, NB)
    except CommandError as error:
        print(f"The present database is kept on the nodes only, because it cannot be copied: {error}", file=sys.stderr)
        return None


def path_on_node(pod: Pod, mounted: str = "/etc/ovn") -> str:
    """Where a folder of the container is on its node."""
    spec = pod.object["spec"]
    names = [mount["name"] for mount in spec["containers"][0].get("volumeMounts", ()) if mount["mountPath"] == mounted]
    paths = [volume["hostPath"]["path"] for volume in spec.get("volumes", ()) if volume["name"] in names and "hostPath" in volume]
    return str(paths[0]) if paths else mounted


def add_newer(cluster: Cluster) -> bool:
    """The controller writes what the Kubernetes API says and the database does not have. Whether it did."""
    try:
        print(output(ovnloom_argv(cluster, "rebuild", "--yes")).decode(errors="replace"), end="")
        return True
    except CommandError as error:
        print(
            f"kubectl ko: kube-ovn-controller could not add what is newer than the database: {error}; "
            "once it works again, `kubectl ko rebuild` does it",
            file=sys.stderr,
        )
        return False
