"""The OpenFlow that samples: additions to flows of OVN, and the tables that they call (ADR 16). Pure.

An addition leaves the flow's own actions as they are. Without our tables it does nothing.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.plugins.flows import audits
from ovnloom.plugins.flows.samples import Point
from ovnloom.sdk import openflow
from ovnloom.sdk.flow_monitor import Pattern, Update
from ovnloom.sdk.openflow import Bits, Flow, Match
from ovnloom.sdk.pipeline import Pipeline, is_logical
from ovnloom.sdk.pipeline import releases as ovn
from ovnloom.sdk.pipeline.actions import Resubmit, SetField, decode

_DROPS = {
    "ls_in_apply_port_sec": Point.SENDER_SECURITY,
    "ls_in_acl_action": Point.EGRESS_ACL,
    "ls_in_lb": Point.NO_ENDPOINTS,
    "ls_in_acl_after_lb_action": Point.EGRESS_ACL,
    "ls_in_l2_unknown": Point.UNKNOWN_MAC,
    "ls_out_acl_action": Point.INGRESS_ACL,
    "ls_out_apply_port_sec": Point.RECEIVER_SECURITY,
    "lr_in_dnat": Point.NO_ENDPOINTS,
    "lr_in_ip_routing": Point.NO_ROUTE,
    "lr_in_policy": Point.ROUTER_POLICY,
}
_PASSES = {"ls_in_acl_after_lb_action": Point.DEPARTURE, "ls_out_acl_action": Point.ARRIVAL}
_ACL_EVALUATIONS = ("ls_in_acl_eval", "ls_in_acl_after_lb_eval", "ls_out_acl_eval")
_ACL_ACTIONS = ("ls_in_acl_action", "ls_in_acl_after_lb_action", "ls_out_acl_action")
_HAIRPIN = "ls_in_nat_hairpin"
_NEXT_HOP = "lr_in_arp_request"
_TO_CONTROLLER = ("ls_in_lb", "lr_in_dnat", _NEXT_HOP)  # here only flows count that ask ovn-controller

CONTROLLER_ID = 0x6F6C
GROUPS = 16  # of ports. Each has its own meters, so that a busy Pod hides the flows of few others
BURST = 250  # packets. The switch queues 1,024 for all controllers, so a Pod's burst must leave room for ovn-controller's
METERS = range(0x6F6C0000, 0x6F6C0000 + 2 * GROUPS)
DNS_METERS = range(METERS.stop, METERS.stop + GROUPS)
DNS_BURST = 100
_DNS_SHARE = 5  # times the rate of samples: a search list causes several replies for each connection
_DNS_BYTES = 1500
_PASSED, _DROPPED, _COPY_PASSED, _COPY_DROPPED = _OWN_TABLES = ovn.SAMPLING_TABLES
_COOKIE, _MARK = 0x6F766E6C6F6F6D06, openflow.note(b"flows1")
_HEADERS = 160  # bytes of a frame
_NEW, _RELATED, _REPLY, _TRACKED = 1 << 0, 1 << 2, 1 << 3, 1 << 5  # of ct_state
_SYN, _ACK = 0x02, 0x10
_IPV4, _IPV6 = _FAMILIES = {"eth_type": 0x0800}, {"eth_type": 0x86DD}


class _Tap(NamedTuple):
    """An addition. It may keep the flow's cookie as the rule that decides, and may have the packet sampled at *point*."""

    notes_rule: bool = False
    point: Point | None = None

    def encoded(self, cookie: int) -> bytes:
        note_rule = openflow.set_field(ovn.OBSERVATION_POINT, cookie) if self.notes_rule else b""
        table = _PASSED if self.point in _PASSES.values() else _DROPPED
        call = _call(table, self.point) if self.point else b""
        return _MARK + note_rule + call


