"""Which addresses the routers are told, because of which object: pure functions from an object to blocks such as ``10.16.0.7/32``.

The kinds here name only what a speaker reads: it may watch all pods of a large cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

import msgspec

from ovnloom.sdk.kubernetes import Kind, Object
from ovnloom.sdk.names import ALLOW_ROUTES, ANNOTATION, BGP, OWNER_UID, RETIRING_BLOCKS, in_ovn, machine_of, pod_or_vm_uid
from ovnloom.sdk.net import Network, gateways_by_block, is_address, literal, network, networks

GATEWAY_NAME = ANNOTATION + "vpc-nat-gw-name"  # label of an IptablesEIP
CLUSTER, LOCAL = "cluster", "local"
ANNOUNCEMENT_MODES = {"true": CLUSTER, CLUSTER: CLUSTER, LOCAL: LOCAL, "false": "", "": ""}
"""What the annotation may say. ``cluster``: every speaker announces; ``local``: that of the pod's node."""
_FEWEST_FIRST = ("", LOCAL, CLUSTER)  # by the number of speakers that announce
MOST_OF_POD = 32  # addresses of one Pod that are announced


class Condition(msgspec.Struct, rename="camel"):
    type: str = ""
    status: str = ""
    observed_generation: int = 0


class SubnetStatus(msgspec.Struct, rename="camel"):
    conditions: list[Condition] = []


class SubnetSpec(msgspec.Struct, rename="camel"):
    cidr_block: str = ""
    vpc: str = ""
    provider: str = ""


class Subnet(Object):
    spec: SubnetSpec = msgspec.field(default_factory=SubnetSpec)
    status: SubnetStatus = msgspec.field(default_factory=SubnetStatus)

    @property
    def ready(self) -> bool:
        """Whether the network is as the object says now, not as it said before a mistake was made in it."""
        ready = next((condition for condition in self.status.conditions if condition.type == "Ready"), None)
        return ready is not None and ready.status == "True" and ready.observed_generation in (0, self.metadata.generation)


class IpSpec(msgspec.Struct, rename="camel"):
    pod_name: str = ""
    namespace: str = ""
    subnet: str = ""
    v4_ip_address: str = msgspec.field(default="", name="v4IpAddress")
    v6_ip_address: str = msgspec.field(default="", name="v6IpAddress")


class Ip(Object):
    """The record of addresses that the controller gave a pod. Who may write pods cannot write it, unlike the pod's annotations."""

    spec: IpSpec = msgspec.field(default_factory=IpSpec)

    @property
    def holder(self) -> str:
        """``NAMESPACE/NAME`` of the pod, or of the virtual machine in it; empty if it is neither."""
        return f"{self.spec.namespace}/{self.spec.pod_name}" if self.spec.namespace and self.spec.pod_name else ""


class Namespace(Object):
    @property
    def lets_pods_ask(self) -> bool:
        return self.metadata.annotations.get(ALLOW_ROUTES) == "true"


class PodSpec(msgspec.Struct, rename="camel"):
    node_name: str = ""


class PodStatus(msgspec.Struct, rename="camel"):
    phase: str = ""


class Pod(Object):
    spec: PodSpec = msgspec.field(default_factory=PodSpec)
    status: PodStatus = msgspec.field(default_factory=PodStatus)

    @property
    def finished(self) -> bool:
        """Its address will soon have another owner."""
        return self.status.phase in ("Succeeded", "Failed")

    @property
    def holder(self) -> str:
        """As in its IP objects."""
        return self.machine or f"{self.metadata.namespace}/{self.metadata.name}"

    @property
    def machine(self) -> str:
        """``NAMESPACE/NAME`` of the virtual machine that runs in it; empty: none does."""
        machine = machine_of(self.metadata) if self.metadata.owner_references else None
        return f"{self.metadata.namespace}/{machine.name}" if machine else ""


class ServiceSpec(msgspec.Struct, rename="camel"):
    type: str = "ClusterIP"
    cluster_ips: list[str] = msgspec.field(default_factory=list, name="clusterIPs")


class Service(Object):
    spec: ServiceSpec = msgspec.field(default_factory=ServiceSpec)


class EipSpec(msgspec.Struct, rename="camel"):
    v4ip: str = ""
    v6ip: str = ""
    nat_gw_dp: str = ""


class EipStatus(msgspec.Struct, rename="camel"):
    ready: bool = False


class Eip(Object):
    spec: EipSpec = msgspec.field(default_factory=EipSpec)
    status: EipStatus = msgspec.field(default_factory=EipStatus)


