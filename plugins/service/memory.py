"""Decides whether nodes remember the clients of a balancer with session affinity. Their agents do that for ``affinity_timeout``."""

from __future__ import annotations

from dataclasses import replace

from ovnloom.plugins.service.balancing import Balancer
from ovnloom.plugins.service.model import HEALTH_CHECK
from ovnloom.sdk import NODES, Node, View, register_limit
from ovnloom.sdk.names import CHASSIS, REMEMBERS_CLIENTS

MAX_REMEMBERED = register_limit("Service", "endpoints with session affinity", "endpoints, times a protocol's ports and addresses", 2_500)
_WITHOUT_MEMORY = "without memory of clients"


def _lacks_memory(node: Node) -> list[str]:
    annotations = node.metadata.annotations
    return ["true"] if annotations.get(CHASSIS) and annotations.get(REMEMBERS_CLIENTS) != "true" else []


NODES_BY_MEMORY = replace(NODES, indexes={**NODES.indexes, _WITHOUT_MEMORY: _lacks_memory})


def options(balancer: Balancer, view: View) -> dict[str, str]:
    """Returns the options by which nodes remember the clients of *balancer*. Warns if only the hash can choose."""
    if not balancer.affinity:
        return {}
    if cause := _why_not(balancer, view):
        view.warn(f"spec.sessionAffinity: a new endpoint moves some clients, and no timeout does, because {cause}", "ServedInPart")
        return {}
    if balancer.family:  # OVN has no affinity_timeout for templates
        moved = "a new endpoint moves some of the Pods that use the NodePort of their own node, and no timeout does"
        view.warn(f"spec.sessionAffinity: with externalTrafficPolicy: Local, {moved}; let them use the ClusterIP", "ServedInPart")
        return {}
    return {"affinity_timeout": str(balancer.affinity)}


def _why_not(balancer: Balancer, view: View) -> str:
    if balancer.variables:
        return "nodes have different endpoints; do without internalTrafficPolicy: Local, trafficDistribution and topology hints"
    if balancer.checked:
        return f'OVN would keep clients with an endpoint that fails its health check; set the annotation {HEALTH_CHECK}: "false"'
    if sum(len(set(backends.split(","))) for backends in balancer.vips.values()) > MAX_REMEMBERED.most:
        return f"it has more than {MAX_REMEMBERED.most} endpoints, times its ports and addresses; use several Services"
    if node := next(view.scan(NODES_BY_MEMORY, _WITHOUT_MEMORY, "true"), None):  # there OVN would drop each client's first packet
        return f"node {node.metadata.name} has an earlier kube-ovn-cni or an unsupported OVN; upgrade or remove that node"
    return ""
