"""What the condition of a rule says about the clients and packets that it does not serve."""

from __future__ import annotations

from ovnloom.sdk.names import POD_MTU, USERSPACE_DATAPATH
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.plugins.nat.test_rules import cluster, dnat, fip
from tests.plugins.nat.test_ways import note
from tests.plugins.underlay.objects import manifest
from tests.plugins.vpc.objects import physical

__all__ = ["cluster"]
IN_USERSPACE = node("n1", annotations={USERSPACE_DATAPATH: "true"})


def test_a_distributed_ovnfip_loses_fragments_in_userspace(cluster: FakeCluster) -> None:
    cluster.apply(fip(type="distributed"))
    assert "fragments" not in note(cluster, "f")
    cluster.apply(IN_USERSPACE)
    assert "IPv4 fragments do not pass" in note(cluster, "f") and "may not reach itself" in note(cluster, "f")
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


def test_a_peer_that_leaves_through_the_vpc_is_named(cluster: FakeCluster) -> None:
    hub = manifest("Vpc", "blue", vpcPeerings=[{"remoteVpc": "spoke", "localConnectIP": "169.254.0.1/30"}])
    spoke = manifest("Vpc", "spoke", vpcPeerings=[{"remoteVpc": "blue", "localConnectIP": "169.254.0.2/30"}])
    cluster.apply(fip(), dnat(ovnEip="e2"), hub, spoke)
    assert "spoke" not in note(cluster, "d")
    cluster.apply(manifest("Vpc", "spoke", staticRoutes=[{"cidr": "0.0.0.0/0", "nextHopIP": "169.254.0.1"}]))
    assert "such as spoke, get no reply" in note(cluster, "d") and "spoke" not in note(cluster, "f")


def test_hosts_on_the_vlan_of_the_target_are_named(cluster: FakeCluster) -> None:
    cluster.apply(*physical("lab", "10.7.0.0/24", tag=7, u2oInterconnection=True, namespaces=["lab"]))
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True), pod("c", "lab"), fip(ipName="c.lab"), dnat(ovnEip="e2"))
    assert "hosts in Subnet lab get no reply" in note(cluster, "f") and "hosts" not in note(cluster, "d")
