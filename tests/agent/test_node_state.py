"""What the built-in plugins want of a node."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.desired.host import Address, HostState, Link, NftRule, NftSet, OvsPort, Route, Sysctl
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import NODES, SUBNETS, Node, NodeAddress, NodeStatus, Subnet, SubnetSpec
from ovnloom.core.kube.names import TENANTS
from ovnloom.core.kube.resource import Metadata
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT
from ovnloom.core.reading.view import View

NOTES = {
    "allocated": "true",
    "ip_address": "100.64.0.2,fd00:100:64::2",
    "cidr": "100.64.0.0/16,fd00:100:64::/112",
    "gateway": "100.64.0.1,fd00:100:64::1",
    "mac_address": "0a:00:00:00:00:01",
}


def a_node(**notes: str) -> Node:
    annotations = {f"ovn.kubernetes.io/{key}": value for key, value in (NOTES | notes).items()}
    addresses = [NodeAddress("InternalIP", "192.0.2.2"), NodeAddress("InternalIP", "2001:db8::2"), NodeAddress("Hostname", "n1")]
    return Node(metadata=Metadata(name="n1", annotations=annotations), status=NodeStatus(addresses))


def state(
    node: Node, *objects: Subnet | Node, plugins: tuple[Any, ...] = ("node", "subnet"), services: str = "10.96.0.0/12"
) -> list[HostState]:
    nodes, subnets = Cache(NODES), Cache(SUBNETS)
    for each in (node, *objects):
        (nodes.upsert(each) if isinstance(each, Node) else subnets.upsert(each))
    caches: dict[str, Any] = {NODES.resource: nodes, SUBNETS.resource: subnets}
    found: list[HostState] = []
    for outcome in load(AGENT, Config(cluster=ClusterConfig(service_cidr=services), plugins=plugins)).fan_out(
        "node_state", node=node, view=View(caches)
    ):
        assert outcome.error is None
        found += outcome.result
    return found


def subnet(name: str, cidr: str, **spec: Any) -> Subnet:
    return Subnet(metadata=Metadata(name=name, resource_version="1"), spec=SubnetSpec(cidr_block=cidr, **spec))


def default_subnet(tenants: str) -> Subnet:
    """*tenants*: what it says of the cluster's users."""
    found = subnet("ovn-default", "10.16.0.0/16")
    found.metadata.annotations = {TENANTS: tenants}
    return found


def of(kind: type, values: Iterable[HostState]) -> list[Any]:
    return [value for value in values if isinstance(value, kind)]


def test_the_nodes_port_carries_what_the_controller_gave() -> None:
    values = state(a_node())
    ids = {"iface-id": "node-n1", "vendor": "kube-ovn", "ip": "100.64.0.2,fd00:100:64::2"}
    assert of(OvsPort, values) == [OvsPort("br-int", "ovn0", "internal", "0a:00:00:00:00:01", ids)]
    assert of(Link, values) == [Link("ovn0", "0a:00:00:00:00:01")]
    assert [a.address for a in of(Address, values)] == ["100.64.0.2/16", "fd00:100:64::2/112"]
    assert Sysctl("net/ipv6/neigh/ovn0/retrans_time_ms", "100") in values
    assert Sysctl("net/ipv6/neigh/ovn0/mcast_solicit", "30") in values
    assert Sysctl("net/ipv6/neigh/ovn0/ucast_solicit", "30") in values
    assert values.index(Sysctl("net/ipv6/conf/ovn0/accept_dad", "0")) < values.index(Link("ovn0", "0a:00:00:00:00:01"))
    settings = [value.path for value in of(Sysctl, values)]
    accepts, forwards = "net/ipv6/conf/ovn0/accept_ra", "net/ipv6/conf/all/forwarding"
    assert settings.index(accepts) < settings.index(forwards), "what forwards would go on accepting them"


def test_before_the_controller_gave_an_address_nothing_is_wanted() -> None:
    assert state(a_node(allocated=""), subnet("a", "10.16.0.0/16", nat_outgoing=True)) == []


def test_pods_are_reached_by_the_join_gateway_from_the_nodes_own_address() -> None:
    values = state(a_node(), subnet("a", "10.16.0.0/16,fd00:10:16::/112"), subnet("join", "100.64.0.0/16,fd00:100:64::/112"))
    assert [r for r in of(Route, values) if r.gateway] == [
        Route("10.16.0.0/16", "ovn0", "100.64.0.1", "192.0.2.2"),
        Route("fd00:10:16::/112", "ovn0", "fd00:100:64::1", "2001:db8::2"),
    ]


def test_addresses_of_nodes_may_have_old_spellings() -> None:
    """The API server takes any text for them."""
    old, other = a_node(), a_node()
    old.status.addresses = [NodeAddress("InternalIP", "192.0.002.2"), NodeAddress("InternalIP", "2001:DB8::2")]
    other.metadata.name = "n2"
    other.status.addresses = [NodeAddress("InternalIP", "::ffff:192.0.2.3"), NodeAddress("InternalIP", "nowhere")]
    values = state(old, other, subnet("a", "10.16.0.0/16,fd00:10:16::/112"))
    assert [r.source for r in of(Route, values) if r.gateway] == ["192.0.2.2", "2001:db8::2"]
    assert {s.name: s.networks for s in of(NftSet, values)}["nodes4"] == {"192.0.2.3/32"}


