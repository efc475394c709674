"""Matches as ovn-sb(5) defines them, on one packet: TCP from 10.0.0.5 port 40000 to 10.1.0.9 port 80, from port a.x of group pods."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ovnloom.cli.trace.walk import Packet
from ovnloom.core.base.errors import Warn
from ovnloom.core.base.net import address
from ovnloom.sdk.internal.match import MAX_NESTING, Names, Unreadable, match_problems, parse

NAMES = Names(
    {"hosts_v4": ["10.0.0.5"], "blocks": ["10.1.0.0/16", "fd00::/8"], "empty": []}, {"pods": frozenset({"a.x"}), "none": frozenset()}
)
PACKET = Packet(
    address("10.0.0.5"),
    address("10.1.0.9"),
    "tcp",
    80,
    inport="a.x",
    outport="b-1.x",
    eth_src="0a:00:00:00:00:05",
    residents=frozenset({"node-n1"}),
)
PING6 = Packet(address("fd00::5"), address("fd00::9"), "icmp")

TRUE = [
    "1", "ip", "ip4 && tcp", "ip4.src == 10.0.0.5", "ip4.src == 10.0.0.0/24 && ip4.dst != {10.1.0.0/29, 10.2.0.0/16}",
    "ip4.src == $hosts_v4", "ip4.dst == {$hosts_v4, $blocks}", "ip4.dst != $empty", "inport == @pods", 'inport == {"z", @pods}',
    '!(inport != "a.x")', 'outport == "b-1.x"', "tcp.dst == {80, 443}", "80 <= tcp.dst <= 90", "tcp.dst < 81", "81 > tcp.dst",
    "tcp.src >= 32768", "tcp.dst == 0x50", "!eth.mcast", "!(eth.mcast || ct.est)", "!(ct.new && tcp.dst == 81)",
    "(ip4 && (tcp.dst == 81 || tcp.dst == 80))", "ip.proto == 6", "ip.ttl == 64", "ct.new && !ct.est", "eth.src == 0a:00:00:00:00:05",
    "eth.type == 0x800", "ip4 == 1", 'is_chassis_resident("node-n1") && !is_chassis_resident("node-n2")',
    "tcp.dst == {80 443}", "  tcp.dst==80  ",
]  # fmt: skip
FALSE = [
    "0", 'is_chassis_resident("node-n2")', "ip6", "ip4.src == 10.0.0.6", "ip4.dst != $blocks", "ip4.dst == $empty",
    "inport == @none",
    "tcp.dst != {80, 443}",
    # what a field requires holds for every comparison, a negated one too
    "udp.dst != 80", "!(udp.dst == 80)", "ip6.src != fd00::1", "!(ip6.src == fd00::1)", "icmp4.type == 8", "81 <= tcp.dst <= 90",
    "!(80 <= tcp.dst <= 90)", "!ct.new", "ip4.src == 10.0.0.5 && ip4.dst == 10.0.0.5", "!1",
]  # fmt: skip
UNREADABLE = [
    "", "ip4 &&", "(ip4", "ip4)", "ip4 && tcp || udp", "reg0[3] == 1", "tcp.dst", "tcp.dst == 99999", "ip4.src == fd00::1",
    "ip4.src == $gone", "inport == @gone", "inport == a.x", "ip4.src < $blocks", "inport < 3", "frobnicate",
    "is_chassis_resident(node-n1)", "ip4.src == {10.0.0.1",
    "ip4 ; drop", "ip4.src == 1.2.3", "(" * (MAX_NESTING + 2) + "ip4" + ")" * (MAX_NESTING + 2), "!" * (MAX_NESTING + 2) + "ip4",
]  # fmt: skip


@pytest.mark.parametrize("match", TRUE)
def test_it_meets_the_packet(match: str) -> None:
    assert parse(match)(PACKET.fields, NAMES)


@pytest.mark.parametrize("match", FALSE)
def test_it_does_not_meet_the_packet(match: str) -> None:
    assert not parse(match)(PACKET.fields, NAMES)


@pytest.mark.parametrize("match", UNREADABLE)
def test_it_is_refused_rather_than_guessed(match: str) -> None:
    with pytest.raises(Unreadable):
        parse(match)(PACKET.fields, NAMES)


MISTAKES = {
    "ip4.scr == 10.0.0.1": "there is no field ip4.scr, did you mean ip4.src?",
    "10.0.0.1 == ipv4.src": "there is no field ipv4.src, did you mean ip4.src?",
    "tcp.port == 80": "there is no field tcp.port",
    "ip4.src == 10.0.0": "'10.0.0' is no constant",
    "udp.dst && tcp": "udp.dst is compared with nothing",
    "ip4 && tcp || udp": "need parentheses",
    "tcp.dst == 99999": "does not fit",
}
FOR_OVN_TO_SAY = [
    "reg0[3] == 1", "ct_mark.natted == 1", "ip4.src[0..7] == 1", "ip4.src == 10.0.0.0/255.0.0.0", "nd.target == fd00::1",
    "ip4.src == ^OWN", "ip.frag == 1", "rarp.op == 1", "flags.force_snat_for_lb", "something_new == 1",
]  # fmt: skip


@pytest.mark.parametrize("match", MISTAKES)
def test_its_author_hears_of_mistakes(match: str) -> None:
    [message] = match_problems("spec.match", match)
    assert not isinstance(message, Warn)
    assert message.startswith(f"spec.match: OVN cannot read {match!r}: ") and MISTAKES[match] in message


@pytest.mark.parametrize("match", FOR_OVN_TO_SAY)
def test_what_ovn_may_know_is_only_told(match: str) -> None:
    [message] = match_problems("spec.match", match)
    assert isinstance(message, Warn) and message.startswith(f"spec.match: {match!r} may have no effect: ")


@pytest.mark.parametrize(
    ("match", "met", "words"),
    [
        ("ip.dscp == 46", True, "OVN ignores ip.dscp"),
        ("udp && 1 == ip.ecn", False, "OVN ignores ip.ecn"),
        ("ip.dscp != 46", False, "has no effect"),
        ("tcp || !udp", False, "has no effect"),
        ('inport != "z"', False, "has no effect"),
        ("ip.ttl > 1", False, "has no effect"),
    ],
)
def test_what_ovn_does_not_apply_as_written(match: str, met: bool, words: str) -> None:
    [message] = match_problems("spec.match", match)
    assert isinstance(message, Warn) and words in message
    assert parse(match)(PACKET.fields, NAMES) == met


def test_what_is_right() -> None:
    assert not [problem for match in (*TRUE, *FALSE) for problem in match_problems("match", match)]


def test_a_ping_of_the_other_family() -> None:
    for match in ("icmp6 && icmp6.type == 128", "icmp && ip6.src == $blocks", "!(eth.mcast)"):
        assert parse(match)(PING6.fields, NAMES)
    for match in ("icmp4", "tcp.dst == 80", "ip4.src == $blocks"):
        assert not parse(match)(PING6.fields, NAMES)


ATOMS = st.sampled_from(["tcp.dst == 80", "tcp.dst == 81", "tcp.src < 7", "ip4.src == 10.0.0.5", "1", "0"])


def _joined(matches: st.SearchStrategy[str]) -> st.SearchStrategy[str]:
    return st.tuples(matches, st.sampled_from(["&&", "||"]), matches).map(lambda three: "({}) {} ({})".format(*three))


@given(st.recursive(ATOMS, _joined, max_leaves=6))
def test_not_is_the_opposite_where_the_packet_has_the_fields(match: str) -> None:
    assert parse(f"!({match})")(PACKET.fields, NAMES) != parse(match)(PACKET.fields, NAMES)
