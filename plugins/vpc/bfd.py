"""BFD (RFC 5880) between the router of a Vpc and external next hops. OVN skips the routes of a next hop that does not answer.

OVN runs BFD only on ports that are bound to one node, which here are the external ports.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ovnloom.plugins.vpc.external import ExternalPort
from ovnloom.plugins.vpc.model import OVN_EIPS, SYMMETRIC_REPLY, Vpc
from ovnloom.sdk import Row, RowKey, Subnet, Value, View, net

INTERVAL, MULTIPLIER = 100, 3  # ms between packets, and how many may be missing: Kube-OVN's defaults
SWITCH_PORT = "lsp"  # the type of an OvnEip that is a port of the external Subnet: a gateway, on a node or elsewhere


def session(hop: str, external_ports: Sequence[ExternalPort]) -> Row | None:
    """The BFD session with the next hop *hop*, or ``None`` if that is in no external Subnet."""
    address = net.address(hop)
    for external_port in external_ports:
        if any(block.contains(address) for block in external_port.subnet.blocks):
            return _session(external_port.name, str(address))
    return None


def gateway_sessions(vpc: Vpc, external_ports: Sequence[ExternalPort]) -> Iterator[Row]:
    """With ``enableBfd``: the sessions with the gateways of the external Subnets."""
    for external_port in external_ports if vpc.spec.enable_bfd else ():
        yield from (_session(external_port.name, gateway) for gateway in external_port.subnet.spec.gateway.split(",") if gateway)


def gateway_addresses(external_port: ExternalPort, view: View) -> Sequence[str]:
    """The addresses of the gateways in the external Subnet: its OvnEips of type ``lsp``."""
    eips = view.select(OVN_EIPS, "gateway", external_port.subnet.metadata.name)
    leases = (view.lease(name) for name in sorted(eip.metadata.name for eip in eips))
    return [address for lease in leases if lease and lease.subnet == external_port.subnet.metadata.name for address in lease.addresses]


def ecmp_routes(vpc: Vpc, subnet: Subnet, external_ports: Sequence[ExternalPort], view: View) -> Iterator[Row]:
    """ECMP routes from *subnet* to these gateways, with their sessions, if it has ``enableEcmp`` and there are several."""
    if not vpc.spec.enable_bfd or not subnet.spec.enable_ecmp:
        return
    for block in subnet.blocks:
        next_hops = [
            (candidate, hop)
            for candidate in external_ports
            for hop in gateway_addresses(candidate, view)
            if net.address(hop).version == block.version
        ]
        for external_port, hop in next_hops if len(next_hops) > 1 else ():
            bfd_session = _session(external_port.name, hop)
            yield bfd_session
            columns: dict[str, Value] = {
                "policy": "src-ip",
                "ip_prefix": str(block),
                "nexthop": hop,
                "route_table": subnet.spec.route_table,
                "options": {SYMMETRIC_REPLY: "true"},
                "bfd": bfd_session.key,
            }
            yield Row("Logical_Router_Static_Route", columns, RowKey("Logical_Router", vpc.metadata.name).column("static_routes"))


def problems(vpc: Vpc, subnets: Sequence[Subnet], external_ports: Sequence[ExternalPort], view: View) -> Iterator[str]:
    """A message wherever ``enableBfd`` has no effect."""
    if vpc.spec.enable_bfd and not external_ports:
        yield "spec.enableBfd: has no effect without an external Subnet; set spec.enableExternal, too"
    for subnet in subnets if external_ports else ():
        if vpc.spec.enable_bfd and subnet.spec.enable_ecmp and not any(ecmp_routes(vpc, subnet, external_ports, view)):
            yield (
                f"spec.enableBfd: Subnet {subnet.metadata.name} has enableEcmp, and fewer than two gateways to choose from; "
                f"create OvnEips with type: {SWITCH_PORT}, named after the nodes that are to be gateways"
            )


def _session(port: str, hop: str) -> Row:
    return Row("BFD", {"logical_port": port, "dst_ip": hop, "min_tx": INTERVAL, "min_rx": INTERVAL, "detect_mult": MULTIPLIER})
