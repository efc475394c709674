"""Rules that name addresses of ``join`` admit the nodes that have them."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.names import IP_ADDRESS
from ovnloom.sdk import NODES
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import network_policy, node, packet, passes, security_group, subnet

NODES_BY_ADDRESS = {"192.168.0.3": "n2", "192.168.0.4": "n3", "2001:db8::3": "n2 by IPv6"}


@pytest.fixture
def nodes(world: FakeCluster) -> FakeCluster:
    world.apply(subnet("join", cidrBlock="100.64.0.0/16,fd00:100:64::/112"))
    world.apply(node("n2", "192.168.0.3", "2001:db8::3"), node("n3", "192.168.0.4"), pod("hook"))
    return world


def admitted(world: FakeCluster) -> set[str]:
    names = set()
    for source, name in NODES_BY_ADDRESS.items():
        sent = packet(source, "fd00:10:16::9" if ":" in source else "10.16.0.9", "tcp", 8443, outport="hook.default")
        if passes(world, "ovn-default", sent):
            names.add(name)
    return names


def from_block(cidr: str, *exceptions: str, port: int = 8443) -> dict[str, Any]:
    return network_policy(ingress=[{"from": [{"ipBlock": {"cidr": cidr, "except": list(exceptions)}}], "ports": [{"port": port}]}])


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        (from_block("100.64.0.0/16"), {"n2", "n3"}),
        (from_block("100.64.0.0/10"), {"n2", "n3"}),
        (from_block("100.64.0.0/24"), {"n2", "n3"}),
        (from_block("fd00:100:64::/112"), {"n2 by IPv6"}),
        (from_block("100.64.0.0/16", port=80), set()),
        (from_block("100.65.0.0/16"), set()),
        (from_block("192.168.0.3/32"), {"n2"}),
        (from_block("0.0.0.0/0", "192.168.0.3/32"), {"n3"}),
        (from_block("0.0.0.0/0", "100.64.0.0/16"), {"n2", "n3"}),
    ],
)
def test_whom_a_block_admits(nodes: FakeCluster, policy: dict[str, Any], expected: set[str]) -> None:
    nodes.apply(policy)
    assert admitted(nodes) == expected


def test_one_address_is_one_node(nodes: FakeCluster) -> None:
    address = nodes.get(NODES, "n2").metadata.annotations[IP_ADDRESS].partition(",")[0]
    nodes.apply(from_block(f"{address}/32"))
    assert admitted(nodes) == {"n2"}
    nodes.apply(from_block("100.64.0.0/16", f"{address}/32"))
    assert admitted(nodes) == {"n3"}
    nodes.apply(node("n3", "192.168.0.5"))
    assert not admitted(nodes)


def test_a_security_group_does_the_same(nodes: FakeCluster) -> None:
    rule = {"ipVersion": "ipv4", "protocol": "all", "priority": 1, "remoteType": "address", "policy": "allow"}
    nodes.apply(security_group(ingressRules=[{**rule, "remoteAddress": "100.64.0.0/16"}]))
    nodes.apply(pod("hook", annotations={"ovn.kubernetes.io/security_groups": "web"}))
    assert admitted(nodes) == {"n2", "n3"}

    address = nodes.get(NODES, "n2").metadata.annotations[IP_ADDRESS].partition(",")[0]
    drop = {**rule, "remoteAddress": address, "policy": "drop"}
    nodes.apply(security_group(ingressRules=[drop, {**rule, "remoteAddress": "100.64.0.0/16", "priority": 5}]))
    assert admitted(nodes) == {"n3"}
