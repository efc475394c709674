"""The OpenFlow flows of a node: they divert DNS responses to us, and mark packets for the addresses in them. Pure.

A Pod's port is known by its conntrack zone, which OVN keeps in a register both on the way from the Pod and on the way to it.
"""

from __future__ import annotations

import socket
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import ip_address
from typing import NamedTuple

from ovnloom.plugins.acl.fqdn.model import QUERY_LABEL, QUERY_LABEL_MASK, DomainRule, PortRange
from ovnloom.sdk import openflow
from ovnloom.sdk.flow_monitor import Pattern
from ovnloom.sdk.openflow import Bits, Flow, Match
from ovnloom.sdk.pipeline import Pipeline
from ovnloom.sdk.pipeline import releases as ovn

CONTROLLER_ID = 0x6F64
RATE, BURST = 1500, 500  # responses a second for each Pod. The switch queues 1,024 for all controllers
COOKIE, SHARED_COOKIE = 0x6F766E6C6F6F6D10, 0x6F766E6C6F6F6D11
_FIRST_METER = 0x6F640000  # plus the zone
_WHOLE_FRAME, _HIGHEST_PRIORITY, _ZONE_MASK = 0xFFFF, 0xFFFF, 0xFFFF
_RELATED, _REPLY, _TRACKED = 1 << 2, 1 << 3, 1 << 5  # of ct_state
_RESPONSE: Match = {
    "ct_state": Bits(_TRACKED | _REPLY, _TRACKED | _REPLY | _RELATED),
    "ct_label": Bits(QUERY_LABEL << ovn.ACL_LABEL_SHIFT, QUERY_LABEL_MASK << ovn.ACL_LABEL_SHIFT),
}
_FAMILIES = {4: (0x0800, "ipv4_dst"), 6: (0x86DD, "ipv6_dst")}
_PROTOCOLS = {"TCP": socket.IPPROTO_TCP, "UDP": socket.IPPROTO_UDP, "SCTP": socket.IPPROTO_SCTP}


class Selector(NamedTuple):
    """The packets that one flow marks. Without a *protocol* all ports count."""

    zone: int
    address: str
    tier: int
    priority: int
    audit: bool
    protocol: str = ""
    ports: Bits = Bits(0, 0)


class Mark(NamedTuple):
    selector: Selector
    rule_id: int


def marks(zone: int, address: str, rule: DomainRule, *, audit: bool) -> Iterator[Mark]:
    """Yields what makes *rule* apply to *address*. Ports are part of it, because a packet can carry the id of only one rule."""
    selector = Selector(zone, address, rule.tier, rule.priority, audit)
    selectors = [] if rule.ports else [selector]
    for ports in rule.ports:
        selectors += [selector._replace(protocol=ports.protocol, ports=bits) for bits in _masked(ports)]
    for one in selectors:
        yield Mark(one, rule.id)
        if audit:  # OVN enforces the policy before we hear of that. Until then this mark must not hide that of an enforced rule
            yield Mark(one._replace(audit=False, priority=0), rule.id)


class MarkFlows:
    """Counts who needs each mark, and tells which flows have to change. Of several rules for the same packets, any may win."""

    def __init__(self) -> None:
        self._users: dict[Selector, Counter[int]] = {}
        self._installed: dict[Selector, int] = {}
        self._changed: set[Selector] = set()

    def add(self, added: Iterable[Mark]) -> None:
        for selector, rule_id in added:
            self._users.setdefault(selector, Counter())[rule_id] += 1
            self._changed.add(selector)

    def remove(self, removed: Iterable[Mark]) -> None:
        for selector, rule_id in removed:
            self._users[selector] -= Counter([rule_id])
            if not self._users[selector]:
                del self._users[selector]
            self._changed.add(selector)

    def changes(self) -> list[bytes]:
        """Returns the messages for what has changed since the last call."""
        messages = []
        for selector in self._changed:
            users = self._users.get(selector, Counter())
            installed = self._installed.get(selector)
            if users and installed not in users:
                self._installed[selector] = min(users)
                messages.append(openflow.add(_mark_flow(selector, min(users))))
            elif not users and installed is not None:
                del self._installed[selector]
                messages.append(openflow.delete_flow(_mark_flow(selector, installed)))
        self._changed.clear()
        return messages

    def everything(self) -> list[bytes]:
        """Returns the messages for a bridge that has none of the flows."""
        self._installed.clear()
        self._changed = set(self._users)
        return self.changes()


def shared_flow(pipeline: Pipeline) -> Flow:
    """Returns the flow that diverts responses to any Pod, so that none passes before the Pod has ``port_flows``."""
    return Flow(SHARED_COOKIE, _HIGHEST_PRIORITY - 1, _RESPONSE, _divert(0), pipeline.tables.logical_to_physical)


