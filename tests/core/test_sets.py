"""Selector sets: their members are what a brute-force search finds, whatever happened in whatever order; and what that costs."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ovnloom.core.base.errors import Invalid
from ovnloom.core.desired.values import Annotations, Contribution, Row
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NAMESPACES, PODS, STATEFULSETS, StatefulSet
from ovnloom.core.kube.names import pod_port
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.kube.selectors import matches
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.core.reading.view import View
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.generated import examples

SELECTORS: list[dict[str, Any]] = [
    {},
    {"matchLabels": {"app": "web"}},
    {"matchLabels": {"app": "web", "tier": "1"}},
    {"matchExpressions": [{"key": "app", "operator": "In", "values": ["db", "web"]}]},
    {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["web"]}]},
    {"matchExpressions": [{"key": "tier", "operator": "Exists"}]},
    {"matchExpressions": [{"key": "tier", "operator": "DoesNotExist"}, {"key": "app", "operator": "In", "values": ["web"]}]},
]


class Asking(Plugin):
    """StatefulSets stand for whatever asks: replicas says which selector of pods, the name of which namespaces."""

    name, requires = "asking", ("subnet",)

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [STATEFULSETS]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if not isinstance(obj, StatefulSet):
            return
        own, pods = obj.metadata.namespace, SELECTORS[obj.spec.replicas % len(SELECTORS)]
        key = Key("statefulsets.apps", own, obj.metadata.name)
        if obj.metadata.name == "own":
            yield Annotations(key, {"as": view.address_set(namespace=own, pods=pods)})
            yield Annotations(key, {"pg": view.port_group(namespace=own, pods=pods)})
        else:
            yield Annotations(key, {"as": view.address_set(namespaces=SELECTORS[1], pods=pods)})
            for number, name in view.named_port_sets("Address_Set", ("http", "TCP"), namespaces={}, pods=pods).items():
                yield Annotations(key, {f"http-{number}": name})


def asking(name: str, namespace: str, selector: int) -> dict[str, Any]:
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": {"replicas": selector}}


def space(name: str, labels: dict[str, str]) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def labelled(name: str, namespace: str, labels: dict[str, str], number: int = 80, where: str = "container") -> dict[str, Any]:
    """A pod whose port http is that of a container, of a sidecar, or (and then it has none) of a container that ends before it starts."""
    here = {"ports": [{"name": "http", "containerPort": number}]}
    if where == "container":
        spec = {"containers": [here]}
    else:
        spec = {"containers": [{}], "initContainers": [here | ({"restartPolicy": "Always"} if where == "sidecar" else {})]}
    return {**pod(name, namespace, labels=labels), "spec": {"nodeName": "n1", **spec}}


LABELS = st.fixed_dictionaries({}, optional={"app": st.sampled_from(["web", "db"]), "tier": st.just("1")})
SPACES = st.sampled_from(["red", "blue"])
EVENTS = st.lists(
    st.one_of(
        st.builds(space, SPACES, LABELS),
        st.builds(
            labelled, st.sampled_from("abc"), SPACES, LABELS, st.sampled_from([80, 8080]), st.sampled_from(["container", "sidecar", "init"])
        ),
        st.builds(asking, st.sampled_from(["own", "all"]), SPACES, st.integers(0, len(SELECTORS) - 1)),
        st.tuples(st.just(PODS), st.sampled_from("abc"), SPACES),
        st.tuples(st.just(STATEFULSETS), st.sampled_from(["own", "all"]), SPACES),
        st.tuples(st.just(NAMESPACES), SPACES, st.just("")),
        st.just("settle"),
    ),
    max_size=30,
)


def made() -> FakeCluster:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, Asking)
    world.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}})
    return world


def meant(world: FakeCluster, obj: Any, number: int | None = None) -> dict[str, str]:
    """Port and address of the pods that *obj* asks for, by search. Of two ports called http a pod's first one counts."""
    found = {}
    for one in world.caches["pods"].all():
        holder = world.get(NAMESPACES, one.metadata.namespace)
        labels = holder.metadata.labels if holder else {}
        if obj.metadata.name == "own":
            here = one.metadata.namespace == obj.metadata.namespace
        else:
            here = matches({} if number else SELECTORS[1], labels)
        spec = one.spec  # type: ignore[attr-defined]
        sidecars = [c for c in spec.init_containers if c.restart_policy == "Always"]
        numbers = [p.container_port for c in (*spec.containers, *sidecars) for p in c.ports]
        lease = world.engine.ipam.lease(pod_port(one.metadata.namespace, one.metadata.name))
        if here and lease and matches(SELECTORS[obj.spec.replicas], one.metadata.labels) and (number is None or number in numbers[:1]):
            found[lease.port] = lease.v4
    return found


