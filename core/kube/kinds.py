"""The kinds that core itself and more than one plugin speak of."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Annotated, Self

import msgspec

from ovnloom.core.base.net import (
    Network,
    address,
    address_range,
    complete_gateway,
    enclosing_blocks,
    family,
    gateways_by_block,
    is_address,
    networks,
    sloppy_address,
)
from ovnloom.core.kube import formats
from ovnloom.core.kube.fields import Field
from ovnloom.core.kube.names import (
    APPLIED_CIDR,
    CHASSIS,
    CONTROLLER_FINALIZERS,
    DEFAULT_PROVIDER,
    OWNER_UID,
    RESERVED_LABEL,
    RETIRING_BLOCKS,
    in_ovn,
    node_group,
    router_port,
    switch_port,
)
from ovnloom.core.kube.resource import Kind, Metadata, Object
from ovnloom.core.kube.schema import LabelSelector

ADDRESS_OR_RANGE = formats.Format("an address or a range", "10.0.0.5 or 10.0.0.5..10.0.0.9", address_range)


class ContainerPort(msgspec.Struct, rename="camel"):
    name: str = ""
    container_port: int = 0
    protocol: str = "TCP"
    host_port: int = 0
    host_ip: str = msgspec.field(default="", name="hostIP")


class Container(msgspec.Struct, rename="camel"):
    ports: list[ContainerPort] = []


class InitContainer(Container):
    """One with the restart policy ``Always`` runs beside the others, as long as the pod does: a sidecar."""

    restart_policy: str = ""


class PodSpec(msgspec.Struct, rename="camel"):
    node_name: str = ""
    host_network: bool = False
    restart_policy: str = "Always"
    containers: list[Container] = []
    init_containers: list[InitContainer] = []


class PodStatus(msgspec.Struct, rename="camel"):
    phase: str = ""


class Pod(Object):
    """A Pod."""

    spec: PodSpec = msgspec.field(default_factory=PodSpec)
    status: PodStatus = msgspec.field(default_factory=PodStatus)

    @property
    def finished(self) -> bool:
        """Whether it has ended for good and has no address any more."""
        return self.status.phase in ("Succeeded", "Failed")

    @property
    def ports(self) -> Iterator[ContainerPort]:
        """The ports that its containers and sidecars name, in the order in which Kubernetes looks them up."""
        for container in self.spec.containers:
            yield from container.ports
        for container in self.spec.init_containers:
            if container.restart_policy == "Always":
                yield from container.ports


class Namespace(Object):
    """A Namespace."""

    pass


class NodeAddress(msgspec.Struct, rename="camel", frozen=True):
    type: str = ""
    address: str = ""


def readable(spelled: str) -> str:
    """An address of a Kubernetes object in normal form; ``""`` if Kubernetes cannot read it."""
    try:
        return str(sloppy_address(spelled))
    except ValueError:
        return ""


class NodeStatus(msgspec.Struct, rename="camel"):
    addresses: list[NodeAddress] = []


class Node(Object):
    """A Node."""

    status: NodeStatus = msgspec.field(default_factory=NodeStatus)

    @property
    def internal_ips(self) -> list[str]:
        """Its addresses of the type InternalIP, in normal form. The node reaches its pods from them: a kubelet's probes, for instance."""
        addresses = dict.fromkeys(readable(a.address) for a in self.status.addresses if a.type == "InternalIP")
        return [address for address in addresses if address]


class NodeCondition(msgspec.Struct, rename="camel", frozen=True):
    type: str = ""
    status: str = ""


class ConditionedNodeStatus(NodeStatus, rename="camel"):
    conditions: list[NodeCondition] = []


class ConditionedNode(Node):
    """A Node with its conditions, for plugins that have to know whether it is ready."""

    status: ConditionedNodeStatus = msgspec.field(default_factory=ConditionedNodeStatus)

    @property
    def ready(self) -> bool:
        """Whether the Node's condition ``Ready`` is true or missing."""
        return all(one.status == "True" for one in self.status.conditions if one.type == "Ready")

    @property
    def unreachable(self) -> bool:
        """Whether its kubelet has stopped reporting. A node that reports that it is not ready usually still forwards packets."""
        return any(one.status == "Unknown" for one in self.status.conditions if one.type == "Ready")


