"""Keeps a node from forwarding Pods' packets for ClusterIPs that kube-proxy has not translated, such as those to a wrong port.

Only kube-proxy's mode ``nftables`` drops them itself.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.sdk import NODES, SUBNETS, ClusterConfig, MapEntries, Node, Subnet, View, net
from ovnloom.sdk.names import in_ovn
from ovnloom.sdk.node import NODE_LINK, HostState, NftRule, NftSet
from ovnloom.sdk.service_ranges import outside_note, service_ranges

PRIORITY = 50  # of the rules


def notes(node: Node, view: View, cluster: ClusterConfig) -> Iterator[MapEntries]:
    """Exempts a range that contains an address of *node*: the node's neighbours are probably in it too."""
    for services in service_ranges(view, cluster):
        if _contains(services, node):
            view.warn(
                f"status.addresses: the node is within the addresses of Services, {services}, so packets for these may leave the "
                "cluster; give Services a range that nothing else uses",
                "OverlapsServices",
            )
            yield outside_note(services, cluster)


def warn_of_overlap(subnet: Subnet, view: View, cluster: ClusterConfig) -> None:
    """Warns if a Service can take the address of a Pod in *subnet*."""
    if not in_ovn(subnet.spec.provider) or subnet.spec.vpc not in ("", cluster.router):
        return
    for services in service_ranges(view, cluster):
        if any(map(services.overlaps, subnet.current_blocks)):
            view.warn(
                f"spec.cidrBlock: overlaps the addresses of Services, {services}, so a Service may get a Pod's address and "
                "its traffic; choose another block",
                "OverlapsServices",
            )


def drop_untranslated(version: int, outside_blocks: Iterable[str], view: View, cluster: ClusterConfig) -> Iterator[HostState]:
    """Yields the sets and rules of one address family. *outside_blocks* are exempt, like the Subnets that the node reaches."""
    nodes = list(view.list(NODES))
    ranges = [block for block in service_ranges(view, cluster) if block.version == version]
    confined = [services for services in ranges if not any(_contains(services, node) for node in nodes)]
    if not confined:
        return
    others = [net.network(block) for block in outside_blocks]
    for subnet in view.list(SUBNETS):
        if subnet.spec.vlan or subnet.spec.vpc in ("", cluster.router):
            others += subnet.applied_blocks
    exempt = [block for block in others if any(map(block.overlaps, confined))]
    yield NftSet(f"services{version}", version, frozenset(map(str, confined)))
    yield NftSet(f"not_services{version}", version, frozenset(map(str, exempt)))
    word = "ip" if version == 4 else "ip6"
    untranslated = f'iifname "{NODE_LINK}" {word} daddr @services{version} {word} daddr != @not_services{version}'
    # After the hook forward, where kube-proxy refuses connections to Services without endpoints. Invalid packets skip chains of NAT.
    yield NftRule("early", PRIORITY, f"{untranslated} ct status & dnat == 0 drop")
    yield NftRule("forward", PRIORITY, f"ct state invalid {untranslated} drop")


def _contains(services: net.Network, node: Node) -> bool:
    return any(services.contains(net.address(address)) for address in node.internal_ips)
