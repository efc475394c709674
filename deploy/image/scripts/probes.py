#!/usr/bin/python3 -SB
"""Whether a Pod of ovs-ovn, ovn-central, ovn-reader or ovn-ic-server is ready and live. It asks the daemons and starts no program.

    probes.py switch|central|reader|interconnect ready|live    prints what is wrong and exits with 1
    probes.py switch|central|reader|interconnect serve PORT    answers the kubelet at http://127.0.0.1:PORT/ready and /live
    probes.py switch started                                   blocks until this very Pod runs the node's switch and is ready

Each check for liveness also rotates the daemons' log files. That for the readiness of ovn-central also moves clients off a failed member,
and that of ovs-ovn helps ovn-controller to a new Raft cluster.
"""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from pathlib import Path
from threading import Thread

from events import events
from flows import MARKER_TABLE, Bridge

OVS, OVN = "/run/openvswitch", os.environ.get("RUN_DIR", "/run/ovn")
TIMEOUT = 10.0  # seconds that a daemon has for an answer
MAX_LOG = 25 << 20  # bytes; one older file is kept
NORTHD_STARTS = 3  # seconds in which a new ovn-northd connects
FOLLOWERS: set[str] = set()  # those that this member has heard as the southbound leader, since it last dropped its clients
IN_CLUSTER = "," in os.environ.get("NODE_IPS", "")
LONGEST_FAILOVER = 15  # seconds in which a client finds another member of the same Raft cluster
MIN_ROOM = 1 << 20  # bytes
MAX_HANDOVER = 600  # seconds
STARTED_TIMEOUT = 50  # seconds, less than the startup probe's, so that its Event has a reason


class Unhealthy(Exception):
    """The text says what is wrong."""


def call(path: str, method: str, *params: object) -> object:
    """The result of a JSON-RPC request, or ``None`` if there is none."""
    with suppress(OSError), socket.socket(socket.AF_UNIX) as server:
        server.settimeout(TIMEOUT)
        server.connect(path)
        server.sendall(json.dumps({"id": 0, "method": method, "params": params}).encode())
        received = b""
        while more := server.recv(1 << 16):
            received += more
            with suppress(ValueError):  # not all of it yet
                return json.loads(received).get("result")
    return None


def pid_of(folder: str, daemon: str) -> str:
    with suppress(OSError):
        return Path(folder, f"{daemon}.pid").read_text().strip()
    return ""


def control_of(folder: str, daemon: str) -> str:
    return f"{folder}/{daemon}.{pid_of(folder, daemon)}.ctl"


def require_answer(daemon: str, control: str) -> None:
    if call(control, "version") is None:
        raise Unhealthy(f"{daemon} does not answer")


def rotate(controls: Mapping[str, str]) -> None:
    """*controls*: the socket of its daemon for each log."""
    for name, control in controls.items() if os.environ.get("LOG_FILES") else ():
        with suppress(OSError):
            if (file := Path(f"/var/log/{name}.log")).stat().st_size > MAX_LOG:
                file.replace(f"{file}.1")
                call(control, "vlog/reopen")


def switch_live() -> None:
    """ovs-vswitchd answers."""
    require_answer("ovs-vswitchd", control_of(OVS, "ovs-vswitchd"))
    logs = {f"openvswitch/{daemon}": control_of(OVS, daemon) for daemon in ("ovsdb-server", "ovs-vswitchd")}
    rotate({**logs, "ovn/ovn-controller": control_of(OVN, "ovn-controller")})


class Outage:
    """Lets ovn-controller accept a southbound database whose Raft cluster has been created anew, as in a recovery.

    It would take every member for stale until the new log is as long as the old one was.
    """

    def __init__(self) -> None:
        self.began: float | None = None

    def check(self, control: str) -> None:
        if not str(call(control, "connection-status")).startswith("not connected"):
            self.began = None
        elif self.began is None:
            self.began = time.monotonic()
        elif time.monotonic() - self.began > LONGEST_FAILOVER:
            call(control, "sb-cluster-state-reset")
            self.began = None


OUTAGE = Outage()


def switch_ready() -> None:
    """ovn-controller answers, and has given this switch its flows. The southbound database is not asked: without it the flows go on.
    But a switch that never got any does not become ready, so that an update ends at the first node where something is wrong."""
    require_answer("ovs-vswitchd", control_of(OVS, "ovs-vswitchd"))
    require_answer("ovn-controller", control_of(OVN, "ovn-controller"))
    OUTAGE.check(control_of(OVN, "ovn-controller"))
    try:
        with closing(Bridge(TIMEOUT)) as bridge:
            waiting = bridge.flows(MARKER_TABLE)
    except OSError:
        raise Unhealthy("br-int does not answer") from None
    if waiting:
        raise Unhealthy("br-int has no flows from ovn-controller, which has not reached the southbound database since the switch started")


