"""A Subnet that is a mistake harms nobody else, and its author hears of it."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.sdk import PODS, SUBNETS
from ovnloom.sdk.laws.manifests import exported
from ovnloom.sdk.laws.state import Fact, differences, node_facts, objects_in
from ovnloom.sdk.names import IP_ADDRESS
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import FakeCluster, pod
from tests.conventions.test_plugins import installed
from tests.copies import default_cluster
from tests.plugins.underlay.objects import manifest

WEB = manifest("Subnet", "web", cidrBlock="10.20.0.0/24", namespaces=["shop"])


def on_nodes(cluster: FakeCluster) -> set[Fact]:
    return node_facts(installed("gateway").scenario().agent, objects_in(cluster.caches))


@pytest.mark.parametrize("is_copy", [False, True], ids=["new", "exported and renamed"])
@pytest.mark.parametrize("block", ["10.20.0.0/24", "10.20.0.0/16"])
def test_nodes_ignore_it_until_it_is_accepted(block: str, is_copy: bool) -> None:
    cluster = default_cluster()
    cluster.apply(WEB, pod("old", "shop"))
    before = on_nodes(cluster)
    twin: dict[str, Any] = dict(exported(plain(cluster.get(SUBNETS, "web")))) if is_copy else WEB
    twin = {**WEB, "metadata": twin["metadata"] | {"name": "zoo"}, "spec": {"cidrBlock": block, "natOutgoing": True}}
    cluster.apply(twin)
    assert "overlaps" in cluster.failures[-1].message
    assert not differences(before, on_nodes(cluster))

    cluster.apply(manifest("Subnet", "zoo", cidrBlock="10.30.0.0/24"))
    assert "10.30.0.0/24" in str(on_nodes(cluster))


def test_an_invalid_edit_leaves_the_nodes_as_they_are() -> None:
    cluster = default_cluster()
    cluster.apply(WEB, pod("old", "shop"))
    before = on_nodes(cluster)
    cluster.apply(manifest("Subnet", "web", cidrBlock="10.16.0.0/24", namespaces=["shop"]))
    assert "overlaps" in cluster.failures[-1].message
    assert not differences(before, on_nodes(cluster))


def test_a_block_among_the_addresses_of_services() -> None:
    cluster = default_cluster()
    cluster.apply(WEB, manifest("Subnet", "clash", cidrBlock="10.111.255.0/25"))
    assert {failure.key.name for failure in cluster.failures if failure.reason == "OverlapsServices"} == {"clash"}


def test_a_pending_pod_is_not_blamed_for_annotations_that_are_about_to_be_written() -> None:
    cluster = default_cluster()
    pending = {"status": {"phase": "Pending"}}
    cluster.apply(pod("web") | pending)
    held = cluster.get(PODS, "web", "default").metadata.annotations[IP_ADDRESS]
    cluster.apply(pod("web", annotations={IP_ADDRESS: "10.16.0.77"}) | pending)
    assert cluster.get(PODS, "web", "default").metadata.annotations[IP_ADDRESS] == held
    assert not cluster.failures
