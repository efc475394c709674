"""Custom resources that mean something else to ovnloom than to Kube-OVN."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.cli.migrate.objects import Json
from ovnloom.core.kube.kinds import IPS, VPCS
from ovnloom.core.kube.names import RESERVED_LABEL
from ovnloom.sdk.routes import ONLY_EXTRA

DNAT_RULES, FIPS = "ovn-dnat-rules.kubeovn.io", "ovn-fips.kubeovn.io"
PATCHED = (VPCS.resource, IPS.resource, FIPS)


def patch(resource: str, obj: Json) -> Json:
    """The merge patch with which *obj* keeps its meaning; empty if it needs none."""
    metadata = obj["metadata"]
    if resource == VPCS.resource and obj["spec"].get("extraExternalSubnets") and ONLY_EXTRA not in metadata.get("annotations", ()):
        return {"metadata": {"annotations": {ONLY_EXTRA: "true"}}}
    if resource == IPS.resource and RESERVED_LABEL not in metadata.get("labels", ()):  # 1.12 wrote no label, and reserved no address
        return {"metadata": {"labels": {RESERVED_LABEL: "false"}}}
    if _is_fip_of_pod(resource, obj) and not obj["spec"].get("type"):
        return {"spec": {"type": "distributed"}}
    return {}


def differences(resource: str, obj: Json) -> Iterator[str]:
    if not _is_fip_of_pod(resource, obj):
        return
    if not obj["spec"].get("type"):
        yield "it gets spec.type: distributed, so that its traffic stays on the Pod's node, unless a load balancer leads to that Pod too"
    elif obj["spec"]["type"] == "centralized":
        yield "its traffic moves from the Pod's node to the gateway node, which may reset connections; or set spec.type: distributed"


def _is_fip_of_pod(resource: str, obj: Json) -> bool:
    """Kube-OVN translates these on the Pod's node, whatever their type says."""
    spec = obj["spec"] if resource == FIPS else {}
    return bool(spec.get("ipName")) and spec.get("ipType") != "vip"
