"""Merge patches that prepare a workload for server-side apply, which removes only fields that the same manager has applied before.

Each is made from the object's ``managedFields`` and the manifest, and is empty if there is nothing to do.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import reduce
from typing import Any

MANAGER = "ovnloom"  # the API server takes the same name from the User-Agent of other requests
Json = Mapping[str, Any]


def reverting_edits(entries: Sequence[Json], manifest: Json) -> dict[str, Any]:
    """Replaces the containers or volumes if somebody else has edited them: apply would keep what they added."""
    edited = [_owned(entry, "spec", "template", "spec") for entry in entries if not _is_ours(entry)]
    lists = [name for name in ("containers", "volumes") if any(f"f:{name}" in fields for fields in edited)]
    return {"spec": {"template": {"spec": {name: manifest["spec"]["template"]["spec"].get(name) for name in lists}}}} if lists else {}


def taking_over(entries: Sequence[Json], manifest: Json) -> dict[str, Any]:
    """Records what we have created or patched as applied."""
    ours = [entry for entry in entries if _is_ours(entry)]
    if all((entry["manager"], entry["operation"]) == (MANAGER, "Apply") for entry in ours):
        return {}
    applied = {**ours[0], "manager": MANAGER, "operation": "Apply", "fieldsV1": reduce(_union, map(_owned, ours))}
    return {"metadata": {"managedFields": [applied, *(entry for entry in entries if entry not in ours)]}}


def _is_ours(entry: Json) -> bool:
    """Whoever owns the immutable selector has created the workload in our place, such as a tool that restores backups."""
    return not entry.get("subresource") and (entry["manager"] == MANAGER or "f:selector" in _owned(entry, "spec"))


def _owned(entry: Json, *path: str) -> Json:
    fields: Json = reduce(lambda inner, name: inner.get(f"f:{name}", {}), path, entry.get("fieldsV1", {}))
    return fields


def _union(one: Json, other: Json) -> Json:
    return {key: _union(one.get(key, {}), other.get(key, {})) for key in {**one, **other}}
