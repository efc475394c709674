"""The local Open vSwitch database: a copy of the rows that the agent reads, and ``commit`` to write.

When ``commit`` returns, its changes are in the copy.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Any, TypeAlias, TypeVar

import structlog

from ovnloom.core.base.wait import Signal
from ovnloom.core.ovn.client import Client
from ovnloom.core.ovn.connection import Options, Status
from ovnloom.core.process import process_metrics
from ovnloom.sdk.internal.ovn import monitor

log = structlog.get_logger()

Operation: TypeAlias = Mapping[str, Any]
Name = TypeVar("Name", str, int)

BRIDGE_MAPPINGS = "ovn-bridge-mappings"  # in external_ids, see ovn-controller(8)

_COLUMNS = {
    "Open_vSwitch": ["external_ids", "other_config"],
    "Bridge": ["name", "ports", "mirrors", "external_ids"],
    "Port": ["name", "qos", "trunks"],
    "Interface": ["name", "type", "mac", "mtu_request", "external_ids", "error", "ofport", "bfd_status"],
    "QoS": ["type", "other_config", "queues", "external_ids"],
    "Queue": ["other_config", "external_ids"],
    "Mirror": ["name", "select_all", "select_src_port", "select_dst_port", "output_port", "filter", "external_ids"],
}
_TRAFFIC = ("QoS", "Queue", "Mirror")  # what happens to packets beside the flows
# A Pod may start while the switch restarts, so pauses are short. A unix socket needs no probes.
_OPTIONS = Options(probe=0, backoff=(0.1, 1.0))


@dataclass(frozen=True, slots=True)
class Interface:
    name: str
    uuid: str
    type: str = ""
    mac: str = ""
    error: str = ""
    external_ids: Mapping[str, str] = field(default_factory=dict)
    mtu_request: int = 0
    number: int = 0  # in OpenFlow; 0: none yet
    bfd_down: bool = False  # of a tunnel


@dataclass(frozen=True, slots=True)
class Bridge:
    name: str
    uuid: str
    ports: frozenset[str] = frozenset()  # their uuids
    external_ids: Mapping[str, str] = field(default_factory=dict)
    mirrors: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Port:
    name: str
    uuid: str
    qos: str = ""  # the uuid
    trunks: frozenset[int] = frozenset()  # the VLANs that may pass; empty: all


@dataclass(frozen=True, slots=True)
class Qos:
    uuid: str
    type: str = ""
    other_config: Mapping[str, str] = field(default_factory=dict)
    queues: Mapping[int, str] = field(default_factory=dict)  # their uuids
    external_ids: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Queue:
    uuid: str
    other_config: Mapping[str, str] = field(default_factory=dict)
    external_ids: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Mirror:
    """*sources* and *destinations* are uuids of ports, as *output* is. *filter*: which packets are copied; empty: all."""

    uuid: str
    name: str = ""
    every_port: bool = False
    sources: frozenset[str] = frozenset()
    destinations: frozenset[str] = frozenset()
    output: str = ""
    external_ids: Mapping[str, str] = field(default_factory=dict)
    filter: str = ""


GRACE = 2.0  # seconds that a cancelled commit, or the end of the connection, is waited for


class SwitchError(RuntimeError):
    """The local switch refused a transaction, or was not there to take it."""


class Switch:
    """The local switch. Use it only in the event loop.

    ``bridges``, ``ports`` and ``interfaces`` have its rows by name; ``qos``, ``queues`` and ``mirrors`` by uuid.
    ``external_ids`` and ``other_config`` are those of the table ``Open_vSwitch``. All are current while ``connected`` is true.
    """

    def __init__(self, endpoint: str, *, timeout: float = 60.0) -> None:
        self.endpoint, self.timeout = endpoint, timeout
        self.connected = False
        self.external_ids: Mapping[str, str] = {}
        self.other_config: Mapping[str, str] = {}
        self.interfaces: dict[str, Interface] = {}
        self.ports: dict[str, Port] = {}
        self.bridges: dict[str, Bridge] = {}
        self.qos: dict[str, Qos] = {}  # by uuid, as the next two
        self.queues: dict[str, Queue] = {}
        self.mirrors: dict[str, Mirror] = {}
        self.traffic_changes = 0  # how often these three, or the QoS of a port, changed
        self.on_interface: Callable[[str], None] = lambda name: None  # hears the name of one that came, went or changed
        self.changes = Signal()
        self.commits = 0
        self._tables: Mapping[str, dict[str, Any]] = {
            "Interface": self.interfaces,
            "Port": self.ports,
            "Bridge": self.bridges,
            "QoS": self.qos,
            "Queue": self.queues,
            "Mirror": self.mirrors,
        }
        self._names: dict[tuple[str, str], str] = {}
        self._mirror = monitor.Mirror(_COLUMNS, self._apply)
        self._client: Client | None = None

    def start(self) -> None:
        """Starts to connect in the background, until it succeeds; see ``connected`` and ``changes``."""
        self._client = Client(self.endpoint, "Open_vSwitch", self._mirror, _OPTIONS)
        asyncio.get_running_loop().call_later(GRACE, self._warn_if_absent)

    def _warn_if_absent(self) -> None:
        if self._client and not self.connected:
            log.warning("switch.absent", endpoint=self.endpoint)

    async def stop(self) -> None:
        if client := self._client:
            self._client = None
            await client.stop(GRACE)

    async def commit(self, operations: Sequence[Operation]) -> None:
        """Sends *operations* (RFC 7047, section 5.2) as one transaction. Raises ``SwitchError``."""
        if not operations:
            return
        if not self.connected or self._client is None:
            raise SwitchError(f"no connection to the local switch at {self.endpoint}")
        self.commits += 1
        sent = self._client.transact(operations)
        try:
            with process_metrics.transaction("Open_vSwitch"):
                await asyncio.wait([sent], timeout=self.timeout)
                if not sent.done():
                    raise SwitchError(f"the local switch has not answered for {self.timeout:g} s")
                if (answer := sent.result()).status is not Status.DONE:
                    raise SwitchError(f"the local switch refused: {answer.error or 'the connection was lost'}")
        except asyncio.CancelledError:  # the caller's undo has to see what was written
            await asyncio.wait([sent], timeout=GRACE)
            raise

    async def commit_apart(self, units: Mapping[Name, list[Operation]]) -> dict[Name, SwitchError]:
        """Commits *units* together, or each alone if the switch refuses that. Returns why some of them were refused.

        Raises ``SwitchError`` if there is no connection.
        """
        try:
            await self.commit(list(chain.from_iterable(units.values())))
            return {}
        except SwitchError:
            if not self.connected:
                raise
        refused = {}
        for name, unit in units.items():
            try:
                await self.commit(unit)
            except SwitchError as error:
                refused[name] = error
        return refused

    async def commit_each(self, subject: str, units: Iterable[list[Operation]]) -> None:
        """Like ``commit_apart``, but has ovs-vswitchd apply each unit, and only logs those that are refused. *subject* is for the log."""
        numbered = {number: [*unit, next_cfg()] for number, unit in enumerate(units)}
        if not numbered:
            return
        log.info("traffic.written", subject=subject, changes=len(numbered))
        refused = await self.commit_apart(numbered)
        for number, error in refused.items():
            log.error("traffic.refused", subject=subject, operations=numbered[number], reason=str(error))

    def watch(self, read: Callable[[], object], changed: Callable[[], None]) -> None:
        """Calls *read* after each change of the database, and *changed* if it returns something else than the last time."""
        last = read()

        def compare() -> None:
            nonlocal last
            now = read()
            if now != last:
                last = now
                changed()

        self.changes.listen(compare)

    @property
    def userspace(self) -> bool:
        """Whether the datapath is in userspace (``netdev``) and not in the kernel."""
        return self.external_ids.get("ovn-bridge-datapath-type") == "netdev"

    def by_iface_id(self, iface_id: str) -> list[Interface]:
        return [i for i in self.interfaces.values() if i.external_ids.get("iface-id") == iface_id]

    def bridge_of(self, port: str) -> str:
        """The name of the bridge that *port* is on, or ``""``."""
        held = self.ports.get(port)
        return next((name for name, bridge in self.bridges.items() if held.uuid in bridge.ports), "") if held else ""

    def _apply(self, changed: Iterable[tuple[str, str]]) -> None:
        interfaces: dict[str, None] = {}
        connected = self._mirror.connected
        for table, uuid in changed:
            row = self._mirror.tables[table].get(uuid)
            value = None if row is None else _value(table, uuid, row)
            old = self._forget(table, uuid)
            if table in _TRAFFIC or getattr(old, "qos", "") != getattr(value, "qos", ""):
                self.traffic_changes += 1
            if table == "Interface":
                interfaces |= {interface.name: None for interface in (old, value) if interface}
            if value is None:
                continue
            if table == "Open_vSwitch":
                self.external_ids, self.other_config = value
            else:
                name = uuid if table in _TRAFFIC else value.name
                self._names[table, uuid] = name
                self._table(table)[name] = value
        if self.connected != connected:
            log.info("switch.connected" if connected else "switch.lost", endpoint=self.endpoint)
        self.connected = connected
        for name in interfaces:
            self.on_interface(name)
        self.changes.changed()

    def _table(self, table: str) -> dict[str, Any]:
        return self._tables[table]

    def _forget(self, table: str, uuid: str) -> Any:
        """What was known of the row, if anything."""
        name = self._names.pop((table, uuid), None)
        known = self._table(table).get(name) if name is not None else None
        # a port that is made again under its old name: the new row may have been seen before the old one went
        return self._table(table).pop(name) if name is not None and known and known.uuid == uuid else None


def _value(table: str, uuid: str, row: Mapping[str, Any]) -> Any:
    def elements(column: str) -> list[Any]:
        value = row.get(column, [])
        return value if isinstance(value, list) else [value]

    def text(column: str) -> str:
        return "".join(elements(column))

    ids = row.get("external_ids", {})
    if table == "Open_vSwitch":
        return ids, row["other_config"]
    if table == "Bridge":
        return Bridge(row["name"], uuid, frozenset(elements("ports")), ids, frozenset(elements("mirrors")))
    if table == "Port":
        return Port(row["name"], uuid, text("qos"), frozenset(elements("trunks")))
    if table == "QoS":
        return Qos(uuid, row["type"], row["other_config"], {number: queue for number, (_, queue) in row["queues"].items()}, ids)
    if table == "Queue":
        return Queue(uuid, row["other_config"], ids)
    if table == "Mirror":
        selected = (row["select_all"], frozenset(elements("select_src_port")), frozenset(elements("select_dst_port")))
        return Mirror(uuid, row["name"], *selected, text("output_port"), ids, text("filter"))
    mtu, number, bfd_down = sum(elements("mtu_request")), sum(elements("ofport")), row["bfd_status"].get("state", "up") != "up"
    return Interface(row["name"], uuid, row["type"], text("mac"), text("error"), ids, mtu, number, bfd_down)


def add_port(bridge: str, name: str, *, type: str = "", mac: str = "", external_ids: Mapping[str, str]) -> list[Operation]:
    """Operations that make a port with one interface of the same name. A transaction may make several."""
    made = name.encode().hex()  # a name for a row within the transaction has only letters, digits and _
    interface = {"name": name, "type": type, "external_ids": map_of(external_ids)}
    if mac:
        interface["mac"] = mac
    return [
        {"op": "insert", "table": "Interface", "row": interface, "uuid-name": f"interface_{made}"},
        {
            "op": "insert",
            "table": "Port",
            "row": {"name": name, "interfaces": ["named-uuid", f"interface_{made}"]},
            "uuid-name": f"port_{made}",
        },
        {
            "op": "mutate",
            "table": "Bridge",
            "where": [["name", "==", bridge]],
            "mutations": [["ports", "insert", ["named-uuid", f"port_{made}"]]],
        },
        next_cfg(),
    ]


def remove_port(bridge: str, uuid: str) -> Operation:
    """Takes the port *uuid* off *bridge*; its row and its interface's go with it."""
    return {"op": "mutate", "table": "Bridge", "where": [["name", "==", bridge]], "mutations": [["ports", "delete", ["uuid", uuid]]]}


