"""The rows that lead the Vpc's traffic to the active Pod, and those by which OVN tells the controller that its node has died."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from hashlib import sha256

from ovnloom.plugins.natgateway.gateways import Gateway
from ovnloom.plugins.natgateway.model import EIPS, addresses_in, family_of
from ovnloom.plugins.natgateway.replicas import Replica, monitor_name
from ovnloom.plugins.natgateway.rules import rules_of_gateway
from ovnloom.sdk import CONDITIONED_NODES, SUBNETS, Row, RowKey, SetElement, Value, View, net, reserve_priority
from ovnloom.sdk.names import CHASSIS
from ovnloom.sdk.routes import StaticRoute, static_routes

TO_GATEWAY = reserve_priority("Logical_Router_Policy", 29200, "to the active Pod of a NAT gateway")
NO_GATEWAY = reserve_priority("Logical_Router_Policy", 29190, "what has to pass a NAT gateway that has no Pod")
VIA_GATEWAY = reserve_priority("Logical_Router_Policy", 3, "by a NAT gateway to an external Subnet that the router is in")
WITNESSES = 2
MONITOR_NETWORK = "169.254.0.1/30"  # a router port needs one; nothing is connected to it


def internal_blocks(gateway: Gateway, view: View) -> list[net.Network]:
    """The blocks of ``internalSubnets`` and ``internalCIDRs``."""
    subnets = filter(None, map(view.applied_subnet, gateway.spec.internal_subnets))
    return sorted({*(block for subnet in subnets for block in subnet.blocks), *map(net.block_of, gateway.spec.internal_cidrs)})


def set_prefix(gateway: Gateway) -> str:
    """How the names of the gateway's address sets begin. OVN allows no ``-`` in them."""
    return f"vpc_nat_gw.{sha256(gateway.name.encode()).hexdigest()[:12]}"


def policies(gateway: Gateway, active: Replica | None, view: View) -> Iterator[Row]:
    parent = RowKey("Logical_Router", gateway.spec.vpc).column("policies")
    next_hops = {family_of(address): address for address in active.lease.addresses} if active and active.lease else {}
    for block in internal_blocks(gateway, view):
        columns: dict[str, Value] = {
            "match": f"ip{block.version}.src == {block}",
            "external_ids": {"af": str(block.version), "vpc-nat-gateway": gateway.name},
        }
        if next_hop := next_hops.get(block.version):
            yield Row("Logical_Router_Policy", {**columns, "priority": TO_GATEWAY, "action": "reroute", "nexthops": (next_hop,)}, parent)
        if gateway.spec.bfd.enabled:
            yield Row("Logical_Router_Policy", {**columns, "priority": NO_GATEWAY, "action": "drop"}, parent)


def external_subnet_policies(gateway: Gateway, active: Replica | None, view: View) -> Iterator[Row]:
    """If the Vpc's router has a port in the external Subnet too, it prefers that to a static route to the gateway.

    These policies give the route back to the addresses that have a rule, and to traffic for the EIPs. They stand for a route, so all
    other policies come first.
    """
    vpc, subnet = gateway.spec.vpc, gateway.spec.external_subnet
    router_lease = view.lease(view.vpc_ports(vpc, subnet)[0])
    if router_lease is None or router_lease.subnet != subnet:
        return
    own = {
        *(addresses_in(gateway.spec.lan_ip) if gateway.spec.lan_ip else ()),
        *(active.lease.addresses if active and active.lease else ()),
    }
    internal = {address for _, mapping in rules_of_gateway(gateway.name, view) for address in mapping.internal}
    eips = {address for eip in view.scan(EIPS, "gateway", gateway.name) for address in eip.addresses}
    prefix = set_prefix(gateway)
    for block in gateway.external.blocks:
        family = block.version
        routes = [route for route in static_routes(vpc, view) if _applies_to(route, block) and str(net.address(route.next_hop_ip)) in own]
        if not routes:
            continue
        next_hops = {str(net.address(route.next_hop_ip)) for route in routes}
        ids, ip = {"af": str(family), "vpc-nat-gateway": gateway.name}, f"ip{family}"
        for name, addresses in (("internal", _routed(internal, routes, vpc, view)), ("eips", eips)):
            members = frozenset(address for address in addresses if family_of(address) == family)
            yield Row("Address_Set", {"name": f"{prefix}.{name}_v{family}", "addresses": members, "external_ids": ids})
        parent = RowKey("Logical_Router", vpc).column("policies")
        reroute: dict[str, Value] = {
            "priority": VIA_GATEWAY,
            "action": "reroute",
            "nexthops": (min(next_hops),),
            "external_ids": ids,
        }
        for match in (f"{ip}.src == ${prefix}.internal_v{family} && {ip}.dst == {block}", f"{ip}.dst == ${prefix}.eips_v{family}"):
            yield Row("Logical_Router_Policy", {**reroute, "match": match}, parent)


