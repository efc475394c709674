"""Real packets for ClusterIPs that nothing balances: no host outside gets them, although one has these addresses."""

from __future__ import annotations

from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from ovnloom.core.desired.host_uplink import UplinkReport
from ovnloom.plugins.vpcnode.plugin import VpcNodePlugin
from ovnloom.sdk.names import LOGICAL_SWITCH
from ovnloom.sdk.service_ranges import SERVICE_CIDRS
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.agent.test_on_a_node import eventually
from tests.functional.gateway.live import OUTSIDE, live_cluster
from tests.functional.nat.test_ways import FAR, Site, address, are_unanswered, outside, site
from tests.plugins.node.test_service_ranges import service_cidr
from tests.plugins.underlay.objects import manifest
from tests.plugins.vpcnode.test_vpcnode import DNS

__all__ = ["a_node", "bed", "site"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
CLUSTER_IPS = ("10.96.8.30", "10.208.9.30", "fd00:208::30")


async def listen_at(site: Site, host: str, addresses: tuple[str, ...]) -> None:
    space = Path(site.live.spaces[host]).name
    sh("ip", "-n", space, "link", "set", "lo", "up")
    for one in addresses:
        sh("ip", "-n", space, "address", "add", one, "dev", "lo")
    await site.serve(host)


async def stay_inside(site: Site, client: str, targets: tuple[str, ...]) -> bool:
    site.heard.clear()
    flows = [await site.flow(client, target) for target in targets]
    return await are_unanswered(*flows) and not site.heard


async def arrives(site: Site, client: str, target: str) -> None:
    site.heard.clear()
    (await site.flow(client, target)).send(b"?")
    await eventually(lambda: site.heard, f"a datagram to {target}")


async def test_they_leave_neither_by_snat_nor_by_the_gateway_of_a_vlan(site: Site) -> None:
    live, gateways = site.live, outside("external", 254)
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), gateways, strict=True)]
    await listen_at(site, "router", CLUSTER_IPS)
    await live.apply(
        service_cidr(),
        manifest("Vpc", "blue", enableExternal=True, staticRoutes=routes),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
        manifest("Subnet", "public", u2oInterconnection=True),
        address("shared", "external", 151),
        manifest("OvnSnatRule", "shared", ovnEip="shared", vpcSubnet="inside"),
    )
    await site.start("inside", 66, tenant=5)
    sh("ip", "link", "set", "br-public", "up")  # as after a takeover
    live.bed.agent.context.uplinks = {"public": UplinkReport("up205", 1500)}
    await live.apply(pod("on-vlan", "d", "node1", annotations={LOGICAL_SWITCH: "public"}))
    for client in ("tenant", "on-vlan"):
        assert all(await site.ask(client, FAR))
        assert await stay_inside(site, client, CLUSTER_IPS), client

    within = [{"cidr": CLUSTER_IPS[0], "nextHopIP": gateways[0]}, {"cidr": "fd00:208::/120", "nextHopIP": gateways[1]}]
    await live.apply(manifest("Vpc", "blue", staticRoutes=[*routes, *within]))
    for routed in (CLUSTER_IPS[0], CLUSTER_IPS[2]):
        await arrives(site, "tenant", routed)
    assert await stay_inside(site, "tenant", CLUSTER_IPS[1:2])


async def test_a_node_forwards_only_what_is_translated(bed: Bed) -> None:
    dns = tuple(DNS["spec"]["clusterIPs"])  # type: ignore[index]
    async with live_cluster(bed, VpcNodePlugin) as live, AsyncExitStack() as stack:
        site = Site(live, stack)
        live.spaces["host"] = live.outside
        await listen_at(site, "host", (*CLUSTER_IPS, *dns))
        for block, hop in zip(("10.0.0.0/8", "fd00::/16"), OUTSIDE, strict=True):
            sh("ip", "route", "add", block, "via", hop)
        await live.apply(
            DNS,
            service_cidr(),
            manifest("Subnet", "plain", cidrBlock="10.30.0.0/24,fd00:30::/64", natOutgoing=True),
            manifest("Vpc", "blue"),
            manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
        )
        await site.start("plain", 30, web=5)
        await site.start("inside", 66, tenant=5)
        assert all(await site.ask("web", OUTSIDE))
        assert await stay_inside(site, "web", CLUSTER_IPS)
        assert await stay_inside(site, "tenant", dns)

        rules = f"ip daddr {{ {CLUSTER_IPS[0]}, {dns[0]} }} dnat ip to {OUTSIDE[0]}; "  # as kube-proxy has them
        rules += f"ip6 daddr {{ {CLUSTER_IPS[2]}, {dns[1]} }} dnat ip6 to {OUTSIDE[1]};"
        sh("nft", f"table inet proxy {{ chain services {{ type nat hook prerouting priority dstnat; {rules} }}; }}")
        stack.callback(sh, "nft", "delete table inet proxy")
        assert all(await site.ask("web", CLUSTER_IPS[::2]))
        assert all(await site.ask("tenant", dns))

        await live.ovn.delete(SERVICE_CIDRS, "second")
        await live.apply()
        await arrives(site, "web", CLUSTER_IPS[1])
