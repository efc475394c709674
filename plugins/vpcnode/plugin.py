"""Connects the pods of custom Vpcs with their nodes, for probes, DNS and the API server."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from ovnloom.plugins.vpcnode import rows
from ovnloom.plugins.vpcnode.model import SERVICES, Service
from ovnloom.plugins.vpcnode.settings import VpcNodeConfig
from ovnloom.sdk import (
    NODES,
    SUBNETS,
    Annotations,
    Contribution,
    Kind,
    MapEntries,
    Object,
    Plugin,
    RowKey,
    Subnet,
    View,
    hookimpl,
    key_of,
    net,
)
from ovnloom.sdk.names import REACHED_THROUGH_NODE, in_ovn
from ovnloom.sdk.service_ranges import SERVICE_CIDRS, service_ranges

MAX_PREFIX_LENGTH = {4: 30, 6: 126}  # with a longer prefix, the network address is a host address
SERVED = "served by nodes"  # an index of Subnets


class VpcNodePlugin(Plugin):
    name, config_class, requires = "vpcnode", VpcNodeConfig, ("vpc", "subnet", "node")

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        subnets = replace(SUBNETS, indexes={**SUBNETS.indexes, SERVED: lambda subnet: ["true"] if self._serves(subnet) else []})
        return [subnets, SERVICES, NODES, SERVICE_CIDRS]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Service):
            yield from self._note(obj, view)
        if not isinstance(obj, Subnet) or not (subnet := view.applied_subnet(obj.metadata.name)):
            return
        served, conflict = self._serves(subnet), ""
        if served and (conflict := self._conflict_on_nodes(subnet, view)):
            view.warn(
                f"spec.cidrBlock: {subnet.spec.cidr_block} overlaps {conflict}, which nodes need themselves: the pods have neither "
                "network probes nor cluster DNS; choose another block for them",
                "NoNodeAccess",
            )
        if not served or conflict:
            if REACHED_THROUGH_NODE in obj.metadata.annotations:  # the agents act on it
                yield Annotations(key_of(SUBNETS, obj), {REACHED_THROUGH_NODE: None})
            return
        services = sorted(self._services(view))
        yield rows.port(subnet)
        yield rows.acl(subnet)
        router_port, to_router = view.subnet_ports(subnet)
        yield from rows.marked_replies(subnet, to_router)
        yield from rows.policies(subnet, router_port, services)
        yield Annotations(key_of(SUBNETS, obj), {REACHED_THROUGH_NODE: ",".join(services)})

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Subnet) and REACHED_THROUGH_NODE in obj.metadata.annotations:
            reached = obj.metadata.annotations[REACHED_THROUGH_NODE] or "nothing"
            yield f"nodes reach its pods for probes; through their node the pods reach: {reached}"
            for name in self.config.services:
                if _service(name, view) is None:
                    yield f"there is no Service {name} for its pods; plugins.vpcnode.services in the configuration lists the Services"

    def _note(self, service: Service, view: View) -> Iterator[MapEntries]:
        """Tells the plugin acl the addresses of *service*, if Pods reach it through their node."""
        meta = service.metadata
        if (meta.namespace, meta.name) not in map(_namespace_and_name, self.config.services):
            return
        addresses = [address for address in service.spec.cluster_ips if net.is_address(address)]
        if addresses and any(view.scan(SUBNETS, SERVED, "true")):
            entries = {f"{REACHED_THROUGH_NODE}:{address}": "true" for address in addresses}
            yield MapEntries(RowKey("Logical_Switch", self.cluster.node_switch), "external_ids", entries)

    def _conflict_on_nodes(self, subnet: Subnet, view: View) -> str:
        """What *subnet* overlaps among the addresses that nodes must reach themselves; empty if nothing."""
        if overlapping := view.overlapping_subnets(self.cluster.router, subnet.blocks):
            return f"Subnet {overlapping[0].metadata.name}"
        for services in service_ranges(view, self.cluster):
            if any(map(services.overlaps, subnet.blocks)):
                return "the addresses of Services"
        nodes_in_subnet = (node for node in view.list(NODES) if any(map(subnet.has_address, node.internal_ips)))
        return next((f"the address of node {node.metadata.name}" for node in nodes_in_subnet), "")

    def _serves(self, subnet: Subnet) -> bool:
        """Whether *subnet* is attached to the router of a custom Vpc, and large enough for the port."""
        spec = subnet.spec
        large_enough = all(block.prefix <= MAX_PREFIX_LENGTH[block.version] for block in subnet.blocks)
        return spec.vpc not in ("", self.cluster.router) and subnet.on_router and in_ovn(spec.provider) and large_enough

    def _services(self, view: View) -> Iterator[str]:
        """The addresses of the Services of the configuration that exist."""
        for name in self.config.services:
            if service := _service(name, view):
                yield from (address for address in service.spec.cluster_ips if net.is_address(address))


def _service(name: str, view: View) -> Service | None:
    namespace, service = _namespace_and_name(name)
    return view.get(SERVICES, service, namespace)


def _namespace_and_name(text: str) -> tuple[str, str]:
    """Splits ``namespace/name``, as the configuration has it."""
    namespace, _, name = text.rpartition("/")
    return namespace or "default", name
