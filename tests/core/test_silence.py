"""Who could not speak since the start takes nothing away, and keeps others from as little as possible."""

from __future__ import annotations

from collections.abc import Iterable

from ovnloom.core.desired.values import Contribution, MapEntries, Row, SetElement
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NAMESPACES, PODS, Namespace
from ovnloom.core.kube.names import IP_ADDRESS
from ovnloom.core.kube.resource import Object
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.reading.view import View
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.core.switches import Switches, made, namespace

BUG = ZeroDivisionError("broken")
SET = RowKey("Address_Set", "s")


class Owner(Switches):
    """Owns a set that others put something into."""

    name = "owner"

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, Namespace) and obj.metadata.name == "owner":
            yield Row("Address_Set", {"name": "s", "external_ids": dict(obj.metadata.labels)})


class Joiner(Switches):
    """Puts an address into it for each Namespace that has one."""

    name = "joiner"

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, Namespace) and (address := obj.metadata.labels.get("address")):
            if self.fails and self.fails_for(obj.metadata.name):
                raise self.fails
            yield SetElement(SET, "addresses", address)


def addresses(world: FakeCluster) -> set[str]:
    return set(world.rows("Address_Set")["s"]["addresses"])


def test_a_silent_object_keeps_its_elements_until_it_speaks() -> None:
    world, [_, joiner] = made(Owner, Joiner)
    world.apply(namespace("owner"), namespace("a", address="192.0.2.1"), namespace("b", address="192.0.2.2"))
    assert addresses(world) == {"192.0.2.1", "192.0.2.2"}
    world.put(namespace("b", address="192.0.2.3"))  # the former process does no step any more
    joiner.fails, joiner.fails_for = BUG, "a".__eq__
    again = world.restarted()
    assert addresses(again) == {"192.0.2.1", "192.0.2.2", "192.0.2.3"}
    again.apply(namespace("owner", color="blue"))  # the row is compared again, after the pass
    assert addresses(again) == {"192.0.2.1", "192.0.2.2", "192.0.2.3"}
    joiner.fails = None
    again.elapse(60.0)
    assert addresses(again) == {"192.0.2.1", "192.0.2.3"}


def test_who_came_after_the_pass_keeps_nobody_waiting() -> None:
    world, [_, joiner] = made(Owner, Joiner)
    world.apply(namespace("owner"))
    joiner.fails = BUG
    world.apply(namespace("late", address="192.0.2.1"))
    assert world.failures and not world.engine.rendering.incomplete


class Asker(Switches):
    """Asks for the pods of the application web."""

    name = "asker"

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Namespace):
            view.address_set(namespace="default", pods={"matchLabels": {"app": "web"}})
            view.port_group(namespace="default", pods={"matchLabels": {"app": "web"}}, name="web")
        return ()


def test_selector_sets_wait_for_pods_only() -> None:
    world, [*_, switches] = made(VpcPlugin, SubnetPlugin, NodePlugin, Asker, Switches)
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "status": {"addresses": [
        {"type": "InternalIP", "address": "192.168.0.2"}]}}  # fmt: skip
    world.apply(node, namespace("default"), pod("p", labels={"app": "web"}), pod("q", labels={"app": "web"}))
    [name] = [name for name in world.rows("Address_Set") if name.startswith("as.") and name.endswith("_v4")]
    assert len(world.rows("Address_Set")[name]["addresses"]) == 2
    world.put({**pod("p", labels={"app": "else"})})
    switches.fails = BUG
    again = world.restarted()
    assert again.engine.rendering.incomplete
    [left] = again.rows("Address_Set")[name]["addresses"]
    lease = again.engine.ipam.lease("q.default")
    assert lease and lease.v4 == left


class Doubter(Switches):
    """Cannot validate one pod."""

    name = "doubter"

    @hookimpl
    def validate(self, obj: Object) -> Iterable[str]:
        if self.fails and obj.metadata.name == "q":
            raise self.fails
        return ()


