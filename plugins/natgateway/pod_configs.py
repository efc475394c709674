"""What the Pods of a gateway are told: the routes, and an entry for each EIP and rule that is in effect."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from ovnloom.plugins.natgateway import qos
from ovnloom.plugins.natgateway.entries import EIP_PREFIX, GATEWAY_ENTRY, EipEntry, Entry, GatewayEntry, Route, RuleEntry
from ovnloom.plugins.natgateway.gateways import VIA_VPC_ROUTER, Gateway
from ovnloom.plugins.natgateway.model import EIPS, EXTERNAL, INITIALIZED, INTERNAL, IptablesEIP, family_of
from ovnloom.plugins.natgateway.replicas import Replica, holder_of_addresses
from ovnloom.plugins.natgateway.rows import internal_blocks
from ovnloom.plugins.natgateway.rules import RULES, NatMapping, Rule, rules_of_gateway
from ovnloom.sdk import (
    PODS,
    SUBNETS,
    Annotations,
    ClusterConfig,
    Contribution,
    ExtraInterface,
    Invalid,
    Plugin,
    View,
    key_of,
    net,
    older_first,
    pod_config,
)
from ovnloom.sdk.forwarded import narrow_subnets
from ovnloom.sdk.names import BGP, CONFIGURED_BY, in_ovn
from ovnloom.sdk.service_ranges import service_ranges

DEFAULT_ROUTES = {4: "0.0.0.0/0", 6: "::/0"}
_PREFIXES = {kind.struct: word for word, kind in RULES.items()}


def eip_entry(eip: IptablesEIP, view: View) -> tuple[str, EipEntry]:
    announced = eip.metadata.annotations.get(BGP) in ("true", "cluster")
    return EIP_PREFIX + eip.metadata.name, EipEntry(eip.addresses, announced, tuple(qos.limits_of(eip, eip.status.qos_policy, view)))


def rule_entry(rule: Rule, mapping: NatMapping) -> tuple[str, RuleEntry]:
    protocol: Any = mapping.protocol
    created, ports = rule.metadata.creation_timestamp or "", (mapping.external_port, mapping.internal_port)
    return f"{_PREFIXES[type(rule)]}/{rule.metadata.name}", RuleEntry(tuple(mapping.pairs), created, protocol, *ports, mapping.shared)


def gateway_entry(gateway: Gateway, lan_ips: tuple[str, ...], view: View, cluster: ClusterConfig, *, filtered: bool) -> GatewayEntry:
    """The entry for a standby Pod. *lan_ips*: ``spec.lanIp`` of a gateway with several replicas."""
    policy, _ = qos.bound_policy(gateway.obj, gateway.spec.qos_policy, view)
    families = tuple(block.version for block in gateway.lan.current_blocks)
    routes = tuple({route.destination: route for route in _routes(gateway, view, cluster)}.values())
    return GatewayEntry(False, filtered, families, lan_ips, routes, tuple(qos.limits_of(gateway.obj, policy, view)))


def of_replicas(plugin: Plugin, gateway: Gateway, replicas: Sequence[Replica], common: GatewayEntry, view: View) -> Iterator[Contribution]:
    """The PodConfig of each replica. All have all rules, so that one which takes over only has to add the addresses.

    Older rules come first, so that on a full gateway the new ones are left out.
    """
    entries: dict[str, Entry] = {GATEWAY_ENTRY: common}
    entries |= (eip_entry(eip, view) for eip in sorted(view.scan(EIPS, "gateway", gateway.name), key=older_first) if eip.addresses)
    entries |= (rule_entry(rule, mapping) for rule, mapping in rules_of_gateway(gateway.name, view))
    interface = ExtraInterface(
        EXTERNAL, gateway.spec.external_subnet, gateway.applied.external_link.nic, addressed=not gateway.spec.no_default_eip
    )
    configured = {CONFIGURED_BY: plugin.name}
    for replica in replicas:
        pod = replica.pod
        yield Annotations(key_of(PODS, pod), configured)  # a Pod that Kube-OVN made lacks it
        if pod.status.phase == "Running":  # it starts only after the node has configured it
            yield Annotations(key_of(PODS, pod), {INITIALIZED: "true"})
        pod = replace(pod, metadata=replace(pod.metadata, annotations=pod.metadata.annotations | configured))
        entries[GATEWAY_ENTRY] = replace(common, active=replica is holder_of_addresses(replicas))
        try:
            yield pod_config(
                plugin, pod, view, entries, namespace=gateway.spec.namespace, interfaces=[interface], forwards=True, skip_excess=True
            )
        except Invalid as invalid:
            view.warn(f"Pod {replica.name}: {invalid}", invalid.reason)


def reaches_in_vpc(gateway: Gateway, block: net.Network, view: View, cluster: ClusterConfig) -> bool:
    """Whether the gateway's Pods send traffic for some address of *block* into the Vpc."""
    routed = (net.block_of(route.destination) for route in _routes(gateway, view, cluster) if route.link == INTERNAL)
    return any(reached.overlaps(block) for reached in (*gateway.lan.blocks, *routed))


