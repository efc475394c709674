"""Routing tables of their own, and the rules that send some blocks there: made, found again, repaired and removed."""

from __future__ import annotations

import pytest

from ovnloom.agent.node import kernel
from ovnloom.core.desired.host import HostState, Route, Rule
from ovnloom.sdk.internal.kernel import netns
from tests.agent.node import need_node, sh

pytestmark = pytest.mark.node

WANTED: list[HostState] = [
    Rule(1000, "10.20.0.0/24", 100),
    Rule(1000, "fd20::/64", 100),
    Route("0.0.0.0/0", "", "192.0.2.1", table=100),
    Route("::/0", "", "2001:db8::1", table=100),
    Route("10.99.0.0/16", "lan", "192.0.2.2"),
]


async def test_what_is_wanted_is_made_and_nothing_is_left() -> None:
    need_node()

    def converge(wanted: list[HostState]) -> tuple[int, list[str]]:
        outcome = kernel.reconcile(wanted, 1500)
        return len(outcome.written), list(outcome.refused)

    def shown() -> str:
        return "".join(sh("ip", family, *what) for family in ("-4", "-6") for what in (("rule",), ("route", "show", "table", "all")))

    def work() -> None:
        sh("ip", "link", "add", "lan", "type", "veth", "peer", "nal")
        for address in ("192.0.2.9/24", "2001:db8::9/64"):
            sh("ip", "address", "add", address, "dev", "lan", *(["nodad"] if ":" in address else []))
        for link in ("lan", "nal"):
            sh("ip", "link", "set", link, "up")
        sh("ip", "rule", "add", "from", "10.30.0.0/24", "lookup", "100", "priority", "1000")  # somebody else's
        assert converge(WANTED) == (5, [])
        assert "from 10.20.0.0/24 lookup 100" in (seen := shown()) and "default via 2001:db8::1 dev lan table 100" in seen
        assert converge(WANTED) == (0, [])
        sh("ip", "rule", "del", "from", "10.20.0.0/24")
        sh("ip", "route", "flush", "table", "100")
        assert converge(WANTED) == (2, [])
        far = Route("0.0.0.0/0", "", "198.51.100.1", table=101)
        assert converge([*WANTED, far]) == (0, [far.key])
        assert converge([]) == (5, [])
        assert "proto 111" not in (left := shown()) and "10.20.0.0" not in left and "from 10.30.0.0/24 lookup 100" in left

    await netns.in_new(work)


async def test_a_way_with_an_mtu_of_its_own() -> None:
    need_node()

    def converge(mtu: int) -> int:
        """What is written, so that there are routes with this *mtu* over a link whose MTU is 1500."""
        wanted: list[HostState] = [
            Route("10.99.0.0/16", "lan", "192.0.2.2", "192.0.2.9", mtu=mtu),
            Route("fd99::/64", "lan", "2001:db8::2", "2001:db8::9", mtu=mtu),
        ]
        return len(kernel.reconcile(wanted, 1500).written)

    def shown() -> list[bool]:
        return ["mtu 1300" in sh("ip", "route", "show", "10.99.0.0/16"), "mtu 1300" in sh("ip", "-6", "route", "show", "fd99::/64")]

    def work() -> None:
        sh("ip", "link", "add", "lan", "type", "veth", "peer", "nal")
        for address in ("192.0.2.9/24", "2001:db8::9/64"):
            sh("ip", "address", "add", address, "dev", "lan", *(["nodad"] if ":" in address else []))
        for link in ("lan", "nal"):
            sh("ip", "link", "set", link, "up")
        for mtu, there in ((1300, True), (0, False), (1300, True), (9000, False)):  # the link takes no 9000
            assert (converge(mtu), shown(), converge(mtu)) == (2, [there, there], 0)

    await netns.in_new(work)
