"""What a live migration costs the connections of a virtual machine."""

from __future__ import annotations

from ovnloom.plugins.subnet.kubevirt import INSTANCES
from ovnloom.sdk import Pod, Subnet, View
from ovnloom.sdk.names import ALLOCATED, MIGRATION_UID, machine_of


def warn_of_broken_connections(pod: Pod, subnet: Subnet, router: str, view: View) -> None:
    """Warns the new *pod* that a machine migrates to. Its ``eth0`` is in *subnet*; *router* is the default Vpc's."""
    meta = pod.metadata
    if MIGRATION_UID not in meta.labels or meta.annotations.get(ALLOCATED) == "true" or (machine := machine_of(meta)) is None:
        return
    if (instance := view.get(INSTANCES, machine.name, meta.namespace)) is None:
        return
    if any(interface.masquerade is not None for interface in instance.spec.domain.devices.interfaces):
        why = "open connections, because its binding masquerade translates them in the Pod; use bridge or managedTap"
    elif subnet.spec.nat_outgoing and subnet.spec.gateway_type != "centralized" and subnet.reached_by_nodes(router):
        why = (
            f"connections to hosts outside the cluster, because each node translates them for Subnet {subnet.metadata.name}; "
            "use a Subnet with gatewayType: centralized, or on a VLAN"
        )
    else:
        return
    view.warn(f"this migration ends virtual machine {machine.name}'s {why}", "ConnectionsDoNotMigrate")
