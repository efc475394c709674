"""Deletes the tracked connections that keep a flow from following a change of a NAT row or of a load balancer.

The datapath keeps the translation of a connection, or the lack of one, for as long as it is used. So a UDP flow would stay with the former
target of an address for good, or never reach the first one. OVN deletes connections only for backends that go, and too early: until the
switch has revalidated its cached flows, the next packet makes the same connection again. So the agent deletes them after that, and then
no more: a deletion for a new VIP also hits the valid connections that lead there through a source NAT or a policy on this node.

The flows of the bridge tell of a change, and only on the nodes that can have such connections. Each stateful source NAT has a flow for
untracked packets, as hardly anything else does, and each backend has one that detects hairpins. TCP connections to a former backend go
on, unless they pass a router and the backend is not draining (``router_backends.py``).

ovn-controller also gives the number of a VIP's former OpenFlow group to the next VIP that changes. Until the switch has revalidated, new
connections to the first VIP then get a backend of the second, even one of the other family.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import islice
from typing import NamedTuple

from ovnloom.agent.flows import router_backends
from ovnloom.agent.flows.router_backends import RouterBackend, RouterBackends
from ovnloom.core.base.wait import Signal
from ovnloom.sdk.flow_monitor import ADDED, REMOVED, Pattern, Send, Update
from ovnloom.sdk.openflow import ECHO_REQUEST, EXPERIMENTER, Bits, tlv
from ovnloom.sdk.pipeline import Pipeline, actions
from ovnloom.sdk.pipeline.actions import Group, SourceNat
from ovnloom.sdk.pipeline.releases import BALANCED
from ovnloom.sdk.switch import vswitchd
from ovnloom.sdk.switch.flow_keeper import monitor_flows
from ovnloom.sdk.switch.ovs import Switch

# Each deletion walks the datapath's whole table. If more changes at once, a gateway port has moved or the node has joined a Vpc.
MOST_AT_ONCE = 100
_LONGEST_REVALIDATION = 4.0  # seconds, on an overloaded switch
_NICIRA, _CT_FLUSH = 0x2320, 32
_ORIGINAL, _REPLY, _ZONE, _MARK, _MARK_MASK = range(5)  # properties of that message
_SOURCE, _DESTINATION, _SOURCE_PORT, _DESTINATION_PORT = range(4)  # of its tuples
_NEW, _TRACKED = 0x01, 0x20  # in ct_state
_ETHERTYPES = (0x0800, 0x86DD)


class Translation(NamedTuple):
    """Addresses in network order. *internal* is empty for a block."""

    internal: bytes
    external: bytes


class Backend(NamedTuple):
    """Addresses and ports in network order. The ports are empty if the VIP is a whole address, as that of an OvnFip."""

    vip: bytes
    vip_port: bytes
    address: bytes
    port: bytes

    @property
    def unbalanced(self) -> Backend:
        """Where connections lead that began before the VIP had a backend."""
        return self._replace(address=self.vip, port=self.vip_port)

    def behind(self, vip: Backend) -> Backend:
        """As the backend of another *vip*. The userspace datapath cuts or pads an address of the other family."""
        return vip._replace(address=self.address.ljust(16, b"\0")[: len(vip.vip)], port=self.port)


Target = Translation | Backend


class _Groups:
    """Which group balances each VIP. A VIP is named by its ``unbalanced`` backend."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        self._by_flow: dict[bytes, Group] = {}
        self._released: dict[Group, set[Backend]] = {}  # by group, the VIPs whose cached flows may still lead to it
        self._taken: set[tuple[Group, Backend]] = set()

    def update(self, update: Update) -> None:
        before = self._by_flow.pop(update.flow, None)
        now = None if update.event == REMOVED else actions.first(Group, actions.decode(update.instructions))
        if now:
            self._by_flow[update.flow] = now
        address = update.exact("ipv4_dst", "ipv6_dst")
        port = self._pipeline.vip_port(update)
        if before == now or not address or not port:
            return
        vip = Backend(address, port, address, port)
        if before and vip not in (vips := self._released.setdefault(before, set())):
            vips.add(vip)
            asyncio.get_running_loop().call_later(_LONGEST_REVALIDATION, vips.discard, vip)
        if now:
            self._taken.add((now, vip))

    def reused(self) -> Iterator[tuple[Backend, Backend]]:
        """Since the last call: each VIP that has just left a group, with the VIP that has that group now."""
        taken, self._taken = self._taken, set()
        return ((former, vip) for group, vip in taken for former in self._released.get(group, ()) if former != vip)


