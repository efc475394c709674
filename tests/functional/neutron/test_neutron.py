"""Neutron and ovnloom on one OVN, with packets between a Pod and a Neutron port. ``kubevirt/cluster.py`` says what else is real."""

from __future__ import annotations

import asyncio
import json
from contextlib import ExitStack
from functools import cache
from typing import Any

import pytest

from ovnloom.cli.live import Live
from ovnloom.cli.rebuild import rebuild
from ovnloom.sdk.names import LOGICAL_SWITCH
from tests.agent.node import sh
from tests.functional.controller.conftest import until
from tests.functional.kubevirt.cluster import MERGE, NAMESPACE, Cluster, plain_pod, two_nodes
from tests.functional.neutron.server import Neutron, neutron_on, rows_of_neutron
from tests.functional.ovn_server import Ovn
from tests.functional.vpc.site import answers, wait_for_answers
from tests.packaging.platforms import configuration_of

pytestmark = [pytest.mark.node, pytest.mark.ovn, pytest.mark.kube]

VPCS = "/apis/kubeovn.io/v1/vpcs"
POD_BLOCK, SERVER, ROUTER_ADDRESS = "10.60.0.0/24", "192.168.1.61", "192.168.1.1"


def add_server(neutron: Neutron, cluster: Cluster) -> tuple[str, str]:
    """Creates a router with a network, and plugs a port of it into node n2, as Nova does. Returns the Vpc's and the switch's name."""
    router, network = neutron.create("router", name="router0"), neutron.create("network", name="servers")
    subnet = neutron.create("subnet", network_id=network["id"], cidr="192.168.1.0/24", ip_version=4)
    neutron.request("PUT", f"routers/{router['id']}/add_router_interface", {"subnet_id": subnet["id"]})
    group = neutron.create("security_group", name="pods")
    neutron.create("security_group_rule", security_group_id=group["id"], direction="ingress", protocol="icmp", remote_ip_prefix=POD_BLOCK)
    port = neutron.create("port", network_id=network["id"], fixed_ips=[{"ip_address": SERVER}], security_groups=[group["id"]])

    space, node_space = cluster.namespace("server"), f"{cluster.ovn.home.name}-n2"
    sh("ip", *f"link add tap0 netns {node_space} type veth peer name eth0 address {port['mac_address']} netns {space}".split())
    sh("ip", "-n", node_space, "link", "set", "tap0", "up")
    for words in (f"address add {SERVER}/24 dev eth0", "link set eth0 up", f"route add default via {ROUTER_ADDRESS}"):
        sh("ip", "-n", space, *words.split())
    cluster.nodes["n2"].vsctl("add-port", "br-int", "tap0", "--", "set", "Interface", "tap0", f"external_ids:iface-id={port['id']}")
    return f"neutron-{router['id']}", f"neutron-{network['id']}"


def status_of(cluster: Cluster, vpc: str) -> dict[str, Any] | None:
    """``None`` if there is no such Vpc."""
    return next((one.get("status", {}) for one in cluster.get(VPCS)["items"] if one["metadata"]["name"] == vpc), None)


@cache
def plugins() -> tuple[str | dict[str, Any], ...]:
    """Returns those that Genestack's values enable. The networks of the test stay."""
    entries = configuration_of("genestack").sections().items()
    return tuple({name: {} if name in ("subnet", "node") else section} for name, section in entries if name != "monitor")


async def rebuilt(cluster: Cluster) -> str:
    """Returns what ``ovnloom rebuild --yes`` says."""
    config = cluster.ovn.home / "ovnloom.yaml"
    config.write_text(json.dumps({"plugins": plugins()}))
    said: list[str] = []
    live = Live(cluster.ovn.remote("nb"), kubeconfig=str(cluster.api.kubeconfig), config=config)
    assert await rebuild(live, lambda: True, said.append)
    return "\n".join(said)