class StatefulSetOrdinals(msgspec.Struct, rename="camel"):
    start: int = 0


class StatefulSetSpec(msgspec.Struct, rename="camel"):
    replicas: int = 1
    ordinals: StatefulSetOrdinals | None = None


class StatefulSet(Object):
    """A StatefulSet."""

    spec: StatefulSetSpec = msgspec.field(default_factory=StatefulSetSpec)


class NatMatch(msgspec.Struct, rename="camel"):
    src_ips: Annotated[str, Field("Sources: addresses or CIDR blocks, separated by commas; all when empty.")] = msgspec.field(
        default="", name="srcIPs"
    )
    dst_ips: Annotated[str, Field("Destinations: addresses or CIDR blocks, separated by commas; all when empty.")] = msgspec.field(
        default="", name="dstIPs"
    )


class NatRule(msgspec.Struct, rename="camel"):
    match: Annotated[NatMatch, Field("The traffic that the rule is for.")] = msgspec.field(default_factory=NatMatch)
    action: Annotated[str, Field("nat or forward", allowed=("", "nat", "forward"))] = ""


class U2oFeatures(msgspec.Struct, rename="camel"):
    overlay_only_routing: Annotated[bool, Field("Only traffic to overlay Subnets takes the Vpc's router, not that to other VLANs.")] = False


class SubnetAcl(msgspec.Struct, rename="camel", frozen=True):
    direction: Annotated[str, Field("to-lport (towards a Pod) or from-lport (from a Pod).")] = ""
    priority: Annotated[int, Field("The highest one that matches wins.")] = 0
    match: Annotated[str, Field("An expression of OVN, such as ip4.src == 10.0.0.0/8.")] = ""
    action: Annotated[str, Field("allow-related, allow-stateless, allow, drop, reject or pass.")] = ""


class _LeftOut(list[str]):
    """The value of a list that an object does not have. It equals ``[]``, which an author may have written."""


