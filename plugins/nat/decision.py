"""Decides which rules are in effect. It is pure, so ``desired_state``, ``status`` and ``explain`` agree.

An invalid rule falls back to its last valid ``spec``, which is kept in an annotation. If two rules conflict, the one that is already in
effect wins, otherwise the older one.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from ovnloom.plugins.nat.rules import RULES, OvnSnatRule, R, RouterLBRule, Rule, kind_and_name, kind_of, last_applied
from ovnloom.plugins.nat.targets import (
    ExternalAddress,
    Target,
    check_connected,
    check_permitted,
    external_address_of,
    target_of,
)
from ovnloom.sdk import ClusterConfig, Invalid, Kind, Level, View, field_errors, key_of, net
from ovnloom.sdk.rules import Conflict, claim_holder, or_last_valid

MAX_CLAIM_CHAIN = 4  # of a chain of rules, each waiting for a claim that the next one gives up


class Translation(NamedTuple):
    """What *rule* does: *pairs* of an external address and an internal address or block. The latter is empty for a RouterLBRule."""

    rule: Rule
    external: ExternalAddress
    target: Target
    pairs: tuple[tuple[str, str], ...]

    @property
    def vpc(self) -> str:
        return self.target.vpc


class Decision(NamedTuple):
    """The translation that is in effect for a rule, and the error that keeps its current ``spec`` from being applied."""

    translation: Translation | None
    error: Invalid | None = None


def decide(rule: R, view: View, cluster: ClusterConfig) -> Decision:
    """Evaluates the ``spec`` of *rule*, or its last valid one if that fails."""
    if is_switched_off(rule):
        return Decision(
            None, Invalid("spec.ovnEip: is empty, so the rule is switched off; name an OvnEip", reason="NoOvnEip", level=Level.WAITING)
        )

    def last_valid() -> Translation | None:
        previous = last_applied(rule)
        return _translate_and_check(previous, view, cluster) if previous and previous != rule else None

    return Decision(*or_last_valid(partial(_translate_and_check, rule, view, cluster), last_valid))


def is_switched_off(rule: Rule) -> bool:
    """A RouterLBRule without an OvnEip is withdrawn on purpose, so its last valid ``spec`` does not stay."""
    return isinstance(rule, RouterLBRule) and not rule.eip


def _translate_and_check(rule: Rule, view: View, cluster: ClusterConfig, waiting: tuple[Rule, ...] = ()) -> Translation:
    """As ``_translate``, but also raises ``Conflict``. *waiting* are the rules that get what they ask for if *rule* does."""
    translation = _translate(rule, view, cluster)
    _check_vpc(translation, view, cluster)

    def insists(claim: str, other: Rule) -> bool:
        return _holds_claim(other, claim, view, cluster, (*waiting, rule)) and _conflicts_with(translation, other, view, cluster)

    for claim in dict.fromkeys([*rule.claims, *_equivalent_claims(translation, view)]):
        rivals = (other for kind in RULES for other in view.select(kind, "claim", claim))
        if other := claim_holder(rule, rivals, holds=partial(_held, claim=claim), insists=partial(insists, claim)):
            raise Conflict(
                f"{claim} is taken by {kind_and_name(other)}; choose another, or delete that rule", key_of(kind_of(other), other)
            )
    return translation


def _translate(rule: Rule, view: View, cluster: ClusterConfig) -> Translation:
    """What *rule* would do if there were no other rules. Raises ``Invalid``."""
    if errors := list(field_errors(kind_of(rule), rule)):
        raise Invalid("; ".join(errors))
    external = external_address_of(rule, view, cluster)
    target = target_of(rule, external.subnet, view, cluster)
    check_permitted(target, external, view, cluster)
    check_connected(target, external, view)
    if isinstance(rule, RouterLBRule):
        return Translation(rule, external, target, tuple((external_ip, "") for external_ip in external.lease.addresses))
    pairs = tuple(
        (external_ip, internal_ip)
        for external_ip in external.lease.addresses
        for internal_ip in target.blocks
        if (":" in external_ip) == (":" in internal_ip)
    )
    if not pairs:
        families = f"{' and '.join(external.lease.addresses)}, but the target has {' and '.join(target.blocks)}"
        raise Invalid(f"spec.ovnEip: OvnEip {rule.eip} has {families}; name an OvnEip of the same address family")
    return Translation(rule, external, target, pairs)


def _equivalent_claims(translation: Translation, view: View) -> Iterator[str]:
    """The other ways in which an OvnSnatRule can name the same sources: by block, by Subnet or by IP object."""
    if not isinstance(translation.rule, OvnSnatRule):
        return
    blocks, subnet = translation.target.blocks, translation.target.subnet
    yield from (f"block {text}" for text in blocks)
    for other in view.overlapping_subnets(translation.vpc, [net.network(text) for text in blocks if "/" in text]):
        if not set(blocks).isdisjoint(map(str, other.blocks)):
            yield f"subnet {other.metadata.name}"
    leases = [view.holder(subnet.metadata.name, text) for text in blocks if "/" not in text] if subnet else []
    yield from (f"ip {lease.port}" for lease in leases if lease)


def _holds_claim(other: Rule, claim: str, view: View, cluster: ClusterConfig, waiting: tuple[Rule, ...]) -> bool:
    """Whether *other* holds *claim*, or is valid and would get it."""
    held_before = _held(other, claim)
    try:
        if claim in other.claims:
            return held_before or bool(_translate(other, view, cluster))
        if other in waiting:  # they swap
            return False
        if len(waiting) < MAX_CLAIM_CHAIN:  # its spec has changed: if that is accepted, the old claim is free
            _translate_and_check(other, view, cluster, waiting)
            return False
    except Invalid:
        pass
    return held_before


def _held(rule: Rule, claim: str) -> bool:
    return (previous := last_applied(rule)) is not None and claim in previous.claims


def _conflicts_with(translation: Translation, other: Rule, view: View, cluster: ClusterConfig) -> bool:
    """Whether the two exclude each other. OvnSnatRules do not if their Vpcs or external Subnets differ, or their result is the same."""
    if not isinstance(translation.rule, OvnSnatRule):
        return True
    for version in (other, last_applied(other)):
        try:
            other_translation = _translate(version, view, cluster) if version else None
        except Invalid:
            continue
        if other_translation and (other_translation.vpc, other_translation.external.subnet_name) == (
            translation.vpc,
            translation.external.subnet_name,
        ):
            external_ip_of = {internal_ip: external_ip for external_ip, internal_ip in translation.pairs}
            return any(external_ip_of.get(internal_ip, external_ip) != external_ip for external_ip, internal_ip in other_translation.pairs)
    return False


def _check_vpc(translation: Translation, view: View, cluster: ClusterConfig) -> None:
    """Only one router may answer for an external address. Raises ``Conflict`` if rules of another Vpc use the OvnEip."""
    eip, rule = translation.external.eip, translation.rule
    if eip.status.vpc in ("", translation.vpc):
        return
    for other in rules_of(eip.metadata.name, view):
        if (type(other), other.metadata.name) == (type(rule), rule.metadata.name):
            continue
        try:
            other_translation = _translate(other, view, cluster)
        except Invalid:
            continue
        if other_translation.vpc == eip.status.vpc:
            conflict = f"OvnEip {eip.metadata.name} is for Vpc {other_translation.vpc}, because of {kind_and_name(other)}"
            raise Conflict(f"spec.ovnEip: {conflict}; name another one for Vpc {translation.vpc}", key_of(kind_of(other), other))


def with_same_target(translation: Translation, kind: Kind[Rule], view: View, cluster: ClusterConfig) -> Iterator[Translation]:
    """The other rules of *kind* in the same Vpc that are in effect and may lead to the same Pods."""
    rule, target = translation.rule, translation.target
    addresses = [text for text in target.blocks if "/" not in text]
    leases = [target.lease or view.holder(target.subnet.metadata.name, text) for text in addresses] if target.subnet else []
    names = dict.fromkeys([*rule.targets, *addresses, *(lease.port for lease in leases if lease)])
    others = {other.metadata.name: other for name in names for other in view.select(kind, "target", name)}
    for other in others.values():
        found = decide(other, view, cluster).translation if other.metadata.uid != rule.metadata.uid else None
        if found and found.vpc == translation.vpc:
            yield found


def rules_of(eip: str, view: View) -> Iterator[Rule]:
    """The rules that name this OvnEip in their current or last valid ``spec``."""
    for kind in RULES:
        yield from view.select(kind, "eip", eip)
