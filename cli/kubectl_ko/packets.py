"""Packets between pods, nodes and Services, sent by temporary pods for `diagnose`."""

from __future__ import annotations

import ipaddress
import os
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.kubectl_ko.collect import ask_each
from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.kubectl_ko.findings import Findings
from ovnloom.cli.kubectl_ko.temporary import Task, temporary_pods

MOST_NODES = 20
ECHO_PORT = 15202
# Answers by TCP and UDP on the port that it is given.
ECHO_SERVER = """
import socketserver, sys, threading
class Stream(socketserver.ThreadingTCPServer):
    address_family, allow_reuse_address, daemon_threads = 10, True, True
class Datagrams(socketserver.ThreadingUDPServer):
    address_family, daemon_threads, max_packet_size = 10, True, 65535
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        if isinstance(self.request, tuple):
            self.request[1].sendto(self.request[0], self.client_address)
port = int(sys.argv[1])
threading.Thread(target=Datagrams(("::", port), Echo).serve_forever, daemon=True).start()
Stream(("::", port), Echo).serve_forever()
"""
# Prints each target that it is given, a tab, and why it does not answer: tcp-ADDRESS-PORT, udp-ADDRESS-PORT, or name-NAME to be resolved.
# kube-proxy refuses connections to a new Service until its next sync, so the attempts are spread over some seconds.
CLIENT = """
import socket, sys, time
from concurrent.futures import ThreadPoolExecutor
def fault_of(target):
    kind, _, rest = target.partition("-")
    address, _, port = rest.rpartition("-")
    fault, began = "", time.monotonic()
    for due in (0, 1.5, 5):
        time.sleep(max(0, began + due - time.monotonic()))
        try:
            if kind == "name":
                socket.getaddrinfo(rest, 443)
            elif kind == "tcp":
                socket.create_connection((address, int(port)), 3).close()
            else:
                with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as udp:
                    udp.settimeout(2)
                    udp.connect((address, int(port)))
                    udp.send(b"?")
                    udp.recv(9)
            return ""
        except OSError as error:
            fault = str(error) or "no answer"
    return fault
with ThreadPoolExecutor(16) as pool:
    for target, fault in zip(sys.argv[1:], pool.map(fault_of, sys.argv[1:])):
        print(target, fault, sep="\\t")
"""


def is_target(text: str) -> bool:
    """As Kube-OVN writes it: ``tcp-10.0.0.1-80``."""
    protocol, _, rest = text.partition("-")
    address, _, port = rest.rpartition("-")
    try:
        ipaddress.ip_address(address)
    except ValueError:
        return False
    return protocol in ("tcp", "udp") and port.isdecimal() and 0 < int(port) < 65536


def send_packets(cluster: Cluster, findings: Findings, node: str, subnet: Mapping[str, Any], targets: Sequence[str]) -> None:
    """Sends them from a pod on *node*, or on each; in *subnet*, if it is not empty.

    They go to *targets*; without these to the other pods and, if no *subnet* is given, to nodes, Services and DNS. Raises ``CommandError``.
    """
    nodes = {each["metadata"]["name"]: each for each in cluster.objects("nodes")}
    chosen = responding_nodes(cluster, findings, nodes, node)
    if not chosen or (node and node not in chosen):
        return
    namespaces = subnet.get("spec", {}).get("namespaces") or ()
    namespace = next(iter(namespaces), cluster.namespace)
    tasks = echo_servers(chosen, subnet)
    spec = {"type": "NodePort", "ports": [{"name": "echo", "protocol": "TCP", "port": ECHO_PORT}]}

    def absent(node: str, fault: str) -> None:
        findings.add(f"a pod on {node}", f"does not run: {fault}")

    with temporary_pods(cluster, "kubectl-ko-diagnose", namespace, tasks, spec, absent=absent) as (pods, service):
        meanings = {target: target for target in targets} or pod_targets(pods.values())
        if not targets and not subnet:
            meanings.update(service_targets(cluster, nodes, chosen, service))
        senders = [pod for pod in pods.values() if node in ("", pod.node)]
        probe_targets(cluster, findings, senders, meanings)