def switch_started() -> None:
    """Two Pods of a node share the port of the other probes, so only this one can tell them apart."""
    marker = Path(OVS, "turns", f"started-{os.environ.get('POD_UID', '')}")

    def too_late(*_: object) -> None:
        switch_ready()
        raise Unhealthy("another Pod of ovs-ovn runs this node's switch")

    signal.signal(signal.SIGALRM, too_late)
    signal.alarm(STARTED_TIMEOUT)
    for _ in events([str(marker.parent)]):
        if marker.exists():
            return


def in_handover() -> bool:
    """The old Pod must stay Ready meanwhile. If it did not, its DaemonSet would delete it, whether or not the new one works."""
    with suppress(OSError):
        return time.time() - Path(OVS, "handover").stat().st_mtime < MAX_HANDOVER
    return False


def relays() -> list[str]:
    return [file.stem for file in Path(OVN).glob("nodes*.json")]


def central_answers() -> None:
    for daemon in ("ovnnb_db", "ovnsb_db", "ovn-northd", *relays()):
        require_answer(daemon, f"{OVN}/{daemon}.ctl")


def central_live() -> None:
    """The processes answer, whatever the state of the Raft cluster: a restart would not bring a lost majority back."""
    central_answers()
    daemons = {"ovsdb-server-nb": "ovnnb_db", "ovsdb-server-sb": "ovnsb_db", "ovn-northd": "ovn-northd"}
    daemons |= {f"ovsdb-server-{relay}": relay for relay in relays()}
    rotate({f"ovn/{log}": f"{OVN}/{daemon}.ctl" for log, daemon in daemons.items()})


def restart(daemon: str) -> None:
    """Its keeper starts it again."""
    if call(f"{OVN}/{daemon}.ctl", "version") and (pid := pid_of(OVN, daemon)):
        with suppress(ProcessLookupError):
            os.kill(int(pid), signal.SIGKILL)


def require_room() -> None:
    """After a failed write a Raft member never writes again, but still counts as connected. It is started anew when there is room."""
    folder = Path(os.environ.get("DB_DIR", "/etc/ovn"))
    if (disk := os.statvfs(folder)).f_bavail * disk.f_frsize >= MIN_ROOM:
        return
    try:
        (folder / ".room-probe").write_bytes(bytes(MIN_ROOM))  # root may have reserved blocks
    except OSError as error:
        restart("ovnnb_db")
        restart("ovnsb_db")
        raise Unhealthy(f"the databases stay down until their folder has room: {error.strerror}") from None
    finally:
        (folder / ".room-probe").unlink(missing_ok=True)


def require_served(daemon: str, database: str) -> None:
    """It has once had what the other members had, and is connected to a leader."""
    if not Path(OVN, f"{daemon}.caught-up").exists():
        raise Unhealthy(f"{database} does not yet have what the other members have")
    select = {"op": "select", "table": "Database", "where": [["name", "==", database]], "columns": ["connected"]}
    if call(f"{OVN}/{daemon}.sock", "transact", "_Server", select) == [{"rows": [{"connected": True}]}]:
        return
    status = str(call(f"{OVN}/{daemon}.ctl", "cluster/status", database) or "").splitlines()
    # A Raft leader that could not write its file has failed for good, and its clients wait for it. Started anew, it follows another one.
    # A follower closes the database instead.
    if "Status: failed" in status or (IN_CLUSTER and database not in str(call(f"{OVN}/{daemon}.ctl", "ovsdb-server/list-dbs") or database)):
        restart(daemon)
    raise Unhealthy(f"{database} is not connected: {' '.join(line for line in status if line.startswith(('Status', 'Role', 'Leader')))}")


def central_ready() -> None:
    """A member is also ready while it waits for the restart of the only one that has the databases."""

    def served(daemon: str, database: str) -> None:
        require_answer(daemon, f"{OVN}/{daemon}.ctl")
        if not Path(OVN, f"{daemon}.next").exists():
            require_served(daemon, database)

    try:
        if IN_CLUSTER:
            require_room()
        served("ovnsb_db", "OVN_Southbound")
    except Unhealthy:
        for relay in relays() if IN_CLUSTER else ():  # it would serve nodes its stale copy for another 30 s
            call(f"{OVN}/{relay}.ctl", "ovsdb-server/reconnect")
        raise
    central_answers()
    served("ovnnb_db", "OVN_Northbound")
    free_northd_lock()
    hurry_northd()


