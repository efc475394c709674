"""Remembers which backend each client of a load balancer with ``affinity_timeout`` has.

OVN's own memory drops the packet that it learns from, and has an entry for each port, so that passive FTP would meet two backends. The
flows here take its place. OVN's flows tell which backends exist, and still translate every packet: a remembered backend counts only
while OVN has it, and otherwise the hash of the load balancer chooses.

Before a new connection is balanced, the first of these that is a backend of its port counts:

1. what the client last had at the VIP,
2. what it last had at this port, because Services may share an address,
3. after the timeout, another one than it had. The client's address decides which, so that cached flows agree.
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator
from functools import partial
from hashlib import blake2b
from typing import NamedTuple

from ovnloom.core.base.wait import Signal
from ovnloom.sdk import openflow
from ovnloom.sdk.flow_monitor import INITIAL, REMOVED, Pattern, Send, Update
from ovnloom.sdk.openflow import ECHO_REQUEST, FLOW_MOD, Bits, Flow, Match
from ovnloom.sdk.pipeline import Pipeline, actions
from ovnloom.sdk.pipeline import releases as ovn
from ovnloom.sdk.switch.flow_keeper import monitor_flows
from ovnloom.sdk.switch.ovs import Switch

COOKIE = 0x6F766E6C6F6F6D0A  # of the flows that are always there. Each of the others has a cookie of its own
MOST_LEARNED = 10_000  # flows for a VIP in each table. A client takes two in one, and one for each of its ports in the other
_AFTER_TIMEOUT = 3600  # seconds for which a client's former backend is known
_LONGEST_TIMEOUT = 65535
_BEFORE_OVN = 65532  # a priority
_REMEMBER, _BY_ADDRESS, _BY_PORT, _CHECK, _DRAW = ovn.AFFINITY_TABLES
_WRITTEN_TABLES, _LEARNED_TABLES = (_REMEMBER, _CHECK, _DRAW), (_BY_ADDRESS, _BY_PORT)
_TIMED_OUT, _DRAWN, _SEEN_IN_SWITCH, _SEEN_IN_ROUTER = ovn.FREE_SESSION_BITS
_LEARNING_STAGES = {"ls_in_lb_aff_learn": _SEEN_IN_SWITCH, "lr_in_lb_aff_learn": _SEEN_IN_ROUTER}
_NEW: Match = {"ct_state": Bits(0x21, 0x21)}  # and tracked
_PORT_FIELDS = {socket.IPPROTO_TCP: "tcp_dst", socket.IPPROTO_UDP: "udp_dst", socket.IPPROTO_SCTP: "sctp_dst"}


class _Family(NamedTuple):
    """The fields of one version of IP. OVN looks for the remembered backend in *backend*."""

    source: str
    destination: str
    original_destination: str
    backend: str


_FAMILIES = {
    0x0800: _Family("ipv4_src", "ipv4_dst", "ct_nw_dst", ovn.REMEMBERED_ADDRESS[4]),
    0x86DD: _Family("ipv6_src", "ipv6_dst", "ct_ipv6_dst", ovn.REMEMBERED_ADDRESS[6]),
}


class Vip(NamedTuple):
    ethertype: int
    address: int

    @property
    def family(self) -> _Family:
        return _FAMILIES[self.ethertype]

    @property
    def match(self) -> Match:
        return {"eth_type": self.ethertype, self.family.destination: self.address}

    @property
    def cookie(self) -> int:
        """That of the flows which the switch learns for it."""
        return _cookie(openflow.encoded_match(self.match))

    def __str__(self) -> str:
        return str(ipaddress.IPv4Address(self.address) if self.ethertype == 0x0800 else ipaddress.IPv6Address(self.address))


class Backend(NamedTuple):
    """*protocol* and the ports are 0 if the VIP is a whole address. *timeout* is in seconds."""

    vip: Vip
    protocol: int
    vip_port: int
    address: int
    port: int
    timeout: int

    @property
    def request_match(self) -> Match:
        """Matches the packets for its port of the VIP."""
        port = {"ip_proto": self.protocol, _PORT_FIELDS[self.protocol]: self.vip_port} if self.protocol else {}
        return {**self.vip.match, **port}


def flows(pipeline: Pipeline) -> Iterator[Flow]:
    """Yields the flows that need no load balancer, so that a new one loses no packet while the agent is away."""
    # With ``ct``, later fragments have ports too.
    look_up = _set_session(0, _TIMED_OUT | _DRAWN)
    for table in (_BY_ADDRESS, _CHECK, _BY_PORT, _CHECK, _DRAW, _CHECK):
        look_up += openflow.resubmit(table, ct=True)
    for ethertype in _FAMILIES:
        yield Flow(COOKIE, _BEFORE_OVN, {"eth_type": ethertype, **_NEW}, look_up, pipeline.tables.lb_affinity)

    # OVN neither learns from nor drops what it takes for a known session. Switches and routers share these tables, so the packet goes on
    # in the same one.
    for stage, seen in _LEARNING_STAGES.items():
        table = pipeline.table(stage)
        balanced = {**_NEW, "ct_mark": Bits(ovn.BALANCED, ovn.BALANCED), ovn.SESSION_BITS: Bits(0, seen)}
        known = _set_session(ovn.KNOWN_SESSION | seen, ovn.KNOWN_SESSION | seen)
        yield Flow(COOKIE, _BEFORE_OVN, balanced, known + openflow.resubmit(_REMEMBER) + openflow.resubmit(table), table)


def flows_of_vip(vip: Vip, backends: Collection[Backend]) -> list[Flow]:
    """Returns the flows for the *backends* of *vip*. The cookie of each is a digest of the rest."""
    made = list(_draws(vip, sorted({backend.address for backend in backends})))
    # Vpcs may have the same VIP and backend with other ports or timeouts. One counts; in the others OVN falls back to the hash.
    distinct = {(backend.protocol, backend.vip_port, backend.address): backend for backend in sorted(backends)}
    for backend in distinct.values():
        made += [_remember(backend), _check(backend)]
    return [flow._replace(cookie=_cookie(openflow.add(flow))) for flow in made]


def _remember(backend: Backend) -> Flow:
    """Returns the flow that learns from a connection to *backend*. Each further one renews the timeouts."""
    vip = backend.vip
    family = vip.family
    learn = partial(openflow.learn_fields, copied=(ovn.DATAPATH, family.source), limit=MOST_LEARNED)
    cookie = vip.cookie
    chosen = {family.backend: backend.address}

    at_address = Flow(cookie, 2, vip.match, table=_BY_ADDRESS)
    lessons = learn(at_address, loads=chosen, seconds=backend.timeout)
    if backend.timeout < _LONGEST_TIMEOUT:
        timed_out: Match = {**chosen, ovn.SESSION_BITS: Bits(_TIMED_OUT, _TIMED_OUT)}
        lessons += learn(at_address._replace(priority=1), loads=timed_out, seconds=min(backend.timeout + _AFTER_TIMEOUT, _LONGEST_TIMEOUT))
    match = {**_NEW, "eth_type": vip.ethertype, family.original_destination: vip.address, family.destination: backend.address}
    if not backend.protocol:
        return Flow(0, 1, match, lessons, _REMEMBER)

    at_port = Flow(cookie, 1, {**backend.request_match, ovn.FLAGS: Bits(0, ovn.SESSION_FOUND)}, table=_BY_PORT)
    lessons += learn(at_port, loads={**chosen, ovn.SESSION_BITS: Bits(0, _TIMED_OUT)}, seconds=backend.timeout)
    # If two ports of a VIP have the same backend and port, OVN notes either of them. Hairpins need the right one.
    note_port = openflow.set_field(ovn.LB_PORT, Bits(backend.vip_port, 0xFFFF))
    return Flow(0, 2, {**match, "ip_proto": backend.protocol, "ct_tp_dst": backend.vip_port}, note_port + lessons, _REMEMBER)


def _check(backend: Backend) -> Flow:
    """Returns the flow that gives OVN *backend* and its port, if that is the remembered one."""
    match = {**backend.request_match, backend.vip.family.backend: backend.address, ovn.SESSION_BITS: Bits(0, _TIMED_OUT)}
    found = openflow.set_field(ovn.FLAGS, Bits(ovn.SESSION_FOUND, ovn.SESSION_FOUND))
    port = openflow.set_field(ovn.LB_PORT, Bits(backend.port, 0xFFFF))
    return Flow(0, 2 if backend.protocol else 1, match, port + found, _CHECK)


def _draws(vip: Vip, addresses: list[int]) -> Iterator[Flow]:
    """Yields the flows that draw one of *addresses* for a client that has timed out, or the next one if it had that."""
    if len(addresses) < 2:
        return
    register = vip.family.backend
    timed_out = {**vip.match, ovn.SESSION_BITS: Bits(_TIMED_OUT, _TIMED_OUT)}
    draw = openflow.hash_source(len(addresses), ovn.LB_PORT) + _set_session(_DRAWN, _DRAWN | _TIMED_OUT)
    yield Flow(0, 3, timed_out, draw + openflow.resubmit(_DRAW), _DRAW)
    for number, address in enumerate(addresses):
        drawn = {**vip.match, ovn.LB_PORT: Bits(number, 0xFFFF), ovn.SESSION_BITS: Bits(_DRAWN, _DRAWN)}
        following = addresses[(number + 1) % len(addresses)]
        yield Flow(0, 2, {**drawn, register: address}, openflow.set_field(register, following), _DRAW)
        yield Flow(0, 1, drawn, openflow.set_field(register, address), _DRAW)


def _set_session(value: int, mask: int) -> bytes:
    return openflow.set_field(ovn.SESSION_BITS, Bits(value, mask))


def _cookie(content: bytes) -> int:
    """Returns one that is none of OVN's, which have 32 bits."""
    return 1 << 63 | int.from_bytes(blake2b(content, digest_size=7).digest(), "big")