class Taps:
    """The additions to OVN's flows in a bridge with the layout *pipeline*. ``patterns`` select the flows that may need a change.

    A flow that is the same in the *former* layout stays through an upgrade of northd, with the tap of another stage. That is corrected.
    """

    def __init__(self, pipeline: Pipeline, former: Pipeline | None = None) -> None:
        self._stages = _stages(pipeline)
        self.patterns = [_pattern(table, stage) for table, stage in self._stages.items()]
        if former:
            self.patterns += [_pattern(table, stage) for table, stage in _stages(former).items()]
        self.patterns += [_pattern(layout.table(_HAIRPIN), _HAIRPIN) for layout in (pipeline, former) if layout]
        self._hairpin_table = pipeline.table(_HAIRPIN)
        self._hairpin_nat = openflow.resubmit(pipeline.tables.snat_hairpin)

    def tapped(self, flow: Update) -> bytes | None:
        """Returns the actions that *flow* should have; ``None`` if it has them."""
        if not is_logical(flow):
            return None
        present, actions = _split(flow)
        names = {name for name, _ in actions}
        if "other" in names:  # such as a conjunction
            return None
        own = b"".join(action for _, action in actions)
        stage = self._stages.get(flow.table)
        wanted = _tap(stage, flow, names, goes_on=own.endswith(openflow.resubmit(flow.table + 1))) if stage else None
        if flow.table == self._hairpin_table and own.startswith(self._hairpin_nat):
            wanted = _Tap(point=Point.DEPARTURE)  # a Pod asks itself through a Service, and skips the later stages
        if wanted == present:
            return None
        return wanted.encoded(flow.cookie) + own if wanted else own


def _stages(pipeline: Pipeline) -> dict[int, str]:
    return {pipeline.table(stage): stage for stage in (*_DROPS, *_ACL_EVALUATIONS, _NEXT_HOP)}


def _pattern(table: int, stage: str) -> Pattern:
    if stage == _HAIRPIN:
        return Pattern({ovn.STAGE_BITS: Bits(ovn.HAIRPIN, ovn.HAIRPIN)}, table=table)
    return Pattern({}, table=table, out_port=openflow.CONTROLLER) if stage in _TO_CONTROLLER else Pattern({}, table=table)


def _split(flow: Update) -> tuple[_Tap | None, list[tuple[str, bytes]]]:
    """Returns the tap of *flow*, and OVN's own actions with their names."""
    actions = list(openflow.actions_of(flow.instructions))
    if not actions or actions[0][1] != _MARK:
        return None, actions
    decoded = decode(flow.instructions)
    length, tap = 1, _Tap()
    match decoded[length:]:
        case [SetField(ovn.OBSERVATION_POINT, flow.cookie), *_]:
            length += 1
            tap = tap._replace(notes_rule=True)
    match decoded[length:]:
        case [_, SetField(ovn.SCRATCH, point), Resubmit(table), _, *_] if table in _OWN_TABLES:
            length += 4
            tap = tap._replace(point=Point(point))
    return tap, actions[length:]


def _tap(stage: str, flow: Update, names: set[str], *, goes_on: bool) -> _Tap | None:
    """Returns the tap for a flow of *stage*. *names* are those of its own actions."""
    if stage in _ACL_EVALUATIONS:
        decides = flow.priority in ovn.ACL_PRIORITIES and "set_field" in names  # `pass` sets no verdict
        return _Tap(notes_rule=True) if decides else None
    if stage in _TO_CONTROLLER and "controller" not in names:
        return None
    if stage == _NEXT_HOP:
        return _Tap(point=Point.NEXT_HOP)
    if stage in _ACL_ACTIONS and not _acts_on_verdict(flow, goes_on=goes_on):
        return None
    if "resubmit" not in names:
        return _Tap(notes_rule=_DROPS[stage] is Point.ROUTER_POLICY, point=_DROPS[stage])
    return _Tap(point=_PASSES[stage]) if stage in _PASSES and goes_on else None


def _acts_on_verdict(flow: Update, *, goes_on: bool) -> bool:
    """Tells the flows of a switch's stage from those of the router's stage in the same table, which may drop too."""
    register = openflow.FIELDS[ovn.ACL_VERDICT][:2]
    is_default = flow.priority == 0 and goes_on
    return is_default or any(field[:2] == register for field in flow.fields)


