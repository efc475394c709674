"""Which node handles an OvnFip: the node of its Pod (distributed), or the gateway node of the Vpc (centralized)."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from ovnloom.plugins.nat.decision import Translation, with_same_target
from ovnloom.plugins.nat.model import ROUTER_PORT
from ovnloom.plugins.nat.rules import CENTRALIZED, DISTRIBUTED, OVN_DNAT_RULES, OvnFip, kind_and_name, labels_of
from ovnloom.plugins.nat.switch_lb_rules import on_router
from ovnloom.sdk import CONFIG_MAPS, NODES, PODS, ClusterConfig, Pod, View
from ovnloom.sdk.names import ASSIGNED_IPS, LOGICAL_ROUTER
from ovnloom.sdk.services import SERVICES
from ovnloom.sdk.uplinks import provider_network, why_node_is_cut_off

GATEWAY_CONFIG = "ovn-external-gw-config"
BALANCED_SERVICES = replace(
    SERVICES, indexes={"on a router, in": lambda one: [one.metadata.namespace] if ASSIGNED_IPS in one.metadata.annotations else []}
)


class Placement(NamedTuple):
    """*mac* is set if the rule is distributed: the Pod's node answers ARP with it. *fallback_reason* explains a fallback to centralized."""

    mac: str = ""
    fallback_reason: str = ""


def placement_of(rule: OvnFip, translation: Translation, view: View, cluster: ClusterConfig) -> Placement:
    """The ConfigMap in ovnloom's own Namespace sets the default for rules without ``spec.type``."""
    config = view.get(CONFIG_MAPS, GATEWAY_CONFIG, cluster.namespace) if not rule.spec.type else None
    if (rule.spec.type or (config.data.get("type") if config else "") or CENTRALIZED) != DISTRIBUTED:
        return Placement()
    if reason := _why_centralized(translation, view, cluster):
        return Placement(fallback_reason=f"a gateway node has the address: {reason}")
    return Placement(translation.external.lease.mac)


def _why_centralized(translation: Translation, view: View, cluster: ClusterConfig) -> str:
    eip, lease = translation.external.eip, translation.target.lease
    if pool := translation.external.pool:
        return f"the routes to Subnet {pool.metadata.name} lead to the router's port"
    if eip.type == ROUTER_PORT:
        return f"OvnEip {eip.metadata.name} belongs to a router's port"
    if others := [use for use in eip.status.nat.split(",") if use not in ("", "fip")]:
        return f"OvnEip {eip.metadata.name} is used for {' and '.join(others)}, too"
    pod = view.get(PODS, lease.owner.name, lease.owner.namespace) if lease and lease.owner.resource == PODS.resource else None
    if pod is None or lease is None or not lease.in_ovn:
        return "the target is not a running Pod"
    network, node = provider_network(translation.external.subnet, view), view.get(NODES, pod.spec.node_name)
    if reason := why_node_is_cut_off(node, network) if node else f"node {pod.spec.node_name} is not in ProviderNetwork {network}":
        return reason
    if other := min(_balancing(pod, translation, view, cluster), default=""):
        return f"{other} leads to the same Pod, so its replies pass that node"
    return ""


def _balancing(pod: Pod, translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """What puts *pod* behind a load balancer of the router.

    OVN sends all packets from the port of a backend to the gateway node, where a distributed rule would not translate them.
    """
    yield from (kind_and_name(other.rule) for other in with_same_target(translation, OVN_DNAT_RULES, view, cluster))
    labels, namespace = pod.metadata.labels.items(), pod.metadata.namespace
    for place in (namespace, *translation.target.blocks):
        for rule in on_router(place, view):
            selects = place != namespace or labels_of(rule.spec.selector).items() <= labels
            if selects and rule.metadata.annotations.get(LOGICAL_ROUTER) == translation.vpc:
                yield from (f"{owner.kind} {owner.name}" for owner in rule.metadata.owner_references)
    for service in view.select(BALANCED_SERVICES, "on a router, in", namespace):
        if service.spec.selector and service.spec.selector.items() <= labels:
            yield f"Service {namespace}/{service.metadata.name}"