def test_a_silent_pod_stays_in_its_selector_sets() -> None:
    world, [*_, doubter] = made(VpcPlugin, SubnetPlugin, NodePlugin, Asker, Doubter)
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "status": {"addresses": [
        {"type": "InternalIP", "address": "192.168.0.2"}]}}  # fmt: skip
    world.apply(node, namespace("default"), pod("p", labels={"app": "web"}), pod("q", labels={"app": "web"}))
    [name] = [name for name in world.rows("Address_Set") if name.startswith("as.") and name.endswith("_v4")]
    before = world.rows("Address_Set")[name]["addresses"]
    doubter.fails = BUG
    again = world.restarted()
    assert again.rows("Address_Set")[name]["addresses"] == before and len(before) == 2


NODE = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "status": {"addresses": [
    {"type": "InternalIP", "address": "192.168.0.2"}]}}  # fmt: skip


def web(world: FakeCluster) -> set[str]:
    """The addresses of the application web, as the database has them; the ports agree."""
    [name] = [name for name in world.rows("Address_Set") if name.startswith("as.") and name.endswith("_v4")]
    found = set(world.rows("Address_Set")[name]["addresses"])
    ports = [row for row in world.rows("Logical_Switch_Port").values() if row.uuid in world.rows("Port_Group")["web"]["ports"]]
    assert {text.split()[1] for row in ports for text in row["addresses"]} == found
    return found


def address(world: FakeCluster, name: str) -> str:
    lease = world.engine.ipam.lease(f"{name}.default")
    assert lease
    return lease.v4


def test_a_refused_pod_keeps_no_address_of_others_in_a_set() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, Asker)
    world.apply(NODE, namespace("default"), pod("gone", labels={"app": "web"}), pod("runs", labels={"app": "web"}))
    world.apply(pod("new", annotations={IP_ADDRESS: "ten"}))
    freed = address(world, "gone")
    world.put(pod("runs", annotations={IP_ADDRESS: "ten"}))  # refused from now on, and it has its address all the same
    stays = address(world, "runs")
    world.remove(PODS, "gone", "default")  # while nobody leads
    again = world.restarted()
    assert web(again) == {stays}
    again.apply(pod("stranger", annotations={IP_ADDRESS: freed}))
    assert address(again, "stranger") == freed and web(again) == {stays}
    again.delete(PODS, "runs", "default")
    assert web(again) == set()


class Filler(Switches):
    """Gives its set an address, and the last Namespace of many another one."""

    name = "filler"

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if obj.metadata.name == "owner":
            yield Row(SET.table, {"name": "s", "addresses": ("10.0.0.1",)})
        if obj.metadata.name == "zzz":
            yield SetElement(SET, "addresses", "10.0.0.9")


def test_a_restart_keeps_what_others_add_to_a_set_that_its_owner_fills() -> None:
    world = FakeCluster(Filler)
    for name in ("owner", *(f"n{n}" for n in range(600)), "zzz"):
        world.put(namespace(name))
    world.settle()
    assert world.rows("Address_Set")["s"]["addresses"] == {"10.0.0.1", "10.0.0.9"}
    assert not world.restarted().units


def test_who_edits_a_row_keeps_it() -> None:
    """Two objects want the same row and the same key of a map: the first one counts, also after it has changed its mind."""

    class Rivals(Switches):
        name = "rivals"

        @hookimpl
        def desired_state(self, obj: Object) -> Iterable[Contribution]:
            values = obj.metadata.labels.get("values", "").split("-")
            if values != [""]:
                yield Row(SET.table, {"name": "s", "addresses": (f"10.0.0.{len(values[0])}",)})
                yield from (MapEntries(SET, "external_ids", {"who": value}) for value in values)

    world = FakeCluster(Rivals)

    def found() -> tuple[object, object]:
        row = world.rows("Address_Set")["s"]
        return row["addresses"], row["external_ids"]["who"]  # type: ignore[index, call-overload]

    world.apply(namespace("a", values="x"), namespace("b", values="bbb"))
    assert found() == ({"10.0.0.1"}, "x")
    world.apply(namespace("a", values="yy"))
    assert found() == ({"10.0.0.2"}, "yy")
    world.delete(NAMESPACES, "b")
    world.apply(namespace("a", values="yy-z"))
    world.apply(namespace("a", values="yy"))
    assert found() == ({"10.0.0.2"}, "yy"), "what it wants twice stays when one of the two goes"
