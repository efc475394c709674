"""Lets OVN see the ports of UDP fragments.

Connection tracking in the kernel hands on the reassembled datagram, so only one stage needs help there.

In userspace it hands on the fragments, which have no ports, so they miss every load balancer, ACL and router policy that names one. But
each of them carries the addresses and ports of its connection. The flows here stand before OVN's in the stages that match ports, and repeat
the lookup with those. All fragments of a datagram then get the verdict of the whole, and no packet is changed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.sdk import openflow
from ovnloom.sdk.openflow import Bits, Flow, Match
from ovnloom.sdk.pipeline import Pipeline
from ovnloom.sdk.pipeline import releases as ovn

COOKIE = 0x6F766E6C6F6F6D04
_PRIORITY = 65533  # OVN has more only where it skips a stage
_ZONE = 65534  # stays empty, so a packet is the first of its connection there
_HAIRPIN_IDLE = 600  # seconds

_STAGES_WITH_PORTS = (
    *("ls_in_acl_eval", "ls_in_qos", "ls_in_lb_aff_check", "ls_in_lb", "ls_in_acl_after_lb_eval", "ls_out_acl_eval", "ls_out_qos"),
    *("lr_in_lb_aff_check", "lr_in_dnat", "lr_in_policy", "lr_in_gw_redirect", "lr_out_undnat"),
)

# _DONE keeps one of our flows from matching again when it has sent the packet to its own table. OVN leaves only three flags, so table 0,
# the hairpins of a switch and the ECMP stages of a router share that one.
_SAVED, _DONE, _FROM_TUNNEL = ovn.FREE_FLAGS
_RELATED, _REPLY, _INVALID, _TRACKED, _DNAT = (1 << bit for bit in (2, 3, 4, 5, 7))  # of ct_state

_UNTRACKED: Match = {"ct_state": Bits(0, _TRACKED)}
_NO_PODS_PORT: Match = {ovn.PORT_ZONE: ovn.NO_PORT_ZONE}
_IN_SWITCH: Match = {ovn.FLAGS: Bits(0, ovn.LOOPBACK)}
_IN_ROUTER: Match = {ovn.FLAGS: Bits(ovn.LOOPBACK, ovn.LOOPBACK)}
_ROUTED_ELSEWHERE: Match = {**_UNTRACKED, ovn.FLAGS: Bits(_FROM_TUNNEL, _FROM_TUNNEL), **_NO_PODS_PORT}

_IPV4: Match = {"eth_type": 0x0800, "ip_proto": 17, "ip_frag": Bits(1, 1)}
_IPV6: Match = {"eth_type": 0x86DD, "ip_frag": Bits(1, 1)}  # later fragments do not show their protocol
_FRAGMENTS = (_IPV4, _IPV6)
_FIRST_FRAGMENTS: list[Match] = [{**packets, "ip_proto": 17, "ip_frag": Bits(1, 3)} for packets in _FRAGMENTS]
# Neither matches in the second lookup, which has a port and a protocol.
_LATER_FRAGMENTS: list[Match] = [{**_IPV4, "udp_dst": 0}, {**_IPV6, "ip_frag": Bits(3, 3), "ip_proto": 44}]


def flows(pipeline: Pipeline, *, userspace: bool) -> Iterator[Flow]:
    """Yields the flows for a datapath. In userspace, the bridge also needs ``openflow.match_ports_of_fragments``."""
    yield from _marks_of_tunnels(pipeline)
    if userspace:
        yield from _lookups(pipeline)
        yield from _own_zone(pipeline)
        yield from _hidden_ports(pipeline)
        yield from _one_next_hop(pipeline)
        yield from _hairpins(pipeline)
    else:
        yield from _reassembly(pipeline)


def _marks_of_tunnels(pipeline: Pipeline) -> Iterator[Flow]:
    not_done = {ovn.FLAGS: Bits(0, _DONE)}
    yield from _before(0, {**not_done, "tunnel_id": 0}, _set_flags(_DONE), _PRIORITY + 1)
    yield from _before(0, not_done, _set_flags(_DONE | _FROM_TUNNEL))
    yield from _before(pipeline.table("ls_in_check_port_sec"), {ovn.FLAGS: Bits(_DONE, _DONE)}, _clear_flags(_DONE))


def _reassembly(pipeline: Pipeline) -> Iterator[Flow]:
    """For the kernel. The gateway node matches the port of a reply before it tracks it, so fragments would keep their inner address."""
    table = pipeline.table("lr_out_undnat")
    reassemble = _clear_flags(_FROM_TUNNEL) + openflow.ct(_ZONE, ovn.FRAGMENTS_TABLE)
    for packets in _FRAGMENTS:
        yield Flow(COOKIE, _PRIORITY, {**packets, **_ROUTED_ELSEWHERE}, reassemble, table)
    yield Flow(COOKIE, _PRIORITY, {}, openflow.ct_clear() + openflow.resubmit(table), ovn.FRAGMENTS_TABLE)


def _lookups(pipeline: Pipeline) -> Iterator[Flow]:
    """For later fragments that have the addresses and ports with which their connection began."""
    for table in sorted({pipeline.table(stage) for stage in _STAGES_WITH_PORTS}):
        # ACLs before load balancing have judged the connection by its VIP.
        translated = 0 if table == pipeline.table("ls_in_acl_eval") else _DNAT
        state = Bits(_TRACKED, _TRACKED | _INVALID | _RELATED | _REPLY | translated)
        for packets in _LATER_FRAGMENTS:
            yield Flow(COOKIE, _PRIORITY, {**packets, "ct_state": state}, openflow.resubmit(table, ct=True), table)


def _own_zone(pipeline: Pipeline) -> Iterator[Flow]:
    """Fragments that OVN has not tracked, or has translated, get their ports from a zone of our own.

    Only where it is needed: the datapath drops a packet that is recirculated more than eight times.
    """
    tracked_here: Match = {"ct_zone": _ZONE}
    # The load balancer has committed the connection. OVN would not find it again, and commit a second one that takes the replies.
    balanced = {**_IN_SWITCH, "ct_state": Bits(_TRACKED | _DNAT, _TRACKED | _DNAT | _REPLY)}
    just_drop = openflow.set_field(ovn.STAGE_BITS, Bits(ovn.DROP_IF_DENIED, ovn.DROP_IF_DENIED | ovn.BLOCK_IF_DENIED))
    yield from _tracking(pipeline.table("ls_in_acl_after_lb_eval"), balanced, just_drop)
    to_commit = {**_IN_SWITCH, **tracked_here, ovn.STAGE_BITS: Bits(ovn.COMMIT, ovn.COMMIT)}
    yield from _before(pipeline.table("ls_in_stateful"), to_commit, openflow.set_field(ovn.STAGE_BITS, Bits(0, ovn.COMMIT)))

    yield from _tracking(pipeline.table("lr_in_policy"), {**_IN_ROUTER, **_UNTRACKED})
    yield from _tracking(pipeline.table("lr_out_undnat"), _ROUTED_ELSEWHERE)

    yield from _before(pipeline.table("ls_out_pre_acl"), tracked_here, openflow.ct_clear())  # or OVN would take that state for its own


def _hidden_ports(pipeline: Pipeline) -> Iterator[Flow]:
    """A stateless ACL with a port would keep only the first fragment from connection tracking, where the others wait for it."""
    ports = ("udp_src", "udp_dst")
    save = b"".join(map(openflow.push, ports)) + _set_flags(_SAVED)
    hide = save + b"".join(openflow.set_field(port, 0) for port in ports)
    restore = b"".join(map(openflow.pop, reversed(ports))) + _clear_flags(_SAVED)
    unsaved = {ovn.FLAGS: Bits(0, _SAVED)}
    saved = {ovn.FLAGS: Bits(_SAVED, _SAVED)}
    for stage, following in (("ls_in_pre_acl", "ls_in_pre_lb"), ("ls_out_pre_acl", "ls_out_pre_lb")):
        table = pipeline.table(stage)
        yield from _before(table, unsaved, hide, _PRIORITY - 1, _FIRST_FRAGMENTS)
        yield from _before(table, {**unsaved, **_NO_PODS_PORT}, save, _PRIORITY + 1, _FIRST_FRAGMENTS)  # routers track in these tables
        yield from _before(pipeline.table(following), saved, restore, _PRIORITY, _FIRST_FRAGMENTS)


def _one_next_hop(pipeline: Pipeline) -> Iterator[Flow]:
    """The first IPv6 fragment has another hash than the later ones, so ECMP would split a datagram between two gateways.

    Every routed packet passes both stages: the first one sets ``_DONE``, and the second one clears it.
    """
    first_member = openflow.set_field(ovn.ECMP, ovn.FIRST_ECMP_MEMBER)
    for stage, before, after in (("lr_in_ip_routing_ecmp", 0, _DONE), ("lr_in_policy_ecmp", _DONE, 0)):
        routed = {ovn.FLAGS: Bits(ovn.LOOPBACK | before, ovn.LOOPBACK | _DONE)}
        toggle = openflow.set_field(ovn.FLAGS, Bits(after, _DONE))
        yield from _before(pipeline.table(stage), routed, first_member + toggle, _PRIORITY + 1, [_IPV6])


def _hairpins(pipeline: Pipeline) -> Iterator[Flow]:
    """OVN recognizes by its port that a load balancer sends a packet back to its Pod. Later fragments learn that from the first."""
    tables = pipeline.tables
    found_bit = ovn.HAIRPIN_FOUND.bit_length() - 1
    for first, later, family in zip(_FIRST_FRAGMENTS, _LATER_FRAGMENTS, ("ipv4", "ipv6"), strict=True):
        for found, table in ((ovn.HAIRPIN, tables.lb_hairpin), (ovn.HAIRPIN_REPLY, tables.lb_hairpin_reply)):
            lesson = Flow(COOKIE, _PRIORITY, {"eth_type": first["eth_type"], "ip_frag": 3}, table=table)
            learn = openflow.learn(lesson, (ovn.DATAPATH, f"{family}_src", f"{family}_dst"), ovn.FLAGS, found_bit, _HAIRPIN_IDLE)
            in_switch = {ovn.STAGE_BITS: Bits(found, found), ovn.FLAGS: Bits(0, ovn.LOOPBACK | _DONE)}
            yield from _before(pipeline.table("ls_in_nat_hairpin"), in_switch, learn + _set_flags(_DONE), fragments=[first])
        tracked = {**later, "ct_state": Bits(_TRACKED, _TRACKED | _INVALID)}
        yield Flow(COOKIE, _PRIORITY, tracked, openflow.resubmit(tables.snat_hairpin, ct=True), tables.snat_hairpin)


def _tracking(table: int, match: Match, actions: bytes = b"") -> Iterator[Flow]:
    return (Flow(COOKIE, _PRIORITY, {**packets, **match}, actions + openflow.ct(_ZONE, table), table) for packets in _FRAGMENTS)


def _before(table: int, match: Match, actions: bytes, priority: int = _PRIORITY, fragments: Iterable[Match] = _FRAGMENTS) -> Iterator[Flow]:
    """Fragments get *actions*, after which they must not *match* any more, and then OVN's flows of *table*."""
    return (Flow(COOKIE, priority, {**packets, **match}, actions + openflow.resubmit(table), table) for packets in fragments)


def _set_flags(bits: int) -> bytes:
    return openflow.set_field(ovn.FLAGS, Bits(bits, bits))


def _clear_flags(bits: int) -> bytes:
    return openflow.set_field(ovn.FLAGS, Bits(0, bits))