def _routes(gateway: Gateway, view: View, cluster: ClusterConfig) -> Iterator[Route]:
    """Yields the routes of the gateway's Pods. Of two routes to one destination the later one counts."""
    routers = _routers_by_family(gateway, view)
    yield from _routes_of_interfaces(gateway)
    vpc_blocks = _vpc_blocks(gateway.spec.vpc, view)
    mtus = _narrow_blocks(gateway.spec.vpc, view)

    def into_vpc(block: net.Network, hop: str) -> Route:
        return Route(str(block), INTERNAL, hop, mtu=_route_mtu(block, mtus, vpc_blocks))

    for block in (*service_ranges(view, cluster), *vpc_blocks, *internal_blocks(gateway, view)):
        if block.version in routers and block.prefix and not _is_connected(gateway, block):
            yield into_vpc(block, routers[block.version])
    for route in gateway.spec.routes:
        block = net.block_of(route.cidr)
        if route.next_hop_ip in VIA_VPC_ROUTER:
            if block.version in routers:
                yield into_vpc(block, routers[block.version])
            continue
        hop = net.address(route.next_hop_ip)
        if any(lan_block.contains(hop) for lan_block in gateway.lan.blocks):
            yield into_vpc(block, str(hop))
        else:
            yield Route(str(block), EXTERNAL, str(hop), gateway.spec.no_default_eip)


def _routers_by_family(gateway: Gateway, view: View) -> dict[int, str]:
    """Returns the next hops of the gateway's Pods into the Vpc."""
    addresses = view.default_gateways(gateway.lan) or gateway.lan.spec.gateway
    return {family_of(address): address for address in addresses.split(",") if address}


def _routes_of_interfaces(gateway: Gateway) -> Iterator[Route]:
    """Yields the default routes, and those to the two Subnets that the gateway is in."""
    onlink = gateway.spec.no_default_eip
    for address in gateway.external.spec.gateway.split(","):
        if address:
            yield Route(DEFAULT_ROUTES[family_of(address)], EXTERNAL, address, onlink)
    if onlink:
        for block in gateway.external.blocks:
            yield Route(str(block), EXTERNAL)
    for block in gateway.lan.blocks:  # a running Pod keeps its prefix length when its Subnet grows
        yield Route(str(block), INTERNAL)


def _is_connected(gateway: Gateway, block: net.Network) -> bool:
    return any(own.covers(block) for own in (*gateway.lan.blocks, *gateway.external.blocks))


def _vpc_blocks(vpc: str, view: View) -> list[net.Network]:
    blocks: list[net.Network] = []
    for subnet in view.select(SUBNETS, "vpc", vpc):
        if subnet.on_router and in_ovn(subnet.spec.provider):
            blocks += subnet.applied_blocks
    return blocks


def _narrow_blocks(vpc: str, view: View) -> dict[net.Network, int]:
    """Returns the MTU of each block whose Subnet has one of its own.

    The router would tell the sender of a larger packet too, but quote an inner address that the sender does not know.
    """
    mtus = {}
    for subnet in narrow_subnets(vpc, view):
        for block in subnet.applied_blocks:
            mtus[block] = subnet.spec.mtu
    return mtus


def _route_mtu(block: net.Network, mtus: Mapping[net.Network, int], vpc_blocks: Sequence[net.Network]) -> int:
    """Returns the MTU of a route to *block*, or 0. The Vpc's own Subnets have their own routes, so they do not limit a wider one."""
    limits = (mtu for narrow, mtu in mtus.items() if narrow.covers(block) or (block.covers(narrow) and narrow not in vpc_blocks))
    return min(limits, default=0)
