"""What ``ovnloom explain`` says of a Vpc: its Subnets, peers, external ports and default routes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ovnloom.plugins.vpc import external, peerings
from ovnloom.plugins.vpc.external import ExternalPort
from ovnloom.plugins.vpc.model import ROUTE_POLICIES, Vpc, block_of
from ovnloom.sdk import SUBNETS, ClusterConfig, Subnet, View, net


def of_vpc(vpc: Vpc, cluster: ClusterConfig, view: View) -> Iterator[str]:
    """*vpc* is valid."""
    subnets = list(view.select(SUBNETS, "vpc", vpc.metadata.name))
    listed = ", ".join(f"{subnet.metadata.name} ({subnet.spec.cidr_block})" for subnet in subnets)
    yield f"holds {len(subnets)} Subnets: {listed}" if subnets else "holds no Subnet"
    if vpc.is_unmanaged:
        yield "another program manages its router"
        return
    yield from _peers(vpc, view)
    external_ports = external.ports_of(vpc, cluster, view)
    for external_port in external_ports:
        yield _port(external_port, view)
    yield from _default_routes(vpc, subnets, external_ports, cluster)


def _peers(vpc: Vpc, view: View) -> Iterator[str]:
    problems = [*peerings.overlaps(vpc, view), *peerings.remote_problems(vpc, view)]
    applied = peerings.without_link_local(vpc, view).spec
    for index, peering in enumerate(vpc.spec.vpc_peerings):
        if problem := next((message for message in problems if message.startswith(f"spec.vpcPeerings[{index}]")), None):
            yield f"is not a peer of Vpc {peering.remote_vpc}: {problem}"
            continue
        networks = [side.network for side in peerings.local_addresses(applied.vpc_peerings[index])]
        destinations = [
            route.cidr for route in applied.static_routes if any(network.contains(net.address(route.next_hop_ip)) for network in networks)
        ]
        reached = (
            f"reaches {', '.join(destinations)} there" if destinations else "no static route leads there: add one for each of its Subnets"
        )
        yield f"is a peer of Vpc {peering.remote_vpc}, as {peering.local_connect_ip}: {reached}"


def _port(external_port: ExternalPort, view: View) -> str:
    lease, name = view.lease(external_port.name), external_port.subnet.metadata.name
    if lease is None:
        return f"has no address in the external Subnet {name} yet"
    gateways = external.gateways(external_port, view)
    first, *others = [gateway.node + (" (cut off from that network)" if gateway.cut_off else "") for gateway in gateways] or [""]
    if not first:
        return f"has the address {lease.text} in the external Subnet {name}, and no node that is a gateway"
    standby = f"; if it dies {' or '.join(others)} takes over" if others else ""
    return f"is in the external Subnet {name} as {lease.text}, on node {first}{standby}"


def _default_routes(vpc: Vpc, subnets: Sequence[Subnet], external_ports: Sequence[ExternalPort], cluster: ClusterConfig) -> Iterator[str]:
    """The default route of each address family that its Subnets have."""
    if vpc.metadata.name == cluster.router:
        yield f"its pods leave the cluster through nodes and the Subnet {cluster.node_switch}, unless their Subnet has an external gateway"
        return
    for version in sorted({block.version for subnet in subnets for block in subnet.blocks}):
        routes = [route for route in vpc.spec.static_routes if ROUTE_POLICIES[route.policy] == "dst-ip" or block_of(route.cidr).prefix == 0]
        hops = [route.next_hop_ip for route in routes if (block := block_of(route.cidr)).prefix == 0 and block.version == version]
        if hops:
            yield f"has a default route to {' and '.join(hops)}"
            continue
        gateways = [
            gateway
            for external_port in external_ports
            for gateway in external_port.subnet.spec.gateway.split(",")
            if (":" in gateway) == (version == 6)
        ]
        suggested = f"; add one to spec.staticRoutes, with nextHopIP: {gateways[0]}" if gateways else ""
        yield f"has no default route: there is no static route for {'::/0' if version == 6 else '0.0.0.0/0'}{suggested}"
