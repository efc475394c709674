"""TenantNetwork -> Vpc, Subnet, OvnEip and OvnSnatRule. PublicAddress -> OvnEip and OvnFip."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from hashlib import sha256
from typing import Any

from ovnloom.plugins.selfservice import peers
from ovnloom.plugins.selfservice.model import (
    ADDRESSES,
    NETWORKS,
    OVN_EIPS,
    OVN_FIPS,
    OVN_SNAT_RULES,
    PUBLIC_ADDRESSES,
    TENANT,
    Names,
    PublicAddress,
    TenantNetwork,
    name_of_address,
    names_of,
)
from ovnloom.plugins.selfservice.validate import External
from ovnloom.sdk import (
    SERVICES,
    SUBNETS,
    VPCS,
    AddressLease,
    Annotations,
    Contribution,
    Finalizer,
    Invalid,
    Key,
    Kind,
    ManagedObject,
    NotYet,
    Object,
    Subnet,
    View,
    key_of,
    net,
)
from ovnloom.sdk.names import ALLOWED_NAMESPACES, OWNER_UID, pod_port, port_without_pod
from ovnloom.sdk.routes import ONLY_EXTRA

DEFAULT_ROUTES = {4: "0.0.0.0/0", 6: "::/0"}


def of_network(network: TenantNetwork, external: External | None, view: View) -> Iterator[Contribution]:
    """Yields all that a valid *network* consists of."""
    names, blocks = names_of(network.metadata.namespace, network.metadata.name), net.networks(network.spec.cidr_block)
    families = {block.version for block in blocks}
    yield Finalizer(key_of(NETWORKS, network))
    yield _vpc(network, names, families, external, view)
    yield _subnet(network, names, blocks, view)
    if external is None or families.isdisjoint(block.version for block in external.pool.blocks):
        yield Annotations(key_of(NETWORKS, network), {ADDRESSES: None})
        return
    yield from _eip(NETWORKS, network, names.egress, external.pool, view)
    if view.applied_subnet(names.subnet) or view.get(OVN_SNAT_RULES, names.egress):  # before that, it would get a needless Event
        yield _managed(OVN_SNAT_RULES, names.egress, network, {"ovnEip": names.egress, "vpcSubnet": names.subnet})


def of_deleted_network(network: TenantNetwork, view: View) -> Iterator[Contribution]:
    """Keeps all objects while Pods use the network. Then they go, the Vpc after its Subnet, and the finalizer last."""
    names = names_of(network.metadata.namespace, network.metadata.name)
    kept: list[tuple[Kind[Any], str]] = [(VPCS, names.vpc)] if view.get(SUBNETS, names.subnet) else []
    if view.addresses_in_use(names.subnet):
        kept += [(SUBNETS, names.subnet), (OVN_EIPS, names.egress), (OVN_SNAT_RULES, names.egress)]
    existing = [(kind, name) for kind, name in kept if view.get(kind, name)]
    yield from (_managed(kind, name, network, None) for kind, name in existing)
    if existing or view.get(VPCS, names.vpc):
        yield Finalizer(key_of(NETWORKS, network))


def of_address(address: PublicAddress, network: TenantNetwork, external: External, view: View) -> Iterator[Contribution]:
    """Yields all that a valid *address* consists of. The OvnFip names the Vpc, so it leads nowhere else."""
    name, namespace = name_of_address(address), address.metadata.namespace
    yield from _eip(PUBLIC_ADDRESSES, address, name, external.pool, view)
    spec = {"ovnEip": name, "ipName": target_port(address), "vpc": names_of(namespace, network.metadata.name).vpc, "type": "centralized"}
    yield _managed(OVN_FIPS, name, address, spec)


def target_port(address: PublicAddress) -> str:
    return pod_port(address.metadata.namespace, address.spec.pod or address.spec.virtual_machine)


def lease_of(eip: str, view: View) -> AddressLease | None:
    return view.lease(port_without_pod("eip", eip))


def _vpc(network: TenantNetwork, names: Names, families: Collection[int], external: External | None, view: View) -> ManagedObject:
    routes, peerings = [], []
    for block, gateway in external.subnet.gateways.items() if external else ():
        if block.version in families:
            routes.append({"cidr": DEFAULT_ROUTES[block.version], "nextHopIP": gateway, "policy": "policyDst"})
    for peer in peers.peers_of(network, view).connected:
        reached = [block for block in peer.blocks if block.version in families]
        links = {block.version: peers.link(network, peer, block.version) for block in reached}
        peerings.append({"remoteVpc": peer.vpc, "localConnectIP": ",".join(own for own, _ in links.values())})
        routes += [{"cidr": str(block), "nextHopIP": links[block.version][1], "policy": "policyDst"} for block in reached]
    spec = {
        "enableExternal": external is not None,
        "extraExternalSubnets": [external.subnet.metadata.name] if external else [],
        "staticRoutes": routes,
        "vpcPeerings": peerings,
    }
    return _managed(VPCS, names.vpc, network, spec, {ONLY_EXTRA: "true"})


def _subnet(network: TenantNetwork, names: Names, blocks: Collection[net.Network], view: View) -> ManagedObject:
    """The ``spec`` has all defaults, which others would otherwise write."""
    gateways = [net.text(block.version, block.usable[0]) for block in blocks]
    spec = {
        "vpc": names.vpc,
        "cidrBlock": ",".join(map(str, blocks)),
        "gateway": ",".join(gateways),
        "excludeIps": gateways,
        "protocol": "Dual" if len(blocks) > 1 else f"IPv{next(iter(blocks)).version}",
        "provider": "ovn",
        "enableLb": True,
        **_dhcp({block.version for block in blocks}, view),
    }
    return _managed(SUBNETS, names.subnet, network, spec, {ALLOWED_NAMESPACES: network.metadata.namespace})


def _dhcp(families: Collection[int], view: View) -> dict[str, object]:
    """Returns the fields that give a virtual machine's guest its addresses, routes and DNS server."""
    fields: dict[str, object] = {"enableDHCP": True, "enableIPv6RA": 6 in families, "dhcpV4Options": "", "dhcpV6Options": ""}
    dns = view.get(SERVICES, "kube-dns", "kube-system")
    for server in map(net.literal, dns.spec.cluster_ips if dns else ()):
        if server and server.version in families:
            fields[f"dhcpV{server.version}Options"] = f"dns_server={server}"
    return fields


