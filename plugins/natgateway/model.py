"""VpcNatGateway, IptablesEIP and QoSPolicy. The rules are in ``rules.py``."""

from __future__ import annotations

from typing import Annotated, Any

import msgspec
from msgspec.structs import replace

from ovnloom.sdk import Crd, Field, Fields, Kind, Object, Status, formats, net
from ovnloom.sdk.names import ANNOTATION, BGP, port_without_pod
from ovnloom.sdk.workloads import Toleration

ACTIVE_POD = "ovnloom.io/active-pod"  # on an object with several Pods: the name of the one that serves
GATEWAY_OF_POD = ANNOTATION + "vpc_nat_gw"  # on Pods: the name of their VpcNatGateway
INITIALIZED = ANNOTATION + "vpc_nat_gw_init"  # on Pods: "true" when they have their rules. Kube-OVN's tools wait for it
EIP_OF_RULE = ANNOTATION + "vpc_eip"  # on rules: the name of their IptablesEIP
DEFAULT_EXTERNAL_SUBNET = "ovn-vpc-external-network"
INTERNAL, EXTERNAL = "eth0", "net1"  # the interfaces of a gateway's Pod
FOR_EIP, FOR_GATEWAY = "EIP", "NATGW"
READY_REASON = "ReconcileSucceeded"
MAX_REPLICAS = 16


def addresses_in(text: str) -> tuple[str, ...]:
    """Parses ``v4``, ``v6`` or ``v4,v6`` into normal form, IPv4 first. Raises ``ValueError``."""
    addresses = sorted(net.address(part.strip()) for part in text.split(",", 2))
    if len({address.version for address in addresses}) < len(addresses):
        raise ValueError(f"{text!r} has two addresses of one family")
    return tuple(map(str, addresses))


def family_of(address: str) -> int:
    return 6 if ":" in address else 4


ADDRESSES = formats.Format("an address, or one of each family", "10.0.0.5 or 10.0.0.5,fd00::5", addresses_in)
BLOCK = formats.Format("a CIDR block", "10.0.0.0/24", net.block_of)


class GatewayRoute(Fields):
    cidr: Annotated[str, Field("The destination.", required="name the destination", format=BLOCK, stored_anyway=True)] = ""
    next_hop_ip: Annotated[str, Field("An address in spec.subnet or the external Subnet. gateway or empty: the Vpc's router.")] = (
        msgspec.field(default="", name="nextHopIP")
    )


class Bfd(Fields):
    enabled: Annotated[bool, Field("Drop the traffic of internalSubnets and internalCIDRs while no Pod serves it.", default=False)] = False
    min_rx: Annotated[int, Field("Has no effect: OVN monitors the nodes.", default=1000)] = msgspec.field(default=1000, name="minRX")
    min_tx: Annotated[int, Field("Has no effect: OVN monitors the nodes.", default=1000)] = msgspec.field(default=1000, name="minTX")
    multiplier: Annotated[int, Field("Has no effect: OVN monitors the nodes.", default=3)] = 3


class BgpSpeaker(Fields):
    enabled: Annotated[bool, Field("Run a BGP speaker in its Pods.")] = False
    asn: Annotated[int, Field("The gateway's AS number.", minimum=1, maximum=0xFFFF_FFFF, stored_anyway=True)] = 0
    remote_asn: Annotated[int, Field("The AS number of the neighbors.", minimum=1, maximum=0xFFFF_FFFF, stored_anyway=True)] = 0
    neighbors: Annotated[tuple[str, ...], Field("The addresses of the routers.", format=formats.ADDRESS)] = ()
    hold_time: Annotated[str, Field("Such as 90s or 1m30s.")] = ""
    router_id: Annotated[str, Field("Follows from the Pod's name when empty.", format=formats.IPV4)] = ""
    password: Annotated[str, Field("For TCP MD5.")] = ""
    enable_graceful_restart: Annotated[bool, Field("Ask the neighbors to keep its routes while the speaker restarts.")] = False
    extra_args: Annotated[tuple[str, ...], Field("More flags of the speaker, such as --ebgp-multihop=2.")] = ()


