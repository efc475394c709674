"""Checks the fields of an object that go into its Pod template as they are, where the API server would refuse the workload."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import msgspec

from ovnloom.core.base.errors import shown
from ovnloom.core.kube.resource import Fields

_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
_ANNOTATION_KEY = re.compile(r"(?:[a-z0-9][-a-z0-9.]{0,252}/)?[a-z0-9](?:[-a-z0-9_.]{0,61}[a-z0-9])?")


class Toleration(Fields, omit_defaults=True):
    """An entry of a Pod's ``spec.tolerations``."""

    key: str = ""
    operator: str = ""
    value: str = ""
    effect: str = ""
    toleration_seconds: int | None = None


class _AntiAffinity(Fields):
    required_during_scheduling_ignored_during_execution: list[dict[str, Any]] | None = None


class _Affinity(Fields):
    """The part that plugins add to."""

    pod_anti_affinity: _AntiAffinity | None = None


def pod_field_errors(
    *, tolerations: Iterable[object] = (), affinity: Mapping[str, object] | None = None, annotations: Iterable[str] = ()
) -> Iterator[str]:
    """What is wrong with the fields of these names in a ``spec``, if they go into a Pod template as they are."""
    try:
        msgspec.convert(affinity or {}, _Affinity)
    except msgspec.ValidationError as error:
        yield f"spec.affinity: {error}; write it as in a Pod"
    for index, written in enumerate(tolerations):
        where = f"spec.tolerations[{index}]"
        try:
            toleration = msgspec.convert(written, Toleration)
        except msgspec.ValidationError as error:
            yield f"{where}: {error}; write it as in a Pod"
            continue
        if toleration.operator not in ("", "Equal", "Exists"):
            yield f"{where}.operator: {shown(toleration.operator)} is unknown; write Equal or Exists"
        elif toleration.operator == "Exists" and toleration.value:
            yield f"{where}.value: the operator Exists takes none; leave it out"
        elif toleration.operator != "Exists" and not toleration.key:
            yield f"{where}.key: is missing; give it, or tolerate all taints with the operator Exists"
        if toleration.effect not in ("", *_EFFECTS):
            yield f"{where}.effect: {shown(toleration.effect)} is unknown; choose from {', '.join(_EFFECTS)}"
        elif toleration.toleration_seconds is not None and toleration.effect != "NoExecute":
            yield f"{where}.tolerationSeconds: needs the effect NoExecute; set that, or leave it out"
    for key in annotations:
        if not _ANNOTATION_KEY.fullmatch(key.lower()):
            yield f"spec.annotations: {shown(key)} is not the name of an annotation; write it like example.com/team"
        elif key.startswith("container."):  # see the chart's ``workloads-policy.yaml``
            yield f"spec.annotations: {shown(key)} may choose a security profile, which a gateway cannot; take it out"
