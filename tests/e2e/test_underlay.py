"""A node's main NIC leads to a physical network, and a pod is in it: the network that the nodes share."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator

import pytest

from tests.e2e.cluster import TOOLS, Cluster, Json, pod_spec, subnet_spec
from tests.thorough import on_demand

NETWORK, VLAN, SUBNET = "e2e-phys", "e2e-flat", "e2e-wire"


def custom(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def addresses(cluster: Cluster, node: str, device: str) -> set[str]:
    """Those of IPv4, with their prefix lengths."""
    return set(cluster.on(node, "sh", "-c", f"ip -4 -o address show dev {device} | awk '{{print $4}}'").split())


@pytest.fixture
def on_wire(cluster: Cluster) -> Iterator[tuple[str, set[str]]]:
    """The node that is in the physical network, and its addresses."""
    node = cluster.plan.nodes[-1]
    had = addresses(cluster, node, "eth0")
    selector = {"matchLabels": {"kubernetes.io/hostname": node}}
    cluster.create(
        custom("ProviderNetwork", NETWORK, defaultInterface="eth0", nodeSelector=selector), custom("Vlan", VLAN, provider=NETWORK)
    )
    try:
        yield node, had
    finally:  # in the wrong order: each stays until nobody needs it
        cluster.delete("provider-network", NETWORK, wait=False)
        cluster.delete("vlan", VLAN, wait=False)
        cluster.delete("subnet", SUBNET)


@on_demand
def test_a_pod_in_the_network_of_the_nodes(cluster: Cluster, namespace: str, on_wire: tuple[str, set[str]]) -> None:
    node, had = on_wire
    cluster.wait("jsonpath={.status.ready}=true", f"provider-network/{NETWORK}")
    bridge = f"br-{NETWORK}"
    assert addresses(cluster, node, bridge) >= had and not addresses(cluster, node, "eth0")
    told = f"--field-selector=involvedObject.name={node},reason=AddressesMoved"
    cluster.eventually(lambda: bool(cluster.all("events", "default", told)), "an Event that the addresses have moved")

    block = ipaddress.IPv4Network(min(had), strict=False)
    spec = {"gateway": str(block[-2]), "vlan": VLAN, "disableGatewayCheck": True}
    taken = [f"{block[1]}..{block[99]}", f"{block[121]}..{block[-2]}"]
    cluster.create(subnet_spec(SUBNET, str(block), excludeIps=taken, **spec))
    notes = {"ovn.kubernetes.io/logical_switch": SUBNET}
    [pod] = cluster.run_pods(namespace, pod_spec(namespace, "wired", node=node, image=TOOLS, command=("sleep", "inf"), notes=notes))
    assert block[99] < ipaddress.IPv4Address(pod.addresses["4"]) < block[121]
    cluster.settle()
    for other in cluster.plan.nodes[:-1]:
        cluster.pings(pod, cluster.node_address(other, "4"))
        cluster.pings(other, pod.addresses["4"])

    cluster.delete("pod", pod.name, namespace=namespace)
    cluster.delete("provider-network", NETWORK, wait=False)
    cluster.delete("vlan", VLAN, wait=False)
    cluster.delete("subnet", SUBNET)
    cluster.eventually(lambda: addresses(cluster, node, "eth0") >= had, "the NIC has its addresses again")
    cluster.steady()
