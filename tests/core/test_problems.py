"""What core makes of a ``Problem``: the Event, the condition, and the webhook's answer."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

import pytest

from ovnloom.core.process.admission import review_change
from ovnloom.sdk import NODES, Invalid, Kind, Level, Object, Plugin, Problem, Row, Status, View, condition, hookimpl
from ovnloom.sdk.testing import FakeCluster, node


class SiteStatus(Status):
    ready: bool = False


class Site(Object):
    status: SiteStatus = SiteStatus()


SITES = Kind("example.com", "v1", "sites", "Site", Site, namespaced=False, ready_reason="Fine")
SITE = {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": "a"}}


@pytest.mark.parametrize(
    ("level", "raised", "ready_reason", "has_event", "refused"),
    [
        (Level.WARNING, False, "Fine", True, False),
        *((Level.WAITING, raised, "Why", False, False) for raised in (False, True)),
        *((Level.MISSING, raised, "Why", True, False) for raised in (False, True)),
        *((Level.ERROR, raised, "Why", True, True) for raised in (False, True)),
    ],
)
def test_each_level(level: Level, raised: bool, ready_reason: str, has_event: bool, refused: bool) -> None:
    class Checks(Plugin):
        @hookimpl
        def resource_kinds(self) -> list[Kind[Site]]:
            return [SITES]

        @hookimpl
        def validate(self) -> Iterable[str]:
            if raised:
                raise Invalid(Problem("what", level, "Why"))
            yield Problem("what", level, "Why")

    cluster = FakeCluster(Checks)
    cluster.apply(SITE)
    site = cluster.get(SITES, "a")
    assert [(one["reason"], one["message"]) for one in site.status.conditions] == [(ready_reason, "what")]
    assert {(failure.reason, failure.message) for failure in cluster.failures} == ({("Why", "what")} if has_event else set())
    assert bool(review_change(SITES, site, None, cluster.engine.plugins, View(cluster.caches)).refused) == refused


def test_a_status_follows_what_only_it_has_read() -> None:
    class Counts(Plugin):
        @hookimpl
        def resource_kinds(self) -> list[object]:
            return [SITES, NODES]

        @hookimpl
        def status(self, view: View) -> dict[str, object]:
            return {"conditions": [condition("Ready", True, "Counted", str(len([*view.list(NODES)])))]}

    cluster = FakeCluster(Counts)
    cluster.apply(SITE)
    cluster.apply(node())
    assert cluster.get(SITES, "a").status.conditions[0]["message"] == "1"


@pytest.mark.parametrize("ready_reason", ["Applied", ""])
@pytest.mark.parametrize(("level", "expected"), [(Level.WARNING, ("True", "Applied", "what")), (Level.WAITING, ("False", "Why", "what"))])
def test_a_problem_in_the_status(ready_reason: str, level: Level, expected: tuple[str, str, str]) -> None:
    class Reports(Plugin):
        @hookimpl
        def resource_kinds(self) -> list[Kind[Site]]:
            return [replace(SITES, ready_reason=ready_reason)]

        @hookimpl
        def status(self) -> dict[str, object]:
            return {"conditions": [Problem("what", level, "Why"), Problem("")]}

    cluster = FakeCluster(Reports)
    cluster.apply(SITE)
    assert [(one["status"], one["reason"], one["message"]) for one in cluster.get(SITES, "a").status.conditions] == [expected]


def test_a_status_that_fails_is_retried_and_makes_nothing_ready() -> None:
    answers: list[Problem | None] = [Problem("no Pod", Level.WAITING, "NoPod")]

    class Fails(Plugin):
        @hookimpl
        def resource_kinds(self) -> list[Kind[Site]]:
            return [replace(SITES, ready_reason="Applied")]

        @hookimpl
        def status(self) -> dict[str, object]:
            assert answers[-1] is not None
            return {"conditions": [answers[-1]]}

    cluster = FakeCluster(Fails)
    cluster.apply(SITE)
    answers.append(None)
    cluster.apply({**SITE, "metadata": {**SITE["metadata"], "labels": {"changed": "yes"}}})
    assert cluster.get(SITES, "a").status.conditions[0]["reason"] == "NoPod"
    assert cluster.failures[-1].reason == "PluginFailed"
    answers.append(Problem(""))
    cluster.elapse(60)
    assert cluster.get(SITES, "a").status.conditions[0]["status"] == "True"


def test_the_field_ready_is_false_if_another_object_owns_a_row() -> None:
    class Claims(Plugin):
        @hookimpl
        def resource_kinds(self) -> list[Kind[Site]]:
            return [SITES]

        @hookimpl
        def desired_state(self, obj: Site) -> Iterable[Row]:
            yield Row("Address_Set", {"name": "shared", "external_ids": {"site": obj.metadata.name}})

        @hookimpl
        def status(self) -> dict[str, object]:
            return {"ready": True}

    cluster = FakeCluster(Claims)
    cluster.apply(SITE)
    cluster.apply({**SITE, "metadata": {"name": "b"}})
    assert [cluster.get(SITES, name).status.ready for name in "ab"] == [True, False]
