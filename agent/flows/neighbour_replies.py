"""Lets only the node that asked learn a neighbour of a distributed router port on a physical network.

Each node sends for that port with a MAC address of its own, so physical switches never learn the port's, and flood the replies to its ARP
requests and neighbour solicitations. Every node would insert the same MAC_Binding. All transactions but one would fail, with the other
bindings that they hold, and each of those nodes would recompute all its flows.

The plugin ``underlay`` marks such requests and replies. These flows remember a request for some seconds, and drop a reply without one.
"""

from __future__ import annotations

import socket

from ovnloom.sdk import openflow
from ovnloom.sdk.names import NEIGHBOUR_REPLY_MARK, NEIGHBOUR_REQUEST_MARK
from ovnloom.sdk.openflow import Bits, Flow, Match
from ovnloom.sdk.pipeline import Pipeline
from ovnloom.sdk.pipeline import releases as ovn

COOKIE = 0x6F766E6C6F6F6D0B
_PRIORITY = 65533
_SECONDS = 10  # as long as ovn-controller keeps a packet that waits for the reply
_UNSOLICITED = NEIGHBOUR_REQUEST_MARK | NEIGHBOUR_REPLY_MARK
_NO_LIMIT = 0

_ARP: Match = {"eth_type": 0x0806}
_ICMP6: Match = {"eth_type": 0x86DD, "ip_proto": socket.IPPROTO_ICMPV6, "icmpv6_code": 0}
# each with the field that has the neighbour's address
_REQUESTS = ((_ARP, "arp_tpa"), ({**_ICMP6, "icmpv6_type": 135}, "nd_target"))
_REPLIES = ((_ARP, "arp_spa"), ({**_ICMP6, "icmpv6_type": 136}, "nd_target"))


def flows(pipeline: Pipeline) -> list[Flow]:
    """Returns flows that change the mark and look up their own table again, so that OVN's flows there still apply."""
    table = pipeline.table("ls_out_qos") + 1
    go_on = openflow.resubmit(table)
    remember = openflow.learn_fields(
        Flow(COOKIE, _PRIORITY, {}, table=ovn.NEIGHBOUR_REQUESTS_TABLE),
        copied=(ovn.DATAPATH, "eth_type", ovn.FREE_IN_EGRESS),
        loads={"pkt_mark": 0},
        seconds=_SECONDS,
        limit=_NO_LIMIT,
    )
    look_up = openflow.set_field("pkt_mark", _UNSOLICITED) + openflow.resubmit(ovn.NEIGHBOUR_REQUESTS_TABLE)

    made = []
    for request, address in _REQUESTS:
        actions = _load_last_byte(address) + remember + openflow.set_field("pkt_mark", 0) + go_on
        made.append(Flow(COOKIE, _PRIORITY, {**request, "pkt_mark": NEIGHBOUR_REQUEST_MARK}, actions, table))
    for reply, address in _REPLIES:
        actions = _load_last_byte(address) + look_up + go_on
        made.append(Flow(COOKIE, _PRIORITY, {**reply, "pkt_mark": NEIGHBOUR_REPLY_MARK}, actions, table))
        made.append(Flow(COOKIE, _PRIORITY, {**reply, "pkt_mark": _UNSOLICITED}, table=table))
    return made


def _load_last_byte(address: str) -> bytes:
    """Keeps only a byte, so that a scan adds at most 256 flows. Reading the whole *address* keeps a cached drop from hitting others."""
    return openflow.push(address) + openflow.pop(ovn.FREE_IN_EGRESS) + openflow.set_field(ovn.FREE_IN_EGRESS, Bits(0, 0xFFFFFF00))
