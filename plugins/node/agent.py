"""The node's side: its port ``ovn0``, through which pods reach the node and leave the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.plugins.node import cluster_ips
from ovnloom.plugins.node.local_dns import answer_routes
from ovnloom.plugins.node.settings import FIRST_RETURN_PORT, NodeConfig, ordinary_ports
from ovnloom.sdk import NODES, SUBNETS, Kind, Node, Object, Plugin, View, hookimpl, readable, tenants
from ovnloom.sdk.names import ALLOCATED, CIDR, IP_ADDRESS, MAC_ADDRESS, TUNNEL_ADDRESSES, TUNNEL_INTERFACE, VENDOR, recorded_node_port
from ovnloom.sdk.net import networks, with_prefix
from ovnloom.sdk.node import (
    BRIDGE,
    NODE_LINK,
    Address,
    Forwarded,
    HostState,
    Link,
    NftRule,
    NftSet,
    OvsPort,
    Route,
    Sysctl,
    TunnelLink,
    drop_tunnel_packets,
)
from ovnloom.sdk.service_ranges import SERVICE_CIDRS, service_ranges

# The first neighbour request to a gateway is lost if the flows are not installed yet; by default the kernel repeats it after a second.
RETRANSMIT_MS = "100"
SOLICITATIONS = "30"  # together three seconds, as by default. For IPv6 the answer comes from ovn-controller, which may be late
RETURNS = 150  # priority of the rules: after those that masquerade


class NodeAgent(Plugin):
    name, config_class = "node", NodeConfig

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Object]]:
        return [SERVICE_CIDRS]

    @hookimpl
    def node_state(self, node: Node, view: View) -> Iterable[HostState]:
        annotations = node.metadata.annotations
        if self.cluster.non_primary_cni:
            yield from _tunnel_link(node)
            return
        addresses, cidr = annotations.get(IP_ADDRESS, ""), annotations.get(CIDR, "")
        if annotations.get(ALLOCATED) != "true" or not addresses or not cidr:
            return  # the controller has not given the node its address yet
        yield from _tunnel_link(node)
        yield from _port(recorded_node_port(node.metadata), annotations.get(MAC_ADDRESS, "").lower(), addresses)
        if tenants.strict(self.cluster, view):
            yield from _protected_tunnels(view.list(NODES))
        for address in with_prefix(addresses, cidr).split(","):
            yield Address(NODE_LINK, address)
        for block in networks(cidr):
            yield Route(str(block), NODE_LINK)
            yield from _settings(block.version)
            services = [str(one) for one in service_ranges(view, self.cluster) if one.version == block.version]
            yield from _returns(node, view.list(NODES), block.version, self.config.node_ports, services)
            yield from cluster_ips.drop_untranslated(block.version, self.config.outside_blocks, view, self.cluster)
        if self.config.local_dns:
            yield from answer_routes(self.config.local_dns, node, view.list(SUBNETS), self.cluster.router)


def _tunnel_link(node: Node) -> Iterator[TunnelLink]:
    if name := node.metadata.annotations.get(TUNNEL_INTERFACE, "").strip():
        yield TunnelLink(name)


def _port(name: str, mac: str, addresses: str) -> Iterator[HostState]:
    ids = {"iface-id": name, "vendor": VENDOR, "ip": addresses}
    yield OvsPort(BRIDGE, NODE_LINK, "internal", mac, ids)
    if ":" in addresses:
        # Before the link is up. While its link-local address is tentative, the node cannot resolve the router for packets that it forwards.
        yield Sysctl(f"net/ipv6/conf/{NODE_LINK}/accept_dad", "0")
    yield Link(NODE_LINK, mac)
    yield Forwarded(NODE_LINK)


def _settings(version: int) -> Iterator[HostState]:
    yield Sysctl(f"net/ipv{version}/neigh/{NODE_LINK}/retrans_time_ms", RETRANSMIT_MS)
    for setting in ("mcast_solicit", "ucast_solicit"):
        yield Sysctl(f"net/ipv{version}/neigh/{NODE_LINK}/{setting}", SOLICITATIONS)
    if version == 4:
        yield Sysctl("net/ipv4/ip_forward", "1")
    else:
        yield Sysctl(f"net/ipv6/conf/{NODE_LINK}/disable_ipv6", "0")
        yield Sysctl(f"net/ipv6/conf/{NODE_LINK}/accept_ra", "0")  # whoever reaches this port could say that it is the node's router
        yield Sysctl("net/ipv6/conf/all/forwarding", "1")


def _protected_tunnels(nodes: Iterable[Node]) -> Iterator[HostState]:
    """Keeps pods from sending to the tunnels of nodes, directly or through a Service, whose author may choose any endpoint."""
    ends = [end for node in nodes for end in (*node.internal_ips, *_tunnel_addresses(node))]
    for source in (f'iifname "{NODE_LINK}"', "ct status dnat"):
        yield from drop_tunnel_packets(source)
    for version, prefix in ((4, 32), (6, 128)):
        yield NftSet(f"tunnels{version}", version, frozenset(f"{end}/{prefix}" for end in ends if (":" in end) == (version == 6)))


def _tunnel_addresses(node: Node) -> list[str]:
    listed = node.metadata.annotations.get(TUNNEL_ADDRESSES, "").split(",")
    return [address for one in listed if (address := readable(one))]


def _returns(node: Node, nodes: Iterable[Node], version: int, node_ports: str, services: list[str]) -> Iterator[HostState]:
    """Source NAT that brings replies back through this node.

    A connection from another node to a NodePort here keeps that node's address and gets a source port from ``FIRST_RETURN_PORT`` on. By
    this port a policy of the router sends the pod's replies back through this node. Nothing else may use these ports and NodePorts as
    source ports towards pods, so connections of this node itself get ordinary ones. Pods that connect to such a port of another node are
    masqueraded: the same policy sends their packets through this node, and the replies must come back here, too.
    """
    word, prefix = ("ip", 32) if version == 4 else ("ip6", 128)
    own, others = _addresses([node], version), _addresses((n for n in nodes if n.metadata.name != node.metadata.name), version)
    high, free = f"{FIRST_RETURN_PORT}-65535", ordinary_ports(node_ports)
    taken, ordinary = f"{{ {node_ports}, {high} }}", f"{free[0]}-{free[-1]}"
    to_pods, protocols = f'oifname "{NODE_LINK}"', "meta l4proto { tcp, udp, sctp }"
    from_here = f"{to_pods} fib saddr type local"
    yield NftSet(f"nodes{version}", version, frozenset(f"{a}/{prefix}" for a in others))
    yield NftRule(
        "postrouting",
        RETURNS,
        f"{to_pods} ct status dnat {word} saddr @nodes{version} {protocols} snat {word} to {word} saddr:{high} fully-random",
    )
    yield NftRule("postrouting", RETURNS, f"{from_here} {protocols} th sport {taken} snat {word} to {word} saddr:{ordinary}")
    yield NftRule(
        "postrouting",
        RETURNS,
        f'iifname "{NODE_LINK}" {word} daddr @nodes{version} {protocols} th dport {taken} masquerade',
    )
    # This node connects to Services with its own address: kube-proxy's masquerade would choose that of ovn0. With IPVS, ClusterIPs are
    # addresses of this node, so such a connection has the ClusterIP as source and no status dnat.
    for address in own[:1]:
        change = f"{protocols} snat {word} to {f'[{address}]' if version == 6 else address}:{ordinary} fully-random"
        yield NftRule("early", RETURNS, f"{from_here} ct status dnat {change}")
        for block in services:
            yield NftRule("early", RETURNS, f"{to_pods} {word} saddr {block} {change}")


def _addresses(nodes: Iterable[Node], version: int) -> list[str]:
    return [a for node in nodes for a in node.internal_ips if (":" in a) == (version == 6)]
