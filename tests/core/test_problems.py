"""What core makes of a ``Problem``: the Event, the condition, and the webhook's answer."""

from __future__ import annotations

from collections.abc import Iterable

import pytest

from ovnloom.core.process.admission import review_change
from ovnloom.sdk import NODES, Invalid, Kind, Level, Object, Plugin, Problem, Status, View, condition, hookimpl
from ovnloom.sdk.testing import FakeCluster, node


class Site(Object):
    status: Status = Status()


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
