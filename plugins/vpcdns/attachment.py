"""How a server's Pods get into its Subnet. Beside another CNI plugin they keep ``eth0`` for the cluster's DNS and for probes."""

from __future__ import annotations

import json

from ovnloom.sdk import SUBNETS, Subnet, View, register_limit
from ovnloom.sdk.attachments import definition_of
from ovnloom.sdk.names import LOGICAL_SWITCH, NETWORKS, ROUTES, annotation_for

ROUTED_BLOCKS = register_limit("VpcDns", "beside another CNI plugin", "blocks in other Subnets of its Vpc", 32)


def pod_annotations(subnet: Subnet, view: View) -> dict[str, str]:
    """Returns the annotations that put a Pod into *subnet*."""
    provider = subnet.spec.provider
    if not (definition := definition_of(provider)):
        return {LOGICAL_SWITCH: subnet.metadata.name}
    return {
        NETWORKS: definition,
        annotation_for(provider, LOGICAL_SWITCH): subnet.metadata.name,
        annotation_for(provider, ROUTES): json.dumps(_routes_to_clients(subnet, view)),
    }


def _routes_to_clients(subnet: Subnet, view: View) -> list[dict[str, str]]:
    """Without these, replies to the Vpc's other Subnets would leave through ``eth0``."""
    gateways = {block.version: subnet.gateways[block] for block in subnet.current_blocks if block in subnet.gateways}
    routes = []
    for other in sorted(view.select(SUBNETS, "vpc", subnet.spec.vpc), key=lambda other: other.metadata.name):
        if other.metadata.name == subnet.metadata.name or not other.on_router or not definition_of(other.spec.provider):
            continue
        for block in other.applied_blocks:
            if gateway := gateways.get(block.version):
                routes.append({"dst": str(block), "gw": gateway})
    if len(routes) > ROUTED_BLOCKS.most:
        unserved = routes[ROUTED_BLOCKS.most]["dst"]
        view.warn(
            f"spec.vpc: has more than {ROUTED_BLOCKS.most} other blocks, so clients in {unserved} and later ones get no reply", "TooLarge"
        )
    return routes[: ROUTED_BLOCKS.most]
