"""Conditions follow an object's generation, also after an edit without effect, such as setting a field to its default."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.resource import Kind
from ovnloom.core.kube.status import current_ready
from ovnloom.plugins.ippool.model import IP_POOLS
from ovnloom.plugins.nat.rules import OVN_FIPS
from ovnloom.plugins.vpc.model import VPCS
from ovnloom.sdk import SUBNETS
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import FakeCluster
from tests.plugins.nat.test_rules import cluster, fip
from tests.plugins.vpc.objects import manifest

__all__ = ["cluster"]


@pytest.mark.parametrize(("kind", "name"), [(SUBNETS, "blue-1"), (VPCS, "blue"), (IP_POOLS, "office"), (OVN_FIPS, "f")])
def test_ready_follows_an_edit_without_effect(cluster: FakeCluster, kind: Kind[Any], name: str) -> None:
    cluster.apply(fip(), manifest("IPPool", "office", subnet="ovn-default", ips=["10.16.9.1"]))
    edited = {"apiVersion": "kubeovn.io/v1", "kind": kind.kind, **plain(cluster.get(kind, name))}
    edited["metadata"]["generation"] = 7

    cluster.apply(edited)

    stored = cluster.get(kind, name)
    assert stored.metadata.generation == 7
    ready, _ = current_ready(stored) or (None, "")
    assert ready