class _Targets:
    """It starts without a memory: a new switch has no flows yet, but its connections are valid."""

    def __init__(self, pipeline: Pipeline, send: Send, changed: Callable[[], None]) -> None:
        self.due: set[Target | RouterBackend] = set()  # stale, and waiting for the switch to revalidate
        self.echoes = 0  # that the switch has answered
        self._send, self._changed = send, changed
        self._by_flow: dict[bytes, Target] = {}
        self._flows: Counter[Target] = Counter()  # of each target
        self._users: dict[Target, set[Target]] = {}  # of each VIP and external address
        self._groups = _Groups(pipeline)
        self._router_backends = RouterBackends(pipeline)
        self._candidates: set[Target] = set()

    def update(self, update: Update) -> None:
        self._groups.update(update)
        self._router_backends.update(update)
        if before := self._by_flow.pop(update.flow, None):
            self._count(before, -1)
            self._candidates.add(before)
        if update.event != REMOVED and (target := _target(update)):
            if update.event == ADDED and isinstance(target, Backend) and target.unbalanced not in self._users:
                self._candidates.add(target.unbalanced)
            self._by_flow[update.flow] = target
            self._count(target, 1)

    def settled(self) -> None:
        stale, self._candidates = [target for target in self._candidates if self._is_stale(target)], set()
        foreign = ((former, backend) for former, vip in self._groups.reused() for backend in self._users.get(vip, ()))
        strays: list[Target] = [backend.behind(former) for former, backend in islice(foreign, MOST_AT_ONCE) if isinstance(backend, Backend)]
        translations = [target for target in stale if isinstance(target, Translation)]
        backends = [target for target in stale if isinstance(target, Backend)]
        for some in (strays, translations, backends, self._router_backends.take_removed()):
            if len(some) <= MOST_AT_ONCE:
                self.due.update(some)
        self.echoes += 1
        self._changed()

    def request_echo(self) -> None:
        self._send(ECHO_REQUEST, b"")

    def delete(self, targets: Iterable[Target | RouterBackend]) -> None:
        """Deletes the connections of those *targets* that are still stale."""
        for target in targets:
            if isinstance(target, RouterBackend):
                self._delete_in_router(target)
            elif self._is_stale(target):
                for deletion in _deletions(target):
                    self._send(EXPERIMENTER, deletion)

    def _delete_in_router(self, backend: RouterBackend) -> None:
        zone = self._router_backends.zone_of(backend)
        if zone is None or backend in self._router_backends:
            return
        reply = _address(_SOURCE, backend.address) + tlv(_SOURCE_PORT, backend.port)
        deletion = _deletion({_ORIGINAL: _address(_DESTINATION, backend.vip), _REPLY: reply}, socket.IPPROTO_TCP, balanced_too=True)
        self._send(EXPERIMENTER, deletion + tlv(_ZONE, struct.pack("!H", zone)) + _marked(BALANCED))

    def _is_stale(self, target: Target) -> bool:
        """The connections of a block cannot be told from others with the same external address."""
        is_block = isinstance(target, Translation) and not target.internal
        return target not in (self._users if is_block else self._flows)

    def _count(self, target: Target, step: int) -> None:
        shared = target.unbalanced if isinstance(target, Backend) else target._replace(internal=b"")
        self._flows[target] += step
        self._users.setdefault(shared, set()).add(target)
        if not self._flows[target]:
            del self._flows[target]
            self._users[shared].remove(target)
            if not self._users[shared]:
                del self._users[shared]