class SubnetSpec(msgspec.Struct, rename="camel"):
    cidr_block: Annotated[str, Field('The network, "v4,v6" for both families.')] = ""
    gateway: Annotated[str, Field('Address of the router\'s port, "v4,v6"; the first usable one when empty.')] = ""
    exclude_ips: Annotated[
        list[str], Field('Addresses and ranges "a..b" that are never assigned.', max_entries=10_000, format=ADDRESS_OR_RANGE)
    ] = msgspec.field(default_factory=_LeftOut)
    protocol: Annotated[str, Field("IPv4, IPv6 or Dual; follows from cidrBlock.", allowed=("", "IPv4", "IPv6", "Dual", "Mac"))] = ""
    provider: Annotated[str, Field("ovn, or <attachment>.<namespace>.ovn for secondary interfaces.")] = ""
    vpc: Annotated[str, Field("The Vpc it belongs to; ovn-cluster when empty.")] = ""
    vlan: Annotated[str, Field("The Vlan that puts it on a physical network; an overlay when empty.")] = ""
    namespaces: Annotated[list[str], Field("Namespaces whose Pods get their address here.", max_entries=10_000)] = []
    namespace_selectors: Annotated[list[LabelSelector], Field("Like namespaces, by their labels.")] = []
    default: Annotated[bool, Field("Pods of namespaces that are bound to no Subnet get their address here.")] = False
    private: Annotated[bool, Field("Only allowSubnets and the nodes may reach it.")] = False
    nat_outgoing: Annotated[bool, Field("Traffic that leaves the cluster gets the node's address.")] = False
    gateway_type: Annotated[
        str,
        Field(
            "distributed: traffic leaves by the Pod's own node; centralized: by gatewayNode.", allowed=("", "distributed", "centralized")
        ),
    ] = ""
    gateway_node: Annotated[
        str, Field("The gateway nodes if gatewayType is centralized, separated by commas. NODE:ADDRESS sets the source of NAT.")
    ] = ""
    logical_gateway: Annotated[bool, Field("On a VLAN: the gateway is the Vpc's router, not one in the physical network.")] = False
    enable_lb: Annotated[bool | None, Field("false: kube-proxy, not OVN, balances Services for its Pods.")] = None
    mtu: Annotated[int, Field("Bytes; 0 leaves it to the agent.")] = 0
    disable_gateway_check: Annotated[bool, Field("On a VLAN: Pods start even if the gateway does not answer.")] = False
    allow_subnets: Annotated[list[str], Field("CIDR blocks that may reach it although it is private.", format=formats.CIDR)] = []
    acls: Annotated[list[SubnetAcl], Field("ACLs of its logical switch, in OVN's terms.")] = []
    allow_ew_traffic: Annotated[bool, Field("Allow traffic within the Subnet, at priority 1900 among acls.")] = msgspec.field(
        default=False, name="allowEWTraffic"
    )
    vips: Annotated[list[str], Field("Virtual addresses that Pods share by the annotation port_vips.")] = []
    external_egress_gateway: Annotated[str, Field("A router in the nodes' network that gets outgoing traffic, without natOutgoing.")] = ""
    nat_outgoing_policy_rules: Annotated[list[NatRule], Field("Exceptions to natOutgoing. The first rule that matches wins.")] = []
    u2o_interconnection: Annotated[bool, Field("On a VLAN: connect it to the Vpc's router too, so that it reaches overlay Subnets.")] = (
        msgspec.field(default=False, name="u2oInterconnection")
    )
    u2o_interconnection_ip: Annotated[str, Field("The router's address for u2oInterconnection; a free one when empty.")] = msgspec.field(
        default="", name="u2oInterconnectionIP"
    )
    u2o_features: Annotated[U2oFeatures, Field("Options of u2oInterconnection.")] = msgspec.field(
        default_factory=U2oFeatures, name="u2oFeatures"
    )
    # Nothing here reads the rest: it is named for plugins that do, and so that its author hears of it until one is there.
    gateway_node_selectors: Annotated[tuple[LabelSelector, ...], Field("Gateway nodes by their labels, if gatewayNode is empty.")] = ()
    enable_dhcp: Annotated[bool, Field("OVN answers DHCP requests of its Pods.")] = msgspec.field(default=False, name="enableDHCP")
    dhcpv4_options: Annotated[str, Field("DHCPv4 options, such as lease_time=3600,dns_server=10.96.0.10.")] = msgspec.field(
        default="", name="dhcpV4Options"
    )
    dhcpv6_options: Annotated[str, Field("DHCPv6 options, written like dhcpV4Options.")] = msgspec.field(default="", name="dhcpV6Options")
    enable_ipv6_ra: Annotated[bool, Field("The router sends IPv6 router advertisements.")] = msgspec.field(
        default=False, name="enableIPv6RA"
    )
    ipv6_ra_configs: Annotated[str, Field("Their options, such as address_mode=slaac,max_interval=30.")] = msgspec.field(
        default="", name="ipv6RAConfigs"
    )
    enable_multicast_snoop: Annotated[bool, Field("Multicast goes only to Pods that have joined the group.")] = False
    enable_ecmp: Annotated[bool, Field("All gateway nodes share the traffic, instead of one at a time.")] = False
    enable_external_lb_address: Annotated[bool, Field("On a VLAN: a load balancer such as MetalLB may announce its addresses.")] = (
        msgspec.field(default=False, name="enableExternalLBAddress")
    )
    disable_inter_connection: Annotated[bool, Field("Do not advertise it to interconnected clusters.")] = False
    node_network: Annotated[str, Field("The network for its tunnels, from the Nodes' annotation node_networks.")] = ""
    route_table: Annotated[str, Field("The table of the Vpc's staticRoutes that its outgoing traffic uses.")] = ""
    policy_routing_priority: Annotated[int, Field("For externalEgressGateway: the priority of the nodes' routing rule, 2 to 32765.")] = 0
    policy_routing_table_id: Annotated[
        int, Field("For externalEgressGateway: a routing table of the nodes that only this Subnet uses.")
    ] = msgspec.field(default=0, name="policyRoutingTableID")