class GatewaySpec(Fields):
    vpc: Annotated[str, Field("The Vpc that it serves.", required="name the Vpc of spec.subnet", stored_anyway=True)] = ""
    subnet: Annotated[str, Field("Where its Pods are.", required="name a Subnet of the Vpc", stored_anyway=True)] = ""
    lan_ip: Annotated[str, Field("Its address in spec.subnet, for the Vpc's routes. Filled in for one replica.", format=ADDRESSES)] = ""
    external_subnets: Annotated[tuple[str, ...], Field(f"One external Subnet; {DEFAULT_EXTERNAL_SUBNET} when empty.")] = ()
    namespace: Annotated[str, Field("The Namespace of its Pods; ovnloom's Namespace when empty.")] = ""
    replicas: Annotated[int, Field("One Pod is active, the others stand by.", minimum=1, maximum=MAX_REPLICAS, default=1)] = 1
    internal_subnets: Annotated[tuple[str, ...], Field("Subnets whose traffic the Vpc's router sends to it.", max_entries=1000)] = ()
    internal_cidrs: Annotated[tuple[str, ...], Field("Further sources of that kind.", format=BLOCK, max_entries=1000)] = msgspec.field(
        default=(), name="internalCIDRs"
    )
    routes: Annotated[tuple[GatewayRoute, ...], Field("More routes of its Pods.", max_entries=1000)] = ()
    no_default_eip: Annotated[bool, Field("Its Pods get no external address of their own.")] = msgspec.field(
        default=False, name="noDefaultEIP"
    )
    qos_policy: Annotated[str, Field("A QoSPolicy with the bindingType NATGW.")] = ""
    selector: Annotated[tuple[str, ...], Field('Labels of the nodes for its Pods, each as "key: value".')] = ()
    tolerations: Annotated[tuple[Toleration, ...], Field("Like a Pod's tolerations.")] = ()
    affinity: Annotated[dict[str, Any], Field("Like a Pod's affinity.")] = {}
    annotations: Annotated[dict[str, str], Field("More annotations of its Pods.")] = {}
    bfd: Annotated[Bfd, Field("What happens to traffic while no Pod serves it.")] = Bfd()
    bgp_speaker: Annotated[BgpSpeaker, Field(f"Announces the EIPs that have the annotation {BGP}.")] = BgpSpeaker()

    @property
    def external_subnet(self) -> str:
        return self.external_subnets[0] if self.external_subnets else DEFAULT_EXTERNAL_SUBNET

    @property
    def replicated(self) -> bool:
        return self.replicas > 1


class Workload(Fields):
    api_version: Annotated[str, Field("The API version of the workload.")] = ""
    kind: Annotated[str, Field("StatefulSet or Deployment.")] = ""
    name: Annotated[str, Field("The name of the workload.")] = ""
    nodes: Annotated[tuple[str, ...], Field("The nodes of its Pods.")] = ()


class GatewayStatus(Status):
    ready: Annotated[bool, Field("A Pod serves it as spec says.")] = False
    lan_ip: Annotated[str, Field("spec.lanIp, or the addresses of its Pods.")] = ""
    active_pod: Annotated[str, Field("The Pod that has the EIPs.")] = ""
    replicas: Annotated[int, Field("The value of spec.replicas that is in effect.")] = 0
    qos_policy: Annotated[str, Field("The QoSPolicy that is in effect.")] = ""
    external_subnets: Annotated[tuple[str, ...], Field("The external Subnet that is in effect.")] = ()
    internal_subnets: Annotated[tuple[str, ...], Field("The value of spec.internalSubnets that is in effect.")] = ()
    internal_cidrs: Annotated[tuple[str, ...], Field("The value of spec.internalCIDRs that is in effect.")] = msgspec.field(
        default=(), name="internalCIDRs"
    )
    selector: Annotated[tuple[str, ...], Field("The value of spec.selector that is in effect.")] = ()
    tolerations: Annotated[tuple[Toleration, ...], Field("The value of spec.tolerations that is in effect.")] = ()
    affinity: Annotated[dict[str, Any], Field("The value of spec.affinity that is in effect.")] = {}
    workload: Annotated[Workload, Field("The StatefulSet or Deployment of its Pods.")] = Workload()


