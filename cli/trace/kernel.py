"""A packet in the kernel of a node: connection tracking, kube-proxy and host ports, the node's routes, its filters and its source NAT."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from ovnloom.cli.trace.conntrack import Connections, Flow, State, Zone
from ovnloom.cli.trace.host import NIC, WayOut
from ovnloom.cli.trace.network import socket
from ovnloom.cli.trace.nft import Action, Passing
from ovnloom.cli.trace.question import Resolver
from ovnloom.core.base import net
from ovnloom.core.desired.hop import Arrival, Hop
from ovnloom.core.kube.names import CIDR, IP_ADDRESS

ANY_ADDRESS = ("", "0.0.0.0", "::")  # as hostIP


class Passed(NamedTuple):
    """*flow* leaves by *way*; without one it is for the node itself. With a *refusal* it is dropped."""

    flow: Flow
    way: WayOut | None = None
    refusal: str = ""


class Kernel:
    """For one packet. Afterwards *hops* has what the node did, and *assumed* what no desired state says."""

    def __init__(self, resolver: Resolver, ask: Callable[[Arrival], Hop | None], connections: Connections, node: str) -> None:
        self._resolver, self._ask, self._connections, self._node = resolver, ask, connections, node
        self.host = resolver.nodes.host(node)
        self.hops: list[Hop] = []
        self.assumed: dict[str, None] = {}

    def passed(self, received: Flow, link: str, *, reply: bool) -> Passed:
        """Takes a packet through conntrack, DNAT, routing, the filters and SNAT.

        *link* is the device that the packet comes in by; empty if the node sends it.
        """
        zone = Zone(self._node, "kernel")
        state, flow = self._connections.look_up(zone, received, reply=reply)
        packet = _tracked(received, flow, state, link)
        redirection = self._redirection(packet) if state is State.NEW else None
        if redirection:
            if redirection.dropped:
                return Passed(flow, refusal=redirection.message)
            self.hops.append(redirection)
            if sent := redirection.sent:
                flow = flow._replace(src=sent.source, dst=sent.destination, port=sent.port)
                packet = replace(packet, flow=flow, redirected=True)
        way = None
        if flow.dst not in self.host.local:
            way = self.host.route(packet.flow.src, flow.dst)
            packet = replace(packet, outgoing=way.link)
        if refusal := self._refusal("forward" if way else "input", packet):
            return Passed(flow, refusal=refusal)
        if state is State.NEW:
            flow = self._apply_snat(packet, way, redirection)
            self._connections.commit(zone, received, flow)
            is_translated = flow != packet.flow
        else:
            is_translated = flow != received  # conntrack restores only replies
            if is_translated:
                self._record_translation(flow, way, "as the reply to a connection that it knows")
        if way and not is_translated:
            self._record_routing(packet, reply=reply, redirected=redirection is not None)
        return Passed(flow, way)

    def _refusal(self, chain: str, packet: Passing) -> str:
        """Returns why the filter *chain* drops *packet*; empty if it does not. The node's own packets are not filtered."""
        decided = self._decided(chain, packet) if packet.incoming else None
        if decided is None:
            return ""
        action, rule = decided
        return "" if action.verb == "accept" else f"node {self._node} drops it: {rule}"

    def _apply_snat(self, packet: Passing, way: WayOut | None, redirection: Hop | None) -> Flow:
        """Returns the flow of a new connection as it leaves by *way*, and records the hop if its source changes."""
        if way is None:
            return packet.flow
        flow, rule = self._with_source(packet, masqueraded=bool(redirection and redirection.masqueraded))
        if flow != packet.flow:
            self._record_translation(flow, way, rule)
        return flow

    def _record_translation(self, flow: Flow, way: WayOut | None, why: str) -> None:
        by = f" by {self._device(way.link)}" if way else ""
        self.hops.append(Hop(f"node {self._node} passes it on{by} as {flow.sender} -> {flow.receiver} ({why})"))

    def _record_routing(self, packet: Passing, *, reply: bool, redirected: bool) -> None:
        if packet.outgoing == NIC:
            unknown = ", untranslated: it has not seen the request" if packet.state is State.INVALID else ""
            self.hops.append(Hop(f"node {self._node} sends it by {self._device(packet.outgoing)}{unknown}"))
        elif packet.incoming and (reply or packet.incoming != NIC) and not redirected:
            self.hops.append(Hop(f"node {self._node} routes it by {packet.outgoing}"))

    @staticmethod
    def _device(link: str) -> str:
        return "its own NIC" if link == NIC else link

    def _decided(self, chain: str, packet: Passing) -> tuple[Action, str] | None:
        unreadable: list[str] = []
        decided = self.host.ask(chain, packet, unreadable)
        self.assumed |= {
            f"this rule of node {self._node}, which the trace cannot read, does not apply: {rule}": None for rule in unreadable
        }
        return decided

    def _redirection(self, packet: Passing) -> Hop | None:
        """Who gives a new connection another destination: a rule of a plugin, a host port, or kube-proxy."""
        flow = packet.flow
        arrival = Arrival(flow.src, flow.dst, flow.protocol, flow.port, self._resolver.port_of_node(self._node), self._node)
        if (decided := self._decided("prerouting" if packet.incoming else "output", packet)) and decided[0].verb != "accept":
            action, rule = decided
            sent = replace(arrival, destination=action.address or flow.dst, port=next(iter(action.ports), flow.port))
            return Hop(f"node {self._node}: {rule}", dropped=action.address is None, sent=sent)
        if hop := self._host_port(arrival):
            self.assumed["the CNI plugin portmap serves host ports"] = None
        elif hop := self._ask(arrival):
            self.assumed["kube-proxy runs on the nodes, and its clusterCIDR is the block of the default Subnet"] = None
        return hop

    def _host_port(self, packet: Arrival) -> Hop | None:
        """portmap masquerades what comes from the pod's own Subnet."""
        asked = packet.destination
        for pod in self._resolver.nodes.pods(self._node) if asked in self.host.local and packet.port else ():
            for port in pod.ports:
                listens = port.host_ip in (*ANY_ADDRESS, str(asked))
                if not listens or (port.host_port, port.protocol.lower()) != (packet.port, packet.protocol):
                    continue
                annotations = pod.metadata.annotations
                if own := net.split(annotations.get(IP_ADDRESS, ""))[asked.version == 6]:
                    sent = replace(packet, destination=net.address(own), port=port.container_port)
                    message = f"node {self._node}: the hostPort of Pod {pod.metadata.namespace}/{pod.metadata.name} leads to"
                    is_neighbour = any(block.contains(packet.source) for block in net.networks(annotations[CIDR]))
                    return Hop(f"{message} {socket(sent.destination, sent.port)}", sent=sent, masqueraded=is_neighbour)
        return None

    def _with_source(self, packet: Passing, *, masqueraded: bool) -> tuple[Flow, str]:
        """The first chain that translates the source decides. kube-proxy and portmap come between the node's two."""
        flow, between = packet.flow, (Action("masquerade"), "masqueraded") if masqueraded else None
        for chain in ("early", "", "postrouting"):
            action, rule = (self._decided(chain, packet) if chain else between) or (Action("accept"), "")
            if action.verb in ("masquerade", "snat"):
                source = action.address or self.host.address_on(packet.outgoing, flow.src.version) or flow.src
                port = flow.source_port if flow.source_port in action.ports or not action.ports else action.ports[0]
                return flow._replace(src=source, source_port=port), rule
        return flow, ""


def _tracked(received: Flow, restored: Flow, state: State, link: str) -> Passing:
    """Returns the packet as nftables sees it after conntrack. A reply keeps the source that it came with until it leaves."""
    if state is not State.REPLY:
        return Passing(restored, restored, state, redirected=False, incoming=link)
    redirected = restored.sender != received.sender
    return Passing(restored._replace(src=received.src), restored.reversed, state, redirected=redirected, incoming=link)
