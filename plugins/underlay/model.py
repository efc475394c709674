"""ProviderNetwork and Vlan: which NIC connects each node to a physical network, and the VLANs in it."""

from __future__ import annotations

import re
from hashlib import sha256
from typing import Annotated, Any, NamedTuple

import msgspec

from ovnloom.sdk import Crd, Field, Fields, Kind, LabelSelector, Node, Object, Subnet, formats, net, selectors
from ovnloom.sdk.names import report_key

MAX_NETWORK_NAME = 12  # the bridge is called ``br-NAME``, and a device name has at most 15 characters
HIGHEST_ID = 4095  # the CRD accepts it, as Kube-OVN's does, but IEEE 802.1Q reserves it
_NIC_PATTERN, _MAX_NIC_NAME = r"^[^/\s]+$", 15


def _check_nic_name(name: str) -> None:
    if len(name) > _MAX_NIC_NAME or not re.fullmatch(_NIC_PATTERN, name):
        raise ValueError(name)


NIC = formats.Format("the name of a NIC", "eth1", _check_nic_name)


class CustomInterface(Fields):
    interface: Annotated[str, Field("The NIC that leads to the network.", format=NIC, pattern=_NIC_PATTERN, max_length=_MAX_NIC_NAME)] = ""
    nodes: Annotated[tuple[str, ...], Field("The nodes that use this NIC.")] = ()


class ProviderNetworkSpec(Fields):
    default_interface: Annotated[
        str,
        Field(
            "The NIC that leads to the network, on each node that customInterfaces does not name.",
            required="name the NIC that leads to the network, such as eth1",
            format=NIC,
            pattern=_NIC_PATTERN,
            max_length=_MAX_NIC_NAME,
        ),
    ] = ""
    custom_interfaces: Annotated[tuple[CustomInterface, ...], Field("Nodes with another NIC.", max_entries=1000)] = ()
    node_selector: Annotated[LabelSelector | None, Field("The nodes that are in the network; all but excludeNodes when empty.")] = None
    exclude_nodes: Annotated[tuple[str, ...], Field("Nodes that are not in the network. Ignored if nodeSelector is set.")] = ()
    exchange_link_name: Annotated[bool, Field("The bridge gets the NIC's name, and the NIC gets the bridge's.")] = False
    vlan_interfaces: Annotated[tuple[str, ...], Field("VLAN interfaces of the node whose addresses move onto the bridge.")] = ()
    preserve_vlan_interfaces: Annotated[bool, Field("The same for all VLAN interfaces of the NIC.")] = False
    auto_create_vlan_subinterfaces: Annotated[bool, Field("If the NIC is a VLAN interface like eth0.10, create it where missing.")] = False


class ProviderNetworkStatus(Fields):
    ready: Annotated[bool, Field("It has nodes, and all of them are connected.")] = False
    ready_nodes: Annotated[tuple[str, ...], Field("The nodes that are connected.")] = ()
    not_ready_nodes: Annotated[tuple[str, ...], Field("The nodes that should be connected, and are not.")] = ()
    vlans: Annotated[tuple[str, ...], Field("Its Vlans, without those that conflict.")] = ()
    conditions: list[dict[str, Any]] = []  # one for each node, with its name in ``node``


class ProviderNetwork(Object):
    """A physical network, and the NIC through which each node is in it."""

    spec: ProviderNetworkSpec = ProviderNetworkSpec()
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def bridge(self) -> str:
        """The Open vSwitch bridge of this network on each node. With ``exchangeLinkName`` it has the NIC's name instead."""
        return f"br-{self.metadata.name}"

    def includes(self, node: Node) -> bool:
        """Whether *node* should be in this network. If ``nodeSelector`` is set, it alone decides, as in Kube-OVN."""
        if self.spec.node_selector is not None:
            return selectors.matches(self.spec.node_selector, node.metadata.labels)
        excluded = node.metadata.annotations.get(report_key(self.metadata.name, "exclude")) == "true"
        return not excluded and node.metadata.name not in self.spec.exclude_nodes

    def nic_of(self, node: Node) -> str:
        """The NIC of *node* that leads to the network."""
        for custom in self.spec.custom_interfaces:
            if node.metadata.name in custom.nodes:
                return custom.interface
        return node.metadata.annotations.get(report_key(self.metadata.name, "interface")) or self.spec.default_interface