SUBNETS = Kind("kubeovn.io", "v1", "subnets", "Subnet", Subnet, namespaced=False)
IPS = Kind(
    "kubeovn.io",
    "v1",
    "ips",
    "IP",
    Ip,
    namespaced=False,
    indexes={"subnet": lambda ip: [ip.spec.subnet], "holder": lambda ip: [ip.holder] if ip.holder else []},
    compressed=True,
)
PODS = Kind("", "v1", "pods", "Pod", Pod, indexes={"machine": lambda pod: [pod.machine] if pod.machine else []}, compressed=True)
NAMESPACES = Kind("", "v1", "namespaces", "Namespace", Namespace, namespaced=False)
SERVICES = Kind("", "v1", "services", "Service", Service)
EIPS = Kind(
    "kubeovn.io",
    "v1",
    "iptables-eips",
    "IptablesEIP",
    Eip,
    namespaced=False,
    optional=True,
    indexes={"gateway": lambda eip: [eip.spec.nat_gw_dp]},
)


def subnet_blocks(subnet: Subnet, default_vpc: str) -> Iterator[str]:
    """Its blocks. Pods of other Vpcs than *default_vpc* have no way from the nodes."""
    if is_routed(subnet, default_vpc) and ANNOUNCEMENT_MODES.get(subnet.metadata.annotations.get(BGP, "")) == CLUSTER:
        yield from (str(block) for block in _blocks(subnet))


def announcement(pod: Pod, subnet: Subnet, *, pods_may_ask: bool) -> str:
    """``CLUSTER``, ``LOCAL`` or nothing: how the addresses that *pod* has of *subnet* are announced.

    What the pod says counts before what its Subnet says; unless *pods_may_ask*, only if that makes it less.
    """
    given = ANNOUNCEMENT_MODES.get(subnet.metadata.annotations.get(BGP, ""), "")
    own = pod.metadata.annotations.get(BGP)
    wanted = given if own is None else ANNOUNCEMENT_MODES.get(own, "")
    return wanted if pods_may_ask else fewer(wanted, given)


def fewer(*modes: str) -> str:
    """That of *modes* by which the fewest speakers announce."""
    return min(modes, key=_FEWEST_FIRST.index)


def pod_blocks(
    pod: Pod, ips: Iterable[Ip], node: str, find_subnet: Callable[[str], Subnet | None], default_vpc: str, *, pods_may_ask: bool
) -> Iterator[str]:
    """Its addresses in *ips*, if the speaker on *node* is to announce them. *find_subnet* returns the Subnet of a name."""
    if pod.finished:
        return
    uid = pod_or_vm_uid(pod.metadata)
    for ip in ips:
        subnet = find_subnet(ip.spec.subnet)
        if subnet is None or not is_routed(subnet, default_vpc) or ip.metadata.annotations.get(OWNER_UID, uid) != uid:  # a former pod's
            continue
        mode = announcement(pod, subnet, pods_may_ask=pods_may_ask)
        if mode == CLUSTER or (mode == LOCAL and pod.spec.node_name == node):
            blocks = _blocks(subnet)
            addresses = [address for text in (ip.spec.v4_ip_address, ip.spec.v6_ip_address) if (address := literal(text))]
            yield from (host_block(str(address)) for address in addresses if any(block.contains(address) for block in blocks))


def service_blocks(service: Service) -> Iterator[str]:
    """The ClusterIPs of one that asks for it."""
    if service.spec.type == "ClusterIP" and ANNOUNCEMENT_MODES.get(service.metadata.annotations.get(BGP, "")) == CLUSTER:
        yield from (host_block(address) for address in service.spec.cluster_ips if is_address(address))


def eip_blocks(eip: Eip) -> Iterator[str]:
    """Its addresses, if it asks for it and is ready."""
    if (
        eip.status.ready
        and ANNOUNCEMENT_MODES.get(eip.metadata.annotations.get(BGP, "")) == CLUSTER
        and not eip.metadata.deletion_timestamp
    ):
        yield from (host_block(address) for address in (eip.spec.v4ip, eip.spec.v6ip) if is_address(address))


def is_routed(subnet: Subnet, default_vpc: str) -> bool:
    """Whether nodes reach its pods, by OVN."""
    return subnet.spec.vpc in ("", default_vpc) and in_ovn(subnet.spec.provider)


def host_block(address: str) -> str:
    """The block of one address."""
    return str(network(f"{address}/{128 if ':' in address else 32}"))


def _blocks(subnet: Subnet) -> tuple[Network, ...]:
    try:
        return (*networks(subnet.spec.cidr_block), *gateways_by_block(subnet.metadata.annotations.get(RETIRING_BLOCKS, "")))
    except ValueError:  # the controller tells its author
        return ()
