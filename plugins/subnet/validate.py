"""Checks of a Subnet that need no other object: a message for each error, with the field and how to correct it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ovnloom.sdk import SUBNETS, ClusterConfig, NatRule, Subnet, SubnetSpec, field_errors, net, register_limit, shown
from ovnloom.sdk.names import DEFAULT_PROVIDER, in_ovn

MTU_OF_IPV6 = 1280  # RFC 8200
_PROVIDER = re.compile(r"[^.]+(\.[^.]+)+")
_TABLE = re.compile(r"[!-~]{1,253}", re.ASCII)
SELECTORS = register_limit("Subnet", "spec.namespaceSelectors", "entries", 200)


def problems(subnet: Subnet, *, service_host: str, default_vpc: str) -> list[str]:
    """All errors of *subnet* that show without looking at others; empty if there is none.

    *service_host* is the API server's address as pods see it (``""``: not known), *default_vpc* the Vpc of a Subnet that
    names none.
    """
    large = list(SELECTORS.exceeded_by(len(subnet.spec.namespace_selectors)))
    return large or list(field_errors(SUBNETS, subnet, _beside_others(subnet, service_host, default_vpc)))


def _beside_others(subnet: Subnet, service_host: str, default_vpc: str) -> Iterator[str]:
    """Errors that show only when several fields are looked at."""
    spec = subnet.spec
    yield from (
        *_name_conflict(subnet, default_vpc),
        *_capital_letters(spec),
        *_nat_rules(spec),
        *_route_table(spec),
        *_interconnection(spec),
    )
    if spec.vlan and not spec.cidr_block:
        yield from (*_mac_only(spec), *_egress(spec, ()))
        return
    try:
        blocks = net.networks(spec.cidr_block)
    except ValueError:
        yield f"spec.cidrBlock: {shown(spec.cidr_block)} is not a CIDR block; write it like 10.16.0.0/16 or 10.16.0.0/16,fd00::/112"
        return
    yield from (*_blocks(blocks), *_addresses_in_blocks(spec, blocks, subnet.blocks), *_egress(spec, blocks))
    if spec.mtu and spec.mtu < MTU_OF_IPV6 and any(block.version == 6 for block in blocks):
        yield f"spec.mtu: {spec.mtu} is less than IPv6 allows; give {MTU_OF_IPV6} or more"
    api = (
        net.address(service_host)
        if net.is_address(service_host) and (spec.vpc or default_vpc) == default_vpc and in_ovn(spec.provider)
        else None
    )
    if api and any(block.contains(api) for block in blocks):
        yield f"spec.cidrBlock: {spec.cidr_block} holds the address of the API server ({service_host}); choose a block without it"


def unknown_provider(spec: SubnetSpec) -> Iterator[str]:
    if spec.provider not in ("", DEFAULT_PROVIDER) and not _PROVIDER.fullmatch(spec.provider):
        yield (
            f"spec.provider: no network is called {shown(spec.provider)}; write NAME.NAMESPACE.ovn of a NetworkAttachmentDefinition, or "
            "NAME.NAMESPACE if another CNI plugin makes its interfaces, or leave it out"
        )


def nat_without_nodes(subnet: Subnet, cluster: ClusterConfig) -> Iterator[str]:
    """Warns of ``natOutgoing`` beside another CNI plugin, where no node routes for a Subnet. No Pod is in those of the default provider."""
    is_attached = subnet.spec.provider not in ("", DEFAULT_PROVIDER)
    if cluster.non_primary_cni and subnet.spec.nat_outgoing and is_attached and subnet.reached_by_nodes(cluster.router):
        yield (
            "spec.natOutgoing: has no effect beside another CNI plugin (cni_conf.NON_PRIMARY_CNI), because nodes do not route for Subnets; "
            "use a VpcNatGateway or a VpcEgressGateway"
        )


def _route_table(spec: SubnetSpec) -> Iterator[str]:
    if spec.route_table and not _TABLE.fullmatch(spec.route_table):
        yield f"spec.routeTable: {shown(spec.route_table)} is no name of a table; write one of spec.staticRoutes of the Vpc"


def _name_conflict(subnet: Subnet, default_vpc: str) -> Iterator[str]:
    if subnet.metadata.name == (subnet.spec.vpc or default_vpc):
        yield f"metadata.name: {subnet.metadata.name} is the name of this Subnet's Vpc too; their switch and router need different names"


def _capital_letters(spec: SubnetSpec) -> Iterator[str]:
    """Addresses are compared as text in many places, also by users' scripts. So they must be in lower case."""
    texts = {
        "cidrBlock": [spec.cidr_block],
        "gateway": [spec.gateway],
        "excludeIps": spec.exclude_ips,
        "vips": spec.vips,
        "allowSubnets": spec.allow_subnets,
        "externalEgressGateway": [spec.external_egress_gateway],
        "u2oInterconnectionIP": [spec.u2o_interconnection_ip],
    }
    for field, values in texts.items():
        for value in values:
            if value != value.lower():
                yield f"spec.{field}: {shown(value)} has capital letters; write {shown(value.lower())}"


