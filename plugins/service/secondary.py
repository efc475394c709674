"""Services beside another CNI plugin. That one serves ``eth0``; here a Service is balanced between the secondary interfaces in a Vpc."""

from __future__ import annotations

from ovnloom.plugins.service import balancing
from ovnloom.plugins.service.balancing import Target
from ovnloom.plugins.service.model import VPC, Service, service_name
from ovnloom.plugins.service.permitted import allowed_annotations
from ovnloom.sdk import SUBNETS, ClusterConfig, View
from ovnloom.sdk.attachments import definition_of
from ovnloom.sdk.names import LOGICAL_ROUTER

OF_OTHER_PLUGIN = "none of its endpoints has a secondary interface in OVN, so only the CNI plugin that makes eth0 serves it"


def served_targets(service: Service, view: View, cluster: ClusterConfig) -> list[Target] | None:
    """Returns the endpoints that OVN balances to, or ``None`` if *service* is left to the other CNI plugin."""
    name = service_name(service.metadata)
    if not cluster.non_primary_cni:
        return balancing.targets(name, view)
    annotations = allowed_annotations(service, view, cluster)
    asked = annotations.get(LOGICAL_ROUTER, "")
    listed = balancing.targets(name, view, secondary=True, vpc=asked or annotations.get(VPC, ""))
    reachable = [target for target in listed if target.lease or (not service.spec.selector and _is_in_subnet(target, view))]
    was_served = not listed and VPC in annotations  # and now refuses connections
    return reachable if reachable or was_served or asked or balancing.external_lease(service, view) else None


def _is_in_subnet(target: Target, view: View) -> bool:
    """Returns whether somebody has listed an address of a secondary network, such as that of a virtual machine."""
    subnets = (view.get(SUBNETS, name) for name in balancing.placed(target.address, view).subnets)
    return any(subnet and definition_of(subnet.spec.provider) for subnet in subnets)