class NodeReport(NamedTuple):
    """The state that a node's agent reports for a network. *mtu* is that of its NIC; 0 if unknown.

    *ready*: the node has the bridge, even with *no_carrier* on its NIC.
    """

    ready: bool
    interface: str
    mtu: int
    error: str
    warning: str = ""
    no_carrier: bool = False

    @property
    def is_connected(self) -> bool:
        return self.ready and not self.no_carrier

    @property
    def carrier_problem(self) -> str:
        """A message with the fix if the node has the bridge and its link is dead; otherwise empty."""
        if not (self.ready and self.no_carrier):
            return ""
        return f"{self.interface or 'its NIC'} has no carrier; check that it is up, its cable, and the port of the switch"


def report_of(node: Node, network: str) -> NodeReport:
    labels = node.metadata.labels
    mtu = labels.get(report_key(network, "mtu"), "")
    return NodeReport(
        labels.get(report_key(network, "ready")) == "true",
        labels.get(report_key(network, "interface"), ""),
        int(mtu) if mtu.isdecimal() and len(mtu) < 6 else 0,
        node.metadata.annotations.get(report_key(network, "err_mesg"), ""),
        node.metadata.annotations.get(report_key(network, "warning"), ""),
        report_key(network, "no_carrier") in node.metadata.annotations,
    )


class VlanSpec(Fields):
    id: Annotated[int, Field("The VLAN ID; 0 means untagged.", minimum=0, maximum=HIGHEST_ID)] = 0
    provider: Annotated[str, Field("The ProviderNetwork that it is in.", required=True)] = ""
    vlan_id: Annotated[int, Field("The older name of id.", minimum=0, maximum=HIGHEST_ID)] = 0
    provider_interface_name: Annotated[str, Field("The older name of provider.")] = ""


class VlanStatus(Fields):
    subnets: Annotated[tuple[str, ...], Field("The Subnets on this Vlan.")] = ()
    conflict: Annotated[bool, Field("An older Vlan has the same ID in this network, and wins.")] = False
    conditions: list[dict[str, Any]] = []


class Vlan(Object):
    """A VLAN of a provider network; 0 is its untagged part."""

    spec: VlanSpec = VlanSpec()
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def tag(self) -> int:
        return self.spec.id or self.spec.vlan_id

    @property
    def network(self) -> str:
        """The name of its ProviderNetwork."""
        return self.spec.provider or self.spec.provider_interface_name


class _SubnetStatus(Fields):
    u2o_interconnection_ip: str = msgspec.field(default="", name="u2oInterconnectionIP")


def interconnection_addresses(subnet: Subnet) -> tuple[str, ...]:
    """The addresses of the Vpc's router in *subnet*, as its ``status`` has them."""
    try:
        text = msgspec.json.decode(subnet.status, type=_SubnetStatus).u2o_interconnection_ip
    except msgspec.DecodeError:  # somebody else wrote it
        return ()
    return tuple(
        part for part in text.split(",") if subnet.spec.cidr_block and net.is_address(part) and net.contains(subnet.spec.cidr_block, part)
    )


def router_mac(port: str, recorded: str) -> str:
    """The MAC address of the router's port in a Subnet on a VLAN: the *recorded* one, or one derived from the name of the *port*."""
    return recorded or "02:" + sha256(port.encode()).digest()[:5].hex(":")


# indexes of Subnets
SUBNET_INDEXES = {
    "vlan": lambda subnet: [subnet.spec.vlan] if subnet.spec.vlan else [],
    "on a vlan": lambda subnet: ["true"] if subnet.spec.vlan else [],
}
PROVIDER_NETWORKS = Kind(
    "kubeovn.io",
    "v1",
    "provider-networks",
    "ProviderNetwork",
    ProviderNetwork,
    namespaced=False,
    crd=Crd(
        short_names=("pn",),
        columns={"DefaultInterface": ".spec.defaultInterface", "Ready": ".status.ready"},
        status=ProviderNetworkStatus,
        verbs=("create", "patch"),  # create: the default one of the configuration file
    ),
)
VLANS = Kind(
    "kubeovn.io",
    "v1",
    "vlans",
    "Vlan",
    Vlan,
    namespaced=False,
    indexes={"network": lambda vlan: [vlan.network], "network and id": lambda vlan: [f"{vlan.network} {vlan.tag}"]},
    invalid_reason="ValidateVlanFailed",
    ready_reason="ValidateVlanSuccess",
    crd=Crd(
        short_names=("vlan",),
        columns={"ID": ".spec.id", "Provider": ".spec.provider", "conflict": ".status.conflict"},
        status=VlanStatus,
        verbs=("create", "patch"),
    ),
)


SERVICES: Kind[Object] = Kind("", "v1", "services", "Service", Object)  # to tell whether the cluster has DNS