class VpcNatGateway(Object):
    """Pods that translate addresses between a Vpc and an external Subnet."""

    spec: GatewaySpec = GatewaySpec()
    status: GatewayStatus = GatewayStatus()

    def completed(self, namespace: str) -> GatewaySpec:
        """``spec``, with *namespace* if it names none."""
        return replace(self.spec, namespace=self.spec.namespace or namespace, replicas=self.spec.replicas or 1)

    @property
    def lan_port(self) -> str:
        """The port name that ``spec.lanIp`` is leased under while several replicas share it."""
        return port_without_pod("vpc-nat-gw", self.metadata.name)


class EipSpec(Fields):
    nat_gw_dp: Annotated[str, Field("The VpcNatGateway that has the address.", required="name a VpcNatGateway", stored_anyway=True)] = ""
    external_subnet: Annotated[str, Field("That of the gateway when empty.")] = ""
    v4ip: Annotated[str, Field("A free one when empty.", format=formats.IPV4)] = ""
    v6ip: Annotated[str, Field("A free one when empty.", format=formats.IPV6)] = ""
    qos_policy: Annotated[str, Field("A QoSPolicy with the bindingType EIP.")] = ""
    mac_address: Annotated[str, Field("Has no effect: an EIP has the MAC address of the gateway's Pod.")] = ""
    namespace: Annotated[str, Field("Filled in from the gateway, if that names one.")] = ""


class EipStatus(Status):
    ready: Annotated[bool, Field("Its gateway has applied it as spec says.")] = False
    ip: Annotated[str, Field("Its IPv4 address, or its only one.")] = ""
    v6ip: Annotated[str, Field("Its IPv6 address.")] = ""
    nat: Annotated[str, Field("What it is used for: dnat, fip and snat, with commas between.")] = ""
    nat_gw_dp: Annotated[str, Field("The gateway that has it.")] = ""
    qos_policy: Annotated[str, Field("The QoSPolicy that is in effect.")] = ""
    redo: Annotated[str, Field("Not used.")] = ""


class IptablesEIP(Object):
    """An external address of a VpcNatGateway."""

    spec: EipSpec = EipSpec()
    status: EipStatus = EipStatus()

    @property
    def port(self) -> str:
        """The port name that its addresses are leased under. OVN has no such port."""
        return port_without_pod("iptables-eip", self.metadata.name)

    @property
    def requested(self) -> tuple[str, ...]:
        """The addresses in ``spec``, in normal form."""
        return _readable(self.spec.v4ip, self.spec.v6ip)

    @property
    def addresses(self) -> tuple[str, ...]:
        """The addresses that it has, IPv4 first."""
        return _readable(self.status.ip, self.status.v6ip)

    @property
    def gateway(self) -> str:
        """The gateway that has it; empty if none does. Kube-OVN's status does not name one."""
        return self.status.nat_gw_dp or (self.spec.nat_gw_dp if self.status.ready else "")


def _readable(*texts: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(str(net.address(text)) for text in texts if net.is_address(text)))


