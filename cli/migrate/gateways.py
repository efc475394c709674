"""Replaces the workloads of NAT and egress gateways. The controller that runs now creates its own for each that is deleted."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod, output
from ovnloom.cli.migrate import objects, state
from ovnloom.cli.migrate.objects import AGENT, Json
from ovnloom.cli.migrate.steps import Steps

CONNECTIONS = "/run/openvswitch/connections"  # see agent/pod_network/connections.py
STORE = 'mkdir -p -m 700 "${0%/*}" && cat >"$0.new" && mv "$0.new" "$0"'
NODES_AT_ONCE = 20


def replace_gateways(steps: Steps) -> None:
    cluster, replaced = steps.cluster, False
    for workload in state.gateways(cluster, ours=steps.to_kube_ovn):
        kind, name = objects.identity(workload)
        steps.say(f"gateway {name}")
        _copy_connections(cluster, workload)
        objects.delete(cluster, [workload], "--cascade=foreground" if kind == "Deployment" else "--cascade=background")
        steps.wait(partial(_is_replaced, cluster, workload, not steps.to_kube_ovn), f"a new {kind} {name} that is ready")
        replaced = True
    for agent in _our_agents(cluster) if replaced else ():
        cluster.exec(agent, "rm", "-rf", CONNECTIONS)


def _is_replaced(cluster: Cluster, old: Json, ours: bool) -> bool:
    def place(obj: Json) -> tuple[str, str]:
        return obj["metadata"]["namespace"], obj["metadata"]["name"]

    new = [workload for workload in state.gateways(cluster, ours=ours) if place(workload) == place(old)]
    return any(workload["status"].get("availableReplicas", 0) >= workload["spec"]["replicas"] for workload in new)


def _our_agents(cluster: Cluster) -> list[Pod]:
    return [pod for pod in cluster.pods(f"app={AGENT}") if pod.ready and not objects.is_kube_ovn(pod.object)]


def _selector(labels: Json) -> str:
    return ",".join(f"{key}={value}" for key, value in labels.items())


def _copy_connections(cluster: Cluster, workload: Json) -> None:
    """To all nodes on which the next Pod may start."""
    namespace, labels = workload["metadata"]["namespace"], workload["spec"]["selector"]["matchLabels"]
    agents, text = {agent.node: agent for agent in _our_agents(cluster)}, ""
    selector = _selector(objects.pod_spec(workload).get("nodeSelector", {}))
    nodes = {node["metadata"]["name"] for node in cluster.objects("nodes", "-l", selector)}
    for pod in cluster.pods(_selector(labels), namespace=namespace):
        if agent := agents.get(pod.node):
            conditions = f"external_ids:pod_name={pod.name}", f"external_ids:pod_namespace={namespace}"
            ids = cluster.exec(agent, "ovs-vsctl", "--bare", "--columns=external_ids", "find", "Interface", *conditions)
            if netns := re.search(r"pod_netns=(\S+)", ids):
                text += cluster.exec(agent, "python3", "-m", "ovnloom.agent.pod_network.connections", netns[1])
    store = ("sh", "-c", STORE, f"{CONNECTIONS}/{namespace}.{labels['app']}")  # egress gateways share it, one after the other
    commands = (cluster.exec_argv(agent, *store, stdin=True) for node, agent in agents.items() if node in nodes)
    with ThreadPoolExecutor(NODES_AT_ONCE) as pool:
        list(pool.map(partial(output, stdin=text.encode()), commands))
