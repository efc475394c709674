"""The rules that use an OvnEip: OvnFip, OvnSnatRule, OvnDnatRule and RouterLBRule."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Annotated, Any, Final, TypeVar

import msgspec
from msgspec.structs import replace

from ovnloom.sdk import Conditions, Crd, Field, Fields, Kind, Object, formats, last_valid_spec, net

DISTRIBUTED, CENTRALIZED = "distributed", "centralized"
VIP = "vip"
PROTOCOLS: Final = ("tcp", "udp", "sctp")


def _check_protocol(text: str) -> None:
    if text.lower() not in PROTOCOLS:
        raise ValueError(text)


def _check_port(text: str) -> None:
    if not (text.isascii() and text.isdigit() and 1 <= int(text) <= 65535):
        raise ValueError(text)


PROTOCOL = formats.Format("a protocol", "tcp, udp or sctp", _check_protocol)
PORT = formats.Format("a port", "80, from 1 to 65535", _check_port)
BLOCK = formats.Format("an address or a CIDR block", "10.0.0.0/24", net.block_of)
_PORT_NUMBER = Field(required=True, minimum=1, maximum=65535, stored_anyway=True)
_IP_TYPE = Field("What ipName names: an IP object when empty, or a Vip.", allowed=("", "ip", VIP))
_VPC = Field("The Vpc of the addresses below; without them it follows from ipName.")


class OvnFipSpec(Fields):
    ovn_eip: Annotated[str, Field("The OvnEip with the external address.", required="name an OvnEip", stored_anyway=True)] = ""
    ip_type: Annotated[str, _IP_TYPE] = ""
    ip_name: Annotated[str, Field("The target. The IP object of a Pod is called POD.NAMESPACE.")] = ""
    type: Annotated[
        str,
        Field(
            "distributed: traffic passes the Pod's own node; centralized: the gateway node of the Vpc.",
            allowed=("", CENTRALIZED, DISTRIBUTED),
        ),
    ] = ""
    vpc: Annotated[str, _VPC] = ""
    v4_ip: Annotated[str, Field("The target address, instead of ipName.", format=formats.IPV4)] = ""
    v6_ip: Annotated[str, Field("The target address, instead of ipName.", format=formats.IPV6)] = ""


class OvnSnatRuleSpec(Fields):
    ovn_eip: Annotated[
        str, Field("The OvnEip with the source address that external hosts see.", required="name an OvnEip", stored_anyway=True)
    ] = ""
    vpc_subnet: Annotated[str, Field("The Subnet whose traffic is translated.")] = ""
    ip_name: Annotated[str, Field("The IP object of the Pod whose traffic is translated: POD.NAMESPACE.")] = ""
    vpc: Annotated[str, _VPC] = ""
    v4_ip_cidr: Annotated[str, Field("The source block or address, instead of vpcSubnet and ipName.", format=BLOCK)] = ""
    v6_ip_cidr: Annotated[str, Field("The source block or address, instead of vpcSubnet and ipName.", format=BLOCK)] = ""


class OvnDnatRuleSpec(Fields):
    ovn_eip: Annotated[str, Field("The OvnEip with the external address.", required="name an OvnEip", stored_anyway=True)] = ""
    ip_type: Annotated[str, _IP_TYPE] = ""
    ip_name: Annotated[str, Field("The target. The IP object of a Pod is called POD.NAMESPACE.")] = ""
    protocol: Annotated[str, Field("tcp, udp or sctp; tcp when empty.", format=PROTOCOL)] = ""
    internal_port: Annotated[
        str, Field("The port of the target.", required="name the port of the Pod", format=PORT, stored_anyway=True)
    ] = ""
    external_port: Annotated[
        str, Field("The port of the external address.", required="name the port of the OvnEip", format=PORT, stored_anyway=True)
    ] = ""
    vpc: Annotated[str, _VPC] = ""
    v4_ip: Annotated[str, Field("The target address, instead of ipName.", format=formats.IPV4)] = ""
    v6_ip: Annotated[str, Field("The target address, instead of ipName.", format=formats.IPV6)] = ""


class BalancedPort(Fields):
    name: Annotated[str, Field("The name of the port in the rule's Service.")] = ""
    protocol: Annotated[str, Field("TCP, UDP or SCTP.", format=PROTOCOL)] = "TCP"
    port: Annotated[int, _PORT_NUMBER, Field("The port that clients connect to.")] = 0
    target_port: Annotated[int, _PORT_NUMBER, Field("The port of the backends.")] = 0


class RouterLBRuleSpec(Fields):
    vpc: Annotated[str, Field("The Vpc of the backends.", required="name the Vpc of the backends", stored_anyway=True)] = ""
    ovn_eip: Annotated[str, Field("The OvnEip with the external address. Without one the rule is switched off.")] = ""
    namespace: Annotated[str, Field("Where the selected Pods are. Empty means default.")] = ""
    selector: Annotated[tuple[str, ...], Field('Labels of the backend Pods, each as "key:value".', max_entries=100)] = ()
    endpoints: Annotated[
        tuple[str, ...], Field("Addresses of backends, instead of selected Pods.", max_entries=1_000, format=formats.ADDRESS)
    ] = ()
    session_affinity: Annotated[str, Field("None or ClientIP.", allowed=("", "None", "ClientIP"))] = ""
    ports: Annotated[
        tuple[BalancedPort, ...], Field("The ports to balance.", required="name at least one port", stored_anyway=True, max_entries=1_000)
    ] = ()


class _RuleStatus(Fields):
    """What is in effect now, which may differ from ``spec``."""

    vpc: Annotated[str, Field("The Vpc in which the rule is in effect.")] = ""
    v4_eip: Annotated[str, Field("The external IPv4 address.")] = ""
    v6_eip: Annotated[str, Field("The external IPv6 address.")] = ""
    ready: Annotated[bool, Field("The rule is in effect as spec says.")] = False
    conditions: Conditions = []


class OvnFipStatus(_RuleStatus):
    v4_ip: Annotated[str, Field("The internal IPv4 address.")] = ""
    v6_ip: Annotated[str, Field("The internal IPv6 address.")] = ""
    mac_address: Annotated[str, Field("The MAC address of the OvnEip, if the rule is distributed.")] = ""


class OvnSnatRuleStatus(_RuleStatus):
    v4_ip_cidr: Annotated[str, Field("The IPv4 source that is translated.")] = ""
    v6_ip_cidr: Annotated[str, Field("The IPv6 source that is translated.")] = ""


class OvnDnatRuleStatus(_RuleStatus):
    v4_ip: Annotated[str, Field("The internal IPv4 address.")] = ""
    v6_ip: Annotated[str, Field("The internal IPv6 address.")] = ""
    ip_name: Annotated[str, Field("The value of spec.ipName that is in effect.")] = ""
    protocol: Annotated[str, Field("The value of spec.protocol that is in effect.")] = ""
    internal_port: Annotated[str, Field("The value of spec.internalPort that is in effect.")] = ""
    external_port: Annotated[str, Field("The value of spec.externalPort that is in effect.")] = ""


class RouterLBRuleStatus(Fields):
    ports: Annotated[str, Field("The balanced ports, such as 80/TCP,53/UDP.")] = ""
    service: Annotated[str, Field("The Service that the controller creates for the rule, as NAMESPACE/NAME.")] = ""
    conditions: Conditions = []


class Rule(Object):
    """What the rules have in common. Each has a ``spec`` with ``ovn_eip``."""

    spec: Any = None
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def eip(self) -> str:
        """The name of its OvnEip."""
        return str(self.spec.ovn_eip)

    @property
    def claims(self) -> Collection[str]:
        """What the rule needs exclusively, in the words of messages: an external address, a port of one, or a source of SNAT."""
        return ()

    @property
    def targets(self) -> Collection[str]:
        """Where external hosts are sent, as ``spec`` says it: the name of an IP object or Vip, addresses, or a selector."""
        return ()


class OvnFip(Rule):
    """One-to-one NAT: the external address leads to one Pod, and is the source of that Pod's outgoing traffic."""

    spec: OvnFipSpec = OvnFipSpec()

    @property
    def claims(self) -> Collection[str]:
        return [f"address of {self.eip}"]

    @property
    def targets(self) -> Collection[str]:
        return _targets(self.spec)


