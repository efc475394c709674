"""What the condition of a rule says about UDP above the MTU, and about the userspace datapath."""

from __future__ import annotations

from ovnloom.sdk.names import POD_MTU, USERSPACE_DATAPATH
from ovnloom.sdk.testing import FakeCluster, node
from tests.plugins.nat.test_rules import cluster, dnat, fip
from tests.plugins.nat.test_ways import note
from tests.plugins.underlay.objects import manifest

__all__ = ["cluster"]
IN_USERSPACE = node("n1", annotations={USERSPACE_DATAPATH: "true"})


def test_a_distributed_ovnfip_loses_fragments_in_userspace(cluster: FakeCluster) -> None:
    cluster.apply(fip(type="distributed"))
    assert "fragments" not in note(cluster, "f")
    cluster.apply(IN_USERSPACE)
    assert "IPv4 fragments do not pass" in note(cluster, "f")
    cluster.apply(fip(type="centralized"))
    assert "fragments" not in note(cluster, "f")


def test_pods_do_not_learn_a_smaller_mtu(cluster: FakeCluster) -> None:
    cluster.apply(fip(), dnat(ovnEip="e2", protocol="udp"), node("n1", annotations={POD_MTU: "1400"}))
    assert "UDP" not in note(cluster, "f")
    cluster.apply(manifest("Subnet", "blue-1", mtu=1300))
    assert "other Subnets of Vpc blue lose UDP packets above 1300 bytes" in note(cluster, "f") and "UDP" not in note(cluster, "d")
    cluster.apply(IN_USERSPACE)
    assert "may lose UDP packets above 1300 bytes" in note(cluster, "d")


def test_two_routers_and_a_load_balancer_are_too_much_for_userspace(cluster: FakeCluster) -> None:
    cluster.apply(dnat(), IN_USERSPACE)
    assert "userspace" not in note(cluster, "d")
    cluster.apply(manifest("Vpc", "green", enableExternal=True))
    assert "Pods behind the NAT of another Vpc" in note(cluster, "d")
