"""What a plugin returns from ``node_state``, ``pod_state``, ``pod_network`` and ``pod_routes``. Core makes it so, and repairs it."""

from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.desired.host import (
    BRIDGE,
    CHAINS,
    NODE_LINK,
    Address,
    Forwarded,
    HostState,
    Link,
    NftRule,
    NftSet,
    OneArmedRouter,
    OvsExternalId,
    OvsMirror,
    OvsPort,
    OvsQos,
    PortExternalId,
    Route,
    Rule,
    SourceTranslation,
    Sysctl,
    TunnelAddress,
)
from ovnloom.core.desired.host_uplink import Uplink, UplinkReport
from ovnloom.core.desired.pod_network import (
    ForEntry,
    NextHop,
    NftChain,
    NftElement,
    NftMap,
    PodNetworkState,
    PodRoute,
    PodRoutingRule,
    RateLimit,
    Translation,
)
from ovnloom.core.kube.pod_config import InterfaceAddresses
from ovnloom.core.reading.contexts import NodeContext, NodeWorker
from ovnloom.sdk.internal.host_rules import drop_tunnel_packets, reflect_bfd, routes_to_pods

__all__ = [
    "BRIDGE",
    "CHAINS",
    "NODE_LINK",
    "Address",
    "ForEntry",
    "Forwarded",
    "HostState",
    "InterfaceAddresses",
    "Link",
    "NextHop",
    "NftChain",
    "NftElement",
    "NftMap",
    "NftRule",
    "NftSet",
    "NodeContext",
    "NodeWorker",
    "OneArmedRouter",
    "OvsExternalId",
    "OvsMirror",
    "OvsPort",
    "OvsQos",
    "PodNetworkState",
    "PodRoute",
    "PodRoutingRule",
    "PortExternalId",
    "RateLimit",
    "Route",
    "Rule",
    "SourceTranslation",
    "Sysctl",
    "Translation",
    "TunnelAddress",
    "Uplink",
    "UplinkReport",
    "drop_tunnel_packets",
    "reflect_bfd",
    "routes_to_pods",
]

keep_older_names(__name__, PodRule="PodRoutingRule")
