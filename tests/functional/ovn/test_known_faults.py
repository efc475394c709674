"""The faults of OVN 26.03.1 (docs/reliability.md) do no harm. With a release that lacks one, its test passes all the same."""

from __future__ import annotations

import asyncio
import re
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import pytest

from ovnloom.central import port_groups
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.ops import Delete, Insert
from ovnloom.core.ovn.schema import row_uuid
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import pod
from tests.agent.conftest import a_node, bed
from tests.agent.node import sh, wait
from tests.functional.nat.test_ways import Site, outside, seen, site
from tests.functional.ovn.conftest import Open
from tests.functional.ovn.words import done
from tests.functional.ovn_server import Ovn
from tests.functional.probes import PATIENCE, SILENCE

__all__ = ["a_node", "bed", "site"]
pytestmark = pytest.mark.ovn
ARP = 0x0806


@contextmanager
def in_one_run_of_northd(ovn: Ovn) -> Iterator[None]:
    ovn.nbctl("--wait=sb", "sync")
    ovn.freeze("northd")
    try:
        yield
    finally:
        ovn.thaw("northd")
    ovn.nbctl("--timeout=20", "--wait=sb", "sync")


async def arp_is_answered(site: Site, sender: str, target: str, seconds: float) -> bool:
    """Asks from the host outside. Its kernel would also accept the announcements that OVN sends for a new Pod."""
    wire = await site.socket("router", socket.AF_PACKET)
    wire.bind(("external", ARP))
    own_mac = wire.getsockname()[4]
    request = bytes.fromhex("0001080006040001") + own_mac + socket.inet_aton(sender) + bytes(6) + socket.inet_aton(target)
    wire.sendto(request, ("external", ARP, 0, 0, b"\xff" * 6))
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while True:
                packet = await asyncio.get_running_loop().sock_recv(wire, 100)
                if packet[6:8] == b"\0\2" and packet[14:18] == socket.inet_aton(target) and packet[18:24] == own_mac:
                    return True
    return False


@pytest.mark.node
async def test_hosts_resolve_pods_on_a_vlan_whose_gateway_is_another_node(site: Site) -> None:
    web, host, router = outside("external", 5), outside("external", 254), outside("external", 9)
    sh("ip", "link", "set", "br-external", "up")  # the agent asks there whether a host has the address
    await site.live.apply(pod("web", "d", "node1", annotations={LOGICAL_SWITCH: "external", IP_ADDRESS: ",".join(web)}))
    await site.serve("web")
    ovn = site.live.ovn.ovn
    commands = (
        "lr-add blue",
        f"lrp-add blue blue-external 02:00:00:00:00:09 {router[0]}/24",
        "lrp-set-gateway-chassis blue-external another-node",
        "lrp-add blue blue-join 02:00:00:00:00:10 100.64.9.9/16",  # the node has a port there, and so it has the router
        "lsp-add join join-blue",
        "set Logical_Switch_Port join-blue type=router addresses=router options:router-port=blue-join",
        "lsp-add external external-blue",
        "set Logical_Switch_Port external-blue type=router addresses=router options:router-port=blue-external",
    )
    ovn.nbctl(*" -- ".join(commands).split())
    await site.live.settled()

    assert await arp_is_answered(site, host[0], web[0], PATIENCE)
    assert await site.ask("router", web) == seen("web", host)

    assert not await arp_is_answered(site, host[0], router[0], SILENCE)
    await site.live.settled()
    learned = site.live.bed.node.run("ovn-sbctl", f"--db={ovn.remote('sb')}", "--bare", "--columns=ip", "list", "MAC_Binding")
    assert host[0] not in learned.split(), "only the gateway node may write it"


@pytest.mark.parametrize("table", ["Logical_Switch", "Logical_Router"])
async def test_northd_survives_when_one_datapath_goes_and_another_comes(ovn: Ovn, connect: Open, table: str) -> None:
    ovn.northd()
    session = await connect(ovn.remote("nb"))
    names = ("first", "second", "third")
    uuids = [row_uuid(RowKey(table, name)) for name in names]
    await done(session, Insert(table, uuids[0], {"name": names[0]}))

    for old, new, name in zip(uuids, uuids[1:], names[1:], strict=False):
        with in_one_run_of_northd(ovn):
            await done(session, Delete(table, old))
            await done(session, Insert(table, new, {"name": name}))
        assert f"name={name}" in ovn.sbctl("--bare", "--columns=external_ids", "list", "Datapath_Binding")


async def test_a_port_group_that_is_deleted_and_created_again_keeps_its_ports(ovn: Ovn) -> None:
    """The first time, nothing watches the databases yet."""
    ovn.northd()
    ovn.nbctl("--wait=sb", "ls-add", "pods", "--", "lsp-add", "pods", "web", "--", "pg-add", "policy", "web")

    def replace_group() -> None:
        with in_one_run_of_northd(ovn):
            ovn.nbctl("pg-del", "policy")
            ovn.nbctl("pg-add", "policy", "web")

    def has_its_port() -> bool:
        return ovn.sbctl("--bare", "--columns=ports", "list", "Port_Group").strip() == "web"

    replace_group()
    repairs = asyncio.create_task(port_groups.keep(ovn.socket("nb"), ovn.socket("sb"), ovn.home / "northd.ctl"))
    try:
        await asyncio.to_thread(wait, has_its_port, "the port group that was lost unwatched")
        for _ in range(2):
            await asyncio.to_thread(replace_group)
            await asyncio.to_thread(wait, has_its_port, "the southbound port group")
    finally:
        repairs.cancel()


def balanced_vips(ovn: Ovn, switch: str) -> set[str]:
    return set(re.findall(r"ls_in_lb .*ip4.dst == ([\d.]+)", ovn.sbctl("lflow-list", switch)))


def test_load_balancers_stay_in_their_vpc_when_another_one_moves(ovn: Ovn) -> None:
    """With ovn-northd 26.03 it shows the limitation northd-26-03, because of which the image has that of 25.03."""
    ovn.northd()
    ovn.nbctl("--wait=sb", "sync")
    groups = {vpc: ovn.nbctl("create", "Load_Balancer_Group", f"name={vpc}").strip() for vpc in "ab"}
    for switch in ("a1", "a2", "b1", "b2"):
        ovn.nbctl("ls-add", switch, "--", "set", "Logical_Switch", switch, f"load_balancer_group={groups[switch[0]]}")
    moving, *staying = vips = [f"10.96.0.{number}" for number in range(1, 6)]
    uuids = {}
    for vip in vips:
        create = f'--id=@new create Load_Balancer name={vip} protocol=tcp vips={{"{vip}:80"="10.1.0.1:80"}}'
        add = f"add Load_Balancer_Group {groups['a']} load_balancer @new"
        uuids[vip] = ovn.nbctl(*f"--wait=sb -- {create} -- {add}".split()).strip()

    remove = f"remove Load_Balancer_Group {groups['a']} load_balancer {uuids[moving]}"
    add = f"add Load_Balancer_Group {groups['b']} load_balancer {uuids[moving]}"
    ovn.nbctl(*f"--wait=sb -- {remove} -- {add}".split())

    is_right = balanced_vips(ovn, "a1") == set(staying) and balanced_vips(ovn, "b1") == {moving}
    has_the_fault = "26.03" in ovn.run("ovn-northd", "--version")
    assert is_right != has_the_fault
