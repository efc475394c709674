"""The status of a gateway, and the same in words for ``ovnloom explain``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ovnloom.plugins.egressgateway import deployment
from ovnloom.plugins.egressgateway.decision import Setup
from ovnloom.plugins.egressgateway.model import COMPLETED, GATEWAYS, PENDING, PROCESSING, VpcEgressGateway
from ovnloom.plugins.egressgateway.replicas import Replica, active_replicas, is_configured_by_agent
from ovnloom.sdk import View, condition, config_of
from ovnloom.sdk.workloads import DEPLOYMENTS, TEMPLATE_HASH

MADE_BY_KUBE_OVN_NOTE = (
    "Kube-OVN made Deployment {name}, which stays as it is, without BFD; delete it, and ovnloom makes one that follows the spec"
)


def status(
    gateway: VpcEgressGateway, replicas: Sequence[Replica], errors: Sequence[str], waiting: Sequence[str], note: str, view: View
) -> Mapping[str, object]:
    """*errors*: what is wrong with ``spec``. *waiting*: what the replicas still lack. *note*: what is said when it is ready."""
    running = [replica for replica in replicas if not replica.why_not_running]
    existing = deployment.deployment_of(gateway, view)
    workload = {"apiVersion": DEPLOYMENTS.api_version, "kind": DEPLOYMENTS.kind, "name": gateway.deployment_name}
    if errors:
        phase, ready = PENDING, condition("Ready", False, GATEWAYS.invalid_reason, "; ".join(errors))
    elif waiting:
        phase, ready = PROCESSING, condition("Ready", False, PROCESSING, "; ".join(waiting))
    else:
        notes = [MADE_BY_KUBE_OVN_NOTE.format(name=gateway.deployment_name)] if deployment.is_made_by_kube_ovn(gateway, view) else []
        phase, ready = COMPLETED, condition("Ready", True, "ReconcileSuccess", "; ".join(filter(None, (*notes, note))))
    return {
        "phase": phase,
        "ready": phase == COMPLETED,
        "replicas": gateway.spec.replicas,
        "labelSelector": ",".join(f"{key}={value}" for key, value in gateway.labels.items()),
        "internalIPs": [replica.internal.text for replica in running],
        "externalIPs": [replica.external.text for replica in running],
        "workload": {**workload, "nodes": list(dict.fromkeys(replica.node for replica in running))}
        if existing and deployment.belongs_to(existing, gateway)
        else None,
        "conditions": [ready],
    }


def waiting_for(setup: Setup, replicas: Sequence[Replica], image: str, view: View) -> Iterator[str]:
    """A message for each reason why the replicas are not yet as the gateway says."""
    gateway, wanted = setup.gateway, setup.spec.replicas
    existing, template_hash = deployment.deployment_of(gateway, view), deployment.template_hash(setup, image)
    for replica in replicas:
        config = config_of(replica.pod, view)
        if config and config.error:
            yield f"Pod {replica.name}: {config.error}"
        elif replica.problem:
            yield f"Pod {replica.name} {replica.problem}"
        elif is_configured_by_agent(replica.pod) and not (config and config.all_applied):
            yield f"Pod {replica.name} does not have its rules yet"
        elif is_configured_by_agent(replica.pod) and replica.pod.metadata.annotations.get(TEMPLATE_HASH) != template_hash:
            yield f"Pod {replica.name} is being replaced"
    pods = f"kubectl -n {gateway.metadata.namespace} describe pods -l {','.join(map('='.join, gateway.labels.items()))}"
    if wanted == 0:
        yield "spec.replicas is 0"
    elif len(replicas) < wanted:
        yield f"{len(replicas)} of {wanted} Pods have a node and addresses; {(existing and existing.failure) or f'see {pods}'}"
    elif len(replicas) > wanted:
        yield f"{len(replicas)} Pods run, and spec.replicas is {wanted}"
    elif setup.frr.config and existing and existing.status.ready_replicas < wanted and not deployment.is_made_by_kube_ovn(gateway, view):
        yield f"{existing.status.ready_replicas} of {wanted} Pods are connected to a BGP neighbour; see their logs"


def broken_connections(setup: Setup, replicas: Sequence[Replica]) -> Iterator[str]:
    """Yields what it costs that the replicas are changing."""
    translates = bool(setup.translated or setup.spec.selectors)
    if translates and len(replicas) > 1 and active_replicas(replicas):
        yield "connections with SNAT that move to another replica have to be opened again"


def describe(setup: Setup, replicas: Sequence[Replica]) -> Iterator[str]:
    for sources, how in ((setup.translated, "with a replica's external address"), (setup.routed, "with its own address")):
        if sources:
            yield f"traffic from {', '.join(map(str, sources))} leaves {how}"
    if setup.spec.selectors:
        yield "traffic from the Pods that spec.selectors match leaves with a replica's external address"
    if setup.note:
        yield setup.note
    chosen = active_replicas(replicas)
    for replica in replicas:
        state = "carries traffic" if replica in chosen else "gets no traffic"
        detail = replica.problem or (f"answers BFD from node {replica.session.node}" if replica.session else "")
        because = f": it {detail}" if detail else ""
        yield f"Pod {replica.name} on node {replica.node} ({replica.internal.text}, outside {replica.external.text}) {state}{because}"
    if not chosen:
        yield no_replica_message(setup)


def no_replica_message(setup: Setup) -> str:
    return f"no replica runs, so the traffic {'is dropped' if setup.spec.bfd.enabled else 'takes the usual egress from the Vpc'}"
