"""Announces the IPv6 addresses of NAT rules and load balancers when this node begins to serve them. OVN does that for IPv4 only.

Without it, neighbours keep sending to the former MAC address when an OvnFip fails over from its Pod's node, or moves to another Vpc.
The node serves an address while it has the flow that answers solicitations for it at a router's external port.

A gateway port that moves here is also announced to the physical switches at once. OVN would let them send to the former node for a second.
It is announced again when another node returns: if that was frozen, it has sent frames with the port's MAC address, and misled them.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from functools import partial
from ipaddress import IPv6Address
from itertools import count
from typing import NamedTuple

from ovnloom.plugins.nat.failovers import Failovers
from ovnloom.sdk import openflow
from ovnloom.sdk.drivers import DriverContext, NodeDriver
from ovnloom.sdk.flow_monitor import ADDED, INITIAL, REMOVED, Pattern, Send, Update
from ovnloom.sdk.frames import ETHERTYPE_IPV6, advertisement, location
from ovnloom.sdk.openflow import Bits, Flow
from ovnloom.sdk.pipeline import Pipeline, Unsupported, actions
from ovnloom.sdk.pipeline import releases as ovn
from ovnloom.sdk.pipeline.actions import Action, SetField, ToController
from ovnloom.sdk.switch.flow_keeper import FlowKeeper, monitor_flows
from ovnloom.sdk.switch.ovs import Switch

COOKIE = 0x6F766E6C6F6F6D05
_PRIORITY = 65533
_DELAYS = (1.0, 2.0, 4.0, 8.0)  # seconds, as for OVN's gratuitous ARP. A node that claims a port only for an instant stays silent
_MOVE_DELAYS = (0.0, 0.05, 0.1, 0.2, 0.4, 0.8)  # until its claim is committed, OVN replaces the source by the MAC of the node
_TAGGED = 0x1000  # in vlan_vid
_SOLICITATION, _MULTICAST, _WHOLE_MAC = 135, 1 << 40, 2**48 - 1

# OVN's routers learn an announcement only on the node that sends it. Otherwise all nodes write the same MAC_Binding at once.
# The source address tells announcements, and the mark those of this node.
_SOURCE, _ALL_NODES, _OWN = IPv6Address("fe80::6f76:6e6c"), 0x333300000001, 1
_OF_OTHER_NODES: openflow.Match = {
    "eth_dst": _ALL_NODES,
    "eth_type": ETHERTYPE_IPV6,
    "ipv6_src": int(_SOURCE),
    "pkt_mark": Bits(0, _OWN),
}


class _Port(NamedTuple):
    router: int
    number: int


class _Served(NamedTuple):
    """Without a *mac*, the address has that of the port."""

    port: _Port
    address: bytes
    mac: bytes | None


class _Announcer:
    """Calls *claimed* when this node has become the active gateway of further ports."""

    def __init__(self, switch: Switch, pipeline: Pipeline, send: Send, claimed: Callable[[], None]) -> None:
        self._switch, self._pipeline, self._send, self._claimed = switch, pipeline, send, claimed
        self._gateways: dict[bytes, _Port] = {}  # by flow: the ports that this node has claimed
        self._macs: dict[_Port, bytes] = {}
        self._served: dict[bytes, _Served] = {}  # by flow
        self._new: set[bytes] = set()
        self._patch_ports: dict[bytes, bytes] = {}  # by flow: those of localnet ports

    def update(self, update: Update) -> None:
        if update.table == ovn.PHYSICAL_INPUT:
            self._note_localnet(update)
            return
        router = int.from_bytes(update.exact(ovn.DATAPATH), "big")
        port = _Port(router, int.from_bytes(update.exact(ovn.INPORT), "big"))
        is_admission = update.table == self._pipeline.table("lr_in_admission")
        if update.event == REMOVED:
            self._served.pop(update.flow, None)
            self._gateways.pop(update.flow, None)
            if is_admission:
                self._macs.pop(port, None)
        elif is_admission:
            if mac := _port_mac(actions.decode(update.instructions)):
                self._macs[port] = mac
        elif update.table == self._pipeline.tables.local_output:
            self._note_claim(update, router)
        else:
            self._note_answer(update, port)

    def _note_localnet(self, update: Update) -> None:
        """Announces the gateway ports again when a physical network is connected: OVN makes that patch port only after a claim."""
        if update.event == REMOVED:
            self._patch_ports.pop(update.flow, None)
            return
        patch_port = update.exact("in_port")
        if update.event == ADDED and patch_port not in self._patch_ports.values():
            self._new.update(self._gateways)
        self._patch_ports[update.flow] = patch_port

    def _note_claim(self, update: Update, router: int) -> None:
        """On the active gateway, the flow of the chassis redirect port begins by naming the router's port."""
        match actions.decode(update.instructions):
            case [SetField(ovn.OUTPORT, number), *_]:
                self._gateways[update.flow] = _Port(router, number)
                if update.event == ADDED:
                    self._new.add(update.flow)
                    self._claimed()

    def _note_answer(self, update: Update, port: _Port) -> None:
        """Takes note of a flow that answers multicast solicitations. That of a distributed rule begins by setting the source MAC."""
        address = update.exact("nd_target")
        answer = actions.first(ToController, actions.decode(update.instructions))
        if not port.number or address == update.exact("ipv6_dst") or not answer or answer.opcode != ovn.ADVERTISE_NEIGHBOR:
            return
        mac = None
        match answer.actions:
            case [SetField("eth_src", source), *_]:
                mac = source.to_bytes(6, "big")
        self._served[update.flow] = _Served(port, address, mac)
        if update.event != INITIAL:
            self._new.add(update.flow)

    def settled(self) -> None:
        # The flows of a router that is new on this node come in several changes.
        incomplete = {flow for flow in self._new & self._gateways.keys() if self._gateways[flow] not in self._macs}
        flows, self._new = self._new - incomplete, incomplete
        for delay in _DELAYS if flows else ():
            asyncio.get_running_loop().call_later(delay, self._announce, flows)
        # With a tunnel down, this node may only believe that the real gateway is dead.
        if not flows.isdisjoint(self._gateways) and not any(one.bfd_down for one in self._switch.interfaces.values()):
            for delay in _MOVE_DELAYS:
                asyncio.get_running_loop().call_later(delay, self._announce_move, flows)

    def announce_gateways(self) -> None:
        """Tells the physical switches again where the gateway ports of this node are."""
        for delay in _DELAYS if self._gateways else ():
            asyncio.get_running_loop().call_later(delay, self._announce_move, set(self._gateways))

    def _announce_move(self, flows: set[bytes]) -> None:
        for port in filter(None, map(self._gateways.get, flows)):
            if mac := self._macs.get(port):
                self._output(port, location(mac))

    def _announce(self, flows: set[bytes]) -> None:
        for port, address, own_mac in filter(None, map(self._served.get, flows)):
            if mac := own_mac or self._macs.get(port):
                self._output(port, advertisement(mac, address, _SOURCE.packed))

    def _output(self, port: _Port, frame: bytes) -> None:
        fields = {ovn.DATAPATH: port.router, ovn.OUTPORT: port.number, "pkt_mark": _OWN}
        addressing = b"".join(openflow.set_field(name, value) for name, value in fields.items())
        self._send(openflow.PACKET_OUT, openflow.packet_out(addressing + openflow.resubmit(self._pipeline.tables.output), frame))


