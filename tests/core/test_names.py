"""Names up to what Kubernetes allows."""

from __future__ import annotations

import re
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ovnloom.core.desired.host import OvsPort
from ovnloom.core.kube.kinds import IPS, NODES, PODS
from ovnloom.core.kube.names import LONGEST_LABEL, LONGEST_NAME, distinct_node_port, in_ovn, pod_port, truncate_with_hash
from ovnloom.plugins.node.agent import NodeAgent
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.testing import FakeCluster, pod

SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")


@given(st.from_regex(SUBDOMAIN, fullmatch=True), st.sampled_from([LONGEST_NAME, LONGEST_LABEL]))
def test_a_name_that_fits_stays_and_a_longer_one_becomes_valid(name: str, most: int) -> None:
    long = name + "-x" * most
    assert truncate_with_hash(name, most) == name or len(name) > most
    assert len(truncate_with_hash(long, most)) <= most and SUBDOMAIN.fullmatch(truncate_with_hash(long, most))
    assert truncate_with_hash(long, most) != truncate_with_hash(long + "y", most), "what differs at the end only stays apart"


@pytest.mark.parametrize("length", [56, 64, 253])
def test_pods_subnets_and_nodes_with_long_names(length: int) -> None:
    name = "n" * length
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": {"cidrBlock": "10.30.0.0/24"}})
    world.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}})
    world.apply(pod(name, node=name, annotations={"ovn.kubernetes.io/logical_switch": name}))
    page = world.get(IPS, pod_port("default", name))
    assert page.metadata.name in world.rows("Logical_Switch_Port") and page.spec.subnet == name
    for text in (page.metadata.name, *page.metadata.labels, *page.metadata.labels.values()):
        assert len(text.rpartition("/")[2]) <= (LONGEST_NAME if text == page.metadata.name else LONGEST_LABEL)


def groups(world: FakeCluster) -> dict[str, set[str]]:
    """The pods in the port groups of nodes."""
    ports = {row.uuid: name for name, row in world.rows("Logical_Switch_Port").items()}
    found = {name: row["ports"] for name, row in world.rows("Port_Group").items() if name.startswith("node.")}
    return {name: {ports[uuid].partition(".")[0] for uuid in members} for name, members in found.items()}


def test_nodes_whose_names_become_alike_have_groups_of_their_own() -> None:
    """Whoever comes first; one that is alone has the plain name."""
    seen = set()
    for order in permutations(["a-b", "a.b", "a-b.c"]):
        world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin(NodeConfig(port_groups=True), ClusterConfig()))
        for number, name in enumerate(order):
            status = {"addresses": [{"type": "InternalIP", "address": f"192.0.2.{number + 1}"}]}
            world.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status})
            world.apply(pod(f"on-{name.replace('.', 'x')}", node=name))
        assert not world.failures
        found = groups(world)
        assert (found["node.a.b"], found["node.a.b.c"]) == ({"on-a-b"}, {"on-a-bxc"})
        seen.add(frozenset(found))
        ways = {str(row["match"]) for row in world.rows("Logical_Router_Policy").values() if "$node." in str(row["match"])}
        assert len(ways) == 3
        again = world.restarted()
        assert not again.units and not again.writes
        world.delete(PODS, "on-a-b", "default")
        world.delete(NODES, "a-b")
        assert groups(world)["node.a.b"] == {"on-axb"}
    assert len(seen) == 1


