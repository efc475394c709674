"""The table of all paths: what a Pod can be, which combinations exist, and few Pods in which all pairs or triples of values meet.

Clients, families and protocols are no attributes of a Pod: each Pod is asked by all of them (``model.py``).
"""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator
from enum import StrEnum
from itertools import combinations, product
from random import Random
from typing import NamedTuple


class Place(StrEnum):
    DEFAULT = "default Vpc"
    OWN = "own Vpc"
    PEERED = "peered Vpc"
    VLAN = "VLAN"
    U2O = "VLAN with u2o"
    SECOND = "second interface"


class WayIn(StrEnum):
    ADDRESS = "address"
    CLUSTER_IP = "ClusterIP"
    NODE_PORT = "NodePort Cluster"
    LOCAL_NODE_PORT = "NodePort Local"
    HOST_PORT = "hostPort"
    VIP = "Vip"
    SWITCH_LB = "SwitchLBRule"
    FIP = "OvnFip"
    DISTRIBUTED_FIP = "distributed OvnFip"
    DNAT = "OvnDnatRule"
    ROUTER_LB = "RouterLBRule"
    LOAD_BALANCER = "LoadBalancer"
    GATEWAY_FIP = "IptablesFIPRule"
    GATEWAY_DNAT = "IptablesDnatRule"


class WayOut(StrEnum):
    DISTRIBUTED = "distributed"
    CENTRALIZED = "centralized"
    ECMP = "centralized with ECMP"
    PHYSICAL = "the VLAN's router"
    EIP = "annotation eip"
    SNAT = "annotation snat"
    SNAT_RULE = "OvnSnatRule"
    NAT_GATEWAY = "NAT gateway"
    EGRESS_GATEWAY = "egress gateway"
    SOURCE_ROUTE = "source route"
    SECOND_EXTERNAL = "second external Subnet"
    BGP = "announced Subnet and learned route"


class Pool(StrEnum):
    """Where the addresses of the rules on its router come from."""

    VLAN = "addresses of the VLAN"
    ROUTED = "addresses of a routed pool"


class Policy(StrEnum):
    """What exists in the second half of the test. In the first half the cluster has no policy at all."""

    OTHERS = "policies on others"
    ITSELF = "NetworkPolicy"
    SECURITY_GROUP = "SecurityGroup"
    SUBNET_ACL = "Subnet ACLs"


class Mtu(StrEnum):
    USUAL = "usual MTU"
    SMALLER = "smaller MTU"


class Host(StrEnum):
    GATEWAY = "on the gateway node"
    WORKER = "on another node"


class Target(NamedTuple):
    """A Pod that answers, with one of its ways in."""

    place: Place
    way_in: WayIn
    way_out: WayOut
    policy: Policy
    mtu: Mtu
    host: Host
    pool: Pool = Pool.VLAN


CUSTOM_VPCS, ON_VLANS = {Place.OWN, Place.PEERED}, {Place.VLAN, Place.U2O}
BY_NODE = {WayIn.NODE_PORT, WayIn.LOCAL_NODE_PORT, WayIn.HOST_PORT}
BY_NAT_GATEWAY = {WayIn.GATEWAY_FIP, WayIn.GATEWAY_DNAT}
BY_ROUTER = {WayIn.FIP, WayIn.DISTRIBUTED_FIP, WayIn.DNAT, WayIn.ROUTER_LB, WayIn.LOAD_BALANCER}
EXTERNAL = BY_ROUTER | BY_NAT_GATEWAY
FLOATING = {WayIn.FIP, WayIn.DISTRIBUTED_FIP, WayIn.GATEWAY_FIP}
WHOLE_ADDRESS = FLOATING | {WayIn.ADDRESS, WayIn.VIP}  # the others forward one port

