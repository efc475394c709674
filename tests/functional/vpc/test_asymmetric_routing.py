"""TCP whose requests pass a firewall Pod, and whose replies do not."""

from __future__ import annotations

import asyncio
import socket
from contextlib import AsyncExitStack, suppress

import pytest

from ovnloom.core.ovn.ops import Insert
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.plugins.vpc.settings import VpcConfig
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.functional.gateway.live import live_cluster
from tests.functional.nat.test_ways import Site
from tests.functional.probes import PATIENCE
from tests.plugins.acl.words import network_policy
from tests.plugins.underlay.objects import manifest

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]


async def uploads(site: Site, port: int, seconds: float) -> bool:
    """More than the first window, so that the firewall's port misses the acknowledgements."""
    loop, size = asyncio.get_running_loop(), 1 << 20
    server, client = [await site.socket(name, socket.AF_INET, socket.SOCK_STREAM) for name in ("server", "client")]
    server.bind(("", port))
    server.listen()
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds), asyncio.TaskGroup() as group:
            await loop.sock_connect(client, ("10.63.0.5", port))
            group.create_task(loop.sock_sendall(client, bytes(size)))
            with (await loop.sock_accept(server))[0] as accepted:
                while size:
                    size -= len(await loop.sock_recv(accepted, size))
    return not size


@pytest.mark.parametrize("allowed", [True, pytest.param(False, marks=pytest.mark.on_demand)])
async def test_a_one_way_firewall(bed: Bed, allowed: bool) -> None:
    vpc = VpcPlugin(VpcConfig(asymmetricRouting=allowed), ClusterConfig())
    async with live_cluster(bed, AclPlugin, vpc) as live, AsyncExitStack() as stack:
        site, reroute = Site(live, stack), {"priority": 31500, "match": 'inport == "blue-client" && ip4', "action": "reroute"}
        live.ovn.world.external_write(Insert("NB_Global", live.ovn.ovn.nbctl("get", "NB_Global", ".", "_uuid").strip(), {}))
        trusted = {"name": "d", "annotations": {"ovnloom.io/allow-port-security-off": "true"}}
        await live.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": trusted})
        tracking = {"direction": "to-lport", "priority": 1000, "match": "udp", "action": "allow-related"}
        await live.apply(manifest("Vpc", "blue", policyRoutes=[{**reroute, "nextHopIP": "10.62.0.5"}]))
        for number, name in enumerate(("client", "firewall", "server"), 61):
            notes = {LOGICAL_SWITCH: name, IP_ADDRESS: f"10.{number}.0.5", "ovn.kubernetes.io/port_security": "false"}
            await live.apply(manifest("Subnet", name, vpc="blue", cidrBlock=f"10.{number}.0.0/24", acls=[tracking]))
            await live.apply(pod(name, "d", "node1", annotations=notes, labels={"app": name}))
        sh("nsenter", f"--net={live.spaces['firewall']}", "sysctl", "-qw", "net.ipv4.ip_forward=1")
        assert await uploads(site, 80, PATIENCE if allowed else 8) == allowed
        await live.apply(network_policy("deny", "d", podSelector={"matchLabels": {"app": "firewall"}}))
        assert not await uploads(site, 81, 2)
