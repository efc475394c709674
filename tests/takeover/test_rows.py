"""The controller takes over a recorded cluster of Kube-OVN."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from uuid import uuid4

import pytest

from ovnloom.core.engine.inherited import ROWS_LEFT
from ovnloom.core.ovn.ops import Insert, Mutate, Ref
from ovnloom.core.ovn.replica import Replica
from ovnloom.sdk import IPS, PODS, SUBNETS
from ovnloom.sdk.testing import Database, FakeCluster
from tests.copies import built_once
from tests.takeover.recording import Json, cluster_of, northbound, objects

PORTS = "Logical_Switch_Port"


def taken_over(manifests: list[Json] | None = None, database: Database | None = None) -> FakeCluster:
    cluster = cluster_of(objects() if manifests is None else manifests, database or northbound())
    cluster.settle()
    return cluster


@built_once
def as_recorded() -> FakeCluster:
    return taken_over()


@pytest.fixture(scope="module")
def cluster() -> FakeCluster:
    return as_recorded()


def inherited(cluster: FakeCluster) -> set[str]:
    replica = cluster.database.replica
    return {str(row.key) for table in replica.tables for row in replica.table(table).values() if row.is_inherited}


def contents(replica: Replica) -> list[tuple[str, Mapping[str, Any]]]:
    """All rows, without UUIDs, the MACs of router ports and the uids of owners."""
    rows = []
    for table in set(replica.tables) - {"NB_Global"}:
        for row in replica.table(table).values():
            columns: dict[str, Any] = {name: value for name, value in row.columns.items() if name != "mac"}
            for name in columns:
                if other := row.schema.columns[name].references:
                    columns[name] = {replica.key_of(other, uuid) for uuid in row[name]}
            if ids := columns.get("external_ids"):
                columns["external_ids"] = {**ids, "ovnloom": ids.get("ovnloom", "").partition("/")[0]}
            rows.append((str(row.key), columns))
    return sorted(rows, key=lambda row: row[0])


def named(manifests: list[Json], kind: str, name: str) -> Json:
    return next(manifest for manifest in manifests if (manifest["kind"], manifest["metadata"]["name"]) == (kind, name))


def test_one_transaction_makes_it_a_database_that_was_always_ours(cluster: FakeCluster) -> None:
    assert cluster.database.transactions == 1
    assert contents(cluster.database.replica) == contents(taken_over(database=Database()).database.replica)


def test_it_is_one_transaction_however_small_the_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ovnloom.core.engine.render.MAX_CHANGES_PER_STEP", 20)
    cluster = taken_over()
    assert cluster.database.transactions == 1 and not inherited(cluster)


def test_ports_keep_their_identity(cluster: FakeCluster) -> None:
    before, after = northbound().replica, cluster.database.replica
    for table, column in ((PORTS, "addresses"), ("Logical_Router_Port", "mac"), ("Logical_Router_Port", "networks")):
        kept = [row for row in before.table(table).values() if row.key and after.by_key(row.key)]
        assert [after.table(table)[row.uuid][column] for row in kept] == [row[column] for row in kept]
    running = [pod for pod in objects() if pod["kind"] == "Pod" and pod["status"]["phase"] == "Running"]
    running = [pod for pod in running if not pod["spec"].get("hostNetwork")]
    assert {f"{pod['metadata']['name']}.{pod['metadata']['namespace']}" for pod in running} <= cluster.rows(PORTS).keys()
    patches = [write.body["metadata"] for write in cluster.writes if write.key.resource == PODS.resource]
    assert all(patch.keys() == {"annotations"} for patch in patches), "such a patch only adds annotations"


def test_a_restart_writes_nothing(cluster: FakeCluster) -> None:
    again = cluster.restarted()
    assert not again.units and not again.writes


def test_what_kube_ovn_wrote_on_objects_causes_no_warnings(cluster: FakeCluster) -> None:
    assert not [failure for failure in cluster.failures if "annotation" in failure.message or failure.reason == ROWS_LEFT]


def test_everything_can_be_deleted() -> None:
    cluster = as_recorded()
    assert not [ip.metadata.name for ip in cluster.caches[IPS.resource].all() if ip.metadata.finalizers]
    for cache in reversed(cluster.caches.values()):
        if (cache.kind.crd and cache.kind.resource != IPS.resource) or cache.kind.kind in ("Pod", "StatefulSet", "ConfigMap"):
            for obj in cache.all():
                cluster.remove(cache.kind, obj.metadata.name, obj.metadata.namespace)
    cluster.settle()
    cluster.elapse(600)
    left = {subnet.metadata.name for subnet in cluster.caches[SUBNETS.resource].all()}
    assert left <= {"join", "ovn-default", "external"}, "only those of the default Vpc's own ports"


def test_rows_of_an_invalid_subnet_stay_until_it_is_fixed() -> None:
    manifests, before = objects(), northbound().replica
    subnet = named(manifests, "Subnet", "shop-net")
    good, subnet["spec"]["gateway"] = subnet["spec"]["gateway"], "192.0.2.1"
    cluster = taken_over(manifests)
    left = inherited(cluster)
    switch = next(row for row in before.table("Logical_Switch").values() if row["name"] == "shop-net")
    assert {"Logical_Switch/shop-net", "Logical_Router_Port/ovn-cluster-shop-net", "Load_Balancer/cluster-tcp-loadbalancer"} <= left
    assert cluster.rows("Logical_Switch")["shop-net"]["ports"] == switch["ports"]
    assert "Port_Group/shop.net.node2" in left and "Port_Group/vault.net.node2" not in left
    assert [name for name, row in cluster.rows("Logical_Switch").items() if row["load_balancer"] & switch["load_balancer"]] == ["shop-net"]
    assert any(failure.reason == ROWS_LEFT and failure.key.name == "shop-net" for failure in cluster.failures)

    transactions = cluster.database.transactions
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "shop-net"}, "spec": {"gateway": good}})
    assert not inherited(cluster) and cluster.database.transactions == transactions + 1
    assert cluster.rows("Logical_Switch")["shop-net"]["ports"] == switch["ports"]


def test_rows_of_others_stay_with_what_they_need() -> None:
    database = northbound()
    switch, port, acl = (str(uuid4()) for _ in range(3))
    columns = {"direction": "to-lport", "priority": 9, "action": "drop", "match": "ip4.src == $shop.net.node2_ip4"}
    database.commit(
        [
            Insert("Logical_Switch", switch, {"name": "forgotten", "external_ids": {"vendor": "kube-ovn"}}),
            Insert(PORTS, port, {"name": "guest", "external_ids": {"neutron:network_name": "blue"}}),
            Insert("ACL", acl, columns),
            Mutate("Logical_Switch", switch, "ports", insert=(Ref(port),)),
            Mutate("Logical_Switch", switch, "acls", insert=(Ref(acl),)),
        ]
    )
    cluster = taken_over(database=database)
    assert inherited(cluster) == {"Logical_Switch/forgotten", "Port_Group/shop.net.node2"}
    assert database.replica.get(PORTS, port) and database.replica.get("ACL", acl)
    messages = " ".join(failure.message for failure in cluster.failures if failure.reason == ROWS_LEFT)
    assert "contain rows of others: Logical_Switch/forgotten" in messages and "Port_Group/shop.net.node2" in messages


def test_the_database_of_another_cluster_is_not_emptied_without_approval() -> None:
    cluster = taken_over([])
    ports = len(northbound().replica.table(PORTS))
    assert len(cluster.rows(PORTS)) == ports and "Logical_Switch/shop-net" in inherited(cluster)
    assert [failure.reason for failure in cluster.failures] == ["DeletionsHeld"]
    cluster.engine.approve(cluster.engine.orphan_cleanup.digest)
    cluster.settle()
    assert not inherited(cluster)


def test_the_address_of_a_finished_pod_is_free(cluster: FakeCluster) -> None:
    assert not cluster.engine.address_claims.ports_without_object
