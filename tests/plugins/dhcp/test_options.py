"""Options as authors write them, against recorded answers of Kube-OVN (``tests/vectors/dhcp.jsonl.gz``)."""

from __future__ import annotations

import gzip
import json
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from ovnloom.plugins.dhcp.model import DHCPV4_OPTIONS, DHCPV6_OPTIONS, RA_DEFAULTS, RA_OPTIONS, Reader, parse_options, ra_options

VECTORS = Path(__file__).parents[2] / "vectors/dhcp.jsonl.gz"


def plain(value: str) -> str:
    """Kube-OVN writes lists as OVN cannot read them, and texts without the quotes that OVN wants."""
    return value.strip('"{}').replace(";", ",").lower()


def test_options_are_read_as_kube_ovn_reads_them() -> None:
    compared: Counter[str] = Counter()
    tables = {"dhcp_parse": DHCPV4_OPTIONS, "dhcp4_options": DHCPV4_OPTIONS, "dhcp6_options": DHCPV6_OPTIONS, "ra_config": RA_OPTIONS}
    for line in gzip.open(VECTORS, "rt"):  # noqa: SIM115
        vector: dict[str, Any] = json.loads(line)
        known, recorded = tables[vector["fn"]], vector["out"]
        if known is RA_OPTIONS and not vector["in"]["options"]:
            assert ra_options("") == recorded
            continue
        found, faults = parse_options(vector["in"]["options"], known)
        for name, value in found.items():
            if vector["in"]["options"].count(f"{name}=") == 1:  # of several the last good one counts, there the last one
                assert plain(value) == plain(recorded[name]), vector
                compared[vector["fn"]] += 1
        if not faults and vector["fn"] in ("dhcp_parse", "ra_config"):
            assert found.keys() == recorded.keys(), vector
    assert all(compared[name] > 10 for name in tables), compared


@pytest.mark.parametrize(
    ("known", "text", "wanted"),
    [
        (DHCPV4_OPTIONS, "dns_server=8.8.8.8;1.1.1.1", {"dns_server": "{8.8.8.8,1.1.1.1}"}),
        (DHCPV4_OPTIONS, "dns_server={8.8.8.8,1.1.1.1}, mtu=1400", {"dns_server": "{8.8.8.8,1.1.1.1}", "mtu": "1400"}),
        (DHCPV4_OPTIONS, 'domain_name="a b", hostname=vm', {"domain_name": '"a b"', "hostname": '"vm"'}),
        (
            DHCPV4_OPTIONS,
            "classless_static_route={192.168.0.0/16,10.0.0.1,0.0.0.0/0,10.0.0.2}",
            {"classless_static_route": "{192.168.0.0/16,10.0.0.1,0.0.0.0/0,10.0.0.2}"},
        ),
        (DHCPV4_OPTIONS, "domain_search_list=a.example;b.example", {"domain_search_list": '"a.example,b.example"'}),
        (DHCPV4_OPTIONS, "tftp_server=10.0.0.5,bootfile_name=/x/y.0", {"tftp_server": "10.0.0.5", "bootfile_name": '"/x/y.0"'}),
        (DHCPV6_OPTIONS, "domain_search=example.com", {"domain_search": '"example.com"'}),
        (DHCPV6_OPTIONS, "dns_server=FD00::1,dhcpv6_stateless=true", {"dns_server": "fd00::1", "dhcpv6_stateless": "true"}),
        (RA_OPTIONS, "dnssl=a.example;b.example,rdnss=fd00::1", {"dnssl": "a.example,b.example", "rdnss": "fd00::1"}),
        (RA_OPTIONS, "route_info=HIGH-fd00:1::/48;LOW-fd00:2::/48", {"route_info": "HIGH-fd00:1::/48,LOW-fd00:2::/48"}),
    ],
)
def test_values_become_what_ovn_reads(known: dict[str, Reader], text: str, wanted: dict[str, str]) -> None:
    assert parse_options(text, known) == (wanted, [])


