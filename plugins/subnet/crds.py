"""What the CustomResourceDefinitions of Subnets and IPs have beside the fields that core reads: their columns and ``status``."""

from __future__ import annotations

from typing import Annotated

from ovnloom.sdk import READY, Crd, Field, Fields, Status


class NatMatch(Fields):
    srcIPs: Annotated[str, Field("Sources: addresses or CIDR blocks, separated by commas; all when empty.")] = ""
    dstIPs: Annotated[str, Field("Destinations: addresses or CIDR blocks, separated by commas; all when empty.")] = ""


class AppliedNatRule(Fields):
    ruleID: Annotated[str, Field("Changes when the rule does.")] = ""
    action: Annotated[str, Field("nat or forward")] = ""
    match: Annotated[NatMatch, Field("The traffic that the rule is for.")] = NatMatch()


class SubnetStatus(Status):
    """Numbers of addresses are floats: those of a /64 are too large for an integer in JSON."""

    activate_gateway: Annotated[str, Field("The active gateway node, if it is centralized and has no ECMP.")] = ""
    dhcpV4OptionsUUID: Annotated[str, Field("The UUID of its DHCPv4 options in OVN.")] = ""
    dhcpV6OptionsUUID: Annotated[str, Field("The UUID of its DHCPv6 options in OVN.")] = ""
    mcastQuerierIP: Annotated[str, Field("The source of multicast queries, with enableMulticastSnoop.")] = ""
    mcastQuerierMAC: Annotated[str, Field("The MAC address of these queries.")] = ""
    nat_outgoing_policy_rules: Annotated[tuple[AppliedNatRule, ...], Field("The rules that are in effect.")] = ()
    u2oInterconnectionIP: Annotated[str, Field("The router's address for u2oInterconnection.")] = ""
    u2oInterconnectionMAC: Annotated[str, Field("The router's MAC address for u2oInterconnection.")] = ""
    u2oInterconnectionVPC: Annotated[str, Field("The Vpc of that router.")] = ""
    v4availableIPs: Annotated[float, Field("How many IPv4 addresses are free.")] = 0
    v4availableIPrange: Annotated[str, Field("The free IPv4 addresses, as ranges.")] = ""
    v4usingIPs: Annotated[float, Field("How many IPv4 addresses are in use.")] = 0
    v4usingIPrange: Annotated[str, Field("The IPv4 addresses in use, as ranges.")] = ""
    v6availableIPs: Annotated[float, Field("How many IPv6 addresses are free.")] = 0
    v6available: Annotated[str, Field("The same as text. As a number kubectl would show 1.8446744073709552e+19 for a /64.")] = ""
    v6availableIPrange: Annotated[str, Field("The free IPv6 addresses, as ranges.")] = ""
    v6usingIPs: Annotated[float, Field("How many IPv6 addresses are in use.")] = 0
    v6usingIPrange: Annotated[str, Field("The IPv6 addresses in use, as ranges.")] = ""


OF_SUBNETS = Crd(
    short_names=("subnet",),
    columns={
        "Provider": ".spec.provider",
        "Vpc": ".spec.vpc",
        "Vlan": ".spec.vlan",
        "Protocol": ".spec.protocol",
        "CIDR": ".spec.cidrBlock",
        "Private": ".spec.private",
        "NAT": ".spec.natOutgoing",
        "Default": ".spec.default",
        "GatewayType": ".spec.gatewayType",
        "V4Used": ".status.v4usingIPs",
        "V4Available": ".status.v4availableIPs",
        "V6Used": ".status.v6usingIPs",
        "V6Available": ".status.v6available",
        "ExcludeIPs": ".spec.excludeIps",
        "U2OInterconnectionIP": ".status.u2oInterconnectionIP",
    },
    wide_columns={"Ready": READY},
    status=SubnetStatus,
    verbs=("create", "patch"),  # create: ovn-default and join at the first start
)
OF_IPS = Crd(
    short_names=("ip",),
    columns={
        "V4IP": ".spec.v4IpAddress",
        "V6IP": ".spec.v6IpAddress",
        "Mac": ".spec.macAddress",
        "Node": ".spec.nodeName",
        "Subnet": ".spec.subnet",
    },
    verbs=("create", "patch", "delete"),
)
