"""Which name an outside address gets, and for whom."""

from __future__ import annotations

from typing import Any

import dns.message
import dns.rrset
import msgspec
import pytest

from ovnloom.plugins.flows import domains, naming
from ovnloom.plugins.flows.domains import Domains
from ovnloom.plugins.flows.rules import Rules
from ovnloom.plugins.flows.samples import DnsReply, PodPort, Point, Report, Sample
from ovnloom.sdk.kubernetes import Caches
from ovnloom.sdk.testing import cluster_with, pod
from tests.plugins.acl.words import namespace

WEB = PodPort(1, 2, b"mac of web")


def reply(name: str, *addresses: str, port: PodPort = WEB) -> DnsReply:
    response = dns.message.make_response(dns.message.make_query(name, "A"))
    response.answer.append(dns.rrset.from_text(f"{name}.", 1, "IN", "A", *addresses))
    return DnsReply(port, "10.16.0.2", response.to_wire())


def name_of(known: Domains, address: str, port: PodPort = WEB, now: float = 0.0) -> str:
    lookup = known.find(port, address, now)
    return lookup.domain if lookup else ""


def test_the_latest_name_counts_and_only_for_its_port() -> None:
    known = Domains()
    for name in ("old.example.com", "new.example.com"):
        known.learn(reply(name, "192.0.2.1"), 0, 0.0)
    assert name_of(known, "192.0.2.1", now=86_400) == "new.example.com"
    assert not name_of(known, "192.0.2.1", WEB._replace(mac=b"a later Pod"))


@pytest.mark.parametrize(
    "name", ["*.com", "a,b.example.com", r"\027[31m.example.com", r"a\032b.example.com", "a:1.example.com", "10.0.0.1"]
)
def test_a_name_that_would_mean_more_than_itself_is_ignored(name: str) -> None:
    known = Domains()
    known.learn(reply(name, "192.0.2.1"), 0, 0.0)
    assert not known


def test_a_pod_that_looks_up_much_displaces_only_its_own_names(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(domains, "MAX_OF_PORT", 80)
    monkeypatch.setattr(domains, "MAX_OF_NODE", 100)
    known = Domains()
    known.learn(reply("quiet.example.com", "192.0.2.1"), 0, 0.0)
    for busy, most in ((PodPort(1, 3, b""), 81), (PodPort(1, 4, b""), 100)):
        for number in range(200):
            known.learn(reply(f"n{number}.example.com", f"198.51.100.{number}", port=busy), busy.number, number)
        assert len(known) <= most
        assert name_of(known, "198.51.100.199", busy) == "n199.example.com"
    assert name_of(known, "192.0.2.1") == "quiet.example.com"


def test_large_answers_take_only_the_time_of_their_group() -> None:
    known = Domains()
    for number in range(100):
        known.learn(reply("big.example.com", *(f"10.0.{number}.{host}" for host in range(70))), 0, 0.0)
    known.learn(reply("other.example.com", "192.0.2.1"), 1, 0.0)
    known.learn(reply("later.example.com", "192.0.2.2"), 0, 1.0)
    assert [name_of(known, address) for address in ("10.0.99.1", "192.0.2.1", "192.0.2.2")] == [
        "",
        "other.example.com",
        "later.example.com",
    ]


def test_a_name_counts_only_for_the_namespace_that_received_it() -> None:
    world = cluster_with()
    world.apply(namespace("shop"), namespace("bank"), pod("web", "shop"), pod("gateway", "bank"))
    caches, rules = Caches(naming.KINDS), Rules("", "", None)
    rules.datapaths[1] = "ovn-default"
    for kind in naming.KINDS:
        held = msgspec.json.encode(world.caches[kind.resource].all())
        caches[kind].replace(msgspec.json.decode(held, type=list[kind.struct]), 0, reset=True)
    web, gateway = (world.get(naming.IPS, name).spec.v4_ip_address for name in ("web.shop", "gateway.bank"))

    def shown(asker: str, destination: str = "198.51.100.1", domain: str = "api.example.com") -> str:
        sample = Sample(Point.DEPARTURE, 1, web, destination, 6, 443, domain=domain, asker=asker)
        flow = naming.Naming(caches, rules).flow(sample, 1, "n1", 0.0)
        assert flow
        return flow.destination.domain

    assert shown(web) == "api.example.com"
    assert [shown(gateway), shown("192.0.2.77"), shown(web, gateway), shown(web, domain="\x1b[31m")] == ["", "", "", ""]


def test_agents_and_collectors_of_the_last_release_are_understood() -> None:
    old_fields: list[Any] = [(field.name, field.type) for field in msgspec.structs.fields(Sample)[:12]]
    old_sample: Any = msgspec.defstruct("OldSample", old_fields, array_like=True)
    old_report: Any = msgspec.defstruct("OldReport", [("samples", list[tuple[old_sample, int]]), ("lost", int)], array_like=True)
    plain = Sample(Point.DEPARTURE, 1, "10.16.0.2", "192.0.2.1", 6, 443)
    new = msgspec.structs.replace(plain, audited=True, audit_cookie=7, domain="example.com", asker="10.16.0.2")
    as_old = msgspec.msgpack.decode(msgspec.msgpack.encode(Report([(new, 1)])), type=old_report)
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(as_old), type=Report) == Report([(plain, 1)])
