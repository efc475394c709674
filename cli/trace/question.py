"""From the ends of a trace to its packet: whose port it enters by, and from which address to which."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from ovnloom.cli.trace.ends import AddressEnd, End, NodeEnd, PodEnd, ServiceEnd, TraceRequest
from ovnloom.core import net
from ovnloom.core.attachments import FIRST_INTERFACE, interfaces_of
from ovnloom.core.errors import Invalid
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import NODES, PODS, SUBNETS, Node, Pod, Subnet
from ovnloom.core.kube.resource import Key, Object
from ovnloom.core.names import (
    CHASSIS,
    CIDR,
    DEFAULT_GATEWAY,
    DEFAULT_PROVIDER,
    DEFAULT_ROUTE,
    GATEWAY,
    annotation_for,
    in_ovn,
    node_port,
    port_of,
    recorded_node_port,
)
from ovnloom.core.net import Address
from ovnloom.core.trace.hop import Arrival
from ovnloom.core.trace.network import LogicalNetwork, Port
from ovnloom.core.trace.walk import Packet, follow, framed

SERVICES = "services"  # the kind of the objects that are balanced
OUTSIDE = "is no address of the cluster: it comes in by the node of its target"


@dataclass(frozen=True, slots=True)
class Endpoint:
    """An end: the *addresses* that it is spoken to or speaks by, and its *port*, if it has one. *port_number* is a Service's."""

    addresses: tuple[Address, ...]
    port: Port | None = None
    number: int = 0
    note: str = ""