class OvnSnatRule(Rule):
    """Source NAT: outgoing traffic of a Subnet, a block or a Pod gets the external address."""

    spec: OvnSnatRuleSpec = OvnSnatRuleSpec()

    @property
    def blocks(self) -> list[str]:
        """``v4IpCidr`` and ``v6IpCidr`` in normal form. A block of one address has no prefix length."""
        blocks = []
        for text in (self.spec.v4_ip_cidr, self.spec.v6_ip_cidr):
            with suppress(ValueError):  # validation reports it
                network = net.block_of(text)
                blocks.append(net.text(network.version, network.first) if network.first == network.last else str(network))
        return blocks

    @property
    def claims(self) -> Collection[str]:
        """Its sources, as ``spec`` names them."""
        spec = self.spec
        if spec.v4_ip_cidr or spec.v6_ip_cidr:
            return [f"block {text}" for text in self.blocks]
        return [f"subnet {spec.vpc_subnet}" if spec.vpc_subnet else f"ip {spec.ip_name}"]


class OvnDnatRule(Rule):
    """Port forwarding: a port of the external address leads to a port of one Pod."""

    spec: OvnDnatRuleSpec = OvnDnatRuleSpec()

    @property
    def protocol(self) -> str:
        return self.spec.protocol.lower() or "tcp"

    def forwards_to(self, port: BalancedPort) -> bool:
        return (port.protocol.lower(), port.port) == (self.protocol, int(self.spec.internal_port))

    @property
    def claims(self) -> Collection[str]:
        return [f"port {self.spec.external_port.lstrip('0')}/{self.protocol} of {self.eip}"]

    @property
    def targets(self) -> Collection[str]:
        return _targets(self.spec)


