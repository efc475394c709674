"""Rows by which replies go back the way the request came: through the gateway if a FIP or DNAT rule let it in, and otherwise past it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from ovnloom.plugins.natgateway.entries import ROUTED_REQUEST_TTL
from ovnloom.plugins.natgateway.gateways import Gateway
from ovnloom.plugins.natgateway.model import GATEWAYS, family_of
from ovnloom.plugins.natgateway.replicas import Replica
from ovnloom.plugins.natgateway.rows import internal_blocks, set_prefix
from ovnloom.plugins.natgateway.rules import IptablesSnatRule, NatMapping, Rule, kind_and_name, kind_of, rules_of_gateway, targets
from ovnloom.sdk import SUBNETS, ClusterConfig, Contribution, Row, RowKey, SetElement, Value, View, net, reserve_priority
from ovnloom.sdk.names import in_ovn
from ovnloom.sdk.replies import BY_GATEWAY_POD, marked_replies, return_paths, unmarked
from ovnloom.sdk.translated import Guard, external_ports

# One Pod may be the target of two gateways. Then the port tells whose reply it is.
DNAT_REPLIES = reserve_priority("Logical_Router_Policy", 31303, "replies to connections that came in through a NAT gateway's DNAT rule")
FIP_REPLIES = reserve_priority("Logical_Router_Policy", 31302, "replies to connections that came in through a NAT gateway's FIP")
OTHER_REPLIES = reserve_priority("Logical_Router_Policy", 29430, "replies to a Vpc's only NAT gateway, while a rule comes or goes")


def past_the_gateway(gateway: Gateway, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """Replies of the internal blocks to what came through a node, or from a VLAN, do not go to the gateway."""
    return return_paths(view.overlapping_subnets(gateway.spec.vpc, internal_blocks(gateway, view)), view, cluster)


def through_the_gateway(gateway: Gateway, replicas: Sequence[Replica], view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """Replies to what a rule let in go to the active Pod, the first of *replicas*, whatever egress path their sender has.

    The gateway and a target's node hear of a rule at different moments. If replies could leave by an external port meanwhile, the rows
    also cover addresses that have no rule. That needs to know which gateway a reply is for.
    """
    vpc = gateway.spec.vpc
    mappings = [mapping for rule, mapping in rules_of_gateway(gateway.name, view) if not isinstance(rule, IptablesSnatRule)]
    for_all = bool(external_ports(vpc, view, cluster)) and len(list(view.scan(GATEWAYS, "vpc", vpc))) == 1
    if not (mappings or for_all) or not replicas or (active := replicas[0].lease) is None:
        return
    yield from _marks(
        gateway, active.mac, {address for mapping in mappings for address in mapping.internal}, view, cluster, for_all=for_all
    )
    next_hops = {family_of(address): address for address in active.addresses}
    for family, next_hop in next_hops.items() if for_all else ():
        yield _policy(gateway, OTHER_REPLIES, f"ip{family}", next_hop)
    yield from _policies(gateway, "dnat", DNAT_REPLIES, [mapping for mapping in mappings if mapping.protocol], next_hops)
    yield from _policies(gateway, "fip", FIP_REPLIES, [mapping for mapping in mappings if not mapping.protocol], next_hops)


def against_leaks(gateway: Gateway, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """When a rule goes, late replies take the routes of the Vpc. Those may lead to an external port of its router."""
    guard = Guard("natgateway", gateway.spec.external_subnet, external_ports(gateway.spec.vpc, view, cluster))
    for rule, mapping in rules_of_gateway(gateway.name, view) if guard.ports else ():
        if not isinstance(rule, IptablesSnatRule):
            front = f"{mapping.eip} {mapping.external_port}"
            yield from guard.after(front, mapping.internal, mapping.protocol, mapping.internal_port)


def shared_targets(rule: Rule, mapping: NatMapping, view: View) -> Iterator[str]:
    """A message if another gateway of the Vpc leads to the same target. The router cannot tell whose replies are whose."""
    own = view.get(GATEWAYS, mapping.gateway)
    others = (other for target in targets(rule, mapping) for other in view.scan(kind_of(rule), "target", target))
    for other in others:
        gateway = view.get(GATEWAYS, other.status.nat_gw_dp) if other.status.nat_gw_dp != mapping.gateway else None
        if own and gateway and gateway.spec.vpc == own.spec.vpc and other.metadata.name != rule.metadata.name:
            yield (
                f"spec.internalIp: {kind_and_name(other)} leads to the same target through gateway {gateway.metadata.name}, so the "
                "clients of one of the two get no reply; use one gateway, or another target"
            )
            return


def _marks(gateway: Gateway, mac: str, addresses: Collection[str], view: View, cluster: ClusterConfig, *, for_all: bool) -> Iterator[Row]:
    """In its own Subnet the gateway's *mac* tells its requests from others. Behind the router their TTL does."""
    lan = gateway.lan
    yield from marked_replies(lan, f"eth.src == {mac} && ip", BY_GATEWAY_POD, view)
    yield unmarked(lan, BY_GATEWAY_POD)
    own_blocks = lan.blocks
    remote = [address for address in map(net.address, addresses) if not any(block.contains(address) for block in own_blocks)]
    for found in view.select(SUBNETS, "vpc", gateway.spec.vpc) if remote or for_all else ():
        subnet = view.applied_subnet(found.metadata.name)
        if not (subnet and subnet.on_router and in_ovn(subnet.spec.provider)) or found.metadata.name == lan.metadata.name:
            continue
        is_balanced = subnet.routed_by_vpc and subnet.spec.enable_lb is not False and found.metadata.name != cluster.node_switch
        if (for_all and is_balanced) or any(any(map(block.contains, remote)) for block in subnet.blocks):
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
        yield _policy(gateway, priority, f"ip{family}.src == ${name}{_source_ports(mappings)}", next_hop)


def _policy(gateway: Gateway, priority: int, match: str, next_hop: str) -> Row:
    columns: dict[str, Value] = {"priority": priority, "match": f"pkt.mark == {BY_GATEWAY_POD} && {match}", "action": "reroute"}
    columns |= {"nexthops": (next_hop,), "external_ids": {"af": str(family_of(next_hop)), "vpc-nat-gateway": gateway.name}}
    return Row("Logical_Router_Policy", columns, RowKey("Logical_Router", gateway.spec.vpc).column("policies"))


def _source_ports(mappings: Sequence[NatMapping]) -> str:
    """What to append to a match for the replies to DNAT rules. Fragments and ICMP errors have no port."""
    ports = {protocol: sorted({one.internal_port for one in mappings if one.protocol == protocol}) for protocol in ("tcp", "udp")}
    terms = [f"{protocol}.src == {{{', '.join(map(str, numbers))}}}" for protocol, numbers in ports.items() if numbers]
    return f" && ({' || '.join(terms)} || ip.is_frag || ip.proto == {{1, 58}})" if terms else ""
