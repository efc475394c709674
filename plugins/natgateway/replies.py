"""Rows by which replies go back the way the request came: through the gateway if a FIP or DNAT rule let it in, and otherwise past it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from ovnloom.plugins.natgateway.entries import ROUTED_REQUEST_TTL
from ovnloom.plugins.natgateway.gateways import Gateway
from ovnloom.plugins.natgateway.model import family_of
from ovnloom.plugins.natgateway.replicas import Replica
from ovnloom.plugins.natgateway.rows import internal_blocks, set_prefix
from ovnloom.plugins.natgateway.rules import IptablesSnatRule, NatMapping, rules_of_gateway
from ovnloom.sdk import SUBNETS, ClusterConfig, Contribution, Row, RowKey, SetElement, Value, View, net, reserve_priority
from ovnloom.sdk.names import in_ovn
from ovnloom.sdk.replies import BY_GATEWAY_POD, marked_replies, return_paths, unmarked
from ovnloom.sdk.translated import Guard, external_ports

# One Pod may be the target of two gateways. Then the port tells whose reply it is.
DNAT_REPLIES = reserve_priority("Logical_Router_Policy", 31303, "replies to connections that came in through a NAT gateway's DNAT rule")
FIP_REPLIES = reserve_priority("Logical_Router_Policy", 31302, "replies to connections that came in through a NAT gateway's FIP")


def past_the_gateway(gateway: Gateway, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """Replies of the internal blocks to what came through a node, or from a VLAN, do not go to the gateway."""
    return return_paths(view.overlapping_subnets(gateway.spec.vpc, internal_blocks(gateway, view)), view, cluster)


def through_the_gateway(gateway: Gateway, replicas: Sequence[Replica], view: View) -> Iterator[Contribution]:
    """Replies to what a rule let in go to the active Pod, the first of *replicas*, whatever way out their sender has."""
    mappings = [mapping for rule, mapping in rules_of_gateway(gateway.name, view) if not isinstance(rule, IptablesSnatRule)]
    if not mappings or not replicas or (active := replicas[0].lease) is None:
        return
    yield from _marks(gateway, active.mac, {address for mapping in mappings for address in mapping.internal}, view)
    next_hops = {family_of(address): address for address in active.addresses}
    yield from _policies(gateway, "dnat", DNAT_REPLIES, [mapping for mapping in mappings if mapping.protocol], next_hops)
    yield from _policies(gateway, "fip", FIP_REPLIES, [mapping for mapping in mappings if not mapping.protocol], next_hops)


def against_leaks(gateway: Gateway, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """When a rule goes, late replies take the routes of the Vpc. Those may lead to an external port of its router."""
    guard = Guard("natgateway", gateway.spec.external_subnet, external_ports(gateway.spec.vpc, view, cluster))
    for rule, mapping in rules_of_gateway(gateway.name, view) if guard.ports else ():
        if not isinstance(rule, IptablesSnatRule):
            front = f"{mapping.eip} {mapping.external_port}"
            yield from guard.after(front, mapping.internal, mapping.protocol, mapping.internal_port)


def _marks(gateway: Gateway, mac: str, targets: Collection[str], view: View) -> Iterator[Row]:
    """In its own Subnet the gateway's *mac* tells its requests from others. Behind the router their TTL does."""
    lan = gateway.lan
    yield from marked_replies(lan, f"eth.src == {mac} && ip", BY_GATEWAY_POD, view)
    yield unmarked(lan, BY_GATEWAY_POD)
    own_blocks = lan.blocks
    remote = [address for address in map(net.address, targets) if not any(block.contains(address) for block in own_blocks)]
    for found in view.select(SUBNETS, "vpc", gateway.spec.vpc) if remote else ():
        subnet = view.applied_subnet(found.metadata.name)
        if (
            subnet
            and subnet.on_router
            and in_ovn(subnet.spec.provider)
            and any(any(map(block.contains, remote)) for block in subnet.blocks)
        ):
            yield from marked_replies(subnet, f"ip.ttl == {ROUTED_REQUEST_TTL - 1}", BY_GATEWAY_POD, view)


def _policies(
    gateway: Gateway, word: str, priority: int, mappings: Sequence[NatMapping], next_hops: Mapping[int, str]
) -> Iterator[Contribution]:
    for family, next_hop in next_hops.items():
        addresses = {address for mapping in mappings for address in mapping.internal if family_of(address) == family}
        if not addresses:
            continue
        name, ids = f"{set_prefix(gateway)}.{word}_v{family}", {"af": str(family), "vpc-nat-gateway": gateway.name}
        yield Row("Address_Set", {"name": name, "external_ids": ids})
        yield from (SetElement(RowKey("Address_Set", name), "addresses", address) for address in sorted(addresses))
        match = f"pkt.mark == {BY_GATEWAY_POD} && ip{family}.src == ${name}{_source_ports(mappings)}"
        columns: dict[str, Value] = {"priority": priority, "match": match, "action": "reroute", "nexthops": (next_hop,)}
        yield Row("Logical_Router_Policy", {**columns, "external_ids": ids}, RowKey("Logical_Router", gateway.spec.vpc).column("policies"))


def _source_ports(mappings: Sequence[NatMapping]) -> str:
    """What to append to a match for the replies to DNAT rules. Fragments and ICMP errors have no port."""
    ports = {protocol: sorted({one.internal_port for one in mappings if one.protocol == protocol}) for protocol in ("tcp", "udp")}
    terms = [f"{protocol}.src == {{{', '.join(map(str, numbers))}}}" for protocol, numbers in ports.items() if numbers]
    return f" && ({' || '.join(terms)} || ip.is_frag || ip.proto == {{1, 58}})" if terms else ""
