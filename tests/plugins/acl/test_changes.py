"""No pod is reachable before its policies are in place, and no change of a policy has a moment in between."""

from __future__ import annotations

from collections.abc import Iterable

import pytest

from ovnloom.core.desired.values import Contribution
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import Pod
from ovnloom.core.kube.resource import Object
from ovnloom.core.ovn.ops import Insert, Mutate, Op
from ovnloom.core.reading.view import View
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import admin_policy, network_policy, node, ports, security_group, watched

GROUPS = {"ovn.kubernetes.io/security_groups": "sg"}
DENY = [{"action": "Deny", "from": [{"namespaces": {}}]}]
POLICIES = (network_policy(), admin_policy(ingress=DENY), security_group("sg"))
ISOLATING = {"web.default", "strict", "ovn.sg.sg", "ovn.sg.kubeovn.deny.all"}


def joined(world: FakeCluster, ops: Iterable[Op], port: str) -> set[str]:
    """Groups that the port enters with *ops*."""
    names = {row.uuid: name for name, row in world.rows("Port_Group").items()}
    entered = [op for op in ops if isinstance(op, Mutate) and op.table == "Port_Group" and op.column == "ports"]
    return {names[op.uuid] for op in entered if port in str(op.insert)}


@pytest.mark.parametrize("first", ["policies", "pod", "together"])
def test_a_pod_enters_its_policies_with_its_port(world: FakeCluster, first: str) -> None:
    one = pod("p", annotations=GROUPS)
    if first == "policies":
        world.apply(*POLICIES)
    with watched(world) as transactions:
        for manifest in (*POLICIES, one) if first != "pod" else (one, *POLICIES):
            world.put(manifest)
        world.settle()
    uuid = world.rows("Logical_Switch_Port")["p.default"].uuid
    [made] = [ops for ops in transactions if any(isinstance(op, Insert) and op.uuid == uuid for op in ops)]
    assert joined(world, made, uuid) >= ISOLATING


def test_a_pod_that_came_while_nobody_led_is_not_published_before_it_is_isolated(world: FakeCluster) -> None:
    """A full pass takes many steps, and comes to pods before it comes to policies."""
    world.apply(pod("old", annotations=GROUPS), *POLICIES)
    other = FakeCluster(*world.plugins.plugins)
    other.database, other._versions = world.database, world._versions
    for name, cache in world.caches.items():
        for obj in cache.all():
            other.caches[name].upsert(obj)
    other.put(pod("new", annotations=GROUPS))
    step = other.engine.step
    other.engine.step = lambda replica, **clock: step(replica, limit=1, **clock)  # type: ignore[method-assign]  # as in a cluster of thousands
    other.engine.mark_all()
    steps = 0
    while other.engine.busy:
        other.step()
        steps += 1
        if any(write.key.name in ("new", "new.default") for write in other.writes):
            break
    assert steps > 5
    for group in ISOLATING:
        assert ports(other, group) == {"old.default", "new.default"}, group
    other.settle()
    assert {write.key.resource for write in other.writes if write.key.name in ("new", "new.default")} == {"pods", "ips.kubeovn.io"}


def test_answers_find_back_and_policies_see_endpoints(world: FakeCluster) -> None:
    """A switch without any allow-related list remembers no connection; outgoing traffic is looked at after load balancing."""
    world.apply(network_policy(policyTypes=["Ingress", "Egress"], egress=[]))
    lists = [row for row in world.rows("ACL").values() if row["external_ids"]["parent"] == "web.default"]
    assert {row["match"] for row in lists if row["action"] == "allow-related"} == {"outport == @web.default && ip4 && ip6"}
    options = {str(row["direction"]): row["options"] for row in lists if row["action"] == "drop"}
    assert options == {"to-lport": {}, "from-lport": {"apply-after-lb": "true"}}


def test_without_its_word_no_pod_is_published() -> None:
    class Failing(AclPlugin):
        @hookimpl
        def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
            if isinstance(obj, Pod):
                raise ZeroDivisionError
            return super().desired_state(obj, view)

    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, Failing)
    world.apply(node("n1", "192.168.0.2"), pod("p"))
    assert "p.default" in world.rows("Logical_Switch_Port")
    assert not [write for write in world.writes if write.key.name in ("p", "p.default")]
