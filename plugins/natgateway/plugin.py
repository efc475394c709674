"""NAT gateways of Vpcs: Pods between a Vpc and an external Subnet, with their EIPs, rules and rate limits."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from ovnloom.plugins.natgateway import config, eips, explain, gateways, pod_configs, qos, replicas, replies, rows, statuses, workload
from ovnloom.plugins.natgateway.decision import decide
from ovnloom.plugins.natgateway.model import (
    ACTIVE_POD,
    BGP,
    EIP_OF_RULE,
    EIPS,
    GATEWAY_OF_POD,
    GATEWAYS,
    QOS_POLICIES,
    IptablesEIP,
    QoSPolicy,
    VpcNatGateway,
)
from ovnloom.plugins.natgateway.rules import RULES, IptablesSnatRule, NatMapping, Rule, kind_of
from ovnloom.plugins.natgateway.settings import NatGatewayConfig
from ovnloom.sdk import (
    CONDITIONED_NODES,
    CONFIG_MAPS,
    IPS,
    NAMESPACES,
    NETWORK_ATTACHMENT_DEFINITIONS,
    PODS,
    SUBNETS,
    AddressRequest,
    Annotations,
    Arrival,
    ConfigMap,
    Contribution,
    Finalizer,
    Hop,
    Invalid,
    Key,
    Kind,
    Labels,
    Object,
    Plugin,
    Pod,
    Problem,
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
from ovnloom.sdk.names import ANNOTATION, APPLIED_SPEC, LONGEST_LABEL, NO_ATTACHMENT, truncate_with_hash
from ovnloom.sdk.routes import ROUTED_VPCS
from ovnloom.sdk.rules import report
from ovnloom.sdk.uplinks import VLANS
from ovnloom.sdk.workloads import DEPLOYMENTS

CONFIG_MAP_NAMES = (config.SETTINGS_MAP, config.ENABLE_MAP)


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
        read = [NAMESPACES, CONDITIONED_NODES, NETWORK_ATTACHMENT_DEFINITIONS, workload.STATEFUL_SETS, DEPLOYMENTS, VLANS]
        networks = [ROUTED_VPCS, PEERED_VPCS, SUBNETS_BY_BALANCING]
        return [*networks, config_maps, QOS_POLICIES, GATEWAYS, EIPS, *RULES.values(), *read, pods, IPS]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        """Not for gateways and rules: failover must go on while they are invalid, so ``desired_state`` reports their errors."""
        match obj:
            case IptablesEIP() if not obj.metadata.deletion_timestamp:
                yield from eips.problems(obj, view)
            case QoSPolicy() if not obj.metadata.deletion_timestamp:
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
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        if obj.metadata.deletion_timestamp:
            return
        errors: list[str] = []
        if isinstance(obj, VpcNatGateway):
            _, errors, disabled = gateways.resolve(obj, view, self.cluster)
            yield from [gateways.DISABLED] if disabled else gateways.warnings(obj.spec)
        elif isinstance(obj, IptablesEIP):
            errors = [message] if (message := eips.why_not_on_gateway(obj, eips.subnet_of(obj, view), view)) else []
            yield from eips.warnings(obj, view)
            if obj.spec.mac_address and not obj.status.ip:  # Kube-OVN wrote one into each
                yield "spec.macAddress: has no effect; an EIP has the MAC address of the gateway's active Pod"
        elif isinstance(obj, Rule):
            mapping, error = decide(obj, view)
            errors = [error.message] if error else []
            yield from self._without_route(obj, mapping, view) if mapping and not error else ()
        if isinstance(obj, VpcNatGateway | IptablesEIP) and (error := qos.bound_policy(obj, obj.spec.qos_policy, view)[1]):
            errors = [*errors, error.message]
        yield from map(Problem.of, errors)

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
        key = key_of(GATEWAYS, obj)
        for name in (obj.spec.subnet, obj.spec.external_subnet):
            view.get_referenced(SUBNETS, name, obj)  # waits if the cache of Subnets is older than the gateway
        gateway, errors, disabled = gateways.resolve(obj, view, self.cluster)
        for message in errors:
            view.warn(message, GATEWAYS.invalid_reason)
        if disabled:
            view.warn(gateways.DISABLED, "Disabled")
        if gateway is None:
            if errors and APPLIED_SPEC not in obj.metadata.annotations and obj.status.workload.name:
                raise Invalid("; ".join(errors))  # the annotation was lost while no controller ran: core keeps the Pods
            return
        spec, pods = gateway.spec, replicas.replicas_of(gateway, view)
        for message in gateways.warnings(spec):
            view.warn(message, "NoEffect")
        policy = self._policy(obj, spec.qos_policy, view)
        yield _labels(key, {"vpc": spec.vpc, "subnet": spec.subnet, "qos": policy})
        yield keep_valid_spec(key, gateway.applied)
        yield Annotations(key, {ACTIVE_POD: pods[0].name if pods else None})
        if foreign := workload.foreign_kind(gateway, view):
            name = f"{foreign.kind} {spec.namespace}/{gateway.applied.workload_name}"
            view.warn(f"{name} is not ovnloom's and stays as it is; delete it, and ovnloom makes its own", "WorkloadExists")
        else:
            yield workload.workload(gateway, self.config, view)
            if not (errors or spec.lan_ip or spec.replicated):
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
        if message := eips.why_not_on_gateway(eip, lease.subnet, view):
            view.require_fresh(GATEWAYS, eip)
            view.warn(message, EIPS.invalid_reason)
        for message in eips.warnings(eip, view):
            view.warn(message, "NoEffect")
        spec = eip.spec
        fields = {"externalSubnet": (spec.external_subnet, lease.subnet), "v4ip": (spec.v4ip, lease.v4), "v6ip": (spec.v6ip, lease.v6)}
        fields["namespace"] = spec.namespace, eips.namespace_of(eip, view)
        yield from (SpecDefault(key, field, value) for field, (written, value) in fields.items() if value and not written)
        gateway, policy = eips.gateway_for(eip, lease.subnet, view), self._policy(eip, spec.qos_policy, view)
        yield _labels(key, {"subnet": lease.subnet, "vpc-nat-gw-name": gateway, "eip_v4_ip": lease.v4, "qos": policy})

    def _rule(self, rule: Rule, view: View) -> Iterator[Contribution]:
        kind = kind_of(rule)
        view.get_referenced(EIPS, rule.spec.eip, rule)  # waits if the cache of EIPs is older than the rule
        mapping, error = decide(rule, view)
        if error:
            report(view, kind, rule, error)
        if mapping:
            for message in self._without_route(rule, mapping, view):
                view.warn(message, "NoRoute")
            for message in replies.shared_targets(rule, mapping, view):
                view.warn(message, "SharedTarget")
            labels = {"vpc-nat-gw-name": mapping.gateway, "eip_v4_ip": net.first_of_each_family(mapping.external)[0]}
            yield _labels(key_of(kind, rule), {**labels, "vpc_dnat_eport": str(mapping.external_port or "")})
            yield Annotations(key_of(kind, rule), {EIP_OF_RULE: mapping.eip})

    def _without_route(self, rule: Rule, mapping: NatMapping, view: View) -> Iterator[str]:
        """A message for each internal address that the gateway does not reach. The rule is applied all the same: a route may follow."""
        obj = view.get(GATEWAYS, mapping.gateway)
        lan = view.applied_subnet(obj.spec.subnet) if obj else None
        if obj is None or lan is None:
            return
        remote = [internal for internal in mapping.internal if not any(block.overlaps(net.block_of(internal)) for block in lan.blocks)]
        gateway = gateways.resolve(obj, view, self.cluster).gateway if remote else None  # the usual rule reads no other Subnet
        if gateway is None:
            return
        field = "internalCIDR" if isinstance(rule, IptablesSnatRule) else "internalIp"
        for internal in remote:
            if not pod_configs.reaches_in_vpc(gateway, net.block_of(internal), view, self.cluster):
                yield (
                    f"spec.{field}: {internal} is in no Subnet of Vpc {gateway.spec.vpc}, and gateway {gateway.name} has no route to it; "
                    "correct it, or add it to spec.routes of the gateway"
                )

    @staticmethod
    def _policy(user: IptablesEIP | VpcNatGateway, wanted: str, view: View) -> str:
        """The QoSPolicy that is in effect. Warns if it is not the one *wanted*."""
        if wanted:
            view.get_referenced(QOS_POLICIES, wanted, user)
        policy, error = qos.bound_policy(user, wanted, view)
        if error and error.reason != qos.NOT_READY:
            view.warn(Problem.of(error, "QoSPolicyRefused"))
        return policy


def _labels(key: Key, values: Mapping[str, str]) -> Labels:
    """Kube-OVN's labels. One without a value is removed."""
    return Labels(key, {ANNOTATION + name: truncate_with_hash(value, LONGEST_LABEL) or None for name, value in values.items()})
