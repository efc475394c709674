"""For a plugin whose objects become Deployments, such as gateways. The chart's policy ``kube-ovn-controller-own-workloads`` says which
ones the controller may write.

The structs list the fields that core compares and repairs, so a manifest has to give those for which the API server has another default:
``dnsPolicy``, and what ``unprivileged_pod`` returns. For all other fields put a digest into the template's annotation ``TEMPLATE_HASH``.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from ovnloom.core.desired.values import ManagedObject, MapEntries
from ovnloom.core.kube.names import ANNOTATION, LOGICAL_SWITCH, OWNER_UID
from ovnloom.core.kube.resource import Fields, Key, Kind, Object
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.reading.view import View
from ovnloom.sdk.controller import AddressLease
from ovnloom.sdk.internal.pod_fields import Toleration, pod_field_errors
from ovnloom.sdk.names import COREFILE, COREFILE_DIGEST, FRR_CONFIG, VNI

__all__ = [
    "DAEMON_SETS",
    "DEPLOYMENTS",
    "TEMPLATE_HASH",
    "Deployment",
    "Toleration",
    "Workload",
    "container_security",
    "filter_note",
    "filtered_by",
    "nodes_roll_out",
    "owned",
    "owner_reference",
    "pod_field_errors",
    "rolling_update",
    "same_node",
    "unprivileged_pod",
]

TEMPLATE_HASH = ANNOTATION + "generate-hash"
_NOT_IN_BACKUPS = {"velero.io/exclude-from-backup": "true"}
_FILTER_NOTE = "ovnloom-filtered"


class PodAnnotations(Fields):
    """Only the annotations that ovnloom writes: the one that ``kubectl rollout restart`` adds must stay."""

    template_hash: str = msgspec.field(default="", name=TEMPLATE_HASH)
    subnet: str = msgspec.field(default="", name=LOGICAL_SWITCH)
    corefile: str = msgspec.field(default="", name=COREFILE)
    corefile_digest: str = msgspec.field(default="", name=COREFILE_DIGEST)
    frr_config: str = msgspec.field(default="", name=FRR_CONFIG)
    vni: str = msgspec.field(default="", name=VNI)


class PodMetadata(Fields):
    annotations: PodAnnotations = PodAnnotations()


class NamedEntry(Fields):
    name: str = ""


class Volume(NamedEntry):
    config_map: NamedEntry | None = None


class Port(Fields):
    port: int | str = 0


class Probe(Fields):
    http_get: Port | None = None
    tcp_socket: Port | None = None


class Container(NamedEntry):
    image: str = ""
    args: tuple[str, ...] = ()
    readiness_probe: Probe | None = None


class DnsConfig(Fields):
    nameservers: tuple[str, ...] = ()


class PodSpec(Fields):
    service_account_name: str = ""
    automount_service_account_token: bool = True
    dns_policy: str = ""
    dns_config: DnsConfig = DnsConfig()
    containers: tuple[Container, ...] = ()
    volumes: tuple[Volume, ...] = ()


class PodTemplate(Fields):
    metadata: PodMetadata = PodMetadata()
    spec: PodSpec = PodSpec()


class WorkloadSpec(Fields):
    replicas: int = 1
    template: PodTemplate = PodTemplate()


class Workload(Object):
    """What a Deployment and a StatefulSet have in common."""

    spec: WorkloadSpec = WorkloadSpec()

    def image_of(self, container_name: str) -> str:
        """Empty if its Pods have no such container."""
        return next((container.image for container in self.spec.template.spec.containers if container.name == container_name), "")


class DeploymentCondition(Fields):
    type: str = ""
    status: str = ""
    message: str = ""


class DeploymentStatus(Fields):
    observed_generation: int = 0
    replicas: int = 0
    updated_replicas: int = 0
    ready_replicas: int = 0
    conditions: tuple[DeploymentCondition, ...] = ()


class Deployment(Workload):
    """A Deployment."""

    status: DeploymentStatus = DeploymentStatus()

    @property
    def failure(self) -> str:
        """Kubernetes' message on why its Pods cannot be created or do not become ready; empty if there is none."""
        messages = {(condition.type, condition.status): condition.message for condition in self.status.conditions}
        return messages.get(("ReplicaFailure", "True")) or messages.get(("Progressing", "False"), "")

    @property
    def is_rolling_out(self) -> bool:
        """Whether some of its Pods still have an older template."""
        status = self.status
        return 0 < status.observed_generation < self.metadata.generation or status.updated_replicas < status.replicas


