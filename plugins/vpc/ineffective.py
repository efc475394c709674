"""Fields of a valid Vpc that have no effect, because another object is missing or because OVN silently ignores their row.

The rest of the Vpc is applied anyway, since a Vpc is created before its Subnets.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress

from ovnloom.plugins.vpc import bfd, external, peerings
from ovnloom.plugins.vpc.model import NetworkSet, Vpc, destination
from ovnloom.sdk import PODS, SUBNETS, ClusterConfig, Subnet, View, Wrong, config_of, net, shown
from ovnloom.sdk.names import TRANSIT_ADDRESSES

ABOVE_EGRESS, ABOVE_ALL = 29900, 31900  # priorities above the policies that plugins have for egress, and above all of theirs


def ineffective_fields(vpc: Vpc, cluster: ClusterConfig, view: View) -> Iterator[str]:
    """A message for each such field. *vpc* must have passed validation."""
    subnets = list(view.select(SUBNETS, "vpc", vpc.metadata.name))
    yield from unmet_references(vpc, subnets, cluster, view)
    vpc, external_ports = peerings.without_link_local(vpc, view), external.ports_of(vpc, cluster, view)
    networks = (*subnets, *(external_port.subnet for external_port in external_ports))
    connected = [*peerings.networks(vpc), *(block for subnet in networks for block in subnet.blocks)]
    for join in (subnet for subnet in subnets if subnet.metadata.name == cluster.node_switch):
        with suppress(ValueError):
            connected += map(net.network, filter(None, join.metadata.annotations.get(TRANSIT_ADDRESSES, "").split(",")))
    yield from _routes(vpc, NetworkSet(connected) if subnets and connected else None)


def unmet_references(vpc: Vpc, subnets: Sequence[Subnet], cluster: ClusterConfig, view: View) -> Iterator[str]:
    """The messages about other objects than its *subnets*. This reads all that ``ineffective_fields`` reads."""
    yield from _default_subnet(vpc, view)
    yield from peerings.remote_problems(vpc, view)
    yield from external.problems(vpc, cluster, view)
    yield from bfd.problems(vpc, subnets, external.ports_of(vpc, cluster, view), view)


def overruled_drops(vpc: Vpc) -> Iterator[str]:
    """A message for the first drop that a NAT rule, load balancer or gateway would undo, whenever somebody creates one."""
    low = [index for index, policy in enumerate(vpc.spec.policy_routes) if policy.action == "drop" and policy.priority < ABOVE_EGRESS]
    for index in low[:1]:
        yield (
            f"spec.policyRoutes[{index}].priority: this drop does not apply between Subnets, and peers, gateways, NAT rules and load "
            f"balancers may overrule it; use {ABOVE_EGRESS} or more for traffic that leaves the Vpc, or {ABOVE_ALL} for all"
        )


def one_way_reroutes(vpc: Vpc, view: View) -> Iterator[str]:
    """A message for each Pod that only one policy sends traffic to. Gateways of plugins see to their replies themselves."""
    reroutes = (policy for policy in vpc.spec.policy_routes if policy.action == "reroute")
    for hop, policies in Counter(hop for policy in reroutes for hop in policy.next_hops).items():
        for subnet in (
            view.overlapping_subnets(vpc.metadata.name, [net.network(hop + ("/128" if ":" in hop else "/32"))]) if policies == 1 else ()
        ):
            lease = view.holder(subnet.metadata.name, hop)
            pod = view.get(PODS, lease.owner.name, lease.owner.namespace) if lease and lease.owner.resource == PODS.resource else None
            if pod and not config_of(pod, view):
                yield (
                    f"spec.policyRoutes: if replies bypass the Pod at {hop}, its port drops TCP as invalid; reroute them too, "
                    "masquerade in the Pod, or set asymmetricRouting: true for the plugin vpc"
                )


def _default_subnet(vpc: Vpc, view: View) -> Iterator[str]:
    name, default = vpc.spec.default_subnet, view.get(SUBNETS, vpc.spec.default_subnet) if vpc.spec.default_subnet else None
    if name and default is None:
        yield f"spec.defaultSubnet: there is no Subnet {shown(name)}; create it or name another"
    elif default and default.spec.vpc != vpc.metadata.name:
        fix = f"name one of Vpc {vpc.metadata.name}"
        message = f"spec.defaultSubnet: Subnet {name} is in Vpc {default.spec.vpc or '(none yet)'}; {fix}"
        yield Wrong(message) if default.spec.vpc else message


def _routes(vpc: Vpc, connected: NetworkSet | None) -> Iterator[str]:
    """*connected* are the networks in which the router has a port; ``None``: the Vpc has no Subnet yet."""
    spec, name = vpc.spec, vpc.metadata.name
    for index, route in enumerate(spec.static_routes):
        where, prefix, hop = f"spec.staticRoutes[{index}]", destination(route.cidr), net.address(route.next_hop_ip)
        if (6 if ":" in prefix else 4) != hop.version:
            yield Wrong(f"{where}: {prefix} and {hop} are of different address families, so OVN ignores the route; use one family")
        elif connected and str(hop) not in connected:
            yield f"{where}.nextHopIP: {_why_unreachable(hop, name, 'route')}"
    seen: dict[tuple[int, str], int] = {}
    for index, policy in enumerate(spec.policy_routes):
        where = f"spec.policyRoutes[{index}]"
        if (first := seen.setdefault((policy.priority, policy.match), index)) != index:
            yield Wrong(f"{where}: has the priority and match of spec.policyRoutes[{first}], and only one of them counts; leave one out")
        for hop in map(net.address, policy.next_hops if policy.action == "reroute" else ()):
            if connected and str(hop) not in connected:
                yield f"{where}.nextHopIP: {_why_unreachable(hop, name, 'policy')}"


def _why_unreachable(hop: net.Address, vpc: str, row: str) -> str:
    if peerings.LINK_LOCAL.contains(hop):
        return f"{hop} is link-local, and not the localConnectIP of exactly one peer; give each peer its own, or use a Subnet's address"
    return f"no Subnet of Vpc {vpc} has {hop}, so OVN ignores the {row}; use an address of its Subnets"
