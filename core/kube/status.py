"""Compares the ``status`` that plugins return with that of the object, and makes a merge patch of the difference.

Conditions get their timestamps here, and only when they change.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from ovnloom.core.base.errors import Level, Problem
from ovnloom.core.kube.resource import Kind, Object

MAX_EXACT = 2**53  # larger whole numbers have neighbours that are the same as floats
IN_PART = "AppliedInPart"  # reason of a condition of an object that is applied without its errors; read again after a restart


def condition(type: str, ok: bool, reason: str, message: str = "") -> dict[str, object]:
    """A condition for ``status``: ``condition("Ready", True, "Applied")``. Core adds the times."""
    return {"type": type, "status": "True" if ok else "False", "reason": reason, "message": str(message)}


def replacing(wanted: Mapping[str, object], current: object) -> dict[str, object]:
    """For a map in ``status``, which is written as a merge patch: *wanted*, with ``None`` for the keys that only *current* has."""
    before = current if isinstance(current, Mapping) else {}
    kept = {key: replacing(value, before.get(key)) if isinstance(value, Mapping) else value for key, value in wanted.items()}
    return dict.fromkeys(before) | kept


def add_ready(wanted: dict[str, Any], kind: Kind[Any], errors: Sequence[str], warnings: Sequence[str], *, in_part: bool) -> None:
    """Completes *wanted* by the condition ``Ready``. A plugin's own one, or its ``Problem`` values, count while there are no *errors*."""
    problems = [one for one in wanted.get("conditions", ()) if isinstance(one, Problem) and one]
    conditions = wanted["conditions"] = [one for one in wanted.get("conditions", ()) if not isinstance(one, Problem)]
    errors, warnings = errors or [problem for problem in problems if problem.level is not Level.WARNING], [*problems, *warnings]
    others = [other for other in conditions if other["type"] != "Ready"]
    if errors:
        ready = condition("Ready", False, Problem.of(errors[0], kind.invalid_reason).reason, "; ".join(errors))
    elif len(others) < len(conditions):
        return
    else:
        ready = condition("Ready", not in_part, IN_PART if in_part else kind.ready_reason or "Applied", "; ".join(warnings))
    wanted["conditions"] = [*others, ready]


def is_ready(wanted: Mapping[str, Any]) -> bool:
    """Whether *wanted* says that the object is ready."""
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in wanted.get("conditions", ()))


def status_json(obj: Object) -> msgspec.Raw | bytes:
    """The ``status`` of *obj* as JSON, or nothing."""
    status = getattr(obj, "status", b"")
    return status if isinstance(status, msgspec.Raw | bytes) else msgspec.json.encode(status)


def held_ready(obj: Object) -> bool:
    """Whether the ``status`` of *obj* says that it is ready."""
    return is_ready(msgspec.json.decode(status_json(obj) or b"{}"))


def was_good(obj: Object) -> bool:
    """Whether *obj* was once applied as its author wrote it, not just in part. Yes, if its kind has no conditions that could say so."""
    status = getattr(obj, "status", None)
    if not isinstance(status, msgspec.Raw) and not hasattr(status, "conditions"):
        return True
    conditions = msgspec.json.decode(status_json(obj)).get("conditions") or ()
    return any(condition.get("type") == "Ready" and condition.get("reason") != IN_PART for condition in conditions)


def current_ready(obj: Object) -> tuple[bool, str] | None:
    """Returns the state and the message of its condition ``Ready``, unless that is missing or about an earlier generation."""
    for one in msgspec.json.decode(status_json(obj) or b"{}").get("conditions") or ():
        if one.get("type") == "Ready" and one.get("observedGeneration", 0) >= obj.metadata.generation:
            return one.get("status") == "True", one.get("message", "")
    return None


def unready(wanted: dict[str, Any], reason: str, message: str) -> None:
    """Makes *wanted* say that the object is not ready. What is applied in part goes on saying so."""
    if wanted.get("ready") is True:
        wanted["ready"] = False
    if "conditions" in wanted:
        wanted["conditions"] = [
            condition("Ready", False, reason, message) if c["type"] == "Ready" and c["reason"] != IN_PART else c
            for c in wanted["conditions"]
        ]


def patch(current: msgspec.Raw | bytes, wanted: Mapping[str, object], *, now: str, generation: int) -> dict[str, dict[str, object]] | None:
    """The merge patch body for ``status`` (*now* in RFC 3339), or ``None`` if nothing would change."""
    held: dict[str, Any] = msgspec.json.decode(current) if current else {}
    changed: dict[str, object] = {}
    for field, value in wanted.items():
        if field == "conditions":
            conditions, differs = _conditions(held.get("conditions") or [], value, now, generation)  # type: ignore[arg-type]
            if differs:
                changed[field] = conditions
        elif not _same(held.get(field), value):
            changed[field] = value
    return {"status": changed} if changed else None


def _same(held: object, wanted: object) -> bool:
    # The API server keeps numbers beyond 64 bits (addresses of a /64) as floats, and writes them with or without an exponent.
    if isinstance(held, int | float) and isinstance(wanted, int) and abs(wanted) > MAX_EXACT:
        return float(held) == float(wanted)
    if held is None:
        return wanted is None or wanted == "" or wanted == []
    return held == wanted


def _conditions(
    held: Sequence[Mapping[str, Any]], wanted: Sequence[Mapping[str, Any]], now: str, generation: int
) -> tuple[list[dict[str, Any]], bool]:
    """Conditions of ours replaced, others' kept (a merge patch replaces the whole list). Those about a ``node`` that *wanted* does not name
    go: it is no longer concerned.
    """
    before = {_about(c): dict(c) for c in held}
    ours = {_about(condition) for condition in wanted}
    result = {about: c for about, c in before.items() if about in ours or not c.get("node")}
    differs = len(result) < len(before)
    for condition in wanted:
        old = before.get(_about(condition), {})
        same = all(old.get(field, "") == condition[field] for field in ("status", "reason", "message"))
        if same and old.get("observedGeneration", 0) >= generation:  # `kubectl wait` ignores a condition for an older generation
            continue
        differs = True
        moved = old.get("status") != condition["status"]
        result[_about(condition)] = {
            **condition,
            "observedGeneration": generation,
            "lastUpdateTime": now,
            "lastTransitionTime": now if moved or not old.get("lastTransitionTime") else old["lastTransitionTime"],
        }
    return list(result.values()), differs


def _about(condition: Mapping[str, Any]) -> tuple[str, str]:
    """What there is one condition for: a type, or a type and a node."""
    return condition.get("type", ""), condition.get("node", "")
