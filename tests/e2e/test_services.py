"""Services whose clients keep their address (``externalTrafficPolicy: Local``), and the ports by which answers find back."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ovnloom.core.kube.names import ANNOTATION
from tests.e2e.cluster import AGNHOST, PORT, Cluster, Json, Pod, curl, namespace_spec, pod_spec, subnet_spec

NAMESPACE = "e2e-services"
NODE_PORT = 30702
HIGH_PORT = 62000  # this and what follows are some of those that answers to other nodes go to, see plugins/node/README.md
NODE_PORT_LIKE = 31000  # and so are the NodePorts


@pytest.fixture(scope="module")
def web(cluster: Cluster) -> Iterator[Pod]:
    """A pod on the last node: the Service's only one."""
    spec: Json = {
        "selector": {"pod": "web"},
        "type": "NodePort",
        "externalTrafficPolicy": "Local",
        "ipFamilyPolicy": "PreferDualStack",
        "ports": [{"port": 80, "targetPort": PORT, "nodePort": NODE_PORT}],
    }
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web", "namespace": NAMESPACE}, "spec": spec}
    cluster.create(namespace_spec(NAMESPACE), service)
    [pod] = cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "web", node=cluster.plan.nodes[-1], image=AGNHOST))
    cluster.settle(NAMESPACE)
    yield pod
    cluster.delete("namespace", NAMESPACE, wait=False)


def seen(answer: str) -> str:
    """The address of the client, as the pod saw it."""
    return answer.rpartition(":")[0].strip("[]")


def test_a_node_keeps_its_address_when_it_asks_itself(cluster: Cluster, web: Pod, family: str) -> None:
    """Also where the pod is on another node: kube-proxy leaves no node without an answer."""
    for node in ("node1", web.node):
        address = cluster.node_address(node, family)
        assert cluster.source(node, address, NODE_PORT) == address


def test_a_node_reaches_a_pod_of_another_node_from_any_port(cluster: Cluster, web: Pod, family: str) -> None:
    command, *rest = curl(web.addresses[family], PORT, "clientip")
    for port in (HIGH_PORT, NODE_PORT_LIKE):
        answer = cluster.on("node1", command, "--local-port", str(port + int(family)), *rest)
        assert seen(answer) == cluster.node_address("node1", family)
        assert int(answer.rpartition(":")[2]) < 30000


def test_a_pod_reaches_any_port_of_another_node(cluster: Cluster, web: Pod, family: str) -> None:
    """From a Subnet whose pods keep their address outside of the cluster, too."""
    name = f"e2e-plain{family}"
    cidr = "10.231.0.0/24" if family == "4" else "fd00:10:231::/112"
    cluster.create(subnet_spec(name, cidr, natOutgoing=False))
    port = HIGH_PORT + 10 + int(family)
    listener = pod_spec(NAMESPACE, f"high{family}", node="node1", image=AGNHOST)
    listener["spec"]["hostNetwork"] = True
    container = listener["spec"]["containers"][0]
    container["args"] = ["netexec", f"--http-port={port}"]
    container["readinessProbe"]["httpGet"]["port"] = port
    plain = pod_spec(NAMESPACE, name, node=web.node, image=AGNHOST, notes={ANNOTATION + "logical_switch": name})
    plain["spec"]["containers"][0].pop("readinessProbe")  # the kubelet asks an address of the first family alone
    _, client = cluster.run_pods(NAMESPACE, listener, plain)
    address = cluster.node_address("node1", family)
    cluster.settle()
    for pod in (client, web):
        assert cluster.source(pod, address, port) == cluster.node_address(web.node, family)
    cluster.delete("pod", client.name, f"high{family}", namespace=NAMESPACE)
    cluster.delete("subnet", name, wait=False)
