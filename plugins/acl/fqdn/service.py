"""Connects the enforcer to a node's switch and to the cluster's objects. ``kube-ovn-fqdn`` runs it, and the agent as its backup."""

from __future__ import annotations

import asyncio
import shutil
import time
from collections import deque
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, Protocol

import msgspec
import structlog
from prometheus_client import Counter, Gauge

from ovnloom.plugins.acl.fqdn import flows
from ovnloom.plugins.acl.fqdn.cache import AddressCache
from ovnloom.plugins.acl.fqdn.enforcer import Enforcer
from ovnloom.plugins.acl.fqdn.failover import Election
from ovnloom.plugins.acl.fqdn.journal import Journal
from ovnloom.plugins.acl.fqdn.model import RULE_SETS
from ovnloom.plugins.acl.fqdn.ports import COLUMNS, Port, Tables, local_ports
from ovnloom.sdk import Kind, Object, flow_monitor, openflow, ovn
from ovnloom.sdk.flow_monitor import Send, Update
from ovnloom.sdk.kubernetes import NAMESPACES, Caches
from ovnloom.sdk.names import MIGRATION_UID
from ovnloom.sdk.node import BRIDGE
from ovnloom.sdk.pipeline import Pipeline, PipelineWatch, Unsupported

log = structlog.get_logger()

SWITCH_FOLDER, OVN_FOLDER = Path("/run/openvswitch"), Path("/run/ovn")
ACTIVE = Gauge("ovnloom_fqdn_active", "1 in the process of a node that delivers DNS responses.")
EVICTIONS = Counter("ovnloom_fqdn_evictions_total", "Addresses that were removed early, because their Namespace was at its limit.")
THROTTLED = Counter("ovnloom_fqdn_throttled_total", "Packets that were dropped, because their Namespace had used its share of CPU time.")
_STATE = "fqdn"  # a folder beside the switch's sockets
_REPLAY_SECONDS, _REPLAY_PACKETS = 1.0, 500  # what a standby keeps, in case the active process has died before it delivered them
_EXPIRY_STEPS = 10  # addresses are removed in batches, so many in the time of minTtl
_RECONNECT = 0.2  # seconds
STALE_AFTER = 10.0  # seconds without a watch; a restart of the API server causes no failover
_STALE = "it cannot watch the API server, so its rules may be outdated; if a policy isolates kube-ovn-fqdn, allow it that egress"
_METER_EXISTS = bytes.fromhex("000c0001")
_NOT_MIGRATED = (
    "a policy allows this virtual machine DNS names, and their addresses do not follow a live migration; "
    "its connections to them stall until it resolves the names again (domains-migration in docs/limitations.md)"
)
_FLOWS_REPLACED = (
    "this node's flows were replaced, as when ovn-controller starts, and for a moment DNS responses were not read for policies by "
    "DNS name; if the Pod got a new address just then, it is blocked until the Pod resolves the name again"
)
_TOO_MANY = (
    "the Pods of its Namespace on this node have resolved more than {} addresses of domains in policies, "
    "so the oldest expire early; an administrator can raise fqdn.maxAddresses of the plugin acl"
)
_THROTTLED = (
    "the Pods of its Namespace on this node get more DNS responses than can be read for policies by DNS name, "
    "so some are dropped; cache lookups, or spread the Pods over more nodes"
)


class Limits(msgspec.Struct, frozen=True):
    """The settings of ``FqdnConfig`` that concern a node."""

    min_ttl: float
    max_addresses: int


class Warn(Protocol):
    """Emits an Event about a Pod."""

    def __call__(self, obj: Object, *, message: str, reason: str) -> None: ...


class _Diverted(NamedTuple):
    at: float
    packet_in: bytes


def kinds(node: str) -> list[Kind[Any]]:
    """Returns what the caches of the service on *node* hold: its Pods first."""
    return [Kind("", "v1", "pods", "Pod", Object, field_selector=f"spec.nodeName={node}"), NAMESPACES, RULE_SETS]