BY_GATEWAY_NODES = {WayOut.CENTRALIZED, WayOut.ECMP}
WITHOUT_SNAT_TO_GATEWAYS = {WayOut.SECOND_EXTERNAL, WayOut.BGP}  # NAT gateways are in the first external Subnet
_ANY_VPC = {WayOut.SNAT_RULE, WayOut.NAT_GATEWAY, WayOut.EGRESS_GATEWAY, WayOut.SECOND_EXTERNAL}
WAYS_OUT = {
    Place.DEFAULT: _ANY_VPC | {WayOut.DISTRIBUTED, WayOut.CENTRALIZED, WayOut.ECMP, WayOut.EIP, WayOut.SNAT},
    Place.OWN: _ANY_VPC | {WayOut.SOURCE_ROUTE, WayOut.BGP},
    Place.PEERED: _ANY_VPC | {WayOut.SOURCE_ROUTE, WayOut.BGP},
    Place.VLAN: {WayOut.PHYSICAL},  # no router of OVN is on its way
    Place.U2O: {WayOut.PHYSICAL, WayOut.EIP, WayOut.SNAT, WayOut.SNAT_RULE, WayOut.EGRESS_GATEWAY},
    Place.SECOND: {WayOut.DISTRIBUTED, WayOut.CENTRALIZED, WayOut.SNAT_RULE},  # annotations and selectors mean eth0
}
WAYS_IN = {
    Place.DEFAULT: set(WayIn),
    Place.OWN: set(WayIn) - BY_NODE,  # nodes have no routes into other Vpcs
    Place.PEERED: set(WayIn) - BY_NODE,
    Place.VLAN: set(WayIn) - EXTERNAL,
    Place.U2O: set(WayIn) - BY_NAT_GATEWAY - {WayIn.LOAD_BALANCER},  # its README: an Event names such endpoints
    Place.SECOND: set(WayIn) - BY_NODE - {WayIn.CLUSTER_IP, WayIn.LOAD_BALANCER},  # Kubernetes knows eth0 only
}


def all_targets() -> Iterator[Target]:
    for target in map(Target._make, product(Place, WayIn, WayOut, Policy, Mtu, Host, Pool)):
        two_floating_addresses = target.way_in in FLOATING and target.way_out == WayOut.EIP  # the wish contradicts itself
        two_mtus_on_a_link = target.place in ON_VLANS and target.mtu == Mtu.SMALLER  # so does this
        if two_floating_addresses or two_mtus_on_a_link or (target.pool == Pool.ROUTED and not _can_use_routed_pool(target)):
            continue
        if target.way_in in WAYS_IN[target.place] and target.way_out in WAYS_OUT[target.place]:
            yield target


def _can_use_routed_pool(target: Target) -> bool:
    if target.way_in == WayIn.DISTRIBUTED_FIP:  # it would be centralized
        return False
    return target.way_in in BY_ROUTER or target.way_out in (WayOut.SNAT_RULE, WayOut.SOURCE_ROUTE)


def meetings(target: Target, strength: int) -> set[tuple[object, ...]]:
    return set(combinations(enumerate(target), strength))


def kind_of_pod(target: Target) -> Target:
    """Ways in share a Pod, each at a port of its own. A floating address would hide the Pod's way out from the others."""
    return target if target.way_in in FLOATING else target._replace(way_in=WayIn.ADDRESS)


def covering(strength: int, among: Iterable[Target] = ()) -> list[list[Target]]:
    """The targets of each Pod, such that any *strength* values meet that can. Each Pod is the one that adds most."""
    pods: dict[Target, list[Target]] = {}
    for target in among or all_targets():
        pods.setdefault(kind_of_pod(target), []).append(target)
    wanted = {kind: set().union(*(meetings(target, strength) for target in targets)) for kind, targets in pods.items()}
    missing = set().union(*wanted.values())
    order = Random(0).sample(list(wanted), len(wanted))  # or else ties would always go to the same values
    queue, chosen = [(-len(wanted[kind]), rank, kind) for rank, kind in enumerate(order)], []
    heapq.heapify(queue)
    while missing:
        known_gain, rank, kind = heapq.heappop(queue)
        if (gain := len(wanted[kind] & missing)) == -known_gain:
            chosen.append([])
            for target in pods[kind]:
                if added := meetings(target, strength) & missing:
                    chosen[-1].append(target)
                    missing -= added
        elif gain:
            heapq.heappush(queue, (-gain, rank, kind))
    return chosen


def few() -> list[list[Target]]:
    """For emulated machines, which cannot run the Pods of all pairs: each value once, and the two most common Pods with all ways in."""
    common = (
        Target(Place.DEFAULT, WayIn.ADDRESS, WayOut.DISTRIBUTED, Policy.SECURITY_GROUP, Mtu.USUAL, Host.GATEWAY),
        Target(Place.OWN, WayIn.ADDRESS, WayOut.SNAT_RULE, Policy.ITSELF, Mtu.USUAL, Host.WORKER),
    )
    return [*covering(1), *([target for target in all_targets() if kind_of_pod(target) == kind] for kind in common)]


def reached_by_bgp() -> list[list[Target]]:
    """For emulated machines: each value once with a routed pool or an announced Subnet, except those that need a gateway Pod."""
    routed = (target for target in all_targets() if target.pool == Pool.ROUTED or target.way_out == WayOut.BGP)
    by_gateway_pods = BY_NAT_GATEWAY | {WayOut.NAT_GATEWAY, WayOut.EGRESS_GATEWAY}
    return covering(1, [target for target in routed if by_gateway_pods.isdisjoint((target.way_in, target.way_out))])