async def test_a_pod_on_a_router_of_neutron(ovn: Ovn) -> None:
    async with two_nodes(ovn) as cluster:
        with ExitStack() as stack:
            await cluster.stop_controller()
            await cluster.start_controller(*plugins())
            neutron = await asyncio.to_thread(stack.enter_context, neutron_on(ovn))
            await check_unused_router(neutron, cluster)

            vpc, switch = await asyncio.to_thread(add_server, neutron, cluster)
            await until(lambda: (status_of(cluster, vpc) or {}).get("subnets") == [switch], what="the router gets no Vpc")
            cluster.api.request("PATCH", f"{VPCS}/{vpc}", {"spec": {"namespaces": [NAMESPACE]}}, content_type=MERGE)
            spec = {"vpc": vpc, "cidrBlock": POD_BLOCK, "natOutgoing": False, "namespaces": [NAMESPACE]}
            subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "net2"}, "spec": spec}
            cluster.make("/apis/kubeovn.io/v1/subnets", subnet)
            manifest = plain_pod("client", "n1")
            manifest["metadata"]["annotations"] = {LOGICAL_SWITCH: "net2"}
            client = await cluster.run(manifest)
            await cluster.settle()
            assert await asyncio.to_thread(answers, client.space, SERVER)
            assert await asyncio.to_thread(answers, f"{ovn.home.name}-server", client.address)

            await check_rows_stay(neutron, cluster, vpc)
            await cluster.settle()
            assert await asyncio.to_thread(answers, client.space, SERVER)

            await check_lost_rows(neutron, cluster, vpc, switch)
            await asyncio.to_thread(wait_for_answers, client.space, SERVER, "repair by Neutron")


async def check_unused_router(neutron: Neutron, cluster: Cluster) -> None:
    router = await asyncio.to_thread(neutron.create, "router", name="spare")
    await until(lambda: (status_of(cluster, f"neutron-{router['id']}") or {}).get("standby"), what="the router gets no Vpc")
    await asyncio.to_thread(neutron.request, "DELETE", f"routers/{router['id']}")
    await until(lambda: status_of(cluster, f"neutron-{router['id']}") is None, what="the Vpc outlives its router")


async def check_rows_stay(neutron: Neutron, cluster: Cluster, vpc: str) -> None:
    """No restart or repair of ovnloom changes a row of Neutron."""
    ovn = cluster.ovn
    before = rows_of_neutron(ovn.nbctl)
    assert len(before) > 8
    ovn.nbctl("lrp-del", f"{vpc}-net2")
    await until(lambda: f"{vpc}-net2" in ovn.nbctl("lrp-list", vpc), what="the Subnet's router port does not return")
    await cluster.stop_controller()
    ovn.nbctl("ls-del", "net2")
    said = await rebuilt(cluster)
    assert said.startswith("Other programs have rows here (logical switches: 1, logical routers: 1)") and "Written" in said
    acls = ovn.nbctl("acl-list", "net2")
    await asyncio.to_thread(neutron.repair)
    assert acls and not ovn.nbctl("acl-list", "net2"), "the limitation neutron-repair is gone"
    await cluster.start_controller(*plugins())
    await asyncio.to_thread(neutron.repair)
    await until(lambda: ovn.nbctl("acl-list", "net2") == acls, what="the Subnet's ACLs do not return")
    assert rows_of_neutron(ovn.nbctl) == before


async def check_lost_rows(neutron: Neutron, cluster: Cluster, vpc: str, switch: str) -> None:
    cluster.ovn.nbctl("lr-del", vpc, "--", "ls-del", switch)
    await until(lambda: not (status_of(cluster, vpc) or {"standby": True})["standby"], what="the Vpc does not miss its router")
    assert f"The logical router of Vpc {vpc} is missing, and rebuild cannot bring it back" in await rebuilt(cluster)
    await asyncio.to_thread(neutron.repair)
    await until(lambda: (status_of(cluster, vpc) or {}).get("subnets") == ["net2", switch], what="the Vpc does not get its router back")
