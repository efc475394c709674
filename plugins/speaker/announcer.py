"""Watches the objects whose addresses are announced, and keeps ``Routes`` in line with them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import msgspec
import structlog

from ovnloom.plugins.speaker import model
from ovnloom.plugins.speaker.model import EIPS, IPS, NAMESPACES, PODS, SERVICES, SUBNETS, Eip, Ip, Namespace, Pod, Service, Subnet
from ovnloom.plugins.speaker.routes import VIA, Routes
from ovnloom.sdk.bgp import BGP_ROUTES, BgpRoute
from ovnloom.sdk.kubernetes import Cache, Key, Kind, key_of
from ovnloom.sdk.names import TENANTS
from ovnloom.sdk.tenants import STRICT

if TYPE_CHECKING:
    from ovnloom.plugins.speaker.settings import SpeakerConfig

log = structlog.get_logger()

_GATEWAY_POD, _REPLICA = "vpc-nat-gw-", "-0"  # the pod of a NAT gateway is called after it


@dataclass(frozen=True, slots=True)
class SpeakerLocation:
    """Where the speaker is. *namespace* is that of our pods, *gateway* the NAT gateway in whose pod it is, if any.

    *default_subnet* says whether the cluster's users distrust each other.
    """

    node: str
    default_vpc: str = "ovn-cluster"
    namespace: str = "kube-system"
    gateway: str = ""
    default_subnet: str = "ovn-default"


class Announcer:
    """*changed* is called when routes came or went."""

    def __init__(self, config: SpeakerConfig, location: SpeakerLocation, changed: Callable[[], None]) -> None:
        self._config, self._location, self._changed = config, location, changed
        self.routes = Routes(config.max_routes)
        self.subnets: Cache[Subnet] = Cache(SUBNETS, self._subnet_changed)
        self.namespaces: Cache[Namespace] = Cache(NAMESPACES, self._namespace_changed)
        self.ips: Cache[Ip] = Cache(IPS, self._ip_changed)
        self.pods: Cache[Pod] = Cache(PODS, self._pod_changed)
        self.services: Cache[Service] = Cache(SERVICES, self._service_changed)
        self.eips: Cache[Eip] = Cache(EIPS, self._eip_changed)
        self.vpc_routes: Cache[BgpRoute] = Cache(BGP_ROUTES, self._vpc_route_changed)
        self._applied: dict[str, Subnet] = {}  # as they were when they were ready last
        self._strict = False  # whether the cluster's users distrust each other

    @property
    def caches(self) -> list[Cache[Any]]:
        """Those that the configuration needs."""
        caches: list[Cache[Any]] = []
        if not self._config.nat_gw_mode:
            caches += [self.subnets, self.namespaces, self.ips, self.pods, self.vpc_routes]
            caches += [self.services] if self._config.announce_cluster_ip else []
        if self._config.nat_gw_mode or self._config.node_route_eip_mode:
            caches.append(self.eips)
        return caches

    def settle(self) -> None:
        """All objects are known. Where not all routes can be told, those of the older objects are: they were told before a restart, too."""
        if self.routes.left_out(4) or self.routes.left_out(6):
            created = {key: obj.metadata.creation_timestamp or "" for cache in self.caches for key in cache if (obj := cache.by_key(key))}
            self.routes.order(created)

    def _put(self, key: Key, blocks: Any) -> None:
        if self.routes.put(key, blocks):
            self._changed()

    def _subnet(self, name: str) -> Subnet | None:
        return self._applied.get(name) or self.subnets.get("", name)

    def _subnet_changed(self, _kind: Kind[Any], key: Key, _old: Any, new: Any) -> None:
        before = self._applied.get(key.name)
        if new is None:
            self._applied.pop(key.name, None)
        elif new.ready:
            self._applied[key.name] = new
        elif before is not None:  # its fields count again when they are right, its annotation at once
            self._applied[key.name] = msgspec.structs.replace(before, metadata=new.metadata)
        applied = self._applied.get(key.name)
        self._put(key, () if applied is None else model.subnet_blocks(applied, self._location.default_vpc))
        if key.name == self._location.default_subnet and new is not None:
            strict = new.metadata.annotations.get(TENANTS) == STRICT
            if strict != self._strict:
                self._strict = strict
                self._pods_changed(self.pods.all())
                self._services_changed(self.services.all())
                return
        for holder in {ip.holder for ip in self.ips.select("subnet", key.name)}:
            self._pods_changed(self._pods(holder))

    def _namespace_changed(self, _kind: Kind[Any], key: Key, old: Any, new: Any) -> None:
        if (old is not None and old.lets_pods_ask) != (new is not None and new.lets_pods_ask):
            self._pods_changed(self.pods.in_namespace(key.name))
            self._services_changed(self.services.in_namespace(key.name))

    def _ip_changed(self, _kind: Kind[Any], _key: Key, old: Any, new: Any) -> None:
        for holder in {ip.holder for ip in (old, new) if ip is not None}:
            self._pods_changed(self._pods(holder))

    def _pods(self, holder: str) -> Iterable[Pod]:
        """The pods of *holder*. A virtual machine has two while it moves to another node."""
        pod = self.pods.get(*holder.split("/", 1)) if holder else None
        return [*self.pods.select("machine", holder), *([pod] if pod else [])]

    def _pods_changed(self, pods: Iterable[Pod]) -> None:
        for pod in pods:
            self._pod_changed(PODS, key_of(PODS, pod), None, pod)

    def _may_ask(self, namespace: str) -> bool:
        """Whether the authors of what is in *namespace* decide that routers are told of it."""
        holder = self.namespaces.get("", namespace) if self._strict else None
        return not self._strict or (holder is not None and holder.lets_pods_ask)

    def _pod_blocks(self, pod: Pod) -> list[str]:
        may_ask = self._may_ask(pod.metadata.namespace)
        ips, location = self.ips.select("holder", pod.holder), self._location
        blocks = [*model.pod_blocks(pod, ips, location.node, self._subnet, location.default_vpc, pods_may_ask=may_ask)]
        if len(blocks) > model.MOST_OF_POD:
            name = f"{pod.metadata.namespace}/{pod.metadata.name}"
            log.warning("pod.announced_in_part", pod=name, addresses=len(blocks), announced=model.MOST_OF_POD)
        return blocks[: model.MOST_OF_POD]

    def _pod_changed(self, _kind: Kind[Any], key: Key, _old: Any, new: Any) -> None:
        self._put(key, () if new is None else self._pod_blocks(new))
        if self._config.node_route_eip_mode and key.namespace == self._location.namespace and key.name.startswith(_GATEWAY_POD):
            for eip in self.eips.select("gateway", key.name.removeprefix(_GATEWAY_POD).removesuffix(_REPLICA)):
                self._eip_changed(EIPS, key_of(EIPS, eip), None, eip)

    def _services_changed(self, services: Iterable[Service]) -> None:
        for service in services:
            self._service_changed(SERVICES, key_of(SERVICES, service), None, service)

    def _service_changed(self, _kind: Kind[Any], key: Key, _old: Any, new: Any) -> None:
        self._put(key, model.service_blocks(new) if new is not None and self._may_ask(key.namespace) else ())

    def _eip_changed(self, _kind: Kind[Any], key: Key, _old: Any, new: Any) -> None:
        self._put(key, model.eip_blocks(new) if new is not None and self._ours(new) else ())

    def _vpc_route_changed(self, _kind: Kind[Any], key: Key, _old: Any, new: Any) -> None:
        routes = new.routes if new is not None else {}
        self._put(key, [f"{block}{VIA}{next_hop}" for block, next_hop in routes.items()])

    def _ours(self, eip: Eip) -> bool:
        """Whether its traffic has to come here."""
        if self._config.nat_gw_mode:
            return eip.metadata.labels.get(model.GATEWAY_NAME) == self._location.gateway
        pod = self.pods.get(self._location.namespace, f"{_GATEWAY_POD}{eip.spec.nat_gw_dp}{_REPLICA}")
        return pod is not None and pod.spec.node_name == self._location.node and pod.status.phase == "Running"
