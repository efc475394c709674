"""Users who distrust each other: what a pod sends in another's name does not arrive, and nobody joins or catches what is another's."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from ovnloom.core.kube.names import ANNOTATION
from ovnloom.sandbox.command import CommandFailed
from ovnloom.sdk.names import ALLOW_ANY_SENDER
from tests.e2e.cluster import AGNHOST, PORT, TOOLS, Cluster, Pod, curl, namespace_spec, pod_spec, subnet_spec
from tests.e2e.stream import Stream

SHOP, GUEST, VPC = "e2e-tenants-shop", "e2e-tenants-guest", "e2e-tenants"
FRAMES = Path(__file__).with_name("frames.py").read_text()
LISTEN = """
import select, socket, sys
ports = {}
for port in map(int, sys.argv[1:]):
    one = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    one.bind(("::", port))
    ports[one] = port
print("listening", flush=True)
heard = set()
while int(sys.argv[-1]) not in heard:
    for one in select.select(list(ports), [], [])[0]:
        if one.recv(100) == b"x":  # not what real tunnels carry meanwhile
            heard.add(ports[one])
print(*sorted(heard))
"""
SEND = """
import socket, sys
for port in map(int, sys.argv[2:]):
    with socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM) as one:
        one.sendto(b"x", (sys.argv[1], port))
"""
TUNNELS, LAST = ("4789", "6081"), "6999"  # what is sent to the last one comes, and after the others


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[tuple[Pod, Pod, Pod]]:
    """One that lies, of one user, and two of another: who hears the lies, and who is pretended to send them."""
    cluster.create(namespace_spec(SHOP), namespace_spec(GUEST))
    wait, last = ("sleep", "infinity"), cluster.plan.nodes[-1]
    [liar] = cluster.run_pods(GUEST, pod_spec(GUEST, "liar", node="node1", image=TOOLS, command=wait))
    ours = [pod_spec(SHOP, name, node=last, image=TOOLS, command=wait) for name in ("hearer", "other")]
    yield liar, *cluster.run_pods(SHOP, *ours)  # type: ignore[misc]
    cluster.delete("namespace", SHOP, GUEST, wait=False)
    cluster.delete("vpc", VPC, wait=False)


def arrived(cluster: Cluster, liar: Pod, hearer: Pod, other: Pod) -> set[str]:
    """What of ``frames.py`` comes to the pod *hearer*."""
    cluster.settle()
    hosts = json.dumps({name: {"mac": pod.mac, **pod.addresses} for name, pod in (("me", liar), ("you", hearer), ("other", other))})
    watch = Stream(cluster.inside_argv(hearer, "python3", "-c", FRAMES, "watch", hosts))
    assert watch.next_line() == "watching\n"
    cluster.inside(liar, "python3", "-c", FRAMES, "send", hosts)
    return set(json.loads(watch.end()))


def test_a_pod_sends_only_as_itself(cluster: Cluster, pods: tuple[Pod, Pod, Pod]) -> None:
    """And the same frames come where the owner of the cluster allows a pod to send as others."""
    liar = pods[0]
    assert arrived(cluster, *pods) == {"honest"}
    cluster.kubectl("annotate", "namespace", GUEST, f"{ALLOW_ANY_SENDER}=true")
    cluster.kubectl("-n", GUEST, "annotate", "pod", liar.name, f"{ANNOTATION}port_security=false")
    every = {"honest", "IPv4 source", "MAC", "ARP", *(("IPv6 source", "neighbour advertisement") if "6" in liar.addresses else ())}
    assert arrived(cluster, *pods) == every
    cluster.kubectl("annotate", "namespace", GUEST, f"{ALLOW_ANY_SENDER}-")
    assert arrived(cluster, *pods) == {"honest"}


def test_a_pod_reaches_no_end_of_a_tunnel(cluster: Cluster, pods: tuple[Pod, Pod, Pod], family: str) -> None:
    """Neither on its own node nor on another one. Nodes reach each other's."""

    def heard(node: str, send: Callable[[str], object]) -> str:
        listen = Stream(cluster.on_argv(node, "python3", "-c", LISTEN, *TUNNELS, LAST))
        assert listen.next_line() == "listening\n"
        send(cluster.node_address(node, family))
        return listen.end().strip()

    def by_pod(address: str) -> None:
        cluster.inside(pods[0], "python3", "-c", SEND, address, *TUNNELS, LAST)

    cluster.settle()
    last = cluster.plan.nodes[-1]
    for node in ("node1", last):
        assert heard(node, by_pod) == LAST
    assert heard(last, lambda address: cluster.on("node1", "python3", "-c", SEND, address, *TUNNELS, LAST)) == " ".join((*TUNNELS, LAST))


def test_networks_are_for_those_whom_they_name(cluster: Cluster, pods: tuple[Pod, Pod, Pod], own_subnet: Callable[[], str]) -> None:
    """A private Subnet of one user, and a Vpc. Another's pods do not join, do not reach it, and the Service catches nothing there."""
    vault, bank = own_subnet(), own_subnet()
    network = {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": VPC}, "spec": {"namespaces": [SHOP]}}
    cluster.create(network, subnet_spec(vault, "10.241.0.0/24", namespace=SHOP, private=True), subnet_spec(bank, "10.242.0.0/24", vpc=VPC))
    notes = {ANNOTATION + "logical_switch": vault}
    [web] = cluster.run_pods(SHOP, pod_spec(SHOP, "web", node="node1", image=AGNHOST, notes=notes))
    cluster.create(pod_spec(GUEST, "intruder", notes=notes))
    said = cluster.warning(GUEST, "intruder", "AcquireAddressFailed")
    assert f"Subnet {vault} is for other Namespaces" in said
    cluster.settle()
    assert cluster.is_blocked(pods[0], curl(web.addresses["4"], PORT, seconds=2))
    meta = {"name": "catching", "namespace": GUEST, "annotations": {ANNOTATION + "logical_router": VPC}}
    spec = {"selector": {"pod": "none"}, "ports": [{"port": 80}]}
    cluster.create({"apiVersion": "v1", "kind": "Service", "metadata": meta, "spec": spec})
    assert f"Vpc {VPC} is for other Namespaces" in cluster.warning(GUEST, "catching", "NotAllowed")
    cluster.eventually(partial(served_in, cluster, "catching", "ovn-cluster"), "the Service in the Vpc of its own pods")
    refused = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "outside", "namespace": GUEST}}
    with pytest.raises(CommandFailed, match="would catch what others send there"):
        cluster.create(refused | {"spec": {"ports": [{"port": 80}], "externalIPs": ["192.0.2.7"]}})
    cluster.delete("pod", "web", namespace=SHOP)


def served_in(cluster: Cluster, service: str, vpc: str) -> bool:
    notes = cluster.get("service", service, GUEST)["metadata"].get("annotations", {})
    return bool(notes.get(ANNOTATION + "vpc") == vpc)
