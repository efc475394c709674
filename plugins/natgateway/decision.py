"""Which mapping a rule gets: the one that it asks for, the one that it has, or none."""

from __future__ import annotations

from typing import NamedTuple

from ovnloom.plugins.natgateway.model import EIPS, family_of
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
from ovnloom.sdk import Invalid, Level, NotYet, View, field_errors, key_of, older_first, shown


class Conflict(Invalid):
    """*holder* has what the rule asks for."""

    def __init__(self, message: str, holder: Rule) -> None:
        super().__init__(NotYet(message), reason="Conflict")
        self.holder = key_of(kind_of(holder), holder)


class Decision(NamedTuple):
    """With an *error*, *mapping* is the previous one, if that can stay."""

    mapping: NatMapping | None
    error: Invalid | None = None


def decide(rule: Rule, view: View) -> Decision:
    if rule.metadata.deletion_timestamp:
        return Decision(None, Invalid("it is being deleted", reason="Deleting", level=Level.WAITING))
    try:
        wanted = _wanted(rule, view)
        _check_claims(rule, wanted, view)
    except Invalid as error:
        return Decision(_previous(rule, view), error)
    return Decision(wanted)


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
    """What was in effect, unless its EIP is gone or another rule has taken its place."""
    if (previous := in_effect(rule)) is None:
        return None
    try:
        previous = _with_eip(rule, previous, view)
        _check_claims(rule, previous, view, leaving=not _wants_to_keep(rule, claims(rule, previous), view))
    except Invalid:
        return None
    return previous


def _check_claims(rule: Rule, mapping: NatMapping, view: View, *, leaving: bool = False) -> None:
    """Raises ``Conflict`` if another rule is in effect with a claim of *mapping*. Of two that both are, the older one stays.

    A rule that asks for something else gives way, so that two rules can swap their ports. *leaving*: *rule* is such a one.
    """
    previous = in_effect(rule)
    held = claims(rule, previous) if previous and previous.shared == mapping.shared and not leaving else []
    for claim in claims(rule, mapping):
        for other in view.select(kind_of(rule), "exclusive claim" if mapping.shared else "claim", claim):
            if other.metadata.name == rule.metadata.name or (claim in held and older_first(rule) < older_first(other)):
                continue
            if not other.metadata.deletion_timestamp and _wants_to_keep(other, [claim], view):
                raise Conflict(_conflict_message(other, claim), other)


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
