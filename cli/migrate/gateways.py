"""Replaces the workloads of NAT and egress gateways. The controller that runs now creates its own for each that is deleted."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod, output
from ovnloom.cli.migrate import egress, objects, state
from ovnloom.cli.migrate.objects import AGENT, Json
from ovnloom.cli.migrate.steps import Steps

CONNECTIONS = "/run/openvswitch/connections"  # see agent/pod_network/connections.py
STORE = 'mkdir -p -m 700 "${0%/*}" && cat >"$0.new" && mv "$0.new" "$0"'
NODES_AT_ONCE = 20
REQUEUE = "ovnloom.io/requeue"


def replace_gateways(steps: Steps) -> None:
    cluster, replaced = steps.cluster, False
    steps.await_switches()
    if held := egress.held(cluster):
        steps.say("egress gateways")
        for namespace in {pod.namespace for pod in held}:
            _copy_connections(cluster, [pod for pod in held if pod.namespace == namespace])
    if held or steps.to_kube_ovn or objects.existing(cluster, egress.NO_NEW_PODS):
        egress.release(cluster, held)
        names = {(pod.namespace, pod.object["metadata"]["labels"][state.EGRESS_GATEWAY]) for pod in held}
        steps.wait(lambda: all(_has_replicas(cluster, *name) for name in names), "new Pods of the egress gateways")
        replaced = True
    _requeue(steps, "--all")  # an interrupted run may have deleted a workload
    for workload in state.gateways(cluster, ours=steps.to_kube_ovn):
        kind, name = objects.identity(workload)
        steps.say(f"gateway {name}")
        selector = _selector(workload["spec"]["selector"]["matchLabels"])
        _copy_connections(cluster, cluster.pods(selector, namespace=workload["metadata"]["namespace"]))
        objects.delete(cluster, [workload], "--cascade=foreground" if kind == "Deployment" else "--cascade=background")
        nat_gateways = [owner["name"] for owner in workload["metadata"].get("ownerReferences", ()) if owner["kind"] == "VpcNatGateway"]
        _requeue(steps, *nat_gateways)
        steps.wait(partial(_is_replaced, cluster, workload, not steps.to_kube_ovn), f"a new {kind} {name} that is ready")
        if steps.to_kube_ovn and nat_gateways:
            steps.say(f"{name} forwards packets before it has its rules; restart pings and connections through it that stall")
        replaced = True
    for agent in _our_agents(cluster) if replaced else ():
        cluster.exec(agent, "rm", "-rf", CONNECTIONS)


def _requeue(steps: Steps, *nat_gateways: str) -> None:
    """Kube-OVN 1.12 does not watch their workloads: it creates a missing one only when the gateway changes."""
    for change in (f"{REQUEUE}=true", f"{REQUEUE}-") if steps.to_kube_ovn and nat_gateways else ():
        steps.cluster.kubectl("annotate", "vpc-nat-gateways.kubeovn.io", *nat_gateways, "--overwrite", change)


def _is_replaced(cluster: Cluster, old: Json, ours: bool) -> bool:
    def place(obj: Json) -> tuple[str, str]:
        return obj["metadata"]["namespace"], obj["metadata"]["name"]

    new = [workload for workload in state.gateways(cluster, ours=ours) if place(workload) == place(old)]
    return any(map(_is_available, new))


def _has_replicas(cluster: Cluster, namespace: str, name: str) -> bool:
    return any(map(_is_available, cluster.objects("deployments", "-n", namespace, "-l", f"{state.EGRESS_GATEWAY}={name}")))


def _is_available(workload: Json) -> bool:
    return bool(workload["status"].get("availableReplicas", 0) >= workload["spec"]["replicas"])


def _our_agents(cluster: Cluster) -> list[Pod]:
    return [pod for pod in cluster.pods(f"app={AGENT}") if pod.ready and not objects.is_kube_ovn(pod.object)]


def _selector(labels: Json) -> str:
    return ",".join(f"{key}={value}" for key, value in labels.items())


def _copy_connections(cluster: Cluster, pods: list[Pod]) -> None:
    """To all nodes on which their successors may start. The *pods* have one Namespace and one label ``app``."""
    if not pods:
        return
    agents, text = {agent.node: agent for agent in _our_agents(cluster)}, ""
    selectors = {_selector(pod.object["spec"].get("nodeSelector", {})) for pod in pods}
    nodes = {node["metadata"]["name"] for selector in selectors for node in cluster.objects("nodes", "-l", selector)}
    for pod in pods:
        if agent := agents.get(pod.node):
            conditions = f"external_ids:pod_name={pod.name}", f"external_ids:pod_namespace={pod.namespace}"
            ids = cluster.exec(agent, "ovs-vsctl", "--bare", "--columns=external_ids", "find", "Interface", *conditions)
            if netns := re.search(r"pod_netns=(\S+)", ids):
                text += cluster.exec(agent, "python3", "-m", "ovnloom.agent.pod_network.connections", netns[1])
    store = ("sh", "-c", STORE, f"{CONNECTIONS}/{pods[0].namespace}.{pods[0].app}")  # egress gateways share it
    commands = (cluster.exec_argv(agent, *store, stdin=True) for node, agent in agents.items() if node in nodes)
    with ThreadPoolExecutor(NODES_AT_ONCE) as pool:
        list(pool.map(partial(output, stdin=text.encode()), commands))
