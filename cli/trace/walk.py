"""Follows a packet through the logical network that is desired, as ovn-northd's pipelines would, and from node to node.

Every rule that has a word in it becomes a step. A packet that is dropped is followed on as if it had not been, so that
both sides are told; the first step that stops it decides. A request leaves entries in ``Connections``, which its reply finds.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum
from functools import lru_cache
from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from ovnloom.cli.trace.conntrack import Connections, Flow, State, Zone
from ovnloom.cli.trace.domains import for_name, names
from ovnloom.cli.trace.network import (
    FROM,
    TO,
    Balancer,
    Cause,
    LogicalNetwork,
    Port,
    Route,
    Router,
    RouterPort,
    RouterRule,
    Rule,
    Socket,
    Switch,
    Translation,
    socket,
)
from ovnloom.core.base.net import Address
from ovnloom.sdk.internal.match import Fields, Unreadable, parse, resident

NUMBERS = {"tcp": 6, "udp": 17, "sctp": 132}
MAX_HOPS = 16  # switches and routers: who passes more goes round in circles
TTL = 64
OUTSIDE_MAC = "02:00:00:00:00:01"  # stands for a sender in a physical network, whose MAC address OVN does not know
HOST_MAC = "02:00:00:00:00:02"  # the same for a receiver
SOURCE_PORT = 40000
SYN, ACK = 0x002, 0x010
T = TypeVar("T")


class Verdict(Enum):
    ALLOWED = "allowed"
    DROPPED = "dropped"
    REJECTED = "rejected"
    NO_ROUTE = "no route"
    NOBODY = "nobody has the address"
    UNKNOWN = "unknown"
    REPLY_LOST = "reply lost"
    WRONG_REPLY = "reply from another address"

    @property
    def passes(self) -> bool:
        return self is Verdict.ALLOWED


class Stage(Enum):
    """What a step is about: leaving a pod, being balanced, routed, entering a pod."""

    EGRESS = "egress"
    BALANCE = "balancing"
    ROUTE = "routing"
    INGRESS = "ingress"


class Packet(Struct, frozen=True):  # copied at each step, which is slow for a dataclass
    """The first of a connection, or the *reply* to that. *inport*, *outport* as far as they are known. ``icmp`` is an echo.

    *residents* are the ports on the *node* where it is. *next_hop* is taken if a router has the choice; else *turn* counts the choices off.
    *gateway* is that of the sender's route, if that is known.
    """

    src: Address
    dst: Address
    protocol: str
    port: int = 0
    source_port: int = SOURCE_PORT
    inport: str = ""
    outport: str = ""
    eth_src: str = ""
    eth_dst: str = ""
    ttl: int = TTL
    residents: frozenset[str] = frozenset()
    node: str = ""
    next_hop: Address | None = None
    gateway: Address | None = None
    reply: bool = False
    state: State = State.NEW
    turn: int = 0
    mark: int = 0  # it stays on one node
    label: int = 0  # of its connection, in the zone that gave it its *state*
    domain: str = ""  # by which the sender has looked up the destination

    @property
    def flow(self) -> Flow:
        return Flow(self.protocol, self.src, self.source_port, self.dst, self.port)

    @property
    def fields(self) -> Fields:
        version = self.src.version
        family = f"ip{version}"
        fields: dict[str, int | str] = {"ip": 1, family: 1, f"{family}.src": self.src.value, f"{family}.dst": self.dst.value}
        fields |= {"ip.ttl": self.ttl, "ip.dscp": 0, "ip.ecn": 0, "eth.type": 0x800 if version == 4 else 0x86DD}
        fields |= {"pkt.mark": self.mark, "ct_label.obs_point_id": self.label if self.state is State.REPLY else 0}
        fields |= {"inport": self.inport} | ({"outport": self.outport} if self.outport else {})
        fields |= {"flags.loopback": 1} if self.inport == self.outport else {}
        fields |= _flags(self.residents) | dict.fromkeys(self.state.value.split(), 1)
        for name, mac in (("eth.src", self.eth_src), ("eth.dst", self.eth_dst)):
            if mac:
                fields[name] = int(mac.replace(":", ""), 16)
        if self.protocol == "icmp":
            word, number, kind = ("icmp4", 1, 0 if self.reply else 8) if version == 4 else ("icmp6", 58, 129 if self.reply else 128)
            return fields | {"icmp": 1, word: 1, "ip.proto": number, f"{word}.type": kind, f"{word}.code": 0}
        number = NUMBERS[self.protocol]
        if self.protocol == "tcp":
            fields["tcp.flags"] = SYN | ACK if self.reply else SYN
        return fields | {self.protocol: 1, "ip.proto": number, f"{self.protocol}.src": self.source_port, f"{self.protocol}.dst": self.port}


@lru_cache(64)
def _flags(residents: frozenset[str]) -> dict[str, int]:
    return {resident(name): 1 for name in residents}


@dataclass(frozen=True, slots=True)
class Placement:
    """The node of each port that is bound to one, and of each chassis. If it is empty, no port is resident and the packet never moves."""

    ports: Mapping[str, str] = field(default_factory=dict)
    nodes: Mapping[str, str] = field(default_factory=dict)
    _residents: dict[str, frozenset[str]] = field(default_factory=dict)

    def residents(self, node: str) -> frozenset[str]:
        if node not in self._residents:
            self._residents[node] = frozenset(port for port, there in self.ports.items() if there == node)
        return self._residents[node]

    def chassis(self, node: str) -> str:
        return next((chassis for chassis, name in self.nodes.items() if name == node), "")


@dataclass(frozen=True, slots=True)
class Step:
    """*verdict* of *cause* (nothing had a word in it: ``None``) at *place*."""

    stage: Stage
    place: str
    verdict: Verdict
    cause: Cause | None = None
    note: str = ""
    translates: bool = False

    def __str__(self) -> str:
        by = f" by {self.cause.author or self.cause.table}" if self.cause else ""
        return f"{self.place}: {self.verdict.value}{by}" + (f" ({self.note})" if self.note else "")


@dataclass(slots=True)
class PacketPath:
    """What became of the packet. *port* is where it arrives, or would; *backend* what it was balanced to."""

    steps: list[Step] = field(default_factory=list)
    port: str = ""
    front: Address | None = None  # that it was balanced from, or what stands for it if the sender is its own endpoint
    backend: Socket | None = None
    backends: tuple[Socket, ...] = ()
    by_chassis: bool = False  # other nodes have other ACLs, backends or next hops
    by_name: bool = False  # a rule for the DNS name of its destination has matched
    next_hops: tuple[Address, ...] = ()  # among which a router's rule chooses
    next_hop: Address | None = None  # the one that it chose
    choices: int = 1  # the most backends or next hops that there were to choose from
    neighbour: Address | None = None  # whom the frame on the last switch is for, unless it is for the sender's gateway
    places: list[str] = field(default_factory=list)
    last: Packet | None = None  # as it leaves the last switch, or as a router answers it
    router_ports: dict[str, int] = field(default_factory=dict)  # those that it passes, each with the number of steps before it
    crossings: dict[str, range] = field(default_factory=dict)  # localnet ports by which it changes nodes, with the steps there

    @property
    def deciding(self) -> Step | None:
        return next((step for step in self.steps if not step.verdict.passes), None)

    @property
    def returned(self) -> bool:
        """Whether the sender was its own endpoint: it meets the packet as one that another address sent."""
        return self.last is not None and self.last.src == self.front

    @property
    def verdict(self) -> Verdict:
        step = self.deciding
        return step.verdict if step else Verdict.ALLOWED if self.port else Verdict.UNKNOWN

    @property
    def ends_between_nodes(self) -> bool:
        """Whether it is stopped at a localnet port on its way to another node. Live traces skip that port."""
        return any(self.steps[index] is self.deciding for steps in self.crossings.values() for index in steps)

    def gets_to(self, router_port: str) -> bool:
        """Whether the packet passes *router_port*, and nothing stops it before."""
        return router_port in self.router_ports and all(step.verdict.passes for step in self.steps[: self.router_ports[router_port]])

    def at(self, stage: Stage) -> Step | None:
        """The step of *stage* that stopped the packet, else the last one at which a rule decided, else the sender's or the receiver's."""
        steps = [step for step in self.steps if step.stage is stage]
        stopped = [step for step in steps if not step.verdict.passes]
        caused = [step for step in steps if step.cause]
        own = steps[:1] if stage is Stage.EGRESS else steps[-1:]
        return next(iter(stopped or caused[-1:] or own), None)


def follow(
    network: LogicalNetwork,
    packet: Packet,
    backend: Socket | None = None,
    placement: Placement | None = None,
    connections: Connections | None = None,
) -> PacketPath:
    """*packet* has an ``inport`` of *network*: a router's if that replies itself. Where there is a choice, it is balanced to *backend*."""
    walk = _Walk(network, packet, backend, placement or Placement(), connections or Connections())
    walk.move(packet.node)
    own = network.router_ports.get(packet.inport)
    port = network.ports.get(packet.inport) or (walk.routed(network.routers[own.router], own) if own else None)
    for _ in range(MAX_HOPS):
        if port is None:
            return walk.way
        router_port = walk.switched(network.switches[port.switch])
        port = walk.routed(network.routers[router_port.router], router_port) if router_port else None
    walk.stop(Stage.ROUTE, walk.way.places[-1], Verdict.NO_ROUTE, note="the packet goes round in circles")
    return walk.way


