"""NetworkPolicies as older API servers stored them, and as later ones may: what cannot be read lets nobody in, and is told."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import acls, addresses, admin_policy, network_policy, node, ports, said


def allowed(world: FakeCluster) -> set[str]:
    """What the policy lets through, without its own side."""
    return {match.partition(" && ")[2] for _, _, priority, match, _ in acls(world, "web.default") if priority == 2001}


NOBODY = {"ip4 && ip6"}  # meets no packet
TO = "ip4.dst == 10.0.0.0/8 && ip4.dst != {10.10.0.0/16}"


@pytest.mark.parametrize(
    ("cidr", "exceptions", "match"),
    [
        ("10.0.0.0/8", ["10.010.0.0/16"], TO),
        ("10.0.0.5/8", ["10.10.0.7/16"], TO),
        ("10.0.0.0/8", ["::ffff:10.10.0.0/112"], TO),
        ("::ffff:10.0.0.0/104", ["10.10.0.0/016"], TO),
        ("010.0.0.0/8", [], "ip4.dst == {10.0.0.0/8}"),
        ("2001:DB8:0::/32", ["2001:DB8:00001::/48"], "ip6.dst == 2001:db8::/32 && ip6.dst != {2001:db8:1::/48}"),
        ("10.0.0.0/8", ["192.0.2.0/24"], "ip4.dst == {10.0.0.0/8}"),
    ],
)
def test_blocks_mean_what_they_mean_to_kubernetes(world: FakeCluster, cidr: str, exceptions: list[str], match: str) -> None:
    world.apply(network_policy(policyTypes=["Egress"], egress=[{"to": [{"ipBlock": {"cidr": cidr, "except": exceptions}}]}]))
    assert allowed(world) == {match}
    assert not world.failures


PEER = "spec.ingress[0].from[0]"


@pytest.mark.parametrize(
    ("rule", "message"),
    [
        ({"from": [{"ipBlock": {"cidr": "10.0.0.0/8", "except": ["10.10.0.0"]}}]}, f"{PEER}.ipBlock: '10.10.0.0' is not a CIDR block"),
        ({"from": [{"ipBlock": {"cidr": "everybody"}}]}, f"{PEER}.ipBlock: 'everybody' is not a CIDR block"),
        ({"from": [{"planet": {}}]}, f"{PEER}: names nobody in a way that is known"),
        (
            {"from": [{"podSelector": {"matchExpressions": [{"key": "a", "operator": "Like"}]}}]},
            f"{PEER}.podSelector: the operator 'Like' is unknown; choose one of In, NotIn, Exists, DoesNotExist",
        ),
        ({"from": [{"namespaceSelector": {"names": ["a"]}}]}, f"{PEER}.namespaceSelector: a label selector has no field names"),
        ({"ports": [{"protocol": "QUIC", "port": 80}]}, "spec.ingress[0].ports[0]: protocol 'QUIC' is unknown"),
        ({"ports": [{"port": 70000}]}, "spec.ingress[0].ports[0]: port numbers are 1 to 65535"),
        ({"ports": [{"port": "80"}]}, "spec.ingress[0].ports[0]: port '80' is a text, which stands for a name"),
        ({"ports": [{"port": 90, "endPort": 80}]}, "spec.ingress[0].ports[0]: begins at 90 and ends before that at 80"),
        ({"ports": [{"endPort": 80}]}, "spec.ingress[0].ports[0]: a range needs a number to begin with"),
    ],
)
def test_what_cannot_be_read_lets_nobody_in(world: FakeCluster, rule: dict[str, Any], message: str) -> None:
    """The rest of the policy holds, and so do others."""
    good = {"from": [{"ipBlock": {"cidr": "192.0.2.0/24"}}]}
    world.apply(pod("p"), network_policy("other", ingress=[good]), network_policy(ingress=[rule]))
    assert allowed(world) == NOBODY
    assert ("to-lport", 2, 2000, "outport == @web.default && ip", "drop") in acls(world, "web.default")
    assert {failure.key.name for failure in world.failures} == {"web"}
    assert message in said(world)
    world.apply(network_policy(ingress=[rule, good]))
    assert allowed(world) == {"ip4.src == {192.0.2.0/24}"}


def test_an_exception_of_everybody_leaves_nobody(world: FakeCluster) -> None:
    world.apply(network_policy(ingress=[{"from": [{"ipBlock": {"cidr": "10.10.0.0/16", "except": ["10.0.0.0/8"]}}]}]))
    assert allowed(world) == NOBODY


def test_whoever_may_be_meant_is_isolated(world: FakeCluster) -> None:
    strange = {"matchExpressions": [{"key": "a", "operator": "Like", "values": ["b"]}]}
    world.apply(pod("p"), pod("q", "other"), network_policy(podSelector=strange, policyTypes=["Transit"]))
    assert ports(world, "web.default") == {"p.default"}
    assert {direction for direction, _, priority, _, _ in acls(world, "web.default") if priority == 2000} == {"to-lport", "from-lport"}
    assert "spec.podSelector: the operator 'Like' is unknown" in said(world)
    assert "spec.policyTypes: 'Transit' is unknown" in said(world)


def test_networks_of_the_administrator_are_read_alike(world: FakeCluster) -> None:
    deny = {"action": "Deny", "to": [{"networks": ["010.0.0.0/8", "::ffff:192.0.2.0/120"]}]}
    world.apply(admin_policy(egress=[deny]))
    assert "inport == @strict && ip4.dst == {10.0.0.0/8, 192.0.2.0/24}" in {match for _, _, _, match, _ in acls(world, "strict")}


def test_addresses_of_nodes_are_read_alike(world: FakeCluster) -> None:
    world.apply(node("n2", "010.0.0.2", "::ffff:10.0.0.3", "nowhere"), admin_policy(egress=[{"action": "Deny", "to": [{"nodes": {}}]}]))
    assert addresses(world, "strict.egress.0.0.nodes_v4") == {"192.168.0.2", "100.64.0.2", "10.0.0.2", "10.0.0.3"}
