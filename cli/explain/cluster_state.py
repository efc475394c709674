"""What an explanation reads from the API server, beside what the engine reads: times, conditions, Events, our own pods."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

import msgspec

from ovnloom.core.kube.events import clean
from ovnloom.core.kube.kinds import NodeAddress
from ovnloom.core.kube.leader import Lease
from ovnloom.core.kube.names import CHASSIS
from ovnloom.core.kube.resource import Metadata
from ovnloom.sdk.internal.ovn.southbound import Chassis, Southbound

AGENT, SWITCH, CONTROLLER, DATABASES = "kube-ovn-cni", "ovs", "kube-ovn-controller", "ovn-central"  # labels `app` of our pods
LONGEST_TEXT = 4096  # bytes
NORTHD_LABEL = "ovn-northd-leader"


class Told(msgspec.Struct):
    """What programs, and users by them, tell: each text becomes one line without invisible characters, for it is shown in a terminal."""

    def __post_init__(self) -> None:
        for name in self.__struct_fields__:
            if isinstance(text := getattr(self, name), str):
                setattr(self, name, clean(text, LONGEST_TEXT))


class Condition(Told, rename="camel"):
    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""
    last_transition_time: datetime | None = None


class _StateDetail(Told, rename="camel"):
    reason: str = ""
    message: str = ""
    exit_code: int = 0


class _Running(msgspec.Struct):
    pass


class ContainerState(msgspec.Struct, rename="camel"):
    waiting: _StateDetail | None = None
    running: _Running | None = None
    terminated: _StateDetail | None = None


class ContainerStatus(msgspec.Struct, rename="camel"):
    name: str = ""
    ready: bool = False
    state: ContainerState = msgspec.field(default_factory=ContainerState)


class ManagedField(msgspec.Struct, rename="camel"):
    manager: str = ""
    time: datetime | None = None
    subresource: str = ""
    fields: dict[str, Any] = msgspec.field(default_factory=dict, name="fieldsV1")


class LiveMetadata(Metadata, rename="camel"):
    managed_fields: list[ManagedField] = []


class EnvironmentVariable(Told):
    name: str = ""
    value: str = ""


class _Resources(msgspec.Struct):
    requests: dict[str, str] = {}


class ContainerSpec(Told):
    """A container of a Pod's spec."""

    env: list[EnvironmentVariable] = []
    image: str = ""
    resources: _Resources = msgspec.field(default_factory=_Resources)


class LiveSpec(msgspec.Struct, rename="camel"):
    node_name: str = ""
    host_network: bool = False
    containers: list[ContainerSpec] = []


class LiveStatus(msgspec.Struct, rename="camel"):
    phase: str = ""
    conditions: list[Condition] = []
    init_container_statuses: list[ContainerStatus] = []
    container_statuses: list[ContainerStatus] = []
    addresses: list[NodeAddress] = []


class LiveObject(msgspec.Struct):
    """A Pod, a Node, or any other object with the fields that they have in common."""

    metadata: LiveMetadata = msgspec.field(default_factory=LiveMetadata)
    spec: LiveSpec = msgspec.field(default_factory=LiveSpec)
    status: LiveStatus = msgspec.field(default_factory=LiveStatus)

    def condition(self, kind: str) -> Condition:
        """The condition of that type; an empty one if there is none."""
        return next((c for c in self.status.conditions if c.type == kind), Condition(kind))

    def met(self, kind: str) -> bool:
        return self.condition(kind).status == "True"

    @property
    def created(self) -> datetime | None:
        return datetime.fromisoformat(self.metadata.creation_timestamp) if self.metadata.creation_timestamp else None

    def annotated_at(self, key: str) -> datetime | None:
        """When the annotation *key* was last written, to the second (``metadata.managedFields``)."""
        times = [
            field.time
            for field in self.metadata.managed_fields
            if field.time and f"f:{key}" in field.fields.get("f:metadata", {}).get("f:annotations", {})
        ]
        return max(times, default=None)


class _Template(msgspec.Struct):
    metadata: Metadata = msgspec.field(default_factory=Metadata)


class _DeploymentSpec(msgspec.Struct):
    replicas: int = 1
    template: _Template = msgspec.field(default_factory=_Template)


class LiveDeployment(msgspec.Struct):
    metadata: Metadata = msgspec.field(default_factory=Metadata)
    spec: _DeploymentSpec = msgspec.field(default_factory=_DeploymentSpec)
    status: LiveStatus = msgspec.field(default_factory=LiveStatus)

    @property
    def app(self) -> str:
        return self.spec.template.metadata.labels.get("app", "")


class Server(NamedTuple):
    """One of our Deployments. *api_name* is the APIService that it serves, if any; *api* is ``None`` while that does not exist."""

    deployment: LiveDeployment
    api_name: str = ""
    api: LiveObject | None = None


class ObjectReference(Told, rename="camel"):
    kind: str = ""
    name: str = ""
    namespace: str = ""


class Event(Told, rename="camel"):
    involved_object: ObjectReference = msgspec.field(default_factory=ObjectReference)
    type: str = ""
    reason: str = ""
    message: str = ""
    count: int | None = None
    last_timestamp: datetime | None = None
    event_time: datetime | None = None

    @property
    def at(self) -> datetime | None:
        return self.last_timestamp or self.event_time


@dataclass(frozen=True, slots=True)
class ClusterState:
    """What an explanation of any object may need. If a database did not answer, its field has the reason as text."""

    now: datetime
    namespace: str
    ours: Sequence[LiveObject]
    lease: Lease | None
    nodes: dict[str, LiveObject]
    nb: str  # remotes, as OVN writes them
    sb: str
    nb_cfg: int | str  # nb_cfg of the northbound database: the generation that was asked for
    southbound: Southbound | str
    asked_at: int = 0  # of the last generation, in milliseconds since the epoch
    servers: Sequence[Server] = ()  # only `ovnloom status` reads them

    def our_pods(self, app: str, node: str = "") -> list[LiveObject]:
        """Our pods with that label, on *node* if it is given."""
        pods = [pod for pod in self.ours if pod.metadata.labels.get("app") == app]
        return [pod for pod in pods if not node or pod.spec.node_name == node]

    def chassis_of(self, node: str) -> Chassis | None:
        """The chassis that the agent of *node* published, else the one with the host name *node*."""
        if isinstance(self.southbound, str):
            return None
        live = self.nodes.get(node)
        published = live.metadata.annotations.get(CHASSIS) if live else None
        candidates = [c for c in self.southbound.chassis if published == c.name or c.hostname == node]
        return next((c for c in candidates if c.name == published), candidates[0] if candidates else None)


def full_name(pod: LiveObject) -> str:
    return f"{pod.metadata.namespace}/{pod.metadata.name}"


def why_not_ready(pod: LiveObject) -> str:
    """Why *pod* is not ready; empty if it is."""
    if pod.metadata.deletion_timestamp:
        return "is being deleted"
    if pod.met("Ready"):
        return ""
    for container in (*pod.status.init_container_statuses, *pod.status.container_statuses):
        state = container.state.waiting or (None if container.ready else container.state.terminated)
        if state and not (state.reason == "PodInitializing" or (state.reason == "Completed" and not state.exit_code)):
            return f"is not ready: {state.reason}" + (f" ({state.message.strip()[:200]})" if state.message else "")
    return f"is not ready: {pod.condition('Ready').message or pod.status.phase or 'nothing is known of it'}"
