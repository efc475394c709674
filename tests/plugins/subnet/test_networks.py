"""Subnets whose pods other nodes reach by a network of their own."""

from __future__ import annotations

import json

import pytest

from ovnloom.core.base.errors import Invalid
from ovnloom.core.kube.kinds import NODES, PODS, SUBNETS
from ovnloom.plugins.subnet.agent import SubnetAgent
from ovnloom.plugins.subnet.networks import NODE_NETWORKS, TUNNEL_NETWORK
from ovnloom.sdk.names import TUNNEL_ADDRESSES
from ovnloom.sdk.node import PortExternalId, TunnelAddress
from ovnloom.sdk.testing import FakeCluster, node, pod

FAST = "198.51.100.1"


def subnet(name: str = "disks", network: str | None = "storage") -> dict[str, object]:
    spec = {"cidrBlock": f"10.{len(name)}.0.0/24", "namespaces": [name], "nodeNetwork": network}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}


def in_network(networks: object, present: str = FAST) -> dict[str, object]:
    """The node, as its author and its agent annotate it."""
    text = networks if isinstance(networks, str) else json.dumps(networks)
    return node("n1", annotations={NODE_NETWORKS: text, TUNNEL_ADDRESSES: f"192.0.2.1,{present}"})


def annotation(world: FakeCluster, name: str, key: str = TUNNEL_NETWORK) -> str | None:
    found: str | None = world.get(PODS, name, "disks").metadata.annotations.get(key)
    return found


def messages(world: FakeCluster, name: str) -> str:
    return "\n".join(failure.message for failure in world.failures if failure.key.name == name)


def test_the_node_is_told_of_the_networks_of_its_pods(world: FakeCluster) -> None:
    world.apply(in_network({"storage": FAST}), subnet(), pod("a", "disks"), pod("b"))
    assert annotation(world, "a") == "storage"
    assert world.pod_state(SubnetAgent, "a", "disks", port="p_h") == [PortExternalId("p_h", "encap-ip", FAST)]
    assert TUNNEL_NETWORK not in world.get(PODS, "b", "default").metadata.annotations
    assert world.pod_state(SubnetAgent, "b") == []
    assert TunnelAddress(FAST) in world.node_state(SubnetAgent)
    assert not world.failures


def test_it_changes_while_pods_run(world: FakeCluster) -> None:
    world.apply(in_network({"storage": FAST}), subnet(network=None), pod("a", "disks"))
    assert annotation(world, "a") is None
    world.apply(subnet())
    assert annotation(world, "a") == "storage"
    world.apply(subnet(network=None))
    assert annotation(world, "a") is None
    assert world.pod_state(SubnetAgent, "a", "disks") == []


def test_new_pods_wait_for_a_network_that_their_node_lacks(world: FakeCluster) -> None:
    world.apply(subnet(), subnet("others", None), pod("a", "disks"), pod("b", "others"))
    assert "spec.nodeNetwork: no node is in a network 'storage'" in messages(world, "disks")
    assert "in which node n1 is not" in messages(world, "a")
    assert annotation(world, "a", "ovn.kubernetes.io/routed") is None
    assert world.get(PODS, "b", "others").metadata.annotations["ovn.kubernetes.io/routed"] == "true"
    world.apply(in_network({"storage": FAST}, present=""))
    assert "no device of node n1 that is up has 198.51.100.1" in messages(world, "a")
    world.apply(in_network({"storage": FAST}))
    assert annotation(world, "a", "ovn.kubernetes.io/routed") == "true"


def test_pods_run_on_when_their_node_loses_the_network(world: FakeCluster) -> None:
    world.apply(in_network({"storage": FAST}), subnet(), pod("a", "disks"))
    before = world.rows("Logical_Switch_Port")
    world.apply(in_network({}))
    assert "The pod runs on as before" in messages(world, "a")
    assert world.restarted().rows("Logical_Switch_Port").keys() == before.keys()
    with pytest.raises(Invalid, match="in which node n1 is not"):  # then the agent leaves the port as it is
        world.pod_state(SubnetAgent, "a", "disks")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("storage", "'storage' does not name addresses by networks; write it like"),
        ('["192.0.2.7"]', "does not name addresses by networks"),
        ('{"storage": 7}', "does not name addresses by networks"),
        ('{"storage": "eth2"}', "'eth2' of network 'storage' is not an address"),
        (json.dumps({f"n{i}": FAST for i in range(9)}), "has 9 networks; give at most 8"),
        ("x" * 10_000, "does not name addresses by networks"),
    ],
)
def test_a_node_works_on_whatever_is_written_there(world: FakeCluster, text: str, message: str) -> None:
    world.apply(in_network(text), pod("b"))
    assert message in messages(world, "n1") and len(messages(world, "n1")) < 500
    assert world.node_state(SubnetAgent)
    assert world.get(NODES, "n1").metadata.annotations["ovn.kubernetes.io/allocated"] == "true"


def test_the_api_server_warns_of_an_unknown_network(world: FakeCluster) -> None:
    world.apply(in_network({"fast": FAST}), subnet())
    [message] = world.ask("admission_warnings", SUBNETS, "disks")
    assert message.startswith("spec.nodeNetwork: no node is in a network 'storage'; choose one of 'fast', or name it in the annotation")
