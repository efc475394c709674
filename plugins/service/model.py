"""Services and their EndpointSlices: which address and port is balanced, and to where.

Semantics are kube-proxy's, so that a pod meets the same Service whichever of the two serves it.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256
from typing import Annotated

import msgspec

from ovnloom.plugins.service.topology import Hints
from ovnloom.sdk import READY, Crd, Field, Kind, Metadata, Object, Status, formats, register_limit
from ovnloom.sdk.names import ANNOTATION
from ovnloom.sdk.names import DNS_LABEL as LABEL
from ovnloom.sdk.net import Address, address, is_address, sloppy_address

VPC = ANNOTATION + "vpc"  # on a Service: the Vpc whose pods reach it; written here
ADDRESS_OF_SUBNET = ANNOTATION + "service_external_ip_from_subnet"  # the Subnet that an address announced outside is of
HEALTH_CHECK = ANNOTATION + "service_health_check"  # "false" on a SwitchLBRule: nobody asks its backends
RULE_VIP = ANNOTATION + "switch_lb_vip"  # on the Service of a SwitchLBRule: for people; nobody reads it
ROUTER_VIP = ANNOTATION + "router_lb_vip"  # the same, on that of a RouterLBRule
# Labels of Services and slices that are none of a proxy's business (kubernetes.io: service.kubernetes.io/…).
OTHER_PROXY, HEADLESS = "service.kubernetes.io/service-proxy-name", "service.kubernetes.io/headless"
OF_SERVICE = "kubernetes.io/service-name"
PROTOCOLS = ("TCP", "UDP", "SCTP")
NO_HINTS = Hints()
MAX_VIPS = register_limit("Service", "spec.ports", "ports, times its addresses", 5_000)
MAX_BACKENDS = register_limit("Service", "endpoints", "endpoints, times its ports and addresses", 200_000)
MAX_HINTED = register_limit("Service", "endpoints with hints", "endpoints, times its ports, addresses and the nodes", 1_000_000)
_LABEL = re.compile(
    r"([A-Za-z0-9.-]{1,253}/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?:([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?"
)
LONGEST_AFFINITY = 65535  # seconds: more than that OVN does not take (ovn-nb(5), affinity_timeout)


PORT = Field(required=True, minimum=1, maximum=65535, stored_anyway=True)


class RulePort(msgspec.Struct, rename="camel"):
    name: Annotated[str, Field("The name of the port in the rule's Service.")] = ""
    protocol: Annotated[str, Field("TCP, UDP or SCTP.", allowed=PROTOCOLS, stored_anyway=True)] = "TCP"
    port: Annotated[int, replace(PORT, description="The port that clients connect to.")] = 0
    target_port: Annotated[int | str, replace(PORT, description="The port of the backends.", schema={"type": "integer"})] = 0


class ServicePort(RulePort):
    """That of a Service, whose *target_port* may be a name."""

    node_port: int = 0


class ClientIp(msgspec.Struct, rename="camel"):
    timeout_seconds: int = 10800


class AffinityConfig(msgspec.Struct, rename="camel"):
    client_ip: ClientIp | None = msgspec.field(default=None, name="clientIP")


class ServiceSpec(msgspec.Struct, rename="camel"):
    type: str = "ClusterIP"
    cluster_ip: str = msgspec.field(default="", name="clusterIP")
    cluster_ips: list[str] = msgspec.field(default_factory=list, name="clusterIPs")
    external_ips: list[str] = msgspec.field(default_factory=list, name="externalIPs")
    ports: list[ServicePort] = []
    selector: dict[str, str] = {}
    session_affinity: str = ""
    session_affinity_config: AffinityConfig | None = None
    internal_traffic_policy: str = ""
    external_traffic_policy: str = ""
    load_balancer_source_ranges: list[str] = []
    load_balancer_class: str = ""


class Ingress(msgspec.Struct, rename="camel"):
    ip: str = ""
    ip_mode: str = msgspec.field(default="", name="ipMode")


class LoadBalancer(msgspec.Struct, rename="camel"):
    ingress: list[Ingress] = []


class ServiceStatus(Status):
    load_balancer: LoadBalancer = msgspec.field(default_factory=LoadBalancer)


class Service(Object):
    spec: ServiceSpec = msgspec.field(default_factory=ServiceSpec)
    status: ServiceStatus = msgspec.field(default_factory=ServiceStatus)

    @property
    def cluster_addresses(self) -> tuple[Address, ...]:
        spec = self.spec
        return tuple(dict.fromkeys(sloppy_addresses(spec.cluster_ips or [spec.cluster_ip])))

    @property
    def external_ips(self) -> tuple[Address, ...]:
        """Its ``externalIPs``: those that its author chose."""
        return tuple(dict.fromkeys(sloppy_addresses(self.spec.external_ips)))

    @property
    def external_addresses(self) -> tuple[Address, ...]:
        """What others announce for it: by these, too, pods of the cluster reach it. ``externalTrafficPolicy`` is for others."""
        spec = self.spec
        found = [*spec.external_ips]
        if spec.type == "LoadBalancer" and not spec.load_balancer_source_ranges:  # who may ask is kube-proxy's to check
            found += [i.ip for i in self.status.load_balancer.ingress if i.ip_mode in ("", "VIP")]
        families = {a.version for a in self.cluster_addresses}
        return tuple(dict.fromkeys(a for a in sloppy_addresses(found) if a.version in families))

    @property
    def is_node_local(self) -> bool:
        """Whether a pod gets only the endpoints on its own node at the ClusterIP."""
        return self.spec.internal_traffic_policy == "Local"

    @property
    def has_local_node_ports(self) -> bool:
        """Whether a node's own endpoints alone answer at its NodePorts, unless a pod of the node asks."""
        return self.spec.external_traffic_policy == "Local" and any(port.node_port for port in self.spec.ports)

    @property
    def ingress_addresses(self) -> Collection[Address]:
        """What controllers gave it."""
        return set(sloppy_addresses(i.ip for i in self.status.load_balancer.ingress))

    @property
    def is_balanced(self) -> bool:
        """Whether a proxy serves it: not one without address, one that is only a name, or one that another proxy is to serve."""
        named = OTHER_PROXY in self.metadata.labels or HEADLESS in self.metadata.labels
        return bool(self.cluster_addresses) and self.spec.type != "ExternalName" and not named

    @property
    def affinity(self) -> int:
        """Seconds without a packet after which a client may get another endpoint; 0: at once."""
        if self.spec.session_affinity != "ClientIP":
            return 0
        config = self.spec.session_affinity_config
        return min(((config and config.client_ip) or ClientIp()).timeout_seconds, LONGEST_AFFINITY)


