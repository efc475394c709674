"""No policy stands between a Pod and its own node, and no other node gains by that."""

from __future__ import annotations

import pytest

from ovnloom.cli.trace.walk import Stage
from ovnloom.sdk import NODES
from ovnloom.sdk.names import CHASSIS, LOGICAL_SWITCH
from ovnloom.sdk.testing import FakeCluster, pod
from tests.cli.test_trace import traced
from tests.plugins.acl.words import network_policy, node, subnet

ISOLATION = network_policy(policyTypes=["Ingress", "Egress"])


def reached_by(world: FakeCluster, name: str) -> set[str]:
    """The nodes that reach the Pod. It must reach the same ones."""
    found = {one for one in ("n1", "n2") if traced(world, f"node/{one}", f"default/{name}:80").desired.verdict.passes}
    addresses = {"n1": "192.168.0.2", "n2": "192.168.0.3"}
    assert found == {one for one, address in addresses.items() if traced(world, f"default/{name}", f"{address}:80").desired.verdict.passes}
    return found


@pytest.mark.parametrize(("chassis", "groups"), [("chassis-n2", 0), (None, 1), ("chassis-n1", 2)], ids=["own", "none", "shared"])
def test_a_node_reaches_only_its_own_pods_whatever_its_chassis(world: FakeCluster, chassis: str | None, groups: int) -> None:
    second = node("n2", "192.168.0.3")
    second["metadata"]["annotations"][CHASSIS] = chassis
    world.apply(ISOLATION, pod("a"))
    world.apply(second, pod("b", node="n2"))
    assert (reached_by(world, "a"), reached_by(world, "b")) == ({"n1"}, {"n2"})
    assert sum(name.startswith("node.") for name in world.rows("Port_Group")) == groups
    assert not world.failures and not world.restarted().units


def test_a_node_adds_variables_and_no_acl(world: FakeCluster) -> None:
    assert not world.rows("Chassis_Template_Var")["chassis-n1"]["variables"]
    world.apply(ISOLATION)
    before = set(world.rows("ACL"))
    world.apply(node("n2", "192.168.0.3", "2001:db8::3", "192.168.1.3"))
    assert set(world.rows("ACL")) == before
    variables = world.rows("Chassis_Template_Var")["chassis-n2"]["variables"]
    assert variables == {"internal_ips_v4": "192.168.0.3,192.168.1.3", "internal_ips_v6": "2001:db8::3"}
    world.delete(NODES, "n2")
    assert set(world.rows("Chassis_Template_Var")) == {"chassis-n1"}


def test_a_subnet_that_is_invalid_when_the_first_policy_comes(world: FakeCluster) -> None:
    world.apply(node("n2", "192.168.0.3"), subnet(), pod("a", annotations={LOGICAL_SWITCH: "blue"}))
    world.apply(subnet(excludeIps=["nonsense"]))
    assert world.failures
    world.apply(ISOLATION)
    assert reached_by(world, "a") == {"n1"}


def test_a_trace_names_the_node_and_leaves_ovn_trace_out(world: FakeCluster) -> None:
    world.apply(ISOLATION, pod("a"))
    path = traced(world, "node/n1", "default/a:80").desired
    assert path.at(Stage.INGRESS).cause.author == "nodes/n1" and path.by_chassis
