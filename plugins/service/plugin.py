"""Services, balanced on the switches of the pods that ask for them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from ovnloom.plugins.service import balancing, outside, permitted, rows, trace
from ovnloom.plugins.service.facts import client_address_warnings, facts, unmet
from ovnloom.plugins.service.fields import FIELDS
from ovnloom.plugins.service.memory import NODES_BY_MEMORY
from ovnloom.plugins.service.model import ENDPOINT_SLICES, RULE_VIP, SERVICES, SWITCH_LB_RULES, Service, SwitchLbRule
from ovnloom.plugins.service.secondary import served_targets
from ovnloom.plugins.service.settings import ServiceConfig
from ovnloom.plugins.service.topology import clients
from ovnloom.plugins.service.validate import problems, too_large
from ovnloom.plugins.service.vips import VIPS, Vip, attached, unanswered
from ovnloom.plugins.service.vpcs import has_any_in, vpc_of_service
from ovnloom.sdk import (
    IPS,
    NAMESPACES,
    SUBNETS,
    VPCS,
    AddressRequest,
    Arrival,
    Cluster,
    Contribution,
    Hop,
    Kind,
    Level,
    Namespace,
    NotYet,
    Object,
    Plugin,
    Problem,
    SpecDefault,
    Subnet,
    View,
    Warn,
    address_record,
    condition,
    hookimpl,
    ip_object,
    key_of,
    net,
    recorded_ip_object,
    with_restored_addresses,
)
from ovnloom.sdk.forwarded import SUBNETS_BY_BALANCING
from ovnloom.sdk.names import DEFAULT_PROVIDER, LOGICAL_ROUTER, LOGICAL_SWITCH
from ovnloom.sdk.services import unchecked_endpoints
from ovnloom.sdk.tenants import NOT_ALLOWED

INTO_CUSTOM_VPC = "for external clients, use a LoadBalancer of the class ovnloom.io/ovn, or an OvnDnatRule"


class ServicePlugin(Plugin):
    name, requires, if_unsupported = "service", ("vpc", "subnet"), FIELDS
    supported_fields = ("Vip.spec.attachSubnets", "Subnet.spec.enableExternalLBAddress", "Subnet.spec.enableLb")
    cluster_object, config_class = True, ServiceConfig

    @property
    def _hairpin_from_vip(self) -> bool:
        """Code for 0.2.0 may construct the plugin with plain ``Settings``."""
        return isinstance(self.config, ServiceConfig) and self.config.hairpin_from_vip

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        announced = {"announced addresses": lambda subnet: ["true"] if subnet.spec.vlan and subnet.spec.enable_external_lb_address else []}
        subnets = replace(SUBNETS, indexes={**SUBNETS_BY_BALANCING.indexes, **announced})
        return [subnets, IPS, SERVICES, ENDPOINT_SLICES, SWITCH_LB_RULES, VIPS, NAMESPACES, NODES_BY_MEMORY, VPCS]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, SwitchLbRule):
            yield from problems(obj)
        if isinstance(obj, Service):
            yield from too_large(obj)
            if RULE_VIP in obj.metadata.annotations and not _belongs_to_rule(obj, view):
                yield Warn(f"annotation {RULE_VIP}: gives the Service no address; for one of your own choice make a SwitchLBRule")
        asked = obj.metadata.annotations.get(LOGICAL_ROUTER) if isinstance(obj, Service | SwitchLbRule) else None
        if asked and not view.select(SUBNETS, "vpc", asked):
            message = f"no Subnet is in a Vpc {asked[:60]!r}; name the Vpc of the pods that use this Service"
            yield NotYet(f"annotation {LOGICAL_ROUTER}: {message}")
        switch = obj.metadata.annotations.get(LOGICAL_SWITCH) if isinstance(obj, SwitchLbRule) else None
        if switch and not view.get(SUBNETS, switch):
            message = f"there is no Subnet {switch[:60]!r}; name the Subnet of the backend Pods, or leave it out"
            yield NotYet(f"annotation {LOGICAL_SWITCH}: {message}")

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        if not isinstance(obj, SwitchLbRule):
            return None
        return tuple(self._check_request(obj, subnet, view) for subnet in self._checked(obj, view))

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case Cluster():
                if view.select(SERVICES, "local node ports", "true"):
                    yield from map(rows.own_addresses, clients(view))
            case Subnet():
                yield from self._subnet(obj, view)
            case SwitchLbRule():
                yield from self._rule(obj, view)
            case Service() if obj.is_balanced:
                yield from self._service(obj, view)
            case Vip():
                yield from attached(obj, view, partial(self._has_load_balancers, view=view))
            case Namespace():
                for message in permitted.errors(obj):
                    view.warn(message)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, SwitchLbRule):
            return None
        invalid = any(view.errors_of(key_of(SWITCH_LB_RULES, obj)))
        silent = [] if invalid else list(unmet(obj, view, self.cluster.router))
        others_answer = len(silent) < len(set(obj.spec.endpoints)) and all(isinstance(message, NotYet) for message in silent)
        reason = SWITCH_LB_RULES.ready_reason if others_answer else "EndpointsNotReachable"
        return {
            "ports": ",".join(f"{p.port}/{p.protocol}" for p in obj.spec.ports),
            "service": "/".join(obj.service),
            "conditions": [condition("Ready", others_answer, reason, "; ".join(silent))] if silent else [],
        }

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        return unmet(obj, view, self.cluster.router) if isinstance(obj, SwitchLbRule) else ()

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        return facts(obj, view, self.cluster) if isinstance(obj, Service) else ()

    @hookimpl
    def trace(self, packet: Arrival, view: View) -> Iterable[Hop]:
        return trace.hop(packet, view, self.cluster)

    def _service(self, service: Service, view: View) -> Iterator[Contribution]:
        targets = served_targets(service, view, self.cluster)
        if targets is None:
            return
        vpc = vpc_of_service(service, targets, view, self.cluster)
        yield rows.vpc_annotation(service, vpc)
        yield from rows.subnet_annotations(service, view.select(SUBNETS, "announced addresses", "true"))
        for message in permitted.refusals(service, view, self.cluster):
            view.warn(message, NOT_ALLOWED)
        allowed = partial(permitted.external, view=view, cluster=self.cluster)
        in_default_vpc = vpc == self.cluster.router and not self.cluster.non_primary_cni  # whose Pods reach their nodes
        for balancer in balancing.service_balancers(service, targets, vpc, view, allowed, by_nodes=in_default_vpc):
            yield from rows.balancer_rows(balancer, vpc, view, hairpin_from_vip=self._hairpin_from_vip)
        if lease := balancing.external_lease(service, view):
            yield from outside.contributions(service, lease, targets, vpc, view, self.cluster.node_switch)
            return
        if self.cluster.non_primary_cni:  # nodes forward to eth0
            return
        for message in client_address_warnings(service, targets if in_default_vpc else (), view):
            view.warn(message, "ServedInPart")
        is_forwarded = service.spec.type == "NodePort" or service.ingress_addresses
        if is_forwarded and not in_default_vpc and (not targets or has_any_in(vpc, targets, view)):
            view.warn(f"spec.type: nodes forward no connections into Vpc {vpc}; {INTO_CUSTOM_VPC}", "ServedInPart")

    def _subnet(self, subnet: Subnet, view: View) -> Iterator[Contribution]:
        name, spec = subnet.metadata.name, subnet.spec
        if subnet.metadata.deletion_timestamp and not view.addresses_in_use(name):
            return
        if spec.enable_lb is None and balancing.has_balancers(subnet, self.cluster.node_switch):
            yield SpecDefault(key_of(SUBNETS, subnet), "enableLb", True)
        if self._has_load_balancers(subnet, view):
            yield from rows.on_switch(subnet, spec.vpc or self.cluster.router, view)
            if reason := self._why_no_dns(subnet, view):
                view.warn(reason, "NoClusterDNS")
        if spec.vlan and spec.enable_external_lb_address:
            yield from rows.announced_pools(subnet, view.select(SERVICES, "with ingress", "true"))

    def _why_no_dns(self, subnet: Subnet, view: View) -> str:
        """Kubelets usually name only the first address of the cluster's DNS."""
        families = {block.version for block in subnet.blocks}
        is_for_pods = subnet.on_router and subnet.spec.provider in ("", DEFAULT_PROVIDER)
        dns = view.get(SERVICES, "kube-dns", "kube-system") if is_for_pods and len(families) == 1 else None
        server = next(filter(net.is_address, dns.spec.cluster_ips), "") if dns else ""
        if not server or net.address(server).version in families:
            return ""
        return f"spec.cidrBlock: its Pods cannot reach the DNS server {server}; add a CIDR of that family, or set their dnsConfig"

    def _has_load_balancers(self, subnet: Subnet, view: View) -> bool:
        """Whether Services are balanced on its switch, if it has one yet."""
        return balancing.has_balancers(subnet, self.cluster.node_switch) and view.applied_subnet(subnet.metadata.name) is not None

    def _rule(self, rule: SwitchLbRule, view: View) -> Iterator[Contribution]:
        name, vips = rule.metadata.name, len(rule.ports) * len(rule.addresses)
        found = balancing.within_limit(balancing.rule_targets(rule, view), vips, view)
        if self.cluster.non_primary_cni and not rule.spec.endpoints:  # no switch leads to the addresses of the other CNI plugin
            found = [target for target in found if target.lease]
        vpc = balancing.vpc_of(rule.metadata.annotations, found, view, self.cluster.router)
        leases = {s: lease for s in self._checked(rule, view) if (lease := view.lease(balancing.check_port(name, s)))}
        for message in unanswered(rule, vpc, view):
            view.warn(Problem(message, Level.WAITING))  # no Event: the Vip is often created with the rule
        if rule.checks_health and (note := unchecked_endpoints(rule.spec.vip, rule.spec.endpoints)):
            view.warn(note, "NoHealthCheck")
        if balancing.has_namespace(rule, view):
            yield rows.rule_service(rule, vpc)
        yield from (ip_object(lease, pod=rule.service[1], namespace=rule.service[0], node="", pod_type="Vip") for lease in leases.values())
        yield from map(address_record, leases.values())
        yield from map(rows.health_check_replies, leases)
        for balancer in rows.rule_balancers(rule, found, vpc, leases):
            yield from rows.balancer_rows(balancer, vpc, view, hairpin_from_vip=self._hairpin_from_vip)

    def _checked(self, rule: SwitchLbRule, view: View) -> Sequence[str]:
        """Subnets with backends whose health is watched: each asks from an address of its own. IPv4 only, as in Kube-OVN."""
        if not rule.checks_health or not any(a.version == 4 for a in rule.addresses):
            return ()
        return sorted({t.lease.subnet for t in balancing.rule_targets(rule, view) if t.lease and t.address.version == 4})

    def _check_request(self, rule: SwitchLbRule, subnet: str, view: View) -> AddressRequest:
        port = balancing.check_port(rule.metadata.name, subnet)
        applied, lease = view.applied_subnet(subnet), view.lease(port)
        if applied and lease and any(map(applied.retiring_block_of, lease.addresses)):  # nobody knows this address, so it moves at once
            return AddressRequest(port, (subnet,))
        if ip := recorded_ip_object(view, port, rule, subnet):
            return AddressRequest(port, (subnet,), ip.addresses, ip.spec.mac_address, recorded=True)
        return with_restored_addresses(AddressRequest(port, (subnet,)), rule, view)


def _belongs_to_rule(service: Service, view: View) -> bool:
    """Kube-OVN gives the Service of a SwitchLBRule no owner."""
    owned = any(owner.kind == SWITCH_LB_RULES.kind for owner in service.metadata.owner_references)
    return owned or view.get(SWITCH_LB_RULES, service.metadata.name.removeprefix("slr-")) is not None