def test_subnets_that_the_node_has_no_way_to_are_left_out() -> None:
    others = (
        subnet("vpc", "10.17.0.0/16", vpc="mine", nat_outgoing=True),
        subnet("vlan", "10.18.0.0/16", vlan="v", nat_outgoing=True),
        subnet("bad", "10.19.0.0/33", nat_outgoing=True),
        subnet("attached", "10.20.0.0/16", provider="net1.default", nat_outgoing=True),
    )
    values = state(a_node(), *others)
    assert not [r for r in of(Route, values) if r.gateway] and {s.name for s in of(NftSet, values) if s.networks} == {"vlans4", "services4"}
    logical = state(a_node(), subnet("vlan", "10.18.0.0/16", vlan="v", logical_gateway=True))
    assert [r.destination for r in of(Route, logical) if r.gateway] == ["10.18.0.0/16"]


def test_what_leaves_the_cluster_is_masqueraded_if_its_subnet_says_so() -> None:
    values = state(a_node(), subnet("a", "10.16.0.0/16", nat_outgoing=True), subnet("b", "10.17.0.0/16"))
    sets = {s.name: s.networks for s in of(NftSet, values)}
    assert sets["subnets4"] == {"10.16.0.0/16", "10.17.0.0/16"}
    assert sets["outgoing4"] == {"10.16.0.0/16"} and "outgoing6" not in sets
    assert "ip saddr @outgoing4 ip daddr != @subnets4 masquerade fully-random" in [r.text for r in of(NftRule, values)]


def test_clients_of_services_keep_their_address_if_the_answer_comes_back_here() -> None:
    values = state(
        a_node(), subnet("a", "10.16.0.0/16", gateway_type="distributed"), subnet("b", "10.17.0.0/16", gateway_type="centralized")
    )
    assert {s.name: s.networks for s in of(NftSet, values) if "distributed" in s.name} == {
        "distributed4": frozenset({"10.16.0.0/16"}),
        "distributed6": frozenset(),
    }
    service = 'oifname "ovn0" ct status dnat'
    assert {r.text for r in of(NftRule, values) if r.text.startswith(service) and r.text.endswith("masquerade fully-random")} == {
        f"{service} fib saddr type local masquerade fully-random",
        f"{service} ip saddr @subnets4 masquerade fully-random",
        f"{service} ip daddr != @distributed4 masquerade fully-random",
        f"{service} ip6 saddr @subnets6 masquerade fully-random",
        f"{service} ip6 daddr != @distributed6 masquerade fully-random",
    }


def test_other_nodes_ask_from_ports_by_which_answers_find_back() -> None:
    other = Node(
        metadata=Metadata(name="n2", resource_version="1"),
        status=NodeStatus([NodeAddress("InternalIP", a) for a in ("192.0.2.3", "2001:db8::3", "nonsense")]),
    )
    values = state(a_node(), other, plugins=("node",))
    nodes = [one for one in of(NftSet, values) if one.name.startswith("nodes")]
    assert nodes == [NftSet("nodes4", 4, frozenset({"192.0.2.3/32"})), NftSet("nodes6", 6, frozenset({"2001:db8::3/128"}))]
    own = [r.text for r in of(NftRule, values) if r.chain == "early" and "fib" in r.text]
    assert own == [
        f'oifname "ovn0" fib saddr type local ct status dnat '
        f"meta l4proto {{ tcp, udp, sctp }} snat {word} to {shown}:1024-29999 fully-random"
        for word, shown in (("ip", "192.0.2.2"), ("ip6", "[2001:db8::2]"))
    ]
    keeps = [r for r in of(NftRule, values) if "@nodes4" in r.text and "snat" in r.text]
    assert [r.text for r in keeps] == [
        'oifname "ovn0" ct status dnat ip saddr @nodes4 meta l4proto { tcp, udp, sctp } snat ip to ip saddr:61440-65535 fully-random'
    ]
    moved = [r.text for r in of(NftRule, values) if "th sport" in r.text and " ip " in r.text]
    assert moved == [
        'oifname "ovn0" fib saddr type local meta l4proto { tcp, udp, sctp } '
        "th sport { 30000-32767, 61440-65535 } snat ip to ip saddr:1024-29999"
    ]
    assert keeps[0].priority > max(
        r.priority for r in of(NftRule, state(a_node())) if r.text.startswith('oifname "ovn0" ct status dnat fib')
    )


def test_what_a_node_asks_gets_no_port_that_means_something() -> None:
    values = state(a_node(), plugins=({"node": {"nodePorts": "10000-20000"}},))
    assert sum("saddr:20001-61439" in r.text for r in of(NftRule, values)) == 2


@pytest.mark.parametrize("ports", ["20000-10000", "0-9", "30000-65535", "1024-61000"])
def test_a_range_of_node_ports_that_cannot_be_is_refused(ports: str) -> None:
    with pytest.raises(ConfigError, match="service-node-port-range"):
        state(a_node(), plugins=({"node": {"nodePorts": ports}},))


def test_masquerade_of_services_can_be_turned_off() -> None:
    assert not [
        r for r in of(NftRule, state(a_node(), plugins=("node", {"subnet": {"masqueradeServices": False}}))) if "dnat masq" in r.text
    ]
    assert not of(NftRule, state(a_node(), plugins=({"subnet": {"masqueradeServices": False}},)))


def test_of_two_addresses_of_one_family_the_first_is_the_source_towards_pods() -> None:
    node = a_node()
    node.status.addresses = [NodeAddress("InternalIP", a) for a in ("192.0.2.5", "192.0.2.6", "2001:db8::5", "2001:db8::6")]
    wanted = state(node, subnet("a", "10.16.0.0/16,fd00::/112"))
    found = {one.destination: one.source for one in wanted if isinstance(one, Route) and one.gateway}
    assert found == {"10.16.0.0/16": "192.0.2.5", "fd00::/112": "2001:db8::5"}
