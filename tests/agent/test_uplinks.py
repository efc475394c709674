"""A node whose only NIC is taken over by the bridge of a physical network, and given back. Router and API server are behind the NIC."""

from __future__ import annotations

import asyncio
import json
import re
import signal
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from ovnloom.core.desired.host_uplink import Uplink, UplinkReport
from ovnloom.plugins.underlay.uplink import bypass, dbus, networkd, takeover, uplinks, vlan
from ovnloom.plugins.underlay.uplink.note import TakeoverNotes
from ovnloom.sdk.internal import carrier
from ovnloom.sdk.internal.kernel.rtnetlink import Device
from ovnloom.sdk.switch import vswitchd
from ovnloom.sdk.switch.ovs import SwitchError
from tests.agent import uplink_agent
from tests.agent.node import Node, need_node, node, sh, wait
from tests.agent.uplink_agent import OFFICE, PATIENCE, until
from tests.agent.uplink_checks import (
    GIVING_BACK,
    OWN,
    TAKING,
    Walk,
    addresses,
    eventually,
    give_back_as_ovs_ovn,
    given_back,
    killed_agents,
    running,
    state,
    sysctls,
    taken,
    unreachable,
)
from tests.agent.wire import API, NODE, NODE6, PORT, ROUTER, Wire, ask_api, configure_nic, wire
from tests.thorough import FULL

pytestmark = pytest.mark.node

IN_OFFICE = UplinkReport("eth0", 1450)
STEPS = (*TAKING, *GIVING_BACK)