class Subnet(Object):
    """A Subnet of Kube-OVN's API: a logical switch with its addresses."""

    spec: SubnetSpec = msgspec.field(default_factory=SubnetSpec)
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def blocks(self) -> tuple[Network, ...]:
        """The networks in which its ports have addresses: the ``current_blocks``, and then those that it is leaving.

        So while it is renumbered, it has several of one family.
        """
        annotations, current = self.metadata.annotations, self.current_blocks
        is_edited = self.routed_by_vpc and annotations.get(APPLIED_CIDR, self.spec.cidr_block) != self.spec.cidr_block
        if not is_edited and RETIRING_BLOCKS not in annotations:  # as nearly always
            return current
        return (*current, *(block for block in self.applied_blocks if self.leaves(block)))

    @property
    def current_blocks(self) -> tuple[Network, ...]:
        """The networks of ``spec.cidrBlock``, at most one of a family; none if it cannot be parsed, which ``validate`` tells its author."""
        return _networks(self.spec.cidr_block)

    @property
    def retiring_blocks(self) -> Mapping[Network, str]:
        """The former blocks that stay routed because somebody still has an address there, each with its gateway."""
        recorded = self.metadata.annotations.get(RETIRING_BLOCKS)
        return gateways_by_block(recorded) if recorded else {}

    @property
    def gateways(self) -> Mapping[Network, str]:
        """The ``current_blocks`` and the ``retiring_blocks``, each with its gateway."""
        current = dict(zip(self.current_blocks, self.spec.gateway.split(","), strict=False))
        return current | {block: gateway for block, gateway in self.retiring_blocks.items() if self.leaves(block)}

    @property
    def lacks_exclude_ips(self) -> bool:
        """Whether ``spec.excludeIps`` is left out. An empty list is its author's."""
        return isinstance(self.spec.exclude_ips, _LeftOut)

    def has_address(self, text: str) -> bool:
        """Returns whether *text* is an address in one of its ``blocks``."""
        return is_address(text) and any(block.contains(address(text)) for block in self.blocks)

    def leaves(self, block: Network) -> bool:
        """Returns whether ``spec.cidrBlock`` has another network of the family of *block*, which lacks some of its addresses."""
        return any(own.version == block.version and not own.covers(block) for own in self.current_blocks)

    def retiring_block_of(self, text: str) -> Network | None:
        """Returns the smallest of the ``retiring_blocks`` with the address *text*; ``None`` if none has it, or a current block does."""
        held = address(text)
        if any(block.contains(held) for block in self.current_blocks):
            return None
        return min((block for block in self.retiring_blocks if block.contains(held)), key=lambda block: block.size, default=None)

    def as_seen_from(self, addresses: Iterable[str]) -> Self:
        """Returns it with the ``spec.cidrBlock`` and ``spec.gateway`` that count for an interface with these *addresses*."""
        if RETIRING_BLOCKS not in self.metadata.annotations:
            return self
        former = {block.version: block for block in map(self.retiring_block_of, addresses) if block}
        blocks = [former.get(block.version, block) for block in self.current_blocks]
        cidr = ",".join(map(str, blocks))
        gateway = ",".join(self.gateways[block] for block in blocks)
        return self.as_applied(cidr, gateway, self.spec.vpc, "")

    def as_applied(self, cidr: str, gateway: str, vpc: str, retiring: str) -> Self:
        """Returns it with these fields, and with the annotations that the controller writes for them."""
        annotations, spec = self.metadata.annotations, self.spec
        recorded = (annotations.get(APPLIED_CIDR, cidr), annotations.get(RETIRING_BLOCKS, ""))
        if recorded == (cidr, retiring) and (spec.cidr_block, spec.gateway, spec.vpc) == (cidr, gateway, vpc):
            return self
        annotations = {**annotations, APPLIED_CIDR: cidr, RETIRING_BLOCKS: retiring}
        if not retiring:
            del annotations[RETIRING_BLOCKS]
        metadata = msgspec.structs.replace(self.metadata, annotations=annotations)
        spec = msgspec.structs.replace(spec, cidr_block=cidr, gateway=gateway, vpc=vpc)
        return msgspec.structs.replace(self, metadata=metadata, spec=spec)

    @property
    def applied_blocks(self) -> tuple[Network, ...]:
        """For agents: the networks that the controller has made of ``spec.cidrBlock``, and then the ``retiring_blocks``. If an author
        writes a block that is refused, the pods keep their addresses, and nodes must keep the routes to them.
        """
        applied = _networks(self.metadata.annotations.get(APPLIED_CIDR, "")) or self.current_blocks
        return (*applied, *(block for block in self.retiring_blocks if block not in applied))

    def normalized(self) -> Self:
        """Returns it as all plugins read it: its blocks without host bits, a gateway for each, which is excluded, and their protocol.

        The stored object keeps its author's spelling, because a correction would be a drift for GitOps. Missing and invalid fields stay.
        """
        spec, cidr = self.spec, ",".join(map(str, self.current_blocks))
        try:
            gateway = complete_gateway(spec.gateway, cidr)
        except ValueError:
            return self
        if any(text != text.lower() for text in (spec.cidr_block, spec.gateway)):
            return self
        excluded = [*spec.exclude_ips, *(part for part in gateway.split(",") if part not in spec.exclude_ips)]
        normal = {"cidr_block": cidr, "gateway": gateway, "exclude_ips": excluded, "protocol": family(cidr)}
        changes = {name: value for name, value in normal.items() if getattr(spec, name) and getattr(spec, name) != value}
        return msgspec.structs.replace(self, spec=msgspec.structs.replace(spec, **changes)) if changes else self

    @property
    def routed_by_vpc(self) -> bool:
        """Whether the router of its Vpc is its gateway. That of a Subnet with ``vlan`` is outside, unless it has ``logicalGateway``."""
        return not self.spec.vlan or (self.spec.logical_gateway and bool(self.spec.cidr_block))

    @property
    def on_router(self) -> bool:
        """Whether the router of its Vpc has a port there: as its gateway, or beside one outside, with ``u2oInterconnection``."""
        return self.routed_by_vpc or (self.spec.u2o_interconnection and bool(self.spec.cidr_block))

    def reached_by_nodes(self, router: str) -> bool:
        """Whether nodes have a route to its pods, and these leave by nodes: OVN routes it, in the default Vpc, which is called *router*."""
        return self.routed_by_vpc and in_ovn(self.spec.provider) and self.spec.vpc in ("", router)


