"""What OVN's flows cost a packet between two nodes: Pods beside plain Geneve on the same switches, in turns.

./loom up --nodes 1 --machines 2 && ./loom test e2e tests/bench/datapath.py -s
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median, quantiles
from typing import NamedTuple

import pytest

from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Pod, pod_spec
from tests.e2e.conftest import cluster, namespace
from tests.plugins.acl.words import network_policy

__all__ = ["cluster", "namespace"]
pytestmark = pytest.mark.e2e

ROUNDS, SECONDS, ROUND_TRIPS, CONNECTIONS = 6, 3, 1000, 200
BRIDGE, LINK, PORT = "br-plain", "plain0", 5000
PLAIN_CLIENT, PLAIN_SERVER = "198.18.0.1", "198.18.0.2"
SERVER = f"""
import socket
server = socket.create_server(("", {PORT}), backlog=1024)
while True:
    with server.accept()[0] as link:
        while data := link.recv(1 << 20):
            if data == b"?":
                link.send(data)
"""
CLIENT = f"""
import socket, statistics, sys, time
def connect():
    return socket.create_connection((sys.argv[1], {PORT}), 30)
def round_trip(link):
    began = time.monotonic()
    link.send(b"?"), link.recv(1)
    return time.monotonic() - began
def latency():
    with connect() as link:
        return statistics.median(round_trip(link) for _ in range({ROUND_TRIPS}))
def throughput():
    with connect() as link:
        began, sent = time.monotonic(), 0
        while time.monotonic() < began + {SECONDS}:
            sent += link.send(bytes(1 << 17))
        link.shutdown(socket.SHUT_WR), link.recv(1)
        return sent / (time.monotonic() - began)
def connections():
    for _ in range({CONNECTIONS}):
        with connect() as link:
            round_trip(link)
    return 0
print(globals()[sys.argv[2]]())
"""


class Counters(NamedTuple):
    lookups: int
    upcalls: int


def on_switch(cluster: Cluster, pod: Pod, *words: str) -> str:
    [switch] = cluster.all("pod", SYSTEM, "--selector=app=ovs", f"--field-selector=spec.nodeName={pod.node}")
    return cluster.in_container(switch, *words).strip()


def counters(cluster: Cluster, pod: Pod) -> Counters:
    [(hit, missed)] = re.findall(r"hit:(\d+) missed:(\d+)", on_switch(cluster, pod, "ovs-appctl", "dpctl/show"))
    return Counters(int(hit) + int(missed), int(missed))


@contextmanager
def plain_geneve(cluster: Cluster, pod: Pod, address: str, peer: Pod) -> Iterator[None]:
    """Gives *pod* a second interface, on a bridge that has only a tunnel to the node of *peer*."""

    def vsctl(line: str) -> str:
        return on_switch(cluster, pod, "ovs-vsctl", *line.split()).strip('"')

    port = vsctl(f"--bare --columns=name find Interface external_ids:pod_name={pod.name} external_ids:pod_namespace={pod.namespace}")
    space, mtu = Path(vsctl(f"get Interface {port} external_ids:pod_netns")).name, vsctl(f"get Interface {port} mtu")
    datapath, remote = vsctl("get Bridge br-int datapath_type"), cluster.node_address(peer.node, "4")
    with ExitStack() as undo:
        cluster.on(pod.node, *f"ip link add {LINK} up mtu {mtu} type veth peer name {LINK} mtu {mtu} netns {space}".split())
        undo.callback(cluster.on, pod.node, "ip", "link", "delete", LINK)
        cluster.on(pod.node, "ip", "-n", space, "-batch", "-", stdin=f"address add {address}/24 dev {LINK}\nlink set {LINK} up\n")
        if datapath == "netdev":
            cluster.on(pod.node, "ip", "netns", "exec", space, "ethtool", "-K", LINK, "tx", "off")
        vsctl(f"add-br {BRIDGE} -- set Bridge {BRIDGE} datapath_type={datapath} -- add-port {BRIDGE} {LINK}")
        undo.callback(vsctl, f"del-br {BRIDGE}")
        tunnel = f"type=geneve options:remote_ip={remote} options:key=16000000 options:csum=true"
        vsctl(f"add-port {BRIDGE} plain-tunnel -- set Interface plain-tunnel {tunnel}")
        yield


def compare(cluster: Cluster, client: Pod, label: str, address: str) -> None:
    def measure(target: str, what: str) -> float:
        return float(cluster.inside(client, "python3", "-c", CLIENT, target, what))

    for what in ("throughput", "latency"):
        ratios = [measure(address, what) / measure(PLAIN_SERVER, what) for _ in range(ROUNDS)]
        low, _, high = quantiles(ratios)
        print(f"COST {label}: {what} is {median(ratios):.2f} times that of plain Geneve (quartiles {low:.2f}, {high:.2f})")
    before = counters(cluster, client)
    measure(address, "latency")
    between = counters(cluster, client)
    measure(address, "connections")
    upcalls = counters(cluster, client).upcalls - between.upcalls
    lookups = between.lookups - before.lookups
    print(f"COST {label}: {lookups / (2 * ROUND_TRIPS):.1f} lookups a packet, {upcalls / CONNECTIONS:.2f} upcalls a connection")


def test_cost(cluster: Cluster, namespace: str) -> None:
    near, far = cluster.plan.nodes[-2:]
    client, server = cluster.run_pods(
        namespace,
        pod_spec(namespace, "client", node=near, image=TOOLS, command=("sleep", "infinity")),
        pod_spec(namespace, "server", node=far, image=TOOLS, command=("python3", "-c", SERVER)),
    )
    cluster.kubectl("-n", namespace, "expose", "pod", "server", f"--port={PORT}")
    with plain_geneve(cluster, client, PLAIN_CLIENT, server), plain_geneve(cluster, server, PLAIN_SERVER, client):
        cluster.settle(namespace)
        compare(cluster, client, "Pod to Pod", server.addresses["4"])
        cluster.create(network_policy("server", namespace, ingress=[{"from": [{"podSelector": {}}], "ports": [{"port": PORT}]}]))
        cluster.settle(namespace)
        compare(cluster, client, "Service and NetworkPolicy", cluster.get("service", "server", namespace)["spec"]["clusterIP"])
