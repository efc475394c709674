"""Audit mode: the ACLs of an audited policy are in OVN, but match only the copy of a packet that the plugin flows evaluates (ADR 21)."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Any, TypeGuard

from msgspec.structs import replace

from ovnloom.plugins.acl.admin import ANPS, BANPS, CNPS, AdminPolicy
from ovnloom.plugins.acl.model import NETWORK_POLICIES, NetworkPolicy
from ovnloom.plugins.acl.size import too_large
from ovnloom.plugins.acl.validate import admin_problems
from ovnloom.sdk import Contribution, Kind, Object, Row, View, shown
from ovnloom.sdk.names import AUDIT, SHOWS_AUDITS
from ovnloom.sdk.pipeline.releases import IN_AUDIT_PASS, OUTSIDE_AUDIT_PASS

AUDITABLE: tuple[Kind[Any], ...] = (NETWORK_POLICIES, ANPS, BANPS, CNPS)
AUDITED = "is audited: it drops nothing and allows nothing; `kubectl ko flows --verdict audited` shows what it would drop"
UNSEEN = "is audited: it drops nothing and allows nothing, and the plugin flows is off, so nothing shows what it would drop; turn flows on"
_INDEX = "mode"
_LOGGING = ("log", "severity", "meter")
_NO_PACKET = "ip4 && ip6"

Render = Callable[[Sequence[Kind[Any]]], Iterable[Contribution]]
"""Takes the kinds of which policies exist."""


def kinds() -> list[Kind[Any]]:
    """Returns the kinds that can be audited, with the index that tells which policies are."""
    return [dataclasses.replace(kind, indexes={**kind.indexes, _INDEX: _modes}) for kind in AUDITABLE]


def is_audited(obj: Object) -> bool:
    return isinstance(obj, NetworkPolicy | AdminPolicy) and obj.metadata.annotations.get(AUDIT) == "true"


def _modes(policy: NetworkPolicy | AdminPolicy) -> list[str]:
    """An invalid policy keeps its last valid state, which may be an enforced one."""
    if not is_audited(policy):
        return ["enforced"]
    is_invalid = any(too_large(policy)) or (isinstance(policy, AdminPolicy) and any(admin_problems(policy)))
    return ["audited", "enforced"] if is_invalid else ["audited"]


def notes(obj: Object, supported_fields: frozenset[str]) -> list[str]:
    """Returns what the author of an audited policy is told. *supported_fields* are those of all enabled plugins."""
    if not is_audited(obj):
        return []
    return [AUDITED if SHOWS_AUDITS in supported_fields else UNSEEN]


def of_policy(policy: NetworkPolicy | AdminPolicy, contributions: Iterable[Contribution], view: View) -> Iterator[Contribution]:
    """Yields the *contributions* of *policy*. If it is audited, its ACLs match no real packet."""
    value = policy.metadata.annotations.get(AUDIT, "false")
    if value not in ("true", "false"):
        view.warn(f'annotation {AUDIT}: {shown(value)} is neither "true" nor "false", so the policy is enforced')
    if value != "true":
        yield from _logging_once(contributions, view)
        return
    for one in contributions:
        yield _only_in_audit_pass(one) if _is_acl(one) and _decides(one) else one


def beside_policies(render: Render, policy_kinds: Sequence[Kind[Any]], view: View) -> Iterator[Contribution]:
    """Yields rows that depend on which of the *policy_kinds* exist. What only audited policies would change counts only in the audit."""
    existing = [kind for kind in policy_kinds if view.exists(kind)]
    enforced = [kind for kind in existing if kind not in AUDITABLE or view.exists_in(kind, _INDEX, "enforced")]
    if enforced == existing:
        yield from _logging_once(render(existing), view)
        return
    real = {_identity(one): one for one in render(enforced) if _is_acl(one)}
    shared: list[Contribution] = []
    for one in render(existing):
        if not _is_acl(one) or _identity(one) in real:
            shared.append(one)
        else:
            yield _only_in_audit_pass(_without_tracking(one))
    unchanged = {_identity(one) for one in shared if _is_acl(one)}
    yield from (_guarded(acl, OUTSIDE_AUDIT_PASS) for identity, acl in real.items() if identity not in unchanged)
    yield from _logging_once(shared, view)


def _logging_once(contributions: Iterable[Contribution], view: View) -> Iterator[Contribution]:
    """While any policy is audited, gives each ACL that logs a silent twin for the audit."""
    for one in contributions:
        if _is_acl(one) and one.columns.get("log") and any(view.exists_in(kind, _INDEX, "audited") for kind in AUDITABLE):
            yield _guarded(one, OUTSIDE_AUDIT_PASS)
            yield _only_in_audit_pass(one)
        else:
            yield one


def _is_acl(contribution: Contribution) -> TypeGuard[Row]:
    return isinstance(contribution, Row) and contribution.table == "ACL"


def _decides(acl: Row) -> bool:
    """Tells the rules of a policy from its ACLs that only label DNS queries or turn on connection tracking."""
    return acl.columns["tier"] != 0 and not str(acl.columns["match"]).endswith(_NO_PACKET)


def _identity(acl: Row) -> Hashable:
    return acl.parent, *(acl.columns[name] for name in ("direction", "tier", "priority", "match", "action"))


def _without_tracking(acl: Row) -> Row:
    """An ``allow-related`` would turn on connection tracking in Subnets that have no audited Pod."""
    return replace(acl, columns={**acl.columns, "action": "allow"}) if acl.columns["action"] == "allow-related" else acl


def _only_in_audit_pass(acl: Row) -> Row:
    silent = {name: value for name, value in acl.columns.items() if name not in _LOGGING}
    return _guarded(replace(acl, columns=silent), IN_AUDIT_PASS)


def _guarded(acl: Row, guard: str) -> Row:
    return replace(acl, columns={**acl.columns, "match": f"{acl.columns['match']} && {guard}"})