DEPLOYMENTS: Kind[Deployment] = Kind("apps", "v1", "deployments", "Deployment", Deployment, render_if=lambda deployment: False)


class DaemonSetStatus(Fields):
    observed_generation: int = 0
    desired_number_scheduled: int = 0
    updated_number_scheduled: int = 0
    number_unavailable: int = 0


class DaemonSet(Object):
    status: DaemonSetStatus = DaemonSetStatus()


DAEMON_SETS: Kind[DaemonSet] = Kind("apps", "v1", "daemonsets", "DaemonSet", DaemonSet, render_if=lambda daemon_set: False)


def nodes_roll_out(view: View, namespace: str) -> bool:
    """Whether the switch or the agent of a node is yet to be replaced, or is down. Reads the ``DAEMON_SETS`` in ovnloom's *namespace*."""
    return any(
        one.status.observed_generation < one.metadata.generation
        or one.status.updated_number_scheduled < one.status.desired_number_scheduled
        or one.status.number_unavailable > 0
        for name in ("ovs-ovn", "kube-ovn-cni")
        if (one := view.get(DAEMON_SETS, name, namespace))
    )


def owner_reference(kind: Kind[Any], owner: Object) -> dict[str, object]:
    """For ``metadata.ownerReferences`` of what is made for *owner*. The policy judges a workload by its owner's kind."""
    return {"apiVersion": kind.api_version, "kind": kind.kind, "name": owner.metadata.name, "uid": owner.metadata.uid, "controller": True}


def owned(
    kind: Kind[Any],
    namespace: str,
    name: str,
    owner: Mapping[str, object],
    spec: Mapping[str, object],
    labels: Mapping[str, str],
    annotations: Mapping[str, str] | None = None,
) -> ManagedObject:
    """An object that lives as long as *owner*, an ``owner_reference``.

    A workload is written by server-side apply: a field that *spec* leaves out or sets to ``None`` is removed. Backups leave it out,
    because a restore drops its owner, and the controller may not change a workload without one.
    """
    is_workload = "template" in spec
    if is_workload:
        labels = {**labels, **_NOT_IN_BACKUPS}
    metadata: dict[str, object] = {"name": name, "namespace": namespace or None, "labels": labels, "ownerReferences": [owner]}
    metadata["annotations"] = {OWNER_UID: owner["uid"], **(annotations or {})}
    manifest = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata, "spec": spec}
    return ManagedObject(Key(kind.resource, namespace, name), _without_none(manifest), apply=is_workload)


def _without_none(fields: Mapping[str, object]) -> dict[str, object]:
    return {name: _without_none(value) if isinstance(value, Mapping) else value for name, value in fields.items() if value is not None}


def rolling_update(*, surge: bool) -> dict[str, object]:
    """The ``strategy`` that replaces one Pod at a time. With *surge* the new one starts first."""
    return {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": int(surge), "maxUnavailable": int(not surge)}}


def same_node(labels: Mapping[str, str]) -> dict[str, object]:
    """A term of ``podAntiAffinity`` against the nodes of Pods with these *labels*."""
    return {"labelSelector": {"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname"}


def unprivileged_pod(user: int, **security: object) -> dict[str, object]:
    """The fields of a Pod's ``spec`` that make it run as *user*, without a token. *security* are more fields of ``securityContext``."""
    identity = {"runAsNonRoot": user != 0, "runAsUser": user, "runAsGroup": user}
    return {
        "serviceAccountName": "default",
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "securityContext": {**identity, "seccompProfile": {"type": "RuntimeDefault"}, **security},
    }


def container_security(capabilities: Iterable[str] = ()) -> dict[str, object]:
    """The ``securityContext`` of a container that has only these *capabilities*, and cannot write to its image."""
    added = list(capabilities)
    return {
        "allowPrivilegeEscalation": "SYS_ADMIN" in added,  # Kubernetes refuses false with SYS_ADMIN
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"], "add": added},
    }


def filter_note(lease: AddressLease, message: str) -> MapEntries:
    """Return this if your ACLs drop some of what the gateway with *lease* forwards. *message* says which ones, and what to do."""
    return MapEntries(RowKey("Logical_Switch_Port", lease.port), "external_ids", {_FILTER_NOTE: message})


def filtered_by(lease: AddressLease | None, view: View) -> str:
    """The message of the ``filter_note`` for a gateway's Pod; empty if there is none."""
    return view.map_entries(RowKey("Logical_Switch_Port", lease.port), "external_ids").get(_FILTER_NOTE, "") if lease else ""
