"""Routers: the default VPC ``ovn-cluster`` and those that users make."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from ovnloom.plugins.vpc import (
    bfd,
    cluster_ips,
    crowds,
    default_gateway,
    explain,
    external,
    model,
    peerings,
    ports,
    rows,
    shared_vlans,
    source_routes,
)
from ovnloom.plugins.vpc.external import ExternalPort
from ovnloom.plugins.vpc.fields import FIELDS
from ovnloom.plugins.vpc.ineffective import ineffective_fields, one_way_reroutes, overruled_drops
from ovnloom.plugins.vpc.model import OVN_EIPS, PROVIDER_NETWORKS, VPCS, Vpc
from ovnloom.plugins.vpc.notes import notes_of, overruled_routes
from ovnloom.plugins.vpc.settings import VpcConfig
from ovnloom.sdk import (
    CONDITIONED_NODES,
    CONFIG_MAPS,
    IPS,
    SUBNETS,
    AddressRequest,
    Cluster,
    ConfigMap,
    Contribution,
    Finalizer,
    Invalid,
    Key,
    Kind,
    ManagedObject,
    MapEntries,
    Object,
    Plugin,
    Problem,
    Row,
    RowKey,
    Subnet,
    View,
    Warn,
    hookimpl,
    key_of,
    net,
    rows_for_missing_sets,
)
from ovnloom.sdk.forwarded import PEERED_VPCS, SUBNETS_BY_BALANCING
from ovnloom.sdk.names import UNMANAGED_ROUTER_LABEL, in_ovn
from ovnloom.sdk.replies import return_paths
from ovnloom.sdk.service_ranges import SERVICE_CIDRS
from ovnloom.sdk.uplinks import SWITCH_PODS, VLANS

UNMANAGED = f"the label {UNMANAGED_ROUTER_LABEL} leaves it to another program; remove the label to let ovnloom manage it"


class VpcPlugin(Plugin):
    name, if_unsupported, config_class = "vpc", FIELDS, VpcConfig
    supported_fields = (f"Node.label {crowds.GATEWAY_LABEL}",)
    cluster_object = True
    only_annotated = {SWITCH_PODS: []}  # it only looks them up
    _last_checked: tuple[Vpc | None, str] = None, ""  # with its first error: each Subnet of a new Vpc asks

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        config_map_names = {default_gateway.CONFIG_MAP_NAME, *(name.removeprefix("name ") for name in FIELDS[CONFIG_MAPS])}
        config_maps = replace(CONFIG_MAPS, namespace=self.cluster.namespace, render_if=lambda obj: obj.metadata.name in config_map_names)
        node_indexes = {"external gateway": lambda node: [node.metadata.labels.get(crowds.GATEWAY_LABEL, "")]}
        vpcs = replace(VPCS, indexes={**VPCS.indexes, **ports.indexes(self.cluster)})
        eip_indexes = {"gateway": lambda eip: [eip.spec.external_subnet or self.cluster.external_subnet] if eip.spec.type == "lsp" else []}
        nodes = replace(CONDITIONED_NODES, indexes={**CONDITIONED_NODES.indexes, **node_indexes})
        subnet_indexes = {"on vlan": lambda subnet: [subnet.spec.vlan] if subnet.spec.vlan else []}
        eips = replace(OVN_EIPS, indexes=eip_indexes)
        return [
            vpcs,
            PEERED_VPCS,
            replace(SUBNETS_BY_BALANCING, indexes={**SUBNETS_BY_BALANCING.indexes, **subnet_indexes}),
            config_maps,
            VLANS,
            PROVIDER_NETWORKS,
            eips,
            nodes,
            IPS,
            SWITCH_PODS,
            SERVICE_CIDRS,
        ]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case Vpc():
                yield from (errors := self._problems(obj))
                yield from () if errors else peerings.overlaps(obj, view)
                yield from self.unsupported.refused(obj)
                yield from () if errors else self._route_warnings(obj, view)
            case ConfigMap() if obj.metadata.name == default_gateway.CONFIG_MAP_NAME:
                yield from default_gateway.problems(obj, self.cluster, view)
            case Subnet():
                yield from peerings.peer_overlap_errors(obj, view, self.cluster.router)

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        if not isinstance(obj, Vpc) or obj.is_unmanaged:
            return None
        return [external.address_request(external_port, obj, view) for external_port in external.ports_of(obj, self.cluster, view)]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Cluster):
            yield self._default_vpc()
            yield from crowds.standby_policy(view)
            if (allowed := self.config.asymmetric_routing) is not None:
                yield MapEntries(RowKey("NB_Global", "."), "options", {"use_ct_inv_match": str(not allowed).lower()})
        elif isinstance(obj, ConfigMap) and obj.metadata.name == default_gateway.CONFIG_MAP_NAME:
            gateways = frozenset(node.metadata.name for node in external.gateway_candidates(view, default_gateway.parse(obj.data)))
            yield from default_gateway.generated_network(obj, self.cluster, gateways, view)
        elif isinstance(obj, Subnet):
            yield from self._subnet(obj, view)
        elif isinstance(obj, Vpc) and not obj.is_unmanaged:
            subnets = list(view.select(SUBNETS, "vpc", obj.metadata.name))
            if obj.metadata.deletion_timestamp:
                if not subnets:
                    return
                if errors := self._problems(obj):  # it is not validated any more
                    raise Invalid(errors[0], reason=VPCS.invalid_reason)
            yield Finalizer(key_of(VPCS, obj))
            obj = model.with_learned_routes(peerings.without_link_local(obj, view), view, self.cluster.router)
            external_ports = external.ports_of(obj, self.cluster, view)
            yield rows.router(obj)
            yield from self._routing(obj, subnets, external_ports, view)
            yield from peerings.router_ports(obj, view)
            yield from peerings.policies(obj, subnets)
            for external_port in external_ports:
                yield from external.contributions(external_port, obj, view)
            yield from shared_vlans.arp_filters(external_ports, subnets, view)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, Vpc):
            return None
        name, has_errors = obj.metadata.name, any(view.errors_of(key_of(VPCS, obj)))
        is_default = name == self.cluster.router
        external_subnets = [subnet for subnet in external.subnet_names(obj, self.cluster, view) if _has_port(name, subnet, view)]
        problems = [] if has_errors else [*model.deletion_blockers(obj, view), *self._ineffective_fields(obj, view)]
        is_applied = not (has_errors or obj.is_unmanaged or self._problems(obj))
        if is_applied:
            problems += external.missing_addresses(obj, self.cluster, view)
            problems += external.failed_gateways(obj, self.cluster, view)
        has_router = bool(view.row_uuid(RowKey("Logical_Router", name)))
        if obj.is_unmanaged and not has_router:
            problems.append(f"the logical router {name} does not exist: {UNMANAGED}")
        notes = notes_of(obj, self.cluster, view) if is_applied else []
        subnets = [subnet.metadata.name for subnet in view.select(SUBNETS, "vpc", name) if view.applied_subnet(subnet.metadata.name)]
        return {
            "standby": has_router,
            "default": is_default,
            "router": name,
            "defaultLogicalSwitch": self.cluster.default_subnet if is_default else obj.spec.default_subnet,
            "subnets": [*subnets, *_neutron_switches(name, view)] if obj.is_unmanaged else subnets,
            "vpcPeerings": [peering.remote_vpc for peering in obj.spec.vpc_peerings if _has_port(name, peering.remote_vpc, view)],
            "enableExternal": bool(external_subnets),
            "enableBfd": bool(external_subnets) and obj.spec.enable_bfd,
            "extraExternalSubnets": [subnet for subnet in external_subnets if subnet in obj.spec.extra_external_subnets],
            "conditions": [*map(Problem, problems), *notes],
        }

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        return explain.of_vpc(obj, self.cluster, view) if isinstance(obj, Vpc) and not self._problems(obj) else ()

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Vpc):
            yield from self._ineffective_fields(obj, view)
            yield from () if self._problems(obj) else overruled_routes(obj, self.cluster, view)
            if obj.is_unmanaged:
                yield f"ovnloom neither creates nor configures the logical router {obj.metadata.name}: {UNMANAGED}"

    @hookimpl
    def validate_change(self, obj: Object, old: Object | None, view: View) -> Iterable[str]:
        if isinstance(obj, Vpc) and old is None and view.get(SUBNETS, obj.metadata.name):
            yield f"metadata.name: {obj.metadata.name} is the name of a Subnet; choose another one"

    @hookimpl
    def validate_deletion(self, obj: Object, view: View) -> Iterable[str]:
        if not isinstance(obj, Vpc):
            return
        subnets = model.subnets_of(obj)
        if obj.is_unmanaged:  # its status also has the other program's switches
            subnets = [name for name in subnets if view.get(SUBNETS, name)]
        if subnets:
            yield model.in_use_message(obj, subnets)

    def _subnet(self, subnet: Subnet, view: View) -> Iterator[Contribution]:
        if message := self._why_no_router(subnet, view):
            raise Invalid(message, reason=SUBNETS.invalid_reason)
        if not subnet.spec.vlan or not view.count(VPCS, "external subnet", subnet.metadata.name):
            return
        yield from crowds.without_flooding(subnet, view)
        if message := crowds.why_overloaded(external.count_gateway_nodes(self.cluster, view), view):
            view.warn(message, "GatewaysOverloaded")

    def _routing(self, vpc: Vpc, subnets: Sequence[Subnet], external_ports: Sequence[ExternalPort], view: View) -> Iterable[Contribution]:
        """Yields static routes, policies, and the BFD sessions of both."""
        name = vpc.metadata.name
        is_default = name == self.cluster.router
        join = view.applied_subnet(self.cluster.node_switch) if is_default else None
        sessions = _bfd_sessions_of_routes(vpc, external_ports)
        yield from sessions.values()
        yield from bfd.gateway_sessions(vpc, external_ports)

        tables = {subnet.spec.route_table for subnet in subnets}
        session_keys = {hop: session.key for hop, session in sessions.items()}
        routes = list(rows.routes(vpc, join, tables, session_keys))
        routed = list(_applied_on_router(subnets, view))
        networks = _port_networks(vpc, routed, external_ports, view)
        if not is_default:
            for row in _default_routes_of_subnets(vpc, routed, external_ports, networks, view):
                if row.table == "BFD":
                    yield row
                else:
                    routes.append(row)

        routing = source_routes.Routing(routes, networks)
        yield from routing.routes
        yield from routing.policies(name, routed)
        without_default_route = routing.without_default_route(external.families_of_errors(external_ports, view))
        yield from rows.dead_ends(name, without_default_route, _router_addresses(vpc, routed))
        for index, policy in enumerate(rows.policies(vpc, source_routes.CHAIN if routing.hiding else "")):
            yield policy
            yield from rows_for_missing_sets(policy, f"spec.policyRoutes[{index}].match", self.name, view)
        if not is_default or cluster_ips.BALANCING in self.all_supported_fields:  # otherwise all Services need the paths that they have
            yield from cluster_ips.rows(vpc, routed, networks, view, self.cluster)

        reroute_hops = _reroute_hops(vpc)
        source_route_hops = [route.next_hop for route in routing.hiding]
        # the plugin underlay adds the routes to its gateways
        yield from rows.host_routes(name, [*reroute_hops, *source_route_hops], except_to=_underlay_gateways(subnets))
        if reroute_hops:
            yield from return_paths(subnets, view, self.cluster)

    def _why_no_router(self, subnet: Subnet, view: View) -> str:
        """Why the Vpc of *subnet* was never applied; empty if it was, or is about to be."""
        name = subnet.spec.vpc or self.cluster.router
        if subnet.metadata.deletion_timestamp or not in_ovn(subnet.spec.provider) or view.row_uuid(RowKey("Logical_Router", name)):
            return ""
        vpc = view.get(VPCS, name)
        if vpc is not self._last_checked[0]:
            errors = (*self._problems(vpc), *self.unsupported.refused(vpc)) if vpc and not vpc.is_unmanaged else ()
            self._last_checked = vpc, next((message for message in errors if not isinstance(message, Warn)), "")
        error = self._last_checked[1]
        return error and f"spec.vpc: Vpc {name} is invalid and has no router, so the Subnet waits; correct that Vpc: {error}"

    @staticmethod
    def _problems(vpc: Vpc) -> list[str]:
        """The errors that *vpc* has regardless of other objects."""
        return [*model.problems(vpc), *peerings.problems(vpc)]

    def _ineffective_fields(self, vpc: Vpc, view: View) -> Iterable[str]:
        return () if self._problems(vpc) else ineffective_fields(vpc, self.cluster, view)  # status may be asked for before it is rendered

    def _route_warnings(self, vpc: Vpc, view: View) -> Iterable[Warn]:
        """Warnings about parts of routes that have no effect. The routes are created anyway: Kube-OVN itself writes such routes."""
        yield from (message for message in model.match_errors(vpc) if isinstance(message, Warn))
        yield from map(Warn, overruled_drops(vpc))
        yield from () if self.config.asymmetric_routing else map(Warn, one_way_reroutes(vpc, view))
        external_ports = external.ports_of(vpc, self.cluster, view)
        for index, route in enumerate(vpc.spec.static_routes):
            where = f"spec.staticRoutes[{index}]"
            if (
                route.bfd_id
                and bfd.session(route.next_hop_ip, external_ports) is None
                and model.BFD_ID_FIELD not in self.all_supported_fields
            ):
                yield Warn(f"{where}.bfdId: BFD works only for next hops in external Subnets; this one is not monitored")
            if route.ecmp_mode == model.SYMMETRIC_REPLY:  # ovn-nb(5), options:ecmp_symmetric_reply
                yield Warn(f"{where}.ecmpMode: OVN does this only on routers of one node; here a reply may take another next hop")

    def _default_vpc(self) -> ManagedObject:
        manifest = {"apiVersion": VPCS.api_version, "kind": VPCS.kind, "metadata": {"name": self.cluster.router}, "spec": {}}
        return ManagedObject(Key(VPCS.resource, "", self.cluster.router), manifest, create_only=True)


def _bfd_sessions_of_routes(vpc: Vpc, external_ports: Sequence[ExternalPort]) -> dict[str, Row]:
    """Returns the sessions of the static routes with a ``bfdId``, by next hop."""
    sessions = {}
    for route in vpc.spec.static_routes:
        session = bfd.session(route.next_hop_ip, external_ports) if route.bfd_id else None
        if session:
            sessions[route.next_hop_ip] = session
    return sessions


def _applied_on_router(subnets: Iterable[Subnet], view: View) -> Iterator[Subnet]:
    for subnet in subnets:
        has_port = subnet.on_router and in_ovn(subnet.spec.provider)
        applied = view.applied_subnet(subnet.metadata.name) if has_port else None
        if applied:
            yield applied


def _port_networks(vpc: Vpc, routed: Iterable[Subnet], external_ports: Iterable[ExternalPort], view: View) -> list[net.Network]:
    """Returns the networks in which the router has a port: its Subnets, external Subnets with a gateway node, and peerings."""
    connected = [external_port.subnet for external_port in external_ports if external.gateways(external_port, view)]
    networks: list[net.Network] = []
    for subnet in (*routed, *connected):
        networks += subnet.blocks
    networks += peerings.networks(vpc)
    return networks


def _default_routes_of_subnets(
    vpc: Vpc, routed: Iterable[Subnet], external_ports: Sequence[ExternalPort], networks: Sequence[net.Network], view: View
) -> list[Row]:
    """Returns the ECMP routes of a custom Vpc with their BFD sessions, and the fallback routes of the Subnets that have none."""
    ecmp_rows: list[Row] = []
    without_ecmp = []
    for subnet in routed:
        subnet_rows = list(bfd.ecmp_routes(vpc, subnet, external_ports, view))
        ecmp_rows += subnet_rows
        if not subnet_rows:
            without_ecmp.append(subnet)
    return [*ecmp_rows, *rows.routes_to_gateways(vpc, without_ecmp, networks)]


def _router_addresses(vpc: Vpc, routed: Iterable[Subnet]) -> list[str]:
    """Returns the router's own addresses in its Subnets and peerings."""
    addresses: list[str] = []
    for subnet in routed:
        if subnet.routed_by_vpc:
            addresses += subnet.gateways.values()
    for peering in vpc.spec.vpc_peerings:
        addresses += [str(side.address) for side in peerings.local_addresses(peering)]
    return addresses


def _reroute_hops(vpc: Vpc) -> list[str]:
    hops: list[str] = []
    for policy in vpc.spec.policy_routes:
        if policy.action == "reroute":
            hops += policy.next_hops
    return hops


def _underlay_gateways(subnets: Iterable[Subnet]) -> set[str]:
    gateways: set[str] = set()
    for subnet in subnets:
        if subnet.on_router and not subnet.routed_by_vpc:
            gateways.update(subnet.spec.gateway.split(","))
    return gateways


def _neutron_switches(router: str, view: View) -> list[str]:
    """Returns the logical switches that Neutron has attached to *router*."""
    ports = view.foreign_rows("Logical_Router_Port", RowKey("Logical_Router", router))
    return sorted({port["external_ids"].get("neutron:network_name", "") for port in ports} - {""})


def _has_port(router: str, other: str, view: View) -> bool:
    """Whether *router* has a port towards *other*, a Vpc or an external Subnet. Only for ``status``."""
    return bool(view.row_uuid(RowKey("Logical_Router_Port", view.vpc_ports(router, other)[0])))
