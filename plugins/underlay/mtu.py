"""Warns where hosts on a VLAN may send larger packets than Pods take. No router is between them that could say so."""

from __future__ import annotations

from ovnloom.plugins.underlay.model import report_of
from ovnloom.sdk import NODES, Level, Pod, Problem, Subnet, View
from ovnloom.sdk.names import ALLOCATED, POD_MTU, machine_of


def note_smaller_mtu(subnet: Subnet, network: str, view: View) -> None:
    """Says it in the condition of *subnet*, without an Event: the hosts may have that MTU too. *network* is its ProviderNetwork."""
    own = subnet.spec.mtu
    largest = max((report_of(node, network).mtu for node in view.list(NODES)), default=0) if own else 0
    if own < largest:
        message = f"spec.mtu: Pods lose packets above {own} bytes from hosts on the VLAN, whose NICs may have {largest}"
        view.warn(Problem(f"{message}; give those hosts the same MTU, or leave out spec.mtu", Level.WAITING))


def warn_machine(pod: Pod, subnet: Subnet, network: str, view: View) -> None:
    """Warns the new *pod* of a virtual machine. Where the router has a port on the VLAN, its device has the MTU of the overlay."""
    meta = pod.metadata
    if subnet.spec.mtu or not subnet.on_router or meta.annotations.get(ALLOCATED) == "true" or machine_of(meta) is None:
        return
    if (node := view.get(NODES, pod.spec.node_name)) is None:
        return
    overlay, wire = node.metadata.annotations.get(POD_MTU, ""), report_of(node, network).mtu
    if overlay.isdecimal() and int(overlay[:6]) < wire:
        view.warn(
            f"the virtual machine loses packets above {overlay} bytes from hosts on the VLAN of Subnet {subnet.metadata.name}, which "
            "has a port of the router; give those hosts that MTU, or use a Subnet without u2oInterconnection and logicalGateway",
            "SmallerMtu",
        )
