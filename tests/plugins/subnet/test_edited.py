"""Subnets as authors write them: what the controller fills in and puts in order counts before it is written to the object."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.kinds import PODS, SUBNETS
from ovnloom.plugins.gateway.agent import GatewayAgent
from ovnloom.plugins.subnet.agent import SubnetAgent
from ovnloom.sdk.testing import FakeCluster, pod

BLUE = {"cidrBlock": "10.20.0.0/16,fd00:20::/64", "gateway": "10.20.0.1,fd00:20::1", "namespaces": ["default"]}


def subnet(**spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "blue"}, "spec": BLUE | spec}


@pytest.mark.parametrize(
    "changed", [{"cidrBlock": "fd00:20::/64,10.20.0.0/16"}, {"cidrBlock": "10.20.0.7/16,fd00:20::/64"}, {"gatewayType": None}]
)
def test_an_edited_subnet_in_use_stays_what_it_means(world: FakeCluster, changed: dict[str, Any]) -> None:
    world.apply(subnet(), pod("web"))
    before = len(world.units)
    world.put(subnet(**changed))
    world.settle()
    assert not world.failures
    assert [op for unit in world.units[before:] for op in unit.ops] == []


def test_a_subnet_in_use_may_get_a_second_family(world: FakeCluster) -> None:
    world.apply(subnet(cidrBlock="10.20.0.0/16", gateway="10.20.0.1"), pod("web"))
    assert world.refused(subnet(gateway="10.20.0.1")) == []
    assert world.refused(subnet(cidrBlock="10.20.0.0/16", gateway="10.20.0.9"))
    world.put(subnet(cidrBlock="10.99.0.0/16", gateway="10.99.0.1"))
    world.settle()
    assert world.refused(subnet(cidrBlock="10.20.0.0/16", gateway="10.20.0.1")) == [], "a slip may be taken back"


def test_a_pod_that_comes_before_its_new_namespace_gets_an_address_by_the_label(world: FakeCluster) -> None:
    world.apply(subnet(namespaces=[], namespaceSelectors=[{"matchLabels": {"team": "blue"}}]))
    world.put(pod("web", "new"))
    world.caches[SUBNETS.resource].advance(10**6)
    batch = world.engine.step(world.database.replica)
    assert batch.refresh == {"namespaces"}
    world.engine.done(batch, world.commit(batch.units))
    world.put({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "new", "labels": {"team": "blue"}}})
    world.engine.refreshed("namespaces")
    world.settle()
    assert world.get(PODS, "web", "new").metadata.annotations["ovn.kubernetes.io/logical_switch"] == "blue"


def test_nodes_keep_the_routes_to_pods_whose_subnet_gets_a_block_that_is_refused(world: FakeCluster) -> None:
    world.apply(subnet(), pod("web"))
    agents = (SubnetAgent, GatewayAgent)
    before = [world.node_state(agent) for agent in agents]
    assert "10.20.0.0/16" in str(before)
    for block in ("10.99.0.0/16,fd00:20::/64", "10.20.0.0", ""):
        world.put(subnet(cidrBlock=block))
        assert [world.node_state(agent) for agent in agents] == before
        world.settle()
        assert [world.node_state(agent) for agent in agents] == before
    world.put(subnet(cidrBlock="10.20.0.0/15,fd00:20::/64"))
    world.settle()
    assert "10.20.0.0/15" in str(world.node_state(SubnetAgent))
