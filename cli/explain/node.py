"""What keeps a node from giving pods a network: a stage for each part of ours on it, in the order of their dependence. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime

from ovnloom.cli.explain.cluster_state import AGENT, SWITCH, ClusterState, LiveObject, full_name, why_not_ready
from ovnloom.cli.explain.stages import Stage, State, in_order
from ovnloom.core.kube.kinds import readable
from ovnloom.core.kube.names import ALLOCATED, CHASSIS, IP_ADDRESS
from ovnloom.sdk.internal.ovn.southbound import Chassis
from ovnloom.sdk.names import TUNNEL_INTERFACE

# the kubelet's words for a runtime that has no CNI configuration or whose plugin says that it cannot serve
_NO_NETWORK = ("networkpluginnotready", "cni plugin not initialized", "cni config uninitialized", "no networks found")
DAEMONS = {AGENT: "kube-ovn-cni", SWITCH: "ovs-ovn"}  # label `app` -> DaemonSet
FIREWALL_DROPS, UNSUPPORTED_OVN = "FirewallDropsTraffic", "UnsupportedOvnVersion"  # reasons of NetworkUnavailable (agent/node/condition.py)
MAX_FLOW_DELAY = 5.0  # seconds that an ovn-controller may take to install a generation


def stages(name: str, cluster: ClusterState) -> list[Stage]:
    """switch -> chassis -> tunnel -> flows -> agent -> address -> ready: each is needed by the next."""
    node = cluster.nodes.get(name)
    if node is None:
        return [_blocked("node", f"there is no Node {name}; the kubelet makes it when it starts there")]
    return in_order(
        [
            _daemon("switch", SWITCH, name, cluster),
            _chassis(name, cluster),
            _tunnel(name, node, cluster),
            _generation(name, cluster),
            _agent(name, node, cluster),
            _join_address(name, node),
            _node_ready(name, node, cluster),
        ]
    )


def problems(name: str, cluster: ClusterState) -> Iterator[str]:
    """A message for each thing that is wrong on the node, whichever stage it blocks."""
    node = cluster.nodes.get(name)
    if node is None:
        yield f"there is no Node {name}; the kubelet makes it when it starts there"
        return
    for stage in (
        _daemon("switch", SWITCH, name, cluster),
        _chassis(name, cluster),
        _tunnel(name, node, cluster),
        _generation(name, cluster),
        _agent(name, node, cluster),
        _node_ready(name, node, cluster),
    ):
        if stage.state is State.BLOCKED:
            yield stage.message
    condition = node.condition("NetworkUnavailable")
    if condition.reason == UNSUPPORTED_OVN:  # it blocks no stage
        yield f"node {name}: {condition.message}"


def excluded(name: str, cluster: ClusterState) -> bool:
    """Whether the node is not meant to have this network (the chart's value ``nodes``): our DaemonSets have pods, but only elsewhere."""
    elsewhere = all(cluster.our_pods(app) and not cluster.our_pods(app, name) for app in DAEMONS)
    return elsewhere and CHASSIS not in cluster.nodes[name].metadata.annotations


def _agent(name: str, node: LiveObject, cluster: ClusterState) -> Stage:
    """What the agent says of its host is better than that its pod is not ready."""
    stage, condition = _daemon("agent", AGENT, name, cluster), node.condition("NetworkUnavailable")
    pods = cluster.our_pods(AGENT, name)
    if not pods and not cluster.our_pods(SWITCH, name) and CHASSIS in node.metadata.annotations:
        hint = f"if it has left this network for good, run kubectl annotate node {name} {CHASSIS}-"
        return _blocked("agent", f"{stage.message}; {hint}")
    runs = any(container.state.running for pod in pods for container in pod.status.container_statuses[:1])
    if runs and (condition.status == "True" or condition.reason == FIREWALL_DROPS):
        return _blocked("agent", f"node {name}: {condition.message or condition.reason}")
    return stage


def _blocked(stage: str, message: str) -> Stage:
    return Stage(stage, State.BLOCKED, message=message)


def _daemon(stage: str, app: str, node: str, cluster: ClusterState) -> Stage:
    pods = cluster.our_pods(app, node)
    if not pods:
        kind = f"DaemonSet {cluster.namespace}/{DAEMONS[app]}"
        return _blocked(stage, f"node {node} has no pod of {kind}: look at the DaemonSet's Events, its nodeSelector and the node's taints")
    reasons = {full_name(pod): why_not_ready(pod) for pod in pods}
    if all(reasons.values()):
        pod, reason = next(iter(reasons.items()))
        namespace, _, name = pod.partition("/")
        return _blocked(stage, f"pod {pod} on node {node} {reason}; see kubectl -n {namespace} logs {name}")
    return Stage(stage, State.DONE, f"pod {next(pod for pod, reason in reasons.items() if not reason)}")


def _chassis(name: str, cluster: ClusterState) -> Stage:
    if isinstance(cluster.southbound, str):
        return _unreachable(cluster)
    chassis = cluster.chassis_of(name)
    if chassis is None:
        return _blocked(
            "chassis",
            f"node {name} has no Chassis in the southbound database: its ovn-controller never reached {cluster.sb}, or another Chassis has "
            f"its tunnel address; see the log of pod ovs-ovn on {name}",
        )
    return Stage("chassis", State.DONE, chassis.name)


def _tunnel(name: str, node: LiveObject, cluster: ClusterState) -> Stage:
    chassis = cluster.chassis_of(name)
    if chassis is None or isinstance(cluster.southbound, str):
        return Stage("tunnel", State.UNKNOWN)
    if not chassis.encaps:
        return _blocked("tunnel", f"Chassis {chassis.name} of node {name} has no tunnel end (Encap): restart pod ovs-ovn on {name}")
    for other in cluster.southbound.chassis:
        if shared := {e.address for e in other.encaps} & {e.address for e in chassis.encaps} if other.name != chassis.name else set():
            return _blocked(
                "tunnel",
                f"Chassis {chassis.name} of node {name} and Chassis {other.name} ({other.hostname}) share the tunnel address "
                f"{min(shared)}: delete the one whose node is gone (ovn-sbctl chassis-del), or give each node its own",
            )
    addresses = [readable(a.address) for a in node.status.addresses if a.type == "InternalIP"]
    ends = [e.address for e in chassis.encaps]  # besides one of these, others may be of secondary networks
    if not {*ends} & {*addresses} and TUNNEL_INTERFACE not in node.metadata.annotations and not _tunnels_have_own_nic(cluster):
        return _blocked(
            "tunnel",
            f"the tunnels of node {name} end at {ends[0]}, which is none of its addresses ({', '.join(addresses)}), so pods of "
            f"other nodes do not reach its pods: correct external_ids:ovn-encap-ip in its Open vSwitch, by a restart of ovs-ovn there",
        )
    return Stage("tunnel", State.DONE, ", ".join(f"{e.type} {e.address}" for e in chassis.encaps))


def _tunnels_have_own_nic(cluster: ClusterState) -> bool:
    """Whether tunnels may have a NIC of their own (``networking.IFACE`` of the chart): its addresses are in no Node."""
    containers = [container for pod in cluster.our_pods(SWITCH) for container in pod.spec.containers]
    return any(variable.name == "IFACE" and variable.value for container in containers for variable in container.env)


def _generation(name: str, cluster: ClusterState) -> Stage:
    chassis, sb = cluster.chassis_of(name), cluster.southbound
    if isinstance(sb, str) or chassis is None or not sb.nb_cfg:
        return Stage("flows", State.UNKNOWN, "nobody has asked for a generation (ovn-nbctl --wait=hv sync does)")
    in_flight = cluster.now.timestamp() - cluster.asked_at / 1000 <= MAX_FLOW_DELAY  # the monitor asks for one every minute
    if chassis.nb_cfg < sb.nb_cfg - in_flight and _age(chassis, cluster) > MAX_FLOW_DELAY:
        return _blocked(
            "flows",
            f"ovn-controller on node {name} has installed generation {chassis.nb_cfg} of {sb.nb_cfg}, the last one "
            f"{_age(chassis, cluster):.0f} s ago: it hangs or does not reach {cluster.sb}; see the log of pod ovs-ovn on {name}",
        )
    return Stage(
        "flows", State.DONE, f"generation {chassis.nb_cfg}", at=datetime.fromtimestamp(chassis.at / 1000, UTC) if chassis.at else None
    )


def _age(chassis: Chassis, cluster: ClusterState) -> float:
    return cluster.now.timestamp() - chassis.at / 1000


def _join_address(name: str, node: LiveObject) -> Stage:
    if node.metadata.annotations.get(ALLOCATED) == "true":
        return Stage("address", State.DONE, node.metadata.annotations.get(IP_ADDRESS, ""), at=node.annotated_at(ALLOCATED))
    return _blocked("address", f"node {name} has no address of the join Subnet yet; the rows below say what the controller wants for it")


def _node_ready(name: str, node: LiveObject, cluster: ClusterState) -> Stage:
    ready = node.condition("Ready")
    if ready.status == "True":
        return Stage("ready", State.DONE, at=ready.last_transition_time)
    if any(words in ready.message.lower() for words in _NO_NETWORK):
        agents = cluster.our_pods(AGENT, name)
        who = f"pod {full_name(agents[0])}" if agents else "kube-ovn-cni"
        return _blocked(
            "ready",
            f"node {name} has no CNI configuration (the kubelet: {ready.message.strip()[:160]}); {who} writes it into "
            "/etc/cni/net.d when it can serve: restart that pod if the file was taken away, else see its /readyz",
        )
    if ready.status == "Unknown":
        return Stage("ready", State.BLOCKED, message=f"the kubelet of node {name} is silent; see its log on the node", ours=False)
    reason = ready.message.strip()[:200] or "no reason"
    return Stage("ready", State.BLOCKED, message=f"node {name} is not Ready, which is not the network's doing: {reason}", ours=False)


def _unreachable(cluster: ClusterState) -> Stage:
    return _blocked("chassis", no_answer_from("southbound", cluster.sb, str(cluster.southbound), cluster))


def no_answer_from(which: str, remote: str, reason: str, cluster: ClusterState) -> str:
    ours = cluster.our_pods("ovn-central")
    down = [f"pod {full_name(pod)} {why}" for pod in ours if (why := why_not_ready(pod))]
    where = (
        "; ".join(down)
        if down
        else f"see the logs of pods app=ovn-central in {cluster.namespace}"
        if ours
        else "there is no pod ovn-central"
    )
    return f"the {which} database does not answer ({reason or remote}): {where}"