def remove_bridge(uuid: str) -> Operation:
    return {"op": "mutate", "table": "Open_vSwitch", "where": [], "mutations": [["bridges", "delete", ["uuid", uuid]]]}


def set_keys(table: str, where: list[Any], column: str, entries: Mapping[str, str]) -> Operation:
    """Sets keys of a map column and leaves its others."""
    return replace_keys(table, where, column, (), entries)


def replace_keys(table: str, where: list[Any], column: str, old: Iterable[str], entries: Mapping[str, str]) -> Operation:
    """As ``set_keys``, and removes the keys *old*."""
    mutations = [[column, "delete", ["set", sorted({*old, *entries})]], [column, "insert", map_of(entries)]]
    return {"op": "mutate", "table": table, "where": where, "mutations": mutations}


def map_of(values: Mapping[Any, Any]) -> list[Any]:
    """A value of a map column (RFC 7047, section 5.1)."""
    return ["map", [[key, values[key]] for key in sorted(values)]]


def set_of(uuids: Iterable[str]) -> list[Any]:
    """A value of a column of references."""
    return ["set", [["uuid", uuid] for uuid in sorted(uuids)]]


def where_uuid(uuid: str) -> list[Any]:
    return [["_uuid", "==", ["uuid", uuid]]]


def next_cfg() -> Operation:
    """Tells ovs-vswitchd that the configuration changed, as ovs-vsctl does."""
    return {"op": "mutate", "table": "Open_vSwitch", "where": [], "mutations": [["next_cfg", "+=", 1]]}