def _backend(flow: Update, pipeline: Pipeline) -> Backend | None:
    """Returns what one of OVN's flows would learn."""
    learn = actions.first(actions.Learn, actions.decode(flow.instructions))
    if learn is None or learn.table != pipeline.tables.lb_affinity:
        return None
    match learn.matched, learn.loaded:
        case (ethertype, vip, protocol, vip_port), (_, address, port):
            return Backend(Vip(ethertype, vip), protocol, vip_port, address, port, learn.idle_timeout)
        case (ethertype, vip), (_, address):
            return Backend(Vip(ethertype, vip), 0, 0, address, 0, learn.idle_timeout)
    return None


class _Writer:
    """Serves one connection to the bridge.

    No restart moves a client: flows that are right stay as they are. Those that a new switch lacks, or that a new ovn-controller deletes,
    are written again.
    """

    def __init__(self, pipeline: Pipeline, send: Send, changed: Callable[[], None], warn: Callable[[str], None]) -> None:
        self.echoes = 0  # that the switch has answered
        self._pipeline, self._send, self._changed, self._warn = pipeline, send, changed, warn
        self._by_flow: dict[bytes, Backend] = {}  # of OVN's flows; each switch and router has its own
        self._flow_counts = defaultdict[Vip, dict[Backend, int]](dict)
        self._changed_vips: set[Vip] = set()
        self._wanted: dict[Vip, set[int]] = {}  # cookies
        self._present: dict[int, int] = {}  # the table of each cookie
        self._surplus: set[int] = set()
        self._has_lost_flows = False
        self._learned: dict[bytes, Update] = {}  # a copy of the switch's memory
        self._forgotten: set[bytes] = set()  # of these, what has been deleted before its time
        self._learned_counts = Counter[tuple[int, int]]()  # by table and cookie, as the switch limits them
        self._full: set[int] = set()  # cookies that have reached the limit since the last warning

    def inherit(self, former: _Writer) -> None:
        """Takes over the copy of the switch's memory. What this switch does not report is written again."""
        self._learned = former._learned
        self._learned_counts = former._learned_counts
        self._forgotten = set(former._learned)

    def update(self, update: Update) -> None:
        if update.table in _LEARNED_TABLES:
            self._learned_flow_changed(update)
            return
        if update.table in _WRITTEN_TABLES:
            self._own_flow_changed(update)
            return
        if before := self._by_flow.pop(update.flow, None):
            self._count(before, -1)
        if update.event != REMOVED and (backend := _backend(update, self._pipeline)):
            self._by_flow[update.flow] = backend
            self._count(backend, 1)

    def settled(self) -> None:
        for flow in self._forgotten:
            self._send(FLOW_MOD, self._learned[flow].added_again())
        self._forgotten.clear()
        self._warn_of_full_memory()
        vips, self._changed_vips = self._changed_vips, set()
        if self._has_lost_flows:
            vips.update(self._wanted)
            self._has_lost_flows = False
        for vip in vips:
            self._add_missing(vip)
        surplus, self._surplus = self._surplus, set()
        for cookie in surplus & self._present.keys():
            self._change(openflow.delete(cookie, self._present.pop(cookie)))
        self.echoes += 1
        self._changed()

    def request_echo(self) -> None:
        self._send(ECHO_REQUEST, b"")

    def _learned_flow_changed(self, update: Update) -> None:
        self._forgotten.discard(update.flow)
        is_known = update.flow in self._learned
        if update.expired and is_known:
            self._count_learned(self._learned.pop(update.flow), -1)
        elif update.event != REMOVED:
            self._learned[update.flow] = update._replace(fields=())
            self._count_learned(update, 0 if is_known else 1)
        elif is_known:
            self._forgotten.add(update.flow)

    def _count_learned(self, flow: Update, step: int) -> None:
        key = flow.table, flow.cookie
        self._learned_counts[key] += step
        if self._learned_counts[key] >= MOST_LEARNED:
            self._full.add(flow.cookie)
        elif not self._learned_counts[key]:
            del self._learned_counts[key]

    def _warn_of_full_memory(self) -> None:
        full, self._full = self._full, set()
        for vip in self._flow_counts if full else ():
            if vip.cookie in full:
                self._warn(
                    f"the node cannot remember more clients of {vip}, which has sessionAffinity: ClientIP. A new endpoint moves some of "
                    "the further ones; lower timeoutSeconds, or keep session state outside the Pods"
                )

    def _own_flow_changed(self, update: Update) -> None:
        """Notes what an earlier agent has left, and what somebody else deletes."""
        if update.event == INITIAL:
            self._present[update.cookie] = update.table
            self._surplus.add(update.cookie)
        elif update.event == REMOVED and update.cookie in self._present:
            del self._present[update.cookie]
            self._has_lost_flows = True

    def _count(self, backend: Backend, step: int) -> None:
        counts = self._flow_counts[backend.vip]
        before = counts.pop(backend, 0)
        if before + step:
            counts[backend] = before + step
        if not before or not before + step:
            self._changed_vips.add(backend.vip)

    def _add_missing(self, vip: Vip) -> None:
        wanted = flows_of_vip(vip, self._flow_counts[vip])
        cookies = {flow.cookie for flow in wanted}
        self._surplus |= self._wanted.pop(vip, set())
        self._surplus -= cookies
        if wanted:
            self._wanted[vip] = cookies
        else:
            del self._flow_counts[vip]
        # What learns comes last, or it would overwrite a backend that is still remembered with the one of the hash.
        for flow in sorted(wanted, key=lambda flow: flow.table == _REMEMBER):
            if flow.cookie not in self._present:
                self._present[flow.cookie] = flow.table
                self._change(openflow.add(flow))

    def _change(self, message: bytes) -> None:
        self._send(FLOW_MOD, message[openflow.HEADER.size :])


