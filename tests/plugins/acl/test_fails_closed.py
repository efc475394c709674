"""A restriction that is accepted is enforced. Where that is impossible, its author is told."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.plugins.acl.security_group import GROUPS_ANNOTATION, SECURITY_GROUPS
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import NODES, PODS
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH, OWN_ADDRESSES_ONLY
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import admin_policy, cluster_policy, network_policy, node, packet, passes, said, security_group, subnet
from tests.plugins.subnet.test_attachments import network

OUTSIDE, OWN_NODE, OTHER_NODE = "198.51.100.7", "192.168.0.2", "192.168.0.3"
UNREADABLE = {"matchExpressions": [{"key": "a", "operator": "in"}]}
RULE = {"ipVersion": "ipv4", "protocol": "all", "priority": 9, "remoteType": "address", "remoteAddress": "0.0.0.0/0", "policy": "allow"}


def address(world: FakeCluster, name: str) -> str:
    return str(world.get(PODS, name, "default").metadata.annotations[IP_ADDRESS])


def leaves(world: FakeCluster, destination: str) -> bool:
    return passes(world, "ovn-default", packet(address(world, "p"), destination, "tcp", 80, inport="p.default"))


def arrives(world: FakeCluster, source: str, switch: str = "ovn-default", protocol: str = "tcp") -> bool:
    return passes(world, switch, packet(source, address(world, "p"), protocol, 80, outport="p.default"))


@pytest.mark.parametrize(
    ("action", "peer", "left"),
    [
        ("Deny", {"namespaces": UNREADABLE}, {"node", "outside"}),
        ("Deny", {"pods": {"namespaceSelector": {}, "podSelector": UNREADABLE}}, {"node", "outside"}),
        ("Deny", {"nodes": UNREADABLE}, {"pod", "outside"}),
        ("Deny", {"networks": ["192.0.2.0/33"]}, set()),
        ("Deny", {"serviceAccounts": {}}, set()),
        ("Pass", {"serviceAccounts": {}}, set()),
    ],
)
def test_an_unreadable_peer_denies_all_that_it_could_mean(world: FakeCluster, action: str, peer: Any, left: set[str]) -> None:
    world.apply(pod("p"), pod("q"), admin_policy(egress=[{"action": action, "to": [peer]}]))
    destinations = {"pod": address(world, "q"), "node": OWN_NODE, "outside": OUTSIDE}
    assert {name for name, destination in destinations.items() if leaves(world, destination)} == left
    assert "denies all that this could mean" in said(world)


def test_an_unknown_source_means_all_pods_but_not_the_kubelet(world: FakeCluster) -> None:
    world.apply(pod("p"), pod("q"), admin_policy(ingress=[{"action": "Deny", "from": [{"serviceAccounts": {}}]}]))
    assert not arrives(world, address(world, "q")) and arrives(world, OWN_NODE)


def test_a_denied_node_is_denied_at_all_its_addresses(world: FakeCluster) -> None:
    public = node("n2", OTHER_NODE, role="master")
    public["status"]["addresses"].append({"type": "ExternalIP", "address": OUTSIDE})
    world.apply(pod("p"), admin_policy(egress=[{"action": "Deny", "to": [{"nodes": {"matchLabels": {"role": "master"}}}]}]), public)
    on_join = {name: world.get(NODES, name).metadata.annotations[IP_ADDRESS] for name in ("n1", "n2")}
    assert not any(leaves(world, one) for one in (OTHER_NODE, OUTSIDE, on_join["n2"]))
    assert leaves(world, on_join["n1"])


@pytest.mark.parametrize("first_version", [None, [{**RULE, "policy": "drop", "priority": 1, "remoteAddress": "198.51.100"}]])
def test_no_group_opens_a_pod_while_the_drops_of_another_are_missing(world: FakeCluster, first_version: Any) -> None:
    world.apply(security_group("open", ingressRules=[RULE]))
    if first_version:
        world.apply(security_group("blocklist", ingressRules=first_version))
    world.apply(pod("p", annotations={GROUPS_ANNOTATION: "open,blocklist"}))
    assert not arrives(world, OUTSIDE) and "lets nothing through" in said(world)
    world.apply(security_group("blocklist", ingressRules=[{**RULE, "policy": "drop", "priority": 1, "remoteAddress": OUTSIDE}]))
    assert not arrives(world, OUTSIDE) and arrives(world, "203.0.113.7")
    world.delete(SECURITY_GROUPS, "blocklist")
    assert not arrives(world, OUTSIDE)


BASELINE: dict[str, Any] = {"ingress": [{"action": "Deny", "from": [{"namespaces": {}}]}]}
SOME_ACL = {"direction": "to-lport", "priority": 1002, "match": "udp", "action": "drop"}


@pytest.mark.parametrize("spec", [{"private": True}, {"acls": [SOME_ACL], "allowEWTraffic": True}])
@pytest.mark.parametrize(
    "baseline",
    [{**admin_policy("default", **BASELINE), "kind": "BaselineAdminNetworkPolicy"}, cluster_policy(tier="Baseline", **BASELINE)],
)
def test_the_baseline_applies_to_what_a_subnet_admits(world: FakeCluster, spec: dict[str, Any], baseline: dict[str, Any]) -> None:
    world.apply(subnet(**spec, namespaces=["default"]), *(pod(name, annotations={LOGICAL_SWITCH: "blue"}) for name in "pq"))
    assert arrives(world, address(world, "q"), "blue")
    world.apply(baseline)
    assert not arrives(world, address(world, "q"), "blue")
    assert arrives(world, "10.30.0.200", "blue"), "no Pod has that address"


def test_a_private_subnet_does_not_open_an_isolated_pod_to_other_nodes(world: FakeCluster) -> None:
    world.apply(subnet(private=True, namespaces=["default"]), pod("p", annotations={LOGICAL_SWITCH: "blue"}))
    world.apply(node("n2", OTHER_NODE), network_policy(namespace="x"))
    assert arrives(world, OTHER_NODE, "blue") and arrives(world, "100.64.0.3", "blue")
    world.apply(network_policy())
    assert not arrives(world, OTHER_NODE, "blue") and not arrives(world, "100.64.0.3", "blue")


@pytest.mark.parametrize(
    ("match", "left", "is_exact"),
    [
        ("ip4.src == 198.51.100.0/24 && !tcp", {"tcp"}, True),
        ("ip4.src == 198.51.100.0/24 && !(tcp || udp)", {"tcp", "udp"}, True),
        ("ip4.src == 198.51.100.0/24 && ip.proto != 17", {"udp"}, True),
        ('ip4.src == 198.51.100.0/24 && inport != "q"', set(), False),
    ],
)
def test_a_drop_with_a_negation_is_enforced(world: FakeCluster, match: str, left: set[str], is_exact: bool) -> None:
    world.apply(subnet(acls=[{**SOME_ACL, "match": match}]), pod("p", annotations={LOGICAL_SWITCH: "blue"}))
    assert {protocol for protocol in ("tcp", "udp", "sctp") if arrives(world, OUTSIDE, "blue", protocol)} == left
    assert arrives(world, "203.0.113.7", "blue", "sctp")
    assert not said(world) if is_exact else "drops whatever inport is" in said(world)


def test_so_is_that_of_a_vpc(world: FakeCluster) -> None:
    spec = {"policyRoutes": [{"priority": 31900, "match": "!ip4", "action": "drop"}]}
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}, "spec": spec})
    assert "blue|31900|! (!(ip6))" in world.rows("Logical_Router_Policy") and not said(world)


def test_a_misspelt_port_security_is_on() -> None:
    cluster = ClusterConfig(tenants="trusting")
    world = FakeCluster(VpcPlugin, SubnetPlugin, cluster=cluster)
    world.apply(pod("p", annotations={OWN_ADDRESSES_ONLY: "yes"}), pod("q"))
    ports = world.rows("Logical_Switch_Port")
    assert ports["p.default"]["port_security"] and not ports["q.default"]["port_security"]
    assert "'yes' is neither" in said(world)


ON_HOST: dict[str, Any] = pod("p", annotations={GROUPS_ANNOTATION: "web"})
ON_HOST["spec"]["hostNetwork"] = True
MACVLAN = network("mac", {"type": "macvlan", "ipam": {"type": "kube-ovn", "provider": "mac.default"}})
ON_MACVLAN = pod("p", annotations={"k8s.v1.cni.cncf.io/networks": "mac", "mac.default.kubernetes.io/security_groups": "web"})


@pytest.mark.parametrize(
    ("objects", "words"),
    [
        ([security_group(), ON_HOST], "is not enforced for a Pod with hostNetwork"),
        ([security_group(), MACVLAN, subnet(provider="mac.default"), ON_MACVLAN], "is not enforced, because that network is outside OVN"),
        ([subnet(provider="mac.default", private=True)], "spec.private: is not enforced"),
        ([subnet(allowSubnets=["10.0.0.0/8"])], "spec.allowSubnets: keeps nobody out"),
        ([security_group(ingressRules=[{**RULE, "portRangeMin": 80, "portRangeMax": 80}])], "the rule is for all ports"),
        ([network_policy(annotations={"ovn.kubernetes.io/network_policy_for": "a/b"})], "there is no NetworkAttachmentDefinition 'a/b'"),
    ],
)
def test_what_has_no_effect_is_told(world: FakeCluster, objects: list[Any], words: str) -> None:
    world.apply(*objects)
    assert words in said(world)


def test_the_groups_of_eth0_say_nothing_of_other_networks(world: FakeCluster) -> None:
    annotations = {"k8s.v1.cni.cncf.io/networks": "mac", GROUPS_ANNOTATION: "web"}
    world.apply(security_group(), MACVLAN, subnet(provider="mac.default"), pod("p", annotations=annotations))
    assert not said(world)
