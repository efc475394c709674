"""Egress rules for the Services that Pods of custom Vpcs reach through their node, such as the cluster's DNS.

The node balances these, so ACLs see the ClusterIP. A rule that allows all Pods of such a Service allows that address too.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from ovnloom.plugins.acl.model import PROTOCOLS, Peer, Port, Rule
from ovnloom.sdk import NAMESPACES, SUBNETS, ClusterConfig, Kind, Subnet, View, net, selectors
from ovnloom.sdk.names import REACHED_THROUGH_NODE
from ovnloom.sdk.services import SERVICES, Service, ServicePort

INDEX = "node services"


def kinds(cluster: ClusterConfig) -> list[Kind[Any]]:
    """Subnets and Services, with the indexes that ``matches`` needs."""

    def relation(subnet: Subnet) -> Iterator[str]:
        if subnet.metadata.annotations.get(REACHED_THROUGH_NODE):
            yield "reaches"
        if any(block.overlaps(services) for block in subnet.applied_blocks for services in net.networks(cluster.service_cidr)):
            yield "overlaps"

    services = replace(SERVICES, indexes={INDEX: lambda service: service.spec.cluster_ips}, render_if=lambda _: False)
    return [replace(SUBNETS, indexes={**SUBNETS.indexes, INDEX: relation}), services]


def matches(namespace: str, rule: Rule, view: View) -> Iterator[tuple[str, str]]:
    """(family, match) for an egress *rule* of a policy in *namespace*."""
    peers = [peer for peer in rule.peers if not peer.ip_block and not peer.errors()]
    for address in _addresses(view) if peers else ():
        for service in view.select(SERVICES, INDEX, str(address)):
            ports = [port for port in service.spec.ports if not rule.ports or any(_allows(allowed, port) for allowed in rule.ports)]
            if ports and any(_selects_all(peer, namespace, service, view) for peer in peers):
                family, listed = f"ip{address.version}", " || ".join(f"{PROTOCOLS[port.protocol]}.dst == {port.port}" for port in ports)
                yield family, f"{family}.dst == {address} && ({listed})"


def _addresses(view: View) -> Iterator[net.Address]:
    """All Subnets name the same ones. An address that a Pod of some Vpc may have is left out."""
    subnet = next(view.scan(SUBNETS, INDEX, "reaches"), None)
    texts = subnet.metadata.annotations[REACHED_THROUGH_NODE].split(",") if subnet else ()
    for address in map(net.address, filter(net.is_address, texts)):
        if not any(block.contains(address) for other in view.scan(SUBNETS, INDEX, "overlaps") for block in other.applied_blocks):
            yield address


def _selects_all(peer: Peer, namespace: str, service: Service, view: View) -> bool:
    """Whether *peer* selects each Pod of *service*, whatever other labels it has."""
    pods, labels = peer.pod_selector or {}, service.spec.selector
    if not labels or not selectors.matches(pods, labels) or any(one.get("key") not in labels for one in pods.get("matchExpressions") or ()):
        return False
    if peer.namespace_selector is None:
        return namespace == service.metadata.namespace
    home = view.get(NAMESPACES, service.metadata.namespace)
    return home is not None and selectors.matches(peer.namespace_selector, home.metadata.labels)


def _allows(allowed: Port, port: ServicePort) -> bool:
    target = port.target_port or port.port
    if any(allowed.errors()) or allowed.protocol != port.protocol:
        return False
    if isinstance(allowed.port, int) and isinstance(target, int):
        return allowed.port <= target <= (allowed.end_port or allowed.port)
    return allowed.port in (None, target)