def _read_label(text: str) -> None:
    if not _LABEL.fullmatch(":".join(part.strip() for part in text.split(":", 1))):
        raise ValueError(text)


LABELLED = formats.Format("a label", "app:web", _read_label)


class SwitchLbRuleSpec(msgspec.Struct, rename="camel"):
    vip: Annotated[str, Field('The address that is balanced; "v4,v6" for both families.')] = ""
    namespace: Annotated[str, Field("Where the selected pods are. Empty means default.")] = ""
    selector: Annotated[list[str], Field('Labels of the pods that answer, each as "key:value".', format=LABELLED)] = []
    endpoints: Annotated[
        list[str], Field("Addresses that answer, instead of selected pods.", max_entries=1_000, format=formats.ADDRESS)
    ] = []
    session_affinity: Annotated[str, Field("None or ClientIP.", allowed=("", "None", "ClientIP"))] = ""
    ports: Annotated[
        list[RulePort], Field("The ports to balance.", required="name at least one port", stored_anyway=True, max_entries=1_000)
    ] = []


class RuleStatus(Status):
    ports: Annotated[str, Field("The balanced ports, such as 80/TCP,53/UDP.")] = ""
    service: Annotated[str, Field("The Service that the controller creates for the rule, as NAMESPACE/NAME.")] = ""


class SwitchLbRule(Object):
    """An address of one's own choice, balanced like a Service's. Its author administers the cluster."""

    spec: SwitchLbRuleSpec = msgspec.field(default_factory=SwitchLbRuleSpec)
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def for_router(self) -> bool:
        """Whether it was made for a RouterLBRule, and has the name of that one's Service."""
        return any(owner.kind == "RouterLBRule" for owner in self.metadata.owner_references)

    @property
    def service(self) -> tuple[str, str]:
        """Namespace and name of the headless Service that finds the pods it selects.

        A rule may be called as a Service may not: with dots, and longer. Then a digest tells apart what would become alike.
        """
        name = self.metadata.name if self.for_router else f"slr-{self.metadata.name}"
        if LABEL.broken(name):
            digest = sha256(self.metadata.name.encode()).hexdigest()[:8]
            name = f"{name.replace('.', '-')[: LABEL.most - 9].rstrip('-')}-{digest}"
        return self.spec.namespace or "default", name

    @property
    def ports(self) -> list[ServicePort]:
        """With names that a Service's ports may have: each its own, unless there is one port only. What fits stays."""
        ports = self.spec.ports
        names = Counter(port.name for port in ports)
        fits = {name for name, times in names.items() if times == 1 and (not LABEL.broken(name) or names.keys() == {""})}
        return [
            ServicePort(p.name if p.name in fits else f"{p.protocol.lower()}-{p.port}", p.protocol, p.port, p.target_port) for p in ports
        ]

    @property
    def addresses(self) -> list[Address]:
        return addresses_in(self.spec.vip.split(","))

    @property
    def labels(self) -> dict[str, str]:
        """Those of the pods that it selects. As in Kube-OVN, ``app: web`` is ``app:web``."""
        pairs = (entry.partition(":") for entry in self.spec.selector)
        return {key.strip(): value.strip() for key, _, value in pairs}

    @property
    def checks_health(self) -> bool:
        return self.metadata.annotations.get(HEALTH_CHECK) != "false"