class NetworkAttachmentDefinitionSpec(msgspec.Struct, rename="camel"):
    config: str = ""


class NetworkAttachmentDefinition(Object):
    """How the interfaces of a secondary network are made: the configuration of a CNI plugin."""

    spec: NetworkAttachmentDefinitionSpec = msgspec.field(default_factory=NetworkAttachmentDefinitionSpec)


class IpSpec(msgspec.Struct, rename="camel"):
    pod_name: Annotated[str, Field("The Pod, virtual machine or node that holds the addresses.")] = ""
    namespace: Annotated[str, Field("The Namespace of the holder.")] = ""
    subnet: Annotated[str, Field("The Subnet the addresses belong to.")] = ""
    node_name: Annotated[str, Field("The node of the holder.")] = ""
    ip_address: Annotated[str, Field('"v4,v6" for both families.')] = ""
    v4_ip_address: Annotated[str, Field("The IPv4 address. In a reservation: a free one when empty.")] = msgspec.field(
        default="", name="v4IpAddress"
    )
    v6_ip_address: Annotated[str, Field("The IPv6 address. In a reservation: a free one when empty.")] = msgspec.field(
        default="", name="v6IpAddress"
    )
    mac_address: Annotated[str, Field("The MAC address.")] = ""
    pod_type: Annotated[str, Field("Empty, StatefulSet or VirtualMachine.")] = ""
    attach_ips: Annotated[list[str] | None, Field("Not used.")] = None
    attach_macs: Annotated[list[str] | None, Field("Not used.")] = None
    attach_subnets: Annotated[list[str] | None, Field("Not used.")] = None
    container_id: Annotated[str, Field("Not used.")] = msgspec.field(default="", name="containerID")


