"""The engine: isolation of plugins, order, drift, adoption, deletion."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from ovnloom.core.base.errors import Invalid
from ovnloom.core.desired.values import Annotations, Contribution, Row, SetElement
from ovnloom.core.engine.batch import Batch, Repair
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.kinds import NAMESPACES, Namespace
from ovnloom.core.kube.names import VENDOR
from ovnloom.core.kube.resource import Key, Object
from ovnloom.core.ovn.committer import CommitStatus, UnitResult
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.ops import Delete, Insert, Update
from ovnloom.sdk.testing import FakeCluster
from tests.core.switches import Critical, Others, Switches, made, namespace


def test_a_failing_plugin_leaves_the_others_alone() -> None:
    world, [switches, _others] = made(Switches, Others)
    switches.fails = ZeroDivisionError("broken")
    world.apply(namespace("a"))
    assert set(world.rows("Logical_Switch")) == {"other-a"}
    [failure] = [f for f in world.failures if f.reason == "PluginFailed"]
    assert "plugin switches failed: ZeroDivisionError: broken" in failure.message
    assert failure.retry is not None


def test_a_failing_plugin_keeps_its_last_good_words() -> None:
    world, [switches, _] = made(Switches, Others)
    world.apply(namespace("a"))
    switches.fails = ZeroDivisionError("broken")
    world.apply(namespace("a", color="blue"))
    assert set(world.rows("Logical_Switch")) == {"a", "other-a"}
    again = FakeCluster(*world.plugins.plugins)  # a restart while it fails deletes nothing either
    again.database = world.database
    again.caches["namespaces"].upsert(world.get(NAMESPACES, "a"))
    again.engine.mark_all()
    again.settle()
    assert set(again.rows("Logical_Switch")) == {"a", "other-a"}


def test_without_a_critical_plugin_nothing_is_published() -> None:
    world, [_, critical] = made(Switches, Critical)
    critical.fails = ZeroDivisionError("broken")
    world.apply(namespace("a"))
    assert not world.get(NAMESPACES, "a").metadata.annotations
    critical.fails = None
    world.engine.retry(Key("namespaces", "", "a"))
    world.settle()
    assert set(world.get(NAMESPACES, "a").metadata.annotations) == {"switches.example/done", "critical.example/done"}


def test_retries_wait_longer_and_longer() -> None:
    world, [switches] = made(Switches)
    switches.fails = ZeroDivisionError("broken")
    world.apply(namespace("a"))
    for _ in range(3):
        world.engine.retry(Key("namespaces", "", "a"))
        world.settle()
    delays = [f.retry for f in world.failures]
    assert delays == [0.2, 0.4, 0.8, 1.6]


def test_invalid_is_for_the_author_and_is_not_retried() -> None:
    world, [switches] = made(Switches)
    switches.fails = Invalid("metadata.labels: too blue", reason="TooBlue")
    world.apply(namespace("a"))
    [failure] = world.failures
    assert (failure.reason, failure.message, failure.retry) == ("TooBlue", "metadata.labels: too blue", None)


def test_two_owners_of_a_row_the_older_stays() -> None:
    class Rival(Switches):
        name = "rival"

        @hookimpl
        def desired_state(self, obj: Object) -> Iterable[Contribution]:
            if isinstance(obj, Namespace):
                yield Row("Logical_Switch", {"name": obj.metadata.name, "other_config": {"mcast_snoop": "true"}})

    world, _ = made(Switches, Rival)
    world.apply(namespace("a"))
    [row] = world.rows("Logical_Switch").values()
    assert row["other_config"] == {}
    assert row["external_ids"]["ovnloom"].startswith("switches/")
    [failure] = world.failures
    assert "Logical_Switch/a" in failure.message and "switches" in failure.message and "rival" in failure.message


def test_drift_is_repaired_and_foreign_rows_are_left_alone() -> None:
    world, _ = made(Switches)
    world.apply(namespace("a"))
    uuid = world.database.replica.by_key(RowKey("Logical_Switch", "a"))
    assert uuid
    world.external_write(Update("Logical_Switch", uuid, {"external_ids": {"vendor": VENDOR}, "other_config": {"x": "y"}}))
    world.external_write(Insert("Logical_Switch", "00000000-0000-0000-0000-00000000000f", {"name": "foreign"}))
    world.settle()
    assert world.repairs == [Repair(Key("namespaces", "", "a"), "switches", RowKey("Logical_Switch", "a"))]
    assert world.rows("Logical_Switch")["a"]["other_config"] == {}
    assert "ovnloom" in world.rows("Logical_Switch")["a"]["external_ids"]
    world.external_write(Delete("Logical_Switch", uuid))
    world.settle()
    assert set(world.rows("Logical_Switch")) == {"a", "foreign"} and len(world.repairs) == 2
    world.delete(NAMESPACES, "a")
    assert set(world.rows("Logical_Switch")) == {"foreign"}


def test_a_row_that_lost_its_name_or_its_labels_is_repaired_in_place() -> None:
    world, _ = made(Switches)
    world.apply(namespace("a"))
    [row] = world.rows("Logical_Switch").values()
    for change in ({"name": "b"}, {"external_ids": {}}, {"name": "c", "external_ids": {}}):
        world.external_write(Update("Logical_Switch", row.uuid, change))
        world.settle()
        assert set(world.rows("Logical_Switch")) == {"a"}
        assert world.rows("Logical_Switch")["a"].uuid == row.uuid
        assert "ovnloom" in world.rows("Logical_Switch")["a"]["external_ids"]
    assert len(world.repairs) == 3 and not world.failures


def test_our_own_changes_are_no_drift() -> None:
    world, _ = made(Switches, Others)
    for color in ("red", "blue"):
        world.apply(*(namespace(name, color=color) for name in "abc"))
    world.delete(NAMESPACES, "a")
    world.restarted()
    assert world.repairs == []


def test_what_kube_ovn_left_is_adopted_in_place() -> None:
    world, _ = made(Switches)
    uuid = "00000000-0000-0000-0000-00000000000a"
    world.database.commit([Insert("Logical_Switch", uuid, {"name": "a", "external_ids": {"vendor": VENDOR}})])
    world.apply(namespace("a"))
    [row] = world.rows("Logical_Switch").values()
    assert row.uuid == uuid
    assert row["external_ids"]["ovnloom"].startswith("switches/")


def test_a_foreign_row_of_the_same_name_is_not_taken() -> None:
    world, _ = made(Switches)
    uuid = "00000000-0000-0000-0000-00000000000a"
    world.database.commit([Insert("Logical_Switch", uuid, {"name": "a"})])
    world.apply(namespace("a"))
    [failure] = world.failures
    assert failure.reason == "ForeignRow" and "belongs to somebody else" in failure.message
    assert world.rows("Logical_Switch")["a"]["external_ids"] == {}
    # nor is anything said that would be true only with our row, until there is room for it
    world.apply(namespace("a", color="blue"))
    assert not world.get(NAMESPACES, "a").metadata.annotations
    world.external_write(Delete("Logical_Switch", uuid))
    world.settle()
    assert "ovnloom" in world.rows("Logical_Switch")["a"]["external_ids"]
    assert world.get(NAMESPACES, "a").metadata.annotations and not world.repairs


def test_who_waits_for_somebody_elses_row_may_go_or_do_without() -> None:
    world, [plugin] = made(Switches)
    world.database.commit([Insert("Logical_Switch", f"00000000-0000-0000-0000-00000000000{name}", {"name": name}) for name in "ab"])
    world.apply(namespace("a"), namespace("b"))
    plugin.prefix = "other-"
    world.apply(namespace("a", color="blue"))
    assert world.get(NAMESPACES, "a").metadata.annotations
    world.delete(NAMESPACES, "b")
    assert set(world.rows("Logical_Switch")) == {"a", "b", "other-a"} and not world.engine.pending_rows._uncommitted


def test_nothing_is_deleted_before_the_first_full_pass() -> None:
    world, _ = made(Switches)
    names = [f"n{i}" for i in range(40)]
    for name in names:
        world.put(namespace(name))
    world.settle()
    again = FakeCluster(*world.plugins.plugins)
    again.database = world.database
    for obj in world.caches["namespaces"].all()[1:]:
        again.caches["namespaces"].upsert(obj)
    again.engine.mark_all()
    while not again.engine.full_pass_done:
        batch = again.engine.step(again.database.replica, limit=3)
        assert batch.units == [] or again.engine.full_pass_done
        again.engine.done(batch, again.commit(batch.units))
    assert len(again.rows("Logical_Switch")) == 39


def test_rows_of_a_disabled_plugin_go() -> None:
    world, [switches, _] = made(Switches, Others)
    world.apply(namespace("a"))
    assert set(world.restarted(switches).rows("Logical_Switch")) == {"a"}


def test_rows_of_a_plugin_that_is_not_installed_stay() -> None:
    world, [switches, _] = made(Switches, Others)
    world.apply(namespace("a"))
    again = world.restarted(switches, installed=())
    assert set(again.rows("Logical_Switch")) == {"a", "other-a"}
    [failure] = again.failures
    assert failure.key == CLUSTER_KEY
    assert "1 rows in the northbound database belong to plugin others, which is not installed" in failure.message
    assert set(again.restarted(switches, installed=["others"]).rows("Logical_Switch")) == {"a"}


def test_a_plugin_comes_and_goes_with_the_configuration() -> None:
    world, [switches, _] = made(Switches, Others)
    world.apply(namespace("a"), namespace("b"))
    without = world.restarted(switches)
    assert set(without.rows("Logical_Switch")) == {"a", "b"}
    both = without.restarted(Switches, Others)
    assert set(both.rows("Logical_Switch")) == {"a", "b", "other-a", "other-b"}


def test_members_wait_for_what_they_refer_to() -> None:
    class Groups(Switches):
        name = "groups"

        @hookimpl
        def desired_state(self, obj: Object) -> Iterable[Contribution]:
            if isinstance(obj, Namespace) and obj.metadata.labels.get("group"):
                yield Row("Port_Group", {"name": "g"})
            elif isinstance(obj, Namespace):
                yield Annotations(Key("namespaces", "", obj.metadata.name), {"groups.example/done": "yes"})
                yield SetElement(RowKey("Load_Balancer_Group", "lbs"), "load_balancer", RowKey("Load_Balancer", obj.metadata.name))

    world, _ = made(Groups)
    world.apply(namespace("a"))
    # the group it wants to be a member of does not exist: nothing is committed, so nothing is published
    assert world.database.transactions == 0
    assert not world.get(NAMESPACES, "a").metadata.annotations


@pytest.mark.parametrize("outcome", [CommitStatus.REJECTED, CommitStatus.AGAIN])
def test_what_is_not_committed_is_not_published(outcome: CommitStatus) -> None:
    world, _ = made(Switches, Others)
    answers = iter([outcome])
    commit = world.commit

    def once(units: Any) -> list[UnitResult]:
        if (answer := next(answers, None)) is None:
            return commit(units)
        return [UnitResult(unit, answer, "because") for unit in units]

    world.commit = once  # type: ignore[method-assign]  # the server's answer, at the seam where the world has it
    world.put(namespace("a"))
    world.step()
    assert not world.get(NAMESPACES, "a").metadata.annotations
    if outcome is CommitStatus.REJECTED:
        assert "because" in world.failures[0].message
        world.engine.retry(Key("namespaces", "", "a"))
    world.settle()
    assert set(world.rows("Logical_Switch")) == {"a", "other-a"}
    assert world.get(NAMESPACES, "a").metadata.annotations


def test_what_was_said_of_one_object_is_not_published_on_the_next_of_its_name() -> None:
    """It went and came again while a batch was under way: nobody has rendered its end."""
    world, _ = made(Switches)
    world.apply(namespace("a"))
    before = world.get(NAMESPACES, "a").metadata.uid
    world.remove(NAMESPACES, "a")
    world.put(namespace("a"))
    after = world.get(NAMESPACES, "a").metadata.uid
    assert after != before and world.engine.done(Batch(), [])[0] == []
    world.settle()
    assert world.get(NAMESPACES, "a").metadata.annotations == {"switches.example/done": "yes"}
    assert world.rows("Logical_Switch")["a"]["external_ids"] == {"vendor": VENDOR, "ovnloom": f"switches/{after}"}


def test_a_row_that_is_refused_again_and_again_is_tried_less_and_less_often() -> None:
    world, _ = made(Switches)
    world.put(namespace("a"))
    waits = []
    for _ in range(4):
        batch = world.engine.step(world.database.replica)
        _, failures = world.engine.done(batch, [UnitResult(unit, CommitStatus.REJECTED, "no") for unit in batch.units])
        waits += [failure.retry for failure in failures]
        world.engine.retry(Key("namespaces", "", "a"))
    assert waits == [0.2, 0.4, 0.8, 1.6]


def test_a_column_with_room_for_one_element_has_the_first_one() -> None:
    """As the group of chassis of a router port, which has at most one."""
    port = RowKey("Logical_Router_Port", "p")

    class Groups(Switches):
        name = "groups"

        @hookimpl
        def desired_state(self, obj: Object) -> Iterable[Contribution]:
            group = obj.metadata.labels.get("group")
            if obj.metadata.name == "router":
                yield Row("Logical_Router", {"name": "r"})
                yield Row("Logical_Router_Port", {"name": "p"}, RowKey("Logical_Router", "r").column("ports"))
            elif group:
                yield Row("HA_Chassis_Group", {"name": group})
                yield SetElement(port, "ha_chassis_group", RowKey("HA_Chassis_Group", group))

    def held() -> list[object]:
        groups = {row.uuid: row["name"] for row in world.rows("HA_Chassis_Group").values()}
        return [groups[uuid] for uuid in world.rows("Logical_Router_Port")["p"]["ha_chassis_group"]]

    world, _ = made(Groups)
    world.apply(namespace("router"), namespace("a", group="red"))
    assert held() == ["red"]
    world.apply(namespace("a", group="blue"))  # in place of the other, which is full
    assert held() == ["blue"]
    world.apply(namespace("b", group="green"))
    assert held() == ["blue"]
    assert world.restarted().database.transactions == world.database.transactions
    world.apply(namespace("a", group=""))
    assert held() == ["green"]
    world.delete(NAMESPACES, "b")
    assert held() == []