def check(world: FakeCluster) -> None:
    addresses = {name: row for name, row in world.rows("Address_Set").items() if name.startswith("as.")}  # not what a plugin names
    groups, names = world.rows("Port_Group"), set()
    ports = {row.uuid: name for name, row in world.rows("Logical_Switch_Port").items()}
    for obj in world.caches["statefulsets.apps"].all():
        notes = obj.metadata.annotations
        names |= {f"{notes['as']}_v4", f"{notes['as']}_v6"}
        assert addresses[f"{notes['as']}_v4"]["addresses"] == set(meant(world, obj).values())
        if "pg" in notes:
            assert {ports[uuid] for uuid in groups[notes["pg"]]["ports"]} == set(meant(world, obj))
        for number in (80, 8080):
            wanted = meant(world, obj, number) if obj.metadata.name == "all" else {}
            if wanted:
                assert addresses[notes[f"http-{number}"] + "_v4"]["addresses"] == set(wanted.values())
                names |= {notes[f"http-{number}"] + suffix for suffix in ("_v4", "_v6")}
            else:
                assert f"http-{number}" not in notes
    assert {name for name in addresses if name.startswith("as.")} == names, "a set that nobody asks for stays"


@examples(20, full=80)
@given(EVENTS)
def test_members_are_those_that_a_search_finds(events: list[Any]) -> None:
    world = made()
    for event in events:
        if event == "settle":
            world.settle()
        elif isinstance(event, dict):
            world.replace(event)
        else:
            world.remove(*event)
    world.settle()
    check(world)


def test_equal_selectors_share_one_set() -> None:
    world = made()
    world.apply(asking("all", "red", 3), asking("all", "blue", 3))
    assert len([name for name in world.rows("Address_Set") if name.startswith("as.")]) == 2


def test_a_selector_that_is_not_understood_selects_nobody() -> None:
    view = FakeCluster(VpcPlugin).engine.rendering.view()
    with pytest.raises(Invalid, match="no field namespaceSelector"):
        view.address_set(namespaces={"namespaceSelector": {}})


def test_a_pod_that_joins_changes_one_row_of_each_family_and_renders_nobody() -> None:
    world = made()
    bound = {"cidrBlock": "10.20.0.0/24", "namespaces": ["red"]}
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "red"}, "spec": bound})
    world.apply(space("red", {}), asking("own", "red", 1), labelled("a", "red", {"app": "web"}))
    world.put(labelled("b", "red", {"app": "web"}))
    batch = world.engine.step(world.database.replica)
    changed = [op for unit in batch.units for op in unit.ops if op.table == "Address_Set"]
    assert len(changed) == 2  # that of its node, too
    assert not [key for key in batch.rendered if key.resource == "statefulsets.apps"]
    assert [unit.key.name for unit in batch.units] == ["b"], "its membership is committed together with its port"


def test_selectors_that_cannot_mean_a_pod_cost_it_nothing() -> None:
    world = made()
    for index in range(500):
        world.put(asking("own", f"ns{index}", index))
    world.apply(space("red", {}), labelled("a", "red", {"app": "web"}))
    found = world.get(PODS, "a", "red")
    assert list(world.engine.sets._index.of("red", {}, found.metadata.labels, [])) == []


def test_however_many_sets_one_object_asks_for_each_pod_is_looked_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    world = made()
    world.apply(*(labelled(f"p{n}", "red", {"app": "web"}) for n in range(20)))
    sets, placed = world.engine.sets, list[Key]()
    change = sets._change_memberships
    monkeypatch.setattr(sets, "_change_memberships", lambda key, *which: (placed.append(key), change(key, *which))[1])
    reader = Key("statefulsets.apps", "red", "x")
    view = world.engine.rendering.view()
    for n in range(100):
        view.address_set(namespace="red", pods={"matchExpressions": [{"key": "app", "operator": "NotIn", "values": [f"x{n}"]}]})
    sets.record(reader, view.requested_sets)
    assert len(placed) == 20
    sets.record(reader, {})
    assert len(placed) == 40


class Grouping(Plugin):
    """Pods ask for a port group called ``mine``, or return a row of that name, as their label says."""

    name, requires = "grouping", ("subnet",)

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [PODS]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj.metadata.labels.get("group"):
            case "asks":
                view.port_group(namespace="default", name="mine")
            case "returns":
                yield Row("Port_Group", {"name": "mine"})


def test_a_row_with_the_name_of_a_group_that_somebody_asked_for() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, Grouping)
    world.apply(pod("first", labels={"group": "asks"}), pod("second", labels={"group": "returns"}))
    [failure] = world.failures
    assert (failure.key.name, failure.reason) == ("second", "RowConflict")
    assert "belongs to pods/default/first, which keeps it" in failure.message
