"""From the ends of a trace to its packet, and what the objects of the cluster say about its ports and addresses."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import NamedTuple

from ovnloom.cli.trace.conntrack import Flow
from ovnloom.cli.trace.domains import OF_DOMAINS
from ovnloom.cli.trace.ends import AddressEnd, DomainEnd, End, NodeEnd, PodEnd, ServiceEnd, TraceRequest
from ovnloom.cli.trace.network import LogicalNetwork, Port, Switch, read_block
from ovnloom.cli.trace.nodes import Nodes
from ovnloom.cli.trace.walk import SOURCE_PORT, Packet, Placement, follow, framed
from ovnloom.core.base import net
from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.net import Address, Network
from ovnloom.core.config import Config
from ovnloom.core.desired.hop import Hop
from ovnloom.core.kube.attachments import FIRST_INTERFACE, interfaces_of
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import NODES, PODS, SUBNETS, Node, Pod, Subnet
from ovnloom.core.kube.merged_kinds import as_struct
from ovnloom.core.kube.names import (
    CHASSIS,
    CIDR,
    DEFAULT_PROVIDER,
    GATEWAY,
    ROUTES,
    annotation_for,
    in_ovn,
    machine_of,
    node_port,
    port_of,
    recorded_node_port,
)
from ovnloom.core.kube.resource import Key, Object
from ovnloom.core.reading.view import View
from ovnloom.sdk.bgp import BGP_ROUTES, BgpRoute, is_routed_pool
from ovnloom.sdk.kubernetes import workload_of
from ovnloom.sdk.names import DEFAULT_GATEWAY, DEFAULT_ROUTE
from ovnloom.sdk.service_ranges import service_ranges

SERVICES = "services"  # the kind of the objects that are balanced
ON_GATEWAY = "cr-"  # before the name of a router port: its part on the gateway node (ovn-sb(5), chassisredirect)


@dataclass(frozen=True, slots=True)
class Endpoint:
    """An end: the *addresses* that it is spoken to or speaks by, and its *port*, if it has one. *number* is the port of a Service.

    *node* is set if the end is a node.
    """

    addresses: tuple[Address, ...]
    port: Port | None = None
    number: int = 0
    note: str = ""
    node: str = ""


@dataclass(frozen=True, slots=True)
class Question:
    """*flow* is the first packet as it leaves *source*. *domain* is the name by which that has looked up the target.

    *assumed* says what was chosen for an end that does not name one Pod or address.
    """

    source: Endpoint
    target: Endpoint
    flow: Flow
    domain: str = ""
    assumed: tuple[str, ...] = ()


class Announced(NamedTuple):
    """The *route* to *block*, whose *next_hop* is behind the localnet port *wire*."""

    route: BgpRoute
    block: Network
    next_hop: Address
    wire: Port


class Resolver:
    """Ends by the objects and rows of a cluster. Everything raises ``Invalid`` with a message for the user.

    Without *config* the nodes have the default plugins. *view* tells whose an address is that no port has.
    """

    def __init__(
        self, network: LogicalNetwork, caches: Mapping[str, Cache[Object]], config: Config | None = None, view: View | None = None
    ) -> None:
        self.network, self._caches, self._view = network, caches, view
        self._cluster = (config or Config()).cluster
        self.nodes = Nodes(caches, config)

    def question(self, asked: TraceRequest) -> Question:
        """Resolves both ends of *asked*, and chooses the addresses of the first packet."""
        asked, assumed = self._with_pods_for_workloads(asked)
        target = self._endpoint(asked.target, asked)
        source = self._sender(asked, target)
        if isinstance(asked.source, ServiceEnd):
            raise Invalid(f"{asked.source} sends nothing: a Service is a target only; name a pod behind it")
        if source.port is None:
            target = self._seen_from_outside(asked.target, target)
        family = _common_family(asked, source, target)
        src = _first_address(source, family)
        dst = _first_address(target, family)
        if isinstance(asked.target, PodEnd) and source.port and target.port and not source.node:
            self._require_one_meaning(asked, source.port, target.port, dst)
        if source.node and not isinstance(asked.source, AddressEnd):
            src = self._source_on_node(source.node, dst) or src
        if isinstance(asked.target, DomainEnd):
            assumed.append(f"{asked.target} has an address outside the cluster, such as {dst}; write {asked.target}=ADDRESS for its own")
        flow = Flow(asked.protocol, src, SOURCE_PORT, dst, asked.port or target.number)
        return Question(source, target, flow, asked.domain, tuple(assumed))

    def _with_pods_for_workloads(self, asked: TraceRequest) -> tuple[TraceRequest, list[str]]:
        """Replaces each end that names a workload by one of its Pods, and says which. Within one workload the first asks the last."""
        assumed = []
        if senders := self._pods_of_workload(asked.source):
            assumed.append(f"{senders[0]} stands for its workload")
            asked = replace(asked, source=senders[0])
        if receivers := self._pods_of_workload(asked.target):
            assumed.append(f"{receivers[-1]} stands for its workload")
            asked = replace(asked, target=receivers[-1])
        return asked, assumed

    def _pods_of_workload(self, end: End) -> list[PodEnd]:
        """Returns the Pods with a network of the workload that *end* names. If a Pod has that name, there are none."""
        pods = self._caches[PODS.resource]
        if not isinstance(end, PodEnd) or end.is_machine or pods.get(end.namespace, end.name):
            return []
        names = []
        for pod in pods.in_namespace(end.namespace):
            if not isinstance(pod, Pod) or workload_of(pod) != end.name:
                continue
            if pod.spec.host_network or port_of(pod.metadata, DEFAULT_PROVIDER) in self.network.ports:
                names.append(pod.metadata.name)
        return [replace(end, name=name) for name in sorted(names)]

    def _seen_from_outside(self, end: End, target: Endpoint) -> Endpoint:
        """Returns *target* for a sender outside the cluster, which reaches a Service only by its addresses in external Subnets."""
        self._require_one_holder(end)
        if not isinstance(end, ServiceEnd):
            return target
        external_addresses = tuple(filter(self.network.way_in, target.addresses))
        if not external_addresses:
            raise Invalid(f"{end} has no address in an external Subnet; from outside, ask a NodePort: node/NAME:PORT")
        return replace(target, addresses=external_addresses)

    def _source_on_node(self, node: str, dst: Address) -> Address | None:
        """Returns the source address that the kernel of *node* selects for *dst*."""
        host = self.nodes.host(node)
        way = host.route(None, dst)
        return way.source or host.address_on(way.link, dst.version)

    def entering(self, port: Port, flow: Flow, node: str = "", gateway: Address | None = None) -> Packet:
        """*flow* as a frame from *port*. A node says its name and the *gateway* of its route."""
        gateway = gateway or self._gateway_of(port, flow.dst)
        node = node or self.node_of(port)
        return framed(
            self.network, Packet(flow.src, flow.dst, flow.protocol, flow.port, flow.source_port, port.name, node=node, gateway=gateway)
        )

    @cached_property
    def placement(self) -> Placement:
        annotated = ((node.metadata.annotations.get(CHASSIS, ""), node.metadata.name) for node in self._caches[NODES.resource].all())
        nodes = {chassis: name for chassis, name in annotated if chassis}
        ports = {name: node for name, port in self.network.ports.items() if (node := self.node_of(port))}
        ports |= {ON_GATEWAY + name: nodes[port.chassis] for name, port in self.network.router_ports.items() if port.chassis in nodes}
        return Placement(ports, nodes)

    def owner_of(self, port: Port) -> str:
        """Who is behind *port*: ``pod/NAMESPACE/NAME``, else the port's name."""
        pod = self._pod_behind(port)
        return f"pod/{pod.metadata.namespace}/{pod.metadata.name}" if pod else port.name

    def name_of(self, end: Endpoint) -> str:
        """Empty for a host outside."""
        return f"node/{end.node}" if end.node else self.owner_of(end.port) if end.port else ""

    # the physical network

    def node_at(self, address: Address) -> str:
        """The node whose NIC has *address*, if any."""
        return self._node_addresses.get(address, "")

    @cached_property
    def _node_addresses(self) -> Mapping[Address, str]:
        nodes = (node for node in self._caches[NODES.resource].all() if isinstance(node, Node))
        return {net.address(text): node.metadata.name for node in nodes for text in node.internal_ips}

    @cached_property
    def _subnets(self) -> Mapping[str, Subnet]:
        """Those that have a switch."""
        subnets = (subnet for subnet in self._caches[SUBNETS.resource].all() if isinstance(subnet, Subnet))
        return {subnet.metadata.name: subnet for subnet in subnets if subnet.metadata.name in self.network.switches}

    @cached_property
    def _vlans(self) -> list[tuple[Subnet, Switch]]:
        return [(subnet, switch) for name, subnet in self._subnets.items() if (switch := self.network.switches[name]).wire]

    def is_in(self, switch: Switch, address: Address) -> bool:
        subnet = self._subnets.get(switch.name)
        return subnet is not None and any(block.contains(address) for block in subnet.applied_blocks)

    def way_in(self, address: Address) -> Port | None:
        """The localnet port by which the physical network reaches the pod or router that answers for *address*."""
        switches = (switch for subnet, switch in self._vlans if not subnet.routed_by_vpc and self.is_in(switch, address))
        return next((switch.wire for switch in switches if address in switch.holders or self.network.answering(switch, address)), None)

    def announced(self, address: Address) -> Announced | None:
        """The route to *address* that the speakers give the physical network."""
        routes = self._caches.get(BGP_ROUTES.resource)
        for stored in routes.all() if routes else ():
            route = as_struct(stored, BgpRoute)
            switch = self.network.switches.get(route.spec.subnet)
            for block, next_hop in route.routes.items():
                if switch and switch.wire and block.contains(address):
                    return Announced(route, block, next_hop, switch.wire)
        return None

    def routed_vlan(self, host: Address) -> Port | None:
        """The localnet port of the VLAN that *host* is on, if a router of OVN is the gateway there."""
        return next((switch.wire for subnet, switch in self._vlans if subnet.routed_by_vpc and self.is_in(switch, host)), None)

    def lessee(self, address: Address) -> Key | None:
        """The object that has *address* of a VLAN, or of a routed pool."""
        names = [switch.name for _, switch in self._vlans if self.is_in(switch, address)]
        pools = (subnet for subnet in self._caches[SUBNETS.resource].all() if isinstance(subnet, Subnet) and is_routed_pool(subnet))
        for pool in pools:
            if any(block.contains(address) for block in pool.applied_blocks):
                names.append(pool.metadata.name)
        return next((lease.owner for name in names if self._view and (lease := self._view.holder(name, str(address)))), None)

    def is_inner(self, address: Address) -> bool:
        """Whether *address* is a ClusterIP, or in an overlay that nodes route."""
        overlays = (subnet for subnet in self._subnets.values() if not subnet.spec.vlan and subnet.reached_by_nodes(self._cluster.router))
        if any(block.contains(address) for subnet in overlays for block in subnet.applied_blocks):
            return True
        ranges = service_ranges(View(self._caches), self._cluster)
        return self.network.is_balanced(address) and any(block.contains(address) for block in ranges)

    def leads_to_target(self, hop: Hop, question: Question) -> bool:
        """False if *hop* sends into another Vpc than that of the target, which may have the same addresses."""
        entry, target = self.network.ports.get(hop.sent.port_name if hop.sent else ""), question.target.port
        return entry is None or target is None or self._vpc_of(entry) == self._vpc_of(target)

    def vpc_apart_from_nodes(self, port: Port) -> str:
        """The Vpc of *port*, if that is not the one of its node."""
        node, vpc = self.network.ports.get(self.port_of_node(self.node_of(port))), self._vpc_of(port)
        return vpc if node and self._vpc_of(node) != vpc else ""

    def routed_entry(self, vpc: str, host: Address) -> tuple[Port, Address] | None:
        """The localnet port and the next hop by which a route of the physical network would take *host* into *vpc*."""
        router = self.network.routers[vpc]
        default_hops = [route.next_hop for route in router.routes if route.next_hop and route.block.contains(host)]
        ports = [(switch.wire, router.ports.get(port.peer)) for _, switch in self._vlans for port in switch.to_routers]
        entries = [(wire, own, block) for wire, port in ports if wire and port for own, block in port.networks]
        entries.sort(key=lambda entry: (not entry[2].contains(host), not any(map(entry[2].contains, default_hops))))
        return next(((wire, own) for wire, own, _ in entries if own.version == host.version), None)

    def remote_port(self, question: Question) -> Port | None:
        """The port of another cluster to which the target would send its reply, if any."""
        if question.target.port is None or not self._has_remote_ports:
            return None
        reply = self.entering(question.target.port, question.flow.reversed)
        reached = self.network.ports.get(follow(self.network, reply, placement=self.placement).port)
        return reached if reached and reached.type == "remote" else None

    @cached_property
    def _has_remote_ports(self) -> bool:
        return any(port.type == "remote" for port in self.network.ports.values())

    # pods and nodes

    def _pod_behind(self, port: Port) -> Pod | None:
        owner = port.cause.object
        pod = self._caches[PODS.resource].by_key(owner) if owner and owner.resource == PODS.resource else None
        return pod if isinstance(pod, Pod) else None

    def _gateway_of(self, port: Port, dst: Address) -> Address | None:
        """The gateway by which the pod with *port* reaches *dst* through that interface. Other hosts on a VLAN use its Subnet's."""
        if (pod := self._pod_behind(port)) is None:
            subnet = self._subnets.get(port.switch) if not port.type and self.network.switches[port.switch].wire else None
            return _of_family(subnet.spec.gateway.split(","), dst) if subnet else None
        interfaces = (pair for pair in interfaces_of(pod).items() if port_of(pod.metadata, pair[1]) == port.name)
        interface, provider = next(interfaces, (FIRST_INTERFACE, DEFAULT_PROVIDER))
        own, of_subnet = (pod.metadata.annotations.get(annotation_for(provider, key), "") for key in (DEFAULT_GATEWAY, GATEWAY))
        texts = [self._own_route(pod, interface, provider, dst)[1], *(own or of_subnet).split(",")]
        return _of_family(texts, dst)

    def _own_route(self, pod: Pod, interface: str, provider: str, dst: Address) -> tuple[int, str]:
        """Prefix length and gateway of the best route to *dst* that *pod* asks for on *interface*; -1 if there is none."""
        routes = self.nodes.routes(pod, interface, provider) if annotation_for(provider, ROUTES) in pod.metadata.annotations else ()
        blocks = ((read_block(route.destination), route.gateway) for route in routes)
        return max(((block.prefix, gateway) for block, gateway in blocks if block.contains(dst)), default=(-1, ""))

    def _require_one_meaning(self, asked: TraceRequest, sender: Port, receiver: Port, address: Address) -> None:
        """Raises ``Invalid`` if the receiver's *address* is another port's in the sender's Vpc."""
        here, there = self._vpc_of(sender), self._vpc_of(receiver)
        if here == there:
            return
        for port in self.network.holders(address):
            if self._vpc_of(port) == here:
                where = f"{asked.target} is in Vpc {there}. In Vpc {here}, {address} is the address of {_owner(port)}"
                raise Invalid(f"{asked.source} cannot reach {asked.target}: {where}")

    def _require_one_holder(self, end: End) -> None:
        """Raises ``Invalid`` if *end* is an address that several have, each in a Vpc of its own."""
        holders = self.network.holders(end.address) if isinstance(end, AddressEnd) else ()
        if len(holders) > 1:
            raise Invalid(f"{end} is the address of {' and of '.join(map(_owner, holders))}, in networks apart: name the pod that you mean")

    def _vpc_of(self, port: Port) -> str:
        """The router of the port's switch; empty if it has none."""
        ways = (other.peer for other in self.network.switches[port.switch].to_routers)
        return next((self.network.router_ports[peer].router for peer in ways if peer in self.network.router_ports), "")

    def node_of(self, port: Port) -> str:
        """The node that *port* is on; empty if no object tells."""
        pod = self._pod_behind(port)
        return pod.spec.node_name if pod else self.node_behind(port)

    def node_behind(self, port: Port) -> str:
        """The node whose own port *port* is, if any."""
        owner = port.cause.object
        return owner.name if owner and owner.resource == NODES.resource else ""

    def _sender(self, asked: TraceRequest, target: Endpoint) -> Endpoint:
        """A pod that has several interfaces sends by that which is in the network of *target*, else by that of its default route."""
        self._require_one_holder(asked.source)
        if not isinstance(asked.source, PodEnd) or asked.source.interface:
            return self._endpoint(asked.source, asked)
        pod = self._find_pod(asked.source)
        interfaces = interfaces_of(pod)
        if len(interfaces) < 2:
            return self._pod(asked.source)
        addresses = [address for address in target.addresses if asked.family in (0, address.version)]
        interface = next((name for name, provider in interfaces.items() if _is_link_to(pod, provider, addresses)), "")
        routes = [(self._own_route(pod, *pair, address)[0], pair[0]) for pair in interfaces.items() for address in addresses[:1]]
        interface = interface or next((name for prefix, name in sorted(routes, reverse=True) if prefix > 0), "")
        default = (name for name, provider in interfaces.items() if _has_default_route(pod, name, provider))
        interface = interface or next(default, FIRST_INTERFACE)
        if interface == FIRST_INTERFACE:
            return self._pod(asked.source)
        return replace(
            self._pod(replace(asked.source, interface=interface)), note=f"{asked.source} sends this by its interface {interface}"
        )

    def _endpoint(self, end: End, asked: TraceRequest) -> Endpoint:
        match end:
            case PodEnd():
                return self._pod(end)
            case NodeEnd():
                return self._node(end.name)
            case ServiceEnd():
                return self._balanced(end, asked)
            case AddressEnd(address):
                return self._address(address)
            case DomainEnd():
                return Endpoint(OF_DOMAINS)

    def port_of_node(self, name: str) -> str:
        node = self._caches[NODES.resource].get("", name)
        return recorded_node_port(node.metadata) if node else node_port(name)

    def _find_pod(self, end: PodEnd) -> Pod:
        if end.is_machine:
            return self._find_launcher(end)
        pod = self._caches[PODS.resource].get(end.namespace, end.name)
        if not isinstance(pod, Pod):
            raise Invalid(f"{end}: there is no such pod, and no workload of that name runs")
        return pod

    def _find_launcher(self, end: PodEnd) -> Pod:
        """Returns the pod that has the ports of the virtual machine *end*. Those of earlier migrations may still exist."""
        for port in self.network.ports.values():
            pod = self._pod_behind(port)
            machine = machine_of(pod.metadata) if pod else None
            if pod and machine and (pod.metadata.namespace, machine.name) == (end.namespace, end.name):
                return pod
        raise Invalid(f"{end}: no such virtual machine is running; see `kubectl ko explain vm/{end.namespace}/{end.name}`")

    def _pod(self, end: PodEnd) -> Endpoint:
        pod = self._find_pod(end)
        if pod.spec.host_network:
            return replace(self._node(pod.spec.node_name), note=f"{end} is in the network of its node")
        interfaces = interfaces_of(pod)
        provider = interfaces.get(end.interface or FIRST_INTERFACE) or next(
            (provider for provider in interfaces.values() if provider == end.interface), ""
        )
        if interfaces and not provider:
            named = " and ".join(f"{name} ({provider})" for name, provider in interfaces.items())
            raise Invalid(f"{replace(end, interface='')} has no interface {end.interface or FIRST_INTERFACE}; it has {named}")
        if not in_ovn(provider):
            raise Invalid(f"{end}: another CNI plugin makes this interface, for the network {provider}, and OVN does not see its packets")
        port = self.network.ports.get(port_of(pod.metadata, provider or DEFAULT_PROVIDER))
        if port is None:
            raise Invalid(f"{end} has no port: it is not scheduled yet, has ended, or its network is another's; see its Events")
        return Endpoint(port.addresses, port)

    def _node(self, name: str) -> Endpoint:
        node = self._caches[NODES.resource].get("", name)
        port = self.network.ports.get(self.port_of_node(name))
        if not isinstance(node, Node):
            raise Invalid(f"node/{name}: there is no such node")
        if port is None:
            raise Invalid(f"node/{name} has no port yet; see its Events")
        own = tuple(net.address(text) for text in node.internal_ips)
        return Endpoint(own or port.addresses, port, node=name)

    def _balanced(self, end: ServiceEnd, asked: TraceRequest) -> Endpoint:
        fronts = self.network.fronts(Key(SERVICES, end.namespace, end.name))
        if not fronts:
            raise Invalid(
                f"{end}: nothing is balanced for it: there is no such Service, it has no address of its own, or it is a name only"
            )
        fitting = [(address, number) for protocol, address, number in fronts if protocol == asked.protocol and asked.port in (None, number)]
        if len({number for _, number in fitting}) != 1:
            ports = ", ".join(sorted({f"{number}/{protocol}" for protocol, _, number in fronts}))
            raise Invalid(f"{end}: say which of its ports you mean, as in {end}:{fronts[0][2]}; it has {ports}")
        return Endpoint(tuple(address for address, _ in fitting), number=fitting[0][1])

    def _address(self, address: Address) -> Endpoint:
        if holders := self.network.holders(address):
            return Endpoint((address,), holders[0], node=self.node_behind(holders[0]))
        if node := self.node_at(address):
            return Endpoint((address,), self.network.ports.get(self.port_of_node(node)), node=node)
        return Endpoint((address,))


