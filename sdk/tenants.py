"""Whether the users of this cluster distrust each other, and which networks their Namespaces may then use.

A network that names Namespaces is for these; one that names none is for all. Our own Namespace may use each: who can run Pods there
has our token.

Whether users distrust each other is written on our own Namespace, which nobody deletes, and for the agents on the default Subnet. A new
cluster is strict. One that was installed before there was the choice stays trusting.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ovnloom.core.kube.kinds import NAMESPACES, SUBNETS, VPCS, Pod, Subnet
from ovnloom.core.kube.names import LAYER2_FORWARD, OWN_ADDRESSES_ONLY, TENANTS
from ovnloom.core.kube.selectors import matches
from ovnloom.sdk.names import ALLOW_ANY_SENDER, ALLOWED_NAMESPACES

if TYPE_CHECKING:
    from ovnloom.core.config import ClusterConfig
    from ovnloom.core.reading.view import View

STRICT, TRUSTING = "strict", "trusting"
NOT_ALLOWED = "NotAllowed"  # reason of the Event


def strict(cluster: ClusterConfig, view: View) -> bool:
    """Whether the users of the cluster distrust each other."""
    return _written(cluster, view) == STRICT


def answer(cluster: ClusterConfig, view: View) -> str:
    """``strict`` or ``trusting``, to be written on our Namespace and on the default Subnet."""
    return _written(cluster, view) or (TRUSTING if view.get(SUBNETS, cluster.default_subnet) else STRICT)


def _written(cluster: ClusterConfig, view: View) -> str:
    if cluster.tenants:
        return cluster.tenants
    if view.watches(NAMESPACES):
        namespace = view.get(NAMESPACES, cluster.namespace)
        if namespace and (written := namespace.metadata.annotations.get(TENANTS)):
            return written
    default = view.get(SUBNETS, cluster.default_subnet)
    return default.metadata.annotations.get(TENANTS, "") if default else ""


def sends_as_anybody(pod: Pod, view: View, *, strict: bool) -> bool:
    """Whether the port of *pod* lets any sender's address through. *strict*: the users of the cluster distrust each other."""
    wish = pod.metadata.annotations.get(OWN_ADDRESSES_ONLY, "").strip().lower()
    if not strict or wish != "false":
        return not strict and wish in ("", "false", "no", "off", "0")  # a slip for "true" must not switch it off
    holder = view.get(NAMESPACES, pod.metadata.namespace)
    return holder is not None and holder.metadata.annotations.get(ALLOW_ANY_SENDER) == "true"


def asks_to_route(pod: Pod) -> bool:
    """Whether the author of *pod* wants it to send for others, as a router or a bridge does. Who may is decided elsewhere."""
    annotations = pod.metadata.annotations
    return annotations.get(OWN_ADDRESSES_ONLY, "").strip().lower() == "false" or annotations.get(LAYER2_FORWARD) == "true"


def why_not_use(subnet: str, namespace: str, view: View, cluster: ClusterConfig) -> str:
    """As ``why_not_join``, of the Subnet with this name. Where users trust each other, all may join all."""
    existing = view.get(SUBNETS, subnet) if strict(cluster, view) else None
    return why_not_join(existing, namespace, view, cluster) if existing else ""


def why_not_join(subnet: Subnet, namespace: str, view: View, cluster: ClusterConfig) -> str:
    """Why pods of *namespace* may not join *subnet*, as the end of a message; empty: they may."""
    spec, name = subnet.spec, subnet.metadata.name
    if name == cluster.node_switch:
        return "is for the nodes' own ports"
    listed = subnet.metadata.annotations.get(ALLOWED_NAMESPACES, "")
    admitted = [part.strip() for part in listed.split(",")] if listed else []
    if name == cluster.default_subnet or namespace in (cluster.namespace, *admitted) or namespace in spec.namespaces:
        return ""
    if spec.namespace_selectors:
        holder = view.get(NAMESPACES, namespace)
        labels = holder.metadata.labels if holder else {}
        if any(matches(selector, labels) for selector in spec.namespace_selectors):
            return ""
    if spec.namespaces or spec.namespace_selectors or admitted:
        return f"is for other Namespaces; its owner can add {namespace} to its annotation {ALLOWED_NAMESPACES}"
    if spec.vpc not in ("", cluster.router) and (vpc := view.get(VPCS, spec.vpc)) and vpc.spec.namespaces:
        if namespace in vpc.spec.namespaces:
            return ""
        return f"is in Vpc {spec.vpc}, which is for other Namespaces; its owner can add {namespace} to the Vpc's spec.namespaces"
    if spec.private:
        return f"is private and names no Namespaces; its owner can add {namespace} to its annotation {ALLOWED_NAMESPACES}"
    return ""


def has_alone(subnet: Subnet, namespace: str) -> bool:
    """Whether the pods of *namespace* have *subnet* for themselves: what is in it and names nobody can only be theirs."""
    spec = subnet.spec
    return spec.namespaces == [namespace] and not (spec.namespace_selectors or subnet.metadata.annotations.get(ALLOWED_NAMESPACES))


def why_not_reach(vpc: str, namespace: str, view: View, cluster: ClusterConfig) -> str:
    """Why Services of *namespace* may not be for the pods of *vpc*, as the end of a message; empty: they may."""
    if vpc == cluster.router or ((existing := view.get(VPCS, vpc)) and namespace in existing.spec.namespaces):
        return ""
    if any(not why_not_join(subnet, namespace, view, cluster) for subnet in view.select(SUBNETS, "vpc", vpc)):
        return ""
    return f"is for other Namespaces; its owner can add {namespace} to the Vpc's spec.namespaces"


__all__ = [
    "NOT_ALLOWED",
    "STRICT",
    "TRUSTING",
    "answer",
    "asks_to_route",
    "has_alone",
    "sends_as_anybody",
    "strict",
    "why_not_join",
    "why_not_reach",
    "why_not_use",
]
