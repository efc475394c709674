"""NAT gateways of Vpcs: Pods between a Vpc and an external Subnet, with their EIPs, rules and rate limits."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from ovnloom.plugins.natgateway import (
    config,
    decision,
    eips,
    explain,
    gateways,
    pod_configs,
    qos,
    replicas,
    replies,
    rows,
    statuses,
    workload,
)
from ovnloom.plugins.natgateway.model import (
    ACTIVE_POD,
    EIP_OF_RULE,
    EIPS,
    GATEWAY_OF_POD,
    GATEWAYS,
    QOS_POLICIES,
    IptablesEIP,
    QoSPolicy,
    VpcNatGateway,
)
from ovnloom.plugins.natgateway.rules import RULES, Rule, kind_of
from ovnloom.plugins.natgateway.settings import NatGatewayConfig
from ovnloom.sdk import (
    CONDITIONED_NODES,
    CONFIG_MAPS,
    IPS,
    NAMESPACES,
    NETWORK_ATTACHMENT_DEFINITIONS,
    PODS,
    AddressRequest,
    Annotations,
    Arrival,
    ConfigMap,
    Contribution,
    Finalizer,
    Hop,
    Key,
    Kind,
    Labels,
    Object,
    Plugin,
    Pod,
    SpecDefault,
    View,
    Warn,
    hookimpl,
    ip_object,
    keep_valid_spec,
    key_of,
    net,
)
from ovnloom.sdk.forwarded import PEERED_VPCS, SUBNETS_BY_BALANCING
from ovnloom.sdk.names import ANNOTATION, BGP, LONGEST_LABEL, NO_ATTACHMENT, SUBNET_LABEL, truncate_with_hash
from ovnloom.sdk.routes import ROUTED_VPCS
from ovnloom.sdk.service_ranges import SERVICE_CIDRS
from ovnloom.sdk.uplinks import VLANS
from ovnloom.sdk.workloads import DAEMON_SETS, DEPLOYMENTS

CONFIG_MAP_NAMES = (config.SETTINGS_MAP, config.ENABLE_MAP)
# Kube-OVN's labels, by which scripts select gateways, EIPs and rules
VPC_LABEL = ANNOTATION + "vpc"
QOS_LABEL = ANNOTATION + "qos"
GATEWAY_LABEL = ANNOTATION + "vpc-nat-gw-name"
EIP_LABEL = ANNOTATION + "eip_v4_ip"
PORT_LABEL = ANNOTATION + "vpc_dnat_eport"


class NatGatewayPlugin(Plugin):
    name, config_class, requires = workload.PLUGIN, NatGatewayConfig, ("vpc", "subnet")
    only_annotated = {PODS: (GATEWAY_OF_POD,)}
    supported_fields = (
        *(f"ConfigMap.name {name}" for name in CONFIG_MAP_NAMES),
        *(f"{kind.kind}.{EIP_OF_RULE}" for kind in RULES.values()),
        f"{EIPS.kind}.{BGP}",
    )

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        config_maps = replace(CONFIG_MAPS, namespace=self.cluster.namespace, render_if=lambda one: one.metadata.name in CONFIG_MAP_NAMES)
        pods = replace(PODS, indexes={**PODS.indexes, replicas.INDEX: replicas.gateway_of_pod})
        daemon_sets = replace(DAEMON_SETS, namespace=self.cluster.namespace)
        read = [NAMESPACES, CONDITIONED_NODES, NETWORK_ATTACHMENT_DEFINITIONS, workload.STATEFUL_SETS, DEPLOYMENTS, VLANS]
        networks = [ROUTED_VPCS, PEERED_VPCS, SUBNETS_BY_BALANCING, SERVICE_CIDRS]
        return [*networks, config_maps, QOS_POLICIES, GATEWAYS, EIPS, *RULES.values(), *read, daemon_sets, pods, IPS]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case VpcNatGateway():
                yield from gateways.problems(obj, view, self.cluster)
            case IptablesEIP():
                yield from eips.problems(obj, view)
            case _ if isinstance(obj, Rule):
                yield from decision.problems(obj, view, self.cluster)
            case QoSPolicy():
                yield from qos.problems(obj, view)
            case ConfigMap() if obj.metadata.name in CONFIG_MAP_NAMES:
                yield from config.errors(obj)
                yield from config.warnings(obj)

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        if isinstance(obj, IptablesEIP):
            if not obj.metadata.deletion_timestamp:
                return [eips.request(obj, view)]
            ip = view.get(IPS, obj.port) if eips.rules_using(obj, view) else None  # it keeps the address until its rules are gone
            return [AddressRequest(obj.port, (ip.spec.subnet,), ip.addresses, recorded=True, provider=NO_ATTACHMENT)] if ip else ()
        gateway = gateways.resolve(obj, view, self.cluster).gateway if isinstance(obj, VpcNatGateway) else None
        if gateway is None or not (gateway.spec.replicated and gateway.spec.lan_ip):
            return None
        return [gateways.lan_request(gateway, view)]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case VpcNatGateway():
                yield from self._gateway(obj, view)
            case IptablesEIP():
                yield from self._eip(obj, view)
            case QoSPolicy() if not obj.metadata.deletion_timestamp or qos.first_user(obj, view):
                yield Finalizer(key_of(QOS_POLICIES, obj))
            case _ if isinstance(obj, Rule):
                yield from self._rule(obj, view)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        match obj:
            case VpcNatGateway():
                return statuses.of_gateway(obj, view, self.cluster)
            case IptablesEIP():
                return statuses.of_eip(obj, view)
            case QoSPolicy():
                return statuses.of_policy(obj, view)
        return statuses.of_rule(obj, view, self.cluster) if isinstance(obj, Rule) else None

    @hookimpl
    def validate_deletion(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, IptablesEIP) and (message := eips.in_use_message(obj, view)):
            yield Warn(message)
        if isinstance(obj, QoSPolicy) and (message := qos.in_use_message(obj, view)):
            yield Warn(message)

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case Pod():
                return explain.of_pod(obj, view, self.cluster)
            case VpcNatGateway():
                return explain.of_gateway(obj, view, self.cluster)
            case IptablesEIP():
                return explain.of_eip(obj, view, self.cluster)
        return explain.of_rule(obj, view, self.cluster) if isinstance(obj, Rule) else ()

    @hookimpl
    def trace(self, packet: Arrival, view: View) -> Iterable[Hop]:
        if hop := explain.hop(packet, view, self.cluster, filtered=not self.config.forward_untranslated):
            yield hop

    def _gateway(self, obj: VpcNatGateway, view: View) -> Iterator[Contribution]:
        gateway, errors, _ = gateways.resolve(obj, view, self.cluster)
        if gateway is None:
            return
        key, spec, pods = key_of(GATEWAYS, obj), gateway.spec, replicas.replicas_of(gateway, view)
        policy, _ = qos.bound_policy(obj, spec.qos_policy, view)
        yield _labels(key, {VPC_LABEL: spec.vpc, SUBNET_LABEL: spec.subnet, QOS_LABEL: policy})
        yield keep_valid_spec(key, gateway.applied)
        yield Annotations(key, {ACTIVE_POD: pods[0].name if pods else None})
        replicas.warn_of_failover(obj, pods, view)
        if foreign := workload.foreign_kind(gateway, view):
            name = f"{foreign.kind} {spec.namespace}/{gateway.applied.workload_name}"
            view.warn(f"{name} is not ovnloom's and stays as it is; delete it, and ovnloom makes its own", "WorkloadExists")
        else:
            yield workload.workload(gateway, self.config, view, self.cluster.namespace)
            if not (errors or obj.spec.lan_ip or spec.replicated):
                leases = (replica.lease for replica in pods if replica.lease and replica.lease.port == gateway.applied.single_pod_port)
                yield from (SpecDefault(key, "lanIp", lease.addresses[0]) for lease in leases if lease.subnet == spec.subnet)
        lan_ips: tuple[str, ...] = ()
        if (lease := view.lease(obj.lan_port)) and lease.uid == obj.metadata.uid:
            lan_ips = lease.addresses
            yield ip_object(lease, pod=gateway.name, namespace="", node="", pod_type=GATEWAYS.kind)
        if pods:
            yield from rows.shared_address(pods[0], lan_ips)
            filtered = not foreign and not self.config.forward_untranslated
            common = pod_configs.gateway_entry(gateway, lan_ips, view, self.cluster, filtered=filtered)
            yield from pod_configs.of_replicas(self, gateway, pods, common, view)
        yield from rows.policies(gateway, pods[0] if pods else None, view)
        yield from rows.external_subnet_policies(gateway, pods[0] if pods else None, view)
        yield from replies.past_the_gateway(gateway, view, self.cluster)
        yield from replies.through_the_gateway(gateway, pods, view, self.cluster)
        yield from replies.against_leaks(gateway, view, self.cluster)
        yield from rows.monitor(gateway, pods, view) if spec.replicated else ()

    def _eip(self, eip: IptablesEIP, view: View) -> Iterator[Contribution]:
        key, lease = key_of(EIPS, eip), eips.lease_of(eip, view)
        if eips.rules_using(eip, view) or not eip.metadata.deletion_timestamp:
            yield Finalizer(key)
        if lease is None:
            return
        yield ip_object(lease, pod=eip.metadata.name, namespace="", node="", pod_type=EIPS.kind)
        spec = eip.spec
        fields = {"externalSubnet": (spec.external_subnet, lease.subnet), "v4ip": (spec.v4ip, lease.v4), "v6ip": (spec.v6ip, lease.v6)}
        fields["namespace"] = spec.namespace, eips.namespace_of(eip, view)
        yield from (SpecDefault(key, field, value) for field, (written, value) in fields.items() if value and not written)
        gateway, policy = eips.gateway_for(eip, lease.subnet, view), qos.bound_policy(eip, spec.qos_policy, view)[0]
        yield _labels(key, {SUBNET_LABEL: lease.subnet, GATEWAY_LABEL: gateway, EIP_LABEL: lease.v4, QOS_LABEL: policy})

    def _rule(self, rule: Rule, view: View) -> Iterator[Contribution]:
        """What a rule does is rendered with its gateway, which reads the rule's ``status``."""
        key, mapping = key_of(kind_of(rule), rule), decision.decide(rule, view).mapping
        if mapping:
            labels = {GATEWAY_LABEL: mapping.gateway, EIP_LABEL: net.first_of_each_family(mapping.external)[0]}
            yield _labels(key, {**labels, PORT_LABEL: str(mapping.external_port or "")})
        yield Annotations(key, {EIP_OF_RULE: mapping.eip if mapping else None})


def _labels(key: Key, values: Mapping[str, str]) -> Labels:
    """Kube-OVN's labels. One without a value is removed."""
    return Labels(key, {name: truncate_with_hash(value, LONGEST_LABEL) or None for name, value in values.items()})
