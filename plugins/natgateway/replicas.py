"""The Pods of a gateway, and which of them is active."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ovnloom.plugins.natgateway.gateways import Gateway
from ovnloom.plugins.natgateway.model import ACTIVE_POD, GATEWAY_OF_POD, VpcNatGateway
from ovnloom.sdk import CONDITIONED_NODES, PODS, AddressLease, Pod, View, older_first
from ovnloom.sdk.names import CHASSIS
from ovnloom.sdk.uplinks import switch_restarts, why_pod_is_cut_off
from ovnloom.sdk.workloads import filtered_by

INDEX = "nat gateway"


class Replica(NamedTuple):
    """*lease* has its addresses in the Vpc. *why_cut_off* says why it does not reach the external network."""

    pod: Pod
    lease: AddressLease | None
    chassis: str
    node_ready: bool
    node_reachable: bool
    why_cut_off: str = ""
    filtered_by: str = ""  # a message, if policies drop some of what it forwards

    @property
    def name(self) -> str:
        return self.pod.metadata.name

    @property
    def can_serve(self) -> bool:
        return self.runs and not self.why_cut_off

    @property
    def runs(self) -> bool:
        """A Pod runs only after its node has applied its rules. They work even while its container or the container runtime restarts."""
        started = self.pod.status.phase == "Running" and self.lease is not None
        return started and self.node_reachable and not self.pod.metadata.deletion_timestamp


def gateway_of_pod(pod: Pod) -> Iterable[str]:
    """For the index of Pods."""
    name = pod.metadata.annotations.get(GATEWAY_OF_POD)
    return (f"{pod.metadata.namespace}/{name}",) if name else ()


def monitor_name(gateway: str) -> str:
    """The name of the router and of the port by which OVN monitors the nodes of a gateway. No Vpc has ``_`` in its name."""
    return f"vpc_nat_gw_{gateway}"


def replicas_of(gateway: Gateway, view: View) -> Sequence[Replica]:
    """The gateway's Pods that have a node, the active one first. It stays active while it can serve and OVN reaches its node."""
    replicas = []
    for pod in view.select(PODS, INDEX, f"{gateway.spec.namespace}/{gateway.name}"):
        if pod.spec.node_name and not pod.finished and pod.metadata.labels.get("app") == gateway.applied.workload_name:
            node = view.get(CONDITIONED_NODES, pod.spec.node_name)
            chassis = node.metadata.annotations.get(CHASSIS, "") if node else ""
            lease, why_cut_off = view.address_of(pod), why_pod_is_cut_off(pod, gateway.external, view)
            node_ready = node is not None and node.ready
            node_reachable = node is not None and not node.unreachable
            replicas.append(Replica(pod, lease, chassis, node_ready, node_reachable, why_cut_off, filtered_by(lease, view)))
    current = gateway.obj.metadata.annotations.get(ACTIVE_POD)
    reached = view.hosting_chassis(monitor_name(gateway.name)) if len(replicas) > 1 else ""

    def rank(replica: Replica) -> tuple[object, ...]:
        leaving = bool(replica.pod.metadata.deletion_timestamp) or not replica.node_ready
        chosen_by_ovn = bool(reached) and replica.chassis == reached
        restarts = len(replicas) > 1 and switch_restarts(replica.pod.spec.node_name, view)
        health = not replica.can_serve, not replica.runs, leaving, restarts
        return health, not chosen_by_ovn, replica.name != current, older_first(replica.pod)

    return sorted(replicas, key=rank)


def warn_of_failover(gateway: VpcNatGateway, replicas: Sequence[Replica], view: View) -> None:
    """Emits an Event when another Pod takes over from one that has served."""
    former = gateway.status.active_pod
    if replicas and former and former == gateway.metadata.annotations.get(ACTIVE_POD) and former != replicas[0].name:
        view.warn(f"Pod {replicas[0].name} takes over from Pod {former}; only the connections of IptablesFIPRules go on", "Failover")


def holder_of_addresses(replicas: Sequence[Replica]) -> Replica | None:
    """The replica that has the EIPs: the first. Of several that are all cut off none has them, because its announcement would be lost."""
    return None if not replicas or (len(replicas) > 1 and replicas[0].why_cut_off) else replicas[0]
