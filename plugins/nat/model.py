"""OvnEip: an address in an external Subnet."""

from __future__ import annotations

from typing import Annotated

from ovnloom.sdk import CelRule, Crd, Field, Fields, Kind, Object, Status, formats, net
from ovnloom.sdk.names import ANNOTATION, ROUTER_OF, port_without_pod

NODE_GATEWAY = "ovnloom.io/gateway"  # on Nodes: the next hop that it runs in an external Subnet, as JSON
NODE_GATEWAY_LABEL = ANNOTATION + "node-ext-gw"  # "true" while it runs that, "false" afterwards; written by the agent
NODE_GATEWAY_ERROR = "ovnloom.io/gateway-error"  # on Nodes: why it cannot; written by the agent
NAT, ROUTER_PORT, SWITCH_PORT = "nat", "lrp", "lsp"
SAME_TYPE = CelRule(
    "(has(self.type) && self.type != '' ? self.type : 'nat') == (has(oldSelf.type) && oldSelf.type != '' ? oldSelf.type : 'nat')",
    "type cannot change; make another OvnEip",
)


class OvnEipSpec(Fields):
    external_subnet: Annotated[str, Field("The external Subnet of the address; external when empty.")] = ""
    type: Annotated[
        str,
        Field(
            "nat: for the rules that name it; lrp: for a port of a router; lsp: for a port of the Subnet's switch. nat when empty.",
            allowed=("", NAT, ROUTER_PORT, SWITCH_PORT),
        ),
    ] = ""
    v4_ip: Annotated[str, Field("A free one when empty.", format=formats.IPV4)] = ""
    v6_ip: Annotated[str, Field("A free one when empty.", format=formats.IPV6)] = ""
    mac_address: Annotated[str, Field("Its MAC address; generated when empty.")] = ""


class OvnEipStatus(Status):
    v4_ip: Annotated[str, Field("Its IPv4 address.")] = ""
    v6_ip: Annotated[str, Field("Its IPv6 address.")] = ""
    mac_address: Annotated[str, Field("Its MAC address.")] = ""
    type: Annotated[str, Field("nat, lrp or lsp.")] = ""
    nat: Annotated[str, Field("What it is used for: dnat, fip, lb and snat, with commas between.")] = ""
    vpc: Annotated[str, Field("The Vpc whose rules use it.")] = ""
    ready: Annotated[bool, Field("It has its address and can be used.")] = False


class OvnEip(Object):
    """An external address, for NAT rules or for a port of a router or switch."""

    spec: Annotated[OvnEipSpec, Field(rules=(SAME_TYPE,))] = OvnEipSpec()
    status: OvnEipStatus = OvnEipStatus()

    @property
    def type(self) -> str:
        return self.spec.type or NAT

    @property
    def owned_by_vpc(self) -> bool:
        """Whether the controller created it to publish the external address of a Vpc's router. A restore drops only its owner."""
        return ROUTER_OF in self.metadata.annotations or any(owner.kind == "Vpc" for owner in self.metadata.owner_references)

    @property
    def port(self) -> str:
        """The port name that its addresses are leased under, unless they are a router's. Only type ``lsp`` has such a port in OVN."""
        name = self.metadata.name
        return name if self.type == SWITCH_PORT else port_without_pod("eip", name)

    @property
    def addresses(self) -> tuple[str, ...]:
        """The addresses that ``spec`` requests, in normal form."""
        return tuple(str(net.address(text)) if net.is_address(text) else text for text in (self.spec.v4_ip, self.spec.v6_ip) if text)


OVN_EIPS: Kind[OvnEip] = Kind(
    "kubeovn.io",
    "v1",
    "ovn-eips",
    "OvnEip",
    OvnEip,
    namespaced=False,
    invalid_reason="ValidateOvnEipFailed",
    ready_reason="ReconcileSucceeded",
    crd=Crd(
        short_names=("oeip",),
        columns={
            "V4IP": ".status.v4Ip",
            "V6IP": ".status.v6Ip",
            "Mac": ".status.macAddress",
            "Type": ".status.type",
            "Nat": ".status.nat",
            "Ready": ".status.ready",
            "ExternalSubnet": ".spec.externalSubnet",
        },
        verbs=("create", "patch", "delete"),
    ),
)
