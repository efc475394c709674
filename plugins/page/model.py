"""The objects that the page shows, with the fields that it reads, and what one viewer may see of them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, TypeVar

import msgspec

from ovnloom.sdk import kubernetes, net
from ovnloom.sdk.aggregation import Refused, Rights
from ovnloom.sdk.kubernetes import NAMESPACES, Caches, Fields, Kind, Object, workload_of
from ovnloom.sdk.names import ALLOCATED, IP_ADDRESS
from ovnloom.sdk.services import SERVICES

T = TypeVar("T", bound=Object)


class Condition(Fields):
    type: str = ""
    status: str = ""
    message: str = ""


class ContainerPort(Fields):
    container_port: int = 0
    protocol: str = "TCP"


class Container(Fields):
    ports: tuple[ContainerPort, ...] = ()


class PodSpec(Fields):
    node_name: str = ""
    containers: tuple[Container, ...] = ()


class PodStatus(Fields):
    phase: str = ""
    conditions: tuple[Condition, ...] = ()


class Pod(Object):
    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()

    @property
    def address(self) -> str:
        return self.metadata.annotations.get(IP_ADDRESS, "") if ALLOCATED in self.metadata.annotations else ""

    @property
    def problem(self) -> str:
        if self.metadata.deletion_timestamp:
            return ""
        if self.status.phase == "Pending":
            return "not scheduled" if not self.spec.node_name else "starting" if self.address else "waiting for an address"
        return "not ready" if any(one.type == "Ready" and one.status != "True" for one in self.status.conditions) else ""


class NodeStatus(Fields):
    conditions: tuple[Condition, ...] = ()
    addresses: tuple[dict[str, str], ...] = ()


class Node(Object):
    status: NodeStatus = NodeStatus()


class EndpointConditions(Fields):
    ready: bool | None = None


class Endpoint(Fields):
    conditions: EndpointConditions = EndpointConditions()


class EndpointSlice(Object):
    endpoints: tuple[Endpoint, ...] | None = None


class Resource(Object):
    """An object of which there are few, with all its fields."""

    spec: dict[str, Any] = {}
    status: dict[str, Any] = {}

    def addresses(self, field: str) -> Iterator[net.Range]:
        for text in self.status.get(field) or self.spec.get(field) or ():
            try:
                yield net.span(text)
            except ValueError:
                continue


class PolicySpec(Fields):
    pod_selector: dict[str, Any] = {}


class Policy(Object):
    spec: msgspec.Raw = msgspec.Raw(b"{}")

    def __post_init__(self) -> None:
        self.spec = self.spec.copy()  # or it would keep the whole page of a list


def _custom(plural: str, kind: str, *, namespaced: bool = False) -> Kind[Resource]:
    return Kind("kubeovn.io", "v1", plural, kind, Resource, namespaced=namespaced, optional=True)


def _service_of(piece: EndpointSlice) -> list[str]:
    return [f"{piece.metadata.namespace}/{piece.metadata.labels.get('kubernetes.io/service-name')}"]


PODS = Kind(
    "",
    "v1",
    "pods",
    "Pod",
    Pod,
    indexes={"problem": lambda pod: [pod.metadata.namespace] if pod.problem else []},
    field_selector="spec.hostNetwork=false,status.phase!=Succeeded,status.phase!=Failed",
)
NODES = Kind("", "v1", "nodes", "Node", Node, namespaced=False)
SLICES = Kind("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice", EndpointSlice, indexes={"service": _service_of})
POLICIES = Kind("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy", Policy)
IPS = replace(kubernetes.IPS, indexes={"subnet": lambda ip: [ip.spec.subnet]}, render_if=None)
VPCS, SUBNETS, POOLS = _custom("vpcs", "Vpc"), _custom("subnets", "Subnet"), _custom("ippools", "IPPool")
NETWORK_KINDS = (
    VPCS,
    SUBNETS,
    _custom("vlans", "Vlan"),
    _custom("provider-networks", "ProviderNetwork"),
    _custom("vpc-nat-gateways", "VpcNatGateway"),
    _custom("vpc-egress-gateways", "VpcEgressGateway", namespaced=True),
)
SHOWN: tuple[Kind[Any], ...] = (NAMESPACES, SERVICES, *NETWORK_KINDS, POOLS, NODES, POLICIES, PODS)
KINDS = (*SHOWN, SLICES, IPS)
BY_WORD = {kind.kind.lower(): kind for kind in SHOWN}


class Cluster:
    """Every view reads through this, so it cannot show more than *rights* allow."""

    def __init__(self, caches: Caches, rights: Rights) -> None:
        self._caches, self.rights = caches, rights

    def may_see(self, kind: Kind[Any], namespace: str, name: str) -> bool:
        if kind is NAMESPACES:
            return self.rights.sees(name)
        return self.rights.may_list(kind.resource, namespace) and (not namespace or self.rights.sees(namespace))

    def all(self, kind: Kind[T], namespace: str = "") -> list[T]:
        objects = self._caches[kind].in_namespace(namespace) if namespace else self._caches[kind].all()
        return objects if self.rights.everything else [o for o in objects if self.may_see(kind, o.metadata.namespace, o.metadata.name)]

    def find(self, kind: Kind[T], namespace: str, name: str) -> T | None:
        return self._caches[kind].get(namespace, name) if self.may_see(kind, namespace, name) else None

    def get(self, kind: Kind[T], namespace: str, name: str) -> T:
        if (obj := self.find(kind, namespace, name)) is None:
            raise unknown(f"{kind.kind} {f'{namespace}/{name}'.lstrip('/')}")
        return obj

    def workloads(self, namespace: str) -> dict[str, list[Pod]]:
        by_name: dict[str, list[Pod]] = {}
        for pod in self.all(PODS, namespace) if namespace else ():
            by_name.setdefault(workload_of(pod), []).append(pod)
        return by_name

    def unhealthy_pods(self, namespace: str) -> list[Pod]:
        return self._caches[PODS].select("problem", namespace) if self.rights.sees(namespace) else []

    def has_endpoints(self, service: Object) -> bool:
        slices = self._caches[SLICES].select("service", f"{service.metadata.namespace}/{service.metadata.name}")
        return any(endpoint.conditions.ready is not False for piece in slices for endpoint in piece.endpoints or ())

    def ips(self, subnet: str) -> Iterator[kubernetes.Ip]:
        """Those of Pods that the viewer sees, and with the right for IP objects those outside of Namespaces."""
        ips = self._caches[IPS].scan("subnet", subnet)
        return (ip for ip in ips if (self.rights.sees(ip.spec.namespace) if ip.spec.namespace else self.rights.may_list(IPS.resource)))

    def hidden_names(self) -> set[str]:
        """Of Namespaces, and of the networks that are often named after them."""
        kinds = (NAMESPACES, *NETWORK_KINDS, POOLS)
        return {key.name for kind in kinds for key in self._caches[kind] if not self.may_see(kind, key.namespace, key.name)}


def unknown(what: str) -> Refused:
    """The same whether it exists or not."""
    return Refused(f"{what[:300]} does not exist, or you may not see it", 404)
