"""The table of failures in docs/architecture.md, section 4: one test for each row that is the controller's, and how a plugin trips."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from copy import copy
from typing import Any

import pytest
import structlog

from ovnloom.core.desired.values import Contribution, Row
from ovnloom.core.engine.failures import MIN_CALLED, TRIPPED_FOR
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.kinds import NAMESPACES, SUBNETS, Namespace
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.core.ovn.committer import CommitStatus, UnitResult
from ovnloom.core.process import log
from ovnloom.sdk.testing import FakeCluster
from tests.core.switches import Critical, Others, Switches, key, made, namespace, switches


@pytest.fixture(autouse=True)
def quiet() -> Iterator[None]:
    """Each failure is logged with its traceback; drawn in colours, thousands of them take minutes."""
    before = structlog.get_config()
    log.configure("critical")
    yield
    structlog.configure(**before)


BUG = ZeroDivisionError("broken")


def annotations(world: FakeCluster, name: str) -> set[str]:
    return set(world.get(NAMESPACES, name).metadata.annotations)


def test_raises_for_an_object_its_last_good_words_stay_and_it_is_tried_again() -> None:
    world, [plugin, _] = made(Switches, Others)
    world.apply(namespace("a"), namespace("b"))
    plugin.fails, plugin.fails_for = BUG, "a".__eq__
    world.apply(namespace("a", color="blue"), namespace("b", color="blue"), namespace("c"))
    assert switches(world) == {"a", "other-a", "b", "other-b", "c", "other-c"}
    [failure] = world.failures  # becomes an Event
    assert (failure.key, failure.plugin, failure.reason) == (key("a"), "switches", "PluginFailed")
    assert failure.message == "plugin switches failed: ZeroDivisionError: broken"
    assert world.engine.breakers.failing()["switches"] == 1  # becomes ovnloom_objects_failing
    world.elapse(10.0)
    assert [f.retry for f in world.failures] == pytest.approx([0.2, 0.4, 0.8, 1.6, 3.2, 6.4])
    plugin.fails = None
    world.elapse(13.0)
    assert world.engine.breakers.failing()["switches"] == 0 and not world._timers


def test_raises_for_an_object_never_rendered_before_and_is_critical_it_is_not_published() -> None:
    world, [_, critical] = made(Switches, Critical)
    world.apply(namespace("before"))
    critical.fails = BUG
    world.apply(namespace("before", color="blue"), namespace("a"))
    assert annotations(world, "before") == {"switches.example/done", "critical.example/done"}
    assert not annotations(world, "a") and "a" in switches(world)
    critical.fails = None
    world.elapse(1.0)
    assert annotations(world, "a") == {"switches.example/done", "critical.example/done"}


def broken(*classes: Any, count: int = 100) -> tuple[FakeCluster, Any]:
    """A plugin that raises for each of many objects."""
    world, [plugin, *_] = made(*classes)
    world.apply(namespace("before"))
    plugin.fails = BUG
    for n in range(count):
        world.put(namespace(f"n{n:03}"))
    world.settle()
    return world, plugin


def test_raises_on_most_objects_it_is_tripped_and_then_probed() -> None:
    world, plugin = broken(Switches, Others)
    calls = plugin.calls
    assert calls == MIN_CALLED  # one before, the rest of them failed
    assert [f.reason for f in world.failures] == ["PluginFailed"] * (MIN_CALLED - 2) + ["PluginTripped"]
    [tripped] = [f for f in world.failures if f.reason == "PluginTripped"]
    assert tripped.key == CLUSTER_KEY and tripped.retry == TRIPPED_FOR
    assert "plugin switches failed on 19 of 20 namespaces (desired_state); it is asked again in 60 s" in tripped.message
    assert tripped.message.endswith("The last was namespaces/n018: ZeroDivisionError: broken")
    assert switches(world) == {"before", "other-before", *(f"other-n{n:03}" for n in range(100))}  # the others' are applied

    world.apply(namespace("before", color="blue"), namespace("late"))
    world.elapse(TRIPPED_FOR - 1)
    assert plugin.calls == calls
    assert {"before", "other-late"} < switches(world)
    world.elapse(1.0)
    assert plugin.calls == calls + 1  # one probe
    assert [f.reason for f in world.failures].count("PluginTripped") == 1  # told once
    plugin.fails = None
    world.elapse(TRIPPED_FOR)
    assert switches(world) == {
        f"{prefix}{name}" for prefix in ("", "other-") for name in ("before", "late", *(f"n{n:03}" for n in range(100)))
    }
    assert not world.engine.breakers.tripped


class Annotated(Switches):
    only_annotated = {NAMESPACES: ["example.com/switch"]}
    fails = BUG


@pytest.mark.parametrize("count", [1, 2 * MIN_CALLED])
@pytest.mark.parametrize("deleted", [False, True])
def test_a_plugin_fails_no_more_when_it_is_asked_about_nothing(count: int, deleted: bool) -> None:
    """The objects are deleted, or lose the annotation. No call can succeed then, and the alert has to end all the same."""
    world, _ = made(Annotated)
    names = [f"n{n:03}" for n in range(count)]

    def annotated(name: str, value: str | None) -> dict[str, Any]:
        return {**namespace(name), "metadata": {"name": name, "annotations": {"example.com/switch": value}}}

    world.apply(*(annotated(name, "yes") for name in names))
    breakers = world.engine.breakers
    assert breakers.failing()["switches"] and bool(breakers.tripped) == (count > MIN_CALLED)
    for name in names:
        if deleted:
            world.delete(NAMESPACES, name)
        else:
            world.apply(annotated(name, None))
    assert not any(breakers.failing().values()) and not breakers.tripped


def test_a_tripped_plugin_that_is_critical_holds_back_what_is_new_and_nothing_else() -> None:
    world, plugin = broken(Critical, Switches)
    assert not any(annotations(world, f"n{n:03}") for n in range(100))
    assert annotations(world, "before") == {"switches.example/done", "critical.example/done"}
    plugin.fails = None
    world.elapse(TRIPPED_FOR)
    assert all(annotations(world, f"n{n:03}") == annotations(world, "before") for n in range(100))


def test_nothing_of_a_plugin_that_is_tripped_at_the_start_is_deleted() -> None:
    world, [plugin, _] = made(Switches, Others)
    for n in range(100):
        world.put(namespace(f"n{n:03}"))
    world.settle()
    plugin.fails = BUG
    again = world.restarted()
    assert again.engine.breakers.tripped and len(switches(again)) == 200
    again.delete(NAMESPACES, "n050")
    assert len(switches(again)) == 198  # nobody would say anything about this one
    plugin.fails = None
    again.elapse(TRIPPED_FOR)
    assert len(switches(again)) == 198


def test_who_was_silent_at_the_start_takes_back_what_it_no_longer_says() -> None:
    world, [plugin, _] = made(Switches, Others)
    world.apply(namespace("a"), namespace("b"))
    plugin.fails = BUG
    again = world.restarted()
    plugin.prefix, plugin.fails = "new-", None
    again.elapse(1.0)
    assert switches(again) == {"new-a", "new-b", "other-a", "other-b"}


def test_some_objects_that_fail_trip_nothing() -> None:
    world, [plugin] = made(Switches)
    for n in range(60):
        world.put(namespace(f"good{n}"))
    world.settle()
    plugin.fails, plugin.fails_for = BUG, lambda name: name.startswith("bad")
    for n in range(59):
        world.put(namespace(f"bad{n}"))
    world.settle()
    world.elapse(300.0)  # tried again and again, they are still the same 59
    assert not world.engine.breakers.tripped
    world.apply(namespace("good60"))
    assert "good60" in switches(world)


def test_a_row_that_the_database_refuses_is_charged_and_the_others_are_committed() -> None:
    world, _ = made(Switches, Others)

    def refuses(units: Any) -> list[UnitResult]:
        good = [unit for unit in units if unit.key != key("a")]
        world.database.commit(op for unit in good for op in unit.ops)
        return [
            UnitResult(
                unit, CommitStatus.COMMITTED if unit in good else CommitStatus.REJECTED, "" if unit in good else "constraint violation"
            )
            for unit in units
        ]

    commit, world.commit = world.commit, refuses  # type: ignore[method-assign]  # the server's answer, at the seam where the world has it
    world.apply(namespace("a"), namespace("b"))
    assert switches(world) == {"b", "other-b"}
    assert annotations(world, "b") and not annotations(world, "a")
    [failure] = world.failures
    assert failure.key == key("a") and "the northbound database refused it: constraint violation" in failure.message
    world.commit = commit  # type: ignore[method-assign]
    world.elapse(1.0)
    assert switches(world) == {"a", "other-a", "b", "other-b"} and annotations(world, "a")


class Validating(Switches):
    """Its own ``validate`` is what fails."""

    name = "validating"

    @hookimpl
    def validate(self, obj: Object) -> Iterable[str]:
        if self.fails:
            raise ZeroDivisionError
        return ()

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, Namespace):
            yield Row("Logical_Switch", {"name": obj.metadata.name})


class Requiring(Switches):
    name, prefix, requires = "requiring", "requiring-", ("validating",)


class CriticalRequiring(Requiring):
    critical = True


def test_who_cannot_validate_is_left_out_with_those_that_require_it() -> None:
    world, plugin = broken(Validating, Others, Requiring)
    new = [f"n{n:03}" for n in range(100)]
    assert switches(world) == {"before", "other-before", "requiring-before", *(f"other-{name}" for name in new)}
    assert all(annotations(world, name) == {"others.example/done"} for name in new), "nobody else waits"
    world.apply(namespace("before", color="blue"))
    assert {"before", "requiring-before"} < switches(world), "their last good state stays"
    plugin.fails = None
    world.elapse(TRIPPED_FOR)
    assert len(switches(world)) == 303


class Narrowing(Validating):
    @hookimpl
    def address_candidates(self, obj: Object) -> None:
        return None


class CriticalValidating(Validating):
    critical = True


@pytest.mark.parametrize("classes", [(CriticalValidating, Others), (Narrowing, Others), (Validating, Others, CriticalRequiring)])
def test_what_cannot_do_without_who_cannot_validate_keeps_its_last_good_state(classes: tuple[type[Switches], ...]) -> None:
    world, plugin = broken(*classes)
    assert {name.removeprefix("other-").removeprefix("requiring-") for name in switches(world)} == {"before"}
    assert not any(annotations(world, f"n{n:03}") for n in range(100))
    assert [calls.hook for calls in world.engine.breakers.tripped] == ["validate"]
    plugin.fails = None
    world.elapse(TRIPPED_FOR)
    assert len(switches(world)) == 101 * len(classes)


def test_what_was_invalid_stays_so_while_nobody_can_say_that_it_is_right() -> None:
    class Strict(Validating):
        @hookimpl
        def validate(self, obj: Object) -> Iterable[str]:
            if self.fails:
                raise copy(self.fails)
            return ["metadata.labels: wrong"] if obj.metadata.labels.get("wrong") else []

    world, [plugin, _] = made(Strict, Others)
    world.apply(namespace("a", wrong="yes"))
    plugin.fails = BUG
    world.apply(namespace("a", wrong="still"))
    assert not switches(world)


class Saying(Switches):
    """Fails at the hook ``status``."""

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [SUBNETS]

    @hookimpl
    def status(self, obj: Object) -> None:
        if self.fails:
            self.calls += 1
            raise copy(self.fails)


def test_the_hook_status_is_tripped_too() -> None:
    world, [plugin] = made(Saying)
    subnets = [{"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": f"s{n:03}"}, "spec": {}} for n in range(100)]
    plugin.fails, plugin.calls = BUG, 0
    for one in subnets:
        world.put(one)
    world.settle()
    assert plugin.calls == MIN_CALLED
    [failure] = [failure for failure in world.failures if failure.reason != "PluginFailed"]
    assert failure.reason == "PluginTripped" and "subnets.kubeovn.io (status)" in failure.message
    world.elapse(TRIPPED_FOR + 1.0)
    assert plugin.calls == MIN_CALLED + 1  # one was asked