def _routed(sources: Iterable[str], routes: Sequence[StaticRoute], vpc: str, view: View) -> Iterator[str]:
    """The parts of *sources* to which one of *routes* applies, by its source and by the ``routeTable`` of their Subnet."""
    tables = {block: subnet.spec.route_table for subnet in view.select(SUBNETS, "vpc", vpc) for block in subnet.applied_blocks}
    tables = tables if any(tables.values()) else {}
    for text in sources:
        source = net.block_of(text)
        parts = {text if block.covers(source) else str(block): table for block, table in tables.items() if block.overlaps(source)}
        for part, table in (parts if any(parts.values()) else {text: ""}).items():
            for route in (route for route in routes if route.route_table == table):
                if route.policy != "policySrc" or (only := net.block_of(route.cidr)).covers(net.block_of(part)):
                    yield part
                elif net.block_of(part).covers(only):
                    yield str(only)


def _applies_to(route: StaticRoute, destination: net.Network) -> bool:
    """Whether *route* is valid, and would carry traffic to *destination* if the router had no port there."""
    try:
        block = net.block_of(route.cidr)
    except ValueError:
        return False
    is_valid = net.is_address(route.next_hop_ip) and family_of(route.next_hop_ip) == destination.version
    return is_valid and (route.policy == "policySrc" or block.covers(destination))


def shared_address(active: Replica, addresses: Sequence[str]) -> Iterator[SetElement]:
    """Makes OVN resolve ``spec.lanIp`` to the active Pod. It moves in one transaction, and no neighbour cache is involved."""
    if active.lease and addresses:
        yield SetElement(RowKey("Logical_Switch_Port", active.lease.port), "addresses", " ".join((active.lease.mac, *addresses)))


def monitor(gateway: Gateway, replicas: Sequence[Replica], view: View) -> Iterator[Row]:
    """A gateway port without traffic. OVN runs BFD between its nodes, and binds it to the first one that is alive.

    A node that reaches no other one does not take the port. So further nodes are listed as witnesses, with the lowest priorities.
    """
    name = monitor_name(gateway.name)
    usable = (replica for replica in replicas if replica.node_ready and not replica.pod.metadata.deletion_timestamp)
    chassis = dict.fromkeys(replica.chassis for replica in usable if replica.chassis)
    if not chassis:
        return
    others = {node.metadata.annotations.get(CHASSIS, "") for node in view.list(CONDITIONED_NODES) if node.ready} - {"", *chassis}
    witnesses = sorted(others, key=lambda other: sha256(f"{name}{other}".encode()).digest())[:WITNESSES]
    yield Row("Logical_Router", {"name": name})
    yield Row("Logical_Router_Port", {"name": name, "networks": (MONITOR_NETWORK,)}, RowKey("Logical_Router", name).column("ports"))
    for index, member in enumerate((*chassis, *witnesses)):
        columns: dict[str, Value] = {"name": f"{name}-{member}", "chassis_name": member, "priority": 100 - index}
        yield Row("Gateway_Chassis", columns, RowKey("Logical_Router_Port", name).column("gateway_chassis"))