@pytest.fixture(autouse=True)
def no_host_services(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Those of the machine that runs the tests belong to another network namespace. tests/kernel has real ones."""
    monkeypatch.setattr(dbus, "BUS", tmp_path / "no-bus")
    monkeypatch.setattr(networkd, "FILES", tmp_path)


@pytest.fixture(scope="module")
def a_node() -> Iterator[Node]:
    need_node()
    with node() as made:
        sh("ip", "link", "delete", "eth1")
        yield made


@pytest.fixture(scope="module")
def only_nic(a_node: Node) -> Iterator[Wire]:
    with wire() as made:
        configure_nic()
        wait(lambda: not sh("ip", "address", "show", "dev", "eth0", "tentative"), "a link-local address that nobody else has")
        yield made


@pytest.fixture
def a_wire(a_node: Node, only_nic: Wire) -> Iterator[Wire]:
    """Whatever a test does, the next one finds the NIC as it was."""
    before = state("eth0")
    assert addresses("eth0") == OWN
    yield only_nic
    assert state("eth0") == before
    assert a_node.vsctl("list-br") == "br-int" and not list((a_node.home / "uplinks").glob("*"))


@pytest.fixture(scope="module")
def agents(a_node: Node, only_nic: Wire) -> Iterator[Callable[[str], int]]:
    with killed_agents(a_node) as run:
        yield run


async def test_connections_live_through_it(a_node: Node, a_wire: Wire) -> None:
    def routes(device: str) -> list[str]:
        return [line for line in state(device) if "fe80" not in line]

    async def talk() -> int:
        count = 0
        while not ended.is_set():
            writer.write(b"%08d" % count)
            assert await reader.readexactly(8) == b"%08d" % count
            count += 1
            await asyncio.sleep(0.002)
        return count

    before, ended = routes("eth0"), asyncio.Event()
    async with running(a_node) as made:
        reader, writer = await asyncio.open_connection(API, PORT)
        talking = asyncio.create_task(talk())
        await taken(made)
        assert routes("br-office") == before and not addresses("eth0")
        assert a_node.vsctl("list-ports", "br-office") == "eth0" and a_node.vsctl("get", "Port", "eth0", "trunks") == "[0, 10]"
        assert '"office:br-office"' in a_node.vsctl("get", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings")
        assert a_wire.reaches_node() and a_wire.reaches_node(NODE6)
        await given_back(made)
        ended.set()
        assert await asyncio.wait_for(talking, PATIENCE) > 10
    assert "office" not in a_node.vsctl("get", "Open_vSwitch", ".", "external_ids")


@pytest.mark.parametrize("exchange_names", [False, True])
async def test_the_node_is_reached_after_each_step(a_node: Node, a_wire: Wire, exchange_names: bool) -> None:
    with sysctls({"ipv4/conf/all/rp_filter": "1"}):
        async with running(a_node, walk := Walk(a_wire)) as made:
            await taken(made, replace(OFFICE, exchange_names=exchange_names))
            await given_back(made)
    assert not walk.gaps and [step for step in walk.steps if "rename" not in step] == [*TAKING, *GIVING_BACK]


async def test_the_carrier_of_the_nic_is_reported(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(carrier, "HOLD_DOWN", 0.2)
    async with running(a_node) as made:
        await taken(made)
        a_wire.unplug()
        try:
            await until(made, lambda: made.reports["office"] == replace(IN_OFFICE, no_carrier=True, lost_default_route=True))
        finally:
            a_wire.plug()
        await until(made, lambda: made.reports["office"] == IN_OFFICE)
        assert addresses("br-office") == OWN
        await given_back(made)


async def test_the_bridge_follows_the_mtu_of_the_nic(a_node: Node, a_wire: Wire) -> None:
    async with running(a_node) as made:
        await taken(made)
        for mtu in (1400, 1450):
            sh("ip", "link", "set", "eth0", "mtu", str(mtu))
            await until(made, lambda: made.reports["office"].mtu == mtu)  # noqa: B023  # it is asked here
            wait(lambda: f"mtu {mtu} " in sh("ip", "link", "show", "br-office"), "the MTU of the bridge")  # noqa: B023
        await given_back(made)


async def test_a_kernel_without_the_filters_of_the_bypass(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bypass, "_KIND", 99)  # the kernel refuses a qdisc without a kind
    async with running(a_node) as made:
        await taken(made, warning=takeover.NO_BYPASS.format(nic=OFFICE.nic))
        assert addresses("br-office") == OWN and not unreachable(a_wire)
        await given_back(made)


async def test_the_filters_and_flags_of_others_stay(a_node: Node, a_wire: Wire) -> None:
    sh("ip", "link", "set", "eth0", "allmulticast", "on")
    sh("tc", "qdisc", "add", "dev", "eth0", "clsact")
    sh(
        "tc",
        "filter",
        "add",
        "dev",
        "eth0",
        "egress",
        "prio",
        "7",
        "protocol",
        "ip",
        "u32",
        "match",
        "ip",
        "dst",
        "10.9.9.9",
        "flowid",
        ":1",
    )
    async with running(a_node) as made:
        await taken(made)
        await given_back(made)
    left = state("eth0"), sh("tc", "filter", "show", "dev", "eth0", "egress"), sh("tc", "filter", "show", "dev", "eth0", "ingress")
    sh("ip", "link", "set", "eth0", "allmulticast", "off")
    sh("tc", "qdisc", "delete", "dev", "eth0", "clsact")
    assert "ALLMULTI" in left[0] and "pref 7" in left[1] and not left[2]


async def test_a_rule_that_names_the_nic_applies_to_the_bridge(a_node: Node, a_wire: Wire) -> None:
    sh("ip", "rule", "add", "priority", "70", "oif", "eth0", "lookup", "77")
    before = sh("ip", "rule")
    async with running(a_node) as made:
        await taken(made)
        assert "table 77" in sh("ip", "route", "get", "10.8.0.1", "oif", "br-office")
        await given_back(made)
    assert sh("ip", "rule") == before
    sh("ip", "rule", "delete", "priority", "70")


async def test_a_route_that_nobody_refreshes_does_not_expire(a_node: Node, a_wire: Wire) -> None:
    """Network services process router advertisements themselves, until they are told to ignore the NIC."""
    sh("ip", "-6", "route", "add", "fd00:7::/64", "via", "fd00:1::1", "proto", "ra", "expires", "600")
    with sysctls({"ipv6/conf/eth0/accept_ra": "0"}):
        async with running(a_node) as made:
            await taken(made)
            shown = sh("ip", "-6", "route", "show", "fd00:7::/64")
            await given_back(made)
    sh("ip", "-6", "route", "delete", "fd00:7::/64")
    assert "br-office" in shown and "expires" not in shown


async def test_a_bus_that_cannot_be_used_is_a_warning(a_node: Node, a_wire: Wire) -> None:
    dbus.BUS.symlink_to(a_node.home / "db.sock")  # it answers, but not as a bus
    async with running(a_node) as made:
        made.want([OFFICE])
        await until(made, lambda: "office" in made.reports)
        report = made.reports["office"]
        await given_back(made)
    assert not report.error and "mark the NIC as unmanaged" in report.warning


async def test_slowness_is_no_failure(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    """During the check the agent does not run, then ovs-vswitchd does not, each for longer than the probes may take."""
    monkeypatch.setattr(takeover, "PROBE_TIMEOUT", 1.0)
    steps, switch = list[str](), a_node.processes["ovs-vswitchd"]

    async def starved() -> None:
        if steps[-1:] == ["check"]:
            steps.append("starved")
            switch.send_signal(signal.SIGSTOP)
            time.sleep(1.5)  # noqa: ASYNC251
            asyncio.get_running_loop().call_later(1.5, switch.send_signal, signal.SIGCONT)
        await ask_api()

    monkeypatch.setattr(uplink_agent, "ask_api", starved)
    async with running(a_node, steps.append) as made:
        await taken(made)
        assert "starved" in steps and "return" not in steps
        await given_back(made)


async def test_a_switch_that_holds_packets_gets_no_nic(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    a_node.vsctl("set", "Open_vSwitch", ".", "other_config:flow-restore-wait=true")
    steps: list[str] = []
    async with running(a_node, steps.append) as made:
        made.want([OFFICE])
        await eventually(lambda: steps or waits_for_switch(a_node), "waiting agent")
        held = not steps
        a_node.vsctl("remove", "Open_vSwitch", ".", "other_config", "flow-restore-wait")
        await until(made, lambda: made.reports == {"office": IN_OFFICE})
        await given_back(made)
    assert held


async def test_a_gateway_node_gets_its_nic_although_ovn_leaves_flow_restore_wait_set(a_node: Node, a_wire: Wire) -> None:
    a_node.vsctl("set", "Open_vSwitch", ".", "other_config:flow-restore-wait=true", "external_ids:ovn-managed-flow-restore-wait=true")
    try:
        async with running(a_node, lambda step: None) as made:
            await taken(made)
            await given_back(made)
    finally:
        a_node.vsctl("remove", "Open_vSwitch", ".", "other_config", "flow-restore-wait")
        a_node.vsctl("remove", "Open_vSwitch", ".", "external_ids", "ovn-managed-flow-restore-wait")


def waits_for_switch(a_node: Node) -> bool:
    """Whether the database holds back the answer to a transaction."""
    return "triggers:" in a_node.run("ovs-appctl", "-t", f"{a_node.home}/db.ctl", "memory/show")


@pytest.mark.on_demand
@pytest.mark.parametrize("step", STEPS if FULL else STEPS[1::2])
def test_an_agent_that_ends_at_a_step_leaves_a_node_that_is_reached(
    a_node: Node, a_wire: Wire, agents: Callable[[str], int], step: str
) -> None:
    assert agents(step) == signal.SIGKILL
    assert a_wire.reaches_node() and a_wire.reaches_node(NODE6), "without any agent"

    async def next_agent() -> None:
        async with running(a_node) as made:  # the API server has not told it anything yet
            home = "br-office" if step == "return" else "eth0"
            await eventually(lambda: addresses(home) == OWN, f"addresses on {home}")
            assert a_wire.reaches_node()
            await taken(made)
            await given_back(made)

    asyncio.run(next_agent())


@pytest.mark.parametrize("step", ["bridge", "move", "check", "rename back"] if FULL else ["move", "rename back"])
def test_an_agent_that_ends_while_names_are_exchanged_leaves_a_node_that_is_reached(
    a_node: Node, a_wire: Wire, agents: Callable[[str], int], step: str
) -> None:
    assert agents(uplink_agent.EXCHANGED + step) == signal.SIGKILL
    assert a_wire.reaches_node() and a_wire.reaches_node(NODE6), "without any agent"

    async def next_agent() -> None:
        async with running(a_node):
            await eventually(lambda: not list((a_node.home / "uplinks").glob("*.json")), "rollback")

    asyncio.run(next_agent())
    assert a_wire.reaches_node() and "br-office" not in sh("ip", "-br", "link")


async def test_a_node_that_is_not_reached_any_more_gets_its_nic_back(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    def unplug(step: str) -> None:
        if step == "check":
            a_wire.unplug()
        elif step == "forget":
            a_wire.plug()

    monkeypatch.setattr(takeover, "PROBE_TIMEOUT", 2.0)
    async with running(a_node, unplug) as made:
        made.want([OFFICE])
        await until(made, lambda: "office" in made.reports)
        assert "the gateway 10.1.0.1 and the gateway fd00:1::1 and the API server do not answer" in made.reports["office"].error
        assert addresses("eth0") == OWN
        await given_back(made)


async def test_a_gateway_that_nobody_answers_for_is_said_before_anything_is_touched(
    a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(takeover, "PROBE_TIMEOUT", 1.0)
    sh("ip", "route", "add", "default", "via", "10.1.0.99", "metric", "500")
    steps: list[str] = []
    async with running(a_node, steps.append) as made:
        made.want([OFFICE])
        await until(made, lambda: "office" in made.reports)
        assert "the gateway 10.1.0.99 does not answer even before eth0 is taken over" in made.reports["office"].error
        assert not steps
    sh("ip", "route", "delete", "default", "via", "10.1.0.99", "metric", "500")


async def test_each_next_hop_of_a_default_route_is_asked(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(takeover, "PROBE_TIMEOUT", 1.0)
    route = ("default", "metric", "500", "nexthop", "via", "10.1.0.1", "nexthop", "via", "10.1.0.98")
    sh("ip", "route", "add", *route)
    async with running(a_node) as made:
        made.want([OFFICE])
        await until(made, lambda: "office" in made.reports)
        error = made.reports["office"].error
        await given_back(made)
    sh("ip", "route", "delete", *route)
    assert "the gateway 10.1.0.98" in error


async def test_an_ending_switch_gives_the_nic_back_and_the_agent_leaves_it_there(a_node: Node, a_wire: Wire) -> None:
    async with running(a_node) as made:
        await taken(made)
        await asyncio.to_thread(give_back_as_ovs_ovn, a_node, "--ending")
        await until(made, lambda: "is ending" in made.reports["office"].error)
        a_node.stop("ovs-vswitchd")
        assert addresses("eth0") == OWN and not unreachable(a_wire)
        assert "office" not in a_node.vsctl("get", "Open_vSwitch", ".", "external_ids")
        await asyncio.to_thread(a_node.start_switch)
        await until(made, lambda: made.reports == {"office": IN_OFFICE})
        await given_back(made)
    give_back_as_ovs_ovn(a_node)


async def test_without_an_agent_the_note_stays_until_the_hosts_services_are_told(a_node: Node, a_wire: Wire) -> None:
    async with running(a_node) as made:
        await taken(made)
    notes = TakeoverNotes(a_node.home / "uplinks")
    notes.write(replace(notes.get("office"), networkd_runs=True))
    a_node.stop("ovs-vswitchd")
    assert "kube-ovn-cni has to finish" in give_back_as_ovs_ovn(a_node)
    assert addresses("eth0") == OWN and not unreachable(a_wire)
    assert [(note.networkd_runs, note.verified) for note in notes] == [(True, False)]
    a_node.start_switch()
    async with running(a_node) as made:
        made.want([OFFICE])
        await until(made, lambda: "office" in made.reports)
        assert "has not been told to manage eth0 again" in made.reports["office"].error
        notes.remove("office")  # as the message says
        await given_back(made)


async def test_an_address_that_the_nic_refuses_stays_in_the_note(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(uplinks, "RETRY_AFTER", 0.5)
    async with running(a_node) as made:
        await taken(made)
        with sysctls({"ipv6/conf/eth0/disable_ipv6": "1"}):
            made.want([])
            await until(made, lambda: f"eth0 cannot get all of {NODE}/24, {NODE6}/64" in made.reports["office"].error)
            assert a_wire.reaches_node()
        await until(made, lambda: not made.reports)
    wait(lambda: not sh("ip", "address", "show", "dev", "eth0", "tentative"), "a link-local address")


async def test_a_bridge_with_a_bond_of_the_switch_hinders_no_other_network(a_node: Node, a_wire: Wire) -> None:
    bonded = Uplink("bonded", "eth3", "br-bonded")
    sh("ip", "link", "add", "eth3", "type", "veth", "peer", "name", "eth4")
    bridge = ("add-br", "br-bonded", "--", "set", "Bridge", "br-bonded", "datapath_type=netdev", "external_ids:vendor=kube-ovn")
    await asyncio.to_thread(a_node.vsctl, *bridge, "--", "add-bond", "br-bonded", "bond0", "eth3", "eth4")
    try:
        async with running(a_node) as made:
            made.want([bonded, OFFICE])
            await until(made, lambda: len(made.reports) == 2)
            assert made.reports["office"] == IN_OFFICE and "br-bonded" in made.reports["bonded"].error
            await given_back(made)
        assert a_node.vsctl("list-ports", "br-bonded") == "bond0"
    finally:
        a_node.vsctl("del-br", "br-bonded")
        sh("ip", "link", "delete", "eth3")


async def test_a_renewed_lease_follows_and_comes_back(a_node: Node, a_wire: Wire) -> None:
    renewed = {*OWN, "10.1.0.3/24"}
    async with running(a_node) as made:
        await taken(made)
        sh("ip", "address", "replace", "10.1.0.3/24", "dev", "eth0", "valid_lft", "60", "preferred_lft", "60")
        await eventually(lambda: addresses("br-office") == renewed and not addresses("eth0"), "the new address on the bridge")
        [shown] = [link["addr_info"] for link in json.loads(sh("ip", "-j", "address", "show", "br-office", "to", "10.1.0.3"))]
        assert max(address.get("valid_life_time", 0) for address in shown) > 10**8, "a client that is told to rest does not renew it"
        await given_back(made)
        assert addresses("eth0") == renewed
    sh("ip", "address", "delete", "10.1.0.3/24", "dev", "eth0")


def lease(address: str, *flags: str) -> None:
    """Adds *address* to the NIC as dhclient does, or with ``noprefixroute`` as dhcpcd and NetworkManager do."""
    sh("ip", "address", "replace", address, "dev", "eth0", "valid_lft", "600", "preferred_lft", "600", *flags)


async def test_a_lease_with_another_address_replaces_the_old_one(a_node: Node, a_wire: Wire) -> None:
    """The server may give the old address to another host. Other addresses of the block, and all routes, stay."""
    lease(f"{NODE}/24")
    sh("ip", "address", "add", "10.1.0.50/24", "dev", "eth0")
    sh("ip", "route", "add", "10.7.0.0/16", "via", ROUTER, "src", NODE, "table", "77")
    before = state("eth0")
    async with running(a_node) as made:
        await taken(made)
        for address in ("10.1.0.3", NODE):
            lease(f"{address}/24")
            expected = {f"{address}/24", "10.1.0.50/24", f"{NODE6}/64"}
            await eventually(lambda: addresses("br-office") == expected and not addresses("eth0"), "new lease alone")  # noqa: B023
            assert f"10.7.0.0/16 via {ROUTER} table 77 src {address}" in state("br-office")
            assert f"src {address}" in sh("ip", "route", "get", API) and a_wire.reaches_node(address)
        await given_back(made)
    assert state("eth0") == before
    sh("ip", "route", "delete", "10.7.0.0/16", "table", "77")
    sh("ip", "address", "delete", "10.1.0.50/24", "dev", "eth0")
    configure_nic()


async def test_a_lease_that_its_client_puts_back_stays_without_its_routes(a_node: Node, a_wire: Wire) -> None:
    """dhcpcd would ask for it again and again."""
    async with running(a_node) as made:
        await taken(made)
        lease("10.3.0.2/24", "noprefixroute")
        await eventually(lambda: "10.3.0.2/24" in addresses("br-office") and not addresses("eth0"), "lease on the bridge")
        lease("10.3.0.2/24", "noprefixroute")
        sh("ip", "route", "add", "10.3.0.0/24", "dev", "eth0")
        await eventually(lambda: not sh("ip", "route", "show", "dev", "eth0"), "NIC without routes")
        assert addresses("eth0") == {"10.3.0.2/24"} and "dev br-office" in sh("ip", "route", "get", "10.3.0.1")
        await given_back(made)
    sh("ip", "route", "delete", "10.3.0.0/24")
    sh("ip", "address", "delete", "10.3.0.2/24", "dev", "eth0")


async def test_a_lease_that_its_client_takes_off_the_bridge_is_not_put_back(a_node: Node, a_wire: Wire) -> None:
    """With exchanged names the client works on the bridge."""
    spare = Uplink("spare", "eth2", "br-spare", frozenset({10}), exchange_names=True)
    sh("ip", "link", "add", "eth2", "up", "type", "veth", "peer", "name", "far")
    sh("ip", "address", "add", "10.4.0.2/24", "dev", "eth2", "valid_lft", "600", "preferred_lft", "600")
    async with running(a_node) as made:
        made.want([spare])
        await until(made, lambda: "spare" in made.reports)
        sh("ip", "address", "delete", "10.4.0.2/24", "dev", "eth2")
        made.want([replace(spare, trunks=frozenset({11}))])  # shows when the agent has looked
        await eventually(lambda: a_node.vsctl("get", "Port", "br-spare", "trunks") == "[11]", "next pass")
        left = addresses("eth2")
        await given_back(made)
    sh("ip", "link", "delete", "eth2")
    assert not left


async def test_a_switch_that_ends_leaves_the_nic_to_the_node(a_node: Node, a_wire: Wire) -> None:
    async with running(a_node) as made:
        await taken(made)
        a_node.stop("ovs-vswitchd")
        await eventually(lambda: addresses("eth0") == OWN, "addresses on the NIC")
        assert a_wire.reaches_node() and a_wire.reaches_node(NODE6)
        await asyncio.to_thread(a_node.start_switch)
        await eventually(lambda: addresses("br-office") == OWN, "addresses on the bridge again")
        await eventually(lambda: made.reports == {"office": IN_OFFICE}, "the report")
        await given_back(made)


async def test_without_the_switchs_database_the_nic_serves_the_node(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vswitchd, "MAX_AWAY", 0.5)
    steps: list[str] = []
    switch = a_node.processes["ovs-vswitchd"]

    async with running(a_node, steps.append) as made:
        await taken(made)
        a_node.stop("ovsdb-server")
        await eventually(lambda: addresses("eth0") == OWN, "addresses on the NIC")
        assert a_wire.reaches_node()
        steps.clear()
        switch.send_signal(signal.SIGSTOP)  # the agent reconnects first
        try:
            await asyncio.to_thread(a_node.start_database)
            await eventually(
                lambda: "bridge" in steps or (a_node.vsctl("list-br") == "br-int" and waits_for_switch(a_node)), "next takeover"
            )
            assert "bridge" not in steps, "ovs-vswitchd would take the new bridge for the old one"
        finally:
            switch.send_signal(signal.SIGCONT)
        await eventually(lambda: addresses("br-office") == OWN, "addresses on the bridge again")
        assert steps.count("bridge") == 1
        await given_back(made)


async def test_a_failure_of_the_switch_is_soon_tried_again(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail_once(step: str) -> None:
        steps.append(step)
        if steps == ["note", "bridge"]:
            raise SwitchError("the local switch refused")

    monkeypatch.setattr(uplinks, "RETRY_AFTER", 10 * PATIENCE)
    steps: list[str] = []
    async with running(a_node, fail_once) as made:
        made.want([OFFICE])
        await until(made, lambda: made.reports == {"office": IN_OFFICE})
        assert steps.count("bridge") == 2
        await given_back(made)


@pytest.mark.parametrize("damage", ["del-br br-office", "del-port br-office eth0"])
async def test_what_somebody_takes_from_the_switch_is_made_again(a_node: Node, a_wire: Wire, damage: str) -> None:
    async with running(a_node) as made:
        await taken(made)
        await asyncio.to_thread(a_node.vsctl, *damage.split())
        await eventually(lambda: addresses("br-office") == OWN and "Port eth0" in a_node.vsctl("show"), "the bridge again")
        assert a_wire.reaches_node()
        await given_back(made)


async def test_both_exchange_their_names(a_node: Node, a_wire: Wire) -> None:
    before = sh("ip", "route")
    async with running(a_node) as made:
        await taken(made, Uplink("office", "eth0", "br-office", exchange_names=True))
        assert sh("ip", "route") == before, "whoever names the NIC goes on to find the addresses"
        assert a_node.vsctl("list-ports", "eth0") == "br-office"
        assert '"office:eth0"' in a_node.vsctl("get", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings")
        assert a_wire.reaches_node()
        await given_back(made)


async def test_vlans_of_the_nic_go_along(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    """A macvlan stands for the VLAN, which not every kernel has."""

    def of_nic(devices: Iterable[Device], nic: Device) -> list[Device]:
        return [replace(one, vlan_id=10) for one in devices if one.kind == "macvlan" and one.parent == nic.index]

    monkeypatch.setattr(vlan, "of_nic", of_nic)
    sh("ip", "link", "add", "link", "eth0", "name", "eth0.10", "mtu", "1400", "type", "macvlan", "mode", "private")
    sh("ip", "link", "set", "eth0.10", "up")
    sh("ip", "address", "add", "10.2.0.2/24", "dev", "eth0.10")
    sh("ip", "route", "add", "10.9.0.0/16", "via", "10.2.0.1")
    before = sh("ip", "-d", "link", "show", "eth0.10"), sh("ip", "-4", "route")
    async with running(a_node) as made:
        made.want([OFFICE])
        await until(made, lambda: "office" in made.reports)
        assert "eth0 has VLANs, and the switch works in userspace: eth0.10" in made.reports["office"].error
        made.want([replace(OFFICE, vlan_devices=frozenset({"eth0.10", "eth0.11"}))])
        await until(made, lambda: made.reports["office"] == replace(IN_OFFICE, vlan_devices=frozenset({"eth0.10"})))
        [port] = set(a_node.vsctl("list-ports", "br-office").split()) - {"eth0"}
        assert a_node.vsctl("get", "Port", port, "tag") == "10" and addresses(port) == {"10.2.0.2/24"} and not addresses("eth0.10")
        assert f"10.9.0.0/16 via 10.2.0.1 dev {port}" in sh("ip", "route")
        await given_back(made)
    assert (sh("ip", "-d", "link", "show", "eth0.10"), sh("ip", "-4", "route")) == before
    sh("ip", "link", "delete", "eth0.10")


async def test_a_vlan_device_that_cannot_be_made(a_node: Node, a_wire: Wire) -> None:
    async with running(a_node) as made:
        made.want(
            [Uplink("far", "eth7.10", "br-far", create_vlan_device=True), Uplink("odd", "eth0.5000", "br-odd", create_vlan_device=True)]
        )
        await until(made, lambda: len(made.reports) == 2)
        assert made.reports["far"].error == "the node has no NIC eth7, of which eth7.10 would be a VLAN"
        assert "eth0.5000 is not the name of a VLAN interface" in made.reports["odd"].error
        await given_back(made)


async def test_an_agent_that_starts_again_changes_nothing(a_node: Node, a_wire: Wire) -> None:
    async with running(a_node) as made:
        await taken(made)
    steps: list[str] = []
    async with running(a_node, steps.append) as made:
        await taken(made)
        assert not steps
        for note in (a_node.home / "uplinks").iterdir():
            note.unlink()
    async with running(a_node, steps.append) as made:
        await taken(made)
        assert not steps, "also without its notes"
        await given_back(made)


async def test_a_nic_is_in_one_network(a_node: Node, a_wire: Wire) -> None:
    shop, absent = Uplink("shop", "eth0", "br-shop"), Uplink("far", "eth7", "br-far")
    async with running(a_node) as made:
        made.want([OFFICE, shop, absent, Uplink("inner", "br-int", "br-inner")])
        await until(made, lambda: len(made.reports) == 4)
        assert made.reports["office"] == IN_OFFICE
        assert made.reports["shop"].error == "eth0 leads to the network office already: a NIC can be in one network, with several VLANs"
        assert made.reports["far"].error == "the node has no NIC eth7; NICs that are not in an Open vSwitch bridge: none"
        assert "br-int is ovnloom's own port of the Open vSwitch bridge br-int" in made.reports["inner"].error
        made.want([shop])
        await until(made, lambda: made.reports.get("shop") == IN_OFFICE)
        assert addresses("br-shop") == OWN and a_wire.reaches_node()
        await given_back(made)


async def test_a_nic_that_another_bridge_has_is_left_there(a_node: Node, a_wire: Wire) -> None:
    sh("ip", "link", "add", "eth5", "type", "veth", "peer", "name", "eth6")
    sh("ip", "link", "add", "docker0", "type", "bridge")
    sh("ip", "link", "set", "eth5", "master", "docker0")
    bridge = ("add-br", "br-other", "--", "set", "Bridge", "br-other", "datapath_type=netdev")
    await asyncio.to_thread(a_node.vsctl, *bridge, "--", "add-port", "br-other", "eth6")
    steps: list[str] = []
    try:
        async with running(a_node, steps.append) as made:
            made.want([Uplink("one", "eth5", "br-one"), Uplink("two", "eth6", "br-two")])
            await until(made, lambda: len(made.reports) == 2)
            assert made.reports["one"].error == "eth5 is a member of docker0: name docker0 instead, or take the NIC out of it"
            assert made.reports["two"].error == "eth6 is a port of the Open vSwitch bridge br-other: name a NIC that no bridge has"
            assert not steps
    finally:
        a_node.vsctl("del-br", "br-other")
        sh("ip", "link", "delete", "docker0")
        sh("ip", "link", "delete", "eth5")


async def test_a_nic_that_nobody_has_configured(a_node: Node, a_wire: Wire) -> None:
    """It is down, as the kernel makes it. In its network it is up, and then as it was."""
    spare = replace(OFFICE, network="spare", nic="eth2", bridge="br-spare")
    sh("ip", "link", "add", "eth2", "type", "veth", "peer", "name", "far")
    sh("ip", "link", "set", "far", "up")
    before = sh("ip", "-br", "address", "show", "eth2")
    state_at: dict[str, str] = {}
    async with running(a_node, lambda step: state_at.update({step: sh("ip", "-br", "link", "show")})) as made:
        made.want([spare])
        await until(made, lambda: "spare" in made.reports)
        assert made.reports == {"spare": UplinkReport("eth2", 1500)}
        assert "LOWER_UP" in sh("ip", "-br", "link", "show", "eth2")
        async with asyncio.timeout(60):
            while "fe80" not in sh("ip", "address", "show", "br-spare"):  # noqa: ASYNC110  # the kernel's own, which does not go to the NIC
                await asyncio.sleep(0.05)
        await given_back(made)
    assert sh("ip", "-br", "address", "show", "eth2") == before
    assert re.search(r"eth2@far +UP", state_at["move back"]), "while the switch lets go of the NIC, it may set it up again"
    sh("ip", "link", "delete", "eth2")
