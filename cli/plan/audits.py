"""Audited policies among the manifests of ``plan`` and ``verify``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ovnloom.cli.plan.manifests import Manifest
from ovnloom.sdk.names import AUDIT


def enforced(manifests: Iterable[Manifest]) -> tuple[Manifest, ...]:
    """Returns *manifests*, in which no policy is audited."""
    return tuple(_enforced(manifest) if _is_audited(manifest) else manifest for manifest in manifests)


def notes(manifests: Iterable[Manifest]) -> list[str]:
    if not any(map(_is_audited, manifests)):
        return []
    return [f"policies with the annotation {AUDIT} drop nothing and allow nothing; to see what they do when enforced, add --enforce"]


def _is_audited(manifest: Manifest) -> bool:
    annotations = manifest.body["metadata"].get("annotations")
    return isinstance(annotations, Mapping) and annotations.get(AUDIT) == "true"


def _enforced(manifest: Manifest) -> Manifest:
    metadata = manifest.body["metadata"]
    annotations = {**metadata["annotations"], AUDIT: "false"}
    return Manifest(manifest.where, {**manifest.body, "metadata": {**metadata, "annotations": annotations}})