def framed(network: LogicalNetwork, packet: Packet) -> Packet:
    """*packet* as its sender puts it on the wire: to whom it belongs on its own link, else to the router."""
    port, walk = network.ports[packet.inport], _Walk(network, packet, None, Placement(), Connections())
    out = walk.addressee(network.switches[port.switch])
    return replace(packet, eth_src=port.mac or OUTSIDE_MAC, eth_dst=walk.mac_of(out) if out else "")


def deciding_rule(network: LogicalNetwork, switch: Switch, packet: Packet, direction: str, *, after_balancing: bool = False) -> Rule | None:
    """The rule that decides about *packet* on *switch*, if any does. Raises ``Unreadable``."""
    met = _matching_rules(network, switch, packet, direction, after_balancing=after_balancing)
    return met[-1] if met and met[-1].action != "pass" else None


def _matching_rules(
    network: LogicalNetwork, switch: Switch, packet: Packet, direction: str, *, after_balancing: bool, chassis: str = ""
) -> list[Rule]:
    """Those that pass *packet* on to the next tier, and then the one that decides."""
    fields, passed = packet.fields if switch.rules else {}, list[Rule]()
    for rule in switch.rules:
        if rule.direction != direction or rule.after_balancing != after_balancing or (passed and rule.tier <= passed[-1].tier):
            continue
        if "^" in rule.match:
            if (filled := network.on_chassis(rule, chassis)) is None:
                continue
            rule = filled
        match = for_name(rule.match, rule.domains, packet.domain, packet.dst) if rule.domains else rule.match
        try:
            met = parse(match)(fields, network.names)
        except Unreadable as reason:
            raise Unreadable(f"{rule.cause.table} {rule.cause.key}: {reason}") from reason
        if met and rule.action == "pass":
            passed.append(rule)
        elif met:
            return [*passed, rule]
    return passed