class RouterLBRule(Rule):
    """Load balancing: ports of the external address lead to several Pods."""

    spec: RouterLBRuleSpec = RouterLBRuleSpec()

    @property
    def switch_rule_name(self) -> str:
        """The SwitchLBRule that balances its ports, and the Service that finds its Pods."""
        return f"rlr-{self.metadata.name}"

    @property
    def claims(self) -> Collection[str]:
        return [f"port {port.port}/{port.protocol.lower()} of {self.eip}" for port in self.spec.ports]

    @property
    def targets(self) -> Collection[str]:
        spec = self.spec
        return [" ".join(sorted(spec.endpoints) or (spec.vpc, spec.namespace or "default", *sorted(self.labels.values())))]

    @property
    def labels(self) -> dict[str, str]:
        """Those of the Pods that it selects."""
        return labels_of(self.spec.selector)


def labels_of(selector: Iterable[str]) -> dict[str, str]:
    pairs = (entry.partition(":") for entry in selector)
    return {key.strip(): value.strip() for key, _, value in pairs}


def _targets(spec: OvnFipSpec | OvnDnatRuleSpec) -> list[str]:
    return [spec.ip_name] if spec.ip_name else [str(net.address(text)) for text in (spec.v4_ip, spec.v6_ip) if net.is_address(text)]


R = TypeVar("R", bound=Rule)


def last_applied(rule: R) -> R | None:
    """*rule* with its last valid ``spec``; ``None`` if it has never been valid."""
    spec = last_valid_spec(rule, type(rule.spec))
    return replace(rule, spec=spec) if spec else None


def _versions(rule: R) -> list[R]:
    """*rule* with its current ``spec``, and with its last valid one."""
    previous = last_applied(rule)
    return [rule, previous] if previous else [rule]


