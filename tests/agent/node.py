"""A node for tests: a network namespace with a real ovsdb-server and a real ovs-vswitchd in it.

Its datapath is the userspace one, unless a test or ``$OVNLOOM_TEST_DATAPATH`` asks for ``system``, the kernel's.

Programs come from PATH, or from the Debian 13 root folder that the sandbox makes (``$OVNLOOM_CACHE/roots/product``).
"""

from __future__ import annotations

import ctypes
import os
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from ovnloom.sandbox.ready import until
from ovnloom.sdk.internal.kernel import netns
from tests.functional.ovn_server import mounted
from tests.functional.ports import listens

_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)
SCHEMA = "usr/share/openvswitch/vswitch.ovsschema"
# A change starts a round of revalidation at once. This is the pause between idle rounds in ms, for which ``revalidator/wait`` waits.
QUICK_REVALIDATION = "other_config:max-revalidator=100"


def root_folder() -> Path | None:
    """Where OVS is installed, or ``None``."""
    if shutil.which("ovs-vswitchd") and Path("/", SCHEMA).exists():
        return Path("/")
    cache = Path(os.environ.get("OVNLOOM_CACHE") or Path.home() / ".cache/ovnloom") / "roots/product"
    return cache if (cache / SCHEMA).exists() else None


def missing() -> str:
    """Why a test with a node cannot run here; ``""`` if it can."""
    if os.geteuid():
        return "needs root"
    if root_folder() is None:
        return "needs ovsdb-server and ovs-vswitchd"
    return "" if shutil.which("nft") and shutil.which("ip") else "needs nft and ip"


def need_node() -> None:
    """Skips the test if it cannot run; where ``CI_NO_SKIP`` is 1 it fails instead."""
    if reason := missing():
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)(reason)


def sh(*words: str, check: bool = True) -> str:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    if check and done.returncode:
        raise AssertionError(f"{' '.join(words)}: {done.stdout}{done.stderr}")
    return done.stdout


class Node:
    """The processes of one node. *home* is one path inside and outside of the programs' root, *entry* is what ``mounted`` gives."""

    def __init__(self, home: Path, entry: list[str], datapath: str = "") -> None:
        self.home, self._entry = home, entry
        self.datapath = datapath or os.environ.get("OVNLOOM_TEST_DATAPATH") or "netdev"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    @property
    def endpoint(self) -> str:
        return f"unix:{self.home}/db.sock"

    @property
    def control_socket(self) -> str:
        pid = (self.home / "ovs-vswitchd.pid").read_text().strip()
        return f"{self.home}/ovs-vswitchd.{pid}.ctl"

    def _words(self, words: tuple[str, ...]) -> list[str]:
        return [*self._entry, *words]

    def spawn(self, name: str, *words: str) -> None:
        log = (self.home / f"{name}.log").open("ab")
        self.processes[name] = subprocess.Popen(
            self._words(words), stdout=log, stderr=log, env={**os.environ, "OVS_RUNDIR": str(self.home)}
        )

    def run(self, *words: str) -> str:
        return sh(*self._words(words))

    def vsctl(self, *words: str) -> str:
        return self.run("ovs-vsctl", f"--db={self.endpoint}", "-t", "60", *words).strip()

    def appctl(self, *words: str) -> str:
        return self.run("ovs-appctl", "-T", "60", "-t", self.control_socket, *words)

    def start_database(self) -> None:
        database = self.home / "conf.db"
        if not database.exists():
            self.run("ovsdb-tool", "create", str(database), f"/{SCHEMA}")
        self.spawn("ovsdb-server", "ovsdb-server", f"--remote=punix:{self.home}/db.sock", f"--unixctl={self.home}/db.ctl", str(database))
        wait(lambda: listens(self.home / "db.sock"), "ovsdb-server")
        self.vsctl("--no-wait", "init")

    def start_switch(self) -> None:
        self.spawn("ovs-vswitchd", "ovs-vswitchd", "--pidfile", "--overwrite-pidfile", self.endpoint)
        ids = {"system-id": "chassis-1", "ovn-encap-ip": "192.0.2.1", "ovn-encap-type": "geneve"}
        ids["ovn-bridge-datapath-type"] = self.datapath
        self.vsctl("set", "Open_vSwitch", ".", QUICK_REVALIDATION, *(f"external_ids:{key}={value}" for key, value in ids.items()))
        self.vsctl("--may-exist", "add-br", "br-int", "--", "set", "Bridge", "br-int", f"datapath_type={self.datapath}", "fail_mode=secure")

    def stop(self, name: str) -> None:
        process = self.processes.pop(name)
        process.send_signal(signal.SIGKILL)
        process.wait()
        if name == "ovsdb-server":
            (self.home / "db.sock").unlink(missing_ok=True)

    def close(self) -> None:
        for name in list(self.processes):
            self.stop(name)


