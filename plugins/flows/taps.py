"""The OpenFlow that samples: additions to flows of OVN, and the tables that they call (ADR 16). Pure.

An addition leaves the flow's own actions as they are. Without our tables it does nothing.
"""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.plugins.flows.samples import Point
from ovnloom.sdk import openflow
from ovnloom.sdk.flow_monitor import Pattern, Update
from ovnloom.sdk.openflow import Bits, Flow, Match

# The OpenFlow tables of stages of OVN 25.03 (ovn-northd(8)). Switches and routers share them.
TABLES = {
    "ls_in_apply_port_sec": 9,
    "ls_in_acl_eval": 16,
    "lr_in_dnat": 17,
    "ls_in_acl_action": 18,
    "ls_in_lb": 21,
    "lr_in_ip_routing": 23,
    "lr_in_policy": 25,
    "ls_in_acl_after_lb_eval": 26,
    "ls_in_acl_after_lb_action": 28,
    "lr_in_arp_request": 33,
    "ls_in_l2_unknown": 37,
    "ls_out_acl_eval": 51,
    "ls_out_acl_action": 53,
    "ls_out_apply_port_sec": 57,
}
_DROPS = {
    TABLES["ls_in_apply_port_sec"]: Point.SENDER_SECURITY,
    TABLES["lr_in_dnat"]: Point.NO_ENDPOINTS,
    TABLES["ls_in_acl_action"]: Point.EGRESS_ACL,
    TABLES["ls_in_lb"]: Point.NO_ENDPOINTS,
    TABLES["lr_in_ip_routing"]: Point.NO_ROUTE,
    TABLES["lr_in_policy"]: Point.ROUTER_POLICY,
    TABLES["ls_in_acl_after_lb_action"]: Point.EGRESS_ACL,
    TABLES["ls_in_l2_unknown"]: Point.UNKNOWN_MAC,
    TABLES["ls_out_acl_action"]: Point.INGRESS_ACL,
    TABLES["ls_out_apply_port_sec"]: Point.RECEIVER_SECURITY,
}
_PASSES = {TABLES["ls_in_acl_after_lb_action"]: Point.DEPARTURE, TABLES["ls_out_acl_action"]: Point.ARRIVAL}
_ACL_TABLES, _ACL_PRIORITIES = {table for stage, table in TABLES.items() if stage.endswith("_eval")}, range(1000, 33768)
_NEXT_HOP = TABLES["lr_in_arp_request"]
_TO_CONTROLLER = (TABLES["lr_in_dnat"], TABLES["ls_in_lb"], _NEXT_HOP)  # here only flows count that ask ovn-controller
PATTERNS = [Pattern({}, table=table, out_port=openflow.CONTROLLER) for table in _TO_CONTROLLER]
PATTERNS += [Pattern({}, table=table) for table in TABLES.values() if table not in _TO_CONTROLLER]

CONTROLLER_ID = 0x6F6C
GROUPS = 16  # of ports. Each has its own meters, so that a busy Pod hides the flows of few others
BURST = 250  # packets. The switch queues 1,024 for all controllers, so a Pod's burst must leave room for ovn-controller's
METERS = range(0x6F6C0000, 0x6F6C0000 + 2 * GROUPS)
_PASSED, _DROPPED, _COPY_PASSED, _COPY_DROPPED = _OWN_TABLES = 241, 242, 243, 244  # OVN does not use them
_COOKIE, _MARK = 0x6F766E6C6F6F6D06, openflow.note(b"flows1")
_HEADERS = 160  # bytes of a frame
_NEW, _RELATED, _TRACKED = 1 << 0, 1 << 2, 1 << 5  # of ct_state
_SYN, _ACK = 0x02, 0x10
_IPV4, _IPV6 = _FAMILIES = {"eth_type": 0x0800}, {"eth_type": 0x86DD}


