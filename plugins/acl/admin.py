"""Policies of a cluster's administrator: AdminNetworkPolicy, BaselineAdminNetworkPolicy (policy.networking.k8s.io/v1alpha1) and
ClusterNetworkPolicy (v1alpha2). Whatever the kind says, it becomes the same subject, rules, peers and ports.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Annotated, Any

import msgspec

from ovnloom.plugins.acl.model import PROTOCOLS, Port
from ovnloom.sdk import CelRule, Crd, Field, Fields, Kind, Node, Object, formats, net, readable

GROUP = "policy.networking.k8s.io"
ACTIONS = {"Allow": "allow-related", "Accept": "allow-related", "Deny": "drop", "Pass": "pass"}


class Pods(msgspec.Struct, rename="camel"):
    namespace_selector: dict[str, Any] = {}
    pod_selector: dict[str, Any] = {}
    namespaces: Any = None


class Subject(msgspec.Struct, rename="camel"):
    namespaces: dict[str, Any] | None = None
    pods: Pods | None = None

    @property
    def selectors(self) -> tuple[Mapping[str, Any], Mapping[str, Any]] | None:
        """Of namespaces and of pods; ``None`` if nobody is named in a way that is known here."""
        if self.pods is not None:
            return self.pods.namespace_selector, self.pods.pod_selector
        return (self.namespaces, {}) if self.namespaces is not None else None


class Peer(Subject, rename="camel"):
    nodes: dict[str, Any] | None = None
    networks: list[str] = []
    domain_names: list[str] = []

    @property
    def blocks(self) -> list[net.Network]:
        """As Kubernetes reads them. Raises ``ValueError`` if one is none."""
        return [net.sloppy_network(cidr) for cidr in self.networks]

    def __bool__(self) -> bool:
        return self.selectors is not None or self.nodes is not None or bool(self.networks or self.domain_names)


class PortNumber(msgspec.Struct, rename="camel"):
    protocol: str = "TCP"
    port: int = 0


class PortRange(msgspec.Struct, rename="camel"):
    protocol: str = "TCP"
    start: int = 0
    end: int = 0


class AdminPort(msgspec.Struct, rename="camel"):
    port_number: PortNumber | None = None
    port_range: PortRange | None = None
    named_port: str = ""

    @property
    def ports(self) -> Iterable[Port]:
        if single := self.port_number:
            yield Port(single.protocol, single.port)
        if span := self.port_range:
            yield Port(span.protocol, span.start, span.end)
        if self.named_port:
            yield from _named(self.named_port)


class ProtocolPort(msgspec.Struct, rename="camel"):
    number: int = 0
    range: PortRange | None = None


class Transport(msgspec.Struct, rename="camel"):
    destination_port: ProtocolPort | None = None


class Protocol(msgspec.Struct, rename="camel"):
    tcp: Transport | None = None
    udp: Transport | None = None
    sctp: Transport | None = None
    destination_named_port: str = ""

    @property
    def ports(self) -> Iterable[Port]:
        for protocol, name in PROTOCOLS.items():
            transport: Transport | None = getattr(self, name)
            if transport is None:
                continue
            port = transport.destination_port
            if port and port.range:
                yield Port(protocol, port.range.start, port.range.end)
            else:
                yield Port(protocol, port.number if port else None)
        if self.destination_named_port:
            yield from _named(self.destination_named_port)


class Rule(msgspec.Struct, rename="camel"):
    name: str = ""
    action: str = ""
    from_: list[Peer] = msgspec.field(default_factory=list, name="from")
    to: list[Peer] = []
    ports_: list[AdminPort] = msgspec.field(default_factory=list, name="ports")
    protocols: list[Protocol] = []

    @property
    def peers(self) -> list[Peer]:
        return self.from_ or self.to

    @property
    def port_entries(self) -> Sequence[AdminPort | Protocol]:
        return self.ports_ or self.protocols

    @property
    def ports(self) -> list[Port]:
        return [port for entry in self.port_entries for port in entry.ports]


class AdminSpec(msgspec.Struct, rename="camel"):
    tier: str = "Admin"
    priority: int = 0
    subject: Subject = msgspec.field(default_factory=Subject)
    ingress: list[Rule] = []
    egress: list[Rule] = []


class AdminPolicy(Object):
    """*step* is what one step of ``spec.priority`` is in OVN's, and so how many rules there can be each way."""

    spec: AdminSpec = msgspec.field(default_factory=AdminSpec)
    status: msgspec.Raw = msgspec.Raw(b"{}")

    kind, api_version, word = "", "", ""
    step = 100
    last = 99

    @property
    def baseline(self) -> bool:
        return False


class AdminNetworkPolicy(AdminPolicy):
    kind, api_version, word = "AdminNetworkPolicy", f"{GROUP}/v1alpha1", "anp"