def verdict_of(rule: Rule | None) -> Verdict:
    actions = {"drop": Verdict.DROPPED, "reject": Verdict.REJECTED}
    return actions.get(rule.action, Verdict.ALLOWED) if rule else Verdict.ALLOWED


@dataclass(slots=True)
class _Walk:
    network: LogicalNetwork
    packet: Packet
    backend: Socket | None
    placement: Placement
    connections: Connections
    way: PacketPath = field(default_factory=PacketPath)
    hop: Address | None = None  # whom the router asks for; before the first router the sender asks for itself

    def stop(self, stage: Stage, place: str, verdict: Verdict, cause: Cause | None = None, note: str = "") -> None:
        self.way.steps.append(Step(stage, place, verdict, cause, note))

    def _translated(self, stage: Stage, place: str, cause: Cause | None, note: str) -> None:
        self.way.steps.append(Step(stage, place, Verdict.ALLOWED, cause, note, translates=True))

    def move(self, node: str) -> None:
        if node and (node != self.packet.node or not self.packet.residents):
            self.packet = replace(self.packet, node=node, residents=self.placement.residents(node), state=State.UNTRACKED, mark=0)

    def _choose(self, options: Sequence[T], wanted: T | None) -> T:
        self.way.choices = max(self.way.choices, len(options))
        return wanted if wanted is not None and wanted in options else options[self.packet.turn % len(options)]

    def _look_up(self, zone: str, stage: Stage, place: str) -> State:
        """Asks the connection tracking of this node, which undoes what it did to the request."""
        flow = self.packet.flow
        state, restored = self.connections.look_up(Zone(self.packet.node, zone), flow, reply=self.packet.reply)
        if restored != flow:
            self._translated(stage, place, None, f"translated back to {restored.sender} -> {restored.receiver}")
            self.packet = replace(self.packet, src=restored.src, source_port=restored.source_port, dst=restored.dst, port=restored.port)
        return state

    def _commit(self, zone: str, received: Flow, label: int = 0) -> None:
        self.connections.commit(Zone(self.packet.node, zone), received, self.packet.flow, label)

    @property
    def _can_open(self) -> bool:
        """Whether connection tracking takes the packet for a new connection where it knows none. It translates no other."""
        return not self.packet.reply or self.packet.protocol == "udp"

    # switches

    def switched(self, switch: Switch) -> RouterPort | None:
        """Through *switch*; answers the router port that comes next, if any."""
        self.way.places.append(switch.name)
        inport = self.network.ports[self.packet.inport]
        out = self.addressee(switch)  # chosen before the packet is balanced: it stays in the frame
        self.way.neighbour, there = self.hop or self.packet.dst, self._node_behind(out) if out else ""
        if out:
            self.packet = replace(self.packet, eth_dst=self.mac_of(out))
        if not self.packet.node:  # of a physical network: a router that is on all nodes may get it on any
            self.move(there or next(iter(self.placement.ports.values()), ""))
        self.way.last = self.packet
        if (out := self._enter(switch, inport, out)) is None:
            return None
        if (out is not inport or out.peer) and there not in ("", self.packet.node):
            if switch.wire:  # no tunnel is used on such a switch
                first = len(self.way.steps)
                self._leave(switch, switch.wire)
                self.move(there)
                out = self._enter(switch, switch.wire, out)
                self.way.crossings[switch.wire.name] = range(first, len(self.way.steps))
                if out is None:
                    return None
            elif not out.peer:
                self.move(there)
        self._leave(switch, out)
        self.way.last = replace(self.packet, inport=inport.name)
        if out.peer:
            return self.network.router_ports.get(out.peer)
        if out.outside:
            self.stop(Stage.INGRESS, out.name, Verdict.ALLOWED, out.cause, f"leaves the cluster {out.outside}")
        self.way.port = out.name
        return None

    def _enter(self, switch: Switch, port: Port, out: Port | None) -> Port | None:
        """The ingress pipeline. Answers the port that the packet goes to: *out*, unless it is sent straight back or ends here."""
        self.packet = replace(self.packet, inport=port.name, outport="", state=State.UNTRACKED)
        self._secured(Stage.EGRESS, port, self.packet.src)
        received = self.packet.flow
        tracked = self._track(switch, port, FROM)
        if self.packet.dst != received.dst:  # the reply of a pod that is its own endpoint
            return port
        met = self._rules(switch, FROM)
        self._mark(switch, FROM)
        balancers = self.network.balancers(switch, self._chassis, received.dst)
        if self.packet.state is State.NEW and not self._balanced_by(balancers, switch.name):
            return None
        if self.packet.dst != received.dst and self.packet.src == self.packet.dst:
            assert self.way.front is not None
            self.connections.commit(Zone(self.packet.node, port.name), received, received)
            self.packet, out = replace(self.packet, src=self.way.front), port  # OVN sends it straight back, as if the VIP asked
        else:
            met += self._rules(switch, FROM, after_balancing=True)
        self._remember(switch, port, received, met, tracked=tracked)
        if out is None:
            self.stop(Stage.ROUTE, switch.name, Verdict.NOBODY, note=f"{self.way.neighbour} is no port's in {switch.name}")
        return out

    def _leave(self, switch: Switch, port: Port) -> None:
        """The egress pipeline. Where it does not track, it has the state that the ingress pipeline found on this node."""
        self.packet = replace(self.packet, outport=port.name)
        tracked = self._track(switch, port, TO)
        if not tracked and not switch.stateful and (port.peer or port is switch.wire):
            self.packet = replace(self.packet, state=State.UNTRACKED)
        self._remember(switch, port, self.packet.flow, self._rules(switch, TO), tracked=tracked)
        self._mark(switch, TO)
        self._secured(Stage.INGRESS, port, self.packet.dst)

    def _mark(self, switch: Switch, direction: str) -> None:
        marking = next((one for one in switch.markings if one.direction == direction and self._matches(one.match)), None)
        if marking and marking.mark is not None:
            self.packet = replace(self.packet, mark=marking.mark)

    @property
    def _chassis(self) -> str:
        return self.placement.chassis(self.packet.node)

    def _track(self, switch: Switch, port: Port, direction: str) -> bool:
        """Whether the packet is tracked at *port*. Then it gets its state, and a reply is translated back."""
        if not switch.tracks(port):
            return False
        exempting = [rule.match for rule in switch.rules if rule.action == "allow-stateless" and rule.direction == direction]
        if exempting and self._matches(*exempting):
            return False
        label = self.connections.label(Zone(self.packet.node, port.name), self.packet.flow)
        state = self._look_up(port.name, Stage.BALANCE, switch.name)
        self.packet = replace(self.packet, state=state, label=label)
        return True

    def _matches(self, *matches: str) -> bool:
        """Whether one of *matches* is true. One that cannot be read makes the verdict unknown."""
        fields = self.packet.fields
        try:
            return any(parse(match)(fields, self.network.names) for match in matches)
        except Unreadable as reason:
            self.stop(Stage.ROUTE, self.way.places[-1], Verdict.UNKNOWN, note=str(reason))
            return False

    def _remember(self, switch: Switch, port: Port, received: Flow, met: Sequence[Rule], *, tracked: bool) -> None:
        """A switch commits even what it has not tracked, unless a rule of the first tier has decided."""
        if self._can_open and switch.tracks(port) and (tracked or not met or met[0].tier > 0 or met[0].action == "pass"):
            self._commit(port.name, received, next((rule.label for rule in reversed(met) if rule.label), 0))
            if tracked and switch.rules and not self.packet.reply:
                self.connections.waiting[Zone(self.packet.node, port.name)] = None

    def _secured(self, stage: Stage, port: Port, address: Address) -> None:
        if port.secured and address not in port.secured:
            note = f"its port security does not know {address}"
            self.stop(stage, f"{port.switch}, {'from' if stage is Stage.EGRESS else 'to'} {port.name}", Verdict.DROPPED, port.cause, note)

    def addressee(self, switch: Switch) -> Port | None:
        """The port that the frame is for."""
        dst, version = self.packet.dst, self.packet.dst.version
        learned = switch.ports.get(self.connections.neighbours.get((switch.name, self.hop or dst), ""))
        if learned and learned.name != self.packet.inport:
            return learned
        if self.hop is not None:
            return self._holder(switch, self.hop) or switch.wire
        ways = [(port, peer) for port in switch.to_routers if (peer := self.network.router_ports.get(port.peer))]
        if not ways or any(peer.reaches(dst) for _, peer in ways):
            return self._holder(switch, dst) or switch.wire
        # a router may have a port in a physical network without being its gateway
        if self.packet.gateway and (gateway := self._holder(switch, self.packet.gateway) or switch.wire):
            return gateway
        ways.sort(key=lambda way: not way[1].reaches(self.packet.src))  # the sender's gateway is in its own network
        return next((port for port, peer in ways if any(own.version == version for own, _ in peer.networks)), switch.wire)

    def _holder(self, switch: Switch, address: Address) -> Port | None:
        """The port that has *address*, or that of a router which answers for it. A router sends to itself only on another node."""
        if port := switch.holders.get(address):
            return port
        router = self.network.answering(switch, address)
        return router if router and (router.name != self.packet.inport or self._node_behind(router) not in ("", self.packet.node)) else None

    def _distributed(self, peer: RouterPort) -> Translation | None:
        """The translation that a pod's node does for the address which the frame is for."""
        asked = self.hop or self.packet.dst
        translations = self.network.routers[peer.router].translations if peer.reaches(asked) else ()
        return next((one for one in translations if one.mac and one.outer == asked), None)

    def mac_of(self, port: Port) -> str:
        if peer := self.network.router_ports.get(port.peer):
            return distributed.mac if (distributed := self._distributed(peer)) else peer.mac
        return HOST_MAC if port.outside and port.name != self.packet.inport else port.mac

    def _node_behind(self, port: Port) -> str:
        """The node that takes the frame for *port*; empty if each does."""
        if peer := self.network.router_ports.get(port.peer):
            return self._translating_node(self._distributed(peer), peer)
        return self.placement.ports.get(port.name, "")

    def _rules(self, switch: Switch, direction: str, *, after_balancing: bool = False) -> list[Rule]:
        stage, port = (Stage.EGRESS, self.packet.inport) if direction == FROM else (Stage.INGRESS, self.packet.outport)
        place = f"{switch.name}, {'from' if direction == FROM else 'to'} {port}"
        if self.packet.state is State.INVALID and switch.rules and not after_balancing:
            where = f" on {self.packet.node}" if self.packet.node else ""
            self.stop(stage, place, Verdict.DROPPED, note=f"connection tracking of this port{where} has not seen the request")
        if self.packet.state in (State.REPLY, State.INVALID):
            return []
        try:
            met = _matching_rules(self.network, switch, self.packet, direction, after_balancing=after_balancing, chassis=self._chassis)
        except Unreadable as reason:
            self.stop(stage, place, Verdict.UNKNOWN, note=str(reason))
            return []
        rule = next((rule for rule in met if rule.action != "pass"), None)
        self.way.by_chassis |= any(one.by_chassis for one in met)
        self.way.by_name |= any(names(one.domains, self.packet.domain) for one in met)
        note = self._allowed_by_name(switch) if after_balancing and not verdict_of(rule).passes else ""
        self.stop(stage, place, verdict_of(rule), rule.cause if rule else None, note)
        return met

    def _allowed_by_name(self, switch: Switch) -> str:
        """Returns a note if a rule by DNS name could allow the packet, which is dropped without one."""
        own = [rule for rule in switch.rules if rule.domains and self._is_for_sender(rule)] if not self.packet.domain else []
        if not own or any(port.reaches(self.packet.dst) and not self._is_on_a_wire(port) for port in self.network.router_ports.values()):
            return ""
        for rule in own:
            named = replace(self.packet, domain=rule.domains[0][1])
            with suppress(Unreadable):
                met = _matching_rules(self.network, switch, named, FROM, after_balancing=True, chassis=self._chassis)
                if not met or met[-1].action not in ("drop", "reject"):
                    return f"unless the Pod has looked up the address by a DNS name that {rule.cause.author} allows; trace that name"
        return ""

    def _is_for_sender(self, rule: Rule) -> bool:
        match = for_name(rule.match, rule.domains, rule.domains[0][1], self.packet.dst)
        return self._matches(match)

    def _is_on_a_wire(self, router_port: RouterPort) -> bool:
        behind = self.network.behind(router_port.name)
        return bool(behind and self.network.switches[behind.switch].wire)

    def _balanced_by(self, balancers: Iterable[Balancer], place: str) -> bool:
        """Puts the backend's address into the packet; false if there is none."""
        asked, whole = (self.packet.dst, self.packet.port), (self.packet.dst, 0)
        fitting = [
            (front, balancer)
            for balancer in balancers
            for front in (asked, whole)
            if front in balancer.fronts and (front == whole or balancer.protocol == self.packet.protocol)
        ]
        for front, balancer in sorted(fitting, key=lambda pair: pair[0] == whole)[:1]:
            backends, cause = balancer.fronts[front]
            if not backends:
                verdict = Verdict.REJECTED if balancer.reject else Verdict.DROPPED
                self.stop(Stage.BALANCE, place, verdict, cause, "there is no endpoint")
                return False
            chosen = self._choose(backends, self.backend)
            target = socket(*chosen) if chosen[1] else chosen[0]
            self.stop(Stage.BALANCE, place, Verdict.ALLOWED, cause, f"to {target}, one of {len(backends)}")
            seen = next((address for address in balancer.loopback if address.version == front[0].version), front[0])
            self.way.front, self.way.backend, self.way.backends = seen, chosen, backends
            self.way.by_chassis |= balancer.template
            self.packet = replace(self.packet, dst=chosen[0], port=chosen[1] or self.packet.port)
        return True

    # routers

    def routed(self, router: Router, entry: RouterPort) -> Port | None:
        """Takes the packet through *router*. Returns the switch port behind the router port that it leaves by."""
        if self.way.places[-1:] != [router.name]:  # else it came straight back
            self.way.places.append(router.name)
        self.packet = replace(self.packet, inport=entry.name, outport="", ttl=self.packet.ttl - 1, state=State.UNTRACKED)
        self.way.router_ports.setdefault(entry.name, len(self.way.steps))
        if self.packet.ttl <= 0:
            self.stop(Stage.ROUTE, router.name, Verdict.NO_ROUTE, note="the packet goes round in circles")
            return None
        if not self._let_in(router, entry) or self._is_for(router):
            return None
        out, self.hop = self._route(router, entry)
        if out is None or self.hop is None:
            return None
        self.way.router_ports.setdefault(out.name, len(self.way.steps))
        destination_nats = _nats_with_external_ip(router, self.packet.dst, out)
        if out is entry and self._ends_untranslated(router, destination_nats):
            return None
        self.packet = replace(self.packet, outport=out.name, eth_src=out.mac)
        self._let_out(router, entry, out)
        if any(self._is_here(nat, out) for nat in destination_nats):
            return self.routed(router, out)
        return self._forward(router, out, self.hop)

    def _ends_untranslated(self, router: Router, destination_nats: Sequence[Translation]) -> bool:
        """Stops a packet for an external IP or a VIP of *router* to which neither DNAT nor a load balancer has applied."""
        dst = self.packet.dst
        if destination_nats:
            why = "no request was sent from there" if self.packet.reply else "no rule leads from there to a pod"
            self.stop(Stage.ROUTE, router.name, Verdict.NOBODY, destination_nats[0].cause, f"{dst} is only what hosts outside see; {why}")
            return True
        if _is_vip(router, dst):
            self.stop(Stage.BALANCE, router.name, Verdict.NOBODY, note=f"only other ports of {dst} are balanced")
            return True
        return False

    def _forward(self, router: Router, out: RouterPort, next_hop: Address) -> Port | None:
        """Hands the packet to what *out* is connected to: a peer router or a switch. Returns the switch port that it gets to."""
        if peer := self.network.router_ports.get(out.peer):
            if peer.has(next_hop):
                return self.routed(self.network.routers[peer.router], peer)
            self.stop(Stage.ROUTE, router.name, Verdict.NOBODY, note=f"{next_hop} is not the address of {peer.name}")
            return None
        behind = self.network.behind(out.name)
        if behind is None:
            self.stop(Stage.ROUTE, router.name, Verdict.UNKNOWN, note=f"what is behind {out.name} is not followed")
            return None
        self.packet = replace(self.packet, inport=behind.name, outport="")
        return behind

    def _is_for(self, router: Router) -> bool:
        """Whether the packet ends at an address of *router*. One that stands for pods is the router's for pings only."""
        dst, is_ping = self.packet.dst, self.packet.protocol == "icmp" and not self.packet.reply
        own = next((port for port in router.ports.values() if port.has(dst)), None)
        if own is None or (not is_ping and any(one.outer == dst for one in router.translations)):
            return False
        self.way.port, self.way.last = own.name, self.packet
        if not is_ping:
            self.stop(Stage.ROUTE, router.name, Verdict.REJECTED, note=f"{dst} is the router's own address, which answers pings only")
        return True

    def _translating_node(self, translation: Translation | None, port: RouterPort) -> str:
        if translation and translation.mac:
            parent = self.network.shared.get(translation.port)
            return self.placement.ports.get(parent.name if parent else translation.port, "")
        return self.placement.nodes.get(port.chassis, "")

    def _is_here(self, translation: Translation | None, port: RouterPort) -> bool:
        return self._translating_node(translation, port) in ("", self.packet.node)

    def _applying(self, translations: Iterable[Translation], port: RouterPort) -> list[Translation]:
        here = (one for one in translations if one.is_at(port) and self._is_here(one, port))
        return [one for one in here if not one.match or self._matches(one.match)]

    def _let_in(self, router: Router, entry: RouterPort) -> bool:
        """Who comes by the network of an address that the router translates reaches whom that stands for; false if that is nobody.

        Its balancers work for all that a gateway node routes.
        """
        if any(one.outer == self.packet.dst and one.is_at(entry) and not one.stateless for one in router.translations):
            self._look_up(f"sources of {router.name}", Stage.ROUTE, router.name)
        received = self.packet.flow
        on_gateway = any(port.chassis and port.chassis == self._chassis for port in router.ports.values())
        if self._can_open and (on_gateway or entry.reaches(received.dst)) and not self._balanced_by(router.balancers, router.name):
            return False
        for inward in self._applying((one for one in router.translations if one.inward and one.outer == self.packet.dst), entry)[:1]:
            if inward.stateless or self._can_open:
                inner = Address(received.dst.version, inward.inner.first)
                self._translated(Stage.ROUTE, router.name, inward.cause, f"{received.dst} stands for {inner}")
                self.packet = replace(self.packet, dst=inner)
            if inward.stateless:
                return True
        if self.packet.flow != received:
            self._commit(f"destinations of {router.name}", received)
        return True

    def _let_out(self, router: Router, entry: RouterPort, out: RouterPort) -> None:
        """Undoes DNAT for a reply, or else applies SNAT. The gateway node does it, or the pod's node for distributed NAT."""
        self._track_inbound(router, entry)
        source_nats = [nat for nat in router.translations if nat.inner.contains(self.packet.src) and nat.is_at(out)]
        is_backend = bool(out.chassis) and _is_from_backend(router, self.packet)
        is_distributed_here = any(nat.mac and self._is_here(nat, out) for nat in source_nats)
        if is_backend or not is_distributed_here:
            self.move(self._translating_node(None, out))
        if not self._undo_dnat(router, out, source_nats, is_backend=is_backend):
            self._apply_snat(router, out, source_nats)

    def _track_inbound(self, router: Router, entry: RouterPort) -> None:
        """Commits a connection from outside to an address that has SNAT, so that the reply keeps its source."""
        if any(not nat.inward and nat.inner.contains(self.packet.dst) and nat.is_at(entry) for nat in router.translations):
            self._commit(f"sources of {router.name}", self.packet.flow)

    def _undo_dnat(self, router: Router, out: RouterPort, source_nats: Sequence[Translation], *, is_backend: bool) -> bool:
        """Gives a reply the source that its request was sent to. Returns whether the packet is such a reply."""
        has_dnat = is_backend or any(nat.inward and not nat.stateless for nat in source_nats)
        if not has_dnat:
            return False
        if self._look_up(f"destinations of {router.name}", Stage.ROUTE, router.name) is not State.REPLY:
            return False
        external_macs = [nat.mac for nat in source_nats if nat.mac]
        mac = external_macs[0] if external_macs and not is_backend else out.mac
        self.packet = replace(self.packet, eth_src=mac)
        return True

    def _apply_snat(self, router: Router, out: RouterPort, source_nats: Sequence[Translation]) -> None:
        """Replaces the source by the external IP of the first of *source_nats* that applies."""
        applying = self._applying((nat for nat in source_nats if nat.outward), out)
        if not applying:
            return
        nat = applying[0]
        zone = f"sources of {router.name}"
        if not nat.inward and self._look_up(zone, Stage.ROUTE, router.name) is State.REPLY:
            return
        if not nat.stateless and not self._can_open:
            return
        received = self.packet.flow
        self._translated(Stage.ROUTE, router.name, nat.cause, f"{received.src} is seen as {nat.outer}")
        self.packet = replace(self.packet, src=nat.outer, eth_src=nat.mac or out.mac)
        if not nat.stateless:
            self._commit(zone, received)

    def _route(self, router: Router, entry: RouterPort) -> tuple[RouterPort | None, Address | None]:
        """Returns the output port and the next hop. The router's policies are asked when there is a route, and have the last word."""
        routes = _routed(router, entry.table, self.packet)
        hops = list(routes)
        out, cause = routes[hops[0]]
        if out is None:
            if cause is None:
                self.stop(Stage.ROUTE, router.name, Verdict.NO_ROUTE, note="no route")
            else:  # a route that discards
                self.stop(Stage.ROUTE, router.name, Verdict.DROPPED, cause)
            return None, None
        try:
            policy = self._matching_rule(router, replace(self.packet, outport=out.name).fields)
        except Unreadable as reason:
            self.stop(Stage.ROUTE, router.name, Verdict.UNKNOWN, note=str(reason))
            return None, None
        if policy and policy.action == "drop":
            self.stop(Stage.ROUTE, router.name, Verdict.DROPPED, policy.cause)
            return None, None
        if policy and policy.action == "reroute":
            return self._reroute(router, policy, hops)
        hop = self._choose_next_hop(hops)
        out, cause = routes[hop]
        return self._use_next_hop(router, hop, out, cause)

    def _reroute(self, router: Router, policy: RouterRule, routed_hops: Sequence[Address]) -> tuple[RouterPort | None, Address | None]:
        """Applies a reroute *policy*. If it has no next hop of the packet's family, those of the routes stay."""
        self.way.by_chassis |= not policy.chain and "is_chassis_resident" in policy.match
        hops = [hop for hop in policy.next_hops if hop.version == self.packet.dst.version]
        hop = self._choose_next_hop(hops or routed_hops)
        out = next((port for port in router.ports.values() if port.reaches(hop)), None)
        return self._use_next_hop(router, hop, out, policy.cause)

    def _choose_next_hop(self, hops: Sequence[Address]) -> Address:
        hop = self._choose(hops, self.packet.next_hop)
        if len(hops) > 1:
            self.way.next_hops = tuple(hops)
            self.way.next_hop = hop
        return hop

    def _use_next_hop(
        self, router: Router, hop: Address, out: RouterPort | None, cause: Cause | None
    ) -> tuple[RouterPort | None, Address | None]:
        """Records the routing step. Returns *out* and *hop*, or neither if the router cannot send there."""
        if out is None:
            self.stop(Stage.ROUTE, router.name, Verdict.NO_ROUTE, cause, f"{hop} is in no network of the router")
            return None, None
        if out.has(hop) and hop != self.packet.dst:
            self.stop(Stage.ROUTE, router.name, Verdict.NO_ROUTE, cause, "its route leads to the router itself")
            return None, None
        self.stop(Stage.ROUTE, router.name, Verdict.ALLOWED, cause, f"by {hop}" if hop != self.packet.dst else f"by {out.name}")
        return out, hop

    def _matching_rule(self, router: Router, fields: Fields, chain: str = "") -> RouterRule | None:
        for rule in router.rules:
            try:
                in_every_chain = len(rule.next_hops) > 1  # a fault of OVN 25.03
                if (rule.chain == chain or in_every_chain) and parse(rule.match)(fields, self.network.names):
                    return self._matching_rule(router, fields, rule.jump) if rule.action == "jump" else rule
            except Unreadable as reason:
                raise Unreadable(f"{rule.cause.table} {rule.cause.key}: {reason}") from reason
        return None


