"""What the manual promises (docs/routing.md): who reaches a Pod by which way in, and which source address each side sees."""

from __future__ import annotations

from collections.abc import Iterator

from tests.e2e.paths import limitations
from tests.e2e.paths.case import HOSTS, LARGE, NODES, PODS_OF_ITS_VPC, Case, Peer
from tests.e2e.paths.network import CLOSED_PORT, FAR_VLAN, PORT, Addresses, Server
from tests.e2e.paths.probes import End, Request
from tests.e2e.paths.site import Site
from tests.e2e.paths.table import (
    BY_GATEWAY_NODES,
    BY_NAT_GATEWAY,
    BY_NODE,
    BY_ROUTER,
    CUSTOM_VPCS,
    EXTERNAL,
    FLOATING,
    ON_VLANS,
    WHOLE_ADDRESS,
    WITHOUT_SNAT_TO_GATEWAYS,
    Host,
    Place,
    Policy,
    WayIn,
    WayOut,
)

HAIRPIN = ("169.254.42.1", "fdc7:6f76:6e6c::1")
# When a Pod asks itself, its egress rules see the front's port, which they do not allow. A NetworkPolicy applies after load balancing,
# and always lets a Pod reach its own node.
OWN_EGRESS_RULES_DROP = {
    Policy.ITSELF: {WayIn.NODE_PORT, WayIn.GATEWAY_DNAT},
    Policy.SECURITY_GROUP: set(WayIn) - WHOLE_ADDRESS,
}


def all_cases(site: Site) -> list[Case]:
    """Ways in that share a Pod have cases in common."""
    every = (case for server in site.network.servers for case in cases(site, server))
    return list({(case.request.client.name, *case.request[1:]): case for case in every}.values())


def cases(site: Site, server: Server) -> Iterator[Case]:
    """Each Pod is asked by its way in and at its own address, and opens connections of its own."""
    direct = server.port if server.target.way_in in EXTERNAL else PORT  # the router treats replies from a forwarded port specially
    ways = {WayIn.ADDRESS: (server.pod.addresses, direct), server.target.way_in: (server.front, server.front_port)}
    for way, (addresses, port) in ways.items():
        for peer, client in peers(site, server, way).items():
            if sources := source_seen_by_pod(site, server, way, peer, client):
                for request in requests(site, server, way, client, addresses, port):
                    yield classified(site, Case(server, way, peer, request, server.pod.name, frozenset(sources)))
    for peer, host in hosts_outside(site, server).items():
        for request in requests(site, server, None, site.server(server), host.addresses, PORT):
            sources = frozenset(sources_seen_outside(site, server, request.family))
            yield classified(site, Case(server, None, peer, request, host.name, sources))
    if site.with_policies:
        yield from forbidden(site, server, "tcp")


def forbidden(site: Site, server: Server, protocol: str) -> Iterator[Case]:
    """What the policy of *server* drops."""
    for address in server.pod.addresses.values() if server.target.policy != Policy.OTHERS else ():
        request = Request(peers(site, server, WayIn.ADDRESS)[Peer.POD], address, CLOSED_PORT, protocol)
        yield Case(server, WayIn.ADDRESS, Peer.POD, request, server.pod.name, frozenset())


def requests(site: Site, server: Server, way: WayIn | None, client: End, addresses: Addresses, port: int) -> Iterator[Request]:
    whole_address = way is None or way in WHOLE_ADDRESS
    policy = server.target.policy if site.with_policies else None
    for address in addresses.values():
        yield Request(client, address, port, "tcp")
        yield Request(client, address, port, "udp")
        yield Request(client, address, port, "udp", LARGE[server.target.mtu])
        if whole_address and policy != Policy.ITSELF:  # a NetworkPolicy cannot name ICMP
            yield Request(client, address, 0, "icmp")


def classified(site: Site, case: Case) -> Case:
    """Marks *case* if a policy forbids it, or if it is a known failure."""
    if site.with_policies and case.peer == Peer.ITSELF and case.way in OWN_EGRESS_RULES_DROP.get(case.server.target.policy, ()):
        return case._replace(sources=frozenset())
    return case._replace(limitation=limitations.limitation_of(site, case))


def peers(site: Site, server: Server, way: WayIn) -> dict[Peer, End]:
    network, own, other, place = site.network, server.pod.node, site.other_node(server), server.target.place
    everybody = {
        Peer.ITSELF: site.server(server),
        Peer.NEIGHBOUR: site.pod(server.vpc.clients[own]),
        Peer.POD: site.pod(server.vpc.clients[other]),
        Peer.OWN_NODE: site.node(own),
        Peer.NODE: site.node(other),
        Peer.HOST: site.host(server.subnet.vlan if place in ON_VLANS and way not in EXTERNAL else network.external.vlan),
        Peer.FAR_HOST: site.host(FAR_VLAN),
    }
    if place in CUSTOM_VPCS:
        everybody[Peer.DEFAULT_POD] = site.pod(network.default_vpc.clients[other])
    everybody[Peer.TRANSLATED_POD] = site.pod(site.translated_client(server).pod)
    everybody[Peer.GATEWAY_POD] = site.pod(gateway_client(site, server).pod)
    if place in (Place.DEFAULT, Place.SECOND) and way == WayIn.ADDRESS:
        everybody[Peer.ROUTED_HOST] = site.routed_host
    if place == Place.DEFAULT:
        everybody[Peer.U2O_POD] = site.pod(network.u2o_client.pod)
    if place == Place.PEERED:
        everybody[Peer.PEERED_POD] = site.pod(*network.hub.clients.values())
    if place not in ON_VLANS and (vlans := [each.subnet.vlan for each in network.servers if each.target.place == Place.U2O]):
        everybody[Peer.U2O_HOST] = site.host(vlans[0])
    return everybody


