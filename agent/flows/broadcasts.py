"""Keeps broadcasts from the routers of a crowded switch: one with ``broadcast-arps-to-all-routers=false``.

Open vSwitch drops a packet that needs more than 4,096 lookups, and each router costs a broadcast about 27. OVN's option spares the routers
only ARP requests and neighbour solicitations. These flows do the same for all other broadcasts and multicasts.

Routers still have to learn that a neighbour has another MAC address, as after a failover of the physical gateway. So ARP packets and
neighbour advertisements that contradict a MAC binding come here, and each router that has the binding gets a copy of its own.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from ovnloom.sdk import openflow
from ovnloom.sdk.flow_monitor import INITIAL, REMOVED, Pattern, Send, Update
from ovnloom.sdk.frames import ARP, ETHERTYPE_IPV6
from ovnloom.sdk.openflow import FLOW_MOD, Bits, Flow, Match
from ovnloom.sdk.pipeline import Pipeline, actions
from ovnloom.sdk.pipeline import releases as ovn
from ovnloom.sdk.pipeline.actions import Action, Clone, SetField
from ovnloom.sdk.switch.flow_keeper import monitor_flows, stay_connected
from ovnloom.sdk.switch.ovs import Switch

COOKIE = 0x6F766E6C6F6F6D0C
_CONTROLLER_ID = 0x6F6D
_BEFORE_OVN = 65533  # a priority
_CONTRADICTS, _AGREES = 1, 2  # priorities
_NO_METER, _WHOLE_FRAME = 0, 0xFFFF
_PAUSE = 1.0  # seconds between two relays for one neighbour. The routers need about that long to learn, and hosts repeat themselves
_MULTICAST = 1 << 40
_ADVERTISEMENT: Match = {"eth_type": ETHERTYPE_IPV6, "ip_proto": socket.IPPROTO_ICMPV6, "icmpv6_type": 136, "icmpv6_code": 0}
_ARP_SENDER, _ADVERTISED_TARGET = slice(28, 32), slice(62, 78)  # in a frame


class _Port(NamedTuple):
    datapath: int
    number: int


class _Neighbour(NamedTuple):
    """An *address*, in network order, on a logical *switch*."""

    switch: int
    address: bytes


class _Bindings:
    """Follows OVN's flows: which switches are crowded, and which MAC addresses their routers have learned."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        self.crowded: set[int] = set()  # datapaths
        self._peers: dict[_Port, _Port] = {}  # of the ports between routers and switches
        self._macs: dict[bytes, dict[_Port, int]] = {}  # by address and router port
        self._changed: set[bytes] = set()  # addresses

    def update(self, flow: Update) -> None:
        port = _Port(_number(flow.exact(ovn.DATAPATH)), _number(flow.exact(ovn.OUTPORT)))
        if flow.table == self._pipeline.tables.mac_binding:
            self._update_binding(flow, port)
        elif flow.table == self._pipeline.tables.logical_to_physical:
            self._update_peer(flow, port)
        elif flow.priority == ovn.ARP_WITHOUT_ROUTERS_PRIORITY:
            self._update_crowded(flow, port.datapath)

    def take_changed(self) -> set[bytes]:
        """Returns the addresses for which ``known`` may have changed since the last call."""
        changed, self._changed = self._changed, set()
        return changed

    def known(self, address: bytes) -> dict[_Port, int]:
        """Returns the MAC addresses that routers have for *address*, by the port of a crowded switch that leads to the router."""
        macs = {}
        for router_port, mac in self._macs.get(address, {}).items():
            switch_port = self._peers.get(router_port)
            if switch_port and switch_port.datapath in self.crowded:
                macs[switch_port] = mac
        return macs

    def _update_binding(self, flow: Update, router_port: _Port) -> None:
        address = b"".join(flow.exact(register) for register in ovn.BOUND_ADDRESS)
        if not address:
            return
        macs = self._macs.setdefault(address, {})
        if flow.event == REMOVED:
            macs.pop(router_port, None)
        else:
            macs[router_port] = _assignments(actions.decode(flow.instructions)).get("eth_dst", 0)
        if not macs:
            del self._macs[address]
        self._changed.add(address)

    def _update_peer(self, flow: Update, port: _Port) -> None:
        if flow.event == REMOVED:
            peer = self._peers.pop(port, None)
        elif peer := _peer(flow):
            self._peers[port] = peer
        if peer and peer.datapath in self.crowded:
            self._changed.update(self._macs)

    def _update_crowded(self, flow: Update, switch: int) -> None:
        if flow.event == REMOVED:
            self.crowded.discard(switch)
        else:
            self.crowded.add(switch)
        self._changed.update(self._macs)


