"""The node's side: source NAT and routing of what pods send out of the cluster through this node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial

from ovnloom.plugins.gateway.model import EXIT_MAC, EXIT_PORT, uses_egress_gateway
from ovnloom.plugins.gateway.nat import source_nat
from ovnloom.plugins.gateway.reachable import warn_unreachable
from ovnloom.plugins.gateway.settings import GatewayConfig
from ovnloom.plugins.gateway.validate import TO_PODS_TABLE
from ovnloom.sdk import SUBNETS, Node, Plugin, Subnet, View, hookimpl, net, tenants
from ovnloom.sdk.names import ALLOCATED, IP_ADDRESS, VENDOR
from ovnloom.sdk.node import (
    BRIDGE,
    Address,
    Forwarded,
    HostState,
    Link,
    NodeWorker,
    OvsPort,
    Route,
    Rule,
    Sysctl,
    drop_tunnel_packets,
    routes_to_pods,
)

EXIT_LINK = "ovnexit0"
TO_PODS_PRIORITY = 1  # of the rule for traffic to pods: before the rules for ``externalEgressGateway``


class GatewayAgent(Plugin):
    name, config_class = "gateway", GatewayConfig

    @hookimpl
    def node_state(self, node: Node, view: View) -> Iterable[HostState]:
        if node.metadata.annotations.get(ALLOCATED) != "true" or self.cluster.non_primary_cni:
            return
        subnets = [subnet for subnet in view.list(SUBNETS) if subnet.reached_by_nodes(self.cluster.router)]
        # Every node has the exit device, so that it exists before the node becomes a gateway, and while ``gatewayType`` is invalid.
        if any(subnet.spec.gateway_type not in ("", "distributed") for subnet in subnets):
            yield from _exit_device(node, strict=tenants.strict(self.cluster, view))
        for subnet in subnets:
            yield from source_nat(subnet, node.metadata.name)
        yield from self._egress_routing(node, subnets)

    @hookimpl
    def node_workers(self) -> Iterable[NodeWorker]:
        return [partial(warn_unreachable, router=self.cluster.router)]

    def _egress_routing(self, node: Node, subnets: Iterable[Subnet]) -> Iterator[HostState]:
        """Policy routing to ``externalEgressGateway``, on the nodes by which pods of the Subnet leave the cluster.

        Traffic to other pods is looked up in ``TO_PODS_TABLE`` first, so that it does not go there, too.
        """
        found = [value for subnet in subnets if uses_egress_gateway(subnet, node, self.cluster.router) for value in _egress_route(subnet)]
        if found:
            yield from found
            for subnet in subnets:
                if subnet.metadata.name != self.cluster.node_switch:
                    yield from routes_to_pods(node, subnet.applied_blocks, TO_PODS_TABLE, subnet.spec.mtu)


def _egress_route(subnet: Subnet) -> Iterator[HostState]:
    spec = subnet.spec
    routers = [net.address(part) for part in spec.external_egress_gateway.split(",") if net.is_address(part)]
    for block in subnet.applied_blocks:
        for router in routers:
            if router.version == block.version and spec.policy_routing_table_id > 0 and spec.policy_routing_priority > TO_PODS_PRIORITY:
                yield Rule(TO_PODS_PRIORITY, str(block), TO_PODS_TABLE)
                yield Rule(spec.policy_routing_priority, str(block), spec.policy_routing_table_id)
                everywhere = "0.0.0.0/0" if router.version == 4 else "::/0"
                yield Route(everywhere, "", str(router), table=spec.policy_routing_table_id)


def _exit_device(node: Node, *, strict: bool) -> Iterator[HostState]:
    """The port on which a gateway receives packets from exits (see ``rows.py``). Replies go through ``ovn0``."""
    yield OvsPort(BRIDGE, EXIT_LINK, "internal", EXIT_MAC, {"iface-id": EXIT_PORT, "vendor": VENDOR}, temporary=True)
    yield Link(EXIT_LINK, EXIT_MAC)
    yield Forwarded(EXIT_LINK)
    # The route to pods is through ovn0. So the reverse path filter accepts their packets here only if it is loose, and the device has an
    # address of its own.
    for address in node.metadata.annotations.get(IP_ADDRESS, "").split(","):
        yield Address(EXIT_LINK, f"{address}/{128 if ':' in address else 32}")
        if ":" in address:
            yield Sysctl(f"net/ipv6/conf/{EXIT_LINK}/disable_ipv6", "0")
        else:
            yield Sysctl(f"net/ipv4/conf/{EXIT_LINK}/rp_filter", "2")
    if strict:
        yield from drop_tunnel_packets(f'iifname "{EXIT_LINK}"')