def shared_flow_pattern(pipeline: Pipeline) -> Pattern:
    return Pattern(_RESPONSE, instructions=False, table=pipeline.tables.logical_to_physical)


def port_flows(pipeline: Pipeline, zone: int, tiers: Iterable[int]) -> Iterator[Flow]:
    """Yields the flows of a port whose rules are in *tiers*. It has its own meter, so that its queries cost no other Pod a response."""
    port: Match = {ovn.PORT_ZONE: Bits(zone, _ZONE_MASK)}
    yield Flow(COOKIE, _HIGHEST_PRIORITY, {**_RESPONSE, **port}, _divert(zone), pipeline.tables.logical_to_physical)
    table = pipeline.table("ls_in_acl_after_lb_eval")
    for tier in tiers:
        done = ovn.DOMAINS_LOOKED_UP[tier]
        request: Match = {**port, **_in_tier(tier, unset=done), "ct_state": Bits(0, _REPLY)}
        for ethertype, destination in _FAMILIES.values():
            # Reading the address makes the datapath cache verdicts for this address alone. A cached drop for a whole
            # prefix would still apply for some milliseconds after one of its addresses is allowed.
            actions = openflow.push(destination) + openflow.pop(destination)
            actions += openflow.set_field(ovn.ACL_VERDICT, Bits(done, done))
            actions += openflow.resubmit(ovn.DOMAINS_TABLE) + openflow.resubmit(table)
            yield Flow(COOKIE, _HIGHEST_PRIORITY, {**request, "eth_type": ethertype}, actions, table)


def set_meter(zone: int) -> bytes:
    """Returns the messages that create the meter of a port; with 0, that of the shared flow."""
    return openflow.set_meter(_FIRST_METER + zone, RATE, BURST)


def delete_meter(zone: int) -> bytes:
    return openflow.delete_meter(_FIRST_METER + zone)


def removal() -> bytes:
    """Returns the messages that delete all these flows."""
    return b"".join(openflow.delete(cookie, openflow.ALL_TABLES) for cookie in (SHARED_COOKIE, COOKIE))


def zone_of(metadata: Mapping[str, int]) -> int:
    """Returns the zone of the port for which a diverted packet was meant."""
    return metadata.get(ovn.PORT_ZONE, 0) & _ZONE_MASK


def delivery(pipeline: Pipeline, metadata: Mapping[str, int], frame: bytes) -> bytes:
    """Returns the message that sends a diverted *frame* on. It has no connection state then, and so is not diverted again."""
    actions = b"".join(openflow.set_field(field, metadata.get(field, 0)) for field in (ovn.DATAPATH, ovn.OUTPORT))
    actions += openflow.resubmit(pipeline.tables.logical_to_physical)
    return openflow.message(openflow.PACKET_OUT, openflow.packet_out(actions, frame))


def _divert(zone: int) -> bytes:
    return openflow.controller(CONTROLLER_ID, _FIRST_METER + zone, _WHOLE_FRAME)


def _in_tier(tier: int, unset: int = 0) -> Match:
    """Returns the match for the evaluation of *tier*. The bits *unset* of the same register must be zero."""
    return {ovn.ACL_VERDICT: Bits(tier << ovn.ACL_TIER_SHIFT, 0b11 << ovn.ACL_TIER_SHIFT | unset)}


def _mark_flow(selector: Selector, rule_id: int) -> Flow:
    address = ip_address(selector.address)
    ethertype, destination = _FAMILIES[address.version]
    match = {ovn.PORT_ZONE: Bits(selector.zone, _ZONE_MASK), **_in_tier(selector.tier), "eth_type": ethertype, destination: int(address)}
    if selector.audit:
        match[ovn.STAGE_BITS] = Bits(ovn.AUDIT_PASS, ovn.AUDIT_PASS)
    if selector.protocol:
        match["ip_proto"] = _PROTOCOLS[selector.protocol]
    if selector.ports.mask:
        match[f"{selector.protocol.lower()}_dst"] = selector.ports
    return Flow(COOKIE, selector.priority, match, openflow.set_field(ovn.OBSERVATION_POINT, rule_id), ovn.DOMAINS_TABLE)


def _masked(ports: PortRange) -> Iterator[Bits]:
    """Yields the aligned blocks that make up a range."""
    if not ports.first:
        yield Bits(0, 0)
        return
    first = ports.first
    while first <= ports.last:
        size = first & -first
        while first + size - 1 > ports.last:
            size //= 2
        yield Bits(first, 0xFFFF & -size)
        first += size