class Ip(Object):
    """An IP object: the record that a pod, a node or something else holds an address. It has the name of the port.

    One that somebody else made keeps the address for the pod of that name, whether it is there or not.
    """

    spec: IpSpec = msgspec.field(default_factory=IpSpec)

    @property
    def addresses(self) -> tuple[str, ...]:
        """``spec.v4IpAddress`` and ``spec.v6IpAddress``, without an empty one."""
        return tuple(text for text in (self.spec.v4_ip_address, self.spec.v6_ip_address) if text)

    @property
    def reserved(self) -> bool:
        """Whether it stays without the pod. We write the label on each that we make or take over."""
        label = self.metadata.labels.get(RESERVED_LABEL)
        return label == "true" or (label is None and not self.made_by_controller)

    @property
    def made_by_controller(self) -> bool:
        """Whether a controller made it, or took it over."""
        label = self.metadata.labels.get(RESERVED_LABEL)
        return OWNER_UID in self.metadata.annotations or label == "false" or (label is None and self.has_inherited_finalizer)

    @property
    def has_inherited_finalizer(self) -> bool:
        """Only Kube-OVN writes its finalizer on IP objects."""
        return not CONTROLLER_FINALIZERS.isdisjoint(self.metadata.finalizers)


class VpcSpec(msgspec.Struct, rename="camel"):
    """The fields that plugins other than ``vpc`` read."""

    namespaces: Annotated[list[str], Field("Namespaces whose Subnets may belong to this Vpc.", max_entries=10_000)] = []
    default_subnet: Annotated[str, Field("The Subnet of these namespaces' Pods.")] = ""
    enable_external: Annotated[bool, Field("Connect its router to the external Subnet.")] = False
    extra_external_subnets: Annotated[tuple[str, ...], Field("More external Subnets. They need enableExternal.")] = ()


class Vpc(Object):
    """A Vpc of Kube-OVN's API: a logical router, which has its name, and its Subnets."""

    spec: VpcSpec = msgspec.field(default_factory=VpcSpec)


@lru_cache(4096)
def _networks(text: str) -> tuple[Network, ...]:
    try:
        return networks(text)
    except ValueError:
        return ()


def _enclosing_blocks(subnet: Subnet) -> list[list[str]]:
    """For ``View.overlapping_subnets``."""
    return [[f"{subnet.spec.vpc} {text}" for text in enclosing_blocks(block)] for block in {*subnet.blocks, *subnet.applied_blocks}]


def _bound_namespaces(subnet: Subnet) -> Iterable[str]:
    """Where a Subnet is found: by each namespace it names, and under ``*`` if it selects by labels."""
    yield from subnet.spec.namespaces
    if subnet.spec.namespace_selectors:
        yield "*"


def _as_nodes_read(old: Subnet | None, new: Subnet) -> Subnet:
    """Returns *new* without blocks that the controller has refused, and with what it is about to write again, as after ``replace``."""
    if _was_never_accepted(new):
        return new.as_applied("", "", new.spec.vpc, "")
    if old is None or APPLIED_CIDR not in old.metadata.annotations:
        return new.normalized()
    if APPLIED_CIDR not in new.metadata.annotations and not new.metadata.deletion_timestamp:
        return old
    return _with_emptied_fields(old, new).normalized()


def _was_never_accepted(subnet: Subnet) -> bool:
    """Goes by the status, in which each accepted Subnet counts its addresses. A copy or a restored Subnet has the annotations too."""
    status = msgspec.json.decode(subnet.status) or {}
    if "v4availableIPs" in status:
        return False
    return any((one.get("type"), one.get("status")) == ("Validated", "False") for one in status.get("conditions") or ())