def installation(rate: int) -> bytes:
    """The messages that set up our meters and tables. The switch tells when somebody deletes the flows."""
    audit = audits.fixed_flows(_COOKIE, copy_passed=_COPY_PASSED, copy_dropped=_COPY_DROPPED)
    first, *others = *_copies(), *audit, *_filters(), *_dns_copies()
    meters = [openflow.set_meter(meter, rate, BURST) for meter in METERS]
    meters += [openflow.set_meter(meter, _DNS_SHARE * rate, DNS_BURST) for meter in DNS_METERS]
    return b"".join([*meters, *map(openflow.add, [first._replace(watched=True), *others])])


def removal() -> bytes:
    flows = [openflow.delete(_COOKIE, table) for table in (*_OWN_TABLES, *ovn.AUDIT_TABLES)]
    return b"".join([*flows, audits.removal(), *map(openflow.delete_meter, (*METERS, *DNS_METERS))])


def _call(table: int, point: Point) -> bytes:
    return openflow.push(ovn.SCRATCH) + openflow.set_field(ovn.SCRATCH, point) + openflow.resubmit(table) + openflow.pop(ovn.SCRATCH)


def _filters() -> Iterator[Flow]:
    """Of what passes, only first packets are copied. Where a switch tracks no connections, those of TCP and pings can still be told."""
    ignored: list[Match] = [{**family, "ip_frag": Bits(3, 3)} for family in _FAMILIES]
    ignored.append({"eth_dst": Bits(1 << 40, 1 << 40)})
    yield from (Flow(_COOKIE, 2, match, table=table) for table in (_PASSED, _DROPPED) for match in ignored)
    yield Flow(_COOKIE, 3, {ovn.PORT_ZONE: ovn.NO_PORT_ZONE}, table=_PASSED)  # ports of and to routers have no conntrack zone

    passed, dropped = openflow.resubmit(audits.START), openflow.resubmit(_COPY_DROPPED)
    yield Flow(_COOKIE, 1, {"ct_state": Bits(_TRACKED | _NEW, _TRACKED | _NEW | _RELATED)}, passed, _PASSED)
    openings: list[Match] = [{**family, "ip_proto": 6, "tcp_flags": Bits(_SYN, _SYN | _ACK)} for family in _FAMILIES]
    openings += [{**_IPV4, "ip_proto": 1, "icmpv4_type": 8}, {**_IPV6, "ip_proto": 58, "icmpv6_type": 128}]
    yield from (Flow(_COOKIE, 0, {**match, "ct_state": Bits(0, _TRACKED)}, passed, _PASSED) for match in openings)

    yield from (Flow(_COOKIE, 1, family, dropped, _DROPPED) for family in _FAMILIES)
    yield Flow(_COOKIE, 3, {"eth_type": 0x0806, ovn.SCRATCH: Point.SENDER_SECURITY}, dropped, _DROPPED)  # a false address stops here


def _dns_copies() -> Iterator[Flow]:
    """Connection tracking of the Pod's port shows that the Pod has asked this server, so nobody else can plant a name."""
    reply: Match = {
        ovn.SCRATCH: Point.ARRIVAL,
        "ip_proto": 17,
        "udp_src": 53,
        "ct_state": Bits(_TRACKED | _REPLY, _TRACKED | _REPLY | _NEW),
    }
    for group, meter in enumerate(DNS_METERS):
        copy = openflow.controller(CONTROLLER_ID, meter, _DNS_BYTES)
        for family in _FAMILIES:
            yield Flow(_COOKIE, 1, {**family, **reply, ovn.PORT_ZONE: Bits(group, GROUPS - 1)}, copy, _PASSED)


def _copies() -> Iterator[Flow]:
    for number, meter in enumerate(METERS):
        group, table = {ovn.PORT_ZONE: Bits(number % GROUPS, GROUPS - 1)}, _COPY_PASSED + number // GROUPS
        yield Flow(_COOKIE, 1, group, openflow.controller(CONTROLLER_ID, meter, _HEADERS), table)
