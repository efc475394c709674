"""A node whose NIC has no carrier is named, and nothing is taken from it."""

from __future__ import annotations

import msgspec

from ovnloom.plugins.underlay.model import PROVIDER_NETWORKS
from ovnloom.sdk.testing import pod
from tests.copies import default_cluster
from tests.plugins.underlay.objects import in_network, network, subnet, vlan
from tests.plugins.vpc.objects import unplugged


def test_the_network_and_the_pods_say_it() -> None:
    cluster = default_cluster()
    cluster.apply(in_network("n1", "192.0.2.1"), in_network("n2", "192.0.2.2"), network(), vlan("office", 10), subnet())
    cluster.apply(pod("a", "wire", "n1", annotations={"ovn.kubernetes.io/logical_switch": "wire"}), unplugged(1))
    status = msgspec.json.decode(cluster.get(PROVIDER_NETWORKS, "net1").status)
    assert (status["ready"], status["notReadyNodes"], status["conditions"][1]["reason"]) == (False, ["n1"], "NoCarrier")
    assert {failure.key.name for failure in cluster.failures if "eth1 has no carrier" in failure.message} == {"net1", "a"}
    assert "a.wire" in cluster.rows("Logical_Switch_Port")
    cluster.apply(unplugged(1, None))
    assert msgspec.json.decode(cluster.get(PROVIDER_NETWORKS, "net1").status)["ready"]
