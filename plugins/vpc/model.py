"""Vpc: a router of its own, with the routes and policies its author asks for."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Annotated

import msgspec

from ovnloom.sdk import (
    READY,
    SUBNETS,
    Crd,
    Field,
    Fields,
    Kind,
    LabelSelector,
    Object,
    Status,
    View,
    Warn,
    field_errors,
    formats,
    match_problems,
    net,
    shown,
)
from ovnloom.sdk import Vpc as CommonVpc
from ovnloom.sdk import VpcSpec as CommonVpcSpec
from ovnloom.sdk.bgp import learned_routes
from ovnloom.sdk.names import UNMANAGED_ROUTER_LABEL

ROUTE_POLICIES = {"": "dst-ip", "policyDst": "dst-ip", "policySrc": "src-ip"}
ACTIONS = ("allow", "drop", "reroute")  # OVN's own words for what a router policy does
PARSED_ROUTES = 10_000  # in a cache: all routes of a Vpc are read again when one of its Subnets changes


@lru_cache(maxsize=PARSED_ROUTES)
def destination(text: str) -> str:
    """An address or a block in normal form: host bits are cleared, and a netmask becomes a prefix length. Raises ``ValueError``."""
    head, slash, length = text.partition("/")
    if not slash:
        return str(net.address(text))
    if "." in length:  # 255.255.255.0
        ones = f"{net.address(length).value:032b}".rstrip("0")
        if "0" in ones:
            raise ValueError(f"{text!r} has a non-contiguous netmask")
        return str(net.network(f"{head}/{len(ones)}"))
    return str(net.network(text))


@lru_cache(maxsize=PARSED_ROUTES)
def block_of(cidr: str) -> net.Network:
    """As ``destination``, but always a block: an address becomes a /32 or /128. Raises ``ValueError``."""
    normal = destination(cidr)
    return net.network(normal if "/" in normal else f"{normal}/{net.BITS[net.address(normal).version]}")


class NetworkSet:
    """A set of networks that answers ``"10.0.0.1" in networks`` without scanning them."""

    def __init__(self, networks: Iterable[net.Network]) -> None:
        self._blocks = net.Blocks()
        self._blocks.add("", networks)

    def __contains__(self, address: str) -> bool:
        return bool(self._blocks.overlapping([block_of(address)]))


DESTINATION = formats.Format("an address or a CIDR block", "10.0.0.0/24", destination)


class StaticRoute(msgspec.Struct, rename="camel"):
    policy: Annotated[str, Field("policyDst or policySrc", allowed=tuple(ROUTE_POLICIES))] = ""
    cidr: Annotated[
        str,
        Field(
            "The destination, or with policySrc the source.", required="write it like 10.0.0.0/24", format=DESTINATION, stored_anyway=True
        ),
    ] = ""
    next_hop_ip: Annotated[
        str, Field("The address of the next router.", required="name the next router's address", format=formats.ADDRESS, stored_anyway=True)
    ] = msgspec.field(default="", name="nextHopIP")
    ecmp_mode: Annotated[str, Field("normal, ecmp or ecmp_symmetric_reply. Routes with the same cidr share the traffic in each mode.")] = ""
    bfd_id: Annotated[str, Field("Any text: skip the route while its next hop, in an external Subnet, does not answer BFD.")] = ""
    route_table: Annotated[str, Field("Only for Subnets with this routeTable.")] = ""


class LearnedRoute(StaticRoute):
    """One that BGP has brought, and that no object has."""


class PolicyRoute(msgspec.Struct, rename="camel"):
    priority: Annotated[int, Field("The highest one that matches wins.", minimum=0, maximum=32767)] = 0
    match: Annotated[str, Field("An expression of OVN, such as ip4.src == 10.0.1.0/24.")] = ""
    action: Annotated[str, Field("allow, drop or reroute", allowed=ACTIONS)] = ""
    next_hop_ip: Annotated[str, Field("For reroute: the next hops, separated by commas.")] = msgspec.field(default="", name="nextHopIP")

    @property
    def next_hops(self) -> list[str]:
        return [hop.strip() for hop in self.next_hop_ip.split(",") if hop.strip()]


class Peering(Fields):
    remote_vpc: Annotated[str, Field("The other Vpc.")] = ""
    local_connect_ip: Annotated[str, Field('The address of this side of the link, such as 169.254.0.1/30; "v4,v6" for both families.')] = (
        msgspec.field(default="", name="localConnectIP")
    )


class BfdPort(msgspec.Struct, rename="camel", frozen=True):
    enabled: Annotated[bool, Field("Ignored, with a warning.", default=False)] = False
    ip: Annotated[str, Field("Ignored.")] = ""
    node_selector: Annotated[LabelSelector | None, Field("Ignored.")] = None


class VpcSpec(CommonVpcSpec, rename="camel"):
    static_routes: Annotated[list[StaticRoute], Field("Static routes of its router.", max_entries=2_500)] = []
    policy_routes: Annotated[list[PolicyRoute], Field("Routing policies of its router. They override the routes.", max_entries=2_500)] = []
    vpc_peerings: Annotated[list[Peering], Field("Links to other Vpcs. Both sides must list each other.")] = []
    enable_bfd: Annotated[bool, Field("Monitor the next hops in external Subnets by BFD.")] = False
    # This plugin ignores it. It is declared for plugins that support it.
    bfd_port: Annotated[BfdPort | None, Field("Ignored: it needs Kube-OVN's patch to OVN.")] = None


class AppliedBfdPort(Fields):
    name: Annotated[str, Field("Not used.")] = ""
    ip: Annotated[str, Field("Not used.")] = ""
    nodes: Annotated[tuple[str, ...], Field("Not used.")] = ()


class VpcStatus(Status):
    """Kube-OVN's fields, including those that ovnloom does not write."""

    standby: Annotated[bool, Field("Its router exists: Subnets may use it.")] = False
    default: Annotated[bool, Field("It is the cluster's default Vpc.")] = False
    default_logical_switch: Annotated[str, Field("Its default Subnet.")] = ""
    router: Annotated[str, Field("The name of its logical router in OVN.")] = ""
    subnets: Annotated[tuple[str, ...], Field("Its Subnets.")] = ()
    vpc_peerings: Annotated[tuple[str, ...], Field("The Vpcs that it is linked to.")] = ()
    enable_external: Annotated[bool, Field("Its router has a port in an external Subnet.")] = False
    extra_external_subnets: Annotated[tuple[str, ...], Field("Those of spec.extraExternalSubnets in which it has a port.")] = ()
    enable_bfd: Annotated[bool, Field("spec.enableBfd is set, and it has an external port.")] = False
    bfd_port: Annotated[AppliedBfdPort, Field("Not used.")] = AppliedBfdPort()
    tcp_load_balancer: Annotated[str, Field("Not used.")] = ""
    tcp_session_load_balancer: Annotated[str, Field("Not used.")] = ""
    udp_load_balancer: Annotated[str, Field("Not used.")] = ""
    udp_session_load_balancer: Annotated[str, Field("Not used.")] = ""
    sctp_load_balancer: Annotated[str, Field("Not used.")] = ""
    sctp_session_load_balancer: Annotated[str, Field("Not used.")] = ""


