"""Real packets between an isolated Pod and its node."""

from __future__ import annotations

import socket
from contextlib import AsyncExitStack
from functools import partial

import pytest

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.test_on_a_node import eventually
from tests.functional.gateway.live import NODE, NODE_IPS, PORT, listening, live_cluster
from tests.functional.nat.test_ways import Site, are_unanswered
from tests.functional.probes import awaited_in_a_row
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

        async def flow_from(source: str) -> socket.socket:
            client = await site.socket(NODE, socket.AF_INET6 if ":" in source else socket.AF_INET)
            client.bind((source, 0))
            client.connect((live.address("web", 6 if ":" in source else 4), PORT))
            return client

        async def arrives(source: str) -> bool:
            """Says whether the Pod hears *source*. Its answers to another node do not come here."""
            client = await flow_from(source)
            client.send(b"?")
            await eventually(lambda: client.getsockname()[1] in {sender[1] for sender in site.senders["web"]}, f"a datagram from {source}")
            return True

        await live.settled()
        for source in (*NODE_IPS, *OTHER_NODE):
            await awaited_in_a_row(partial(arrives, source))
        no_udp = {"direction": "to-lport", "priority": 1002, "match": f"udp.dst == {PORT} && ip4.dst == 10.30.0.0/24", "action": "drop"}
        for change in (network_policy("web", "d", policyTypes=["Ingress", "Egress"]), subnet(**dual, acls=[no_udp])):
            await live.ovn.apply(change)
            await live.settled()
            assert "node.node1" not in live.ovn.world.rows("Port_Group")
            assert all(await site.ask("web", NODE_IPS))
            for source in NODE_IPS:
                await awaited_in_a_row(partial(arrives, source))
            site.heard.clear()
            forbidden = [await flow_from(source) for source in OTHER_NODE]
            assert await are_unanswered(*forbidden) and not site.heard