def gateway_client(site: Site, server: Server) -> Server:
    """Both kinds of gateway have their turn."""
    clients = [client for client in site.network.gateway_clients if client.vpc is not server.vpc]
    return clients[0 if server.target.host == Host.GATEWAY else -1]


def source_seen_by_pod(site: Site, server: Server, way: WayIn, peer: Peer, client: End) -> set[str]:
    """Empty if the manual does not promise that *peer* reaches the Pod this way."""
    place, nobody = server.target.place, set[str]()
    own = site.node_addresses(client.name) if peer in NODES else set(client.addresses.values())
    its_node = nobody if peer in HOSTS else site.node_addresses(client.machine)
    if peer == Peer.GATEWAY_POD:  # like an external host
        own = set(gateway_client(site, server).outside.values())
        if way not in EXTERNAL | BY_NODE:
            return nobody
    if peer == Peer.ITSELF:
        return source_seen_by_itself(site, server, way)
    if peer == Peer.ROUTED_HOST:  # its route leads to the worker
        leaves_by_node = server.target.way_out in (WayOut.DISTRIBUTED, *BY_GATEWAY_NODES) and server.target.way_in not in BY_ROUTER
        return own if server.target.host == Host.WORKER or leaves_by_node else nobody
    if peer == Peer.TRANSLATED_POD:
        return set(site.translated_client(server).outside.values()) if way in EXTERNAL else nobody
    if way in EXTERNAL:
        if peer in PODS_OF_ITS_VPC and place in CUSTOM_VPCS:  # these clients have no way out
            return own if way not in FLOATING | BY_NAT_GATEWAY else nobody
        if peer in PODS_OF_ITS_VPC:
            return own | its_node if way in BY_NAT_GATEWAY else own
        return {Peer.PEERED_POD: nobody, Peer.DEFAULT_POD: its_node}.get(peer, own)
    if way in BY_NODE:
        front_node = site.node_addresses(site.front_node(server))
        if peer in PODS_OF_ITS_VPC or (peer == Peer.GATEWAY_POD and place in ON_VLANS):  # the gateway's switch may balance it
            return own | its_node | front_node
        replies_pass_the_node = place not in ON_VLANS and server.target.way_out not in BY_GATEWAY_NODES
        return own if way != WayIn.NODE_PORT and replies_pass_the_node else front_node
    if peer in PODS_OF_ITS_VPC:
        return its_node if place == Place.VLAN else own
    if way == WayIn.CLUSTER_IP:
        return own if peer in NODES and place not in CUSTOM_VPCS else nobody
    if way == WayIn.SWITCH_LB:
        return nobody
    if server.subnet.announced and peer in HOSTS:
        return own if server.target.way_in not in FLOATING else nobody
    if place in CUSTOM_VPCS:
        return own if peer == Peer.PEERED_POD or (peer == Peer.OWN_NODE and way == WayIn.ADDRESS) else nobody
    return own if peer in NODES or place in ON_VLANS else nobody


def source_seen_by_itself(site: Site, server: Server, way: WayIn) -> set[str]:
    if way in (WayIn.ADDRESS, WayIn.VIP):  # nothing leaves the Pod
        return set()
    if way in BY_NODE:
        return {*HAIRPIN, *site.node_addresses(server.pod.node), *site.node_addresses(site.front_node(server))}
    if way in BY_NAT_GATEWAY and server.target.place in CUSTOM_VPCS and server.target.way_out in WITHOUT_SNAT_TO_GATEWAYS:
        return set(server.pod.addresses.values())  # the limitation fip-client-without-snat
    if way in BY_NAT_GATEWAY:
        return {*server.front.values(), *(source for family in server.front for source in sources_seen_outside(site, server, family))}
    return set(server.front.values() if way in FLOATING and server.target.place in CUSTOM_VPCS else HAIRPIN)


def hosts_outside(site: Site, server: Server) -> dict[Peer, End]:
    """The host on the VLAN by which the Pod leaves, and the one behind the router."""
    target, network = server.target, site.network
    vlans = {WayOut.SECOND_EXTERNAL: network.second_external.vlan, WayOut.PHYSICAL: server.subnet.vlan}
    vlan = network.external.vlan if target.way_in in FLOATING & BY_ROUTER else vlans.get(target.way_out, network.external.vlan)
    return {Peer.HOST: site.host(vlan), Peer.FAR_HOST: site.host(FAR_VLAN)}


def sources_seen_outside(site: Site, server: Server, family: str) -> set[str]:
    target = server.target
    if target.way_in in FLOATING & BY_ROUTER or (target.way_in in FLOATING and target.way_out == WayOut.NAT_GATEWAY):
        return {server.front[family]}  # it stands for the Pod in both directions, on the way that the Pod's connections take
    if server.outside:
        return {server.outside[family]}
    if target.place in ON_VLANS or server.subnet.announced:
        return {server.pod.addresses[family]}
    nodes = site.network.gateway_nodes(target) if target.way_out in BY_GATEWAY_NODES else [server.pod.node]
    return {site.node(node).addresses[family] for node in nodes}