class Affinity:
    """Follows the load balancers in the bridge, and keeps the flows of their backends. Calls *warn* when a VIP has too many clients."""

    def __init__(self, switch: Switch, warn: Callable[[str], None]) -> None:
        self._switch, self._warn = switch, warn
        self._changes = Signal()
        self._writer: _Writer | None = None  # of the current OpenFlow connection
        self._last_writer: _Writer | None = None  # stays while the layout of the bridge is unknown
        self._echo_lock = asyncio.Lock()

    async def run(self, pipeline: Pipeline) -> None:
        """Runs until cancelled."""
        of_ovn = [Pattern({ovn.SESSION_BITS: Bits(0, ovn.KNOWN_SESSION)}, table=pipeline.table(stage)) for stage in _LEARNING_STAGES]
        own = [Pattern({}, instructions=False, table=table) for table in _WRITTEN_TABLES]
        learned = [Pattern({}, table=table) for table in _LEARNED_TABLES]
        try:
            await monitor_flows(self._switch, "affinity", [*of_ovn, *own, *learned], partial(self._connected, pipeline))
        finally:
            self._writer = None
            self._changes.changed()

    async def written(self) -> None:
        """Waits until the bridge has the flows for the load balancers that it has now."""
        async with self._echo_lock:
            for _ in range(3):  # the first answer may be to a request of the flow monitor, and the second one causes the writes
                await self._echo()

    def _connected(self, pipeline: Pipeline, send: Send) -> _Writer:
        writer = _Writer(pipeline, send, self._changes.changed, self._warn)
        if self._last_writer:
            writer.inherit(self._last_writer)
        self._writer = self._last_writer = writer
        self._changes.changed()
        return writer

    async def _echo(self) -> None:
        if writer := self._writer:
            before = writer.echoes
            writer.request_echo()
            await self._changes.wait_until(lambda: writer.echoes > before or writer is not self._writer)