def tapped(flow: Update) -> bytes:
    """The actions of *flow* with our addition; empty if it needs none, or has it.

    The rule that decides is kept in reg3, which OVN reserves for the observation point of its own samples.
    """
    if not 0 < flow.cookie < 2**32:  # it is not of a logical flow
        return b""
    actions = list(openflow.actions_of(flow.instructions))
    names, own = {name for name, _ in actions}, b"".join(action for _, action in actions)
    if "other" in names:  # such as our mark, or a conjunction
        return b""
    rule = openflow.set_field("reg3", flow.cookie)
    if "resubmit" not in names and (point := _DROPS.get(flow.table)):
        return _MARK + (rule if point is Point.ROUTER_POLICY else b"") + _call(_DROPPED, point) + own
    if flow.table == _NEXT_HOP:
        return _MARK + _call(_DROPPED, Point.NEXT_HOP) + own
    if flow.table in _PASSES and own.endswith(openflow.resubmit(flow.table + 1)):
        return _MARK + _call(_PASSED, _PASSES[flow.table]) + own
    if flow.table in _ACL_TABLES and flow.priority in _ACL_PRIORITIES and "set_field" in names:  # `pass` sets no verdict
        return _MARK + rule + own
    return b""


def installation(rate: int) -> bytes:
    """The messages that set up our meters and tables. The switch tells when somebody deletes the flows."""
    first, *others = *_copies(), *_filters()
    meters = [openflow.set_meter(meter, rate, BURST) for meter in METERS]
    return b"".join([*meters, *map(openflow.add, [first._replace(watched=True), *others])])


def removal() -> bytes:
    return b"".join([*(openflow.delete(_COOKIE, table) for table in _OWN_TABLES), *map(openflow.delete_meter, METERS)])


def _call(table: int, point: Point) -> bytes:
    return openflow.push("reg9") + openflow.set_field("reg9", point) + openflow.resubmit(table) + openflow.pop("reg9")


def _filters() -> Iterator[Flow]:
    """Of what passes, only first packets are copied. Where a switch tracks no connections, those of TCP and pings can still be told."""
    ignored: list[Match] = [{**family, "ip_frag": Bits(3, 3)} for family in _FAMILIES]
    ignored.append({"eth_dst": Bits(1 << 40, 1 << 40)})
    yield from (Flow(_COOKIE, 2, match, table=table) for table in (_PASSED, _DROPPED) for match in ignored)
    yield Flow(_COOKIE, 3, {"reg13": Bits(0, 0xFFFF)}, table=_PASSED)  # ports of and to routers have no conntrack zone

    passed, dropped = openflow.resubmit(_COPY_PASSED), openflow.resubmit(_COPY_DROPPED)
    yield Flow(_COOKIE, 1, {"ct_state": Bits(_TRACKED | _NEW, _TRACKED | _NEW | _RELATED)}, passed, _PASSED)
    openings: list[Match] = [{**family, "ip_proto": 6, "tcp_flags": Bits(_SYN, _SYN | _ACK)} for family in _FAMILIES]
    openings += [{**_IPV4, "ip_proto": 1, "icmpv4_type": 8}, {**_IPV6, "ip_proto": 58, "icmpv6_type": 128}]
    yield from (Flow(_COOKIE, 0, {**match, "ct_state": Bits(0, _TRACKED)}, passed, _PASSED) for match in openings)

    yield from (Flow(_COOKIE, 1, family, dropped, _DROPPED) for family in _FAMILIES)
    yield Flow(_COOKIE, 3, {"eth_type": 0x0806, "reg9": Point.SENDER_SECURITY}, dropped, _DROPPED)  # a false address gets no further


def _copies() -> Iterator[Flow]:
    for number, meter in enumerate(METERS):
        group, table = {"reg13": Bits(number % GROUPS, GROUPS - 1)}, _COPY_PASSED + number // GROUPS
        yield Flow(_COOKIE, 1, group, openflow.controller(CONTROLLER_ID, meter, _HEADERS), table)
