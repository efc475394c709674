"""The speaker announces BgpRoutes to BIRD and FRR, and learns their routes, in both families."""

from __future__ import annotations

import asyncio

import pytest

from ovnloom.core.kube.resource import key_of
from ovnloom.plugins.speaker.commands import Speaker
from ovnloom.sdk.bgp import BGP_ROUTES, BgpRoute, BgpRouteSpec
from tests.agent.node import sh
from tests.functional.speaker.conftest import Lab, meta, subnet
from tests.functional.speaker.routers import Router

pytestmark = pytest.mark.node
OF_THE_NODE = {"10.16.0.0/16": "192.0.2.1", "fd00:10:16::/112": "2001:db8::1"}

BIRD = """
log stderr all;
router id 192.0.2.2;
protocol device {}
protocol direct { ipv4; ipv6; }
protocol kernel { ipv4 { export where source = RTS_BGP; }; }
protocol kernel { ipv6 { export where source = RTS_BGP; }; }
protocol static own4 { ipv4; route 10.50.1.0/24 blackhole; route 10.99.0.0/24 blackhole; }
protocol static own6 { ipv6; route fd50:0:1::/48 blackhole; route fd99::/48 blackhole; }
protocol bgp node {
  local 192.0.2.2 as 65001; neighbor 192.0.2.1 as 65000; connect delay time 1; connect retry time 1;
  ipv4 { import all; export where source = RTS_STATIC; gateway recursive; };
  ipv6 { import all; export where source = RTS_STATIC; gateway recursive; next hop address 2001:db8::2; };
}
"""
FRR = """
frr defaults datacenter
router bgp 65002
 bgp router-id 192.0.2.3
 no bgp network import-check
 neighbor 192.0.2.1 remote-as 65000
 address-family ipv4 unicast
  network 10.50.2.0/24
  network 10.98.0.0/24
 exit-address-family
 address-family ipv6 unicast
  network fd50:0:2::/48
  neighbor 192.0.2.1 activate
 exit-address-family
"""
NEIGHBORS = [{"address": "192.0.2.2", "as": 65001}, {"address": "192.0.2.3", "as": 65002}]


def start_routers(lab: Lab) -> None:
    """Starts both, each with a second interface: the external VLAN, in which the node has no address."""
    for router, host in ((lab.bird, 1), (lab.frr, 2)):
        sh("ip", "-n", router.space, "link", "add", "external", "up", "type", "veth", "peer", "name", "vlan")
        sh("ip", "-n", router.space, "link", "set", "vlan", "up")
        sh("ip", "-n", router.space, "address", "add", f"10.5.204.{host}/24", "dev", "external")
        sh("ip", "-n", router.space, "address", "add", f"fd00:204::{host}/64", "dev", "external", "nodad")
    lab.bird.run(BIRD)
    lab.frr.run(FRR)


def installed(router: Router) -> dict[str, str]:
    """Returns the next hops of the routes that its kernel has from BGP."""
    lines = [*sh("ip", "-n", router.space, "-4", "route").splitlines(), *sh("ip", "-n", router.space, "-6", "route").splitlines()]
    return {words[0]: words[words.index("via") + 1] for words in map(str.split, lines) if "via" in words}


async def uses(router: Router, routes: dict[str, str]) -> None:
    def of_vpcs() -> dict[str, str]:
        return {block: next_hop for block, next_hop in installed(router).items() if block not in OF_THE_NODE}

    await asyncio.to_thread(router.until, lambda _: of_vpcs() == routes, f"{routes} in its kernel")


async def has_learned(speaker: Speaker, routes: set[str]) -> None:
    assert speaker.learned
    found = None
    for _ in range(600):
        if speaker.engine.socket.exists() and (found := await asyncio.to_thread(speaker.learned.read)) == routes:
            return
        await asyncio.sleep(0.1)
    pytest.fail(f"the speaker has learned {found}")


def route(port: int) -> BgpRoute:
    return BgpRoute(meta("web"), BgpRouteSpec("203.0.113.7/32,2001:db8:113::7/128", f"10.5.204.{port},fd00:204::{port}"))


async def test_routers_send_the_addresses_of_a_vpc_to_its_port(lab: Lab) -> None:
    start_routers(lab)
    async with lab.speaker(subnet(), neighbors=NEIGHBORS, extendedNexthop=True) as speaker:
        for port in (7, 8):
            speaker.announcer.vpc_routes.upsert(route(port))
            for router in (lab.bird, lab.frr):
                await uses(router, {"203.0.113.7": f"10.5.204.{port}", "2001:db8:113::7": f"fd00:204::{port}"})
        speaker.announcer.vpc_routes.remove(key_of(BGP_ROUTES, route(8)))
        for router in (lab.bird, lab.frr):
            await uses(router, {})
            assert OF_THE_NODE.items() <= router.routes().items()


async def test_routes_are_learned_within_the_filter_and_not_passed_on(lab: Lab) -> None:
    start_routers(lab)
    async with lab.speaker(subnet(), neighbors=NEIGHBORS, extendedNexthop=True, learnRoutes=["10.50.0.0/16", "fd50::/32"]) as speaker:
        of_frr = {"10.50.2.0/24 via 192.0.2.3", "fd50:0:2::/48 via 2001:db8::3"}
        await has_learned(speaker, {"10.50.1.0/24 via 192.0.2.2", "fd50:0:1::/48 via 2001:db8::2", *of_frr})
        for router in (lab.bird, lab.frr):
            await asyncio.to_thread(router.until, lambda found: OF_THE_NODE.keys() <= found.keys(), "routes of the node")
            await uses(router, {})
        assert "10.50" not in sh("ip", "-n", lab.names[0], "route"), "the node's own routes do not change"
        lab.bird.birdc("disable", '"own*"')
        await has_learned(speaker, of_frr)
