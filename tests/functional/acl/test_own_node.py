"""Real packets between an isolated Pod and its node."""

from __future__ import annotations

import socket
from contextlib import AsyncExitStack

import pytest

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.functional.gateway.live import NODE, NODE_IPS, PORT, listening, live_cluster
from tests.functional.nat.test_ways import Site, answer_to
from tests.plugins.acl.words import network_policy, node, subnet

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
OTHER_NODE = ("192.0.2.1", "2001:db8::1")  # this host has them too, so it can send with them


async def test_only_its_own_node_reaches_an_isolated_pod(bed: Bed) -> None:
    async with live_cluster(bed, AclPlugin) as live, AsyncExitStack() as stack, listening(NODE, addresses=NODE_IPS):
        site, dual = Site(live, stack), {"cidrBlock": "10.30.0.0/24,fd30::/64", "namespaces": ["d"]}
        await live.ovn.apply(subnet(**dual))
        await live.apply(pod("web", "d", "node1"))
        await live.ovn.apply(node("node2", *OTHER_NODE))
        await site.serve("web")

        async def arrives(source: str) -> bool:
            client = await site.socket(NODE, socket.AF_INET6 if ":" in source else socket.AF_INET)
            client.bind((source, 0))
            client.connect((live.address("web", 6 if ":" in source else 4), PORT))
            site.heard.clear()
            await answer_to(client, tries=3)
            return bool(site.heard)

        assert all([await arrives(source) for source in (*NODE_IPS, *OTHER_NODE)])
        no_udp = {"direction": "to-lport", "priority": 1002, "match": f"udp.dst == {PORT} && ip4.dst == 10.30.0.0/24", "action": "drop"}
        for change in (network_policy("web", "d", policyTypes=["Ingress", "Egress"]), subnet(**dual, acls=[no_udp])):
            await live.ovn.apply(change)
            live.ovn.ovn.nbctl("--wait=hv", "sync")
            assert "node.node1" not in live.ovn.world.rows("Port_Group")
            assert all(await site.ask("web", NODE_IPS))
            assert [await arrives(source) for source in (*NODE_IPS, *OTHER_NODE)] == [True, True, False, False]
