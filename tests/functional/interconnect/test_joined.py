"""Real packets between two clusters, from joining to leaving. With ``OVNLOOM_TESTS=full`` also failover, manual routes and outages."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack

import pytest

from ovnloom.sdk.ovn import Tls, transact
from tests.agent.node import need_node
from tests.functional.controller.conftest import until
from tests.functional.interconnect.clusters import CONFIG_MAPS, SUBNETS, Server, Zone, shared_databases, start_zone
from tests.functional.vpc.site import answers, answers_once, site
from tests.thorough import FULL

pytestmark = [pytest.mark.node, pytest.mark.ovn, pytest.mark.kube]

SECRETS = "/api/v1/namespaces/kube-system/secrets"
ACCOUNTS = "/api/v1/namespaces/kube-system/serviceaccounts"
DEFAULT_BLOCKS = {"10.16.0.0/16", "fd00:10:16::/112", "10.17.0.0/16", "fd00:10:17::/112"}


async def reach(space: str, addresses: list[str]) -> None:
    """Waits for routes that pass two clusters and their shared databases, which no signal covers. Then no ping may be lost."""
    for address in addresses:
        await until(lambda address=address: answers_once(space, address), what=f"{address} does not answer")
    await still_reach(space, addresses)


async def still_reach(space: str, addresses: list[str]) -> None:
    for address in addresses:
        assert await asyncio.to_thread(answers, space, address), f"a ping to {address} is lost"


async def test_from_joining_to_leaving() -> None:
    need_node()
    async with AsyncExitStack() as stack:
        server = stack.enter_context(shared_databases())
        server.start()
        outside = stack.enter_context(site(server.ovn)).outside
        east, west = start_zone(stack, "east", 16, outside), start_zone(stack, "west", 17, outside)
        for zone, numbers in ((east, (1, 2, 3) if FULL else (1,)), (west, (4,))):
            for number in numbers:
                zone.add_node(number)
            zone.make(ACCOUNTS, {"metadata": {"name": "ovn-ic-controller"}})
        await stack.enter_async_context(west.controllers())
        async with east.controllers():
            before = east.ovn.nbctl("show"), east.ovn.nbctl("lr-policy-list", "ovn-cluster")
            east.configure(server, gw_nodes="n1")
            await until(lambda: east.told("the Secret ovn-ic-tls"))
            east.make(SECRETS, server.secret("east"))
            await until(lambda: "east" in server.sbctl("show"))

            west.make(SECRETS, server.secret("west") | {"metadata": {"name": "ovn-ic-tls"}})  # as an administrator makes it
            west.configure(server, gw_nodes="n4", az_name="east")
            await until(lambda: west.told("another cluster is called east"))
            west.change(az_name="west")
            await east.follow_labels("n1")
            await west.follow_labels("n4")
            await may_not_add_switches(server, west)
            [owner] = east.get(f"{SECRETS}/ovn-ic-tls")["metadata"]["ownerReferences"]
            assert owner["uid"] == east.get(f"{ACCOUNTS}/ovn-ic-controller")["metadata"]["uid"]
            assert "ownerReferences" not in west.get(f"{SECRETS}/ovn-ic-tls")["metadata"]

            # Policies of both kinds of gateways would send this traffic to a node.
            west.subnet("central", "10.71.0.0/24", gatewayType="centralized", gatewayNode="n4", natOutgoing=True)
            west.subnet("hidden", "10.72.0.0/24,fd00:10:72::/112", disableInterConnection=True)
            here, own_addresses = await east.start_pod("a", "n3" if FULL else "n1")
            there, addresses = await west.start_pod("b", "n4")
            central, _ = await west.start_pod("c", "n4", "central")
            east.site.introduce(west.site)
            await reach(here, addresses)
            await reach(central, own_addresses[:1])
            assert server.advertised() == {*DEFAULT_BLOCKS, "10.71.0.0/24"}

            # A longer prefix would win in OVN's routing table.
            west.subnet("inside", "10.16.0.0/24")
            await until(
                lambda: east.told("there is no route to 10.16.0.0/24 of cluster west: it overlaps 10.16.0.0/16 of Subnet ovn-default")
            )
            assert "10.16.0.0/24" not in east.ovn.nbctl("lr-policy-list", "ovn-cluster") + east.ovn.nbctl("lr-route-list", "ovn-cluster")
            west.api.request("DELETE", f"{SUBNETS}/inside")
            await until(lambda: len(east.status()["routes"]) == 3)
            await reach(there, own_addresses)

        size, status = east.northbound_size(), east.get(f"{CONFIG_MAPS}/ovn-ic-status")
        (east.ovn.home / "ovn-ic.ctl").unlink()
        async with east.controllers():
            await until(lambda: (east.ovn.home / "ovn-ic.ctl").exists() and "active" in east.ovn.appctl("ovn-ic", "status"))
            await still_reach(here, addresses)
            assert (east.northbound_size(), east.get(f"{CONFIG_MAPS}/ovn-ic-status")) == (size, status), "a restart writes nothing"
            if FULL:
                await survive_changes(server, east, west, here, addresses)

            east.api.request("DELETE", f"{CONFIG_MAPS}/ovn-ic-config")
            await until(lambda: not east.status())
            await east.follow_labels()
            await until(lambda: (east.ovn.nbctl("lr-policy-list", "ovn-cluster") == before[1]) and "-ts" not in east.ovn.nbctl("show"))
            assert "(ts)" not in east.ovn.nbctl("show") and "c4" not in east.ovn.sbctl("show")
            assert not any(word in east.ovn.nbctl("list", "NB_Global") for word in ("ic-route", "east"))
            assert "east" not in server.sbctl("show") and "10.16.0.0/16" not in server.advertised()
            await until(
                lambda: "10.16.0.0/16" not in west.ovn.nbctl("lr-policy-list", "ovn-cluster") and "east" not in west.ovn.nbctl("show")
            )
            assert not answers_once(here, addresses[0])


async def may_not_add_switches(server: Server, zone: Zone) -> None:
    await until(lambda: zone.status().get("switches"))
    tls = Tls(*(str(zone.ovn.home / name) for name in ("tls.key", "tls.crt", "ca.crt")))
    insert = {"op": "insert", "table": "Transit_Switch", "row": {"name": "mine"}}
    with pytest.raises(ConnectionError, match="not allowed"):
        await transact(f"ssl:127.0.0.1:{server.ports[0]}", "OVN_IC_Northbound", [insert], tls)


async def survive_changes(server: Server, east: Zone, west: Zone, here: str, addresses: list[str]) -> None:
    """*here*, a Pod of *east* on n3, reaches *addresses* in *west*."""

    def gateway() -> str:
        return server.sbctl("--bare", "--columns=gateway", "find", "Port_Binding", "logical_port=ts-east").strip()

    east.change(gw_nodes="n2,n1")
    await east.follow_labels("n1", "n2")
    await until(lambda: gateway() == "c2")
    await reach(here, addresses)
    east.site.crash("n2")
    await until(lambda: gateway() == "c1")
    await reach(here, addresses)

    east.ovn.nbctl(
        "ls-del", "ts", "--", "lrp-del", "east-ts", "--", "clear", "NB_Global", ".", "options", "--", "set", "NB_Global", ".", 'name=""'
    )
    await until(lambda: "ts-east" in east.ovn.nbctl("show") and "ic-route-adv" in east.ovn.nbctl("list", "NB_Global"))
    await reach(here, addresses)
    assert east.ovn.nbctl("get", "NB_Global", ".", "name").strip() == "east"

    server.ovn.end("server")
    await until(lambda: east.told("cannot be reached"))
    await still_reach(here, addresses)
    server.start(switches=2)
    await until(lambda: all(len(zone.status()["routes"][0]["nextHops"]) == 2 and "problems" not in zone.status() for zone in (east, west)))
    await until(lambda: "ts1-west" in east.ovn.nbctl("show"))
    await reach(here, addresses)

    for zone in (east, west):
        zone.change(auto_route="false")
    await until(lambda: not server.advertised() and not answers_once(here, addresses[0]))
    hop_to_east, hop_to_west = (zone.status()["switches"][0]["addresses"][0].partition("/")[0] for zone in (east, west))
    east.patch("/apis/kubeovn.io/v1/vpcs/ovn-cluster", {"spec": {"staticRoutes": [{"cidr": "10.17.0.0/16", "nextHopIP": hop_to_west}]}})
    west.ovn.nbctl("lr-route-add", "ovn-cluster", "10.16.0.0/16", hop_to_east)  # as Kube-OVN's manual does
    await reach(here, addresses[:1])
    west.ovn.nbctl("lr-route-del", "ovn-cluster", "10.16.0.0/16")
    assert "ignores" not in str(east.get("/apis/kubeovn.io/v1/vpcs/ovn-cluster")["status"])

    for zone in (east, west):
        zone.change(auto_route="true")
    east.change(az_name="north")
    await until(lambda: "north" in (shown := server.sbctl("show")) and "east" not in shown)
    await reach(here, addresses)