@pytest.mark.parametrize("known", [DHCPV4_OPTIONS, DHCPV6_OPTIONS, RA_OPTIONS])
@pytest.mark.parametrize(
    "value", ["1); output; next(", '"', '";', "a\nb", "x\\", "}", "{", "{};", "=", "é", "$set", "x" * 300, "9" * 300, "1.2.3.4/24);drop;"]
)
def test_nothing_but_a_value_gets_into_an_action(known: dict[str, Reader], value: str) -> None:
    """OVN copies it between ``(`` and ``)`` of an action."""
    for name in known:
        found, _ = parse_options(f"{name}={value}", known)
        for written in found.values():
            inside = written[1:-1] if written[0] == written[-1] == '"' else written
            assert '"' not in inside and "\\" not in inside and inside.isascii() and inside.isprintable()
            if written == inside:
                assert not set(written) & set("();= $"), (name, written)


def size(name: str, value: str) -> int:
    """The bytes of an option in a DHCPv4 packet, as OVN encodes it (lib/actions.c, encode_put_dhcpv4_option)."""
    parts = value.strip('{}"').split(",")
    if name.endswith("static_route"):
        return sum(1 + -(-int(block.partition("/")[2]) // 8) + 4 for block in parts[::2])
    if name == "domain_search_list":
        return sum(len(label) + 1 for domain in parts for label in domain.split(".")) + len(parts)
    return 4 * len(parts)


LISTS = {
    "classless_static_route": [f"203.0.113.{n}/32;10.20.0.1" for n in range(1, 70)],
    "ms_classless_static_route": [f"10.{n}.0.0/16;10.20.0.1" for n in range(1, 70)],
    "domain_search_list": [f"a{n}.example" for n in range(1, 70)],
    "dns_server": [f"10.1.2.{n}" for n in range(1, 70)],
    "policy_filter": [f"10.{n}.0.0;255.255.0.0" for n in range(1, 70)],
}


@pytest.mark.parametrize("name", LISTS)
def test_an_option_fits_into_a_packet(name: str) -> None:
    """Its length is one byte. If it needs more, clients cannot read what follows."""
    accepted = []
    for count in range(1, 70):
        found, errors = parse_options(f"{name}={';'.join(LISTS[name][:count])}", DHCPV4_OPTIONS)
        assert bool(found) != bool(errors)
        accepted += [size(name, value) for value in found.values()]
    assert 200 < max(accepted) <= 255 and len(accepted) < 69


@pytest.mark.parametrize(
    ("known", "text", "words"),
    [
        (DHCPV6_OPTIONS, "domain_search=example.com;example.org", "write one domain of at most 63 characters"),
        (DHCPV6_OPTIONS, f"domain_search={'a' * 40}.{'b' * 40}", "write one domain of at most 63 characters"),
        (DHCPV4_OPTIONS, "netmask=255.255.0.0", "write no netmask: clients get the netmask of the Subnet's block"),
        (DHCPV4_OPTIONS, "swap_server=10.0.0.1;10.0.0.2", "write an IPv4 address like 10.0.0.5"),
        (DHCPV4_OPTIONS, "policy_filter=10.0.0.0", "write an address and its mask in turn"),
        (DHCPV4_OPTIONS, f"classless_static_route={';'.join(LISTS['classless_static_route'])}", "these need 621 bytes, and there are 255"),
        (RA_OPTIONS, f"dnssl={';'.join(LISTS['domain_search_list'])}", "and there are 247"),
    ],
)
def test_what_clients_could_not_read_is_refused(known: dict[str, Reader], text: str, words: str) -> None:
    found, [message] = parse_options(text, known)
    assert not found and words in message


def test_a_long_text_is_told_shortly() -> None:
    found, [fault] = parse_options("x=1," * 2500, DHCPV4_OPTIONS)
    assert not found and fault == "has 10000 characters; give at most 4000"
    assert all(len(fault) < 600 for fault in parse_options("y" * 3000 + "=1", DHCPV4_OPTIONS)[1])


def test_advertisements_always_have_a_mode() -> None:
    assert ra_options("") == RA_DEFAULTS
    assert ra_options("address_mode=slaac") == {"address_mode": "slaac"}
    assert ra_options("mtu=1400") == {"address_mode": "dhcpv6_stateful", "mtu": "1400"}
