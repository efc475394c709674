"""The controller notices MetalLB's pools, whenever their kind comes. tests/addons/test_metallb.py has MetalLB itself."""

from __future__ import annotations

from ovnloom.sdk.names import EXTERNAL_SUBNET
from tests.e2e.cluster import Cluster, crd_spec

CRD = "ipaddresspools.metallb.io"


def test_a_service_without_a_class_is_left_to_metallb(cluster: Cluster, namespace: str) -> None:
    def is_told() -> bool:
        return any("MetalLB takes Services without a class" in event["message"] for event in cluster.all("events", namespace))

    metadata = {"name": "web", "namespace": namespace, "annotations": {EXTERNAL_SUBNET: "nowhere"}}
    cluster.create(crd_spec("metallb.io", "v1beta1", "IPAddressPool", "ipaddresspools", "Namespaced"))
    try:
        cluster.create(
            {"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": {"name": "office", "namespace": namespace}},
            {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]}},
        )
        cluster.eventually(is_told, "Event of the Service")
    finally:
        cluster.delete("crd", CRD, wait=False)
