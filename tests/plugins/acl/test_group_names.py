"""Each port group has one owner, whatever things are called; and who scripts against Kube-OVN's names finds them."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import permutations
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ovnloom.core.desired.values import Contribution, Row
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NAMESPACES, Namespace
from ovnloom.core.kube.names import node_group
from ovnloom.core.kube.resource import Kind, Metadata, Object
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.core.reading.view import View
from ovnloom.plugins.acl import rows, security_group
from ovnloom.plugins.acl.admin import AdminNetworkPolicy
from ovnloom.plugins.acl.admin_rows import group_name as admin_group
from ovnloom.plugins.acl.model import NETWORK_POLICIES, NetworkPolicy
from ovnloom.sdk.testing import FakeCluster, pod
from tests.generated import examples
from tests.plugins.acl.conftest import AclPlugin, NodePlugin, SubnetPlugin, VpcPlugin
from tests.plugins.acl.words import namespace, network_policy, node, ports, subnet, watched

OPEN: dict[str, Any] = {"policyTypes": ["Ingress"], "ingress": [{}]}
SHUT: dict[str, Any] = {"policyTypes": ["Ingress"]}


def groups(world: FakeCluster) -> dict[str, str]:
    """The groups of NetworkPolicies, by ``namespace/name``."""
    ids = {name: dict(row["external_ids"]) for name, row in world.rows("Port_Group").items()}
    return {owners["np"]: name for name, owners in ids.items() if not owners.get("np", "node/").startswith("node/")}


@pytest.mark.parametrize(
    ("name", "space", "group"),
    [
        ("web", "shop", "web.shop"),
        ("default-deny-ingress", "guide-np", "default.deny.ingress.guide.np"),
        ("allow.dns", "shop", "allow.dns.shop"),
        ("9lives", "shop", "np9lives.shop"),
        ("web", "1a2b3c4d", "web.1a2b3c4d"),
    ],
)
def test_groups_are_called_as_by_kube_ovn(world: FakeCluster, name: str, space: str, group: str) -> None:
    world.apply(network_policy(name, space))
    assert groups(world) == {f"{space}/{name}": group}


@pytest.mark.parametrize(("host", "name", "space"), [("n7", "node", "n7"), ("worker-shop", "node-worker", "shop"), ("a.b", "node.a", "b")])
def test_a_policy_does_not_take_the_group_of_a_node(world: FakeCluster, host: str, name: str, space: str) -> None:
    """Whoever chooses a Namespace's name would open or shut all pods of that node."""
    world.apply(node(host, "192.0.2.7"), pod("vault", "bank", node=host), network_policy("shut", "bank", **SHUT))
    world.apply(network_policy(name, space, **OPEN))
    mine = groups(world)[f"{space}/{name}"]
    assert not ports(world, mine) and mine.startswith("np_node.")
    world.apply(subnet(acls=[{"direction": "to-lport", "priority": 1, "match": f"outport == @{node_group(host)}", "action": "drop"}]))
    assert ports(world, node_group(host)) == {"vault.bank"}


NAMES = st.from_regex(r"(node|pg|ovn|sg|anp1|x|y)([-.](node|sg|x|y|[0-9a-f]{8})){0,3}", fullmatch=True)
SPACES = st.from_regex(r"(sg|x|y|[0-9a-f]{8}|[0-9a-f]{20})(-(x|y|[0-9a-f]{8})){0,2}", fullmatch=True)


@examples(60, full=300)
@given(NAMES, SPACES, NAMES)
def test_names_of_two_kinds_never_meet(name: str, space: str, other: str) -> None:
    policy = NetworkPolicy(metadata=Metadata(name=name, namespace=space))
    mine = rows.group_name(policy, View({NETWORK_POLICIES.resource: EMPTY}))  # type: ignore[dict-item]
    of_administrator = admin_group(AdminNetworkPolicy, other)
    assert mine not in (node_group(other), node_group(other, ["x.y", "x-y"]), security_group.group_name(other), of_administrator)


class Empty:
    def select(self, *_: object) -> list[Object]:
        return []


EMPTY = Empty()


def test_the_oldest_of_alike_names_has_the_usual_one(world: FakeCluster) -> None:
    """Policy ``a-b`` of Namespace ``c``, ``a`` of ``b-c`` and ``a.b`` of ``c``."""
    alike = [("a-b", "c"), ("a", "b-c"), ("a.b", "c")]
    for number, order in enumerate(permutations(alike)):
        world.apply(*(pod(f"p{number}", space) for _, space in alike))
        for age, (name, space) in enumerate(order):
            policy = network_policy(name, space, **(OPEN if age else SHUT))
            policy["metadata"]["creationTimestamp"] = f"2026-01-01T00:00:0{age}Z"
            world.apply(policy)
        found = groups(world)
        assert len(set(found.values())) == 3 and found["/".join(order[0][::-1])] == "a.b.c"
        for name, space in alike:
            assert ports(world, found[f"{space}/{name}"]) == {f"p{n}.{space}" for n in range(number + 1)}
        world.delete(NETWORK_POLICIES, *order[0])
        assert groups(world)["/".join(order[1][::-1])] == "a.b.c", "the name is free"
        for left in order[1:]:
            world.delete(NETWORK_POLICIES, *left)
    assert not world.failures


class Wanting(Plugin):
    """Somebody else's plugin: a group for each Namespace that is called as its label says."""

    name, requires = "wanting", ("subnet",)

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [NAMESPACES]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Namespace) and (group := obj.metadata.labels.get("group")):
            if "row" in obj.metadata.labels:
                yield Row("Port_Group", {"name": group})
            else:
                view.port_group(namespace=obj.metadata.name, name=group)


@pytest.mark.parametrize("first", [{}, {"row": "yes"}])
def test_a_group_with_an_owner_is_refused_to_others(first: dict[str, str]) -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin, Wanting)
    world.apply(pod("a", "one"), pod("b", "two"), namespace("one", group="mine", **first))
    world.apply(namespace("two", group="mine"))
    assert ports(world, "mine") == (set() if first else {"a.one"})
    assert [(f.key.name, f.message) for f in world.failures] == [
        ("two", "port group mine belongs to namespaces/one; one of the two needs another name")
    ]
    if not first:
        world.delete(NAMESPACES, "one")
        assert ports(world, "mine") == {"b.two"}


def test_an_upgrade_renames_groups_without_a_gap(monkeypatch: pytest.MonkeyPatch, world: FakeCluster) -> None:
    """Groups of policies with a ``-`` in their name had a digest. There may be more of them than a pass deletes without asking."""

    def former(policy: NetworkPolicy, _: View) -> str:
        return rows.digested(policy.usual_group, f"{policy.metadata.namespace}/{policy.metadata.name}")

    with monkeypatch.context() as old:
        old.setattr(rows, "group_name", former)
        world.apply(pod("p"), *(network_policy(f"shut-{n}", **SHUT) for n in range(60)))
    before = set(groups(world).values())
    with watched(world) as transactions:
        again = world.restarted()
    assert transactions and not again.failures
    assert set(groups(again).values()) == {f"shut.{n}.default" for n in range(60)} != before
    assert not again.engine.orphan_cleanup.awaiting_approval
    assert all(ports(again, group) == {"p.default"} for group in groups(again).values())
