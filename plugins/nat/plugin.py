"""External addresses (OvnEips), and the NAT rules between them and Pods."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from ovnloom.plugins.nat import eips, explain, leaks, load_balancer, node_gateways, open_connections, pods, policies, rows, statuses
from ovnloom.plugins.nat.decision import Translation, decide, is_switched_off, rules_of
from ovnloom.plugins.nat.limits import forwarded_ports, overriding_fips
from ovnloom.plugins.nat.model import OVN_EIPS, OvnEip
from ovnloom.plugins.nat.placement import BALANCED_SERVICES, GATEWAY_CONFIG, placement_of
from ovnloom.plugins.nat.pods import EIP, SNAT
from ovnloom.plugins.nat.routing import GATEWAYS
from ovnloom.plugins.nat.rules import (
    RULES,
    OvnDnatRule,
    OvnFip,
    OvnSnatRule,
    Rule,
    kind_of,
    last_applied,
)
from ovnloom.plugins.nat.switch_lb_rules import SWITCH_LB_RULES
from ovnloom.plugins.nat.targets import VIPS, used_before_deletion
from ovnloom.sdk import (
    CONFIG_MAPS,
    IPS,
    PODS,
    SUPPORTED,
    AddressRequest,
    Arrival,
    Contribution,
    Finalizer,
    Hop,
    Kind,
    Labels,
    Node,
    Object,
    Plugin,
    Pod,
    View,
    Vpc,
    Warn,
    address_record,
    bgp,
    hookimpl,
    ip_object,
    keep_valid_spec,
    key_of,
    with_recorded_addresses,
)
from ovnloom.sdk.forwarded import NODES_BY_DATAPATH, PEERED_VPCS, SUBNETS_BY_BALANCING, notes
from ovnloom.sdk.names import ANNOTATION
from ovnloom.sdk.routes import ROUTED_VPCS
from ovnloom.sdk.rules import problem_of
from ovnloom.sdk.service_ranges import SERVICE_CIDRS
from ovnloom.sdk.uplinks import VLANS

EIP_V4_IP = ANNOTATION + "eip_v4_ip"  # a label of Kube-OVN, by which scripts select OvnEips and rules


class NatPlugin(Plugin):
    name, requires = "nat", ("vpc", "subnet", "service")
    only_annotated = {PODS: (EIP, SNAT)}
    supported_fields = (f"Pod.{EIP}", f"Pod.{SNAT}")
    if_unsupported = {  # Kube-OVN writes these on the objects; nothing is missing without them
        OVN_EIPS: {ANNOTATION + "vpc_nat": SUPPORTED},
        **{kind: {ANNOTATION + "vpc_eip": SUPPORTED} for kind in RULES},
    }

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        config_maps = replace(
            CONFIG_MAPS, namespace=self.cluster.namespace, render_if=lambda config_map: config_map.metadata.name == GATEWAY_CONFIG
        )
        only_read = [replace(kind, render_if=lambda _: False) for kind in (BALANCED_SERVICES, *GATEWAYS)]
        return [
            ROUTED_VPCS,
            PEERED_VPCS,
            SERVICE_CIDRS,
            SUBNETS_BY_BALANCING,
            OVN_EIPS,
            *RULES,
            config_maps,
            VLANS,
            VIPS,
            SWITCH_LB_RULES,
            NODES_BY_DATAPATH,
            PODS,
            IPS,
            *only_read,
        ]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, OvnEip):
            yield from eips.problems(obj, view, self.cluster)
        elif isinstance(obj, Rule):
            view.get_referenced(OVN_EIPS, obj.eip, obj)  # waits if the cache of OvnEips is older than the rule
            if (error := decide(obj, view, self.cluster).error) and not pods.awaits_eip(obj, view, self.cluster):
                yield problem_of(view, kind_of(obj), obj, error)

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        if not isinstance(obj, OvnEip) or eips.is_router_address(obj, view, self.cluster):
            return None
        field = "spec.v4Ip, spec.v6Ip, spec.macAddress"
        request = AddressRequest(obj.port, (eips.subnet_of(obj, self.cluster),), obj.addresses, obj.spec.mac_address, field)
        return [with_recorded_addresses(request, obj, view)]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case OvnEip():
                yield from self._eip(obj, view)
            case Node():
                yield from node_gateways.contributions(obj, view, self.cluster)
            case Vpc():
                yield from eips.router_eips(obj, view, self.cluster)
                yield from leaks.of_vpc(obj.metadata.name, view, self.cluster)
            case Pod():
                yield from pods.contributions(obj, view, self.cluster)
            case Rule() if not obj.metadata.deletion_timestamp:
                yield from self._rule(obj, view)
                yield from pods.retained_eip(obj, view, self.cluster)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        match obj:
            case OvnEip():
                return statuses.of_eip(obj, view, self.cluster)
            case Rule():
                return statuses.of_rule(obj, view, self.cluster)
        return None

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Rule):
            return open_connections.of_change(obj, view, self.cluster)
        return pods.invalid_annotations(obj) if isinstance(obj, Pod) else ()

    @hookimpl
    def validate_deletion(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, OvnEip) and (in_use := statuses.in_use_message(obj, view)):
            yield Warn(f"OvnEip {obj.metadata.name} {in_use}")
        if isinstance(obj, Rule):
            yield from map(Warn, open_connections.of_deletion(obj, view, self.cluster))

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case Pod():
                return explain.of_pod(obj, view, self.cluster)
            case OvnEip():
                return explain.of_eip(obj, view, self.cluster)
        return ()

    @hookimpl
    def trace(self, packet: Arrival, view: View) -> Iterable[Hop]:
        return node_gateways.hop(packet, view)

    def _eip(self, eip: OvnEip, view: View) -> Iterator[Contribution]:
        if not eip.metadata.deletion_timestamp or any(self._blocks_deletion(rule, eip, view) for rule in rules_of(eip.metadata.name, view)):
            yield Finalizer(key_of(OVN_EIPS, eip))
        lease = eips.lease_of(eip, view, self.cluster)
        yield Labels(key_of(OVN_EIPS, eip), {EIP_V4_IP: (lease.v4 or None) if lease else None})
        if lease is None or eips.is_router_address(eip, view, self.cluster):
            return
        yield ip_object(lease, pod=eip.metadata.name, namespace="", node="", pod_type="OvnEip")
        yield address_record(lease)
        if port := eips.switch_port(eip, lease):
            yield port
        external = bgp.external_subnet_of(lease.subnet, view)
        _, vpc = statuses.usage(eip, view, self.cluster) if external != lease.subnet else ("", "")
        if vpc:
            yield from bgp.announce(key_of(OVN_EIPS, eip), lease.addresses, vpc, external, view)

    def _rule(self, rule: Rule, view: View) -> Iterator[Contribution]:
        translation, error = decide(rule, view, self.cluster)
        key = key_of(kind_of(rule), rule)
        last_valid = rule if (translation and not error) or is_switched_off(rule) else last_applied(rule)
        if last_valid:
            yield keep_valid_spec(key, last_valid.spec)
        yield Labels(key, {EIP_V4_IP: (translation.external.lease.v4 or None) if translation else None})
        if translation:
            yield from self._translating(translation, view)
            yield from policies.contributions(translation, view, self.cluster)
            yield from notes(forwarded_ports(translation, view), view, self.cluster)
            yield from leaks.of_rule(translation, view, self.cluster)

    def _translating(self, translation: Translation, view: View) -> Iterator[Contribution]:
        balancers = load_balancer.balancers_of(translation)
        for balancer in balancers:
            yield from load_balancer.contributions(balancer, translation, view)
        match translation.rule if not balancers else None:
            case OvnFip() as fip:
                port = fip.spec.ip_name if translation.target.lease else ""
                yield from rows.fip_rows(translation, port, placement_of(fip, translation, view, self.cluster).mac, view)
                yield from rows.fip_for_pods(translation, view, self.cluster)
            case OvnSnatRule():
                yield from rows.snat_rows(translation, overriding_fips(translation, view, self.cluster), view)
            case OvnDnatRule() as dnat:
                yield from rows.dnat_rows(dnat, translation, view, self.cluster)

    def _blocks_deletion(self, rule: Rule, eip: OvnEip, view: View) -> bool:
        """Whether *rule* keeps *eip* from being deleted. A rule whose change was refused may still use its previous OvnEip."""
        if rule.eip == eip.metadata.name:
            return used_before_deletion(rule, eip)
        translation = decide(rule, view, self.cluster).translation
        return translation is not None and translation.external.eip.metadata.name == eip.metadata.name