def _eip(kind: Kind[Any], owner: Object, name: str, pool: Subnet, view: View) -> Iterator[Contribution]:
    """Yields the OvnEip *name*, and the annotation that records its addresses on *owner*."""
    lease, recorded = lease_of(name, view), _recorded_addresses(owner, name, pool, view)
    spec = {"externalSubnet": pool.metadata.name, "type": "nat", "v4Ip": recorded.get(4, ""), "v6Ip": recorded.get(6, "")}
    spec["macAddress"] = "0a:" + sha256(name.encode()).digest()[:5].hex(":")  # the same after a restore
    yield _managed(OVN_EIPS, name, owner, spec)
    is_current = lease is not None and lease.subnet == pool.metadata.name and set(recorded.values()) <= set(lease.addresses)
    text = lease.text if lease and is_current else owner.metadata.annotations.get(ADDRESSES)
    yield Annotations(key_of(kind, owner), {ADDRESSES: text})


def _recorded_addresses(owner: Object, eip: str, pool: Subnet, view: View) -> dict[int, str]:
    """Returns those of *pool* in the annotation of *owner*, by family. Tenants can write it, so it grants only what is free for them."""
    recorded, name = {}, pool.metadata.name
    for address in filter(None, map(net.literal, owner.metadata.annotations.get(ADDRESSES, "").split(",")[:2])):
        if not any(block.usable[0] <= address.value <= block.usable[1] for block in pool.blocks if block.version == address.version):
            continue
        holder = view.holder(name, str(address))
        is_own = holder is not None and holder.port == port_without_pod("eip", eip)
        if not is_own and (holder or view.reserved_as(name, str(address), owner.metadata.namespace)):
            message = f"annotation {ADDRESSES}: {address} is not free; remove the annotation to get another address"
            raise Invalid(NotYet(message), reason="AddressConflict")
        recorded[address.version] = str(address)
    return recorded


def _managed(
    kind: Kind[Any], name: str, owner: Object, spec: Mapping[str, object] | None, annotations: Mapping[str, str] | None = None
) -> ManagedObject:
    """Without *spec*, the object keeps the one that it has."""
    metadata = {
        "name": name,
        "labels": {TENANT: owner.metadata.namespace},
        "annotations": {OWNER_UID: owner.metadata.uid, **(annotations or {})},
    }
    manifest = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata, **({"spec": spec} if spec else {})}
    return ManagedObject(Key(kind.resource, "", name), manifest)
