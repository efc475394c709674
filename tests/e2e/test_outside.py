"""External addresses of a custom Vpc: what the test of all paths does not try."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable, Iterator
from itertools import pairwise

import pytest

from ovnloom.core.kube.names import ANNOTATION
from ovnloom.sandbox import datacentre
from ovnloom.sandbox.command import run
from ovnloom.sandbox.plan import management
from tests.e2e.cluster import AGNHOST, PORT, Cluster, Json, Pod, curl, namespace_spec, pod_spec, subnet_spec, yaml_stream
from tests.e2e.power import set_cable

pytestmark = pytest.mark.on_demand  # tests/e2e/paths has these rules, and tests/functional/vpc a failover

NAMESPACE, HOST, GATEWAY = "e2e-outside", "172.28.10.253", "172.28.10.254"
FOR_ONE, FOR_ALL, FOR_PORTS, FOR_A_POD = (f"172.28.10.{number}" for number in range(150, 154))


def custom(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


NETWORK = [
    custom("ProviderNetwork", "net1", defaultInterface="eth2"),
    custom("Vlan", "e2e-outside", id=10, provider="net1"),
    subnet_spec("external", "172.28.10.0/24", vlan="e2e-outside", gateway=GATEWAY, excludeIps=["172.28.10.1..172.28.10.99", HOST]),
    namespace_spec(NAMESPACE),
    custom("Vpc", NAMESPACE, namespaces=[NAMESPACE], enableExternal=True, staticRoutes=[{"cidr": "0.0.0.0/0", "nextHopIP": GATEWAY}]),
    subnet_spec("e2e-inside", "10.223.0.0/24", vpc=NAMESPACE, namespaces=[NAMESPACE]),
]
RULES = [
    *(custom("OvnEip", f"e2e-{name}", v4Ip=address) for name, address in (("one", FOR_ONE), ("all", FOR_ALL), ("ports", FOR_PORTS))),
    custom("OvnFip", "e2e-one", ovnEip="e2e-one", ipName=f"web.{NAMESPACE}"),
    custom("OvnSnatRule", "e2e-all", ovnEip="e2e-all", vpcSubnet="e2e-inside"),
    custom(
        "RouterLBRule",
        "e2e-balanced",
        vpc=NAMESPACE,
        ovnEip="e2e-ports",
        namespace=NAMESPACE,
        selector=["pod:web"],
        ports=[{"name": "http", "protocol": "TCP", "port": 81, "targetPort": PORT}],
    ),
]


@pytest.fixture(scope="module")
def outside(cluster: Cluster) -> Iterator[Cluster]:
    """With a gateway on each node."""
    cluster.kubectl("label", "node", "--all", f"{ANNOTATION}external-gw=true")
    try:
        cluster.create(*NETWORK)
        cluster.run_pods(
            NAMESPACE, *(pod_spec(NAMESPACE, name, node=node, image=AGNHOST) for name, node in (("web", "node2"), ("db", "node3")))
        )
        cluster.create(*RULES)
        cluster.wait("condition=Ready", "ovn-fips/e2e-one", "ovn-snat-rules/e2e-all", "router-lb-rules/e2e-balanced")
        cluster.settle(NAMESPACE)
        yield cluster
    finally:
        for objects in (RULES, NETWORK):
            cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=yaml_stream(objects))
        cluster.kubectl("label", "node", "--all", f"{ANNOTATION}external-gw-")


def answer(cluster: Cluster, where: str) -> str:
    """What a host outside gets from *where*."""
    return run(datacentre.on_host(cluster.plan, "vlan10", "curl", "-s", "-m", "2", f"http://{where}"), timeout=60)


def test_a_balanced_port_is_changed(outside: Cluster) -> None:
    change = [{"op": "replace", "path": "/spec/ports/0/port", "value": 82}]
    assert outside.hostname("vlan10", FOR_PORTS, 81) == "web"
    outside.kubectl("patch", "router-lb-rule", "e2e-balanced", "--type=json", "-p", json.dumps(change))
    outside.settle(NAMESPACE)
    assert outside.hostname("vlan10", FOR_PORTS, 82) == "web"
    assert outside.is_blocked("vlan10", curl(FOR_PORTS, 81, seconds=2))


def test_who_is_seen_by_others(outside: Cluster) -> None:
    """A Pod that asks another one by its address outside."""
    db = outside.pod(NAMESPACE, "db")
    assert outside.source(db, FOR_ONE) == FOR_ALL


def test_a_forwarded_port_is_closed_with_its_rule(outside: Cluster) -> None:
    ports = {"protocol": "tcp", "externalPort": "90", "internalPort": str(PORT)}
    outside.create(custom("OvnDnatRule", "e2e-db", ovnEip="e2e-ports", ipName=f"db.{NAMESPACE}", **ports))
    try:
        outside.wait("condition=Ready", "ovn-dnat-rules/e2e-db")
        outside.settle()
        assert outside.hostname("vlan10", FOR_PORTS, 90) == "db"
    finally:
        outside.delete("ovn-dnat-rules", "e2e-db")
    outside.settle()
    assert outside.is_blocked("vlan10", curl(FOR_PORTS, 90, seconds=2))


@pytest.fixture
def in_default_vpc(outside: Cluster, namespace: str) -> Iterator[Pod]:
    """Gives a Pod of the default Vpc, which is connected to the external Subnet meanwhile."""
    [pod] = outside.run_pods(namespace, pod_spec(namespace, "client", node="node1", image=AGNHOST))
    patch = ("patch", "vpc", "ovn-cluster", "--type=merge", "-p")
    outside.kubectl(*patch, json.dumps({"spec": {"enableExternal": True}}))
    yield pod
    outside.delete("pod", pod.name, namespace=namespace)
    outside.kubectl(*patch, json.dumps({"spec": {"enableExternal": False}}))


@pytest.mark.parametrize("annotation", ["eip", "snat"])
def test_a_running_pod_gets_an_address_and_gives_it_back(outside: Cluster, in_default_vpc: Pod, annotation: str) -> None:
    def generated() -> list[Json]:
        return [one for one in outside.all("ovn-eips,ovn-fips,ovn-snat-rules") if one["metadata"]["name"].startswith("pod")]

    def are_ready() -> bool:
        return [one.get("status", {}).get("ready") for one in generated()] == [True, True]

    annotate = ("annotate", "pod", in_default_vpc.name, "-n", in_default_vpc.namespace)
    outside.kubectl(*annotate, f"{ANNOTATION}{annotation}={FOR_A_POD}")
    outside.eventually(are_ready, "an OvnEip and its rule")
    outside.settle()
    assert outside.source(in_default_vpc, FOR_ONE) == FOR_A_POD

    outside.kubectl(*annotate, f"{ANNOTATION}{annotation}-")
    outside.eventually(lambda: not generated(), "the end of the OvnEip and its rule")
    outside.settle()
    assert outside.source(in_default_vpc, FOR_ONE) == management(1)


def test_the_cable_of_the_gateway_node_is_pulled(outside: Cluster, record: Callable[[str, object], None]) -> None:
    def answers() -> bool:
        return answer(outside, f"{FOR_ONE}:{PORT}/hostname") == "web"

    def not_ready() -> list[str]:
        return list(outside.get("provider-networks", "net1")["status"].get("notReadyNodes", ()))

    def fail_over() -> None:
        node = outside.get("ips", f"{NAMESPACE}-external")["spec"]["nodeName"]
        set_cable(outside.plan, node, plugged=False)
        try:
            outside.eventually(answers, "an answer through another node")
            outside.eventually(lambda: not_ready() == [node], f"{node} as not ready in the ProviderNetwork")
            outside.settle()
            assert outside.hostname("vlan10", FOR_ONE) == "web"
        finally:
            set_cable(outside.plan, node, plugged=True)
            outside.eventually(lambda: not not_ready(), f"{node} back in the ProviderNetwork")

    assert outside.hostname("vlan10", FOR_ONE) == "web"
    pings = datacentre.on_host(outside.plan, "vlan10", "ping", "-D", "-i", "0.1", "-w", "600", FOR_ONE)
    with subprocess.Popen(pings, stdout=subprocess.PIPE, text=True) as ping:
        try:
            assert ping.stdout
            replies = (float(line[1 : line.index("]")]) for line in ping.stdout if "bytes from" in line)
            times = [next(replies)]
            fail_over()
            fail_over()  # the new gateway has kept the port
        finally:
            ping.terminate()
        times += replies
    record("seconds without a reply when a cable is pulled and put back", round(max(later - one for one, later in pairwise(times)), 2))