def _nats_with_external_ip(router: Router, address: Address, port: RouterPort) -> list[Translation]:
    return [nat for nat in router.translations if nat.outer == address and nat.is_at(port)]


def _is_vip(router: Router, address: Address) -> bool:
    """Returns whether a load balancer of *router* has *address*, with any port."""
    return any(vip == address for balancer in router.balancers for vip, _ in balancer.fronts)


def _is_from_backend(router: Router, packet: Packet) -> bool:
    """Returns whether the source of *packet* is a backend of a load balancer of *router*."""
    source = (packet.src, packet.source_port)
    for balancer in router.balancers:
        if balancer.protocol == packet.protocol and any(source in backends for backends, _ in balancer.fronts.values()):
            return True
    return False


def _routed(router: Router, table: str, packet: Packet) -> dict[Address, tuple[RouterPort | None, Cause | None]]:
    """The best routes by their next hops: the longest prefix; of one length a network of the router's own, then by destination, then by
    source (ovn-nb(5)).
    """
    best: tuple[int, int] = (-1, 0)
    chosen: dict[Address, tuple[RouterPort | None, Cause | None]] = {packet.dst: (None, None)}
    for port in router.ports.values():
        for _, block in port.networks:
            if block.contains(packet.dst) and (block.prefix, 2) > best:
                best, chosen = (block.prefix, 2), {packet.dst: (port, None)}
    for route in router.routes:
        if route.table == table and route.block.contains(packet.src if route.by_source else packet.dst):
            rank, (out, hop) = (route.block.prefix, 0 if route.by_source else 1), _out(router, route)
            if rank >= best:
                best, chosen = rank, {**(chosen if rank == best else {}), hop: (out, route.cause)}
    return chosen


def _out(router: Router, route: Route) -> tuple[RouterPort | None, Address]:
    if route.next_hop is None:
        return None, Address(route.block.version, route.block.first)
    port = router.ports.get(route.output_port) or next((port for port in router.ports.values() if port.reaches(route.next_hop)), None)
    return port, route.next_hop