class Conditions(msgspec.Struct, rename="camel"):
    ready: bool | None = None
    serving: bool | None = None
    terminating: bool | None = None


class Reference(msgspec.Struct, rename="camel"):
    kind: str = ""
    name: str = ""


class Hint(msgspec.Struct):
    name: str = ""


class EndpointHints(msgspec.Struct, rename="camel"):
    for_nodes: list[Hint] = []
    for_zones: list[Hint] = []


class Endpoint(msgspec.Struct, rename="camel"):
    addresses: list[str] = []
    conditions: Conditions = msgspec.field(default_factory=Conditions)
    target_ref: Reference | None = None
    hints: EndpointHints | None = None
    node_name: str | None = None


class EndpointPort(msgspec.Struct, rename="camel"):
    name: str | None = None
    protocol: str | None = None
    port: int | None = None


class EndpointSlice(Object):
    address_type: str = ""
    endpoints: list[Endpoint] | None = None
    ports: list[EndpointPort] | None = None


def service_name(meta: Metadata) -> str:
    return f"{meta.namespace}/{meta.name}"


def _of_service(piece: EndpointSlice) -> Iterable[str]:
    labels = piece.metadata.labels
    return [f"{piece.metadata.namespace}/{labels[OF_SERVICE]}"] if OF_SERVICE in labels else []


def _own_addresses(service: Service) -> Iterable[str]:
    return map(str, service.cluster_addresses) if service.is_balanced else ()


def _external_ports(service: Service) -> Iterable[str]:
    """Several Services may have one external address, each with ports of its own."""
    addresses, ports = service.external_addresses if service.is_balanced else (), service.spec.ports
    if len(addresses) * len(ports) > MAX_VIPS.most:  # of a Service that is refused
        return ()
    return {external_port(address, port) for address in addresses for port in ports}


def external_port(where: Address, port: ServicePort) -> str:
    return f"{where} {port.port}/{port.protocol}"


def _local_node_ports(service: Service) -> Iterable[str]:
    return ["true"] if service.is_balanced and service.has_local_node_ports else ()


SERVICES: Kind[Service] = Kind(
    "",
    "v1",
    "services",
    "Service",
    Service,
    indexes={
        "own address": _own_addresses,
        "external port": _external_ports,
        "local node ports": _local_node_ports,
        "with ingress": lambda service: ["true"] if service.status.load_balancer.ingress and service.is_balanced else [],
    },
)
SWITCH_LB_RULES: Kind[SwitchLbRule] = Kind(
    "kubeovn.io",
    "v1",
    "switch-lb-rules",
    "SwitchLBRule",
    SwitchLbRule,
    namespaced=False,
    invalid_reason="ValidateSwitchLBRuleFailed",
    ready_reason="ReconcileSucceeded",
    crd=Crd(
        short_names=("slr",),
        columns={
            "vip": ".spec.vip",
            "port(s)": ".status.ports",
            "service": ".status.service",
            "age": ".metadata.creationTimestamp",
            "ready": READY,
        },
        status=RuleStatus,
        verbs=(),
    ),
    optional=True,
)
ENDPOINT_SLICES: Kind[EndpointSlice] = Kind(
    "discovery.k8s.io", "v1", "endpointslices", "EndpointSlice", EndpointSlice, indexes={"service": _of_service}
)


def sloppy_addresses(texts: Iterable[str]) -> list[Address]:
    """Of Kubernetes' own kinds: with leading zeros and IPv4-mapped ones, as kube-proxy reads them."""
    found = []
    for text in texts:
        with suppress(ValueError):  # clusterIP "None" or "", too
            found.append(sloppy_address(text))
    return found


def addresses_in(texts: Iterable[str]) -> list[Address]:
    return [address(text) for text in texts if is_address(text)]
