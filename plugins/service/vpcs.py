"""Chooses the Vpc whose Pods reach a Service."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from ovnloom.plugins.service.balancing import Target, vpc_of
from ovnloom.plugins.service.model import Service, service_name
from ovnloom.plugins.service.permitted import allowed_annotations
from ovnloom.sdk import NAMESPACES, SUBNETS, VPCS, ClusterConfig, Subnet, View, net
from ovnloom.sdk.names import LOGICAL_ROUTER, in_ovn
from ovnloom.sdk.selectors import matches

API_SERVER = "default/kubernetes"  # for all Vpcs; the Pods of custom ones reach it through their node


def vpc_of_service(service: Service, targets: Collection[Target], view: View, cluster: ClusterConfig) -> str:
    """Returns the Vpc that *service* asks for, else that of its Pods, else its Namespace's. The README has the exceptions."""
    annotations = allowed_annotations(service, view, cluster)
    vpc = vpc_of(annotations, targets, view, cluster.router)
    if annotations.get(LOGICAL_ROUTER) or any(target.vpc or target.awaits_lease for target in targets):
        return vpc
    if service_name(service.metadata) == API_SERVER or (service.spec.selector and vpc != cluster.router):
        return vpc
    own = _vpc_of_namespace(service.metadata.namespace, view)
    if own in ("", cluster.router):
        return vpc
    only_in_default = has_any_in(cluster.router, targets, view) and not has_any_in(own, targets, view)
    return cluster.router if only_in_default else own


def _vpc_of_namespace(name: str, view: View) -> str:
    """Returns the Vpc of the Subnet that the plugin ``subnet`` prefers for its Pods; empty if that is the cluster's default Subnet."""
    listing = next(iter(view.select(VPCS, "namespace", name)), None) if name != "kube-system" else None
    subnets = list(view.select(SUBNETS, "vpc", listing.metadata.name)) if listing else []
    if listing and listing.spec.default_subnet:
        return listing.metadata.name if subnets else ""
    bound = [*view.select(SUBNETS, "namespace", name), *_selecting(name, view)]
    candidates = [subnet for subnet in bound if in_ovn(subnet.spec.provider)] or [subnet for subnet in subnets if subnet.spec.default]
    return min(candidates, key=lambda subnet: subnet.metadata.name).spec.vpc if candidates else ""


def _selecting(name: str, view: View) -> Iterator[Subnet]:
    for subnet in view.select(SUBNETS, "namespace", "*"):
        namespace = view.get(NAMESPACES, name)
        labels = namespace.metadata.labels if namespace else {}
        if any(matches(selector, labels) for selector in subnet.spec.namespace_selectors):
            yield subnet


def has_any_in(vpc: str, targets: Collection[Target], view: View) -> bool:
    """Returns whether one of *targets* is a Pod of *vpc*, or has an address behind its router."""
    if any(target.vpc == vpc for target in targets):
        return True
    blocks = [net.block_of(str(target.address)) for target in targets]
    return any(subnet.routed_by_vpc for subnet in view.overlapping_subnets(vpc, blocks))
