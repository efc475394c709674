"""Services, with the fields that most plugins need."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from ovnloom.core.kube.resource import Fields, Kind, Object


class ServicePort(Fields):
    name: str = ""
    protocol: str = "TCP"
    port: int = 0
    target_port: int | str = 0
    node_port: int = 0


class ServiceSpec(Fields):
    type: str = "ClusterIP"
    cluster_ip: str = msgspec.field(default="", name="clusterIP")
    cluster_ips: list[str] = msgspec.field(default_factory=list, name="clusterIPs")
    external_ips: list[str] = msgspec.field(default_factory=list, name="externalIPs")
    ports: list[ServicePort] = msgspec.field(default_factory=list)
    selector: dict[str, str] = msgspec.field(default_factory=dict)


class Ingress(Fields):
    ip: str = ""
    hostname: str = ""


class LoadBalancerStatus(Fields):
    ingress: list[Ingress] = msgspec.field(default_factory=list)


class ServiceStatus(Fields):
    load_balancer: LoadBalancerStatus = msgspec.field(default_factory=LoadBalancerStatus)


class Service(Object):
    """A Service. For further fields, return ``replace(SERVICES, struct=MyService)`` from ``resource_kinds``."""

    spec: ServiceSpec = msgspec.field(default_factory=ServiceSpec)
    status: ServiceStatus = msgspec.field(default_factory=ServiceStatus)


SERVICES: Kind[Service] = Kind("", "v1", "services", "Service", Service)


__all__ = ["SERVICES", "Ingress", "LoadBalancerStatus", "Service", "ServicePort", "ServiceSpec", "ServiceStatus", "unchecked_endpoints"]


def unchecked_endpoints(vip: str, endpoints: Iterable[str]) -> str:
    """A note if a rule with health checks balances over IPv6 among listed *endpoints*; else empty."""
    if ":" in vip and sum(":" in address for address in endpoints) > 1:
        return "spec.endpoints: IPv6 addresses get no health checks, so a dead one keeps its share; use a selector and a readiness probe"
    return ""
