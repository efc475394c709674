"""Which mapping a rule gets: the one that it asks for, the one that it has, or none."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.plugins.natgateway import gateways, pod_configs, replies
from ovnloom.plugins.natgateway.model import EIPS, GATEWAYS, family_of
from ovnloom.plugins.natgateway.rules import (
    IptablesDnatRule,
    IptablesSnatRule,
    NatMapping,
    Rule,
    claims,
    in_effect,
    kind_and_name,
    kind_of,
    requested,
)
from ovnloom.sdk import ClusterConfig, Invalid, Level, NotYet, View, Warn, field_errors, key_of, net, shown
from ovnloom.sdk.rules import Conflict, claim_holder, or_last_valid, problem_of


class Decision(NamedTuple):
    """With an *error*, *mapping* is the previous one, if that can stay."""

    mapping: NatMapping | None
    error: Invalid | None = None


def decide(rule: Rule, view: View) -> Decision:
    if rule.metadata.deletion_timestamp:
        return Decision(None, Invalid("it is being deleted", reason="Deleting", level=Level.WAITING))
    return Decision(*or_last_valid(lambda: _claimed(rule, _wanted(rule, view), view), lambda: _previous(rule, view)))


def problems(rule: Rule, view: View, cluster: ClusterConfig) -> Iterator[str]:
    view.get_referenced(EIPS, rule.spec.eip, rule)  # waits if the cache of EIPs is older than the rule
    mapping, error = decide(rule, view)
    if error:
        yield problem_of(view, kind_of(rule), rule, error)
    if mapping:
        yield from (Warn(text, reason="NoRoute") for text in _without_route(rule, mapping, view, cluster))
        yield from (Warn(text, reason="SharedTarget") for text in replies.shared_targets(rule, mapping, view))


def _without_route(rule: Rule, mapping: NatMapping, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A message for each internal address that the gateway does not reach. The rule is applied all the same: a route may follow."""
    obj = view.get(GATEWAYS, mapping.gateway)
    lan = view.applied_subnet(obj.spec.subnet) if obj else None
    if obj is None or lan is None:
        return
    remote = [internal for internal in mapping.internal if not any(block.overlaps(net.block_of(internal)) for block in lan.blocks)]
    gateway = gateways.resolve(obj, view, cluster).gateway if remote else None  # the usual rule reads no other Subnet
    field = "internalCIDR" if isinstance(rule, IptablesSnatRule) else "internalIp"
    for internal in remote:
        if gateway and not pod_configs.reaches_in_vpc(gateway, net.block_of(internal), view, cluster):
            yield (
                f"spec.{field}: {internal} is in no Subnet of Vpc {gateway.spec.vpc}, and gateway {gateway.name} has no route to it; "
                "correct it, or add it to spec.routes of the gateway"
            )


def _wanted(rule: Rule, view: View) -> NatMapping:
    """Raises ``Invalid``."""
    mapping = requested(rule)
    if errors := list(field_errors(kind_of(rule), rule)):
        raise Invalid("; ".join(errors))
    assert mapping is not None
    return _with_eip(rule, mapping, view)


def _with_eip(rule: Rule, mapping: NatMapping, view: View) -> NatMapping:
    """*mapping* with the gateway and the addresses that its EIP has now. Raises ``Invalid``."""
    name, previous = mapping.eip, in_effect(rule)
    eip = view.get(EIPS, name)
    if eip is None:
        raise Invalid(NotYet(f"spec.eip: there is no IptablesEIP {shown(name)}; create it or name another"))
    if eip.metadata.deletion_timestamp and not (previous and previous.eip == name):
        raise Invalid(NotYet(f"spec.eip: IptablesEIP {name} is being deleted; name another"))
    if not eip.addresses or not eip.gateway:
        raise Invalid(f"spec.eip: IptablesEIP {name} is on no gateway yet; see its conditions", reason="EipNotReady", level=Level.WAITING)
    by_family = {family_of(address): address for address in eip.addresses}
    for internal in mapping.internal:
        if family_of(internal) not in by_family:
            field = "internalCIDR" if isinstance(rule, IptablesSnatRule) else "internalIp"
            raise Invalid(f"spec.{field}: IptablesEIP {name} has no IPv{family_of(internal)} address for {internal}; name one that has")
    external = dict.fromkeys(by_family[family_of(internal)] for internal in mapping.internal)
    return mapping._replace(gateway=eip.gateway, external=tuple(external))


def _previous(rule: Rule, view: View) -> NatMapping | None:
    """What was in effect. Raises ``Invalid`` if its EIP is gone or another rule has taken its place."""
    if (previous := in_effect(rule)) is None:
        return None
    previous = _with_eip(rule, previous, view)
    return _claimed(rule, previous, view, leaving=not _wants_to_keep(rule, claims(rule, previous), view))


def _claimed(rule: Rule, mapping: NatMapping, view: View, *, leaving: bool = False) -> NatMapping:
    """Raises ``Conflict`` if another rule is in effect with a claim of *mapping*. *leaving*: *rule* asks for something else by now."""
    previous, kind = in_effect(rule), kind_of(rule)
    held = claims(rule, previous) if previous and previous.shared == mapping.shared and not leaving else []

    def holder(claim: str) -> Rule | None:
        return claim_holder(
            rule,
            view.select(kind, "exclusive claim" if mapping.shared else "claim", claim),
            holds=lambda one: one is not rule or claim in held,
            insists=lambda one: not one.metadata.deletion_timestamp and _wants_to_keep(one, [claim], view),
        )

    for claim in claims(rule, mapping):
        if other := holder(claim):
            raise Conflict(NotYet(_conflict_message(other, claim)), key_of(kind, other))
    return mapping


def _wants_to_keep(rule: Rule, held: list[str], view: View) -> bool:
    """Whether *rule* still asks for one of the claims *held*, or for nothing that is valid."""
    try:
        return not set(held).isdisjoint(claims(rule, _wanted(rule, view)))
    except Invalid:
        return True


def _conflict_message(holder: Rule, claim: str) -> str:
    taken = f"{kind_and_name(holder)} has {claim}"
    if isinstance(holder, IptablesDnatRule):
        return f"spec.externalPort: {taken}; choose another port, or give both rules the type share"
    if isinstance(holder, IptablesSnatRule):
        return f"spec.internalCIDR: {taken}; choose another block, or delete that rule"
    return f"spec.eip: {taken}; name another IptablesEIP"
