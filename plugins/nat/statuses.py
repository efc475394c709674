"""The ``status`` of OvnEips and rules: what is in effect, which may differ from ``spec``."""

from __future__ import annotations

from collections.abc import Mapping

from ovnloom.plugins.nat.decision import Translation, decide, rules_of
from ovnloom.plugins.nat.eips import lease_of, subnet_of
from ovnloom.plugins.nat.limits import limits_of
from ovnloom.plugins.nat.model import OVN_EIPS, OvnEip
from ovnloom.plugins.nat.node_gateways import why_not_ready
from ovnloom.plugins.nat.placement import Placement, placement_of
from ovnloom.plugins.nat.rules import RULES, OvnDnatRule, OvnFip, OvnSnatRule, RouterLBRule, Rule, kind_and_name, kind_of
from ovnloom.sdk import ClusterConfig, Invalid, Problem, View, condition, key_of, older_first

USAGE_BY_KIND = {OvnDnatRule: "dnat", OvnFip: "fip", OvnSnatRule: "snat", RouterLBRule: "lb"}
MAX_NAMES_SHOWN = 3  # rules in a message


def usage(eip: OvnEip, view: View, cluster: ClusterConfig) -> tuple[str, str]:
    """``status.nat`` and ``status.vpc`` of *eip*: the kinds of rules that use it, and their Vpc.

    The Vpc that has the address keeps it; otherwise that of the oldest rule gets it. Usually only one rule of each kind is looked at.
    """
    name = eip.metadata.name

    def vpc_using(rule: Rule) -> str:
        translation = decide(rule, view, cluster).translation
        return translation.vpc if translation and translation.external.eip.metadata.name == name else ""

    def uses_by(vpc: str) -> str:
        return ",".join(sorted(USAGE_BY_KIND[kind.struct] for kind in RULES if vpc in map(vpc_using, view.scan(kind, "eip", name))))

    if eip.status.vpc and (uses := uses_by(eip.status.vpc)):
        return uses, eip.status.vpc
    vpc = next(filter(None, map(vpc_using, sorted(rules_of(name, view), key=older_first))), "")
    return uses_by(vpc) if vpc else "", vpc


def of_eip(eip: OvnEip, view: View, cluster: ClusterConfig) -> Mapping[str, object]:
    lease = lease_of(eip, view, cluster)
    if lease is None:
        message = f"spec.externalSubnet: Subnet {subnet_of(eip, cluster)} has no address for it; check the conditions of the Subnet"
        return {"ready": False, "conditions": [condition("Ready", False, OVN_EIPS.invalid_reason, message)]}
    uses, vpc = usage(eip, view, cluster)
    status = {"v4Ip": lease.v4, "v6Ip": lease.v6, "macAddress": lease.mac, "type": eip.type, "nat": uses, "vpc": vpc}
    if eip.metadata.deletion_timestamp:
        return {**status, "conditions": [condition("Ready", False, "InUse", in_use_message(eip, view))]}
    if message := why_not_ready(eip, lease, view):
        return {**status, "ready": False, "conditions": [condition("Ready", False, "GatewayNotRunning", message)]}
    return {**status, "ready": not any(view.errors_of(key_of(OVN_EIPS, eip)))}


def in_use_message(eip: OvnEip, view: View) -> str:
    """Which rules keep *eip* from being deleted, as the end of a message; empty: none."""
    names = [kind_and_name(rule) for rule in rules_of(eip.metadata.name, view)]
    more = f" and {len(names) - MAX_NAMES_SHOWN} more" if len(names) > MAX_NAMES_SHOWN else ""
    return f"is used by {', '.join(names[:MAX_NAMES_SHOWN])}{more}; it stays until they are deleted" if names else ""


def of_rule(rule: Rule, view: View, cluster: ClusterConfig) -> Mapping[str, object]:
    translation, error = decide(rule, view, cluster)
    kind = kind_of(rule)
    message = _ready_message(translation, error, view, cluster)
    reason = Problem.of(error, kind.invalid_reason).reason if error else kind.ready_reason
    if isinstance(rule, RouterLBRule):
        balancer = translation.rule if translation else None
        return {**_load_balancer_status(balancer), "conditions": [condition("Ready", error is None, reason, message)]}
    ready = error is None and not any(view.errors_of(key_of(kind, rule)))
    status: dict[str, object] = {"vpc": translation.vpc if translation else "", "ready": ready}
    status |= _address_status(rule, translation)
    match translation.rule if translation else rule:
        case OvnFip() as fip:
            placement = placement_of(fip, translation, view, cluster) if translation else Placement()
            status["macAddress"] = placement.mac
            if not error:
                message = ". ".join(filter(None, (message, placement.fallback_reason)))
        case OvnDnatRule() as dnat:
            status |= _port_status(dnat, in_effect=translation is not None)
    return {**status, "conditions": [condition("Ready", error is None, reason, message)]}


def _ready_message(translation: Translation | None, error: Invalid | None, view: View, cluster: ClusterConfig) -> str:
    """Returns the error of a rule and what stays in effect meanwhile, or else its limits."""
    if translation is None:
        return str(error or "")
    if error is None:
        return ". ".join(limits_of(translation, view, cluster))
    preposition = "for" if isinstance(translation.rule, RouterLBRule) else "between"
    addresses = " and ".join(
        f"{external_ip} and {internal_ip}" if internal_ip else external_ip for external_ip, internal_ip in translation.pairs
    )
    return f"{error}. Until then the previous rule stays in effect, {preposition} {addresses}"


def _address_status(rule: Rule, translation: Translation | None) -> dict[str, str]:
    """Returns the fields for the external and the internal address of each family. Those that are not in effect are empty."""
    suffix = "IpCidr" if isinstance(rule, OvnSnatRule) else "Ip"
    status = {"v4Eip": "", f"v4{suffix}": "", "v6Eip": "", f"v6{suffix}": ""}
    if translation is None:
        return status
    for external_ip, internal_ip in translation.pairs:
        family = 6 if ":" in external_ip else 4
        status[f"v{family}Eip"] = external_ip
        status[f"v{family}{suffix}"] = internal_ip
    return status


def _port_status(dnat: OvnDnatRule, *, in_effect: bool) -> Mapping[str, str]:
    spec = dnat.spec
    status = {"ipName": spec.ip_name, "protocol": dnat.protocol, "internalPort": spec.internal_port, "externalPort": spec.external_port}
    return status if in_effect else dict.fromkeys(status, "")


def _load_balancer_status(rule: Rule | None) -> Mapping[str, str]:
    """The ports of a RouterLBRule that is in effect, and the Service that selects its Pods."""
    if not isinstance(rule, RouterLBRule):
        return {"ports": "", "service": ""}
    ports = ",".join(f"{port.port}/{port.protocol}" for port in rule.spec.ports)
    return {"ports": ports, "service": f"{rule.spec.namespace or 'default'}/{rule.switch_rule_name}"}
