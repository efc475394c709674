"""The ``status`` of each kind: what is in effect, which may differ from ``spec``. An object is ready when the node has applied it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

import msgspec

from ovnloom.plugins.natgateway import eips, qos, workload
from ovnloom.plugins.natgateway.decision import decide
from ovnloom.plugins.natgateway.entries import GATEWAY_ENTRY
from ovnloom.plugins.natgateway.gateways import DISABLED, Gateway, applied_spec, resolve
from ovnloom.plugins.natgateway.model import EIPS, GATEWAYS, QOS_POLICIES, IptablesEIP, QoSPolicy, VpcNatGateway, addresses_in
from ovnloom.plugins.natgateway.pod_configs import eip_entry, rule_entry
from ovnloom.plugins.natgateway.replicas import Replica, replicas_of
from ovnloom.plugins.natgateway.rules import FIP_RULES, SNAT_RULES, IptablesSnatRule, Rule, as_status, kind_of
from ovnloom.sdk import PODS, ClusterConfig, Invalid, Key, Problem, View, Warn, config_of, key_of, net, replacing
from ovnloom.sdk.routes import ROUTED_VPCS, external_subnets, static_routes, untranslated_note
from ovnloom.sdk.uplinks import why_own_node_is_unreachable


def of_gateway(obj: VpcNatGateway, view: View, cluster: ClusterConfig) -> Mapping[str, object]:
    gateway, errors, disabled = resolve(obj, view, cluster)
    problem = _why_spec_is_not_applied(errors, disabled=disabled)
    if gateway is None:
        return _without_pods(obj, problem, view)
    replicas = replicas_of(gateway, view)
    policy, qos_error = qos.bound_policy(obj, gateway.spec.qos_policy, view)
    status = _gateway_fields(gateway, replicas, policy, view)
    if problem:
        problem = Invalid(f"{problem}. Until then the gateway stays as it was")
    note = "; ".join(filter(None, _gateway_notes(gateway, replicas, view)))
    problem = problem or qos_error or _why_not_serving(gateway, replicas, view)
    return status | _readiness(key_of(GATEWAYS, obj), problem, view, note)


def _why_spec_is_not_applied(errors: Sequence[str], *, disabled: bool) -> Invalid | None:
    if disabled:
        return Invalid(DISABLED, reason="Disabled")
    return Invalid("; ".join(errors)) if errors else None


def _without_pods(obj: VpcNatGateway, problem: Invalid | None, view: View) -> Mapping[str, object]:
    """Returns the status of a gateway that has no ``spec`` in effect."""
    if obj.metadata.deletion_timestamp:
        problem = Invalid("it is being deleted", reason="Deleting")
    elif problem is None:
        problem = Invalid("one of its Subnets is not ready; see their conditions", reason="SubnetNotReady")
    return {"lanIp": "", "activePod": "", "qosPolicy": "", "replicas": 0, **_readiness(key_of(GATEWAYS, obj), problem, view)}


def _gateway_fields(gateway: Gateway, replicas: Sequence[Replica], qos_policy: str, view: View) -> dict[str, object]:
    """Returns the status of a gateway without its readiness."""
    spec = gateway.spec
    kind = workload.foreign_kind(gateway, view) or workload.kind_for(gateway)
    nodes = sorted({replica.pod.spec.node_name for replica in replicas})
    addresses: list[str] = []
    for replica in replicas:
        if replica.lease:
            addresses += replica.lease.addresses
    return {
        "lanIp": spec.lan_ip or ",".join(sorted(addresses)),
        "activePod": replicas[0].name if replicas and replicas[0].can_serve else "",
        "replicas": spec.replicas,
        "qosPolicy": qos_policy,
        "externalSubnets": [spec.external_subnet],
        "internalSubnets": list(spec.internal_subnets),
        "internalCIDRs": list(spec.internal_cidrs),
        "selector": list(spec.selector),
        "tolerations": list(msgspec.to_builtins(spec.tolerations)),
        "affinity": replacing(spec.affinity, gateway.obj.status.affinity),
        "workload": {"apiVersion": kind.api_version, "kind": kind.kind, "name": gateway.applied.workload_name, "nodes": nodes},
    }


def _gateway_notes(gateway: Gateway, replicas: Sequence[Replica], view: View) -> Iterator[str]:
    """Yields what a gateway does not do, even if it is ready. A note that does not apply may be empty."""
    serving = sum(replica.can_serve and replica.node_ready for replica in replicas)
    if serving < gateway.spec.replicas:
        yield f"{serving} of {gateway.spec.replicas} replicas can serve"
        yield from (replica.why_cut_off for replica in replicas)
    for node in dict.fromkeys(replica.pod.spec.node_name for replica in replicas[1:] if not replica.node_ready):
        yield f"if node {node} still runs, it may answer for the EIPs too; restore its path to the API server, or turn it off"
    if replicas:
        active = replicas[0]
        yield active.filtered_by
        yield why_own_node_is_unreachable(active.pod, gateway.external, view)
    yield _missing_snat(gateway, view)


def _missing_snat(gateway: Gateway, view: View) -> str:
    """A note if the Vpc sends traffic to a gateway that translates no source."""
    spec, own = gateway.spec, addresses_in(gateway.spec.lan_ip) if gateway.spec.lan_ip else ()
    routed = spec.internal_subnets or spec.internal_cidrs or any(route.next_hop_ip in own for route in static_routes(spec.vpc, view))
    if routed and not any(next(view.scan(kind, "gateway", gateway.name), None) for kind in (SNAT_RULES, FIP_RULES)):
        return "Pods cannot open connections through it yet; create an IptablesEIP and an IptablesSnatRule"
    return ""


def _why_not_serving(gateway: Gateway, replicas: Sequence[Replica], view: View) -> Invalid | None:
    config = config_of(replicas[0].pod, view) if replicas else None
    if config and (error := config.error or config.why_refused(GATEWAY_ENTRY)):
        return Invalid(f"node {config.spec.node_name} cannot configure Pod {replicas[0].name}: {error}", reason="NotApplied")
    if replicas and replicas[0].why_cut_off:
        return Invalid(f"Pod {replicas[0].name} is cut off from the external network: {replicas[0].why_cut_off}", reason="CutOff")
    if not replicas or not replicas[0].can_serve:
        command = f"kubectl -n {gateway.spec.namespace} describe pods -l app={gateway.applied.workload_name}"
        return Invalid(f"none of its Pods runs on a ready node; see {command}", reason="NoPodReady")
    if not replicas[0].node_ready:
        message = f"Pod {replicas[0].name} is on node {replicas[0].pod.spec.node_name}, which is not ready"
        return Invalid(f"{message}; it keeps the EIPs, but may not forward; check the node", reason="NoPodReady")
    if config is None or config.status.pod_uid != config.spec.pod_uid or GATEWAY_ENTRY not in config.status.applied:
        return Invalid(f"node {replicas[0].pod.spec.node_name} has not configured Pod {replicas[0].name} yet", reason="NotApplied")
    if gateway.spec.replicated and gateway.spec.lan_ip and view.lease(gateway.obj.lan_port) is None:
        return Invalid(f"spec.lanIp: {gateway.spec.lan_ip} is not free; choose another, or delete what has it", reason="AddressConflict")
    return None


def of_eip(eip: IptablesEIP, view: View) -> Mapping[str, object]:
    key, lease = key_of(EIPS, eip), eips.lease_of(eip, view)
    status: dict[str, object] = {"nat": ",".join(eips.rules_using(eip, view))}
    if lease is None and eip.metadata.deletion_timestamp:  # others may get the address now, while a foreign finalizer keeps the object
        released = {"ip": "", "v6ip": "", "natGwDp": "", "qosPolicy": ""}
        return status | released | _readiness(key, Invalid("it is being deleted", reason="Deleting"), view)
    if lease is None:  # if its Subnet is invalid after a restart, it stays on its gateway
        problem = Invalid(f"Subnet {eips.subnet_of(eip, view)} has no address for it; see the Subnet's conditions", reason="NoAddress")
        return {**status, "natGwDp": eip.gateway, **_readiness(key, problem, view)}
    policy, qos_error = qos.bound_policy(eip, eip.spec.qos_policy, view)
    gateway = eips.gateway_for(eip, lease.subnet, view, refused=any(view.errors_of(key)))
    status |= {"ip": lease.addresses[0], "v6ip": lease.v6, "natGwDp": gateway, "qosPolicy": policy}
    if eip.metadata.deletion_timestamp:
        return status | _readiness(key, Invalid(eips.in_use_message(eip, view) or "it is being deleted", reason="InUse"), view)
    if misplaced := eips.why_not_on_gateway(eip, lease.subnet, view):
        return status | _readiness(key, Invalid(misplaced), view)
    with_new_status = msgspec.structs.replace(
        eip, status=msgspec.structs.replace(eip.status, ip=lease.addresses[0], v6ip=lease.v6, qos_policy=policy)
    )
    return status | _readiness(key, qos_error or _why_not_applied(gateway, *eip_entry(with_new_status, view), view), view)


def of_rule(rule: Rule, view: View, cluster: ClusterConfig) -> Mapping[str, object]:
    mapping, problem = decide(rule, view)
    if mapping and problem:
        pairs = " and ".join(f"{external} for {internal}" for external, internal in mapping.pairs)
        problem = Invalid(f"{problem}. Until then the previous rule stays in effect, with {pairs}", reason=problem.reason)
    elif mapping:
        problem = _why_not_applied(mapping.gateway, *rule_entry(rule, mapping), view)
    note = "; ".join(_bypasses(rule, mapping.gateway, view, cluster)) if mapping else ""
    return {**as_status(rule, mapping), **_readiness(key_of(kind_of(rule), rule), problem, view, note)}


def _bypasses(rule: Rule, name: str, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """Which traffic of its Vpc that concerns *rule* does not get to the gateway *name*."""
    gateway = view.get(GATEWAYS, name)
    spec = applied_spec(gateway) if gateway else None
    if not spec or spec.internal_subnets or spec.internal_cidrs or not (vpc := view.get(ROUTED_VPCS, spec.vpc)):
        return
    hops = ",".join([*(route.next_hop_ip for route in vpc.spec.static_routes), *(policy.next_hop_ip for policy in vpc.spec.policy_routes)])
    own = addresses_in(spec.lan_ip) if spec.lan_ip else ()
    is_routed = any(net.is_address(hop) and str(net.address(hop)) in own for hop in map(str.strip, hops.split(",")))
    if not isinstance(rule, IptablesSnatRule):
        if not is_routed and spec.vpc != cluster.router:
            yield (
                f"Pods of Vpc {spec.vpc}, the target too, reach this address only with SNAT in Subnet {spec.external_subnet}; "
                f"route them through gateway {name}, or let them use the target's own address"
            )
    elif not is_routed:
        yield (
            f"no route of Vpc {spec.vpc} leads to spec.lanIp of gateway {name}; "
            "add one to the Vpc's spec.staticRoutes, or list the sources in the gateway's spec.internalSubnets"
        )
    else:
        yield from (untranslated_note(other) for other in external_subnets(spec.vpc, view, cluster) if other != spec.external_subnet)


def of_policy(policy: QoSPolicy, view: View) -> Mapping[str, object]:
    spec = policy.spec
    if policy.metadata.deletion_timestamp:
        return {"conditions": [Problem(qos.in_use_message(policy, view) or "it is being deleted", reason="InUse")]}
    if any(view.errors_of(key_of(QOS_POLICIES, policy))):  # its last good rules stay, and core writes the condition
        return {}
    return {
        "bindingType": spec.binding_type,
        "shared": spec.shared,
        "bandwidthLimitRules": list(msgspec.to_builtins(spec.bandwidth_limit_rules)),
    }


def _why_not_applied(gateway_name: str, entry_name: str, entry: object, view: View) -> Invalid | None:
    gateway = view.get(GATEWAYS, gateway_name)
    spec = applied_spec(gateway) if gateway else None
    pod = view.get(PODS, gateway.status.active_pod, spec.namespace) if gateway and spec else None
    if pod is None:
        return Invalid(f"gateway {gateway_name} has no Pod that serves; see its conditions", reason="GatewayNotReady")
    config = config_of(pod, view)
    if config and (why := config.why_refused(entry_name)):
        return Invalid(f"node {config.spec.node_name} cannot apply it in Pod {pod.metadata.name}: {why}", reason="Refused")
    if config is None or not config.is_applied(entry_name, entry):
        return Invalid(f"gateway {gateway_name} has not applied it yet; if that lasts, see its conditions", reason="NotApplied")
    return None


def _readiness(key: Key, problem: Invalid | None, view: View, note: str = "") -> dict[str, object]:
    return {"ready": not problem and not any(view.errors_of(key)), "conditions": [Problem.of(problem or Warn(note))]}