class _Writer:
    """Serves one connection to the bridge, and keeps the flows for its *bindings*."""

    def __init__(self, pipeline: Pipeline, send: Send) -> None:
        self.bindings = _Bindings(pipeline)
        self._pipeline, self._send = pipeline, send
        self._hooked: set[int] = set()  # the switches that have their flows
        self._watching: dict[bytes, list[Flow]] = {}  # by address
        self._has_lost_flows = False
        self._is_new = True

    def update(self, update: Update) -> None:
        if update.table != self._pipeline.tables.output:
            self.bindings.update(update)
        elif update.cookie == COOKIE and update.event == INITIAL:
            self._hooked.add(_number(update.exact(ovn.DATAPATH)))
        elif update.cookie == COOKIE and update.event == REMOVED:  # a new ovn-controller deletes all flows
            self._has_lost_flows = True

    def settled(self) -> None:
        if self._is_new:
            self._change(openflow.delete(COOKIE, ovn.MOVED_NEIGHBOURS_TABLE))
        has_lost_flows = self._has_lost_flows or self._is_new
        self._is_new = self._has_lost_flows = False
        self._write_hooks(again=has_lost_flows)
        addresses = self.bindings.take_changed()
        for address in addresses.union(self._watching) if has_lost_flows else addresses:
            self._write_watch(address, again=has_lost_flows)

    def _write_hooks(self, *, again: bool) -> None:
        crowded = self.bindings.crowded
        for switch in crowded if again else crowded - self._hooked:
            for flow in _hooks(switch, self._pipeline):
                self._change(openflow.add(flow))
        for switch in self._hooked - crowded:
            for flow in _hooks(switch, self._pipeline):
                self._change(openflow.delete_flow(flow))
        self._hooked = set(crowded)

    def _write_watch(self, address: bytes, *, again: bool) -> None:
        before = self._watching.pop(address, [])
        wanted = list(_watches(address, self.bindings.known(address)))
        for flow in wanted:
            if again or flow not in before:
                self._change(openflow.add(flow))
        for flow in before:
            if flow not in wanted:
                self._change(openflow.delete_flow(flow))
        if wanted:
            self._watching[address] = wanted

    def _change(self, message: bytes) -> None:
        self._send(FLOW_MOD, message[openflow.HEADER.size :])


def _hooks(switch: int, pipeline: Pipeline) -> Iterator[Flow]:
    """Yields the flows that show each flooded packet to the watches, and then flood it without the routers."""
    watch = openflow.resubmit(ovn.MOVED_NEIGHBOURS_TABLE)
    flood = openflow.set_field(ovn.OUTPORT, ovn.FLOOD_WITHOUT_ROUTERS) + openflow.resubmit(pipeline.tables.remote_output)
    for group in (ovn.FLOOD, ovn.FLOOD_WITHOUT_ROUTERS):
        yield Flow(COOKIE, _BEFORE_OVN, {ovn.DATAPATH: switch, ovn.OUTPORT: group}, watch + flood, pipeline.tables.output)


def _watches(address: bytes, known: dict[_Port, int]) -> Iterator[Flow]:
    """Yields the flows that send the agent what is said about *address*, unless all routers of the switch know it already."""
    macs_by_switch: dict[int, set[int]] = {}
    for port, mac in known.items():
        macs_by_switch.setdefault(port.datapath, set()).add(mac)
    about: Match
    if len(address) == 4:
        about, mac_field = {"eth_type": ARP, "arp_spa": _number(address)}, "arp_sha"
    else:
        about, mac_field = {**_ADVERTISEMENT, "nd_target": _number(address)}, "nd_tll"
    to_agent = openflow.controller(_CONTROLLER_ID, _NO_METER, _WHOLE_FRAME)
    for switch, (mac, *others) in macs_by_switch.items():
        match = {ovn.DATAPATH: switch, **about}
        yield Flow(COOKIE, _CONTRADICTS, match, to_agent, ovn.MOVED_NEIGHBOURS_TABLE)
        if not others:
            yield Flow(COOKIE, _AGREES, {**match, mac_field: mac}, table=ovn.MOVED_NEIGHBOURS_TABLE)


