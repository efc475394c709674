"""Pods in VLANs of the sandbox's data centre, with hosts that know nothing of the cluster. The first is that of the plugin's README."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest

from ovnloom.sandbox import datacentre
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE
from ovnloom.sdk.names import LOGICAL_SWITCH
from tests.conventions import repository
from tests.e2e.cluster import AGNHOST, PORT, TOOLS, Cluster, Pod, curl, namespace_spec, pod_spec, subnet_spec, yaml_stream
from tests.e2e.host_firewall import firewall_that_drops
from tests.e2e.stream import Stream

EXAMPLE = repository.sections(repository.text("plugins/underlay/README.md"))["Example"]
OFFICE, NIC, BRIDGE = "desks", "eth2", "br-net1"  # as the README has them
NAMESPACE, SUBNET = "e2e-vlans", "e2e-tills"
VLAN_20 = {"apiVersion": "kubeovn.io/v1", "kind": "Vlan", "metadata": {"name": "e2e-shop"}, "spec": {"id": 20, "provider": "net1"}}
NODE_PORT = 30721
NIC_MTU, OVERLAY_MTU = 1500, 1380  # with tunnels of either family


@dataclass(frozen=True, slots=True)
class Scene:
    """*printer* and *desk* are in VLAN 10, on two nodes, *till* is in VLAN 20, and *overlay* in none."""

    cluster: Cluster
    printer: Pod
    desk: Pod
    till: Pod
    overlay: Pod

    def host(self, vlan: int, number: int = OUTSIDE) -> list[str]:
        """The addresses of the host in *vlan*, or of the GATEWAY."""
        return datacentre.addresses(self.cluster.plan, vlan, number).split(",")

    def from_pod(self, pod: Pod, addresses: Sequence[str], mtu: int = NIC_MTU) -> str:
        """Pings with packets of *mtu* bytes, which nobody may fragment."""
        said = ""
        for address in addresses:
            headers = 48 if ":" in address else 28
            said += self.cluster.pings(pod, address, "-M", "do", "-s", str(mtu - headers))
        return said


def nic(cluster: Cluster, node: str) -> str:
    """What the node has on its NIC, and which bridges there are."""
    return cluster.on(node, "sh", "-c", f"ip -br link show {NIC}; ip -br address show {NIC}; ls /sys/class/net | grep ^br-")


@pytest.fixture(scope="module")
def nics(cluster: Cluster) -> dict[str, str]:
    """As they were before."""
    return {node: nic(cluster, node) for node in cluster.plan.nodes}


@pytest.fixture(scope="module")
def newcomer(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    """The words of a shell in a folder with ``loom`` and the file of the README."""
    folder: Path = tmp_path_factory.mktemp("newcomer")
    environment = f"OVNLOOM_BED={cluster.plan.name} PYTHONPATH={CHECKOUT}"
    (folder / "loom").write_text(f'#!/bin/sh\n{environment} exec {sys.executable} -P -m ovnloom.sandbox "$@"\n')
    (folder / "loom").chmod(0o755)
    [name] = re.findall(r"this file, `([^`]+)`", EXAMPLE)
    (folder / name).write_text(repository.blocks(EXAMPLE, "yaml")[0])
    return ["env", "-C", str(folder), "bash", "-euo", "pipefail", "-c"]


@pytest.fixture(scope="module")
def scene(cluster: Cluster, nics: dict[str, str], newcomer: list[str]) -> Iterator[Scene]:
    blocks = "172.28.20.0/24,fd00:172:28:20::/64"
    gateway, host = (datacentre.addresses(cluster.plan, 20, number) for number in (GATEWAY, OUTSIDE))
    places = {"desk": ("node1", OFFICE), "till": ("node2", SUBNET), "overlay": ("node1", "ovn-default")}
    specs = [
        pod_spec(NAMESPACE, name, node=node, image=TOOLS, command=("sleep", "inf"), notes={"ovn.kubernetes.io/logical_switch": subnet})
        for name, (node, subnet) in places.items()
    ]
    try:
        [commands] = repository.blocks(EXAMPLE, "sh")
        assert "1 received" in run([*newcomer, commands], timeout=300)
        tills = subnet_spec(SUBNET, blocks, vlan="e2e-shop", gateway=gateway, excludeIps=host.split(","))
        cluster.create(namespace_spec(NAMESPACE), VLAN_20, tills)
        pods = cluster.run_pods(NAMESPACE, *specs)
        cluster.settle()
        yield Scene(cluster, cluster.pod("default", "printer"), *pods)
    finally:
        remove(cluster)


def remove(cluster: Cluster) -> None:
    """All of it at once: what is in use stays until it is not."""
    own = (namespace_spec(NAMESPACE), subnet_spec(SUBNET, ""), VLAN_20)
    text = yaml_stream(own) + "---\n" + repository.blocks(EXAMPLE, "yaml")[0]
    cluster.kubectl("delete", "--ignore-not-found", "--now", "-f", "-", stdin=text)


def test_the_gateway_leads_to_other_vlans_and_nodes(scene: Scene) -> None:
    nodes = [scene.cluster.node_address("node3", family) for family in scene.cluster.families]
    scene.from_pod(scene.till, [*scene.desk.addresses.values()], OVERLAY_MTU)
    scene.cluster.settle()  # larger replies of the desk are fragments, which need the router's next hop: the limitation first-fragments
    said = scene.from_pod(scene.till, [*scene.host(10), *scene.desk.addresses.values(), *nodes])
    assert "ttl=64" not in said, "by a router, or by two"


def test_frames_have_the_tag_of_their_vlan(scene: Scene) -> None:
    plan = scene.cluster.plan
    words = ("timeout", "60", "tcpdump", "-Z", "root", "--immediate-mode", "-lenni", "node1")  # the switch's end of the node's wire
    capture = Stream(datacentre.on_host(plan, "switch", *words))
    while "listening" not in (line := capture.next_line()):
        assert line, "tcpdump has ended"
    scene.from_pod(scene.desk, scene.host(10)[:1], OVERLAY_MTU)
    seen: list[str] = []
    while len(seen) < 2 and (line := capture.next_line()):
        seen += [line] if "ICMP echo" in line else []
    capture.process.terminate()
    capture.end()
    assert len(seen) == 2 and all("vlan 10," in line for line in seen), seen


def test_an_address_that_a_host_has(scene: Scene) -> None:
    """A Pod may ask for it: whoever made the Subnet lists addresses of others for it."""
    cluster, [address, *_] = scene.cluster, scene.host(20)
    notes = {"ovn.kubernetes.io/logical_switch": SUBNET, "ovn.kubernetes.io/ip_address": ",".join(scene.host(20))}
    cluster.create(pod_spec(NAMESPACE, "twin", node="node1", notes=notes))
    words = f"IP address {address} has already been used by host with MAC"

    def said() -> bool:
        events = cluster.all("events", NAMESPACE, "--field-selector=involvedObject.name=twin,reason=FailedCreatePodSandBox")
        return any(words in event["message"] for event in events)

    cluster.eventually(said, "an Event that says who has the address")
    cluster.delete("pod", "twin", namespace=NAMESPACE)


def test_interconnection(scene: Scene) -> None:
    """Pods in the VLAN and others reach each other. Hosts see the node of a Pod that is in no VLAN."""
    scene.from_pod(scene.overlay, [*scene.printer.addresses.values(), *scene.host(10)], OVERLAY_MTU)
    scene.from_pod(scene.desk, [*scene.overlay.addresses.values()], OVERLAY_MTU)
    for address in scene.cluster.get("service", "a", "default")["spec"]["clusterIPs"]:
        assert all(scene.cluster.answers(scene.desk, curl(address, 80, "hostname")))


def test_a_node_port_behind_a_firewall_that_drops_by_default(scene: Scene) -> None:
    """The node forwards these connections from NIC to NIC."""
    cluster = scene.cluster
    ports = [{"port": 80, "targetPort": PORT, "nodePort": NODE_PORT}]
    spec = {"selector": {"pod": "shop"}, "ipFamilyPolicy": "PreferDualStack", "ports": ports, "type": "NodePort"}
    cluster.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "shop", "namespace": NAMESPACE}, "spec": spec})
    cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "shop", node="node2", image=AGNHOST, notes={LOGICAL_SWITCH: SUBNET}))
    cluster.settle(NAMESPACE)
    with firewall_that_drops(cluster, "node3", "iptables-nft"):
        for family in cluster.families:
            assert cluster.hostname("out", cluster.node_address("node3", family), NODE_PORT) == "shop"


def test_nics_are_as_before_when_the_network_is_deleted(scene: Scene, nics: dict[str, str]) -> None:
    cluster = scene.cluster
    assert all(BRIDGE in nic(cluster, node) for node in nics)
    remove(cluster)
    cluster.eventually(lambda: {node: nic(cluster, node) for node in nics} == nics, "the NICs as they were")
