"""Routes and firewall rules that several plugins return for a node or a pod."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.core.base.net import Network, first_of_each_family, split
from ovnloom.core.desired.host import MAIN_TABLE, NODE_LINK, NftRule, Route
from ovnloom.core.kube.kinds import Node
from ovnloom.core.kube.names import GATEWAY

TUNNEL_PORTS = "{ 4789, 6081 }"  # of UDP: VXLAN and Geneve
PRIORITY = 100


def drop_tunnel_packets(source: str) -> Iterator[NftRule]:
    """Rules that drop what is sent to the tunnels of nodes and matches *source*, in the words of ``nft``: ``iifname "ovn0"``.

    Where users distrust each other, pods must not reach tunnels: OVN would take their packets for those of another node. The sets
    ``tunnels4`` and ``tunnels6`` have the addresses of all tunnels.
    """
    yield NftRule("input", PRIORITY, f"{source} udp dport {TUNNEL_PORTS} drop")
    for version, family in ((4, "ip"), (6, "ip6")):
        yield NftRule("forward", PRIORITY, f"{source} {family} daddr @tunnels{version} udp dport {TUNNEL_PORTS} drop")


def reflect_bfd(source: str) -> str:
    """Statements of ``nft`` that turn a BFD packet into its answer from the address *source*. Use them before routing.

    "My Discriminator" becomes "Your Discriminator". By RFC 5880 a session whose peer is always in its own state comes up. The new "My
    Discriminator" is all ones, which leaves the checksum as it is.
    """
    ip = "ip6" if ":" in source else "ip"
    return f"@th,128,32 set @th,96,32 @th,96,32 set 0xffffffff {ip} daddr set {ip} saddr {ip} saddr set {source}"


def routes_to_pods(node: Node, blocks: Iterable[Network], table: int = MAIN_TABLE, mtu: int = 0) -> Iterator[Route]:
    """The routes of *node* to pods with addresses in *blocks*: through its port ``ovn0`` and the gateway of the join Subnet.

    *mtu*: of these pods, if their Subnet has its own.

    The source is the node's first address of the family, because the router has a policy that leads back to it.
    """
    gateways, sources = split(node.metadata.annotations.get(GATEWAY, "")), first_of_each_family(node.internal_ips)
    for block in blocks:
        if gateway := gateways[block.version == 6]:
            yield Route(str(block), NODE_LINK, gateway, sources[block.version == 6], table, mtu)
