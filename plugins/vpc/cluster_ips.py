"""Keeps packets for ClusterIPs that no load balancer has taken, such as those to a wrong port, off the Vpc's egress paths.

A range of Services acts like a route: the Vpc's own networks and longer routes come first. The default Vpc hands the rest to the Pod's
node, whose kube-proxy may know the Service. Other Vpcs drop it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from ovnloom.plugins.vpc import peerings
from ovnloom.plugins.vpc.model import ROUTE_POLICIES, NetworkSet, Vpc, block_of
from ovnloom.plugins.vpc.source_routes import set_literal, without
from ovnloom.sdk import ClusterConfig, Row, RowKey, Subnet, Value, View, net, reserve_priority
from ovnloom.sdk.service_ranges import outside_blocks, service_ranges

PRIORITY = reserve_priority("Logical_Router_Policy", 29450, "to ClusterIPs that nothing has balanced: by the pod's node, or dropped")
FROM_VLANS_PRIORITY = reserve_priority("Logical_Router_Policy", 30052, "to such ClusterIPs from pods on a VLAN, with overlayOnlyRouting")
BALANCING = "Subnet.spec.enableLb"  # the field that is supported while OVN balances Services
TO_NODE: dict[str, Value] = {"action": "jump", "jump_chain": "home"}  # a chain of the plugin node
DESTINATIONS = re.compile(r"ip[46]\.dst\s*==\s*(\{[^{}]*\}|[0-9a-fA-F:./]+)")  # in a match


class Route(NamedTuple):
    """A destination that the Vpc's author has named in *field*."""

    field: str
    block: net.Network
    next_hops: Sequence[str]


def rows(vpc: Vpc, routed: Sequence[Subnet], port_networks: Sequence[net.Network], view: View, cluster: ClusterConfig) -> Iterator[Row]:
    """Yields the policies. *routed* are the Subnets on the router, *port_networks* all networks in which it has a port."""
    name = vpc.metadata.name
    is_default = name == cluster.router
    sources = [subnet for subnet in routed if subnet.metadata.name != cluster.node_switch]
    if not sources or (is_default and not view.applied_subnet(cluster.node_switch)):
        return
    confined = _confined(vpc, routed, port_networks, view, cluster)
    overlay_only = [subnet for subnet in sources if not subnet.routed_by_vpc and subnet.spec.u2o_features.overlay_only_routing]
    action: dict[str, Value] = TO_NODE if is_default else {"action": "drop"}
    for version in (4, 6):
        source_blocks = _blocks(sources, version)
        destinations = [block for block in confined if block.version == version]
        if not source_blocks or not destinations:
            continue
        to_services = f"ip{version}.dst == {set_literal(destinations)}"
        match = to_services
        if is_default:  # peers and external hosts must gain no way to kube-proxy
            pod_blocks = f"pod_blocks.ip{version}"
            yield Row("Address_Set", {"name": pod_blocks, "addresses": frozenset(map(str, source_blocks))})
            match = f"ip{version}.src == ${pod_blocks} && {to_services}"
        yield _policy(name, PRIORITY, match, action)
        for block in _blocks(overlay_only, version):
            yield _policy(name, FROM_VLANS_PRIORITY, f"ip{version}.src == {block} && {to_services}", action)


def _confined(
    vpc: Vpc, routed: Sequence[Subnet], port_networks: Sequence[net.Network], view: View, cluster: ClusterConfig
) -> list[net.Network]:
    """Returns the ranges of Services without what is somebody else's in this Vpc. Warns of routes that lose a part to them."""
    overlay = [subnet for subnet in routed if not subnet.spec.vlan]
    inner_hops = NetworkSet([*_blocks(overlay, 4), *_blocks(overlay, 6), *peerings.networks(vpc)])
    routes = list(_policy_routes(vpc))
    if vpc.metadata.name != cluster.router:  # there, egress policies overrule static routes anyway
        routes += _static_routes(vpc)
    confined: list[net.Network] = []
    for services in service_ranges(view, cluster):
        holes = [*port_networks, *outside_blocks(view, cluster)]
        overruled = []
        for route in routes:
            if not route.block.prefix or not route.block.overlaps(services):
                continue
            if services.covers(route.block) or any(hop in inner_hops for hop in route.next_hops):
                holes.append(route.block)
            elif route.next_hops:
                overruled.append(route)
        rest = list(without(services, holes))
        confined += rest
        for route in overruled if rest else ():
            view.warn(
                f"{route.field}: {route.block} contains the addresses of Services, {services}, which stay in the cluster; "
                "if hosts outside have some of them, add a route for just those",
                "OverlapsServices",
            )
    return confined


def _static_routes(vpc: Vpc) -> Iterator[Route]:
    for index, route in enumerate(vpc.spec.static_routes):
        if ROUTE_POLICIES[route.policy] == "dst-ip":
            yield Route(f"spec.staticRoutes[{index}]", block_of(route.cidr), [route.next_hop_ip])


def _policy_routes(vpc: Vpc) -> Iterator[Route]:
    """Yields the destinations in those policies that ``PRIORITY`` would overrule."""
    for index, policy in enumerate(vpc.spec.policy_routes):
        if policy.action == "drop" or policy.priority > PRIORITY:
            continue
        listed = " ".join(DESTINATIONS.findall(policy.match))
        for text in re.findall(r"[^\s{},]+", listed):
            with suppress(ValueError):  # the name of a set
                yield Route(f"spec.policyRoutes[{index}]", block_of(text), policy.next_hops if policy.action == "reroute" else ())


def _blocks(subnets: Iterable[Subnet], version: int) -> list[net.Network]:
    blocks: list[net.Network] = []
    for subnet in subnets:
        blocks += [block for block in subnet.blocks if block.version == version]
    return blocks


def _policy(router: str, priority: int, match: str, action: dict[str, Value]) -> Row:
    columns: dict[str, Value] = {"priority": priority, "match": match, **action}
    return Row("Logical_Router_Policy", columns, RowKey("Logical_Router", router).column("policies"))
