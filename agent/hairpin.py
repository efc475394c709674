"""Recognizes the first reply of a Pod that reaches itself through a load balancer.

OVN learns the flow for such replies from the first request. The reply comes before the switch has revalidated its cached flows, so one of
those would forward it like any other packet. Only hairpin replies go to ``HAIRPIN_IPS``, so their flow can exist beforehand.
"""

from __future__ import annotations

from ipaddress import ip_address

from ovnloom.agent.flow_keeper import FlowKeeper
from ovnloom.agent.fragments import CHK_LB_HAIRPIN_REPLY, HAIRPIN_FOUND_BIT
from ovnloom.agent.ovs import Switch
from ovnloom.sdk import openflow
from ovnloom.sdk.names import HAIRPIN_IPS

_COOKIE, _PRIORITY = 0x6F766E6C6F6F6D07, 1
_FOUND = 1 << HAIRPIN_FOUND_BIT
_REPLIES: tuple[openflow.Match, ...] = (
    {"eth_type": 0x0800, "ipv4_dst": int(ip_address(HAIRPIN_IPS["ip4"]))},
    {"eth_type": 0x86DD, "ipv6_dst": int(ip_address(HAIRPIN_IPS["ip6"]))},
)


async def run(switch: Switch) -> None:
    """Keeps the flows until cancelled."""
    await FlowKeeper(switch, "hairpin replies", _messages).run()


def _messages() -> bytes:
    found = openflow.set_field("reg10", openflow.Bits(_FOUND, _FOUND))
    flows = [openflow.Flow(_COOKIE, _PRIORITY, match, found, CHK_LB_HAIRPIN_REPLY, watched=True) for match in _REPLIES]
    return b"".join(map(openflow.add, flows))
