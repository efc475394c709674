"""Follows the first packet of a connection through the logical network that is desired, as ovn-northd's pipelines would.

Every rule that has a word in it becomes a step. A packet that is dropped is followed on as if it had not been, so that
both sides are told; the first step that stops it decides. Answers are not asked about: they belong to the connection.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from enum import Enum

from ovnloom.core.net import Address
from ovnloom.core.trace.match import Fields, Unreadable, parse, resident
from ovnloom.core.trace.network import (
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
    socket,
)

NUMBERS = {"tcp": 6, "udp": 17, "sctp": 132}
MAX_HOPS = 16  # switches and routers: who passes more goes round in circles
TTL = 64
OUTSIDE_MAC = "02:00:00:00:00:01"  # stands for a sender in a physical network, whose MAC address OVN does not know
HOST_MAC = "02:00:00:00:00:02"  # the same for a receiver


class Verdict(Enum):
    ALLOWED = "allowed"
    DROPPED = "dropped"
    REJECTED = "rejected"
    NO_ROUTE = "no route"
    NOBODY = "nobody has the address"
    UNKNOWN = "unknown"

    @property
    def passes(self) -> bool:
        return self is Verdict.ALLOWED


class Stage(Enum):
    """What a step is about: leaving a pod, being balanced, routed, entering a pod."""

    EGRESS = "egress"
    BALANCE = "balancing"
    ROUTE = "routing"
    INGRESS = "ingress"


@dataclass(frozen=True, slots=True)
class Packet:
    """The first of a connection. *inport*, *outport* as far as they are known. ``icmp`` is an echo request and has no ports.

    *residents* are ports that are on the *chassis* which routes it: the sender's. *next_hop* is taken if a router has the choice.
    *gateway* is that of the sender's default route, if that is known.
    """

    src: Address
    dst: Address
    protocol: str
    port: int = 0
    source_port: int = 40000
    inport: str = ""
    outport: str = ""
    eth_src: str = ""
    eth_dst: str = ""
    ttl: int = TTL
    residents: frozenset[str] = frozenset()
    chassis: str = ""
    next_hop: Address | None = None
    gateway: Address | None = None

    @property
    def fields(self) -> Fields:
        version = self.src.version
        family = f"ip{version}"
        fields: dict[str, int | str] = {"ip": 1, family: 1, f"{family}.src": self.src.value, f"{family}.dst": self.dst.value}
        fields |= {"ip.ttl": self.ttl, "ip.dscp": 0, "ip.ecn": 0, "ct.trk": 1, "ct.new": 1, "eth.type": 0x800 if version == 4 else 0x86DD}
        fields |= {"inport": self.inport} | ({"outport": self.outport} if self.outport else {})
        fields |= {resident(name): 1 for name in self.residents}
        for name, mac in (("eth.src", self.eth_src), ("eth.dst", self.eth_dst)):
            if mac:
                fields[name] = int(mac.replace(":", ""), 16)
        if self.protocol == "icmp":
            word, number, kind = ("icmp4", 1, 8) if version == 4 else ("icmp6", 58, 128)
            return fields | {"icmp": 1, word: 1, "ip.proto": number, f"{word}.type": kind, f"{word}.code": 0}
        number = NUMBERS[self.protocol]
        return fields | {self.protocol: 1, "ip.proto": number, f"{self.protocol}.src": self.source_port, f"{self.protocol}.dst": self.port}


@dataclass(frozen=True, slots=True)
class Step:
    """*verdict* of *cause* (nothing had a word in it: ``None``) at *place*."""

    stage: Stage
    place: str
    verdict: Verdict
    cause: Cause | None = None
    note: str = ""


@dataclass(slots=True)
class PacketPath:
    """What became of the packet. *port* is where it arrives, or would; *backend* what it was balanced to."""

    steps: list[Step] = field(default_factory=list)
    port: str = ""
    front: Address | None = None  # that it was balanced from, or what stands for it if the sender is its own endpoint
    backend: Socket | None = None
    backends: tuple[Socket, ...] = ()
    by_chassis: bool = False  # other nodes have other backends or next hops
    next_hops: tuple[Address, ...] = ()  # among which a router's rule chooses
    places: list[str] = field(default_factory=list)
    last: Packet | None = None  # as it enters the last switch
    router_ports: dict[str, int] = field(default_factory=dict)  # those that it passes, each with the number of steps before it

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


def follow(network: LogicalNetwork, packet: Packet, backend: Socket | None = None) -> PacketPath:
    """*packet* has an ``inport`` of *network*. Where there is a choice, it is balanced to *backend*, else to the first."""
    walk = _Walk(network, packet, PacketPath(), backend)
    port: Port | None = network.ports[packet.inport]
    for _ in range(MAX_HOPS):
        if port is None:
            return walk.way
        router_port = walk.switched(network.switches[port.switch])
        port = walk.routed(network.routers[router_port.router], router_port) if router_port else None
    walk.stop(Stage.ROUTE, walk.way.places[-1], Verdict.NO_ROUTE, note="the packet goes round in circles")
    return walk.way


def framed(network: LogicalNetwork, packet: Packet) -> Packet:
    """*packet* as its sender puts it on the wire: to whom it belongs on its own link, else to the router."""
    port = network.ports[packet.inport]
    out = _Walk(network, packet, PacketPath(), None).addressee(network.switches[port.switch])
    peer = network.router_ports.get(out.peer) if out else None
    eth_dst = peer.mac if peer else out.mac if out else ""
    if out and out.outside and out is not port:
        eth_dst = HOST_MAC
    return replace(packet, eth_src=port.mac or OUTSIDE_MAC, eth_dst=eth_dst)


def deciding_rule(network: LogicalNetwork, switch: Switch, packet: Packet, direction: str, *, after_balancing: bool = False) -> Rule | None:
    """The rule that decides about *packet* on *switch*, if any does. Raises ``Unreadable``."""
    fields, passed = packet.fields, -1
    for rule in switch.rules:
        if rule.direction != direction or rule.after_balancing != after_balancing or rule.tier <= passed:
            continue
        try:
            met = parse(rule.match)(fields, network.names)
        except Unreadable as reason:
            raise Unreadable(f"{rule.cause.table} {rule.cause.key}: {reason}") from reason
        if met and rule.action == "pass":
            passed = rule.tier
        elif met:
            return rule
    return None


def verdict_of(rule: Rule | None) -> Verdict:
    actions = {"drop": Verdict.DROPPED, "reject": Verdict.REJECTED}
    return actions.get(rule.action, Verdict.ALLOWED) if rule else Verdict.ALLOWED


@dataclass(slots=True)
class _Walk:
    network: LogicalNetwork
    packet: Packet
    way: PacketPath
    backend: Socket | None
    hop: Address | None = None  # whom the router asks for; before the first router the sender asks for itself

    def stop(self, stage: Stage, place: str, verdict: Verdict, cause: Cause | None = None, note: str = "") -> None:
        self.way.steps.append(Step(stage, place, verdict, cause, note))

    # switches

    def switched(self, switch: Switch) -> RouterPort | None:
        """Through *switch*; answers the router port that comes next, if any."""
        self.way.places.append(switch.name)
        self.way.last = self.packet
        out = self.addressee(switch)  # chosen before the packet is balanced: it stays in the frame
        self._secured(Stage.EGRESS, self.network.ports[self.packet.inport], self.packet.src)
        self._rules(switch, FROM)
        if not self._balanced(switch):
            return None
        if self.way.backend and self.packet.src == self.packet.dst:
            assert self.way.front is not None
            self.packet = replace(self.packet, src=self.way.front)  # OVN sends it straight back, as if the VIP asked
            out = self.network.ports[self.packet.inport]
        else:
            self._rules(switch, FROM, after_balancing=True)
        if out is None:
            reached = self.hop or self.packet.dst
            self.stop(Stage.ROUTE, switch.name, Verdict.NOBODY, note=f"{reached} is no port's in {switch.name}")
            return None
        self.packet = replace(self.packet, outport=out.name, eth_dst=out.mac if self.hop else self.packet.eth_dst)
        self.way.last = self.packet
        self._rules(switch, TO)
        self._secured(Stage.INGRESS, out, self.packet.dst)
        if out.peer:
            return self.network.router_ports.get(out.peer)
        if out.outside:
            self.stop(Stage.INGRESS, out.name, Verdict.ALLOWED, out.cause, f"leaves the cluster {out.outside}")
        self.way.port = out.name
        return None

    def _secured(self, stage: Stage, port: Port, address: Address) -> None:
        if port.secured and address not in port.secured:
            note = f"its port security does not know {address}"
            self.stop(stage, f"{port.switch}, {'from' if stage is Stage.EGRESS else 'to'} {port.name}", Verdict.DROPPED, port.cause, note)

    def addressee(self, switch: Switch) -> Port | None:
        """The port that the frame is for."""
        outside = next((port for port in switch.ports.values() if port.type == "localnet"), None)
        if self.hop is not None:
            return self._holder(switch, self.hop) or outside
        dst, version = self.packet.dst, self.packet.dst.version
        ways = [(port, peer) for port in switch.ports.values() if (peer := self.network.router_ports.get(port.peer))]
        for port, peer in ways:
            if any(own == dst for own, _ in peer.networks):
                return port
        if not ways or any(peer.reaches(dst) for _, peer in ways):
            return self._holder(switch, dst) or outside
        if outside and (gateway := self.packet.gateway):  # a router may have a port in a physical network without being its gateway
            routers = (port for port, peer in ways if any(own == gateway for own, _ in peer.networks))
            return next(routers, None) or self._holder(switch, gateway) or outside
        ways.sort(key=lambda way: not way[1].reaches(self.packet.src))  # the sender's gateway is in its own network
        return next((port for port, peer in ways if any(own.version == version for own, _ in peer.networks)), outside)

    def _holder(self, switch: Switch, address: Address) -> Port | None:
        """The port that has *address*, or that of a router which answers for it. No frame goes back to where it came from."""
        port = switch.holder(address)
        if port is None and (router := self.network.answering(switch, address)) and router.name != self.packet.inport:
            return router
        return port

    def _rules(self, switch: Switch, direction: str, *, after_balancing: bool = False) -> None:
        stage, port = (Stage.EGRESS, self.packet.inport) if direction == FROM else (Stage.INGRESS, self.packet.outport)
        place = f"{switch.name}, {'from' if direction == FROM else 'to'} {port}"
        try:
            rule = deciding_rule(self.network, switch, self.packet, direction, after_balancing=after_balancing)
        except Unreadable as reason:
            self.stop(stage, place, Verdict.UNKNOWN, note=str(reason))
            return
        self.stop(stage, place, verdict_of(rule), rule.cause if rule else None)

    def _balanced(self, switch: Switch) -> bool:
        """Puts the backend's address into the packet; false if there is none."""
        if self.network.ports[self.packet.inport].peer or self.way.backend:
            return True
        return self._balanced_by(self.network.balancers(switch, self.packet.chassis), switch.name)

    def _balanced_by(self, balancers: Iterable[Balancer], place: str) -> bool:
        front = self.packet.dst, self.packet.port
        for balancer in balancers:
            if balancer.protocol != self.packet.protocol or front not in balancer.fronts:
                continue
            backends, cause = balancer.fronts[front]
            if not backends:
                verdict = Verdict.REJECTED if balancer.reject else Verdict.DROPPED
                self.stop(Stage.BALANCE, place, verdict, cause, "there is no endpoint")
                return False
            chosen = self.backend if self.backend in backends else backends[0]
            assert chosen is not None
            self.stop(Stage.BALANCE, place, Verdict.ALLOWED, cause, f"to {socket(*chosen)}, one of {len(backends)}")
            seen = next((address for address in balancer.loopback if address.version == front[0].version), front[0])
            self.way.front, self.way.backend, self.way.backends, self.way.by_chassis = seen, chosen, backends, balancer.template
            self.packet = replace(self.packet, dst=chosen[0], port=chosen[1])
            break
        return True

    # routers

    def routed(self, router: Router, entry: RouterPort) -> Port | None:
        """Through *router*; answers the switch port behind the one that it leaves by."""
        if self.way.places[-1] != router.name:  # else it came straight back
            self.way.places.append(router.name)
        self.packet = replace(self.packet, inport=entry.name, outport="", ttl=self.packet.ttl - 1)
        self.way.router_ports.setdefault(entry.name, len(self.way.steps))
        if not self._let_in(router, entry):
            return None
        dst = self.packet.dst
        if own := next((port for port in router.ports.values() if any(address == dst for address, _ in port.networks)), None):
            self.way.port = own.name
            if self.packet.protocol != "icmp":
                self.stop(Stage.ROUTE, router.name, Verdict.REJECTED, note=f"{dst} is the router's own address, which answers pings only")
            return None
        out, self.hop = self._route(router, entry)
        if out is None:
            return None
        self.way.router_ports.setdefault(out.name, len(self.way.steps))
        self._let_out(router, out)
        if known := [one for one in router.translations if one.outer == dst and out.reaches(dst)]:
            if any(one.inward for one in known):
                return self.routed(router, out)
            note = f"{dst} is only what hosts outside see; no rule leads from there to a pod"
            self.stop(Stage.ROUTE, router.name, Verdict.NOBODY, known[0].cause, note)
            return None
        if out is entry and any(front == dst for balancer in router.balancers for front, _ in balancer.fronts):
            self.stop(Stage.BALANCE, router.name, Verdict.NOBODY, note=f"only other ports of {dst} are balanced")
            return None
        behind = self.network.behind(out.name)
        if behind is None:
            self.stop(Stage.ROUTE, router.name, Verdict.UNKNOWN, note=f"what is behind {out.name} is not followed")
            return None
        self.packet = replace(self.packet, inport=behind.name, outport="", eth_src=out.mac)
        return behind

    def _let_in(self, router: Router, entry: RouterPort) -> bool:
        """Who comes by the network of an address that the router translates reaches whom that stands for; false if that is nobody."""
        asked = self.packet.dst
        if not entry.reaches(asked):
            return True
        if not self._balanced_by(router.balancers, router.name):
            return False
        if inward := next((one for one in router.translations if one.inward and one.outer == self.packet.dst), None):
            inner = Address(asked.version, inward.inner.first)
            self.stop(Stage.ROUTE, router.name, Verdict.ALLOWED, inward.cause, f"{asked} stands for {inner}")
            self.packet = replace(self.packet, dst=inner)
        return True

    def _let_out(self, router: Router, out: RouterPort) -> None:
        """Who leaves by the network of an address that stands for the sender is seen with that."""
        src = self.packet.src
        if seen := next((one for one in router.translations if one.inner.contains(src) and out.reaches(one.outer)), None):
            self.stop(Stage.ROUTE, router.name, Verdict.ALLOWED, seen.cause, f"{src} is seen as {seen.outer}")
            self.packet = replace(self.packet, src=seen.outer)

    def _route(self, router: Router, entry: RouterPort) -> tuple[RouterPort | None, Address | None]:
        """Port and next hop. The router's own rules are asked when there is a route, and have the last word."""
        out, hop, cause = _routed(router, entry.table, self.packet)
        if out is None:
            discarded = cause is not None
            self.stop(Stage.ROUTE, router.name, Verdict.DROPPED if discarded else Verdict.NO_ROUTE, cause, "" if discarded else "no route")
            return None, None
        self.packet = replace(self.packet, outport=out.name)
        try:
            rule = self._matching_rule(router)
        except Unreadable as reason:
            self.stop(Stage.ROUTE, router.name, Verdict.UNKNOWN, note=str(reason))
            return None, None
        if rule and rule.action == "drop":
            self.stop(Stage.ROUTE, router.name, Verdict.DROPPED, rule.cause)
            return None, None
        if rule and rule.action == "reroute":
            hops = [hop for hop in rule.next_hops if hop.version == self.packet.dst.version]
            hop = self.packet.next_hop if self.packet.next_hop and self.packet.next_hop in hops else hops[0] if hops else hop
            self.way.next_hops = tuple(hops) if len(hops) > 1 else self.way.next_hops
            self.way.by_chassis |= not rule.chain and "is_chassis_resident" in rule.match
            out, cause = next((port for port in router.ports.values() if port.reaches(hop)), None), rule.cause
        if out is None:
            self.stop(Stage.ROUTE, router.name, Verdict.NO_ROUTE, cause, f"{hop} is in no network of the router")
            return None, None
        self.stop(Stage.ROUTE, router.name, Verdict.ALLOWED, cause, f"by {hop}" if hop != self.packet.dst else f"by {out.name}")
        return out, hop

    def _matching_rule(self, router: Router, chain: str = "") -> RouterRule | None:
        for rule in router.rules:
            try:
                if rule.chain == chain and parse(rule.match)(self.packet.fields, self.network.names):
                    return self._matching_rule(router, rule.jump) if rule.action == "jump" else rule
            except Unreadable as reason:
                raise Unreadable(f"{rule.cause.table} {rule.cause.key}: {reason}") from reason
        return None


def _routed(router: Router, table: str, packet: Packet) -> tuple[RouterPort | None, Address, Cause | None]:
    """The longest prefix; of two of one length a network of the router's own, then by destination, then by source (ovn-nb(5))."""
    best: tuple[int, int] = (-1, 0)
    chosen: tuple[RouterPort | None, Address, Cause | None] = (None, packet.dst, None)
    for port in router.ports.values():
        for _, block in port.networks:
            if block.contains(packet.dst) and (block.prefix, 2) > best:
                best, chosen = (block.prefix, 2), (port, packet.dst, None)
    for route in router.routes:
        rank = (route.block.prefix, 0 if route.by_source else 1)
        if route.table == table and route.block.contains(packet.src if route.by_source else packet.dst) and rank > best:
            best, chosen = rank, (*_out(router, route), route.cause)
    return chosen


def _out(router: Router, route: Route) -> tuple[RouterPort | None, Address]:
    if route.next_hop is None:
        return None, Address(route.block.version, route.block.first)
    port = router.ports.get(route.output_port) or next((port for port in router.ports.values() if port.reaches(route.next_hop)), None)
    return port, route.next_hop
