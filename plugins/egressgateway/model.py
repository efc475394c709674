"""VpcEgressGateway, BgpConf and EvpnConf, with Kube-OVN's fields. Also the fields of other kinds that this plugin reads."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from decimal import Decimal
from hashlib import sha256
from typing import Annotated, Any

import msgspec

from ovnloom.sdk import (
    PODS,
    CelRule,
    Crd,
    Field,
    Fields,
    Kind,
    LabelSelector,
    Object,
    Pod,
    Status,
    formats,
    last_valid_spec,
    net,
)
from ovnloom.sdk.names import ANNOTATION, LONGEST_LABEL, truncate_with_hash

PLUGIN = "egressgateway"
APP, GATEWAY_LABEL = "vpc-egress-gateway", ANNOTATION + "vpc-egress-gateway"  # the labels of its Pods: ``app``, and the gateway's name
MAX_REPLICAS = 10
PENDING, PROCESSING, COMPLETED = "Pending", "Processing", "Completed"

_RATE = r"^([0-9]+|([0-9]+(\.[0-9]+)?|\.[0-9]+)(M|Mi|G|Gi))$"
_RATE_UNITS = {"": 10**6, "M": 10**6, "Mi": 2**20, "G": 10**9, "Gi": 2**30}
_NUMBER_OR_TEXT = {"anyOf": [{"type": "integer"}, {"type": "string"}], "x-kubernetes-int-or-string": True}
_DURATION_PART = re.compile(r"([0-9]{1,9})([hms])")


def bits_per_second(rate: int | str) -> int:
    """*rate* is a number of Mbit/s, or has a unit: ``100M``, ``1Gi``. Raises ``ValueError``."""
    text = str(rate)
    if len(text) > 30 or not re.fullmatch(_RATE, text):
        raise ValueError(text)
    number = text.rstrip("MGi")
    return int(Decimal(number) * _RATE_UNITS[text.removeprefix(number)])


def seconds(duration: str) -> int:
    """*duration* is written like ``90s`` or ``1m30s``. Raises ``ValueError``."""
    if not duration or _DURATION_PART.sub("", duration):
        raise ValueError(duration)
    return sum(int(number) * {"h": 3600, "m": 60, "s": 1}[unit] for number, unit in _DURATION_PART.findall(duration))


def _check_addresses(text: str) -> None:
    versions = [net.address(part).version for part in text.split(",")]
    if len(versions) != len(set(versions)):
        raise ValueError(text)


def _check_route_target(text: str) -> None:
    """RFC 4360: six bytes, of which the part before the colon has two or four."""
    administrator, _, number = text.partition(":")
    if not re.fullmatch(r"[0-9.]{1,15}:[0-9]{1,10}", text):
        raise ValueError(text)
    value = max(net.address(administrator).value, 2**16) if "." in administrator else int(administrator)
    if value >= 2**32 or int(number) >= (2**16 if value >= 2**16 else 2**32):
        raise ValueError(text)


BLOCK = formats.Format("an address or a CIDR block", "10.0.0.5 or 10.0.0.0/24", net.block_of)
ADDRESSES = formats.Format("the address of a replica", "10.0.0.5 or 10.0.0.5,fd00::5", _check_addresses)
DURATION = formats.Format("a duration in whole seconds", "90s or 1m30s", seconds)
ROUTE_TARGET = formats.Format("a route target", "65000:1016", _check_route_target)


class Bfd(Fields):
    enabled: Annotated[bool, Field("Only replicas that answer get traffic.", default=False)] = False
    min_rx: Annotated[int, Field("Milliseconds between answers.", minimum=1, maximum=3_600_000, default=1000)] = msgspec.field(
        default=1000, name="minRX"
    )
    min_tx: Annotated[int, Field("Milliseconds between packets.", minimum=1, maximum=3_600_000, default=1000)] = msgspec.field(
        default=1000, name="minTX"
    )
    multiplier: Annotated[int, Field("A replica is dead after this many missed answers.", minimum=1, maximum=255, default=3)] = 3


class Bandwidth(Fields):
    ingress: Annotated[int | str, Field("From outside: Mbit/s, or like 1Gi.", pattern=_RATE, schema=_NUMBER_OR_TEXT)] = 0
    egress: Annotated[int | str, Field("To outside: Mbit/s, or like 1Gi.", pattern=_RATE, schema=_NUMBER_OR_TEXT)] = 0


class Policy(Fields):
    snat: Annotated[bool, Field("Their traffic gets the replica's external address.", default=False)] = False
    ip_blocks: Annotated[tuple[str, ...], Field("Source addresses and CIDR blocks.", format=BLOCK)] = ()
    subnets: Annotated[tuple[str, ...], Field("Subnets of the Vpc.")] = ()


class Selector(Fields):
    namespace_selector: Annotated[LabelSelector | None, Field("The Namespaces of the Pods; all when empty.")] = None
    pod_selector: Annotated[LabelSelector | None, Field("The Pods in these Namespaces; all when empty.")] = None


class Requirement(Fields):
    key: Annotated[str, Field("The label or field.", required="name a label or field")] = ""
    operator: Annotated[
        str,
        Field(
            "How it is compared with values.",
            required=True,
            allowed=("In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"),
            stored_anyway=True,
        ),
    ] = ""
    values: Annotated[tuple[str, ...], Field("The values to compare it with.")] = ()


class NodeSelector(Fields):
    match_labels: Annotated[dict[str, str], Field("Labels that the node must have.")] = {}
    match_expressions: Annotated[tuple[Requirement, ...], Field("Requirements for the node's labels.")] = ()
    match_fields: Annotated[tuple[Requirement, ...], Field("Requirements for the node's fields.")] = ()


class GatewaySpec(Fields):
    vpc: Annotated[str, Field("The Vpc whose traffic it carries; the default one when empty.")] = ""
    replicas: Annotated[int, Field("How many Pods share the traffic.", minimum=0, maximum=MAX_REPLICAS, default=1)] = 1
    prefix: Annotated[
        str,
        Field(
            "Put before the name of its Deployment.",
            pattern=r"^$|^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*[-\.]?$",
            max_length=LONGEST_LABEL,
            rules=(CelRule("self == oldSelf", "cannot change; make another VpcEgressGateway"),),
        ),
    ] = ""
    image: Annotated[str, Field("The image of its Pods, which must contain the command sleep; ovnloom's when empty.")] = ""
    internal_subnet: Annotated[str, Field("The Subnet of the Vpc that its Pods are in; the Vpc's default one when empty.")] = ""
    external_subnet: Annotated[str, Field("The Subnet by which traffic leaves.", required="name the Subnet by which traffic leaves")] = ""
    internal_ips: Annotated[tuple[str, ...], Field('One for each replica, "v4,v6".', max_entries=32, format=ADDRESSES)] = msgspec.field(
        default=(), name="internalIPs"
    )
    external_ips: Annotated[tuple[str, ...], Field('One for each replica, "v4,v6".', max_entries=32, format=ADDRESSES)] = msgspec.field(
        default=(), name="externalIPs"
    )
    internal_ip_pool: Annotated[str, Field("An IPPool, instead of internalIPs.")] = msgspec.field(default="", name="internalIPPool")
    external_ip_pool: Annotated[str, Field("An IPPool, instead of externalIPs.")] = msgspec.field(default="", name="externalIPPool")
    policies: Annotated[tuple[Policy, ...], Field("Whose traffic it carries, by address.")] = ()
    selectors: Annotated[tuple[Selector, ...], Field("Whose traffic it carries with SNAT, by labels.", max_entries=20)] = ()
    traffic_policy: Annotated[
        str, Field("Local: Pods prefer a replica on their own node.", allowed=("Cluster", "Local"), default="Cluster")
    ] = "Cluster"
    bfd: Annotated[Bfd, Field("Health checks of the replicas by BFD.")] = Bfd()
    bandwidth: Annotated[Bandwidth, Field("Limits for each replica.")] = Bandwidth()
    node_selector: Annotated[tuple[NodeSelector, ...], Field("Replicas run on nodes that match one of these.")] = ()
    tolerations: Annotated[tuple[dict[str, Any], ...], Field("As those of a Pod.")] = ()
    pod_anti_affinity: Annotated[
        str, Field("Whether replicas must be on different nodes.", allowed=("Required", "Preferred"), default="Required")
    ] = "Required"
    resources: Annotated[dict[str, Any], Field("As those of a container.")] = {}
    bgp_conf: Annotated[str, Field("The BgpConf by which replicas announce the sources that keep their addresses.")] = ""
    evpn_conf: Annotated[str, Field("The EvpnConf by which traffic leaves in VXLAN. It needs bgpConf.")] = ""
    observability: Annotated[dict[str, Any], Field("Not supported: a gateway that enables any of it is refused.")] = {}


class Workload(Fields):
    api_version: Annotated[str, Field("The API version of the workload.")] = ""
    kind: Annotated[str, Field("Deployment.")] = ""
    name: Annotated[str, Field("The name of the workload.")] = ""
    nodes: Annotated[tuple[str, ...], Field("The nodes on which replicas run.")] = ()


class GatewayStatus(Status):
    phase: Annotated[str, Field("Pending: it has errors. Processing: replicas are missing. Completed.", default=PENDING)] = ""
    ready: Annotated[bool, Field("All replicas carry traffic.", default=False)] = False
    replicas: Annotated[int, Field("The same as spec.replicas, for kubectl scale.")] = 0
    label_selector: Annotated[str, Field("Selects its Pods, for kubectl scale.")] = ""
    internal_ips: Annotated[tuple[str, ...], Field("The addresses of the running replicas in the internal Subnet.")] = msgspec.field(
        default=(), name="internalIPs"
    )
    external_ips: Annotated[tuple[str, ...], Field("The addresses of the running replicas in the external Subnet.")] = msgspec.field(
        default=(), name="externalIPs"
    )
    workload: Annotated[Workload, Field("The Deployment of its Pods.")] = Workload()


def _has(field: str) -> str:
    return f"(has(self.{field}) && size(self.{field}) > 0)"


TOO_FEW_ADDRESSES = "spec.{side}IPs: has fewer entries than spec.replicas; give one for each replica"
ADDRESSES_AND_POOL = "spec.{side}IPs, spec.{side}IPPool: only one of them may be set; remove the other"
NO_SOURCES = "spec.policies, spec.selectors: both are empty; say whose traffic it carries"
_SPEC_RULES = (
    *(
        rule
        for side in ("internal", "external")
        for rule in (
            CelRule(f"!{_has(f'{side}IPs')} || size(self.{side}IPs) >= self.replicas", TOO_FEW_ADDRESSES.format(side=side)),
            CelRule(f"!({_has(f'{side}IPs')} && {_has(f'{side}IPPool')})", ADDRESSES_AND_POOL.format(side=side)),
        )
    ),
    CelRule(f"{_has('policies')} || {_has('selectors')}", NO_SOURCES),
)


class VpcEgressGateway(Object):
    """Pods through which chosen traffic of a Vpc leaves, with their addresses or its own."""

    spec: Annotated[GatewaySpec, Field(rules=_SPEC_RULES)] = GatewaySpec()
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def full_name(self) -> str:
        return f"{self.metadata.namespace}/{self.metadata.name}"

    @property
    def deployment_name(self) -> str:
        return self.spec.prefix + self.metadata.name

    @property
    def labels(self) -> dict[str, str]:
        """Those of its Deployment and its Pods."""
        return {"app": APP, GATEWAY_LABEL: truncate_with_hash(self.metadata.name, LONGEST_LABEL)}

    @property
    def row_name(self) -> str:
        """Begins the names of its rows, as in Kube-OVN."""
        return f"VEG.{sha256(self.full_name.encode()).hexdigest()[:12]}"

    @property
    def last_valid(self) -> VpcEgressGateway | None:
        """The gateway with its last valid ``spec``."""
        spec = last_valid_spec(self, GatewaySpec)
        try:
            for selector in spec.selectors if spec else ():
                msgspec.convert([selector.namespace_selector or {}, selector.pod_selector or {}], list[_LabelSelectorSchema])
        except (msgspec.ValidationError, RecursionError):
            return None
        return msgspec.structs.replace(self, spec=msgspec.structs.replace(spec, prefix=self.spec.prefix)) if spec else None


class _LabelSelectorSchema(Fields):
    """What the API server checks of a selector in ``spec``. Nobody has checked one in an annotation."""

    match_labels: dict[str, str] = {}
    match_expressions: tuple[Requirement, ...] = ()


class BgpConfSpec(Fields):
    local_asn: Annotated[int, Field("The AS of the replicas.", required=True, minimum=1, maximum=2**32 - 2, stored_anyway=True)] = (
        msgspec.field(default=0, name="localASN")
    )
    peer_asn: Annotated[int, Field("The AS of the neighbours.", required=True, minimum=1, maximum=2**32 - 2, stored_anyway=True)] = (
        msgspec.field(default=0, name="peerASN")
    )
    neighbours: Annotated[
        tuple[str, ...],
        Field("Addresses of routers.", required="name a router", max_entries=16, format=formats.ADDRESS, stored_anyway=True),
    ] = ()
    router_id: Annotated[str, Field("The replica's external IPv4 address when empty.", format=formats.IPV4)] = ""
    password: Annotated[str, Field("For TCP MD5. Whoever may read the gateway's Pods can read it.")] = ""
    hold_time: Annotated[str, Field("90s when empty.", format=DURATION)] = ""
    keepalive_time: Annotated[str, Field("A third of holdTime when empty.", format=DURATION)] = ""
    connect_time: Annotated[str, Field("Between attempts to connect; 10s when empty.", format=DURATION)] = ""
    ebgp_multi_hop: Annotated[bool, Field("Neighbours may be behind other routers.")] = False
    graceful_restart: Annotated[bool, Field("Neighbours keep the routes of a replica that is silent.")] = False

    # Clients in Go send "0s" for a duration that is not set.
    @property
    def hold_seconds(self) -> int:
        return seconds(self.hold_time or "0s") or 90

    @property
    def keepalive_seconds(self) -> int:
        return seconds(self.keepalive_time or "0s") or self.hold_seconds // 3

    @property
    def connect_seconds(self) -> int:
        return seconds(self.connect_time or "0s") or 10


class BgpConf(Object):
    """How the replicas of egress gateways speak BGP."""

    spec: BgpConfSpec = BgpConfSpec()


class EvpnConfSpec(Fields):
    vni: Annotated[int, Field("The layer 3 VNI.", required=True, minimum=1, maximum=2**24 - 1, stored_anyway=True)] = 0
    route_targets: Annotated[tuple[str, ...], Field("Imported and exported.", max_entries=16, format=ROUTE_TARGET, stored_anyway=True)] = ()


class EvpnConf(Object):
    """The EVPN that the replicas of egress gateways join."""

    spec: EvpnConfSpec = EvpnConfSpec()


GATEWAYS: Kind[VpcEgressGateway] = Kind(
    "kubeovn.io",
    "v1",
    "vpc-egress-gateways",
    "VpcEgressGateway",
    VpcEgressGateway,
    indexes={"vpc": lambda gateway: {version.spec.vpc for version in (gateway, gateway.last_valid) if version}},
    invalid_reason="ValidateVpcEgressGatewayFailed",
    crd=Crd(
        short_names=("vpc-egress-gw", "veg"),
        columns={
            "Vpc": ".spec.vpc",
            "Replicas": ".spec.replicas",
            "bfd": ".spec.bfd.enabled",
            "External Subnet": ".spec.externalSubnet",
            "Phase": ".status.phase",
            "Ready": ".status.ready",
            "Age": ".metadata.creationTimestamp",
        },
        wide_columns={
            "Internal IPs": ".status.internalIPs",
            "External IPs": ".status.externalIPs",
            "Working Nodes": ".status.workload.nodes",
        },
        status=GatewayStatus,
        scalable=True,
    ),
)
BGP_CONFS: Kind[BgpConf] = Kind("kubeovn.io", "v1", "bgp-confs", "BgpConf", BgpConf, namespaced=False, crd=Crd(verbs=()))
EVPN_CONFS: Kind[EvpnConf] = Kind("kubeovn.io", "v1", "evpn-confs", "EvpnConf", EvpnConf, namespaced=False, crd=Crd(verbs=()))


class IpPoolSpec(Fields):
    subnet: str = ""
    namespaces: tuple[str, ...] = ()


class IpPool(Object):
    spec: IpPoolSpec = IpPoolSpec()


# Not in ``resource_kinds``: it is watched only while the plugin that gives out its addresses is enabled.
IP_POOLS: Kind[IpPool] = Kind("kubeovn.io", "v1", "ippools", "IPPool", IpPool, namespaced=False)


def _gateway_of(pod: Pod) -> Iterable[str]:
    labels = pod.metadata.labels
    return [f"{pod.metadata.namespace}/{labels[GATEWAY_LABEL]}"] if GATEWAY_LABEL in labels and labels.get("app") == APP else ()


GATEWAY_PODS = replace(PODS, indexes={**PODS.indexes, "egress gateway": _gateway_of})