@pytest.mark.parametrize(("first", "second"), [(("a-b", "c"), ("a", "b-c")), (("b-c", "a"), ("c", "a-b"))])
def test_two_subnets_whose_ports_would_have_one_name(first: tuple[str, str], second: tuple[str, str]) -> None:
    """The older one's are called ``<router>-<switch>``, as everybody's."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    for number, (vpc, subnet) in enumerate((first, second)):
        kind = {"apiVersion": "kubeovn.io/v1"}
        world.apply({**kind, "kind": "Vpc", "metadata": {"name": vpc}})
        spec = {"vpc": vpc, "cidrBlock": f"10.3{number}.0.0/24"}
        world.apply({**kind, "kind": "Subnet", "metadata": {"name": subnet}, "spec": spec})
    assert not world.failures
    ports = world.rows("Logical_Router_Port")
    assert "-".join(first) in ports
    for vpc, subnet in (first, second):
        [uuid] = world.rows("Logical_Switch")[subnet]["ports"]
        peer = next(row["options"]["router-port"] for row in world.rows("Logical_Switch_Port").values() if row.uuid == uuid)
        assert ports[peer]["external_ids"]["lr"] == vpc
    again = world.restarted()
    assert not again.units and not again.writes


def test_a_pod_does_not_take_the_port_of_a_node() -> None:
    """Node ``n1.lan`` and pod ``node-n1`` in namespace ``lan`` have one name for it."""
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1.lan"}}
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(node)
    before = world.rows("Logical_Switch_Port")["node-n1.lan"]["addresses"]
    world.apply(pod("node-n1", "lan", node="n1.lan"))
    [refusal] = world.failures
    assert refusal.key.name == "node-n1"
    assert refusal.message == "port node-n1.lan belongs to nodes/n1.lan; one of the two needs another name"
    assert world.rows("Logical_Switch_Port")["node-n1.lan"]["addresses"] == before
    again = world.restarted()
    assert not again.units and not again.writes
    again.delete(NODES, "n1.lan")
    assert again.rows("Logical_Switch_Port")["node-n1.lan"]["external_ids"]["pod"] == "lan/node-n1"


@pytest.mark.parametrize("restarted", [False, True])
def test_a_node_joins_although_a_pod_has_its_port(restarted: bool) -> None:
    """Whoever may make pods in a Namespace called as the end of nodes' names cannot keep these away."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}}, pod("node-w9.ec2", "internal"))
    pods_own = world.rows("Logical_Switch_Port")["node-w9.ec2.internal"]
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "w9.ec2.internal"}}
    if restarted:  # it came while nobody led
        world.put(node)
        world = world.restarted()
    else:
        world.apply(node)
    assert not world.failures
    assert world.rows("Logical_Switch_Port")["node-w9.ec2.internal"] == pods_own
    port = world.get(NODES, "w9.ec2.internal").metadata.annotations["ovn.kubernetes.io/port_name"]
    assert port == distinct_node_port("w9.ec2.internal") and "." not in port
    assert world.get(IPS, port).spec.pod_name == "w9.ec2.internal"
    before = world.rows("Logical_Switch_Port")[port]["addresses"]
    world.delete(PODS, "node-w9.ec2", "internal")
    again = world.restarted()
    assert not again.units and not again.writes
    assert again.rows("Logical_Switch_Port")[port]["addresses"] == before, "a node keeps its port"
    [iface] = [state for state in again.node_state(NodeAgent, "w9.ec2.internal") if isinstance(state, OvsPort)]
    assert iface.external_ids["iface-id"] == port


@given(st.from_regex(SUBDOMAIN, fullmatch=True).filter(lambda name: len(name) <= LONGEST_NAME))
def test_the_other_port_of_a_node_is_no_pods_and_no_other_nodes(name: str) -> None:
    port = distinct_node_port(name)
    assert SUBDOMAIN.fullmatch(port) and "." not in port and len(port) <= LONGEST_LABEL
    assert not port.startswith("node-")


@pytest.mark.parametrize(
    ("provider", "ours"),
    [("", True), ("ovn", True), ("storage.default.ovn", True), ("a.b.default.ovn", True), ("lan.default", False), ("lan.ovn", False)],
)
def test_a_network_of_another_plugin_in_a_namespace_called_ovn(provider: str, ours: bool) -> None:
    assert in_ovn(provider) == ours
