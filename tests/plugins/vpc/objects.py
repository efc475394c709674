"""Manifests and answers for the tests of this folder."""

from __future__ import annotations

from typing import Any, TypeAlias

import msgspec

from ovnloom.plugins.vpc.model import VPCS
from ovnloom.sdk.names import CHASSIS, report_key
from ovnloom.sdk.testing import FakeCluster, node

Manifest: TypeAlias = dict[str, Any]


def manifest(kind: str, name: str, **spec: Any) -> Manifest:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def physical(name: str = "external", cidr: str = "10.5.204.0/24", network: str = "net1", tag: int = 204, **spec: Any) -> list[Manifest]:
    """A Subnet on a VLAN of its own."""
    return [
        manifest("ProviderNetwork", network, defaultInterface="eth1"),
        manifest("Vlan", f"vlan{tag}", id=tag, provider=network),
        manifest("Subnet", name, cidrBlock=cidr, vlan=f"vlan{tag}", **spec),
    ]


def gateway(number: int, *networks: str, label: str = "true", ready: bool = True) -> Manifest:
    """Node ``n1`` with the chassis ``c1``, in the physical *networks*."""
    labels = {"ovn.kubernetes.io/external-gw": label, **{report_key(network, "ready"): "true" for network in networks or ("net1",)}}
    made: Manifest = node(f"n{number}", f"192.0.2.{number}", labels=labels, annotations={CHASSIS: f"c{number}"})
    made["status"]["conditions"] = [{"type": "Ready", "status": "True" if ready else "Unknown"}]
    return made


def without_runtime(made: Manifest) -> Manifest:
    """Returns the Node *made* as its kubelet reports it while the container runtime is down."""
    return {**made, "status": {**made["status"], "conditions": [{"type": "Ready", "status": "False"}]}}


def unplugged(number: int, value: str | None = "true") -> Manifest:
    """Node ``n1`` reports that its NIC in ``net1`` has no carrier; with ``None`` that it is back."""
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": f"n{number}", "annotations": {report_key("net1", "no_carrier"): value}},
    }


def status(cluster: FakeCluster, name: str) -> Any:
    return msgspec.json.decode(cluster.get(VPCS, name).status)


def message(cluster: FakeCluster, name: str) -> str:
    """Of the condition ``Ready``."""
    return str(status(cluster, name)["conditions"][0]["message"])


def switch_pod(node: str, name: str, *, host_network: bool = True) -> Manifest:
    metadata = {"name": f"ovs-ovn-{node}-{name}", "namespace": "kube-system", "labels": {"app": "ovs"}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"nodeName": node, "hostNetwork": host_network}}
