"""``ovnloom explain`` and ``trace`` lead from a pod to the wire."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli.explain.answer import _other, find_object
from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.cli.trace import report
from ovnloom.plugins.underlay.model import PROVIDER_NETWORKS, VLANS
from ovnloom.sdk import PODS, SUBNETS, Kind
from ovnloom.sdk.names import report_key
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.cli.explain.test_pod import CLUSTER
from tests.cli.test_trace import traced
from tests.copies import default_cluster
from tests.plugins.underlay.objects import in_network, network, subnet, vlan

N1 = "node n1: bridge br-net1, NIC eth1, MTU 1500"
N2 = "node n2 is not in ProviderNetwork net1 yet (NIC eth1): there is no NIC eth1"


@pytest.fixture(scope="module")
def cluster() -> FakeCluster:
    made = default_cluster()
    broken = {report_key("net1", "err_mesg"): "there is no NIC eth1"}
    made.apply(in_network("n1", "192.0.2.1"), node("n2", "192.0.2.2", annotations=broken))
    made.apply(network(), vlan("office", 10), subnet(u2oInterconnection=True), pod("a", "wire"), pod("other"))
    return made


@pytest.mark.parametrize(
    ("kind", "name", "namespace", "said"),
    [
        (PODS, "a", "wire", {"a.wire is in VLAN 10 (Vlan office) of ProviderNetwork net1, by port localnet.wire of its switch", N1}),
        (PODS, "other", "default", set()),
        (
            SUBNETS,
            "wire",
            "",
            {
                "in VLAN 10 (Vlan office) of ProviderNetwork net1, by port localnet.wire of its switch",
                "its gateway 10.70.0.1 is outside the cluster; the router of Vpc ovn-cluster also has a port there, with 10.70.0.2",
                N1,
                N2,
            },
        ),
        (VLANS, "office", "", {"VLAN 10 (Vlan office) of ProviderNetwork net1, with Subnets wire", N1, N2}),
        (PROVIDER_NETWORKS, "net1", "", {"its VLANs: office (VLAN 10)", N1, N2}),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_the_way_to_the_wire(cluster: FakeCluster, kind: Kind[Any], name: str, namespace: str, said: set[str]) -> None:
    assert {*cluster.ask("explain", kind, name, namespace)} - {"is not selected by any policy"} == said


def test_a_trace_ends_on_the_wire(cluster: FakeCluster) -> None:
    text = report.text(traced(cluster, "wire/a", "198.51.100.7:80"))
    assert "localnet.wire: allowed by subnets.kubeovn.io/wire (plugin underlay), Logical_Switch_Port" in text
    assert "(leaves the cluster with tag 10 in network net1)" in text


def test_a_network_that_is_not_ready_is_not_just_applied(cluster: FakeCluster) -> None:
    result = DryRunResult(cluster, known=True)
    broken, good = (_other(*find_object(name, result), CLUSTER, result) for name in ("pn/net1", "vlan/office"))
    assert broken.verdict == "blocked at ready: it is applied, but not ready on node n2: there is no NIC eth1" and not broken.healthy
    assert good.verdict == "applied"
    for kind in result.dry_run.kinds.values():  # whatever their status looks like
        assert all(_other(kind, key, CLUSTER, result).verdict for key in result.live.get(kind.resource, {}))
