"""The parts of a node's rules by DNS name that real packets reach only by chance: odd streams and responses, and a damaged journal."""

from __future__ import annotations

import random
import struct
from pathlib import Path

import dns.message
import dns.rrset
import pytest

from ovnloom.plugins.acl.fqdn import flows
from ovnloom.plugins.acl.fqdn.cache import MAX_UNMATCHED, AddressCache, Record
from ovnloom.plugins.acl.fqdn.enforcer import Enforcer
from ovnloom.plugins.acl.fqdn.journal import Journal
from ovnloom.plugins.acl.fqdn.model import DomainRule, PortRange
from ovnloom.plugins.acl.fqdn.packets import OutOfOrderError, Reassembler
from ovnloom.plugins.acl.fqdn.ports import AppliedRule, Port
from ovnloom.plugins.acl.fqdn.shares import BURST, SHARE, CpuShares
from ovnloom.sdk import frames, openflow
from ovnloom.sdk.dns import Answer, read_answer
from ovnloom.sdk.pipeline.layout import pipelines_of
from ovnloom.sdk.pipeline.releases import PORT_ZONE, RELEASES

TCP, UDP, SYN = 6, 17, 2


def response(question: str, *records: str) -> bytes:
    message = dns.message.make_response(dns.message.make_query(question, "A"))
    for record in records:
        name, ttl, kind, value = record.split()
        message.answer.append(dns.rrset.from_text(name, int(ttl), "IN", kind, value))
    return message.to_wire()


def frame(protocol: int, payload: bytes, version: int = 4) -> bytes:
    if version == 6:
        return bytes(12) + b"\x86\xdd" + struct.pack("!IHBB32x", 6 << 28, len(payload), protocol, 64) + payload
    return bytes(12) + b"\x08\x00" + struct.pack("!BxHHHBB10x", 0x45, 20 + len(payload), 7, 0x4000, 64, protocol) + payload


def segment(sequence: int, data: bytes, flags: int = 0) -> bytes:
    return frame(TCP, struct.pack("!HHI4xBB6x", 53, 40000, sequence % 2**32, 5 << 4, flags) + data)


def port(name: str, namespace: str, zone: int) -> Port:
    return Port(name, zone, 1400, namespace, name, {"*.test": [AppliedRule(DomainRule("*.test", id=1, tier=2, priority=1), False)]})


def enforcer_of(folder: Path, ports: list[Port], throttled: list[Port]) -> Enforcer:
    cache = AddressCache(600, 5000, lambda _: None)
    return Enforcer(pipelines_of(RELEASES[0])[0], cache, Journal(folder / "addresses"), ports, throttled.append)


def test_only_the_addresses_at_the_end_of_the_chain_count() -> None:
    records = ("A.test. 30 CNAME b.test.", "b.test. 60 A 192.0.2.1", "bank.example. 60 A 192.0.2.66")
    assert read_answer(response("a.test", *records)) == Answer(("a.test", "b.test"), ("192.0.2.1",), 30)
    assert read_answer(response("a.test", "a.test. 1 CNAME b.test.", "b.test. 1 CNAME a.test.")) is None
    assert read_answer(dns.message.make_query("a.test", "A").to_wire()) is None


def test_damaged_packets_raise_nothing() -> None:
    chance = random.Random(1)
    whole = response("a.test", "a.test. 30 CNAME b.test.", "b.test. 60 A 192.0.2.1", "b.test. 60 AAAA 2001:db8::1")
    answers = set()
    for _ in range(2000):
        damaged = bytearray(frame(UDP, bytes(8) + whole, chance.choice((4, 6))))
        damaged[chance.randrange(len(damaged))] = chance.randrange(256)
        for message in Reassembler().messages(bytes(damaged[: chance.choice((None, chance.randrange(len(damaged))))])):
            answers.add(read_answer(message))
    assert None in answers and read_answer(whole) in answers


def test_each_message_of_a_stream_is_read_once_however_it_is_cut_and_repeated() -> None:
    chance = random.Random(2)
    messages = [chance.randbytes(size) for size in (12, 3000, 40, 700)]
    stream = b"".join(len(message).to_bytes(2, "big") + message for message in messages)
    for start in (5, 2**32 - 1000):
        reassembler = Reassembler()
        read, sent = reassembler.messages(segment(start - 1, b"", SYN)), 0
        while sent < len(stream):
            with pytest.raises(OutOfOrderError):
                reassembler.messages(segment(start + sent + 1, b"early"))
            first = max(0, sent - chance.randrange(100))
            sent = min(len(stream), sent + chance.randrange(1, 900))
            read += reassembler.messages(segment(start + first, stream[first:sent]))
        assert read == messages


