"""A router's port on a VLAN joins links with different MTUs, and answers what does not fit with an ICMP error."""

from __future__ import annotations

import pytest

from ovnloom.sdk.names import CHASSIS, POD_MTU
from tests.copies import default_cluster
from tests.plugins.underlay.objects import in_network, manifest, network, subnet, vlan

PORTS = {"u2oInterconnection": "ovn-cluster-wire", "logicalGateway": "ovn-cluster-wire", "external": "lime-wire"}


@pytest.mark.parametrize("kind", PORTS)
@pytest.mark.parametrize(
    ("pods", "nic", "told", "also_outbound"), [(1400, 1500, "1400", False), (1500, 1500, None, False), (8900, 1500, "1500", True)]
)
def test_the_smaller_side_decides(kind: str, pods: int, nic: int, told: str | None, also_outbound: bool) -> None:
    cluster, gateway = default_cluster(), in_network("n1", "192.0.2.1", nic)
    gateway["metadata"]["labels"]["ovn.kubernetes.io/external-gw"] = "true"
    gateway["metadata"]["annotations"] = {POD_MTU: str(pods), CHASSIS: "c1"}
    cluster.apply(gateway, network(), vlan("office", 10), subnet(**{} if kind == "external" else {kind: True}))
    if kind == "external":
        cluster.apply(manifest("Vpc", "lime", enableExternal=True, extraExternalSubnets=["wire"]))
    options = cluster.rows("Logical_Router_Port")[PORTS[kind]].get("options", {})
    assert options.get("gateway_mtu") == told
    assert ("outport" in (bypass := options.get("gateway_mtu_bypass", ""))) == bool(told and not also_outbound)
    assert ("eth.mcast" in bypass) == bool(told)
    assert not cluster.restarted().units
