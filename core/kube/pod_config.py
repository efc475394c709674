"""PodConfig: what a plugin in the controller tells the node about one pod whose network it runs, such as a router.

Authors of pods can copy any label and annotation, but cannot write this kind, which has no Namespace. It names the uid of its pod and the
node, so an agent watches only those of its own pods.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated

import msgspec

from ovnloom.core.kube.fields import Field
from ovnloom.core.kube.names import (
    DEFAULT_PROVIDER,
)
from ovnloom.core.kube.resource import Fields, Kind, Object
from ovnloom.core.kube.schema import Crd

INTERFACE_NAME = re.compile(r"[a-z0-9](?:[-a-z0-9]{0,13}[a-z0-9])?")  # it becomes part of names of annotations and ports
OWN_NETWORKS = f".ovnloom.{DEFAULT_PROVIDER}"  # after the name of an interface: its provider, if its Subnet has the default one
DIGEST_LENGTH = 12


@dataclass(frozen=True, slots=True)
class InterfaceAddresses:
    """What the controller gave an interface of a pod: *addresses* with their prefix lengths, and the *gateways* of its Subnet."""

    addresses: tuple[str, ...]
    gateways: tuple[str, ...]


class ConfiguredInterface(Fields):
    name: Annotated[str, Field("Its name in the pod.")] = ""
    subnet: Annotated[str, Field("The Subnet that it is in.")] = ""
    provider: Annotated[str, Field("The provider in the names of its annotations and its port.")] = ""
    nic: Annotated[str, Field("The device of the node, for a macvlan.")] = ""
    addresses: Annotated[tuple[str, ...], Field("Fixed addresses; free ones when empty.")] = ()
    addressed: Annotated[bool, Field("false: a macvlan without addresses.")] = True


class PodConfigSpec(Fields):
    namespace: Annotated[str, Field("The Namespace of the pod.")] = ""
    pod_name: Annotated[str, Field("The name of the pod.")] = ""
    pod_uid: Annotated[str, Field("The uid of the pod. Another pod of that name gets nothing.")] = ""
    node_name: Annotated[str, Field("The node whose agent applies it.")] = ""
    plugin: Annotated[str, Field("The plugin that wrote this, and reads it on the node.")] = ""
    forwards: Annotated[bool, Field("The pod's ports have no port security.")] = False
    interfaces: Annotated[tuple[ConfiguredInterface, ...], Field("Secondary interfaces of the pod.")] = ()
    entries: Annotated[dict[str, str], Field("What the plugin tells the node, as JSON by name.")] = {}


class PodConfigStatus(Fields):
    pod_uid: Annotated[str, Field("The pod that the node reports on.")] = ""
    applied: Annotated[dict[str, str], Field("A digest of each entry that is in effect in the pod.")] = {}
    error: Annotated[str, Field("Why the pod is not as the entries say.")] = ""
    refused: Annotated[dict[str, str], Field("Why an entry is not in effect, while the others are.")] = {}
    no_carrier: Annotated[tuple[str, ...], Field("Secondary interfaces of the pod whose link is dead.")] = ()


class PodConfig(Object):
    """What a plugin tells the node about one pod, and what the node has applied. ``pod_config`` makes it."""

    spec: PodConfigSpec = PodConfigSpec()
    status: PodConfigStatus = PodConfigStatus()

    def is_applied(self, name: str, value: object = None) -> bool:
        """Whether the node has put the entry *name* into effect. *value*: and the entry is this one, not an older one."""
        text = self.spec.entries.get(name)
        if text is None or self.status.pod_uid != self.spec.pod_uid or (value is not None and encode_entry(value) != text):
            return False
        return self.status.applied.get(name) == digest(text)

    def why_refused(self, name: str) -> str:
        """Why the node refuses a ``ForEntry`` of the entry *name*; empty if it does not."""
        return self.status.refused.get(name, "") if self.status.pod_uid == self.spec.pod_uid else ""

    @property
    def all_applied(self) -> bool:
        """Whether all entries are in effect in the pod, and nothing is left of earlier ones."""
        reported = self.status.pod_uid == self.spec.pod_uid and not self.status.error
        return reported and self.status.applied == digests(self.spec.entries)

    @property
    def error(self) -> str:
        """What the node says is wrong; empty if nothing is, or it has not reported yet."""
        return self.status.error if self.status.pod_uid == self.spec.pod_uid else ""


POD_CONFIGS = Kind(
    "ovnloom.io",
    "v1",
    "pod-configs",
    "PodConfig",
    PodConfig,
    namespaced=False,
    optional=True,
    render_if=lambda config: False,
    indexes={"no carrier": lambda config: [config.status.pod_uid] if config.status.no_carrier else []},
    crd=Crd(
        columns={"Plugin": ".spec.plugin", "Node": ".spec.nodeName", "Error": ".status.error"},
        verbs=("create", "patch", "delete"),
    ),
)


def status_patch(config: PodConfig, report: PodConfigStatus) -> dict[str, object]:
    """The merge patch that makes *report* the status of *config*; empty if it is. It names only the entries that differ."""
    if config.status == report:
        return {}
    applied, refused = _map_patch(config.status.applied, report.applied), _map_patch(config.status.refused, report.refused)
    patch: dict[str, object] = {"podUid": report.pod_uid, "applied": applied, "error": report.error}
    patch |= {"refused": refused} if refused else {}
    return patch | ({"noCarrier": list(report.no_carrier) or None} if report.no_carrier != config.status.no_carrier else {})


def _map_patch(before: Mapping[str, str], after: Mapping[str, str]) -> dict[str, str | None]:
    return dict.fromkeys(before.keys() - after.keys()) | dict(after.items() - before.items())


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:DIGEST_LENGTH]


def digests(entries: Mapping[str, str]) -> dict[str, str]:
    return {name: digest(text) for name, text in entries.items()}


def encode_entry(value: object) -> str:
    return msgspec.json.encode(value, order="deterministic").decode()
