"""The node's side: gateway nodes make tunnels to those of other clusters."""

from __future__ import annotations

from collections.abc import Iterable

from ovnloom.plugins.interconnect.settings import InterconnectConfig
from ovnloom.sdk import SUBNETS, Kind, Node, Object, Plugin, View, hookimpl, net, readable, tenants
from ovnloom.sdk.names import IC_GATEWAY_LABEL, REMOTE_TUNNELS
from ovnloom.sdk.node import HostState, NftSet, OvsExternalId


class InterconnectAgent(Plugin):
    name, config_class = "interconnect", InterconnectConfig

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Object]]:
        return [SUBNETS]

    @hookimpl
    def node_state(self, node: Node, view: View) -> Iterable[HostState]:
        is_gateway = node.metadata.labels.get(IC_GATEWAY_LABEL) == "true"
        yield OvsExternalId("ovn-is-interconn", "true" if is_gateway else "false", temporary=True)
        join = view.get(SUBNETS, self.cluster.node_switch)
        if join and tenants.strict(self.cluster, view):
            # Pods must not send to these tunnels either: with a node's address, they would pass for a gateway.
            addresses = [net.address(ip) for text in join.metadata.annotations.get(REMOTE_TUNNELS, "").split(",") if (ip := readable(text))]
            for version in {ip.version for ip in addresses}:
                yield NftSet(
                    f"tunnels{version}", version, frozenset(f"{ip}/{net.BITS[version]}" for ip in addresses if ip.version == version)
                )