class StaleConnections:
    """Follows the flows of the bridge, and deletes the connections that a change has made stale."""

    def __init__(self, switch: Switch) -> None:
        self._switch = switch
        self._changes = Signal()
        self._targets: _Targets | None = None  # of the current OpenFlow connection
        self._deleting = False
        self._echo_lock = asyncio.Lock()

    async def run(self, pipeline: Pipeline) -> None:
        """Runs until cancelled."""
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(monitor_flows(self._switch, "stale connections", _patterns(pipeline), partial(self._connected, pipeline)))
                tasks.create_task(self._delete_when_due())
        finally:
            self._targets = None
            self._deleting = False
            self._changes.changed()

    async def deleted(self) -> None:
        """Waits until no deletion is pending for the flows that the bridge has now."""
        await self._round_trip()
        await self._changes.wait_until(lambda: not self._deleting and not self._has_due())
        await self._round_trip()

    def _connected(self, pipeline: Pipeline, send: Send) -> _Targets:
        self._targets = _Targets(pipeline, send, self._changes.changed)
        return self._targets

    def _has_due(self) -> bool:
        return bool(self._targets and self._targets.due)

    async def _delete_when_due(self) -> None:
        while True:
            await self._changes.wait_until(self._has_due)
            targets = self._targets
            assert targets
            due, targets.due = targets.due, set()
            self._deleting = True
            for _ in range(2):  # the first round usually follows the change, but may have begun before it
                await vswitchd.wait_for_revalidator(self._switch)
                targets.delete(due)
            self._deleting = False
            self._changes.changed()

    async def _round_trip(self) -> None:
        """Waits until the switch has handled what was sent to it, and has reported all changes up to then."""
        async with self._echo_lock:
            for _ in range(2):  # the first answer may be to a request of the flow monitor
                await self._echo()

    async def _echo(self) -> None:
        if targets := self._targets:
            before = targets.echoes
            targets.request_echo()
            await self._changes.wait_until(lambda: targets.echoes > before or targets is not self._targets)


def _patterns(pipeline: Pipeline) -> list[Pattern]:
    source_nat = Pattern({"ct_state": Bits(0, _TRACKED)})
    backends = Pattern({"ct_mark": Bits(BALANCED, BALANCED)}, instructions=False, table=pipeline.tables.lb_hairpin)
    vips = [Pattern({"eth_type": ethertype, **pipeline.udp_vip_match(), "ct_state": Bits(_NEW, _NEW)}) for ethertype in _ETHERTYPES]
    return [source_nat, backends, *vips, *router_backends.patterns(pipeline)]


def _deletions(gone: Target) -> Iterator[bytes]:
    """Of a translation: for connections that went out with the external address, and for those that came in by it."""
    if isinstance(gone, Backend):
        original = _address(_DESTINATION, gone.vip) + (gone.vip_port and tlv(_DESTINATION_PORT, gone.vip_port))
        reply = _address(_SOURCE, gone.address) + (gone.port and tlv(_SOURCE_PORT, gone.port))
        is_nat = not gone.port and gone != gone.unbalanced  # then TCP connections end too
        yield _deletion({_ORIGINAL: original, _REPLY: reply}, 0 if is_nat else socket.IPPROTO_UDP, balanced_too=True)
        return
    internal, external = _address(_SOURCE, gone.internal), _address(_DESTINATION, gone.external)
    yield _deletion({_ORIGINAL: internal, _REPLY: external})
    if gone.internal:
        yield _deletion({_REPLY: internal, _ORIGINAL: external})


def _deletion(tuples: dict[int, bytes], protocol: int = 0, *, balanced_too: bool = False) -> bytes:
    properties = b"".join(tlv(direction, bytes(4) + ends) for direction, ends in tuples.items() if ends)
    if not balanced_too:
        properties += _marked(0)
    return struct.pack("!IIB7x", _NICIRA, _CT_FLUSH, protocol) + properties


def _marked(balanced: int) -> bytes:
    """Returns the properties that limit a deletion to connections with this value of the bit ``BALANCED``."""
    return tlv(_MARK, struct.pack("!I", balanced)) + tlv(_MARK_MASK, struct.pack("!I", BALANCED))


def _target(flow: Update) -> Target | None:
    source = flow.exact("ipv4_src", "ipv6_src")
    source_nat = actions.first(SourceNat, actions.decode(flow.instructions))
    return Translation(source, source_nat.address) if source_nat else _hairpin_backend(flow, source)


def _hairpin_backend(flow: Update, source: bytes) -> Backend | None:
    """Such a flow matches packets from a backend to itself."""
    address, port = flow.exact("ipv4_dst", "ipv6_dst"), flow.exact("udp_dst")
    vip, vip_port = router_backends.hairpin_vip(flow)
    serves_udp = len(vip_port) == 4 if port else not flow.exact("ip_proto")
    is_hairpin = serves_udp and address and address == source and len(vip) == len(address)
    return Backend(vip, vip_port[2:], address, port) if is_hairpin else None


def _address(kind: int, address: bytes) -> bytes:
    return tlv(kind, bytes(10) + b"\xff\xff" + address if len(address) == 4 else address) if address else b""
