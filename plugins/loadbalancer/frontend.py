"""Which router serves the addresses of a Service, and with which backends. The plugin ``service`` creates the load balancers."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ovnloom.plugins.loadbalancer.model import SERVICES, Service
from ovnloom.sdk import IPS, AddressLease, Invalid, RowKey, Subnet, View, bgp, net, older_first
from ovnloom.sdk.forwarded import Forwarded
from ovnloom.sdk.names import LOGICAL_ROUTER

PROTOCOLS = ("tcp", "udp", "sctp")
# The middle of a Load_Balancer's name, as the plugin service writes it: one serves the external address, one has the unready endpoints.
EXTERNAL_ROLE, DRAINING_ROLE = "outside", "draining"
FORMER_ROLE = "former"  # of the one that this plugin adds
NOT_CONNECTED = "VpcNotConnected"  # reason of the Event


class Backend(NamedTuple):
    protocol: str
    address: str
    port: int


class Frontend(NamedTuple):
    """The router of *vpc* answers for the addresses of *lease* in the external *subnet*, on its port *router_port*.

    *balancers* maps each ``Load_Balancer`` to its ``vips`` column.
    """

    lease: AddressLease
    subnet: Subnet
    vpc: str
    router_port: str
    balancers: Mapping[RowKey, Mapping[str, str]]

    @property
    def backends(self) -> set[Backend]:
        return _backends(self.balancers)

    @property
    def is_routed(self) -> bool:
        """Whether its addresses are from a routed pool."""
        return self.lease.subnet != self.subnet.metadata.name

    def forwarded(self, service: Service) -> Forwarded:
        return Forwarded(f"Service {service.namespaced_name}", self.vpc, self.subnet.metadata.name, self.backends)

    def backend_subnets(self, view: View) -> Iterable[Subnet]:
        addresses = sorted({backend.address for backend in self.backends})
        return view.overlapping_subnets(self.vpc, [net.network(f"{text}/{128 if ':' in text else 32}") for text in addresses])


def lease_of(service: Service, view: View) -> AddressLease | None:
    lease = view.lease(service.lease_name)
    return lease if lease and lease.uid == service.metadata.uid else None


def frontend_of(service: Service, lease: AddressLease, view: View) -> Frontend:
    """Raises ``Invalid`` if no router can answer."""
    external = bgp.external_subnet_of(lease.subnet, view)
    balancers, subnet = _balancers(service, view), view.applied_subnet(external)
    vpc = next((name for key in balancers if (name := view.map_entries(key, "external_ids").get("vpc"))), "")
    if not vpc:
        raise Invalid("metadata.labels: mark the Service as headless or for another proxy, so OVN does not balance it; remove that label")
    port = _router_port(vpc, external, view)
    if subnet is None or not port:
        fix = f"set spec.enableExternal: true in the Vpc, and list {external} in spec.extraExternalSubnets unless it is the default"
        cause = f"Vpc {vpc} has no port in Subnet {external}; {fix}"
        if not _backends(balancers) and not service.metadata.annotations.get(LOGICAL_ROUTER):
            cause = (
                f"the Service has no Pods yet, so Vpc {vpc} is assumed, which has no port in Subnet {external}. "
                f"If its Pods will be in another Vpc, wait for them; otherwise {fix}"
            )
        raise Invalid(f"no router serves {lease.text}: {cause}", reason=NOT_CONNECTED)
    if (ip := view.get(IPS, port)) and not ip.spec.node_name:
        cause = f"no node is the gateway of Vpc {vpc} in Subnet {external}; check the conditions of the Vpc"
        raise Invalid(f"no router serves {lease.text}: {cause}", reason=NOT_CONNECTED)
    frontend = Frontend(lease, subnet, vpc, port, balancers)
    _require_one_reply_path(service, frontend, view)
    return frontend


def _router_port(vpc: str, subnet: str, view: View) -> str:
    """The port that the router of *vpc* has in *subnet*; empty if it has none."""
    port = view.vpc_ports(vpc, subnet)[0]
    lease = view.lease(port)
    return port if lease and (lease.subnet, lease.owner.name) == (subnet, vpc) else ""


def _require_one_reply_path(service: Service, frontend: Frontend, view: View) -> None:
    """The router recognizes a reply only by its source, so all replies from one port of a Pod leave through the same Subnet."""
    for other in view.select(SERVICES, "load balancer for", service.selector_key) if service.selector_key else ():
        lease = lease_of(other, view) if older_first(other) < older_first(service) else None
        external = bgp.external_subnet_of(lease.subnet, view) if lease else frontend.subnet.metadata.name
        if external != frontend.subnet.metadata.name and not frontend.backends.isdisjoint(_backends(_balancers(other, view))):
            raise Invalid(
                f"no router serves {frontend.lease.text}: Service {other.metadata.name} leads to the same ports of the same Pods from "
                f"Subnet {external}, and their replies can leave through only one Subnet; use that Subnet, or another targetPort",
                reason="Conflict",
            )


def _balancers(service: Service, view: View) -> dict[RowKey, Mapping[str, str]]:
    """The ``vips`` of the load balancers that ``plugins/service/outside.py`` creates for *service*."""
    keys = (
        RowKey("Load_Balancer", f"{service.namespaced_name}:{role}:{protocol}")
        for role in (EXTERNAL_ROLE, DRAINING_ROLE)
        for protocol in PROTOCOLS
    )
    return {key: vips for key in keys if (vips := view.map_entries(key, "vips"))}


def _backends(balancers: Mapping[RowKey, Mapping[str, str]]) -> set[Backend]:
    sockets = {
        (key.key.rpartition(":")[2], text) for key, vips in balancers.items() for backends in vips.values() for text in backends.split(",")
    }
    return {Backend(protocol, text.rpartition(":")[0].strip("[]"), int(text.rpartition(":")[2])) for protocol, text in sockets if text}
