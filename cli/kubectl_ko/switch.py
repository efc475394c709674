"""Open vSwitch on a node: its command line tools, and what a pod sends and receives."""

from __future__ import annotations

import json
import subprocess
import sys

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.kubectl_ko.errors import CommandError, UsageError

# Ends the command when standard input ends, which it does at Ctrl-C and when kubectl is killed. kubectl alone would leave it running.
# The kernel hands packets to tcpdump up to 0.1 s after they came, and those that it still holds are lost when tcpdump ends: hence the wait.
RUN_ATTACHED = """
exec 3<&0
"$@" 3<&- & command=$!
{ while read -r _; do :; done <&3; sleep 0.5; kill $command; } >/dev/null 2>&1 & watch=$!
wait $command; status=$?
kill $watch 2>/dev/null
exit $status
"""


def vsctl(cluster: Cluster, words: list[str]) -> None:
    node, more = node_first(words)
    cluster.replace_process_by(cluster.pod_on_node("ovs", node), "ovs-vsctl", *more)


def ofctl(cluster: Cluster, words: list[str]) -> None:
    node, more = node_first(words)
    cluster.replace_process_by(cluster.pod_on_node("ovs", node), "ovs-ofctl", *more)


def appctl(cluster: Cluster, words: list[str]) -> None:
    node, more = node_first(words)
    cluster.replace_process_by(cluster.pod_on_node("ovs", node), "ovs-appctl", *more)


def dpctl(cluster: Cluster, words: list[str]) -> None:
    """ovs-dpctl knows the kernel's datapath only. The userspace one is in ovs-vswitchd, which has the same commands."""
    node, more = node_first(words)
    pod = cluster.pod_on_node("ovs", node)
    command = next((number for number, word in enumerate(more) if not word.startswith("-")), None)
    if command is not None and "netdev" in cluster.exec(pod, "ovs-vsctl", "--if-exists", "get", "Bridge", "br-int", "datapath_type"):
        cluster.replace_process_by(pod, "ovs-appctl", f"dpctl/{more[command]}", *more[:command], *more[command + 1 :])
    cluster.replace_process_by(pod, "ovs-dpctl", *more)


def node_first(words: list[str]) -> tuple[str, list[str]]:
    if not words or words[0].startswith("-"):
        raise UsageError("the name of a node comes first")
    return words[0], words[1:]


def tcpdump(cluster: Cluster, words: list[str]) -> None:
    if not words or words[0].startswith("-"):
        raise UsageError("the name of a pod comes first")
    pod = cluster.pod(words[0])
    # -l, and with -w -U: each packet is written when it comes; -Z root: the containers may not change their user
    command = ["tcpdump", "-Z", "root", "-l", "-U", "-nn"]
    if pod.object["spec"].get("hostNetwork"):
        sys.exit(run_attached(cluster, cluster.pod_on_node("ovs", pod.node), *command, *words[1:]))
    agent = cluster.pod_on_node("kube-ovn-cni", pod.node)
    port = interface(cluster, agent, pod.port)
    if not port.get("pod_netns"):
        raise CommandError(f"the switch on {pod.node} has no port of {pod.namespace}/{pod.name}; `kubectl ko explain` says why")
    nic = port["name"] if pod.annotation("pod_nic_type") == "internal-port" else port.get("ovnloom-interface", "eth0")
    sys.exit(run_attached(cluster, agent, "nsenter", f"--net={port['pod_netns']}", "--", *command, "-i", nic, *words[1:]))


def run_attached(cluster: Cluster, pod: Pod, *argv: str) -> int:
    """The exit code of *argv* in *pod*. It gets a SIGTERM, and can print its last words, when this process is interrupted or killed."""
    words = cluster.exec_argv(pod, "sh", "-c", RUN_ATTACHED, "sh", *argv, stdin=True)
    with subprocess.Popen(words, stdin=subprocess.PIPE, start_new_session=True) as process:
        try:
            return process.wait()
        except KeyboardInterrupt:
            if process.stdin:
                process.stdin.close()
            return process.wait()


def interface(cluster: Cluster, pod: Pod, port: str) -> dict[str, str]:
    """What the switch of *pod*'s node knows of the logical *port*: `name`, `ofport` and external_ids; nothing if it does not have it."""
    columns = "--columns=name,ofport,external_ids"
    answer = json.loads(cluster.exec(pod, "ovs-vsctl", "--format=json", columns, "find", "Interface", f'external_ids:iface-id="{port}"'))
    interfaces = [{"name": str(name), "ofport": str(number), **dict(ids[1])} for name, number, ids in answer["data"]]
    return interfaces[-1] if interfaces else {}


def switch_trace(cluster: Cluster, node: str, condition: str, flow: str) -> str:
    """What the switch on *node* does with *flow*, which comes from the interface that *condition* finds; or `error: …`."""
    try:
        pod = max(cluster.pods("app=ovs", node), key=lambda each: each.ready, default=None)
        if pod is None:
            return f"error: no pod of ovs-ovn on {node}"
        ports = cluster.exec(pod, "ovs-vsctl", "--bare", "--columns=ofport", "find", "Interface", condition).split()
        port = next((number for number in ports if number.isdecimal()), "")  # to one address there may be tunnels from several
        if not port:
            return f"error: no interface with {condition} on {node}"
        return cluster.exec(pod, "ovs-appctl", "ofproto/trace", "br-int", f"in_port={port},{flow}")
    except CommandError as error:
        return f"error: {error}"
