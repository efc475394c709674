"""OvnEips of the type ``lsp`` that are named after Nodes."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.cli.trace import report
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.core.ovn.ops import Update
from ovnloom.plugins.nat.agent import NatAgent
from ovnloom.plugins.nat.model import NODE_GATEWAY_ERROR, NODE_GATEWAY_LABEL, OVN_EIPS
from ovnloom.sdk.names import CHASSIS, report_key
from ovnloom.sdk.node import OneArmedRouter
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once, default_cluster
from tests.plugins.egressgateway.objects import tracer_of
from tests.plugins.vpc.objects import Manifest, gateway, manifest, physical, unplugged

MAC = "0a:00:00:00:00:01"


def marked(name: str = "n1", **metadata: Any) -> Manifest:
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, **metadata}}


def why_not_ready(cluster: FakeCluster, name: str = "n1") -> str:
    status = msgspec.json.decode(msgspec.json.encode(cluster.get(OVN_EIPS, name).status))
    [ready] = status["conditions"]
    assert status["ready"] == (ready["status"] == "True")
    return "" if status["ready"] else str(ready["message"])


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(gateway(1), gateway(2), *physical(gateway="10.5.204.254"))
    made.apply(manifest("OvnEip", "n1", type="lsp", v4Ip="10.5.204.11", macAddress=MAC))
    return made


def test_it_is_ready_while_the_node_runs_it(cluster: FakeCluster) -> None:
    assert cluster.node_state(NatAgent, "n1") == [OneArmedRouter("n1", MAC, ("10.5.204.11/24",), ("10.5.204.254",), 1500)]
    assert "node n1 has not started the gateway yet" in why_not_ready(cluster)
    cluster.apply(marked(annotations={NODE_GATEWAY_ERROR: "no veth"}))
    assert "node n1 cannot run the gateway: no veth" in why_not_ready(cluster)
    cluster.apply(marked(labels={NODE_GATEWAY_LABEL: "true"}))
    assert not why_not_ready(cluster)
    cluster.apply(unplugged(1))
    assert "has no carrier" in why_not_ready(cluster) and cluster.node_state(NatAgent, "n1")
    cluster.apply(unplugged(1, None))
    cluster.delete(OVN_EIPS, "n1")
    assert not cluster.node_state(NatAgent, "n1") and not [key for key in cluster.rows("ACL") if MAC in key]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (marked(labels={report_key("net1", "ready"): None}), "node n1 is not in ProviderNetwork net1"),
        (marked(annotations={CHASSIS: None}), "ovnloom does not run on node n1"),
        (manifest("Subnet", "external", private=True), "the acls or private of Subnet external would drop"),
    ],
)
def test_a_node_that_cannot_be_a_gateway(cluster: FakeCluster, change: Manifest, reason: str) -> None:
    cluster.apply(change)
    assert reason in why_not_ready(cluster) and not cluster.node_state(NatAgent, "n1")


@pytest.mark.parametrize("value", ["true", "false"])
def test_the_label_of_the_agent_causes_no_warning(cluster: FakeCluster, value: str) -> None:
    cluster.apply(marked(labels={NODE_GATEWAY_LABEL: value}))
    assert not [failure.message for failure in cluster.failures if NODE_GATEWAY_LABEL in failure.message]


def test_other_eips_make_no_gateway(cluster: FakeCluster) -> None:
    cluster.apply(manifest("OvnEip", "n2"), manifest("OvnEip", "appliance", type="lsp"))
    assert not (cluster.node_state(NatAgent, "n2") or why_not_ready(cluster, "n2") or why_not_ready(cluster, "appliance"))


def test_a_vpc_that_uses_them(cluster: FakeCluster) -> None:
    cluster.apply(
        *(marked(name, labels={NODE_GATEWAY_LABEL: "true"}) for name in ("n1", "n2")),
        manifest("OvnEip", "n2", type="lsp"),
        manifest("Vpc", "blue", enableExternal=True, enableBfd=True, namespaces=["default"]),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24", enableEcmp=True, namespaces=["default"]),
        manifest("OvnEip", "snat"),
        manifest("OvnSnatRule", "snat", ovnEip="snat", vpcSubnet="inside"),
    )
    cluster.apply(pod("web", "default", "n1"))
    said = report.text(tracer_of(cluster).desired(TraceRequest.read("default/web", "203.0.113.9:443")))
    assert "forwards it" in said and "reaches localnet.external" in said and "verdict: allowed" in said
    cluster.external_write(Update("BFD", cluster.rows("BFD")["blue-external|10.5.204.11"].uuid, {"status": frozenset(["down"])}))
    cluster.settle()
    assert "node n1 does not answer BFD from Vpc blue" in why_not_ready(cluster) and not why_not_ready(cluster, "n2")