class BandwidthRule(Fields, omit_defaults=True):
    name: Annotated[str, Field("The name of the rule.", required="give the rule a name")] = ""
    direction: Annotated[str, Field("As the interface sees it.", allowed=("ingress", "egress"), stored_anyway=True)] = ""
    rate_max: Annotated[str, Field("Mbit/s, such as 10 or 0.5.", required="give the rate in Mbit/s", stored_anyway=True)] = ""
    burst_max: Annotated[str, Field("Megabytes that may pass at once.")] = ""
    priority: Annotated[int, Field("Of the rules that match a packet, that with the lowest number counts.")] = 0
    interface: Annotated[str, Field(f"{EXTERNAL} when empty.", allowed=("", EXTERNAL, INTERNAL), stored_anyway=True)] = ""
    match_type: Annotated[str, Field("ip, or empty for all traffic.", allowed=("", "ip"), stored_anyway=True)] = ""
    match_value: Annotated[str, Field('"src CIDR" or "dst CIDR".')] = ""


class QosSpec(Fields):
    binding_type: Annotated[str, Field("What may name it.", allowed=(FOR_EIP, FOR_GATEWAY), stored_anyway=True)] = ""
    shared: Annotated[bool, Field("Several may name it. Each gets the rates for itself.")] = False
    bandwidth_limit_rules: Annotated[tuple[BandwidthRule, ...], Field("The rate limits.", max_entries=100)] = ()


class QosStatus(Status):
    binding_type: Annotated[str, Field("The value of spec.bindingType that is in effect.")] = ""
    shared: Annotated[bool, Field("The value of spec.shared that is in effect.")] = False
    bandwidth_limit_rules: Annotated[tuple[BandwidthRule, ...], Field("The rules that are in effect.")] = ()


class QoSPolicy(Object):
    """Rate limits for IptablesEIPs or VpcNatGateways."""

    spec: QosSpec = QosSpec()
    status: QosStatus = QosStatus()


def _named(*names: str) -> list[str]:
    return [name for name in names if name]


GATEWAYS: Kind[VpcNatGateway] = Kind(
    "kubeovn.io",
    "v1",
    "vpc-nat-gateways",
    "VpcNatGateway",
    VpcNatGateway,
    namespaced=False,
    indexes={"qos": lambda gateway: _named(gateway.status.qos_policy), "vpc": lambda gateway: _named(gateway.spec.vpc)},
    invalid_reason="ValidateVpcNatGatewayFailed",
    ready_reason=READY_REASON,
    crd=Crd(
        short_names=("vpc-nat-gw",),
        columns={
            "Namespace": ".spec.namespace",
            "Vpc": ".spec.vpc",
            "Subnet": ".spec.subnet",
            "IPs": ".status.lanIp",
            "Replicas": ".spec.replicas",
            "Ready": ".status.ready",
            "BFD": ".spec.bfd.enabled",
            "Age": ".metadata.creationTimestamp",
        },
        wide_columns={"Active": ".status.activePod"},
    ),
)
EIPS: Kind[IptablesEIP] = Kind(
    "kubeovn.io",
    "v1",
    "iptables-eips",
    "IptablesEIP",
    IptablesEIP,
    namespaced=False,
    indexes={"gateway": lambda eip: _named(eip.gateway), "qos": lambda eip: _named(eip.status.qos_policy)},
    invalid_reason="ValidateIptablesEipFailed",
    ready_reason=READY_REASON,
    crd=Crd(
        short_names=("eip",),
        columns={
            "Namespace": ".spec.namespace",
            "ExternalSubnet": ".spec.externalSubnet",
            "IP": ".status.ip",
            "Mac": ".spec.macAddress",
            "Nat": ".status.nat",
            "NatGwDp": ".spec.natGwDp",
            "Ready": ".status.ready",
        },
    ),
)
QOS_POLICIES: Kind[QoSPolicy] = Kind(
    "kubeovn.io",
    "v1",
    "qos-policies",
    "QoSPolicy",
    QoSPolicy,
    namespaced=False,
    invalid_reason="ValidateQoSPolicyFailed",
    ready_reason=READY_REASON,
    crd=Crd(short_names=("qos",), singular="qos-policy", columns={"Shared": ".spec.shared", "BindingType": ".spec.bindingType"}),
)
