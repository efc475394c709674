"""Where a Vpc sends traffic by itself, seen from one of its external Subnets."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from ovnloom.sdk import ClusterConfig, Kind, Object, Subnet, View, net
from ovnloom.sdk.routes import ROUTED_VPCS, PolicyRoute, RoutedVpcSpec, StaticRoute, static_routes, wanted_external_subnets

_NAMES_DESTINATION = re.compile(r"\.dst\s*==(?!\s*(0\.0\.0\.0|::)/0)")


def _gateways(plural: str, kind: str, *, namespaced: bool) -> Kind[Object]:
    """Their router policies take the traffic of Pods, whatever the routes say. They have a ``spec`` only while their plugin is enabled."""
    indexes = {"egress path of": lambda gateway: [gateway.spec.vpc] if hasattr(gateway, "spec") else []}
    return Kind("kubeovn.io", "v1", plural, kind, Object, namespaced=namespaced, optional=True, indexes=indexes)


EGRESS_GATEWAYS: Kind[Any] = _gateways("vpc-egress-gateways", "VpcEgressGateway", namespaced=True)
GATEWAYS = (_gateways("vpc-nat-gateways", "VpcNatGateway", namespaced=False), EGRESS_GATEWAYS)


class Route(NamedTuple):
    block: net.Network
    next_hop: net.Address
    by_source: bool

    @property
    def is_egress(self) -> bool:
        """Whether it applies to every destination."""
        return self.by_source or self.block.prefix == 0


class Routing(NamedTuple):
    """The valid static routes of a Vpc by their next hops: *here* in the rule's external Subnet, *outward* in another external Subnet,
    and *inward* anywhere else, such as to a Pod. *neighbours* are the blocks of the other external Subnets.
    """

    blocks: Sequence[net.Network]
    here: Sequence[Route]
    outward: Sequence[Route]
    inward: Sequence[Route]
    neighbours: Sequence[net.Network]
    policies: Sequence[PolicyRoute]

    def has_default_route(self, family: int) -> bool:
        """Whether the default route leads through the rule's external Subnet."""
        return any(route.block.prefix == 0 and route.block.version == family for route in self.here)

    def has_other_way_out(self, family: int) -> bool:
        return any(route.is_egress and route.block.version == family for route in (*self.outward, *self.inward))

    @property
    def leads_here(self) -> bool:
        """Whether any route or policy has its next hop in the rule's external Subnet."""
        texts = (text.strip() for policy in self.policies for text in policy.next_hop_ip.split(","))
        return bool(self.here) or any(net.is_address(text) and _within(net.address(text), self.blocks) for text in texts)

    @property
    def private_networks(self) -> list[net.Network]:
        """What is behind the rule's external Subnet, if the Vpc routes only some networks through it. Otherwise empty."""
        return [] if any(route.is_egress for route in self.here) else destinations(self.here)

    def behind_other_subnets(self, family: int) -> list[net.Network]:
        """Returns the networks that a Pod with an OvnFip reaches through other external Subnets, if it leaves by the rule's otherwise."""
        return [*destinations(self.outward), *(self.neighbours if self.has_default_route(family) else ())]

    def only_here(self) -> list[net.Network]:
        """Returns the rule's external Subnet and the networks behind it, without those of which a part is routed elsewhere."""
        elsewhere = [*destinations(self.outward), *destinations(self.inward), *self.neighbours]
        return [block for block in (*self.blocks, *destinations(self.here)) if not any(map(block.covers, elsewhere))]

    def has_policy_up_to(self, priority: int) -> bool:
        return any(policy.priority <= priority for policy in self.policies)

    def rerouted_to(self, family: int, *, here: bool) -> list[net.Address]:
        """The next hops of the Vpc's policies that apply to every destination: in the rule's external Subnet, or all others."""
        ways_out = (policy for policy in self.policies if policy.action == "reroute" and not _NAMES_DESTINATION.search(policy.match))
        texts = (text.strip() for policy in ways_out for text in policy.next_hop_ip.split(","))
        hops = (net.address(text) for text in texts if net.is_address(text))
        return [hop for hop in hops if hop.version == family and _within(hop, self.blocks) == here]


def routing_of(name: str, external: Subnet, target: Subnet | None, view: View, cluster: ClusterConfig) -> Routing:
    """Of the Vpc *name*. If the rule's Pods are all in *target*, only the routes in its route table count."""
    vpc = view.get(ROUTED_VPCS, name)
    spec = vpc.spec if vpc else RoutedVpcSpec()
    others = sorted(set(wanted_external_subnets(vpc, cluster) if vpc else ()) - {external.metadata.name})
    neighbours = [block for subnet in map(view.applied_subnet, others) if subnet for block in subnet.blocks]
    here, outward, inward = list[Route](), list[Route](), list[Route]()
    in_table = [route for route in static_routes(name, view) if target is None or route.route_table == target.spec.route_table]
    for route in _valid(in_table):
        (here if _within(route.next_hop, external.blocks) else outward if _within(route.next_hop, neighbours) else inward).append(route)
    return Routing(external.blocks, here, outward, inward, neighbours, spec.policy_routes)


def has_gateways(vpc: str, view: View) -> bool:
    return any(any(view.scan(kind, "egress path of", vpc)) for kind in GATEWAYS)


def routes_without_snat(vpc: str, subnet: Subnet, view: View, cluster: ClusterConfig) -> bool:
    """Says whether an egress gateway carries traffic of *subnet* with the Pods' own addresses."""
    policies = []
    for name in (vpc, "") if vpc == cluster.router else (vpc,):
        for gateway in view.scan(EGRESS_GATEWAYS, "egress path of", name):
            policies += gateway.spec.policies
    routed = (policy for policy in policies if not policy.snat)
    return any(subnet.metadata.name in policy.subnets or _overlaps(policy.ip_blocks, subnet) for policy in routed)


def _overlaps(blocks: Sequence[str], subnet: Subnet) -> bool:
    for text in blocks:
        with suppress(ValueError):  # the gateway's plugin reports it
            if any(map(net.block_of(text).overlaps, subnet.blocks)):
                return True
    return False


def destinations(routes: Sequence[Route]) -> list[net.Network]:
    """The networks that *routes* name, without default routes."""
    return sorted({route.block for route in routes if not route.is_egress})


def _valid(routes: Sequence[StaticRoute]) -> Iterator[Route]:
    for route in routes:
        with suppress(ValueError):  # the plugin vpc reports it
            block = net.sloppy_network(route.cidr) if "/" in route.cidr else net.block_of(route.cidr)
            yield Route(block, net.address(route.next_hop_ip), route.policy == "policySrc")


def _within(address: net.Address, blocks: Sequence[net.Network]) -> bool:
    return any(block.contains(address) for block in blocks)
