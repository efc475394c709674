"""What the node's Open vSwitch and ovn-controller answer at their sockets."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import msgspec

from ovnloom.sdk.ovn import control, rows, select, transact

SERVER, DAEMON, CONTROLLER = "ovsdb-server", "ovs-vswitchd", "ovn-controller"
INTERFACE = (
    *("_uuid", "name", "admin_state", "link_state", "mac_in_use", "mtu", "ofport", "ifindex", "statistics"),
    "external_ids",
)
PATIENCE = 10.0  # seconds that the agent's answer may take
_ROOT = ("ovs_version", "db_version", "system_type", "system_version", "external_ids")


@dataclass(frozen=True, slots=True)
class Datapath:
    """*counts* by the words of ``ovs-appctl dpctl/show``: ``hit``, ``missed``, ``lost``, ``flows``, ``masks hit``, ``masks total``."""

    type: str
    name: str
    counts: Mapping[str, float]
    ports: Sequence[tuple[str, str, str]]  # number, name, type


@dataclass(frozen=True, slots=True)
class Reading:
    """*faults* are messages by component; one that is well has none."""

    faults: Mapping[str, str]
    switch: Mapping[str, Any]
    interfaces: Sequence[Mapping[str, Any]]
    datapaths: Sequence[Datapath]

    @property
    def unbound(self) -> list[str]:
        """Ports of pods whose flows ovn-controller has not installed: OVN does not know them, or not here.

        A port of the node itself may be a ``localport``, which all nodes have at once: OVN binds it to none, and never says
        ``ovn-installed``.
        """
        ids = (interface["external_ids"] for interface in self.interfaces)
        return [
            external_ids["iface-id"] for external_ids in ids if "pod_name" in external_ids and external_ids.get("ovn-installed") != "true"
        ]


QUESTIONS = {True: "switch.sock", False: "health.sock"}  # *whole* of ``reading``, and the socket at which ``agent.py`` answers


def telling_folder(run: Path) -> Path:
    return run / "openvswitch/pinger"


class Told:
    """What the agent tells of the node's switch, to whom has none of its sockets. *failures* counts questions that were not answered."""

    def __init__(self, run: Path) -> None:
        self.folder, self._sockets = run / "openvswitch", telling_folder(run)
        self.failures = 0

    async def reading(self, *, whole: bool = True) -> Reading:
        """As ``Sockets.reading``. Raises ``ConnectionError`` if the agent does not answer: then nobody knows about the switch."""
        try:
            async with asyncio.timeout(PATIENCE):
                reader, writer = await asyncio.open_unix_connection(self._sockets / QUESTIONS[whole])
                with closing(writer):
                    told = msgspec.json.decode(await reader.read(), type=Reading)
        except (OSError, msgspec.DecodeError) as error:
            self.failures += 1
            reason = "no answer in time" if isinstance(error, TimeoutError) else error
            raise ConnectionError(f"kube-ovn-cni does not tell how the switch is doing: {reason}") from error
        self.failures += len(told.faults)
        return told


def sockets(run: Path) -> Told | Sockets:
    """Those of the agent if they are in the folder *run*, else the switch's own."""
    return Told(run) if telling_folder(run).is_dir() else Sockets(run)


class Sockets:
    """Those in ``openvswitch/`` and ``ovn/`` of the folder *run*. *failures* counts questions that were not answered."""

    def __init__(self, run: Path) -> None:
        self.folder, self._ovn = run / "openvswitch", run / "ovn"
        self.failures = 0

    async def reading(self, *, whole: bool = True) -> Reading:
        """Everything is asked at once; not *whole*: only what tells whether the switch works. Never raises."""
        faults: dict[str, str] = {}
        tables, shown, _ = await asyncio.gather(
            self._answer(SERVER, self._tables(INTERFACE if whole else ("external_ids",)), faults),
            self._answer(DAEMON, self._ask(self.folder, DAEMON, *(("dpctl/show", "-s") if whole else ("version",))), faults),
            self._answer(CONTROLLER, self._ask(self._ovn, CONTROLLER, "version"), faults),
        )
        switch, interfaces = tables or ({}, [])
        return Reading(faults, switch, interfaces, list(datapaths(shown or "")) if whole else ())

    async def _answer(self, component: str, question: Any, faults: dict[str, str]) -> Any:
        try:
            return await question
        except ConnectionError as error:
            self.failures += 1
            faults[component] = str(error)
            return None

    async def _tables(self, columns: Sequence[str]) -> tuple[dict[str, Any], list[dict[str, Any]]]:
        asked = [select("Open_vSwitch", _ROOT), select("Interface", columns)]
        root, interfaces = await transact(f"unix:{self.folder}/db.sock", "Open_vSwitch", asked, None)
        switch = next(rows(root), None)
        if switch is None:
            raise ConnectionError("its database is not initialised yet")
        return switch, list(rows(interfaces))

    async def _ask(self, folder: Path, daemon: str, *command: str) -> str:
        try:
            number = int((folder / f"{daemon}.pid").read_text())
        except (OSError, ValueError):
            raise ConnectionError("it is not running") from None
        return await control(f"{folder}/{daemon}.{number}.ctl", *command)


_DATAPATH = re.compile(r"(\w+)@([^:\s]+):")
_PORT = re.compile(r"port (\d+): (\S+)(?: \((\w+))?")
_COUNT = re.compile(r"(\w+):([\d.]+)")


def datapaths(shown: str) -> Iterator[Datapath]:
    """As ``ovs-appctl dpctl/show -s`` prints them."""
    parts = _DATAPATH.split(shown)
    for kind, name, text in zip(parts[1::3], parts[2::3], parts[3::3], strict=True):
        counts: dict[str, float] = {}
        for line in map(str.strip, text.splitlines()):
            word, _, rest = line.partition(":")
            if word == "lookups":
                counts |= {key: float(value) for key, value in _COUNT.findall(rest)}
            elif word == "flows":
                counts[word] = float(rest)
            elif word == "masks":
                counts |= {f"masks {key}": float(value) for key, value in _COUNT.findall(rest)}
        ports = [(number, port, type_ or "system") for number, port, type_ in _PORT.findall(text)]
        yield Datapath(kind, name, counts, ports)
