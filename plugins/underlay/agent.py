"""The node's side: an uplink for each ProviderNetwork that includes this node, and a worker that reports their state."""

from __future__ import annotations

from collections.abc import Iterable

from ovnloom.plugins.underlay.client_address import RepliesThroughNode
from ovnloom.plugins.underlay.model import PROVIDER_NETWORKS, VLANS
from ovnloom.plugins.underlay.node_report import report_uplinks
from ovnloom.plugins.underlay.settings import UnderlayConfig
from ovnloom.sdk import PODS, SUBNETS, Kind, Node, Object, Plugin, Pod, View, hookimpl, net
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH, PROVIDER_NETWORK, SEES_CLIENTS
from ovnloom.sdk.node import ForwardedEndpoints, HostState, NodeWorker, Uplink

UNTAGGED = 0


class UnderlayAgent(Plugin):
    name, config_class = "underlay", UnderlayConfig
    only_annotated = {PODS: [PROVIDER_NETWORK]}

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Object]]:
        return [PROVIDER_NETWORKS, VLANS]

    @hookimpl
    def node_state(self, node: Node, view: View) -> Iterable[HostState]:
        yield from self._uplinks(node, view)
        yield from self._endpoints(view)

    @hookimpl
    def pod_state(self, pod: Pod, view: View) -> Iterable[HostState]:
        annotations = pod.metadata.annotations
        subnet = view.get(SUBNETS, annotations.get(LOGICAL_SWITCH, ""))
        if subnet is None or subnet.metadata.annotations.get(SEES_CLIENTS) != "true":
            return
        for address in annotations.get(IP_ADDRESS, "").split(","):
            if net.is_address(address) and subnet.has_address(address):
                yield RepliesThroughNode(annotations.get(PROVIDER_NETWORK, ""), str(net.address(address)))

    def _endpoints(self, view: View) -> Iterable[HostState]:
        """kube-proxy sends connections to Pods on a VLAN through the node's own NICs, where a host firewall would drop them."""
        for subnet in view.list(SUBNETS):
            if subnet.spec.vlan and subnet.spec.vpc in ("", self.cluster.router):
                yield from (ForwardedEndpoints(str(block)) for block in subnet.applied_blocks)

    def _uplinks(self, node: Node, view: View) -> Iterable[HostState]:
        """Oldest network first: if two name the same NIC, the first one gets it."""
        networks = [network for network in view.list(PROVIDER_NETWORKS) if network.includes(node)]
        for network in sorted(networks, key=lambda network: (network.metadata.creation_timestamp or "", network.metadata.name)):
            spec = network.spec
            yield Uplink(
                network.metadata.name,
                network.nic_of(node),
                network.bridge,
                trunks=frozenset({UNTAGGED, *(vlan.tag for vlan in view.list(VLANS) if vlan.network == network.metadata.name)}),
                exchange_names=spec.exchange_link_name,
                create_vlan_device=spec.auto_create_vlan_subinterfaces,
                vlan_devices=frozenset(spec.vlan_interfaces),
                move_all_vlan_devices=spec.preserve_vlan_interfaces,
            )

    @hookimpl
    def node_workers(self) -> Iterable[NodeWorker]:
        return [report_uplinks]