def _with_emptied_fields(old: Subnet, new: Subnet) -> Subnet:
    """Returns *new* with the former values of the fields that its author has emptied, and the controller will fill in."""
    names = ["provider"]
    if in_ovn(new.spec.provider):
        names.append("vpc")
    if old.spec.gateway_type == "distributed":
        names.append("gateway_type")
    if old.current_blocks == new.current_blocks:
        names += ["gateway", "protocol"]
    former = {name: getattr(old.spec, name) for name in names if not getattr(new.spec, name)}
    return msgspec.structs.replace(new, spec=msgspec.structs.replace(new.spec, **former))


PODS = Kind("", "v1", "pods", "Pod", Pod)
NAMESPACES = Kind("", "v1", "namespaces", "Namespace", Namespace, namespaced=False)
NODES = Kind(
    "",
    "v1",
    "nodes",
    "Node",
    Node,
    namespaced=False,
    indexes={"group": lambda node: [node_group(node.metadata.name)], "chassis": lambda node: [node.metadata.annotations.get(CHASSIS, "")]},
)
CONDITIONED_NODES: Kind[ConditionedNode] = replace(NODES, struct=ConditionedNode)  # type: ignore[assignment]  # of another struct
STATEFULSETS = Kind("apps", "v1", "statefulsets", "StatefulSet", StatefulSet)
SUBNETS = Kind(
    "kubeovn.io",
    "v1",
    "subnets",
    "Subnet",
    Subnet,
    namespaced=False,
    indexes={
        "namespace": _bound_namespaces,
        "vpc": lambda s: [s.spec.vpc] if s.spec.vpc else [],
        "default": lambda s: ["true"] if s.spec.default else [],
        "provider": lambda s: [s.spec.provider] if s.spec.provider not in ("", DEFAULT_PROVIDER) else [],
        "interconnected": lambda s: [s.spec.vpc] if s.on_router and not s.routed_by_vpc else [],
        "router port": lambda s: [router_port(s.spec.vpc, s.metadata.name)],
        "switch port": lambda s: [switch_port(s.metadata.name, s.spec.vpc)],
        "vpc block": lambda s: [blocks[-1] for blocks in _enclosing_blocks(s)],
        "in vpc block": lambda s: [block for blocks in _enclosing_blocks(s) for block in blocks],
    },
    invalid_reason="ValidateLogicalSwitchFailed",
    revise=lambda _, subnet: subnet.normalized(),
)
SUBNETS_ON_NODES = replace(SUBNETS, revise=_as_nodes_read)
# To read Vpcs through a view. The plugin of the routers watches them, with all their fields.
VPCS = Kind("kubeovn.io", "v1", "vpcs", "Vpc", Vpc, namespaced=False, indexes={"namespace": lambda vpc: vpc.spec.namespaces})
NETWORK_ATTACHMENT_DEFINITIONS = Kind(
    "k8s.cni.cncf.io", "v1", "network-attachment-definitions", "NetworkAttachmentDefinition", NetworkAttachmentDefinition, optional=True
)
# Who holds which address. Plugins are asked only about those that may outlive their pod.
IPS = Kind(
    "kubeovn.io",
    "v1",
    "ips",
    "IP",
    Ip,
    namespaced=False,
    indexes={"subnet": lambda ip: [ip.spec.subnet], "reserved": lambda ip: [ip.metadata.name] if ip.reserved else []},
    compressed=True,
    render_if=lambda ip: ip.spec.pod_type in ("StatefulSet", "VirtualMachine") or ip.reserved,
)

__all__ = [
    "CONDITIONED_NODES",
    "IPS",
    "NAMESPACES",
    "NETWORK_ATTACHMENT_DEFINITIONS",
    "NODES",
    "PODS",
    "STATEFULSETS",
    "SUBNETS",
    "SUBNETS_ON_NODES",
    "VPCS",
    "ConditionedNode",
    "Ip",
    "Metadata",
    "Namespace",
    "NetworkAttachmentDefinition",
    "Node",
    "Pod",
    "StatefulSet",
    "Subnet",
    "Vpc",
]
