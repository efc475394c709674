"""Three answers side by side: what is desired, what the southbound database says, what the nodes' flows say."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import zip_longest

from msgspec import structs

from ovnloom.cli.trace import flows, live
from ovnloom.cli.trace.ends import AddressEnd, TraceRequest
from ovnloom.cli.trace.flows import Answer, Probe
from ovnloom.cli.trace.journey import AskPlugins, Choice, Journey, Outcome, Passage, alternatives, travel
from ovnloom.cli.trace.live import Binding, Database, TraceResult
from ovnloom.cli.trace.network import Cause, LogicalNetwork, Socket, read_socket, socket
from ovnloom.cli.trace.question import ON_GATEWAY, Resolver
from ovnloom.cli.trace.southbound import SouthboundExcerpt
from ovnloom.cli.trace.walk import HOST_MAC, Packet, PacketPath, Step, Verdict, follow
from ovnloom.core.desired.hop import Hop


@dataclass(slots=True)
class ComparedResult:
    """What one of them says. *agrees* with what is desired; ``None``: that cannot be said."""

    by: str
    verdict: Verdict
    port: str = ""
    note: str = ""
    steps: Sequence[Step] = ()
    agrees: bool | None = None
    cause: Cause | None = None
    flow: str = ""  # the logical flow that decided: the beginning of its UUID


@dataclass(slots=True)
class TraceComparison:
    """The other sources are asked about the first passage of the request through OVN: *packet* enters, and takes the path *desired*.

    *others*: the other endpoints it could have been balanced to there, with the verdict then. *alternatives*: all other outcomes.
    """

    asked: TraceRequest
    journey: Journey
    notes: list[str] = field(default_factory=list)
    others: list[tuple[Socket, Verdict]] = field(default_factory=list)
    alternatives: list[Outcome] = field(default_factory=list)
    results: list[ComparedResult] = field(default_factory=list)

    @property
    def _compared(self) -> int:
        """Its index among the legs; their number if the request does not enter OVN. What neighbours have learned, no other source knows."""
        legs = self.journey.request.legs
        passages = [(leg.learned, index) for index, leg in enumerate(legs) if isinstance(leg, Passage)]
        return min(passages)[1] if passages else len(legs)

    @property
    def passage(self) -> Passage | None:
        return next((leg for leg in self.journey.request.legs[self._compared :] if isinstance(leg, Passage)), None)

    @property
    def packet(self) -> Packet:
        sent = self.journey.sent
        return self.passage.packet if self.passage else Packet(sent.src, sent.dst, sent.protocol, sent.port)

    @property
    def desired(self) -> PacketPath:
        return self.passage.path if self.passage else PacketPath()

    @property
    def before(self) -> list[Hop]:
        """What happens to the request before that passage."""
        return [leg for leg in self.journey.request.legs[: self._compared] if isinstance(leg, Hop)]

    @property
    def beyond(self) -> list[tuple[Hop, PacketPath | None]]:
        """What happens to it afterwards, each with the path that follows if that is in OVN."""
        legs = self.journey.request.legs[self._compared :]
        pairs = zip_longest(legs, legs[1:])
        return [(leg, then.path if isinstance(then, Passage) else None) for leg, then in pairs if isinstance(leg, Hop)]

    @property
    def agree(self) -> bool | None:
        if self.desired.verdict is Verdict.UNKNOWN:
            return None
        said = [result.agrees for result in self.results]
        return False if False in said else None if None in said or not said else True


class Tracer:
    """*causes*: rows of the live northbound database by the beginnings of their UUIDs. *hop* asks the plugins about a packet."""

    def __init__(
        self,
        network: LogicalNetwork,
        resolver: Resolver,
        database: Database,
        causes: Mapping[str, Cause],
        hop: AskPlugins = lambda packet: None,
    ) -> None:
        self._network, self._resolver, self._database, self._causes = network, resolver, database, causes
        self._hop = lru_cache(4096)(hop)

    @property
    def network(self) -> LogicalNetwork:
        return self._network

    def outcomes(self, asked: TraceRequest) -> tuple[Journey, list[Outcome]]:
        """The journey of request and reply, and what other choices of OVN would lead to. Raises ``Invalid``."""
        question = self._resolver.question(asked)
        journey = travel(self._resolver, self._hop, question)
        return journey, alternatives(self._resolver, self._hop, question, journey)

    def desired(self, asked: TraceRequest) -> TraceComparison:
        """Raises ``Invalid``."""
        journey, others = self.outcomes(asked)
        comparison = TraceComparison(asked, journey, list(journey.notes), alternatives=others)
        way = comparison.desired
        if way.next_hops:
            comparison.notes.append(
                f"the router chooses one of {len(way.next_hops)} next hops for each connection, so the answers may differ"
            )
        comparison.others = [
            (backend, self._journey(asked, Choice(backend)).outcome.verdict) for backend in way.backends if backend != way.backend
        ]
        return comparison

    def _journey(self, asked: TraceRequest, choice: Choice) -> Journey:
        return travel(self._resolver, self._hop, self._resolver.question(asked), choice)

    def _follow(self, packet: Packet, backend: Socket | None) -> PacketPath:
        return follow(self._network, packet, backend, self._resolver.placement)

    def _ends_at_localnet(self, way: PacketPath) -> bool:
        return way.port in self._network.ports and self._network.ports[way.port].type == "localnet"

    def _router_delivers_directly(self, last: Packet) -> bool:
        """Whether a router has sent *last* straight to its destination."""
        sender = self._network.router_ports.get(self._network.ports[last.inport].peer)
        return sender is not None and sender.reaches(last.dst)

    async def ask_southbound(self, comparison: TraceComparison) -> None:
        """Raises ``TraceFailed``."""
        if comparison.passage is None or comparison.passage.learned:
            comparison.notes.append("ovn-trace is not asked: the request does not enter OVN, or for an address that only neighbours know")
            return
        if not comparison.packet.eth_dst:
            comparison.notes.append("ovn-trace is not asked: nobody on the sender's link has the address, so nothing is sent")
            return
        if comparison.desired.by_name:
            comparison.notes.append("ovn-trace and the nodes are not asked: a rule by DNS name applies only after the Pod's own lookup")
            return
        if comparison.desired.by_chassis:
            comparison.notes.append("ovn-trace is not asked: the path differs by node, and it does not read the variables of a chassis")
            return
        switch = self._network.ports[comparison.packet.inport].switch
        excerpt = SouthboundExcerpt(self._database, comparison.desired.places, self._addresses_on(comparison.desired))
        trace = await live.ask(excerpt, comparison.packet, switch, comparison.desired.backend)
        logical = await live.rows_of(excerpt, "Logical_Flow", [flow for _, _, flow in trace.met] + [trace.flow] * bool(trace.flow))
        result = self._result("ovn-trace", trace, logical)
        result.agrees = _same(self._as_chosen(comparison.packet, comparison.desired, trace), trace)
        if comparison.desired.returned and result.agrees is False:  # ovn-trace leaves the sender's address in it
            result.agrees, result.note = (
                None,
                f"as if from {comparison.packet.src}: ovn-trace does not know that it comes from {comparison.desired.front}",
            )
        comparison.results.append(result)

    def _addresses_on(self, way: PacketPath) -> str:
        """Returns the IP and MAC addresses that ovn-trace will print if it takes *way*."""
        addresses = [*(address for address, _ in way.backends), *way.next_hops]
        macs = []
        for router_port in (self._network.router_ports[name] for name in way.router_ports):
            addresses += [own for own, _ in router_port.networks]
            macs.append(router_port.mac)
        if way.last:
            addresses += [way.last.src, way.last.dst]
        macs += [port.mac for address in addresses for port in self._network.holders(address)]
        return " ".join([*map(str, addresses), *macs])

    def _as_chosen(self, packet: Packet, way: PacketPath, trace: TraceResult) -> PacketPath:
        """*way*, or that by another next hop if *trace* took one: which of several it is depends on a hash.

        A router may also have learned that a port of a physical network answers for a further address, and then sends it straight there.
        And a frame for a host goes to all ports that take unknown addresses, of which *trace* names the first.
        """
        reached = self._network.ports.get(trace.port)
        if (
            way.last
            and self._ends_at_localnet(way)
            and reached
            and (way.last.eth_dst == HOST_MAC or (self._router_delivers_directly(way.last) and not self._network.holders(way.last.dst)))
        ):
            return replace(way, port=reached.name) if reached.switch == self._network.ports[way.port].switch else way
        return next((other for other in self._by_each_next_hop(packet, way) if other.port == trace.port), way)

    # the nodes

    async def probes(self, comparison: TraceComparison) -> list[Probe]:
        """What the nodes are to be asked: the sender's, and the receiver's for each next hop. Raises ``TraceFailed``."""
        source, node = self._network.ports.get(comparison.packet.inport), comparison.packet.node
        if source is None or not node or not comparison.packet.eth_dst or comparison.desired.by_name:
            return []
        asked = [Probe(node, f"external_ids:iface-id={source.name}", flows.microflow(comparison.packet))]
        for way in self._by_each_next_hop(comparison.packet, comparison.desired) or [comparison.desired]:
            asked += await self._receiver_probes(comparison.packet, way)
        return asked

    def _by_each_next_hop(self, packet: Packet, way: PacketPath) -> list[PacketPath]:
        return [self._follow(structs.replace(packet, next_hop=hop), way.backend) for hop in way.next_hops]

    async def _receiver_probes(self, packet: Packet, way: PacketPath) -> list[Probe]:
        """One for the node at the end of *way*, unless that is the sender's."""
        source, last, target = self._network.ports[packet.inport], way.last, self._network.ports.get(way.port)
        there = self._resolver.node_of(target) if target else ""
        if last and target and there and there != packet.node:
            bound = await live.bindings(self._database, source.name, last.inport, target.name)
            if all(name in bound for name in (source.name, last.inport, target.name)) and bound[source.name].tunnel:
                return [by_tunnel(there, last, bound[source.name], bound[last.inport], bound[target.name])]
        return []

    async def add_node_answers(self, comparison: TraceComparison, text: str) -> None:
        """*text* is what the nodes printed to the probes. Raises ``TraceFailed``."""
        if comparison.desired.by_name:
            return
        probes = await self.probes(comparison)
        given = {answer.probe: answer for answer in flows.answers(text)}
        heard = [given[str(probe)] for probe in probes if str(probe) in given]
        if not probes:
            comparison.notes.append("the nodes' flows were not checked, because the packet does not start on a known node")
        elif len(heard) < len(probes):
            comparison.notes.append("not every node has answered, or the network has changed meanwhile: trace again")
        chosen = probes
        for answer, trace, logical in await flows.results_of(self._database, heard):
            if not answer.by_tunnel and comparison.desired.next_hops:  # from here on, follow the next hop that the sender's node takes
                next_hop = self._as_chosen(comparison.packet, comparison.desired, trace).next_hop
                outcomes = dict.fromkeys((comparison.journey.outcome, *comparison.alternatives))
                comparison.journey = self._journey(comparison.asked, Choice(next_hop=next_hop))
                comparison.alternatives = [outcome for outcome in outcomes if outcome != comparison.journey.outcome]
                chosen = await self._receiver_probes(comparison.packet, comparison.desired)
            elif answer.probe not in map(str, chosen):
                continue
            result = self._result(f"flows on {answer.node}", trace, logical)
            self._compare(comparison, answer, trace, result)
            comparison.results.append(result)

    def _compare(self, comparison: TraceComparison, answer: Answer, trace: TraceResult, result: ComparedResult) -> None:
        """Records in *result* whether the flows of a node, as *trace* shows them, agree with the desired path."""
        way = comparison.desired
        if answer.by_tunnel:
            self._compare_at_receiver(way, trace, result)
            return
        if answer.backend and way.backend:
            backend = read_socket(answer.backend)
            if backend not in way.backends:
                result.agrees = False
                result.note = f"balanced to {answer.backend}, which is not desired"
                return
            way = self._follow(comparison.packet, backend)
        way = self._as_chosen(comparison.packet, way, trace)
        if answer.backend:
            result.note = f"balanced to {answer.backend}"
        if way.port in self._network.router_ports and trace.port == comparison.packet.inport:
            trace.port = result.port = way.port  # the router's own answer came back to who asked
        if self._crosses_the_wire(way, trace, answer.node):
            trace.port = way.port
            trace.tunneled = True
        self._compare_at_sender(way, trace, result)

    @staticmethod
    def _compare_at_receiver(way: PacketPath, trace: TraceResult, result: ComparedResult) -> None:
        """Compares only the last step of *way*: the receiver's node sees no other."""
        if trace.verdict is Verdict.UNKNOWN:
            return
        arrival = way.steps[-1].verdict
        result.agrees = _alike(arrival, trace.verdict) and (not arrival.passes or trace.port == way.port)

    def _compare_at_sender(self, way: PacketPath, trace: TraceResult, result: ComparedResult) -> None:
        """Compares the steps of *way* up to where the packet leaves the sender's node."""
        if way.ends_between_nodes and trace.verdict.passes:
            return
        if trace.port in way.crossings and trace.port != way.port and trace.verdict.passes:  # to a router's port on another node
            steps_before_crossing = way.steps[: way.crossings[trace.port].start]
            result.agrees = all(step.verdict.passes for step in steps_before_crossing)
        elif trace.tunneled:
            self._compare_tunneled(way, trace, result)
        else:
            result.agrees = _same(way, trace)

    def _compare_tunneled(self, way: PacketPath, trace: TraceResult, result: ComparedResult) -> None:
        """Checks that the packet is sent to the right node: that of a gateway port, or of the receiver."""
        router_port = trace.port.removeprefix(ON_GATEWAY)
        if trace.port not in self._network.ports and router_port in self._network.router_ports:
            result.agrees = way.gets_to(router_port)
            node = f"the gateway node of {router_port}"
        else:
            result.agrees = trace.port == way.port and all(step.verdict.passes for step in way.steps[:-1])
            node = f"the node of {trace.port}"
        result.note = f"{result.note}, sent to {node}".removeprefix(", ")
        result.port = ""

    def _crosses_the_wire(self, way: PacketPath, trace: TraceResult, node: str) -> bool:
        """Whether *node* sends the packet into the physical network of a receiver on another node. No tunnel is used there."""
        sent_to, receiver = self._network.ports.get(trace.port), self._network.ports.get(way.port)
        if sent_to is None or receiver is None or sent_to.type != "localnet":
            return False
        return sent_to.switch == receiver.switch and receiver is not sent_to and self._resolver.node_of(receiver) not in ("", node)

    def _result(self, by: str, trace: TraceResult, logical: Mapping[str, live.Logical]) -> ComparedResult:
        deciding = logical.get(trace.flow)
        cause = self._causes.get(deciding.hint) if deciding and deciding.hint else None
        return ComparedResult(
            by, trace.verdict, trace.port, trace.note, live.steps(trace, logical, self._causes), cause=cause, flow=trace.flow
        )


