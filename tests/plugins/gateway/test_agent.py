"""What a node does with packets that leave the cluster by it."""

from __future__ import annotations

import pytest

from ovnloom.agent.firewall import nft
from ovnloom.plugins.gateway import reachable
from ovnloom.plugins.gateway.agent import GatewayAgent
from ovnloom.plugins.node.agent import NodeAgent
from ovnloom.plugins.subnet.agent import SubnetAgent
from ovnloom.sdk.internal.host_values import merge
from ovnloom.sdk.internal.kernel import netns, nftables
from ovnloom.sdk.node import HostState, NftRule, NftSet, Route, Rule, SourceTranslation
from ovnloom.sdk.testing import FakeCluster
from tests.agent.node import need_node
from tests.plugins.gateway.conftest import subnet

RULES = [
    {"action": "forward", "match": {"dstIPs": "198.51.100.0/24,203.0.113.7"}},
    {"action": "nat", "match": {"srcIPs": "10.20.0.8/30", "dstIPs": "198.51.100.9"}},
    {"action": "forward", "match": {"dstIPs": "fd77::/64"}},
]


def texts(values: list[HostState]) -> list[str]:
    rules = [value for value in values if isinstance(value, NftRule) and value.chain == "postrouting"]
    return [rule.text for rule in sorted(rules, key=lambda rule: rule.priority)]


def test_a_plain_subnet_costs_a_node_nothing(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayType="distributed", natOutgoing=True))
    assert all(isinstance(value, SourceTranslation) for value in cluster.node_state(GatewayAgent)), "which writes nothing"


def test_every_node_has_the_exit_while_there_is_a_centralized_subnet(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNode="n2"))
    assert "ovs port ovnexit0" in {value.key for value in cluster.node_state(GatewayAgent, "n3")}


def test_packets_leave_with_the_address_that_the_node_is_given(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNode="n1:192.0.2.77,n2", natOutgoing=True))
    [rule] = texts(cluster.node_state(GatewayAgent, "n1"))
    assert rule == "ip saddr 10.20.0.0/24 ip daddr != @subnets4 snat ip to 192.0.2.77 fully-random"
    assert not texts(cluster.node_state(GatewayAgent, "n2"))


def test_rules_count_in_their_order_and_only_for_their_family(cluster: FakeCluster) -> None:
    cluster.apply(subnet(gatewayNode="n1", natOutgoing=True, natOutgoingPolicyRules=RULES))
    found = cluster.node_state(GatewayAgent, "n1")
    sets = {value.name: value.networks for value in found if isinstance(value, NftSet)}
    first, second = texts(found)
    assert first.endswith(" accept") and sets[first.split("@")[-1].split()[0]] == {"198.51.100.0/24", "203.0.113.7/32"}
    assert " ip saddr @" in second and second.endswith(" masquerade fully-random")
    cluster.apply(subnet(natOutgoingPolicyRules=[{"action": "nat", "match": {"dstIPs": "all"}}]))
    assert texts(cluster.node_state(GatewayAgent, "n1")) == [first, second], "the last good rules stay"


def test_an_outer_router_has_a_table_of_its_own(cluster: FakeCluster) -> None:
    spec = {"externalEgressGateway": "192.0.2.99", "policyRoutingPriority": 1000, "policyRoutingTableID": 100}
    cluster.apply(subnet(gatewayNode="n2", **spec))
    found = cluster.node_state(GatewayAgent, "n2")
    assert Rule(1000, "10.20.0.0/24", 100) in found and Route("0.0.0.0/0", "", "192.0.2.99", table=100) in found
    home = [value for value in found if isinstance(value, Route) and value.link == "ovn0"]
    assert {route.destination for route in home} == {"10.16.0.0/16", "10.20.0.0/24"}, "pods are reached as before"
    assert not [value for value in cluster.node_state(GatewayAgent, "n1") if isinstance(value, Rule | Route)]


def test_only_a_node_that_pods_leave_by_misses_the_outer_router(cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    async def nowhere(address: str) -> bool:  # the kernel's answer, which depends on the machine
        return False

    monkeypatch.setattr(reachable, "on_link", nowhere)
    spec = {"externalEgressGateway": "192.0.2.99", "policyRoutingPriority": 1000, "policyRoutingTableID": 100}
    cluster.apply(subnet(gatewayNode="n2", **spec))
    assert not cluster.run_node_workers(GatewayAgent, "n1")
    assert ["node n2 is in no network with 192.0.2.99" in one for one in cluster.run_node_workers(GatewayAgent, "n2")] == [True]
    cluster.apply(subnet(natOutgoing=True))
    assert not cluster.run_node_workers(GatewayAgent, "n2"), "it is not used"


@pytest.mark.node
async def test_the_kernel_takes_all_of_it(cluster: FakeCluster) -> None:
    need_node()
    cluster.apply(
        subnet(cidrBlock="10.20.0.0/24,fd20::/112", gatewayNode="n1:192.0.2.77,n1:fd99::7", natOutgoing=True, natOutgoingPolicyRules=RULES)
    )
    plugins = {"node": NodeAgent, "subnet": SubnetAgent, "gateway": GatewayAgent}
    wanted, conflicts = merge([(name, cluster.node_state(plugin, "n1")) for name, plugin in plugins.items()])
    assert not conflicts
    text = nft.render(value for value in wanted.values() if isinstance(value, NftSet | NftRule))
    printed = await netns.in_new(lambda: nftables.run("-f", "-", text=text) + nftables.run("list", "ruleset"))
    assert "snat ip6 to fd99::7 fully-random" in printed
