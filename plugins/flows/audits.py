"""The OpenFlow that evaluates audited policies: a copy of a first packet passes OVN's ACLs again, with their guard set (ADR 21). Pure.

The copy ends at its verdict, and becomes the packet's sample.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.plugins.flows.samples import Point
from ovnloom.sdk import flow_monitor, openflow
from ovnloom.sdk.flow_monitor import Update
from ovnloom.sdk.openflow import Bits, Flow, Match
from ovnloom.sdk.pipeline import Pipeline, is_logical
from ovnloom.sdk.pipeline import releases as ovn

START, _END = ovn.AUDIT_TABLES
_COOKIE = 0x6F766E6C6F6F6D16  # of the flows for single ports
_VERDICTS = (ovn.ALLOWED, ovn.DROPPED, ovn.REJECTED)
_OF_ONE_EVALUATION = sum(_VERDICTS) | sum(ovn.DOMAINS_LOOKED_UP.values()) | 0b11 << ovn.ACL_TIER_SHIFT  # bits that the copy begins without
_BEFORE_VERDICTS, _AFTER_TIERS = 0xFFFF, 1  # priorities in a stage where OVN acts on the verdict, or goes on to the next tier


class _Side(NamedTuple):
    """A direction of policies: where it is sampled, the register with the Pod's port, and OVN's stages."""

    point: Point
    register: str
    evaluation: str
    action: str


_SIDES = (
    _Side(Point.DEPARTURE, ovn.INPORT, "ls_in_acl_after_lb_eval", "ls_in_acl_after_lb_action"),
    _Side(Point.ARRIVAL, ovn.OUTPORT, "ls_out_acl_eval", "ls_out_acl_action"),
)


class _Port(NamedTuple):
    side: _Side
    datapath: int
    number: int


class AuditedPorts:
    """Finds the ports that guarded ACLs name in the bridge's flows. Only their packets are evaluated twice."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        self._sides = {pipeline.table(side.evaluation): side for side in _SIDES}
        self._guarded: dict[bytes, _Port] = {}  # by flow
        self._counts = Counter[_Port]()
        self._changed: set[_Port] = set()
        self._has_leftovers = True

    def update(self, update: Update) -> None:
        """Takes note of any flow. A new ovn-controller deletes ours as it adds its own, so each addition counts as a change."""
        port = self._guarded.pop(update.flow, None)
        if port:
            self._counts[port] -= 1
        if update.event != flow_monitor.REMOVED and (named := self._port_of(update)):
            port = self._guarded[update.flow] = named
            self._counts[port] += 1
        if port and update.event != flow_monitor.MODIFIED:
            self._changed.add(port)

    def changes(self) -> list[bytes]:
        """Returns the messages that bring the bridge up to date. No copy starts while a flow that ends it is missing."""
        messages = [removal()] if self._has_leftovers else []
        for port in self._changed:
            flows = [*self._ends(port), self._start(port)]
            if self._counts[port]:
                messages += map(openflow.add, flows)
            else:
                messages += map(openflow.delete_flow, reversed(flows))
                del self._counts[port]
        self._changed.clear()
        self._has_leftovers = False
        return messages

    def suspension(self) -> list[bytes]:
        """Returns the messages that stop all audits until the next ``changes``, as while OVN's stages have moved."""
        self._changed.update(self._counts)
        return [removal()] if self._counts else []

    def _port_of(self, flow: Update) -> _Port | None:
        side = self._sides.get(flow.table)
        if side is None or not is_logical(flow) or not _is_guarded(flow):
            return None
        datapath = int.from_bytes(flow.exact(ovn.DATAPATH), "big")
        number = int.from_bytes(flow.exact(side.register), "big")
        return _Port(side, datapath, number) if number else None

    def _start(self, port: _Port) -> Flow:
        """What a Pod sends to itself through a Service meets no egress policy."""
        match: Match = {**_match(port), ovn.SCRATCH: port.side.point, ovn.STAGE_BITS: Bits(0, ovn.HAIRPIN)}
        actions = [
            openflow.push(ovn.SCRATCH),
            openflow.push(ovn.OBSERVATION_POINT),
            openflow.set_field(ovn.OBSERVATION_POINT, 0),
            openflow.set_field(ovn.STAGE_BITS, Bits(ovn.AUDIT_PASS, ovn.AUDIT_PASS)),
            openflow.set_field(ovn.ACL_VERDICT, Bits(0, _OF_ONE_EVALUATION)),
            openflow.resubmit(self._pipeline.table(port.side.evaluation)),
        ]
        return Flow(_COOKIE, 1, match, openflow.clone(b"".join(actions)), START)

    def _ends(self, port: _Port) -> Iterator[Flow]:
        table = self._pipeline.table(port.side.action)
        copy: Match = {**_match(port), ovn.STAGE_BITS: Bits(ovn.AUDIT_PASS, ovn.AUDIT_PASS)}
        for verdict in _VERDICTS:
            yield Flow(_COOKIE, _BEFORE_VERDICTS, {**copy, ovn.ACL_VERDICT: Bits(verdict, verdict)}, openflow.resubmit(_END), table)
        yield Flow(_COOKIE, _AFTER_TIERS, copy, openflow.resubmit(_END), table)


def fixed_flows(cookie: int, *, copy_passed: int, copy_dropped: int) -> Iterator[Flow]:
    """Yields the flows that are the same for all ports. They lead to the tables *copy_passed* and *copy_dropped*, which take samples."""
    yield Flow(cookie, 0, {}, openflow.resubmit(copy_passed), START)

    restore = openflow.pop(ovn.OBSERVATION_POINT) + openflow.pop(ovn.SCRATCH)
    unmark = openflow.set_field(ovn.STAGE_BITS, Bits(0, ovn.AUDIT_PASS))
    yield Flow(cookie, 0, {}, unmark + restore + openflow.resubmit(copy_passed), _END)

    note_rule = openflow.move(ovn.OBSERVATION_POINT, ovn.AUDIT_RULE, 32)
    for verdict in (ovn.DROPPED, ovn.REJECTED):
        yield Flow(cookie, 1, {ovn.ACL_VERDICT: Bits(verdict, verdict)}, note_rule + restore + openflow.resubmit(copy_dropped), _END)


def removal() -> bytes:
    """Returns the message that deletes the flows of all ports."""
    return openflow.delete(_COOKIE, openflow.ALL_TABLES)


def _match(port: _Port) -> Match:
    return {ovn.DATAPATH: port.datapath, port.side.register: port.number}


def _is_guarded(flow: Update) -> bool:
    """Routers have their stages in the same tables, and match their next hop in that register, without a mask."""
    register = openflow.FIELDS[ovn.STAGE_BITS][:2]
    return any(field[:2] == register and field.masked and int.from_bytes(field.value, "big") & ovn.AUDIT_PASS for field in flow.fields)
