"""Ports in OVN for addresses that are no pod's own."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.sdk import AddressLease, Row, RowKey, SetElement, Subnet, Value
from ovnloom.sdk.names import in_ovn, vlan_pods


def virtual_port(name: str, subnet: str, address: str, parents: Iterable[str]) -> Row:
    """A port of type ``virtual``: OVN binds it where that one of *parents* is which last announced *address* by ARP (ovn-nb(5))."""
    options = {"virtual-ip": address}
    if joined := ",".join(sorted(parents)):
        options["virtual-parents"] = joined
    columns: dict[str, Value] = {"name": name, "type": "virtual", "options": options, "external_ids": {"ls": subnet}}
    return Row("Logical_Switch_Port", columns, RowKey("Logical_Switch", subnet).column("ports"))


def virtual_ports(name: str, lease: AddressLease, parents: Iterable[str]) -> Iterator[Row]:
    """A virtual port has one address: that of the second family is called ``<name>/ipv6``."""
    parents = list(parents)
    for number, address in enumerate(lease.addresses):
        yield virtual_port(f"{name}/ipv6" if number else name, lease.subnet, address, parents)


def among_pods(subnet: Subnet | None, addresses: Iterable[str]) -> Iterator[SetElement]:
    """On a VLAN the router tells pods from hosts by an address set of the plugin ``underlay``. This adds *addresses* to it."""
    if subnet and subnet.spec.vlan and subnet.on_router and in_ovn(subnet.spec.provider):
        for address in addresses:
            yield SetElement(RowKey("Address_Set", vlan_pods(subnet.metadata.name, 6 if ":" in address else 4)), "addresses", address)


def virtual_machine_port(lease: AddressLease) -> Row:
    """The port of a virtual machine that somebody else starts, with ``iface-id`` of this name."""
    addresses = frozenset([" ".join((lease.mac, *lease.addresses))])
    columns: dict[str, Value] = {"name": lease.port, "addresses": addresses, "external_ids": {"ls": lease.subnet}}
    return Row("Logical_Switch_Port", columns, lease.switch.column("ports"))