def responding_nodes(cluster: Cluster, findings: Findings, nodes: Mapping[str, Any], preferred: str) -> list[str]:
    """Returns up to ``MOST_NODES`` of *nodes* whose agents run a command, *preferred* first. Adds a finding for each that does not."""
    agents = [pod for pod in cluster.pods_of("kube-ovn-cni") if pod.node in nodes]
    agents.sort(key=lambda pod: (pod.node != preferred, pod.node))
    if len(agents) > MOST_NODES:
        print(f"Packets are sent on {MOST_NODES} of {len(agents)} nodes; `diagnose node NODE` chooses one.")
    responding = []
    for pod, agent in ask_each(agents[:MOST_NODES], lambda pod: cluster.first_responding([pod])):
        if agent:
            responding.append(pod.node)
        else:
            findings.add(pod.node, "does not answer the API server, so no packets are sent there")
    return responding


def echo_servers(nodes: Iterable[str], subnet: Mapping[str, Any]) -> dict[str, Task]:
    """Returns the task of an echo server for each of *nodes*; in *subnet*, if it is not empty."""
    annotations = {"ovn.kubernetes.io/logical_switch": subnet["metadata"]["name"]} if subnet else {}
    command = ("python3", "-c", ECHO_SERVER, str(ECHO_PORT))
    return {f"on-{number}": Task(node, command, annotations=annotations) for number, node in enumerate(nodes)}


def probe_targets(cluster: Cluster, findings: Findings, senders: Iterable[Pod], meanings: Mapping[str, str]) -> None:
    """Sends from each of *senders* to each target in *meanings*, and adds the outcomes to *findings*."""
    for pod, printed in ask_each(senders, lambda pod: cluster.exec(pod, "python3", "-c", CLIENT, *meanings)):
        print(f"#### packets from a pod on {pod.node}:")
        if isinstance(printed, CommandError):
            findings.add(f"a pod on {pod.node}", f"cannot send: {printed}")
            continue
        for line in printed.splitlines():
            target, _, fault = line.partition("\t")
            findings.add(meanings[target], f"does not answer a pod on {pod.node}: {fault}" if fault else "", "ok")


def pod_targets(pods: Iterable[Pod]) -> dict[str, str]:
    """Targets, and what each of them is."""
    targets = {}
    for pod in pods:
        for address in pod.object["status"]["podIPs"]:
            for protocol in ("tcp", "udp"):
                targets[f"{protocol}-{address['ip']}-{ECHO_PORT}"] = f"the pod {address['ip']} on {pod.node} by {protocol}"
    return targets


def service_targets(cluster: Cluster, nodes: Mapping[str, Any], chosen: Iterable[str], service: Mapping[str, Any]) -> dict[str, str]:
    """The API server, DNS, the kubelets of *chosen* nodes, and *service* by its addresses; what each of them is."""
    [api] = cluster.objects("service/kubernetes", "-n", "default")
    targets = {f"tcp-{address}-443": f"the API server at {address}" for address in api["spec"]["clusterIPs"]}
    targets["name-kubernetes.default.svc"] = "the name kubernetes.default.svc"
    [port] = service["spec"]["ports"]
    targets[f"tcp-{service['spec']['clusterIP']}-{port['port']}"] = "a Service by its ClusterIP"
    for name in chosen:
        for address in nodes[name]["status"]["addresses"]:
            if address["type"] == "InternalIP":
                targets[f"tcp-{address['address']}-10250"] = f"the kubelet of {name} at {address['address']}"
                if os.environ.get("WITHOUT_KUBE_PROXY", "false") != "true" and ":" not in address["address"]:
                    targets[f"tcp-{address['address']}-{port['nodePort']}"] = f"a Service by the NodePort of {name}, which is kube-proxy's,"
    return targets