class Vpc(CommonVpc):
    """An isolated network: a logical router with its own Subnets, routes and policies."""

    spec: VpcSpec = msgspec.field(default_factory=VpcSpec)
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def is_unmanaged(self) -> bool:
        """Whether another program manages its router."""
        return UNMANAGED_ROUTER_LABEL in self.metadata.labels


VPCS: Kind[Vpc] = Kind(
    "kubeovn.io",
    "v1",
    "vpcs",
    "Vpc",
    Vpc,
    namespaced=False,
    indexes={"namespace": lambda vpc: vpc.spec.namespaces},
    invalid_reason="ValidateVpcFailed",
    ready_reason="ReconcileSucceeded",
    crd=Crd(
        short_names=("vpc",),
        columns={
            "EnableExternal": ".status.enableExternal",
            "EnableBfd": ".status.enableBfd",
            "Standby": ".status.standby",
            "Subnets": ".status.subnets",
            "ExtraExternalSubnets": ".status.extraExternalSubnets",
            "Namespaces": ".spec.namespaces",
            "DefaultSubnet": ".status.defaultLogicalSwitch",
            "Age": ".metadata.creationTimestamp",
        },
        wide_columns={"Ready": READY},
        status=VpcStatus,
        verbs=("create", "patch"),  # create: ovn-cluster at the first start
    ),
)


