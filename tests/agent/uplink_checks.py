"""What the tests of uplinks share, on both datapaths."""

from __future__ import annotations

import asyncio
import errno
import json
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractAsyncContextManager, contextmanager
from pathlib import Path

from ovnloom.core.desired.host_uplink import Uplink
from ovnloom.plugins.underlay.uplink import give_back
from ovnloom.plugins.underlay.uplink.uplinks import Uplinks
from ovnloom.sdk.internal.kernel.rtnetlink import GET_NEIGHBOUR, Netlink, Request
from tests.agent import uplink_agent
from tests.agent.node import Node, sh, wait
from tests.agent.uplink_agent import OFFICE, PATIENCE, until
from tests.agent.wire import NODE, NODE6, ROUTER, ROUTER6, Wire

ENVIRONMENT = os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])}
OWN = {f"{NODE}/24", f"{NODE6}/64"}
PAIRS = ((NODE, ROUTER), (NODE6, ROUTER6))
TAKING = ("note", "bridge", "prepare", "move", "attach", "switch", "check", "unmanage", "finish")
GIVING_BACK = ("return", "bypass", "detach", "move back", "remove", "manage", "forget")


def running(a_node: Node, on_step: Callable[[str], None] = lambda step: None) -> AbstractAsyncContextManager[Uplinks]:
    return uplink_agent.running(a_node.endpoint, a_node.home / "uplinks", on_step)


@contextmanager
def killed_agents(a_node: Node) -> Iterator[Callable[[str], int]]:
    """A function that runs an agent that is killed at a step, and returns the signal that ended it."""
    words = [sys.executable, uplink_agent.__file__, a_node.endpoint, str(a_node.home / "uplinks")]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=ENVIRONMENT) as made:
        assert made.stdin and made.stdout
        orders, answers = made.stdin, made.stdout

        def run(step: str) -> int:
            print(step, file=orders, flush=True)
            return int(answers.readline())

        yield run
        orders.close()


async def eventually(done: Callable[[], object], what: str) -> None:
    await asyncio.to_thread(wait, done, what, PATIENCE)


async def taken(made: Uplinks, uplink: Uplink = OFFICE, warning: str = "") -> None:
    made.want([uplink])
    await until(made, lambda: uplink.network in made.reports)
    report = made.reports[uplink.network]
    assert (report.nic, report.mtu, report.error, report.warning) == (uplink.nic, 1450, "", warning)


async def given_back(made: Uplinks) -> None:
    made.want([])
    await until(made, lambda: not made.reports)


def give_back_as_ovs_ovn(a_node: Node, *options: str) -> str:
    """Runs the program as that container does: with few capabilities, read-only sysctls and none of the host's services."""
    hide = "for folder in /run/dbus /run/systemd; do [ ! -d $folder ] || mount -t tmpfs none $folder; done; "
    hide += 'mount -o bind,ro /proc/sys /proc/sys; exec "$@"'
    capabilities = ("setpriv", "--inh-caps=-all", "--bounding-set=-all,+net_admin,+net_raw,+dac_override")
    program = (sys.executable, "-m", give_back.__name__, *options, str(a_node.home / "uplinks"))
    words = ["unshare", "--mount", "sh", "-ec", hide, "-", *capabilities, *program]
    return subprocess.run(words, env=ENVIRONMENT, stdout=subprocess.PIPE, text=True, check=True).stdout


def ip(lines: str, namespace: str = "") -> None:
    """Runs the commands of ip(8) in *lines* in one process."""
    subprocess.run(["ip", *(["-n", namespace] if namespace else []), "-batch", "-"], input=lines + "\n", text=True, check=True)


def addresses(device: str) -> set[str]:
    shown = json.loads(sh("ip", "-j", "address", "show", "dev", device, check=False) or "[{}]")[0].get("addr_info", [])
    return {f"{address['local']}/{address['prefixlen']}" for address in shown if address["scope"] == "global"}


def state(device: str) -> list[str]:
    """All addresses and routes, of all tables, and whether something is left of a bypass."""
    shown = sh("ip", "-br", "address", "show", "dev", device).split()[2:]
    routes = [sh("ip", family, "route", "show", "table", "all", "dev", device) for family in ("-4", "-6")]
    link = sh("ip", "link", "show", "dev", device) + sh("tc", "qdisc", "show", "dev", device)
    left = [word for word in ("ALLMULTI", "clsact", "master") if word in link]
    return sorted([*shown, *left, *(line.strip() for text in routes for line in text.splitlines())])


def _forget_neighbours() -> None:
    with Netlink() as netlink:
        netlink.send([Request(29, entry) for entry in netlink.dump(GET_NEIGHBOUR, bytes(12))])  # RTM_DELNEIGH


def _reaches(address: str) -> bool:
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as client:
        client.settimeout(10)
        return client.connect_ex((address, 9)) == errno.ECONNREFUSED


def unreachable(wire: Wire, pairs: tuple[tuple[str, str], ...] = PAIRS) -> list[str]:
    """The addresses that a new connection does not reach, from the node or from its router, when neither knows a neighbour."""
    failed = []
    for node, router in pairs:
        for target in (node, router):
            _forget_neighbours()
            wire.there(_forget_neighbours)
            if not (wire.there(lambda: _reaches(node)) if target == node else _reaches(router)):  # noqa: B023
                failed.append(target)
    return failed


class Walk:
    """An ``on_step`` that stops the agent before each step, until the node has been tried. ``gaps`` has what failed, by step."""

    def __init__(self, wire: Wire, pairs: tuple[tuple[str, str], ...] = PAIRS) -> None:
        self._wire, self._pairs = wire, pairs
        self.steps, self.gaps = list[str](), dict[str, list[str]]()

    def __call__(self, step: str) -> None:
        self.steps.append(step)
        if not self.gaps and (failed := unreachable(self._wire, self._pairs)):
            self.gaps[step] = failed


@contextmanager
def sysctls(values: dict[str, str]) -> Iterator[None]:
    """*values* are by their path below ``/proc/sys/net``."""
    before = {name: Path("/proc/sys/net", name).read_text() for name in values}
    try:
        for name, value in values.items():
            Path("/proc/sys/net", name).write_text(value)
        yield
    finally:
        for name, value in before.items():
            Path("/proc/sys/net", name).write_text(value)
