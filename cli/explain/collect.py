"""Reads what an explanation needs from the API server and the databases, for a limited time each. It writes nothing."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import msgspec

from ovnloom.cli.explain.cluster_state import ClusterState, Event, LiveDeployment, LiveObject, Server
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Config
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.events import EVENTS
from ovnloom.core.kube.kinds import NODES, PODS
from ovnloom.core.kube.leader import LEASES, Lease
from ovnloom.core.kube.names import CONTROLLER
from ovnloom.core.kube.resource import Key, Kind
from ovnloom.core.ovn.remote import Tls
from ovnloom.sdk.internal.api_services import API_SERVICES
from ovnloom.sdk.internal.ovn.southbound import Southbound, generation_asked_at, northbound_generation, southbound


class _List(msgspec.Struct):
    items: list[LiveObject] | None = None


class _Deployments(msgspec.Struct):
    items: list[LiveDeployment] | None = None


class _Events(msgspec.Struct):
    items: list[Event] | None = None


@dataclass(frozen=True, slots=True)
class Sources:
    """Where to ask: *nb* and *sb* as OVN writes remotes."""

    client: Client
    nb: str
    sb: str
    tls: Tls | None
    config: Config

    async def generation(self) -> int | str:
        """``nb_cfg`` of the northbound database, or why it cannot be read."""
        try:
            return await northbound_generation(self.nb, self.tls)
        except (ConnectionError, ValueError) as error:
            return str(error)

    async def cluster(self, nb_cfg: int | str, ports: Sequence[str]) -> ClusterState:
        """The state of the cluster, with the bindings of *ports*. Raises ``ConfigError`` if the API server refuses."""
        namespace = self.config.cluster.namespace
        lease = await self._get(LEASES.path(namespace, CONTROLLER), Lease)
        return ClusterState(
            now=datetime.now(UTC),
            namespace=namespace,
            ours=await self._list(PODS.path(namespace)),
            lease=lease,
            nodes={node.metadata.name: node for node in await self._list(NODES.path())},
            nb=self.nb,
            sb=self.sb,
            nb_cfg=nb_cfg,
            southbound=await self._southbound(ports),
            asked_at=0 if isinstance(nb_cfg, str) else await self._asked_at(),
        )

    async def servers(self) -> list[Server]:
        """Lists our Deployments with their APIServices. Raises ``ConfigError`` if the API server refuses."""
        body = await self._request(f"/apis/apps/v1/namespaces/{self.config.cluster.namespace}/deployments")
        servers = []
        for deployment in msgspec.json.decode(body, type=_Deployments).items or []:
            if deployment.spec.template.metadata.labels.get("component") != "network":
                continue
            api_name = deployment.metadata.annotations.get("ovnloom.io/api-service", "")
            api = await self._get(API_SERVICES.path(name=api_name), LiveObject) if api_name else None
            servers.append(Server(deployment, api_name, api))
        return servers

    async def _asked_at(self) -> int:
        try:
            return await generation_asked_at(self.nb, self.tls)
        except ConnectionError:
            return 0

    async def live_object(self, kind: Kind[Any], key: Key) -> LiveObject | None:
        """The object as it is now, ``None`` if there is none. Raises ``ConfigError`` if the API server refuses."""
        obj: LiveObject | None = await self._get(kind.path(key.namespace, key.name), LiveObject)
        return obj

    async def events(self, kind: Kind[Any], key: Key) -> list[Event]:
        """Events about the object, oldest first. Raises ``ConfigError`` if the API server refuses."""
        selector = f"involvedObject.kind={kind.kind},involvedObject.name={key.name}"
        body = await self._request(EVENTS.path(key.namespace or "default"), {"fieldSelector": selector})
        events = msgspec.json.decode(body, type=_Events).items or []
        return sorted(events, key=lambda event: event.at or datetime.min.replace(tzinfo=UTC))

    async def _southbound(self, ports: Sequence[str]) -> Southbound | str:
        try:
            return await southbound(self.sb, ports, self.tls)
        except (ConnectionError, ValueError) as error:
            return str(error)

    async def _list(self, path: str) -> list[LiveObject]:
        return msgspec.json.decode(await self._request(path), type=_List).items or []

    async def _get(self, path: str, struct: type[Any]) -> Any:
        try:
            return msgspec.json.decode(await self._request(path), type=struct)
        except _NotFound:
            return None

    async def _request(self, path: str, params: dict[str, str] | None = None) -> bytes:
        try:
            return await self.client.request("GET", path, params=params)
        except ApiError as error:
            if error.not_found:
                raise _NotFound(path) from error
            raise ConfigError([f"cannot read {path}: {error.refusal}"]) from error


class _NotFound(ConfigError):
    def __init__(self, path: str) -> None:
        super().__init__([f"there is no {path}"])
