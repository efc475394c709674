"""The node's only NIC is taken over and given back on the kernel's datapath, where a port's own IP stack hears nothing."""

from __future__ import annotations

import asyncio
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from ovnloom.core.desired.host_uplink import Uplink
from ovnloom.plugins.underlay.uplink import dbus, networkd, uplinks, vlan
from ovnloom.sdk.switch import vswitchd
from tests.agent.node import Node, node, sh, wait
from tests.agent.uplink_agent import OFFICE, until
from tests.agent.uplink_checks import (
    GIVING_BACK,
    OWN,
    PAIRS,
    TAKING,
    Walk,
    addresses,
    eventually,
    give_back_as_ovs_ovn,
    given_back,
    ip,
    killed_agents,
    running,
    state,
    sysctls,
    taken,
    unreachable,
)
from tests.agent.wire import API, NODE, PORT, Wire, configure_nic, wire

pytestmark = pytest.mark.kernel
on_demand = pytest.mark.on_demand

IN_VLAN = (("10.2.0.2", "10.2.0.1"), ("fd00:2::2", "fd00:2::1"))
BESIDE = (("10.3.0.2", "10.3.0.1"),)
WITH_VLAN = replace(OFFICE, vlan_devices=frozenset({"eth0.10"}))


@pytest.fixture(autouse=True)
def no_host_services(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(dbus, "BUS", tmp_path / "no-bus")
    monkeypatch.setattr(networkd, "FILES", tmp_path)


@pytest.fixture(scope="module")
def a_node() -> Iterator[Node]:
    with node("system") as made:
        yield made


@pytest.fixture(scope="module")
def only_nic(a_node: Node) -> Iterator[Wire]:
    with wire() as made:
        configure_nic()
        wait(lambda: not sh("ip", "address", "show", "dev", "eth0", "tentative"), "a link-local address")
        yield made


@pytest.fixture
def a_wire(a_node: Node, only_nic: Wire) -> Iterator[Wire]:
    before = state("eth0")
    yield only_nic
    assert state("eth0") == before
    assert "office" not in sh("ip", "-br", "link") and not list((a_node.home / "uplinks").glob("*.json"))


@pytest.fixture
def vlans(a_wire: Wire) -> Iterator[None]:
    """``eth0.10`` and ``eth0.20`` on both ends of the wire."""
    for host, namespace in ((1, a_wire.name), (2, "")):
        ip(
            f"""link add link eth0 name eth0.10 up type vlan id 10 loose_binding on egress-qos-map 1:3
            link add link eth0 name eth0.20 up type vlan id 20
            address add 10.2.0.{host}/24 dev eth0.10
            address add fd00:2::{host}/64 dev eth0.10 nodad
            address add 10.3.0.{host}/24 dev eth0.20
            route add 10.9.0.0/16 via 10.2.0.9""",
            namespace,
        )
    yield
    for namespace in (a_wire.name, ""):
        ip("link delete eth0.10\nlink delete eth0.20", namespace)


def vlan_state() -> tuple[str, str]:
    return sh("ip", "-d", "link", "show", "eth0.10"), sh("ip", "-4", "route")


@pytest.mark.parametrize(
    ("of_all", "of_nic", "exchange_names"),
    [(1, 0, False), (0, 2, True), *(pytest.param(*case, False, marks=on_demand) for case in ((0, 0), (0, 1), (0, 2)))],
)
async def test_the_node_is_reached_after_each_step(a_node: Node, a_wire: Wire, of_all: int, of_nic: int, exchange_names: bool) -> None:
    with sysctls({"ipv4/conf/all/rp_filter": str(of_all), "ipv4/conf/eth0/rp_filter": str(of_nic)}):
        async with running(a_node, walk := Walk(a_wire)) as made:
            await taken(made, replace(OFFICE, exchange_names=exchange_names))
            bridge, port = ("eth0", "br-office") if exchange_names else ("br-office", "eth0")
            held, of_port = addresses(bridge), state(port)
            await given_back(made)
    assert not walk.gaps and [step for step in walk.steps if "rename" not in step] == [*TAKING, *GIVING_BACK]
    assert held == OWN and "master" in of_port and "clsact" not in of_port


@on_demand
async def test_a_slow_agent_loses_no_more_pings_and_no_connection(a_node: Node, a_wire: Wire) -> None:
    """A deaf step would cost 100 pings."""
    reader, writer = await asyncio.open_connection(API, PORT)
    words = ["ip", "netns", "exec", a_wire.name, "ping", "-q", "-i", "0.01", "-w", "300", NODE]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as ping:  # noqa: ASYNC220
        try:
            async with running(a_node, lambda step: time.sleep(1)) as made:
                for change in (taken, given_back):
                    await change(made)
                    writer.write(b"?")
                    assert await reader.readexactly(1) == b"?"
        finally:
            ping.send_signal(signal.SIGINT)
        sent, received = map(int, re.findall(r"(\d+) (?:packets transmitted|received)", ping.communicate()[0]))
    print(f"{sent - received} of {sent} pings lost")
    assert sent > 500 and sent - received < 30


@pytest.fixture(scope="module")
def agents(a_node: Node, only_nic: Wire) -> Iterator[Callable[[str], int]]:
    with killed_agents(a_node) as run:
        yield run


@on_demand
@pytest.mark.parametrize("step", [*TAKING, *GIVING_BACK])
async def test_the_next_agent_goes_on_after_a_crash(a_node: Node, a_wire: Wire, agents: Callable[[str], int], step: str) -> None:
    assert agents(step) == signal.SIGKILL
    assert not unreachable(a_wire), "without any agent"
    async with running(a_node, walk := Walk(a_wire)) as made:
        made.want([])
        await eventually(lambda: not list((a_node.home / "uplinks").glob("*.json")), "rollback")
    assert not walk.gaps


async def test_a_vlan_interface_goes_along_and_comes_back(a_node: Node, a_wire: Wire, vlans: None) -> None:
    before = vlan_state()
    async with running(a_node, walk := Walk(a_wire, (*PAIRS, *IN_VLAN, *BESIDE))) as made:
        await taken(made, WITH_VLAN)
        gone, port = "eth0.10" not in sh("ip", "link"), vlan.port_name("br-office", 10)
        assert gone and addresses(port) == {"10.2.0.2/24", "fd00:2::2/64"}
        made.want([])
        await until(made, lambda: not made.reports or bool(made.reports["office"].error))
        assert not made.reports
    assert not walk.gaps and vlan_state() == before


@on_demand
async def test_the_note_stays_while_a_vlan_interface_cannot_be_recreated(
    a_node: Node, a_wire: Wire, vlans: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(uplinks, "RETRY_AFTER", 1.0)
    before = sh("ip", "-4", "route")
    async with running(a_node) as made:
        await taken(made, WITH_VLAN)
        ip("link add link eth0 name in-the-way type vlan id 10")
        made.want([])
        await until(made, lambda: "the VLAN interface eth0.10 cannot be recreated" in made.reports["office"].error)
        assert not unreachable(a_wire)
        ip("link delete in-the-way")
        await until(made, lambda: not made.reports)
    assert sh("ip", "-4", "route") == before and not unreachable(a_wire, IN_VLAN)


@on_demand
async def test_without_agent_and_switch_everything_is_given_back(a_node: Node, a_wire: Wire, vlans: None) -> None:
    before = vlan_state()
    async with running(a_node) as made:
        await taken(made, WITH_VLAN)
    a_node.close()
    give_back_as_ovs_ovn(a_node, "--ending")
    left, failed = sh("ip", "-br", "link"), unreachable(a_wire, (*PAIRS, *IN_VLAN))
    a_node.start_database()
    a_node.vsctl("--no-wait", "del-br", "br-office")  # as start-ovs.sh does with a bridge that has no note
    a_node.start_switch()
    assert not failed and vlan_state() == before and vlan.port_name("br-office", 10) not in left


@pytest.mark.parametrize("fault", ["dead", pytest.param("hung", marks=on_demand)])
async def test_the_nic_serves_the_node_while_ovs_vswitchd_does_not_work(
    a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    monkeypatch.setattr(vswitchd, "MAX_AWAY", 0.5)
    monkeypatch.setattr(vswitchd, "MAX_SILENT", 5.0)
    switch = a_node.processes["ovs-vswitchd"]
    async with running(a_node) as made:
        await taken(made)
        if fault == "dead":
            a_node.stop("ovs-vswitchd")
        else:
            switch.send_signal(signal.SIGSTOP)
        await eventually(lambda: not list((a_node.home / "uplinks").glob("*.json")), "give-back")
        assert addresses("eth0") == OWN and not unreachable(a_wire) and made.reports["office"].error
        if fault == "dead":
            await asyncio.to_thread(a_node.start_switch)
        else:
            switch.send_signal(signal.SIGCONT)
        await until(made, lambda: not made.reports["office"].error)
        assert addresses("br-office") == OWN and not unreachable(a_wire)
        await given_back(made)


async def test_a_handover_of_the_switch_leaves_the_nic_on_the_bridge(a_node: Node, a_wire: Wire, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vswitchd, "MAX_AWAY", 0.25)
    steps, handover = list[str](), a_node.home / vswitchd.HANDOVER
    async with running(a_node, steps.append) as made:
        await taken(made)
        steps.clear()
        handover.touch()
        a_node.close()
        await asyncio.sleep(1)
        await asyncio.to_thread(a_node.start_database)
        await asyncio.to_thread(a_node.start_switch)
        during = list(steps)
        assert not unreachable(a_wire)
        await given_back(made)
    handover.unlink()
    assert not during


@on_demand
async def test_a_missing_vlan_interface_is_created_and_removed(a_node: Node, a_wire: Wire) -> None:
    ip("link add link eth0 name eth0.30 up type vlan id 30\naddress add 10.4.0.1/24 dev eth0.30", a_wire.name)
    async with running(a_node) as made:
        await taken(made, Uplink("office", "eth0.30", "br-office", create_vlan_device=True))
        ip("address add 10.4.0.2/24 dev br-office")
        assert not unreachable(a_wire, (*PAIRS, ("10.4.0.2", "10.4.0.1")))
        await given_back(made)
    ip("link delete eth0.30", a_wire.name)
    assert "eth0.30" not in sh("ip", "link")


@on_demand
async def test_a_nic_with_a_macvlan_is_refused(a_node: Node, a_wire: Wire) -> None:
    ip("link add link eth0 name mac0 type macvlan")
    async with running(a_node) as made:
        made.want([OFFICE])
        await until(made, lambda: "office" in made.reports)
    ip("link delete mac0")
    assert "eth0 carries the macvlan device mac0" in made.reports["office"].error


@contextmanager
def bond(wire: Wire, mode: str) -> Iterator[None]:
    """``bond0`` with the members ``m0`` and ``m1``. The router has a bond too for LACP, and else a bridge."""
    options = f"type bond mode {mode} miimon 100" + (" lacp_rate fast" if mode == "802.3ad" else "")
    ip("\n".join(f"link add {name} type veth peer name {name} netns {wire.name}" for name in ("m0", "m1")))
    for host, namespace, kind in ((1, wire.name, options if mode == "802.3ad" else "type bridge"), (2, "", options)):
        members = "".join(f"link set {name} master bond0\nlink set {name} up\n" for name in ("m0", "m1"))
        given = f"address add 10.6.0.{host}/24 dev bond0\naddress add fd00:6::{host}/64 dev bond0 nodad"
        ip(f"link add bond0 {kind}\n{members}link set bond0 mtu 1450 up\n{given}", namespace)
    try:
        yield
    finally:
        ip("link delete bond0\nlink delete m0\nlink delete m1")
        ip("link delete bond0", wire.name)


@on_demand
@pytest.mark.parametrize("mode", ["active-backup", "802.3ad"])
async def test_a_bond_fails_over_in_the_bridge(a_node: Node, a_wire: Wire, mode: str) -> None:
    pairs = (("10.6.0.2", "10.6.0.1"), ("fd00:6::2", "fd00:6::1"))
    with bond(a_wire, mode):
        wait(lambda: not unreachable(a_wire, pairs), "a working bond")
        async with running(a_node, walk := Walk(a_wire, pairs)) as made:
            await taken(made, replace(OFFICE, nic="bond0"))
            for down, up in (("m0", "m1"), ("m1", "m0")):
                ip(f"link set {up} up\nlink set {down} down", a_wire.name)
                await eventually(lambda: not unreachable(a_wire, pairs), f"traffic through {up}")
            await given_back(made)
    assert not walk.gaps
