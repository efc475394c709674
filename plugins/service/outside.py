"""The load balancers for the addresses that a Service has in an external Subnet.

The plugin that requested the addresses attaches them to a router. It finds them by name, and reads their Vpc from ``external_ids``.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from ovnloom.plugins.service import rows
from ovnloom.plugins.service.balancing import Target, build_balancers, socket, within_limit
from ovnloom.plugins.service.model import Service, service_name
from ovnloom.sdk import SUBNETS, AddressLease, Contribution, MapEntries, Row, RowKey, View, net
from ovnloom.sdk.names import in_ovn

LAST_PORT = 65535
MAX_NAMED = 3  # endpoints in a message


def contributions(
    service: Service, lease: AddressLease, targets: Sequence[Target], vpc: str, view: View, node_switch: str
) -> Iterator[Contribution]:
    """Topology hints are ignored: they are about clients inside the cluster."""
    name, ports = service_name(service.metadata), service.spec.ports
    addresses = [net.address(text) for text in lease.addresses]
    reachable = within_limit(_behind_router(targets, vpc, view, node_switch), len(ports) * len(addresses), view)
    for balancer in build_balancers(f"{name}:outside", ports, lambda port: addresses, reachable, service.affinity):
        yield from rows.balancer_rows(replace(balancer, routed=True), vpc, view)
        yield MapEntries(RowKey("Load_Balancer", balancer.name), "external_ids", {"vpc": vpc})
    yield from _draining(service, addresses, [target for target in reachable if not target.ready])


def _draining(service: Service, addresses: Sequence[net.Address], unready: Sequence[Target]) -> Iterator[Contribution]:
    """A router translates replies only from backends of some VIP. So that *unready* endpoints can finish their
    connections, they are the backends of a port that the Service does not have. Another address would be announced to the network.
    """
    ports = service.spec.ports
    used = {port.port for port in ports}
    spare = next(number for number in range(LAST_PORT, 0, -1) if number not in used)
    for protocol in ("TCP", "SCTP"):
        row = Row("Load_Balancer", {"name": f"{service_name(service.metadata)}:draining:{protocol.lower()}", "protocol": protocol.lower()})
        named = [(port.name, protocol) for port in ports if port.protocol == protocol]
        backends = sorted({(target.address, number) for target in unready for port in named if (number := target.ports.get(port))})
        listed = {
            socket(vip, spare): ",".join(socket(*backend) for backend in backends if backend[0].version == vip.version) for vip in addresses
        }
        if vips := {vip: text for vip, text in listed.items() if text}:
            yield row
            yield MapEntries(row.key, "vips", vips)


def _behind_router(targets: Sequence[Target], vpc: str, view: View, node_switch: str) -> list[Target]:
    """The targets whose replies pass the router of *vpc*, which has to translate them. The others are named in an Event."""
    subnets = (subnet for subnet in view.select(SUBNETS, "vpc", vpc) if subnet.metadata.name != node_switch)
    blocks_by_subnet = {
        subnet.metadata.name: subnet.applied_blocks for subnet in subnets if subnet.routed_by_vpc and in_ovn(subnet.spec.provider)
    }
    reachable, left_out = list[Target](), set[str]()
    for target in (target for target in targets if target.vpc in ("", vpc)):
        blocks = (block for subnet_blocks in blocks_by_subnet.values() for block in subnet_blocks)
        if target.lease.subnet in blocks_by_subnet if target.lease else any(block.contains(target.address) for block in blocks):
            reachable.append(target)
        else:
            left_out.add(str(target.address))
    if left_out:
        listed = ", ".join(sorted(left_out)[:MAX_NAMED]) + (" and others" if len(left_out) > MAX_NAMED else "")
        view.warn(
            f"endpoints: the load balancer leaves out {listed}, whose replies would not pass the router of Vpc {vpc}; "
            "select Pods without hostNetwork, in a Subnet whose gateway is that router",
            "EndpointsNotReachable",
        )
    return reachable
