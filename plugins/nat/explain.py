"""What ``ovnloom explain`` says: the external addresses of a Pod, and which rules are not in effect."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.plugins.nat.decision import Translation, decide, rules_of
from ovnloom.plugins.nat.eips import subnet_of
from ovnloom.plugins.nat.limits import limits_of
from ovnloom.plugins.nat.model import OVN_EIPS, OvnEip
from ovnloom.plugins.nat.rules import RULES, OvnDnatRule, OvnSnatRule, RouterLBRule, kind_and_name
from ovnloom.sdk import AddressLease, ClusterConfig, Pod, View, bgp, key_of, net


def of_pod(pod: Pod, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A message for each rule that applies to *pod*."""
    lease = view.address_of(pod)
    subnet = view.applied_subnet(lease.subnet) if lease else None
    if lease is None or subnet is None:
        return
    vpc = subnet.spec.vpc or cluster.router
    for kind in RULES:
        for rule in view.list(kind):
            translation, error = decide(rule, view, cluster)
            if translation and translation.vpc == vpc and _applies_to(translation, pod, lease):
                yield _describe(translation)
                yield from (f"{kind_and_name(rule)}: {limit}" for limit in limits_of(translation, view, cluster))
            if error and getattr(rule.spec, "ip_name", "") == lease.port:
                yield f"{kind_and_name(rule)} names it, but is not applied: {error}"


def of_eip(eip: OvnEip, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A message for each rule that names *eip*, and one for its route if it is from a routed pool."""
    subnet = view.applied_subnet(subnet_of(eip, cluster))
    if subnet and bgp.is_routed_pool(subnet):
        yield bgp.describe_route(key_of(OVN_EIPS, eip), view) or "BGP announces it once a rule is in effect, and its Vpc has a gateway node"
    for rule in rules_of(eip.metadata.name, view):
        translation, error = decide(rule, view, cluster)
        yield (
            f"is used by {kind_and_name(rule)}: {_describe(translation)}"
            if translation
            else f"{kind_and_name(rule)} is not in effect: {error}"
        )


def _applies_to(translation: Translation, pod: Pod, lease: AddressLease) -> bool:
    rule = translation.rule
    if isinstance(rule, RouterLBRule):
        if rule.spec.endpoints:
            return not set(rule.spec.endpoints).isdisjoint(lease.addresses)
        return (rule.spec.namespace or "default") == pod.metadata.namespace and rule.labels.items() <= pod.metadata.labels.items()
    pod_blocks = [net.block_of(address) for address in lease.addresses]
    return any(net.block_of(internal_ip).overlaps(pod_block) for _, internal_ip in translation.pairs for pod_block in pod_blocks)


def _describe(translation: Translation) -> str:
    rule, external_ip = translation.rule, " and ".join(external_ip for external_ip, _ in translation.pairs)
    match rule:
        case OvnSnatRule():
            subnet = translation.external.subnet.metadata.name
            return f"its outgoing traffic has the source {external_ip} ({kind_and_name(rule)}), if it leaves through Subnet {subnet}"
        case OvnDnatRule(spec=spec):
            port = f"{spec.internal_port}/{rule.protocol}"
            return f"external hosts reach its port {port} at {external_ip}, port {spec.external_port} ({kind_and_name(rule)})"
        case RouterLBRule(spec=spec):
            ports = ", ".join(f"{port.port}/{port.protocol.lower()}" for port in spec.ports)
            return f"external hosts reach it, among other backends, at {external_ip}, port {ports} ({kind_and_name(rule)})"
    return f"external hosts reach it at {external_ip}, the source of its outgoing traffic ({kind_and_name(rule)})"
