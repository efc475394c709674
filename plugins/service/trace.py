"""What kube-proxy does with a packet on a node, for ``ovnloom trace``. Source: kubernetes.io, "Virtual IPs and Service Proxies"."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from ovnloom.plugins.service import balancing
from ovnloom.plugins.service.balancing import Target
from ovnloom.plugins.service.model import SERVICES, Service, ServicePort, service_name, sloppy_addresses
from ovnloom.plugins.service.topology import clients
from ovnloom.sdk import NODES, PODS, SUBNETS, Arrival, ClusterConfig, Hop, Node, View, net


def hop(packet: Arrival, view: View, cluster: ClusterConfig) -> Iterator[Hop]:
    if not packet.node or (node := view.get(NODES, packet.node)) is None:
        return
    asked = packet.destination
    for service in view.list(SERVICES):
        for port in service.spec.ports:
            if packet.port not in (port.port, port.node_port) or port.protocol.lower() != packet.protocol or not service.is_balanced:
                continue
            internal = packet.port == port.port and asked in service.cluster_addresses
            external = packet.port == port.port and asked in _external_addresses(service)
            has_family = any(address.version == asked.version for address in service.cluster_addresses)
            if internal or (has_family and (external or (packet.port == port.node_port and str(asked) in node.internal_ips))):
                yield _balanced(packet, service, port, node, view, cluster, internal=internal)
                return
    if view.select(SERVICES, "own address", str(asked)):
        yield Hop(f"kube-proxy on {packet.node}: the Service with the address {asked} has no such port", dropped=True)


def _external_addresses(service: Service) -> list[net.Address]:
    announced = (ingress.ip for ingress in service.status.load_balancer.ingress if ingress.ip_mode in ("", "VIP"))
    return [*service.external_ips, *sloppy_addresses(announced)]


def _balanced(
    packet: Arrival, service: Service, port: ServicePort, node: Node, view: View, cluster: ClusterConfig, *, internal: bool
) -> Hop:
    """kube-proxy knows pods by its ``clusterCIDR``, which is taken to be the default Subnet."""
    name, spec = service_name(service.metadata), service.spec
    default = view.get(SUBNETS, cluster.default_subnet)
    from_pod = default is not None and any(block.contains(packet.source) for block in default.blocks)
    if internal:
        only_local, masqueraded = service.is_node_local, not from_pod
    elif spec.external_traffic_policy == "Local":
        masqueraded = str(packet.source) in node.internal_ips
        only_local = not from_pod and not masqueraded
    else:
        only_local, masqueraded = False, True
    targets = [target for target in balancing.targets(name, view) if not only_local or _is_on(node, target, view)]
    asking = [client for client in clients(view) if client.node == packet.node and not only_local]
    [(_, backends)] = balancing.backends(targets, port, packet.destination.version, asking)
    who = f"kube-proxy on {packet.node}: Service {name}"
    if not backends:
        return Hop(f"{who} has no endpoint{' on this node' if only_local else ''}", dropped=True)
    address, number = backends[0]
    message = f"{who} leads to {balancing.socket(address, number)}, one of {len(backends)}"
    return Hop(message, sent=replace(packet, destination=address, port=number), masqueraded=masqueraded or address == packet.source)


def _is_on(node: Node, target: Target, view: View) -> bool:
    pod = view.get(PODS, target.lease.owner.name, target.lease.owner.namespace) if target.lease else None
    return pod.spec.node_name == node.metadata.name if pod else str(target.address) in node.internal_ips
