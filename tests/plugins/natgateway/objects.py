"""Manifests and answers for the tests of NAT gateways. The tests play the kubelet and the controllers of workloads."""

from __future__ import annotations

from typing import Any

from ovnloom.core.desired.pod_network import PodNetworkState
from ovnloom.plugins.natgateway.agent import NatGatewayAgent
from ovnloom.plugins.natgateway.model import GATEWAY_OF_POD
from ovnloom.plugins.natgateway.workload import LABEL, STATEFUL_SETS
from ovnloom.sdk import PODS, Kind
from ovnloom.sdk.names import NIC
from ovnloom.sdk.node import Address, NftElement
from ovnloom.sdk.testing import FakeCluster, pod
from ovnloom.sdk.workloads import DEPLOYMENTS
from tests.copies import built_once, default_cluster
from tests.plugins.vpc.objects import Manifest, manifest
from tests.plugins.vpc.objects import gateway as numbered_node

SYSTEM, POD, WORKLOAD = "kube-system", "vpc-nat-gw-gw-0", "vpc-nat-gw-gw"
LAN, WIRE = "10.0.1.0/24,fd00:1::/64", "198.51.100.0/24,2001:db8::/64"


def annotated(made: Manifest, **annotations: str | None) -> Manifest:
    return {**made, "metadata": {**made["metadata"], "annotations": annotations}}


def namespace(name: str, annotations: dict[str, str] | None = None) -> Manifest:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "annotations": annotations or {}}}


def config_map(name: str, data: dict[str, Any]) -> Manifest:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": SYSTEM}, "data": data}


def gateway(name: str = "gw", **spec: Any) -> Manifest:
    return manifest("VpcNatGateway", name, **{"vpc": "blue", "subnet": "web", "externalSubnets": ["wire"], **spec})


def eip(name: str, number: int = 0, **spec: Any) -> Manifest:
    addresses = {"v4ip": f"198.51.100.{number}", "v6ip": f"2001:db8::{number}"} if number else {}
    return manifest("IptablesEIP", name, **{"natGwDp": "gw", **addresses, **spec})


def fip(name: str, eip: str, internal: str) -> Manifest:
    return manifest("IptablesFIPRule", name, eip=eip, internalIp=internal)


def snat(name: str, eip: str, block: str) -> Manifest:
    return manifest("IptablesSnatRule", name, eip=eip, internalCIDR=block)


def dnat(name: str, eip: str, port: int | str, internal: str = "10.0.1.5", to: int = 8000, **spec: Any) -> Manifest:
    fields = {"eip": eip, "externalPort": str(port), "internalIp": internal, "internalPort": str(to), "protocol": "tcp"}
    return manifest("IptablesDnatRule", name, **(fields | spec))


def policy(name: str, binding: str, *rules: dict[str, Any], shared: bool = True) -> Manifest:
    named = [{"name": f"rule{number}", "rateMax": "10", **rule} for number, rule in enumerate(rules)]
    return manifest("QoSPolicy", name, bindingType=binding, shared=shared, bandwidthLimitRules=named)


def network(cluster: FakeCluster | None = None) -> FakeCluster:
    """Three nodes, Vpc ``blue`` with the Subnets ``web`` and ``db``, and the external Subnet ``wire`` on ``eth1``."""
    return _add_network(cluster) if cluster else _network()


@built_once
def _network() -> FakeCluster:
    return _add_network(default_cluster())


def _add_network(cluster: FakeCluster) -> FakeCluster:
    routes = [{"cidr": "0.0.0.0/0", "nextHopIP": "10.0.1.254", "policy": "policyDst"}]
    cluster.apply(namespace(SYSTEM), *map(numbered_node, (1, 2, 3)), manifest("Vpc", "blue", staticRoutes=routes))
    cluster.apply(
        manifest("Subnet", "web", vpc="blue", cidrBlock=LAN),
        manifest("Subnet", "db", vpc="blue", cidrBlock="10.0.2.0/24"),
        annotated(manifest("Subnet", "wire", cidrBlock=WIRE, provider="wire.kube-system"), **{NIC: "eth1"}),
    )
    return cluster


def _started(**spec: Any) -> FakeCluster:
    cluster = network()
    cluster.apply(gateway(**{"lanIp": "10.0.1.254,fd00:1::254", **spec}))
    start(cluster)
    return cluster


_started_as_usual = built_once(_started)


def serving(*objects: Manifest, **spec: Any) -> FakeCluster:
    """``network`` with the gateway ``gw``, its running Pod, and *objects*."""
    cluster = _started(**spec) if spec else _started_as_usual()
    apply(cluster, *objects)
    return cluster


def written(cluster: FakeCluster, name: str = WORKLOAD) -> Any:
    """The ``spec`` of a workload, as the controller wrote it last."""
    resources = (STATEFUL_SETS.resource, DEPLOYMENTS.resource)
    bodies = (write.body for write in reversed(cluster.writes) if write.key.resource in resources and write.key.name == name)
    return next(body["spec"] for body in bodies if "spec" in body)


def start(cluster: FakeCluster, name: str = POD, node: str = "n1", phase: str = "Running", workload: str = WORKLOAD) -> None:
    """Makes a Pod of the template that the controller has written."""
    metadata = written(cluster, workload)["template"]["metadata"]
    annotations = {key: value for key, value in metadata["annotations"].items() if value is not None}
    cluster.apply({**pod(name, SYSTEM, node, labels=metadata["labels"], annotations=annotations), "status": {"phase": phase}})
    apply(cluster)


def apply(cluster: FakeCluster, *objects: Manifest) -> None:
    """Applies *objects*, and lets the nodes report that they have configured the gateways' Pods."""
    cluster.apply(*objects)
    for one in cluster.caches[PODS.resource].all():
        meta = one.metadata
        if GATEWAY_OF_POD in meta.annotations and LABEL in meta.labels and cluster.pod_config(meta.name, meta.namespace):
            cluster.report_applied(meta.name, meta.namespace)


def state(cluster: FakeCluster, name: str = POD) -> list[PodNetworkState]:
    return cluster.pod_network(NatGatewayAgent, name, SYSTEM)


def elements(cluster: FakeCluster, name: str = POD) -> set[str]:
    """Each element of the Pod's maps as ``map key -> value``."""
    found = (value for value in state(cluster, name) if isinstance(value, NftElement))
    return {" ".join(map(str, (element.map, *element.match, "->", *element.value))) for element in found}


def addresses(cluster: FakeCluster, name: str = POD, link: str = "net1") -> set[str]:
    return {value.address.partition("/")[0] for value in state(cluster, name) if isinstance(value, Address) and value.link == link}


def problem(cluster: FakeCluster, kind: Kind[Any], name: str) -> str:
    """Why the object is not ready; empty if it is."""
    status = cluster.get(kind, name).status
    [ready] = status.conditions
    assert getattr(status, "ready", ready["status"] == "True") == (ready["status"] == "True")
    return "" if ready["status"] == "True" else str(ready["message"])
