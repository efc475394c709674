"""OvnEips: their validation, their leases, and the switch port of type ``lsp``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from ovnloom.plugins.nat.model import OVN_EIPS, ROUTER_PORT, SWITCH_PORT, OvnEip
from ovnloom.sdk import (
    IPS,
    SUBNETS,
    VPCS,
    AddressLease,
    ClusterConfig,
    Key,
    ManagedObject,
    NotYet,
    Row,
    Subnet,
    Value,
    View,
    Vpc,
    bgp,
    field_errors,
    key_of,
    net,
    shown,
)
from ovnloom.sdk.names import OWNER_UID, ROUTER_OF


def subnet_of(eip: OvnEip, cluster: ClusterConfig) -> str:
    """The name of its external Subnet."""
    return eip.spec.external_subnet or cluster.external_subnet


def problems(eip: OvnEip, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A message for each error of *eip*."""
    name = subnet_of(eip, cluster)
    return field_errors(OVN_EIPS, eip, _subnet_errors(eip, name, view.get_referenced(SUBNETS, name, eip)))


def _subnet_errors(eip: OvnEip, name: str, subnet: Subnet | None) -> Iterator[str]:
    if subnet is None:
        yield NotYet(f"spec.externalSubnet: there is no Subnet {shown(name)}; create it, or name an existing external Subnet")
        return
    if subnet.routed_by_vpc and not bgp.is_routed_pool(subnet):
        vpc = subnet.spec.vpc or "the default one"
        yield f"spec.externalSubnet: Subnet {name} is internal to Vpc {vpc}; name one with a Vlan and an external gateway"
        return
    if bgp.is_routed_pool(subnet) and eip.type in (ROUTER_PORT, SWITCH_PORT):
        yield f"spec.type: Subnet {name} is a routed pool, which has no ports; write nat, or name a Subnet with a Vlan"
    if eip.spec.mac_address and not net.mac(eip.spec.mac_address):
        yield f"spec.macAddress: {shown(eip.spec.mac_address)} is not a MAC address; write it like 0a:00:00:00:00:01"
    for field, text in (("v4Ip", eip.spec.v4_ip), ("v6Ip", eip.spec.v6_ip)):
        if text and net.is_address(text) and not net.contains(subnet.spec.cidr_block, text):
            yield f"spec.{field}: {text} is not in {subnet.spec.cidr_block or '(none)'} of Subnet {name}; choose an address inside it"


def is_router_address(eip: OvnEip, view: View, cluster: ClusterConfig) -> bool:
    """Whether a Vpc's router holds the lease of its address. Creating the OvnEip before the Vpc chooses that address."""
    vpc_name, subnet_suffix, rest = eip.metadata.name.rpartition(f"-{subnet_of(eip, cluster)}")
    if eip.owned_by_vpc or eip.type != ROUTER_PORT or not subnet_suffix or rest:
        return eip.owned_by_vpc
    vpc, lease = view.get(VPCS, vpc_name), view.lease(eip.metadata.name)
    return vpc is not None and (vpc.spec.enable_external or (lease is not None and lease.owner == key_of(VPCS, vpc)))


def lease_of(eip: OvnEip, view: View, cluster: ClusterConfig) -> AddressLease | None:
    """The addresses of *eip*, or ``None``."""
    for_router = is_router_address(eip, view, cluster)
    lease = view.lease(eip.metadata.name if for_router else eip.port)
    if lease is None or lease.subnet != subnet_of(eip, cluster):
        return None
    if not for_router:
        return lease if lease.uid == eip.metadata.uid else None
    ip = view.get(IPS, lease.port)  # the lease of a router's port has no MAC address
    return replace(lease, mac=ip.spec.mac_address) if ip else lease


def router_eips(vpc: Vpc, view: View, cluster: ClusterConfig) -> Iterator[ManagedObject]:
    """An OvnEip for each external port of *vpc*, named after the port. OvnEips that a user created are left alone."""
    owner = {"apiVersion": VPCS.api_version, "kind": VPCS.kind, "name": vpc.metadata.name, "uid": vpc.metadata.uid}
    for subnet in dict.fromkeys((cluster.external_subnet, *vpc.spec.extra_external_subnets)):
        name = view.vpc_ports(vpc.metadata.name, subnet)[0]
        lease, existing, ip = view.lease(name), view.get(OVN_EIPS, name), view.get(IPS, name)
        if lease is None or lease.subnet != subnet or ip is None or (existing and not existing.owned_by_vpc):
            continue
        addresses = {"v4Ip": lease.v4, "v6Ip": lease.v6, "macAddress": ip.spec.mac_address}
        annotations = {ROUTER_OF: vpc.metadata.name, OWNER_UID: vpc.metadata.uid}  # so it also goes with a port that no controller saw go
        manifest: Mapping[str, object] = {
            "apiVersion": OVN_EIPS.api_version,
            "kind": OVN_EIPS.kind,
            "metadata": {"name": name, "annotations": annotations, "ownerReferences": [owner]},
            "spec": {"externalSubnet": subnet, "type": ROUTER_PORT, **addresses},
        }
        yield ManagedObject(Key(OVN_EIPS.resource, "", name), manifest)


def switch_port(eip: OvnEip, lease: AddressLease) -> Row | None:
    """The port of an OvnEip of the type ``lsp``, for an interface with its name as ``iface-id``."""
    if eip.type != SWITCH_PORT:
        return None
    addresses = frozenset([" ".join((lease.mac, *lease.addresses))])
    columns: dict[str, Value] = {"name": lease.port, "addresses": addresses, "external_ids": {"ls": lease.subnet}}
    return Row("Logical_Switch_Port", columns, lease.switch.column("ports"))