class FqdnService:
    """*caches* are full, and have the ``kinds`` of this node. The folders have the sockets of Open vSwitch and of ovn-controller."""

    def __init__(
        self,
        caches: Caches,
        limits: Limits,
        warn: Warn,
        *,
        backup: bool,
        folder: Path = SWITCH_FOLDER,
        ovn_folder: Path = OVN_FOLDER,
    ) -> None:
        self._caches, self._limits, self._warn, self._folder = caches, limits, warn, folder
        self._pods = caches[kinds("")[0]]
        self._election = Election(folder / _STATE, backup=backup)
        self._watch = PipelineWatch(folder, ovn_folder)
        self._switch: Tables = {table: {} for table in COLUMNS}
        self._switch_read, self._ports_outdated, self._has_addresses = asyncio.Event(), asyncio.Event(), asyncio.Event()
        self._writer: asyncio.StreamWriter | None = None
        self._enforcer: Enforcer | None = None  # while this process is the active one
        self._recent: deque[_Diverted] = deque(maxlen=_REPLAY_PACKETS)
        self._warned: set[tuple[str, str]] = set()  # ports and reasons, in the minute _warned_in
        self._warned_in = 0
        caches.changes.listen(self._ports_outdated.set)

    @property
    def is_active(self) -> bool:
        """Whether this process delivers the node's responses."""
        return self._enforcer is not None

    def problems(self) -> list[str]:
        """Returns what keeps this process from taking over."""
        if isinstance(self._watch.current, Unsupported):
            return [f"rules by DNS name match nothing: {self._watch.current.reason}"]
        if self._election.stale:
            return [_STALE]
        if not self._writer or not self._switch_read.is_set():
            return ["it is not connected to the switch"]
        # Beside another CNI plugin, a node without secondary interfaces has no logical flows, and nothing to serve.
        if self._watch.current is None and self._ports():
            return ["it waits for the flows of ovn-controller"]
        return []

    async def run(self) -> None:
        """Runs until cancelled. The flows stay, for the process that takes over."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._watch.run())
            tasks.create_task(self._follow_switch())
            tasks.create_task(self._yield_while_stale())
            tasks.create_task(flow_monitor.stay_connected(self._folder, "fqdn", self._receive))
            await self._switch_read.wait()
            await self._watch.keep(self._stand_by)

    async def _yield_while_stale(self) -> None:
        """Lets the other process serve while only that one has current rules, as when a policy cuts this Pod off from the API server."""
        caches = self._caches
        while True:
            await caches.changes.wait_until(lambda: caches.is_stale)
            with suppress(TimeoutError):
                await asyncio.wait_for(caches.changes.wait_until(lambda: not caches.is_stale), STALE_AFTER)
                continue
            log.warning("fqdn.stale", reason=_STALE)
            self._election.stale = True
            await caches.changes.wait_until(lambda: not caches.is_stale)
            self._election.stale = False

    async def _stand_by(self, layout: Pipeline | Unsupported) -> None:
        if isinstance(layout, Unsupported):
            self._write(flows.removal())
            return
        while True:
            async with self._election.active(), asyncio.TaskGroup() as tasks:
                serving = tasks.create_task(self._serve(layout))
                await self._election.outranked()
                serving.cancel()

    async def _serve(self, pipeline: Pipeline) -> None:
        cache = AddressCache(self._limits.min_ttl, self._limits.max_addresses, self._evicted)
        enforcer = Enforcer(pipeline, cache, Journal(self._folder / _STATE / "addresses"), self._ports(), self._throttled)
        log.info("fqdn.active", addresses=len(cache))
        self._enforcer = enforcer
        ACTIVE.set(1)
        try:
            enforcer.install(self._write)
            self._replay(enforcer)
            listener = partial(_Reinstaller, partial(self._reinstall, enforcer))
            follow = partial(flow_monitor.follow, "fqdn", [flows.shared_flow_pattern(pipeline)], listener)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(flow_monitor.stay_connected(self._folder, "fqdn flows", follow))
                tasks.create_task(self._expire(enforcer, cache))
                while await self._ports_outdated.wait():
                    self._update_ports(enforcer)
        finally:
            self._enforcer = None
            ACTIVE.set(0)

    def _reinstall(self, enforcer: Enforcer) -> None:
        """Installs the flows that were deleted, and tells the Pods whose responses nobody read meanwhile."""
        enforcer.install(self._write)
        for port in self._ports():
            if port.rules:
                self._warn_now_and_then(port, _FLOWS_REPLACED, "DnsNotRead")

    def _replay(self, enforcer: Enforcer) -> None:
        """A Pod ignores a response that it gets twice, but waits seconds for one that is lost."""
        since = time.monotonic() - _REPLAY_SECONDS
        for diverted in self._recent:
            if diverted.at >= since:
                self._write(enforcer.deliver(*openflow.packet_in(diverted.packet_in)))
        self._recent.clear()

    async def _expire(self, enforcer: Enforcer, cache: AddressCache) -> None:
        while True:
            if not len(cache):
                self._has_addresses.clear()
                await self._has_addresses.wait()
            await asyncio.sleep(self._limits.min_ttl / _EXPIRY_STEPS)
            self._write(enforcer.expire())

    def _update_ports(self, enforcer: Enforcer) -> None:
        self._ports_outdated.clear()
        ports, before = self._ports(), enforcer.restricted_ports
        self._write(enforcer.set_ports(ports))
        for port in ports:
            if port.rules and port.name not in before:
                self._warn_of_migration(port)

    def _ports(self) -> list[Port]:
        return list(local_ports(self._switch, self._pods, self._caches[NAMESPACES], self._caches[RULE_SETS].all()))

    async def _follow_switch(self) -> None:
        while True:
            with suppress(ConnectionError):
                async for tables in ovn.monitor(f"unix:{self._folder}/db.sock", "Open_vSwitch", COLUMNS, None, failover=False):
                    self._switch = tables
                    self._switch_read.set()
                    self._ports_outdated.set()
            await asyncio.sleep(_RECONNECT)

    async def _receive(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(openflow.message(openflow.HELLO) + openflow.hear_of_packets(flows.CONTROLLER_ID))
        self._writer = writer
        try:
            if self._enforcer:
                self._enforcer.install(self._write)
            while True:
                kind, body = await openflow.receive(reader, writer)
                if kind == openflow.PACKET_IN:
                    self._diverted(body)
                elif kind == openflow.ERROR and body[:4] != _METER_EXISTS:
                    log.error("flows.refused", flows="fqdn", error=body[:4].hex())
        finally:
            self._writer = None

    def _diverted(self, packet_in: bytes) -> None:
        if self._enforcer is None:
            self._recent.append(_Diverted(time.monotonic(), packet_in))
            return
        if self._ports_outdated.is_set():
            self._update_ports(self._enforcer)
        self._write(self._enforcer.deliver(*openflow.packet_in(packet_in)))
        self._has_addresses.set()

    def _write(self, messages: bytes) -> None:
        """Without a connection they are dropped, because the next one begins with all flows."""
        if messages and self._writer and not self._writer.is_closing():
            self._writer.write(messages)

    def _warn_of_migration(self, port: Port) -> None:
        pod = self._pods.get(port.namespace, port.pod)
        if pod and MIGRATION_UID in pod.metadata.labels:
            self._warn(pod, message=_NOT_MIGRATED, reason="AddressesNotMigrated")

    def _evicted(self, port: Port) -> None:
        EVICTIONS.inc()
        self._warn_now_and_then(port, _TOO_MANY.format(self._limits.max_addresses), "TooManyAddresses")

    def _throttled(self, port: Port) -> None:
        THROTTLED.inc()
        self._warn_now_and_then(port, _THROTTLED, "DnsThrottled")

    def _warn_now_and_then(self, port: Port, message: str, reason: str) -> None:
        """It is called for single packets, which must stay cheap."""
        minute, warning = int(time.monotonic() // 60), (port.name, reason)
        if minute != self._warned_in:
            self._warned_in, self._warned = minute, set()
        if warning not in self._warned and (pod := self._pods.get(port.namespace, port.pod)):
            self._warned.add(warning)
            self._warn(pod, message=message, reason=reason)


class _Reinstaller:
    """Calls *install* when the shared flow is deleted, as by an ovn-controller that starts. A monitor is told sooner than a watcher."""

    def __init__(self, install: Callable[[], None], send: Send) -> None:
        self._install = install

    def update(self, update: Update) -> None:
        if update.event == flow_monitor.REMOVED and update.cookie == flows.SHARED_COOKIE:
            self._install()

    def settled(self) -> None:
        """Needs no whole change."""


async def clean_up(folder: Path = SWITCH_FOLDER) -> None:
    """Removes flows and files after rules by DNS name were turned off, as soon as ``kube-ovn-fqdn`` has ended. Raises ``OSError``."""
    state = folder / _STATE
    if not state.exists():
        return
    async with Election(state, backup=True).active():
        reader, writer = await asyncio.open_unix_connection(folder / f"{BRIDGE}.mgmt")
        with closing(writer):
            writer.write(openflow.message(openflow.HELLO) + flows.removal() + flows.delete_meter(0))
            writer.write_eof()
            await reader.read()
        shutil.rmtree(state)
