"""Subnets as logical switches, and the addresses and ports of pods on them."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from msgspec.structs import replace as replace_struct

from ovnloom.plugins.subnet import (
    changes,
    crds,
    defaults,
    growth,
    kept,
    machines,
    migrations,
    model,
    mtu,
    network_status,
    networks,
    node_network,
    renumbering,
    reservations,
    restored,
    rows,
)
from ovnloom.plugins.subnet.annotations import annotated_addresses, ignored_changes
from ovnloom.plugins.subnet.candidates import bound_subnets, subnets_of_namespace, why_in_wrong_vpc, with_switch, with_vpc
from ovnloom.plugins.subnet.chassis import requested_chassis, template_variables
from ovnloom.plugins.subnet.fields import FIELDS
from ovnloom.plugins.subnet.kubevirt import INSTANCES, MIGRATION_JOB, MIGRATIONS, VIRTUAL_MACHINES, Instance, VirtualMachine
from ovnloom.plugins.subnet.metrics import of_subnets
from ovnloom.plugins.subnet.model import KEPT_FOR
from ovnloom.plugins.subnet.networks import TUNNEL_NETWORK
from ovnloom.plugins.subnet.node_network import ROUTED_BY_NODES
from ovnloom.plugins.subnet.overlap import BLOCK_INDEXES, overlapping_subnets, precedence
from ovnloom.plugins.subnet.owners import ACTIVATION_STRATEGY, pods_of_port, stateful_set_of
from ovnloom.plugins.subnet.pod_request import pod_request, why_never_given, why_no_family
from ovnloom.plugins.subnet.port_security import port_security, receives_unknown, virtual_addresses
from ovnloom.plugins.subnet.routes import extra_routes, unreachable
from ovnloom.plugins.subnet.settings import SubnetConfig
from ovnloom.plugins.subnet.validate import nat_without_nodes, problems, unknown_provider
from ovnloom.sdk import (
    IPS,
    NAMESPACES,
    NETWORK_ATTACHMENT_DEFINITIONS,
    NODES,
    POD_CONFIGS,
    PODS,
    STATEFULSETS,
    SUBNETS,
    VPCS,
    AddressLease,
    AddressRequest,
    Annotations,
    Cluster,
    Contribution,
    Finalizer,
    Invalid,
    Ip,
    Key,
    Kind,
    ManagedObject,
    Metric,
    Namespace,
    Node,
    NotYet,
    Object,
    Plugin,
    Pod,
    SpecDefault,
    Subnet,
    SubnetAddresses,
    View,
    Warn,
    Wrong,
    condition,
    config_of,
    hookimpl,
    ip_object,
    key_of,
    reserve_priority,
    shown,
    tenants,
)
from ovnloom.sdk.attachments import Attachment, attachments, message_in_network, pod_in_network, recorded_providers
from ovnloom.sdk.names import (
    ALLOCATED,
    APPLIED_CIDR,
    CONFIGURED_BY,
    DEFAULT_PROVIDER,
    DEFAULTS,
    FORMER_BLOCKS,
    IP_ADDRESS,
    IP_FAMILY,
    IP_POOL,
    LOGICAL_SWITCH,
    MAC_ADDRESS,
    MACHINE_PODS,
    MAY_ROUTE,
    ROUTES,
    TENANTS,
    VXLAN_PORTS,
    in_ovn,
    machine_of,
)

NOT_IN_OVN = "SetNonOvnSubnetSuccess"  # Kube-OVN's reason in conditions of a Subnet whose pods get their interfaces from another CNI plugin
INVALID_NETWORK = "ValidatePodNetworkFailed"  # reason of Events about networks that a pod cannot be in
BETWEEN_SUBNETS_PRIORITY = reserve_priority("Logical_Router_Policy", 31000, "traffic between Subnets")


class SubnetPlugin(Plugin):
    name = "subnet"
    requires = ("vpc",)
    critical = True
    config_class = SubnetConfig
    if_unsupported = FIELDS
    supported_fields = (f"Node.{networks.NODE_NETWORKS}",)
    cluster_object = True
    api_server = os.environ.get("KUBERNETES_SERVICE_HOST", "")  # no Subnet may contain it

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        indexes = {
            **SUBNETS.indexes,
            **BLOCK_INDEXES,
            mtu.INDEX: mtu.subnets_with_mtu,
            "outside default vpc": lambda subnet: ["true"] if subnet.spec.vpc not in ("", self.cluster.router) else [],
        }
        pods = replace(PODS, indexes={**PODS.indexes, "virtual address": virtual_addresses, machines.INDEX: machines.index})
        subnets = replace(SUBNETS, indexes=indexes, crd=crds.OF_SUBNETS, revise=self._revised)
        ips = replace(IPS, crd=crds.OF_IPS)
        owners: list[Kind[Object]] = [STATEFULSETS, VIRTUAL_MACHINES, INSTANCES, MIGRATIONS]
        return [subnets, NAMESPACES, *owners, NETWORK_ATTACHMENT_DEFINITIONS, POD_CONFIGS, pods, ips, NODES]

    def _revised(self, old: Subnet | None, new: Subnet) -> Subnet:
        had_defaults = old and old.spec.provider and old.spec.protocol
        normal = defaults.in_own_blocks(new).normalized()
        return defaults.with_dropped(normal, self.cluster.router) if had_defaults else normal

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Ip) and obj.reserved:
            yield from reservations.errors(obj, view)
        if isinstance(obj, Node):  # only warnings: an invalid Node would have no network
            yield from (Warn(f"{message}; until then it is left out") for message in networks.addresses_of_node(obj)[1])
        if not isinstance(obj, Subnet):
            return
        obj = defaults.in_own_blocks(obj)  # the webhook gets it as its author wrote it
        wrong = [*problems(obj, service_host=self.api_server, default_vpc=self.cluster.router), *self.unsupported.refused(obj)]
        yield from wrong
        yield from () if wrong else renumbering.errors(obj, view)
        yield from () if wrong else renumbering.overlaps(obj, obj.spec.vpc or self.cluster.router, view)
        yield from () if wrong else node_network.errors(obj, view, self.cluster)
        yield from map(Warn, unknown_provider(obj.spec))
        yield from map(Warn, nat_without_nodes(obj, self.cluster))
        yield from map(Warn, mtu.lost_datagrams(obj, view))
        for other in () if wrong else overlapping_subnets(obj, self.cluster.router, view):
            if precedence(other, view) < precedence(obj, view):
                yield (
                    f"spec.cidrBlock: {obj.spec.cidr_block} overlaps {other.spec.cidr_block} of Subnet {other.metadata.name}; "
                    "choose a block that no other Subnet of this Vpc uses"
                )

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        match obj:
            case Pod():
                if not obj.spec.node_name or obj.spec.host_network or obj.finished or self._has_former_network(obj, view):
                    return ()
                machines.wait_for_kubevirt(obj, view)
                if message := machines.why_without_ports(obj, view):
                    if not machines.has_started_or_is_ending(obj):  # else the machine has left it, as at the end of every migration
                        view.warn(message, machines.NOT_MACHINE_POD)
                    return ()
                return self._requests(obj, view)
            case Ip() if kept.is_kept(obj, view):
                return (kept.request(obj, view),)
            case _:
                return None

    @hookimpl
    def address_candidates(self, obj: Object, subnets: Sequence[str], view: View, request: AddressRequest) -> Sequence[str] | None:
        if not isinstance(obj, Pod):
            return None
        return with_vpc(with_switch(subnets, request.provider, view), obj, view, self.cluster.router)

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case Cluster():
                yield self._default_subnet(view)
                yield from mtu.address_sets(view)
            case Subnet():
                yield from self._subnet(obj, view)
            case Namespace():
                default = view.get(SUBNETS, self.cluster.default_subnet)
                try:
                    subnets = subnets_of_namespace(obj.metadata.name, view)
                except Invalid:  # its Vpc says so, and its pods
                    subnets = bound_subnets(obj.metadata.name, view)
                yield rows.namespace_annotations(obj, subnets or ([default] if default else []))
                if obj.metadata.name == self.cluster.namespace:  # where the API server looks, see external-ips.yaml of the chart
                    yield Annotations(key_of(NAMESPACES, obj), {TENANTS: tenants.answer(self.cluster, view)})
            case Node():
                yield from template_variables(obj)
            case Pod():
                yield from self._pod(obj, view)
            case Ip() if kept.is_kept(obj, view) and (lease := view.lease(obj.metadata.name)):
                yield from rows.absent_pod(obj, lease)
            case Ip():
                kept.warn_if_not_kept(obj, view)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, Subnet):
            return None
        errors = list(view.errors_of(key_of(SUBNETS, obj)))
        if obj.metadata.deletion_timestamp:
            errors += model.deletion_blockers(obj.metadata.name, view)
        elif not errors and (message := _missing_gateway(obj, view)):
            errors = [message]
        valid, ready = ("ValidateLogicalSwitchSuccess", "ResetLogicalSwitchAclSuccess") if in_ovn(obj.spec.provider) else (NOT_IN_OVN,) * 2
        if errors:
            valid = ready = "ValidateLogicalSwitchFailed"
        notes = [*self.unsupported.ignored(obj), *(f"the Subnet {note}" for note in _about_former_blocks(obj, view))]
        notes += [note for note in view.warnings_of(key_of(SUBNETS, obj)) if note not in notes]
        wanted: dict[str, object] = {
            "conditions": [
                condition("Validated", not errors, valid, "; ".join(errors)),
                condition("Ready", not errors, ready, "; ".join(errors or notes)),
            ]
        }
        snoops = obj.spec.enable_multicast_snoop
        wanted |= {
            "mcastQuerierIP": obj.spec.gateway if snoops else "",
            "mcastQuerierMAC": rows.querier_mac(obj.metadata.name) if snoops else "",
        }
        if usage := view.usage(obj.metadata.name):
            wanted |= usage.status_fields("usingIPs", "availableIPs", "usingIPrange", "availableIPrange")
            wanted["v6available"] = str(usage.v6_available)  # for people: a number that large is not exact in JSON
        return wanted

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Pod):
            for lease in view.leases(obj):
                if lease.provider == DEFAULT_PROVIDER:  # its address is said before
                    continue
                yield f"has {lease.text} of Subnet {lease.subnet} in network {lease.provider}"
            if obj.spec.node_name and not obj.finished and (message := machines.why_without_ports(obj, view)):
                yield message
            if obj.spec.node_name and self._has_former_network(obj, view):
                yield f"has the former network: its node lacks the label {self.cluster.migrated_node_label} (cluster.migratedNodeLabel)"
            if CONFIGURED_BY in obj.metadata.annotations:
                yield _about_config(obj, view)
        elif isinstance(obj, Subnet):
            yield from _about_former_blocks(obj, view)
        elif isinstance(obj, VirtualMachine | Instance):
            yield from machines.explain(obj.metadata.namespace, obj.metadata.name, view)

    @hookimpl
    def metrics(self, view: View) -> Iterable[Metric]:
        return of_subnets(view)

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case Subnet():
                if not model.has_vpc(obj, view, self.cluster.router):
                    yield f"spec.vpc: there is no Vpc {shown(obj.spec.vpc)} yet; the Subnet waits for it"
                if message := networks.unknown_network(obj, view):
                    yield message
                yield from renumbering.warnings(defaults.in_own_blocks(obj), view, self.cluster.node_switch)
                yield from changes.stale_sources(obj, view)
            case Pod() if not obj.spec.host_network:
                yield from attachments(obj, view).problems
                annotated_addresses(obj, self.unsupported)
                extra_routes(obj, "0.0.0.0/0,::/0")  # whether they can be read; whether the pod's Subnet reaches them is asked below
                for lease in view.leases(obj):
                    yield from ignored_changes(pod_in_network(obj, lease.provider), lease)
                yield from self._address_problems(obj, view)

    @hookimpl
    def validate_change(self, obj: Object, old: Object | None, view: View) -> Iterable[str]:
        match obj:
            case Subnet():
                return changes.of_subnet(defaults.in_own_blocks(obj), old if isinstance(old, Subnet) else None, view, self.cluster.router)
            case Ip():
                return changes.of_ip(obj, old if isinstance(old, Ip) else None)
            case Pod() if old is None and not obj.spec.host_network and _asks_for_address(obj):
                try:
                    return changes.of_pod(obj, self._request(obj, view), view)
                except Invalid:  # admission_warnings says so
                    return ()
        return ()

    @hookimpl
    def validate_deletion(self, obj: Object) -> Iterable[str]:
        if isinstance(obj, Subnet) and (used := changes.in_use(obj)):
            yield f"addresses of Subnet {obj.metadata.name} are in use ({used}); delete first what has them: kubectl get ips names it"

    def _address_problems(self, pod: Pod, view: View) -> Iterator[str]:
        """Why *pod* would not start now. What its own Subnets cannot give never comes; in the default one it is only until its Namespace
        gets a Subnet.
        """
        if self.cluster.non_primary_cni:
            return
        try:
            request = self._request(pod, view)
            if not request.recorded:
                with_vpc(with_switch(request.subnets, request.provider, view), pod, view, self.cluster.router)
        except Invalid as invalid:
            if not isinstance(invalid.message, NotYet):
                raise
            if invalid.reason != "AddressConflict":  # the holder may be a pod that this one replaces
                yield str(invalid)
            return
        has_own = pod.metadata.annotations.get(LOGICAL_SWITCH) or subnets_of_namespace(pod.metadata.namespace, view)
        never = Wrong if has_own else str
        if request.addresses and (message := why_never_given(request.addresses, request.subnets, view)):
            # of a list it is one that is good, if any is; and a reservation is its own author's
            yield (never if request.field.endswith((IP_ADDRESS, IP_POOL)) else str)(f"{request.field}: {message}")
        if request.families and not request.recorded and (message := why_no_family(request.families, request.subnets, view)):
            yield never(f"annotation {IP_FAMILY}: {message}")
        if ROUTES in pod.metadata.annotations and (message := unreachable(pod, request.subnets, view)):
            yield never(message)

    def _has_former_network(self, pod: Pod, view: View) -> bool:
        """A pod that has an address keeps it when its node loses the label."""
        if not self.cluster.migrated_node_label or pod.metadata.annotations.get(ALLOCATED) == "true":
            return False
        node = view.get(NODES, pod.spec.node_name)
        return not (node and self.cluster.is_migrated(node.metadata.labels))

    def _requests(self, pod: Pod, view: View) -> Sequence[AddressRequest]:
        """A request for each network of *pod*. Only that of ``eth0`` has to be met: the pod starts without the others, and its author is
        told. Where another CNI plugin makes ``eth0``, none has to be.
        """
        wanted, problems = attachments(pod, view)
        for message in problems:
            view.warn(message, INVALID_NETWORK)
        needed = wanted[:1]
        if self.cluster.non_primary_cni:
            needed, wanted = (), tuple(network for network in wanted if network.provider != DEFAULT_PROVIDER)
        requests = [machines.with_mac_of_guest(self._request(pod, view, attachment), pod, view) for attachment in needed]
        for attachment in wanted[len(needed) :]:
            try:
                interface = attachment.selection.interface if attachment.selection else ""
                request = machines.with_running_mac(self._request(pod, view, attachment), pod, interface, view)
                requests.append(replace_struct(request, optional=True))
            except Invalid as invalid:
                message = message_in_network(str(invalid), attachment.provider)
                view.warn(f"network {attachment.selection}: {message}", INVALID_NETWORK)
        return requests

    def _request(self, pod: Pod, view: View, attachment: Attachment = Attachment()) -> AddressRequest:
        request = pod_request(pod, view, self.cluster.default_subnet, self.unsupported, self.cluster.router, attachment)
        chosen = attachment.selection or pod.metadata.annotations.get(LOGICAL_SWITCH)
        if not request.recorded and chosen and tenants.strict(self.cluster, view):
            for name in request.subnets:
                if (subnet := view.get(SUBNETS, name)) and (why := self._why_not_join(pod, subnet, view, request.provider)):
                    message = (
                        why if attachment.selection else f"{why}. Without the annotation the pod gets an address of its Namespace's Subnet"
                    )
                    raise Invalid(message if name == self.cluster.node_switch else NotYet(message), reason="SubnetNotAllowed")
        first = view.get(SUBNETS, request.subnets[0].partition("/")[0]) if request.subnets else None
        if (
            first and request.provider == DEFAULT_PROVIDER and first.spec.vpc not in ("", self.cluster.router)
        ):  # pods of another Vpc may have the same address
            return replace_struct(request, node=pod.spec.node_name)
        return request

    def _why_not_join(self, pod: Pod, subnet: Subnet, view: View, provider: str) -> str:
        why = tenants.why_not_join(subnet, pod.metadata.namespace, view, self.cluster)
        where = f"annotation {LOGICAL_SWITCH}: " if provider == DEFAULT_PROVIDER else ""
        return f"{where}Subnet {subnet.metadata.name} {why}" if why else ""

    def _subnet(self, subnet: Subnet, view: View) -> Iterator[Contribution]:
        name, target = subnet.metadata.name, key_of(SUBNETS, subnet)
        if subnet.metadata.deletion_timestamp and not view.addresses_in_use(name):
            return
        if not subnet.metadata.deletion_timestamp and not model.has_vpc(subnet, view, self.cluster.router):
            message = f"spec.vpc: there is no Vpc {shown(subnet.spec.vpc)}; create it or name another"
            # If this raises, the last good state stays. Right after a start there is none yet. Running pods must keep their addresses then,
            # and these are restored when all Subnets are known. So this does not wait for a newer list of Vpcs.
            if view.usage(name) or not view.addresses_in_use(name):
                view.require_fresh(VPCS, subnet)
                raise Invalid(message, reason=SUBNETS.invalid_reason)
            view.warn(message, SUBNETS.invalid_reason)
        to_write, record = defaults.to_write(subnet, self.cluster.router, is_applied=view.usage(name) is not None)
        yield from (SpecDefault(target, field, value) for field, value in to_write.items())
        yield Finalizer(target)
        former_blocks = growth.former_blocks(subnet, view)
        retiring = renumbering.retiring_blocks(subnet, view)
        annotations = {APPLIED_CIDR: ",".join(map(str, subnet.current_blocks)), DEFAULTS: record, **renumbering.record(subnet, retiring)}
        annotations[FORMER_BLOCKS] = ",".join(map(str, former_blocks)) or None
        if not subnet.reached_by_nodes(self.cluster.router):
            annotations[ROUTED_BY_NODES] = "false"
        if name == self.cluster.default_subnet:
            annotations[TENANTS] = tenants.answer(self.cluster, view)
        yield Annotations(target, annotations)
        # A new Subnet waits until its defaults are written: then this hook is called again. A changed one goes on, because it has pods.
        if {"gateway", "vpc"} & to_write.keys() and not (view.usage(name) or view.addresses_in_use(name)):
            return
        if message := networks.unknown_network(subnet, view):
            view.warn(f"{message}. New pods wait for that", SUBNETS.invalid_reason)
        subnet = model.completed(subnet, self.cluster.router)
        spec = subnet.spec
        subnet = subnet.as_applied(spec.cidr_block, spec.gateway, spec.vpc, retiring)
        most = VXLAN_PORTS - 1 if self.cluster.tunnel_type == "vxlan" and in_ovn(spec.provider) else 0  # one is the router's
        reserved = {**growth.reserved_addresses(subnet, former_blocks), **model.reserved_addresses(subnet, view)}
        yield SubnetAddresses(name, spec.cidr_block, spec.gateway, tuple(spec.exclude_ips), model.vpc_of(subnet), most, reserved, retiring)
        if not in_ovn(spec.provider):
            return
        pods_only = spec.vpc == self.cluster.router and name != self.cluster.node_switch
        yield from rows.switch(
            subnet, BETWEEN_SUBNETS_PRIORITY, view.subnet_ports(subnet), mtu.router_port_options(subnet, view), pods_only=pods_only
        )
        yield from mtu.address_set_members(subnet, view) if subnet.routed_by_vpc else ()

    def _pod(self, pod: Pod, view: View) -> Iterator[Contribution]:
        tunnel_networks, leases = set[str](), view.leases(pod)
        if removed := self._removed_networks(pod, leases, view):
            yield rows.without_attachments(pod, removed)
        if leases and not self.cluster.non_primary_cni and (message := machines.mac_mismatch(pod, leases[0], view)):
            view.warn(message, INVALID_NETWORK)
        for number, lease in enumerate(leases):
            if (applied := view.applied_subnet(lease.subnet)) is None:
                continue
            subnet = model.completed(applied, self.cluster.router).as_seen_from(lease.addresses)
            pod_there = pod_in_network(pod, lease.provider)
            if number == 0 and lease.in_ovn:
                migrations.warn_of_broken_connections(pod, subnet, self.cluster.router, view)
            try:
                self._check_attachment(pod_there, lease, subnet, view)
            except Invalid as invalid:
                if number == 0:
                    raise
                view.warn(f"network {lease.provider}: {message_in_network(str(invalid), lease.provider)}", INVALID_NETWORK)
                if pod_there.metadata.annotations.get(ALLOCATED) != "true":
                    continue
            yield from self._attachment(pod_there, lease, subnet, view)
            network_status.warn_of_other_address(pod, lease, subnet, view)
            if subnet.spec.vpc != self.cluster.router and lease.provider == DEFAULT_PROVIDER and any(port.host_port for port in pod.ports):
                view.warn(f"hostPort: nodes forward no connections into Vpc {subnet.spec.vpc}; use an OvnDnatRule", "ServedInPart")
            tunnel_networks.add(subnet.spec.node_network)
        yield from restored.record(pod, leases) if leases else ()
        if named := ",".join(sorted(tunnel_networks - {""})):
            yield Annotations(key_of(PODS, pod), {TUNNEL_NETWORK: named})

    @staticmethod
    def _removed_networks(pod: Pod, leases: Sequence[AddressLease], view: View) -> Collection[str]:
        """The providers of networks that were taken from *pod* while no controller ran: its annotations still tell of them."""
        without_lease = {*recorded_providers(pod.metadata.annotations)} - {DEFAULT_PROVIDER, *(lease.provider for lease in leases)}
        if not without_lease:  # as nearly always
            return ()
        wanted = attachments(pod, view)
        return () if wanted.problems else without_lease - {network.provider for network in wanted.networks}

    def _check_attachment(self, pod: Pod, lease: AddressLease, subnet: Subnet, view: View) -> None:
        """Raises ``Invalid`` if *pod*, as ``pod_in_network`` returns it, should not start there; warns about what is wrong with one that
        runs.
        """
        with_switch((lease.subnet,), lease.provider, view)  # another plugin may have chosen it
        for message in ignored_changes(pod, lease):
            if not restored.is_unpublished(pod, lease, view):
                view.warn(message, INVALID_NETWORK)
        in_default_subnet = lease.subnet == self.cluster.default_subnet and lease.provider == DEFAULT_PROVIDER
        if in_default_subnet and (message := why_in_wrong_vpc(pod, subnet, view)):
            view.warn(message, "StartedBeforeSubnet")
        if message := networks.unreachable_pods(subnet, pod.spec.node_name, view):
            if pod.metadata.annotations.get(ALLOCATED) != "true":
                raise Invalid(message)
            view.warn(f"{message}. The pod runs on as before", INVALID_NETWORK)
        if (message := _missing_gateway(subnet, view)) and pod.metadata.annotations.get(ALLOCATED) != "true":
            raise Invalid(NotYet(message))
        extra_routes(pod, subnet.spec.cidr_block)  # raises if the annotation is wrong; the agent adds the routes
        if tenants.strict(self.cluster, view) and (why := self._why_not_join(pod, subnet, view, lease.provider)):
            view.warn(f"{why}. The pod runs on; one that takes its place may not join it", tenants.NOT_ALLOWED)

    def _attachment(self, pod: Pod, lease: AddressLease, subnet: Subnet, view: View) -> Iterator[Contribution]:
        """The port, annotations and IP object of one attachment. *pod* is as ``pod_in_network`` returns it."""
        pods = pods_of_port(pod, view, lease.provider)
        # two pods that share a port both return the row that the source of the migration needs
        source = pod_in_network(pods[0], lease.provider) if pods and pods[0].metadata.name != pod.metadata.name else pod
        meta, machine = source.metadata, machine_of(source.metadata)
        name, ip_annotations = machine.name if machine else meta.name, dict[str, str]()
        if lease.in_ovn:
            strict = tenants.strict(self.cluster, view)
            allowed, unknown = port_security(source, lease, subnet, view, strict=strict), receives_unknown(source, view, strict=strict)
            nodes = [sharing.spec.node_name for sharing in pods or [source]]
            if len(nodes) == 1 and meta.annotations.get(ACTIVATION_STRATEGY) and MIGRATION_JOB not in meta.annotations:
                nodes *= 2  # Kube-OVN names the node twice, which turns the activation strategy on
            options = rows.bound_on(requested_chassis(nodes, self.cluster.node_switch, view))
            yield rows.port(lease, meta.namespace, name, allowed, receives_unknown=unknown, options=options)
            if subnet.spec.vpc == self.cluster.router:
                yield from rows.node_group_member(lease, view.node_group(source.spec.node_name))
            if tenants.asks_to_route(source):  # the agent drops router advertisements of all other pods
                ip_annotations[MAY_ROUTE] = "true" if unknown or not allowed else "false"
        yield rows.pod_annotations(pod, lease, subnet, view.default_gateways(subnet) or subnet.spec.gateway)
        stateful_set = stateful_set_of(pod)
        pod_type = "VirtualMachine" if machine else "" if stateful_set is None else "StatefulSet"
        if stateful_set:
            ip_annotations[KEPT_FOR] = stateful_set
        if machine:
            ip_annotations[MACHINE_PODS] = ",".join(sharing.metadata.uid for sharing in pods)
        lease = rows.with_spelled_mac(lease, meta.annotations.get(MAC_ADDRESS, ""))
        node = source.spec.node_name
        yield ip_object(lease, pod=name, namespace=meta.namespace, node=node, pod_type=pod_type, annotations=ip_annotations)

    def _default_subnet(self, view: View) -> ManagedObject:
        spec = {
            "vpc": self.cluster.router,
            "provider": "ovn",
            "cidrBlock": self.config.cidr,
            "gateway": self.config.gateway,
            "excludeIps": list(self.config.exclude_ips),
            "default": True,
            "natOutgoing": self.config.logical_gateway or not self.config.vlan,
            "gatewayType": "distributed",
            "vlan": self.config.vlan,
            "logicalGateway": self.config.logical_gateway,
            "u2oInterconnection": self.config.u2o_interconnection,
        }
        manifest = {
            "apiVersion": SUBNETS.api_version,
            "kind": SUBNETS.kind,
            "metadata": {"name": self.cluster.default_subnet, "annotations": {TENANTS: tenants.answer(self.cluster, view)}},
            "spec": {k: v for k, v in spec.items() if v},
        }
        return ManagedObject(Key(SUBNETS.resource, "", self.cluster.default_subnet), manifest, create_only=True)


def _asks_for_address(pod: Pod) -> bool:
    """Returns whether the author of *pod* names addresses. A restored pod gets another one if its former address is taken."""
    annotations = pod.metadata.annotations
    return (IP_ADDRESS in annotations or IP_POOL in annotations) and not restored.was_assigned(pod, IP_ADDRESS)


def _about_former_blocks(subnet: Subnet, view: View) -> Iterator[str]:
    if applied := view.applied_subnet(subnet.metadata.name):
        yield from renumbering.notes(applied, view)
        yield from growth.notes(applied, view)


def _about_config(pod: Pod, view: View) -> str:
    if (config := config_of(pod, view)) is None:
        plugin = shown(pod.metadata.annotations[CONFIGURED_BY])
        return f"has no PodConfig of plugin {plugin}, which its annotation {CONFIGURED_BY} names; it does not start without one"
    applied, error = sum(map(config.is_applied, config.spec.entries)), config.error and f": {config.error}"
    return f"has a PodConfig of plugin {config.spec.plugin}; {applied} of {len(config.spec.entries)} entries are in effect{error}"


def _missing_gateway(subnet: Subnet, view: View) -> str:
    """A message if pods of *subnet* have no gateway for their default routes yet; else empty."""
    if view.default_gateways(subnet) is not None:
        return ""
    where = f"the router of Vpc {subnet.spec.vpc} has no address in Subnet {subnet.metadata.name} yet"
    return f"spec.u2oInterconnection: {where}; its Events say why"
