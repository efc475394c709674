"""Pings and TCP connections on many paths at once, and packets that a policy forbids."""

from __future__ import annotations

import json
import warnings
from collections.abc import Callable, Container, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from ovnloom.sandbox.command import run
from tests.e2e.cluster import IN_A_ROW, Cluster, Json, Pod
from tests.e2e.stream import Stream
from tests.e2e.test_restart import PROBE, pings

ECHO_PORT, FORBIDDEN_PORT, INTERVAL = 7000, 7001, 0.05
IN_FLIGHT = 20  # pings that may be unanswered at the end
ECHO = ("python3", "-c", PROBE, "serve", str(ECHO_PORT))
PING = "ping -D -n -i $1 -W 1 $0 & p=$!; read end; kill -INT $p; wait $p"
SEND = f"""import select, socket, sys
link, sent = socket.socket(type=socket.SOCK_DGRAM), 0
while not select.select([sys.stdin], [], [], float(sys.argv[2]))[0]:
    sent += link.sendto(b"?", (sys.argv[1], {FORBIDDEN_PORT}))
print(sent)"""
RECEIVE = f"""import select, socket, sys, time
link = socket.socket(type=socket.SOCK_DGRAM)
link.bind(("", {FORBIDDEN_PORT}))
print("listening", flush=True)
while select.select([link, sys.stdin], [], [])[0] == [link]:
    print(time.strftime("%T"), link.recvfrom(1)[1][0], flush=True)"""

Place = Callable[..., list[str]]  # the command line that runs its arguments there


class Path(NamedTuple):
    """With a *limitation*, the name of a row in docs/limitations.md, the connection may be reset. It may not fail in another way."""

    source: Place
    address: str
    port: int = ECHO_PORT
    pings: bool = True
    probe: str = "hold"
    limitation: str = ""


def inside(cluster: Cluster, pod: Pod) -> Place:
    obj = cluster.get("pod", pod.name, pod.namespace)
    return lambda *argv: cluster.exec_argv(obj, argv)


def cluster_ip_paths(source: Place, address: str) -> dict[str, Path]:
    """Returns two connections to a ClusterIP. The second one has to survive a restart of the client's switch."""
    return {
        "ClusterIP": Path(source, address, pings=False, limitation="switch-restart-reset"),
        "ClusterIP, data from the client only": Path(source, address, pings=False, probe="upload"),
    }


@dataclass
class Traffic:
    """*forbidden* has a sender and a receiver for each name. *figures* is filled when ``running`` ends."""

    cluster: Cluster
    paths: Mapping[str, Path]
    forbidden: Mapping[str, tuple[Pod, Pod]] = field(default_factory=dict)
    interval: float = INTERVAL  # seconds between the packets of a path
    figures: Json = field(default_factory=dict)

    def check_paths(self) -> None:
        """Waits for a first connection on each path, because other networks and earlier releases give no signal. Then all must work."""

        def connects(path: Path, times: int, seconds: int) -> bool:
            script = f"import socket\nfor _ in range({times}): socket.create_connection({path.address, path.port}, {seconds}).close()"
            return run(path.source("python3", "-c", script)) == ""

        for name, path in self.paths.items():
            self.cluster.eventually(partial(connects, path, times=1, seconds=2), name)
        for name, path in self.paths.items():
            assert connects(path, times=IN_A_ROW, seconds=20), name

    def lost_pings(self) -> dict[str, int]:
        """Returns how many pings each path has lost in the last run, if any. Those in flight at the end do not count."""
        lost = {}
        for name, figures in self.figures.items():
            if (ping := figures.get("ping")) and ping["lost"] > ping["lost_at_end"]:
                lost[name] = ping["lost"] - ping["lost_at_end"]
        return lost

    @contextmanager
    def running(self, *, may_stall: Container[str] = ()) -> Iterator[None]:
        """Fails if a connection breaks, a forbidden packet arrives, or a ping never resumes on a path that is not in *may_stall*."""
        self.check_paths()
        streams: dict[tuple[str, str], Stream] = {}
        try:
            for name, (sender, receiver) in self.forbidden.items():
                streams[name, "arrived"] = Stream(inside(self.cluster, receiver)("python3", "-c", RECEIVE))
                assert streams[name, "arrived"].next_line() == "listening\n"
                send = ("python3", "-c", SEND, receiver.addresses["4"], str(self.interval / 10))
                streams[name, "sent"] = Stream(inside(self.cluster, sender)(*send))
            for name, path in self.paths.items():
                streams[name, "tcp"] = Stream(
                    path.source("python3", "-c", PROBE, path.probe, path.address, str(path.port), str(self.interval))
                )
                assert streams[name, "tcp"].next_line() == "held\n"
                if path.pings:
                    streams[name, "ping"] = Stream(path.source("sh", "-c", PING, path.address, str(self.interval)))
            yield
            self.check_paths()
        finally:
            self.figures = {}
            for (name, kind), stream in reversed(streams.items()):
                self.figures.setdefault(name, {})[kind] = _figure(kind, stream.end())
            print("\n".join(f"{name}: {json.dumps(figure)}" for name, figure in self.figures.items()))
        assert not {name: self.figures[name] for name in self.forbidden if self.figures[name]["arrived"] or not self.figures[name]["sent"]}
        connections = {name: self.figures[name]["tcp"] for name in self.paths}
        for name, path in self.paths.items():
            if path.limitation and "ConnectionResetError" in connections[name].get("error", ""):
                warnings.warn(f"known failure {path.limitation}: {name}: {connections.pop(name)['error']}", stacklevel=1)
        assert not {name: tcp for name, tcp in connections.items() if "error" in tcp or tcp["sent"] != tcp["came"]}
        pinged = {name: self.figures[name]["ping"] for name, path in self.paths.items() if path.pings and name not in may_stall}
        assert not {name: ping for name, ping in pinged.items() if "error" in ping or ping["lost_at_end"] > IN_FLIGHT}


def _figure(kind: str, output: str) -> object:
    if kind == "ping":
        return pings(output) if "icmp_seq" in output else {"error": output[-200:]}
    if kind == "arrived":
        return sorted(set(output.splitlines()))
    return {"error": output.splitlines()[-1]} if "Traceback" in output else json.loads(output)
