"""Every address of a pod with several interfaces answers, whoever asks. With ``$OVNLOOM_MULTUS``, Multus makes the interfaces."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping

import pytest

from ovnloom.core.kube.names import NETWORKS
from tests.e2e.cluster import TOOLS, Cluster, Pod, pod_spec, subnet_spec
from tests.e2e.interfaces import NAMESPACE, definition, networks, plug

LAN = {"4": "10.221.3.0/24", "6": "fd00:221:3::/112"}
ASKED = {
    "server": ("blue@data1,blue@data2,green", {"data1": "blue", "data2": "blue", "net3": "green"}),
    "client": ("blue,blue", {"net1": "blue", "net2": "blue"}),
    "near": ("lan@m1,lan@m2", {"m1": "lan", "m2": "lan"}),
    "far": ("lan", {"net1": "lan"}),
}


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[Mapping[str, Pod]]:
    """``lan`` is a network of macvlan, whose Subnet lists the Namespace."""
    provider, blocks = f"lan.{NAMESPACE}", ",".join(LAN[family] for family in cluster.families)
    with networks(cluster):
        cluster.create(
            definition("lan", type="macvlan", master="eth0", ipam={"type": "kube-ovn", "provider": provider}),
            subnet_spec("e2e-lan", blocks, namespace=NAMESPACE, provider=provider),
        )
        specs = [
            pod_spec(NAMESPACE, name, node=f"node{number % 2 + 1}", image=TOOLS, command=("sleep", "infinity"), notes={NETWORKS: text})
            for number, (name, (text, _)) in enumerate(ASKED.items())
        ]
        started = {pod.name: pod for pod in cluster.run_pods(NAMESPACE, *specs)}
        for name, (_, interfaces) in ASKED.items():
            for interface, network in interfaces.items():
                plug(cluster, started[name], interface, network)
        cluster.settle()
        yield started
    cluster.delete("subnet", "e2e-lan")


def addresses(cluster: Cluster, pod: Pod, family: str) -> dict[str, str]:
    """By interface."""
    links = json.loads(cluster.inside(pod, "ip", "-json", f"-{family}", "address"))
    return {link["ifname"]: held["local"] for link in links for held in link["addr_info"] if held["scope"] == "global"}


def test_every_address_answers_pods_and_nodes(cluster: Cluster, pods: Mapping[str, Pod], family: str) -> None:
    asked, askers = (addresses(cluster, pods[name], family) for name in ("server", "client"))
    assert len({*asked.values(), *askers.values()}) == 7
    for address in asked.values():
        for source in askers.values():
            cluster.pings(pods["client"], address, "-I", source)
        cluster.pings(pods["far"], address)
        for node in ("node1", "node2"):
            cluster.pings(node, address)


def test_each_macvlan_interface_has_its_own_address(cluster: Cluster, pods: Mapping[str, Pod], family: str) -> None:
    held = addresses(cluster, pods["near"], family)
    assert held["m1"] != held["m2"]
    for interface in ("m1", "m2"):
        cluster.pings(pods["far"], held[interface])