def _vpcs_of_blocks(rule: Rule) -> set[str]:
    """Returns the Vpcs in which *rule* translates a block of more than one address."""
    snats = (version for version in _versions(rule) if isinstance(version, OvnSnatRule))
    return {snat.spec.vpc for snat in snats if any("/" in block for block in snat.blocks)}


# indexes of rules
INDEXES = {
    "eip": lambda rule: {version.eip for version in _versions(rule)},
    "claim": lambda rule: {claim for version in _versions(rule) for claim in version.claims},
    "target": lambda rule: {target for version in _versions(rule) for target in version.targets},
    "block in": _vpcs_of_blocks,
}


def _kind(
    struct: type[R],
    plural: str,
    short_name: str,
    status: type[msgspec.Struct],
    columns: dict[str, str],
    *,
    generated_for_pods: bool = False,
) -> Kind[R]:
    """*generated_for_pods*: annotations of Pods become such rules, too."""
    return Kind(
        "kubeovn.io",
        "v1",
        plural,
        struct.__name__,
        struct,
        namespaced=False,
        indexes=INDEXES,
        invalid_reason=f"Validate{struct.__name__}Failed",
        ready_reason="ReconcileSucceeded",
        crd=Crd(
            short_names=(short_name,),
            columns=columns,
            status=status,
            verbs=("create", "patch", "delete") if generated_for_pods else ("patch",),
        ),
    )


_EXTERNAL_COLUMNS = {"V4Eip": ".status.v4Eip", "V6Eip": ".status.v6Eip"}
_INTERNAL_COLUMNS = {"V4Ip": ".status.v4Ip", "V6Ip": ".status.v6Ip"}
OVN_FIPS = _kind(
    OvnFip,
    "ovn-fips",
    "ofip",
    OvnFipStatus,
    {
        "Vpc": ".status.vpc",
        "Type": ".spec.type",
        **_EXTERNAL_COLUMNS,
        **_INTERNAL_COLUMNS,
        "Ready": ".status.ready",
        "IpType": ".spec.ipType",
        "IpName": ".spec.ipName",
    },
    generated_for_pods=True,
)
OVN_SNAT_RULES = _kind(
    OvnSnatRule,
    "ovn-snat-rules",
    "osnat",
    OvnSnatRuleStatus,
    {"Vpc": ".status.vpc", **_EXTERNAL_COLUMNS, "V4IpCidr": ".status.v4IpCidr", "V6IpCidr": ".status.v6IpCidr", "Ready": ".status.ready"},
    generated_for_pods=True,
)
OVN_DNAT_RULES = _kind(
    OvnDnatRule,
    "ovn-dnat-rules",
    "odnat",
    OvnDnatRuleStatus,
    {
        "Vpc": ".status.vpc",
        "Eip": ".spec.ovnEip",
        "Protocol": ".status.protocol",
        **_EXTERNAL_COLUMNS,
        **_INTERNAL_COLUMNS,
        "InternalPort": ".status.internalPort",
        "ExternalPort": ".status.externalPort",
        "IpName": ".spec.ipName",
        "Ready": ".status.ready",
    },
)
ROUTER_LB_RULES = _kind(
    RouterLBRule,
    "router-lb-rules",
    "rlr",
    RouterLBRuleStatus,
    {
        "ovnEip": ".spec.ovnEip",
        "vpc": ".spec.vpc",
        "port(s)": ".status.ports",
        "service": ".status.service",
        "age": ".metadata.creationTimestamp",
    },
)
RULES: tuple[Kind[Rule], ...] = (OVN_FIPS, OVN_SNAT_RULES, OVN_DNAT_RULES, ROUTER_LB_RULES)


def kind_of(rule: Rule) -> Kind[Rule]:
    return next(kind for kind in RULES if isinstance(rule, kind.struct))


def kind_and_name(rule: Rule) -> str:
    """Kind and name, for messages."""
    return f"{type(rule).__name__} {rule.metadata.name}"
