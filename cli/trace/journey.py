"""A request from its sender to its target, and the reply back: through OVN, nodes, pods that route, and the physical network.

OVN and the nodes are followed by their desired state, pods and kube-proxy by what plugins say of them. The rest is assumed, and named.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple, TypeAlias

from msgspec.structs import replace

from ovnloom.cli.trace.conntrack import Connections, Flow, State, Zone
from ovnloom.cli.trace.host import NIC
from ovnloom.cli.trace.kernel import Kernel
from ovnloom.cli.trace.network import Port, Socket, Switch
from ovnloom.cli.trace.question import Announced, Question, Resolver
from ovnloom.cli.trace.walk import TTL, Packet, PacketPath, Verdict, follow
from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.net import Address
from ovnloom.core.desired.hop import Arrival, Hop

MAX_LEGS = 24  # who has more goes round in circles
MAX_TURNS = 16  # of the choices among endpoints and next hops that are tried
HOST = "host"  # who has a packet outside the cluster

AskPlugins: TypeAlias = Callable[[Arrival], Hop | None]
Send: TypeAlias = Callable[[Flow], None]


class Passage(NamedTuple):
    """A leg through OVN. *learned*: the frame is for a port that only its neighbours know to have the address."""

    packet: Packet
    path: PacketPath
    learned: bool = False


@dataclass(slots=True)
class Course:
    """One direction. If the packet arrives, *receiver* gets *flow*. Otherwise *reason* says where it ends."""

    flow: Flow
    legs: list[Passage | Hop] = field(default_factory=list)
    verdict: Verdict = Verdict.UNKNOWN
    receiver: str = ""
    reason: str = ""

    @property
    def passages(self) -> list[Passage]:
        return [leg for leg in self.legs if isinstance(leg, Passage)]

    @property
    def choices(self) -> int:
        return min(MAX_TURNS, max((passage.path.choices for passage in self.passages), default=1))


class Outcome(NamedTuple):
    """What a user would see. The target *reaches* sees the source *seen*, and the sender gets a reply from *replied*."""

    verdict: Verdict
    reaches: str
    seen: Address | None
    replied: Address | None
    reason: str


class Choice(NamedTuple):
    """What to take where OVN chooses by a hash: *backend* and *next_hop* if they are among the options, else by turns."""

    backend: Socket | None = None
    next_hop: Address | None = None
    turn: int = 0
    reply_turn: int = 0


@dataclass(slots=True)
class Journey:
    """*sent* is the request as it leaves its sender. *needs_route*: an inner address that the physical network must have a route to."""

    sent: Flow
    request: Course
    reply: Course | None = None
    notes: list[str] = field(default_factory=list)
    assumed: dict[str, None] = field(default_factory=dict)
    warnings: dict[str, None] = field(default_factory=dict)
    needs_route: Address | None = None

    @property
    def outcome(self) -> Outcome:
        request, reply = self.request, self.reply
        if not request.verdict.passes:
            return Outcome(request.verdict, "", None, None, request.reason)
        arrived = partial(Outcome, reaches=request.receiver, seen=request.flow.src)
        if reply is None:
            return arrived(Verdict.ALLOWED, replied=None, reason="")
        if not reply.verdict.passes:
            return arrived(Verdict.UNKNOWN if reply.verdict is Verdict.UNKNOWN else Verdict.REPLY_LOST, replied=None, reason=reply.reason)
        if reply.flow.sender != self.sent.receiver:
            reason = f"the reply arrives from {reply.flow.sender}, but {self.sent.receiver} was asked"
            return arrived(Verdict.WRONG_REPLY, replied=reply.flow.src, reason=reason)
        return arrived(Verdict.ALLOWED, replied=reply.flow.src, reason="")


def travel(resolver: Resolver, ask: AskPlugins, question: Question, choice: Choice | None = None, *, replied: bool = True) -> Journey:
    """Without *replied* only the request is followed. Raises ``Invalid``."""
    return _Traveller(resolver, ask, question, choice or Choice()).travel(replied=replied)


def alternatives(resolver: Resolver, ask: AskPlugins, question: Question, journey: Journey) -> list[Outcome]:
    """What other endpoints and next hops lead to, where that differs from *journey*."""
    outcomes = {journey.outcome: None}
    if journey.request.choices > 1 or (journey.reply and journey.reply.choices > 1):
        for turn in range(journey.request.choices):
            other = travel(resolver, ask, question, Choice(turn=turn))
            outcomes[other.outcome] = None
            for reply_turn in range(1, other.reply.choices if other.reply else 0):
                outcomes[travel(resolver, ask, question, Choice(turn=turn, reply_turn=reply_turn)).outcome] = None
    return list(outcomes)[1:]


class _Traveller:
    def __init__(self, resolver: Resolver, ask: AskPlugins, question: Question, choice: Choice) -> None:
        self._resolver, self._network, self._ask, self._question, self._choice = resolver, resolver.network, ask, question, choice
        self._course = Course(question.flow)
        self._journey = Journey(question.flow, self._course, notes=[question.source.note] if question.source.note else [])
        self._journey.assumed |= dict.fromkeys(question.assumed)
        self._connections = Connections()
        self._answer: Send | None = None  # how the target sends its reply
        self._ways_back: dict[Address, Send] = {}  # from the physical network, to where the request left with that source
        self._reply_ports: dict[tuple[Zone, Flow], str] = {}  # by each reply that a pod will pass on, the port that it leaves by

    def travel(self, *, replied: bool) -> Journey:
        source, journey = self._question.source, self._journey
        if source.node:
            self._in_node(source.node, "", journey.sent)
        elif source.port:
            self._into_ovn(source.port, journey.sent)
        else:
            self._from_host(journey.sent)
        if replied and self._answer:
            self._course = journey.reply = Course(journey.request.flow.reversed)
            self._answer(journey.reply.flow)
        if journey.reply and journey.outcome.verdict.passes and journey.sent.protocol == "tcp":
            for node, port in self._connections.waiting:
                warning = f"connection tracking of {port} on {node} sees no reply; the kernel's datapath may drop the later packets"
                journey.warnings[warning] = None
        journey.warnings |= self._resolver.nodes.failures
        return journey

    @property
    def _is_reply(self) -> bool:
        return self._course is self._journey.reply

    def _tell(self, message: str) -> None:
        self._course.legs.append(Hop(message))

    def _assume(self, sentence: str) -> None:
        self._journey.assumed[sentence] = None

    def _end(self, verdict: Verdict, reason: str) -> None:
        self._course.legs.append(Hop(reason, dropped=verdict is not Verdict.UNKNOWN))
        self._course.verdict, self._course.reason = verdict, reason

    def _arrive(self, receiver: str, flow: Flow, answer: Send) -> None:
        sent, sender = self._journey.sent, self._resolver.name_of(self._question.source) or HOST
        if self._is_reply and (receiver, flow.receiver) != (sender, sent.sender):
            self._end(Verdict.DROPPED, f"it reaches {receiver} for {flow.receiver}, but {sender} has asked from {sent.sender}")
            return
        self._course.verdict, self._course.receiver, self._course.flow, self._answer = Verdict.ALLOWED, receiver, flow, answer

    # OVN

    def _into_ovn(self, port: Port, flow: Flow, node: str = "", gateway: Address | None = None, ttl: int = TTL) -> None:
        packet = self._resolver.entering(port, flow, node, gateway)
        domain = self._question.domain if port == self._question.source.port else ""  # a gateway on the way has not looked it up
        self._follow(replace(packet, ttl=ttl, domain=domain), learned=(port.switch, flow.dst) in self._connections.neighbours)

    def _follow(self, packet: Packet, *, learned: bool = False) -> None:
        if len(self._course.legs) > MAX_LEGS:
            self._end(Verdict.NO_ROUTE, "the packet goes round in circles")
            return
        backend, next_hop, turn, _ = Choice(turn=self._choice.reply_turn) if self._is_reply else self._choice
        packet = replace(packet, reply=self._is_reply, next_hop=next_hop, turn=turn)
        path = follow(self._network, packet, backend, self._resolver.placement, self._connections)
        self._course.legs.append(Passage(packet, path, learned))
        if not path.verdict.passes or (last := path.last) is None:
            self._course.verdict, self._course.reason = path.verdict, str(path.deciding or "its way is not known")
        elif own := self._network.router_ports.get(path.port):
            self._arrive(f"router/{own.router}", last.flow, lambda flow: self._follow(_with(replace(last, ttl=TTL, mark=0), flow)))
        else:
            self._out_of_ovn(self._network.ports[path.port], last, path.neighbour)

    def _out_of_ovn(self, port: Port, packet: Packet, neighbour: Address | None) -> None:
        flow, switch = packet.flow, self._network.switches[port.switch]
        if port is switch.wire:
            self._remember_way_back(flow.src, partial(self._to_neighbour, switch, packet.inport), f"port {packet.inport}", switch)
            self._on_wire(flow, switch if neighbour == flow.dst and self._resolver.is_in(switch, flow.dst) else None)
        elif port.type == "remote":
            self._assume(f"the other cluster delivers the packet, and its replies come back by port {port.name}")
            self._arrive(HOST, flow, partial(self._into_ovn, port))
        elif node := packet.node if port.type == "localport" else self._resolver.node_behind(port):
            link = next((link for link, name in self._resolver.nodes.host(node).ports.items() if name == port.name), "")
            if link:
                self._in_node(node, link, flow)
            else:
                self._end(Verdict.NOBODY, f"node {node} has no device for port {port.name}")
        else:
            self._in_pod(port, flow)

    # nodes

    def _in_node(self, node: str, link: str, flow: Flow) -> None:
        """*link* is the device that the packet comes in by; empty if the node sends it."""
        kernel = Kernel(self._resolver, self._ask, self._connections, node)
        passed = kernel.passed(flow, link, reply=self._is_reply)
        self._journey.assumed |= kernel.assumed
        self._course.legs += kernel.hops
        flow, way = passed.flow, passed.way
        if passed.refusal:
            self._end(Verdict.DROPPED, passed.refusal)
        elif way is None:
            self._arrive(f"node/{node}", flow, partial(self._in_node, node, ""))
        elif port := self._network.ports.get(kernel.host.ports.get(way.link, "")):
            self._into_ovn(port, flow, node, way.gateway)
        elif len(self._course.legs) > MAX_LEGS:
            self._end(Verdict.NO_ROUTE, "the packet goes round in circles")
        else:
            self._assume(f"node {node} sends everything else by the NIC that has its InternalIP")
            self._remember_way_back(flow.src, partial(self._in_node, node, NIC), f"node {node}")
            self._on_wire(flow)

    # pods

    def _in_pod(self, port: Port, flow: Flow) -> None:
        pod, is_own = self._resolver.owner_of(port), self._network.switches[port.switch].holders.get(flow.dst) is port
        if self._translated_back(pod, flow):
            return
        if not (is_own and self._is_reply) and (hop := self._ask(_arrival(flow, port.name))):
            self._passed_on(hop, pod, port.name, flow)
        elif is_own:
            if flow.dst not in port.addresses:
                self._assume(f"of the pods that share {flow.dst}, {pod} has it now")
            self._arrive(pod, flow, partial(self._into_ovn, port))
        else:
            self._end(Verdict.UNKNOWN, f"{pod} gets the packet for {flow.dst}, and no plugin knows what it does with that")

    def _translated_back(self, pod: str, flow: Flow) -> bool:
        """Whether *flow* is the reply to what *pod* has passed on. Then it is translated back, and goes on."""
        state, restored = self._connections.look_up(Zone("", pod), flow, reply=self._is_reply)
        if state is State.REPLY:
            self._tell(f"{pod} passes it back as {restored.sender} -> {restored.receiver}")
            self._from_pod(pod, self._reply_ports[Zone("", pod), restored], restored)
        return state is State.REPLY

    def _passed_on(self, hop: Hop, pod: str, entry: str, flow: Flow) -> None:
        sent = hop.sent and flow._replace(src=hop.sent.source, dst=hop.sent.destination, port=hop.sent.port)
        if self._is_reply and flow.protocol != "udp" and sent and sent != flow:
            self._end(Verdict.DROPPED, f"{pod} has not seen the request, so it cannot translate the reply")
            return
        self._course.legs.append(hop)
        self._assume("pods that route or translate do what their objects say")
        if hop.dropped:
            self._course.verdict, self._course.reason = Verdict.DROPPED, hop.message
        elif hop.answered:
            self._arrive(pod, flow, partial(self._from_pod, pod, entry))
        elif hop.sent and sent:
            self._connections.commit(Zone("", pod), flow, sent)
            self._reply_ports[Zone("", pod), flow.reversed] = entry
            if (port := self._network.ports.get(hop.sent.port_name)) and sent.src != flow.src and not self._network.holders(sent.src):
                self._connections.neighbours[port.switch, sent.src] = port.name
            self._from_pod(pod, hop.sent.port_name, sent, hop.sent.ttl, routed=sent.src == flow.src)
        else:
            self._course.reason = f"{hop.message}; the trace does not follow it from there"

    def _from_pod(self, pod: str, port_name: str, flow: Flow, ttl: int = TTL, *, routed: bool = False) -> None:
        """Without *port_name* the pod has an interface of its own in a physical network. *routed*: the source is not the pod's."""
        if port := self._network.ports.get(port_name):
            self._into_ovn(port, flow, ttl=ttl)
        elif port_name:
            self._end(Verdict.NOBODY, f"{pod} would pass the packet on, but OVN is not to have its port {port_name}; see ovnloom explain")
        else:
            back = partial(self._back_to_pod, pod)
            if routed:
                self._remember_way_back(flow.src, back, pod)
            elif not self._is_reply:
                self._ways_back.setdefault(flow.src, back)
            self._on_wire(flow)

    def _back_to_pod(self, pod: str, flow: Flow) -> None:
        if not self._translated_back(pod, flow):
            self._end(Verdict.DROPPED, f"{pod} knows no connection to {flow.sender}")

    # the physical network

    def _remember_way_back(self, source: Address, back: Send, where: str, switch: Switch | None = None) -> None:
        """The request leaves with *source*. Unless that is an address of *switch*, only a route brings the reply back."""

        def by_route(flow: Flow) -> None:
            self._needs_route(source, where)
            back(flow)

        if not self._is_reply:
            self._ways_back.setdefault(source, back if switch and self._resolver.is_in(switch, source) else by_route)

    def _needs_route(self, address: Address, where: str) -> None:
        self._journey.needs_route = address
        self._assume(f"the physical network has a route to {address}, by {where}")

    def _from_host(self, flow: Flow) -> None:
        """A host's gateway is outside, unless the host is on a VLAN whose gateway is a router of OVN."""
        if port := self._resolver.routed_vlan(flow.src):
            self._enter(port, flow)
        elif not self._is_reply and (port := self._resolver.remote_port(self._question)):
            self._journey.notes.append(f"{flow.src} is an address of another cluster: it comes in by port {port.name}")
            self._into_ovn(port, flow)
        else:
            self._on_wire(flow)

    def _enter(self, wire: Port, flow: Flow) -> None:
        if self._course.legs:
            self._tell(f"the physical network takes it into Subnet {wire.switch}")
        elif not self._is_reply:
            self._journey.notes.append(f"{flow.src} reaches Subnet {wire.switch} through its physical network")
        self._into_ovn(wire, flow)

    def _to_neighbour(self, switch: Switch, port_name: str, flow: Flow) -> None:
        assert switch.wire
        self._connections.neighbours[switch.name, flow.dst] = port_name
        self._enter(switch.wire, flow)

    def _on_wire(self, flow: Flow, link: Switch | None = None) -> None:
        """With *link* the frame is for the destination itself, on the VLAN of that switch, where no port has it."""
        source, dst = self._question.source, flow.dst
        self._assume("the physical network routes between its VLANs, the nodes and other hosts, and filters nothing")
        if node := self._resolver.node_at(dst):
            self._in_node(node, NIC, flow)
        elif self._is_reply and source.port is None and dst == self._journey.sent.src:
            self._arrive(HOST, flow, self._from_host)
        elif (wire := self._resolver.way_in(dst)) and not (link and link.wire is wire):
            self._enter(wire, flow)
        elif announced := self._resolver.announced(dst):
            self._by_bgp(announced, flow)
        elif self._is_reply and dst in self._ways_back:
            self._ways_back.pop(dst)(flow)
        elif self._is_reply:
            self._end(Verdict.NO_ROUTE, f"it goes into the physical network, for {dst}, where no request came from")
        elif (hop := self._ask(_arrival(flow))) and self._resolver.leads_to_target(hop, self._question):
            self._to_gateway(hop, flow)
        else:
            self._to_nobody_known(flow)

    def _by_bgp(self, announced: Announced, flow: Flow) -> None:
        route, block, next_hop, wire = announced
        self._assume("the physical routers accept what the speakers announce")
        message = f"BGP routes {block} via {next_hop}, the router of Vpc {route.spec.vpc} (BgpRoute {route.metadata.name})"
        if self._course.legs:
            self._tell(message)
        elif not self._is_reply:
            self._journey.notes.append(message)
        self._into_ovn(wire, flow, gateway=next_hop)

    def _to_gateway(self, hop: Hop, flow: Flow) -> None:
        """A pod answers for the destination in the physical network, or routes to it."""
        inner, outer = (self._network.ports.get(name) for name in (hop.sent.port_name if hop.sent else "", hop.received_at))
        pod = self._resolver.owner_of(port) if (port := outer or inner) else "a gateway"
        if hop.sent and hop.sent.destination == flow.dst:
            self._needs_route(flow.dst, pod)
        if outer and (switch := self._network.switches[outer.switch]).wire:
            self._to_neighbour(switch, outer.name, flow)
        else:
            self._passed_on(hop, pod, "", flow)

    def _to_nobody_known(self, flow: Flow) -> None:
        """A request in the physical network, for an address that nothing of the cluster answers for there."""
        question, resolver, dst = self._question, self._resolver, flow.dst
        holder = question.target.port if dst in question.target.addresses else next(iter(self._network.holders(dst)), None)
        from_host = not self._course.legs and question.source.port is None
        vpc = resolver.vpc_apart_from_nodes(holder) if holder else ""
        if vpc and from_host and (entry := resolver.routed_entry(vpc, flow.src)):
            wire, next_hop = entry
            self._needs_route(dst, f"{next_hop}, the router of Vpc {vpc}")
            self._into_ovn(wire, flow, gateway=next_hop)
        elif vpc:
            self._end(Verdict.NO_ROUTE, f"{dst} is an inner address. No gateway routes to it in Vpc {vpc}; ask an external address, if any")
        elif holder and from_host and (node := resolver.node_of(holder)):
            self._journey.notes.append(f"{flow.src} is no address of the cluster: it comes in by the node of its target")
            self._needs_route(dst, f"node {node}")
            self._in_node(node, NIC, flow)
        elif holder or resolver.is_inner(dst):
            self._end(Verdict.NO_ROUTE, f"it goes into the physical network, which is not expected to have a route to {dst}")
        elif owner := resolver.lessee(dst):
            self._end(Verdict.NOBODY, f"{dst} belongs to {owner}, but nothing answers for it in the physical network")
        elif from_host:
            raise Invalid(f"{flow.src} is no address of the cluster, so the target must be a pod, a node or an external address of it")
        else:
            self._assume(f"a host outside has {dst}, and answers")
            self._arrive(HOST, flow, self._from_host)


def _arrival(flow: Flow, port_name: str = "") -> Arrival:
    return Arrival(flow.src, flow.dst, flow.protocol, flow.port, port_name)


def _with(packet: Packet, flow: Flow) -> Packet:
    return replace(packet, src=flow.src, source_port=flow.source_port, dst=flow.dst, port=flow.port)
