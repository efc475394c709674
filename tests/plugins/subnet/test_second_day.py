"""Restores and growth. The laws try every kind; these are the cases that they cannot generate."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ovnloom.plugins.subnet.restored import CREATED_WITH, LAST_APPLIED
from ovnloom.sdk import PODS, SUBNETS
from ovnloom.sdk.laws.manifests import exported
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.simulation.dry_run import merged, plain
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.subnet.test_spelling import subnet


@pytest.fixture
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(subnet(cidrBlock="10.20.1.0/29", excludeIps=["10.20.1.3..10.20.1.6"], namespaces=["shop"]))
    return made


def address(cluster: FakeCluster, name: str, namespace: str = "shop") -> str | None:
    lease = cluster.engine.ipam.lease(f"{name}.{namespace}")
    return lease.text if lease else None


def backup_of(cluster: FakeCluster, name: str) -> dict[str, Any]:
    return exported({"apiVersion": "v1", "kind": "Pod", **plain(cluster.get(PODS, name, "shop"))})


@pytest.mark.parametrize("interruption", ["none", "restart", "replace"])
def test_a_grown_subnet_gives_nobody_the_ends_of_its_former_block(cluster: FakeCluster, interruption: str) -> None:
    cluster.apply(pod("old", "shop"))
    grown = subnet(cidrBlock="10.20.0.0/23", gateway="10.20.1.1", namespaces=["shop"])
    grown["spec"]["excludeIps"] = ["10.20.0.1..10.20.0.255", "10.20.1.3..10.20.1.6"]
    cluster.apply(grown)
    if interruption == "restart":
        cluster = cluster.restarted()
    if interruption == "replace":
        cluster.put(grown, complete=lambda stored: {**stored, "metadata": {**stored["metadata"], "annotations": {}}})
    cluster.apply(pod("new", "shop"), pod("asks", "shop", annotations={IP_ADDRESS: "10.20.1.7"}))
    assert (address(cluster, "new"), address(cluster, "asks")) == ("10.20.1.8", None)
    assert "is the broadcast address for older pods of subnet web, which was 10.20.1.0/29" in cluster.failures[-1].message


def test_the_ends_are_free_again_once_the_subnet_was_empty(cluster: FakeCluster) -> None:
    cluster.apply(pod("old", "shop"))
    cluster.apply(subnet(cidrBlock="10.20.1.0/28"))
    assert b"nobody gets 10.20.1.0 and 10.20.1.7" in bytes(cluster.get(SUBNETS, "web").status)
    assert "nobody gets 10.20.1.0 and 10.20.1.7" in str(cluster.ask("explain", SUBNETS, "web"))
    cluster.delete(PODS, "old", "shop")
    assert b"nobody gets" not in bytes(cluster.get(SUBNETS, "web").status)
    cluster.apply(pod("asks", "shop", annotations={IP_ADDRESS: "10.20.1.7"}))
    assert address(cluster, "asks") == "10.20.1.7"


def test_a_restored_pod_waits_for_the_address_that_its_author_asked_for(cluster: FakeCluster) -> None:
    cluster.apply(pod("web", "shop", annotations={IP_ADDRESS: "10.20.1.3"}))
    backup = backup_of(cluster, "web")
    cluster.delete(PODS, "web", "shop")
    cluster.apply(pod("other", "shop", annotations={IP_ADDRESS: "10.20.1.3"}))
    assert cluster.refused(backup)
    cluster.apply(backup)
    assert address(cluster, "web") is None


def test_a_restored_pod_is_told_that_it_gets_another_address(cluster: FakeCluster) -> None:
    cluster.apply(subnet(excludeIps=[]), pod("web", "shop"))
    backup = backup_of(cluster, "web")
    cluster.delete(PODS, "web", "shop")
    cluster.apply(pod("other", "shop", annotations={IP_ADDRESS: "10.20.1.2"}))
    assert not cluster.refused(backup)
    cluster.apply(backup)
    assert cluster.get(PODS, "web", "shop").metadata.annotations[IP_ADDRESS] == "10.20.1.3"
    assert [failure.reason for failure in cluster.failures] == ["AddressChanged"]


@pytest.mark.parametrize("author", ["unknown", "applied with kubectl", "names an excluded address"])
def test_a_pod_of_an_earlier_release_gets_another_address_unless_it_has_visibly_asked(cluster: FakeCluster, author: str) -> None:
    taken = "10.20.1.3" if author == "names an excluded address" else "10.20.1.2"
    cluster.apply(subnet(excludeIps=["10.20.1.3"]), pod("web", "shop", annotations={IP_ADDRESS: taken}))
    applied = json.dumps(pod("web", "shop", annotations={IP_ADDRESS: taken} if author == "applied with kubectl" else {}))
    backup = merged(backup_of(cluster, "web"), {"metadata": {"annotations": {CREATED_WITH: None, LAST_APPLIED: applied}}})
    cluster.delete(PODS, "web", "shop")
    cluster.apply(pod("other", "shop", annotations={IP_ADDRESS: taken}))
    cluster.apply(backup)
    assert address(cluster, "web") == ("10.20.1.4" if author == "unknown" else None) and cluster.failures
    for name in ("web", "other"):
        cluster.delete(PODS, name, "shop")
    cluster.apply(backup)
    assert address(cluster, "web") == taken


def test_a_pod_that_is_restored_into_another_namespace_joins_the_subnet_of_that(cluster: FakeCluster) -> None:
    cluster.apply(pod("web", "shop"))
    cluster.apply(merged(backup_of(cluster, "web"), {"metadata": {"namespace": "copy"}}))
    assert cluster.get(PODS, "web", "copy").metadata.annotations[LOGICAL_SWITCH] == "ovn-default"
    assert address(cluster, "web") == "10.20.1.2" and not cluster.failures


def test_a_pod_that_is_restored_before_its_subnet_waits_for_it(cluster: FakeCluster) -> None:
    cluster.apply(pod("web", "shop"))
    backup = backup_of(cluster, "web")
    cluster.delete(PODS, "web", "shop")
    cluster.delete(SUBNETS, "web")
    cluster.apply(backup)
    assert address(cluster, "web") is None
    cluster.apply(subnet(cidrBlock="10.20.1.0/29", namespaces=["shop"]))
    assert address(cluster, "web") == "10.20.1.2"


def test_a_refusal_names_no_pod_of_another_namespace(cluster: FakeCluster) -> None:
    cluster.apply(pod("merger", "bank", annotations={IP_ADDRESS: "10.16.0.9"}))
    probing = pod("x", "other", annotations={IP_ADDRESS: "10.16.0.9"})
    said = cluster.refused(probing)
    cluster.apply(probing)
    said += [failure.message for failure in cluster.failures]
    assert len(said) == 2 and all("an object outside this Namespace" in message and "merger" not in message for message in said)