class Resolver:
    """Ends by the objects and rows of a cluster. Everything raises ``Invalid`` with a message for the user."""

    def __init__(self, network: LogicalNetwork, caches: Mapping[str, Cache[Object]]) -> None:
        self._network, self._caches = network, caches

    def packet(self, asked: TraceRequest) -> tuple[Packet, str]:
        """The packet, and a note on it."""
        version = asked.family
        target = self._endpoint(asked.target, asked)
        source = self._sender(asked, target)
        if isinstance(asked.source, ServiceEnd):
            raise Invalid(f"{asked.source} sends nothing: a Service is a target only; name a pod behind it")
        if isinstance(asked.target, ServiceEnd) and isinstance(asked.source, NodeEnd):
            raise Invalid(f"{asked.source} balances Services by its own kube-proxy, not by OVN: name a pod behind {asked.target}")
        ways_in = {a: port for a in target.addresses if source.port is None and (port := self._network.way_in(a))}
        if ways_in:
            target = replace(target, addresses=tuple(ways_in))
        families = [a.version for a in source.addresses if any(a.version == b.version for b in target.addresses)]
        if not families or (version and version not in families):
            raise Invalid(f"{asked.source} and {asked.target} have no addresses of {f'IPv{version}' if version else 'one family'}")
        family = version or families[0]
        src, dst = (next(a for a in place.addresses if a.version == family) for place in (source, target))
        port, note = source.port, source.note
        if isinstance(asked.target, PodEnd) and port and target.port:
            self._require_one_meaning(asked, port, target.port, dst)
        if ways_in:
            port, note = ways_in[dst], f"{src} is no address of the cluster: it comes in by Subnet {ways_in[dst].switch}"
        if port is None:
            self._require_one_holder(asked.target)
        if target.port and (localnet := self._wire_to(target.port, port, src)):
            port, note = localnet, f"{src} reaches Subnet {localnet.switch} through its physical network"
        if port is None and target.port and (port := self._remote_port_for_reply(target.port, dst, src)):
            note = f"{src} is an address of another cluster: it comes in by port {port.name}"
        if port is None:
            port, note = self._entry_port(asked, target), f"{src} {OUTSIDE}"
            if vpc := self._vpc_unreachable_from_node(target):
                note += f", into Vpc {self._vpc_of(port)}. No gateway routes to it in Vpc {vpc}; trace to its external address, if any"
        return self._entering(port, src, dst, asked.protocol, asked.port or target.number), note

    def from_outside(self, asked: TraceRequest) -> Arrival | None:
        """The packet, if it comes from outside and no node leads to its target: a pod may translate or route it."""
        if not isinstance(asked.source, AddressEnd) or not isinstance(asked.target, AddressEnd | PodEnd):
            return None
        source, target = asked.source.address, self._endpoint(asked.target, asked)
        destination = next((address for address in target.addresses if address.version == source.version), None)
        if destination is None or self._address(source).port or (target.port and not self._vpc_unreachable_from_node(target)):
            return None
        self._require_one_holder(asked.target)
        return Arrival(source, destination, asked.protocol, asked.port or 0)

    def leads_to_target(self, sent: Arrival, asked: TraceRequest) -> bool:
        """False if *sent* enters another Vpc than that of the target, which may have the same addresses."""
        entry, target = self._network.ports.get(sent.port_name), self._endpoint(asked.target, asked).port
        return entry is None or target is None or self._vpc_of(entry) == self._vpc_of(target)

    def _vpc_unreachable_from_node(self, target: Endpoint) -> str:
        """The Vpc of *target*, if that is neither the one of its node nor a physical network."""
        if target.port is None or any(port.type == "localnet" for port in self._network.switches[target.port.switch].ports.values()):
            return ""
        node, vpc = self._network.ports.get(self._port_of_node(self.node_of(target.port))), self._vpc_of(target.port)
        return vpc if node and self._vpc_of(node) != vpc else ""

    def sent(self, packet: Arrival) -> Packet:
        """*packet*, which a pod passes on."""
        if (port := self._network.ports.get(packet.port_name)) is None:
            raise Invalid(f"port {packet.port_name} would pass the packet on, but OVN is not to have it; see ovnloom explain of its pod")
        return self._entering(port, packet.source, packet.destination, packet.protocol, packet.port)

    def _entering(self, port: Port, src: Address, dst: Address, protocol: str, number: int) -> Packet:
        name = self.node_of(port)
        residents, node = frozenset({port.name, self._port_of_node(name)}), self._caches[NODES.resource].get("", name)
        chassis = node.metadata.annotations.get(CHASSIS, "") if node else ""
        packet = Packet(
            src, dst, protocol, number, inport=port.name, residents=residents, chassis=chassis, gateway=self._gateway_of(port, dst.version)
        )
        return framed(self._network, packet)

    def _gateway_of(self, port: Port, version: int) -> Address | None:
        """The gateway that the pod with *port* was given for that interface."""
        owner = port.cause.object
        pod = self._caches[PODS.resource].by_key(owner) if owner and owner.resource == PODS.resource else None
        if not isinstance(pod, Pod):
            return None
        providers = (provider for provider in interfaces_of(pod).values() if port_of(pod.metadata, provider) == port.name)
        provider = next(providers, DEFAULT_PROVIDER)
        own, of_subnet = (pod.metadata.annotations.get(annotation_for(provider, key), "") for key in (DEFAULT_GATEWAY, GATEWAY))
        texts = (own or of_subnet).split(",")
        return next((gateway for gateway in map(net.address, filter(net.is_address, texts)) if gateway.version == version), None)

    def _require_one_meaning(self, asked: TraceRequest, sender: Port, receiver: Port, address: Address) -> None:
        """Raises ``Invalid`` if the receiver's *address* is another port's in the sender's Vpc."""
        here, there = self._vpc_of(sender), self._vpc_of(receiver)
        if here == there:
            return
        for port in self._network.ports.values():
            if address in port.addresses and self._vpc_of(port) == here:
                where = f"{asked.target} is in Vpc {there}. In Vpc {here}, {address} is the address of {_owner(port)}"
                raise Invalid(f"{asked.source} cannot reach {asked.target}: {where}")

    def _require_one_holder(self, end: End) -> None:
        """Raises ``Invalid`` if *end* is an address that several have, each in a Vpc of its own."""
        holders = self._network.holders(end.address) if isinstance(end, AddressEnd) else ()
        if len(holders) > 1:
            raise Invalid(f"{end} is the address of {' and of '.join(map(_owner, holders))}, in networks apart: name the pod that you mean")

    def _vpc_of(self, port: Port) -> str:
        """The router of the port's switch; empty if it has none."""
        ways = (other.peer for other in self._network.switches[port.switch].ports.values() if other.peer)
        return next((self._network.router_ports[peer].router for peer in ways if peer in self._network.router_ports), "")

    def node_of(self, port: Port) -> str:
        """The node that *port* is on; empty if no object tells."""
        owner = port.cause.object
        if owner is None:
            return ""
        if owner.resource == NODES.resource:
            return owner.name
        pod = self._caches[PODS.resource].by_key(owner) if owner.resource == PODS.resource else None
        return pod.spec.node_name if isinstance(pod, Pod) else ""

    def _sender(self, asked: TraceRequest, target: Endpoint) -> Endpoint:
        """A pod that has several interfaces sends by that which is in the network of *target*, else by that of its default route."""
        self._require_one_holder(asked.source)
        pod = self._caches[PODS.resource].get(asked.source.namespace, asked.source.name) if isinstance(asked.source, PodEnd) else None
        if (
            not isinstance(asked.source, PodEnd)
            or asked.source.interface
            or not isinstance(pod, Pod)
            or len(interfaces := interfaces_of(pod)) < 2
        ):
            return self._endpoint(asked.source, asked)
        addresses = [address for address in target.addresses if asked.family in (0, address.version)]
        interface = next((name for name, provider in interfaces.items() if _is_link_to(pod, provider, addresses)), "")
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

    def _port_of_node(self, name: str) -> str:
        node = self._caches[NODES.resource].get("", name)
        return recorded_node_port(node.metadata) if node else node_port(name)

    def _pod(self, end: PodEnd) -> Endpoint:
        pod = self._caches[PODS.resource].get(end.namespace, end.name)
        if not isinstance(pod, Pod):
            raise Invalid(f"{end}: there is no such pod")
        if pod.spec.host_network:
            place = self._node(pod.spec.node_name)
            return Endpoint(place.addresses, place.port, note=f"{end} is in the network of its node")
        interfaces = interfaces_of(pod)
        provider = interfaces.get(end.interface or FIRST_INTERFACE) or next(
            (provider for provider in interfaces.values() if provider == end.interface), ""
        )
        if interfaces and not provider:
            named = " and ".join(f"{name} ({provider})" for name, provider in interfaces.items())
            raise Invalid(f"pod/{end.namespace}/{end.name} has no interface {end.interface or FIRST_INTERFACE}; it has {named}")
        if not in_ovn(provider):
            raise Invalid(f"{end}: another CNI plugin makes this interface, for the network {provider}, and OVN does not see its packets")
        port = self._network.ports.get(port_of(pod.metadata, provider or DEFAULT_PROVIDER))
        if port is None:
            raise Invalid(f"{end} has no port: it is not scheduled yet, has ended, or its network is another's; see its Events")
        return Endpoint(port.addresses, port)

    def _node(self, name: str) -> Endpoint:
        node = self._caches[NODES.resource].get("", name)
        port = self._network.ports.get(self._port_of_node(name))
        if not isinstance(node, Node):
            raise Invalid(f"node/{name}: there is no such node")
        if port is None:
            raise Invalid(f"node/{name} has no port yet; see its Events")
        own = tuple(net.address(text) for text in node.internal_ips)
        return Endpoint(own or port.addresses, port)

    def _balanced(self, end: ServiceEnd, asked: TraceRequest) -> Endpoint:
        fronts = self._network.fronts(Key(SERVICES, end.namespace, end.name))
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
        if holders := self._network.holders(address):
            return Endpoint((address,), holders[0])
        for node in self._caches[NODES.resource].all():
            if isinstance(node, Node) and str(address) in node.internal_ips:
                return Endpoint((address,), self._network.ports.get(recorded_node_port(node.metadata)))
        return Endpoint((address,))

    def _wire_to(self, target: Port, sender: Port | None, src: Address) -> Port | None:
        """The localnet port by which a host or a node reaches *target*, if it is not by a router of OVN. Hosts have no port as *sender*."""
        subnet = self._caches[SUBNETS.resource].get("", target.switch)
        if not isinstance(subnet, Subnet) or (subnet.routed_by_vpc and not any(block.contains(src) for block in subnet.blocks)):
            return None
        # they balance its Services, unless it is their own network
        nodes_have_route = subnet.on_router and subnet.spec.enable_lb is False and not self._has_nodes(subnet)
        if sender and (sender.name != self._port_of_node(self.node_of(sender)) or nodes_have_route):
            return None
        return next((port for port in self._network.switches[target.switch].ports.values() if port.type == "localnet"), None)

    def _has_nodes(self, subnet: Subnet) -> bool:
        nodes = (node for node in self._caches[NODES.resource].all() if isinstance(node, Node))
        return any(block.contains(net.address(address)) for node in nodes for address in node.internal_ips for block in subnet.blocks)

    def _remote_port_for_reply(self, target: Port, target_address: Address, client: Address) -> Port | None:
        """The port of another cluster to which *target* would send its reply to *client*, if any."""
        if not any(port.type == "remote" for port in self._network.ports.values()):
            return None
        reached = self._network.ports.get(follow(self._network, self._entering(target, target_address, client, "icmp", 0)).port)
        return reached if reached and reached.type == "remote" else None

    def _entry_port(self, asked: TraceRequest, target: Endpoint) -> Port:
        node = self.node_of(target.port) if target.port else ""
        if not node or (port := self._network.ports.get(self._port_of_node(node))) is None:
            raise Invalid(f"{asked.source} is no address of the cluster, so the target must be a pod: OVN sees it only on the pod's node")
        return port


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
