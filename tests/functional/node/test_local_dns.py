"""Queries of pods to a DNS cache on their node, with real packets. tests/addons/test_local_dns.py has CoreDNS and several nodes."""

from __future__ import annotations

import pytest

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.gateway.plugin import GatewayPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.names import CHASSIS
from ovnloom.sdk.testing import node
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.functional.gateway.live import NODE, ask, is_unanswered, listening, live_cluster
from tests.functional.gateway.test_packets import member, subnet

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
CACHE = ("169.254.20.10", "fd00::a")
DENY_ALL = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny, namespace: d}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
"""
BASELINE = """
apiVersion: policy.networking.k8s.io/v1alpha1
kind: BaselineAdminNetworkPolicy
metadata: {name: default}
spec: {subject: {namespaces: {}}, egress: [{action: Deny, to: [{networks: [169.254.0.0/16]}]}]}
"""


async def test_isolated_pods_ask_the_cache_of_their_own_node(bed: Bed) -> None:
    nodes = NodePlugin(NodeConfig(local_dns=CACHE), ClusterConfig())
    async with live_cluster(bed, nodes, AclPlugin, GatewayPlugin) as live:
        elsewhere = node("node2", "192.0.2.3", annotations={CHASSIS: "chassis-2"})
        central = subnet("central", 22, gatewayType="centralized", gatewayNode="node2")
        await live.apply(elsewhere, subnet("spread", 21, natOutgoing=True), central, member("a", "spread"), member("b", "central"))
        for address in CACHE:
            sh("ip", "address", "add", address, "dev", "lo", *(["nodad"] if ":" in address else []))
        async with listening(NODE, 53, CACHE), listening(NODE, 8080, CACHE):
            assert await ask(live.spaces["a"], CACHE[0], port=8080)
            await live.apply(DENY_ALL)
            for name, space in live.spaces.items():
                for family, address in zip((4, 6), CACHE, strict=True):
                    assert await ask(space, address, port=53) == live.address(name, family)
            assert await is_unanswered(live.spaces["a"], CACHE[0], port=8080)
            await live.apply(BASELINE)
            assert await is_unanswered(live.spaces["a"], CACHE[0], port=53)
