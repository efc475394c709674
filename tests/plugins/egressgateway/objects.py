"""A cluster with an egress gateway, in which the test plays Kubernetes and OVN."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any

import msgspec

from ovnloom.cli.trace import command
from ovnloom.cli.trace.comparison import Tracer
from ovnloom.cli.trace.live import Database
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.question import Resolver
from ovnloom.core.config import Config
from ovnloom.core.ovn.ops import Update
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.plugins.egressgateway.model import GATEWAYS
from ovnloom.sdk import PODS
from ovnloom.sdk.names import ALLOW_ANY_SENDER, ALLOW_ROUTES, IP_ADDRESS
from ovnloom.sdk.testing import FakeCluster, pod
from ovnloom.sdk.workloads import DEPLOYMENTS
from tests.copies import built_once
from tests.plugins.vpc.objects import Manifest, manifest
from tests.plugins.vpc.objects import gateway as ready_node

IMAGE = "example.com/ovnloom:1"
TEAM = "team"
INSIDE, OTHER, OUTSIDE = "10.84.0.0/24,fd00:84::/64", "10.85.0.0/24,fd00:85::/64", "172.18.0.0/24,fd00:18::/64"
BFD = {"enabled": True, "minRX": 100, "minTX": 100, "multiplier": 5}


def controller(image: str = IMAGE) -> Manifest:
    spec = {"template": {"spec": {"containers": [{"name": "kube-ovn-controller", "image": image}]}}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "kube-ovn-controller", "namespace": "kube-system"},
        "spec": spec,
    }


def namespace(name: str, *permissions: str) -> Manifest:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "annotations": dict.fromkeys(permissions, "true")}}


def gateway(name: str = "out", /, **spec: Any) -> Manifest:
    defaults = {"vpc": "blue", "internalSubnet": "inside", "externalSubnet": "wire", "policies": [{"snat": True, "subnets": ["inside"]}]}
    return {**manifest("VpcEgressGateway", name, **{**defaults, **spec}), "metadata": {"name": name, "namespace": TEAM}}


def empty() -> FakeCluster:
    return FakeCluster(*load(CONTROLLER, Config()).plugins)


def _add_network(cluster: FakeCluster, nodes: int) -> FakeCluster:
    cluster.apply(*(ready_node(number) for number in range(1, nodes + 1)), controller(), namespace(TEAM, ALLOW_ANY_SENDER, ALLOW_ROUTES))
    cluster.apply(
        manifest("Vpc", "blue", namespaces=[TEAM]),
        manifest("Subnet", "inside", vpc="blue", cidrBlock=INSIDE, namespaces=[TEAM]),
        manifest("Subnet", "other", vpc="blue", cidrBlock=OTHER),
        manifest("Subnet", "wire", cidrBlock=OUTSIDE, provider="wire.kube-system"),
    )
    return cluster


@built_once
def _network(nodes: int) -> FakeCluster:
    return _add_network(empty(), nodes)


def prepared(*manifests: Manifest, cluster: FakeCluster | None = None, nodes: int = 3) -> FakeCluster:
    """Vpc ``blue`` with the Subnets ``inside`` and ``other``, and the macvlan Subnet ``wire``."""
    cluster = _add_network(cluster, nodes) if cluster else _network(nodes)
    cluster.apply(*manifests)
    return cluster


def deployment(cluster: FakeCluster, name: str = "out") -> Any:
    """The whole Deployment, as the controller's writes have made it."""
    document: Mapping[str, Any] = {}
    for write in cluster.writes:
        if write.key == (DEPLOYMENTS.resource, TEAM, name):
            document = write.applied or write.body
    return document


def start(cluster: FakeCluster, name: str, node: str, of: str = "out", phase: str = "Running") -> None:
    """A replica, as the Deployment's template says."""
    template = deployment(cluster, of)["spec"]["template"]["metadata"]
    cluster.apply({**pod(name, TEAM, node, **template), "status": {"phase": phase}})
    cluster.report_applied(name, TEAM)


def answer(cluster: FakeCluster, name: str, status: str = "up") -> None:
    """OVN writes the status of the BFD session with the replica *name*."""
    sessions = [row for row in cluster.rows("BFD").values() if row["dst_ip"] == address(cluster, name)]
    cluster.external_write(*(Update("BFD", session.uuid, {"status": frozenset([status])}) for session in sessions))
    cluster.settle()


def address(cluster: FakeCluster, name: str, family: int = 4) -> str:
    return str(cluster.get(PODS, name, TEAM).metadata.annotations[IP_ADDRESS].split(",")[family == 6])


def hops(cluster: FakeCluster, priority: int = 29100, family: int = 4) -> list[set[str]]:
    policies = cluster.rows("Logical_Router_Policy").values()
    return [set(row["nexthops"]) for row in policies if row["priority"] == priority and f"ip{family}.src" in row["match"]]


def sources(cluster: FakeCluster, name: str = "out") -> set[str]:
    return set(cluster.rows("Address_Set")[f"{cluster.get(GATEWAYS, name, TEAM).row_name}.ipv4"]["addresses"])


def status(cluster: FakeCluster, name: str = "out", in_namespace: str = TEAM) -> Any:
    return msgspec.json.decode(cluster.get(GATEWAYS, name, in_namespace).status)


def message(cluster: FakeCluster, name: str = "out") -> str:
    return str(status(cluster, name)["conditions"][0]["message"])


def tracer_of(cluster: FakeCluster, southbound: Database | None = None) -> Tracer:
    network = LogicalNetwork(cluster.engine.store, command.snapshot(cluster.database.replica)[1])
    return Tracer(network, Resolver(network, cluster.caches), southbound or Database("unix:nowhere"), {}, partial(command.hop, cluster))
