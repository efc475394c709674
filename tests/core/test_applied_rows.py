"""``view.applied_rows``: a plugin learns what another object has in force, whatever its ``spec`` says now."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from ovnloom.core.kube.kinds import NODES, PODS, SUBNETS
from ovnloom.core.kube.resource import Key
from ovnloom.sdk import Fields, Kind, Object, Plugin, Row, RowKey, Status, View, hookimpl, key_of, net
from ovnloom.sdk.testing import FakeCluster, cluster_with, pod
from tests.copies import default_cluster

ROUTES = "Logical_Router_Static_Route"
ROUTER = RowKey("Logical_Router", "ovn-cluster")
FIRST, SECOND = "198.51.100.0/24", "203.0.113.0/24"


class RouteSpec(Fields):
    block: str = ""
    next_hop: str = ""


class Route(Object):
    spec: RouteSpec = RouteSpec()


class WatchStatus(Status):
    seen: str = ""


class Watch(Object):
    status: WatchStatus = WatchStatus()


ROUTE = Kind("example.com", "v1", "routes", "Route", Route, namespaced=False)
WATCH = Kind("example.com", "v1", "watches", "Watch", Watch, namespaced=False)


def blocks_of(name: str, view: View) -> list[str]:
    return [str(row.columns["ip_prefix"]) for row in view.applied_rows(Key(ROUTE.resource, "", name), ROUTES)]


class Routes(Plugin):
    """A block belongs to the Route that has it first. A Watch shows the block of the Route of its name, by its hook ``status`` alone."""

    @hookimpl
    def resource_kinds(self) -> list[Kind[Any]]:
        return [ROUTE, WATCH]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterator[str]:
        if not isinstance(obj, Route):
            return
        if not net.is_address(obj.spec.next_hop):
            yield "spec.nextHop is no address"
        for other in view.list(ROUTE):
            if other.metadata.name != obj.metadata.name and obj.spec.block in blocks_of(other.metadata.name, view):
                yield f"spec.block: {other.metadata.name} has it"

    @hookimpl
    def desired_state(self, obj: Object) -> Iterator[Row]:
        if isinstance(obj, Route):
            columns = {"ip_prefix": obj.spec.block, "nexthop": obj.spec.next_hop, "policy": "dst-ip"}
            yield Row(ROUTES, columns, parent=ROUTER.column("static_routes"))

    @hookimpl
    def status(self, obj: Object, view: View) -> dict[str, object] | None:
        return {"seen": ",".join(blocks_of(obj.metadata.name, view))} if isinstance(obj, Watch) else None


def route(name: str, block: str, next_hop: str) -> dict[str, object]:
    return {"apiVersion": "example.com/v1", "kind": "Route", "metadata": {"name": name}, "spec": {"block": block, "nextHop": next_hop}}


def watch(name: str) -> dict[str, object]:
    return {"apiVersion": "example.com/v1", "kind": "Watch", "metadata": {"name": name}}


def in_ovn(cluster: FakeCluster) -> list[tuple[str, str]]:
    return sorted((row["ip_prefix"], row["nexthop"]) for row in cluster.rows(ROUTES, Routes).values())


def applied(cluster: FakeCluster, key: Key, table: str) -> list[Row]:
    return list(cluster.engine.rendering.view().applied_rows(key, table))


@pytest.mark.parametrize("restart", ["never", "after the edit", "during the edit"])
@pytest.mark.parametrize(("holder", "rival"), [("a", "b"), ("b", "a")])
@pytest.mark.parametrize("end", ["mended", "deleted"])
def test_a_block_stays_with_an_object_whose_edit_is_refused(restart: str, holder: str, rival: str, end: str) -> None:
    cluster = cluster_with(Routes)
    cluster.apply(route(holder, FIRST, "10.16.0.8"), route(rival, "192.0.2.128/25", "none"), watch(holder))
    cluster.put(route(holder, SECOND, "none"))
    if restart != "during the edit":
        cluster.settle()
    cluster.put(route(rival, FIRST, "10.16.0.9"))
    cluster = cluster if restart == "never" else cluster.restarted()
    cluster.settle()
    assert in_ovn(cluster) == [(FIRST, "10.16.0.8")]
    assert cluster.engine.errors[Key(ROUTE.resource, "", rival)] == [f"spec.block: {holder} has it"]
    assert cluster.get(WATCH, holder).status.seen == FIRST

    if end == "mended":
        cluster.apply(route(holder, SECOND, "10.16.0.8"))
    else:
        cluster.delete(ROUTE, holder)
    assert in_ovn(cluster) == [(FIRST, "10.16.0.9"), *([(SECOND, "10.16.0.8")] if end == "mended" else [])]
    assert cluster.get(WATCH, holder).status.seen == (SECOND if end == "mended" else "")


@pytest.mark.parametrize(("holder", "rival"), [("a", "b"), ("b", "a")])
def test_a_block_that_was_given_up_while_no_controller_ran_is_free(holder: str, rival: str) -> None:
    cluster = cluster_with(Routes)
    cluster.apply(route(holder, FIRST, "10.16.0.8"))
    cluster.put(route(holder, SECOND, "10.16.0.8"))
    cluster.put(route(rival, FIRST, "10.16.0.9"))
    assert in_ovn(cluster.restarted()) == [(FIRST, "10.16.0.9"), (SECOND, "10.16.0.8")]


def test_a_row_of_another_plugin_counts_when_that_gives_it_up() -> None:
    class Rival(Plugin):
        @hookimpl
        def resource_kinds(self) -> list[Kind[Any]]:
            return [PODS]

        @hookimpl
        def desired_state(self) -> Iterator[Row]:
            yield Row(ROUTES, {"ip_prefix": FIRST, "nexthop": "10.16.0.8"}, parent=ROUTER.column("static_routes"))

    cluster = cluster_with(Routes, Rival)
    cluster.apply(pod("web"))
    cluster.apply(route("a", FIRST, "10.16.0.8"), watch("a"))
    assert cluster.get(WATCH, "a").status.seen == ""
    cluster.delete(PODS, "web", "default")
    assert cluster.get(WATCH, "a").status.seen == FIRST


def test_rows_look_the_same_after_a_restart() -> None:
    """Then they come from the database. These have a parent, optional columns and maps."""
    policy: dict[str, Any] = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "p", "namespace": "shop"}}
    key, cluster = Key("networkpolicies.networking.k8s.io", "shop", "p"), default_cluster()
    cluster.apply({**policy, "spec": {"podSelector": {}, "ingress": [{"ports": [{"port": 80}]}]}})
    before = applied(cluster, key, "ACL")
    assert any("80" in str(row.columns["match"]) for row in before)
    cluster.apply({**policy, "spec": {"podSelector": {}, "ingress": [{"ports": [{"port": 81}] * 20_001}]}})
    assert key in cluster.engine.errors
    assert applied(cluster, key, "ACL") == applied(cluster.restarted(), key, "ACL") == before


@pytest.mark.parametrize(
    ("kind", "namespace", "name", "port"),
    [(PODS, "default", "web", "web.default"), (NODES, "", "n1", "node-n1"), (SUBNETS, "", "join", "join-ovn-cluster")],
)
def test_kinds_of_core(kind: Kind[Any], namespace: str, name: str, port: str) -> None:
    cluster = default_cluster()
    cluster.apply(pod("web"))
    assert port in [row.key.key for row in applied(cluster, key_of(kind, cluster.get(kind, name, namespace)), "Logical_Switch_Port")]


def test_a_misspelt_table_is_named() -> None:
    with pytest.raises(LookupError, match="no table 'PortGroup'"):
        applied(default_cluster(), Key(NODES.resource, "", "n1"), "PortGroup")