class OvnEipSpec(Fields):
    external_subnet: str = ""
    type: str = ""
    v4_ip: str = ""
    v6_ip: str = ""
    mac_address: str = ""


class OvnEip(Object):
    """The fields of an OvnEip that this plugin reads. One that is named after an external port chooses the address of that port."""

    spec: OvnEipSpec = OvnEipSpec()


PROVIDER_NETWORKS: Kind[Object] = Kind("kubeovn.io", "v1", "provider-networks", "ProviderNetwork", Object, namespaced=False, optional=True)
OVN_EIPS: Kind[OvnEip] = Kind("kubeovn.io", "v1", "ovn-eips", "OvnEip", OvnEip, namespaced=False, optional=True)


SYMMETRIC_REPLY = "ecmp_symmetric_reply"
ECMP_MODES = ("", "normal", "ecmp", SYMMETRIC_REPLY)
MAX_NAMES_SHOWN = 3  # Subnets in a message
BFD_ID_FIELD = "Vpc.spec.staticRoutes.bfdId"  # a plugin that supports it lists this name


def problems(vpc: Vpc) -> Iterator[str]:
    """A message for each error that *vpc* has regardless of other objects."""
    return field_errors(VPCS, vpc, _cross_field_errors(vpc))


def _cross_field_errors(vpc: Vpc) -> Iterator[str]:
    """Errors that involve several fields, or values that the CRD lets through."""
    for index, route in enumerate(vpc.spec.static_routes):
        if route.ecmp_mode not in ECMP_MODES:
            unknown = f"spec.staticRoutes[{index}].ecmpMode: {shown(route.ecmp_mode)} is unknown"
            yield f"{unknown}; several routes to one cidr share its traffic without it"
    for index, policy in enumerate(vpc.spec.policy_routes):
        if policy.action == "reroute" and not (policy.next_hops and all(map(net.is_address, policy.next_hops))):
            where = f"spec.policyRoutes[{index}].nextHopIP"
            yield f"{where}: {shown(policy.next_hop_ip)} is not a list of addresses; reroute needs a next hop"
    yield from (message for message in match_errors(vpc) if not isinstance(message, Warn))


def match_errors(vpc: Vpc) -> Iterator[str]:
    """Errors in the matches of its policies. A match that OVN might accept gets only a ``Warn``."""
    for index, policy in enumerate(vpc.spec.policy_routes):
        if policy.match.strip():
            yield from match_problems(f"spec.policyRoutes[{index}].match", policy.match, drops=policy.action == "drop")


class _Status(msgspec.Struct):
    subnets: list[str] = []


def subnets_of(vpc: Vpc) -> list[str]:
    """The names of its Subnets, as its ``status`` says."""
    return msgspec.json.decode(vpc.status, type=_Status).subnets


def in_use_message(vpc: Vpc, subnets: Sequence[str]) -> str:
    """The message that says what keeps *vpc* from being deleted."""
    if len(subnets) == 1:
        return f"Vpc {vpc.metadata.name} still has Subnet {subnets[0]}; delete that first"
    more = f" and {len(subnets) - MAX_NAMES_SHOWN} more" if len(subnets) > MAX_NAMES_SHOWN else ""
    return f"Vpc {vpc.metadata.name} still has {len(subnets)} Subnets: {', '.join(subnets[:MAX_NAMES_SHOWN])}{more}; delete them first"


def deletion_blockers(vpc: Vpc, view: View) -> Iterator[str]:
    """What keeps *vpc*, if it is being deleted."""
    subnets = [subnet.metadata.name for subnet in view.select(SUBNETS, "vpc", vpc.metadata.name)]
    if vpc.metadata.deletion_timestamp and subnets:
        yield in_use_message(vpc, subnets)


def with_learned_routes(vpc: Vpc, view: View, default_vpc: str) -> Vpc:
    """Returns *vpc* with the routes that it has learned by BGP among its static ones."""
    learned = learned_routes(vpc, view) if vpc.metadata.name != default_vpc else []
    if not learned:
        return vpc
    routes = [LearnedRoute(cidr=str(block), next_hop_ip=str(next_hop)) for block, next_hop in learned]
    return msgspec.structs.replace(vpc, spec=msgspec.structs.replace(vpc.spec, static_routes=[*vpc.spec.static_routes, *routes]))
