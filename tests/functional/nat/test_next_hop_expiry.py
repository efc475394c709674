"""A router keeps the MAC bindings of next hops that are in use. ovn-controller 25.03.0 lets those of IPv6 expire."""

from __future__ import annotations

import asyncio
import time

import pytest

from tests.agent.conftest import a_node, bed
from tests.functional.nat.test_ways import FAR, Site, address, exchange, outside, site
from tests.plugins.underlay.objects import manifest

__all__ = ["a_node", "bed", "site"]
pytestmark = [pytest.mark.node, pytest.mark.ovn, pytest.mark.on_demand]
LIFETIME = 8  # seconds, instead of 300


def expires(site: Site, next_hop: str, first_binding: str) -> bool:
    """Returns whether the MAC binding has been replaced, or is old enough for ovn-northd to delete it."""
    uuid, timestamp = binding(site, next_hop) or ("", "0")
    return uuid != first_binding or time.time() - int(timestamp) / 1000 > LIFETIME


def binding(site: Site, next_hop: str) -> list[str]:
    """Returns its UUID and timestamp."""
    find = ("--bare", "--columns=_uuid,timestamp", "find", "MAC_Binding", f'ip="{next_hop}"')
    return site.live.bed.node.run("ovn-sbctl", f"--db={site.live.ovn.ovn.remote('sb')}", *find).split()


async def test_next_hops_in_use_do_not_expire(site: Site) -> None:
    next_hops = outside("external", 254)
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), next_hops, strict=True)]
    await site.live.apply(
        manifest("Vpc", "blue", enableExternal=True, staticRoutes=routes),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
    )
    await site.start("inside", 66, client=5)
    await site.live.apply(address("shared", "external", 151), manifest("OvnSnatRule", "shared", ovnEip="shared", vpcSubnet="inside"))
    flows = [await site.flow("client", target) for target in FAR]
    assert all([await exchange(flow) for flow in flows])
    site.live.ovn.ovn.nbctl("--wait=hv", "set", "Logical_Router", "blue", f"options:mac_binding_age_threshold={LIFETIME}")
    first_bindings = [binding(site, next_hop)[0] for next_hop in next_hops]

    for _ in range(6 * LIFETIME):  # a new binding counts as used for one lifetime, so it expires after two
        for flow in flows:
            await exchange(flow, 0.5)
        await asyncio.sleep(0.5)
    has_the_fault = "25.03.0" in site.live.bed.node.run("ovn-controller", "--version")
    assert [expires(site, *pair) for pair in zip(next_hops, first_bindings, strict=True)] == [False, has_the_fault]