@pytest.mark.parametrize("version", [4, 6])
def test_a_large_datagram_is_fragmented_and_read_from_its_fragments(version: int) -> None:
    message = random.Random(3).randbytes(3001)
    fragments = frames.fragments(frame(UDP, bytes(8) + message, version), 1400)
    assert len(fragments) == 3 and max(map(len, fragments)) <= 14 + 1400
    reassembler = Reassembler()
    assert [reassembler.messages(fragment) for fragment in fragments] == [[], [], [message]]


@pytest.mark.parametrize(("first", "last"), [(1, 65535), (443, 443), (8000, 8099), (1023, 1025)])
def test_the_marks_of_a_range_match_exactly_its_ports(first: int, last: int) -> None:
    rule = DomainRule(ports=(PortRange("TCP", first, last),))
    matched = []
    for mark in flows.marks(1, "192.0.2.1", rule, audit=False):
        value, mask = mark.selector.ports
        matched += range(value, (value | ~mask & 0xFFFF) + 1)
    assert matched == list(range(first, last + 1))


def test_a_namespace_s_lookups_cost_others_no_address_and_known_ones_no_flow() -> None:
    ports = {"noisy": port("noisy", "a", 1), "quiet": port("quiet", "b", 2)}
    evicted: list[Port] = []
    cache = AddressCache(600, 10, evicted.append)
    cache.set_ports(ports)
    known = Answer(("a.test",), ("192.0.2.1",), 1)
    assert cache.learn(ports["quiet"], known, 0) and len(cache.flows.changes()) == 1
    for number in range(2 * MAX_UNMATCHED):
        for name in (f"{number}.test", f"{number}.example"):
            cache.learn(ports["noisy"], Answer((name,), (f"10.0.{number // 256}.{number % 256}",), 1), 1)
    assert len(cache) == 1 + 10 + MAX_UNMATCHED
    assert {one.name for one in evicted} == {"noisy"}
    assert len(cache.flows.changes()) == 10
    assert not cache.learn(ports["quiet"], known, 30) and not cache.flows.changes()

    cache.learn(ports["quiet"], known, 500)
    cache.expire(1099)
    assert [record for record, _ in cache.records()] == [Record("quiet", ("a.test",), "192.0.2.1")]


def test_a_namespace_gets_its_share_of_cpu_time_and_no_more() -> None:
    now = spent = 0.0
    shares = CpuShares(lambda: now, lambda: spent)
    while now < 100:
        now += 0.001
        if not shares.is_used_up("noisy"):
            with shares.charged_to("noisy"):
                spent += 0.005
    assert spent == pytest.approx(100 * SHARE + BURST, abs=0.01)
    assert not shares.is_used_up("quiet")


def test_a_response_follows_the_flows_for_its_addresses(tmp_path: Path) -> None:
    enforcer = enforcer_of(tmp_path, [port("web", "a", 1)], [])
    messages = enforcer.deliver({PORT_ZONE: 1}, frame(UDP, bytes(8) + response("a.test", "a.test. 1 A 192.0.2.1")))
    kinds = []
    while messages:
        _, kind, length, _ = openflow.HEADER.unpack_from(messages)
        kinds.append(kind)
        messages = messages[length:]
    assert kinds == [openflow.FLOW_MOD, openflow.PACKET_OUT]


def test_a_flood_of_large_responses_is_dropped_before_it_is_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ovnloom.plugins.acl.fqdn.shares.BURST", 0.01)
    throttled: list[Port] = []
    enforcer = enforcer_of(tmp_path, [port("noisy", "a", 1), port("quiet", "b", 2)], throttled)
    large = frame(UDP, bytes(8) + response("a.test", *(f"a.test. 1 A 192.0.2.{host}" for host in range(80))))
    delivered = [enforcer.deliver({PORT_ZONE: 1}, large) for _ in range(500)]
    assert delivered[0] and delivered.count(b"") == len(throttled) > 0
    assert enforcer.deliver({PORT_ZONE: 2}, large)


def test_a_line_that_was_cut_off_costs_only_itself(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "addresses")
    records = [(Record("p", ("a.test",), f"192.0.2.{host}"), 9.5) for host in (1, 2)]
    journal.append(records)
    (tmp_path / "addresses").write_bytes((tmp_path / "addresses").read_bytes()[:-5])
    assert list(journal.read()) == records[:1]
