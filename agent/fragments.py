"""Lets OVN see the ports of UDP fragments.

Connection tracking in the kernel hands on the reassembled datagram, so only one stage needs help there.

In userspace it hands on the fragments, which have no ports, so they miss every load balancer, ACL and router policy that names one. But
each of them carries the addresses and ports of its connection. The flows here stand before OVN's in the stages that match ports, and repeat
the lookup with those. All fragments of a datagram then get the verdict of the whole, and no packet is changed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.agent.flow_keeper import FlowKeeper
from ovnloom.agent.ovs import Switch
from ovnloom.sdk import openflow
from ovnloom.sdk.openflow import Bits, Flow, Match

# The OpenFlow tables of OVN's stages (ovn-northd(8)). Switches and routers share them.
MATCH_PORTS = {
    "ls_in_acl_eval": 16,
    "ls_in_qos": 19,
    "ls_in_lb_aff_check": 20,
    "ls_in_lb": 21,
    "ls_in_acl_after_lb_eval": 26,
    "ls_out_acl_eval": 51,
    "ls_out_qos": 54,
    "lr_in_lb_aff_check": 16,
    "lr_in_dnat": 17,
    "lr_in_policy": 25,
    "lr_in_gw_redirect": 32,
    "lr_out_undnat": 46,
}
LS_IN_PRE_ACL, LS_IN_STATEFUL, LS_OUT_PRE_ACL = 12, 29, 47
ECMP = {"lr_in_ip_routing_ecmp": 24, "lr_in_policy_ecmp": 26}
LS_IN_NAT_HAIRPIN, CHK_LB_HAIRPIN, CHK_LB_HAIRPIN_REPLY, CT_SNAT_HAIRPIN = 24, 68, 69, 70
_REASSEMBLED = 240  # a table that OVN does not use

_COOKIE = 0x6F766E6C6F6F6D04
_PRIORITY = 65533  # OVN has more only where it skips a stage
_ZONE = 65534  # stays empty, so a packet is the first of its connection there

_RELATED, _REPLY, _INVALID, _TRACKED, _DNAT = (1 << bit for bit in (2, 3, 4, 5, 7))  # of ct_state
_UNTRACKED = {"ct_state": Bits(0, _TRACKED)}
_COMMIT, _DROP, _BLOCK = 1 << 1, 1 << 9, 1 << 10  # in reg0 of a switch: to commit; if an ACL denies, to drop, or to mark the connection too
_NO_PODS_PORT = {"reg13": Bits(0, 0xFFFF)}  # ports of and to routers have no zone
_ROUTED = 1 << 0  # OVN's flags.loopback, in reg10
_SAVED, _SEEN, _FROM_TUNNEL = 1 << 25, 1 << 26, 1 << 27  # unused there; OVN clears the flags on the way to the next switch or router
_HOP_CHOSEN = (1 << 23, 1 << 24)  # the same, for each stage of ECMP
_LEARNED = 1 << 22  # the same
_HAIRPIN, _HAIRPIN_REPLY, HAIRPIN_FOUND_BIT = 1 << 6, 1 << 12, 7  # in reg0; in reg10
_HAIRPIN_IDLE = 600  # seconds
_ROUTED_ELSEWHERE = {**_UNTRACKED, "reg10": Bits(_FROM_TUNNEL, _FROM_TUNNEL), **_NO_PODS_PORT}

_IPV4: Match = {"eth_type": 0x0800, "ip_proto": 17, "ip_frag": Bits(1, 1)}
_IPV6: Match = {"eth_type": 0x86DD, "ip_frag": Bits(1, 1)}  # later fragments do not show their protocol
_FRAGMENTS = (_IPV4, _IPV6)
_FIRST_FRAGMENTS: list[Match] = [{**packets, "ip_proto": 17, "ip_frag": Bits(1, 3)} for packets in _FRAGMENTS]
# Neither matches in the second lookup, which has a port and a protocol.
_LATER_FRAGMENTS: list[Match] = [{**_IPV4, "udp_dst": 0}, {**_IPV6, "ip_frag": Bits(3, 3), "ip_proto": 44}]


async def run(switch: Switch) -> None:
    """Runs until cancelled."""

    def messages() -> bytes:
        first, *others = _marks_of_tunnels()
        others += [*_lookups(), *_own_zone(), *_hidden_ports(), *_one_next_hop(), *_hairpins()] if switch.userspace else [*_reassembly()]
        mode = openflow.match_ports_of_fragments() if switch.userspace else b""
        return b"".join([mode, *map(openflow.add, [first._replace(watched=True), *others])])

    await FlowKeeper(switch, "fragments", messages).run()


def _marks_of_tunnels() -> Iterator[Flow]:
    yield from _before(0, {"reg10": Bits(0, _SEEN), "tunnel_id": 0}, _flags(_SEEN), _PRIORITY + 1)
    yield from _before(0, {"reg10": Bits(0, _SEEN)}, _flags(_SEEN | _FROM_TUNNEL))


def _reassembly() -> Iterator[Flow]:
    """For the kernel. The gateway node matches the port of a reply before it tracks it, so fragments would keep their inner address."""
    table, once = MATCH_PORTS["lr_out_undnat"], openflow.set_field("reg10", Bits(0, _FROM_TUNNEL))
    for packets in _FRAGMENTS:
        yield Flow(_COOKIE, _PRIORITY, {**packets, **_ROUTED_ELSEWHERE}, once + openflow.ct(_ZONE, _REASSEMBLED), table)
    yield Flow(_COOKIE, _PRIORITY, {}, openflow.ct_clear() + openflow.resubmit(table), _REASSEMBLED)


def _lookups() -> Iterator[Flow]:
    """For later fragments that have the addresses and ports with which their connection began."""
    for table in sorted(set(MATCH_PORTS.values())):
        # ACLs before load balancing have judged the connection by its VIP.
        translated = 0 if table == MATCH_PORTS["ls_in_acl_eval"] else _DNAT
        state = Bits(_TRACKED, _TRACKED | _INVALID | _RELATED | _REPLY | translated)
        for packets in _LATER_FRAGMENTS:
            yield Flow(_COOKIE, _PRIORITY, {**packets, "ct_state": state}, openflow.resubmit(table, ct=True), table)


def _own_zone() -> Iterator[Flow]:
    """Fragments that OVN has not tracked, or has translated, get their ports from a zone of our own.

    Only where it is needed: the datapath drops a packet that is recirculated more than eight times.
    """
    in_switch, in_router = {"reg10": Bits(0, _ROUTED)}, {"reg10": Bits(_ROUTED, _ROUTED)}
    tracked_here: Match = {"ct_zone": _ZONE}
    # The load balancer has committed the connection. OVN would not find it again, and commit a second one that takes the replies.
    balanced = {**in_switch, "ct_state": Bits(_TRACKED | _DNAT, _TRACKED | _DNAT | _REPLY)}
    just_drop, no_commit = openflow.set_field("reg0", Bits(_DROP, _DROP | _BLOCK)), openflow.set_field("reg0", Bits(0, _COMMIT))
    yield from _tracking("ls_in_acl_after_lb_eval", balanced, just_drop)
    yield from _before(LS_IN_STATEFUL, {**in_switch, **tracked_here, "reg0": Bits(_COMMIT, _COMMIT)}, no_commit)

    yield from _tracking("lr_in_policy", {**in_router, **_UNTRACKED})
    yield from _tracking("lr_out_undnat", _ROUTED_ELSEWHERE)

    yield from _before(LS_OUT_PRE_ACL, tracked_here, openflow.ct_clear())  # or OVN would take that state for its own


def _hidden_ports() -> Iterator[Flow]:
    """A stateless ACL with a port would keep only the first fragment from connection tracking, where the others wait for it."""
    unsaved, ports = {"reg10": Bits(0, _SAVED)}, ("udp_src", "udp_dst")
    save = b"".join(map(openflow.push, ports)) + _flags(_SAVED)
    hide = save + b"".join(openflow.set_field(port, 0) for port in ports)
    restore = b"".join(map(openflow.pop, reversed(ports))) + openflow.set_field("reg10", Bits(0, _SAVED))
    for table in (LS_IN_PRE_ACL, LS_OUT_PRE_ACL):
        yield from _before(table, unsaved, hide, _PRIORITY - 1, _FIRST_FRAGMENTS)
        yield from _before(table + 1, {"reg10": Bits(_SAVED, _SAVED)}, restore, _PRIORITY, _FIRST_FRAGMENTS)
    yield from _before(LS_OUT_PRE_ACL, {**unsaved, **_NO_PODS_PORT}, save, _PRIORITY + 1, _FIRST_FRAGMENTS)  # routers track in this table


def _one_next_hop() -> Iterator[Flow]:
    """The first IPv6 fragment has another hash than the later ones, so ECMP would split a datagram between two gateways."""
    first_member = openflow.set_field("reg8", Bits(1 << 16, 0xFFFF << 16))
    for table, chosen in zip(ECMP.values(), _HOP_CHOSEN, strict=True):
        yield from _before(table, {"reg10": Bits(_ROUTED, _ROUTED | chosen)}, first_member + _flags(chosen), _PRIORITY + 1, [_IPV6])


def _hairpins() -> Iterator[Flow]:
    """OVN recognizes by its port that a load balancer sends a packet back to its Pod. Later fragments learn that from the first."""
    for first, later, family in zip(_FIRST_FRAGMENTS, _LATER_FRAGMENTS, ("ipv4", "ipv6"), strict=True):
        for found, table in ((_HAIRPIN, CHK_LB_HAIRPIN), (_HAIRPIN_REPLY, CHK_LB_HAIRPIN_REPLY)):
            lesson = Flow(_COOKIE, _PRIORITY, {"eth_type": first["eth_type"], "ip_frag": 3}, table=table)
            learn = openflow.learn(lesson, ("metadata", f"{family}_src", f"{family}_dst"), "reg10", HAIRPIN_FOUND_BIT, _HAIRPIN_IDLE)
            in_switch = {"reg0": Bits(found, found), "reg10": Bits(0, _ROUTED | _LEARNED)}
            yield from _before(LS_IN_NAT_HAIRPIN, in_switch, learn + _flags(_LEARNED), fragments=[first])
        tracked = {**later, "ct_state": Bits(_TRACKED, _TRACKED | _INVALID)}
        yield Flow(_COOKIE, _PRIORITY, tracked, openflow.resubmit(CT_SNAT_HAIRPIN, ct=True), CT_SNAT_HAIRPIN)


def _tracking(stage: str, match: Match, actions: bytes = b"") -> Iterator[Flow]:
    table = MATCH_PORTS[stage]
    return (Flow(_COOKIE, _PRIORITY, {**packets, **match}, actions + openflow.ct(_ZONE, table), table) for packets in _FRAGMENTS)


def _before(table: int, match: Match, actions: bytes, priority: int = _PRIORITY, fragments: Iterable[Match] = _FRAGMENTS) -> Iterator[Flow]:
    """Fragments get *actions*, after which they must not *match* any more, and then OVN's flows of *table*."""
    return (Flow(_COOKIE, priority, {**packets, **match}, actions + openflow.resubmit(table), table) for packets in fragments)


def _flags(bits: int) -> bytes:
    return openflow.set_field("reg10", Bits(bits, bits))
