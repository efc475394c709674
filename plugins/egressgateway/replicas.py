"""The Pods of a gateway, and which of them get traffic."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ovnloom.plugins.egressgateway import bfd
from ovnloom.plugins.egressgateway.decision import Setup
from ovnloom.plugins.egressgateway.model import GATEWAY_LABEL, GATEWAY_PODS, MAX_REPLICAS, PLUGIN
from ovnloom.sdk import CONDITIONED_NODES, AddressLease, ClusterConfig, Pod, View, older_first, tenants
from ovnloom.sdk.names import CONFIGURED_BY, EXTERNAL_SUBNET, VNI
from ovnloom.sdk.uplinks import why_pod_is_cut_off
from ovnloom.sdk.workloads import filtered_by

MAX_PODS = 3 * MAX_REPLICAS  # with room for rollouts. Whoever may create Pods in the Namespace can make any number with the labels


class Replica(NamedTuple):
    """A Pod with both its addresses. *why_not_running* says why it cannot forward; *sessions* is empty where BFD does not watch it.

    *why_cut_off* says why it does not reach the external network.
    """

    pod: Pod
    internal: AddressLease
    external: AddressLease
    why_not_running: str
    sessions: Sequence[bfd.Session] = ()
    why_cut_off: str = ""
    filtered_by: str = ""  # a message, if policies drop some of what it forwards
    node_ready: bool = True

    @property
    def session(self) -> bfd.Session | None:
        """The session whose status decides."""
        return self.sessions[0] if self.sessions else None

    @property
    def fails_bfd(self) -> bool:
        return self.session is not None and not self.session.is_up

    @property
    def name(self) -> str:
        return self.pod.metadata.name

    @property
    def node(self) -> str:
        return self.pod.spec.node_name

    @property
    def problem(self) -> str:
        """Why it should get no traffic, as the end of a message; empty: it should."""
        if self.why_not_running:
            return self.why_not_running
        if self.why_cut_off:
            return f"is cut off from the external network: {self.why_cut_off}"
        if not self.node_ready:
            return f"is on node {self.node}, which is not ready"
        if self.session and self.fails_bfd:
            return f"does not answer BFD from node {self.session.node} (if that lasts, delete the Pod)"
        return ""


def is_configured_by_agent(pod: Pod) -> bool:
    """Whether the agent configures its network. A Pod that Kube-OVN made has configured itself."""
    return pod.metadata.annotations.get(CONFIGURED_BY) == PLUGIN


def pods_of(setup: Setup, view: View) -> list[Pod]:
    """The gateway's scheduled Pods, without those that were made for another external Subnet, or before EVPN was turned on or off."""

    def is_current(pod: Pod) -> bool:
        annotations = pod.metadata.annotations
        return annotations.get(EXTERNAL_SUBNET) == setup.external.metadata.name and bool(annotations.get(VNI)) == bool(setup.frr.vni)

    gateway = setup.gateway
    pods = [
        pod
        for pod in view.select(GATEWAY_PODS, "egress gateway", f"{gateway.metadata.namespace}/{gateway.labels[GATEWAY_LABEL]}")
        if pod.spec.node_name and not pod.spec.host_network and not pod.finished and (is_current(pod) or not is_configured_by_agent(pod))
    ]
    if len(pods) > MAX_PODS:
        return sorted(pods, key=lambda pod: (bool(pod.metadata.deletion_timestamp), older_first(pod)))[:MAX_PODS]
    return pods


def replicas_of(setup: Setup, view: View, cluster: ClusterConfig) -> list[Replica]:
    replicas = []
    for pod in pods_of(setup, view):
        leases = {lease.subnet: lease for lease in view.leases(pod)}
        internal, external = leases.get(setup.internal.metadata.name), leases.get(setup.external.metadata.name)
        if internal and external and not pod.metadata.deletion_timestamp:
            why_not_running, why_cut_off = _why_not_running(pod, view, cluster), why_pod_is_cut_off(pod, setup.external, view)
            node = view.get(CONDITIONED_NODES, pod.spec.node_name)
            node_ready = node is not None and node.ready
            replicas.append(Replica(pod, internal, external, why_not_running, (), why_cut_off, filtered_by(internal, view), node_ready))
    if not setup.spec.bfd.enabled:
        return replicas
    monitors = bfd.monitors(setup, {replica.node for replica in replicas}, view)
    return [
        replica._replace(sessions=bfd.sessions(setup, replica.internal, replica.node, monitors, view))
        if is_configured_by_agent(replica.pod) and not replica.why_not_running
        else replica
        for replica in replicas
    ]


def active_replicas(replicas: Sequence[Replica]) -> list[Replica]:
    """The replicas that get traffic. If none answers BFD, the fault may be with the monitor, so all that run get it.

    If all are cut off they keep it, too: it must not leave the Vpc by another way, with another address. A replica on a node that reports
    that it is not ready gets it only if there is no better one.
    """
    running = [replica for replica in replicas if not replica.why_not_running]
    connected = [replica for replica in running if not replica.why_cut_off]
    answering = [replica for replica in connected if not replica.fails_bfd]
    return [replica for replica in answering if replica.node_ready] or answering or connected or running


def _why_not_running(pod: Pod, view: View, cluster: ClusterConfig) -> str:
    """The kernel forwards, not a container: a Pod does so from when it starts, even while its containers fail."""
    if pod.status.phase != "Running":
        return "has not started yet"
    node = view.get(CONDITIONED_NODES, pod.spec.node_name)
    if node is None or node.unreachable:
        return f"is on node {pod.spec.node_name}, which is not ready"
    if not is_configured_by_agent(pod) and not tenants.sends_as_anybody(pod, view, strict=tenants.strict(cluster, view)):
        return "was not made by ovnloom, and port security keeps it from forwarding; delete its Deployment"
    return ""
