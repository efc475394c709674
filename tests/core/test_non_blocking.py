"""An error that does not block: it is reported and refused, and the last valid spec goes on following other objects."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from ovnloom.sdk import (
    NODES,
    Contribution,
    Fields,
    Kind,
    Object,
    Plugin,
    Row,
    View,
    hookimpl,
    keep_valid_spec,
    key_of,
    last_valid_spec,
    non_blocking,
)
from ovnloom.sdk.names import APPLIED_SPEC
from ovnloom.sdk.testing import FakeCluster, cluster_with, node


class Spec(Fields):
    size: int = 0


class Counter(Object):
    spec: Spec = Spec()


COUNTERS = Kind("example.com", "v1", "counters", "Counter", Counter, namespaced=False, invalid_reason="BadSize")


class Counting(Plugin):
    @hookimpl
    def resource_kinds(self) -> list[Kind[Any]]:
        return [NODES, COUNTERS]

    @hookimpl
    def validate(self, obj: Object) -> Iterator[str]:
        if isinstance(obj, Counter) and obj.spec.size < 0:
            yield non_blocking("spec.size: is negative")

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterator[Contribution]:
        if isinstance(obj, Counter) and (spec := obj.spec if obj.spec.size >= 0 else last_valid_spec(obj, Spec)):
            yield keep_valid_spec(key_of(COUNTERS, obj), spec)
            yield Row("Address_Set", {"name": "count", "addresses": (f"10.0.{spec.size}.{len(list(view.list(NODES)))}",)})


def counter(size: int) -> dict[str, Any]:
    return {"apiVersion": "example.com/v1", "kind": "Counter", "metadata": {"name": "c"}, "spec": {"size": size}}


def counted(cluster: FakeCluster) -> object:
    return cluster.rows("Address_Set")["count"]["addresses"]


@pytest.fixture
def cluster() -> FakeCluster:
    made = cluster_with(Counting)
    made.apply(counter(7))
    return made


def test_it_is_reported_and_refused(cluster: FakeCluster) -> None:
    assert cluster.review(counter(-1)).refused == ["counting: spec.size: is negative"]
    cluster.apply(counter(-1))
    assert (cluster.failures[-1].reason, cluster.failures[-1].message) == ("BadSize", "spec.size: is negative")


def test_the_last_valid_spec_follows_other_objects(cluster: FakeCluster) -> None:
    cluster.apply(counter(-1))
    cluster = cluster.restarted()
    cluster.apply(node("another"))
    assert counted(cluster) == {"10.0.7.2"}


def test_without_a_last_valid_spec_what_exists_stays(cluster: FakeCluster) -> None:
    cluster.apply(counter(-1))
    del cluster.get(COUNTERS, "c").metadata.annotations[APPLIED_SPEC]  # while no controller runs
    assert counted(cluster.restarted()) == {"10.0.7.1"}