class BaselineAdminNetworkPolicy(AdminPolicy):
    kind, api_version, word = "BaselineAdminNetworkPolicy", f"{GROUP}/v1alpha1", "banp"

    @property
    def baseline(self) -> bool:
        return True


class ClusterNetworkPolicy(AdminPolicy):
    kind, api_version, word = "ClusterNetworkPolicy", f"{GROUP}/v1alpha2", "cnp"
    step, last = 25, 1000

    @property
    def baseline(self) -> bool:
        return self.spec.tier == "Baseline"


ANPS: Kind[Any] = Kind(GROUP, "v1alpha1", "adminnetworkpolicies", "AdminNetworkPolicy", AdminNetworkPolicy, False, optional=True)
BANPS: Kind[Any] = Kind(
    GROUP, "v1alpha1", "baselineadminnetworkpolicies", "BaselineAdminNetworkPolicy", BaselineAdminNetworkPolicy, False, optional=True
)
CNPS: Kind[Any] = Kind(GROUP, "v1alpha2", "clusternetworkpolicies", "ClusterNetworkPolicy", ClusterNetworkPolicy, False, optional=True)

KINDS = {AdminNetworkPolicy: ANPS, BaselineAdminNetworkPolicy: BANPS, ClusterNetworkPolicy: CNPS}


DOMAIN = Field(max_length=254, pattern=r"^(\*\.)?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.){2,}$", required=True)


class ResolverSpec(msgspec.Struct, rename="camel"):
    name: Annotated[
        str,
        replace(
            DOMAIN,
            description="The domain's name with a dot at its end, maybe a wildcard.",
            rules=(CelRule("self == oldSelf", "the name cannot be changed"),),
        ),
    ] = ""


class ResolvedAddress(msgspec.Struct, rename="camel"):
    ip: str = ""
    ttl_seconds: int = 0


class ResolvedName(msgspec.Struct, rename="camel"):
    resolution_failures: int = 0
    resolved_addresses: list[ResolvedAddress] = []


class ResolverStatus(msgspec.Struct, rename="camel"):
    resolved_names: list[ResolvedName] = []


class LookedUpAddress(Fields):
    ip: Annotated[str, Field("An IPv4 or IPv6 address.", required=True)] = ""
    last_lookup_time: Annotated[str, Field("When it was last seen in an answer.", required=True, format=formats.TIME)] = ""
    ttl_seconds: Annotated[int, Field("How long it is valid from then on.", required=True)] = 0


class LookupCondition(Fields):
    type: Annotated[str, Field(required=True)] = ""
    status: Annotated[str, Field(required=True)] = ""
    observed_generation: int = 0
    last_transition_time: Annotated[str, Field(format=formats.TIME)] = ""
    reason: str = ""
    message: str = ""


class LookedUpName(Fields):
    dns_name: Annotated[str, replace(DOMAIN, description="A name that matches spec.name.")] = ""
    conditions: Annotated[tuple[LookupCondition, ...], Field(keys=("type",))] = ()
    resolution_failures: Annotated[int, Field("How many lookups have failed. Unless it is 0, policies ignore the addresses.")] = 0
    resolved_addresses: Annotated[tuple[LookedUpAddress, ...], Field("The addresses in the answers.", keys=("ip",), required=True)] = ()


class WholeResolverStatus(Fields):
    """With the fields that only others read: for the CustomResourceDefinition."""

    resolved_names: Annotated[
        tuple[LookedUpName, ...], Field("The names that were resolved, with their addresses.", keys=("dnsName",))
    ] = ()


class DNSNameResolver(Object):
    """A domain's name and, in ``status``, the addresses that it was seen to have, by ``domains.py`` or by a plugin of CoreDNS."""

    spec: Annotated[ResolverSpec, Field(required=True)] = msgspec.field(default_factory=ResolverSpec)
    status: ResolverStatus = msgspec.field(default_factory=ResolverStatus)

    def addresses(self, version: int) -> frozenset[str]:
        texts = [a.ip for name in self.status.resolved_names if not name.resolution_failures for a in name.resolved_addresses]
        return frozenset(str(net.address(ip)) for ip in texts if net.is_address(ip) and net.address(ip).version == version)


RESOLVERS: Kind[DNSNameResolver] = Kind(
    "kubeovn.io",
    "v1",
    "dnsnameresolvers",
    "DNSNameResolver",
    DNSNameResolver,
    namespaced=False,
    optional=True,
    crd=Crd(short_names=("dnr",), status=WholeResolverStatus, verbs=("create", "patch", "delete")),
)


def addresses_of(node: Node) -> list[str]:
    """Returns the addresses that a peer with ``nodes`` means."""
    texts = (readable(one.address) for one in node.status.addresses if one.type in ("InternalIP", "ExternalIP"))
    return [text for text in texts if text]


def _named(name: str) -> Iterable[Port]:
    """A name without a protocol means the ports of that name of each."""
    return (Port(protocol, name) for protocol in PROTOCOLS)
