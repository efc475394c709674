"""QoSPolicies: their validation, who may use one, and the limits that follow from it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import islice

from msgspec.structs import replace

from ovnloom.plugins.natgateway.entries import Limit
from ovnloom.plugins.natgateway.model import (
    EIPS,
    EXTERNAL,
    FOR_EIP,
    FOR_GATEWAY,
    GATEWAYS,
    INTERNAL,
    QOS_POLICIES,
    BandwidthRule,
    IptablesEIP,
    QoSPolicy,
    VpcNatGateway,
)
from ovnloom.sdk import Invalid, Level, NotYet, View, field_errors, net, non_blocking, older_first, shown

_NUMBER = re.compile(r"[0-9]{1,6}(\.[0-9]{1,6})?")
MIN_MBIT, MAX_MBIT, MAX_BURST_MEGABYTES = 0.008, 100_000, 1000


def problems(policy: QoSPolicy, view: View) -> Iterator[str]:
    return field_errors(QOS_POLICIES, policy, _problems(policy, view))


def _problems(policy: QoSPolicy, view: View) -> Iterator[str]:
    spec, names = policy.spec, set[str]()
    for index, rule in enumerate(spec.bandwidth_limit_rules):
        yield from (f"spec.bandwidthLimitRules[{index}].{error}" for error in _rule_errors(rule, spec.binding_type))
        if rule.name in names:
            yield f"spec.bandwidthLimitRules[{index}].name: {shown(rule.name)} is used twice; choose another"
        names.add(rule.name)
    if policy.status.binding_type not in ("", spec.binding_type) and (user := first_user(policy, view)):
        yield NotYet(f"spec.bindingType: cannot change while {user} uses the policy; create another QoSPolicy")
    if policy.status.shared and not spec.shared and len(users := sorted(islice(_users(policy, view), 2))) > 1:
        yield NotYet(f"spec.shared: {' and '.join(users)} use the policy; leave it true, or give each a QoSPolicy of its own")


def _rule_errors(rule: BandwidthRule, binding_type: str) -> Iterator[str]:
    if rule.rate_max and not (_NUMBER.fullmatch(rule.rate_max) and MIN_MBIT <= float(rule.rate_max) <= MAX_MBIT):
        yield f'rateMax: {shown(rule.rate_max)} is not a rate from {MIN_MBIT} to {MAX_MBIT} Mbit/s; write it like "10" or "0.5"'
    if rule.burst_max and not (_NUMBER.fullmatch(rule.burst_max) and float(rule.burst_max) <= MAX_BURST_MEGABYTES):
        yield f'burstMax: {shown(rule.burst_max)} is not a size of at most {MAX_BURST_MEGABYTES} megabytes; write it like "1" or "0.5"'
    if binding_type == FOR_EIP and (rule.match_type or rule.match_value or rule.interface not in ("", EXTERNAL)):
        yield f"matchType: a rule for an EIP limits all its traffic on {EXTERNAL}; leave out matchType, matchValue and interface"
    elif (rule.match_type or rule.match_value) and not (rule.match_type and _match(rule)):
        yield f'matchValue: {shown(rule.match_value)} needs matchType: ip, and the form "src 192.0.2.0/24" or "dst 192.0.2.0/24"'
    elif (rule.interface, rule.direction) == (INTERNAL, "ingress") and rule.match_value.split()[:1] == ["src"]:
        yield f"matchValue: packets from {INTERNAL} are limited after their source is translated; limit their EIP, or match dst"


def _match(rule: BandwidthRule) -> tuple[str, str] | None:
    """``src`` or ``dst``, and the block."""
    try:
        side, block = rule.match_value.split()
        return (side, str(net.block_of(block))) if side in ("src", "dst") else None
    except ValueError:
        return None


def first_user(policy: QoSPolicy, view: View) -> str:
    """Kind and name of an object for which *policy* is in effect; empty if there is none."""
    return next(_users(policy, view), "")


def _users(policy: QoSPolicy, view: View) -> Iterator[str]:
    for kind in (GATEWAYS, EIPS):
        yield from (f"{kind.kind} {user.metadata.name}" for user in view.scan(kind, "qos", policy.metadata.name))


def binding_problems(user: IptablesEIP | VpcNatGateway, view: View) -> Iterator[str]:
    if name := user.spec.qos_policy:
        view.get_referenced(QOS_POLICIES, name, user)
        if error := _why_not(user, name, view):
            yield non_blocking(error, "QoSPolicyRefused")


def bound_policy(user: IptablesEIP | VpcNatGateway, wanted: str, view: View) -> tuple[str, Invalid | None]:
    """The policy that is in effect for *user*, and why that is not the one *wanted*. Then the previous one stays."""
    error = _why_not(user, wanted, view) if wanted else None
    previous = user.status.qos_policy
    return (wanted, None) if error is None else (previous if previous and not _why_not(user, previous, view) else "", error)


def _why_not(user: IptablesEIP | VpcNatGateway, name: str, view: View) -> Invalid | None:
    kind, binding_type = (EIPS, FOR_EIP) if isinstance(user, IptablesEIP) else (GATEWAYS, FOR_GATEWAY)
    policy, bound = view.get(QOS_POLICIES, name), user.status.qos_policy == name
    if policy is None or (policy.metadata.deletion_timestamp and not bound):
        return Invalid(NotYet(f"spec.qosPolicy: there is no QoSPolicy {shown(name)}; create it or name another"), reason="QoSPolicyMissing")
    if not policy.status.binding_type:
        message = f"spec.qosPolicy: QoSPolicy {name} is not in effect yet; see its conditions"
        return Invalid(message, reason="QoSPolicyNotReady", level=Level.WAITING)  # the author of the policy gets the Event
    if policy.status.binding_type != binding_type:
        return Invalid(f"spec.qosPolicy: QoSPolicy {name} is for {policy.status.binding_type}; name one with bindingType: {binding_type}")
    for other in () if policy.status.shared else view.select(kind, "qos", name):
        if other.metadata.name != user.metadata.name and (not bound or older_first(other) < older_first(user)):
            message = f"spec.qosPolicy: {kind.kind} {other.metadata.name} uses QoSPolicy {name}; set shared: true there, or name another"
            return Invalid(NotYet(message), reason="Conflict")
    return None


def limits_of(user: IptablesEIP | VpcNatGateway, policy_name: str, view: View) -> Iterator[Limit]:
    """The limits that a policy gives *user*. What arrives on one interface is limited where it leaves by the other."""
    policy = view.get(QOS_POLICIES, policy_name) if policy_name else None
    for rule in policy.status.bandwidth_limit_rules if policy else ():
        if not rule.rate_max or any(_rule_errors(rule, FOR_GATEWAY)):  # in a status that Kube-OVN wrote
            continue
        on_external, ingress = rule.interface != INTERNAL, rule.direction == "ingress"
        rate, burst = round(float(rule.rate_max) * 1e6), round(float(rule.burst_max or 0) * 2**20)
        limit = Limit(INTERNAL if on_external == ingress else EXTERNAL, rate, burst, rule.priority)
        side, block = _match(rule) or ("", "")
        if isinstance(user, IptablesEIP):
            yield from (replace(limit, external=address) for address in user.addresses)
        elif side == "dst":
            yield replace(limit, external=block) if on_external and ingress else replace(limit, destination=block)
        else:
            yield replace(limit, source=block)


def in_use_message(policy: QoSPolicy, view: View) -> str:
    """What keeps *policy* from being deleted; empty if nothing does."""
    user = first_user(policy, view)
    return f"QoSPolicy {policy.metadata.name} is used by {user}; it stays until nothing names it" if user else ""
