"""While the block of a Subnet is refused, every plugin goes by the last good one, also for what comes later."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster

OPTIONS = {"ovn.kubernetes.io/logical_switch": "machines", "ovn.kubernetes.io/dhcp-v4-options": "domain_name=lab.example"}


def subnet(name: str, block: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": {"cidrBlock": block, **spec}}


@pytest.fixture(params=["told", "after a restart"])
def cluster(request: pytest.FixtureRequest) -> FakeCluster:
    """The blocks of ``machines`` and ``join`` were edited, and refused."""
    cluster = default_cluster()
    cluster.apply(subnet("machines", "10.20.0.0/24", enableDHCP=True), pod("old", annotations=OPTIONS))
    cluster.put(subnet("machines", "10.21.0.0/33"))
    cluster.put(subnet("join", "100.70.0.0/33"))
    if request.param == "told":
        cluster.settle()
        return cluster
    return cluster.restarted()


def test_a_machine_is_answered(cluster: FakeCluster) -> None:
    cluster.apply(pod("vm", annotations=OPTIONS))
    assert "machines|vm.default|10.20.0.0/24" in cluster.rows("DHCP_Options")
    assert cluster.rows("Logical_Switch_Port")["vm.default"]["dhcpv4_options"]


def test_nodes_get_into_a_private_subnet(cluster: FakeCluster) -> None:
    cluster.apply(subnet("inner", "10.22.0.0/24", private=True))
    matches = {str(row["match"]) for row in cluster.rows("ACL").values() if row["external_ids"].get("subnet") == "inner"}  # type: ignore[union-attr]
    assert "ip4.src == 100.64.0.0/16" in matches


def test_services_stay_balanced(cluster: FakeCluster) -> None:
    assert cluster.rows("Logical_Switch")["machines"]["load_balancer_group"]
    assert not cluster.restarted().units
