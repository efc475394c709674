"""Which logical flows ovn-trace can do without."""

from __future__ import annotations

import pytest

from ovnloom.cli.trace.mentions import addresses_in
from ovnloom.cli.trace.southbound import required_address


@pytest.mark.parametrize(
    ("match", "required"),
    [
        ("eth.dst == 0A:00:00:00:00:01", "0a:00:00:00:00:01"),
        ('outport == "a || b" && reg0 == 10.0.0.5', "10.0.0.5"),
        ("((ip4 && icmp4) || (ip6 && icmp6)) && ip6.dst == FD00:0::5 && tcp", "fd00::5"),
        ("ip4.dst == 10.0.0.5 || tcp", None),
        ("tcp && (udp || ip4.dst == 10.0.0.5)", None),
        ("tcp && !(udp && ip4.dst == 10.0.0.5 && ip4)", None),
        ("ip4.dst != 10.0.0.5", None),
        ("ip4.dst == 10.0.0.0/24", None),
        ("ip4.dst == {10.0.0.5, 10.0.0.6}", None),
        ("tcp /* && ip4.dst == 10.0.0.5 && */", None),
        ("reg0 == 1", None),
    ],
)
def test_a_flow_requires_an_address_only_if_nothing_else_can_match(match: str, required: str | None) -> None:
    found = required_address(match)
    assert (str(found) if found else None) == required


def test_addresses_are_found_with_ports_and_prefixes() -> None:
    text = 'ct_lb(backends=10.0.0.1:80,[fd00::1]:80); reg0 = 10.0.1.0/24; "ip":"fd00::2" to fd00::3. eth.src = 0a:00:00:00:00:01'
    assert set(map(str, addresses_in(text))) == {"10.0.0.1", "fd00::1", "10.0.1.0", "fd00::2", "fd00::3"}
