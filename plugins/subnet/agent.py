"""Routes from the node to pods of the default Vpc, and source NAT of what they send out of the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.plugins.subnet.networks import TUNNEL_NETWORK, addresses_of_node, unreachable_pods
from ovnloom.plugins.subnet.node_network import routable_blocks
from ovnloom.plugins.subnet.routes import extra_routes
from ovnloom.plugins.subnet.settings import SubnetConfig
from ovnloom.sdk import NODES, PODS, SUBNETS, Invalid, Kind, Node, Object, Plugin, Pod, Subnet, View, hookimpl
from ovnloom.sdk.names import ALLOCATED, CIDR, DEFAULT_GATEWAY, DEFAULT_ROUTE, IP_ADDRESS, LOGICAL_SWITCH, ROUTES, SUBMARINER_GATEWAY
from ovnloom.sdk.net import Network, is_address, network, networks
from ovnloom.sdk.node import NODE_LINK, HostState, NftRule, NftSet, PortExternalId, Route, TunnelAddress, routes_to_pods

SERVICES, OTHER_CLUSTERS, OUTGOING = 100, 200, 500  # priorities of the rules; those for a single Subnet are between the last two
ROUTED_IDLE = "5d"  # as long as Linux tracks an idle TCP connection
SUBMARINER_LINKS = ("vx-submariner*", "vxlan-tunnel*", "submariner")  # to its gateway node; from there by VXLAN; by WireGuard


class SubnetAgent(Plugin):
    name, config_class = "subnet", SubnetConfig
    only_annotated = {PODS: [ROUTES, TUNNEL_NETWORK, DEFAULT_GATEWAY]}

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Object]]:
        return [SUBNETS]

    @hookimpl
    def node_state(self, node: Node, view: View) -> Iterable[HostState]:
        if node.metadata.annotations.get(ALLOCATED) != "true":
            return
        yield from map(TunnelAddress, addresses_of_node(node)[0].values())
        if self.cluster.non_primary_cni:
            return
        reached = (subnet for subnet in view.list(SUBNETS) if subnet.reached_by_nodes(self.cluster.router))
        subnets = [(subnet, blocks) for subnet in reached if (blocks := routable_blocks(subnet, view))]
        yield from self._routes(node, subnets)
        yield from self._nat(node, subnets)
        if self.config.masquerade_services:
            yield from _services_on_vlans(view.list(SUBNETS), self.cluster.router)
        if any(subnet.spec.nat_outgoing for subnet, _ in subnets):
            yield from _no_nat_to_other_clusters(node)

    @hookimpl
    def pod_routes(self, pod: Pod, interface: str, provider: str) -> Iterable[Route]:
        for route in extra_routes(pod, pod.metadata.annotations.get(CIDR, "")):
            yield Route(route.dst, interface, route.gw)
        yield from _default_routes(pod, interface)

    @hookimpl
    def pod_state(self, pod: Pod, port: str, provider: str, view: View) -> Iterable[HostState]:
        """The tunnels for this pod use the network that its Subnet names. On a VLAN it may need its node for Services."""
        subnet = view.get(SUBNETS, pod.metadata.annotations.get(LOGICAL_SWITCH, ""))
        node = view.get(NODES, pod.spec.node_name)
        if subnet and node and (tunnels := subnet.spec.node_network):
            if message := unreachable_pods(subnet, pod.spec.node_name, view):
                raise Invalid(message)  # the last good answer stays
            yield PortExternalId(port, "encap-ip", addresses_of_node(node)[0][tunnels])
        if subnet and node and not self.cluster.non_primary_cni:
            yield from self._kube_proxy_client(pod, subnet, node, view)

    def _kube_proxy_client(self, pod: Pod, subnet: Subnet, node: Node, view: View) -> Iterator[HostState]:
        """A pod with ``u2oInterconnection`` and no load balancers asks Services at its node, which has to reply the same way.

        A route to the whole Subnet would cut the node, and the pods that leave by it, off from the hosts of that VLAN.
        """
        if subnet.routed_by_vpc or not subnet.on_router or subnet.spec.enable_lb is not False or subnet.spec.vpc != self.cluster.router:
            return
        for text in filter(is_address, pod.metadata.annotations.get(IP_ADDRESS, "").split(",")):
            own = network(f"{text}/{128 if ':' in text else 32}")
            if any(block.covers(own) for block in routable_blocks(subnet, view)):
                yield from routes_to_pods(node, [own], mtu=subnet.spec.mtu)
                if self.config.masquerade_services:  # or the endpoint would reply past this node
                    name, word = f"vlan_clients{own.version}", "ip6" if own.version == 6 else "ip"
                    yield NftSet(name, own.version, frozenset([str(own)]))
                    yield NftRule("postrouting", SERVICES, f"ct status dnat {word} saddr @{name} masquerade fully-random")

    def _routes(self, node: Node, subnets: list[tuple[Subnet, tuple[Network, ...]]]) -> Iterator[HostState]:
        join = {str(block) for block in networks(node.metadata.annotations[CIDR])}
        for subnet, blocks in subnets:
            yield from routes_to_pods(node, (block for block in blocks if str(block) not in join), mtu=subnet.spec.mtu)

    def _nat(self, node: Node, subnets: list[tuple[Subnet, tuple[Network, ...]]]) -> Iterator[HostState]:
        service, masquerade = f'oifname "{NODE_LINK}" ct status dnat', "masquerade fully-random"
        if self.config.masquerade_services:
            yield NftRule("postrouting", SERVICES, f"{service} fib saddr type local {masquerade}")
        for version, word in ((4, "ip"), (6, "ip6")):
            every = [(str(b), subnet.spec) for subnet, blocks in subnets for b in blocks if b.version == version]
            outgoing = frozenset(block for block, spec in every if spec.nat_outgoing)
            if outgoing or self.config.masquerade_services:
                yield NftSet(f"subnets{version}", version, frozenset(block for block, _ in every))
            if self.config.masquerade_services:
                # A client outside keeps its address (externalTrafficPolicy: Local) where the answer comes back by this node.
                here = (b for b, spec in every if spec.gateway_type == "distributed" or _is_submariners_gateway(node, spec.gateway_node))
                yield NftSet(f"distributed{version}", version, frozenset(here))
                yield NftRule("postrouting", SERVICES, f"{service} {word} saddr @subnets{version} {masquerade}")
                yield NftRule("postrouting", SERVICES, f"{service} {word} daddr != @distributed{version} {masquerade}")
            if outgoing:
                yield NftSet(f"outgoing{version}", version, outgoing)
                rule = f"{word} saddr @outgoing{version} {word} daddr != @subnets{version} masquerade fully-random"
                yield NftRule("postrouting", OUTGOING, rule)
                always = frozenset(block for block, spec in every if spec.nat_outgoing and not spec.nat_outgoing_policy_rules)
                yield from _untracked_tcp(version, word, always)


def _untracked_tcp(version: int, word: str, masqueraded: frozenset[str]) -> Iterator[HostState]:
    """For TCP segments of pods whose connection this node does not know.

    A SYN-ACK answers a host that is routed in through another node, so the rest of that connection is not masqueraded either. Any other
    FIN or RST has outlived its connection, and would leave with the pod's address.

    The kernel forgets a connection of which it sees one direction after five idle minutes, so each segment renews the element of the set.
    """
    ends, routed = f"{word} saddr . tcp sport . {word} daddr", f"routed_in{version}"
    leaving, remember = f"{word} daddr != @subnets{version}", f"update @{routed} {{ {ends} timeout {ROUTED_IDLE} }}"
    yield NftSet(routed, version, fields=ends)
    yield NftSet(f"masqueraded{version}", version, masqueraded)
    for rule in (
        f"tcp flags syn {word} saddr @outgoing{version} {leaving} {remember}",
        f"tcp flags fin,rst {word} saddr @masqueraded{version} {leaving} {ends} != @{routed} drop",
    ):
        yield NftRule("forward", OUTGOING, f"ct state invalid {rule}")
    yield NftRule("forward", OUTGOING, f"ct state new tcp flags ! syn {ends} @{routed} {remember}")
    yield NftRule("postrouting", OTHER_CLUSTERS, f"tcp flags ! syn {ends} @{routed} accept")


def _services_on_vlans(subnets: Iterable[Subnet], router: str) -> Iterator[HostState]:
    """Source NAT of what kube-proxy or a host port sends to pods whose gateway is outside. They would answer the client directly, with
    their own address, which the client has not asked.
    """
    on_vlans = [subnet for subnet in subnets if subnet.spec.vlan and not subnet.routed_by_vpc and subnet.spec.vpc in ("", router)]
    blocks = [block for subnet in on_vlans for block in subnet.applied_blocks]
    for version, word in ((4, "ip"), (6, "ip6")):
        if listed := frozenset(str(block) for block in blocks if block.version == version):
            yield NftSet(f"vlans{version}", version, listed)
            yield NftRule("postrouting", SERVICES, f"ct status dnat {word} daddr @vlans{version} masquerade fully-random")


def _is_submariners_gateway(node: Node, gateway_nodes: str) -> bool:
    """Whether *node* is the gateway of Submariner and the only one in a Subnet's ``gatewayNode``. Pods of other clusters come in there."""
    names = {entry.partition(":")[0].strip() for entry in gateway_nodes.split(",")} - {""}
    return node.metadata.labels.get(SUBMARINER_GATEWAY) == "true" and names == {node.metadata.name}


def _no_nat_to_other_clusters(node: Node) -> Iterator[HostState]:
    """Pods keep their addresses in Submariner's tunnels. It has rules that say so, but they end source NAT only in their own table."""
    for link in SUBMARINER_LINKS:
        yield NftRule("postrouting", OTHER_CLUSTERS, f'oifname "{link}" accept')
    if node.metadata.labels.get(SUBMARINER_GATEWAY) == "true":
        yield NftRule("postrouting", OTHER_CLUSTERS, "rt ipsec exists accept")  # its default tunnel has no link


def _default_routes(pod: Pod, interface: str) -> Iterator[Route]:
    """Default routes by other gateways than the Subnet's, if the controller says so. *pod* is as ``pod_in_network`` returns it."""
    annotations = pod.metadata.annotations
    if {"true": True, "false": False}.get(annotations.get(DEFAULT_ROUTE, ""), interface == "eth0"):
        families = {":" in address for address in annotations.get(IP_ADDRESS, "").split(",")}
        for gateway in filter(None, annotations.get(DEFAULT_GATEWAY, "").split(",")):
            if (":" in gateway) in families:
                yield Route("::/0" if ":" in gateway else "0.0.0.0/0", interface, gateway)