def by_tunnel(node: str, packet: Packet, sender: Binding, inport: Binding, outport: Binding) -> Probe:
    """How OVN writes ports into a tunnel's metadata: ovn-architecture(7), "Tunnel Encapsulations"."""
    metadata = f"tun_id={outport.datapath:#x},tun_metadata0={inport.key << 16 | outport.key:#x}"
    return Probe(node, f'options:remote_ip="{sender.tunnel}"', f"{flows.microflow(packet)},{metadata}")


def _alike(verdict: Verdict, other: Verdict) -> bool:
    """Who is refused hears of it; all other ways of not arriving are the same to the sender."""
    return verdict.passes == other.passes and (verdict is Verdict.REJECTED) == (other is Verdict.REJECTED)


def _same(way: PacketPath, trace: TraceResult) -> bool | None:
    if Verdict.UNKNOWN in (way.verdict, trace.verdict) or (way.ends_between_nodes and trace.verdict.passes):
        return None
    return _alike(way.verdict, trace.verdict) and (not way.verdict.passes or way.port == trace.port)


def summary(comparison: TraceComparison) -> tuple[str, str]:
    """Who sends what to whom, by names and by addresses."""
    asked, packet = comparison.asked, comparison.packet
    number = comparison.journey.sent.port  # a pod or node may have translated that of the packet
    receiver = str(asked.target)
    if number:
        receiver = socket(asked.target.address, number) if isinstance(asked.target, AddressEnd) else f"{receiver}:{number}"
    names = f"{asked.source} -> {receiver} ({packet.protocol})"
    target = socket(packet.dst, packet.port) if packet.port else str(packet.dst)
    return names, f"{packet.src} -> {target}"
