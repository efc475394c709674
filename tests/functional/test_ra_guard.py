"""What only routers and DHCP servers say, said by a pod: real packets through OVN's flows and ours."""

from __future__ import annotations

import asyncio
import time

import pytest

from ovnloom.agent.flows.ra_guard import GUARD, ROUTER, RaGuard
from ovnloom.core.base import net
from ovnloom.sdk.switch.ovs import Switch
from tests.agent.test_on_a_node import eventually
from tests.functional.acl.chassis import Chassis
from tests.functional.ovn_server import Ovn, ovn

__all__ = ["ovn"]
pytestmark = pytest.mark.ovn

V4, V6 = (
    "eth_type(0x0800),ipv4(src={},dst=10.9.0.2,proto={},tos=0,ttl=64,frag=no)",
    "eth_type(0x86dd),ipv6(src={},dst=ff02::1,label=0,proto={},tclass=0,hlimit=255,frag=no)",
)
SAID = {  # each with a source of its own, by which it is found
    "10.9.0.67": V4.format("10.9.0.67", 17) + ",udp(src=67,dst=68)",
    "10.9.0.5": V4.format("10.9.0.5", 1) + ",icmp(type=5,code=1)",
    "fe80::134": V6.format("fe80::134", 58) + ",icmpv6(type=134,code=0)",
    "fe80::137": V6.format("fe80::137", 58) + ",icmpv6(type=137,code=0)",
    "fe80::547": V6.format("fe80::547", 17) + ",udp(src=547,dst=546)",
}
ALLOWED = {"fe80::1": V6.format("fe80::1", 17) + ",udp(src=4000,dst=546)", "10.9.0.1": V4.format("10.9.0.1", 17) + ",udp(src=68,dst=67)"}


async def test_only_pods_that_route_for_others_are_heard_as_routers(ovn: Ovn) -> None:
    ovn.northd()
    chassis = Chassis(ovn)
    ovn.nbctl("ls-add", "s", *(word for port in "ab" for word in ("--", "lsp-add", "s", port, "--", "lsp-set-addresses", port, "unknown")))
    chassis.plug("a", "b")
    file = ovn.home / "b.pcap"
    chassis.vsctl("set", "Interface", "p1", f"options:tx_pcap={file}")
    chassis.flows()

    def heard() -> set[str]:
        """What comes to ``b`` of all that ``a`` says. What is allowed comes last."""
        before = len(file.read_bytes())
        frames = [f"in_port(1),eth(src=0a:00:00:00:00:01,dst=ff:ff:ff:ff:ff:ff),{words}" for words in (SAID | ALLOWED).values()]
        ovn.appctl("vswitchd", "netdev-dummy/receive", "p0", *frames)
        come: set[str] = set()
        until = time.monotonic() + 60
        while not come >= ALLOWED.keys() and time.monotonic() < until:
            time.sleep(0.05)
            news = file.read_bytes()[before:]
            come = {
                address
                for address in SAID | ALLOWED
                if (one := net.address(address)).value.to_bytes(4 if one.version == 4 else 16, "big") in news
            }
        return come

    def flows() -> int:
        return ovn.run("ovs-ofctl", "dump-flows", f"unix:{ovn.home}/br-int.mgmt", "table=0").count("priority=4000")

    assert heard() == SAID.keys() | ALLOWED.keys()
    switch = Switch(ovn.remote("sw"))
    guard = asyncio.create_task(RaGuard(switch).run())
    switch.start()
    await eventually(lambda: flows() == len(GUARD), "the guard")
    assert heard() == ALLOWED.keys()
    chassis.vsctl("set", "Interface", "p0", f"external_ids:{ROUTER}=true")
    await eventually(lambda: flows() == len(GUARD) + 1, "an exception for the port")
    assert heard() == SAID.keys() | ALLOWED.keys()
    chassis.vsctl("remove", "Interface", "p0", "external_ids", ROUTER)
    await eventually(lambda: flows() == len(GUARD), "the guard")
    ovn.run("ovs-ofctl", "del-flows", f"unix:{ovn.home}/br-int.mgmt")  # as ovn-controller does when it starts
    await eventually(lambda: flows() == len(GUARD), "the guard")
    guard.cancel()
    await switch.stop()