@contextmanager
def own_network() -> Iterator[None]:
    """The calling thread, and what it starts, is in a network namespace of its own until the end."""
    before = os.open("/proc/self/ns/net", os.O_RDONLY)
    _check(_libc.unshare(_CLONE_NEWNET))
    try:
        sh("ip", "link", "set", "lo", "up")
        yield
    finally:
        _check(_libc.setns(before, _CLONE_NEWNET))
        os.close(before)


@contextmanager
def stopped_node(datapath: str = "") -> Iterator[Node]:
    """A node in the network namespace of the caller, whose programs have not been started."""
    root = root_folder()
    assert root is not None
    home = Path(tempfile.mkdtemp(prefix="ovnloom-node-", dir="/run"))
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, home, ignore_errors=True)
        if root != Path("/"):
            stack.callback(shutil.rmtree, Path(f"{root}{home}"), ignore_errors=True)
        made = Node(home, stack.enter_context(mounted(root, home)), datapath)
        stack.callback(made.close)
        if made.datapath == "system":
            sh("modprobe", "openvswitch")
        yield made


@contextmanager
def node(datapath: str = "") -> Iterator[Node]:
    """The calling thread, and what it starts, is on the node until the end. ``eth1`` has the tunnels' address, MTU 1600."""
    with own_network(), stopped_node(datapath) as made:
        sh("ip", "link", "add", "eth1", "mtu", "1600", "type", "veth", "peer", "name", "wire", "mtu", "1600")
        sh("ip", "address", "add", "192.0.2.1/24", "dev", "eth1")
        sh("ip", "address", "add", "192.0.2.2/24", "dev", "lo")
        sh("ip", "link", "set", "eth1", "up")
        made.start_database()
        made.start_switch()
        yield made


@contextmanager
def pod_namespace(name: str) -> Iterator[str]:
    """An empty network namespace, as the container runtime makes one."""
    sh("ip", "netns", "add", name)
    try:
        yield f"/run/netns/{name}"
    finally:
        sh("ip", "netns", "delete", name, check=False)


def wait(condition: object, what: str, seconds: float = 60.0) -> None:
    """Of tests only: the programs above have no other way to say that they are up."""
    assert callable(condition)
    until(condition, what, seconds)


def advertise_router() -> None:
    """Says on ``eth0`` that this host is an IPv6 router (RFC 4861)."""
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sock:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        lifetime = 1800  # seconds
        message = struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, lifetime, 0, 0)
        sock.sendto(message, ("ff02::1", 0, 0, socket.if_nametoindex("eth0")))


def _check(result: int) -> None:
    if result:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


def in_namespace(namespace: int, job: Callable[[], None]) -> None:
    """Runs *job* in a thread that is in the network *namespace*, and waits for it."""

    def run() -> None:
        netns._enter(namespace)
        job()

    thread = threading.Thread(target=run)
    thread.start()
    thread.join()
