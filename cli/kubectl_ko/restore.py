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

# Runs in each member of ovn-central for as long as the restore takes, and calls the functions that are named on standard input. $1 is the
# stamp in the names of files, $FIRST the first process of the container. However standard input ends, the last lines undo what was stopped:
# the server starts again, with the old database unless the last of `start` and `stop` was `start`.
MEMBER_SCRIPT = r"""
base=ovnnb_db run=${RUN_DIR:-/run/ovn} started="" slowing=""
cd "${DB_DIR:-/etc/ovn}" || exit
file=$PWD/$base.db new=$base.db.new-$1 before=$base.db.before-$1
northd() { ovs-appctl -T 10 -t $run/ovn-northd.ctl "$@"; }
pause() { northd pause || :; }
slow_down() { # a northd of OVN 25.03 that is paused takes a whole CPU, on each master: it gets a tenth of the time until this script ends
  while kill -0 $$; do
    kill -STOP "$1"; sleep 0.9
    kill -CONT "$1"; sleep 0.1
  done
}
resume() { # a northd that knows the old cluster takes the new one for outdated, so another is started
  if [ -n "$started" ]; then northd exit; else northd resume; fi
}
keepers() { kill "$1" $(pgrep -P ${FIRST:-1}); } # they start a daemon again when it ends
in_use() { pgrep -f "$file" >/dev/null; }
stop() { # the northbound server
  keepers -STOP || return
  rm -f $run/$base.caught-up
  ovs-appctl -T 10 -t $run/$base.ctl exit
  for _ in {1..100}; do in_use || return 0; sleep 0.1; done
  pkill -KILL -f "$file"; sleep 0.5; ! in_use
}
start() { keepers -CONT; }
await() { # until the database is served here
  for _ in {1..600}; do [ ! -e $run/$base.caught-up ] || return 0; sleep 0.1; done
  echo "after a minute it is not served"; return 1
}
index() { # how long this member's log is
  local databases='{"op":"select","table":"Database","where":[["name","==","OVN_Northbound"]],"columns":["index"]}'
  ovsdb-client -t 5 query unix:$run/$base.sock "[\"_Server\",$databases]" | grep -o '"index":[0-9]*' || echo '"index":0'
}
copy() { if ovsdb-tool db-is-clustered $file; then ovsdb-tool cluster-to-standalone $new $file; else cp $file $new; fi; }
check() { [ "$(ovsdb-tool db-name $new)" = OVN_Northbound ] && ovsdb-tool query $new '["OVN_Northbound"]' >/dev/null; }
exchange() { # the first member has a new file; the others have none, and join it
  if [ -e $file ]; then mv $file $before && echo kept; fi
  [ ! -e $new ] || mv $new $file
}
restore_before() { [ ! -e $before ] || mv -f $before $file; }
while read -r number function; do
  case $function in start) started=1 ;; stop) started="" ;; esac
  if said=$($function 2>&1 | tr '\n' ' '; exit ${PIPESTATUS[0]}); then echo "$number ok $said"; else echo "$number failed $said"; fi
  if [ $function = pause ] && paused=$(cat $run/ovn-northd.pid); then slow_down $paused >/dev/null 2>&1 & slowing=$!; fi
done
{ [ -z "$slowing" ] || { kill $slowing; wait $slowing; kill -CONT $paused; }
  [ -n "$started" ] || restore_before; rm -f $new; start; resume; } >/dev/null 2>&1
"""
SEND_FILE = 'cd "${DB_DIR:-/etc/ovn}" && cat "$1"'
RECEIVE_FILE = 'umask 077; cd "${DB_DIR:-/etc/ovn}" && cat >"$1"'


class Member:
    """A member of ovn-central with ``MEMBER_SCRIPT`` running in it until the block ends, or this process."""

    def __init__(self, cluster: Cluster, pod: Pod, stamp: str) -> None:
        self.pod, self._calls = pod, 0
        argv = cluster.exec_argv(pod, "bash", "-c", MEMBER_SCRIPT, "bash", stamp, stdin=True)
        self._process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)

    def __enter__(self) -> Member:
        return self

    def __exit__(self, *_: object) -> None:
        with suppress(OSError):
            self._process.communicate()

    def call(self, function: str) -> None:
        """Of the script; ``result`` waits for it."""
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
        try:
            cluster.exec(pod, "true")
        except CommandError as error:
            raise CommandError(
                f"{pod.name} on {pod.node} does not answer: {error}; nothing was changed. If the node is gone for good, "
                "delete it with `kubectl delete node`, and upgrade the chart: then the other members go on without it"
            ) from None
    stamp = time.strftime("%Y%m%d%H%M%S")
    new_file = f"ovnnb_db.db.new-{stamp}"  # as the script calls it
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
        indexes = [int(printed.rpartition(":")[2] or 0) for printed in call_all(members, "index")]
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
