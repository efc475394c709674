"""Objects of an old Kube-OVN have a finalizer that nobody else would take away."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from ovnloom.core.kube.kinds import IPS, PODS, SUBNETS
from ovnloom.sdk.testing import pod
from tests.copies import default_cluster


@pytest.mark.parametrize("finalizer", ["kube-ovn-controller", "kubeovn.io/kube-ovn-controller"])
def test_objects_of_kube_ovn_can_be_deleted(finalizer: str) -> None:
    before = default_cluster()
    spec = {"cidrBlock": "10.20.0.0/24"}
    before.apply(pod("web"), {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "blue"}, "spec": spec})
    for kind, name in (IPS, "web.default"), (SUBNETS, "blue"):
        held = before.get(kind, name)
        before.caches[kind.resource].upsert(replace(held, metadata=replace(held.metadata, finalizers=[finalizer])))
    cluster = before.restarted()
    assert cluster.get(SUBNETS, "blue").metadata.finalizers == ["kubeovn.io/kube-ovn-controller"]
    cluster.delete(PODS, "web", "default")
    cluster.delete(SUBNETS, "blue")
    assert cluster.get(IPS, "web.default") is None and cluster.get(SUBNETS, "blue") is None
