"""A router answers ARP and neighbour discovery for its NAT addresses on all its ports, but translates only at the external one.

So if it has two ports on one VLAN, hosts would learn the wrong MAC address.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from ovnloom.plugins.vpc.external import ExternalPort
from ovnloom.sdk import Row, RowKey, Subnet, Value, View, reserve_priority
from ovnloom.sdk.names import in_ovn

PRIORITY = reserve_priority("ACL", 31482, "ARP requests for an external Subnet, at another port of its router on the same VLAN")


def arp_filters(external_ports: Sequence[ExternalPort], subnets: Iterable[Subnet], view: View) -> Iterator[Row]:
    """*subnets* are those of the Vpc. Warns about IPv6, because OVN passes neighbour discovery before any ACL."""
    on_vlans = (view.applied_subnet(subnet.metadata.name) for subnet in subnets if external_ports and subnet.spec.vlan and subnet.on_router)
    ports = [(subnet, view.subnet_ports(subnet)[1]) for subnet in on_vlans if subnet and in_ovn(subnet.spec.provider)]
    ports += [(port.subnet, view.vpc_ports(port.vpc, port.subnet.metadata.name)[1]) for port in external_ports]
    for external in (port.subnet for port in external_ports):
        for other, port in ports:
            name, vlan = other.metadata.name, other.spec.vlan
            for block in external.blocks if vlan and vlan == external.spec.vlan and name != external.metadata.name else ():
                if block.version == 6:
                    view.warn(
                        f"IPv6 NAT addresses in Subnet {external.metadata.name} may be unreachable, because the router also answers for "
                        f"them in Subnet {name} on the same Vlan {vlan}; move one of the Subnets to another Vlan",
                        "SharedVlan",
                    )
                elif not any(map(block.overlaps, other.blocks)):
                    match = f'outport == "{port}" && arp.op == 1 && arp.tpa == {block}'
                    columns: dict[str, Value] = {"direction": "to-lport", "priority": PRIORITY, "match": match, "action": "drop"}
                    yield Row("ACL", columns, RowKey("Logical_Switch", name).column("acls"))