def _mac_only(spec: SubnetSpec) -> Iterator[str]:
    fields = {
        "gateway": spec.gateway,
        "excludeIps": spec.exclude_ips,
        "vips": spec.vips,
        "u2oInterconnectionIP": spec.u2o_interconnection_ip,
    }
    for field, value in fields.items():
        if value:
            yield f"spec.{field}: a Subnet without spec.cidrBlock has no addresses; leave the field out or give a block"


def _blocks(blocks: tuple[net.Network, ...]) -> Iterator[str]:
    for block in blocks:
        if block.prefix == net.BITS[block.version]:
            yield f"spec.cidrBlock: {block} is a single address; give a prefix of at most {block.prefix - 1}"
        if use := net.special(block):
            yield f"spec.cidrBlock: {block} overlaps {use}; choose a block of unicast addresses"


def _addresses_in_blocks(spec: SubnetSpec, blocks: tuple[net.Network, ...], with_retiring: tuple[net.Network, ...]) -> Iterator[str]:
    """Complains about addresses outside of the Subnet, and about a gateway that is the network or the broadcast address."""
    for part in spec.gateway.split(",") if spec.gateway else ():
        yield from _outside("gateway", part, spec, blocks)
        address = net.address(part) if net.is_address(part) else None
        for block in blocks:
            if address and block.contains(address) and block.size and not block.hosts[0] <= address.value <= block.hosts[1]:
                end = "network" if address.value == block.first else "broadcast"
                yield f"spec.gateway: {part} is the {end} address of {block}; choose one between its first and its last"
    for vip in spec.vips:
        yield from _outside("vips", vip, spec, with_retiring)
    for part in spec.u2o_interconnection_ip.split(",") if spec.u2o_interconnection_ip else ():
        yield from _outside("u2oInterconnectionIP", part, spec, blocks)


def _outside(field: str, part: str, spec: SubnetSpec, blocks: tuple[net.Network, ...]) -> Iterator[str]:
    if not net.is_address(part):
        yield f"spec.{field}: {shown(part)} is not an address; write it like 10.0.0.5 or fd00::5"
    elif not any(block.contains(net.address(part)) for block in blocks):
        yield f"spec.{field}: {part} is not in spec.cidrBlock {spec.cidr_block}; choose an address inside it"


def _interconnection(spec: SubnetSpec) -> Iterator[str]:
    if spec.logical_gateway and spec.u2o_interconnection:
        yield "spec.logicalGateway: cannot go together with spec.u2oInterconnection; set one of them to false"
    if spec.u2o_features.overlay_only_routing and not spec.u2o_interconnection:
        yield "spec.u2oFeatures.overlayOnlyRouting: needs spec.u2oInterconnection; set that to true or this to false"
    if spec.u2o_features.overlay_only_routing and not spec.vlan:
        yield "spec.u2oFeatures.overlayOnlyRouting: is for underlay Subnets; name a Vlan in spec.vlan or set it to false"
    for part in spec.u2o_interconnection_ip.split(",") if spec.u2o_interconnection_ip else ():
        if part in spec.gateway.split(","):
            yield f"spec.u2oInterconnectionIP: {shown(part)} is the gateway; choose another address"


def _egress(spec: SubnetSpec, blocks: tuple[net.Network, ...]) -> Iterator[str]:
    if not spec.external_egress_gateway:
        return
    field, parts = "spec.externalEgressGateway", spec.external_egress_gateway.split(",")
    if spec.nat_outgoing:
        yield f"{field}: cannot go together with spec.natOutgoing; leave one of them out"
    if len(parts) > 2:
        yield f"{field}: has {len(parts)} addresses; give at most one of IPv4 and one of IPv6"
    unreadable = [part for part in parts if not net.is_address(part)]
    yield from (f"{field}: {shown(part)} is not an address; write it like 192.168.0.1" for part in unreadable)
    if len(parts) > 2 or unreadable:
        return
    versions = [net.address(part).version for part in parts]
    if len(set(versions)) < len(versions):
        yield f"{field}: holds two addresses of one family; give at most one of IPv4 and one of IPv6"
    elif blocks and not set(versions) <= {block.version for block in blocks}:
        yield f"{field}: {shown(spec.external_egress_gateway)} is of a family that spec.cidrBlock {spec.cidr_block} lacks; leave that out"


def _nat_rules(spec: SubnetSpec) -> Iterator[str]:
    for index, rule in enumerate(spec.nat_outgoing_policy_rules):
        yield from _nat_rule(f"spec.natOutgoingPolicyRules[{index}]", rule)


def _nat_rule(field: str, rule: NatRule) -> Iterator[str]:
    families = set()
    for name, listed in (("srcIPs", rule.match.src_ips), ("dstIPs", rule.match.dst_ips)):
        if not listed:
            continue
        try:
            versions = {(net.network(part) if "/" in part else net.address(part)).version for part in listed.strip().split(",")}
        except ValueError:
            yield f"{field}.match.{name}: {shown(listed)} is not a list of addresses and CIDR blocks; write it like 10.0.0.5,10.1.0.0/16"
            continue
        if len(versions) > 1:
            yield f"{field}.match.{name}: holds both address families; make a rule for each"
        families |= versions
    if len(families) > 1:
        yield f"{field}.match: source and destination are of different address families; give both of one"
