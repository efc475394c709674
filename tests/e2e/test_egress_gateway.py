"""An egress gateway of a Vpc, with macvlans in the nodes' own network: a host there sees the replicas' addresses, also while one goes."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, management, management6
from ovnloom.sdk.names import ALLOW_ANY_SENDER
from tests.e2e.api import Json
from tests.e2e.cluster import TOOLS, Cluster, Pod, curl, namespace_spec, pod_spec, subnet_spec

pytestmark = pytest.mark.on_demand  # tests/e2e/paths has such gateways, and tests/functional/egressgateway their failover

NAME, INSIDE, WIRE, PORT = "e2e-egress", "e2e-egress-pods", "e2e-egress-wire", 8427
REPLICAS = (231, 232, 233)  # their numbers in the nodes' network; one is spare


def address(family: str, number: int) -> str:
    return (management if family == "4" else management6)(number)


def status(cluster: Cluster) -> Json:
    gateway_status: Json = cluster.get("vpc-egress-gateways", "out", NAME)["status"]
    return gateway_status


def seen_as(cluster: Cluster, client: Pod, family: str) -> set[str]:
    """Of 20 connections, which all have to work."""
    return set(cluster.answers(client, curl(address(family, OUTSIDE), PORT), times=20))


def external_addresses(cluster: Cluster, family: str) -> set[str]:
    return {text for entry in status(cluster)["externalIPs"] for text in entry.split(",") if (":" in text) == (family == "6")}


@pytest.fixture(scope="module")
def client(cluster: Cluster) -> Iterator[Pod]:
    of_bed = cluster.plan.families
    namespace = namespace_spec(NAME)
    namespace["metadata"]["annotations"] = {ALLOW_ANY_SENDER: "true"}
    wire = {"provider": f"wire.{NAME}", "gateway": of_bed(management(GATEWAY), management6(GATEWAY))}
    spec = {
        "vpc": NAME,
        "replicas": 2,
        "internalSubnet": INSIDE,
        "externalSubnet": WIRE,
        "externalIPs": [of_bed(management(number), management6(number)) for number in REPLICAS],
        "bfd": {"enabled": True, "minRX": 300, "minTX": 300, "multiplier": 10},  # other tests keep the machine busy
        "selectors": [{"podSelector": {"matchLabels": {"pod": "client"}}}],
    }
    try:
        cluster.create(
            namespace,
            {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": NAME}, "spec": {"namespaces": [NAME]}},
            subnet_spec(INSIDE, of_bed("10.227.0.0/24", "fd00:227::/112"), vpc=NAME, namespaces=[NAME]),
            subnet_spec(WIRE, of_bed(f"{management(0)}/24", f"{management6(0)}/64"), **wire),
            {"apiVersion": "kubeovn.io/v1", "kind": "VpcEgressGateway", "metadata": {"name": "out", "namespace": NAME}, "spec": spec},
        )
        [pod] = cluster.run_pods(NAME, pod_spec(NAME, "client", node="node1", image=TOOLS, command=("sleep", "inf")))
        cluster.wait("condition=Ready", "vpc-egress-gateways/out", namespace=NAME)
        cluster.settle()
        with cluster.web_outside(PORT):
            yield pod
    finally:
        cluster.delete("namespace", NAME)
        cluster.delete("subnet", INSIDE, WIRE)
        cluster.delete("vpc", NAME, wait=False)


def test_a_host_outside_sees_both_replicas(cluster: Cluster, client: Pod, family: str) -> None:
    assert len(set(status(cluster)["workload"]["nodes"])) == 2
    assert seen_as(cluster, client, family) == external_addresses(cluster, family)


def test_traffic_goes_on_while_replicas_go_and_come(cluster: Cluster, client: Pod) -> None:
    family = cluster.families[0]
    first, _ = (pod["metadata"]["name"] for pod in cluster.all("pod", NAME, "--selector=app=vpc-egress-gateway"))
    cluster.delete("pod", first, namespace=NAME)
    assert seen_as(cluster, client, family) <= {address(family, number) for number in REPLICAS}
    cluster.kubectl("-n", NAME, "scale", "veg/out", "--replicas=1")
    cluster.wait("condition=Ready", "vpc-egress-gateways/out", namespace=NAME)
    cluster.eventually(lambda: len(external_addresses(cluster, family)) == 1, "one replica")
    cluster.settle()
    assert seen_as(cluster, client, family) == external_addresses(cluster, family)