def _peer(flow: Update) -> _Port | None:
    """Returns the port of another datapath to which *flow* hands its packets."""
    clone = actions.first(Clone, actions.decode(flow.instructions))
    assigned = _assignments(list(clone.actions)) if clone else {}
    return _Port(assigned[ovn.DATAPATH], assigned[ovn.INPORT]) if ovn.DATAPATH in assigned and ovn.INPORT in assigned else None


def _assignments(decoded: list[Action]) -> dict[str, int]:
    return {action.field: action.value for action in decoded if isinstance(action, SetField)}


def _number(value: bytes) -> int:
    return int.from_bytes(value, "big")


def _patterns(pipeline: Pipeline) -> list[Pattern]:
    requests: Match = {"eth_dst": Bits(_MULTICAST, _MULTICAST), "eth_type": ARP, "arp_op": 1}
    return [
        Pattern(requests, instructions=False, table=pipeline.table("ls_in_l2_lkup")),
        Pattern({}, table=pipeline.tables.logical_to_physical),
        Pattern({}, table=pipeline.tables.mac_binding),
        Pattern({ovn.OUTPORT: Bits(ovn.MULTICAST_GROUP, ovn.MULTICAST_GROUP)}, instructions=False, table=pipeline.tables.output),
    ]


class Broadcasts:
    """Keeps the flows of crowded switches, and relays what they send to the agent."""

    def __init__(self, switch: Switch, pipeline: Pipeline) -> None:
        self._switch, self._pipeline = switch, pipeline
        self._bindings = _Bindings(pipeline)
        self._held: dict[_Neighbour, tuple[int, bytes] | None] = {}  # during its pause: the last ingress port and frame

    async def run(self) -> None:
        """Runs until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(monitor_flows(self._switch, "broadcasts", _patterns(self._pipeline), self._connected))
            tasks.create_task(stay_connected(self._switch, "moved neighbours", self._listen))

    def _connected(self, send: Send) -> _Writer:
        writer = _Writer(self._pipeline, send)
        self._bindings = writer.bindings
        return writer

    async def _listen(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(openflow.message(openflow.HELLO) + openflow.hear_of_packets(_CONTROLLER_ID))
        while True:
            kind, body = await openflow.receive(reader, writer)
            if kind == openflow.PACKET_IN:
                self._heard(writer, *openflow.packet_in(body))

    def _heard(self, writer: asyncio.StreamWriter, fields: dict[str, int], frame: bytes) -> None:
        is_arp = _number(frame[12:14]) == ARP
        neighbour = _Neighbour(fields.get(ovn.DATAPATH, 0), frame[_ARP_SENDER if is_arp else _ADVERTISED_TARGET])
        is_pausing = neighbour in self._held
        self._held[neighbour] = fields.get(ovn.INPORT, 0), frame
        if not is_pausing:
            self._relay(writer, neighbour)

    def _relay(self, writer: asyncio.StreamWriter, neighbour: _Neighbour) -> None:
        """Sends the held frame to each router that knows *neighbour*, and begins a pause. Without one, ends the pause."""
        held = self._held.pop(neighbour)
        if held is None or writer.is_closing():
            return
        inport, frame = held
        for port in self._bindings.known(neighbour.address):
            if port.datapath == neighbour.switch:
                writer.write(self._packet_out(inport, port, frame))
        self._held[neighbour] = None
        asyncio.get_running_loop().call_later(_PAUSE, partial(self._relay, writer, neighbour))

    def _packet_out(self, inport: int, outport: _Port, frame: bytes) -> bytes:
        fields = {ovn.DATAPATH: outport.datapath, ovn.INPORT: inport, ovn.OUTPORT: outport.number}
        addressing = b"".join(openflow.set_field(name, value) for name, value in fields.items())
        body = openflow.packet_out(addressing + openflow.resubmit(self._pipeline.tables.output), frame)
        return openflow.message(openflow.PACKET_OUT, body)
