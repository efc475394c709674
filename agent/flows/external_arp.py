"""Lets hosts on a physical network resolve its Pods when a router has a gateway port there.

OVN 26.03.0 and 26.03.1 drop ARP requests from such a network on all nodes but the gateway's. The flows here let them pass. Routers still
learn from them only on the gateway node: otherwise all nodes would write the same MAC_Binding at once. In later releases nothing matches.
"""

from __future__ import annotations

from ovnloom.sdk import openflow
from ovnloom.sdk.openflow import Bits, Flow, Match
from ovnloom.sdk.pipeline import Pipeline
from ovnloom.sdk.pipeline import releases as ovn

COOKIE = 0x6F766E6C6F6F6D08
_PRIORITY = 65533
_REQUEST: Match = {"eth_type": 0x0806, "arp_op": 1}
_NOT_AT_THE_GATEWAY = Bits(2, 2)  # in the packet's mark, because OVN clears all registers on the way to a router


def flows(pipeline: Pipeline) -> list[Flow]:
    bit = pipeline.northd.external_arp
    if not bit:
        return []
    port_security = pipeline.table("ls_in_apply_port_sec")
    from_outside = {**_REQUEST, ovn.STAGE_BITS: Bits(bit, bit)}
    mark_and_pass = openflow.set_field("pkt_mark", _NOT_AT_THE_GATEWAY) + openflow.resubmit(port_security + 1)

    learning = pipeline.table("lr_in_learn_neighbor")
    in_router = {**_REQUEST, "pkt_mark": _NOT_AT_THE_GATEWAY, ovn.STAGE_BITS: Bits(0, bit)}
    return [
        Flow(COOKIE, ovn.DROP_EXTERNAL_ARP_PRIORITY + 1, from_outside, mark_and_pass, port_security),
        Flow(COOKIE, _PRIORITY, in_router, openflow.resubmit(learning + 1), learning),
    ]