def _port_mac(admission: list[Action]) -> bytes | None:
    """Returns the MAC address that a router notes for the port through which a packet came."""
    for action in admission:
        if isinstance(action, SetField) and (action.field, action.mask) == (ovn.INPORT_MAC, _WHOLE_MAC << ovn.INPORT_MAC_SHIFT):
            return (action.value >> ovn.INPORT_MAC_SHIFT).to_bytes(6, "big")
    return None


def _flow(pipeline: Pipeline) -> Flow:
    """Returns the flow by which routers do not learn the announcements of other nodes."""
    skip = openflow.resubmit(pipeline.table("lr_in_ip_input"))
    return Flow(COOKIE, _PRIORITY, _OF_OTHER_NODES, skip, pipeline.table("lr_in_learn_neighbor"), watched=True)


def _patterns(pipeline: Pipeline) -> tuple[Pattern, ...]:
    solicitations = {"eth_type": ETHERTYPE_IPV6, "ip_proto": socket.IPPROTO_ICMPV6, "icmpv6_type": _SOLICITATION}
    return (
        Pattern({"eth_dst": Bits(_MULTICAST, _MULTICAST)}, table=pipeline.table("lr_in_admission")),
        Pattern(solicitations, table=pipeline.table("lr_in_ip_input")),
        Pattern({ovn.OUTPORT: Bits(0, ovn.MULTICAST_GROUP)}, table=pipeline.tables.local_output),
        Pattern({"vlan_vid": Bits(_TAGGED, _TAGGED)}, instructions=False, table=ovn.PHYSICAL_INPUT),
    )


class AnnouncementDriver(NodeDriver):
    """It applies no values: load balancers and gateway ports of other plugins are announced too."""

    def __init__(self, context: DriverContext) -> None:
        super().__init__(context)
        self._announcer: _Announcer | None = None
        self._down = self._tunnels_down()
        self._failovers = Failovers(context.workers)
        context.switch.watch(self._tunnels_down, self._tunnels_changed)

    def _tunnels_down(self) -> set[str]:
        return {name for name, interface in self.context.switch.interfaces.items() if interface.bfd_down}

    def _tunnels_changed(self) -> None:
        before, self._down = self._down, self._tunnels_down()
        self._failovers.tunnels_changed(before, self._down)
        if self._announcer and before - self._down:
            self._announcer.announce_gateways()

    def _new_announcer(self, pipeline: Pipeline, send: Send) -> _Announcer:
        self._announcer = _Announcer(self.context.switch, pipeline, send, self._failovers.port_claimed)
        return self._announcer

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._failovers.run())
            tasks.create_task(self.context.pipeline.keep(self._serve))

    async def _serve(self, layout: Pipeline | Unsupported) -> None:
        switch = self.context.switch
        writes = count()
        keeper = FlowKeeper(switch, "NAT announcements", lambda: _messages(layout, is_first=next(writes) == 0))
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(keeper.run())
            if isinstance(layout, Pipeline):
                tasks.create_task(monitor_flows(switch, "NAT announcements", _patterns(layout), partial(self._new_announcer, layout)))


def _messages(layout: Pipeline | Unsupported, *, is_first: bool) -> bytes:
    """The first write also deletes the flow for another layout, in the same transaction."""
    changes = [openflow.delete(COOKIE, openflow.ALL_TABLES)] if is_first else []
    if isinstance(layout, Unsupported):
        return b"".join(changes)
    return openflow.bundle([*changes, openflow.add(_flow(layout))])
