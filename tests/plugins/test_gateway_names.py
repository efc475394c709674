"""The author of a gateway, a DNS server or a load balancer is told at once of a mistyped name, and of a plugin that is not enabled."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli import definitions
from ovnloom.sdk.names import ANNOTATION, EXTERNAL_SUBNET, LOAD_BALANCER_CLASS, LOAD_BALANCER_IPS
from ovnloom.sdk.testing import FakeCluster
from tests.copies import default_cluster
from tests.core.test_admission import asked
from tests.plugins.egressgateway import objects as egress
from tests.plugins.natgateway import objects as nat
from tests.plugins.vpc.objects import Manifest, manifest

PLUGINS, TYPO = ("natgateway", "egressgateway", "vpcdns", "loadbalancer"), "mistyped"


def service(annotations: dict[str, str], **spec: Any) -> Manifest:
    spec |= {"type": "LoadBalancer", "clusterIPs": ["10.96.0.9"], "ports": [{"port": 80}]}
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": "default", "annotations": annotations},
        "spec": spec,
    }


def unnoticed(cluster: FakeCluster, *objects: Manifest) -> list[Manifest]:
    reviews = ((obj, cluster.review(obj)) for obj in objects)
    return [obj for obj, review in reviews if TYPO not in " ".join((*review.errors, *review.warnings))]


def test_a_mistyped_name_is_quoted() -> None:
    of_gateway: dict[str, Any] = dict.fromkeys(("vpc", "subnet", "namespace", "qosPolicy"), TYPO)
    of_gateway |= {"externalSubnets": [TYPO], "internalSubnets": [TYPO]}
    assert not unnoticed(
        nat.serving(),
        *(nat.gateway("new", **{field: value}) for field, value in of_gateway.items()),
        *(nat.eip("new", **{"externalSubnet": "wire", field: TYPO}) for field in ("natGwDp", "externalSubnet", "qosPolicy")),
        *(nat.fip("new", TYPO, "10.0.1.5"), nat.snat("new", TYPO, "10.0.1.0/24"), nat.dnat("new", TYPO, 80)),
        *(manifest("VpcDns", "new", **{"vpc": "blue", "subnet": "web", field: TYPO}) for field in ("vpc", "subnet", "corefile")),
        *(
            service({key: TYPO})
            for key in (EXTERNAL_SUBNET, ANNOTATION + "attachmentprovider", "wire.kube-system.kubernetes.io/logical_switch")
        ),
    )
    routed: dict[str, Any] = {"policies": [{"subnets": ["other"]}], "bgpConf": "fabric"}
    names = ("vpc", "internalSubnet", "externalSubnet", "internalIPPool", "externalIPPool", "bgpConf", "evpnConf")
    assert not unnoticed(
        egress.prepared(manifest("BgpConf", "fabric", localASN=65000, peerASN=65001, neighbours=["172.18.0.1"])),
        *(egress.gateway(**{**routed, field: TYPO}) for field in names),
        egress.gateway(policies=[{"subnets": [TYPO]}]),
    )


@pytest.mark.parametrize("name", PLUGINS)
def test_an_object_of_a_plugin_that_is_not_enabled(name: str) -> None:
    everything = default_cluster()
    plugins = {plugin.name: type(plugin) for plugin in everything.plugins.plugins}
    kinds = definitions.defined_by(plugins.pop(name))
    cluster = FakeCluster(*plugins.values())
    for kind in kinds:
        [told] = asked(cluster, kind.group, kind.kind, {"metadata": {"name": "new"}})["warnings"]
        assert f"no enabled plugin of ovnloom serves {kind.kind}" in told and "config.plugins" in told
    asking = (
        service({EXTERNAL_SUBNET: "wire"}),
        service({LOAD_BALANCER_IPS: "192.0.2.9"}),
        service({}, loadBalancerClass=LOAD_BALANCER_CLASS),
    )
    for obj in asking:
        assert ("the plugin loadbalancer" in " ".join(cluster.review(obj).warnings)) == (name == "loadbalancer")
