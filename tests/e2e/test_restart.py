"""Each part of the product is restarted while pods ping every 10 ms and hold a TCP connection.

The gaps are written down (``figures.json`` in the bed's folder), not judged: what must hold is that traffic comes back by itself
and that no connection breaks.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path

import pytest

from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Pod, namespace_spec, pod_spec
from tests.e2e.interfaces import Neighbours, neighbours
from tests.e2e.stream import Stream

pytestmark = pytest.mark.on_demand  # test_upgrade.py restarts all parts at once

NAMESPACE = "e2e-restart"
PORT = 7000
PROBE = Path(__file__).with_name("probe.py").read_text()
REPLY = re.compile(r"^\[(\d+\.\d+)\] \d+ bytes from .* icmp_seq=(\d+) ", re.M)
PING = "ping -D -n -i 0.01 -W 1 {} & p=$!; read end; kill -INT $p; wait $p"
SPEAK_FIRST = """import socket, sys
with socket.create_server(("::", int(sys.argv[1])), family=socket.AF_INET6, dualstack_ipv6=True) as server:
    print("listening", flush=True)
    link = server.accept()[0]
    print("accepted", flush=True)
    input()
    link.settimeout(20)
    link.send(b"?")
    try:
        print("answered" if link.recv(1) else "closed")
    except ConnectionResetError:
        print("reset")"""
WAIT = """import select, socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2]))) as link:
    if link in select.select([link, sys.stdin], [], [])[0]:
        link.send(link.recv(1))"""


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[tuple[Pod, Pod]]:
    """The client on node1 and the server on node2."""
    cluster.alone()  # another module may have had a namespace of this name
    cluster.create(namespace_spec(NAMESPACE))
    serve = ("python3", "-c", PROBE, "serve", str(PORT))
    wait = ("sleep", "infinity")
    client, server = cluster.run_pods(
        NAMESPACE,
        pod_spec(NAMESPACE, "client", node="node1", image=TOOLS, command=wait),
        pod_spec(NAMESPACE, "server", node="node2", image=TOOLS, command=serve),
    )
    cluster.settle()
    yield client, server
    cluster.delete("namespace", NAMESPACE, wait=False)


@pytest.fixture(scope="module")
def interfaces(cluster: Cluster) -> Iterator[Neighbours]:
    """Pods with three interfaces, which live through all restarts."""
    with neighbours(cluster) as pods:
        pods.talk()
        yield pods


def replace_pods(cluster: Cluster, label: str, node: str = "") -> None:
    """Deletes the pods of a part, on one node or everywhere, and waits until the part is whole again with others."""
    selector = ["-l", f"app={label}", *([f"--field-selector=spec.nodeName={node}"] if node else [])]
    old = {pod["metadata"]["uid"] for pod in cluster.all("pod", SYSTEM, *selector)}
    assert old
    cluster.kubectl("-n", SYSTEM, "delete", "pod", *selector, "--wait=true")

    def others() -> bool:
        present = cluster.all("pod", SYSTEM, *selector)
        ready = [pod for pod in present if any(c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", ()))]
        return len(ready) == len(old) and not old & {pod["metadata"]["uid"] for pod in present}

    cluster.eventually(others, f"new pods of {label}", 300)
    cluster.steady()


def pings(text: str) -> dict[str, float]:
    """Of ping's output: the longest time (seconds) between two replies with a lost one between them, how many were sent and lost.

    On a busy machine ping itself pauses, so time without a loss is no gap. ``lost_at_end`` counts those after the last reply.
    Fails when there was no reply.
    """
    replies = [(float(stamp), int(number)) for stamp, number in REPLY.findall(text)]
    replies.sort(key=lambda reply: reply[1])  # a packet that waits for the switch's daemon may be overtaken
    counts = re.search(r"(\d+) packets transmitted, (\d+) received", text)
    assert counts and len(replies) > 1, text[-1000:]
    gaps = []
    for (earlier, one), (later, next_one) in pairwise(replies):
        if next_one > one + 1:
            gaps.append(later - earlier)
            print(
                f"{time.strftime('%T', time.gmtime(earlier))}: {next_one - one - 1} replies are missing in {text.partition(' (')[0][:50]}"
            )
    sent, received = map(int, counts.groups())
    return {"gap": round(max(gaps, default=0.0), 3), "sent": sent, "lost": sent - received, "lost_at_end": sent - replies[-1][1]}


PARTS = {
    "controller": ("kube-ovn-controller", ""),
    "agent": ("kube-ovn-cni", ""),
    "ovn-central": ("ovn-central", ""),
    "ovs-ovn": ("ovs", "node2"),
}


@pytest.mark.parametrize("part", PARTS)
def test_traffic_survives_a_restart(
    cluster: Cluster, pods: tuple[Pod, Pod], interfaces: Neighbours, record: Callable[[str, object], None], part: str
) -> None:
    client, server = pods
    entry = cluster.inside_argv(client)
    streams = {f"ping{family}": Stream([*entry, "sh", "-c", PING.format(address)]) for family, address in server.addresses.items()}
    streams["node ping4"] = Stream(cluster.on_argv("node2", "sh", "-c", PING.format(server.addresses["4"])))
    tcp = Stream([*entry, "python3", "-c", PROBE, "hold", server.addresses["4"], str(PORT)])
    assert tcp.next_line() == "held\n"
    try:
        replace_pods(cluster, *PARTS[part])
        cluster.settle()
        for address in server.addresses.values():  # traffic is back before the streams end
            cluster.pings(client, address)
    finally:
        printed = {name: stream.end() for name, stream in streams.items()}
        held = tcp.end()
    figures = {name: pings(text) for name, text in printed.items()}
    figures["tcp4"] = json.loads(held)
    record(f"restart of {part}", figures)
    assert figures["tcp4"]["sent"] == figures["tcp4"]["came"] > 0
    interfaces.talk()


def test_the_userspace_datapath_forgets_a_connection_to_a_service(cluster: Cluster, pods: tuple[Pod, Pod]) -> None:
    """Shows the limitation switch-restart-reset: the backend sends first after the client's switch was replaced."""
    backend, client = pods
    spec = {"selector": {"pod": backend.name}, "ports": [{"port": PORT + 1}]}
    cluster.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "backend", "namespace": NAMESPACE}, "spec": spec})
    cluster.settle(NAMESPACE)
    address = cluster.get("service", "backend", NAMESPACE)["spec"]["clusterIP"]
    serving = Stream(cluster.exec_argv(cluster.get("pod", backend.name, NAMESPACE), ("python3", "-c", SPEAK_FIRST, str(PORT + 1))))
    assert serving.next_line() == "listening\n"
    asking = Stream(cluster.exec_argv(cluster.get("pod", client.name, NAMESPACE), ("python3", "-c", WAIT, address, str(PORT + 1))))
    assert serving.next_line() == "accepted\n"
    replace_pods(cluster, "ovs", client.node)
    cluster.settle()
    outcome = serving.end()
    asking.end()
    assert outcome == ("reset\n" if client.node in cluster.plan.containers else "answered\n")


def test_pods_come_and_go_after_all_that(cluster: Cluster, pods: tuple[Pod, Pod]) -> None:
    client, _ = pods
    pod = cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "late", node="node2"))[0]
    cluster.settle()
    for address in pod.addresses.values():
        cluster.pings(client, address)


def test_all_interfaces_go_with_their_pod(cluster: Cluster, interfaces: Neighbours) -> None:
    cluster.delete("pod", interfaces.b.name, namespace=interfaces.b.namespace)
    ends = ("ip", "-br", "link", "show", "group", "111")
    cluster.eventually(lambda: "_net" not in cluster.on(interfaces.b.node, *ends), "end of the node's ends")
