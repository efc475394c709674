"""Announces the IPv6 addresses of NAT rules and load balancers when this node begins to serve them. OVN does that for IPv4 only.

Without it, neighbours keep sending to the former MAC address when an OvnFip fails over from its Pod's node, or moves to another Vpc.
The node serves an address while it has the flow that answers solicitations for it at a router's external port.

A gateway port that moves here is also announced to the physical switches at once. OVN would let them send to the former node for a second.
"""

from __future__ import annotations

import asyncio
import re
import socket
from functools import partial
from ipaddress import IPv6Address
from typing import NamedTuple

from ovnloom.agent.announce import advertisement, location
from ovnloom.agent.flow_keeper import FlowKeeper, monitor_flows
from ovnloom.agent.frames import ETHERTYPE_IPV6
from ovnloom.agent.ovs import Switch
from ovnloom.sdk import openflow
from ovnloom.sdk.flow_monitor import ADDED, INITIAL, REMOVED, Pattern, Send, Update

LR_IN_ADMISSION, LR_IN_LEARN_NEIGHBOR, LR_IN_IP_INPUT, OUTPUT, LOCAL_OUTPUT = 8, 10, 11, 40, 43  # OpenFlow tables of OVN
_DELAYS = (1.0, 2.0, 4.0, 8.0)  # seconds, as for OVN's gratuitous ARP. A node that claims a port only for an instant stays silent
_MOVE_DELAYS = (0.0, 0.05, 0.1, 0.2, 0.4, 0.8)  # until its claim is committed, OVN replaces the source by the MAC of the node
_SOLICITATION, _MULTICAST, _MULTICAST_GROUP = 135, 1 << 40, 1 << 15
_PATTERNS = (
    Pattern({"eth_dst": openflow.Bits(_MULTICAST, _MULTICAST)}, table=LR_IN_ADMISSION),
    Pattern({"eth_type": ETHERTYPE_IPV6, "ip_proto": socket.IPPROTO_ICMPV6, "icmpv6_type": _SOLICITATION}, table=LR_IN_IP_INPUT),
    Pattern({"reg15": openflow.Bits(0, _MULTICAST_GROUP)}, table=LOCAL_OUTPUT),
)
_REDIRECT = re.compile(rb".{8}\0\x19\0\x10\0\x01\x1e\x04(.{4})", re.DOTALL)  # set_field:PORT->reg15 comes first, on the active gateway
_PORT_MAC = re.compile(rb"\0\0\x23\x20\0\x07\x10\x2f\0\x01\xde\x10\0\0(.{6})", re.DOTALL)  # load:MAC->NXM_NX_XXREG0[64..111]
# controller(userdata=…) with OVN's action nd_na. That of a distributed rule begins by setting eth.src.
_ANSWER = re.compile(rb"\0\x03..\0\0\0\x03\0{4}(?:\0\x19\0\x10\x80\0\x08\x06(.{6}))?", re.DOTALL)

# OVN's routers learn an announcement only on the node that sends it. Otherwise all nodes write the same MAC_Binding at once.
# The source address tells announcements, and the mark those of this node.
_SOURCE, _ALL_NODES, _OWN = IPv6Address("fe80::6f76:6e6c"), 0x333300000001, 1
_OF_OTHER_NODES: openflow.Match = {
    "eth_dst": _ALL_NODES,
    "eth_type": ETHERTYPE_IPV6,
    "ipv6_src": int(_SOURCE),
    "pkt_mark": openflow.Bits(0, _OWN),
}
_NOT_LEARNED = openflow.Flow(
    0x6F766E6C6F6F6D05, 65533, _OF_OTHER_NODES, openflow.resubmit(LR_IN_IP_INPUT), LR_IN_LEARN_NEIGHBOR, watched=True
)


class _Port(NamedTuple):
    router: int
    number: int


class _Served(NamedTuple):
    """Without a *mac*, the address has that of the port."""

    port: _Port
    address: bytes
    mac: bytes | None


class _Announcer:
    def __init__(self, switch: Switch, send: Send) -> None:
        self._switch, self._send = switch, send
        self._gateways: dict[bytes, _Port] = {}  # by flow: the ports that this node has claimed
        self._macs: dict[_Port, bytes] = {}
        self._served: dict[bytes, _Served] = {}  # by flow
        self._new: set[bytes] = set()

    def update(self, update: Update) -> None:
        port = _Port(*(int.from_bytes(update.exact(name), "big") for name in ("metadata", "reg14")))
        address = update.exact("nd_target")
        if update.event == REMOVED:
            self._served.pop(update.flow, None)
            self._gateways.pop(update.flow, None)
            if update.flow[0] == LR_IN_ADMISSION:
                self._macs.pop(port, None)
        elif update.flow[0] == LOCAL_OUTPUT:
            if update.event == ADDED and (redirect := _REDIRECT.match(update.instructions)):
                self._gateways[update.flow] = _Port(port.router, int.from_bytes(redirect[1], "big"))
                self._new.add(update.flow)
        elif mac := _PORT_MAC.search(update.instructions):
            self._macs[port] = mac[1]
        elif port.number and address != update.exact("ipv6_dst") and (answer := _ANSWER.search(update.instructions)):
            self._served[update.flow] = _Served(port, address, answer[1])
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

    def _announce_move(self, flows: set[bytes]) -> None:
        for port in filter(None, map(self._gateways.get, flows)):
            if mac := self._macs.get(port):
                self._output(port, location(mac))

    def _announce(self, flows: set[bytes]) -> None:
        for port, address, own_mac in filter(None, map(self._served.get, flows)):
            if mac := own_mac or self._macs.get(port):
                self._output(port, advertisement(mac, address, _SOURCE.packed))

    def _output(self, port: _Port, frame: bytes) -> None:
        fields = {"metadata": port.router, "reg15": port.number, "pkt_mark": _OWN}
        actions = b"".join(openflow.set_field(*field) for field in fields.items()) + openflow.resubmit(OUTPUT)
        self._send(openflow.PACKET_OUT, openflow.packet_out(actions, frame))


async def run(switch: Switch) -> None:
    """Runs until cancelled."""
    name = "NAT announcements"
    keeper = FlowKeeper(switch, name, lambda: openflow.add(_NOT_LEARNED))
    await asyncio.gather(keeper.run(), monitor_flows(switch, name, _PATTERNS, partial(_Announcer, switch)))
