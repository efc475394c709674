"""What a valid Vpc does not do. Its condition ``Ready`` says it, and stays true: another object may be about to supply what is missing."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from ovnloom.plugins.vpc.model import Vpc
from ovnloom.sdk import ClusterConfig, Subnet, View, Warn, net
from ovnloom.sdk.names import in_ovn

MAX_NOTES = 3  # of each kind


def notes_of(vpc: Vpc, cluster: ClusterConfig, view: View) -> Iterator[Warn]:
    """Yields the notes about *vpc*, which must have passed validation."""
    for messages in (overruled_routes(vpc, cluster, view), _absent_next_hops(vpc, view)):
        yield from map(Warn, islice(messages, MAX_NOTES))


def overruled_routes(vpc: Vpc, cluster: ClusterConfig, view: View) -> Iterator[str]:
    """Yields a message for each static route of the default Vpc that loses against the policies by which its Pods leave the cluster."""
    if vpc.metadata.name != cluster.router:
        return
    for index, route in enumerate(vpc.spec.static_routes):
        subnet = _subnet_with(route.next_hop_ip, vpc, view)
        if subnet is None or _is_gateway(route.next_hop_ip, subnet):  # a peer, another cluster, or where Pods leave anyway
            continue
        excepted = "" if subnet.on_router else ", unless they have an OvnFip or OvnSnatRule"
        yield (
            f"spec.staticRoutes[{index}]: Pods of the default Vpc leave by their usual gateway instead{excepted}; "
            "use spec.policyRoutes with a priority of 29100 or more"
        )


def _absent_next_hops(vpc: Vpc, view: View) -> Iterator[str]:
    """On a VLAN any host may have the address, so only the overlay is looked at."""
    fields: dict[str, str] = {}  # the first that names each next hop
    for index, route in enumerate(vpc.spec.static_routes):
        fields.setdefault(str(net.address(route.next_hop_ip)), f"spec.staticRoutes[{index}]")
    for index, policy in enumerate(vpc.spec.policy_routes):
        for hop in policy.next_hops if policy.action == "reroute" else ():
            fields.setdefault(str(net.address(hop)), f"spec.policyRoutes[{index}]")
    for hop, field in fields.items():
        subnet = _subnet_with(hop, vpc, view)
        if subnet is None or subnet.spec.vlan or _is_gateway(hop, subnet) or view.holder(subnet.metadata.name, hop):
            continue
        yield (
            f"{field}.nextHopIP: no Pod, Vip or gateway has {hop} in Subnet {subnet.metadata.name}, so this traffic is lost; "
            "create one with that address, or correct it"
        )


def _subnet_with(address: str, vpc: Vpc, view: View) -> Subnet | None:
    subnets = view.overlapping_subnets(vpc.metadata.name, [net.block_of(address)])
    return next((subnet for subnet in subnets if in_ovn(subnet.spec.provider)), None)


def _is_gateway(address: str, subnet: Subnet) -> bool:
    """Says whether *address* is the router's own in *subnet*."""
    return subnet.routed_by_vpc and net.address(address) in map(net.literal, subnet.spec.gateway.split(","))
