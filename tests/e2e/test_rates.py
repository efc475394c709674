"""Rates, delays and mirrors of pods, with real packets: iperf3, ping, tcpdump. In the default tier, tests/functional/qos has the rates."""

from __future__ import annotations

import asyncio
import json
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ovnloom.plugins.qos.kernel import is_supported
from ovnloom.sandbox.plan import OUTSIDE, management, management6
from tests.e2e.cluster import AGNHOST, IN_A_ROW, TOOLS, Client, Cluster, pod_spec, subnet_spec
from tests.e2e.stream import Stream
from tests.thorough import on_demand

P = "ovn.kubernetes.io/"
SERVER = ("iperf3", "--server")
SINK_PORT = 9103
MEASUREMENTS = 3
UNLIMITED = float("inf")
# outside the cluster: receives until the sender ends, then closes the connection
SINK = """
import socket, sys
with socket.create_server(("::", int(sys.argv[1])), family=socket.AF_INET6, dualstack_ipv6=True) as server:
    print("ready", flush=True)
    while True:
        with server.accept()[0] as connection:
            while connection.recv(65536):
                pass
"""
# prints at how many Mbit/s it has sent 4 MB
SEND = """
import socket, sys, time
with socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=50) as connection:
    start = time.monotonic()
    connection.sendall(bytes(4_000_000))
    connection.shutdown(socket.SHUT_WR)
    connection.recv(1)
print(32 / (time.monotonic() - start))
"""


def notes(**said: str) -> dict[str, str]:
    return {P + key: value for key, value in said.items()}


def annotate(cluster: Cluster, kind: str, name: str, namespace: str = "", **said: str | None) -> None:
    words = [f"{P}{key}-" if value is None else f"{P}{key}={value}" for key, value in said.items()]
    cluster.kubectl(*(("-n", namespace) if namespace else ()), "annotate", "--overwrite", kind, name, *words)


def mbits(cluster: Cluster, client: Client, address: str, *options: str) -> float:
    """Measures what arrives of TCP in 3 s, in Mbit/s; with ``-R`` the client receives. 0 while the server is between two runs."""
    [printed] = cluster.answers(client, ("sh", "-c", 'iperf3 --json --time=3 "$@"; true', "sh", *options, "--client", address), times=1)
    report = json.loads(printed)
    return float(report["end"].get("sum_received", {}).get("bits_per_second", 0)) / 1e6


def between(cluster: Cluster, least: float, limit: float, measure: Callable[[], float]) -> None:
    """Fails if any measurement exceeds *limit* and the burst. A busy machine sends less, so only one has to exceed *least*."""
    cluster.settle()
    rates = []
    for _ in range(MEASUREMENTS):
        rates.append(measure())
        assert rates[-1] < limit * 1.2, f"{rates[-1]} Mbit/s pass a limit of {limit}"
        if rates[-1] > least:
            return
    raise AssertionError(f"no more than {least} Mbit/s pass: {rates}")


@on_demand
def test_a_pod_sends_and_receives_no_faster_than_it_may(cluster: Cluster, namespace: str) -> None:
    rates = notes(egress_rate="20", egress_burst="2", ingress_rate="40", ingress_burst="2")
    server, client = cluster.run_pods(
        namespace,
        pod_spec(namespace, "server", node=cluster.plan.nodes[-1], image=AGNHOST, command=SERVER),
        pod_spec(namespace, "client", node=cluster.plan.nodes[0], image=AGNHOST, command=("sleep", "infinity"), notes=rates),
    )
    address = server.addresses[cluster.families[0]]
    between(cluster, 10, 20, lambda: mbits(cluster, client, address))
    between(cluster, 25, 40, lambda: mbits(cluster, client, address, "-R"))
    annotate(cluster, "pod", "client", namespace, egress_rate="5", egress_burst="1", ingress_rate="10")
    between(cluster, 1, 5, lambda: mbits(cluster, client, address))
    between(cluster, 5, 10, lambda: mbits(cluster, client, address, "-R"))
    annotate(cluster, "pod", "client", namespace, egress_rate=None, ingress_rate=None)
    between(cluster, 50, UNLIMITED, lambda: mbits(cluster, client, address))
    between(cluster, 50, UNLIMITED, lambda: mbits(cluster, client, address, "-R"))