def _common_family(asked: TraceRequest, source: Endpoint, target: Endpoint) -> int:
    """Returns the IP version that is asked for, else the first that both ends have. Raises ``Invalid`` if one of them lacks it."""
    target_families = {address.version for address in target.addresses}
    for address in source.addresses:
        if address.version in target_families and asked.family in (0, address.version):
            return address.version
    family = f"IPv{asked.family}" if asked.family else "one family"
    raise Invalid(f"{asked.source} and {asked.target} have no addresses of {family}")


def _first_address(end: Endpoint, family: int) -> Address:
    return next(address for address in end.addresses if address.version == family)


def _of_family(texts: Iterable[str], like: Address) -> Address | None:
    return next((address for address in map(net.address, filter(net.is_address, texts)) if address.version == like.version), None)


def _owner(port: Port) -> str:
    """Whose *port* is: ``NAMESPACE/POD``."""
    return str(port.cause.object).partition("/")[2] if port.cause.object else port.name


def _is_link_to(pod: Pod, provider: str, addresses: Iterable[Address]) -> bool:
    """Whether *pod* reaches one of *addresses* by its interface in the network of *provider* without a router."""
    blocks = pod.metadata.annotations.get(annotation_for(provider, CIDR), "").split(",")
    return any(net.network(block).contains(address) for block in blocks if block for address in addresses)


def _has_default_route(pod: Pod, interface: str, provider: str) -> bool:
    """Whether the default route of *pod* leads through *interface*."""
    said = pod.metadata.annotations.get(annotation_for(provider, DEFAULT_ROUTE), "")
    return said == "true" if said in ("true", "false") else interface == FIRST_INTERFACE