def raft_peers(name: str, database: str) -> tuple[str, set[str]]:
    """The leader's ID or ``self``, and the members that were heard lately. Heartbeats come three times per election timeout."""
    status = str(call(f"{OVN}/ovn{name}_db.ctl", "cluster/status", database))
    if not (found := re.search(r"(?s)Leader: (\w+).*Election timer: (\d+)", status)):
        return "", set()
    silences = re.findall(r"(?m)^ +(\w+) .* last msg (\d+) ms", status)
    return found[1], {"self", *(member for member, silence in silences if int(silence) < 0.7 * int(found[2]))}


def free_northd_lock() -> None:
    """Drops the southbound leader's clients if the ovn-northd of a silent master may have the lock. It would keep it for two minutes.

    While our own is active it does not, but it may be next in line. So a silent follower is remembered until then.
    """
    leader, heard = raft_peers("sb", "OVN_Southbound")
    if leader != "self":
        FOLLOWERS.clear()
        return
    if FOLLOWERS - heard and "standby" in str(call(f"{OVN}/ovn-northd.ctl", "status")):
        call(f"{OVN}/ovnsb_db.ctl", "ovsdb-server/reconnect")
        FOLLOWERS.clear()
    FOLLOWERS.update(heard)


def hurry_northd() -> None:
    """After an election it would need up to 20 s to find the leader: it tries one member every 8 s. Restarted, it tries all at once."""
    control = f"{OVN}/ovn-northd.ctl"
    for name, database in (("nb", "OVN_Northbound"), ("sb", "OVN_Southbound")):
        if str(call(control, f"{name}-connection-status")).startswith("not connected"):
            leader, heard = raft_peers(name, database)
            with suppress(OSError):
                if leader in heard and time.time() - Path(control).stat().st_mtime > NORTHD_STARTS:
                    call(control, "exit")
            return


def interconnect_ready() -> None:
    require_served("ovn_ic_nb_db", "OVN_IC_Northbound")
    require_served("ovn_ic_sb_db", "OVN_IC_Southbound")


def reader_live() -> None:
    require_answer("the relay", f"{OVN}/reader.ctl")


CHECKS: Mapping[str, Mapping[str, Callable[[], None]]] = {
    "switch": {"ready": switch_ready, "live": switch_live},
    "central": {"ready": central_ready, "live": central_live},
    "reader": {"ready": reader_live, "live": reader_live},
    "interconnect": {"ready": interconnect_ready},
}


def problem(check: Callable[[], None]) -> str:
    try:
        check()
    except Unhealthy as error:
        return str(error)
    return ""


def answer(client: socket.socket, part: str, logged: dict[str, str]) -> None:
    """The kubelet's Event has only the status, so the log gets each new reason."""
    with suppress(OSError), client:
        client.settimeout(TIMEOUT)
        name = client.recv(4096).partition(b" /")[2].partition(b" ")[0].decode(errors="replace")
        if name not in CHECKS[part]:
            client.sendall(b"HTTP/1.0 404 Not Found\r\n\r\n")
            return
        wrong = "" if part == "switch" and in_handover() else problem(CHECKS[part][name])
        if wrong and wrong != logged.get(name):
            print(f"{time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())}|probes.py|not {name}: {wrong}", file=sys.stderr)
        logged[name] = wrong
        client.sendall(f"HTTP/1.0 {'503 Service Unavailable' if wrong else '200 OK'}\r\n\r\n{wrong or 'ok'}\n".encode())


def serve(part: str, port: int) -> None:
    """The old and the new Pod of ovs-ovn both listen. They ask the same daemons, so it does not matter which of them answers."""
    try:
        server = socket.create_server(("127.0.0.1", port), reuse_port=part == "switch")
    except OSError as error:
        sys.exit(f"the probes cannot be answered at 127.0.0.1:{port}: {os.strerror(error.errno or 0)}; free this port on the node")
    logged: dict[str, str] = {}
    while True:
        Thread(target=answer, args=(server.accept()[0], part, logged), daemon=True).start()


def main(part: str, what: str, port: str = "") -> None:
    if what == "serve":
        serve(part, int(port))
    elif wrong := problem(switch_started if what == "started" else CHECKS[part].get(what, CHECKS[part]["ready"])):
        print(wrong)
        sys.exit(1)


if __name__ == "__main__":
    main(*sys.argv[1:])
