"""The controller takes over the recorded cluster of Kube-OVN, in which a running Neutron has made a router."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack

import pytest

from ovnloom.core.config import Config
from ovnloom.sdk.names import UNMANAGED_ROUTER_LABEL
from ovnloom.sdk.simulation.dry_run import load_database
from tests.addons.helpers import custom
from tests.functional.apiserver import ApiServer
from tests.functional.controller.conftest import Cluster, until
from tests.functional.neutron.server import Neutron, neutron_on, rows_of_neutron
from tests.functional.neutron.test_neutron import POD_BLOCK, VPCS
from tests.functional.ovn_server import Ovn
from tests.takeover.test_controller import api, ovn

__all__ = ["api", "ovn"]
pytestmark = [pytest.mark.node, pytest.mark.ovn, pytest.mark.kube]

GATEWAY_MAC = "02:00:00:60:00:01"
FIP_PORT = "jobs-6f5b-bbbbb.prod-a"
KUBE_OVN = "/apis/kubeovn.io/v1"


def add_router(neutron: Neutron) -> str:
    """Returns its name in OVN. It has a network with a port, which is in a security group."""
    router, network = neutron.create("router", name="router0"), neutron.create("network", name="servers")
    subnet = neutron.create("subnet", network_id=network["id"], cidr="192.168.1.0/24", ip_version=4)
    neutron.request("PUT", f"routers/{router['id']}/add_router_interface", {"subnet_id": subnet["id"]})
    neutron.create("port", network_id=network["id"])
    return f"neutron-{router['id']}"


def attach_subnet_as_kube_ovn(cluster: Cluster, router: str) -> None:
    vpc = custom("Vpc", router)
    vpc["metadata"]["labels"] = {UNMANAGED_ROUTER_LABEL: "true"}
    cluster.make(VPCS, vpc)
    filled_in = {"gateway": "10.60.0.1", "excludeIps": ["10.60.0.1"], "protocol": "IPv4", "provider": "ovn", "gatewayType": "distributed"}
    cluster.make(f"{KUBE_OVN}/subnets", custom("Subnet", "net2", vpc=router, cidrBlock=POD_BLOCK, **filled_in))
    router_port, switch_port, vendor = f"{router}-net2", f"net2-{router}", "external_ids:vendor=kube-ovn"
    for command in (
        f"ls-add net2 -- set Logical_Switch net2 {vendor}",
        f"lrp-add {router} {router_port} {GATEWAY_MAC} 10.60.0.1/24",
        f"set Logical_Router_Port {router_port} {vendor} external_ids:lr={router}",
        f"lsp-add net2 {switch_port}",
        f"set Logical_Switch_Port {switch_port} type=router addresses=router options:router-port={router_port} {vendor}",
    ):
        cluster.ovn.nbctl(*command.split())


def mac_of_distributed_fip(ovn: Ovn) -> str:
    return ovn.nbctl("--bare", "--columns=external_mac", "find", "NAT", f"logical_port={FIP_PORT}").strip()


async def test_every_row_of_neutron_stays(api: ApiServer, ovn: Ovn) -> None:
    cluster = Cluster(api, ovn)
    ovn.create("sb", "sb")
    ovn.serve("sb")
    ovn.northd()
    assert mac_of_distributed_fip(ovn)
    with ExitStack() as stack:
        neutron = await asyncio.to_thread(stack.enter_context, neutron_on(ovn))
        router = await asyncio.to_thread(add_router, neutron)
        attach_subnet_as_kube_ovn(cluster, router)
        await until(lambda: not mac_of_distributed_fip(ovn), what="Neutron clears the MAC address of a floating IP that is not its own")
        before = rows_of_neutron(ovn.nbctl)
        assert len(before) > 8

        async with cluster.controller(*Config().sections(), "externalvpc"):
            pass

        after = rows_of_neutron(ovn.nbctl)
        router_id = ovn.nbctl("get", "Logical_Router", router, "_uuid").strip()
        after[router_id]["policies"] = before[router_id]["policies"]  # ovnloom adds those for probes and DNS
        assert after == before
        assert GATEWAY_MAC in ovn.nbctl("get", "Logical_Router_Port", f"{router}-net2", "mac")
        assert "net2" in cluster.get(f"{VPCS}/{router}")["status"]["subnets"]
        replica = (await load_database(ovn.remote("nb"))).replica
        for table in replica.tables:
            assert not [row for row in replica.table(table).values() if row.is_inherited]


async def test_the_controller_reverts_what_neutron_does_to_a_distributed_fip(api: ApiServer, ovn: Ovn) -> None:
    cluster = Cluster(api, ovn)
    ovn.create("sb", "sb")
    ovn.serve("sb")
    ovn.northd()
    api.request("PATCH", f"{KUBE_OVN}/ovn-fips/fip-1", {"spec": {"type": "distributed"}}, content_type="application/merge-patch+json")
    api.request("DELETE", f"{KUBE_OVN}/ovn-dnat-rules")  # one leads to the same Pod, which keeps the address on a gateway node

    with ExitStack() as stack:
        await asyncio.to_thread(stack.enter_context, neutron_on(ovn))
        await until(lambda: not mac_of_distributed_fip(ovn))
        async with cluster.controller(*Config().sections(), "externalvpc"):
            mac = await until(lambda: mac_of_distributed_fip(ovn))

            ovn.nbctl("set", "Logical_Switch_Port", FIP_PORT, "up=true")  # northd sets it down again

            events = await until(lambda: cluster.events("DriftRepaired"))
            assert {event["involvedObject"]["name"] for event in events} == {"fip-1"}
            await until(lambda: mac_of_distributed_fip(ovn) == mac)