@on_demand
def test_a_node_limits_what_its_pods_have_with_the_outside(cluster: Cluster, namespace: str) -> None:
    node = cluster.plan.nodes[-1]
    outside = pod_spec(namespace, "outside", node=node, image=AGNHOST, command=SERVER)
    outside["spec"]["hostNetwork"] = True
    client = pod_spec(namespace, "client", node=node, image=AGNHOST, command=("sleep", "infinity"))
    _, client_pod = cluster.run_pods(namespace, outside, client)
    address = cluster.node_address(node, cluster.families[0])
    with annotated_node(cluster, node, egress_rate="10", egress_burst="1", ingress_rate="30", ingress_burst="2"):
        between(cluster, 3, 10, lambda: mbits(cluster, client_pod, address))
        between(cluster, 4, 30, lambda: mbits(cluster, client_pod, address, "-R"))  # TCP gets less than a meter lets through


@on_demand
def test_a_gateway_limits_what_leaves_by_it(cluster: Cluster, namespace: str, own_subnet: Callable[[], str]) -> None:
    """With several gateways of a Subnet. Only the rate of the one that serves counts."""
    family = cluster.families[0]
    subnet, cidr = own_subnet(), {"4": "10.79.0.0/24", "6": "fd79::/112"}[family]
    gateways = {"gatewayType": "centralized", "gatewayNode": "node2,node1"}
    cluster.create(subnet_spec(subnet, cidr, namespace=namespace, natOutgoing=True, **gateways))
    cluster.wait("condition=Ready", f"subnet/{subnet}")
    [client] = cluster.run_pods(namespace, pod_spec(namespace, "client", node="node1", image=TOOLS, command=("sleep", "infinity")))
    address = (management if family == "4" else management6)(OUTSIDE)

    def sent() -> float:
        return float(cluster.inside(client, "python3", "-c", SEND, address, str(SINK_PORT), timeout=60))

    with subprocess.Popen(cluster.outside_argv(sys.executable, "-c", SINK, str(SINK_PORT)), stdout=subprocess.PIPE, text=True) as sink:
        assert sink.stdout and sink.stdout.readline() == "ready\n"
        try:
            with annotated_node(cluster, "node1", egress_rate="10", egress_burst="1"):
                between(cluster, 30, UNLIMITED, sent)
            with annotated_node(cluster, "node2", egress_rate="10", egress_burst="1"):
                between(cluster, 1, 10, sent)
        finally:
            sink.kill()


@contextmanager
def annotated_node(cluster: Cluster, node: str, **said: str) -> Iterator[None]:
    annotate(cluster, "node", node, **said)
    try:
        yield
    finally:
        annotate(cluster, "node", node, **dict.fromkeys(said))


def test_packets_are_late_or_the_author_hears_why_not(cluster: Cluster, namespace: str) -> None:
    near, far = cluster.run_pods(
        namespace,
        pod_spec(namespace, "near", image=AGNHOST),
        pod_spec(namespace, "far", node=cluster.plan.nodes[0], image=AGNHOST, notes=notes(latency="200")),
    )
    if asyncio.run(is_supported("netem")):
        cluster.settle()
        times = re.findall(r"time=([0-9.]+)", cluster.pings(near, far.addresses[cluster.families[0]]))
        assert min(map(float, times)) > 200
    else:
        said = cluster.warning(namespace, "far", "NotSupported")
        assert f"have no effect on node {far.node}, whose kernel has no netem" in said


def test_each_packet_of_a_mirrored_pod_is_seen_once_on_its_node(cluster: Cluster, namespace: str) -> None:
    watched, other = cluster.run_pods(
        namespace,
        pod_spec(namespace, "watched", node=cluster.plan.nodes[-1], image=AGNHOST),
        pod_spec(namespace, "other", node=cluster.plan.nodes[0], image=AGNHOST),
    )
    annotate(cluster, "pod", "watched", namespace, mirror="true")
    cluster.settle()
    family = cluster.families[0]
    here, there = watched.addresses[family], other.addresses[family]
    echo = {"4": "icmp", "6": "(ip6[40] = 128 or ip6[40] = 129)"}[family]
    packets = 4 * IN_A_ROW  # one copy too many would take the place of one of the last
    tcpdump = ("tcpdump", "-Z", "root", "--immediate-mode", "-ltnn", "-i", "mirror0", "-c", str(packets), f"{echo} and host {there}")
    capture = Stream(cluster.on_argv(watched.node, "timeout", "60", *tcpdump))
    capture.wait_for("listening")

    cluster.pings(other, here)
    cluster.pings(watched, there)

    copies = re.findall(r"(\S+) > (\S+): (.*echo re.*)", capture.end())
    assert len(set(copies)) == packets, copies
    assert {(sender, receiver) for sender, receiver, _ in copies} == {(here, there), (there, here)}
