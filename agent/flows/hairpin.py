"""Recognizes the first reply of a Pod that reaches itself through a load balancer.

OVN learns the flow for such replies from the first request. The reply comes before the switch has revalidated its cached flows, so one of
those would forward it like any other packet. Only hairpin replies go to ``HAIRPIN_IPS``, so their flow can exist beforehand.
"""

from __future__ import annotations

from ipaddress import ip_address

from ovnloom.sdk import openflow
from ovnloom.sdk.names import HAIRPIN_IPS
from ovnloom.sdk.openflow import Bits, Flow, Match
from ovnloom.sdk.pipeline import Pipeline
from ovnloom.sdk.pipeline.releases import FLAGS, HAIRPIN_FOUND

COOKIE = 0x6F766E6C6F6F6D07
_PRIORITY = 1
_REPLIES: tuple[Match, ...] = (
    {"eth_type": 0x0800, "ipv4_dst": int(ip_address(HAIRPIN_IPS["ip4"]))},
    {"eth_type": 0x86DD, "ipv6_dst": int(ip_address(HAIRPIN_IPS["ip6"]))},
)


def flows(pipeline: Pipeline) -> list[Flow]:
    found = openflow.set_field(FLAGS, Bits(HAIRPIN_FOUND, HAIRPIN_FOUND))
    return [Flow(COOKIE, _PRIORITY, match, found, pipeline.tables.lb_hairpin_reply) for match in _REPLIES]
